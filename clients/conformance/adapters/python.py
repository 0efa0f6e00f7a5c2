"""Runs the package `gms_client` for the conformance suite. ../README.md has the commands."""

from __future__ import annotations

import asyncio
import os
import signal
import sys
import threading
import time
from contextlib import nullcontext
from importlib.util import find_spec
from pathlib import Path

# An installed package comes first, so that the suite can test the wheel.
if not find_spec("gms_client"):
    sys.path.append(str(Path(__file__).resolve().parents[2] / "python/src"))

from gms_client import (
    AsyncClient,
    AsyncTurn,
    Client,
    GmsError,
    LockTimeout,
    Refused,
    Turn,
    TurnLost,
    Unavailable,
)


class WorkFailed(Exception):
    def __str__(self) -> str:
        return "the work failed"


def say(*words: object) -> None:
    os.write(1, " ".join("-" if word is None else str(word) for word in words).encode() + b"\n")


class Job:
    def __init__(self, name: str, options: dict[str, str], shared: Client) -> None:
        self.name = name
        self.options = options
        # Closing the client is how Python cancels a job, so each has its own.
        self.client = shared if "shared" in options else Client(proof="--no-proof" not in sys.argv)
        self.close = self.client.close
        self.kills = "kill" in options
        self.turn: Turn | AsyncTurn | None = None
        self.orders: list[str] = []
        self.is_cancelled = False
        # Starting a thread takes a round of the GIL, so busy shards wait until all have one.
        self.may_compute = threading.Barrier(int(options.get("count", 1)) if "busy" in options else 1)

    def run(self, verb: str) -> None:
        outcome: tuple[str | None, ...] = ("ok",)
        try:
            with nullcontext() if "shared" in self.options else self.client:
                # Only a task can be cancelled.
                asyncio.run(self.run_task(verb)) if "grace_ms" in self.options else getattr(self, verb)()
        except RuntimeError as error:
            print(error, file=sys.stderr)
            outcome = ("refused", None)
        except WorkFailed:
            outcome = ("failed",)
        except Refused as refusal:
            outcome = ("refused", refusal.code)
        except GmsError as error:
            names = {LockTimeout: "timeout", TurnLost: "lost", Unavailable: "unavailable"}
            outcome = (names.get(type(error), "ok" if self.is_cancelled else "error"),)
        say(self.name, "ended", *outcome)

    def seconds(self, key: str) -> float | None:
        return int(self.options[key]) / 1000 if key in self.options else None

    def role(self) -> None:
        with self.client.role(
            self.options["name"],
            address=self.options.get("address"),
            priority=int(self.options.get("priority", 0)),
            preempt_after=self.seconds("preempt_ms"),
            kill_if_late=self.kills,
        ) as turns:
            for turn in turns:
                self.work(turn)

    def lock(self) -> None:
        with self.client.lock(
            self.options["name"], self.seconds("timeout_ms"), kill_if_late=self.kills
        ) as turn:
            if "nested" in self.options:
                with self.client.lock(self.options["name"]):
                    pass
            self.work(turn)

    def shards(self) -> None:
        failures = []

        def serve(turn: Turn) -> None:
            try:
                with turn:
                    self.work(turn)
            except WorkFailed as failure:
                failures.append(failure)
                self.client.close()

        threads = []
        group, count = self.options["name"], int(self.options["count"])
        with self.client.shards(
            group, count, address=self.options.get("address"), kill_if_late=self.kills
        ) as turns:
            for turn in turns:
                threads.append(threading.Thread(target=serve, args=(turn,), daemon=True))
                threads[-1].start()
        for thread in threads:
            thread.join()
        if failures:
            raise failures[0]

    def members(self) -> None:
        say(self.name, "members", *(member.name for member in self.client.members()))

    def watch(self) -> None:
        for members in self.client.watch_members():
            say(self.name, "members", *(member.name for member in members))

    def serving(self) -> None:
        for found in self.client.watch_serving(f"service={self.options['name']}"):
            if found.warning:
                say(self.name, "warning", found.warning)
            for member in found.members:
                if member.quiet:
                    say(self.name, "quiet", member.name)
                say(self.name, "address", member.name, member.service_addr or "-")
            say(self.name, "members", *(member.name for member in found.members))

    def owner(self) -> None:
        owner = self.client.owner(self.options["name"])
        say(self.name, "owner", *((owner.member, owner.token, owner.address) if owner else "---"))

    def events(self) -> None:
        with self.client.events() as events:
            for event in events:
                say(self.name, "event", event.kind, event.fields.get("role"))

    def work(self, turn: Turn) -> None:
        self.turn, earlier = turn, len(self.orders)
        say(self.name, "started", turn.role, turn.token)
        if "quick" in self.options:
            self.orders.append("finish")
        self.may_compute.wait()
        while turn.active and not self.orders[earlier:]:
            if "busy" in self.options:
                until = time.monotonic() + 0.001
                while time.monotonic() < until:
                    pass
            else:
                turn.wait(0.02)
        if not self.orders[earlier:]:
            say(self.name, "told", turn.role, turn.token)
        while "slow" in self.options and not self.orders[earlier:]:
            time.sleep(0.02)
        say(self.name, "stopped", turn.role, turn.token)
        if "fail" in self.orders[earlier:]:
            raise WorkFailed

    async def run_task(self, verb: str) -> None:
        async def serve(turn: AsyncTurn) -> None:
            async with turn:
                await turn.run(self.work_as_task)

        name, loop = self.options["name"], asyncio.get_running_loop()
        async with AsyncClient(
            proof="--no-proof" not in sys.argv, grace=self.seconds("grace_ms") or 0
        ) as client:
            self.close = lambda: asyncio.run_coroutine_threadsafe(client.close(), loop).result()
            if verb == "lock":
                async with client.lock(name) as turn:
                    await turn.run(self.work_as_task)
            elif verb == "role":
                async with client.role(name) as turns:
                    async for turn in turns:
                        await turn.run(self.work_as_task)
            else:
                async with client.shards(name, int(self.options["count"])) as turns:
                    await asyncio.gather(*[asyncio.create_task(serve(turn)) async for turn in turns])

    async def work_as_task(self, turn: AsyncTurn) -> None:
        self.turn, earlier, is_told = turn, len(self.orders), False
        say(self.name, "started", turn.role, turn.token)
        while not self.orders[earlier:] and (not is_told or "slow" in self.options):
            try:
                await asyncio.sleep(0.02)
            except asyncio.CancelledError:
                say(self.name, "cancelled", turn.role, turn.token)
            if not turn.active and not is_told:
                is_told = True
                say(self.name, "told", turn.role, turn.token)
        say(self.name, "stopped", turn.role, turn.token)
        if "fail" in self.orders[earlier:]:
            raise WorkFailed


def main() -> None:
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    say("ready locks shards events members watch serving options proof pidfd grace kill sessions secrets")
    shared = Client(proof="--no-proof" not in sys.argv)
    jobs: dict[str, Job] = {}
    for line in sys.stdin:
        verb, name, *words = line.split()
        if verb in ("finish", "fail"):
            jobs[name].orders.append(verb)
        elif verb == "cancel":
            jobs[name].is_cancelled = True
            threading.Thread(target=jobs[name].close, daemon=True).start()
        elif verb == "check":
            turn = jobs[name].turn
            say(name, "active", "true" if turn and turn.active else "false")
        else:
            jobs[name] = Job(name, dict(word.split("=", 1) for word in words), shared)
            threading.Thread(target=jobs[name].run, args=(verb,), daemon=True).start()


if __name__ == "__main__":
    main()
