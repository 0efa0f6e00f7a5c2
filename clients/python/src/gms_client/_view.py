"""Questions about the cluster: its members, and who owns what."""

from __future__ import annotations

import zlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from urllib.parse import quote

from ._endpoint import Endpoint, Json
from ._errors import Refused, Unavailable
from ._failover import ask_any


@dataclass(frozen=True)
class Member:
    """A member of the cluster."""

    name: str
    id: str
    """Changes whenever the member joins."""
    addr: str
    """Where other members reach it."""
    status: str
    """`alive`, `suspect` or `checking`."""
    drains: bool
    tags: Mapping[str, str] = field(hash=False)
    quiet: bool = False
    """Whether its heartbeats are overdue at the member that answered."""
    service_addr: str | None = None
    """Where its service listens, as `IP:PORT`. In the list for `service=NAME`, that is the named service."""


@dataclass(frozen=True)
class Role:
    """A role and its owner a moment ago. Use it to route requests, never to guard work."""

    name: str
    member: str | None
    """The member that owns the role, or whose client does."""
    token: int | None
    address: str | None
    """What the owner has published. It appears shortly after the turn begins."""


def shard_of(key: str | bytes, count: int) -> int:
    """Returns the key's shard among `count`: its CRC-32 modulo `count`. Text counts as UTF-8."""
    if count < 1:
        raise ValueError(f"the number of shards must be at least 1, not {count}")
    return zlib.crc32(key.encode() if isinstance(key, str) else key) % count


def members(endpoints: Sequence[Endpoint]) -> list[Member]:
    return ask_any(endpoints, lambda endpoint: members_in(_read(endpoint, "/v1/view")))


def members_in(answer: Json) -> list[Member]:
    return list(map(_member, answer["members"]))


def roles(endpoints: Sequence[Endpoint]) -> list[Role]:
    # Each shard would list every member that shares its group.
    path = "/v1/roles?candidates=false"
    return ask_any(endpoints, lambda endpoint: list(map(_role, _read(endpoint, path)["roles"])))


def owner(endpoints: Sequence[Endpoint], name: str) -> Role | None:
    found = _find(endpoints, name)
    return _role(found) if found and found["owner"] else None


def owner_of(endpoints: Sequence[Endpoint], group: str, key: str | bytes, count: int | None) -> Role | None:
    if count is None:
        first = _find(endpoints, f"{group}/0") or {}
        count = first.get("shard_count")
    # A group that nobody asks for has no count.
    if count is None:
        return None
    return owner(endpoints, f"{group}/{shard_of(key, count)}")


def _find(endpoints: Sequence[Endpoint], name: str) -> Json | None:
    def ask(endpoint: Endpoint) -> Json | None:
        try:
            return _read(endpoint, f"/v1/roles/{quote(name, safe='')}")
        except Refused as refusal:
            if refusal.status != 404:
                raise
            # A member that is cut off has not heard of new roles, so check that this one is up to date.
            _read(endpoint, "/v1/view")
            return None

    return ask_any(endpoints, ask)


def _read(endpoint: Endpoint, path: str) -> Json:
    answer = endpoint.request(path)
    if answer.get("stale"):
        raise Unavailable(f"{endpoint.address}: the member is not in contact with a majority")
    return answer


def _member(member: Json) -> Member:
    return Member(
        name=member["name"],
        id=member["id"],
        addr=member["addr"],
        status=member["status"],
        drains=member["drains"],
        tags=member["tags"],
        quiet=bool(member.get("quiet")),
        service_addr=member.get("service_addr"),
    )


def _role(role: Json) -> Role:
    return Role(role["role"], role["owner"], role["token"], role.get("published"))
