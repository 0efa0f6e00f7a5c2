#!/usr/bin/env python3
"""Has a member watch the ports of real servers, which must neither be dropped nor notice it.

Usage, as root: ports.py GMS [CHECK...]
Needs nginx, PostgreSQL, MariaDB, Redis, dnsmasq, systemd-socket-activate, nftables and socat.

Host 1 has the services. Host 2 has an unwatched instance of each, so that no list would become empty.
"""

from __future__ import annotations

import json
import os
import socket
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

from balancer import run, start_unit
from followers import main
from lab import sh, until
from nginx import give_nginx_a_home
from services import BALANCER, INTERVAL, Follower, make_cluster, start_service

HOST, OTHER = 1, 2
AS_NOBODY = "setpriv --reuid nobody --regid nogroup --clear-groups"
POSTGRES = "$(echo /usr/lib/postgresql/*/bin | tr ' ' '\\n' | sort -V | tail -n 1)"
MARIADB = "--no-defaults --user=root --datadir=/run/mariadb"
PREPARE = f"""chmod 711 .; install -d -o nobody postgres
{AS_NOBODY} {POSTGRES}/initdb --no-sync --auth trust postgres
mariadb-install-db {MARIADB} --skip-test-db"""
# Each server's port, its command, and the word that it logs for a connection that says nothing.
SERVERS = {
    "nginx": (8080, "nginx -g 'daemon off; error_log stderr info;'", "client"),
    "postgres": (
        5432,
        f"{AS_NOBODY} {POSTGRES}/postgres -D /run/postgres -k '' -h 0.0.0.0 --log_connections=on",
        "connection received",
    ),
    "mariadb": (
        3306,
        f"mariadbd {MARIADB} --socket=/run/mariadb.sock --skip-name-resolve --log-warnings=9",
        "Aborted connection",
    ),
    "redis": (6379, "redis-server --protected-mode no --loglevel verbose", "Accepted"),
    "activated": (8081, "systemd-socket-activate --listen 8081 --accept true", "Connection from"),
    # DNS would have a TCP port too.
    "dnsmasq": (
        69,
        "dnsmasq --no-daemon --conf-file=/dev/null --port 0 --enable-tftp",
        "unsupported request",
    ),
}
MANY = {f"s{n}": 8000 + n for n in range(24)}
# Seconds for which a service is left alone, or crashes in a loop.
WINDOW = 10
# The views that one host may cause with its checks: at once, and from then on.
BURST, VIEWS_A_SECOND = 8, 4


def offer(ports: dict[str, int], check: str = "") -> None:
    for host, line in (HOST, check), (OTHER, "watch_port = false"):
        with open(f"h{host}/gms.toml", "a") as settings:
            settings.writelines(f"[service.{name}]\nport = {port}\n{line}\n" for name, port in ports.items())
    run("systemctl reload gms", HOST, OTHER)


def follow(service: str) -> Follower:
    """The service has not started yet, so GMS also sees it do that."""
    follower = Follower(service)
    follower.wait_for([OTHER])
    return follower


def expect_to_stay(followers: list[Follower], each_second: Callable[[], object] = lambda: None) -> None:
    since = [it.wait_for([HOST, OTHER]) for it in followers]
    for _ in range(WINDOW):
        each_second()
        time.sleep(1)
    for follower, listed_at in zip(followers, since):
        assert follower.wait_for([HOST, OTHER]) == listed_at, f"{follower.service} was out: {follower.lists}"


def count_visits(host: int, ports: list[int]) -> Callable[[], int]:
    """Counts the connections that these ports accept, and the datagrams that reach them."""
    nft, listed = f"ip netns exec h{host} nft", ", ".join(map(str, ports))
    sh(f"""{nft} 'add table ip visits; add counter visits seen
        add chain visits out {{ type filter hook output priority 0; }}
        add rule visits out tcp sport {{ {listed} }} tcp flags & (syn | ack) == syn | ack counter name seen
        add rule visits out udp dport {{ {listed} }} counter name seen'""")
    return lambda: int(
        json.loads(sh(f"{nft} -j list counter visits seen"))["nftables"][1]["counter"]["packets"]
    )


def has_logged(server: str, word: str) -> bool:
    return word in Path(f"h{HOST}/{server}.log").read_text()


def real_servers() -> None:
    make_cluster()
    give_nginx_a_home("server { listen 8080; return 200; }")
    sh(PREPARE)
    ports = {name: port for name, (port, _, _) in SERVERS.items()}
    visits = count_visits(HOST, list(ports.values()))
    offer(ports)
    followers = [follow(name) for name in SERVERS]
    for name, (_, command, _) in SERVERS.items():
        start_unit(HOST, name, f"{command} >{name}.log 2>&1")
    reload = "kill -HUP $(cat nginx.pid postgres.pid mariadb.pid dnsmasq.pid)"
    expect_to_stay(followers, lambda: run(reload, HOST))
    assert visits() == 0, "GMS has reached a server"

    for follower, (name, (port, _, word)) in zip(followers, SERVERS.items()):
        assert not has_logged(name, word), name
        # This shows that the log would have told.
        if name == "dnsmasq":
            socket.socket(type=socket.SOCK_DGRAM).sendto(b"hello", (f"10.0.0.{HOST}", port))
        else:
            socket.create_connection((f"10.0.0.{HOST}", port)).close()
        until(f"{word} in the log of {name}", partial(has_logged, name, word))
        run(f"systemctl stop {name}", HOST)
        follower.wait_for([OTHER])
    assert visits(), "the counter misses connections"


def published_ports() -> None:
    """Host 7 is a container of host 1, behind Docker's rules. socat stands in for docker-proxy."""
    container, ports = 7, {"proxied": 8080, "translated": 8081}
    make_cluster()
    sh(f"ip link set v{container} down")
    sh(f"ip -n h{HOST} link add docker0 up type veth peer eth1 netns h{container}")
    run("ip address add 172.17.0.2/16 dev eth1; ip link set eth1 up", container)
    run("ip route flush dev eth0; ip route add default via 172.17.0.1", container)
    run("ip address add 172.17.0.1/16 dev docker0; echo 1 >/proc/sys/net/ipv4/ip_forward", HOST)
    for hook in "prerouting", "output":
        chain = f"add chain ip docker {hook} {{ type nat hook {hook} priority -100; }}"
        rule = f"add rule ip docker {hook} fib daddr type local tcp dport 8080-8081 dnat to 172.17.0.2"
        run(f"nft 'add table ip docker; {chain}; {rule}'", HOST)
    visits = count_visits(container, list(ports.values()))
    offer(ports)
    followers = [follow(name) for name in ports]
    start_unit(HOST, "proxy", "socat TCP-LISTEN:8080,fork TCP:172.17.0.2:8080")
    followers[0].wait_for([HOST, OTHER])
    for name, port in ports.items():
        start_service(container, name, port)
    expect_to_stay(followers)
    # Without a socket, only a connection can show that the port is open.
    assert visits() == 1, f"GMS has made {visits()} connections"
    for port in ports.values():
        socket.create_connection((f"10.0.0.{HOST}", port)).close()


def newest_view() -> int:
    return int(json.loads(sh(f"ip netns exec h{BALANCER} gms view --json"))["view"])


def crash_loops() -> None:
    """A life of 0.2 s is too short for two passes. After 1.3 s, a service has come in, and goes out again."""
    make_cluster()
    for first, count, life in (7000, 1, 0.2), (7100, 1, 1.3), (7200, len(MANY), 0.2), (7300, len(MANY), 1.3):
        ports = {f"s{port}": port for port in range(first, first + count)}
        run("sed -i '/^.service/,$d' gms.toml", HOST, OTHER)
        offer(ports)
        follow(f"s{first}")
        before, began = newest_view(), time.monotonic()
        loop = f"while ((SECONDS < {WINDOW})); do timeout {life} socat TCP-LISTEN:$port - || sleep 0.2; done"
        run(f"for port in {{{first}..{first + count - 1}}}; do ({loop}) & sleep 0.06; done; wait", HOST)
        views, seconds = newest_view() - before, time.monotonic() - began
        print(f"{count} in a crash loop, up for {life} s: {views} views in {seconds:.0f} s", flush=True)
        assert views <= BURST + VIEWS_A_SECOND * seconds


def many_die_together() -> None:
    make_cluster()
    offer(MANY, 'health_url = "/"')
    for name, port in MANY.items():
        start_service(HOST, name, port)
    followers = [Follower(name) for name in MANY]
    expect_to_stay(followers)
    pids = [int(Path(f"h{HOST}/{name}.pid").read_text()) for name in MANY]
    before, began = newest_view(), time.monotonic()
    for pid in pids:
        os.kill(pid, 9)
    took = max(it.wait_for([OTHER]) for it in followers) - began
    time.sleep(2 * INTERVAL)
    views = newest_view() - before
    print(f"{len(MANY)} services die together: out after {took * 1000:.0f} ms and {views} views", flush=True)
    assert views <= BURST


if __name__ == "__main__":
    main(__doc__, real_servers, published_ports, crash_loops, many_die_together)
