#!/usr/bin/env python3
"""Checks that a lossy or deaf backend gets no requests, and that healthy ones keep theirs.

Usage, as root: gray.py GMS [SCENARIO...]    Needs iproute2 and nftables.

The members are real, at the default timing. Each check runs among 5 and 36, over both transports.
AT_ONCE is the number of scenarios that run side by side.
"""

from __future__ import annotations

import os
import time
from collections.abc import Callable
from functools import partial
from itertools import product
from pathlib import Path

from lab import run_scenarios, sh, until
from large import SECURITY
from outages import SERVES_WITHIN, Follower
from replica_lab import Lab, Replica, names, note

VOTERS = 3
# All times are in seconds. A share is measured for this long.
MEASURED = 60
DEAF_FOR, DEAF_SERVES = 12, 5
# A follower prints a change a little after its member has it.
PRINTS_WITHIN = 0.25
# The percentages lost inward and outward, when the measurement starts, and the share that may be served.
LOSSES = [(80, 80, 20, 0.1), (80, 0, 20, 0.1), (0, 80, 20, 0.1), (50, 50, 40, 0.25)]


class Site:
    """A cluster with fixed voters, and a follower on its first other member."""

    def __init__(self, size: int, transport: str) -> None:
        self.lab = lab = Lab()
        sh("exec 2>&1; gms certs ca --out .; gms certs member m --cluster shop --ca . --out .")
        sh("nft 'add chain bridge lab loss { type filter hook forward priority 1; }'")
        lab.has_service, lab.timeout, lab.security = False, 5, SECURITY[transport]
        lab.flags, lab.join = "--cluster shop", ",".join(f"10.0.0.{it + 1}" for it in range(VOTERS))
        lab.add(VOTERS)
        lab.settle()
        lab.add(size - VOTERS)
        lab.settle()
        self.balancer = lab.live[VOTERS]
        self.follower = Follower(self.balancer)
        until("the first list", self.is_whole)
        # Over QUIC, the polls reach two more peers each second.
        time.sleep(5 + size / 2)

    def is_whole(self) -> bool:
        return self.follower.listed() == set(names(self.lab.live))

    def victim(self, turn: int) -> Replica:
        """Takes turns between the balancer's successor in the ring, and the member farthest from it."""
        ring = [it["name"] for it in self.balancer.get("view")["members"]]
        place = ring.index(self.balancer.name)
        by_name = {it.name: it for it in self.lab.live[VOTERS + 1 :]}
        after = [by_name[it] for it in ring[place:] + ring[:place] if it in by_name]
        return after[len(after) // 2 if turn % 2 else 0]

    def lose(self, host: Replica, inward: int, outward: int) -> None:
        note(f"{host} loses {inward} % inward and {outward} % outward")
        for field, percent in (("daddr", inward), ("saddr", outward)):
            if percent:
                chance = f"numgen random mod 100 < {percent}" if percent < 100 else ""
                sh(f"nft 'add rule bridge lab loss ip {field} {host.ip} {chance} drop'")

    def heal(self) -> None:
        note("heal")
        sh("nft flush chain bridge lab loss")
        time.sleep(SERVES_WITHIN)
        assert self.is_whole(), f"{SERVES_WITHIN} s after the fault, the list is {self.follower.listed()}"

    def share(self, seconds: float, counts: Callable[[set[str]], bool]) -> float:
        """Returns the share of the next seconds in which the list counts."""
        looks, end = list[bool](), time.monotonic() + seconds
        while time.monotonic() < end:
            looks.append(counts(self.follower.listed()))
            time.sleep(0.05)
        return sum(looks) / len(looks)

    def served(self, host: Replica, seconds: float) -> float:
        return self.share(seconds, lambda listed: host.name in listed)

    def names_the_link(self, host: Replica) -> bool:
        return (
            "bad-link" in sh(f"gms members {self.balancer.at} || true")
            and "misses too many tests" in sh(f"gms why {host} {self.balancer.at}")
            and "too many missed tests" in Path(f"{self.balancer}.log").read_text()
        )


def lossy(site: Site) -> None:
    """A backend with heavy loss seldom serves."""
    misses = []
    for turn, (inward, outward, wait, limit) in enumerate(LOSSES):
        # The successor is hardest to judge if only its inward packets are lost.
        host = site.victim(turn + 1)
        site.lose(host, inward, outward)
        time.sleep(wait)
        served = site.served(host, MEASURED)
        print(f"  {inward} % in, {outward} % out: {host} serves {served:.0%} of the time from {wait} s on")
        if served >= limit:
            misses.append((inward, outward))
        elif inward == 50:
            until("the reason", partial(site.names_the_link, host))
        site.heal()
    assert not misses, f"too long with {misses}"


def deaf(site: Site) -> None:
    """A backend that sends, but hears nothing, is soon out each time."""
    times = []
    for turn in range(4):
        host = site.victim(turn // 2)
        site.lose(host, 100, 0)
        times.append(site.served(host, DEAF_FOR) * DEAF_FOR)
        print(f"  {host} serves for {times[-1]:.1f} s while it is deaf")
        site.heal()
    assert max(times) <= DEAF_SERVES + PRINTS_WITHIN, f"that is over {DEAF_SERVES} s"


def harmless(site: Site) -> None:
    """Mild loss takes nobody out, and heavy loss at the balancer leaves most backends in."""
    everybody = set(names(site.lab.live))
    sh("nft 'add rule bridge lab loss ip protocol { udp, tcp } numgen random mod 100 < 10 drop'")
    lacking = site.share(MEASURED, lambda listed: listed != everybody)
    print(f"  10 % on all links: a host is out for {lacking:.0%} of the time")
    assert lacking == 0
    site.heal()
    site.lose(site.balancer, 50, 50)
    piled = site.share(MEASURED, lambda listed: len(listed) * 2 < len(everybody))
    print(f"  50 % at the balancer: under half are listed for {piled:.0%} of the time")
    assert piled < 0.1
    site.heal()


Check = Callable[[Site], None]
SCENARIOS: dict[str, tuple[Check, int, str]] = {
    f"{check.__name__}-{size}-{transport}": (check, size, transport)
    for check, size, transport in product((lossy, deaf, harmless), (5, 36), SECURITY)
}


def play(scenario: tuple[Check, int, str]) -> None:
    check, size, transport = scenario
    try:
        check(Site(size, transport))
    except AssertionError:
        print(sh("tail -n 20 steps | cut -c -200"), end="", flush=True)
        raise


if __name__ == "__main__":
    run_scenarios(__doc__, SCENARIOS, play, int(os.environ.get("AT_ONCE", "4")))
