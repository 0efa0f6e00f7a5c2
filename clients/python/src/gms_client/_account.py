"""Keeps a client to the account that first answered at an address.

While a member is down, any user of its host may listen on its port. That user would get the client's
secret, and could hand out false lists and turns. So before a new connection to this host carries
anything, one sock_diag(7) request asks the kernel who owns the listener. The first owner is remembered,
and only it and root are accepted.

Another host, a NAT rule or another system shows no owner, and is not checked. But a program can hide by
closing its listener after it has accepted. So a loopback address that had an owner must still have one.

A new client has no first account to go by. So at the default address, which nobody has asked for, root
refuses the accounts that people log in to. A user's trial would otherwise hand out root's turns.
"""

from __future__ import annotations

import logging
import os
import socket
import struct
import sys
from contextlib import suppress

_NETLINK_SOCK_DIAG = 4
_SOCK_DIAG_BY_FAMILY = 20
_NLM_F_REQUEST = 1
_LISTENING = 1 << 10
_LOOPBACK_INTERFACE = 1
# `nlmsghdr`, then `inet_diag_req_v2`.
_REQUEST = struct.Struct("=IHH8x BB2xI HH16s16sIq")
_NO_COOKIE = -1
# The type in `nlmsghdr`, and the uid in `inet_diag_msg`.
_ANSWER = struct.Struct("=4xH10x 64xI")
# `struct ucred`, of which we read the uid.
_CREDENTIALS = struct.Struct("=4xI4x")
_MAPPED = bytes(10) + b"\xff\xff"
_IPV6_LOOPBACK = bytes(15) + b"\x01"

_log = logging.getLogger("gms_client")


class Account:
    """Who may listen at one configured address. It takes no lock, so a forked child may use it."""

    def __init__(self, address: str, is_default: bool) -> None:
        self._address = address
        self._is_default = is_default
        self._uid: int | None = None
        # The first refusal of each stranger since the right account last answered.
        self._refusals: dict[int, OSError] = {}

    def check(self, sock: socket.socket) -> None:
        """Raises `OSError` if nothing may be sent on this new connection."""
        if sys.platform != "linux":
            return
        if sock.family == socket.AF_UNIX:
            credentials = sock.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, _CREDENTIALS.size)
            self._admit(*_CREDENTIALS.unpack(credentials))
            return
        host, port, *flow_and_scope = sock.getpeername()
        own_host, own_port, *_ = sock.getsockname()
        ip = _packed(sock, host)
        is_loopback = ip[0] == 127 if len(ip) == 4 else ip == _IPV6_LOOPBACK
        if not is_loopback and host != own_host:
            return
        # A listener that is bound to an interface is found only through that one.
        scope = flow_and_scope[1] if flow_and_scope else 0
        interface = _LOOPBACK_INTERFACE if is_loopback else scope
        uid = _owner(ip, port, interface)
        refuses_logins = self._is_default and os.geteuid() == 0
        if uid is None:
            had_owner = is_loopback and self._uid is not None
            # Behind a NAT rule, this host lacks the other end of the connection too.
            hides = (
                refuses_logins and _owner(ip, port, interface, _packed(sock, own_host), own_port) is not None
            )
            if had_owner or hides:
                raise OSError("the program that took the connection no longer listens")
        elif refuses_logins and not _is_service(uid):
            raise self._refuse(
                uid,
                "listens there, and root trusts no login account by default: "
                "stop that program, or name the address in GMS_AT",
            )
        else:
            self._admit(uid)

    def _admit(self, uid: int) -> None:
        if self._uid is None:
            self._uid = uid
        if uid not in (0, self._uid):
            raise self._refuse(
                uid,
                f"listens there now, and not the one with uid {self._uid} that answered first: "
                "stop that program, or restart this one",
            )
        self._refusals.clear()

    def _refuse(self, uid: int, why: str) -> OSError:
        refusal = OSError(f"another user (uid {uid}) listens there now")
        # The warning of the outage may be long past, or never come if another address works.
        if self._refusals.setdefault(uid, refusal) is refusal:
            _log.warning("%s: the user with uid %d %s", self._address, uid, why)
        return refusal


def _is_service(uid: int) -> bool:
    """A system's account, one of systemd's `DynamicUser=`, an image's `nonroot`, or `nobody`."""
    return uid < 1000 or 61184 <= uid <= 65534


def _packed(sock: socket.socket, host: str) -> bytes:
    return socket.inet_pton(sock.family, host.partition("%")[0]).removeprefix(_MAPPED)


def _owner(ip: bytes, port: int, interface: int, remote_ip: bytes = b"", remote_port: int = 0) -> int | None:
    """Without a remote end, the kernel chooses a listener as for a connection, even one on a wildcard."""
    header = _REQUEST.size, _SOCK_DIAG_BY_FAMILY, _NLM_F_REQUEST
    kind = socket.AF_INET if len(ip) == 4 else socket.AF_INET6, socket.IPPROTO_TCP, _LISTENING
    ends = socket.htons(port), socket.htons(remote_port), ip, remote_ip
    request = _REQUEST.pack(*header, *kind, *ends, interface, _NO_COOKIE)
    # The answer is there when `send` returns, so nothing needs to wait.
    datagrams = socket.SOCK_DGRAM | socket.SOCK_NONBLOCK
    with suppress(OSError), socket.socket(socket.AF_NETLINK, datagrams, _NETLINK_SOCK_DIAG) as kernel:
        kernel.send(request)
        answer = kernel.recv(_ANSWER.size)
        if len(answer) == _ANSWER.size:
            answer_type, uid = _ANSWER.unpack(answer)
            return uid if answer_type == _SOCK_DIAG_BY_FAMILY else None
    return None
