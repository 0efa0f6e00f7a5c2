"""Runs many clients that own a role each, and fails unless all keep their turns.

Usage: owners.py unix:PATH CLIENTS
"""

import math
import multiprocessing
import os
import sys
import time
from concurrent.futures import ProcessPoolExecutor

from gms_client import Client

SOCKET, CLIENTS = sys.argv[1].removeprefix("unix:"), int(sys.argv[2])
# Each client has a thread, and too many of them starve each other in one interpreter.
PROCESSES = math.ceil(CLIENTS / 50)
# Longer than a turn lasts without renewals.
HOLD_SECONDS = 7
FORK = multiprocessing.get_context("fork")
BARRIER = FORK.Barrier(PROCESSES, timeout=40)


def count_lost(process: int) -> int:
    """Takes this process's share of the roles, and returns how many it could not keep."""
    names = [f"role-{n}" for n in range(process, CLIENTS, PROCESSES)]
    for name in names:
        # A process sends one proof for each path. So each client costs the member a proof.
        os.symlink(SOCKET, name)
    roles = [Client(f"unix:{name}").role(name) for name in names]
    turns = [next(role) for role in roles]
    BARRIER.wait()
    time.sleep(HOLD_SECONDS)
    lost = sum(not turn.active for turn in turns)
    BARRIER.wait()
    return lost


if __name__ == "__main__":
    with ProcessPoolExecutor(PROCESSES, FORK) as pool:
        if lost := sum(pool.map(count_lost, range(PROCESSES))):
            sys.exit(f"{lost} of {CLIENTS} clients lost their turns")
