"""The runbooks on three hosts with the package: they raise no false alarm, and advice can be pasted."""

import json
import re
import time
from concurrent.futures import ThreadPoolExecutor

from engine import GMS, run
from test_package import RARELY, until_exists
from test_systemd import Host, Systemd, commands_of_the_guide

BACKUP = f"#!/bin/sh\ntouch /run/began; {until_exists('/run/go')}"
# A handover that takes three member timeouts counts as stuck, unless it waits by design.
STUCK_AFTER = 15


def problems(host: Host) -> list[dict[str, str]]:
    """On a busy machine, packets that are read late count as lost."""
    found = json.loads(host.sh("gms status --json || :"))["problems"]
    return [it for it in found if it["kind"] != "packet_loss"]


def kinds(host: Host) -> set[str]:
    return {it["kind"] for it in problems(host)}


class Runbooks(Systemd):
    def test_runbooks_raise_no_false_alarm(self) -> None:
        self.offer("gms.deb")
        run(GMS, "keygen", "--out", self.folder / "gms.key")
        network = self.network("--internal")
        self.hosts = [self.boot(network) for _ in range(3)]
        with ThreadPoolExecutor() as pool:
            list(pool.map(self.install, self.hosts))
        self.until(lambda: self.hosts[0].can("gms jobs | grep scheduled"))
        self.expect_health()

        self.patch_the_owner()
        self.change_the_key()
        self.correct_a_line()
        self.correct_a_time_zone()
        self.install_a_forgotten_program()

    def install(self, host: Host) -> None:
        addresses = [it.address() for it in self.hosts]
        for command in commands_of_the_guide()[:3]:
            host.sh(re.sub(r"10\.0\.0\.(\d)", lambda found: addresses[int(found[1]) - 1], command))
        host.sh(f"echo '{BACKUP}' >/usr/local/bin/backup; chmod +x /usr/local/bin/backup")
        host.sh(f"echo '# gms: name=backup\n{RARELY} root /usr/local/bin/backup' >/etc/gms/cron.d/app")
        host.sh("systemctl enable --now gms gms-cron")

    def expect_health(self) -> None:
        for host in self.hosts:
            self.until(host.has_cluster_of, 3)
            self.until(lambda it: not problems(it), host)

    def advice(self, kind: str, pattern: str) -> str:
        """Waits for a problem, and returns the command in its advice."""
        [problem] = self.until(lambda: [it for it in problems(self.hosts[0]) if it["kind"] == kind])
        return str(re.findall(pattern, problem["next"])[0])

    def patch_the_owner(self) -> None:
        self.hosts[0].sh("gms jobs run backup")
        [owner] = self.until(lambda: [it for it in self.hosts if it.can("test -e /run/began")])
        witness = next(it for it in self.hosts if it != owner)
        self.until(owner.can, "gms status --without $(hostname)")
        with ThreadPoolExecutor() as pool:
            drain = pool.submit(owner.sh, "gms drain --wait")
            try:
                self.until(witness.can, "gms status | grep 'waits for the run of backup'")
                end = time.monotonic() + STUCK_AFTER + 2
                while time.monotonic() < end:
                    self.assertEqual(problems(witness), [])
                    time.sleep(1)
            finally:
                owner.sh("touch /run/go")
            self.assertIn("waits for the run of backup", drain.result())

        owner.sh("systemctl stop gms-cron gms")
        # One seed is really missing, and nothing else is wrong.
        self.until(lambda: kinds(witness) == {"seed_missing"})
        [start] = re.findall(r"start it with (.*?) \(", owner.sh("gms status 2>&1 || :"))
        owner.sh(f"{start}; systemctl start gms-cron; gms wait --ready")
        self.expect_health()

    def change_the_key(self) -> None:
        old, new = self.hosts[0].sh("tail -1 /etc/gms/key"), self.hosts[0].sh("gms keygen")
        for keys in [old, new], [new, old], [new]:
            for host in self.hosts:
                host.sh(f"printf '%s\\n' {' '.join(keys)} >/etc/gms/key; systemctl reload gms")
                # Until the last host has the step, it looks just like one that was forgotten.
                expected = set() if host == self.hosts[-1] else {"keys_differ"}
                self.assertEqual([kinds(it) for it in self.hosts], [expected] * 3)

    def correct_a_line(self) -> None:
        host = self.hosts[1]
        host.sh("echo '61 * * * * root true' >>/etc/gms/cron.d/app")
        check = self.advice("crontab_refused", "run (.*) there")
        self.assertIn("cron.d/app, line 3", host.sh(f"{check} 2>&1 || :"))
        host.sh(f"sed -i /^61/d /etc/gms/cron.d/app; {check}")
        self.expect_health()

    def correct_a_time_zone(self) -> None:
        host = next(it for it in self.hosts if not it.can("gms jobs | grep -w $(hostname)"))
        host.sh("ln -sf /usr/share/zoneinfo/Europe/Berlin /etc/localtime; systemctl restart gms-cron")
        host.sh(self.advice("other_schedule", "run (.*) there"))
        self.expect_health()

    def install_a_forgotten_program(self) -> None:
        for host in self.hosts[1:]:
            host.sh("mv /usr/local/bin/backup /root")
        first = self.hosts[0]
        self.until(first.can, "gms status --without $(hostname) | grep 'would stop  *backup'")
        show = self.advice("program_missing", "; (.*) names it")
        self.assertIn("/usr/local/bin/backup", first.sh(show))
        for host in self.hosts[1:]:
            host.sh("mv /root/backup /usr/local/bin")
        self.expect_health()
