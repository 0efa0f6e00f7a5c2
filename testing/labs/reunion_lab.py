"""Splits a cluster of replicas in two, and judges the reunion, for the labs of second clusters.

Each scenario runs over UDP and QUIC, with the judge and the variables of replicas.py. Two owners are excused
only while a scenario has two clusters.
"""

from __future__ import annotations

import json
import math
import re
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

from lab import sh, until
from replica_lab import Lab, Replica, T, names, spawn
from replicas import DISK, use_quic

Side = list[Replica]
Play = Callable[..., None]
# Each lab runs in its own process, and registers its scenarios here.
SCENARIOS: dict[str, Callable[[Lab], None]] = {}


def scenario(*variants: str) -> Callable[[Play], None]:
    """Registers a function for each transport and variant. It gets the variant as its second argument."""

    def run(play: Play, variant: list[str], transport: str, lab: Lab) -> None:
        if transport == "quic":
            use_quic(lab, "shop")
        lab.security += " --cluster shop"
        lab.flags = DISK
        play(lab, *variant)

    def register(play: Play) -> None:
        for variant in [[it] for it in variants] or [[]]:
            for transport in "udp", "quic":
                SCENARIOS["_".join([play.__name__, *variant, transport])] = partial(
                    run, play, variant, transport
                )

    return register


def cluster_id(side: Side) -> str:
    [only] = {it.get("view")["cluster_id"] for it in side}
    return str(only)


def reunions(replica: Replica) -> int:
    metrics = sh(f"curl -sf --unix-socket {replica}.sock http://localhost/metrics")
    return sum(map(int, re.findall(r"^gms_reunions_total\S* (\d+)", metrics, re.MULTILINE)))


def restart(lab: Lab, old: Side, gms: str = "gms") -> Side:
    return [lab.start(name=it.name, host=it.host, gms=gms) for it in old]


def follow(replica: Replica, flags: str = "") -> Callable[[], list[set[str]]]:
    """Starts a follower. The result returns the names in each list that it has got."""
    spawn(f"{replica}.follower", f"gms members --watch --json {flags} {replica.at}")

    def lists() -> list[set[str]]:
        lines = Path(f"{replica}.follower.log").read_text().split("\n")[:-1]
        return [{member["name"] for member in json.loads(line)} for line in lines if line.startswith("[")]

    until("the follower", lists)
    return lists


def found_beside(lab: Lab, side: Side) -> Side:
    """Bootstraps these replicas, whatever else works, and waits for their owner."""
    until(
        "a side without a lease",
        lambda: all(it.get("view").get("state", "member") != "member" for it in side),
    )
    lab.split_until = math.inf
    assert json.loads(sh(f"gms bootstrap --json {side[0].at} 2>>steps"))["founded"]
    lab.settle(min(len(side), 3), without=lab.besides(*side))
    until("its owner", lambda: lab.owner() in side)
    return side


def split(lab: Lab) -> tuple[Side, Side]:
    """Makes an older and a younger cluster out of six replicas. The younger gets one of the voters."""
    voters = lab.found(6 - len(lab.live))
    lab.cut(*(younger := [voters[-1], *lab.besides(*voters)[-2:]]))
    lab.settle(without=younger)
    found_beside(lab, younger)
    until("two owners", lambda: lab.turns() and lab.refused_at)
    return lab.besides(*younger), younger


def one_owner(lab: Lab, limit: int = 6) -> None:
    """Heals. Within `limit` T, one owner must work alone, with a larger token than any before."""
    healed, before = time.time(), lab.turns()[-1].token
    lab.split_until = healed + limit * T
    lab.heal()
    until("a larger token", lambda: lab.turns()[-1].token > before)
    lab.settle()
    whole = time.time() - healed
    # A second lift, or an owner that goes on, shows only later.
    lab.holds("an owner", lab.owner, max(lab.split_until - time.time(), 0) + 2 * T)
    took = max(lab.turns()[-1].first, lab.refused_at) - healed
    print(f"one owner after {took / T:.1f} T, and one view after {whole / T:.1f} T")
    assert took <= limit * T, lab.turns()


def reunite(lab: Lab, oldest: Side, *others: Side, limit: int = 6) -> None:
    """The oldest cluster must remain, all must report the reunion, and no follower may lose a member."""
    winner, followers = cluster_id(oldest), [follow(side[-1]) for side in (oldest, *others)]
    one_owner(lab, limit)
    assert cluster_id(lab.live) == winner
    until("the followers", lambda: all(lists()[-1] == set(names(lab.live)) for lists in followers))
    for shown in (lists() for lists in followers):
        assert all(old <= new for old, new in zip(shown, shown[1:])), shown
    for side in oldest, *others:
        assert any(reunions(it) and "'reunited'" in str(it.get("history?events=500")) for it in side), side


def two_sites(lab: Lab, finder: str, first: str = "gms", second: str = "gms") -> tuple[Side, Side]:
    """Each site's DNS lists its own replicas. That of `finder` also has one address of the other."""
    lab.dns.private = {host: [1, 2, 3] + [6] * (finder != "younger") for host in (1, 2, 3)}
    lab.dns.private |= {host: [4, 5, 6] + [3] * (finder != "older") for host in (4, 5, 6)}
    lab.cut(*(older := found_beside(lab, [lab.start(gms=first) for _ in range(3)])))
    return older, found_beside(lab, [lab.start(gms=second) for _ in range(3)])
