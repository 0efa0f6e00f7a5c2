#!/usr/bin/env python3
"""Runs the blocks of docs/guide/haproxy.md against a real HAProxy, under 100 requests a second.

Usage: testing/labs/balancer.py GMS [CHECK...]    Needs root, haproxy, jq, socat and curl.
Hosts 4 to 8 are the backends, and 9 is the balancer. Each check has its own namespaces.
"""

import json
import os
import re
import socket
import subprocess
import threading
import time
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from followers import ODD, ROOT, block, blocks, main, make_hosts, start
from lab import DEADLINE, sh, until

GUIDE = "docs/guide/haproxy.md"
BACKENDS = (4, 5, 6, 7, 8)
SEEDS = "--join 10.0.0.1,10.0.0.2,10.0.0.3"
SOCKET = "/run/haproxy/admin.sock"
# Without retries, every request to a stopped service counts.
DEFAULTS = f"""{blocks(GUIDE, "haproxy")[1]}
defaults
    mode http
    retries 0
    timeout connect 5s
    timeout client 2m
    timeout server 2m
"""
OWN_SETTINGS = """backend web
    http-request deny if { path /admin }
    default-server maxconn 55
"""
# The recipe up to 0.1.10, which stays in users' files. It has no checks, so its servers need not run.
OLD_RECIPE = """frontend www
    bind :80
    default_backend web

backend web
    timeout connect 1s
    option redispatch 1
    load-server-state-from-file local
    server-state-file-name /run/haproxy/web.state
    server-template gms 20 gms.invalid:1 init-addr last,0.0.0.0 disabled
"""
# It answers with its host's number, and dies with its requests. /slow waits for the file `finish`.
# The page / fails while /run/broken exists.
SERVICE = """
import os, socket, socketserver, time
class Handler(socketserver.BaseRequestHandler):
    def handle(self):
        request = self.request.recv(4096)
        if request.startswith(b"GET / ") and os.path.exists("/run/broken"):
            return
        if b"/slow" in request:
            open("busy", "w").close()
            while not os.path.exists("finish"):
                time.sleep(0.1)
        time.sleep(0.05)
        self.request.sendall(b"HTTP/1.0 200 OK\\r\\n\\r\\n" + socket.gethostname()[1:].encode())
class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address, request_queue_size = True, 128
Server(("", 8080), Handler).serve_forever()
"""
# Stands in for systemd. The unit NAME is the script NAME.sh in the host's folder.
SYSTEMCTL = """#!/bin/bash
unit=${!#}
[ "$1" != reload ] || exec kill -USR2 "$(cat "$unit.pid")"
[ "$1" != kill ] || exec kill -KILL "$(cat "$unit.pid")"
flock -n "$unit.lock" true || kill "$(cat "$unit.pid")"
flock "$unit.lock" true
[ "$1" = stop ] || flock -o "$unit.lock" sh -c "echo \\$\\$ >$unit.pid; . ./$unit.sh" &
"""


def run(script: str, *hosts: int) -> None:
    """Runs a script on these hosts at once."""
    for process in [start(host, script) for host in hosts]:
        assert process.wait(2 * DEADLINE) == 0, script


def start_unit(host: int, name: str, line: str) -> None:
    Path(f"h{host}/{name}.sh").write_text(f"exec {line}")
    run(f"systemctl start {name}", host)


def exchange(family: int, address: "str | tuple[str, int]", text: str) -> str:
    try:
        with socket.socket(family) as connection:
            connection.settimeout(DEADLINE)
            connection.connect(address)
            connection.sendall(text.encode())
            return connection.makefile().read()
    except OSError as error:
        return repr(error)


def get(path: str = "/") -> str:
    """Returns the number of the backend that answers, or what went wrong."""
    answer = exchange(socket.AF_INET, ("10.0.0.9", 80), f"GET {path} HTTP/1.0\r\n\r\n")
    return answer[-1] if " 200 OK" in answer else answer.split("\n")[0]


def admin(command: str) -> str:
    return exchange(socket.AF_UNIX, SOCKET, command + "\n")


def servers(column: str = "status") -> dict[int, str]:
    """Returns a column of HAProxy's statistics for each host that has a server. Fallbacks don't count."""
    head, *rows = (line.split(",") for line in admin("show stat web 4 -1").strip().split("\n"))
    rows = [it for it in rows if not it[head.index("svname")].startswith("fallback")]
    found = ((re.search(r"(\d)\]?:8080", row[head.index("addr")]), row) for row in rows)
    return {int(host[1]): row[head.index(column)] for host, row in found if host}


def in_use() -> set[int]:
    return {host for host, status in servers().items() if status.startswith(("UP", "no check"))}


def set_state(host: int, state: str) -> None:
    assert not admin(f"set server web/{servers('svname')[host]} state {state}").strip()


def start_haproxy(config: str, own_settings: str = OWN_SETTINGS) -> None:
    Path("bin/systemctl").write_text(SYSTEMCTL)
    Path("bin/systemctl").chmod(0o755)
    Path("h9/main.cfg").write_text(DEFAULTS)
    Path("h9/web.cfg").write_text(config.replace("\nbackend web\n", f"\n{own_settings}"))
    start_unit(9, "haproxy", "haproxy -W -n 1000 -f main.cfg -f web.cfg 2>>haproxy.log")
    until("HAProxy", lambda: "Pid" in admin("show info"))


def reload(verb: str = "reload") -> None:
    def pids() -> list[str]:
        return re.findall(r"Pid: \d+", admin("show info"))

    old = pids()
    run(f"systemctl {verb} haproxy", 9)
    until("a new HAProxy", lambda: pids() not in (old, []))


def start_follower() -> None:
    unit = (ROOT / "deploy/systemd/gms-follow@.service").read_text().replace("\\\n", "")
    [line] = re.findall("ExecStart=(.*)", unit.replace("$$", "$").replace("/usr/bin/", ""))
    follower = f"set -a; . /run/etc/gms/followers/web.conf; exec {line} 2>>follower.log"
    Path("h9/gms-follow@web.sh").write_text(follower)
    run(block("gms-follow@web", GUIDE), 9)


class Site:
    """The guide's setup, with settings of its own, a check that takes 2 s, and steady requests."""

    def __init__(self, join: str, others: Iterable[int]) -> None:
        make_hosts(9)
        Path("hosts").write_text("".join(f"10.0.0.{n} web\n" for n in BACKENDS))
        sh("mount --bind hosts /etc/hosts")
        Path("service.py").write_text(SERVICE)
        start_haproxy(blocks(GUIDE, "haproxy")[0])
        slow_check = "--health-cmd 'sleep 2; [ ! -e /run/blip ] && curl -fsS http://127.0.0.1:8080/'"
        backend = block("--health-url").replace(SEEDS, join).replace("--health-url /", slow_check)
        for n in BACKENDS:
            start_unit(n, "web", "python3 /run/service.py")
            start_unit(n, "gms", backend)
        for n in others:
            start_unit(n, "gms", f"gms run --key gms.key {join}" + " --voters 0" * ("any:" in join))
        start_follower()
        until("five servers", lambda: in_use() == set(BACKENDS))
        self.answers: list[str] = []
        for _ in range(20):
            threading.Thread(target=self._send, daemon=True).start()
            time.sleep(0.01)

    def _send(self) -> None:
        due = time.monotonic()
        while True:
            self.answers.append(get())
            due += 0.2
            time.sleep(max(0, due - time.monotonic()))

    def expect(self, when: str, hosts: Iterable[int], may_fail: bool = False) -> None:
        """Waits until exactly these servers are in use, and answer another 100 requests."""
        wanted, since = set(hosts), len(self.answers)

        def is_settled() -> bool:
            return len(self.answers) > since + 100 and set(self.answers[-100:]) == set(map(str, wanted))

        until(f"servers {wanted} {when}", lambda: in_use() == wanted and is_settled())
        failures = [it for it in self.answers if not it.isdigit()]
        print(f"{when}: {len(self.answers)} requests, {len(failures)} failed", flush=True)
        assert may_fail or not failures, set(failures)
        assert "403" in get("/admin") and set(servers("slim").values()) == {"55"}


def run_with_drain(script: str, host: int) -> None:
    """Lengthens the script's `sleep` by the time that the drain takes, which a busy machine can stretch."""
    drain, sleep, rest = script.partition("sleep")
    run(drain, host)
    began = time.monotonic()
    until(f"the drain of h{host}", lambda: host not in in_use())
    print(f"HAProxy had the drain of h{host} after {time.monotonic() - began:.1f} s", flush=True)
    run(sleep + rest, host)


def planned_work(join: str, others: tuple[int, ...]) -> None:
    site, active = Site(join, others), BACKENDS[:-1]
    set_state(8, "maint")
    site.expect("with a server in maintenance", active)
    since = len(site.answers)

    def expect(when: str) -> None:
        run(f"gms wait --serving --members {len(BACKENDS + others)} --timeout 100s", *BACKENDS, *others)
        site.expect(when, active)
        assert servers()[8] == "MAINT" and "8" not in site.answers[since:]

    for n in BACKENDS:
        run_with_drain(block("gms undrain", GUIDE), n)
    expect("after the deploys")
    for n in BACKENDS + others:
        run(block("restart gms", GUIDE), n)
    expect("after a rolling restart")
    run("systemctl restart gms", *BACKENDS)
    expect("after a joint restart of the backends' members")
    run(
        "[ ! -e gms-follow@web.sh ] || systemctl restart gms-follow@web; systemctl restart gms",
        *BACKENDS,
        *others,
    )
    expect("after a joint restart of all members and the follower")
    reload()
    expect("after a reload")
    # The pool is down to one member for a moment, which may be the one in maintenance.
    Path("blip").touch()
    until("all checks to fail", lambda: sh("ip netns exec h9 gms members").count("=failing") == len(BACKENDS))
    site.expect("while all checks fail", active)
    Path("blip").unlink()
    expect("after that blip")
    [hook] = re.findall(r"command: \[(.*)\]", blocks(GUIDE, "yaml")[0])
    run_with_drain(f"{hook.replace(',', '')}; sleep 3; systemctl stop web", 4)
    site.expect("after a sidecar's hook", active[1:])


def fixed_seeds() -> None:
    planned_work(SEEDS, (1, 2, 3, 9))


def members_only() -> None:
    planned_work("--cluster shop --join any:web --members-only", (9,))


def failures() -> None:
    site = Site(SEEDS, (1, 2, 3, 9))
    for verb in "stop", "kill":
        run(f"systemctl {verb} gms", 9)
        site.expect(f"without its member ({verb})", BACKENDS)
        run("systemctl start gms; gms wait --members 9 --ready", 9)

    run("ip rule add to 10.0.0.9 ipproto udp blackhole", *BACKENDS)
    until("a warning", lambda: "they are quiet" in Path("h9/follower.log").read_text())
    site.expect("while the balancer hears no backend", BACKENDS)
    run("ip rule del to 10.0.0.9 ipproto udp blackhole", *BACKENDS)
    run("gms wait --members 9 --serving", *BACKENDS, 9)
    site.expect("after that", BACKENDS)

    # This is what a reload does to a change that comes too late for the state file.
    old = Path("haproxy/web.state").read_text()
    run("gms drain --wait", 4)
    site.expect("after a drain", BACKENDS[1:])
    run("p=$(cat gms-follow@web.pid); kill -STOP $p; while pgrep -P $p -r R,S,D; do sleep 0.1; done", 9)
    Path("haproxy/web.state").write_text(old)
    reload()
    assert 4 in in_use()
    run("kill -CONT $(cat gms-follow@web.pid)", 9)
    site.expect("after a reload that lost it", BACKENDS[1:])
    run("gms undrain", 4)
    # That command returns before the voters have agreed, and two of them are about to fail.
    site.expect("after the drain's end", BACKENDS)

    sh("ip link set v1 down; ip link set v2 down")
    run("systemctl kill gms", 1, 2)
    until("a lost majority", lambda: start(9, "gms wait --ready --timeout 1s").wait() != 0)
    run("kill -STOP $(cat gms.pid)", 4)
    site.expect("with a frozen member and no majority", BACKENDS[1:])
    run("kill -CONT $(cat gms.pid)", 4)
    site.expect("after its return", BACKENDS)
    run("systemctl restart gms; ! gms wait --ready --timeout 3s", 9)
    site.expect("while its member can't join", BACKENDS)
    sh("ip link set v1 up; ip link set v2 up")
    run("systemctl start gms", 1, 2)
    run("gms wait --members 9 --serving", *BACKENDS, 9)
    site.expect("after the seeds' return", BACKENDS)
    lose_hosts(site)


def lose_hosts(site: Site) -> None:
    """Each backend has an open request. Only that of the lost host is cut short."""
    pool, slow = ThreadPoolExecutor(200), []
    while not all(Path(f"h{n}/busy").exists() for n in BACKENDS):
        slow.append(pool.submit(get, "/slow"))
        time.sleep(0.1)
    run("gms drain --wait", 4)
    run("systemctl stop gms", 5)
    run("systemctl kill gms", 6)
    site.expect("after a drain, a leave and a killed member", [7, 8])
    assert not any(it.done() for it in slow)
    sh("ip link set v7 down")
    lost_at = time.monotonic()
    until("the end of a request", lambda: any(it.done() for it in slow))
    took = time.monotonic() - lost_at
    print(f"a request at the lost host ended after {took:.1f} s")
    run("touch finish", *BACKENDS)
    assert took < 20 and {it.result() for it in slow} > set("4568")
    run("gms undrain", 4)
    run("systemctl kill web", 8)
    site.expect("after a lost host and a killed service", [4], may_fail=True)


def apply(arguments: str, hosts: Iterable[int], prefix: str = "10.0.0.{}") -> str:
    """Runs the script with a list that also has a hostile member. Returns its complaint, if it fails."""
    members = [{"name": n, "addr": f"{prefix.format(n)}:7790", "tags": {"port": "8080"}} for n in hosts]
    members.append({"name": "odd", "addr": "10.0.0.3:7790", "tags": {"port": ODD}})
    words = ["recipes/haproxy-servers.sh", *arguments.split(), SOCKET]
    done = subprocess.run(words, input=json.dumps(members), text=True, capture_output=True, check=False)
    assert 'valid tag port":"odd"' in done.stderr and not Path("ran").exists()
    return done.stderr if done.returncode else ""


def respects_the_operator(arguments: str) -> None:
    def expect(hosts: list[int], used: set[int], prefix: str = "10.0.0.{}") -> None:
        assert (apply(arguments, hosts, prefix), in_use()) == ("", used), admin("show servers state web")
        assert "403" in get("/admin") and set(servers("slim").values()) <= {"55"}

    expect([4, 5, 6], {4, 5, 6})
    set_state(4, "maint")
    set_state(5, "drain")
    expect([6], {6})
    expect([4, 5], {6})
    expect([4, 5, 6, 7], {6, 7})
    admin(f"set server web/{servers('svname')[6]} health down")
    expect([4, 5, 6, 8], {8})
    set_state(4, "ready")
    set_state(5, "ready")
    expect([], set())
    for prefix in "[fd00::{}]", "10.0.0.{}":
        expect([4, 7], {4, 7}, prefix)
        for verb in "reload", "restart":
            reload(verb)
            assert in_use() == {4, 7}, admin("show servers state web")
        expect([5, 6, 7], {5, 6, 7}, prefix)
    assert "does not list" in apply(arguments.replace("web ", "typo "), [4])


def slots() -> None:
    make_hosts(9)
    start_haproxy(OLD_RECIPE.replace("gms 20", "gms 4") + "    balance source\n")
    arguments = "--slots web haproxy/web.state"
    respects_the_operator(arguments)
    assert "has 4 slots, but needs 5" in apply(arguments, BACKENDS) and len(in_use()) == 4
    assert "use --slots" in apply("web other.cfg", BACKENDS)
    assert "no state file" in apply("--slots web h9/web.cfg", BACKENDS)


def fallbacks() -> None:
    """HAProxy's own checks fail on all servers. Requests still reach exactly those that should serve."""
    make_hosts(9)
    recipe, arguments = blocks(GUIDE, "haproxy")[0], "--slots web haproxy/web.state"
    start_haproxy(recipe)
    Path("service.py").write_text(SERVICE)
    for n in BACKENDS:
        start_unit(n, "web", "python3 /run/service.py")

    def answering() -> set[str]:
        return {get("/page") for _ in range(2 * len(BACKENDS))}

    def expect(listed: Iterable[int], hosts: str) -> None:
        assert not apply(arguments, listed)
        until("all checks to fail", lambda: not in_use())
        assert answering() == set(hosts), admin("show servers state web")

    assert not apply(arguments, BACKENDS)
    until("all services", lambda: answering() == set("45678"))
    Path("broken").touch()
    expect(BACKENDS, "45678")
    expect([4, 5, 6, 7], "4567")
    set_state(4, "maint")
    set_state(5, "drain")
    expect([4, 5, 6, 7], "67")
    for verb in "reload", "restart":
        reload(verb)
        assert answering() == set("67"), admin("show servers state web")
    expect([4, 5], "67")
    expect([4, 5, 7], "7")

    slow = ThreadPoolExecutor(1).submit(get, "/slow")
    until("an open request", Path("h7/busy").exists)
    os.environ["GMS_LOST_HOSTS"] = "10.0.0.7"
    expect([8], "8")
    assert not slow.result(DEADLINE / 2).isdigit()

    Path("h9/web.cfg").write_text(recipe.replace("fallback 20", "fallback 10"))
    reload()
    assert "has 20 slots, but 10 fallbacks" in apply(arguments, [8])


def edits() -> None:
    """The operator edits the configuration and reloads, while the follower runs."""
    make_hosts(9)
    # The service below would fail the recipe's check.
    guide = re.sub(" check inter .*", "", blocks(GUIDE, "haproxy")[0]).replace(" 20 ", " 2 ")
    state = Path("haproxy/web.state")
    start_haproxy(guide)
    start_unit(9, "web", "socat -u -T 1 TCP-LISTEN:8080,fork OPEN:received,creat,append")
    start_unit(9, "gms", "gms run --key gms.key --join 10.0.0.9 --voters 1 --tag service=web,port=8080")
    start_follower()
    until("a server", lambda: in_use() == {9})

    def wait_for_follower() -> None:
        state.unlink(missing_ok=True)
        until("the state file", state.exists)

    def edit(options: str, rest: str = "") -> None:
        wait_for_follower()
        line = f"default-server {options}\n    server-template"
        Path("h9/web.cfg").write_text(guide.replace("server-template", line, 1) + rest)
        reload()

    def columns(server: str, names: str) -> str:
        _, head, *rows = map(str.split, admin("show servers state web").strip().replace("#", "").split("\n"))
        [row] = [it for it in rows if it[3] == server]
        return " ".join(row[head.index(f"srv_{it}")] for it in names.split())

    def logged(text: str) -> int:
        return Path("h9/follower.log").read_text().count(text)

    tls = "ssl verify none"
    edit(tls)
    received = Path("h9/received")
    until("a request", lambda: get() and received.exists() and received.read_bytes())
    assert received.read_bytes().startswith(b"\x16\x03"), f"no TLS: {received.read_bytes()!r}"

    # A state file that the script of 0.1.7 stored has the whole table.
    edit("weight 5")
    run("systemctl stop gms-follow@web; while pgrep -f 'haproxy-server[s]'; do sleep 0.1; done", 9)
    state.write_text(admin("show servers state web").replace(" 5 5 ", " 5 0 "))
    run(f"sed -i 's/weight 5/weight 0 {tls}/' web.cfg", 9)
    reload()
    assert columns("gms1", "use_ssl uweight") == "0 5"
    start_follower()
    until("a new state file", lambda: "srv_use_ssl" not in state.read_text())
    reload()
    assert columns("gms1", "use_ssl uweight") == "1 0" and logged("may have overridden") == 1

    for n in 1, 2:
        host = f"10.0.0.{n}"
        checks = f"check addr {host} port {n} agent-check agent-addr {host} agent-port {n}"
        edit(f"weight {n} {checks}", f"    server own {host}:{n} backup\n")
        assert columns("gms1", "uweight check_port agent_port") == f"{n} {n} {n}"
        assert columns("gms1", "check_addr agent_addr") == f"{host} {host}"
        assert columns("own", "addr port") == f"{host} {n}"

    set_state(9, "drain")
    wait_for_follower()
    edit("weight 1")
    assert servers() == {9: "DRAIN"} and not logged("resolvers")
    set_state(9, "ready")

    dns = "resolvers dns\n    nameserver none 10.0.0.1:53\n    timeout retry 100ms\n    hold timeout 1s\n"
    edit("resolvers dns", dns)
    until("the advice", lambda: logged('"resolvers": move'))
    until("a disabled slot", lambda: "MAINT (resolution)" in admin("show stat web 4 -1"))
    wait_for_follower()
    edit("weight 1")
    until("the server's return", lambda: in_use() == {9})
    assert {columns(it, "port") for it in ("gms1", "gms2")} == {"1", "8080"}
    until("its fallback", lambda: "10.0.0.9 2" in {columns(f"fallback{n}", "addr op_state") for n in (1, 2)})


def released_arguments() -> None:
    make_hosts(9)
    start_haproxy("\nbackend web\nfrontend www\n    bind :80\n    default_backend web\n")
    # The script of 0.1.6 left such a disabled server behind, if it was busy.
    assert "registered" in admin("add server web/10.0.0.4:8080 10.0.0.4:8080 maxconn 55")
    respects_the_operator("web h9/web.cfg")


if __name__ == "__main__":
    main(__doc__, slots, fallbacks, edits, released_arguments, failures, fixed_seeds, members_only)
