"""The life cycle of work: it is asked to stop, has a grace period, is cancelled, and is released."""

import signal

from members import DEADLINE, eventually
from proxy import now
from world import NAME, SOON, T, needs

HOUR_MS = 3_600_000


def kinds(w):
    return ["role"] + ["shards"] * ("shards" in w.features) + ["lock"] * ("locks" in w.features)


def start_each(client, verbs, **options):
    """Starts one job of each kind, side by side. Each has its kind as its name."""
    return [client.start(verb, name=verb, count=1, **options) for verb in verbs]


def running(jobs):
    return [job.running() for job in jobs]


@needs("grace")
def test_a_planned_stop_lets_the_step_finish(w):
    m1, m2 = w.pair()
    client = w.client(m2)
    quitters = running(start_each(client, kinds(w), slow=1, grace_ms=HOUR_MS))
    mover = client.role(slow=1, grace_ms=HOUR_MS).running()
    rival = w.rival(m1)
    m1.call(f"roles/{NAME}/move", {"to": m1.name})
    for job in quitters:
        job.send("cancel")
    for job in (mover, *quitters):
        job.next("told")
    # Longer than any time that was given before, so the holder has to keep renewing.
    assert not rival.has("started", 1.25 * T), "Rule 5: the role passed on while its work ran"
    for job in (mover, *quitters):
        assert not job.has("cancelled"), f"{job.id} was cancelled in its grace period"
        job.send("finish")
    rival.next("started", SOON, "The turn was not released")
    assert {job.outcome() for job in quitters} == {"ok"}


@needs("grace")
def test_work_is_cancelled_after_its_grace_period_and_released_when_it_has_ended(w):
    proxy = w.proxy(w.member())
    jobs = running(start_each(w.client(proxy), kinds(w), slow=1, grace_ms=500))
    asked = now()
    for job in jobs:
        job.send("cancel")
    for job in jobs:
        assert job.next("cancelled").at > asked + 0.45, "the grace period was too short"
    assert not jobs[0].has("ended", T / 5)
    assert not proxy.seen("release", "close"), "Rule 5: a turn was given back while its work ran"
    for job in jobs:
        job.send("finish")
    eventually(lambda: len(proxy.seen("close")) == len(jobs))


@needs("grace")
def test_a_lost_turn_has_no_grace_period(w):
    proxy = w.proxy(w.member())
    client = w.client(proxy)
    jobs = running(start_each(client, kinds(w), slow=1, grace_ms=HOUR_MS))
    jobs.append(client.role(slow=1, grace_ms=HOUR_MS).running())
    jobs[-1].send("cancel")
    jobs[-1].next("told")
    proxy.cut()
    for job in jobs:
        assert job.next("cancelled").at < proxy.deadline() + T / 8, "Rule 2: the work was cancelled too late"


@needs("grace")
def test_an_error_after_a_handover_ends_no_candidacy(w):
    member = w.member()
    verbs = [kind for kind in kinds(w) if kind != "lock"]
    jobs = running(start_each(w.client(member), verbs, slow=1, grace_ms=0))
    other = w.member("--join", member.addr)
    rivals = start_each(w.client(other), verbs)
    member.call("drain", {})
    for job, rival in zip(jobs, rivals):
        job.next("told")
        job.send("fail")
        rival.next("started")
    member.call("undrain", {})
    for job, rival in zip(jobs, rivals):
        rival.send("cancel")
        job.next("started", why="It is no candidate any more")
    assert any("the work failed" in line for line in jobs[0].adapter.warnings()), "nobody heard of the error"


def test_work_that_returns_at_once_has_a_pace(w):
    client = w.client(w.member())
    # A new cluster gives no turn at first, which must not count as a pause.
    client.role().running()
    began = now()
    for job in start_each(client, [kind for kind in kinds(w) if kind != "lock"], quick=1):
        eventually(lambda job=job: len(job.all("started")) > 10, 0.1)
        assert job.all("started")[10].at > began + 0.9, f"{job.id} got more than ten turns in a second"


@needs("locks")
def test_a_nested_lock_is_reported(w):
    client = w.client(w.member())
    job = client.lock(nested=1)
    eventually(lambda: any("not reentrant" in line for line in client.warnings()), 0.1)
    if "scoped" in w.features:
        assert job.outcome() == "refused -"
        client.lock().next("started", SOON, "The outer lock was not released")
    else:
        assert not job.has("ended", T / 2), "another thread may still release the outer lock"
        assert not job.has("started")
        assert sum("not reentrant" in line for line in client.warnings()) == 1


@needs("kill")
def test_the_kernel_kills_only_a_late_process(w):
    member = w.member()
    late = [w.client(member).start(verb, name=verb, count=1, kill=1) for verb in kinds(w)]
    punctual = w.client(member).lock(kill=1).running()
    punctual.send("finish")
    assert punctual.outcome() == "ok"
    punctual.adapter.freeze()
    assert not running(late)[0].has("told", 1.25 * T)
    for job in late:
        assert job.adapter.popen.poll() is None, "renewals did not move the deadline"
        job.adapter.freeze()
    assert {job.adapter.popen.wait(DEADLINE) for job in late} == {-signal.SIGKILL}
    assert punctual.adapter.popen.poll() is None, "the release did not stop the timer"
