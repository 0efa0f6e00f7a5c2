"""What the blocking and the asyncio interface share: everything that does not wait."""

from __future__ import annotations

import math
import os
import ssl
import sys
import weakref
from collections.abc import Callable, Iterable
from functools import cache
from typing import Any, TypeVar

from ._candidacy import Candidacy, Options
from ._cluster import Cluster
from ._endpoint import Endpoint, default_address
from ._events import Subscription
from ._failover import log
from ._grant import Grant
from ._kill import KillTimer
from ._system import now, process
from ._text import certificates, read, split_addresses
from ._worker import Worker

W = TypeVar("W", bound=Worker)


class BaseClient:
    def __init__(
        self,
        at: str | Iterable[str] | None = None,
        *,
        secret: str | None = None,
        tls: ssl.SSLContext | str | os.PathLike[str] | None = None,
        proof: bool = True,
        timeout: float = 2.0,
        grace: float = 0.0,
    ) -> None:
        """Checks the settings. The client connects when it is first used.

        Args:
            at: Addresses of members, as a list or separated by commas. Each is `unix:PATH`, `HOST:PORT`
                or `https://HOST:PORT`. The default is GMS_AT, or else port 7780 on loopback.
            secret: The members' HTTP password. The default is read from the file in GMS_HTTP_SECRET.
            tls: A file with the CA's certificate, or a context. The default is GMS_HTTP_CA, or else the
                system's certificates.
            proof: Whether turns pass on at once when this process dies. It needs a Unix socket.
                Turn it off if the work runs in subprocesses or a pool, which may outlive this process.
            timeout: Seconds to wait for a member's answer before trying the next address.
            grace: Seconds that work gets to finish its step after a handover or `close`. Shards are renewed
                for this long after their loop has ended, and `AsyncTurn.run` cancels its work only then.
        """
        is_default = at is None and not os.environ.get("GMS_AT")
        if at is None:
            at = os.environ.get("GMS_AT") or default_address()
        addresses = split_addresses(at) if isinstance(at, str) else [address.strip() for address in at]
        if not addresses:
            raise ValueError("the list of addresses is empty")
        if not 0 < timeout < math.inf:
            raise ValueError(f"timeout must be a positive number of seconds, not {timeout}")
        if not grace >= 0:
            raise ValueError(f"grace must be at least 0 seconds, not {grace}")
        uses_tcp = not all(address.startswith("unix:") for address in addresses)
        if secret is None and uses_tcp and (path := os.environ.get("GMS_HTTP_SECRET")):
            secret = read(path)
        if secret is not None and not ((secret := secret.strip()) and secret.isprintable()):
            raise ValueError("the secret must be one line of text")

        @cache
        def context() -> ssl.SSLContext:
            if isinstance(tls, ssl.SSLContext):
                return tls
            ca = tls or os.environ.get("GMS_HTTP_CA") or None
            try:
                return ssl.create_default_context(cadata=certificates(read(ca)) if ca else None)
            except (OSError, ValueError) as error:
                raise ValueError(f"can't read a CA's certificate from {ca}: {error}") from error

        self._endpoints = [Endpoint(address, secret, context, timeout, is_default) for address in addresses]
        self._clusters: dict[object, Cluster] = {}
        self._proof = proof
        self._grace = grace
        # The blocks of all locks, so that one can tell that it is nested in another.
        self._lock_blocks: set[Any] = set()
        # Not a WeakSet, which can't be copied while another thread adds to it.
        self._workers: set[weakref.ref[Worker]] = set()
        self._is_closed = False

    def _ask_for(
        self, kind: str, name: str, kill_if_late: bool, timeout: float | None = None, **fields: object
    ) -> Candidacy:
        if timeout is not None and not timeout >= 0:
            raise ValueError(f"timeout must be None or at least 0, not {timeout}")
        if kill_if_late:
            # Fail now. The first turn may come months later, when the owner has died.
            KillTimer().cancel()
        request, title = {kind: name, **fields}, f"{kind} {name!r}"
        options = Options(self._proof, kill_if_late, self._grace)
        return self._adopt(Candidacy(self._cluster(), title, request, timeout, options))

    def _ask_for_role(
        self, name: str, address: str | None, priority: int, preempt_after: float | None, kill_if_late: bool
    ) -> Candidacy:
        if preempt_after is not None and not 0 <= preempt_after < math.inf:
            raise ValueError(f"preempt_after must be None or at least 0 seconds, not {preempt_after}")
        millis = None if preempt_after is None else round(preempt_after * 1000)
        return self._ask_for(
            "role", name, kill_if_late, address=address, priority=priority, preempt_after_ms=millis
        )

    def _subscribe(self) -> Subscription:
        return self._adopt(Subscription(self._cluster()))

    def _cluster(self) -> Cluster:
        # A forked child has none of its parent's threads, and must not renew its claims.
        return self._clusters.get(process()) or self._clusters.setdefault(process(), Cluster(self._endpoints))

    def _adopt(self, worker: W) -> W:
        self._workers.add(weakref.ref(worker, self._workers.discard))
        if self._is_closed:
            worker.close()
        return worker

    def _close(self) -> None:
        self._is_closed = True
        workers = [worker for reference in self._workers.copy() if (worker := reference())]
        for worker in workers:
            worker.stop()
        for endpoint in self._endpoints:
            endpoint.close()
        for worker in workers:
            worker.close()


class BaseTurn:
    def __init__(self, grant: Grant) -> None:
        self._grant = grant

    @property
    def active(self) -> bool:
        """Whether to start more work. Once false, it stays false.

        It turns false when the turn ends, a handover is asked or the client is closed. If renewals
        fail, it turns false an eighth of the member timeout before the deadline. A lock stays active
        when a handover is asked.
        """
        self._grant.make_way_for_renewal()
        return self._grant.active_for() > 0

    @property
    def remaining(self) -> float:
        """Seconds until work must have stopped, unless the turn is renewed. Zero once it has ended."""
        return self._grant.remaining()

    @property
    def handover_asked(self) -> bool:
        """Whether the cluster waits for this turn's release. Renewals go on until then."""
        return self._grant.handover_asked

    @property
    def token(self) -> int:
        """The fencing token, which is larger in each later turn. Send it with every write."""
        return self._grant.token

    @property
    def role(self) -> str:
        """The name of the role or lock. A shard's name is `GROUP/NUMBER`."""
        return self._grant.role

    @property
    def shard(self) -> int | None:
        """The shard's number from 0, or None for a role or lock."""
        return self._grant.shard

    def __del__(self) -> None:
        # Releasing it would be a guess that no work goes on.
        if self.shard is not None and not sys.is_finalizing() and self._grant.active_for():
            log.warning("the turn for shard %r was dropped without a release, so it stays here", self.role)

    def __repr__(self) -> str:
        return f"<{type(self).__name__} {self.role!r} token={self.token} active={self.active}>"

    def _time_left(self, timeout: float | None) -> Callable[[], float]:
        until = math.inf if timeout is None else now() + timeout
        return lambda: min(self._grant.active_for(), until - now())
