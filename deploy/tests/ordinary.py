#!/usr/bin/env python3
"""Runs each deployment of ordinary.toml on two builds, and fails unless the new one is healthy.

The old build tells a regression from a row that never worked. Both fail the run, because a row that
is healthy on neither build guards nothing. Needs root, and Docker for the rows with the package.
"""

import argparse
import itertools
import os
import shutil
import subprocess
import sys
import tempfile
import textwrap
import time
import traceback
from collections.abc import Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import tomllib

import engine
from ordinary_sites import MAKE_SECRETS, Containers, Namespaces, Row, Site, collect_build

TABLE = Path(__file__).with_suffix(".toml")
# Seconds in which a check must pass. The rows keep the default member timeout of 5 s.
PATIENCE = 45
# Some problems show only after three member timeouts, so an earlier "healthy" would prove little.
ALARM_DELAY = 16
COMMANDS = {"status": "gms status", "doctor": "gms doctor $FLAGS", "config check": "gms config check"}


class Unhealthy(Exception):
    """The build has failed. Any other exception is a fault of the row or of this machine."""


@dataclass
class Trial:
    """One row on one build, which is "old" or "new"."""

    site: Site
    build: str

    def run(self) -> None:
        row = self.site.row
        first = "old" if "@upgrade" in row.then else self.build
        if failure := self.failure_of(f"set_up {first}\n{row.before}"):
            raise RuntimeError(failure)
        self.do(row.start)
        self.until_working()
        for step in row.then:
            self.take(step)
        time.sleep(ALARM_DELAY)
        self.until_working()
        for check, command in COMMANDS.items():
            if check not in row.unchecked:
                self.until(self.failure_of, command)

    def take(self, step: str) -> None:
        site = self.site
        if step == "@disturb":
            site.disturb()
        elif step == "@power-cut":
            site.cut_power()
            # The package's units must start by themselves.
            self.do("" if site.row.package else site.row.start)
        elif step == "@upgrade":
            for host in site.hosts:
                self.do(f"upgrade {self.build}\n{'' if site.row.package else site.row.start}", host)
                self.until_working()
        else:
            self.do(step)

    def failure_of(self, script: str, *hosts: int) -> str:
        """Runs the script on these hosts at once, or on all. Describes the first failure, if any."""
        hosts = hosts or tuple(self.site.hosts)
        with ThreadPoolExecutor(len(hosts)) as pool:
            for host, done in zip(hosts, pool.map(self.site.sh, hosts, itertools.repeat(script))):
                if done.returncode:
                    name, said = textwrap.shorten(script, 70), (done.stdout + done.stderr)[:2000]
                    return f"`{name}` exits with {done.returncode} on h{host}\n{said}"
        return ""

    def do(self, script: str, *hosts: int) -> None:
        if failure := self.failure_of(script, *hosts):
            raise Unhealthy(failure)

    def until(self, find_failure: Callable[[str], str], subject: str) -> None:
        end, pause = time.monotonic() + PATIENCE, 0.5
        while failure := find_failure(subject):
            if time.monotonic() > end:
                raise Unhealthy(failure)
            time.sleep(pause)
            pause = min(pause * 1.5, 5)

    def until_working(self) -> None:
        """Waits until all hosts are members, and each job has done new work."""
        self.do(f"gms wait --ready --members {self.site.row.hosts} --timeout {PATIENCE}s")
        for file in self.site.folder.glob("h*/ran/*"):
            file.unlink()
        for job in "schedule", "service":
            if job not in self.site.row.unchecked:
                self.until(self.idleness_of, job)

    def idleness_of(self, job: str) -> str:
        return "" if any(self.site.folder.glob(f"h*/ran/{job}")) else f"the {job} does not run\n"


def try_row(row: Row, build: str, builds: Path) -> str:
    """Says why the build is not healthy in this row, or nothing."""
    with ExitStack() as cleanup:
        site = Containers(row, cleanup) if row.package else Namespaces(row, cleanup)
        site.write_files(builds)
        try:
            Trial(site, build).run()
        except (Unhealthy, subprocess.TimeoutExpired) as failure:
            logs = [f"--- h{host}\n{site.sh(host, 'logs').stdout}" for host in site.hosts]
            return "\n".join([str(failure), *logs])
    return ""


def report(row: Row, old: "Future[str]", new: "Future[str]") -> bool:
    """Waits for a row's two trials, and prints its verdict. Returns whether it passes."""
    try:
        before, now = old.result().partition("\n")[0], new.result()
    except Exception:
        verdict, detail = "ERROR", traceback.format_exc()
    else:
        verdict = ("NEITHER" if before else "BROKEN") if now else ("fixed" if before else "ok")
        detail = (before and f"old: {before}\n") + (now and f"new: {now}\n")
    print(f"{verdict:8}{row.name}\n{textwrap.indent(detail, ' ' * 10)}", end="", flush=True)
    return verdict in ("ok", "fixed")


def spread(rows: list[Row]) -> list[Row]:
    """Spaces the rows with the package out. All their containers at once would starve two cores."""
    heavy, order = [row for row in rows if row.package], [row for row in rows if not row.package]
    for index, row in enumerate(heavy):
        order.insert(index * len(rows) // len(heavy), row)
    return order


def compare(rows: list[Row], builds: Path, at_once: int) -> list[bool]:
    pool = ThreadPoolExecutor(at_once)
    try:
        # A row's trials start together, so both builds meet the same load.
        trials = [[pool.submit(try_row, row, build, builds) for build in ("old", "new")] for row in rows]
        return [report(row, *pair) for row, pair in zip(rows, trials)]
    finally:
        pool.shutdown(cancel_futures=True)


def read_table() -> Iterator[Row]:
    for name, fields in tomllib.loads(TABLE.read_text()).items():
        lists = {key: fields[key] for key in ("network", "transport") if isinstance(fields.get(key), list)}
        for choice in itertools.product(*lists.values()):
            yield Row("/".join([name, *choice]), **{**fields, **dict(zip(lists, choice))})


def main() -> bool:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("old", help="PROGRAM@COMMIT; the commit has its units and its Python client")
    parser.add_argument("new", help="the same, or only PROGRAM for a build of this tree")
    parser.add_argument("words", nargs="*", help="run only the rows with one of these in their names")
    parser.add_argument("--at-once", type=int, default=12, help="number of clusters that run side by side")
    args = parser.parse_intermixed_args()
    rows = [row for row in read_table() if any(word in row.name for word in args.words or [""])]
    for word in args.words:
        if not any(word in row.name for row in rows):
            parser.error(f"no row has {word!r} in its name")
    with_package = any(row.package for row in rows)
    if why := "needs root" if os.geteuid() else with_package and engine.obstacle():
        parser.error(why)

    with tempfile.TemporaryDirectory() as folder:
        builds = Path(folder)
        versions = [collect_build(getattr(args, it), builds / it, with_package) for it in ("old", "new")]
        print("old: {}, new: {}".format(*versions), flush=True)
        shutil.copy(TABLE.with_suffix(".sh"), builds)
        engine.run("sh", "-ec", MAKE_SECRETS, builds)
        # One such cluster can saturate two cores, and would then fail the other build too.
        results = compare([row for row in rows if row.alone], builds, 1)
        results += compare(spread([row for row in rows if not row.alone]), builds, args.at_once)
    print(f"{results.count(True)} passed, {results.count(False)} failed")
    return all(results)


if __name__ == "__main__":
    sys.exit(not main())
