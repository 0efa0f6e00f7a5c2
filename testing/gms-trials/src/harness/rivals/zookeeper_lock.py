"""Runs a program while it holds a ZooKeeper lock.

Usage: zookeeper_lock.py SESSION_MS PROGRAM [ARGUMENT...]
"""

import subprocess
import sys
import threading
import time

from kazoo.client import KazooClient  # type: ignore[import]


def keep_alive(client: KazooClient, session: float) -> None:
    """Pings as often as the Java client. kazoo alone may pause for 400 ms."""
    while True:
        time.sleep(session / 3)
        if client.connected:
            client.exists_async("/")


def main() -> None:
    session = int(sys.argv[1]) / 1000
    # Without back-off, the client is back as soon as the servers have a leader.
    retry = {"max_tries": -1, "delay": 0.02, "backoff": 1}
    client = KazooClient(
        "127.0.0.1:2181",
        timeout=session,
        connection_retry=retry,
        command_retry=retry,
    )
    client.start()
    threading.Thread(target=keep_alive, args=(client, session), daemon=True).start()
    with client.Lock("/job"):
        program = subprocess.Popen(sys.argv[2:])
        # Any change of state means that the lock may be lost.
        client.add_listener(lambda _state: program.kill())
        program.wait()
    # Python's exit would take the processor from the next owner.
    time.sleep(0.1)
    client.stop()


if __name__ == "__main__":
    main()
