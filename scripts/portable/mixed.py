"""Tests a gms with the code for macOS, alone and in a cluster with a gms for Linux.

Usage: mixed.py LINUX_GMS PORTABLE_GMS
"""

import json
import socket
import subprocess
import sys
import tempfile
import unittest
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

LINUX, PORTABLE = sys.argv[1:3]
TRANSPORTS = ("udp", "quic")


def run(*command: str, code: int = 0) -> str:
    done = subprocess.run(command, capture_output=True, text=True, timeout=120)
    assert done.returncode == code, done
    return done.stdout + done.stderr


class Member:
    def __init__(self, process: "subprocess.Popen[str]") -> None:
        self.process = process
        self.started = self.wait_for("started")
        self.at = f"--at={self.started['http']}"
        self.wait_for("lease_started")

    def wait_for(self, kind: str) -> Any:
        assert self.process.stdout
        return next(event for event in map(json.loads, self.process.stdout) if event["event"] == kind)


@contextmanager
def member(gms: str, *flags: str) -> Iterator[Member]:
    command = [gms, "run", "--bind=127.0.0.1:0", "--http=127.0.0.1:0", "--json", "--exit-with-stdin", *flags]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        yield Member(process)


def is_kill_proved(watcher_gms: str, victim_gms: str, transport: str) -> bool:
    flags = [f"--transport={transport}"]
    with member(watcher_gms, "--name=watcher", *flags) as watcher:
        flags.append(f"--join={watcher.started['addr']}")
        with member(victim_gms, "--name=victim", *flags) as victim:
            # The doctor makes the same handshake as a watch, and says how it ended.
            said = run(victim_gms, "doctor", "--bind=127.0.0.1:0", "--http=127.0.0.1:0", *flags)
            is_mixed = PORTABLE in (watcher_gms, victim_gms)
            assert ("roles will wait" if is_mixed else "can prove a death") in " ".join(said.split()), said
            victim.process.kill()
        while not (removals := watcher.wait_for("view_installed").get("removals")):
            pass
        run(PORTABLE, "why", "victim", watcher.at)
        evidence = json.dumps(removals)
        # Even without proof, the watcher must not wait for silence.
        assert '"gone"' in evidence, evidence
        return '"disconnected"' in evidence


class Portable(unittest.TestCase):
    def test_the_demo_and_the_simulator_run(self) -> None:
        for transport in TRANSPORTS:
            self.assertIn("Every survivor dropped", run(PORTABLE, "demo", f"--transport={transport}"))
        run(PORTABLE, "simulate")

    def test_only_two_linux_members_prove_a_death(self) -> None:
        for transport in TRANSPORTS:
            # A removal can overtake its proof, so each pair gets three tries.
            for pair in [(LINUX, LINUX), (LINUX, PORTABLE), (PORTABLE, LINUX)]:
                with self.subTest(transport=transport, pair=pair):
                    is_proved = any(is_kill_proved(*pair, transport) for _ in range(3))
                    self.assertEqual(is_proved, PORTABLE not in pair)

    def test_a_client_gets_a_lock_but_no_proof(self) -> None:
        with tempfile.TemporaryDirectory() as folder, member(PORTABLE, f"--socket={folder}/s"):
            with socket.socket(socket.AF_UNIX) as client:
                client.connect(f"{folder}/s")
                head = "Host: localhost\r\nContent-Type: application/json\r\nConnection: close"
                client.sendall(f"POST /v1/proofs HTTP/1.1\r\n{head}\r\n\r\n".encode())
                with client.makefile() as response:
                    self.assertIn("a proof needs a member on Linux", response.read())
            at = f"--at=unix:{folder}/s"
            run(LINUX, "lock", "job", at, "--", "sh", "-c", "exit 42", code=42)
            run(PORTABLE, "members", at)

    def test_job_commands_need_linux(self) -> None:
        with tempfile.NamedTemporaryFile("w") as crontab:
            print("@daily true", file=crontab, flush=True)
            at = f"--at=unix:{crontab.name}.sock"
            jobs = [f"lead job {at} -- true", f"lock job {at} -- true", f"cron {crontab.name} {at}"]
            for command in [*jobs, "demo --fault=hang"]:
                self.assertIn("needs Linux", run(PORTABLE, *command.split(), code=2))
            run(PORTABLE, "cron", "--check", crontab.name)


if __name__ == "__main__":
    unittest.main(argv=[sys.argv[0], *sys.argv[3:]])
