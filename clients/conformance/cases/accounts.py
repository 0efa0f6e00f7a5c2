"""Two accounts on one host."""

import os
import shutil
import socket
import subprocess
from types import SimpleNamespace

from cases.watch import wait_for
from members import DEADLINE, Member, Process, eventually, free_address
from world import T

UID = 904
LOGIN_UID = 1904
DEFAULT_ADDRESS = "127.0.0.1:7780"


def as_user(uid: int) -> list[str]:
    # Without this one capability, the account could not reach programs in a private folder, such as /root.
    return [
        *("setpriv", f"--reuid={uid}", f"--regid={uid}", "--clear-groups"),
        *("--inh-caps=+dac_read_search", "--ambient-caps=+dac_read_search"),
    ]


AS_USER = as_user(UID)
COMPLAINT = (
    f"the user with uid {UID} listens there now, and not the one with uid 0 that answered first: "
    "stop that program, or restart this one"
)


def need_accounts(w):
    may_try = os.geteuid() == 0 and shutil.which("setpriv")
    w.need("accounts", may_try and subprocess.run([*AS_USER, "true"], capture_output=True).returncode == 0)


def home_of(w, uid):
    home = SimpleNamespace(folder=w.folder / f"home{uid}", addCleanup=w.addCleanup)
    home.folder.mkdir(exist_ok=True)
    os.chown(home.folder, uid, uid)
    return home


def start_stranger(w, http, uid=UID, prefix=()):
    """Starts the second account's own cluster."""
    stranger = Member(home_of(w, uid), "stranger", timeout=T, http=http, prefix=[*prefix, *as_user(uid)])
    stranger.wait_for("lease_started")
    return stranger


def private_loopback(w):
    """Returns the prefix of commands that share a network namespace, where the default port is free."""
    setup = ["unshare", "--net", "sh", "-ec", "ip link set lo up; echo up; exec cat"]
    w.need("namespaces", subprocess.run(setup, input=b"", capture_output=True).returncode == 0)
    holder = Process(w, *setup)
    holder.line()
    return ["nsenter", f"--net=/proc/{holder.popen.pid}/ns/net"]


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


def test_a_client_keeps_to_the_first_account_of_a_socket(w):
    need_accounts(w)
    # The second account may write this folder, as it may write /tmp.
    own = Member(home_of(w, UID), "stranger", timeout=T)
    holder = w.client(own).role().running()
    own.process.kill()
    own.socket.unlink()
    start_stranger(w, "off")
    holder.next("stopped")
    eventually(lambda: complaints(holder) or holder.has("started"), 0.1)
    assert not holder.has("started"), "the client took a turn from another account"


def test_root_trusts_no_login_account_at_the_default_port(w):
    need_accounts(w)
    prefix = private_loopback(w)
    w.command = [*prefix, *w.command]

    def start(*places):
        # Without an address, `gms lead` would be a member itself.
        client = w.client(*places)
        return client.lock() if "locks" in w.features else client.role()

    def is_refused(job):
        complaint = f"uid {LOGIN_UID} listens there, and root trusts no login account"
        return any(complaint in line for line in job.adapter.warnings())

    stranger = start_stranger(w, DEFAULT_ADDRESS, LOGIN_UID, prefix)
    unasked = start()
    eventually(lambda: is_refused(unasked) or unasked.has("started"), 0.1)
    assert not unasked.has("started"), "root took a turn from a login account"
    unasked.adapter.kill()
    start(DEFAULT_ADDRESS).running().adapter.kill()

    stranger.process.kill()
    start_stranger(w, DEFAULT_ADDRESS, UID, prefix)
    start().running()
