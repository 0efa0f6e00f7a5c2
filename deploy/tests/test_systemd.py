"""The Debian package under a real systemd, installed by the commands of the deployment guide."""

import re
import shutil
from concurrent.futures import ThreadPoolExecutor

from engine import BASE, GMS, ROOT, Case, Container, attempt, docker, run

# systemd gets the container's own cgroup and nothing above it. Only the host's root cgroup lacks cgroup.type.
BOOT = """umount -R /sys/fs/cgroup; mount -t cgroup2 none /sys/fs/cgroup; test -e /sys/fs/cgroup/cgroup.type
mount --make-rshared /; exec /lib/systemd/systemd"""
# It needs to mount for the sandbox of gms.service. /sys and /proc/sys stay read-only.
FLAGS = ["--cap-add=SYS_ADMIN", "--security-opt=apparmor=unconfined", "--cgroupns=private", "--tmpfs=/run"]
FLAGS += ["--env=container=docker", "--stop-signal=RTMIN+3", "--stop-timeout=60", "--dns=127.0.0.1"]
JOB = "gms-job@report"


class Host(Container):
    def log(self) -> str:
        return attempt("docker", "exec", self.id, "journalctl", "--output=cat").stdout

    def show(self, unit: str, field: str) -> str:
        return self.sh(f"systemctl show --value --property={field} {unit}")

    def has_booted(self) -> bool:
        return self.can("systemctl is-system-running")


def commands_of_the_guide() -> list[str]:
    guide = (ROOT / "docs/guide/deploy.md").read_text()
    block = guide.split("as root on each:\n\n```sh\n")[1].split("```")[0]
    return re.findall(r"[^\n]*<<'EOF'\n.*?\nEOF|[^\n]+", block, re.DOTALL)


class Package(Case):
    def test_three_hosts_from_install_to_purge(self) -> None:
        if not shutil.which("dh"):
            self.skipTest("needs debhelper")
        self.build("gms.deb")
        run(GMS, "keygen", "--out", self.folder / "gms.key")
        network = self.network("--internal")
        self.hosts = first, second, third = [self.boot(network) for _ in range(3)]
        self.addresses = [it.address() for it in self.hosts]

        self.follow_the_guide(first)
        self.check_boot_without_a_majority(first)
        with ThreadPoolExecutor() as pool:
            list(pool.map(self.follow_the_guide, [second, third]))
        self.expect_whole_cluster()
        self.check_contents(first)
        self.check_job_settings(first)
        self.check_reload(first)
        self.build("newer.deb", "DEB_VERSION=999")
        runs = self.until(lambda: re.findall(r"report for \d\S+Z", "".join(it.log() for it in self.hosts)))
        self.assertEqual(len(runs), len(set(runs)))

        self.check_restarts(second)
        self.check_upgrade(second)
        self.check_leave(third)
        self.check_removal(first, second)

    def build(self, name: str, *settings: str) -> None:
        quickly = [f"DEB_PROGRAM={GMS}", "DPKG_DEB_COMPRESSOR_TYPE=none"]
        run("env", *quickly, *settings, ROOT / "scripts/deb.sh", self.folder / name)

    def boot(self, network: str) -> Host:
        flags = [f"--network={network}", f"--volume={self.folder}:/mnt:ro", "--workdir=/mnt"]
        host = self.containers[-1] = Host(self.start(*FLAGS, *flags, BASE, "sh", "-ec", BOOT).id)
        self.until(host.has_booted)
        return host

    def follow_the_guide(self, host: Host) -> None:
        commands = commands_of_the_guide()
        self.assertLessEqual(len(commands), 5)
        for command in commands:
            self.assertFalse(host.can("systemctl is-active gms || systemctl is-enabled gms"))
            host.sh(re.sub(r"10\.0\.0\.(\d)", lambda found: self.addresses[int(found[1]) - 1], command))

    def expect_whole_cluster(self) -> None:
        for host in self.hosts:
            self.until(host.has_cluster_of, 3)

    def check_boot_without_a_majority(self, host: Host) -> None:
        docker("restart", host.id)
        self.until(host.has_booted)
        self.assertEqual([host.show(unit, "SubState") for unit in ("gms", JOB)], ["running"] * 2)
        self.assertFalse(host.can("gms wait --ready --timeout 200ms"))

    def check_contents(self, host: Host) -> None:
        host.sh("cd /usr/share; ls man/man1/gms-lead.1.gz zsh/*/_gms fish/*/gms.fish")
        host.sh(". /usr/share/bash-completion/completions/gms; complete -p gms")
        self.assertEqual(host.sh(f"systemd-analyze verify --man=no gms.service {JOB}.service 2>&1"), "")
        self.assertEqual(host.sh("stat -c %U /var/lib/gms"), "gms")
        self.until(host.sh, "ls -A /var/lib/gms")
        host.sh("gms demo --members 3")

    def check_job_settings(self, host: Host) -> None:
        host.sh("touch /etc/gms/jobs/probe.conf")
        self.assertFalse(host.can("systemctl start gms-job@probe"))
        self.until(lambda: "COMMAND: set it in /etc/gms/jobs/probe.conf" in host.log())
        host.sh("printf 'COMMAND=date\\nGMS_SCHEDULE=often\\n' >/etc/gms/jobs/probe.conf")
        host.can("systemctl restart gms-job@probe")
        self.until(lambda: host.show("gms-job@probe", "ActiveState") == "failed")
        command = "(id -un; cat /proc/self/oom_score_adj /etc/gms/key) >new; mv new seen; sleep 1000"
        host.sh(f"echo 'COMMAND={command}' >/etc/gms/jobs/probe.conf; systemctl restart gms-job@probe")
        self.until(host.can, "test -e /var/lib/gms-job/probe/seen")
        usual = host.sh("cat /proc/1/oom_score_adj")
        self.assertEqual(host.sh("cat /var/lib/gms-job/probe/seen").split(), ["gms-job", usual])
        # In a container, systemd may be unable to apply a lower score.
        self.assertEqual([host.show(unit, "OOMScoreAdjust") for unit in ("gms", JOB)], [usual] * 2)

    def check_reload(self, host: Host) -> None:
        def keys() -> set[str]:
            return set(re.findall(r"\b[0-9a-f]{4}\b", host.sh("gms key status | tail -1")))

        pid, before = host.show("gms", "MainPID"), keys()
        host.sh("gms keygen >>/etc/gms/key; systemctl reload gms")
        self.until(lambda: keys() > before)
        self.assertEqual(host.show("gms", "MainPID"), pid)

    def check_restarts(self, host: Host) -> None:
        host.sh(f"mv /etc/gms/key /etc/gms/away; kill -KILL {host.show('gms', 'MainPID')}")
        # By default, systemd gives up after five starts.
        self.until(lambda: int(host.show("gms", "NRestarts")) > 6)
        host.sh("mv /etc/gms/away /etc/gms/key")
        self.expect_whole_cluster()

    def check_upgrade(self, host: Host) -> None:
        before = {unit: host.show(unit, "MainPID") for unit in ("gms", JOB)}
        host.sh("apt-get install -y ./newer.deb")
        for unit, pid in before.items():
            self.assertNotIn(host.show(unit, "MainPID"), ["0", pid])
            self.assertEqual(host.show(unit, "UnitFileState"), "enabled")
        self.expect_whole_cluster()

    def check_leave(self, host: Host) -> None:
        host.sh("gms leave")
        self.until(lambda: host.show("gms", "SubState") == "dead")
        host.sh("apt-get install -y ./newer.deb")
        self.assertEqual([host.show(unit, "SubState") for unit in ("gms", JOB)], ["dead", "running"])
        host.sh("systemctl start gms")
        self.expect_whole_cluster()

    def check_removal(self, host: Host, witness: Host) -> None:
        host.sh("apt-get remove -y gms; test -d /var/lib/gms")
        self.assertNotRegex(docker("top", host.id), "gms|sleep")
        self.until(witness.can, f"gms why {host.inspect('Config.Hostname')} | grep -w left")
        host.sh("apt-get purge -y gms; test ! -e /var/lib/gms; test -s /etc/gms/key")
        self.assertEqual(host.sh("find /etc/systemd -name 'gms*'"), "")
