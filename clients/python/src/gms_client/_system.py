"""The clock, this process's identity and signals, and waiting for another thread."""

from __future__ import annotations

import os
import queue
import signal
import socket
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

# Deadlines must pass while the machine sleeps. On Linux, `time.monotonic` stands still then.
# On macOS, `CLOCK_MONOTONIC` can step back, and the raw clock counts sleep.
_CLOCK_NAME = "CLOCK_MONOTONIC_RAW" if sys.platform == "darwin" else "CLOCK_BOOTTIME"
_CLOCK = getattr(time, _CLOCK_NAME, time.CLOCK_MONOTONIC)
# Timers stand still too, so waiters read the clock at least this often.
WAIT_MAX = 1.0
_WATCHED_WAIT_MAX = 60.0
# Python ignores SIGPIPE, but many programs restore it. A flag for `send`, or 0 where there is none.
NO_SIGPIPE: int = getattr(socket, "MSG_NOSIGNAL", 0)

_forks = 0


def now() -> float:
    return time.clock_gettime(_CLOCK)


def process() -> tuple[int, int]:
    """Returns a value that differs in every descendant of this process."""
    # A pid can be reused, and servers that fork in C may skip Python's hooks.
    return os.getpid(), _forks


def _count_fork() -> None:
    global _forks
    _forks += 1


os.register_at_fork(after_in_child=_count_fork)


@contextmanager
def discarding_sigpipe() -> Iterator[None]:
    """For writes that can't pass `NO_SIGPIPE`. OpenSSL also writes while it connects and reads."""
    was_blocked = signal.SIGPIPE in signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGPIPE])
    try:
        yield
    finally:
        if not was_blocked:
            if signal.SIGPIPE in signal.sigpending() and sys.platform != "darwin":
                signal.sigtimedwait([signal.SIGPIPE], 0)
            signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGPIPE])


class Notifier:
    """Wakes threads and tasks. It takes no lock, so signal handlers and forked children may use it."""

    def __init__(self) -> None:
        self._listeners: set[Callable[[], None]] = set()
        self.is_watched = False

    def set_watched(self, is_watched: bool) -> None:
        """Says whether another thread reads the clock for the waiters, so that they may sleep on."""
        was_watched, self.is_watched = self.is_watched, is_watched
        if was_watched and not is_watched:
            self.notify()

    def wait_max(self) -> float:
        return _WATCHED_WAIT_MAX if self.is_watched else WAIT_MAX

    def notify(self) -> None:
        for wake in self._listeners.copy():
            wake()

    @contextmanager
    def listening(self, wake: Callable[[], None]) -> Iterator[None]:
        self._listeners.add(wake)
        try:
            yield
        finally:
            self._listeners.discard(wake)

    def wait(self, time_left: Callable[[], float]) -> None:
        """Blocks while `time_left` is positive. Calls it again after each notification."""
        wakeups: queue.SimpleQueue[None] = queue.SimpleQueue()
        # The main thread must wake to handle a signal that another thread has received.
        is_main = threading.get_ident() == threading.main_thread().ident
        with self.listening(lambda: wakeups.put(None)):
            while (seconds := time_left()) > 0:
                with suppress(queue.Empty):
                    wakeups.get(timeout=min(seconds, WAIT_MAX if is_main else self.wait_max()))

    def sleep(self, seconds: float, unless: Callable[[], bool]) -> None:
        until = now() + seconds
        self.wait(lambda: 0 if unless() else until - now())
