#!/usr/bin/env python3
"""Times how soon GMS and Consul drop a dead service, and what that costs. See docs/benchmarks/services.md.

Usage, as root: dead_services.py GMS    Needs consul. GMS_RELEASED adds an older program, which may need curl.

Each column is a cluster of the same three hosts, so all meet the same kills. Host 1 has the services,
host 2 a second instance of the first, so that no list would become empty, and host 9 the followers.
"""

from __future__ import annotations

import json
import os
import random
import resource
import signal
import socket
import subprocess
import time
from collections import defaultdict
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from statistics import median

import balancer
from balancer import run
from followers import main, make_hosts, start
from lab import DEADLINE, sh, until
from services import BALANCER, INTERVAL, Follower, start_service

HOST, OTHER = 1, 2
FEW, MANY, CONNECTIONS, FIRST_PORT = 3, 24, 10_000, 8000
KILLS, FREEZES = 15, 3
# In seconds: the default timeout of a check, and the time over which CPU time is counted.
TIMEOUT, WINDOW = 5, 12
CONSUL = {
    "server": True,
    "bootstrap_expect": 2,
    "retry_join": [f"10.0.0.{OTHER}", f"10.0.0.{BALANCER}"],
    "retry_interval": "1s",
    "disable_update_check": True,
    "log_level": "warn",
}


@dataclass
class Column:
    name: str
    # How this program checks HTTP: with `url` or `curl`, or as `consul`.
    check: str
    agent: subprocess.Popen[bytes]
    settings: Path
    follower: Follower


def describe(check: str, count: int, has_http: bool) -> str:
    """Returns the settings for the services s0, s1 and so on."""
    tables, services = "", []
    for n in range(count):
        port = FIRST_PORT + n
        url = f"http://10.0.0.{HOST}:{port}/"
        line = 'health_url = "/"' if check == "url" else f'health_cmd = "curl -fsS {url}"'
        tables += f"[service.s{n}]\nport = {port}\n{line if has_http else ''}\n"
        target = {"http": url} if has_http else {"tcp": f"10.0.0.{HOST}:{port}"}
        timing = {"interval": f"{INTERVAL}s", "timeout": f"{TIMEOUT}s"}
        services.append({"name": f"s{n}", "port": port, "check": target | timing})
    return json.dumps({"services": services}) if check == "consul" else tables


def start_gms(name: str, program: str, transport: str, port: int) -> Column:
    check = "url" if "health-url" in sh(f"{program} run --help") else "curl"
    tls = "--tls-ca ../ca.pem --tls-cert ../$(hostname).pem --tls-key ../$(hostname).key"
    line = f"exec {program} run --transport {transport} {tls if transport == 'quic' else '--key gms.key'}"
    line += f" --join 10.0.0.{HOST}:{port},10.0.0.{OTHER}:{port},10.0.0.{BALANCER}:{port}"
    line += f" --bind 0.0.0.0:{port} --http 127.0.0.1:{port + 1} --log warn"
    settings = Path(f"/run/{port}.toml")
    settings.write_text(describe(check, FEW, has_http=True))
    start(OTHER, f"{line} --service 's0 = {{ port = {FIRST_PORT} }}'")
    start(BALANCER, line)
    agent = start(HOST, f"{line} --config {settings}")
    until(name, lambda: f"127.0.0.1:{port + 1}" in sh(f"ip netns exec h{BALANCER} ss -Hltn"))
    watch = f"{program} members --at 127.0.0.1:{port + 1} --watch --serving --json --tag service={{}}"
    return Column(name, check, agent, settings, Follower("s0", watch))


def start_consul() -> Column:
    """Host 1 joins last, because a leader needs more CPU time. The data is in memory, as that of GMS is."""
    sh("mkdir consul; mount -t tmpfs none consul")
    Path("consul.json").write_text(json.dumps(CONSUL))
    Path("other.json").write_text(json.dumps({"service": {"name": "s0", "port": FIRST_PORT}}))
    settings = Path("/run/services.json")
    settings.write_text(describe("consul", FEW, has_http=True))
    line = "exec consul agent -config-file /run/consul.json -data-dir /run/consul/$(hostname)"
    start(OTHER, f"{line} -config-file /run/other.json")
    start(BALANCER, line)
    until("Consul's leader", lambda: start(BALANCER, "consul catalog services | grep s0").wait() == 0)
    agent = start(HOST, f"{line} -config-file {settings}")
    watch = "consul watch -type service -service {} -passingonly true -shell=false cat"
    return Column(sh("consul version").split("\n")[0], "consul", agent, settings, Follower("s0", watch))


def set_up() -> list[Column]:
    make_hosts(BALANCER)
    Path("bin/systemctl").write_text(balancer.SYSTEMCTL)
    Path("bin/systemctl").chmod(0o755)
    sh("gms certs ca --out .")
    for n in HOST, OTHER, BALANCER:
        sh(f"gms certs member h{n} --ca . --out .")
    start_service(OTHER, "s0", FIRST_PORT)
    for n in range(MANY):
        start_service(HOST, f"s{n}", FIRST_PORT + n)
    columns: list[Column] = []
    for name, program in ("last release", os.environ.get("GMS_RELEASED")), ("GMS", "gms"):
        for transport in ("udp", "quic") if program else ():
            port = 7700 + 10 * len(columns)
            columns.append(start_gms(f"{name}, {transport.upper()}", str(program), transport, port))
    columns.append(start_consul())
    for column in columns:
        column.follower.wait_for([HOST, OTHER])
    return columns


def reload(columns: list[Column], count: int, has_http: bool) -> None:
    for column in columns:
        column.settings.write_text(describe(column.check, count, has_http))
        column.agent.send_signal(signal.SIGHUP)
    for column in columns:
        Follower(f"s{count - 1}", column.follower.command.replace("s0", "{}")).wait_for([HOST])
    # The new checks must have passed twice.
    time.sleep(3 * INTERVAL)


def cpu_seconds(pid: int) -> float:
    """Returns the CPU time of a process and its descendants, living or dead."""
    stats = {}
    for file in Path("/proc").glob("[0-9]*/stat"):
        with suppress(OSError):
            stats[int(file.parent.name)] = file.read_text().rpartition(")")[2].split()

    def total(pid: int) -> float:
        seconds = (int(stats[pid][13]) + int(stats[pid][14])) / os.sysconf("SC_CLK_TCK")
        # This is the id from clock_getcpuclockid(3). That clock counts nanoseconds, and /proc only ticks.
        with suppress(OSError):
            seconds += time.clock_gettime(~pid << 3 | 2)
        return seconds + sum(total(child) for child, it in stats.items() if int(it[1]) == pid)

    return total(pid)


def cost(columns: list[Column]) -> list[str]:
    before = [cpu_seconds(it.agent.pid) for it in columns]
    time.sleep(WINDOW)
    return [f"{(cpu_seconds(it.agent.pid) - old) * 1000 / WINDOW:.1f}" for it, old in zip(columns, before)]


def restart() -> float:
    """Returns when the service began to listen."""
    run("systemctl stop s0", HOST)
    starting = start(HOST, "systemctl start s0")
    deadline = time.monotonic() + DEADLINE
    while time.monotonic() < deadline:
        with suppress(ConnectionRefusedError), socket.create_connection((f"10.0.0.{HOST}", FIRST_PORT)):
            listens_at = time.monotonic()
            starting.wait()
            return listens_at
        time.sleep(0.002)
    raise TimeoutError("the service does not start")


def fail(columns: list[Column], fault: signal.Signals, times: int) -> tuple[list[str], list[str]]:
    """Returns the cells for how soon the service is out after that signal, and back after its repair."""
    out, back = defaultdict(list), defaultdict(list)
    watching = columns
    for turn in range(times):
        pid = int(Path(f"h{HOST}/s0.pid").read_text())
        # Neither a fault nor its repair may always meet the checks at the same moment.
        time.sleep(random.uniform(0, INTERVAL))
        began = time.monotonic()
        os.kill(pid, fault)
        if turn == 0:
            # Nobody waits again for a column that does not notice.
            time.sleep(TIMEOUT + 3 * INTERVAL)
            watching = [it for it in columns if f"h{HOST}" not in it.follower.lists[-1][1]]
        for it in watching:
            out[it.name].append(it.follower.wait_for([OTHER]) - began)
        time.sleep(random.uniform(0, INTERVAL))
        if fault == signal.SIGSTOP:
            os.kill(pid, signal.SIGKILL)
        began = restart()
        for it in watching:
            back[it.name].append(it.follower.wait_for([HOST, OTHER]) - began)
    return [cell(out[it.name]) for it in columns], [cell(back[it.name]) for it in columns]


def cell(seconds: list[float]) -> str:
    if not seconds:
        return "never"
    middle, least, most = (f"{it(seconds) * 1000:.0f}" for it in (median, min, max))
    return f"{middle} ms ({least} to {most})"


def row(title: str, cells: list[str]) -> None:
    print(f"| {title} | {' | '.join(cells)} |", flush=True)


def beside_consul() -> None:
    resource.setrlimit(resource.RLIMIT_NOFILE, (CONNECTIONS + 1000,) * 2)
    columns = set_up()
    row("", [it.name for it in columns])
    row("---", ["---"] * len(columns))
    out, back = fail(columns, signal.SIGKILL, KILLS)
    row("a killed service is out", out)
    row("a restarted service is back", back)
    row("a frozen service is out", fail(columns, signal.SIGSTOP, FREEZES)[0])
    row(f"CPU ms a second, {FEW} services", cost(columns))
    reload(columns, FEW, has_http=False)
    row("a killed service with only a port is out", fail(columns, signal.SIGKILL, KILLS)[0])

    connections = [socket.create_connection((f"10.0.0.{HOST}", FIRST_PORT)) for _ in range(CONNECTIONS)]
    cells = []
    # One at a time, because curl would fill a core.
    for column in columns:
        reload([column], MANY, has_http=True)
        cells += cost([column])
        column.agent.kill()
    row(f"CPU ms a second, {MANY} services and {len(connections)} connections", cells)


if __name__ == "__main__":
    main(__doc__, beside_consul)
