"""Writes the lines of `gms-bench write-lines` while it owns GMS_ROLE through GMS_AT.

Usage: worker.py blocking|asyncio|careless role|lock PLACE [SECONDS_PER_TURN]
"""

import asyncio
import math
import os
import signal
import sys
import time
from collections.abc import Callable, Iterator

import gms_client

STYLE, CLAIM, PLACE = sys.argv[1:4]
TURN_NS = float(sys.argv[4]) * 1e9 if sys.argv[4:] else math.inf
NAME = os.environ["GMS_ROLE"]
LINES = os.open("lines", os.O_WRONLY | os.O_APPEND)
WRITE_SECONDS = 0.01
RETRY_SECONDS = 0.1
# Faults explain these. Any other error ends the process, which is a finding.
EXPECTED = (gms_client.TurnLost, gms_client.Unavailable)


def now() -> int:
    return time.clock_gettime_ns(time.CLOCK_BOOTTIME)


def work(token: int, is_active: Callable[[], bool]) -> Iterator[float]:
    """Works for one turn, and yields how long the caller is to sleep."""
    end = now() + TURN_NS
    try:
        # The clock comes first, so a write dated after a thaw was also allowed after it.
        while (at := now()) < end and (is_active() or STYLE == "careless"):
            yield WRITE_SECONDS
            os.write(LINES, f"{at} {token} {PLACE} {os.getpid()}\n".encode())
    finally:
        os.write(LINES, f"end {token}\n".encode())


def run_blocking() -> None:
    def use(turn: gms_client.Turn) -> None:
        for pause in work(turn.token, lambda: turn.active):
            time.sleep(pause)

    with gms_client.Client() as gms:
        while CLAIM == "lock":
            try:
                with gms.lock(NAME, timeout=None) as turn:
                    use(turn)
            except EXPECTED as error:
                print(now() / 1e9, repr(error), file=sys.stderr)
                time.sleep(RETRY_SECONDS)
        for turn in gms.role(NAME):
            use(turn)


async def run_asyncio() -> None:
    async def use(turn: gms_client.AsyncTurn) -> None:
        for pause in work(turn.token, lambda: turn.active):
            await asyncio.sleep(pause)

    async with gms_client.AsyncClient() as gms:
        while CLAIM == "lock":
            try:
                async with gms.lock(NAME, timeout=None) as turn:
                    await use(turn)
            except EXPECTED as error:
                print(now() / 1e9, repr(error), file=sys.stderr)
                await asyncio.sleep(RETRY_SECONDS)
        async for turn in gms.role(NAME):
            await use(turn)


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    if STYLE == "asyncio":
        asyncio.run(run_asyncio())
    else:
        run_blocking()
