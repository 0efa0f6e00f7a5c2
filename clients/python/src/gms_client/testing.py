"""Turns for unit tests, which need no member."""

from __future__ import annotations

import math
import re

from ._asyncio import AsyncTurn
from ._base import BaseTurn
from ._blocking import Turn
from ._grant import Grant
from ._system import now

__all__ = ["AsyncFakeTurn", "FakeTurn"]

_YEAR_MS = 365 * 24 * 3_600_000


class _Fake(BaseTurn):
    def __init__(self, role: str, token: int = 1) -> None:
        """Makes an active turn. A name such as `mail/3` makes it a shard's."""
        shard = re.fullmatch(r".+/([0-9]+)", role)
        turn = {"role": role, "token": token, "shard": shard and int(shard[1]), "valid_for_ms": _YEAR_MS}
        super().__init__(Grant(turn, now(), 0, lambda _: None))

    def hand_over(self) -> None:
        """Asks the work to stop, as a move does. The grace period lasts until `end`."""
        self._grant.handover_asked = True
        self._grant.ask_to_stop()

    def end(self) -> None:
        """Ends the turn, as a loss does."""
        self._grant.end()

    def __del__(self) -> None:
        """Unlike a real shard, it holds nobody up."""


class FakeTurn(_Fake, Turn):
    """A `Turn` that lasts until the test ends it."""


class AsyncFakeTurn(_Fake, AsyncTurn):
    """An `AsyncTurn` that lasts until the test ends it."""

    _grace = math.inf
