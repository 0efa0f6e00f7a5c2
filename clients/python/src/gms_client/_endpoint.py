"""HTTP requests to one member, over kept connections."""

from __future__ import annotations

import json
import math
import socket
import ssl
from collections import defaultdict
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext, suppress
from http.client import HTTPException
from typing import Any, Optional
from urllib.parse import SplitResult, urlsplit

from ._account import Account
from ._errors import Refused, Unavailable
from ._http import Connection
from ._system import NO_SIGPIPE, discarding_sigpipe, now, process

Json = dict[str, Any]
OnSent = Optional[Callable[[], None]]

# A member closes a connection that is idle for 5 s.
_IDLE_SECONDS_MAX = 4.0
_IDLE_CONNECTIONS_MAX = 32
# OpenSSL's X509_V_ERR_CERT_NOT_YET_VALID and X509_V_ERR_CERT_HAS_EXPIRED. It also checks the CA's dates.
_WRONG_DATES = (9, 10)
_RENEW = "renew the member's --http-cert or its CA, or correct this host's clock"


def default_address() -> str:
    """Where a member on this host listens by default: on IPv6 if there is no 127.0.0.1."""
    for family, host in (socket.AF_INET, "127.0.0.1"), (socket.AF_INET6, "[::1]"):
        # Connecting a datagram socket sends nothing.
        with suppress(OSError), socket.socket(family, socket.SOCK_DGRAM) as probe:
            probe.bind((host.strip("[]"), 0))
            probe.connect(probe.getsockname())
            return f"{host}:7780"
    return "127.0.0.1:7780"


class Pin:
    """Keeps requests at the IP address of the first, even if its name stops resolving or leads elsewhere."""

    ip = ""


class Endpoint:
    """One address of a member. Any thread may use it."""

    def __init__(
        self,
        address: str,
        secret: str | None,
        tls: Callable[[], ssl.SSLContext],
        timeout: float,
        is_default: bool,
    ) -> None:
        self.address = address
        self.timeout = timeout
        self.failed_at = -math.inf
        self.closed_at = math.inf
        self.socket_path = address.removeprefix("unix:") if address.startswith("unix:") else ""
        self._url = urlsplit("http://localhost") if self.socket_path else _url(address)
        self._tls = tls() if self._url.scheme == "https" else None
        self._headers = f"Host: {self._url.netloc}\r\nContent-Type: application/json\r\n"
        if secret is not None:
            self._headers += f"Authorization: Bearer {secret}\r\n"
        # By process, because a forked child would read its parent's answers.
        self._idle: defaultdict[object, list[tuple[float, Connection]]] = defaultdict(list)
        self._member_timeout = 0.0
        self._account = Account(address, is_default)

    def member_timeout(self) -> float:
        if not self._member_timeout:
            self._member_timeout = self.request("/v1/view")["timing"]["member_timeout_ms"] / 1000
        return self._member_timeout

    def request(
        self,
        path: str,
        body: Json | None = None,
        timeout: float | None = None,
        pin: Pin | None = None,
        on_sent: OnSent = None,
    ) -> Json:
        """Sends a GET, or a POST if there is a body."""
        timeout, pin = timeout or self.timeout, pin or Pin()
        with self.translating_errors():
            if kept := self._take_idle(pin.ip):
                # The member may have closed it. Every request is safe to repeat.
                with suppress(ConnectionError, ssl.SSLError):
                    kept.sock.settimeout(timeout)
                    return self._exchange(kept, path, body, pin, on_sent)
            return self._exchange(self.connect(timeout, pin.ip), path, body, pin, on_sent)

    def encode(self, path: str, body: Json | None, headers: str = "") -> bytes:
        method = "GET" if body is None else "POST"
        text = json.dumps(body, ensure_ascii=True) if body else ""
        head = f"{method} {self._url.path}{path} HTTP/1.1\r\n{self._headers}{headers}"
        return f"{head}Content-Length: {len(text)}\r\n\r\n{text}".encode()

    def connect(self, timeout: float, ip: str = "") -> Connection:
        if self.socket_path:
            return Connection(self._connect_unix(timeout))
        sock = socket.create_connection((ip or self._url.hostname, self._url.port or 0), timeout)
        try:
            self._account.check(sock)
        except OSError:
            sock.close()
            raise
        # Unlike the address itself, this text includes the scope of a link-local address.
        ip = socket.getnameinfo(sock.getpeername(), socket.NI_NUMERICHOST | socket.NI_NUMERICSERV)[0]
        sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, True)
        if self._tls:
            sock = self._tls.wrap_socket(sock, server_hostname=self._url.hostname)
        return Connection(sock, ip)

    def _connect_unix(self, timeout: float) -> socket.socket:
        sock = socket.socket(socket.AF_UNIX)
        try:
            sock.settimeout(timeout)
            sock.connect(self.socket_path)
            self._account.check(sock)
        except OSError as error:
            sock.close()
            if isinstance(error, PermissionError):
                raise Refused(f"{self.address}: permission denied; see `gms run --socket-mode`") from error
            raise
        return sock

    def parse(self, status: int, content: bytes) -> Json:
        """Returns the body of a success, and raises the error in any other answer."""
        try:
            body = json.loads(content)
        except ValueError:
            body = None
        if not isinstance(body, dict):
            body = {"detail": f"status {status} without a JSON object; is this a member?"}
        elif status == 200:
            return body
        message = f"{self.address}: {body.get('detail', status)}"
        if status >= 500 or status == 408 or body.get("code") == "too_many_requests":
            raise Unavailable(message, body.get("code"))
        raise Refused(message, status, body.get("code"))

    @contextmanager
    def translating_errors(self) -> Iterator[None]:
        """Surrounds all use of a connection."""
        try:
            with discarding_sigpipe() if self._tls or not NO_SIGPIPE else nullcontext():
                yield
        except ssl.SSLCertVerificationError as error:
            advice = _RENEW if error.verify_code in _WRONG_DATES else "check `tls` or GMS_HTTP_CA"
            raise Refused(f"{self.address}: {error.verify_message}; {advice}") from error
        except (OSError, HTTPException) as error:
            self.note_failure(error)
            raise Unavailable(f"{self.address}: {error}") from error

    def note_failure(self, error: Exception) -> None:
        # A firewall may have dropped the idle connections too, and each would cost a timeout.
        self._close_idle()
        # A drain reaches only the local member's clients, so avoid that member only if asking is slow.
        if not self.socket_path or isinstance(error, socket.timeout):
            self.failed_at = now()

    def close(self) -> None:
        """Stops keeping connections. Requests still work, so that running turns can be released."""
        self.closed_at = now()
        self._close_idle()

    def _close_idle(self) -> None:
        while connection := self._take_idle():
            connection.close()

    def _take_idle(self, ip: str = "") -> Connection | None:
        with suppress(IndexError):
            while True:
                since, connection = self._idle[process()].pop()
                if now() - since < _IDLE_SECONDS_MAX and ip in ("", connection.ip):
                    return connection
                connection.close()
        return None

    def _exchange(
        self, connection: Connection, path: str, body: Json | None, pin: Pin, on_sent: OnSent
    ) -> Json:
        try:
            connection.send(self.encode(path, body))
            if on_sent:
                on_sent()
            status, content = connection.receive()
        except BaseException:
            connection.close()
            raise
        pin.ip = connection.ip
        idle = self._idle[process()]
        if not connection.is_reusable or self.closed_at < math.inf or len(idle) >= _IDLE_CONNECTIONS_MAX:
            connection.close()
        else:
            idle.append((now(), connection))
        return self.parse(status, content)


def _url(address: str) -> SplitResult:
    """Parses a TCP address. Its path is where the API is mounted."""
    with suppress(ValueError):
        url = urlsplit((address if "://" in address else f"http://{address}").rstrip("/"))
        if url.scheme in ("http", "https") and url.hostname and url.port and not set(address) & set(" @?#"):
            return url
    raise ValueError(f"{address!r} is not an address: use unix:PATH, HOST:PORT or https://HOST:PORT")
