"""Counts how often a command runs, one run after another. It prints the same as lockers.py.

Usage: repeat.py SECONDS COMMAND...
"""

import json
import os
import sys
import time

SECONDS, COMMAND = float(sys.argv[1]), sys.argv[2:]
WARM_UP = 3


def run() -> None:
    # The module subprocess would add its own overhead to each run.
    _, status = os.waitpid(os.posix_spawnp(COMMAND[0], COMMAND, os.environ), 0)
    if status != 0:
        sys.exit(f"{COMMAND[0]} exited with {os.waitstatus_to_exitcode(status)}")


for _ in range(WARM_UP):
    run()
runs, began = 0, time.monotonic()
while time.monotonic() < began + SECONDS:
    run()
    runs += 1
rate = runs / (time.monotonic() - began)
print(json.dumps({"per_second": rate, "total": runs + WARM_UP, "least_share": 1}))
