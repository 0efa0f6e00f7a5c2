"""Members and clients that are killed, frozen or cut off. The audit after each case looks for overlaps."""

import socket
import time

from members import eventually, free_address
from world import NAME, T, needs


def test_a_client_outlives_its_killed_member(w):
    seeds = [free_address() for _ in range(3)]
    m1, m2, _ = [w.start_member("--join", ",".join(seeds), bind=seed) for seed in seeds]
    holder = w.client(m1).role().running()
    rival = w.rival(m2)
    m1.process.kill()
    rival.next("started")
    m1.start()
    rival.send("cancel")
    holder.next("started")


def test_a_member_that_dies_between_requests_raises_no_signal(w):
    _, m2 = w.pair()
    proxy = w.proxy(m2, w.folder / "proxy")
    # A kill rarely falls between two requests. This fails each next write in the same way, with EPIPE.
    proxy.after = lambda exchange: exchange.sock.shutdown(socket.SHUT_RD)
    clients = w.client(proxy, proof=False), w.client(m2)
    clients[0].role("other")
    eventually(lambda: len(proxy.log) >= 4 or clients[0].popen.poll())
    job = clients[1].role().running()
    m2.process.kill()
    job.send("finish")
    m2.start()
    job.running()
    assert [client.popen.poll() for client in clients] == [None, None], "a client died with its member"


def test_a_quick_restart_gives_no_overlap(w):
    _, m2 = w.pair()
    # The holder never reaches the new member, so it works until its deadline.
    proxy = w.proxy(m2)
    rival = w.client(m2)
    w.client(proxy).role().running()
    proxy.cut()
    m2.process.kill()
    m2.start()
    assert rival.role().next("started").at > proxy.deadline()


def test_a_holder_stops_and_moves_when_its_member_freezes(w):
    m1, m2 = w.pair()
    holder = w.client(m2, m1).role().running()
    rival = w.rival(m1)
    m2.process.freeze()
    rival.next("started")
    rival.send("cancel")
    holder.next("started")


def test_a_holder_stops_when_it_is_cut_off(w):
    m1, m2 = w.pair()
    proxy = w.proxy(m2)
    w.client(proxy).role().running()
    rival = w.rival(m1)
    proxy.cut()
    assert rival.next("started").at > proxy.deadline()


def test_turns_outlive_silently_dropped_connections(w):
    proxy = w.proxy(w.member())
    client = w.client(proxy)
    # Slow answers make the requests overlap, which fills the client's pool.
    proxy.after = lambda it: time.sleep(T / 10) if it.verb == "open" else None
    jobs = [client.role(f"job{n}", shared=1) for n in range(10)]
    for job in jobs:
        job.running()
    if "sessions" not in w.features:
        # Each claim keeps its connection busy until it ends.
        for job in jobs[1:]:
            job.send("cancel")
        assert {job.outcome() for job in jobs[1:]} == {"ok"}
        del jobs[1:]
    proxy.drop_connections()
    jobs[0].has("told", 1.25 * T)
    assert not any(job.has("told") for job in jobs), "Rule 6: a retry needs a new connection"


def test_a_holder_stops_when_its_member_loses_the_majority(w):
    m1, m2 = w.pair()
    holder = w.client(m2).role().running()
    m1.process.freeze()
    holder.next("told", 1.25 * T, "The majority may have given the role away by now")
    m1.process.thaw()
    holder.next("started")


def test_a_frozen_client_wakes_without_its_turn(w):
    m1, m2 = w.pair()
    holder = w.client(m2).role().running()
    rival = w.rival(m1)
    holder.adapter.freeze()
    rival.next("started")
    holder.send("check")
    holder.adapter.thaw()
    assert holder.next("active").words == ["false"], "Rule 2: the client did not look at its clock"
    holder.next("stopped")
    rival.send("cancel")
    holder.next("started")


@needs("locks")
def test_a_lock_at_a_frozen_member_is_lost(w):
    m1, m2 = w.pair()
    holder = w.client(m2, m1).lock().running()
    m2.process.freeze()
    successor = w.client(m2, m1).lock().running()
    assert holder.outcome() == "lost"
    assert not holder.has("started"), "the work of a lock ran twice"
    if "members" in w.features:
        assert holder.adapter.ask("owner", name=NAME)[:2] == [m1.name, str(successor.token)]


@needs("locks")
def test_a_frozen_member_does_not_stretch_a_timeout(w):
    member = w.member()
    client = w.client(member)
    member.process.freeze()
    job = client.lock(timeout_ms=1000)
    assert job.next("ended", 2 * T).words in (["unavailable"], ["timeout"])


@needs("shards")
def test_shards_move_on_from_a_client_that_is_cut_off(w):
    m1, m2 = w.pair()
    proxy = w.proxy(m2)
    first, second = w.client(proxy).shards(8), w.client(m1).shards(8)
    eventually(lambda: len(first.roles()) == len(second.roles()) == 4, 0.1)
    proxy.cut()
    eventually(lambda: second.roles() == {f"{NAME}/{n}" for n in range(8)}, 0.1)
