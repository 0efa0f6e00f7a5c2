#!/usr/bin/env python3
"""Measures how the cost of a change grows with the number of jobs and shards beside it.

Usage: growth.py GMS [GMS...]    ONLY=jobs, shards or serving picks one part.

Three members run on loopback, with state directories. The figures are their CPU time together, so a busy
machine changes them little. The last column has the larger size over the smaller. It fails if a member
suspects another, or warns that one is quiet.
"""

from __future__ import annotations

import json
import os
import re
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from http.client import HTTPConnection
from itertools import cycle
from pathlib import Path
from statistics import median
from typing import Any

from lab import DEADLINE, until

CLIENT = Path(__file__).resolve().parents[2] / "clients/python/src"
JOBS, SHARDS, DEPARTURES = (100, 1000), (80, 800), (0, 900)
# A small action is repeated for this many seconds, in each of these rounds.
ROUND, ROUNDS = 1.5, 3
# Seconds without a view, after which a change is over.
CALM = 0.3
WORKER = """
import sys, threading
from gms_client import Client

def work(turn):
    with turn:
        turn.wait()

for turn in Client(sys.argv[1]).shards("mail", int(sys.argv[2])):
    threading.Thread(target=work, args=[turn], daemon=True).start()
"""
Figures = dict[str, float]


def free_address() -> str:
    with socket.socket() as listener:
        listener.bind(("127.0.0.1", 0))
        return "{}:{}".format(*listener.getsockname())


def cpu_ms(process: subprocess.Popen[bytes]) -> float:
    # This is what `clock_getcpuclockid` returns on Linux. It counts threads that have ended too.
    return time.clock_gettime(~process.pid << 3 | 2) * 1000


class Cluster:
    def __init__(self, stack: ExitStack, gms: str, jobs: int = 0) -> None:
        self.gms = gms
        self.folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        self.log = stack.enter_context((self.folder / "log").open("ab"))
        stack.push(self.show_log)
        crontab = self.folder / "crontab"
        crontab.write_text("".join(f"0 0 1 1 * true {n}\n" for n in range(jobs)))
        self.voters = [free_address() for _ in range(3)]
        self.members = []
        for n, address in enumerate(self.voters):
            command = ["cron", crontab] if jobs else ["run"]
            flags = [*self.flags(f"m{n}", address), "--state-dir", self.folder / f"m{n}"]
            self.members.append(stack.enter_context(self.running(gms, *command, *flags)))
        until("the sockets", lambda: all((self.folder / f"m{n}.sock").exists() for n in range(3)))
        until("the members", lambda: all(self.get("/v1/view", n)["state"] == "member" for n in range(3)))

    def show_log(self, failure: object, *_: object) -> None:
        if failure:
            print(*(self.folder / "log").read_text().splitlines()[-20:], sep="\n", file=sys.stderr)

    @contextmanager
    def running(self, *command: object) -> Iterator[subprocess.Popen[bytes]]:
        variables = {"PATH": os.environ["PATH"], "PYTHONPATH": str(CLIENT), "XDG_STATE_HOME": "/dev/null"}
        words = list(map(str, command))
        with subprocess.Popen(words, env=variables, stdout=self.log, stderr=self.log) as process:
            try:
                yield process
            finally:
                process.kill()

    def flags(self, name: str, address: str) -> list[str]:
        network = ["--bind", address, "--join", ",".join(self.voters), "--http", "127.0.0.1:0"]
        return ["--name", name, "--socket", f"{self.folder}/{name}.sock", *network]

    def at(self, n: int) -> str:
        return f"unix:{self.folder}/m{n}.sock"

    def read(self, path: str, n: int = 0) -> str:
        connection = HTTPConnection("localhost")
        with socket.socket(socket.AF_UNIX) as connection.sock:
            connection.sock.settimeout(DEADLINE)
            connection.sock.connect(self.at(n).removeprefix("unix:"))
            connection.request("GET", path)
            return connection.getresponse().read().decode()

    def get(self, path: str, n: int = 0) -> Any:
        return json.loads(self.read(path, n))

    def roles(self) -> list[Any]:
        return list(self.get("/v1/roles?candidates=false")["roles"])

    def command(self, *words: str) -> None:
        split = words.index("--") if "--" in words else len(words)
        command = [self.gms, *words[:split], "--at", self.at(1), *words[split:]]
        subprocess.run(command, check=True, stdout=self.log, stderr=self.log, timeout=5 * DEADLINE)

    def settle(self) -> None:
        """Waits until no more views come."""
        last = None
        while last != (last := self.get("/v1/view")["view"]):
            time.sleep(CALM)

    def cost(self, action: Callable[[], object], seconds: float = 0) -> float:
        """Returns the members' CPU time for one action, with the views that follow it."""
        before = sum(map(cpu_ms, self.members))
        end = time.monotonic() + seconds
        times = 0
        while not times or time.monotonic() < end:
            action()
            times += 1
        self.settle()
        return (sum(map(cpu_ms, self.members)) - before) / times

    def typical_cost(self, action: Callable[[], object]) -> float:
        return median(self.cost(action, ROUND) for _ in range(ROUNDS))

    def expect_no_warning(self) -> None:
        for n in range(3):
            assert "member_suspected" not in self.read("/v1/history", n), f"m{n} has suspected a member"
            counts = re.findall(r"^gms_quiet_warnings_total (\S+)", self.read("/metrics", n), re.MULTILINE)
            assert counts == ["0"], f"m{n} has given early warnings: {counts}"


def measure_jobs(stack: ExitStack, gms: str, jobs: int) -> Figures:
    cluster = Cluster(stack, gms, jobs)

    def scheduled() -> list[str]:
        return [role["role"] for role in cluster.roles() if role.get("job", {}).get("next_run")]

    until("the schedules", lambda: len(scheduled()) == jobs)
    cluster.settle()
    names = cycle(scheduled())

    def run() -> None:
        cluster.command("jobs", "run", next(names), "--wait")

    # A lock that sorts before the jobs renumbers their requests, which makes a longer delta.
    figures = {
        "one lock": cluster.typical_cost(partial(cluster.command, "lock", "x", "--", "true")),
        "one lock that sorts first": cluster.typical_cost(
            partial(cluster.command, "lock", "a", "--", "true")
        ),
        "one manual run": cluster.typical_cost(run),
        "gms jobs pause --all": cluster.cost(partial(cluster.command, "jobs", "pause", "--all")),
    }
    cluster.expect_no_warning()
    return figures


def measure_shards(stack: ExitStack, gms: str, shards: int) -> Figures:
    cluster = Cluster(stack, gms)

    def start_worker(n: int) -> subprocess.Popen[bytes]:
        return stack.enter_context(cluster.running(sys.executable, "-B", "-c", WORKER, cluster.at(n), shards))

    def share(member: str) -> int:
        return sum(role["owner"] == member for role in cluster.roles())

    def add_worker() -> None:
        view = cluster.get("/v1/view")["view"]
        workers.append(start_worker(2))
        until("the second worker", lambda: cluster.get("/v1/view")["view"] > view)

    workers = [start_worker(1)]
    until("the first worker", lambda: share("m1") == shards)
    # The first worker starts a thread for each shard.
    time.sleep(1)
    before = cpu_ms(workers[0])
    members = cluster.cost(add_worker)
    # Reading the roles has a cost too, so it is done only when the views seem to have ended.
    while share("m2") < shards // 2:
        members += cluster.cost(partial(time.sleep, CALM))
    figures = {"half of the shards move": members, "the same, in the old worker": cpu_ms(workers[0]) - before}
    cluster.expect_no_warning()
    return figures


def measure_serving(stack: ExitStack, gms: str, departures: int) -> Figures:
    cluster = Cluster(stack, gms)
    crowd = 20
    for first in range(0, departures, crowd):
        with ExitStack() as visit:
            flags = (cluster.flags(f"guest{n}", "127.0.0.1:0") for n in range(first, first + crowd))
            guests = [visit.enter_context(cluster.running(gms, "run", *it)) for it in flags]
            until("the guests", lambda: len(cluster.get("/v1/view")["members"]) == 3 + crowd)
            for guest in guests:
                guest.terminate()
            until("their leave", lambda: len(cluster.get("/v1/view")["members"]) == 3)
    return {"GET /v1/serving": cluster.typical_cost(partial(cluster.get, "/v1/serving"))}


PARTS = {
    "jobs": (measure_jobs, JOBS, "jobs"),
    "shards": (measure_shards, SHARDS, "shards"),
    "serving": (measure_serving, DEPARTURES, "departures"),
}


def main() -> None:
    only = os.environ.get("ONLY")
    if len(sys.argv) < 2 or (only and only not in PARTS):
        sys.exit(__doc__)
    for measure, sizes, unit in [PARTS[only]] if only else PARTS.values():
        for gms in sys.argv[1:]:
            results = []
            for size in sizes:
                with ExitStack() as stack:
                    results.append(measure(stack, gms, size))
            print(f"{gms}, in ms of CPU time with {sizes[0]} and {sizes[1]} {unit}")
            for what, small in results[0].items():
                large = results[1][what]
                print(f"  {what:30} {small:10.2f} {large:10.2f} {large / small:6.1f} times", flush=True)


if __name__ == "__main__":
    main()
