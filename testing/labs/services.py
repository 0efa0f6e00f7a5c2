#!/usr/bin/env python3
"""Runs the blocks of docs/guide/several-services.md with real HAProxy and nginx, and measures named services.

Usage, as root: services.py GMS [CHECK...]    Needs haproxy, nginx, promtool, jq and socat.

Hosts 1 to 5 have the services, the first three vote, and host 9 is the balancer.
The targets for times and packets need an idle machine. With ONLY_PRINT=1, a missed one fails no check.
"""

from __future__ import annotations

import asyncio
import json
import os
import random
import re
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from http.client import HTTPConnection
from pathlib import Path
from statistics import median

import balancer
import traffic
from balancer import admin, run, start_unit
from followers import ROOT, block, blocks, main, make_hosts
from lab import DEADLINE, sh, until
from nginx import give_nginx_a_home

GUIDE = "docs/guide/several-services.md"
HOSTS, BALANCER = (1, 2, 3, 4, 5), 9
PORTS = {"web": 8080, "api": 9000, "search": 9200}
# The ports of HAProxy and nginx for each service.
FRONTS = {"web": (80, 82), "api": (83, 81), "search": (84, 85)}
# The service in the short form, which the member's own tags and check describe.
SHORT, SHORT_PORT = "short", 8000
# In seconds: the default interval of a check, and the longest that a killed service may stay listed.
INTERVAL, NOTICE = 1, 0.15
# Seconds by which followers of one member may differ, because they share the processor.
NOISE = 0.02
# Seconds that a client waits. This lab asks whether requests fail, and failed_requests.py how slow they are.
PATIENCE = 10
# Stands in for systemd, in front of that of balancer.py.
SYSTEMCTL = """#!/bin/bash
[ "$*" != "reload gms" ] || { kill -HUP "$(cat gms.pid)"; exec gms config check gms.toml; }
exec units "$@"
"""
# systemd stops the member cleanly, and starts it before the services listen.
REBOOT = f"""
for unit in {" ".join(PORTS)} gms; do systemctl stop $unit; done
systemctl start gms
gms wait --ready
for unit in {" ".join(PORTS)}; do systemctl start $unit; done
"""


def step(word: str) -> str:
    """Returns the guide's block with that word, for a host that keeps its settings in its own folder."""
    script = re.sub(r"(?m)^(apt-get|install) .*", "", block(word, GUIDE))
    return script.replace("/run/etc/gms/gms.toml", "gms.toml").replace("/run/etc/gms/key", "gms.key")


def start_service(host: int, name: str, port: int) -> None:
    start_unit(host, name, f"{sys.executable} -BS {traffic.__file__} {port}")


def make_cluster(settings: str = "") -> None:
    """Starts the members, with further settings on the hosts of the services."""
    make_hosts(BALANCER)
    sh("mkdir -p etc/gms/followers")
    for name, text in ("units", balancer.SYSTEMCTL), ("systemctl", SYSTEMCTL):
        Path("bin", name).write_text(text)
        Path("bin", name).chmod(0o755)
    for n in *HOSTS, BALANCER:
        Path(f"h{n}/gms.sh").write_text("exec gms run --config gms.toml --state-dir state")
    run(step("join =").replace("\nEOF", f"\n{settings}\nEOF"), *HOSTS)
    run(step("join ="), BALANCER)


class Follower(threading.Thread):
    """Notes each serving list of one service on the balancer's host, with its time."""

    def __init__(
        self, service: str, command: str = "gms members --watch --serving --json --tag service={}"
    ) -> None:
        super().__init__(daemon=True)
        self.service, self.command = service, command.format(service)
        self.lists: list[tuple[float, set[str]]] = []
        self.start()

    def run(self) -> None:
        command = f"ip netns exec h{BALANCER} {self.command}"
        with open(f"h{BALANCER}/{self.service}.log", "ab") as log:
            process = subprocess.Popen(command.split(), stdout=subprocess.PIPE, stderr=log)
        for line in process.stdout or ():
            # Consul has the host's name in another place.
            self.lists.append(
                (time.monotonic(), {it.get("name") or it["Node"]["Node"] for it in json.loads(line)})
            )

    def wait_for(self, hosts: Iterable[int]) -> float:
        """Waits until the list has exactly these hosts, and returns when it arrived."""
        names = {f"h{n}" for n in hosts}
        until(f"{self.service} on {names}", lambda: self.lists and self.lists[-1][1] == names)
        first = len(self.lists) - 1
        while first and self.lists[first - 1][1] == names:
            first -= 1
        return self.lists[first][0]


def follow(name: str, script: str, service: str) -> None:
    """Runs the guide's script that starts the follower of a service, whose unit gets that name."""
    unit = (ROOT / "deploy/systemd/gms-follow@.service").read_text().replace("\\\n", "")
    [line] = re.findall("ExecStart=(.*)", unit.replace("$$", "$").replace("/usr/bin/", ""))
    follower = f"set -a; . /run/etc/gms/followers/{name}.conf; exec {line} 2>>{name}.log"
    Path(f"h9/gms-follow@{name}.sh").write_text(follower)
    run(re.sub(f"(followers/|gms-follow@){service}", rf"\1{name}", script), BALANCER)


class Balancers:
    """Both balancers before each service. Neither repeats a request, so each one that goes astray counts."""

    def __init__(self) -> None:
        self.ports: dict[str, int] = {}
        self.drain_times: list[float] = []
        self.recipe = blocks(GUIDE, "haproxy")[0]
        assert self.recipe == blocks(balancer.GUIDE, "haproxy")[0], "the two guides have different recipes"
        give_nginx_a_home("proxy_next_upstream off;")
        Path("h9/main.cfg").write_text(balancer.DEFAULTS)
        # HAProxy does not start without a listener.
        Path("h9/web.cfg").write_text("frontend idle\n    bind :79\n")
        start_unit(BALANCER, "haproxy", "haproxy -W -n 2000 -f main.cfg -f web.cfg 2>>haproxy.log")
        until("HAProxy", lambda: "Pid" in admin("show info"))
        run("nginx", BALANCER)

    def add(self, service: str) -> None:
        """Follows the guide for both, which shows HAProxy with web and nginx with api."""
        haproxy, nginx = FRONTS[service]
        recipe = self.recipe.replace("web", service).replace("www", service).replace(":80", f":{haproxy}")
        with open("h9/web.cfg", "a") as config:
            config.write(recipe)
        follow(f"haproxy-{service}", step("haproxy-servers").replace("web", service), service)
        upstream = step("nginx-servers").replace("api", service).replace("listen 81", f"listen {nginx}")
        follow(f"nginx-{service}", upstream, service)
        self.wait_for(service)
        self.ports[f"{service} behind HAProxy"] = haproxy
        self.ports[f"{service} behind nginx"] = nginx

    def wait_for(self, service: str, hosts: Iterable[int] = HOSTS) -> None:
        """Waits until exactly these hosts answer through both balancers."""
        wanted = {f"h{n}" for n in hosts}

        def is_settled(port: int) -> bool:
            address, request = (f"10.0.0.{BALANCER}", port), "GET /work/0 HTTP/1.0\r\n\r\n"
            answers = (balancer.exchange(socket.AF_INET, address, request) for _ in range(2 * len(HOSTS)))
            return set(re.findall(r"from: (h\d)", "".join(answers))) == wanted

        until(f"{service} on {wanted}", lambda: all(map(is_settled, FRONTS[service])))

    def run_with_drain(self, script: str, host: int, services: Iterable[str]) -> None:
        """Lengthens the script's `sleep` by the time of the drain, which a busy machine can stretch."""
        drain, sleep, rest = script.partition("sleep")
        run(drain, host)
        began = time.monotonic()
        for service in services:
            self.wait_for(service, set(HOSTS) - {host})
        self.drain_times.append(time.monotonic() - began)
        run(sleep + rest, host)

    @contextmanager
    def load(self, what: str, failing: Iterable[str] = ()) -> Iterator[None]:
        """Sends requests meanwhile. Exactly the clients in `failing` must see some of them fail."""
        host = f"10.0.0.{BALANCER}"
        # A reload of nginx closes idle connections, and these clients would not repeat a request then.
        clients = {
            name: traffic.Client((host, port), reuses=False, timeout=PATIENCE)
            for name, port in self.ports.items()
        }
        stop = threading.Event()
        with ThreadPoolExecutor(1) as pool:
            sending = pool.submit(asyncio.run, traffic.send(clients.values(), stop))
            try:
                time.sleep(1)
                yield
                time.sleep(2)
                assert not sending.done(), "the requests ended too early"
            finally:
                stop.set()
            sending.result()
        sent = sum(it.counts["sent"] for it in clients.values())
        failed = {name: it.counts["failed"] for name, it in clients.items() if it.counts["failed"]}
        print(f"{what}: {sent} requests, failed: {failed or 0}", flush=True)
        assert set(failed) == set(failing), what
        for name, client in clients.items():
            assert all(client.counts[f"h{n}"] for n in HOSTS), f"{name} left out a host: {client.counts}"


def expect_targets(hosts: Iterable[int]) -> None:
    Path("prometheus.yml").write_text(blocks(GUIDE, "yaml")[0])
    command = f"ip netns exec h{BALANCER} promtool check service-discovery --timeout 1s prometheus.yml api"
    wanted = [(f"10.0.0.{n}:{PORTS['api']}", f"h{n}") for n in hosts]

    def targets() -> list[tuple[str, str]]:
        return sorted((it["labels"]["__address__"], it["labels"]["member"]) for it in json.loads(sh(command)))

    until(f"the targets {wanted}", lambda: targets() == wanted)


def add_a_service(balancers: Balancers) -> None:
    with balancers.load("a reload that adds a service"):
        for n in HOSTS:
            start_service(n, "search", PORTS["search"])
            run(step("[service.search]"), n)
        balancers.add("search")


def deploy(balancers: Balancers) -> None:
    with balancers.load("a rolling deploy of web"):
        for n in HOSTS:
            balancers.run_with_drain(step("gms undrain web"), n, ["web"])
            balancers.wait_for("web")


def patch(balancers: Balancers, host: int) -> None:
    drain, _ = step("reboot").split("reboot")
    with balancers.load(f"the patch of h{host}"):
        run('gms status --without "$(hostname)"', host)
        balancers.run_with_drain(drain, host, PORTS)
        expect_targets(HOSTS)
        run(f"{REBOOT}gms wait --serving", host)
        for service in PORTS:
            balancers.wait_for(service)


def planned_work() -> None:
    make_cluster()
    for n in HOSTS:
        for name in "web", "api":
            start_service(n, name, PORTS[name])
    run(step("[service.web]"), *HOSTS)
    balancers = Balancers()
    balancers.add("web")
    balancers.add("api")
    expect_targets(HOSTS)
    api = Follower("api")
    api.wait_for(HOSTS)

    add_a_service(balancers)
    deploy(balancers)
    assert len(api.lists) == 1, f"other services have woken the follower of api: {api.lists}"
    # The coordinator's restart disturbs the cluster most.
    members = json.loads(sh(f"ip netns exec h{BALANCER} gms members --json"))
    [coordinator] = [int(it["name"][1:]) for it in members if it["role"] == "coordinator"]
    patch(balancers, coordinator)
    patch(balancers, HOSTS[-1])
    # This shows that the clients would notice a failure.
    with balancers.load("a restart of web without a drain", ["web behind HAProxy", "web behind nginx"]):
        run("systemctl stop web; sleep 1; systemctl start web", HOSTS[-1])
    show("both balancers have a drain", balancers.drain_times)
    # The guide sleeps for 3 s, and the longest request takes 1 s.
    demand({"the guide's sleep is long enough": max(balancers.drain_times) <= 2})


def nginx_under_faults() -> None:
    """A backend flaps while clients hold streams, and then a host is lost."""
    make_cluster(f"[service.api]\nport = {PORTS['api']}")
    for n in HOSTS:
        start_service(n, "api", PORTS["api"])
    # These settings and `keepalive` are the defaults from nginx 1.29.7 on.
    give_nginx_a_home('proxy_http_version 1.1; proxy_set_header Connection "";')
    run("nginx", BALANCER)
    recipe = step("nginx-servers").replace("api.servers;", "api.servers; keepalive 32;")
    follow("nginx-api", recipe, "api")
    address = f"10.0.0.{BALANCER}", FRONTS["api"][1]

    def ask(_: object) -> str:
        return balancer.exchange(socket.AF_INET, address, "GET /work/0 HTTP/1.0\r\n\r\n")

    def wait_for(hosts: tuple[int, ...]) -> None:
        wanted = set(map(str, hosts))
        until(
            f"api on {hosts}", lambda: set(re.findall(r"from: h(\d)", "".join(map(ask, range(10))))) == wanted
        )

    def old_workers() -> int:
        return sh("ps -e -o args").count("is shutting down")

    wait_for(HOSTS)
    streams = []
    for order, hosts in 3 * [("drain", HOSTS[:-1]), ("undrain", HOSTS)]:
        streams.append(socket.create_connection(address))
        streams[-1].sendall(b"POST / HTTP/1.0\r\ncontent-length: 1\r\n\r\n")
        run(f"gms {order} api", HOSTS[-1])
        wait_for(hosts)
    until("a stream to hold a worker", old_workers)
    began = time.monotonic()
    until("the end of the old workers", lambda: not old_workers())
    # The guide allows them 10 s, and these streams would last for 60.
    assert time.monotonic() - began < 20, "old workers stay as long as their streams"

    with ThreadPoolExecutor(20) as pool:
        # This leaves idle connections to each host, if nginx keeps any.
        list(pool.map(ask, range(100)))
        sh(f"ip link set v{HOSTS[-1]} down")
        began = time.monotonic()
        answers = list(pool.map(ask, range(20)))
    took, failed = time.monotonic() - began, [it for it in answers if " 200 " not in it]
    assert took < 5 and not failed, f"requests took {took:.0f} s, and {len(failed)} failed"


def demand(targets: dict[str, bool]) -> None:
    """Call this last, so that a missed target hides no figure."""
    missed = [target for target, is_met in targets.items() if not is_met]
    assert not missed or "ONLY_PRINT" in os.environ, f"missed: {missed}"


def show(what: str, seconds: list[float]) -> None:
    print(f"{what}: median {median(seconds) * 1000:.0f} ms, at most {max(seconds) * 1000:.0f} ms", flush=True)


def fail_a_service(follower: Follower, host: int) -> float:
    """Kills the service, and returns how long it stays listed."""
    pid = int(Path(f"h{host}/{follower.service}.pid").read_text())
    time.sleep(random.uniform(0, INTERVAL))
    began = time.monotonic()
    os.kill(pid, 9)
    took = follower.wait_for(set(HOSTS) - {host}) - began
    run(f"systemctl start {follower.service}", host)
    follower.wait_for(HOSTS)
    return took


def fail_hosts(what: str, followers: list[Follower], fail: Callable[[int], object], repair: str) -> bool:
    """Returns whether named services go as soon as the short form. The same hosts carry both."""
    short: list[float] = []
    named: list[float] = []
    for n in HOSTS:
        began = time.monotonic()
        fail(n)
        took = {it.service: it.wait_for(set(HOSTS) - {n}) - began for it in followers}
        short.append(took.pop(SHORT))
        named.append(max(took.values()))
        sh(f"ip link set v{n} up")
        run(f"{repair}\ngms wait --serving --members {len(HOSTS) + 1}", n)
        for follower in followers:
            follower.wait_for(HOSTS)
    show(f"{what}, short form", short)
    show(f"{what}, the last of three named services", named)
    return median(named) <= median(short) + NOISE


def detection() -> None:
    settings = f'tag = ["service={SHORT}", "port={SHORT_PORT}"]\nhealth_url = "/"\n'
    for name, port in PORTS.items():
        settings += f'[service.{name}]\nport = {port}\nhealth_url = "/"\n'
    make_cluster(settings)
    ports = {SHORT: SHORT_PORT, **PORTS}
    for n in HOSTS:
        for name, port in ports.items():
            start_service(n, name, port)
    followers = {name: Follower(name) for name in ports}
    for follower in followers.values():
        follower.wait_for(HOSTS)

    targets = {}
    for name, form in (SHORT, "short form"), ("web", "named"):
        took = [fail_a_service(followers[name], n) for n in 2 * HOSTS]
        show(f"a service is killed, {form}", took)
        targets[f"a dead service, {form}"] = max(took) <= NOTICE

    def kill(host: int) -> None:
        os.kill(int(Path(f"h{host}/gms.pid").read_text()), 9)

    def unplug(host: int) -> None:
        sh(f"ip link set v{host} down")

    everyone = list(followers.values())
    for what, fail, repair in (
        ("a member is killed", kill, "systemctl start gms"),
        ("a host is lost", unplug, ""),
    ):
        targets[what] = fail_hosts(what, everyone, fail, repair)
    demand(targets)


SIZE, SMALL_POOL = 100, 5
# Seconds for the start's traffic to end, and for counting packets.
REST, WINDOW = 8, 15


@contextmanager
def many_members(flags_of: Callable[[int], list[str]]) -> Iterator[None]:
    """Member N is at 127.0.1.N, so that each counts as a host."""
    members = []
    with open("h1/log", "ab") as log:
        for n in range(1, SIZE + 1):
            line = f"gms run --name m{n} --key gms.key --bind 127.0.1.{n}:7790 --http 127.0.1.{n}:7780"
            line += " --join 127.0.1.1,127.0.1.2,127.0.1.3 --log warn"
            members.append(subprocess.Popen([*line.split(), *flags_of(n)], stdout=log, stderr=log))
    try:
        until("the last member", lambda: "127.0.1.100:7780" in sh("ss -Hltn"))
        sh(f"gms wait --at 127.0.1.{SIZE}:7780 --members {SIZE} --ready --timeout {DEADLINE - 5}s")
        time.sleep(REST)
        yield
    finally:
        for member in members:
            member.kill()
        for member in members:
            member.wait()


def idle_packets(what: str) -> float:
    def sent() -> tuple[float, int, int]:
        [link] = json.loads(sh("ip -j -s link show lo"))
        return time.monotonic(), link["stats64"]["tx"]["packets"], link["stats64"]["tx"]["bytes"]

    before = sent()
    time.sleep(WINDOW)
    seconds, packets, size = (new - old for new, old in zip(sent(), before))
    rate = packets / seconds / SIZE
    print(
        f"an idle member {what}: {rate:.1f} packets and {size / seconds / SIZE:.0f} bytes a second",
        flush=True,
    )
    return rate


def serving_bytes(service: str, count: int) -> int:
    connection = HTTPConnection(f"127.0.1.{SIZE}", 7780, timeout=DEADLINE)
    times = []
    for _ in range(50):
        began = time.monotonic()
        connection.request("GET", f"/v1/serving?tag=service={service}")
        body = connection.getresponse().read()
        times.append(time.monotonic() - began)
    assert len(json.loads(body)["members"]) == count, body
    print(
        f"/v1/serving for a pool of {count}: {len(body)} bytes, median {median(times) * 1000:.1f} ms",
        flush=True,
    )
    return len(body)


def hundred() -> None:
    """The services have only ports, at which all members share one listener."""
    listeners = [socket.create_server(("", 0)) for _ in range(10)]
    ports = [it.getsockname()[1] for it in listeners]

    def ten_services(n: int) -> list[str]:
        names = [*(f"common{it}" for it in range(9)), "rare" if n <= SMALL_POOL else "usual"]
        return [f"--service={name} = {{ port = {port} }}" for name, port in zip(names, ports)]

    sh("mkdir h1; gms keygen --out gms.key")
    with many_members(lambda _: []):
        without = idle_packets("without services")
    with many_members(ten_services):
        with_ten = idle_packets("with ten services")
        # Reading a list makes the member poll its peers, so this comes last.
        small, large = serving_bytes("rare", SMALL_POOL), serving_bytes("common0", SIZE)
    assert small < 2 * large * SMALL_POOL / SIZE, "a follower's bytes don't follow its pool"
    demand({"an idle member's packets": with_ten <= 1.05 * without})


if __name__ == "__main__":
    main(__doc__, planned_work, nginx_under_faults, detection, hundred)
