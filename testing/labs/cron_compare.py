#!/usr/bin/env python3
"""Runs one /etc/cron.d under Debian's cron and under `gms cron`, and compares files and mails.

Usage, as root: cron_compare.py GMS CRON

CRON is a folder with Debian's unpacked package. Each side has its own mounts, processes, network and
users. Both wait for the next full minute. A difference passes only if docs/guide/cron.md lists it.
"""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

GUIDE = Path(__file__).resolve().parents[2] / "docs/guide/cron.md"
# Both sides see their folder here, so paths in their output agree.
SITE = Path("/mnt")
DEADLINE_S = 300

# Each case is a file of the folder. `JOB` stands for the times and a user, and $OUT names a file to write.
SAME = {
    "user": "JOB id",
    "background": "# gms: stop-timeout=1ms\nJOB (sleep 2; touch $OUT) &",
    "root": "* * * * * root id; pwd",
    "home": "JOB pwd; echo $HOME $LOGNAME",
    "other-home": "HOME=/usr\nJOB pwd",
    "defaults": "JOB echo $SHELL $PATH $0; umask; nice",
    "shell": "SHELL=/bin/bash\nJOB echo $0 {a,b}",
    "path": "PATH=/bin:$PATH\nJOB echo $PATH",
    "values": 'A = one two \nB=" b"\nC=\'c\'\nD=""\nE=$A ~ # e\nJOB echo "[$A][$B][$C][$D][$E]"',
    "values-end-with-their-file": 'JOB echo "[$A]"',
    "order": "JOB echo 1$A\nA=a\nJOB echo 2$A\nA=b\nJOB echo 3$A",
    "logname": "LOGNAME=other\nJOB echo $LOGNAME",
    "zone": "TZ=JST-9\nJOB date +\\%Z >$OUT",
    "environment": "JOB env | grep -v -e ^GMS_ -e ^USER= -e ^SHLVL= -e ^_= | sort",
    "input": "JOB cat >$OUT%one%%100\\% \\n%",
    "unended-input": "JOB cat >$OUT%one",
    "spaced-input": "JOB cat >$OUT%one  ",
    "mailed-input": "JOB cat%one%two",
    "no-input": "JOB wc -c; tty",
    "percent": "JOB echo 100\\%",
    "cut-command": "SHELL=/bin/dash\nJOB echo $((7%4))",
    "backslashes": r"JOB /bin/echo 'a\\b\c'",
    "comment": "  # note\n\nJOB echo a # b",
    "blanks": "\t*\t*  * * *\tann \t echo 'a  b' >$OUT ",
    "fields": "0-29,30-59 */1 1-31 jan-DEC 0-7 ann echo due",
    "either-day": "* * 31 * sun-sat ann echo due",
    "own-group": "JOB sleep 600 & trap '' TERM; /bin/kill -- -$$ && wait $! 2>&-; echo $?",
    "new-group": "JOB perl -e 'print setpgrp, qq(\\n)'",
    "broken-pipe": "JOB yes | head -1",
    "descriptors": "JOB ls /proc/self/fd",
    "both-streams": "JOB echo a; echo b >&2; echo c",
    "silent": "JOB touch $OUT",
    "silent-failure": "JOB touch $OUT; false",
    "failure": "JOB echo a; exit 3",
    "no-program": "JOB no-such-program 2>/dev/null; echo $?",
    "mailto": "MAILTO=a@example.org,b@example.org\nJOB echo a",
    "no-mail": 'MAILTO=""\nJOB echo a | tee $OUT',
    "latin-1": "CONTENT_TYPE=text/plain; charset=ISO-8859-1\nJOB printf 'caf\\351\\n'",
    "encoding": "CONTENT_TRANSFER_ENCODING=base64\nJOB echo a | base64",
    "controls": r"JOB printf '\033[1mé\r\n.\nend'",
    "Link_1": "JOB echo a",
}
NEVER_RUN = {
    "never": "* * 31 2 * ann touch $OUT",
    "with.dot": "JOB touch $OUT",
    "copy~": "JOB touch $OUT",
    "foreign": "JOB touch $OUT",
    "foreign-link": "JOB touch $OUT",
    "group-writable": "JOB touch $OUT",
    "unknown-user": "* * * * * stranger touch $OUT",
    "expired": 'MAILTO=""\n* * * * * gone touch $OUT',
}
# With the start of each one's row in the guide.
DIFFERENT = {
    "wrong-line": ("0 25 * * * ann true\nJOB echo a", "A wrong line"),
    "no-newline": ("JOB echo a", "A file without its last newline"),
    "crlf": ("JOB echo a\r", "A carriage return"),
    "shell-message": ("JOB no-such-program", "dash runs a line"),
    "reboot": ("@reboot ann echo a", "`@reboot`"),
    "every": ("@every 1m ann echo a", "The shortest period"),
    "pam": ("JOB ulimit -n", "A job gets a PAM session"),
    "user-variable": ("JOB echo [$USER]", "`USER` is not set"),
    "no-home": ("* * * * * homeless pwd", "A job without a home"),
    "expired-mail": ("* * * * * gone echo a", "An expired account"),
    "long-output": ("JOB seq 20000", "The mail has all"),
    "late-output": ("JOB (sleep 1; echo late) &", "Debian's mail lacks"),
    "spaced-value": ('A="a "\nJOB echo "[$A]"', "A quoted value"),
    "subject": ("JOB  echo a ", "The subject"),
    "headers": ("JOB echo a", "The mail is from root"),
}

ETC = {
    "passwd": "root:x:0:0::/mnt:/bin/sh\nann:x:7001:7001::/mnt/did:/bin/bash\n"
    "gone:x:7002:7001::/mnt:/bin/sh\nhomeless:x:7003:7001::/nonexistent:/bin/sh",
    "shadow": "root:*:1::::::\nann:*:1::::::\ngone:*:1:::::1:\nhomeless:*:1::::::",
    "group": "root:x:0:\nann:x:7001:\nmail:x:7008:ann\ncrontab:x:7009:",
    "hosts": "127.0.0.1 localhost web",
    "crontab": "",
    # Debian's own file also sets the login's number, which a container may forbid.
    "pam.d/cron": "auth required pam_permit.so\naccount required pam_unix.so\nsession required pam_limits.so",
    "security/limits.conf": "ann soft nofile 777",
}
# gms gives it the job's variables, and cron lists them in the mail.
SENDMAIL = r"""#!/bin/sh
{ echo "Sent-By: $(id)"; cat; } >/mnt/mail/$$
cd /mnt/mail && mv $$ "${CASE:-$(sed -n 's/^X-Cron-Env: <CASE=\(.*\)>/\1/p' $$)}@$$"
"""
HEADERS = (b"Sent-By:", b"To:", b"Subject:", b"Content-", b"MIME-")


def prepare(site: Path, program: Path) -> None:
    files = {f"etc/{name}": text + "\n" for name, text in ETC.items()}
    for name, text in (SAME | NEVER_RUN | {name: it[0] for name, it in DIFFERENT.items()}).items():
        lines = text.replace("JOB", "* * * * * ann") + ("" if name == "no-newline" else "\n")
        files[f"etc/cron.d/{name}"] = f"CASE={name}\nOUT={SITE}/did/{name}\n{lines}"
    for name, text in (files | {"sbin/sendmail": SENDMAIL}).items():
        (site / name).parent.mkdir(parents=True, exist_ok=True)
        (site / name).write_bytes(text.encode())
    (site / "sbin/sendmail").chmod(0o755)
    for name in ("did", "mail", "run", "spool", "spool/cron", "spool/cron/crontabs"):
        (site / name).mkdir()
        (site / name).chmod(0o777)
    folder = site / "etc/cron.d"
    for name in ("Link_1", "foreign-link"):
        (folder / name).rename(site / name)
        (folder / name).symlink_to(SITE / name)
    for name in ("foreign", "foreign-link"):
        os.lchown(folder / name, 7001, 0)
    (folder / "group-writable").chmod(0o664)
    shutil.copy("/sbin/unix_chkpwd", site / "sbin")
    shutil.copy(program, site / site.name)


def until(what: str, condition: Callable[[], bool]) -> None:
    end = time.monotonic() + DEADLINE_S
    while not condition():
        if time.monotonic() > end:
            processes = subprocess.check_output(["ps", "-eHo", "state,wchan:20,args"], text=True)
            sys.exit(f"waited in vain until {what}:\n{processes}")
        time.sleep(0.2)


def run_cron() -> None:
    cron = subprocess.Popen([SITE / "cron", "-f"], env={"LANG": "C.UTF-8"})

    def is_idle() -> bool:
        sleeps = "nanosleep" in Path(f"/proc/{cron.pid}/wchan").read_text()
        states = subprocess.check_output(["ps", "-e", "-o", "state="], text=True).split()
        # This script, cron and ps remain.
        return sleeps and len(states) - states.count("Z") == 3

    until("cron has run its jobs", lambda: (SITE / "did/silent").exists() and is_idle())


def run_gms() -> None:
    flags = "--system --alone --bind 127.0.0.1:0 --http off --log-format json --finish-timeout 1m"
    # All jobs start at once, and must not cost the member its lease on a small machine.
    flags += " --member-timeout 15s"
    with (SITE / "log").open("wb") as log:
        command = [str(SITE / "gms"), "cron", "/etc/cron.d", *flags.split()]
        gms = subprocess.Popen(command, env={"PATH": "/usr/bin:/bin"}, stdout=log, stderr=log)

    def have_all_ended() -> bool:
        text = (SITE / "log").read_text(errors="replace")
        if gms.poll() is not None:
            sys.exit(text)
        lines = [json.loads(it)["fields"] for it in re.findall(r'(\{"timestamp".*\})\n', text)]
        ended = {it["role"] for it in lines if it.get("run") == "ended" and "code" in it}
        return any(it.get("jobs") == len(ended) for it in lines)

    until("gms has run its jobs", have_all_ended)
    # It sends the last mails before it ends.
    gms.terminate()
    gms.wait(DEADLINE_S)


def inside(site: Path) -> None:
    script = """ip link set lo up; hostname web
        mount --bind run /run; mount --bind spool /var/spool; mount --bind sbin /usr/sbin
        [ ! -e /dev/log ] || mount --bind /dev/null /dev/log
        mount --bind etc /etc; mount --bind . /mnt"""
    subprocess.run(["sh", "-ec", script], cwd=site, check=True)
    os.chdir(SITE)
    {"cron": run_cron, "gms": run_gms}[site.name]()


def seen(site: Path, case: str) -> set[bytes]:
    """The file and the mails of a case. On a slow machine, a second minute may repeat them."""
    found = set()
    if (file := site / "did" / case).exists():
        about = file.stat()
        found.add(f"{about.st_uid}:{about.st_gid} {about.st_mode:o} ".encode() + file.read_bytes())
    for mail in site.glob(f"mail/{case}@*"):
        head, _, body = mail.read_bytes().partition(b"\n\n")
        headers = [it for it in head.split(b"\n") if it.startswith(HEADERS) or case == "headers"]
        found.add(b"\n".join([*sorted(headers), b"", body]))
    return found


def compare(cron: Path, gms: Path) -> int:
    rows = GUIDE.read_text().split("\n## What is different\n")[1].split("\n## ")[0]
    failures = 0
    for case in (*SAME, *NEVER_RUN, *DIFFERENT):
        theirs, ours = seen(cron, case), seen(gms, case)
        if case in DIFFERENT:
            expected = f"a difference, and the guide's row {DIFFERENT[case][1]!r}"
            holds = theirs != ours and f"\n| {DIFFERENT[case][1]}" in rows
        else:
            expected = "the same result" if case in SAME else "no run"
            holds = theirs == ours and bool(ours) == (case in SAME)
        if not holds:
            failures += 1
            print(f"{case}: expected {expected}\n  cron: {theirs!r:.600}\n  gms:  {ours!r:.600}")
    print(f"{len(SAME) + len(NEVER_RUN)} cases must agree, {len(DIFFERENT)} must differ: {failures} failed")
    return failures


def main(gms: Path, cron: Path) -> bool:
    os.umask(0o022)
    unshare = ["unshare", "--mount", "--net", "--uts", "--pid", "--mount-proc", "--kill-child"]
    with tempfile.TemporaryDirectory() as folder:
        sites = {Path(folder, "cron"): cron / "usr/sbin/cron", Path(folder, "gms"): gms}
        for site, program in sites.items():
            prepare(site, program)
        sides = [subprocess.Popen([*unshare, sys.executable, __file__, str(site)]) for site in sites]
        return [side.wait() for side in sides] == [0, 0] and compare(*sites) == 0


if __name__ == "__main__":
    if len(sys.argv) == 2 and os.getpid() == 1:
        inside(Path(sys.argv[1]))
    elif len(sys.argv) == 3:
        sys.exit(not main(Path(sys.argv[1]), Path(sys.argv[2])))
    else:
        sys.exit(__doc__)
