"""Rules 1 to 6 of "What a client must do", seen through a proxy."""

import time

from members import eventually
from proxy import forward, now, reset, sleep_until, swallow
from world import NAME, SOON, T, needs

# How long before its deadline work is told to stop.
MARGIN = T / 8


def test_an_offer_gives_no_time(w):
    proxy = w.proxy(w.member())

    def withhold_time(exchange):
        for turn in exchange.turns:
            turn["valid_for_ms"] = None
        # A client names an offer again at once, and must not reach the member's limit on requests.
        time.sleep(0.05)

    proxy.after = withhold_time
    job = w.client(proxy).role()
    eventually(lambda: any(it.turns for it in proxy.log))
    assert not job.has("started", T / 2), "Rule 1: the work started on an offer"
    proxy.after = forward
    job.next("started")


def test_time_counts_from_before_the_request(w):
    proxy = w.proxy(w.member())
    # Just short of the T/4 after which a client gives the request up.
    proxy.after = lambda exchange: time.sleep(T / 5 if exchange.granted else 0)
    job = w.client(proxy).role().running()
    proxy.cut()
    sleep_until(lambda: proxy.deadline() - MARGIN + T / 25)
    assert not job.is_active(), "Rule 2: the turn is active for too long"
    assert job.next("told").at < proxy.deadline() + MARGIN, "Rule 2: the work was told too late"


def test_little_time_makes_polls_short(w):
    proxy = w.proxy(w.member())
    given = 0.4 * T

    def shorten(exchange):
        for turn in exchange.turns:
            turn["valid_for_ms"] = turn["valid_for_ms"] and min(turn["valid_for_ms"], int(given * 1000))

    def polls_in_turns():
        log = [it for it in proxy.log if it.verb != "view"]
        return [poll for last, poll in zip(log, log[1:]) if last.granted and poll.verb == "poll"]

    proxy.after = shorten
    w.client(proxy).role().running()
    eventually(lambda: len(polls_in_turns()) >= 3)
    for poll in polls_in_turns():
        assert poll.wait <= (given - MARGIN) / 2 + 0.01, f"Rule 2: a poll may take {poll.wait} s"


def test_renewals_keep_a_turn_and_a_place_in_the_queue(w):
    m1, m2 = w.pair()
    proxies = w.proxy(m1), w.proxy(m2)
    holder = w.client(proxies[0]).role().running()
    waiter = w.client(proxies[1]).role()
    assert not holder.has("told", 1.5 * T) and not waiter.has("started")
    for proxy in proxies:
        assert len(proxy.seen("open")) == 1, "a claim was not kept"
        rate = len(proxy.log) / (now() - proxy.log[0].received)
        assert rate < 10, "Rule 2: the client does not wait for news"


def answer_after_the_deadline(proxy, job):
    # The member gets each renewal, so it has time to give when an answer at last gets through.
    proxy.after = reset
    sleep_until(lambda: proxy.deadline() - T / 5)
    deadline = proxy.deadline()
    proxy.after = lambda _: sleep_until(lambda: deadline + 0.05)
    sleep_until(lambda: deadline + T / 5)
    assert not job.is_active(), "Rule 3: a late answer revived the turn"
    assert not proxy.seen("release", "close"), "Rule 5: the turn was given back while its work ran"
    job.next("told")
    job.send("finish")


def test_a_late_answer_revives_nothing(w):
    proxy = w.proxy(w.member())
    job = w.client(proxy).role(slow=1).running()
    first = job.token
    answer_after_the_deadline(proxy, job)
    assert job.next("started").token > first, "Rule 3: the expired turn ran again"


@needs("locks")
def test_a_late_answer_revives_no_lock(w):
    proxy = w.proxy(w.member())
    job = w.client(proxy).lock(slow=1).running()
    answer_after_the_deadline(proxy, job)
    assert job.outcome() == "lost"


@needs("shards")
def test_a_late_answer_revives_no_shard(w):
    proxy = w.proxy(w.member())
    job = w.client(proxy).shards(1, slow=1).running()
    first = job.token
    answer_after_the_deadline(proxy, job)
    assert job.next("started").token > first, "Rule 3: the expired turn ran again"


@needs("guard", "locks")
def test_a_late_answer_saves_no_guarded_program(w):
    proxy = w.proxy(w.member())
    job = w.client(proxy).lock(slow=1).running()
    proxy.after = reset
    sleep_until(lambda: proxy.deadline() - T / 5)
    deadline = proxy.deadline()
    proxy.after = lambda _: sleep_until(lambda: deadline + 0.05)
    assert job.next("ended", T, "Rule 3: a late answer revived the turn").words == ["lost"]
    assert not job.has("stopped"), "the program was not killed"


def end_behind_its_back(w, verb):
    # With more time, a client that obeys differs clearly from one whose turn just runs out.
    member = w.member(timeout=1.5 * T)
    proxy = w.proxy(member)
    job = w.client(proxy).role().running()
    member.call(f"{proxy.claim()}/{verb}", {"turns": [{"role": NAME, "token": job.token}]})
    job.next("told", SOON, "Rule 4: the turn has ended, but its work goes on")
    job.next("started")


def test_a_missing_turn_has_ended(w):
    end_behind_its_back(w, "release")


def test_an_unknown_claim_ends_its_turns(w):
    end_behind_its_back(w, "close")


@needs("shards")
def test_a_missing_shard_ends_alone(w):
    member = w.member(timeout=1.5 * T)
    proxy = w.proxy(member)
    job = w.client(proxy).shards(3).running().running()
    ended = job.next("started")
    member.call(f"{proxy.claim()}/release", {"turns": [{"role": ended.words[0], "token": ended.token}]})
    assert job.next("told", SOON, "Rule 4: the shard has ended, but its work goes on").words == ended.words
    assert job.next("started").words[0] == ended.words[0]
    assert not job.has("told")


def test_a_handover_waits_for_slow_work(w):
    m1, m2 = w.pair()
    proxy = w.proxy(m2)
    holder = w.client(proxy).role(slow=1).running()
    rival = w.rival(m1)
    m1.command("roles", "move", NAME, "--to", m1.name)
    holder.next("told")
    # Longer than any time that was given before, so the holder has to keep renewing.
    assert not rival.has("started", 1.4 * T), "Rule 5: the role passed on while its work ran"
    assert not proxy.seen("release", "close"), "Rule 5: the turn was given back while its work ran"
    holder.send("finish")
    rival.next("started", SOON, "The turn was not released")


def survive(w, *faults, timeout=T):
    """Applies each fault to one renewal, and lets the next one through."""
    m1, m2 = w.pair(timeout=timeout)
    proxy, spare = w.proxy(m1), w.proxy(m2)
    job = w.client(proxy, spare).role().running()
    pending = list(faults)
    proxy.before = lambda exchange: pending.pop(0)(exchange) if pending and exchange.verb == "renew" else None
    eventually(lambda: not pending or job.has("told"))
    since = now()
    eventually(lambda: any(it.granted and it.received > since for it in proxy.log) or job.has("told"))
    assert job.is_active() and not job.has("told"), "Rule 6: a failed request ended the turn"
    assert not spare.seen("open"), "Rule 6: the client left its member during a turn"


def test_failed_requests_end_nothing(w):
    busy = (lambda it: it.refuse(503), lambda it: it.refuse(429, "too_many_requests"))
    survive(w, reset, reset, forward, busy[0], forward, busy[1])


def test_a_request_that_hangs_is_repeated(w):
    survive(w, swallow, timeout=1.5 * T)


def test_unknown_fields_are_ignored(w):
    proxy = w.proxy(w.member())

    def extend(exchange):
        for part in [exchange.answer, *exchange.turns]:
            part["future"] = {"turns": [1.5e3, None, True, '"\\ü😀'], "token": -1}

    proxy.after = extend
    job = w.client(proxy).role().running()
    job.send("finish")
    job.next("started")
