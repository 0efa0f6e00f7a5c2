#!/usr/bin/env python3
"""Makes mistakes in --join that could found a second cluster, or that lose what the first one knew.

Usage, as root: founding.py GMS [SCENARIO...]

Hosts 1 to 3 vote, and run a job. It must never have two owners, and a host that waits must say why. Each
scenario runs over both transports. AT_ONCE is the number of scenarios that run side by side.
"""

from __future__ import annotations

import os
import subprocess
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

from lab import run_scenarios, sh, until
from large import SECURITY
from lists import Hosts, Site, play
from replica_lab import T, spawn

VOTERS = (1, 2, 3)
THREE_VOTERS = "list the three voters"
# The lab gives its members no default directory.
WITH_HOME = "env XDG_STATE_HOME=/run/home-{} gms"


def begin(site: Site, hosts: Hosts = VOTERS, voters: Hosts = VOTERS) -> None:
    site.start(hosts, voters)
    site.wait_for(hosts, voters)
    site.lab.owner()


def stay_out(site: Site, *hosts: int) -> None:
    site.lab.wait_outside([site.on(it) for it in hosts])


def doctor_of_first_host(site: Site) -> str:
    flags = f"--join {site.lab.join} --cluster shop {site.lab.security}"
    command = f"nsenter --net=netns/h1 {site.gms.format('h1')} doctor --name h1 {flags}"
    printed = subprocess.run(command.split(), capture_output=True, text=True, check=False).stdout
    return " ".join(printed.split())


def lone_host(site: Site) -> None:
    """New hosts list only themselves, or nobody. The first step that they give lets them join."""
    begin(site)
    site.start([4], (4,))
    site.start([5], (), has_job=False)
    stay_out(site, 4, 5)
    site.wait_for_words(THREE_VOTERS, (4, 5))
    assert all(THREE_VOTERS in Path(f"h{it}.log").read_text() for it in (4, 5))
    site.lab.kill(site.on(4), site.on(5))
    site.start([4, 5], VOTERS)
    site.wait_for((*VOTERS, 4, 5), VOTERS)


def short_list(host: int, site: Site) -> None:
    """A member restarts during a cut, and lists only itself."""
    begin(site, (*VOTERS, 4))
    site.lab.cut(site.on(host))
    site.lab.kill(site.on(host))
    site.start([host], (host,))
    stay_out(site, host)
    site.lab.owner()


def one_old_voter(order: Hosts, site: Site) -> None:
    """A voter and two new hosts list each other."""
    begin(site)
    site.stop(3)
    for host in order:
        site.start([host], (3, 4, 5))
        site.lab.holds("one owner", lambda: True, T)
    stay_out(site, 3, 4, 5)
    site.wait_for_words("working cluster with other voters", [3])
    site.lab.owner()


def halted_rollout(site: Site) -> None:
    """Most hosts of a list of five have it, and restart during a cut."""
    begin(site, (1, 2, 3, 4, 5))
    edited = [site.on(it) for it in (3, 4, 5)]
    site.lab.cut(*edited)
    site.lab.kill(*edited)
    site.start((3, 4, 5), (1, 2, 3, 4, 5))
    stay_out(site, 3, 4, 5)
    site.wait_for_words("a first start needs all", (3, 4, 5))
    site.lab.owner()


def alone(site: Site) -> None:
    """A voter restarts with --alone. It may found a cluster, but gives that up before it acts."""
    begin(site)
    site.stop(3)
    site.lab.flags += " --alone"
    site.start([3], ())
    site.lab.holds("one owner", lambda: True, 2 * T)
    stay_out(site, 3)
    site.lab.owner()


def moved_worker(site: Site) -> None:
    """A worker leaves, and is the first voter of a new cluster to start."""
    theirs = (4, 12, 13)
    begin(site, (*VOTERS, 4))
    site.stop(4)
    site.start([4], theirs, has_job=False)
    site.lab.holds("the first cluster", lambda: site.is_cluster(VOTERS, VOTERS), 2 * T)
    site.start([12, 13], theirs, has_job=False)
    site.wait_for(theirs, theirs)
    until("two healthy clusters", site.is_healthy)


def cloned_disk(site: Site) -> None:
    """A copy of a state directory refuses the list of another site, until it is emptied."""
    theirs = (11, 12, 13)
    site.lab.flags += " --state-dir state-{}"
    begin(site)
    until("a stored list", Path("state-h1/seeds").exists)
    sh("".join(f"cp -a state-h1 state-h{it}\n" for it in theirs))
    site.start(theirs, theirs, has_job=False)
    for clone in [site.on(it) for it in theirs]:
        assert clone.process.wait(10) != 0
        assert "empty this directory" in Path(f"{clone}.log").read_text()
        site.lab.live.remove(clone)
    sh("rm -r state-h1[123]")
    site.start(theirs, theirs, has_job=False)
    site.wait_for(theirs, theirs)
    assert site.is_cluster(VOTERS, VOTERS)


def shorter_timeout(site: Site) -> None:
    """The voters restart with a shorter timeout, while the owner is cut off and has the long one."""
    site.gms, site.lab.timeout = WITH_HOME, 20
    begin(site, (*VOTERS, 4))
    site.lab.cut(site.lab.move_to(site.on(4)))
    site.lab.kill(*map(site.on, VOTERS))
    site.lab.timeout = T
    site.start(VOTERS, VOTERS)
    until("another owner", lambda: site.lab.turns()[-1].owner != "h4")
    site.lab.holds("one owner", lambda: True, 2 * T)


def power_cut(site: Site) -> None:
    """Two voters return with their clocks set back. Tokens grow, and a paused job stays so."""
    site.gms = WITH_HOME
    begin(site)
    ticks, at = Path("ticks"), site.on(1).at
    spawn("tick", f"gms lead tick {at} --schedule", "@every 1s", "--", "touch", "ticks")
    until("a run", ticks.exists)
    sh(f"gms jobs pause tick {at}")
    site.lab.holds("time for the disks", lambda: True, T)
    site.lab.kill(*site.lab.live)
    assert "as soon as 2 are up" in (report := doctor_of_first_host(site)), report
    library = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"))
    site.gms = f"env LD_PRELOAD={library} FAKETIME=-1h DONT_FAKE_MONOTONIC=1 {WITH_HOME}"
    site.start((1, 2), VOTERS)
    turns = len(site.lab.turns())
    until("the service", lambda: len(site.lab.turns()) > turns)
    assert "paused" in sh(f"gms jobs {at} || true")


def lost_voter(site: Site) -> None:
    """A first start lacks a voter. The doctor gives the step that status gives, and it works."""
    site.start((1, 2), VOTERS)
    site.wait_for_words("a first start needs all", (1, 2))
    site.wait_for_words("gms recover", (1, 2))
    assert "gms recover" in (report := doctor_of_first_host(site)), report
    assert "--lost 10.0.0.3" in sh(f"gms recover {site.on(1).at}")
    sh(f"gms recover --lost 10.0.0.3 {site.on(1).at}")
    site.lab.owner()


def rollback(first: Hosts, site: Site) -> None:
    """The voters move. The old ones get their --join back, and their directories say that it has worked."""
    site.gms, hosts, moved = WITH_HOME, (1, 2, 3, 4, 5), (3, 4, 5)
    begin(site, hosts)
    site.lab.holds("time for the disks", lambda: True, T)
    site.lab.kill(*site.lab.live)
    begin(site, hosts, moved)
    site.lab.move_to(site.on(4))
    site.stop(*VOTERS)
    site.start(first, VOTERS)
    site.lab.holds("one owner", lambda: True, T)
    site.start([it for it in VOTERS if it not in first], VOTERS)
    stay_out(site, *VOTERS)
    site.wait_for_words("keeps 10.0.0.3:7790 out", (1, 2))
    assert "behind nat" not in site.status(1)
    site.wait_for_words("--join 10.0.0.3", [3])
    assert "stays out for a cluster" in (report := doctor_of_first_host(site)), report
    site.lab.kill(*map(site.on, VOTERS))
    site.start(VOTERS, moved)
    site.wait_for(hosts, moved)


def stale_worker(site: Site) -> None:
    """Two dead voters are replaced, and a worker keeps the old list. Status names it, and its step works."""
    begin(site, (*VOTERS, 6))
    site.lab.lose(site.on(1), site.on(2))
    site.lab.kill(site.on(3))
    new = (3, 4, 5)
    site.start(new, new)
    stay_out(site, *new)
    site.wait_for_words("still runs at 10.0.0.6", [3])
    site.wait_for_words("no vote comes from 10.0.0.3", (4, 5))
    site.lab.kill(site.on(6))
    site.start([6], new)
    site.wait_for((*new, 6), new)


def dropped_voters(site: Site) -> None:
    """Five voters shrink to three, while the dropped ones run. Status names them, and its step works."""
    five = (1, 2, 3, 4, 5)
    begin(site, five, five)
    site.lab.kill(*map(site.on, VOTERS))
    site.start(VOTERS, VOTERS)
    stay_out(site, *VOTERS)
    site.wait_for_words("if that cluster is retired, stop gms there", VOTERS)
    site.lab.kill(site.on(4), site.on(5))
    site.wait_for(VOTERS, VOTERS)


def corrected_timeout(site: Site) -> None:
    """A first start has a member timeout of minutes, which is corrected before any lease."""
    site.gms, site.lab.timeout = WITH_HOME, 300
    site.start(VOTERS, VOTERS)
    site.wait_for_words("waits longer than its member timeout", VOTERS)
    site.lab.holds("time for the disks", lambda: True, T)
    site.lab.kill(*site.lab.live)
    site.lab.timeout = T
    begin(site)


def parted_pair(site: Site) -> None:
    """At a first start, a firewall parts two voters."""
    rule = "add table ip f; add chain ip f in { type filter hook input priority 0; }; add rule ip f in"
    site.lab.prepare(2, f"nft '{rule} ip saddr 10.0.0.3 drop'")
    site.start(VOTERS, VOTERS)
    site.wait_for_words("out of reach for 10.0.0.2:7790, 10.0.0.3:7790", [1])
    site.lab.prepare(2, "nft delete table ip f")
    site.wait_for(VOTERS, VOTERS)


def account_home(variables: str, site: Site) -> None:
    """Without a HOME of their own, two voters start again after a power cut."""
    sh("""mkdir account foreign; chown 1 foreign
        echo root:x:0:0::/run/account:/bin/sh >passwd; mount --bind passwd /etc/passwd""")
    site.gms = f"env --unset=XDG_STATE_HOME {variables} gms"
    begin(site)
    until("stored lists", lambda: len(list(Path("account/.local/state/gms").glob("*/seeds"))) == 3)
    assert "no state" not in site.status(1)
    site.lab.kill(*site.lab.live)
    site.start((1, 2), VOTERS)
    site.lab.owner()


def hung_home(site: Site) -> None:
    """A voter's home hangs, like a hard NFS mount. It works, status names it, and SIGTERM ends it."""
    with open("/dev/fuse", "r+b", buffering=0) as fuse:
        options = f"fd={fuse.fileno()},rootmode=40000,user_id=0,group_id=0"
        Path("hung").mkdir()
        mount = ["mount", "--internal-only", "--no-mtab", "-t", "fuse", "-o", options, "hung", "hung"]
        subprocess.run(mount, pass_fds=[fuse.fileno()], check=True)
        site.gms = WITH_HOME
        site.start((1, 2), VOTERS)
        site.gms = "env --unset=XDG_STATE_HOME HOME=/run/hung gms"
        site.start([3], VOTERS)
        site.wait_for(VOTERS, VOTERS)
        site.wait_for_words("voter h3 keeps no state", VOTERS)
        assert site.is_healthy()
        site.stop(3)
        site.start([3], VOTERS)
        # The signal comes while the start still waits for the disk.
        time.sleep(2)
        site.stop(3)


def quickly(check: Callable[[Site], None], site: Site) -> None:
    site.lab.timeout = T
    check(site)


CHECKS: dict[str, Callable[[Site], None]] = {
    "lone_host": lone_host,
    "short_list_of_worker": partial(short_list, 4),
    "short_list_of_voter": partial(short_list, 1),
    "old_voter_first": partial(one_old_voter, (3, 4, 5)),
    "old_voter_last": partial(one_old_voter, (4, 5, 3)),
    "halted_rollout": halted_rollout,
    "alone": alone,
    "moved_worker": moved_worker,
    "cloned_disk": cloned_disk,
    "shorter_timeout": shorter_timeout,
    "power_cut": power_cut,
    "lost_voter": lost_voter,
    "rollback": partial(rollback, VOTERS),
    "rollback_third_first": partial(rollback, (3,)),
    "stale_worker": stale_worker,
    "dropped_voters": dropped_voters,
    "corrected_timeout": corrected_timeout,
    "parted_pair": parted_pair,
    "no_home": partial(account_home, ""),
    "foreign_home": partial(account_home, "HOME=/run/foreign"),
    "hung_home": hung_home,
}
SCENARIOS = {
    f"{name}-{transport}": (partial(quickly, check), transport)
    for name, check in CHECKS.items()
    for transport in SECURITY
}

if __name__ == "__main__":
    run_scenarios(__doc__, SCENARIOS, play, int(os.environ.get("AT_ONCE", "4")))
