"""Two accounts on one host."""

import os
import shutil
import socket
import subprocess
from types import SimpleNamespace

from cases.watch import wait_for
from members import DEADLINE, Member, eventually, free_address
from world import T

UID = 904
# Without this one capability, the account could not reach programs in a private folder, such as /root.
AS_USER = [
    *("setpriv", f"--reuid={UID}", f"--regid={UID}", "--clear-groups"),
    *("--inh-caps=+dac_read_search", "--ambient-caps=+dac_read_search"),
]
COMPLAINT = (
    f"the user with uid {UID} listens there now, and not the one with uid 0 that answered first: "
    "stop that program, or restart this one"
)


def need_accounts(w):
    may_try = os.geteuid() == 0 and shutil.which("setpriv")
    w.need("accounts", may_try and subprocess.run([*AS_USER, "true"], capture_output=True).returncode == 0)


def start_stranger(w, http):
    """Starts the second account's own cluster."""
    home = SimpleNamespace(folder=w.folder / "home", addCleanup=w.addCleanup)
    home.folder.mkdir()
    os.chown(home.folder, UID, UID)
    stranger = Member(home, "stranger", timeout=T, http=http, prefix=AS_USER)
    stranger.wait_for("lease_started")
    return stranger


def overhear(http, count):
    """Listens as the second account, and returns what the next connections bring."""
    host, port = http.split(":")
    with socket.socket() as listener:
        os.fchown(listener.fileno(), UID, UID)
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, True)
        listener.bind((host, int(port)))
        listener.listen()
        listener.settimeout(DEADLINE)
        heard = b""
        for _ in range(count):
            with listener.accept()[0] as connection:
                connection.settimeout(DEADLINE)
                heard += connection.recv(4096)
        return heard


def complaints(job):
    return [line for line in job.adapter.warnings() if COMPLAINT in line]


def test_a_client_keeps_to_the_first_account(w):
    need_accounts(w)
    flags, variables = w.tls()
    seed = w.member()
    own = w.member("--join", seed.addr, *flags[:2], http=free_address())

    def client():
        return w.client(own.http, GMS_HTTP_SECRET=variables["GMS_HTTP_SECRET"])

    blocker = waiter = follower = None
    if "locks" in w.features:
        blocker = w.client(seed).lock("lock").running()
        waiter = client().lock("lock")
        w.wait_for_candidate(own)
    if "watch" in w.features:
        follower = client().start("watch")
        wait_for(follower, seed, own)
    holder = client().role().running()
    jobs = [job for job in (holder, waiter, follower) if job]

    def is_misled(job):
        return job.has("started") or any("stranger" in line.words for line in job.all("members"))

    own.process.kill()
    stranger = start_stranger(w, own.http)
    holder.next("stopped")
    eventually(lambda: all(complaints(job) or is_misled(job) for job in jobs), 0.1)
    holder.has("started", T / 2)
    misled = [job.id for job in jobs if is_misled(job)]
    assert not misled, f"{misled} took a turn or a list from another account"

    stranger.process.kill()
    assert overhear(own.http, 3 * len(jobs)) == b"", "the client sent a request to another account"

    own.start()
    holder.next("started")
    if blocker:
        blocker.send("finish")
        waiter.next("started")
    if follower:
        wait_for(follower, seed, own, w.member("--join", seed.addr))
    assert all(len(complaints(job)) == 1 for job in jobs), "the client must say once who listens"


def test_an_ordinary_account_uses_the_port_of_root(w):
    need_accounts(w)
    member = w.member()
    w.command = [*AS_USER, *w.command]
    client = w.client(member.http)
    jobs = [client.role().running()]
    if "locks" in w.features:
        jobs.append(client.lock("lock").running())
    if "watch" in w.features:
        jobs.append(follower := client.start("watch"))
        wait_for(follower, member)
        wait_for(follower, member, w.member("--join", member.addr))
    for job in jobs:
        job.send("finish" if job.id.startswith("lock") else "cancel")
        assert job.outcome() == "ok"
