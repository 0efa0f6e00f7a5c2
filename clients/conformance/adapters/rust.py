"""Runs `gms lead --at` and `gms lock` for the conformance suite. ../README.md has the commands.

Usage: rust.py GMS

Each job is one process of gms, so the suite tests the Rust client as it ships.
"""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import tempfile
import threading
from contextlib import suppress
from pathlib import Path

WORK = Path(__file__).resolve().with_name("work.sh")
FLAGS = {
    "address": "--publish={}",
    "priority": "--priority={}",
    "preempt_ms": "--preempt-after={}ms",
    "timeout_ms": "--wait={}ms",
}
HELD = 43
OUTCOMES = {0: "ok", 42: "failed", HELD: "timeout", 69: "unavailable", 75: "lost", -signal.SIGTERM: "ok"}


def say(*words: str) -> None:
    os.write(1, " ".join(words).encode() + b"\n")


class Job:
    def __init__(self, verb: str, name: str, options: dict[str, str]) -> None:
        # A file without a name leaves nothing behind when the suite kills the adapter.
        descriptor, path = tempfile.mkstemp()
        os.unlink(path)
        self._state = Path(f"/proc/{os.getpid()}/fd/{descriptor}")
        self._name = name
        command = ["lead", "--log=warn"] if verb == "role" else ["lock", f"--conflict-exit-code={HELD}"]
        command += [options["name"], "--stop-timeout=20s"]
        if at := os.environ["GMS_AT"]:
            command.append(f"--at={at}")
        command += [flag.format(options[key]) for key, flag in FLAGS.items() if key in options]
        command += ["--", "bash", str(WORK), name, str(self._state), *options]
        # A case that kills the adapter means to kill the client.
        tether = ["setpriv", "--pdeathsig=KILL"]
        self.gms = subprocess.Popen([*tether, sys.argv[1], *command], stdin=subprocess.DEVNULL)
        threading.Thread(target=self._report_end, daemon=True).start()

    def _report_end(self) -> None:
        say(self._name, "ended", OUTCOMES.get(self.gms.wait(), "refused -"))

    def signal_work(self, number: int) -> bool:
        """Returns whether the latest work runs, and has not been told to stop."""
        if words := self._state.read_text().split():
            with suppress(ProcessLookupError):
                os.kill(int(words[-2]), number)
                return words[-1] == "active"
        return False


def main() -> None:
    say("ready locks options proof pidfd secrets guard")
    jobs: dict[str, Job] = {}
    for line in sys.stdin:
        verb, name, *words = line.split()
        if verb in ("finish", "fail"):
            jobs[name].signal_work(signal.SIGUSR1 if verb == "finish" else signal.SIGUSR2)
        elif verb == "cancel":
            jobs[name].gms.terminate()
        elif verb == "check":
            say(name, "active", "true" if jobs[name].signal_work(0) else "false")
        else:
            jobs[name] = Job(verb, name, dict(word.split("=", 1) for word in words))


if __name__ == "__main__":
    main()
