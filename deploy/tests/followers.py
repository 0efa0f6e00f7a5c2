#!/usr/bin/env python3
"""Runs the blocks of the README and of docs/guide/members.md on hosts in network namespaces.

Usage: deploy/tests/followers.py GMS [CHECK...]    Needs root, promtool and jq.
"""

import json
import re
import subprocess
from collections.abc import Callable
from pathlib import Path

from lab import DEADLINE, add_host, run_scenarios, sh, until

ROOT = Path(__file__).resolve().parents[2]
GUIDE = "docs/guide/members.md"
MEMBER = "gms run --key gms.key --join 10.0.0.1,10.0.0.2,10.0.0.3"
# Members can publish this, and it must stay data.
ODD = '80; shutdown frontend www $(touch ran) "'


def blocks(page: str, language: str = "sh") -> list[str]:
    text = (ROOT / page).read_text().replace("/etc/", "/run/etc/").replace("/usr/lib/gms", "/run/recipes")
    text = text.replace("/var/lib/haproxy", "/run/haproxy")
    return re.findall(f"```{language}\n(.*?)```", text, re.DOTALL)


def block(word: str, page: str = GUIDE) -> str:
    [found] = [it for it in blocks(page) if word in it]
    return found.strip()


def start(host: int, script: str) -> "subprocess.Popen[bytes]":
    """Runs a script on the host 10.0.0.HOST, whose log is in its folder."""
    enter = ["ip", "netns", "exec", f"h{host}", "unshare", "--uts"]
    with open(f"h{host}/log", "ab") as output:
        command = [*enter, "bash", "-ec", f"hostname h{host}\n{script}"]
        return subprocess.Popen(command, cwd=f"h{host}", stdout=output, stderr=output)


def log(host: int) -> str:
    return Path(f"h{host}/log").read_text()


def make_hosts(count: int, with_key: bool = True) -> None:
    sh("gms keygen --out gms.key")
    for n in range(1, count + 1):
        add_host(n)
        sh(f"mkdir h{n}" + f"; cp gms.key h{n}" * with_key)


def prometheus() -> None:
    make_hosts(3)
    members = [start(n, f"exec {MEMBER} --tag 'service={ODD},__address__=x,a.b-c=d'") for n in (1, 2, 3)]
    start(1, block("prometheus-targets"))
    start(2, block("map(.name)"))
    Path("prometheus.yml").write_text(blocks(GUIDE, "yaml")[0])

    def finds(*hosts: int) -> bool:
        found = json.loads(sh("promtool check service-discovery --timeout 1s prometheus.yml members"))
        targets = [[it["labels"][key] for key in ("__address__", "member", "service")] for it in found]
        return sorted(targets) == [[f"10.0.0.{n}:9100", f"h{n}", ODD] for n in hosts]

    until("three targets", lambda: finds(1, 2, 3))
    members[2].kill()
    until("two targets", lambda: finds(1, 2))
    assert start(1, "gms tag set service=web").wait() == 0
    until("the new tag", lambda: '["h1"]' in log(2))


def readme() -> None:
    """Host 1 gets every block for fixed voters after the build, in order, except that of host 4."""
    make_hosts(4, with_key=False)
    steps = [it for it in blocks("README.md") if "cargo " not in it and "any:" not in it]
    *local, member, fourth, cron = steps
    assert start(1, "".join(local)).wait(DEADLINE) == 0
    assert re.search(r"^m2 +quiet ", log(1), re.MULTILINE)
    sh("cp h1/gms.key h2; cp h1/gms.key h3; cp h1/gms.key h4")
    for n in 1, 2, 3:
        start(n, member.replace("&\n", "& echo $! >pid\n"))
    until("three lists", lambda: all("10.0.0.3:7790" in log(n) for n in (1, 2, 3)))
    before = len(log(1))
    sh("kill -9 $(cat h3/pid)")
    until(
        "a list without h3", lambda: "h2" in (last := log(1)[before:].split("NAME")[-1]) and "h3" not in last
    )
    start(1, cron)
    until("the job", lambda: start(2, "gms jobs | grep backup.*h1").wait() == 0)
    assert start(2, "gms jobs run backup --wait").wait(DEADLINE) == 0
    assert start(4, fourth).wait(DEADLINE) == 0
    assert all(f"10.0.0.{n}:7790" in log(4) for n in (1, 2, 4))


def replicas() -> None:
    """Five hosts run the README's replicas, and then a majority of the first voters dies in turn."""
    make_hosts(5)
    Path("hosts").write_text("".join(f"10.0.0.{n} web\n" for n in range(1, 6)))
    sh("mount --bind hosts /etc/hosts")
    [member] = [it.strip() for it in blocks("README.md") if "any:" in it]
    members = {n: start(n, f"exec {member}") for n in range(1, 6)}
    assert start(1, "gms wait --members 5 --ready").wait(DEADLINE) == 0
    for each in members.values():
        each.kill()
        each.wait()
    # The README says how to run jobs too.
    member, bootstrap = member.replace("--members-only", ""), "gms bootstrap --lost none"
    members = {n: start(n, f"exec {member}") for n in range(1, 6)}

    def status() -> str:
        return sh(f"ip netns exec h{min(members)} gms status --json 2>/dev/null || true")

    def voters() -> set[int]:
        names = json.loads(status()).get("voters", {}).get("members", [])
        return {n for n in members if f"h{n}" in names}

    until("the advice to bootstrap", lambda: "gms bootstrap" in log(1))
    assert start(1, f"{bootstrap}\ngms wait --members 5 --ready").wait(DEADLINE) == 0
    until("three voters", lambda: len(voters()) == 3)
    for n in sorted(voters())[:2]:
        members.pop(n).kill()
        until(f"a successor of h{n}", lambda: len(voters()) == 3)


def play(check: Callable[[], None]) -> None:
    sh("mkdir -p haproxy etc/prometheus")
    Path("recipes").symlink_to(ROOT / "deploy/recipes")
    try:
        check()
    except Exception:
        print(sh("tail -n 30 h*/*log"))
        raise


def main(usage: str, *checks: Callable[[], None]) -> None:
    run_scenarios(usage, {check.__name__: check for check in checks}, play)


if __name__ == "__main__":
    main(__doc__, readme, replicas, prometheus)
