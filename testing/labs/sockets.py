#!/usr/bin/env python3
"""Checks what loopback hides: absent neighbours, a path that drops ECN marks, and readers that vanish.

Usage, as root: sockets.py GMS [SCENARIO...]
"""

import time
from collections.abc import Callable
from functools import partial
from http.client import HTTPConnection, HTTPResponse

from lab import run_scenarios, sh, until
from large import SECURITY
from outages import Follower
from replica_lab import Lab, Replica, names


def members_only(transport: str) -> Lab:
    lab = Lab()
    sh("exec 2>&1; gms certs ca --out .; gms certs member m --cluster shop --ca . --out .")
    lab.has_service, lab.security, lab.flags = False, SECURITY[transport], "--cluster shop --members-only"
    return lab


def start_among_absent(lab: Lab, host: int, count: int = 60) -> Replica:
    """Starts a member with the usual buffers. DNS lists four real hosts for it, and `count` absent ones."""
    lab.dns.at_most, lab.dns.private[host] = 254, [*range(1, 5), *range(100, 100 + count)]
    member = lab.start(host=host)
    until(f"the socket of {member}", member.shrink_buffers)
    return member


def absent(transport: str) -> None:
    """No follower drops a member, and a newcomer finds the cluster."""
    lab = members_only(transport)
    lab.timeout = 1
    members = [start_among_absent(lab, host) for host in (1, 2, 3)]
    lab.settle()
    followers = [Follower(it) for it in members]
    until("the lists", lambda: all(sorted(it.listed()) == names(members) for it in followers))
    began = time.monotonic()
    time.sleep(45)
    start_among_absent(lab, 4)
    lab.settle()
    dropped = [name for it in followers for name in it.dropped(members, began)]
    blocked = sum(it.udp_counter("SndbufErrors") for it in lab.live)
    assert not dropped and not blocked, f"followers dropped {dropped}, and {blocked} sends were blocked"


def reunion() -> None:
    """A cut heals among more absent hosts than the send buffer has rations for."""
    lab = members_only("quic")
    lab.timeout = 1
    members = [start_among_absent(lab, host, 120) for host in (1, 2, 3)]
    lab.settle()
    lab.cut(members[2])
    # This outlasts the connections.
    time.sleep(12)
    lab.heal()
    healed = time.monotonic()
    lab.settle()
    print(f"  one cluster {time.monotonic() - healed:.1f} s after the cut")
    assert not any(it.udp_counter("SndbufErrors") for it in members), "sends were blocked"


def fast_search(transport: str) -> None:
    """A search at the timing of `--profile fast` leaves room in the send buffer."""
    lab = members_only(transport)
    # With jobs, a replica searches until an operator starts the cluster.
    lab.timeout, lab.flags = 0.1, "--cluster shop"
    member = start_among_absent(lab, 1)
    time.sleep(10)
    assert member.udp_counter("OutDatagrams") > 180, "the member has not asked all addresses"
    assert not (blocked := member.udp_counter("SndbufErrors")), f"{blocked} sends were blocked"


def ecn() -> None:
    lab = members_only("quic")
    sh("nft add rule bridge lab forward ip protocol udp ip ecn != not-ect drop")
    lab.add(3)
    lab.settle()


def vanished_readers() -> None:
    """Readers of events whose host is gone give up their places. An idle one keeps its own."""
    lab, gone = members_only("udp"), "10.0.0.253"
    member = lab.start("--http 0.0.0.0:7780")
    lab.settle(1)

    def follow(source: str = "") -> tuple[HTTPConnection, HTTPResponse]:
        connection = HTTPConnection(member.ip, 7780, timeout=20, source_address=(source, 0))
        connection.request("GET", "/v1/events")
        return connection, connection.getresponse()

    sh(f"ip address add {gone}/24 dev hub")
    readers = [follow(), *(follow(gone) for _ in range(63))]
    assert {it.status for _, it in readers} == {200} and follow()[1].status == 503
    sh(f"ip address delete {gone}/24 dev hub")
    until("a free place", lambda: follow()[1].status == 200)
    lab.start(name="newcomer")
    assert any(b"newcomer" in line for line in readers[0][1]), "the idle reader was cut off"


SCENARIOS: dict[str, Callable[[], None]] = {
    **{f"absent-{it}": partial(absent, it) for it in SECURITY},
    **{f"fast-search-{it}": partial(fast_search, it) for it in SECURITY},
    "reunion": reunion,
    "ecn": ecn,
    "vanished-readers": vanished_readers,
}

if __name__ == "__main__":
    run_scenarios(__doc__, SCENARIOS, lambda scenario: scenario(), 3)
