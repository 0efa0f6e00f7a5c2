"""The Debian package on one host: its defaults, boots and shutdowns, and upgrades from any caller."""

import shlex

import released
from engine import ROOT, attempt, docker, run
from test_systemd import Host, Systemd, build_package

UNITS = ["gms", "gms-cron", "gms-job@task"]
# Only `gms roles run` starts such a job.
RARELY = "0 0 29 2 *"
UPGRADE = "apt-get install -y --reinstall /mnt/gms.deb"
PATH = "PATH=/usr/sbin:/usr/bin:/sbin:/bin"


def until_exists(file: str) -> str:
    return f"until [ -e {file} ]; do sleep 0.2; done"


class OneHost(Systemd):
    def setUp(self) -> None:
        super().setUp()
        self.offer("gms.deb")

    def offer_release(self) -> None:
        """Builds the last release's package as old.deb."""
        program, source = self.path_in("GMS_RELEASED"), self.folder / "source"
        source.mkdir()
        run("git", "-C", ROOT, "archive", f"--output={source}.tar", released.COMMIT)
        run("tar", "-xf", f"{source}.tar", "-C", source)
        build_package(self.folder / "old.deb", program, f"DEB_VERSION={released.VERSION}", source=source)

    def install(self, package: str = "gms.deb", *flags: str) -> Host:
        self.host = self.boot("none", *flags)
        self.write("/etc/gms/gms.toml", 'bind = "127.0.0.1:7790"')
        self.write("/etc/gms/crontab", f"# gms: name=backup\n{RARELY} root echo secret")
        self.host.sh(f"apt-get install -y ./{package}")
        return self.host

    def write(self, file: str, text: str) -> None:
        self.host.sh(f"mkdir -p $(dirname {file}); echo {shlex.quote(text)} >{file}")

    def states(self) -> list[str]:
        return [f"{self.host.show(it, 'UnitFileState')} {self.host.show(it, 'ActiveState')}" for it in UNITS]

    def pids(self) -> list[str]:
        return [self.host.show(unit, "MainPID") for unit in UNITS]

    def run_now(self, job: str, *flags: str) -> None:
        self.until(self.host.can, f"gms roles run {job} {' '.join(flags)}")

    def may(self, user: str, command: str) -> bool:
        return self.host.can(f"runuser -u {user} -- gms {command}")

    def expect_stopped(self, unit: str) -> None:
        """Nothing is left that could start the unit."""
        self.assertIn(self.host.show(unit, "SubState"), ["dead", "failed"])
        self.assertEqual(self.host.sh("systemctl list-jobs --no-legend 'gms*'"), "")

    def expect_refusal(self, user: str, command: str) -> None:
        done = attempt("docker", "exec", self.host.id, "runuser", "-u", user, "--", "gms", *command.split())
        self.assertNotEqual(done.returncode, 0, f"{user} may use {command}")
        self.assertIn("gms-admin", done.stderr)


class Defaults(OneHost):
    def test_a_first_installation_is_closed_and_starts_nothing(self) -> None:
        host = self.install()
        self.check_nothing_starts()
        host.sh("useradd --groups gms-admin operator1; systemctl start gms gms-cron")
        self.run_now("backup", "--wait")
        self.check_only_operators_command()
        self.check_commands_find_the_member()

        host.sh("sed -i s/=gms-admin/=everyone/ /etc/default/gms; systemctl restart gms")
        self.until(self.may, "nobody", "roles run backup --wait")

        host.sh(
            "sed -i /^GMS_OPERATORS/d /etc/default/gms; apt-get remove -y gms; apt-get install -y ./gms.deb"
        )
        self.assertNotIn("GMS_OPERATORS", host.sh("cat /etc/default/gms"))
        self.assertEqual(self.states(), ["disabled inactive"] * 3)

        host.sh("apt-get purge -y gms; printf GMS_LOG=debug >/etc/default/gms; apt-get install -y ./gms.deb")
        self.assertEqual(host.sh("grep ^GMS /etc/default/gms"), "GMS_LOG=debug\nGMS_OPERATORS=gms-admin")

    def check_nothing_starts(self) -> None:
        scripts = self.host.sh("cat /var/lib/dpkg/info/gms.{pre,post}*")
        self.assertNotRegex(scripts, r"deb-systemd-invoke|systemctl.* (start|restart|stop|enable)")
        self.assertEqual(self.states(), ["disabled inactive"] * 3)
        # The first boot of an image applies the presets.
        self.host.sh(f"{UPGRADE}; systemctl preset gms gms-cron gms-boot")
        self.assertEqual(self.states(), ["disabled inactive"] * 3)
        self.assertEqual(self.host.sh("find /etc/systemd -name 'gms*'"), "")

    def check_only_operators_command(self) -> None:
        commands = ["roles run backup --wait", "roles logs backup", "roles pause backup", "drain"]
        for user in "nobody", "gms-job":
            for command in commands:
                self.expect_refusal(user, command)
            for command in "status", "roles", "lock x true":
                self.until(self.may, user, command)
        for command in [*commands, "undrain", "roles resume backup"]:
            self.host.sh(f"runuser -u operator1 -- gms {command}")

    def check_commands_find_the_member(self) -> None:
        host = self.host
        host.sh("gms doctor")
        self.assertRegex(host.sh("gms config show"), r"bind +127.0.0.1:7790 +/etc/gms/gms.toml")
        host.sh("""echo 'http = "off"' >>/etc/gms/gms.toml; systemctl restart gms""")
        self.until(host.can, "gms status")
        host.sh("sed -i /^http/d /etc/gms/gms.toml")

    def test_an_upgrade_tells_of_a_failed_restart(self) -> None:
        host = self.install()
        host.sh("mv /etc/gms/crontab /etc/gms/cron.d/app; systemctl start gms-cron")
        self.write("/etc/systemd/system/gms-cron.service.d/broken.conf", "[Service]\nExecStartPre=/bin/false")
        self.assertIn("a unit did not restart", host.sh(f"{UPGRADE} 2>&1"))

    def test_an_upgrade_restarts_nothing_that_would_stay_down(self) -> None:
        host = self.install()
        host.sh("systemctl start gms; cp /etc/gms/gms.toml /run/good.toml")
        host.sh("echo 'voters = 4' >>/etc/gms/gms.toml")
        before = host.show("gms", "MainPID")
        self.assertIn("still run the old release", host.sh(f"{UPGRADE} 2>&1"))
        self.assertEqual(host.show("gms", "MainPID"), before)
        host.sh("cp /run/good.toml /etc/gms/gms.toml; dpkg-reconfigure gms")
        self.until(lambda: host.show("gms", "MainPID") not in (before, "0"))

    def test_only_an_upgrade_keeps_the_hosts_drain(self) -> None:
        host = self.install()

        def drains() -> bool:
            return bool(host.sh("gms wait --ready; gms members --status draining --json | grep -o name || :"))

        host.sh("systemctl start gms; gms wait --ready; gms drain")
        before = host.show("gms", "MainPID")
        host.sh(UPGRADE)
        self.until(lambda: host.show("gms", "MainPID") not in (before, "0"))
        self.assertTrue(drains())
        self.until(host.can, "test ! -e /run/gms.upgrade")
        host.sh("systemctl restart gms")
        self.assertFalse(drains())

    def test_an_upgrade_adds_no_operators_and_keeps_units(self) -> None:
        self.offer_release()
        # A host that was first installed with 0.1.3 has no such line.
        self.install("old.deb").sh("sed -i /^GMS_OPERATORS/d /etc/default/gms")
        self.check_an_upgrade(operator="root")
        self.assertFalse(self.may("nobody", "roles run task"))

    def test_an_upgrade_keeps_closed_access_and_units(self) -> None:
        self.offer_release()
        self.install("old.deb")
        self.check_an_upgrade(operator="root")
        self.expect_refusal("nobody", "roles run task")

    def check_an_upgrade(self, operator: str) -> None:
        host = self.host
        self.write("/etc/gms/jobs/task.conf", f"COMMAND='echo done'\nGMS_SCHEDULE='{RARELY}'")
        defaults = host.sh("cat /etc/default/gms")
        for change, states in [
            (
                "enable gms gms-cron; systemctl stop gms-cron; systemctl start gms gms-job@task",
                ["enabled active", "enabled inactive", "disabled active"],
            ),
            (
                "disable gms gms-cron; systemctl start gms-cron; systemctl enable gms-job@task",
                ["disabled active", "disabled active", "enabled active"],
            ),
        ]:
            host.sh(f"apt-get install -y --allow-downgrades ./old.deb; systemctl {change}")
            self.assertEqual(self.states(), states)
            self.run_now("task", "--wait")
            before = set(self.pids()) - {"0"}
            host.sh("apt-get install -y ./gms.deb")
            self.until(lambda old: not old & set(self.pids()), before)
            self.until(lambda wanted: self.states() == wanted, states)
            self.assertEqual(host.sh("cat /etc/default/gms"), defaults)
            self.until(self.may, operator, "roles run task --wait")


class DropIns(OneHost):
    def test_a_first_installation_follows_its_drop_ins(self) -> None:
        host = self.install()
        host.sh("gms keygen --out /root/key")
        lines = ["[Service]", "LoadCredential=key:/root/key", "Environment=GMS_KEY=%d/key"]
        lines += ['Environment="GMS_TAG=site=a\\x20$b" GMS_NAME=%p-1 GMS_TRANSPORT=wrong']
        lines += ["UnsetEnvironment=GMS_TRANSPORT", "EnvironmentFile=%E/gms/*.env"]
        self.write("/etc/systemd/system/gms.service.d/site.conf", "\n".join(lines))
        self.write("/etc/systemd/system/service.d/all.conf", "[Service]\nEnvironment=GMS_LOG=warn")
        self.write("/etc/gms/site.env", "GMS_CLUSTER=orders")
        host.sh("chmod 600 /etc/gms/site.env; systemctl daemon-reload")
        # The credential does not exist yet.
        host.sh("gms config check; gms doctor; systemctl start gms; gms wait --ready")
        host.sh("systemctl reload gms; gms config check; gms doctor; runuser -u nobody -- gms doctor")
        shown = " ".join(host.sh("gms config show").split())
        for setting in [
            "key /run/credentials/gms.service/key gms.service",
            "tag site=a $b gms.service",
            "name gms-1 gms.service",
            "log warn gms.service",
            "transport udp default",
            "cluster orders /etc/gms/site.env",
        ]:
            self.assertIn(setting, shown)
        # A real mistake still fails, even in a file that only systemd may read.
        self.write("/etc/gms/site.env", "GMS_KEY=/etc/gms/missing")
        for command in "systemctl reload gms", "gms config check", "gms doctor":
            self.assertFalse(host.can(command), command)


class Boots(OneHost):
    def test_jobs_have_the_services_of_their_host(self) -> None:
        host = self.install()
        # The sleep gives systemd the time to stop the database, if it may.
        work = f"touch began; {until_exists('/run/stopping')}; sleep 2; cp /run/database result"
        self.write("/etc/gms/crontab", f"# gms: name=backup\n{RARELY} root {work}")
        self.write("/etc/gms/jobs/task.conf", f"COMMAND='{work}'\nGMS_SCHEDULE='{RARELY}'")
        database = f"{until_exists('/run/go')}; echo up >/run/database"
        self.service("database", "", database, "rm /run/database")
        self.service("first-to-stop", "multi-user.target", ":", "touch /run/stopping")
        self.service("client", "gms.service", ":")
        self.service("setup", "", "systemctl start gms-cron")
        host.sh(
            f"touch /run/go; systemctl enable --now database first-to-stop client setup {' '.join(UNITS)}"
        )
        for job in "backup", "task":
            self.run_now(job)
        self.until(host.can, "cat /root/began /var/lib/gms-job/task/began")

        docker("restart", host.id)
        self.assertEqual(host.sh("cat /root/result /var/lib/gms-job/task/result"), "up\nup")
        self.until(host.can, "systemctl is-active client && systemctl is-active gms")
        self.assertEqual(self.states(), ["enabled active", "enabled inactive", "enabled inactive"])
        self.check_a_stuck_boot_holds_only_the_jobs_that_ask_for_it()
        self.assertNotIn("ordering cycle", host.log())

    def check_a_stuck_boot_holds_only_the_jobs_that_ask_for_it(self) -> None:
        host = self.host
        self.write("/run/systemd/system/gms-job@task.service.d/a.conf", "[Unit]\nAfter=database.service")
        self.write("/run/systemd/system/gms-boot.service.d/a.conf", "[Service]\nEnvironment=WAIT_SECONDS=0")
        host.sh("systemctl is-active gms-boot; systemctl daemon-reload; systemctl restart gms-boot")
        self.until(host.can, "systemctl is-active setup")
        self.assertEqual(self.states(), ["enabled active", "enabled active", "enabled inactive"])
        host.sh("touch /run/go")
        self.until(host.has_booted)
        self.assertEqual(self.states(), ["enabled active"] * 3)
        self.until(lambda: host.show("gms-boot", "ActiveState") == "inactive")

    def service(self, name: str, after: str, start: str, stop: str = ":") -> None:
        lines = ["[Unit]", f"After={after}", "[Install]", "WantedBy=multi-user.target", "[Service]"]
        lines += [
            "Type=oneshot",
            "RemainAfterExit=yes",
            f"ExecStart=sh -c '{start}'",
            f"ExecStop=sh -c '{stop}'",
        ]
        self.write(f"/etc/systemd/system/{name}.service", "\n".join(lines))


class Callers(OneHost):
    def setUp(self) -> None:
        super().setUp()
        self.install()
        self.write("/etc/systemd/system/gms-job@task.service.d/root.conf", "[Service]\nUser=root")
        # A hook that is slow, as those of other packages are. A stop that begins too early kills apt in it.
        self.write("/etc/apt/apt.conf.d/slow", 'DPkg::Post-Invoke { "sleep 2"; };')

    def start_units(self, lines: dict[str, str], task: str = "sleep 1h") -> None:
        crontab = [f"# gms: name={name}\n{RARELY} root {line}" for name, line in lines.items()]
        self.write("/etc/gms/crontab", "\n".join([PATH, *crontab]))
        self.write("/etc/gms/jobs/task.conf", f"COMMAND='{task}'")
        self.host.sh(f"systemctl daemon-reload; systemctl start {' '.join(UNITS)}")

    def expect_restart(self, before: list[str]) -> None:
        self.until(lambda: not {"0", *before} & set(self.pids()))
        self.assertEqual(self.host.sh("dpkg --audit; dpkg-query -Wf '${Status}' gms"), "install ok installed")

    def test_jobs_upgrade_the_package(self) -> None:
        host = self.host
        service = f"{until_exists('/run/go')}; rm /run/go; {UPGRADE} && touch /run/by-service; sleep 1h"
        self.start_units({"upgrade": f"{UPGRADE} && sleep 2 && touch /run/by-line"}, service)
        for command, sign in [
            ("gms roles run upgrade", "/run/by-line"),
            ("touch /run/go", "/run/by-service"),
            (f"gms lock packages -- sh -c '{UPGRADE} && touch /run/by-lock'", "/run/by-lock"),
        ]:
            before = self.pids()
            self.until(host.can, command)
            self.expect_restart(before)
            host.sh(f"ls {sign}")

    def test_a_long_run_holds_up_no_upgrade_and_then_removes_the_package(self) -> None:
        host = self.host
        long = f"touch /run/began; {until_exists('/run/go')}; touch /run/finished"
        remove = f"apt-get purge -y gms && touch /run/removed; {until_exists('/run/end')}; touch /run/ended"
        self.start_units({"long": long, "remove": remove})
        self.run_now("long")
        self.until(host.can, "ls /run/began")
        before = self.pids()
        self.assertIn("will restart when their runs have ended", host.sh(UPGRADE))
        host.sh("touch /run/go")
        self.expect_restart(before)
        host.sh("ls /run/finished")

        self.run_now("remove")
        self.until(lambda: host.show("gms-cron", "ActiveState") == "deactivating")
        self.assertEqual(host.sh("ls /run/removed; dpkg --audit"), "/run/removed")
        self.assertEqual(host.show("gms-cron", "TimeoutStopUSec"), "17min")
        host.sh("touch /run/end")
        self.until(lambda: not host.sh("systemctl list-units --no-legend 'gms*.service'"))
        host.sh("ls /run/ended; test ! -e /usr/bin/gms; test ! -e /var/lib/gms")
        self.assertEqual(host.sh("find /run/systemd/system /run/gms-* -name 'gms*' || :"), "")
