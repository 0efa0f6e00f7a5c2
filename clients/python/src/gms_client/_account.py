"""Keeps a client to the account that first answered at an address.

While a member is down, any user of its host may listen on its port. That user would get the client's
secret, and could hand out false lists and turns. So before a new connection to this host carries
anything, one sock_diag(7) request asks the kernel who owns the listener. The first owner is remembered,
and only it and root are accepted.

Another host, a NAT rule or another system shows no owner, and is not checked. But a program can hide by
closing its listener after it has accepted. So a loopback address that had an owner must still have one.
"""

from __future__ import annotations

import logging
import socket
import struct
import sys
from contextlib import suppress

_NETLINK_SOCK_DIAG = 4
_SOCK_DIAG_BY_FAMILY = 20
_NLM_F_REQUEST = 1
_LISTENING = 1 << 10
_LOOPBACK_INTERFACE = 1
# `nlmsghdr`, then `inet_diag_req_v2`. The remote port and address stay zero, which finds the listener.
_REQUEST = struct.Struct("=IHH8x BB2xI H2x16s16xIq")
_NO_COOKIE = -1
# The type in `nlmsghdr`, and the uid in `inet_diag_msg`.
_ANSWER = struct.Struct("=4xH10x 64xI")
_MAPPED = bytes(10) + b"\xff\xff"
_IPV6_LOOPBACK = bytes(15) + b"\x01"

_log = logging.getLogger("gms_client")


class Account:
    """Who may listen at one configured address. It takes no lock, so a forked child may use it."""

    def __init__(self, address: str) -> None:
        self._address = address
        self._uid: int | None = None
        # The first refusal of each stranger since the right account last answered.
        self._refusals: dict[int, OSError] = {}

    def check(self, sock: socket.socket) -> None:
        """Raises `OSError` if nothing may be sent on this new TCP connection."""
        host, port, *flow_and_scope = sock.getpeername()
        ip = socket.inet_pton(sock.family, host.partition("%")[0]).removeprefix(_MAPPED)
        is_loopback = ip[0] == 127 if len(ip) == 4 else ip == _IPV6_LOOPBACK
        if not is_loopback and host != sock.getsockname()[0]:
            return
        # A listener that is bound to an interface is found only through that one.
        scope = flow_and_scope[1] if flow_and_scope else 0
        uid = _listener_uid(ip, port, _LOOPBACK_INTERFACE if is_loopback else scope)
        if uid is None:
            if is_loopback and self._uid is not None:
                raise OSError("the program that took the connection no longer listens")
        elif self._uid is None or uid in (0, self._uid):
            if self._uid is None:
                self._uid = uid
            self._refusals.clear()
        else:
            raise self._refuse(uid)

    def _refuse(self, uid: int) -> OSError:
        refusal = OSError(f"another user (uid {uid}) listens there now")
        # The warning of the outage may be long past, or never come if another address works.
        if self._refusals.setdefault(uid, refusal) is refusal:
            _log.warning(
                "%s: the user with uid %d listens there now, and not the one with uid %d that answered "
                "first: stop that program, or restart this one",
                self._address,
                uid,
                self._uid,
            )
        return refusal


def _listener_uid(ip: bytes, port: int, interface: int) -> int | None:
    """The kernel chooses as it does for a connection, so it also finds a listener on a wildcard."""
    if sys.platform != "linux":
        return None
    header = _REQUEST.size, _SOCK_DIAG_BY_FAMILY, _NLM_F_REQUEST
    kind = socket.AF_INET if len(ip) == 4 else socket.AF_INET6, socket.IPPROTO_TCP, _LISTENING
    request = _REQUEST.pack(*header, *kind, socket.htons(port), ip, interface, _NO_COOKIE)
    # The answer is there when `send` returns, so nothing needs to wait.
    datagrams = socket.SOCK_DGRAM | socket.SOCK_NONBLOCK
    with suppress(OSError), socket.socket(socket.AF_NETLINK, datagrams, _NETLINK_SOCK_DIAG) as kernel:
        kernel.send(request)
        answer = kernel.recv(_ANSWER.size)
        if len(answer) == _ANSWER.size:
            answer_type, uid = _ANSWER.unpack(answer)
            return uid if answer_type == _SOCK_DIAG_BY_FAMILY else None
    return None
