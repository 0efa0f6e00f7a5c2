"""Real members and client processes for the tests. GMS_TEST_PROGRAM names the `gms` to run."""

import asyncio
import atexit
import itertools
import json
import logging
import os
import shutil
import signal
import sys
import tempfile
import textwrap
import unittest
from contextlib import contextmanager, suppress
from functools import cache
from pathlib import Path
from types import SimpleNamespace

from gms_client import Client
from gms_client._failover import log, warn_once

# The conformance suite starts members in the same way.
sys.path.append(str(Path(__file__).resolve().parents[2] / "conformance"))
from members import DEADLINE, GMS, REQUIRED, ROOT, Member, Process, background, eventually, free_address, gms

__all__ = ["DEADLINE", "GMS", "ROOT", "Member", "Process", "background", "eventually", "free_address", "gms"]

# The member timeout of tests that wait for time to run out.
T = 1.0
# The member timeout of the other tests. Nothing in them expires within SOON.
LONG = 8.0
SOON = 0.4 * LONG

logging.getLogger("gms_client").addHandler(logging.NullHandler())

_numbers = itertools.count(1)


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
            self.assertNotIn(what, REQUIRED, "it is required")
            print(f"\nskipped {self.id()}: needs {what}", file=sys.stderr)
            self.skipTest(f"needs {what}")

    def need_pidfd(self):
        try:
            os.close(os.pidfd_open(os.getpid()))
        except (AttributeError, OSError):
            self.need("pidfd", False)


@contextmanager
def at_nesting_warning(action):
    """Expects one warning of a nested lock, and calls `action` when it comes."""

    def hear(record):
        if "not reentrant" in record.getMessage():
            heard.append(action())

    heard = []
    warn_once.cache_clear()
    log.addFilter(hear)
    try:
        yield
    finally:
        log.removeFilter(hear)
    assert len(heard) == 1, f"{len(heard)} warnings"


async def expect_nested_wait(work):
    """Awaits `work` until it warns of a nested lock, and then cancels the task that waits."""
    with at_nesting_warning(lambda: asyncio.current_task().cancel()), suppress(asyncio.CancelledError):
        await work
        raise AssertionError("the nested lock did not wait")
