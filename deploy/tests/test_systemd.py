"""The Debian package under a real systemd, installed by the commands of the deployment guide."""

import os
import random
import re
import shutil
import sys
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from engine import BASE, GMS, ROOT, Case, Container, attempt, docker, run, unique

# systemd gets the container's own cgroup and nothing above it. Only the host's root cgroup lacks cgroup.type.
BOOT = """umount -R /sys/fs/cgroup; mount -t cgroup2 none /sys/fs/cgroup; test -e /sys/fs/cgroup/cgroup.type
mount --make-rshared /; exec /lib/systemd/systemd"""
# It needs to mount for the sandbox of gms.service. /sys and /proc/sys stay read-only.
FLAGS = ["--cap-add=SYS_ADMIN", "--security-opt=apparmor=unconfined", "--cgroupns=private", "--tmpfs=/run"]
FLAGS += ["--env=container=docker", "--stop-signal=RTMIN+3", "--stop-timeout=60", "--dns=127.0.0.1"]
JOB = "gms-job@report"
# How often `gms lead` is killed alone, and how often with a random choice of its helpers.
KILLS = int(os.environ.get("GMS_TEST_KILLS", "3"))
# The writers cost no CPU until the test opens their pipe, and then outlast SIGTERM, as in a graceful stop.
# At their low priority, they can't delay the next owner and so hide an overlap.
# Each line is the time just before its write. A read from the idle pipe sleeps without a fork.
WRITERS = """write() { echo $EPOCHREALTIME >>/run/writes/$GMS_TOKEN; }
write
trap '' TERM; renice 19 $$ >/dev/null
pipe=/run/writes/go-$GMS_TOKEN; mkfifo $pipe
for _ in {1..100}; do (: <$pipe; while :; do write; read -t 0.1 <>$pipe; done) & done
echo "$GMS_TOKEN $(grep -om1 'gms-[a-z]*@writers.service' /proc/self/cgroup)" >>/run/writes/owners
wait"""

PACKAGES = tempfile.TemporaryDirectory()
BUILDING = threading.Lock()


class Host(Container):
    def log(self) -> str:
        return attempt("docker", "exec", self.id, "journalctl", "--output=cat").stdout

    def show(self, unit: str, field: str) -> str:
        return self.sh(f"systemctl show --value --property={field} {unit}")

    def has_booted(self) -> bool:
        return self.can("systemctl is-system-running")

    def processes_of_gms(self, unit: str) -> list[str]:
        listing = self.sh(f"systemctl status --full --lines=0 {unit} || :")
        return re.findall(r"─ *(\d+) \S*gms\S* ", listing)


def commands_of_the_guide() -> list[str]:
    guide = (ROOT / "docs/guide/deploy.md").read_text()
    block = guide.split("as root on each:\n\n```sh\n")[1].split("```")[0]
    jobs = (ROOT / "docs/guide/deploy-jobs.md").read_text()
    block += jobs.split("## A unit for one job\n\n```sh\n")[1].split("```")[0]
    return re.findall(r"[^\n]*<<'EOF'\n.*?\nEOF|[^\n]+", block, re.DOTALL)


def build_package(file: Path, program: Path, *settings: str, source: Path = ROOT) -> None:
    quickly = [f"DEB_PROGRAM={program}", "DPKG_DEB_COMPRESSOR_TYPE=none"]
    run("env", *quickly, *settings, source / "scripts/deb.sh", file)


class Systemd(Case):
    image = BASE

    def offer(self, name: str, *settings: str) -> None:
        """Puts the package into the hosts' working directory. All tests share one build for each name."""
        if not shutil.which("dh"):
            self.skipTest("needs debhelper")
        file = Path(PACKAGES.name, name)
        with BUILDING:
            if not file.exists():
                build_package(file, GMS, *settings)
        os.link(file, self.folder / name)

    def offer_as_released(self) -> None:
        """Also gives the package the name that the guide expects."""
        self.offer("gms.deb")
        os.link(self.folder / "gms.deb", self.folder / f"gms_0_{run('dpkg', '--print-architecture')}.deb")

    def boot(self, network: str, *flags: str) -> Host:
        flags += (f"--network={network}", f"--volume={self.folder}:/mnt:ro", "--workdir=/mnt")
        host = self.containers[-1] = Host(self.start(*FLAGS, *flags, self.image, "sh", "-ec", BOOT).id)
        self.until(host.has_booted)
        return host


class PlainUnit(Systemd):
    """A unit without `User=`, to which systemd gives no HOME."""

    def test_two_voters_return_after_a_power_cut(self) -> None:
        network = self.network("--internal")
        hosts = [self.boot(network, f"--volume={GMS}:/usr/bin/gms:ro") for _ in range(3)]
        join = ",".join(host.address() for host in hosts)
        unit = f"[Service]\nExecStart=/usr/bin/gms run --insecure --member-timeout 2s --join {join}"
        for host in hosts:
            host.sh(f"echo '{unit}' >/etc/systemd/system/plain.service; systemctl start plain")
        self.until(hosts[0].has_cluster_of, 3)
        for host in hosts:
            self.until(host.can, "test -e /root/.local/state/gms/*/seeds")
        for host in hosts:
            host.sh("systemctl kill --signal=KILL plain")
        for host in hosts[:2]:
            host.sh("systemctl restart plain")
        self.until(hosts[0].has_cluster_of, 2)


class Units(Systemd):
    """One host, set up without the package."""

    def setUp(self) -> None:
        super().setUp()
        shutil.copytree(ROOT / "deploy/systemd", self.folder, dirs_exist_ok=True)
        self.host = self.boot("none", f"--volume={GMS}:/usr/bin/gms:ro")
        self.host.sh("cp *.service *.path /etc/systemd/system; systemd-sysusers - <gms.sysusers")
        settings = 'bind = "127.0.0.1:7790"\nhttp = "0.0.0.0:7780"'
        self.host.sh(f"mkdir -p /etc/gms/jobs; echo '{settings}' >/etc/gms/gms.toml; systemctl start gms")
        self.until(self.host.has_cluster_of, 1)

    def test_jobs_and_commands(self) -> None:
        self.check_a_job_without_a_command_fails()
        self.check_a_job_that_would_lose_its_schedule_fails()
        self.check_a_job_can_write_to_its_home()
        self.check_a_crontab_runs_as_its_users()
        self.check_a_follower_gets_the_list()
        self.assertEqual(self.host.show("gms", "LimitNICE"), "40")  # 20 minus the nice value
        # The port is open for Prometheus, so it refuses writes.
        self.host.sh("gms lock x true; gms drain")

    def check_a_follower_gets_the_list(self) -> None:
        settings = "FLAGS='--serving --resync 1s'\nCOMMAND='cat >/run/serving'"
        self.host.sh(f"mkdir -p /etc/gms/followers; cat >/etc/gms/followers/all.conf <<EOF\n{settings}\nEOF")
        self.host.sh("systemctl start gms-follow@all")
        self.until(self.host.can, "grep -q serving /run/serving")
        self.host.sh("systemctl stop gms-follow@all")

    def check_a_job_without_a_command_fails(self) -> None:
        self.host.sh("cd /etc/gms/jobs; touch empty.conf; echo COMMAND= >blank.conf")
        for name in "missing", "empty", "blank":
            unit = f"gms-job@{name}"
            self.assertFalse(self.host.can(f"systemctl start {unit}"))
            self.assertEqual(
                [self.host.show(unit, it) for it in ("ActiveState", "NRestarts")], ["failed", "0"]
            )
            self.until(self.host.can, f"journalctl | grep 'COMMAND: set it in /etc/gms/jobs/{name}.conf'")

    def check_a_job_that_would_lose_its_schedule_fails(self) -> None:
        self.host.sh("printf 'COMMAND=true\\nexport GMS_SCHEDULE=@monthly' >/etc/gms/jobs/typo.conf")
        self.assertFalse(self.host.can("systemctl start gms-job@typo"))
        self.until(self.host.can, "journalctl | grep 'typo.conf, line 2: systemd skips this line'")

    def check_a_crontab_runs_as_its_users(self) -> None:
        self.host.sh("echo '@every 1s nobody id -un >>/tmp/cron' >/etc/gms/crontab; systemctl start gms-cron")
        self.until(self.host.can, "grep nobody /tmp/cron")
        self.host.sh("systemctl reload gms-cron; echo wrong >>/etc/gms/crontab")
        self.assertFalse(self.host.can("systemctl reload gms-cron"))
        self.host.sh("cd /etc/gms; mkdir cron.d; sed s/cron/folder/ crontab >cron.d/app; rm crontab")
        self.host.sh("systemctl stop gms-cron; rm -f /tmp/folder; systemctl start gms-cron")
        self.until(self.host.can, "grep nobody /tmp/folder")
        self.until(self.host.can, "(gms status || true) | grep 'cron.d/app: line 2'")
        self.host.sh("sed -i /wrong/d /etc/gms/cron.d/app; systemctl reload gms-cron")
        self.host.sh("systemctl stop gms-cron")

    def check_a_job_can_write_to_its_home(self) -> None:
        host = self.host
        command = "(echo $HOME; cat ~/.netrc) >new; touch ~/file; echo $? >>new; mv new seen; sleep 1000"
        host.sh("mkdir -p /var/lib/gms-job; echo password >/var/lib/gms-job/.netrc")
        host.sh("mkdir /run/systemd/system/gms-job@root.service.d; systemctl daemon-reload")
        host.sh("printf '[Service]\\nUser=root' >/run/systemd/system/gms-job@root.service.d/user.conf")
        for name, seen in ("usual", "/var/lib/gms-job/usual\npassword\n0"), ("root", "/root\n0"):
            host.sh(f"echo 'COMMAND={command}' >/etc/gms/jobs/{name}.conf; systemctl start gms-job@{name}")
            self.until(host.can, f"test -e /var/lib/gms-job/{name}/seen")
            self.assertEqual(host.sh(f"cat /var/lib/gms-job/{name}/seen"), seen)

    def test_a_check_sees_the_files_that_its_user_sees(self) -> None:
        # Each file takes the service out, as that of Percona's clustercheck does.
        for folder in "/tmp", "/var/tmp", "/dev/shm", "/home/deploy", "/run/user/1000":
            self.host.sh(f"install -Dm 644 /dev/null {folder}/off")
            self.assertEqual(self.exit_code_as_a_check(f"test ! -e {folder}/off"), 1, folder)
        self.host.sh("install -dm 777 /home/deploy /srv/shop")
        for folder in "/tmp", "/var/tmp", "/dev/shm":
            self.assertEqual(self.exit_code_as_a_check(f"mktemp -p {folder}"), 0, folder)
        self.assertEqual(self.exit_code_as_a_check("mktemp -p /home/deploy"), 1)

    def test_the_drop_in_of_the_manual_opens_the_sandbox(self) -> None:
        # The image has no sudo, which becomes root in the same way.
        self.host.sh("install -m 4755 /usr/bin/setpriv /usr/local/bin/as-root; install -dm 777 /srv/shop")
        self.host.sh("mknod /dev/disk0 c 1 3")
        checks = "as-root --reuid 0 --clear-groups true", "mktemp -p /srv/shop", "test -e /dev/disk0"
        self.assertNotIn(0, map(self.exit_code_as_a_check, checks))
        [drop_in] = re.findall(
            "```ini\n(.*?)```", (ROOT / "docs/reference/package.md").read_text(), re.DOTALL
        )
        file = "/etc/systemd/system/gms.service.d/override.conf"
        self.host.sh(f"install -Dm 644 /dev/stdin {file} <<'EOF'\n{drop_in}EOF")
        self.host.sh("systemctl daemon-reload; systemctl restart gms")
        self.until(self.host.has_cluster_of, 1)
        self.assertEqual(list(map(self.exit_code_as_a_check, checks)), [0, 0, 0])

    def exit_code_as_a_check(self, command: str) -> int:
        result = f"/run/gms/{unique()}"
        table = f'[service.web]\nhealth_cmd = "{command}; echo $? >{result}"'
        self.host.sh("sed -i '/^.service/,$d' /etc/gms/gms.toml")
        self.host.sh(f"echo '{table}' >>/etc/gms/gms.toml; systemctl reload gms")
        return int(self.until(self.host.sh, f"cat {result} || :"))

    def test_no_order_of_deaths_gives_two_owners(self) -> None:
        host, units = self.host, ["gms-job@writers.service", "gms-twin@writers.service"]
        host.sh("install -dm 777 /run/writes; install -m 666 /dev/null /run/writes/owners")
        host.sh(f"cat >/run/writers <<'EOF'\n{WRITERS}\nEOF")
        host.sh("echo 'COMMAND=exec bash /run/writers' >/etc/gms/jobs/writers.conf")
        # A candidate on the same host takes over soonest.
        host.sh("cp gms-job@.service /etc/systemd/system/gms-twin@.service")
        host.sh(f"systemctl start {' '.join(units)}")
        token, causes = 0, {}
        for kill in range(2 * KILLS):
            self.until(self.owner_after, token)
            self.until(lambda: all(len(host.processes_of_gms(it)) > 1 for it in units))
            token, owner = self.until(self.owner_after, token)
            main, processes = host.show(owner, "MainPID"), host.processes_of_gms(owner)
            # On a loaded machine, the turn may have lapsed meanwhile.
            if len(processes) > 1:
                # The first choice is all of them, which is what systemd kills first.
                count = len(processes) if kill == 1 else random.randint(1, len(processes))
                victims = random.sample(processes, count) if kill % 2 else [main]
                causes[token] = f"the kill of {victims} among {processes}"
                self.kill_amid_writes(token, victims, systemd_is_late=kill % 2 == 1)
                # The turn may outlast the loss of some helpers.
                host.can(f"kill -9 {main}")
        self.until(self.owner_after, token)
        spans = host.sh("cd /run/writes; for it in [0-9]*; do echo $it $(sort $it | sed -n '1p;$p'); done")
        turns = [
            (int(it[0]), float(it[1]), float(it[-1])) for it in map(str.split, spans.splitlines()) if it[1:]
        ]
        overlaps = [
            f"a write began {last - first:.4f} s late after {causes.get(token, 'a lapse')}"
            for (token, _, last), (_, first, _) in zip(turns, turns[1:])
            if last > first
        ]
        print(f"{len(overlaps)} overlaps in {len(causes)} kills under systemd", file=sys.stderr)
        self.assertGreaterEqual(len(causes), KILLS)
        self.assertTrue(any(last > first for _, first, last in turns), "no writer ran")
        self.assertEqual(overlaps, [])

    def kill_amid_writes(self, token: int, victims: list[str], systemd_is_late: bool) -> None:
        # systemd kills the writers within milliseconds, which hides most overlaps from a debug build.
        if systemd_is_late:
            docker("kill", "--signal=STOP", self.host.id)
        self.host.sh(
            f"cd /run/writes; turns=$(echo [0-9]*); exec 3<>go-{token}; sleep 0.1;"
            f"kill -9 {' '.join(victims)} || :;"
            'for _ in {1..15}; do [ "$turns" = "$(echo [0-9]*)" ] || break; sleep 0.1; done; sleep 0.3'
        )
        if systemd_is_late:
            docker("kill", "--signal=CONT", self.host.id)

    def owner_after(self, token: int) -> "tuple[int, str] | None":
        """The token and the unit of the newest turn whose writers all run, if that is a later one."""
        newest = self.host.sh("tail -1 /run/writes/owners").split()
        return (int(newest[0]), newest[1]) if newest and int(newest[0]) > token else None


class Package(Systemd):
    def test_three_hosts_from_install_to_purge(self) -> None:
        self.offer_as_released()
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
        self.offer("newer.deb", "DEB_VERSION=999")
        runs = self.until(lambda: re.findall(r"report for \d\S+Z", "".join(it.log() for it in self.hosts)))
        self.assertEqual(len(runs), len(set(runs)))

        self.check_crontab_of_the_guide(third)
        self.check_restarts(second)
        self.check_upgrade(second)
        self.check_leave(third)
        self.check_removal(first, second)

    def follow_the_guide(self, host: Host) -> None:
        commands = commands_of_the_guide()
        self.assertLessEqual(len(commands), 5)
        for command in commands:
            self.assertFalse(host.can("systemctl is-active gms || systemctl is-enabled gms"))
            host.sh(re.sub(r"10\.0\.0\.(\d)", lambda found: self.addresses[int(found[1]) - 1], command))

    def check_crontab_of_the_guide(self, host: Host) -> None:
        guide = (ROOT / "docs/guide/deploy-jobs.md").read_text()
        host.sh(guide.split("the same [crontab](cron.md):\n\n```sh\n")[1].split("```")[0])
        [job] = self.until(lambda: set(re.findall(r"^echo\S*", host.sh("gms jobs || :"), re.MULTILINE)))
        self.until(host.can, f"gms jobs run {job} --wait")
        self.until(host.can, "journalctl -u gms-cron | grep 'report for [0-9]'")
        host.sh("systemctl disable --now gms-cron")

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
        units = f"gms.service gms-{{boot,cron,follow@web}}.service gms-cron.path {JOB}.service"
        self.assertEqual(host.sh(f"systemd-analyze verify --man=no {units} 2>&1"), "")
        self.assertEqual(host.sh("stat -c %U /var/lib/gms"), "gms")
        self.until(host.can, "cd /var/lib/gms; test -s memo.a && test -s history")
        self.assertNotRegex(host.sh("cat /etc/default/gms"), "DURABLE|HISTORY")
        request = r"printf 'GET /v1/config HTTP/1.0\r\nHost: 127.0.0.1\r\n\r\n'"
        config = host.sh(f"exec 3<>/dev/tcp/127.0.0.1/7780; {request} >&3; cat <&3")
        self.assertRegex(config, '"durable_schedules": ?true')
        host.sh("gms demo --members 3")

    def check_job_settings(self, host: Host) -> None:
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
        # This is correct only together with the unit's state directory.
        host.sh("echo durable_schedules = true >>/etc/gms/gms.toml")
        host.sh("gms keygen >>/etc/gms/key; systemctl reload gms")
        self.until(lambda: keys() > before)
        host.sh("chown root /etc/gms/key")
        self.assertFalse(host.can("systemctl reload gms"))
        host.sh("chown gms /etc/gms/key; systemctl reload gms")
        self.assertEqual(host.show("gms", "MainPID"), pid)

    def check_restarts(self, host: Host) -> None:
        host.sh(f"mv /etc/gms/key /etc/gms/away; kill -KILL {host.show('gms', 'MainPID')}")
        self.until(lambda: int(host.show("gms", "NRestarts")) > 1)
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
