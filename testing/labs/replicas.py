#!/usr/bin/env python3
"""Replaces, cuts off and restarts identical replicas (`--join any:web`) in network namespaces.

Usage: testing/labs/replicas.py GMS [SCENARIO...]    Needs root, iproute2, nftables and libfaketime.

A service runs throughout. It must have one owner at a time and rising tokens, and each scenario must end
with a healthy status. A failed scenario keeps its logs. Variables:

  GMS_RELEASED         the program of the last release, for convert_and_back
  REPLACEMENTS, JOINS  the lengths of many_replaced (default 100) and many_joins (default 2000)
  AT_ONCE              how many scenarios run side by side (default 4)
  GMS_PLANTED          a fault for a test build, such as NoHandover or RollCallSkipsSilent
"""

from __future__ import annotations

import json
import os
import re
import shlex
import signal
import subprocess
import sys
import time
import traceback
from collections.abc import Callable, Container, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from statistics import median
from typing import Any

from lab import run_scenarios, sh, until
from large import SECURITY
from replica_lab import Lab, Replica, T, names, spawn

DISK = "--state-dir /run/{}.state"
LAG = 2
TRUST = f"--trust-dns {LAG}s"
# A member whose wall clock is ahead by the seconds in the file `clock`.
SHIFTED = """env LD_PRELOAD=/usr/$LIB/faketime/libfaketimeMT.so.1 FAKETIME_DONT_FAKE_MONOTONIC=1
    FAKETIME_TIMESTAMP_FILE=/run/clock FAKETIME_CACHE_DURATION=1 gms"""
# Within a scenario, the program of the last release.
RELEASED = "bin/gms-released"
SCENARIOS: dict[str, Callable[[Lab], None]] = {}


def scenario(function: Callable[[Lab], None]) -> Callable[[Lab], None]:
    SCENARIOS[function.__name__] = function
    return function


@contextmanager
def one_turn(lab: Lab) -> Iterator[Replica]:
    """Demands that the present owner keeps its turn."""
    owner, before = lab.owner(), len(lab.turns())
    yield owner
    assert lab.owner() == owner and len(lab.turns()) == before, f"a turn ended: {lab.turns()[before - 1 :]}"


@contextmanager
def short_pauses(lab: Lab) -> Iterator[None]:
    """Demands that the service moves, each time sooner than it would from a lost host."""
    before = len(lab.turns())
    yield
    lab.owner()
    turns = lab.turns()[before - 1 :]
    longest = max(new.first - old.last for old, new in zip(turns, turns[1:]))
    print(f"longest pause {longest:.2f} s")
    assert longest < 1.25 * T, turns


def found_with_survivor(lab: Lab, count: int) -> Replica:
    """Gives the service to a member that never votes, so that every voter can be replaced."""
    lab.found(count)
    survivor = lab.start("--voters 0")
    lab.settle()
    return lab.move_to(survivor)


@scenario
def many_replaced(lab: Lab) -> None:
    lab.dns.lag = LAG
    survivor = found_with_survivor(lab, 4)
    spawn("follower", f"gms members --watch --json {survivor.at}")

    def lists() -> list[set[str]]:
        lines = Path("follower.log").read_text().split("\n")[:-1]
        return [{member["name"] for member in json.loads(line)} for line in lines]

    until("the follower", lists)
    for step in range(int(os.environ.get("REPLACEMENTS", 100))):
        before, seen = set(names(lab.live)), len(lists())
        with one_turn(lab):
            (lab.stop, lab.kill, lab.lose)[step % 3](lab.settle()[step // 3 % 3])
            # Every other successor gets a new address.
            lab.start(host=step % 2 * (10 + step % 240))
            lab.settle()
        until("the follower's list", lambda: lists()[-1] == set(names(lab.live)))
        after, shown = set(names(lab.live)), [before, *lists()[seen:]]
        # Each list must be at least as close to the truth as the one before.
        assert all(new ^ after <= old ^ after for old, new in zip(shown, shown[1:])), shown


def usage(replica: Replica) -> tuple[int, int, int]:
    """Returns the kB of private memory, the bytes in the state directory, and the open files."""
    [memory] = re.findall(r"RssAnon:\s*(\d+)", Path(f"/proc/{replica.process.pid}/status").read_text())
    # A temporary file may vanish while du reads.
    stored = sh(f"du -sb {replica}.state || :").split()[0]
    return int(memory), int(stored), len(os.listdir(f"/proc/{replica.process.pid}/fd"))


def request_costs(members: list[Replica], path: str) -> list[float]:
    """Returns each member's CPU seconds for a request. They take turns, so other load hits all alike."""

    def cost(member: Replica) -> float:
        # A member pauses 50 ms between two surveys. In a faster round, one member would pay for the wait.
        time.sleep(0.06)
        before = member.cpu_seconds()
        assert member.fetch(path)[0] == 200, f"{member} refuses {path}"
        return member.cpu_seconds() - before

    return [median(series) for series in zip(*([cost(it) for it in members] for _ in range(50)))]


def idle_costs(members: list[Replica]) -> list[float]:
    """Returns each member's CPU seconds per second, while a follower waits there."""
    followers = [spawn("follower", f"gms members --serving --watch {it.at}") for it in members]
    time.sleep(T)
    before = [it.cpu_seconds() for it in members]
    time.sleep(10)
    costs = [(it.cpu_seconds() - used) / 10 for it, used in zip(members, before)]
    for follower in followers:
        assert follower.poll() is None, "a follower has exited"
        follower.terminate()
    return costs


def compare_costs(lab: Lab, old: list[Replica], new: list[Replica]) -> None:
    """Demands that old voters take at most 1.5 times the CPU time of new ones."""
    # The coordinator and the job's owner have more to do at any age. So one member is both, and stays out.
    busy = lab.move_to(next(it for it in lab.live if it.name == old[0].get("view")["coordinator"]))
    members = [it for it in old if it != busy] + new
    # Over QUIC, the last departures cost a member CPU time for about 20 s, however young it is.
    time.sleep(30)
    costs = {"/v1/serving": request_costs(members, "/v1/serving"), "an idle second": idle_costs(members)}
    # Status names the failures of the last hour.
    sh("echo +3700 >clock.new; mv clock.new clock")
    until("an hour to pass", lambda: not any("member_missing" in str(it.get("status")) for it in members))
    costs.update((path, request_costs(members, path)) for path in ("/v1/status", "/metrics"))
    pairs = {what: (max(each[: -len(new)]), median(each[-len(new) :])) for what, each in costs.items()}
    for what, (aged, fresh) in pairs.items():
        print(f"{what}: {aged * 1000:.2f} ms of CPU when old, {fresh * 1000:.2f} ms when new")
    assert all(aged <= 1.5 * fresh for aged, fresh in pairs.values()), "an old member costs too much"


@scenario
def many_joins_over_quic(lab: Lab) -> None:
    sh("exec 2>&1; gms certs ca --out .; gms certs member m --cluster default --ca . --out .")
    # Unoptimised, the handshakes of ten joiners can stall a busy machine for seconds.
    lab.security, lab.timeout = SECURITY["quic"], 5
    many_joins(lab)


@scenario
def many_joins(lab: Lab) -> None:
    """Three replicas stay. The others come ten at a time with new names and ports, and two of them vote."""
    # The history has a limit of its own, which it would not reach here.
    lab.flags = f"{DISK} --voters 5 --history-file /dev/null"
    # libfaketime leaves files in /dev/shm. The service's lines must keep the true time.
    sh("mount -t tmpfs none /dev/shm; echo +0 >clock")
    lab.service = f'exec env -u LD_PRELOAD bash -c {shlex.quote(lab.service)} "$0"'
    for _ in range(3):
        lab.start(gms=SHIFTED)
    veterans, rounds = lab.found(0), max(int(os.environ.get("JOINS", 2000)) // 10, 8)
    samples = []
    for step in range(rounds):
        with one_turn(lab):
            guests = lab.add(10, f"--bind 0.0.0.0:{10000 + step % 20000}")
            lab.settle(5)
            samples.append([usage(it) for it in veterans])
            (lab.stop, lab.kill)[step % 2](*guests)
        sh("rm -r " + " ".join(f"{it}.*" for it in guests))
    newcomers = [lab.start(gms=SHIFTED) for _ in range(2)]
    lab.settle(5)
    compare_costs(lab, veterans, newcomers)
    # A member remembers 1024 views and 1024 departures, so it grows until it has seen that many.
    full = 120
    if rounds <= full + 3:
        print("too few joins to judge memory")
    for replica, series in zip(veterans, zip(*samples)):
        memory, stored, files = zip(*series)
        print(f"{replica}: {stored[-1]} bytes stored; kB of memory:", *memory[:: rounds // 8], memory[-1])
        # Tables of names and keys still fill, up to 4096 small entries. The slack covers 400 joins.
        spans = [(memory[: since + 40], since, 1024) for since in range(full, rounds, 40)]
        for values, since, slack in *spans, (stored, 4, 512), (files, 4, 8):
            assert min(values[-3:]) <= max(values[:since]) + slack, f"{replica} keeps growing: {values}"


@scenario
def first_by_command(lab: Lab) -> None:
    lab.dns.at_most = 2
    lab.wait_outside(lab.add(6))
    assert all("needs_bootstrap" in it.problems() for it in lab.live)
    # Two operators have the same idea.
    with ThreadPoolExecutor() as pool:
        results = list(pool.map(Replica.bootstrap, lab.live[:2]))
    assert sorted(it["founded"] for it in results) == [False, True], results
    lab.settle()
    with one_turn(lab):
        assert not lab.live[-1].bootstrap()["founded"]


def bootstrap_before_dns(lab: Lab, stale: list[Replica]) -> None:
    """Each of two new replicas gets the command, while DNS still answers with the `stale` ones."""
    lab.dns.add(*stale)
    lab.dns.cached_at = time.time()
    new = [lab.start("--voters 1", host=host) for host in (11, 12)]
    until("the replicas to answer", lambda: all(it.get("view") for it in new))
    with ThreadPoolExecutor() as pool:
        commands = [pool.submit(it.bootstrap) for it in new]
        lab.holds("that both commands wait", lambda: not any(it.done() for it in commands), 30)
        lab.dns.drop(*stale)
        lab.dns.cached_at = None
    assert sorted(it.result()["founded"] for it in commands) == [False, True]
    assert not any("correct --join" in Path(f"{it}.log").read_text() for it in new)
    lab.settle(1)


@scenario
def no_such_name_yet(lab: Lab) -> None:
    bootstrap_before_dns(lab, [])


@scenario
def dns_lists_the_old(lab: Lab) -> None:
    lab.lose(*(old := lab.add(2)))
    bootstrap_before_dns(lab, old)


@scenario
def behind_a_firewall(lab: Lab) -> None:
    """The newcomer's log and status give the same advice, and its command starts no second cluster."""
    old = lab.found(3)
    with one_turn(lab):
        lab.cut(*old)
        new = lab.start()
        until("the advice", lambda: "gms bootstrap" in Path(f"{new}.log").read_text())
        [problem] = new.get("status")["problems"]
        assert problem["next"] in Path(f"{new}.log").read_text() and "firewall" in problem["next"]
        refusal = sh(f"! gms bootstrap --lost none {new.at} 2>&1")
        assert all(it.ip in refusal and it.ip in problem["what"] for it in old), refusal
        lab.heal()
        lab.settle()


@scenario
def balanced(lab: Lab) -> None:
    """One address leads to all replicas in turn, as in Swarm. No first flow reaches the founder."""
    lab.join = "any:10.0.0.200"
    # They lead back to the asker, to another newcomer, and to a host that is gone.
    for host, first in (1, 1), (2, 2), (3, 2), (4, 9):
        turns = ", ".join(f"{turn}: 10.0.0.{to}" for turn, to in enumerate([first, 4, 3, 2, 1]))
        rule = f"ip daddr 10.0.0.200 dnat to numgen inc mod 5 map {{ {turns} }}"
        rules = f"type nat hook output priority -100; ip protocol udp {rule}; ip protocol tcp {rule};"
        lab.prepare(host, f"nft 'table ip balancer {{ chain out {{ {rules} }}; }}'")
    lab.found(4)
    lab.holds(
        "no false note", lambda: not any("no member" in str(it.get("status")) for it in lab.live), 14 * T
    )


@scenario
def balanced_quic(lab: Lab) -> None:
    use_quic(lab)
    balanced(lab)


@scenario
def name_gains_ipv4(lab: Lab) -> None:
    """A cluster runs on IPv6. Its name gets A records, first for one newcomer and then for all."""
    sh("touch hosts; mount --bind hosts /etc/hosts")
    for host in range(1, 7):
        lab.prepare(host, f"ip address add fd00::{host}/64 dev eth0 nodad")
    sh("printf 'fd00::%s web\\n' 1 2 3 >>hosts")
    lab.found(3)
    with one_turn(lab):
        for listed in "fd00::4 10.0.0.4", "fd00::5 10.0.0.{1,2,3,5}":
            sh(f"printf '%s web\\n' {listed} >>hosts")
            lab.start()
            lab.settle()
        assert "10.0.0." not in str(lab.live[0].get("view")["members"])
        assert not any("no TCP connection" in Path(f"{it}.log").read_text() for it in lab.live)
        bound = lab.start("--bind 0.0.0.0")
        until("status to name the cause", lambda: "advertises IPv4" in str(bound.get("status")))
        lab.stop(bound)


@scenario
def name_gains_ipv4_quic(lab: Lab) -> None:
    use_quic(lab)
    name_gains_ipv4(lab)


@scenario
def name_gains_ipv6(lab: Lab) -> None:
    """The members listen on IPv4 alone, so a newcomer that serves both families must advertise that."""
    lab.found(3)
    for host in range(1, 5):
        lab.prepare(host, f"ip address add fd00::{host}/64 dev eth0 nodad")
    sh("printf '%s web\\n' {fd00::,10.0.0.}{1,2,3,4} >hosts; mount --bind hosts /etc/hosts")
    with one_turn(lab):
        lab.start("--bind [::]")
        lab.settle()
        assert "fd00" not in str(lab.live[0].get("view")["members"])


@scenario
def first_by_dns(lab: Lab) -> None:
    """Answers are partial because they lag, which is all that --trust-dns allows."""
    lab.flags, lab.dns.lag = TRUST, LAG
    for _ in range(6):
        lab.start()
        time.sleep(T)
    lab.settle()
    assert len(lab.turns()) == 1


@scenario
def deaths(lab: Lab) -> None:
    """Spares replace all first voters. No replica starts meanwhile, and DNS keeps listing the dead."""
    found_with_survivor(lab, 7)
    with one_turn(lab):
        for end in lab.kill, lab.lose, lab.kill, lab.lose:
            end(victim := lab.settle()[0])
            lab.dns.add(victim)
        lab.settle()


@scenario
def rolling(lab: Lab) -> None:
    """Like a platform, this waits only until each new replica is ready, and never for its vote."""
    lab.dns.lag = LAG
    survivor = found_with_survivor(lab, 3)
    with one_turn(lab):
        for stops_first in [False] * 4 + [True] * 4:
            oldest = lab.besides(survivor)[0]
            if stops_first:
                lab.stop(oldest)
            lab.start()
            until("the new replica", lambda: lab.live[-1].get("view").get("state") == "member")
            if not stops_first:
                lab.stop(oldest)
        lab.settle()


def use_quic(lab: Lab, cluster: str = "default") -> None:
    """All replicas share one certificate."""
    sh(f"gms certs ca --out tls 2>&1; gms certs member web --cluster {cluster} --ca tls --out tls 2>&1")
    lab.security = "--transport quic --tls-ca tls/ca.pem --tls-cert tls/web.pem --tls-key tls/web.key"


@scenario
def quic(lab: Lab) -> None:
    use_quic(lab)
    found_with_survivor(lab, 3)
    with one_turn(lab):
        for end in [lab.stop, lab.kill, lab.lose] * 2:
            end(lab.settle()[0])
            lab.start()
        lab.settle()


@scenario
def ten_to_three(lab: Lab) -> None:
    """The seven include all voters, and the spares that are next in line."""
    staying = lab.besides(*lab.found(10))[-3:]
    lab.move_to(staying[0])
    with one_turn(lab):
        lab.stop(*lab.besides(*staying))
        lab.settle()


@scenario
def to_one_and_back(lab: Lab) -> None:
    """First all at once down to a spare, and then one by one down to a voter."""
    lab.move_to(lab.besides(*lab.found(4))[0])
    with one_turn(lab) as last:
        lab.stop(*lab.besides(last))
        lab.settle(1)
        others = lab.add(2)
        lab.settle()
        for replica in others:
            lab.stop(replica)
            lab.settle(len(lab.live))
        lab.add(4)
        lab.settle()


@scenario
def surge(lab: Lab) -> None:
    """All old replicas stop as soon as three new ones are ready."""
    lab.found(3)
    with short_pauses(lab):
        for _ in range(3):
            new = lab.add(3)
            until("the new replicas", lambda: all(it.get("view").get("state") == "member" for it in lab.live))
            lab.stop(*lab.besides(*new))
            lab.settle()


def restart_each(lab: Lab, join: str, gms: str) -> None:
    lab.join = join
    for old in list(lab.live):
        lab.stop(old)
        lab.start(name=old.name, host=old.host, gms=gms)
        lab.settle()


@scenario
def convert_and_back(lab: Lab) -> None:
    """From fixed seeds of the last release to replicas on other hosts, and back to both."""
    lab.flags, lab.join = DISK, "10.0.0.1,10.0.0.2,10.0.0.3"
    for _ in range(3):
        lab.start(gms=RELEASED)
    lab.settle()
    with short_pauses(lab):
        restart_each(lab, "any:web", "gms")
        sh(f"gms seeds set auto {lab.live[0].at}")
        for old in lab.settle():
            lab.kill(old)
            lab.start(host=old.host + 10)
            lab.settle()
        seeds = ",".join(it.ip for it in lab.live)
        sh(f"gms seeds set {seeds} {lab.live[0].at}")
        lab.settle()
        restart_each(lab, seeds, RELEASED)


@scenario
def to_zero_and_back(lab: Lab) -> None:
    lab.found(6)
    lab.stop(*lab.live)
    lab.wait_outside(lab.add(3))
    lab.stop(*lab.found(0))
    lab.flags = TRUST
    lab.found(3)


def kill_majority(lab: Lab) -> list[Replica]:
    """Ends two of three voters, which DNS keeps listing. A newcomer gets the first one's address."""
    dead = lab.found(5)[:2]
    lab.move_to(lab.besides(*dead)[-1])
    lab.lose(*dead)
    lab.dns.add(*dead)
    lab.start()
    lab.wait_outside(lab.live)
    assert lab.turns()[-1].last < time.time() - 9 * T, "the service ran without a majority"
    return dead


@scenario
def majority_killed(lab: Lab) -> None:
    dead = kill_majority(lab)
    assert all("needs_bootstrap" in it.problems() for it in lab.live)
    assert lab.live[0].bootstrap() == {"founded": True, "silent": [f"{dead[1].ip}:7790"]}
    lab.settle()


@scenario
def majority_killed_trusting(lab: Lab) -> None:
    lab.flags, lab.dns.lag = TRUST, LAG
    dead = kill_majority(lab)
    assert all(dead[1].ip in str(it.get("status")["problems"]) for it in lab.live)
    lab.dns.drop(dead[1])
    lab.settle()


@scenario
def majority_restarts(lab: Lab) -> None:
    """No schedule needs the third voter's memory, so the new cluster does not wait 12 T for it."""
    lab.flags = DISK
    _, restarted, dead = lab.found(4)
    lab.lose(restarted, dead)
    lab.start(name=restarted.name)
    first = lab.live[-1]
    until("a new cluster", lambda: first.get("view").get("state") == "member")
    began = time.monotonic()
    lab.settle()
    assert time.monotonic() - began < 6 * T


@scenario
def gone_from_dns(lab: Lab) -> None:
    """Newcomers have the addresses of all first voters. DNS never lists the cluster again."""
    first, second = lab.found(3), lab.add(3)
    lab.settle()
    lab.stop(*first)
    lab.settle()
    with one_turn(lab):
        lab.dns.drop(*second)
        lab.cut(*second)
        lab.wait_outside(lab.add(3))
        lab.heal()
        lab.settle()


@scenario
def cut_or_frozen(lab: Lab) -> None:
    """Trusted DNS lists a cluster that newcomers can't hear."""
    lab.flags, lab.dns.lag = TRUST, LAG
    old = lab.found(3)
    with one_turn(lab):
        lab.cut(*old)
        lab.wait_outside(lab.add(3))
        lab.heal()
        voters = lab.settle()
    lab.signal(voters, signal.SIGSTOP)
    lab.wait_outside(lab.besides(*voters))
    lab.signal(voters, signal.SIGCONT)
    lab.settle()


@scenario
def missed_changes(lab: Lab) -> None:
    """A voter with the service, and a spare, return when all members that they knew are gone."""
    voters = lab.found(5)
    absent = [lab.move_to(voters[0]), lab.besides(*voters)[0]]
    lab.cut(*absent)
    for old in lab.settle(without=absent):
        lab.kill(old)
        lab.start(host=old.host + 10)
        lab.settle(without=absent)
    with one_turn(lab):
        lab.wait_outside(absent)
        lab.heal()
        lab.settle()


def return_behind_cut(lab: Lab, old: list[Replica]) -> None:
    with one_turn(lab):
        lab.cut(*lab.live)
        lab.wait_outside([lab.start(name=it.name) for it in old])
        lab.heal()
        lab.settle()


@scenario
def stale_disks(lab: Lab) -> None:
    """All first voters were replaced in turn, and return together with their directories."""
    lab.flags = DISK
    for voter in (old := lab.found(3)):
        lab.kill(voter)
        lab.start()
        lab.settle()
    return_behind_cut(lab, old)


@scenario
def stale_disks_trusting(lab: Lab) -> None:
    """The directories hold a full majority, but DNS has founded another cluster since."""
    lab.flags, lab.dns.lag = f"{DISK} {TRUST}", LAG
    lab.lose(*(old := lab.found(3)))
    lab.found(3)
    return_behind_cut(lab, old)


@scenario
def power_cut(lab: Lab) -> None:
    """The first outage follows a run, which must not repeat. The second spans a time, which must run late."""
    lab.flags, period = f"{DISK} --durable-schedules", 20
    job = ["--schedule", f"@every {period}s", "--", "sh", "-c", 'date -d "$GMS_SCHEDULED_AT" +%s >>runs']

    def runs() -> list[int]:
        return [int(it) for it in Path("runs").read_text().split()]

    def progress() -> dict[str, Any]:
        return (lab.live[0].get("roles/tick").get("job") or {}).get("progress") or {}

    def run_once() -> list[subprocess.Popen[bytes]]:
        before = len(runs())
        workers = [spawn(f"{it}.tick", f"gms lead tick {it.at}", *job) for it in lab.live]
        until("another run", lambda: before < len(runs()) == progress().get("finished"))
        assert not progress().get("gap") and not progress()["missed"], progress()
        return workers

    Path("runs").touch()
    lab.found(4)
    for dark_until in 0, period + 1:
        workers = run_once()
        lab.lose(*(old := lab.live))
        for worker in workers:
            worker.kill()
        time.sleep(max(0, runs()[-1] + dark_until - time.time()))
        for it in old:
            lab.start(name=it.name, host=it.host + 10)
        lab.settle()
    run_once()
    assert runs() == list(range(runs()[0], runs()[-1] + 1, period)), runs()


@scenario
def who_votes(lab: Lab) -> None:
    durable = f"{DISK} --durable-schedules"
    first = lab.add(3, f"{durable} --tag zone=a")
    lab.found(0)
    # Their zones and their age would make these the first choice.
    ineligible = {lab.start(f"{durable} --voters 0 --tag zone=x"), lab.start("--tag zone=y")}
    lab.settle()
    b, c = (lab.start(f"{durable} --tag zone={zone}") for zone in "bc")
    with one_turn(lab) as owner:
        lab.holds("that newcomers displace no voter", lambda: lab.settle() == first, 6 * T)
        until("a voter in each zone", lambda: {b, c} < set(lab.settle()))
        sh(f"gms drain {b.at}")
        until("a drained voter to lose its seat", lambda: b not in lab.settle())
        lab.stop(*lab.besides(owner, c, *ineligible))
        until("too few voters", lambda: owner.get("status")["voters"]["spares"] == 0 and owner.problems())
        pair = names([owner, c])
        lab.holds("two voters", lambda: sorted(owner.get("status")["voters"]["members"]) == pair, 3 * T)
        last = lab.start(durable)
        assert lab.settle() == [owner, c, last]


def judge(play: Callable[[Lab], None]) -> None:
    if program := os.environ.pop("GMS_RELEASED", None):
        Path(RELEASED).symlink_to(program)
    lab = Lab()
    try:
        play(lab)
        until("a healthy status", lambda: not any(it.problems() for it in lab.live))
        if lab.has_service:
            lab.owner()
    except Exception:
        sys.exit(traceback.format_exc() + lab.describe())


def main(usage: str, scenarios: dict[str, Callable[[Lab], None]], mixed: Container[str] = ()) -> None:
    """Runs the scenarios of the command line. Those in `mixed` need the program of the last release."""
    if program := os.environ.get("GMS_RELEASED"):
        os.environ["GMS_RELEASED"] = os.path.realpath(program)
    elif sys.argv[1:] and any(name in mixed for name in sys.argv[2:] or scenarios):
        sys.exit("set GMS_RELEASED to the program of the last release, which scripts/released.sh builds")
    run_scenarios(usage, scenarios, judge, int(os.environ.get("AT_ONCE", 4)))


if __name__ == "__main__":
    main(__doc__, SCENARIOS, mixed=["convert_and_back"])
