"""The package on a host as it comes: its journal, empty folders, files from other systems, and mistakes."""

from engine import ROOT
from test_package import RARELY, OneHost


class Journal(OneHost):
    def start_jobs(self, **lines: str) -> None:
        self.install()
        jobs = [f"# gms: name={name}\n{RARELY} root {line}" for name, line in lines.items()]
        self.write("/etc/gms/crontab", "\n".join(jobs))
        self.host.sh("systemctl start gms gms-cron")

    def expect_line(self, unit: str, text: str) -> None:
        self.until(self.host.can, f"journalctl --unit {unit} --lines 50 | grep '{text}'")

    def shrink_the_journal(self) -> None:
        self.write(
            "/etc/systemd/journald.conf.d/small.conf", "[Journal]\nSystemMaxUse=64M\nRuntimeMaxUse=64M"
        )
        self.host.sh("systemctl restart systemd-journald; systemd-cat --identifier other echo precious")

    def expect_the_older_line(self) -> None:
        self.assertEqual(self.host.sh("journalctl --identifier other --output cat"), "precious")

    def test_a_flood_costs_no_other_line(self) -> None:
        self.start_jobs(flood="seq 300000", fails="echo why; false")
        self.shrink_the_journal()
        self.write("/etc/gms/jobs/task.conf", f"COMMAND='seq 300000; false'\nGMS_SCHEDULE='{RARELY}'")
        self.host.sh("systemctl start gms-job@task")
        self.run_now("flood", "--wait")
        self.expect_line("gms-cron", "flood: 10000$")
        self.expect_line("gms-cron", "flood: further output is left out")
        self.host.sh("gms jobs logs flood | grep 300000")
        self.run_now("fails")
        self.expect_line("gms-cron", "fails: why")
        self.expect_line("gms-cron", "fails: run failed")
        self.run_now("task")
        self.expect_line("gms-job@task", "task: run failed")
        self.expect_the_older_line()

    def test_a_flooding_service_hides_no_warning(self) -> None:
        host = self.install()
        self.shrink_the_journal()
        self.write(
            "/etc/gms/jobs/task.conf", "COMMAND='[ -e ran ] && sleep 1h; touch ran; seq 300000; false'"
        )
        self.assertIn("=30s", host.sh("systemctl show --property LogRateLimitIntervalUSec gms-job@task"))
        # The unit's limit holds for one interval. On a busy host, this flood would last for several.
        self.write("/etc/systemd/system/gms-job@.service.d/log.conf", "[Service]\nLogRateLimitIntervalSec=1h")
        host.sh("systemctl daemon-reload")
        host.sh("systemctl start gms; gms wait --ready; systemctl start gms-job@task")
        self.until(host.can, "journalctl --unit gms-job@task --priority warning | grep 'task: the program'")
        self.expect_the_older_line()

    def test_a_file_gets_all_output(self) -> None:
        self.start_jobs(flood="seq 20000")
        lines = "[Service]\nStandardOutput=append:/run/output\nStandardError=journal"
        self.write("/etc/systemd/system/gms-cron.service.d/file.conf", lines)
        self.host.sh("systemctl daemon-reload; systemctl restart gms-cron")
        self.run_now("flood", "--wait")
        self.until(self.host.can, "[ $(grep -c OUT /run/output) = 20000 ]")

    def test_output_keeps_its_label_and_has_the_documented_readers(self) -> None:
        self.start_jobs(x=r"printf 'secret\0WARN forged\n'")
        host = self.host
        self.run_now("x", "--wait")
        self.expect_line("gms-cron", "OUT   x: secret.u0000WARN forged")
        # The image leaves out this step of the boot, which opens the journal to its groups.
        host.sh("systemd-tmpfiles --create --prefix=/var/log/journal --prefix=/run/log/journal")
        host.sh("useradd --groups adm,systemd-journal reader")
        self.expect_refusal("reader", "jobs logs x")
        host.sh("runuser -u reader -- journalctl --unit gms-cron | grep secret")

        guide = (ROOT / "docs/guide/security.md").read_text()
        host.sh(guide.split("send it to a private file:\n\n```sh\n")[1].split("```")[0])
        self.run_now("x", "--wait")
        self.until(host.can, "grep secret /var/log/gms-cron.log")
        self.assertEqual(host.sh("journalctl | grep -c secret"), "1")
        self.assertFalse(host.can("runuser -u reader -- cat /var/log/gms-cron.log"))


class Folders(OneHost):
    def add_job(self, file: str, name: str) -> None:
        self.write(f"/etc/gms/{file}", f"# gms: name={name}\n{RARELY} root true")

    def test_a_file_runs_however_empty_the_folder_was(self) -> None:
        host = self.install()
        host.sh("rm /etc/gms/crontab; systemctl start gms gms-cron")
        self.assertEqual(host.show("gms-cron", "ActiveState"), "inactive")
        self.add_job("cron.d/app", "first")
        self.run_now("first", "--wait")

        host.sh("systemctl stop gms-cron; cd /etc/gms/cron.d; rm app; touch .placeholder")
        self.assertEqual(host.show("gms-cron.path", "ActiveState"), "inactive")
        host.sh("systemctl start gms-cron; systemctl is-active gms-cron")
        self.add_job("cron.d/app", "second")
        self.run_now("second", "--wait")

    def test_the_setups_of_the_guide_get_no_warning(self) -> None:
        host = self.install()
        host.sh("systemctl start gms; gms wait --ready; systemctl start gms-cron")
        self.run_now("backup", "--wait")
        host.sh("systemctl reload gms-cron; systemctl stop gms-cron")
        host.sh("mv /etc/gms/crontab /etc/gms/cron.d/app; systemctl start gms-cron")
        self.run_now("backup", "--wait")
        host.sh("systemctl reload gms-cron")
        self.assertNotRegex(host.sh("journalctl --unit gms-cron"), "WARN|warning")


class Mistakes(OneHost):
    def test_a_member_that_cannot_start_shows_and_heals(self) -> None:
        host = self.install()
        host.sh("""gms keygen --out /etc/gms/key; echo 'key = "/etc/gms/key"' >>/etc/gms/gms.toml""")
        self.expect_failure_until("chown gms /etc/gms/key")

        # A port in use gives another exit code.
        host.sh("systemctl stop gms; systemd-run --unit other gms run --bind 127.0.0.1:7790")
        self.until(host.can, "gms wait --ready")
        self.expect_failure_until("systemctl stop other")

        host.sh("chown root /etc/gms/key; systemctl restart gms || :")
        self.until(host.can, "systemctl status gms | grep '─.* sleep [1-5]$'")
        host.sh("systemctl stop gms")
        self.expect_stopped("gms")

        # A start during the pause reports the next try, and not the last one.
        self.assertFalse(host.can("systemctl start gms"))
        self.until(host.can, "systemctl status gms | grep '─.* sleep [1-5]$'")
        host.sh("chown gms /etc/gms/key; systemctl start gms")

    def expect_failure_until(self, repair: str) -> None:
        self.assertFalse(self.host.can("systemctl start gms"))
        self.until(lambda: int(self.host.show("gms", "NRestarts")) > 1)
        self.assertFalse(self.host.can("systemctl is-active gms"))
        self.host.sh(repair)
        self.until(self.host.can, "systemctl is-active gms && gms wait --ready")

    def test_the_check_of_a_job_agrees_with_systemd(self) -> None:
        host = self.install()
        schedule, command = b"GMS_SCHEDULE='0 3 * * *'\n", b"COMMAND=true\n"
        starts = [b"", b"\xef\xbb\xbf", b"\xef\xbb\xbf# a\n", b"\xc2\xa0", b" \t", b"# caf\xe9\n", b"# a\0\n"]
        starts += [b"# a \\\n", b"# a \\\\\n", b"# a \\\r\n", b"# a\r", b"A=caf\xe9\n", b"A='b\n", b"A=b\\\n"]
        starts += [b'A="b\\"\n', b"A='b\\'\n", b"A=b\\\r\n", b"A=b\r", b"export "]
        files = [start + schedule + command for start in starts] + [
            (schedule + command).decode().encode("utf-16")
        ]
        for file in files:
            (self.folder / "job.conf").write_bytes(file)
            has_schedule = host.can(
                "systemd-run --wait --collect --property EnvironmentFile=-/mnt/job.conf printenv GMS_SCHEDULE"
            )
            self.assertEqual(host.can("gms config check job.conf"), has_schedule, file)
