"""What the claims of one client share in one process: sessions, releases at any member, and warnings."""

from __future__ import annotations

import math
import threading
import time
from collections import deque
from collections.abc import Sequence
from contextlib import suppress
from typing import NamedTuple

from ._endpoint import Endpoint, Json, Pin
from ._errors import Refused, Unavailable
from ._failover import log
from ._session import Session
from ._system import now

# Failures that are closer together than this belong to one outage.
_OUTAGE_GAP = 5.0
_RELEASE_RETRY = 0.05
# Enough for a working member to take a release.
_RELEASE_WAIT = 0.5


class _Release(NamedTuple):
    turns: list[Json]
    expires: float
    tried: threading.Event


class Cluster:
    def __init__(self, endpoints: Sequence[Endpoint]) -> None:
        self.endpoints = endpoints
        self._sessions: dict[tuple[Endpoint, str], Session] = {}
        self._releases: deque[_Release] = deque()
        # Nobody waits for this lock, because a signal handler may close the client.
        self._sending = threading.Lock()
        self._is_failing = False
        self._warning = threading.Lock()
        self._quiet_until = -math.inf

    def session_at(self, endpoint: Endpoint, pin: Pin) -> Session:
        key = endpoint, pin.ip
        return self._sessions.get(key) or self._sessions.setdefault(key, Session(endpoint, pin))

    def warn_of_outage(self, outage: Unavailable, *, is_new_to_caller: bool) -> None:
        """Logs one line for an outage, however many claims meet it."""
        with self._warning:
            quiet_until, self._quiet_until = self._quiet_until, now() + _OUTAGE_GAP
        if is_new_to_caller and now() > quiet_until:
            log.warning("this client waits for a member: %s", outage)

    def release_anywhere(self, turns: list[Json], expires: float) -> None:
        """Tells any member that the turns' work has ended. Keeps trying until they expire."""
        self._releases.append(release := _Release(turns, expires, threading.Event()))
        if not self._sending.locked():
            # Without a thread, the turns expire.
            with suppress(RuntimeError):
                threading.Thread(target=self._send_releases, name="gms releases", daemon=True).start()
        # The program may exit next. But a closing client waits in vain once, not once for each claim.
        if not self._is_failing and not release.tried.wait(_RELEASE_WAIT):
            self._is_failing = True

    def _send_releases(self) -> None:
        while self._releases and self._sending.acquire(blocking=False):
            try:
                batch = [self._releases.popleft() for _ in range(len(self._releases))]
                is_settled = self._offer([turn for release in batch for turn in release.turns])
                self._is_failing = not is_settled
                for release in batch:
                    release.tried.set()
                if not is_settled:
                    self._releases.extend([release for release in batch if now() < release.expires])
                    self._is_failing = bool(self._releases)
                    time.sleep(_RELEASE_RETRY)
            finally:
                self._sending.release()

    def _offer(self, turns: list[Json]) -> bool:
        """Returns whether one member took the turns, or all refused them for good."""
        is_settled = True
        for endpoint in sorted(self.endpoints, key=lambda endpoint: endpoint.failed_at):
            try:
                endpoint.request("/v1/releases", {"turns": turns})
                return True
            except Unavailable:
                is_settled = False
            except Refused:
                continue
        return is_settled
