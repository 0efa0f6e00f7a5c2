#!/usr/bin/env python3
"""Has the newest release write the records that testing/released/README.md describes.

Usage, as root: record.py GMS [PART...]    Needs iproute2, nftables, libfaketime, tzdata and Helm.

The members run in a new network namespace, with their clock set back, so their times are past on every
machine. Inputs that the release's folder lacks are copied from the release before.
"""

from __future__ import annotations

import json
import os
import re
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

Process = subprocess.Popen[bytes]

ROOT = Path(__file__).resolve().parents[2]
RECORDS = ROOT / "testing/released"
*_, PREVIOUS, NEWEST = (line.split() for line in (RECORDS / "releases.txt").read_text().splitlines())
VERSION, COMMIT = NEWEST[:2]
FOLDER = RECORDS / COMMIT[:7]
INPUTS = ["*.crontab", "cron.d/*", "*.toml", "chart/values.yaml"]
PAST = {
    "LD_PRELOAD": "/usr/$LIB/faketime/libfaketimeMT.so.1",
    "FAKETIME": "-1000d",
    "FAKETIME_DONT_FAKE_MONOTONIC": "1",
}
# A century ahead, so that no clock alone gives a larger token.
TOKEN = 4_950_000_000_000_000
THREE = "127.0.0.1:11001,127.0.0.1:11002,127.0.0.1:11003"
DURABLE = "--durable-schedules --member-timeout 3s"
# A release may change text for people.
TEXTS = {"text", "sentence", "summary", "advice"}
PERIODIC = '"message":"Heartbeat'
LOSS = """add table inet loss
add chain inet loss input { type filter hook input priority 0; }
add rule inet loss input udp sport 11002 numgen random mod 100 < 65 drop"""

processes: list[Process] = []


def command(line: str) -> list[str]:
    return [sys.argv[1], *shlex.split(line)]


def gms(line: str, code: int = 0, cwd: Path | None = None) -> str:
    done = subprocess.run(command(line), env=os.environ | PAST, cwd=cwd, capture_output=True, timeout=90)
    assert done.returncode == code, done
    return done.stdout.decode()


def spawn(line: str, is_past: bool = True) -> Process:
    variables = os.environ | (PAST if is_past else {})
    with open("log", "a") as log:
        process = subprocess.Popen(command(line), env=variables, stdout=log, stderr=log)
    processes.append(process)
    return process


def member(name: str, n: int, flags: str, is_past: bool = True) -> Process:
    return spawn(f"run --name {name} --bind 127.0.0.1:1100{n} --http 127.0.0.1:1200{n} {flags}", is_past)


def at(n: int = 1) -> str:
    return f"--at 127.0.0.1:1200{n}"


def stop(process: Process) -> None:
    process.terminate()
    process.wait(60)


def kill(*victims: Process) -> None:
    # None may notice the end of another.
    for number in signal.SIGSTOP, signal.SIGKILL:
        for it in victims:
            it.send_signal(number)
    for it in victims:
        it.wait()


def until(what: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + 180
    while time.monotonic() < deadline:
        with suppress(OSError, KeyError, TypeError):
            if condition():
                return
        time.sleep(0.05)
    sys.exit(f"waited in vain for {what}: see {os.getcwd()}")


def until_written(file: str, text: str, count: int = 1) -> None:
    until(f"{text} in {file}", lambda: Path(file).read_text().count(text) >= count)


def ready(members: int, n: int = 1) -> None:
    gms(f"wait --ready --members {members} --timeout 60s {at(n)}")


def ask(route: str, n: int = 1, body: object = None) -> Any:
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(f"http://127.0.0.1:1200{n}{route}", data)
    request.add_header("Content-Type", "application/json")
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=30) as answer:
        return json.load(answer)


def progress(job: str, n: int = 1) -> Any:
    return ask(f"/v1/roles/{job}", n)["job"]["progress"]


def only(fields: Any, names: str) -> Any:
    return {name: value for name, value in fields.items() if name in names.split()}


def without(value: Any, names: set[str]) -> Any:
    if isinstance(value, dict):
        return {name: without(it, names) for name, it in value.items() if name not in names}
    return [without(it, names) for it in value] if isinstance(value, list) else value


def lines(fields: dict[str, Any]) -> str:
    """JSON with a line for each field."""
    rows = (f"{json.dumps(name)}: {json.dumps(value)}" for name, value in fields.items())
    return "{\n" + ",\n".join(rows) + "\n}"


def write(name: str, text: str) -> None:
    (FOLDER / name).write_text(text.rstrip("\n") + "\n")


def keep_folder(source: str, name: str) -> None:
    shutil.rmtree(FOLDER / name, ignore_errors=True)
    shutil.copytree(source, FOLDER / name)


def token_file(name: str, token: int = TOKEN) -> str:
    Path(name).write_text(f"{token}\n")
    return f"--token-file {name}"


def lead(job: str, schedule: str, script: str, flags: str = "", n: int = 1) -> Process:
    client = spawn(f"lead {job} --schedule '{schedule}' --time-zone UTC {flags} {at(n)} -- sh -c '{script}'")
    until(f"the schedule of {job}", lambda: progress(job, n))
    return client


def begin_run(job: str) -> None:
    gms(f"jobs run {job} {at()}")
    until(
        f"a run of {job}",
        lambda: any(f'"role":"{job}"' in it.read_text() for it in Path().glob("**/runs/*.json")),
    )


def run_and_pause(job: str, schedule: str, n: int = 1) -> None:
    client = lead(job, schedule, f"echo {job}", n=n)
    gms(f"jobs run {job} --wait {at(n)}")
    gms(f"jobs pause {job} {at(n)}")
    until(f"the pause of {job}", lambda: progress(job, n)["paused_ms"])
    stop(client)


def leave_notice(job: str, script: str, flags: str = "", is_stopped: bool = False) -> None:
    """Has a run fail, whose notice nobody takes."""
    client = lead(job, "@yearly", script, f"--on-failure false {flags}")
    if is_stopped:
        begin_run(job)
        gms(f"jobs stop {job} {at()}")
    else:
        gms(f"jobs run {job} {at()}")
    until(f"a notice of {job}", lambda: progress(job)["notices"])
    stop(client)


def job_answers(jobs: list[str]) -> dict[str, Any]:
    answers = {"/v1/view": only(ask("/v1/view"), "timing")}
    for name in jobs:
        route = f"/v1/roles/{name}"
        # A new cluster renews these two.
        job = without(ask(route)["job"], {"version", "revision"})
        answers[route] = {"job": only(job, "schedule progress")}
        answers[f"{route}/runs"] = without(ask(f"{route}/runs"), TEXTS)
    return answers


def plain_files() -> None:
    git = ["git", "-C", str(ROOT)]
    golden = [*git, "show", f"{COMMIT}:gms-core/src/message/codec/golden.txt"]
    write("wire.txt", subprocess.check_output(golden, text=True))
    gms("certs ca --valid-for 36000d --out .")
    gms("certs member a --valid-for 35000d --out .")
    for name in "ca.key", "ca.pem", "a.key", "a.pem":
        write(name, Path(name).read_text())
    for name in "scenario.toml", "replicas.toml":
        write(name, gms(f"simulate --print-scenario --scenario {name}", cwd=FOLDER))

    # The keys of a service's table are in services.toml.
    settings, _ = gms("config init").split("[service.")
    offered = set(re.findall(r"(?m)^#? ?(\w+) =", settings))
    filled = set(re.findall(r"(?m)^(\w+) =", (FOLDER / "settings.toml").read_text()))
    assert offered and offered <= filled, f"fill in {offered - filled} in {FOLDER}/settings.toml"

    subprocess.run([*git, "archive", f"--output={os.getcwd()}/chart.tar", COMMIT, "deploy/helm"], check=True)
    shutil.unpack_archive("chart.tar")
    for name, flags in ("default", []), ("custom", [f"--values={FOLDER}/chart/values.yaml"]):
        helm = ["helm", "template", "orders", "deploy/helm/gms", *flags]
        write(f"chart/{name}.yaml", subprocess.check_output(helm, text=True))


def crontabs() -> None:
    for name, files in [
        ("user", "user.crontab"),
        ("zones", "zones.crontab"),
        ("system", "system.crontab --system"),
        ("folder", "system.crontab cron.d --system"),
    ]:
        check = f"cron {files} --check --json --after 2026-03-28T00:00Z --times 3 --time-zone UTC"
        read = json.loads(gms(check, cwd=FOLDER))
        fields = "file line name schedule command input variables next_runs"
        # Otherwise the user is whoever runs the test.
        if "--system" in files:
            fields += " user"
        jobs = ",\n".join(json.dumps(only(job, fields), ensure_ascii=False) for job in read["jobs"])
        write(f"{name}.json", f'{{"version": "{read["version"]}", "jobs": [\n{jobs}\n]}}')


def seeds() -> None:
    flags = f"--cluster stored --join {THREE} {token_file('token')}"
    voters = [member("a", 1, f"{flags} --state-dir three")]
    voters += [member(name, n, f"--cluster stored --join {THREE}") for name, n in (("b", 2), ("c", 3))]
    ready(3)
    until_written("three/seeds", "stamp")
    write("seeds", Path("three/seeds").read_text())
    write("join.gms", Path("three/join.gms").read_text())
    kill(*voters)

    member("a", 1, "--join 127.0.0.1:11001 --state-dir sole")
    member("worker1", 2, "--join 127.0.0.1:11001")
    until_written("sole/members.gms", "worker1")
    write("members.gms", Path("sole/members.gms").read_text())


def take_b_out_of_service(b: Process) -> None:
    def lasts(cause: str, begin: Callable[[], object], end: Callable[[], object]) -> None:
        file = Path("history.jsonl.absences.gms")
        begin()
        until(f"b to be {cause}", lambda: cause in file.read_text())
        end()
        until(f"b to serve after {cause}", lambda: "serving" in file.read_text().splitlines()[-1])

    def nft(script: str) -> Callable[[], object]:
        return lambda: subprocess.run(["nft", "-f", "-"], input=script.encode(), check=True)

    lasts("failing", Path("healthy").unlink, Path("healthy").touch)
    lasts("draining", lambda: gms(f"drain {at(2)}"), lambda: gms(f"undrain {at(2)}"))
    lasts("quiet", lambda: b.send_signal(signal.SIGSTOP), lambda: b.send_signal(signal.SIGCONT))
    lasts("bad_link", nft(LOSS), nft("delete table inet loss"))


def history() -> None:
    gms("keygen --out gms.key")
    Path("healthy").touch()
    flags = f"--join {THREE} --key gms.key"
    files = "--token-file token --history-file history.jsonl"
    token_file("token")
    a = member("a", 1, f"{flags} {files} --trace a.jsonl")
    b = member("b", 2, f"{flags} --trace b.jsonl --health-cmd 'test -e healthy' --health-interval 200ms")
    c = member("c", 3, flags)
    ready(3)
    for code in 3, 0:
        client = lead("report", "@yearly", f"exit {code}")
        gms(f"jobs run report --wait {at()}", code)
        stop(client)
    gms(f"tag set rack=1 {at()}")
    take_b_out_of_service(b)
    kill(c)
    until_written("history.jsonl", '"crashed":["c"]')
    until_written("history.jsonl.absences.gms", "removed")
    until_written("b.jsonl", '"crashed":["c"]')
    kill(a, b)
    for name in "gms.key", "token", "history.jsonl", "history.jsonl.absences.gms":
        write(name, Path(name).read_text())
    for name in "a.jsonl", "b.jsonl":
        steps = Path(name).read_text().splitlines(keepends=True)
        write(name, "".join(it for it in steps if it.endswith("\n") and PERIODIC not in it))
    gms("diagram a.jsonl b.jsonl --from 2000-01-01T00:00:00Z --out diagram.mmd", cwd=FOLDER)

    restart = time.strftime("%Y-%m-%d", time.gmtime(time.time() - 86400))
    member("a", 1, f"--key gms.key {files}", is_past=False)
    ready(1)
    answers = {"/v1/keys": only(ask("/v1/keys"), "keys")}
    for route, fields in [
        ("history", "since views"),
        ("explain/b", "member absences"),
        ("explain/c", "member is_member story asked since absences"),
        ("roles/report/explain", "role story asked since"),
        ("timeline", "moves"),
    ]:
        answer = without(only(ask(f"/v1/{route}"), fields), TEXTS)
        # What the new process adds differs at each start.
        for name in answer.keys() & {"views", "story", "absences", "moves"}:
            answer[name] = [it for it in answer[name] if it["at"] < restart]
        answers[f"/v1/{route}"] = answer
    write("answers.json", lines(answers))


def change_crontab() -> None:
    shutil.copy(FOLDER / "before.crontab", "site")
    cron = spawn(f"cron site --crontab-name site --time-zone UTC {at()}")
    until("both jobs", lambda: progress("stays") and progress("removed"))
    shutil.copy(FOLDER / "after.crontab", "site")
    cron.send_signal(signal.SIGHUP)
    until(
        "the removal", lambda: '"removed"' not in json.dumps([it["role"] for it in ask("/v1/roles")["roles"]])
    )
    stop(cron)


def state() -> None:
    flags = f"{DURABLE} --state-dir state"
    seed = member("a", 1, f"{flags} --join 127.0.0.1:11001 {token_file('token', TOKEN + 10_000)}")
    ready(1)
    change_crontab()
    run_and_pause("paused", "0 3 * * *")
    leave_notice("failed", "echo failed; exit 3", "--retries 1 --retry-delay 100ms")
    leave_notice("slow", "sleep 600", "--run-timeout 300ms")
    leave_notice("cancelled", "echo begun; sleep 600", is_stopped=True)
    client = lead("tolerated", "@yearly", "exit 24", "--success-codes 24")
    gms(f"jobs run tolerated --wait {at()}")
    stop(client)
    client = lead("tick", "@every 1s", "echo tick", "--finish-timeout 5s")
    until("two runs", lambda: progress("tick")["finished"] >= 2)
    stop(client)

    client = lead("kept", "@yearly", "until [ -e done ]; do sleep 0.02; done; touch ended")
    begin_run("kept")
    kill(seed)
    Path("done").touch()
    until("the end of the run", Path("ended").exists)
    # Without a majority, the next process can only append the result to its snapshot.
    seed = member("a", 1, f"{flags} --join {THREE}")
    until("the next process", lambda: ask("/v1/config"))
    snapshots = [Path(f"state/memo.{it}") for it in "ab"]
    before = [it.read_bytes() for it in snapshots]
    stop(client)
    until("the kept result", lambda: [it.read_bytes() for it in snapshots] != before)
    kill(seed)
    keep_folder("state", "state")

    member("a", 1, "--durable-schedules --state-dir state", is_past=False)
    until("the schedules", lambda: progress("tick"))
    jobs = ["tick", "paused", "failed", "slow", "tolerated", "cancelled"]
    answers = job_answers(jobs)
    outputs = {}
    for job in jobs:
        runs = answers[f"/v1/roles/{job}/runs"]["runs"]
        outputs[job] = [ask(f"/v1/roles/{job}/output", body=only(run, "member id")) for run in runs]
    write("state.json", f'{{\n"GET": {lines(answers)},\n"outputs": {lines(without(outputs, TEXTS))}\n}}')


def replicas() -> None:
    Path("replicas").mkdir()
    flags = f"{DURABLE} --join any:{THREE} --state-dir replicas/m"
    voters = [
        member("m0", 1, f"{flags}0 --history-file replicas/m0.jsonl {token_file('token')}"),
        member("m1", 2, f"{flags}1"),
    ]
    until("both replicas", lambda: ask("/v1/config", 1) and ask("/v1/config", 2))
    gms(f"bootstrap --lost 127.0.0.1:11003 {at()}")
    ready(2)
    run_and_pause("paused", "@daily")
    leave_notice("failed", "echo failed; exit 3")

    larger = token_file("larger", TOKEN + 10**12)
    other = member("m2", 4, f"{DURABLE} --join any:127.0.0.1:11004 --state-dir replicas/m2 {larger}")
    until("the third replica", lambda: ask("/v1/config", 4))
    gms(f"bootstrap --lost none {at(4)}")
    run_and_pause("brought", "@yearly", n=4)
    kill(other)
    voters.append(member("m2", 3, f"{flags}2"))
    until_written("replicas/m0.jsonl", '"reunited"')
    until("its paused job", lambda: progress("brought")["paused_ms"])
    until("three voters", lambda: ask("/v1/view")["quorum"]["reachable"] == 3)
    for n in 1, 2, 3:
        ready(3, n)

    lead("open", "@yearly", "exec sleep 600")
    begin_run("open")
    answers = job_answers(["paused", "failed", "brought"])
    answers["/v1/history"] = without(only(ask("/v1/history"), "views"), TEXTS)
    kill(*voters)
    keep_folder("replicas", "replicas")
    write("replicas.json", lines(answers))


def drains() -> None:
    process = member("a", 1, f"--config {FOLDER}/services.toml --state-dir drained")
    ready(1)
    gms(f"drain web --wait {at()}")
    gms(f"drain --wait {at()}")
    kill(process)
    write("drains.gms", Path("drained/drains.gms").read_text())


def default_directories() -> None:
    """Leaves the directories of a host without --join, and of two among three voters."""
    gms("keygen --out gms.key")

    def start(name: str, n: int, flags: str, home: str = "home") -> Process:
        # A member that is bound to loopback has no such directory.
        addresses = f"--bind 0.0.0.0:1100{n} --advertise 127.0.0.1 --http 127.0.0.1:1200{n}"
        line = f"run --name {name} --cluster stored --key gms.key --member-timeout 3s {addresses} {flags}"
        os.environ["XDG_STATE_HOME"] = os.path.abspath(home)
        return spawn(line)

    def pause_and_drain(members: list[Process], size: int) -> None:
        ready(size)
        run_and_pause("paused", "0 3 * * *")
        gms(f"drain --wait {at()}")
        # No command waits for this disk.
        time.sleep(3)
        kill(*members)

    pause_and_drain([start("sole", 1, f"--voters 1 {token_file('token')}")], 1)
    join = f"--join {THREE}"
    voters = [
        start("a", 1, f"{join} {token_file('token')}"),
        start("b", 2, join),
        start("c", 3, join, "lost"),
    ]
    pause_and_drain(voters, 3)
    os.environ["XDG_STATE_HOME"] = os.devnull
    keep_folder("home", "home")


PARTS = {
    it.__name__: it
    for it in (plain_files, crontabs, seeds, history, state, replicas, drains, default_directories)
}


def copy_inputs() -> None:
    previous = RECORDS / PREVIOUS[1][:7]
    for source in (file for pattern in INPUTS for file in previous.glob(pattern)):
        copy = FOLDER / source.relative_to(previous)
        if not copy.exists():
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(source, copy)


def main() -> None:
    chosen = sys.argv[2:] or list(PARTS)
    if len(sys.argv) < 2 or set(chosen) - set(PARTS):
        sys.exit(f"{__doc__}\nParts: {' '.join(PARTS)}")
    sys.argv[1] = os.path.realpath(sys.argv[1])
    if os.getpid() != 1:
        # As process 1 of its own namespace, this script leaves no process behind.
        unshare = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child", sys.executable, *sys.argv]
        os.execvpe("unshare", unshare, {"PATH": os.environ["PATH"], "HOME": os.environ["HOME"]})
    # Members must leave the default directory of the user alone.
    os.environ["XDG_STATE_HOME"] = os.devnull
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    assert gms("--version").split()[1] == VERSION, f"only release {VERSION} may write its records"
    copy_inputs()
    for name in chosen:
        scratch = tempfile.mkdtemp(prefix=f"gms-record-{name}-")
        os.chdir(scratch)
        PARTS[name]()
        kill(*processes)
        shutil.rmtree(scratch)
        print(f"recorded {name}", flush=True)


if __name__ == "__main__":
    main()
