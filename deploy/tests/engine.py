"""Images, networks and containers on the Docker engine. Each test removes what it has made."""

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
import unittest
import uuid
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Callable, TypeVar

ROOT = Path(__file__).resolve().parents[2]
GMS = Path(os.environ.get("GMS_TEST_PROGRAM", ROOT / "target/debug/gms"))
BASE = "gms-test-base"
# Seconds that one step may take on a loaded machine.
DEADLINE = 180
MEMBER_TIMEOUT = "2s"
T = TypeVar("T")


def unique() -> str:
    return f"gms-test-{uuid.uuid4().hex[:12]}"


IMAGE = unique()


def attempt(*command: object) -> "subprocess.CompletedProcess[str]":
    words = [str(word) for word in command]
    return subprocess.run(words, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=DEADLINE)


def run(*command: object) -> str:
    done = attempt(*command)
    assert done.returncode == 0, f"{done.args} ended with {done.returncode}\n{done.stdout}{done.stderr}"
    return done.stdout.strip()


def docker(*args: object) -> str:
    return run("docker", *args)


def compose_program() -> list[str]:
    """Skips the test if Compose is not installed."""
    if attempt("docker", "compose", "version").returncode == 0:
        return ["docker", "compose"]
    if not shutil.which("docker-compose"):
        raise unittest.SkipTest("needs Docker Compose")
    return ["docker-compose"]


def obstacle() -> str:
    """Says why no test can run here, or nothing."""
    if os.environ.get("GMS_DOCKER") == "skip":
        return "GMS_DOCKER=skip says so"
    if not shutil.which("docker") or attempt("docker", "version").returncode:
        return "needs a Docker engine"
    if attempt("docker", "image", "inspect", BASE).returncode:
        return f"needs the image {BASE}, which scripts/deploy.sh makes"
    return ""


@contextmanager
def built_image() -> Iterator[None]:
    """Builds the real Dockerfile. Its `cargo` compiles nothing, and delivers the program under test."""
    builder = f"{IMAGE}-builder"
    build = ["build", "--force-rm", "--network=none", "--tag"]
    try:
        with tempfile.TemporaryDirectory() as folder:
            shutil.copy(GMS, Path(folder, "gms"))
            cargo = Path(folder, "cargo")
            cargo.write_text("#!/bin/sh -e\nls Cargo.lock\ninstall -D /usr/bin/gms target/release/gms\n")
            cargo.chmod(0o755)
            Path(folder, "Dockerfile").write_text(f"FROM {BASE}\nCOPY gms cargo /usr/bin/\n")
            docker(*build, builder, folder)
        recipe = [f"--build-arg=BUILD_IMAGE={builder}", f"--build-arg=BASE_IMAGE={BASE}"]
        recipe += [f"--file={ROOT}/deploy/container/Dockerfile", str(ROOT)]
        # Without a name, the first stage could not be removed.
        docker(*build, f"{IMAGE}-stage", "--target=build", *recipe)
        docker(*build, IMAGE, *recipe)
        yield
    finally:
        attempt("docker", "rmi", IMAGE, f"{IMAGE}-stage", builder)


@dataclass(frozen=True)
class Container:
    id: str

    def sh(self, script: str) -> str:
        return docker("exec", self.id, "bash", "-ec", script)

    def can(self, script: str) -> bool:
        return attempt("docker", "exec", self.id, "bash", "-ec", script).returncode == 0

    def inspect(self, field: str) -> Any:
        return json.loads(docker("inspect", "--format", f"{{{{json .{field}}}}}", self.id))

    def address(self) -> str:
        [network] = self.inspect("NetworkSettings.Networks").values()
        return str(network["IPAddress"])

    def log(self) -> str:
        done = attempt("docker", "logs", self.id)
        return done.stdout + done.stderr

    def exit_code(self) -> int:
        return int(docker("wait", self.id))

    def has_cluster_of(self, members: int) -> bool:
        return self.can(f"gms wait --ready --members {members} --timeout 10s")

    def has_replicas(self, count: int) -> bool:
        """Whether this replica may act in a cluster of this size, with all votes in use and no alarm."""
        status = attempt("docker", "exec", self.id, "gms", "status", "--json")
        found = json.loads(status.stdout or "{}").get("voters")
        # Status may object to fewer replicas than wanted voters.
        if not found or (status.returncode and count >= found["wanted"]):
            return False
        voters = min(count, found["wanted"])
        is_full = (len(found["members"]), found["vacant"], found["spares"]) == (voters, 0, count - voters)
        return is_full and self.has_cluster_of(count)


def work(containers: Sequence[Container]) -> list[tuple[int, Container]]:
    """The token and the container of each line that the example job has printed, oldest first."""
    pattern = re.compile(r"(\S+) working with token (\d+)")
    lines = [(at, int(token), it) for it in containers for at, token in pattern.findall(it.log())]
    return [(token, it) for _, token, it in sorted(lines, key=lambda line: line[0])]


class Case(unittest.TestCase):
    def setUp(self) -> None:
        self.containers: list[Container] = []
        self.folder = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.folder)

    def path_in(self, variable: str) -> Path:
        """Skips the test if the variable is not set."""
        if not os.environ.get(variable):
            self.skipTest(f"needs {variable}")
        return Path(os.environ[variable]).resolve(strict=True)

    def network(self, *flags: str) -> str:
        name = unique()
        docker("network", "create", *flags, name)
        self.addCleanup(docker, "network", "rm", name)
        return name

    def start(self, *args: object) -> Container:
        container = Container(unique())
        self.addCleanup(docker, "rm", "--force", "--volumes", container.id)
        docker("run", "--detach", "--pull=never", "--name", container.id, *args)
        self.containers.append(container)
        return container

    def until(self, look: Callable[..., "T | None"], *args: object) -> T:
        """Calls `look` until its result is true."""
        end = time.monotonic() + DEADLINE
        while not (seen := look(*args)):
            if time.monotonic() > end:
                for container in self.containers:
                    print(f"--- {container.id}\n{container.log()[-5000:]}", file=sys.stderr)
                self.fail("waited in vain")
            time.sleep(0.5)
        return seen

    def next_owner(self, containers: Sequence[Container], after: int = 0) -> tuple[int, Container]:
        return self.until(lambda: [line for line in work(containers) if line[0] > after])[-1]

    def expect_no_overlap(self, containers: Sequence[Container]) -> None:
        lines = work(containers)
        tokens = [token for token, _ in lines]
        self.assertEqual(tokens, sorted(tokens))
        self.assertEqual(len(set(lines)), len(set(tokens)), "two containers had one token")
