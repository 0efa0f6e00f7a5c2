#!/usr/bin/env python3
"""Throws random faults at hosts with services, and compares every follower's list with the truth.

Usage, as root: drains.py GMS [CHECK...]    SEED repeats a choice of faults, and STORMS sets their number.

A *storm* is a few faults within about a second. No list may have a service that was drained before the storm.
Then the hosts and cables come back, and each list must become exactly the services that should serve.
"""

import json
import os
import random
import signal
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

from followers import main, make_hosts, start
from lab import DEADLINE, sh, until

# The first three vote. The services of the anchor always work, so that no list falls back on failing ones.
HOSTS, ANCHOR, SHORT_FORM = (1, 2, 3, 4, 5), 1, 5
FOLLOWED = (1, 2, 4)
SERVICES = ("web", "api")
WHOLE_HOST = ""


class Host:
    """A member, and what the test has done to it."""

    def __init__(self, number: int, transport: str) -> None:
        self.number, self.name, self.transport = number, f"h{number}", transport
        self.folder = Path(self.name)
        self.declared = {"web"} if number == SHORT_FORM else set(SERVICES)
        self.drained: set[str] = set()
        # Orders without an answer, which may or may not have worked.
        self.unsure: dict[str, bool] = {}
        # The drains that every follower had before this storm, and that nothing may have ended since.
        self.known: set[str] = set()
        sh(f"touch {self.name}/{{web,api}}.ok; mount --mkdir -t tmpfs -o size=8m none /run/{self.name}/state")
        self.write_settings()
        self.process = self.start()

    def write_settings(self) -> None:
        def check(service: str) -> str:
            return f'health_cmd = "test -e {service}.ok"\nhealth_interval = "300ms"\n'

        text = 'join = "10.0.0.1,10.0.0.2,10.0.0.3"\nmember_timeout = "2s"\nstate_dir = "state"\n'
        text += 'key = "gms.key"\n' if self.transport == "udp" else 'transport = "quic"\ninsecure = true\n'
        if self.number == SHORT_FORM:
            text += f'tag = ["service=web"]\n{check("web")}'
        else:
            text += "".join(f"[service.{it}]\n{check(it)}" for it in sorted(self.declared))
        (self.folder / "draft").write_text(text)
        (self.folder / "draft").replace(self.folder / "gms.toml")

    def start(self) -> "subprocess.Popen[bytes]":
        return start(self.number, "exec gms run --config gms.toml")

    def serves(self, service: str) -> bool:
        works = (self.folder / f"{service}.ok").exists()
        return service in self.declared and works and not self.drained & {service, WHOLE_HOST}

    def order(self, service: str, drains: bool) -> bool:
        """Returns whether the member has answered."""
        if not drains:
            self.known.discard(service)
        line = f"ip netns exec {self.name} gms {'drain' if drains else 'undrain'} {service} --timeout 2s"
        done = subprocess.run(line.split(), capture_output=True, text=True, check=False)
        said = done.stdout + done.stderr
        assert "can't be written" not in said, said
        is_unknown = "has no service" in said
        if not is_unknown and (done.returncode or "restart" in said):
            self.unsure[service] = drains
            return False
        assert not (is_unknown and service in self.known), f"{self.name} has forgotten the drain of {service}"
        self.unsure.pop(service, None)
        self.drained.discard(service)
        if drains and not is_unknown:
            self.drained.add(service)
        return True

    def toggle_drain(self) -> None:
        service = random.choice([WHOLE_HOST, "web", "web" if self.number == SHORT_FORM else "api"])
        self.order(service, service not in self.drained)

    def flap(self) -> None:
        file = self.folder / f"{random.choice(SERVICES)}.ok"
        if file.exists():
            file.unlink()
        else:
            file.touch()

    def reload(self) -> None:
        if self.number != SHORT_FORM:
            self.declared ^= {random.choice(SERVICES)}
        self.write_settings()
        self.process.send_signal(signal.SIGHUP)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def crash(self) -> None:
        self.kill()
        self.process = self.start()

    def stop(self) -> None:
        # That ends the host's drain, unless the signal comes before the member has started.
        self.known.discard(WHOLE_HOST)
        self.unsure[WHOLE_HOST] = False
        self.process.terminate()

    def cut(self) -> None:
        sh(f"ip link set v{self.number} down")

    def fill_disk(self) -> None:
        written = sh(f"head -c 9M /dev/zero 2>&1 >>{self.name}/state/filler || :")
        assert "No space left" in written, "the disk has not filled"

    def repair(self) -> bool:
        """Returns whether the member runs, and has answered all orders."""
        if self.process.poll() is not None:
            self.process = self.start()
        return all(self.order(*it) for it in list(self.unsure.items()))


class Follower:
    def __init__(self, host: int, service: str) -> None:
        self.service, self.file = service, Path(f"h{host}/{service}.lists")
        self.file.touch()
        follow = f"gms members --watch --serving --json --tag service={service}"
        start(host, f"gms wait --timeout {DEADLINE}s; exec {follow} >>{service}.lists")
        self.lines_read = 0
        self.last: set[str] = set()

    def check_new_lists(self, hosts: list[Host]) -> None:
        lines = self.file.read_text().split("\n")[self.lines_read : -1]
        self.lines_read += len(lines)
        drained = {it.name for it in hosts if it.known & {self.service, WHOLE_HOST}}
        for line in lines:
            self.last = {it["name"] for it in json.loads(line)}
            assert not self.last & drained, f"{self.file} has the drained {self.last & drained}"


def storm(hosts: list[Host], check_lists: Callable[[], None]) -> None:
    of_members = [Host.kill, Host.crash, Host.crash, Host.stop, Host.cut, Host.fill_disk]
    of_services = [Host.toggle_drain] * 4 + [Host.flap, Host.reload] * 2
    host = random.choice(hosts)
    for _ in range(random.randint(3, 8)):
        # The hard cases are several faults on one host.
        host = random.choice([host, random.choice(hosts)])
        fault = random.choice(of_members if host.number == ANCHOR else of_members + of_services)
        print(f"  {host.name} {fault.__name__}", flush=True)
        check_lists()
        fault(host)
        time.sleep(random.choice([0, 0, 0.02, 0.3]))
    # Some outages last beyond the member timeout.
    time.sleep(random.choice([0, 1, 4]))
    for host in hosts:
        sh(f"ip link set v{host.number} up")


def storms(transport: str) -> None:
    seed = int(os.environ.get("SEED", random.randrange(10**6)))
    print(f"SEED={seed}", flush=True)
    random.seed(seed)
    make_hosts(len(HOSTS))
    hosts = [Host(number, transport) for number in HOSTS]
    followers = [Follower(host, service) for host in FOLLOWED for service in SERVICES]

    def check_lists() -> None:
        for follower in followers:
            follower.check_new_lists(hosts)

    def is_true() -> bool:
        # Each dead host must start now, because the others may need its vote.
        repaired = [it.repair() for it in hosts]
        check_lists()
        lists = (it.last == {host.name for host in hosts if host.serves(it.service)} for it in followers)
        return all(repaired) and all(lists) and has_one_view()

    for number in range(int(os.environ.get("STORMS", "20")) + 1):
        if number:
            print(f"storm {number}", flush=True)
            storm(hosts, check_lists)
        try:
            until("true lists", is_true)
        except AssertionError:
            print([(it.name, it.declared, it.drained, it.unsure) for it in hosts])
            print([(str(it.file), sorted(it.last)) for it in followers])
            raise
        for host in hosts:
            host.known = set(host.drained)
            if random.random() < 0.3:
                (host.folder / "state/filler").unlink(missing_ok=True)


def has_one_view() -> bool:
    """A list may also be true because its host is still away, or its member has not heard of a change."""
    asked = (
        f"ip netns exec h{n} curl -sm 2 '127.0.0.1:7780/v1/view?follows=false' || echo {{}}" for n in HOSTS
    )
    views = [json.loads(sh(it)) for it in asked]
    is_current = all(it.get("state") == "member" and not it.get("pending") for it in views)
    return is_current and len({it["digest"] for it in views}) == 1 and len(views[0]["members"]) == len(HOSTS)


def over_udp() -> None:
    storms("udp")


def over_quic() -> None:
    storms("quic")


if __name__ == "__main__":
    main(__doc__, over_udp, over_quic)
