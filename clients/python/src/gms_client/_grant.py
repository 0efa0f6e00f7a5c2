"""One turn's deadline, on the client's own clock (cl-1, cl-2)."""

from __future__ import annotations

from collections.abc import Callable

from ._endpoint import Json
from ._errors import TurnLost
from ._system import Notifier, now, process


class Grant:
    """The time given for one turn. Readers check the clock, so it ends on time even if renewals hang.

    It needs no lock: one thread extends it, and each flag changes only from false to true.
    """

    def __init__(self, turn: Json, sent: float, margin: float, release: Callable[[Grant], None]) -> None:
        self.role: str = turn["role"]
        self.token: int = turn["token"]
        self.shard: int | None = turn.get("shard")
        self.handover_asked = False
        self.changed = Notifier()
        self._deadline: float = sent + turn["valid_for_ms"] / 1000
        self._margin = margin
        self._release = release
        self._process = process()
        self._should_stop = False
        self._ran_short = False
        self._has_ended = False
        self._was_released_in_time = False

    def remaining(self) -> float:
        """Seconds until work must have stopped. Once zero, it stays zero."""
        left = self._deadline - now()
        if left <= 0 or self._process != process():
            self._has_ended = True
        return 0.0 if self._has_ended else left

    def active_for(self) -> float:
        """Seconds until work should begin to stop. Once zero, it stays zero."""
        left = self.remaining() - self._margin
        if left <= 0:
            self._should_stop = self._ran_short = True
        return 0.0 if self._should_stop else left

    def update(self, turn: Json, sent: float) -> None:
        """Applies the answer to a request. The caller read `sent` from the clock before sending it."""
        if turn.get("valid_for_ms") and self.remaining():
            self._deadline = max(self._deadline, sent + turn["valid_for_ms"] / 1000)
        self.handover_asked |= turn["handover_asked"]

    def ask_to_stop(self) -> None:
        self._should_stop = True
        self.changed.notify()

    def end(self) -> None:
        self._has_ended = True
        self.changed.notify()

    def release(self) -> None:
        # A forked child can't know whether its parent has stopped.
        if self._process == process():
            self._was_released_in_time |= self._is_intact()
            self.end()
            self._release(self)

    def raise_if_lost(self) -> None:
        if not self._was_released_in_time and not self._is_intact():
            raise TurnLost(f"lost {self.role!r} with token {self.token} before the work had ended")

    def _is_intact(self) -> bool:
        # Work that was told to stop for lack of time may be half done, even if it stopped in time.
        return self.remaining() > 0 and not self._ran_short
