"""The hosts on which one row of ordinary.toml runs with one build.

Most rows get namespaces in a network of gms-lab, which cost little. Rows about the package get
containers with systemd. A row's scripts see the same folders on both: /srv belongs to the host, and
/mnt holds the builds and the cluster's secrets.
"""

import json
import os
import re
import shutil
import subprocess
import tempfile
from abc import ABC, abstractmethod
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path
from string import Template

from engine import ROOT, attempt, docker, run
from test_systemd import Systemd, build_package

BENCH = os.environ.get("GMS_TEST_BENCH", ROOT / "target/debug/gms-bench")
PATH = "PATH=/srv/bin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
SECRETS = {
    "udp": {"key": "/srv/gms.key"},
    "quic": {"transport": "quic", "tls_ca": "/srv/ca.pem", "tls_cert": "/srv/m.pem", "tls_key": "/srv/m.key"},
}
MAKE_SECRETS = """cd "$0"; old/gms keygen --out gms.key
old/gms certs ca --out .; old/gms certs member m --cluster default --ca . --out ."""
# Process 1 of a host. When its input ends, the kernel kills the host's other processes.
# It hides the machine's own member, and the cgroups, in which the hosts' process numbers would clash.
INIT = """mount --bind "$0/$1" /srv; mount --bind "$0" /mnt; hostname "$1"
for folder in /run /sys/fs/cgroup /etc/gms; do [ ! -d $folder ] || mount -t tmpfs none $folder; done
echo booted; read -r"""


@dataclass(frozen=True)
class Row:
    """The head of ordinary.toml explains the fields."""

    name: str
    network: str = "plain"
    transport: str = "udp"
    hosts: int = 3
    seeds: int = 3
    voters: int = 0
    package: bool = False
    alone: bool = False
    settings: dict[str, object] = field(default_factory=dict)
    flags: str = ""
    before: str = ""
    start: str = "start_member; start_jobs"
    then: Sequence[str] = ()
    unchecked: Sequence[str] = ()


def collect_build(build: str, folder: Path, with_package: bool) -> str:
    """Puts the program, package and Python client of PROGRAM[@COMMIT] into `folder`. Returns the version."""
    program, commit = (build, "") if "@" not in build or Path(build).exists() else build.rsplit("@", 1)
    folder.mkdir()
    shutil.copy(program, folder / "gms")
    version = run(folder / "gms", "--version").split()[1]
    with tempfile.TemporaryDirectory() as scratch:
        source = Path(scratch) if commit else ROOT
        if commit:
            run("git", "-C", ROOT, "archive", f"--output={source}/source.tar", commit)
            run("tar", "-xf", source / "source.tar", "-C", source)
        # With the other build's units, a row could not show what a unit has broken.
        if not re.search(f'^version = "{version}"', (source / "Cargo.toml").read_text(), re.MULTILINE):
            raise SystemExit(f"{program} is {version}, but {commit or 'this tree'} is not: name its @COMMIT")
        shutil.copytree(source / "clients/python/src", folder / "python")
        if with_package:
            build_package(folder / "gms.deb", folder / "gms", f"DEB_VERSION={version}", source=source)
    return version


class Site(ABC):
    """Hosts with the numbers from 1. `cleanup` removes them."""

    def __init__(self, row: Row, folder: Path) -> None:
        self.row, self.folder = row, folder
        self.hosts = range(1, row.hosts + 1)
        for host in self.hosts:
            self.home(host).mkdir()

    @abstractmethod
    def enter(self, host: int) -> list[str]:
        """The start of a command that runs on that host."""

    @abstractmethod
    def own_settings(self, host: int) -> dict[str, object]:
        """The settings that this kind of site needs."""

    @abstractmethod
    def cut_power(self) -> None:
        """Kills all hosts, and boots them again. Their files stay as they are."""

    def disturb(self) -> None:
        raise ValueError("a row with the package has no network to disturb")

    def home(self, host: int) -> Path:
        return self.folder / f"h{host}"

    def write_files(self, builds: Path) -> None:
        shutil.copytree(builds, self.folder, copy_function=os.link, dirs_exist_ok=True)
        for host in self.hosts:
            settings = {**self.own_settings(host), **SECRETS[self.row.transport], **self.row.settings}
            if self.row.voters:
                settings["voters"] = self.row.voters
            text = "".join(f"{key} = {json.dumps(value)}\n" for key, value in settings.items() if value != "")
            (self.home(host) / "gms.toml").write_text(Template(text).substitute(N=host))

    def sh(self, host: int, script: str) -> "subprocess.CompletedProcess[str]":
        variables = [PATH, "HOME=/srv", f"N={host}", f"PACKAGE={json.dumps(self.row.package)}"]
        variables += [f"FLAGS={self.row.flags}"]
        # Linux shares the processor among sessions. In just one, all hosts would starve beside a compiler.
        shell = ["setsid", "--wait", "bash", "-ec", f"exec 2>&1; . /mnt/ordinary.sh\n{script}"]
        return attempt(*self.enter(host), "env", "-i", *variables, *shell)


def read_line(process: "subprocess.Popen[str]") -> str:
    assert process.stdout
    line = process.stdout.readline()
    assert line, f"{process.args!r} ended with {process.wait()}"
    return line


class Namespaces(Site):
    def __init__(self, row: Row, cleanup: ExitStack) -> None:
        super().__init__(row, Path(cleanup.enter_context(tempfile.TemporaryDirectory())))
        self.cleanup = cleanup
        self.lab = self.spawn(BENCH, "lend-network", row.network, row.hosts, min(row.seeds, row.hosts))
        self.described = dict(enumerate(json.loads(read_line(self.lab)), 1))
        self.inits = {host: self.boot(host) for host in self.hosts}

    def spawn(self, *command: object) -> "subprocess.Popen[str]":
        """Starts a process that ends with its input."""
        words, pipe = [str(word) for word in command], subprocess.PIPE
        return self.cleanup.enter_context(subprocess.Popen(words, stdin=pipe, stdout=pipe, text=True))

    def boot(self, host: int) -> "subprocess.Popen[str]":
        unshare = [
            *self.described[host]["enter"],
            "unshare",
            "--uts",
            "--pid",
            "--kill-child",
            "--mount-proc",
        ]
        init = self.spawn(*unshare, "bash", "-ec", INIT, self.folder, f"h{host}")
        read_line(init)
        return init

    def enter(self, host: int) -> list[str]:
        pid = self.inits[host].pid
        return f"nsenter --target={pid} --net --mount --uts --pid=/proc/{pid}/ns/pid_for_children".split()

    def own_settings(self, host: int) -> dict[str, object]:
        addresses = dict(flag.removeprefix("--").split("=") for flag in self.described[host]["flags"])
        return {**addresses, "socket": "/run/gms.sock", "state_dir": "/srv/state"}

    def cut_power(self) -> None:
        for init in self.inits.values():
            assert init.stdin
            init.stdin.close()
        for init in self.inits.values():
            init.wait()
        self.inits = {host: self.boot(host) for host in self.hosts}

    def disturb(self) -> None:
        print(file=self.lab.stdin, flush=True)
        read_line(self.lab)


class Containers(Site):
    def __init__(self, row: Row, cleanup: ExitStack) -> None:
        self.case = Systemd()
        self.case.setUp()
        cleanup.callback(self.case.doCleanups)
        super().__init__(row, self.case.folder)
        network = self.case.network("--internal")
        self.containers = {}
        for host in self.hosts:
            flags = [f"--hostname=h{host}", f"--network-alias=h{host}", f"--volume={self.home(host)}:/srv"]
            self.containers[host] = self.case.boot(network, "--cap-add=NET_ADMIN", *flags)

    def enter(self, host: int) -> list[str]:
        return ["docker", "exec", self.containers[host].id]

    def own_settings(self, host: int) -> dict[str, object]:
        return {"join": [f"h{seed}" for seed in self.hosts[: self.row.seeds]]}

    def cut_power(self) -> None:
        docker("kill", *(it.id for it in self.containers.values()))
        for container in self.containers.values():
            docker("start", container.id)
            self.case.until(container.has_booted)
