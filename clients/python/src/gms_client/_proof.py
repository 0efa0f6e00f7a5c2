"""Lets a local member prove this process's death, so that its turns pass on at once (cl-4)."""

from __future__ import annotations

import os
import socket
import threading
from contextlib import closing

from ._endpoint import Endpoint
from ._errors import Refused
from ._failover import log
from ._system import process


class Proof:
    """The proof of one process at one Unix socket."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._id: str | None = None
        # A bare descriptor, which garbage collection can't close. Forked children keep their copy,
        # because they may be doing the parent's work.
        self._connection = -1

    def id(self, endpoint: Endpoint, unknown: str | None = None) -> str | None:
        """Returns the id, or None if there can be no proof. Replaces the id if it is `unknown`."""
        with self._lock:
            if self._id is not None and self._id == unknown:
                os.close(self._connection)
                self._id = None
            if self._id is None:
                self._send(endpoint)
            return self._id

    def _send(self, endpoint: Endpoint) -> None:
        if process() in _parents:
            log.debug("no proof of death: children that were forked earlier would not hold the connection")
            return
        try:
            pidfd = os.pidfd_open(os.getpid())
        except (AttributeError, OSError) as error:
            log.debug("no proof of death: %s", error)
            return
        try:
            with endpoint.translating_errors(), closing(endpoint.connect(endpoint.timeout)) as connection:
                socket.send_fds(connection.sock, [endpoint.encode("/v1/proofs", {})], [pidfd])
                self._id = endpoint.parse(*connection.receive())["id"]
                self._connection = connection.sock.detach()
        except Refused as refusal:
            log.info("no proof of death: %s", refusal)
        finally:
            os.close(pidfd)


_proofs: dict[object, Proof] = {}
_parents: set[object] = set()
os.register_at_fork(before=lambda: _parents.add(process()))


def proof_at(endpoint: Endpoint) -> Proof:
    """Returns the proof that all clients in this process share. A forked child gets its own."""
    return _proofs.setdefault((process(), endpoint.socket_path), Proof())
