#!/usr/bin/env python3
"""Counts the requests that fail behind HAProxy, with and without GMS. See docs/benchmarks/balancer.md.

Usage, as root: failed_requests.py GMS [EVENT...]    Needs haproxy, nftables, jq and socat.

Each column is a backend of one HAProxy, and all share five hosts, so they meet the same event.
Each event runs three times, each time on new hosts. AT_ONCE is the number of runs side by side.
The program prints the tables, and fails unless the recipe of docs/guide/haproxy.md keeps its promise.
"""

from __future__ import annotations

import asyncio
import json
import os
import random
import re
import sys
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from statistics import median_low

import followers
import traffic
from balancer import BACKENDS, GUIDE, OLD_RECIPE, admin, run, start_follower, start_haproxy, start_unit
from followers import MEMBER, block, blocks, make_hosts
from lab import passes, run_scenarios, sh, until

RUNS = 3
BALANCER, VICTIM = 9, BACKENDS[-1]
# The seconds for which requests still count after an event.
AFTERMATH = 4
RECIPE, TUNED = "the recipe", "HAProxy alone, tuned"
VARIANTS = {"new": "New connections", "reused": "Reused connections"}
DEFAULTS = """
global
    nbthread 1
defaults
    mode http
    timeout client 1m
    timeout server 1m
"""
TUNED_BACKEND = """backend web
    timeout connect 200ms
    option redispatch 1
    option httpchk GET /
    default-server check inter 1s fall 2 rise 2
"""
# The guide's follower, for the backend `unchecked`.
SECOND_FOLLOWER = """. /run/etc/gms/followers/web.conf
exec gms members --watch $FLAGS -- sh -c "${COMMAND//web/unchecked}"
"""


def columns() -> dict[str, tuple[str, str]]:
    """Returns the name and the section of each column's backend."""
    recipe, old = (it[it.index("\nbackend web") :] for it in (blocks(GUIDE, "haproxy")[0], OLD_RECIPE))

    def fixed(prefix: str, options: str = "") -> str:
        return "".join(f"    server {prefix}{n} 10.0.0.{n}:8080{options}\n" for n in BACKENDS)

    without_gms = re.sub(r" *(load-)?server-state.*\n", "", recipe)
    without_gms = re.sub(
        r" *server-template (\w+) .* disabled(.*)\n", lambda it: fixed(*it.groups()), without_gms
    )
    return {
        RECIPE: ("web", recipe),
        TUNED: ("tuned", TUNED_BACKEND + fixed("h")),
        "the recipe without GMS": ("fixed", without_gms),
        "GMS without HAProxy's checks": ("unchecked", old.replace("web.state", "unchecked.state")),
    }


def start_service(host: int) -> None:
    start_unit(host, "web", f"{sys.executable} -BS {traffic.__file__}")


def start_member(host: int) -> None:
    start_unit(host, "gms", block("--health-url"))


def wait_for_servers(hosts: tuple[int, ...]) -> None:
    """Waits until each column uses exactly these hosts."""

    def in_use() -> set[tuple[str, str]]:
        head, *rows = (line.split(",") for line in admin("show stat -1 4 -1").strip().split("\n"))
        status, addr, backup = map(head.index, ("status", "addr", "bck"))
        return {(it[0], it[addr]) for it in rows if it[status] in ("UP", "no check") and it[backup] == "0"}

    wanted = {(name, f"10.0.0.{n}:8080") for name, _ in columns().values() for n in hosts}
    until(f"the servers {hosts}", lambda: in_use() == wanted)


def set_up(hosts: tuple[int, ...]) -> dict[str, traffic.Client]:
    """Starts three voters, the balancer and these backends. Returns a client for each variant and column."""
    make_hosts(BALANCER)
    sh("nft 'add table bridge lab; add chain bridge lab loss { type filter hook forward priority 0; }'")
    config, clients = DEFAULTS, dict[str, traffic.Client]()
    for column, (name, section) in columns().items():
        config += section.replace("backend web", f"backend {name}")
        for variant in VARIANTS:
            port, reuses = 80 + len(clients), variant == "reused"
            config += f"frontend {name}-{variant}\n    bind :{port}\n    default_backend {name}\n"
            config += "" if reuses else "    option http-server-close\n"
            clients[f"{variant} {column}"] = traffic.Client((f"10.0.0.{BALANCER}", port), reuses)
    start_haproxy(config, own_settings="backend web\n")
    for n in 1, 2, 3, BALANCER:
        start_unit(n, "gms", MEMBER)
    for n in hosts:
        start_service(n)
        start_member(n)
    start_follower()
    followers.start(BALANCER, SECOND_FOLLOWER)
    run(f"gms wait --ready --members {4 + len(hosts)}", BALANCER)
    wait_for_servers(hosts)
    return clients


def drop(seconds: int, *matches: str) -> None:
    """The switch drops these packets."""
    sh("nft '" + "; ".join(f"add rule bridge lab loss {it} drop" for it in matches) + "'")
    time.sleep(seconds)
    sh("nft flush chain bridge lab loss")


def lose(percent: int, *hosts: int) -> None:
    chance = f"numgen random mod 100 < {percent}"
    drop(60, *(f"ip {end} 10.0.0.{n} {chance}" for n in hosts for end in ("saddr", "daddr")))


def interrupt(seconds: int, begin: str, end: str) -> None:
    sh(begin)
    time.sleep(seconds)
    sh(end)


def kill() -> None:
    run("systemctl kill web; sleep 10; systemctl start web", VICTIM)


def deploy() -> None:
    for n in BACKENDS:
        run(block("gms undrain", GUIDE), n)


def scale_down() -> None:
    run(block("systemctl stop web", GUIDE), VICTIM)
    sh(f"ip link set v{VICTIM} down")


def add_host() -> None:
    """The member comes first, and must keep requests away until the service listens."""
    start_member(VICTIM)
    time.sleep(3)
    start_service(VICTIM)
    wait_for_servers(BACKENDS)


def break_checks(switch: Path) -> None:
    """A deploy may be the cure, so a drain must work meanwhile."""
    switch.touch()
    until("all checks to fail", lambda: sh(f"ip netns exec h{BALANCER} gms members").count("=failing") == 5)
    time.sleep(3)
    # The guide's last step would wait for the broken check.
    run(block("gms undrain", GUIDE).split("gms wait")[0], VICTIM)
    switch.unlink()
    wait_for_servers(BACKENDS)


@dataclass
class Event:
    row: str
    happen: Callable[[], None]
    # If not, the recipe may fail as many requests as the tuned HAProxy.
    must_cost_nothing: bool = False


IP, CABLE, SERVICE = f"10.0.0.{VICTIM}", f"ip link set v{VICTIM}", f"$(cat h{VICTIM}/web.pid)"
EVENTS = {
    "kill": Event("a service is killed", kill),
    "lost": Event("a host is lost, 15 s", partial(interrupt, 15, f"{CABLE} down", f"{CABLE} up")),
    "deaf": Event("a host receives nothing, 20 s", partial(drop, 20, f"ip daddr {IP}")),
    "loss-80": Event("a host loses 80 %, 60 s", partial(lose, 80, VICTIM)),
    "loss-20": Event("a host loses 20 %, 60 s", partial(lose, 20, VICTIM)),
    "hang": Event(
        "a service hangs, 20 s", partial(interrupt, 20, f"kill -STOP {SERVICE}", f"kill -CONT {SERVICE}")
    ),
    "firewall": Event(
        "a service's port is firewalled, 20 s", partial(drop, 20, f"ip daddr {IP} tcp dport 8080")
    ),
    "loss-50": Event("three hosts lose 50 %, 60 s", partial(lose, 50, *BACKENDS[2:])),
    "deploy": Event("a rolling deploy", deploy, True),
    "scale-down": Event("a scale-down", scale_down, True),
    "new-host": Event("a new host", add_host, True),
    "checks-fail": Event(
        "all checks fail, and one host restarts", partial(break_checks, traffic.CHECK_FAILS), True
    ),
    "checks-hang": Event(
        "all checks hang, and one host restarts", partial(break_checks, traffic.CHECK_HANGS), True
    ),
}


def measure(event: Event, result: Path) -> None:
    is_new = event.happen is add_host
    clients, stop = set_up(BACKENDS[:-1] if is_new else BACKENDS), threading.Event()
    with ThreadPoolExecutor(1) as pool:
        load = pool.submit(asyncio.run, traffic.send(clients.values(), stop))
        try:
            # The event must not always meet the checks and heartbeats at the same moment.
            time.sleep(2 + random.random())
            event.happen()
            time.sleep(AFTERMATH)
            assert not load.done(), "the requests ended before the event"
        finally:
            stop.set()
        load.result()
    for name, client in clients.items():
        counts = client.counts
        assert all(counts[f"h{n}"] for n in BACKENDS), f"{name} has left out a host: {counts}"
        assert (counts["reused"] > counts["new"]) if client.reuses else not counts["reused"], (name, counts)
    result.write_text(json.dumps({name: it.counts for name, it in clients.items()}))


class Results:
    """The counts of all runs."""

    def __init__(self, folder: Path, events: list[str]) -> None:
        self.runs = {
            it: [json.loads((folder / f"{it}-{n}").read_text()) for n in range(RUNS)] for it in events
        }

    def counts(self, event: str, variant: str, column: str, what: str) -> list[int]:
        return [Counter(it[f"{variant} {column}"])[what] for it in self.runs[event]]

    def cell(self, event: str, variant: str, column: str) -> str:
        failed, slow = (self.counts(event, variant, column, it) for it in ("failed", "slow"))
        spread = f" ({min(failed)} to {max(failed)})" if min(failed) < max(failed) else ""
        return f"**{median_low(failed)}**{spread} + {median_low(slow)}"

    def table(self, variant: str) -> Iterator[str]:
        rows = [["event", "requests", *columns()], ["---"] * (2 + len(columns()))]
        for event in self.runs:
            sent = median_low(self.counts(event, variant, RECIPE, "sent"))
            rows.append([EVENTS[event].row, str(sent), *(self.cell(event, variant, it) for it in columns())])
        return (f"| {' | '.join(row)} |" for row in rows)

    def broken_promises(self, variant: str) -> Iterator[str]:
        for event in self.runs:
            ours, theirs = (self.counts(event, variant, it, "failed") for it in (RECIPE, TUNED))
            where = f"{event}, {variant} connections: the recipe failed {ours} requests"
            if EVENTS[event].must_cost_nothing:
                if any(ours):
                    yield f"{where}, and may fail none"
            elif median_low(ours) > max(theirs):
                yield f"{where}, and the tuned HAProxy only {theirs}"


def compare(events: list[str]) -> None:
    # The long runs go first, so that all end at about the same time.
    runs = [f"{it}-{n}" for it in sorted(events, key=lambda it: "loss" not in it) for n in range(RUNS)]
    with tempfile.TemporaryDirectory(prefix="gms-counts-") as folder:
        os.environ["COUNTS"] = folder
        # One run's clients and HAProxy can take 40 % of a core, and a busy machine slows every column.
        with ThreadPoolExecutor(int(os.environ.get("AT_ONCE", "2"))) as pool:
            if False in list(pool.map(passes, runs)):
                sys.exit("a run failed, so there is no table")
        results = Results(Path(folder), events)
    for variant, title in VARIANTS.items():
        print(f"\n## {title}\n", *results.table(variant), sep="\n", flush=True)
    broken = [it for variant in VARIANTS for it in results.broken_promises(variant)]
    sys.exit("\n".join(broken) or None)


def main() -> None:
    if "COUNTS" in os.environ:
        result = Path(os.environ["COUNTS"], sys.argv[2])
        runs = {
            f"{name}-{n}": partial(measure, it, result) for name, it in EVENTS.items() for n in range(RUNS)
        }
        run_scenarios(__doc__, runs, followers.play)
    elif len(sys.argv) < 2 or set(sys.argv[2:]) - set(EVENTS):
        sys.exit(f"{__doc__}\nEvents: {' '.join(EVENTS)}")
    else:
        compare(sys.argv[2:] or list(EVENTS))


if __name__ == "__main__":
    main()
