"""An mdBook preprocessor that makes links into the repository work in the manual's site.

The pages are written to be read in the repository, so they link to pages and source files outside
docs/. mdBook publishes only that folder. This gives each outside page a place in the site, makes a page
of each linked file or folder, and points the links there.
"""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

DOCS = Path("docs")
SUMMARY = DOCS / "SUMMARY.md"
IMAGES = {".png", ".svg"}
# Code is matched too, so that what looks like a link inside it stays as it is.
CODE_OR_LINK = re.compile(r"(`+).*?\1|\]\((?P<path>[^\s):#]+)(?P<anchor>#[^\s)]*)?\)", re.DOTALL)

Json = dict[str, Any]


def chapters(items: list[Json]) -> Iterator[Json]:
    """Yields the chapters that have a file, at every depth."""
    for item in items:
        if "Chapter" in item:
            if item["Chapter"]["path"]:
                yield item["Chapter"]
            yield from chapters(item["Chapter"]["sub_items"])


def new_chapter(name: str, path: str | None, content: str, children: list[Json]) -> Json:
    paths: Json = {"path": path, "source_path": path, "parent_names": []}
    # The sidebar takes an entry's depth from the length of its number.
    number = [0] if children else [0, 0]
    return {"Chapter": {"name": name, "content": content, "number": number, "sub_items": children, **paths}}


def resolve(folder: Path, link: str) -> Path:
    return Path(os.path.normpath(folder / link))


class Site:
    """Maps paths in the repository to paths in the site."""

    def __init__(self, pages: set[Path]) -> None:
        self.pages = pages
        self.linked: set[Path] = set()
        # Only what git tracks gets a page, so a key that lies in a linked folder stays private.
        names = subprocess.check_output(["git", "ls-files", "-z"], text=True).split("\0")
        files = {Path(name) for name in names if os.path.isfile(name)}
        self.tracked = files | {folder for file in files for folder in file.parents}

    def has_place(self, path: Path) -> bool:
        """Whether mdBook publishes this file without a generated page."""
        return path in self.pages or (path.is_relative_to(DOCS) and path.suffix in IMAGES)

    def place(self, path: Path) -> str:
        if path == Path("README.md"):
            return "index.md"
        if not self.has_place(path):
            # Web servers often hide names that start with a dot.
            return f"files/{str(path).replace('.', '_')}.md"
        return str(path.relative_to(DOCS)) if path.is_relative_to(DOCS) else f"project/{path}"

    def link(self, origin: Path, target: Path) -> str:
        """Returns the link between their places, and notes if the target needs a generated page."""
        if not self.has_place(target):
            if target not in self.tracked:
                sys.exit(f"{origin} links to {target}, which git does not track: add it, or correct the link")
            self.linked.add(target)
        return os.path.relpath(self.place(target), Path(self.place(origin)).parent)

    def rewrite(self, page: Path, text: str) -> str:
        def replace(match: re.Match[str]) -> str:
            if not match["path"]:
                return match[0]
            return f"]({self.link(page, resolve(page.parent, match['path']))}{match['anchor'] or ''})"

        return CODE_OR_LINK.sub(replace, text)

    def show(self, path: Path) -> str:
        """Returns Markdown that lists a folder, or quotes a file."""
        if path.is_dir():
            entries = sorted(self.tracked.intersection(path.iterdir()))
            return "\n".join(f"- [`{entry.name}`]({self.link(path, entry)})" for entry in entries)
        try:
            text = path.read_text(encoding="utf-8")
        except UnicodeDecodeError:
            return "This file is not text. Open it in the repository."
        fence = "```" + max(re.findall("`+", text), key=len, default="")
        return f"{fence}{path.suffix[1:] or 'text'}\n{text.rstrip()}\n{fence}"

    def linked_files(self) -> Json:
        """Returns one chapter with all generated pages below it."""
        made: dict[Path, Json] = {}
        # Listing a folder links to further files.
        while waiting := self.linked - made.keys():
            for path in waiting:
                made[path] = new_chapter(str(path), self.place(path), f"# `{path}`\n\n{self.show(path)}", [])
        return new_chapter("Linked files", None, "", [made[path] for path in sorted(made)])


def main() -> None:
    context, book = json.load(sys.stdin)
    os.chdir(context["root"])
    pages = {resolve(DOCS, chapter["path"]): chapter for chapter in chapters(book["items"])}
    if unlisted := set(DOCS.rglob("*.md")) - {SUMMARY, *pages}:
        sys.exit(f"add these pages to {SUMMARY}: {', '.join(sorted(map(str, unlisted)))}")
    site = Site(set(pages))
    for path, chapter in pages.items():
        chapter["content"] = site.rewrite(path, chapter["content"])
        chapter["path"] = chapter["source_path"] = site.place(path)
    book["items"].append(site.linked_files())
    json.dump(book, sys.stdout)


# mdBook first asks with `supports RENDERER`, and takes exit code 0 for yes.
if __name__ == "__main__" and sys.argv[1:2] != ["supports"]:
    main()
