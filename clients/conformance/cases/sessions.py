"""One renewal for all claims of a client. Rules 1 to 6 hold there too."""

from members import eventually
from proxy import forward, now, reset, sleep_until
from world import NAME, SOON, T, needs


def start_all(client, **options):
    """Starts two roles, a shard and a lock on one client."""
    claims = [("role", NAME), ("role", "other"), ("shards", "group"), ("lock", "lock")]
    jobs = [client.start(verb, name=name, count=1, shared=1, **options) for verb, name in claims]
    return [job.running() for job in jobs]


def wait_for_session(proxy):
    """Waits until all open claims are in a session that has no news."""

    def is_idle():
        opened = {it.answer.get("id") for it in proxy.seen("open")}
        listed = {claim["id"] for it in proxy.seen("renewals") for claim in it.body.get("claims", [])}
        last = proxy.log[-1]
        return opened <= listed and last.verb == "renewals" and not last.body.get("claims")

    eventually(is_idle, 0.05)


@needs("sessions")
def test_idle_claims_share_one_request_and_still_hear_news(w):
    m1, m2 = w.pair()
    proxy = w.proxy(m2)
    client = w.client(proxy)
    role, other, shard, lock = jobs = start_all(client)
    waiter, rival = client.role("other", shared=1), w.rival(m1)
    eventually(lambda: len(proxy.seen("open")) > len(jobs))
    wait_for_session(proxy)
    before, began = len(proxy.log), now()
    assert not role.has("told", T) and all(job.is_active() for job in jobs)
    assert {it.verb for it in proxy.log[before:]} <= {"renewals", "wake"}
    assert len(proxy.log[before:]) < 2 * (now() - began), "Rule 2: the client does not wait for news"
    m1.call(f"roles/{NAME}/move", {"to": m1.name})
    rival.next("started", SOON, "The role was not handed over")
    other.send("fail")
    waiter.next("started", SOON, "The offer was not taken")
    shard.send("finish")
    shard.next("started", SOON, "The shard did not come back")
    lock.send("finish")
    assert (other.outcome(), lock.outcome()) == ("failed", "ok")


@needs("sessions")
def test_shared_time_counts_from_before_the_request_and_revives_nothing(w):
    proxy = w.proxy(w.member())
    jobs = start_all(w.client(proxy), slow=1)
    wait_for_session(proxy)
    # This renewal waits, so a client that counts from its answer has far too much time.
    waiting = proxy.log[-1]
    eventually(lambda: waiting.is_delivered)
    proxy.after = reset
    sleep_until(lambda: proxy.deadline() - T / 5)
    deadline = proxy.deadline()
    proxy.after = lambda _: sleep_until(lambda: deadline + 0.05)
    sleep_until(lambda: deadline - T / 8 + T / 25)
    assert not any(job.is_active() for job in jobs), "Rule 2: a turn is active for too long"
    sleep_until(lambda: deadline + T / 5)
    assert not any(job.is_active() for job in jobs), "Rule 3: a late answer revived a turn"
    assert not proxy.seen("release", "close", "releases"), "Rule 5: a turn was given back while its work ran"
    for job in jobs:
        job.next("told")
        job.send("finish")
    assert jobs.pop().outcome() == "lost"
    for job in jobs:
        job.next("started")


@needs("sessions")
def test_a_failed_session_ends_nothing_and_a_claim_ends_alone(w):
    member = w.member(timeout=1.5 * T)
    proxy = w.proxy(member)
    client = w.client(proxy)
    others = start_all(client)
    ended = client.role("last", shared=1).running()
    wait_for_session(proxy)
    faults = [
        reset,
        lambda it: it.refuse(503),
        forward,
        lambda it: it.refuse(410, "unknown_session"),
        forward,
    ]
    proxy.after = lambda it: faults.pop(0)(it) if faults and it.verb == "renewals" else None
    eventually(lambda: not faults)
    assert not ended.has("told"), "Rule 6: a failed request ended the turn"
    member.call(f"{proxy.claim()}/close", {})
    ended.next("told", SOON, "Rule 4: the turn has ended, but its work goes on")
    ended.next("started")
    assert not any(job.has("told") for job in others), "Rule 6: a failed request ended a turn"


@needs("sessions")
def test_a_member_without_sessions_renews_each_claim(w):
    proxy = w.proxy(w.member())
    proxy.before = lambda it: it.refuse(404) if it.verb in ("renewals", "wake") else None
    client = w.client(proxy)
    jobs = start_all(client)
    assert not jobs[0].has("told", T) and all(job.is_active() for job in jobs)
    assert 1 <= len(proxy.seen("renewals")) <= len(jobs), "the client must try, and remember the answer"
    assert len(proxy.seen("open")) == len(jobs) and not client.warnings()
