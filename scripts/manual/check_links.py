"""Checks that each link, anchor and image in the built site exists. It skips links to other sites.

Usage: python3 scripts/manual/check_links.py FOLDER
"""

from __future__ import annotations

import sys
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit


class Page(HTMLParser):
    def __init__(self, path: Path) -> None:
        super().__init__()
        self.anchors: set[str] = set()
        self.links: set[str] = set()
        self.feed(path.read_text(encoding="utf-8"))

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        for name, value in attrs:
            if value and name == "id":
                self.anchors.add(value)
            elif value and name in ("href", "src") and tag != "base" and not urlsplit(value).scheme:
                self.links.add(value)


def main(site: Path) -> None:
    files = {path for path in site.rglob("*") if path.is_file()}
    pages = {path: Page(path) for path in files if path.suffix == ".html"}
    if not pages:
        sys.exit(f"{site} has no pages: run mdbook build")
    broken = []
    for path, page in pages.items():
        for link in page.links:
            name, _, anchor = unquote(link).partition("#")
            target = (path.parent / name).resolve() if name else path
            if target not in files or (anchor and target in pages and anchor not in pages[target].anchors):
                broken.append(f"  {path.relative_to(site)}: {link}")
    if broken:
        sys.exit("\n".join(["broken links:", *sorted(broken)]))
    print(f"all links of {len(pages)} pages work")


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    main(Path(sys.argv[1]).resolve())
