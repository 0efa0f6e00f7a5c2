"""Rule 7: which member a client uses."""

import time

from members import eventually, free_address
from proxy import forward, now
from world import NAME, T, needs


def owner(member):
    return member.call(f"roles/{NAME}")["owner"]


def test_an_absent_member_is_passed_over(w):
    member = w.member()
    job = w.client(f"unix:{w.folder}/absent", member.http).role()
    job.next("started", 3 * T, "Rule 7: the client did not try the next address")


def test_an_address_that_refuses_is_passed_over(w):
    member = w.member()
    proxies = w.proxy(member, w.folder / "forbidden"), w.proxy(member), w.proxy(member)
    # Root ignores the mode, and gets the 403.
    (w.folder / "forbidden").chmod(0)
    for proxy, status in zip(proxies, (403, 401, 404)):
        proxy.before = lambda exchange, status=status: exchange.refuse(status)
    job = w.client(*proxies, member.http, proof=False).role()
    job.next("started", 3 * T, "Rule 7: the client did not try the next address")
    assert w.client(*proxies, proof=False).role().outcome() == "refused -"


def test_a_frozen_member_is_passed_over(w):
    m1, m2 = w.pair()
    m2.process.freeze()
    w.client(m2, m1).role().running()


def test_a_draining_member_is_passed_over(w):
    m1, m2 = w.pair()
    m2.call("drain", {})
    proxy = w.proxy(m2)
    w.client(f"unix:{w.folder}/absent", proxy, m1).role().running()
    assert owner(m1) == m1.name
    eventually(lambda: proxy.seen("close"))


def test_a_member_without_a_majority_is_passed_over(w):
    seeds = [free_address(), free_address()]
    alone = w.start_member("--join", ",".join(seeds), bind=seeds[0])
    w.client(alone, w.member()).role().running()


def test_a_waiter_leaves_a_member_that_dies(w):
    m1, m2 = w.pair()
    holder = w.client(m1).role().running()
    waiter = w.client(m2, m1).role()
    w.wait_for_candidate(m2)
    m2.process.kill()
    holder.send("cancel")
    waiter.next("started")


def test_a_draining_host_starts_no_work(w):
    m1, m2 = w.pair()
    m2.call("drain", {})
    job = w.client(m2, m1.http).role()
    assert not job.has("started", T), "Rule 7: the client worked on a draining host"
    m2.call("undrain", {})
    job.next("started")
    assert owner(m2) == m2.name


def test_the_only_address_is_waited_for(w):
    member = w.member()
    member.call("drain", {})
    proxy = w.proxy(member)
    job = w.client(proxy).role()
    eventually(lambda: proxy.seen("open"))
    assert not job.has("started", T / 2) and not job.has("ended")
    member.call("undrain", {})
    job.next("started")


def test_obstacles_of_the_whole_cluster_are_waited_out(w):
    m1, m2 = w.pair()
    w.client(m1).role().running()
    proxy, spare = w.proxy(m2), w.proxy(m1)
    w.client(proxy, spare).role()
    for obstacle in ("undecided", "schedule_conflict"):
        proxy.after = lambda it, code=obstacle: it.answer.update(obstacle=code, obstacle_detail="wait")
        enough = len(proxy.log) + 4
        eventually(lambda enough=enough: len(proxy.log) >= enough or spare.seen("open"))
        assert not spare.seen("open"), f"Rule 7: the client moved on `{obstacle}`"


def test_a_starting_cluster_is_searched_only_once(w):
    m1, m2 = w.pair()
    w.client(m1).role().running()
    proxies = w.proxy(m2), w.proxy(m2)
    for proxy in proxies:
        proxy.after = lambda it: it.answer.update(obstacle="starting", obstacle_detail="wait")
    w.client(*proxies).role()
    eventually(lambda: len(proxies[0].log) >= 10)
    opened = [len(proxy.seen("open")) for proxy in proxies]
    # A claim that expires in a stall is opened once more.
    assert opened[1] >= 1 and sum(opened) <= 5, f"Rule 7: the client opened {opened} claims on `starting`"


def test_an_outage_is_outlasted_with_pauses(w):
    member = w.member()
    proxies = w.proxy(member), w.proxy(member)
    for proxy in proxies:
        proxy.before = lambda exchange: exchange.refuse(503, "no_majority")
    job = w.client(*proxies).role()
    eventually(lambda: all(proxy.log for proxy in proxies))
    time.sleep(T / 2)
    rounds = len(proxies[0].log)
    assert rounds < 100 * (now() - proxies[0].log[0].received), "Rule 7: the client does not pause"
    proxies[1].before = forward
    job.next("started")


@needs("locks", "members")
def test_calls_that_cannot_wait_report_an_outage(w):
    seeds = [free_address(), free_address()]
    alone = w.start_member("--join", ",".join(seeds), bind=seeds[0])
    for place in (alone, f"unix:{w.folder}/absent"):
        client = w.client(place)
        for job in (client.start("members"), client.start("owner", name=NAME), client.lock(timeout_ms=0)):
            assert job.outcome() == "unavailable"
