#!/usr/bin/env python3
"""Starts hosts with two networks and hosts behind NAT, and follows the advice on their addresses.

Usage: testing/labs/networks.py GMS [CASE...]    Needs root, iproute2 and nftables.

These are further rows of advice.py. The operator reads only one of status, the log and the doctor, and pastes
each --advertise that it prints. That must lead to one healthy cluster with the intended voters.
"""

from __future__ import annotations

import os
import re
import signal
import sys
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

from advice import HOSTS, SEEDS, WITH_HOSTS, Site, drop
from lab import DEADLINE, HUB, sh, until
from replica_lab import Lab, T, note
from replicas import DISK, main

QUIC = "--cluster shop --transport quic --tls-ca ca.pem --tls-cert m.pem --tls-key m.key"
# Beyond loopback, a list of one founds no cluster without this. All hosts get it, as from a shared file.
ONE_VOTER = " --voters 1"
ADVICE = r"restart (?:this member|the member at 10\.0\.0\.(\d):7790) with (--advertise 10\.0\.0\.(\d):7790)"
# The netlink request of `conntrack --flush`, which spares that package.
FORGET_TRANSLATIONS = """import socket, struct
netfilter = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, 12)
netfilter.send(struct.pack("IHHIII", 20, 0x102, 1, 0, 0, 0))"""
# Returns what the operator reads on a host.
Reader = Callable[[Site, int], str]


def make_site(lab: Lab, mode: str, transport: str) -> Site:
    site = Site(lab, mode)
    if mode != "seeds":
        lab.join = f"any:{SEEDS}"
    if transport == "quic":
        sh("gms certs ca --out . 2>&1; gms certs member m --cluster shop --ca . --out . 2>&1")
        lab.security = QUIC
    return site


def add_uplink(lab: Lab, host: int, ip: str) -> None:
    """Gives a host a second network, which has its default route and leads to no other host."""
    lab.prepare(
        host,
        f"""ip link add eth1 up type veth peer uplink; ip link set uplink up
        ip address add {ip}/24 dev eth1; ip route replace default via {ip.rsplit(".", 1)[0]}.254""",
    )


def put_behind_nat(host: int, has_hairpin: bool) -> None:
    """Moves a host to 172.16.N.2, behind a router that has its old address and forwards all ports.

    With a hairpin, the host reaches itself at that outer address.
    """
    nat, inner, outer = f"nat{host}", f"172.16.{host}.2", f"10.0.0.{host}"
    way = "" if has_hairpin else "iif eth0"
    sh(f"""ip netns add {nat}; ip -n h{host} link set eth0 netns {nat}
        ip -n {nat} link add inside up type veth peer eth0 netns h{host}
        ip -n {nat} address add {outer}/24 dev eth0; ip -n {nat} link set eth0 up
        ip -n {nat} address add 172.16.{host}.1/24 dev inside; ip -n {nat} route add default via {HUB}
        ip -n h{host} address add {inner}/24 dev eth0; ip -n h{host} link set eth0 up
        ip -n h{host} route add default via 172.16.{host}.1
        nsenter --net=netns/{nat} sh -ec 'echo 1 >/proc/sys/net/ipv4/ip_forward; nft -f -' <<<'table ip nat {{
            chain in {{ type nat hook prerouting priority -100; {way} ip daddr {outer} dnat to {inner}; }}
            chain out {{ type nat hook postrouting priority 100; ip saddr {inner} snat to {outer}; }}
        }}'""")


def read_status(site: Site, host: int) -> str:
    return site.status(host)


def read_log(site: Site, host: int) -> str:
    # Replicas still need the bootstrap that status offers.
    site.status(host)
    return Path(f"h{host}.log").read_text()


def read_doctor(site: Site, host: int) -> str:
    site.status(host)
    # Only its own finding counts. Another one may quote the member's log.
    return "\n".join(re.findall(r"advertise: .*\n.*", site.run(host, "gms doctor")[1]))


def is_one_cluster(site: Site) -> bool:
    return all(site.status(it).startswith(f"healthy: {len(site.members)} member") for it in site.members)


def follow(site: Site, read: Reader, wrong: dict[int, str]) -> None:
    """Pastes each --advertise until the cluster works. `wrong` has the hosts that may need one."""
    deadline = time.monotonic() + 3 * DEADLINE
    while not is_one_cluster(site):
        for reader in list(site.members):
            text = read(site, reader)
            for other, flag, owner in re.findall(ADVICE, text):
                host = int(other or reader)
                assert host == int(owner) and host in wrong, f"h{host} must not get {flag}:\n{text}"
                if not site.flags[host]:
                    names_both = wrong[host] in text or wrong.get(reader, "?") in text
                    # A process outside a cluster does not tell others which address it advertises.
                    is_unknown = host != reader and f"10.0.0.{host}:7790 answers, but takes no vote" in text
                    assert names_both or is_unknown, f"only one address is named:\n{text}"
                    note(f"h{reader} gives h{host} {flag}")
                    site.flags[host] = flag
                    site.start(host)
        assert time.monotonic() < deadline, "no advice helps:\n" + "\n".join(map(site.status, site.members))
        time.sleep(T / 2)
    site.expect_health()


def expect_voters(site: Site, *hosts: int) -> None:
    def voters(host: int) -> list[str]:
        return sorted(it["member"] or "" for it in site.members[host].get("view")["seeds"])

    wanted = [f"h{it}" for it in hosts]
    until(f"the voters {wanted}", lambda: all(voters(it) == wanted for it in site.members))


def address_of(site: Site, host: int) -> str:
    return str(site.members[host].get("config").get("addr"))


def id_of(site: Site, host: int) -> str:
    return str(next(it["id"] for it in site.members[host].get("view")["members"] if it["name"] == f"h{host}"))


def omit_first_join() -> None:
    """Lets host 1 start without --join, as the first host of a trial does."""
    omit = """[ "$1" != 1 ] || set -- $(echo "$*" | sed 's/--join [^ ]*//'); """
    Path("with-hosts").write_text(omit + WITH_HOSTS)


def vagrant(mode: str, read: Reader, transport: str, lab: Lab, founder_flags: str | None = None) -> None:
    """All hosts have the same address on their default route, and the first one advertises it.

    With `founder_flags`, that host has no --join. The seed in its list then seems to be each of the others.
    """
    site = make_site(lab, mode, transport)
    for host in HOSTS:
        add_uplink(lab, host, "10.0.2.15")
    # Each box resolves its own name to loopback.
    Path("hosts1").write_text("127.0.1.1 n1\n")
    lab.join = "n1" if mode == "seeds" else "any:n1"
    if founder_flags is not None:
        omit_first_join()
        lab.join, lab.flags = "10.0.0.1", founder_flags
    if mode == "seeds":
        lab.flags += ONE_VOTER
    site.start(1)
    until("the first cluster", lambda: site.status(1).startswith("healthy") or bootstraps(site))
    site.start(2, 3)
    site.watch({2: "^[^\n]*10.0.0.1:7790[^\n]*10.0.2.15:7790"}, 3 * T)
    report = site.run(2, "gms doctor")[1] if read is read_doctor else read(site, 2)
    assert not re.search("firewall|open port", report), report
    follow(site, read, {1: "10.0.2.15:7790"})
    expect_voters(site, *((1,) if mode == "seeds" else HOSTS))


def bootstraps(site: Site) -> bool:
    return site.mode == "replicas" and site.run(1, "gms bootstrap --lost none")[0] == 0


def cloud(mode: str, has_hairpin: bool, read: Reader, transport: str, lab: Lab) -> None:
    """The hosts list their public addresses, and advertise private ones that the others can't reach."""
    site = make_site(lab, mode, transport)
    for host in HOSTS:
        put_behind_nat(host, has_hairpin)
    site.start(*HOSTS)
    follow(site, read, {it: f"172.16.{it}.2:7790" for it in HOSTS})
    expect_voters(site, *HOSTS)


def worker_behind_nat(transport: str, lab: Lab) -> None:
    """No list has this host's outer address, so only the coordinator can tell it."""
    site = make_site(lab, "seeds", transport).found()
    site.install(4)
    put_behind_nat(4, has_hairpin=False)
    site.start(4)
    follow(site, read_log, {4: "172.16.4.2:7790"})
    expect_voters(site, *HOSTS)


def pause_voter_behind_nat(transport: str, lab: Lab) -> Site:
    """Host 3 is in a view with its private address, and then pauses until it is removed."""
    site = make_site(lab, "seeds", transport)
    put_behind_nat(3, has_hairpin=True)
    for host in 1, 2:
        lab.prepare(host, "ip route add 172.16.3.0/24 via 10.0.0.3")
    sh("nsenter --net=netns/nat3 nft insert rule nat out oif eth0 accept")
    site.found()
    # A running member would keep its connections open from inside.
    site.members[3].process.send_signal(signal.SIGSTOP)
    until("h3 to be removed", lambda: len(site.members[1].get("view")["members"]) == 2)
    return site


def private_address_lost(transport: str, lab: Lab) -> None:
    """Meanwhile, the others lose their way to that address, and reach only its public one."""
    site = pause_voter_behind_nat(transport, lab)
    for host in 1, 2:
        lab.prepare(host, "ip route delete 172.16.3.0/24")
    sh(f"""nsenter --net=netns/nat3 nft insert rule nat out ip saddr 172.16.3.2 snat to 10.0.0.3
        nsenter --net=netns/nat3 {sys.executable} -c '{FORGET_TRANSLATIONS}'""")
    site.members[3].process.send_signal(signal.SIGCONT)
    follow(site, read_status, {3: "172.16.3.2:7790"})
    assert site.flags[3], "h3 has joined without the advice"
    expect_voters(site, *HOSTS)


def private_address_without_udp(lab: Lab) -> None:
    """Meanwhile, its firewall begins to drop UDP. The cluster refuses it, and no other address helps."""
    site = pause_voter_behind_nat("udp", lab)
    drop(lab, 3, "meta l4proto udp")
    site.members[3].process.send_signal(signal.SIGCONT)
    site.watch({3: "→ open port 7790 for UDP"}, 5 * T)
    lab.prepare(3, "nft delete table inet wall")
    site.expect_health()


def sound_cloud(mode: str, transport: str, lab: Lab) -> None:
    """The same, but the private addresses work. Nobody may be told to change them, even in an outage."""
    site = make_site(lab, mode, transport)
    for host in HOSTS:
        put_behind_nat(host, has_hairpin=True)
        for other in set(HOSTS) - {host}:
            sh(f"ip -n nat{host} route add 172.16.{other}.0/24 via 10.0.0.{other}")
        sh(f"nsenter --net=netns/nat{host} nft insert rule nat out oif eth0 ip daddr 172.16.0.0/16 accept")
    site.start(1)
    until("h1 to answer", lambda: site.members[1].get("view"))
    lab.holds("no advice while h1 waits", lambda: "--advertise 10" not in site.status(1), 3 * T)
    site.start(2, 3)
    site.expect_health()
    for host in HOSTS:
        site.do(host, "gms doctor")
    site.end(2)
    site.end(3)
    lab.holds("no advice in an outage", lambda: "--advertise 10" not in site.run(1, "gms status")[1], 3 * T)
    site.start(2, 3)
    site.expect_health()


def lose_vpn(site: Site, hosts: tuple[int, ...], afterwards: str = "") -> None:
    """Takes the cluster's network from these hosts, until they have moved to their other one."""
    for host in hosts:
        site.lab.prepare(host, "ip address flush dev eth0")
    for host in hosts:
        until("a move", partial(lambda it: address_of(site, it) == f"192.168.{it}.2:7790", host))
    # Long enough to found a cluster there.
    time.sleep(5 * T)
    for host in hosts:
        site.lab.prepare(host, f"ip address add 10.0.0.{host}/24 dev eth0; {afterwards}")
    site.expect_health()
    assert [address_of(site, it) for it in HOSTS] == [f"10.0.0.{it}:7790" for it in HOSTS]


def vpn_outage(mode: str, hosts: tuple[int, ...], transport: str, lab: Lab) -> None:
    site = make_site(lab, mode, transport)
    for host in HOSTS:
        add_uplink(lab, host, f"192.168.{host}.2")
    lose_vpn(site.found(), hosts)
    expect_voters(site, *HOSTS)


def founder_returns(transport: str, lab: Lab) -> None:
    """The only voter has no seed to find a route to. Its default route goes, and comes back."""
    site = make_site(lab, "seeds", transport)
    add_uplink(lab, 1, "192.168.1.2")
    prefer_vpn = f"ip route prepend default via {HUB}"
    lab.prepare(1, prefer_vpn)
    omit_first_join()
    lab.join, lab.flags = "10.0.0.1", ONE_VOTER
    lose_vpn(site.found(), (1,), prefer_vpn)
    expect_voters(site, 1)


def lone_voter_stays(transport: str, lab: Lab) -> None:
    """A new default route must not restart a cluster of one, whose address others may be about to use."""
    site = make_site(lab, "seeds", transport)
    Path("hosts1").write_text("127.0.1.1 n1\n")
    lab.join = "n1"
    lab.flags += ONE_VOTER
    site.start(1)
    site.expect_health()
    add_uplink(lab, 1, "192.168.1.2")
    lab.holds("the old address", lambda: address_of(site, 1) == "10.0.0.1:7790", 3 * T)


def second_member(mode: str, join: str, transport: str, lab: Lab) -> None:
    """Each host gets a second member, which knows only its neighbour. One of those is the coordinator."""
    site = make_site(lab, mode, transport)
    for host in HOSTS:
        add_uplink(lab, host, f"192.168.{host}.2")
        sh(f"echo '127.0.0.1 localhost\n127.0.1.1 myself' >>hosts{host}; cp gms.key s{host}.key")
    site.found()
    lab.flags = "--members-only" if mode == "members" else ""
    for host in HOSTS:
        lab.join = ("" if mode == "seeds" else "any:") + join.format(host)
        gms = f"unshare --mount sh -e with-hosts {host} gms"
        lab.start("--bind 0.0.0.0:7791 --http off", name=f"s{host}", host=host, gms=gms)

    def has_all() -> bool:
        listed = {it["addr"] for it in site.members[1].get("view")["members"]}
        assert all(it.startswith("10.0.0.") for it in listed), f"other hosts can't reach one of {listed}"
        return len(listed) == 6

    until("six members", has_all)
    lab.holds("six members", has_all, 3 * T)


def pinned_to_loopback(transport: str, lab: Lab) -> None:
    """An address in --bind never moves, so the log must say that other hosts can't reach it."""
    site = make_site(lab, "seeds", transport).found()
    host = int(site.members[1].get("view")["coordinator"][1:])
    sh("cp gms.key s.key")
    lab.flags = ""
    second = lab.start("--bind 127.0.0.1:7791 --http off", name="s", host=host)
    until("a warning", lambda: "127.0.0.1, which other hosts can't reach" in Path("s.log").read_text())
    assert second.get("config")["addr"] == "127.0.0.1:7791"
    lab.stop(second)
    lab.start("--bind 0.0.0.0:7791 --http off", name="s", host=host)
    site.expect(dict.fromkeys(HOSTS, "^healthy: 4"))


def advertised_name(mode: str, transport: str, lab: Lab) -> None:
    """Host 3 advertises its name, which follows its address late. A plain address stays."""
    site = make_site(lab, mode, transport)
    site.install(4)
    site.flags.update({2: "--advertise n2:7790", 3: "--advertise n3", 4: "--advertise 10.0.0.4"})
    lab.join = "n1,n2,n3" if mode == "seeds" else "any:n1,n2,n3"
    put_behind_nat(2, has_hairpin=False)
    site.found().start(4)
    site.expect_health()
    for host in 3, 4:
        lab.prepare(host, f"ip address flush dev eth0; ip address add 10.0.0.1{host}/24 dev eth0")
    lab.holds("that h3 waits for its name", lambda: address_of(site, 3) == "10.0.0.3:7790", 3 * T)
    for host in site.members:
        hosts = Path(f"hosts{host}")
        hosts.write_text(re.sub(r"10\.0\.0\.([34]) ", r"10.0.0.1\1 ", hosts.read_text()))
    until("h3 to follow its name", lambda: address_of(site, 3) == "10.0.0.13:7790")
    assert address_of(site, 4) == "10.0.0.4:7790"
    site.end(4, signal.SIGKILL)
    until("one view", lambda: all(len(it.get("view")["members"]) == 3 for it in site.members.values()))
    site.flags[4] = "--advertise n4"
    site.start(4)
    site.expect_health()


def point_name(site: Site, name: str, ip: str) -> None:
    """Changes where a name leads on all hosts."""
    for host in site.flags:
        hosts = Path(f"hosts{host}")
        others = [it for it in hosts.read_text().splitlines() if not it.endswith(f" {name}")]
        # A member may read the file at any time, and its mount would not follow a rename.
        with hosts.open("r+") as file:
            file.write("\n".join([*others, f"{ip} {name}", ""]))
            file.truncate()


def late_interface(mode: str, transport: str, lab: Lab) -> None:
    """The VPN starts after the members, and a wildcard in the search domain resolves its interface's name."""
    site = make_site(lab, mode, transport)
    point_name(site, "wg0", "203.0.113.9")
    for host in HOSTS:
        lab.prepare(host, "ip address flush dev eth0; ip link set eth0 down")
        site.flags[host] = "--advertise wg0"
    site.start(*HOSTS)
    until("the wildcard", lambda: all(address_of(site, it) == "203.0.113.9:7790" for it in HOSTS))
    for host in HOSTS:
        lab.prepare(host, f"ip link set eth0 name wg0 up; ip address add 10.0.0.{host}/24 dev wg0")
    site.expect_health()
    lab.prepare(3, "ip address flush dev wg0; ip link set wg0 down name gone")
    lab.holds("that h3 waits for its VPN", lambda: address_of(site, 3) == "10.0.0.3:7790", 3 * T)
    lab.prepare(3, "ip link set gone name wg0 up; ip address add 10.0.0.3/24 dev wg0")
    site.expect_health()


def own_name_with_docker(join: str, is_late: bool, transport: str, lab: Lab) -> None:
    """Like nss-myhostname, each host resolves its own name to all its addresses. Docker's is lowest."""
    site = make_site(lab, "members" if join.startswith("any:") else "seeds", transport)
    os.environ["RESOLV_MULTI"] = "on"
    lab.join = join
    if join == "n1":
        lab.flags += ONE_VOTER
    for host in HOSTS:
        lab.prepare(host, "ip link add docker0 up type bridge; ip address add 172.17.0.1/16 dev docker0")
        lines = [f"192.168.1.{it} n{it}\n" for it in HOSTS if it != host] + [f"172.17.0.1 n{host}\n"]
        Path(f"hosts{host}").write_text("".join(lines))
        site.flags[host] = f"--advertise n{host}"
    if is_late:
        site.start(*HOSTS)
        until("Docker's address", lambda: all(address_of(site, it) == "172.17.0.1:7790" for it in HOSTS))
    for host in HOSTS:
        lab.prepare(host, f"ip address add 192.168.1.{host}/24 dev eth0")
        sh(f"echo 192.168.1.{host} n{host} >>hosts{host}")
    if not is_late:
        site.start(*HOSTS)
    site.expect_health()
    assert [address_of(site, it) for it in HOSTS] == [f"192.168.1.{it}:7790" for it in HOSTS]


def own_name_with_uplink(transport: str, lab: Lab) -> None:
    """The only voter's name also has the address on its default route, which no other host reaches."""
    site = make_site(lab, "seeds", transport)
    os.environ["RESOLV_MULTI"] = "on"
    add_uplink(lab, 1, "10.0.2.15")
    sh("echo 10.0.2.15 n1 >>hosts1")
    lab.join, site.flags[1] = "n1", "--advertise n1"
    lab.flags += ONE_VOTER
    site.found()


def found_with_name(lab: Lab, mode: str, transport: str, is_behind_nat: bool) -> Site:
    """Starts a cluster whose fourth host advertises the name `home`."""
    site = make_site(lab, mode, transport)
    site.install(4)
    point_name(site, "home", "10.0.0.4")
    site.flags[4] = "--advertise home"
    if is_behind_nat:
        put_behind_nat(4, has_hairpin=False)
    site.found().start(4)
    site.expect_health()
    return site


def outer_address_changes(is_name_first: bool, transport: str, lab: Lab) -> None:
    """A NAT gets another outer address, and the name follows. QUIC's links outlive the old one."""
    site = found_with_name(lab, "seeds", transport, is_behind_nat=True)
    if is_name_first:
        point_name(site, "home", "10.0.0.14")
        site.expect({4: "^degraded: .*--advertise home leads to 10.0.0.14"})
    sh(f"""nsenter --net=netns/nat4 nft -f - <<<'flush table ip nat
            add rule ip nat in iif eth0 ip daddr 10.0.0.14 dnat to 172.16.4.2
            add rule ip nat out ip saddr 172.16.4.2 snat to 10.0.0.14'
        ip -n nat4 address flush dev eth0; ip -n nat4 address add 10.0.0.14/24 dev eth0
        nsenter --net=netns/nat4 {sys.executable} -c '{FORGET_TRANSLATIONS}'""")
    point_name(site, "home", "10.0.0.14")
    until("h4 to follow its name", lambda: address_of(site, 4) == "10.0.0.14:7790")
    site.expect_health()


def name_moves_away(mode: str, is_behind_nat: bool, transport: str, lab: Lab) -> None:
    """The name leads to another host. Its member works on, and status says so until the name is back."""
    site = found_with_name(lab, mode, transport, is_behind_nat)
    lab.prepare(5)
    first_id = id_of(site, 4)
    point_name(site, "home", "10.0.0.5")
    moved = "--advertise home leads to 10.0.0.5.*10.0.0.4:7790.*→ point that name back"
    site.expect(dict.fromkeys((1, 4), f"^degraded: .*{moved}"))
    site.watch(dict.fromkeys((1, 4), moved), 3 * T)
    assert id_of(site, 4) == first_id, "a member that works has rejoined"
    assert Path("h4.log").read_text().count("home leads to 10.0.0.5") == 1
    # The name's new address may be that of a NAT, so the member tries it once it has lost contact.
    lab.cut(site.members[4])
    until("h4 to follow its name", lambda: address_of(site, 4) == "10.0.0.5:7790")
    lab.heal()
    site.watch({4: moved}, 3 * T)
    point_name(site, "home", "10.0.0.4")
    site.expect_health()


def name_stays_on_host(transport: str, lab: Lab) -> None:
    """Neither a failed lookup nor another address of the same host is a reason for alarm."""
    site = found_with_name(lab, "seeds", transport, is_behind_nat=False)
    log = Path("h4.log")

    def is_healthy() -> bool:
        return site.status(4).startswith("healthy")

    Path("hosts4").write_text("")
    site.lab.prepare(4, "ip address add 10.0.0.14/24 dev eth0")
    until("a failed lookup", lambda: "a name does not resolve" in log.read_text())
    lab.holds("health without DNS", is_healthy, 4 * T)
    point_name(site, "home", "10.0.0.14")
    until("the new answer", lambda: "home leads to 10.0.0.14" in log.read_text())
    lab.holds("health", is_healthy, 3 * T)


def useless_names(lab: Lab) -> None:
    """A name that other hosts can't use stops the start, and the error says why."""
    site = Site(lab, "seeds")
    Path("hosts1").write_text("127.0.1.1 myself\n10.0.0.2 pool\n10.0.0.3 pool\n")
    for name, mistake in {
        "myself": "resolves only to 127.0.1.1",
        "pool": "leads to several hosts",
        "eth7": "no address on eth7.*does not resolve",
        "n1.example.org": "n1.example.org does not resolve",
    }.items():
        code, text = site.run(1, f"env RESOLV_MULTI=on GMS_ADVERTISE={name} gms run --key /run/gms.key")
        assert code == 1 and re.search(mistake, text), text
    lab.prepare(
        1, "nft 'table ip wall { chain in { type filter hook input priority 0; udp sport 53 drop; }; }'"
    )
    for name in "n1.example.org", "eth7":
        code, text = site.run(1, f"env RES_OPTIONS=timeout:1 gms run --advertise {name} --key /run/gms.key")
        assert code == 1 and "DNS does not answer" in text and "add it to DNS" not in text, text


READERS = {"status": read_status, "log": read_log, "doctor": read_doctor}
MODES = ("seeds", "replicas", "members")
NEIGHBOURS = {"localhost": "localhost", "name": "myself", "uplink": "192.168.{}.2"}
ROWS: dict[str, Callable[[str, Lab], None]] = {
    **{
        f"{nat}_{mode}_{reader}": partial(cloud, mode, nat == "hairpin", read)
        for nat in ("hairpin", "nat")
        for mode in MODES
        for reader, read in READERS.items()
    },
    **{
        f"vagrant_{mode}_{reader}": partial(vagrant, mode, read)
        for mode in MODES
        for reader, read in READERS.items()
    },
    **{
        f"vagrant_founder_{state}_{reader}": partial(vagrant, "seeds", read, founder_flags=flags)
        for state, flags in (("diskless", ""), ("disk", DISK))
        for reader, read in READERS.items()
    },
    "worker_behind_nat": worker_behind_nat,
    "private_address_lost": private_address_lost,
    "pinned_to_loopback": pinned_to_loopback,
    **{f"sound_cloud_{mode}": partial(sound_cloud, mode) for mode in MODES},
    **{f"vpn_outage_{mode}": partial(vpn_outage, mode, (3,)) for mode in MODES},
    "vpn_outage_of_all": partial(vpn_outage, "members", HOSTS),
    "founder_returns": founder_returns,
    "lone_voter_stays": lone_voter_stays,
    **{
        f"second_member_{mode}_{spelling}": partial(second_member, mode, join)
        for mode in ("seeds", "members")
        for spelling, join in NEIGHBOURS.items()
    },
    **{f"advertised_name_{mode}": partial(advertised_name, mode) for mode in MODES},
    **{f"late_interface_{mode}": partial(late_interface, mode) for mode in MODES},
    **{
        f"own_name_with_docker_{name}_{start}": partial(own_name_with_docker, join, start == "late")
        for name, join in {"three": "n1,n2,n3", "one": "n1", "members": "any:n1,n2,n3"}.items()
        for start in ("early", "late")
    },
    "own_name_with_uplink": own_name_with_uplink,
    "outer_address_changes": partial(outer_address_changes, False),
    "outer_address_follows_name": partial(outer_address_changes, True),
    "name_moves_away": partial(name_moves_away, "seeds", False),
    "name_moves_away_members": partial(name_moves_away, "members", False),
    "name_moves_away_behind_nat": partial(name_moves_away, "seeds", True),
    "name_stays_on_host": name_stays_on_host,
}
CASES: dict[str, Callable[[Lab], None]] = {
    **{f"{name}_{it}": partial(row, it) for name, row in ROWS.items() for it in ("udp", "quic")},
    "private_address_without_udp": private_address_without_udp,
    "useless_names": useless_names,
}

if __name__ == "__main__":
    main(__doc__, CASES)
