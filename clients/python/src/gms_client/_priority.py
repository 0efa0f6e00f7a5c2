"""Gives the thread that renews a claim priority for the GIL.

That thread needs the GIL again after each system call, and Python hands it to any thread that waits.
Behind a hundred busy threads, a renewal would take longer than the turn lasts. So the renewing thread
says when it rests. At all other times, workers that find a queue for the GIL sleep in `Turn.active`.
"""

from __future__ import annotations

import math
import time

from ._system import Notifier, now

# A thread that waits longer for the GIL has more than one busy rival.
_GIL_WAIT_MAX = 0.01


class Priority:
    def __init__(self) -> None:
        self.rest_began = Notifier()
        self._rests_until = -math.inf

    def rest(self, seconds: float) -> None:
        """Lets the workers run for this long. Call it after sending a long poll, or they would delay that."""
        self._rests_until = now() + seconds
        if seconds > 0:
            self.rest_began.notify()

    def end_rest(self) -> None:
        self._rests_until = -math.inf

    def is_resting(self) -> bool:
        return now() < self._rests_until

    def is_at_risk(self) -> bool:
        """Whether the renewing thread has work while threads queue for the GIL. Yields once to find out."""
        if self.is_resting():
            return False
        before = now()
        time.sleep(0)
        return now() - before >= _GIL_WAIT_MAX
