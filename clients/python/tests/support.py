"""Real members and client processes for the tests. GMS_TEST_PROGRAM names the `gms` to run."""

import atexit
import itertools
import json
import logging
import os
import queue
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import textwrap
import threading
import time
import unittest
from concurrent.futures import Future
from contextlib import suppress
from functools import cache
from pathlib import Path
from types import SimpleNamespace

from gms_client import Client

ROOT = Path(__file__).resolve().parents[3]
GMS = os.environ.get("GMS_TEST_PROGRAM", str(ROOT / "target/debug/gms"))
# How long anything may take on a loaded machine.
DEADLINE = 30
# The member timeout of tests that wait for time to run out.
T = 1.0
# The member timeout of the other tests. Nothing in them expires within SOON.
LONG = 8.0
SOON = 0.4 * LONG

for variable in [name for name in os.environ if name.startswith("GMS_") and not name.startswith("GMS_TEST_")]:
    del os.environ[variable]
logging.getLogger("gms_client").addHandler(logging.NullHandler())

_numbers = itertools.count(1)
# Below the ephemeral ports, so that nobody takes a port while its member restarts.
_ports = itertools.count(10_000 + os.getpid() % 20 * 100)


def free_address():
    while True:
        address = ("127.0.0.1", next(_ports))
        with suppress(OSError), socket.socket() as tcp, socket.socket(type=socket.SOCK_DGRAM) as udp:
            tcp.bind(address)
            udp.bind(address)
            return "{}:{}".format(*address)


def eventually(condition):
    deadline = time.monotonic() + DEADLINE
    while not (result := condition()):
        assert time.monotonic() < deadline, "the condition did not become true"
        time.sleep(0.01)
    return result


def background(function, *args):
    future = Future()

    def run():
        try:
            future.set_result(function(*args))
        except BaseException as error:
            future.set_exception(error)

    threading.Thread(target=run, daemon=True).start()
    return future


def gms(*args):
    done = subprocess.run([GMS, *map(str, args)], capture_output=True, text=True, timeout=DEADLINE)
    assert done.returncode == 0, done.stderr
    return done.stdout


class Process:
    """A process group that ends with its test."""

    def __init__(self, test, *command, **variables):
        self.popen = subprocess.Popen(
            list(map(str, command)),
            env=os.environ | variables,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
            start_new_session=True,
        )
        self._lines = queue.SimpleQueue()
        background(self._read)
        test.addCleanup(self._end_group)

    def line(self, timeout=DEADLINE):
        line = self._lines.get(timeout=timeout)
        assert line is not None, f"{self.popen.args} has ended"
        return line

    def kill(self):
        self.popen.kill()
        self.popen.wait()

    def freeze(self):
        self.popen.send_signal(signal.SIGSTOP)
        os.waitpid(self.popen.pid, os.WUNTRACED)

    def thaw(self):
        self.popen.send_signal(signal.SIGCONT)

    def _read(self):
        with self.popen.stdout as lines:
            for line in lines:
                self._lines.put(line.strip())
        self._lines.put(None)

    def _end_group(self):
        with suppress(ProcessLookupError):
            os.killpg(self.popen.pid, signal.SIGKILL)
        self.popen.wait()
        self.popen.stdin.close()


class Member:
    def __init__(self, test, name, *flags, timeout, bind="127.0.0.1:0", http="127.0.0.1:0", prefix=()):
        self.name = name
        self.socket = test.folder / f"{name}.sock"
        self.at = f"unix:{self.socket}"
        self._test = test
        self._command = [*prefix, GMS, "run", "--json", "--log", "error", "--name", name, "--bind", bind]
        self._command += [
            "--http",
            http,
            "--socket",
            self.socket,
            "--member-timeout",
            f"{timeout:g}s",
            *flags,
        ]
        self.start()

    def start(self):
        self.process = Process(self._test, *self._command)
        started = self.wait_for("started")
        self.addr, self.http = started["addr"], started["http"]

    def wait_for(self, kind):
        while (event := json.loads(self.process.line()))["event"] != kind:
            pass
        return event

    def command(self, *args):
        return gms(*args, "--at", self.at)


@cache
def _seed(timeout):
    """Starts a cluster of one. Tests share it, because a new cluster rests for 1.25 T."""
    run = SimpleNamespace(folder=Path(tempfile.mkdtemp()), addCleanup=atexit.register)
    run.addCleanup(shutil.rmtree, run.folder)
    seed = Member(run, "seed", timeout=timeout)
    seed.wait_for("lease_started")
    return seed


class Case(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = Path(folder.name)
        # A name that no earlier test has left blocked.
        self.job = f"job{next(_numbers)}"
        signal.signal(signal.SIGALRM, lambda *_: self.fail("the test hangs"))
        signal.alarm(2 * DEADLINE)
        self.addCleanup(signal.alarm, 0)

    def member(self, *flags, timeout=LONG):
        """Adds a member to a shared cluster."""
        join = ("--join", _seed(timeout).addr)
        member = Member(self, f"m{next(_numbers)}", *join, *flags, timeout=timeout)
        member.wait_for("lease_started")
        return member

    def pair(self, timeout=LONG):
        return self.member(timeout=timeout), self.member(timeout=timeout)

    def wait_for_candidate(self, member):
        def roles():
            return json.loads(member.command("roles", "--json"))["roles"]

        eventually(lambda: any(r["role"] == self.job and member.name in r["candidates"] for r in roles()))

    def is_free(self, client, name=None):
        with suppress(TimeoutError), client.lock(name or self.job, timeout=0):
            return True
        return False

    def client(self, *members, **options):
        client = Client([getattr(member, "at", member) for member in members], **options)
        self.addCleanup(client.close)
        return client

    def turn(self, client, role=None, **options):
        """Waits for a turn, and keeps it until it is released."""
        turns = client.role(role or self.job, **options)
        turn = next(turns)
        self.addCleanup(turns.close)
        return turn

    def python(self, member, code):
        code = (
            f"import os, signal, sys\nfrom gms_client import Client\nJOB = {self.job!r}\n"
            + textwrap.dedent(code)
        )
        # Python warns of every fork in a process that has threads.
        flags = ["-u", "-W", "ignore::DeprecationWarning"]
        return Process(self, sys.executable, *flags, "-c", code, GMS_AT=member.at)

    def secret_file(self):
        path = self.folder / "secret"
        path.touch(0o600)
        path.write_text("correct-horse-battery\n")
        return path

    def need(self, what, is_there):
        if not is_there:
            self.assertNotIn(what, os.environ.get("GMS_TEST_REQUIRE", "").split(","), "it is required")
            print(f"\nskipped {self.id()}: needs {what}", file=sys.stderr)
            self.skipTest(f"needs {what}")

    def need_pidfd(self):
        try:
            os.close(os.pidfd_open(os.getpid()))
        except (AttributeError, OSError):
            self.need("pidfd", False)
