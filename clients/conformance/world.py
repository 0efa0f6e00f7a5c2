"""What one case has: its members, its adapters, and the log of what they did."""

from __future__ import annotations

import itertools
import os
import signal
import socket
import sys
import tempfile
import threading
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Any, TypeVar

from members import DEADLINE, GMS, REQUIRED, Group, Member, background, eventually, gms
from proxy import Proxy, now

Case = TypeVar("Case", bound=Callable[..., None])

# The member timeout, which is the default one.
T = 5.0
# A turn that nobody gives back takes about T to pass on, so anything within this time was no expiry.
SOON = 0.6 * T
# `Adapter.role` and the like use this name unless the case gives another.
NAME = "job"
REFERENCE = [sys.executable, "-S", str(Path(__file__).resolve().with_name("reference.py"))]

# Starting a process is most of the suite's work. Many starts at once would starve the cases that run.
_starting = threading.Semaphore(len(os.sched_getaffinity(0)))
_SO_PEERPIDFD = 77


class Skipped(Exception):
    """The machine lacks something that the case needs."""


def needs(*features: str) -> Callable[[Case], Case]:
    """Leaves a case out for clients without these features."""

    def mark(case: Case) -> Case:
        vars(case)["features"] = set(features)
        return case

    return mark


@dataclass(frozen=True)
class Line:
    index: int
    at: float
    job: str
    kind: str
    words: list[str]

    @property
    def token(self) -> int:
        return int(self.words[1])


class World:
    def __init__(self, command: Sequence[str], features: set[str], example: Sequence[str] = ()) -> None:
        self.command, self.features, self.example = command, features, example
        self.lines: list[Line] = []
        self.changed = threading.Condition()
        self.numbers = itertools.count(1)
        self._adapters: list[Adapter] = []
        self._proxies: list[Proxy] = []
        self._began = now()
        self._cleanups = ExitStack()
        self.folder = Path(self._cleanups.enter_context(tempfile.TemporaryDirectory()))
        reader, self.pipe = os.pipe()
        self._cleanups.callback(os.close, self.pipe)
        background(self._read, reader)

    def addCleanup(self, function: Callable[[], object], /) -> None:
        self._cleanups.callback(function)

    def close(self) -> None:
        self._cleanups.close()

    def start_member(self, *flags: object, **options: Any) -> Member:
        with _starting:
            return Member(self, f"m{next(self.numbers)}", *flags, **{"timeout": T, **options})

    def member(self, *flags: object, **options: Any) -> Member:
        """Starts a member, and waits until it may act."""
        member = self.start_member(*flags, **options)
        member.wait_for("lease_started")
        return member

    def pair(self, *flags: object, timeout: float = T, program: str = GMS) -> tuple[Member, Member]:
        """Starts a cluster whose first member is the only seed. The second, with `flags`, may fail."""
        seed = self.member(timeout=timeout, program=program)
        return seed, self.member("--join", seed.addr, *flags, timeout=timeout, program=program)

    def proxy(self, member: Member, path: Path | None = None) -> Proxy:
        self._proxies.append(proxy := Proxy(self, member, path))
        return proxy

    def client(self, *places: Member | Proxy | str, proof: bool = True, **variables: object) -> Adapter:
        at = ",".join(place if isinstance(place, str) else place.at for place in places)
        settings = {name: str(value) for name, value in variables.items()}
        return self._adapter([*self.command, *([] if proof else ["--no-proof"])], GMS_AT=at, **settings)

    def _adapter(self, command: Sequence[str], **variables: str) -> Adapter:
        with _starting:
            self._adapters.append(adapter := Adapter(self, command, LC_ALL="C.UTF-8", **variables))
            adapter.wait_until_ready()
        return adapter

    def rival(self, member: Member) -> Job:
        """Queues the reference client for the role, at a member that has no other candidate."""
        job = self._adapter(REFERENCE, GMS_AT=member.at).role()
        self.wait_for_candidate(member)
        return job

    def wait_for_candidate(self, member: Member) -> None:
        eventually(lambda: any(member.name in it["candidates"] for it in member.call("roles")["roles"]), 0.1)

    def tls(self) -> tuple[tuple[object, ...], dict[str, Path]]:
        """Returns a member's flags for HTTPS with a secret, and a client's variables for it."""
        secret, out = self.folder / "secret", ("--out", self.folder)
        secret.touch(0o600)
        secret.write_text("correct-horse-battery\n")
        gms("certs", "ca", *out)
        gms("certs", "member", "web", "--host", "127.0.0.1", "--ca", self.folder, *out)
        files = ("--http-cert", self.folder / "web.pem", "--http-key", self.folder / "web.key")
        variables = {"GMS_HTTP_SECRET": secret, "GMS_HTTP_CA": self.folder / "ca.pem"}
        return ("--http-secret", secret, *files), variables

    def need(self, what: str, is_there: object) -> None:
        if not is_there:
            assert what not in REQUIRED, f"needs {what}, which GMS_TEST_REQUIRE lists"
            raise Skipped(f"needs {what}")

    def need_proof(self) -> None:
        """Skips the case if the kernel can't prove this client's death."""
        one, other = socket.socketpair()
        try:
            with one, other:
                if "pidfd" in self.features:
                    os.close(os.pidfd_open(os.getpid()))
                else:
                    os.close(one.getsockopt(socket.SOL_SOCKET, _SO_PEERPIDFD))
        except (AttributeError, OSError):
            self.need("pidfd", False)

    def note(self, job: str, kind: str) -> None:
        """Puts an act of the case in order with the adapters' lines."""
        os.write(self.pipe, f"{job} {kind}\n".encode())

    def audit(self) -> None:
        """Checks what holds in every case: one owner at a time, and each with a larger token."""
        running: dict[str, Line] = {}
        tokens: dict[str, int] = {}
        for line in self.lines.copy():
            if line.kind == "started":
                role = line.words[0]
                assert role not in running, f"{running[role].job} and {line.job} both work on {role}"
                assert line.token > tokens.get(role, 0), f"the token of {role} did not grow"
                running[role], tokens[role] = line, line.token
            elif line.kind == "stopped" and (begun := running.get(line.words[0])):
                if begun.token == line.token:
                    del running[line.words[0]]
            elif line.kind in ("killed", "frozen"):
                running = {role: it for role, it in running.items() if it.job != line.job}

    def story(self) -> str:
        """What happened last, for the report of a failure."""
        entries = [(it.at, " ".join([it.job, it.kind, *it.words])) for it in self.lines]
        for proxy in self._proxies:
            for it in proxy.log:
                result = f"{it.status}, gives {it.granted:g} s" if it.is_delivered else "no answer"
                entries.append((it.received, f"{proxy.at} {it.verb}: {result}"))
        story = [f"{at - self._began:7.3f} {text}" for at, text in sorted(entries)[-50:]]
        return "\n".join(story + [f"stderr: {line}" for it in self._adapters for line in it.warnings()[-20:]])

    def _read(self, reader: int) -> None:
        with open(reader, encoding="utf-8", errors="replace") as pipe:
            for text in pipe:
                words = text.split()
                # Only `ready` has no job.
                job, kind, *rest = ["-", *words] if words[:1] == ["ready"] else [*words, "", ""]
                with self.changed:
                    self.lines.append(Line(len(self.lines), now(), job, kind, [it for it in rest if it]))
                    self.changed.notify_all()


class Adapter(Group):
    """One process of a client."""

    def __init__(self, world: World, command: Sequence[str], **variables: str) -> None:
        self.world = world
        self.features: set[str] = set()
        self._jobs: list[Job] = []
        self._first_line = len(world.lines)
        self._stderr = world.folder / f"stderr{next(world.numbers)}"
        # Opened anew, because some runtimes make their stdout non-blocking, and copies would share that.
        with open(f"/proc/self/fd/{world.pipe}", "w") as stdout, self._stderr.open("w") as stderr:
            super().__init__(world, command, variables, stdout=stdout, stderr=stderr)

    def wait_until_ready(self) -> None:
        def ready() -> list[Line]:
            assert self.popen.poll() is None, "the adapter has exited"
            return [line for line in self.world.lines[self._first_line :] if line.kind == "ready"]

        self.features = set(eventually(ready)[0].words)

    def send(self, *words: str) -> None:
        print(*words, file=self.popen.stdin, flush=True)

    def start(self, verb: str, **options: object) -> Job:
        self._jobs.append(job := Job(self, f"{verb}{next(self.world.numbers)}"))
        self.send(verb, job.id, *(f"{key}={value}" for key, value in options.items()))
        return job

    def role(self, name: str = NAME, **options: object) -> Job:
        return self.start("role", name=name, **options)

    def lock(self, name: str = NAME, **options: object) -> Job:
        return self.start("lock", name=name, **options)

    def shards(self, count: int, **options: object) -> Job:
        return self.start("shards", name=NAME, count=count, **options)

    def ask(self, verb: str, **options: object) -> list[str]:
        return self.start(verb, **options).next(verb).words

    def warnings(self) -> list[str]:
        return self._stderr.read_text(errors="replace").splitlines()

    def kill(self) -> None:
        self._note("killed")
        super().kill()

    def freeze(self) -> None:
        super().freeze()
        # The client may be a child of the adapter.
        os.killpg(self.popen.pid, signal.SIGSTOP)
        self._note("frozen")

    def thaw(self) -> None:
        os.killpg(self.popen.pid, signal.SIGCONT)

    def _note(self, kind: str) -> None:
        for job in self._jobs:
            self.world.note(job.id, kind)


class Job:
    def __init__(self, adapter: Adapter, id: str) -> None:
        self.adapter, self.id = adapter, id
        self._world = adapter.world
        self._taken: Counter[str] = Counter()

    def all(self, kind: str) -> list[Line]:
        return [line for line in self._world.lines if line.job == self.id and line.kind == kind]

    def has(self, kind: str, within: float = 0) -> bool:
        """Waits for a line of this kind that `next` has not returned yet."""
        with self._world.changed:
            return self._world.changed.wait_for(lambda: len(self.all(kind)) > self._taken[kind], within)

    def next(self, kind: str, within: float = DEADLINE, why: str = "") -> Line:
        assert self.has(kind, within), f"{self.id} did not print `{kind}` within {within:g} s. {why}"
        self._taken[kind] += 1
        return self.all(kind)[self._taken[kind] - 1]

    def running(self) -> Job:
        """Waits for the work to start."""
        self.next("started")
        return self

    @property
    def token(self) -> int:
        return self.all("started")[-1].token

    def roles(self) -> set[str]:
        """The roles that the job works on now."""
        stopped = {tuple(line.words) for line in self.all("stopped")}
        return {line.words[0] for line in self.all("started") if tuple(line.words) not in stopped}

    def send(self, verb: str) -> None:
        self.adapter.send(verb, self.id)

    def is_active(self) -> bool:
        self.send("check")
        return self.next("active").words == ["true"]

    def outcome(self) -> str:
        return " ".join(self.next("ended").words)
