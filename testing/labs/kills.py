#!/usr/bin/env python3
"""Kills one of ten real members that are 80 ms apart, and times how long it takes until all others know.

Usage, as root on an idle machine: kills.py GMS [SCENARIO...]    Needs iproute2 and nftables.

The scenarios print the median, the ninth decile and the maximum, and some fail if GMS is too slow.
Only `renewed-restart` differs: it checks what followers list after a restart among 40.
BESIDE is the absolute path of a second program. It gets a cluster of its own, and the two take turns.
KILLS is the number of kills for each program, 20 by default.
AT_ONCE is the number of scenarios that run side by side.
"""

from __future__ import annotations

import json
import math
import os
import random
import signal
import statistics
import time
from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import Any

import large
from lab import run_scenarios, sh, until
from outages import Follower
from replica_lab import Replica, names, spawn
from router import add_distant_hosts

SIZE, VOTERS = 10, 3
# All times are in seconds.
ROUND_TRIP = 0.08
# After a join, the connections are open within this time.
REST = 2
# By then, a renewal has made new connections, but they have not yet tested TCP.
AFTER_RENEWAL = 2.5 * ROUND_TRIP
SECURITY = {
    "udp": "--key gms.key",
    "quic": "--transport quic --tls-ca ca.pem --tls-cert {0}.pem --tls-key {0}.key",
}
FIREWALL = """nft 'table ip host {{
    set seen {{ type ipv4_addr; flags dynamic; }}
    chain input {{ type filter hook input priority 0; {}; }}
}}'"""
NO_TCP = "meta l4proto tcp drop"
NO_ICMP = "meta l4proto icmp drop"
FIRST_SYN = "tcp flags syn ip saddr != @seen add @seen { ip saddr } drop"


@dataclass(frozen=True)
class Scenario:
    transport: str
    # Who dies: one `member`, the `coordinator`, or `three` members at once.
    victims: str = "member"
    loss: float = 0
    # A firewall rule on all hosts, and one that a victim's host gets just before the kill.
    rule: str = ""
    last_rule: str = ""
    renews: bool = False
    # The limit of the ninth decile.
    limit: float = math.inf


class Cluster:
    """Ten members of one program. The first three are the voters."""

    def __init__(self, program: str, hosts: range, scenario: Scenario) -> None:
        self.program, self.scenario = program, scenario
        self.join = ",".join(f"10.0.0.{it}" for it in hosts[:VOTERS])
        for host in hosts:
            issue(f"h{host}")
            if scenario.rule:
                sh(f"ip netns exec h{host} {FIREWALL.format(scenario.rule)}")
        self.members = [self._start(it) for it in hosts]
        self.victims: list[Replica] = []
        # For each kill, the time until all knew, and the number of views that it took.
        self.times: list[float] = []
        self.views: list[int] = []

    def _start(self, host: int) -> Replica:
        name = f"h{host}"
        command = f"""nsenter --net=netns/{name} {self.program} run --json --name {name} --cluster shop
            --socket /run/{name}.sock --join {self.join} {SECURITY[self.scenario.transport].format(name)}"""
        return Replica(name, host, spawn(name, command))

    def is_whole(self) -> bool:
        for member in self.members:
            view = member.get("view")
            if view.get("state") != "member" or len(view["members"]) != SIZE:
                return False
            if view["quorum"]["reachable"] != VOTERS:
                return False
        return True

    def _choose(self) -> list[Replica]:
        if self.scenario.victims == "coordinator":
            listed = self.members[0].get("view")["members"]
            name = next(it["name"] for it in listed if it["role"] == "coordinator")
            return [it for it in self.members if it.name == name]
        # The hosts of the last victims have used up their ICMP errors.
        rested = [it for it in self.members[VOTERS:] if it.name not in names(self.victims)]
        return random.sample(rested, 3 if self.scenario.victims == "three" else 1)

    def kill(self) -> None:
        self.victims = self._choose()
        for victim in self.victims:
            if self.scenario.last_rule:
                sh(f"ip netns exec {victim} {FIREWALL.format(self.scenario.last_rule)}")
            if self.scenario.renews:
                issue(victim.name)
                os.kill(victim.process.pid, signal.SIGHUP)
                time.sleep(AFTER_RENEWAL)
        logs = [Log(it) for it in self.members if it not in self.victims]
        killed_at = time.time()
        for victim in self.victims:
            victim.process.kill()
        until(f"the removal of {self.victims}", lambda: all(it.lacks(self.victims) for it in logs))
        self.times.append(max(it.installed_at for it in logs) - killed_at)
        self.views.append(max(it.removals for it in logs))

    def restart(self) -> None:
        for victim in self.victims:
            victim.process.wait()
            if self.scenario.last_rule:
                sh(f"ip netns exec {victim} nft delete table ip host")
            self.members[self.members.index(victim)] = self._start(victim.host)

    def ninth_decile(self) -> float:
        return sorted(self.times)[math.ceil(0.9 * len(self.times)) - 1]

    def summary(self) -> str:
        median = statistics.median(self.times)
        return (
            f"median {median:.2f} s ({median / ROUND_TRIP:.1f} round trips), "
            f"ninth decile {self.ninth_decile():.2f} s, maximum {max(self.times):.2f} s, "
            f"{len(self.times)} kills in {sum(self.views)} views: {os.path.realpath(self.program)}"
        )


class Log:
    """The views that a member installs from now on."""

    def __init__(self, member: Replica) -> None:
        self._path = Path(f"{member}.log")
        self._read = self._path.stat().st_size
        self._removed: set[str] = set()
        self.installed_at, self.removals = 0.0, 0

    def lacks(self, victims: list[Replica]) -> bool:
        with self._path.open("rb") as log:
            log.seek(self._read)
            lines = log.read().split(b"\n")[:-1]
        for line in lines:
            self._read += len(line) + 1
            event: dict[str, Any] = {}
            if line.startswith(b"{"):
                # A line of the log may come between an event and its newline.
                event, _ = json.JSONDecoder().raw_decode(line.decode())
            if event.get("event") != "view_installed":
                continue
            removed = set(names(victims)) - set(event["members"]) - self._removed
            if removed:
                self._removed |= removed
                self.installed_at = datetime.fromisoformat(event["at"].replace("Z", "+00:00")).timestamp()
                self.removals += 1
        return len(self._removed) == len(victims)


def issue(name: str, cluster: str = "shop") -> None:
    sh(f"gms certs member {name} --cluster {cluster} --ca . --out new 2>&1; mv new/{name}.* .")


def measure(scenario: Scenario) -> None:
    programs = ["/run/bin/gms", *filter(None, [os.environ.get("BESIDE")])]
    hosts = range(1, SIZE * len(programs) + 1)
    add_distant_hosts(hosts, ROUND_TRIP, scenario.loss)
    sh("exec 2>&1; gms keygen --out gms.key; gms certs ca --out .")
    clusters = [Cluster(it, hosts[n * SIZE :][:SIZE], scenario) for n, it in enumerate(programs)]
    until("the clusters", lambda: all(it.is_whole() for it in clusters))
    # Members need 3 s to find out that TCP is blocked.
    time.sleep(REST)
    for _ in range(int(os.environ.get("KILLS", "20"))):
        # The random part spreads the kills over a heartbeat interval.
        time.sleep(REST + random.random())
        for cluster in random.sample(clusters, len(clusters)):
            cluster.kill()
        for cluster in clusters:
            cluster.restart()
        until("the victims' return", lambda: all(it.is_whole() for it in clusters))
    for cluster in clusters:
        print(f"  {cluster.summary()}")
    assert clusters[0].ninth_decile() <= scenario.limit, f"the ninth decile is over {scenario.limit} s"


def renewed_restart() -> None:
    """A backend among 40 renews its key, is killed, and restarts. Once it serves again, it stays listed."""
    cluster = large.Cluster(40, "quic")
    lab, host = cluster.lab, 20
    cluster.start("gms", *(it for it in cluster.hosts if it != host))
    issue("own", "default")
    lab.security = SECURITY["quic"].format("own")
    cluster.start("gms", host)
    until("the cluster", cluster.is_whole)
    followers = [Follower(it) for it in lab.live[VOTERS::8]]
    # The followers' polls reach two more peers each second.
    time.sleep(5 + len(cluster.hosts) / 2)
    issue("own", "default")
    time.sleep(large.REST)
    lab.kill(lab.live[-1])
    until("the removal", lambda: all(f"m{host}" not in it.listed() for it in followers))
    cluster.start("gms", host)
    until("the return", lambda: all(f"m{host}" in it.listed() for it in followers))
    began = time.monotonic()
    # This outlasts the old connections.
    time.sleep(25)
    dropping = {it: round(it.changed_at() - began, 1) for it in followers if it.dropped(lab.live[-1:], began)}
    assert not dropping, f"these dropped it, and last changed after so many seconds: {dropping}"


TIMED = {
    **{f"member-{it}": Scenario(it) for it in SECURITY},
    **{f"coordinator-{it}": Scenario(it, "coordinator") for it in SECURITY},
    **{f"three-{it}": Scenario(it, "three") for it in SECURITY},
    **{f"loss-{it}": Scenario(it, loss=0.02) for it in SECURITY},
    # Each wait for Linux's own second SYN would take a second.
    **{f"lost-syn-{it}": Scenario(it, last_rule=FIRST_SYN, limit=1.25) for it in SECURITY},
    "no-tcp": Scenario("quic", rule=NO_TCP, limit=1.4),
    "three-no-tcp": Scenario("quic", "three", rule=NO_TCP),
    "renewal": Scenario("quic", renews=True, limit=1),
    # Without ICMP, a member that has forgotten that TCP works must wait for the member timeout.
    "renewal-no-icmp": Scenario("quic", rule=NO_ICMP, renews=True, limit=1),
}
SCENARIOS: dict[str, Callable[[], None]] = {
    **{name: partial(measure, scenario) for name, scenario in TIMED.items()},
    "renewed-restart": renewed_restart,
}

if __name__ == "__main__":
    run_scenarios(__doc__, SCENARIOS, lambda scenario: scenario(), int(os.environ.get("AT_ONCE", "1")))
