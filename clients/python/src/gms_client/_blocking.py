"""The interface for threads."""

from __future__ import annotations

import time
import weakref
from collections.abc import Generator
from contextlib import closing, contextmanager

from . import _view
from ._base import BaseClient, BaseTurn
from ._events import Event, Subscription
from ._grant import Grant
from ._members import MemberWatch, ServingList
from ._scopes import Lock, Turns
from ._view import Member, Role


class Client(BaseClient):
    """A client of a GMS cluster. Threads may share it, and it keeps working in a forked child."""

    def role(
        self,
        name: str,
        *,
        address: str | None = None,
        priority: int = 0,
        preempt_after: float | None = None,
        kill_if_late: bool = False,
    ) -> Turns[Turn]:
        """Yields each turn in a role, and releases it when the loop's body ends.

        Put the loop in a `with` block, which releases the turn after a `break` or an exception too.
        Only the block can tell `gms status` that the work has failed, and not finished.

        The loop waits out any outage, and ends when the client is closed. `address` is published with
        each turn. A free role goes to the highest `priority`. After waiting for `preempt_after` seconds,
        this client has an owner with a lower priority asked to hand over. With `kill_if_late`, the kernel
        kills this process if a turn runs out before it is released. At most ten turns begin in a second.

        Raises `Refused` if the request is wrong or exceeds a limit, or `kill_if_late` can't work here.
        """
        current: list[Grant] = []

        def turns() -> Generator[Turn, None, None]:
            while not self._is_closed:
                candidacy = self._ask_for_role(name, address, priority, preempt_after, kill_if_late)
                try:
                    candidacy.start()
                    candidacy.changed.wait(candidacy.poll)
                    if grant := candidacy.take():
                        current[:] = [grant]
                        yield Turn(grant)
                finally:
                    candidacy.finish()
                time.sleep(grant.pause() if grant else 0)

        return Turns(turns, current)

    def lock(self, name: str, timeout: float | None = None, *, kill_if_late: bool = False) -> Lock[Turn]:
        """Holds a lock during a `with` block, or a decorated function's call. The lock is not reentrant.

        Waits for `timeout` seconds, without limit if it is None, and not at all if it is 0. With
        `kill_if_late`, the kernel kills this process if the lock runs out before the block ends.

        Raises:
            LockTimeout: The lock did not become free in time.
            Unavailable: No member could give locks when the time was up.
            Refused: The request is wrong or exceeds a limit, or `kill_if_late` can't work here.
            TurnLost: The lock ended before the block did.
        """

        @contextmanager
        def hold() -> Generator[Turn, None, None]:
            candidacy = self._ask_for("lock", name, kill_if_late, timeout)
            try:
                candidacy.start()
                candidacy.changed.wait(candidacy.poll)
                grant = candidacy.take_lock()
                yield Turn(grant)
            finally:
                candidacy.finish()
            grant.raise_if_lost()

        return Lock(hold, timeout, name, self._lock_blocks)

    def shards(
        self, group: str, count: int, *, address: str | None = None, kill_if_late: bool = False
    ) -> Turns[Turn]:
        """Yields a turn for each shard that this client gets. Otherwise it works like `role`.

        The turns run side by side, so pass each to a thread, which must release it. Leaving the block
        makes them all inactive and ends their renewals after the client's `grace`.
        """

        def turns() -> Generator[Turn, None, None]:
            candidacy = self._ask_for("shards", group, kill_if_late, count=count, address=address)
            with closing(candidacy):
                candidacy.start()
                while not self._is_closed:
                    candidacy.changed.wait(candidacy.poll)
                    if grant := candidacy.take():
                        yield Turn(grant)

        return Turns(turns)

    def members(self) -> list[Member]:
        """Returns the members. Like all lookups, raises `Unavailable` if no member is up to date."""
        return _view.members(self._endpoints)

    def watch_members(self) -> Generator[list[Member], None, None]:
        """Yields the members now and after each change, until the client is closed.

        It waits while no member has a current list, so keep using the last one. A slow reader skips
        to the newest list.
        """
        with closing(self._watch(None)) as lists:
            for found in lists:
                yield found.members

    def watch_serving(self, *tags: str) -> Generator[ServingList, None, None]:
        """Like `watch_members`, for those that should get requests and have all `tags`, each `KEY=VALUE`."""
        return self._watch(tags)

    def _watch(self, pool: tuple[str, ...] | None) -> Generator[ServingList, None, None]:
        with closing(self._adopt(MemberWatch(self._cluster(), pool))) as watch:
            watch.start()
            while not self._is_closed:
                watch.changed.wait(watch.poll)
                if found := watch.take():
                    yield found

    def roles(self) -> list[Role]:
        """Returns all roles and shards, with or without an owner."""
        return _view.roles(self._endpoints)

    def owner(self, role: str) -> Role | None:
        """Returns who has a role, or None if nobody does."""
        return _view.owner(self._endpoints, role)

    def owner_of(self, group: str, key: str | bytes, count: int | None = None) -> Role | None:
        """Returns who has the shard of `key`. Without the group's `count`, it needs a second request."""
        return _view.owner_of(self._endpoints, group, key, count)

    def events(self) -> Events:
        """Returns the events from now on. Raises `Unavailable` if no member answers at first."""
        return Events(self._subscribe())

    def close(self) -> None:
        """Ends all loops and waits, and makes all turns inactive. A signal handler may call it.

        A role or lock is kept until its block ends. Shards are renewed for the client's `grace`, and then
        have their `remaining` time to stop.
        """
        self._close()

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class Turn(BaseTurn):
    """The sole right to do a job for a time. As a context manager, it is released at the end."""

    def wait(self, timeout: float | None = None) -> bool:
        """Sleeps while the turn is active, for at most `timeout` seconds. Returns whether to stop."""
        self._grant.changed.wait(self._time_left(timeout))
        return not self.active

    def release(self) -> None:
        """Lets the next owner start at once, so stop all work first. Further calls do nothing."""
        self._grant.release()

    def __enter__(self) -> Turn:
        return self

    def __exit__(self, _kind: object = None, error: object = None, *_: object) -> None:
        self._grant.note_exit(error)
        self.release()


class Events:
    """An iterator over events. It reconnects by itself, and marks what it missed with `Event.is_gap`."""

    def __init__(self, subscription: Subscription) -> None:
        self._subscription = subscription
        weakref.finalize(self, subscription.close)
        subscription.start()
        subscription.changed.wait(subscription.poll_start)

    def close(self) -> None:
        """Ends the iteration, from any thread."""
        self._subscription.close()

    def __iter__(self) -> Events:
        return self

    def __next__(self) -> Event:
        self._subscription.changed.wait(self._subscription.poll)
        if event := self._subscription.take():
            return event
        raise StopIteration

    def __enter__(self) -> Events:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()
