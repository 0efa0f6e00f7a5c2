#!/usr/bin/env python3
"""Runs blocks of the README and of the guides to members, replicas and cron on hosts in network namespaces.

Usage: testing/labs/followers.py GMS [CHECK...]    Needs root, promtool and jq.
"""

import json
import re
import subprocess
import sys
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


def first_steps(transport: str) -> None:
    """Follows the README after its build: host 1 runs the local steps, and then four hosts form a cluster."""
    make_hosts(4, with_key=False)
    steps = [it for it in blocks("README.md") if "cargo " not in it and "target/debug" not in it]
    *local, member, certificates = steps
    choice = "export GMS_TRANSPORT=quic\n" if transport == "quic" else ""
    assert start(1, choice + "".join(local)).wait(DEADLINE) == 0
    serving = log(1).split("NAME")[1]
    assert re.findall(r"^(m\d) +alive ", serving, re.MULTILINE) in (["m0", "m2"], ["m2", "m0"])
    assert "its health check failed" in serving
    assert "m1.ok: No such file" in serving
    assert re.search(r"^m2 +quiet ", log(1), re.MULTILINE)
    assert re.search(r"m2 does not serve: it was removed .* ago, because its process ended", log(1))

    if transport == "quic":
        assert start(1, certificates.replace("h3;", "h3 h4;")).wait(DEADLINE) == 0
        sh("for n in 1 2 3 4; do cp h1/certs/{ca.pem,h$n.pem,h$n.key} h$n; done")
        flags = "--transport quic --tls-ca ca.pem --tls-cert $(hostname).pem --tls-key $(hostname).key"
        member = member.replace("--key gms.key", flags)
    else:
        sh("cp h1/gms.key h2; cp h1/gms.key h3; cp h1/gms.key h4")
    member = member.replace("&\n", "& echo $! >pid\n")

    def start_backend(host: int) -> "subprocess.Popen[bytes]":
        start(host, member)
        return start(host, f"exec {sys.executable} -m http.server --bind 10.0.0.{host} 8080 &>service.log")

    def serves(*hosts: int) -> bool:
        found = sh("ip netns exec h1 gms members --serving --tag service=web 2>/dev/null || true")
        return sorted(re.findall(r"^h(\d) ", found, re.MULTILINE)) == [str(n) for n in hosts]

    services = {n: start_backend(n) for n in (1, 2, 3)}
    until("three lists", lambda: all("10.0.0.3:7790" in log(n) for n in (1, 2, 3)))
    until("three backends", lambda: serves(1, 2, 3))
    start_backend(4)
    until("the fourth host's list", lambda: all(f"10.0.0.{n}:7790" in log(4) for n in (1, 2, 3, 4)))
    services[2].kill()
    until("the killed service", lambda: serves(1, 3, 4))
    before = len(log(1))
    sh("kill -9 $(cat h3/pid)")
    until(
        "a list without h3", lambda: "h2" in (last := log(1)[before:].split("NAME")[-1]) and "h3" not in last
    )


def readme() -> None:
    first_steps("udp")


def readme_over_quic() -> None:
    first_steps("quic")


def crontab() -> None:
    make_hosts(3)
    for n in 1, 2, 3:
        start(n, block("printf", "docs/guide/cron.md"))
    until("the job", lambda: start(2, "gms jobs | grep 'backup.* h[123] '").wait() == 0)
    assert start(2, "gms jobs run backup --wait").wait(DEADLINE) == 0


def replicas() -> None:
    """Five hosts run the guide's replicas, and then a majority of the first voters dies in turn."""
    make_hosts(5)
    Path("hosts").write_text("".join(f"10.0.0.{n} web\n" for n in range(1, 6)))
    sh("mount --bind hosts /etc/hosts")
    member = block("--members-only", "docs/guide/replicas.md")
    members = {n: start(n, f"exec {member}") for n in range(1, 6)}
    assert start(1, "gms wait --members 5 --ready").wait(DEADLINE) == 0
    for each in members.values():
        each.kill()
        each.wait()
    # The guide says how to run jobs too.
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
    main(__doc__, readme, readme_over_quic, crontab, replicas, prometheus)
