#!/usr/bin/env python3
"""Gives lists to deploy/recipes/nginx-servers.sh, and asks a real nginx which servers it uses.

Usage: testing/labs/nginx.py GMS [CHECK...]    Needs root, nginx and jq.
nginx is its own backend here, and answers with the address at which a request has arrived.
"""

from __future__ import annotations

import json
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from balancer import exchange
from followers import ODD, main
from lab import sh, until

# Each includes a whole folder, so it would also read any other file that the script left there.
UPSTREAMS = {"a": 81, "b": 82}
BACKEND = """server {
    listen 8080;
    listen [::1]:8080;
    return 200 "from $server_addr";
}"""
PROXY = """upstream NAME { include /run/servers/NAME/*; }
server { listen PORT; location / { proxy_pass http://NAME; } }
"""


def give_nginx_a_home(settings: str) -> None:
    """Hides this machine's nginx behind one without sites, which has these settings in its block `http`."""
    sh("""mkdir -p etc/nginx/conf.d
        mount --bind etc/nginx /etc/nginx
        for folder in /var/log/nginx /var/lib/nginx; do mount -t tmpfs none $folder; done""")
    Path("etc/nginx/nginx.conf").write_text(f"""pid /run/nginx.pid;
        error_log /run/h9/nginx.log notice;
        events {{ worker_connections 2000; }}
        http {{ access_log off; {settings} include conf.d/*.conf; }}\n""")


def set_up() -> None:
    sh("mkdir -p h9 servers/a servers/b")
    give_nginx_a_home(BACKEND)


def add_upstream(name: str) -> None:
    config = PROXY.replace("NAME", name).replace("PORT", str(UPSTREAMS[name]))
    Path(f"etc/nginx/conf.d/{name}.conf").write_text(config)


def give(text: str, *arguments: str) -> subprocess.CompletedProcess[str]:
    command = ["recipes/nginx-servers.sh", *arguments]
    return subprocess.run(command, input=text, text=True, capture_output=True, check=False)


def apply(name: str, hosts: list[str], *parameters: str) -> str:
    """Runs the script with these hosts, and with hostile members. Returns its complaint, if it fails."""
    members: list[object] = [{"name": ODD, "service_addr": f"{it}:8080", "tags": {ODD: ODD}} for it in hosts]
    members.append({"name": f"{ODD}\nforged", "tags": {"port": ODD}})
    for odd in "127.0.0.9:8080;}", "127.0.0.9:8080\n", "localhost:8080", "unix:8080", "127.0.0.9:0":
        members.append({"name": "odd", "service_addr": odd})
    done = give(json.dumps(members), f"servers/{name}/list", *parameters)
    assert done.stderr.count("skipped for lack") == 6, done.stderr
    assert "\nforged" not in done.stderr and not Path("ran").exists()
    return done.stderr if done.returncode else ""


def expect(name: str, *answers: str) -> None:
    def ask() -> str:
        answer = exchange(socket.AF_INET, ("127.0.0.1", UPSTREAMS[name]), "GET / HTTP/1.0\r\n\r\n")
        return "502" if " 502 " in answer else answer.split("from ")[-1]

    until(f"{answers} behind {name}", lambda: {ask() for _ in range(10)} == set(answers))


def reloads() -> int:
    return Path("h9/nginx.log").read_text().count("(SIGHUP) received")


def start_with_one_upstream() -> None:
    """The follower comes before nginx, and repeats its run until nginx is up."""
    set_up()
    add_upstream("a")
    assert "start it if it is down" in apply("a", ["127.0.0.1"])
    sh("nginx")
    expect("a", "127.0.0.1")
    assert not apply("a", ["127.0.0.1"])


def lists() -> None:
    start_with_one_upstream()
    assert not apply("a", ["127.0.0.2", "[::1]"])
    expect("a", "127.0.0.2", "::1")
    before = reloads()
    assert not apply("a", ["[::1]", "127.0.0.2", "127.0.0.2"])
    assert reloads() == before, "the same servers have caused a reload"

    assert not apply("a", [])
    expect("a", "502")
    assert reloads() == before + 1
    assert not apply("a", ["127.0.0.3"], "max_fails=3", "weight=2")
    expect("a", "127.0.0.3")
    stored = Path("servers/a/list").read_text()
    assert stored.endswith("\nserver 127.0.0.3:8080 max_fails=3 weight=2;\n"), stored

    for no_list in "", "[{", "null":
        assert give(no_list, "servers/a/list").returncode
    assert Path("servers/a/list").read_text() == stored
    assert "did not write" in give("[]", "etc/nginx/conf.d/a.conf").stderr
    assert "proxy_pass" in Path("etc/nginx/conf.d/a.conf").read_text()
    assert [give("[]", *it).returncode for it in ([], ["--help"])] == [2, 2]


def broken_configuration() -> None:
    start_with_one_upstream()
    # Unlike a syntax error, this does not stop `nginx -s reload` from sending its signal.
    broken = Path("etc/nginx/conf.d/broken.conf")
    broken.write_text("server { listen 83; access_log /run/missing/log; }")
    for _ in range(2):
        assert "/run/missing/log" in apply("a", ["127.0.0.2"])
    expect("a", "127.0.0.1")
    broken.unlink()
    assert not apply("a", ["127.0.0.2"])
    expect("a", "127.0.0.2")

    # `nginx -t` takes a port that is in use for nginx's own.
    broken.write_text("server { listen 83; }")
    with socket.create_server(("0.0.0.0", 83)):
        assert "no new worker" in apply("a", ["127.0.0.4"])
        expect("a", "127.0.0.2")
    assert not apply("a", ["127.0.0.4"])
    expect("a", "127.0.0.4")

    sh("nginx -s stop 2>&1")
    until("the end of nginx", lambda: not Path("nginx.pid").exists())
    assert "start it if it is down" in apply("a", ["127.0.0.3"])
    sh("nginx")
    expect("a", "127.0.0.3")


def two_followers() -> None:
    """Both upstreams are new, so the first follower finds a configuration that the second must complete."""
    set_up()
    sh("nginx")
    for name in UPSTREAMS:
        add_upstream(name)
    assert "nginx -t" in apply("a", ["127.0.0.1"])
    assert not apply("b", ["127.0.0.1"])
    with ThreadPoolExecutor() as pool:
        for n in range(2, 22):
            hosts = {"a": f"127.0.0.{n}", "b": f"127.0.1.{n}"}
            assert list(pool.map(apply, hosts, [[it] for it in hosts.values()])) == ["", ""]
            for name, host in hosts.items():
                expect(name, host)


if __name__ == "__main__":
    main(__doc__, lists, broken_configuration, two_followers)
