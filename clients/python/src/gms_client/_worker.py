"""The background thread behind each claim and stream."""

from __future__ import annotations

import math
import random
import sys
import threading
from abc import ABC, abstractmethod

from ._cluster import Cluster
from ._endpoint import Endpoint
from ._errors import GmsError, Unavailable
from ._failover import PAUSE_MIN, ask_any, log
from ._system import Notifier, now, process

_PAUSE_MAX = 0.5
# Drawing from the global generator would disturb an application that seeds it.
_jitter = random.SystemRandom()


def _is_trouble(outage: Unavailable | None) -> bool:
    """Every member is starting at first, and every free lock is undecided for a moment."""
    return outage is not None and outage.code not in ("starting", "undecided")


class Worker(ABC):
    """A thread that works with one member after another, until it is closed or refused."""

    def __init__(self, cluster: Cluster, name: str) -> None:
        self.changed = Notifier()
        self._cluster = cluster
        self._endpoints = cluster.endpoints
        # Where the work goes on without this thread, and where the next thread takes it up.
        self._parked_at: Endpoint | None = None
        self._name = name
        self._process = process()
        self._is_closed = False
        self._error: Exception | None = None
        # Why no member serves this worker at present.
        self._outage: Unavailable | None = None

    def start(self) -> None:
        threading.Thread(target=self._run, name=f"gms {self._name}", daemon=True).start()

    def stop(self) -> None:
        """The part of `close` that never waits."""
        self._is_closed = True

    def close(self) -> None:
        self.stop()
        if self._has_thread():
            self.changed.notify()
            self._leave_member()

    def _has_thread(self) -> bool:
        # After a fork or at exit, the thread is gone and may have left its locks held.
        return self._process == process() and not sys.is_finalizing()

    @abstractmethod
    def _use_member(self, endpoint: Endpoint) -> None:
        """Runs on the thread. Returns to start afresh, or raises `Unavailable` to try the next member."""

    @abstractmethod
    def _leave_member(self) -> None:
        """Makes `_use_member` return. Runs on the thread that closes the worker."""

    @abstractmethod
    def _outlasts_outages(self) -> bool:
        """Whether to keep trying after all members have failed."""

    def _first_choice(self) -> Endpoint | None:
        return self._parked_at

    def _time_left(self, is_ready: bool, deadline: float = math.inf) -> float:
        """How long the application should still wait for a result. Raises what stopped the thread."""
        if self._process != process():
            raise GmsError(f"{self._name} belongs to the parent process: ask the client again after a fork")
        if is_ready or self._is_closed:
            return 0
        if self._error:
            raise self._error
        return deadline - now()

    def _report(self, outage: Unavailable | None) -> None:
        if outage and _is_trouble(outage) and not self._is_closed:
            if outage.code != "schedule_conflict":
                self._cluster.warn_of_outage(outage, is_new_to_caller=not _is_trouble(self._outage))
            elif not _is_trouble(self._outage):
                log.warning("%s waits for a member: %s", self._name, outage)
        self._outage = outage

    def _run(self) -> None:
        pause = PAUSE_MIN
        try:
            while self._parked_at or not self._is_closed:
                self._try_each_member()
                if self._parked_at:
                    return
                pause = min(pause * 2, _PAUSE_MAX) if self._outage else PAUSE_MIN
                # Jitter spreads out the clients of a restarted member.
                self.changed.sleep(_jitter.uniform(pause / 2, pause), unless=lambda: self._is_closed)
        except Exception as error:
            self._error = error
            self.changed.notify()

    def _try_each_member(self) -> None:
        def use(endpoint: Endpoint) -> None:
            if self._parked_at or not self._is_closed:
                self._use_member(endpoint)

        try:
            ask_any(self._endpoints, use, first=self._first_choice())
        except Unavailable as outage:
            if not self._outlasts_outages():
                raise
            self._report(outage)
