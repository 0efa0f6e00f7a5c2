"""Identical replicas under the Debian package: the wait for a bootstrap, and restarts."""

import time
from concurrent.futures import ThreadPoolExecutor

from engine import GMS, attempt, run
from test_systemd import Host, Systemd

UNITS = ["gms", "gms-job@work"]
# All hosts share the kernel's clock, so their lines can be merged.
WORK = "while :; do echo $EPOCHREALTIME $GMS_TOKEN >>/run/work; sleep 0.2; done"
# Longer than WatchdogSec in gms.service.
WAIT_SECONDS = 35


class PackagedReplicas(Systemd):
    def test_one_bootstrap_outlasts_all_restarts(self) -> None:
        self.offer("gms.deb")
        run(GMS, "keygen", "--out", self.folder / "gms.key")
        network = self.network("--internal")
        self.hosts = [self.boot(network) for _ in range(3)]
        join = ",".join(it.address() for it in self.hosts)
        (self.folder / "gms.toml").write_text(f'join = ["any:{join}"]\nkey = "/etc/gms/key"\n')
        (self.folder / "work.sh").write_text(WORK)
        self.on_all_hosts(
            "apt-get install -y ./gms.deb; mkdir -p /etc/gms/jobs;"
            "install -o gms -m 600 gms.key /etc/gms/key; install -m 644 gms.toml work.sh /etc/gms;"
            "install -m 666 /dev/null /run/work;"
            "echo 'COMMAND=exec bash /etc/gms/work.sh' >/etc/gms/jobs/work.conf;"
            f"systemctl enable --now {' '.join(UNITS)}"
        )
        self.check_the_units_wait()
        self.bootstrap(self.hosts[0])
        self.expect_health_and_one_owner()

        for host in self.hosts:
            host.sh("systemctl restart gms")
            self.expect_health_and_one_owner()
        # The state directories keep the votes, so this needs no second bootstrap.
        self.on_all_hosts("systemctl restart gms")
        self.expect_health_and_one_owner()

    def on_all_hosts(self, script: str) -> None:
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda host: host.sh(script), self.hosts))

    def check_the_units_wait(self) -> None:
        time.sleep(WAIT_SECONDS)
        for host in self.hosts:
            self.until(host.can, "(gms status || :) | grep 'gms bootstrap'")
            host.sh("systemctl reload gms")
            self.expect_sound_units(host)
        self.assertEqual(self.work(), [])

    def bootstrap(self, host: Host) -> None:
        refused = attempt("docker", "exec", host.id, "runuser", "-u", "gms-job", "--", "gms", "bootstrap")
        self.assertNotEqual(refused.returncode, 0)
        self.assertIn("gms-admin", refused.stderr)
        host.sh("useradd --groups gms-admin operator1")
        self.assertIn("Started a new cluster", host.sh("runuser -u operator1 -- gms bootstrap"))

    def expect_sound_units(self, host: Host) -> None:
        for unit in UNITS:
            self.assertEqual([host.show(unit, it) for it in ("SubState", "NRestarts")], ["running", "0"])
        # A restart resets the unit's result, so only the journal shows a stop that failed.
        self.assertNotIn("gms.service: Failed with result", host.log())

    def work(self) -> list[tuple[int, str]]:
        """The token and the host of each line that the job has written, oldest first."""
        lines = [(it.split(), host.id) for host in self.hosts for it in host.sh("cat /run/work").splitlines()]
        return [(int(words[1]), host) for words, host in sorted(lines)]

    def expect_health_and_one_owner(self) -> None:
        for host in self.hosts:
            self.until(host.has_replicas, 3)
            self.expect_sound_units(host)
        before = len(self.work())
        self.until(lambda: len(self.work()) > before + 5)
        lines = self.work()
        tokens = [token for token, _ in lines]
        self.assertEqual(tokens, sorted(tokens), "two turns overlapped")
        self.assertEqual(len(set(lines)), len(set(tokens)), "two hosts had one token")
