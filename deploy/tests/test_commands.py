"""Every command works on a first installation of the package, without an address or a secret."""

import re
import shlex

from engine import attempt
from test_package import RARELY, OneHost

FIRST, SECOND = "127.0.0.1:7790", "127.0.0.1:7791"
OWN_PORTS = "--bind 127.0.0.1:0 --http off"
# `shows TEXT COMMAND…` runs an endless command until it has printed the text.
# `soon COMMAND…` repeats a command that must wait for the cluster.
HELPERS = """
shows() {
    : >out; "${@:2}" >out 2>&1 &
    until grep -q "$1" out; do kill -0 $! || { cat out >&2; false; }; sleep 0.1; done
    kill $!; wait $! || :
}
soon() { for _ in {1..60}; do "$@" && return; sleep 0.5; done; false; }
"""
TOUR = f"""
gms wait --ready --members 2
soon gms jobs run backup --wait
soon sh -c 'gms jobs logs backup | grep secret'
shows secret gms jobs logs backup --follow
gms jobs show backup | grep 'echo secret'
gms jobs | grep backup; gms roles | grep backup
gms jobs pause backup; gms jobs resume backup; gms jobs pause --all; gms jobs resume --all
soon sh -c 'gms status | grep "On b: --join"'
gms doctor; gms config check; gms config show; gms config init
gms members; gms view; gms history; gms why b; gms events --last 5
gms key status; gms seeds; gms versions; gms recover
{{ gms bootstrap 2>&1 || :; }} | grep 'Fixed seeds start by themselves'
{{ gms certs status 2>&1 || :; }} | grep 'needs --transport quic'
shows first gms members --watch; shows 'On b: --join' gms status --watch
shows first env TERM=xterm script -qfc 'stty rows 40 cols 120; gms top' /dev/null
soon gms jobs run long; shows begun gms jobs logs long --follow
gms jobs stop long --wait; gms jobs ack long; gms jobs forget-standbys --all
{{ gms jobs forget-standbys long 2>&1 || :; }} | grep 'not down to its last host'
gms lock x true; gms lead once --at 127.0.0.1:7780 --exit -- true
echo '@every 1s echo tick$((1 + 1))' >jobs; shows tick2 gms cron jobs --at 127.0.0.1:7780
soon gms jobs forget crontab:jobs
soon gms jobs move web --to first
gms drain --wait; gms undrain; gms tag set zone=a; gms tag remove zone
gms check b; gms suspect b
gms seeds add {SECOND}; soon gms seeds remove {SECOND}; gms seeds set {FIRST}
gms versions limit 4
gms keygen --out key; gms certs ca; gms certs member a; gms completions bash; mkdir man; gms man man
shows joined gms run {OWN_PORTS} --json --trace trace.jsonl
gms simulate --members 3 --for 10s --crash 1 --at 5s
gms demo --members 3 --member-timeout 5s
gms diagram trace.jsonl --from 2000-01-01T00:00:00Z --out trace.mmd
gms remove b --reason test; gms leave
"""


class Commands(OneHost):
    def test_a_first_installation_serves_every_command_to_root(self) -> None:
        self.tour("root")
        # The package has a manual page for each command, so a new one can't be forgotten.
        pages = set(re.findall(r"/man1/(gms-[a-z-]+)\.1", self.host.sh("dpkg -L gms")))
        self.assertIn("gms-jobs-logs", pages)
        used = TOUR.replace(" ", "-")
        # `gms roles` has the subcommands of `gms jobs`.
        self.assertEqual([it for it in pages if it.replace("-roles-", "-jobs-") not in used], [])

    def test_an_operator_may_use_every_command(self) -> None:
        self.tour("operator1")

    def tour(self, user: str) -> None:
        host = self.install()
        self.write("/etc/gms/gms.toml", f'name = "first"\nbind = "{FIRST}"\njoin = "{FIRST}"')
        self.write("/etc/gms/cron.d/long", f"# gms: name=long\n{RARELY} root echo begun; sleep 1h")
        host.sh("useradd --create-home --groups gms-admin operator1")
        host.sh(f"runuser -u {user} -- sh -ec 'gms config check; gms doctor'")
        host.sh("systemctl start gms gms-cron; gms wait")
        # Some commands need another member, and a role that can move. `gms seeds add` needs it to have
        # the new list, which status reports until then.
        second = f"--name b --bind {SECOND} --join {FIRST},{SECOND} --http off --operators gms"
        host.sh(f"systemd-run gms lead web {second} --state-dir /run/b --durable-schedules -- sleep 1h")
        self.until(host.can, "gms roles | grep '^web .* b '")
        host.sh("systemd-run gms lead web --at 127.0.0.1:7780 -- sleep 1h")
        failures = []
        for line in TOUR.strip().splitlines():
            script = shlex.quote(f"{HELPERS}cd; {line}")
            command = f"timeout 60 runuser -u {user} -- bash -o pipefail -ec {script}"
            done = attempt("docker", "exec", host.id, "sh", "-c", command)
            if done.returncode:
                failures.append(f"{line}\n{done.stdout[-500:]}{done.stderr[-500:]}")
        if failures:
            self.fail("\n".join(failures))
