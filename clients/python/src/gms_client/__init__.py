"""Roles, locks and shards from a GMS cluster.

    with Client().role("billing") as turns:
        for turn in turns:
            while turn.active:
                bill_next(token=turn.token)

`Client` and `AsyncClient` differ only in how they wait. Under both, a thread follows the client protocol:
`_candidacy` picks a member, `_claim` renews there, and `_grant` keeps each turn's deadline.
"""

from ._asyncio import AsyncClient, AsyncEvents, AsyncTurn
from ._blocking import Client, Events, Turn
from ._errors import GmsError, LockTimeout, Refused, TurnLost, Unavailable
from ._events import Event
from ._members import ServingList
from ._scopes import AsyncLock, AsyncTurns, Lock, Turns
from ._view import Member, Role, shard_of

__all__ = [
    "AsyncClient",
    "AsyncEvents",
    "AsyncLock",
    "AsyncTurn",
    "AsyncTurns",
    "Client",
    "Event",
    "Events",
    "GmsError",
    "Lock",
    "LockTimeout",
    "Member",
    "Refused",
    "Role",
    "ServingList",
    "Turn",
    "TurnLost",
    "Turns",
    "Unavailable",
    "shard_of",
]
