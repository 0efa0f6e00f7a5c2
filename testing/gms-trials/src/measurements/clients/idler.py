"""Holds roles whose work only waits. idle.py describes what it reads and prints.

Usage: idler.py threads|asyncio
"""

import asyncio
import os
import sys
import threading

from gms_client import AsyncClient, AsyncTurn, Client


def hold(client: Client, name: str) -> None:
    with client.role(name) as turns:
        for turn in turns:
            os.write(1, b"started\n")
            turn.wait()
            os.write(1, b"stopped\n")


async def work(turn: AsyncTurn) -> None:
    os.write(1, b"started\n")
    try:
        await turn.wait()
    finally:
        os.write(1, b"stopped\n")


async def hold_as_task(client: AsyncClient, name: str) -> None:
    async with client.role(name) as turns:
        async for turn in turns:
            await turn.run(work)


async def hold_as_tasks(names: list[str]) -> None:
    client = AsyncClient(grace=10)
    await asyncio.gather(*(hold_as_task(client, name) for name in names))


def main() -> None:
    uses_threads = sys.argv[1] == "threads"
    print(int(uses_threads), flush=True)
    names = [f"idle-{n}" for n in range(int(input()))]
    if uses_threads:
        client = Client()
        for name in names:
            threading.Thread(target=hold, args=(client, name)).start()
        threading.Event().wait()
    else:
        asyncio.run(hold_as_tasks(names))


if __name__ == "__main__":
    main()
