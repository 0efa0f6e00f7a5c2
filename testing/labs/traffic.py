"""The service and the clients of failed_requests.py and services.py.

Run as a program, it is the service, at the port in its argument or else at 8080.
"""

from __future__ import annotations

import asyncio
import socket
import sys
import time
from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path
from threading import Event

# All times are in seconds. These two come on top of a request's work.
SLOW, TIMEOUT = 0.15, 1
# A batch has one request for each backend. So no column meets a fault with fewer requests by luck.
BATCH, BATCHES_A_SECOND = 5, 5
# A client ends by itself after this long.
LONGEST = 300
# While one of these files exists, the page `/` fails or hangs on all hosts. Other pages still work.
CHECK_FAILS, CHECK_HANGS = Path("/run/check-fails"), Path("/run/check-hangs")
END = b"\r\n\r\n"

Connection = tuple[asyncio.StreamReader, asyncio.StreamWriter]


async def answer(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    """Answers each request with the host's name, and with whether the connection was used before."""
    use = "new"
    try:
        while True:
            path = (await reader.readuntil(END)).split()[1]
            if path == b"/work/1":
                await asyncio.sleep(1)
            if path == b"/" and CHECK_HANGS.exists():
                await reader.read()
            status = "500 Failed" if path == b"/" and CHECK_FAILS.exists() else "200 OK"
            head = f"HTTP/1.1 {status}\r\ncontent-length: 0\r\nfrom: {socket.gethostname()} {use}"
            writer.write(head.encode() + END)
            use = "reused"
    except (OSError, asyncio.IncompleteReadError):
        writer.close()


async def serve(port: int) -> None:
    server = await asyncio.start_server(answer, "0.0.0.0", port, backlog=1024)
    await server.serve_forever()


@dataclass
class Client:
    """Sends requests to one port of the balancer, and never repeats one."""

    address: tuple[str, int]
    reuses: bool
    timeout: float = TIMEOUT
    # It counts `sent`, `failed` and `slow` requests, and the words of the answers: hosts, `new` and `reused`.
    counts: Counter[str] = field(default_factory=Counter)
    idle: list[Connection] = field(default_factory=list)

    async def request(self, work: int) -> None:
        self.counts["sent"] += 1
        began = time.monotonic()
        try:
            self.counts.update(await asyncio.wait_for(self._exchange(work), work + self.timeout))
        except (OSError, asyncio.IncompleteReadError, asyncio.TimeoutError):
            self.counts["failed"] += 1
        else:
            self.counts["slow"] += time.monotonic() - began > work + SLOW

    async def _exchange(self, work: int) -> list[str]:
        reader, writer = self.idle.pop() if self.idle else await asyncio.open_connection(*self.address)
        try:
            writer.write(f"GET /work/{work} HTTP/1.1\r\nhost: web".encode() + END)
            head = (await reader.readuntil(END)).decode()
            if not head.startswith("HTTP/1.1 200"):
                raise ConnectionError(head)
        except BaseException:
            writer.close()
            raise
        if self.reuses:
            self.idle.append((reader, writer))
        else:
            writer.close()
        return head.split("from: ")[1].split()[:2]


async def send(clients: Iterable[Client], stop: Event) -> None:
    """Sends batches on time, however slow the answers are. One batch a second asks for a second of work."""
    began, open_requests = time.monotonic(), set[asyncio.Task[None]]()
    # The two kinds of clients take turns, so that their batches don't mix.
    for turn in range(2 * BATCHES_A_SECOND * LONGEST):
        await asyncio.sleep(began + turn / (2 * BATCHES_A_SECOND) - time.monotonic())
        if stop.is_set():
            break
        batch, reuses = divmod(turn, 2)
        work = int(batch % BATCHES_A_SECOND == 0)
        for client in [it for it in clients if it.reuses == reuses] * BATCH:
            request = asyncio.create_task(client.request(work))
            open_requests.add(request)
            request.add_done_callback(open_requests.discard)
    await asyncio.gather(*open_requests)


if __name__ == "__main__":
    asyncio.run(serve(int(sys.argv[1]) if sys.argv[1:] else 8080))
