"""The interface for asyncio."""

from __future__ import annotations

import asyncio
import threading
import weakref
from collections.abc import AsyncGenerator, Awaitable, Callable
from concurrent.futures import Future
from contextlib import asynccontextmanager, suppress
from typing import Any, TypeVar

from . import _view
from ._base import BaseClient, BaseTurn
from ._errors import TurnLost
from ._events import Event, Subscription
from ._failover import log
from ._grant import Grant
from ._members import MemberWatch, ServingList
from ._scopes import AsyncLock, AsyncTurns, awaiting_work
from ._system import Notifier, now
from ._view import Member, Role

R = TypeVar("R")


class AsyncClient(BaseClient):
    """`Client` for asyncio. Every call may be cancelled. Renewals go on while the event loop is busy."""

    def role(
        self,
        name: str,
        *,
        address: str | None = None,
        priority: int = 0,
        preempt_after: float | None = None,
        kill_if_late: bool = False,
    ) -> AsyncTurns[AsyncTurn]:
        """Yields each turn in a role. Put the loop in an `async with` block. See `Client.role`."""
        current: list[Grant] = []

        async def turns() -> AsyncGenerator[AsyncTurn, None]:
            while not self._is_closed:
                candidacy = self._ask_for_role(name, address, priority, preempt_after, kill_if_late)
                try:
                    candidacy.start()
                    await _wait(candidacy.changed, candidacy.poll)
                    if grant := candidacy.take():
                        current[:] = [grant]
                        yield self._turn(grant)
                finally:
                    await _clean_up(candidacy.finish)
                await asyncio.sleep(grant.pause() if grant else 0)

        return AsyncTurns(turns, current)

    def lock(
        self, name: str, timeout: float | None = None, *, kill_if_late: bool = False
    ) -> AsyncLock[AsyncTurn]:
        """Holds a lock during an `async with` block, or a decorated function's call. See `Client.lock`."""

        @asynccontextmanager
        async def hold() -> AsyncGenerator[AsyncTurn, None]:
            candidacy = self._ask_for("lock", name, kill_if_late, timeout)
            try:
                candidacy.start()
                await _wait(candidacy.changed, candidacy.poll)
                grant = candidacy.take_lock()
                yield self._turn(grant, is_lock=True)
            finally:
                await _clean_up(candidacy.finish)
            grant.raise_if_lost()

        return AsyncLock(hold, timeout, name, self._lock_blocks)

    def shards(
        self, group: str, count: int, *, address: str | None = None, kill_if_late: bool = False
    ) -> AsyncTurns[AsyncTurn]:
        """Yields a turn for each shard. Pass it to a task, which must release it. See `Client.shards`."""

        async def turns() -> AsyncGenerator[AsyncTurn, None]:
            candidacy = self._ask_for("shards", group, kill_if_late, count=count, address=address)
            try:
                candidacy.start()
                while not self._is_closed:
                    await _wait(candidacy.changed, candidacy.poll)
                    if grant := candidacy.take():
                        yield self._turn(grant)
            finally:
                await _clean_up(candidacy.close)

        return AsyncTurns(turns)

    async def members(self) -> list[Member]:
        """Returns the members. Like all lookups, raises `Unavailable` if no member is up to date."""
        return await asyncio.to_thread(_view.members, self._endpoints)

    async def watch_members(self) -> AsyncGenerator[list[Member], None]:
        """Yields the members now and after each change. See `Client.watch_members`."""
        lists = self._watch(None)
        try:
            async for found in lists:
                yield found.members
        finally:
            await lists.aclose()

    def watch_serving(self, *tags: str) -> AsyncGenerator[ServingList, None]:
        """Yields the members that should get requests. See `Client.watch_serving`."""
        return self._watch(tags)

    async def _watch(self, pool: tuple[str, ...] | None) -> AsyncGenerator[ServingList, None]:
        watch = self._adopt(MemberWatch(self._cluster(), pool))
        try:
            watch.start()
            while not self._is_closed:
                await _wait(watch.changed, watch.poll)
                if found := watch.take():
                    yield found
        finally:
            watch.close()

    async def roles(self) -> list[Role]:
        """Returns all roles and shards, with or without an owner."""
        return await asyncio.to_thread(_view.roles, self._endpoints)

    async def owner(self, role: str) -> Role | None:
        """Returns who has a role, or None if nobody does."""
        return await asyncio.to_thread(_view.owner, self._endpoints, role)

    async def owner_of(self, group: str, key: str | bytes, count: int | None = None) -> Role | None:
        """Returns who has the shard of `key`. Without the group's `count`, it needs a second request."""
        return await asyncio.to_thread(_view.owner_of, self._endpoints, group, key, count)

    def events(self) -> AsyncEvents:
        """Returns the events. Use `async with` to wait until the stream has begun."""
        return AsyncEvents(self._subscribe())

    async def close(self) -> None:
        """Ends all loops and waits, and makes all turns inactive. See `Client.close`."""
        await _clean_up(self._close)

    async def __aenter__(self) -> AsyncClient:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    def _turn(self, grant: Grant, *, is_lock: bool = False) -> AsyncTurn:
        turn = AsyncTurn(grant)
        turn._grace, turn._is_lock = self._grace, is_lock
        return turn


class AsyncTurn(BaseTurn):
    """The sole right to do a job for a time. As a context manager, it is released at the end."""

    _grace = 0.0
    _is_lock = False

    async def run(self, work: Callable[[AsyncTurn], Awaitable[object]]) -> None:
        """Runs `work(turn)` as a task, and returns when that has ended.

        The task is cancelled at once if the turn is lost or the caller is cancelled. After a handover or
        `close`, it first gets the client's `grace`. After a stop, the work's exception is only logged.

        Nobody continues the work of a lock. So there, every exception is raised, and `TurnLost` says that
        the turn has cancelled the work. In a turn that is already lost, no work starts.
        """
        if not self._grant.intact_for():
            if self._is_lock:
                raise TurnLost(f"lost {self.role!r} with token {self.token} before the work had begun")
            return
        with awaiting_work(self):
            task = asyncio.ensure_future(work(self))
            watcher = asyncio.create_task(self._outlast_grace())
            try:
                await asyncio.wait([task, watcher], return_when=asyncio.FIRST_COMPLETED)
            finally:
                watcher.cancel()
                was_cut_short = task.cancel()
                await _outlast(task)
        if was_cut_short and task.cancelled():
            if self._is_lock:
                raise TurnLost(f"the work under {self.role!r} with token {self.token} was cancelled")
        elif self._is_lock or self.active:
            task.result()
        elif not task.cancelled() and (error := task.exception()):
            log.warning("the work of %r stopped with an error", self.role, exc_info=error)

    async def _outlast_grace(self) -> None:
        await self.wait()
        until = now() + self._grace
        await _wait(self._grant.changed, lambda: min(self._grant.intact_for(), until - now()))

    async def wait(self, timeout: float | None = None) -> bool:
        """Sleeps while the turn is active, for at most `timeout` seconds. Returns whether to stop."""
        await _wait(self._grant.changed, self._time_left(timeout))
        return not self.active

    async def to_thread(self, function: Callable[..., R], /, *args: Any, **kwargs: Any) -> R:
        """Like `asyncio.to_thread`, but the turn is kept until the thread has finished.

        Cancelling a task does not stop its thread. So a release makes the turn inactive, and then waits
        for the function. Raises `TurnLost` if the turn has ended before the function could start, or
        if it is a shard whose loop or client is closed and whose grace period is over.
        """

        def work() -> R:
            with self._grant.delaying_release():
                return function(*args, **kwargs)

        return await asyncio.to_thread(work)

    async def release(self) -> None:
        """Lets the next owner start at once, so stop all work first. Further calls do nothing."""
        await _clean_up(self._grant.release)

    async def __aenter__(self) -> AsyncTurn:
        return self

    async def __aexit__(self, _kind: object = None, error: object = None, *_: object) -> None:
        self._grant.note_exit(error)
        await self.release()


class AsyncEvents:
    """`Events` for asyncio. A cancelled wait loses no event."""

    def __init__(self, subscription: Subscription) -> None:
        self._subscription = subscription
        weakref.finalize(self, subscription.close)
        subscription.start()

    def close(self) -> None:
        """Ends the iteration."""
        self._subscription.close()

    def __aiter__(self) -> AsyncEvents:
        return self

    async def __anext__(self) -> Event:
        await _wait(self._subscription.changed, self._subscription.poll)
        if event := self._subscription.take():
            return event
        raise StopAsyncIteration

    async def __aenter__(self) -> AsyncEvents:
        await _wait(self._subscription.changed, self._subscription.poll_start)
        return self

    async def __aexit__(self, *_: object) -> None:
        self.close()


async def _wait(notifier: Notifier, time_left: Callable[[], float]) -> None:
    """`Notifier.wait` for a task."""
    loop = asyncio.get_running_loop()
    woken = asyncio.Event()

    def wake() -> None:
        # The loop may have been closed with this task still pending.
        with suppress(RuntimeError):
            loop.call_soon_threadsafe(woken.set)

    with notifier.listening(wake):
        while (seconds := time_left()) > 0:
            timer = loop.call_later(min(seconds, notifier.wait_max()), woken.set)
            try:
                await woken.wait()
            finally:
                timer.cancel()
            woken.clear()


async def _outlast(task: asyncio.Future[Any]) -> None:
    """Waits for the task through any cancellation, which it raises afterwards."""
    cancellation = None
    while not task.done():
        try:
            await asyncio.wait([task])
        except asyncio.CancelledError as error:
            cancellation = error
    if cancellation:
        raise cancellation


async def _clean_up(action: Callable[[], None]) -> None:
    """Runs `action` on a new thread. In an executor's queue, a cancelled release would never run."""
    done: Future[None] = Future()
    done.set_running_or_notify_cancel()

    def run() -> None:
        try:
            action()
        finally:
            done.set_result(None)

    try:
        threading.Thread(target=run, name="gms release").start()
    except RuntimeError:
        # At the limit on threads, blocking the loop is better than holding a lock for ever.
        run()
    await asyncio.wrap_future(done)
