#!/usr/bin/env python3
"""Gives one process each reason why it can't join, and reads its log, `gms status` and `gms doctor`.

Usage: testing/labs/causes.py [--print] GMS [PATTERN...]    Needs root, iproute2 and nftables.

All three must name the cause and the step that TABLE gives. With --print, the rows show the three texts and
don't judge them. A pattern is a regular expression for the names of rows. AT_ONCE rows run at a time.
A process that has given up has no status. advice.py checks that the steps also cure.
"""

from __future__ import annotations

import os
import re
import signal
import sys
import time
import traceback
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from advice import ALL, SEEDS, Site
from first_starts import SOURCES, read, spell
from lab import DEADLINE, run_scenarios, sh, until
from networks import QUIC, put_behind_nat
from replica_lab import Lab, T
from replicas import DISK

INNER = "the cluster gets no answer from the advertised address 172.16.{}.2:7790"
OUTER = "--advertise the outer address, which the coordinator's log names"
RIGHT_LIST = f"--join {spell('123', ':7790')}"
# The name of a fault below, its modes, the cause and the step.
TABLE = [
    ("other_key", ALL, "same cluster key", "give all hosts the same --key file"),
    ("no_key", ALL, "same cluster key", "give all hosts the same --key file"),
    (
        "refused_certificate",
        ALL,
        "does not accept this member's certificate",
        "give both valid certificates of one CA",
    ),
    ("other_transport", ALL, "uses QUIC", "restart this member with --transport quic"),
    ("other_cluster", ALL, 'belongs to cluster "shop"', "give both the same --cluster, or correct --join"),
    ("other_mode", "replicas members", "--members-only, unlike this member", "--members-only to all members"),
    ("fixed_list", "replicas", "is a replica", "--join any:HOST"),
    ("join_any", "seeds", "lists fixed voters", "with the --join of the cluster's members"),
    ("other_list", "seeds", "lists other voters", "each voter lists all voters"),
    ("distant_list", "seeds", "is in a working cluster with other voters", RIGHT_LIST),
    ("other_timing", "seeds replicas", "member-timeout is 2s", "give all members the same value"),
    ("other_ip_version", "seeds", "IP version", "an address and a route of that version"),
    ("small_mtu", ALL, "drops the 1200-byte datagrams", "raise the path's MTU"),
    ("taken_name", ALL, 'the name "h2" is in use', "choose another --name"),
    (
        "nothing_listens",
        "seeds",
        "no member runs at 10.0.0.1:7790, 10.0.0.2:7790",
        "start gms on those hosts",
    ),
    (
        "nothing_listens",
        "replicas",
        "no replica that answers is in a cluster",
        "check the network and the firewall",
    ),
    ("nothing_listens", "members", "where no replica answers", "if replicas run there, open port 7790"),
    ("unknown_name", "seeds", "this host can't resolve m1:7790", "correct those names in --join or in DNS"),
    ("unknown_name", "replicas members", "does not resolve", "if this lasts, check the name"),
    # Only a member that --join lists can guess its outer address.
    ("inner_address", "seeds", INNER.format(4), OUTER),
    ("inner_address", "replicas members", INNER.format(4), "--advertise 10.0.0.4:7790"),
    ("inner_address_of_voter", "seeds", INNER.format(3), "--advertise 10.0.0.3:7790"),
    ("inner_address_of_guest", "seeds", INNER.format(4), OUTER),
    ("no_majority", "seeds", "no answer comes from 10.0.0.2:7790, 10.0.0.3:7790", "start those hosts"),
]
# How long --print waits for words that may never come. By then, a process has asked everybody several times.
PRINTS_AFTER = 8 * T
# Prepares the other hosts and the settings of the odd one, and returns that host.
Fault = Callable[[Site], int]
FAULTS: dict[str, Fault] = {}


def fault(function: Fault) -> Fault:
    FAULTS[function.__name__] = function
    return function


def start_others(site: Site) -> int:
    """Starts a working cluster, and returns the host that it lacks: the third voter, or a fourth replica."""
    if site.mode != "seeds":
        site.found().install(4)
        return 4
    # A first start needs all voters. The third then starts over, as a host that was installed again.
    site.found().end(3, signal.SIGTERM)
    sh("rm -rf h3.state h3.log")
    until(
        "a cluster of two", lambda: all(len(it.get("view")["members"]) == 2 for it in site.members.values())
    )
    return 3


def use_quic(site: Site) -> None:
    sh("gms certs ca --out . 2>&1; gms certs member m --cluster shop --ca . --out . 2>&1")
    site.lab.security = QUIC


@fault
def other_key(site: Site) -> int:
    odd = start_others(site)
    sh(f"rm h{odd}.key; gms keygen --out h{odd}.key 2>&1")
    return odd


@fault
def no_key(site: Site) -> int:
    odd = start_others(site)
    site.lab.security = "--cluster shop --insecure"
    return odd


@fault
def refused_certificate(site: Site) -> int:
    """The odd host trusts the cluster's CA, but another one has signed its own certificate."""
    use_quic(site)
    odd = start_others(site)
    sh("gms certs ca --out other 2>&1; gms certs member m --cluster shop --ca other --out other 2>&1")
    # A member does not start unless it trusts its own certificate.
    sh("cat ca.pem >>other/ca.pem")
    site.lab.security = re.sub(r"(--tls-\w+) ", r"\1 other/", QUIC)
    return odd


@fault
def other_transport(site: Site) -> int:
    udp = site.lab.security
    use_quic(site)
    odd = start_others(site)
    site.lab.security = udp
    return odd


@fault
def other_cluster(site: Site) -> int:
    odd = start_others(site)
    site.lab.security = site.lab.security.replace("shop", "shpo")
    return odd


@fault
def other_mode(site: Site) -> int:
    """Only the odd replica has --members-only, or only it lacks that."""
    odd = start_others(site)
    site.lab.flags = DISK if site.mode == "members" else "--members-only"
    return odd


@fault
def fixed_list(site: Site) -> int:
    odd = start_others(site)
    site.lab.join = spell("124")
    return odd


@fault
def join_any(site: Site) -> int:
    """The only other voter still waits. A working cluster would admit the replica."""
    site.start(1)
    site.lab.join = "any:web"
    return 3


@fault
def other_list(site: Site) -> int:
    """No cluster works yet, so nothing shows whose list is right."""
    site.start(1)
    site.lab.join = spell("139")
    return 3


@fault
def distant_list(site: Site) -> int:
    """The list has no other voter, so only the cluster's own calls show the difference."""
    # With state directories, the voter would join, and only warn of its list.
    site.lab.flags = ""
    odd = start_others(site)
    site.lab.join = spell("389")
    return odd


@fault
def other_timing(site: Site) -> int:
    """With --members-only, the process would join and adopt the cluster's timing."""
    odd = start_others(site)
    site.lab.timeout = 2 * T
    return odd


@fault
def other_ip_version(site: Site) -> int:
    """The voters have IPv6 addresses, and the odd host has only IPv4."""
    site.lab.join = "[fd00::1],[fd00::2],[fd00::3]"
    for host in 1, 2, 3:
        site.lab.prepare(host, f"ip address add fd00::{host}/64 dev eth0 nodad")
        site.flags[host] = f"--bind [::]:7790 --advertise [fd00::{host}]:7790"
    odd = start_others(site)
    site.lab.prepare(odd, f"ip address delete fd00::{odd}/64 dev eth0")
    site.flags[odd] = ""
    return odd


@fault
def small_mtu(site: Site) -> int:
    use_quic(site)
    odd = start_others(site)
    sh(f"ip link set v{odd} mtu 1000")
    # QUIC sends its handshake as a batch of datagrams, which virtual links would pass whatever their MTU.
    for host in {*site.members, odd}:
        sh(f"ip -n h{host} link set eth0 gso_max_segs 1")
    return odd


@fault
def taken_name(site: Site) -> int:
    odd = start_others(site)
    site.names[odd] = "h2"
    return odd


@fault
def nothing_listens(site: Site) -> int:
    """The other hosts are up, and run no member."""
    site.lab.join = SEEDS if site.mode == "seeds" else "any:pool"
    return 3


@fault
def unknown_name(site: Site) -> int:
    """No other member runs, because its calls would lead the process to the cluster."""
    site.lab.join = "m1,m2,m3" if site.mode == "seeds" else "any:wbe"
    return 3


@fault
def inner_address(site: Site) -> int:
    """A fourth host advertises its address behind NAT. It has the same --join as the others."""
    site.found().install(4)
    put_behind_nat(4, has_hairpin=False)
    return 4


@fault
def inner_address_of_voter(site: Site) -> int:
    odd = start_others(site)
    put_behind_nat(odd, has_hairpin=False)
    return odd


@fault
def inner_address_of_guest(site: Site) -> int:
    """The same as for the fourth host, but its --join names only one of the voters."""
    odd = inner_address(site)
    site.lab.join = spell("1")
    return odd


@fault
def no_majority(site: Site) -> int:
    """A fourth host waits for a cluster that has lost two of its three voters."""
    site.found().install(4)
    site.lab.lose(site.members.pop(2), site.members.pop(3))
    until("h1 to lack the majority", lambda: site.members[1].get("view").get("state") != "member")
    return 4


# The cluster's refusal ends the process. With any other fault, it must keep trying.
FINAL = (other_timing, taken_name)


@dataclass
class Row:
    fault: Fault
    mode: str
    cause: str
    step: str

    def missing_from(self, text: str) -> list[str]:
        # A line may break within a phrase.
        words = " ".join(text.split())
        return [it for it in (self.cause, self.step) if it not in words]


def read_now(site: Site, host: int, source: str) -> str | None:
    """Returns None for the status of a process that has given up. The doctor then needs its flags."""
    process = site.members[host].process
    if source == "log" or process.poll() is None:
        return read(site, host, source)
    if source == "status":
        return None
    assert isinstance(process.args, list)
    flags = " ".join(process.args[process.args.index("run") + 1 :])
    return site.run(host, f"env --chdir=/run gms doctor {flags}")[1]


def listen(site: Site, host: int, row: Row, seconds: float) -> dict[str, str]:
    """Reads each source until it has the row's phrases, or the time is over. Returns the last texts."""
    deadline = time.monotonic() + seconds
    texts = {}
    for source in SOURCES:
        while True:
            # A process that has given up will say nothing new.
            has_exited = site.members[host].process.poll() is not None
            is_last = has_exited or time.monotonic() > deadline
            text = read_now(site, host, source)
            if text is None or is_last or not row.missing_from(text):
                break
            time.sleep(T / 4)
        if text is not None:
            texts[source] = text
    return texts


def check(row: Row, lab: Lab) -> bool:
    only_prints = "ONLY_PRINT" in os.environ
    site = Site(lab, row.mode)
    odd = row.fault(site)
    site.start(odd)
    texts = listen(site, odd, row, PRINTS_AFTER if only_prints else DEADLINE)
    code = site.members[odd].process.poll()
    assert code is None or row.fault in FINAL, f"h{odd} has exited with {code}:\n{texts['log']}"
    agrees = not any(row.missing_from(it) for it in texts.values())
    if agrees and not only_prints:
        return True
    if code is not None:
        print(f"-- h{odd} has exited with {code}, so it has no status")
    for source, text in texts.items():
        missing = row.missing_from(text)
        verdict = f"lacks {missing}" if missing else "agrees"
        print(f"-- the {source} of h{odd} {verdict}\n{text.rstrip()}")
    print()
    return only_prints


def play(row: Row) -> None:
    """Unlike the judge of replicas.py, this expects no healthy cluster at the end."""
    lab = Lab()
    try:
        sys.exit(not check(row, lab))
    except Exception:
        sys.exit(traceback.format_exc() + lab.describe())


def rows_for(pattern: str) -> list[str]:
    # The runner starts this script again with the name of one row, which may be a part of another.
    if pattern in ROWS:
        return [pattern]
    # The runner refuses a pattern that matches nothing, and lists the rows.
    return list(filter(partial(re.search, pattern), ROWS)) or [pattern]


ROWS = {
    f"{name}_{mode}": Row(FAULTS[name], mode, cause, step)
    for name, modes, cause, step in TABLE
    for mode in modes.split()
}

if __name__ == "__main__":
    if "--print" in sys.argv:
        sys.argv.remove("--print")
        os.environ["ONLY_PRINT"] = "1"
    sys.argv[2:] = dict.fromkeys(name for pattern in sys.argv[2:] for name in rows_for(pattern))
    run_scenarios(__doc__, ROWS, play, int(os.environ.get("AT_ONCE", 4)))
