"""A disposable network for tests that need several hosts, and the runner of their scenarios.

Host N is the network namespace hN with the address 10.0.0.N. Its cable vN leads to a bridge, where the
test has the address HUB. The runner starts its script again for each scenario, in new namespaces and with
an empty /run as its working directory. So a scenario reaches nothing outside, and no process outlives it.
"""

import os
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import TypeVar

DEADLINE = 60
HUB = "10.0.0.254"
UNSHARE = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child"]
OPTIONS = ("JOINS", "REPLACEMENTS", "BESIDE", "KILLS", "COUNTS", "ONLY_PRINT", "SEED", "STORMS")
# The only variables that reach a scenario. Others could change the members' settings.
PASSED_ON = ("GMS_PLANTED", "GMS_EMBEDDED", "GMS_RELEASED", "SUDO_UID", *OPTIONS)
Scenario = TypeVar("Scenario")


def sh(script: str) -> str:
    return subprocess.check_output(["bash", "-ec", script], text=True, timeout=DEADLINE)


def until(what: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + DEADLINE
    while not condition():
        assert time.monotonic() < deadline, f"waited in vain for {what}"
        time.sleep(0.1)


def make_hub() -> None:
    sh(f"""ip link set lo up
        ip link add hub address 2:0:0:0:0:fe up type bridge; ip address add {HUB}/24 dev hub""")


def add_host(n: int) -> None:
    # The MAC address follows from the IP address, so a reuse leaves no stale neighbour entry.
    sh(f"""ip netns add h{n}
        ip link add v{n} up master hub type veth peer eth0 address 2:0:0:0:0:{n:x} netns h{n}
        ip -n h{n} -b - <<<$'addr add 10.0.0.{n}/24 dev eth0\nlink set eth0 up\nlink set lo up'""")


def passes(name: str) -> bool:
    began, folder = time.monotonic(), tempfile.mkdtemp(prefix=f"gms-{name}-")
    variables = {it: os.environ[it] for it in PASSED_ON if it in os.environ}
    variables["PATH"] = f"/run/bin:{os.environ['PATH']}"
    # Members must leave the user's default directory alone.
    variables["XDG_STATE_HOME"] = "/dev/null"
    # The shell is process 1, and reaps the children of killed members.
    command = [*UNSHARE, "bash", "-c", '"$@" 2>&1; exit']
    # As under the nemesis, a compiler on the same machine must not starve the members.
    command += ["bash", "nice", "-n-10", sys.executable, "-B", *map(os.path.realpath, sys.argv[:2]), name]
    result = subprocess.run(command, env=variables, cwd=folder, stdout=subprocess.PIPE, text=True)
    verdict = f"FAIL {name} (logs in {folder})" if result.returncode else f"ok {name}"
    print(f"{verdict} {time.monotonic() - began:.0f} s\n{result.stdout}", end="", flush=True)
    if not result.returncode:
        shutil.rmtree(folder)
    return not result.returncode


def run_scenarios(
    usage: str, scenarios: dict[str, Scenario], play: Callable[[Scenario], None], at_once: int = 1
) -> None:
    """Serves the command line `GMS [SCENARIO...]`. Calls `play` inside each scenario's namespaces."""
    chosen = sys.argv[2:] or list(scenarios)
    if len(sys.argv) < 2 or set(chosen) - set(scenarios):
        sys.exit(f"{usage}\nScenarios: {' '.join(scenarios)}")
    if os.getppid() != 1 or not os.environ["PATH"].startswith("/run/bin:"):
        with ThreadPoolExecutor(at_once) as pool:
            sys.exit(False in list(pool.map(passes, chosen)))
    # The mounts also hide this machine's own member.
    sh("mount --bind . /run; [ ! -d /etc/gms ] || mount -t tmpfs none /etc/gms; mkdir bin")
    os.chdir("/run")
    Path("bin/gms").symlink_to(sys.argv[1])
    make_hub()
    play(scenarios[sys.argv[2]])
