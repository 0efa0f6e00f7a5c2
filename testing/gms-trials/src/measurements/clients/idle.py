"""Prints what idle roles cost a program, as cells of a table. Fails if it loses a turn meanwhile.

Usage: idle.py ROLES PROGRAM...

The program prints how many threads the work of one role takes, and reads the number of roles. Only then
does it make its client. The work prints `started` and `stopped`.
"""

import os
import select
import subprocess
import sys
import time
from pathlib import Path

# The connections that opened the claims have closed by then.
SETTLE_SECONDS = 5
# Longer than a turn lasts without renewals.
MEASURED_SECONDS = 8


def usage(pid: int) -> tuple[float, int]:
    """Returns the seconds of CPU, those of ended threads included, and the number of threads."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK"), int(fields[17])


def measure(program: subprocess.Popen[bytes], roles: int) -> str:
    assert program.stdin and program.stdout
    of_work = roles * int(program.stdout.readline())
    _, of_runtime = usage(program.pid)
    program.stdin.write(b"%d\n" % roles)
    running = 0
    while running < roles or select.select([program.stdout], [], [], SETTLE_SECONDS)[0]:
        if not (line := program.stdout.readline()):
            sys.exit("the client has ended")
        running += 1 if line == b"started\n" else -1
    began, samples = time.monotonic(), [usage(program.pid)]
    while time.monotonic() < began + MEASURED_SECONDS:
        if select.select([program.stdout], [], [], 0.1)[0]:
            sys.exit("the client lost a turn")
        samples.append(usage(program.pid))
    percent = 100 * (samples[-1][0] - samples[0][0]) / (time.monotonic() - began)
    others = max(threads for _, threads in samples) - of_runtime - of_work
    return f"{percent:.1f} | {of_runtime} | {of_work} | {others}"


if __name__ == "__main__":
    with subprocess.Popen(sys.argv[2:], bufsize=0, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as child:
        try:
            print(measure(child, int(sys.argv[1])))
        finally:
            child.kill()
