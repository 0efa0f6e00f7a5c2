"""Waiting for turns at whichever member can give them."""

from __future__ import annotations

import math
from typing import NamedTuple

from ._claim import Claim
from ._cluster import Cluster
from ._endpoint import Endpoint, Json
from ._errors import GmsError, LockTimeout, Refused, Unavailable
from ._grant import PACE, Grant
from ._system import now
from ._worker import Worker

# Enough for a working member, and all that a frozen one adds to a timeout.
_OPENING_WAIT_MAX = 0.5


class Options(NamedTuple):
    proof: bool
    kill_if_late: bool
    grace: float


class Candidacy(Worker):
    """Asks for one turn in a role or lock, or for any number in a group of shards.

    The application waits on `changed` while `poll` is positive, and then calls `take`.
    """

    def __init__(
        self, cluster: Cluster, name: str, request: Json, timeout: float | None, options: Options
    ) -> None:
        super().__init__(cluster, name)
        self._request = {**request, "try": True} if timeout == 0 else request
        self._timeout = timeout
        # The member limits how long a try takes.
        self._deadline = now() + (timeout or math.inf)
        self._options = options
        self._claim: Claim | None = None
        self._is_opening = False
        self._answer_due = math.inf
        self._next: Grant | None = None
        self._moves_at_start = 0
        # Why the session has given the claim back.
        self._dismissal: Exception | None = None

    def poll(self) -> float:
        """Looks for a turn, and returns how much longer to wait for one."""
        time_left = self._time_left(is_ready=False, deadline=self._deadline)
        self._next = claim.take() if (claim := self._claim) else None
        if self._next and "shards" not in self._request:
            # The present claim goes on. If it fails, the busy application must not win another turn.
            self._is_closed = True
        if self._next:
            return 0
        return min(time_left, PACE / 4) if claim and claim.has_untaken() else time_left

    def take(self) -> Grant | None:
        """Returns the turn that `poll` found, or None if the client is closed."""
        if self._next and self._options.kill_if_late:
            self._next.kill_if_late()
        if self._next or self._is_closed:
            return self._next
        if self._is_opening and now() > self._answer_due:
            raise self._outage or Unavailable(f"no member answered the request for {self._name}")
        raise self._outage or LockTimeout(f"did not get {self._name} within {self._timeout:g} s")

    def take_lock(self) -> Grant:
        if grant := self.take():
            return grant
        raise GmsError(f"the client is closed, so it can't take {self._name}")

    def stop(self) -> None:
        super().stop()
        if self._has_thread() and (claim := self._claim):
            claim.ask_to_stop()

    def finish(self) -> None:
        """Releases the turn of a role or lock, or stops waiting for it."""
        if self._next:
            self._next.release()
        self.close()

    def resume(self, error: Exception | None) -> None:
        """Takes the claim back from the session, on a new thread."""
        assert self._claim
        self._dismissal = error
        self._claim.set_shared(False)
        self.changed.set_watched(False)
        try:
            self.start()
        except RuntimeError as no_thread:
            # Nobody renews the claim any more, so it expires.
            self._claim.session.open_claims.discard(self._claim)
            self._error = no_thread
            self.changed.notify()

    def _run(self) -> None:
        super()._run()
        if self._parked_at and self._claim:
            self._claim.set_shared(True)
            self.changed.set_watched(self._timeout is None)
            self._claim.session.join(self._claim, self)

    def _open(self, endpoint: Endpoint) -> bool:
        """Returns whether there is a claim to keep."""
        self._answer_due = now() + _OPENING_WAIT_MAX
        self._claim, self._is_opening = None, True
        if not self._is_closed:
            grace, proof = self._options.grace, self._options.proof
            self._claim = Claim(self._cluster, endpoint, self._request, grace, proof=proof)
        return not self._is_closed

    def _use_member(self, endpoint: Endpoint) -> None:
        was_parked, self._parked_at = self._parked_at, None
        try:
            if was_parked and self._dismissal:
                raise self._dismissal
            if (was_parked or self._open(endpoint)) and self._claim:
                self._is_opening = False
                if self._claim.keep(self.handle_renewal):
                    self._parked_at = endpoint
        except Refused as refusal:
            if refusal.code == "held":
                raise LockTimeout(f"did not get {self._name} at {refusal}") from None
            raise
        finally:
            if self._claim and not self._parked_at:
                self._claim.session.open_claims.discard(self._claim)
                self._claim.withdraw()
            self._is_opening = False
            self.changed.notify()

    def handle_renewal(self, obstacle: Unavailable | None) -> None:
        # Another member would say the same about these two, and moving costs the place in the queue.
        stays = ["undecided", "schedule_conflict"]
        if self._moves_at_start >= len(self._endpoints):
            # The whole cluster starts, and each move would cost it two views.
            stays.append("starting")
        if not obstacle:
            self._moves_at_start = 0
        elif len(self._endpoints) > 1 and obstacle.code not in stays:
            self._moves_at_start += obstacle.code == "starting"
            raise obstacle
        self._report(obstacle)
        self.changed.notify()

    def _leave_member(self) -> None:
        if self._is_opening:
            # If the process exited now, it would leave a claim behind that holds others up.
            self.changed.sleep(self._answer_due - now(), unless=lambda: not self._is_opening)
        if claim := self._claim:
            claim.withdraw()

    def _outlasts_outages(self) -> bool:
        return self._timeout != 0
