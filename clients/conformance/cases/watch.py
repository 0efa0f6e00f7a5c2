"""Following the list of members."""

from members import GMS, RELEASED, Member, eventually
from proxy import Exchange, forward, reset
from world import Job, World, needs


def wait_for(job: Job, *members: Member) -> None:
    while sorted(job.next("members").words) != sorted(it.name for it in members):
        pass


@needs("watch")
def test_a_follower_outlives_its_member(w: World, program: str = GMS) -> None:
    m1, m2 = w.pair(program=program)
    proxy = w.proxy(m2)
    job = w.client(proxy).start("watch")
    wait_for(job, m1, m2)
    # While its seed is frozen, the restarted member answers but has no list.
    m1.process.freeze()
    m2.process.kill()
    m2.start()
    asked = len(proxy.log)
    eventually(lambda: len(proxy.log) > asked + 4)
    assert job.adapter.start("members").outcome() == "unavailable"
    m1.process.thaw()
    wait_for(job, m1, m2, w.member("--join", m1.addr, program=program))
    assert all(m1.name in line.words for line in job.all("members"))
    job.send("cancel")
    assert job.outcome() == "ok"


@needs("watch")
def test_a_follower_outlives_a_released_member(w: World) -> None:
    w.need("released", RELEASED)
    test_a_follower_outlives_its_member(w, str(RELEASED))


@needs("watch")
def test_an_address_without_lists_refuses_a_follower(w: World) -> None:
    proxy = w.proxy(w.member())
    proxy.before = lambda it: it.refuse(404) if it.verb == "members" else None
    assert w.client(proxy).start("watch").outcome() == "refused -"


@needs("watch")
def test_a_lagging_member_revives_nobody(w: World) -> None:
    m1, m2 = w.pair()
    first, second = w.proxy(m1), w.proxy(m1)
    old = m1.call("members")
    second.after = lambda exchange: exchange.answer.update(old)
    job = w.client(first, second).start("watch")
    wait_for(job, m1, m2)
    m2.command("leave")
    wait_for(job, m1)
    first.before = reset
    eventually(lambda: len(second.log) > 2)
    assert not job.has("members")
    second.after = first.after
    wait_for(job, m1, w.member("--join", m1.addr))


@needs("watch")
def test_a_follower_stays_until_its_list_is_stale(w: World) -> None:
    other, own = w.member(), w.member()
    # A socket that has failed keeps its rank, which another address regains only after 30 s.
    first, second = w.proxy(other, w.folder / "first"), w.proxy(own)
    answer = own.call("members")

    def answer_at_once(exchange: Exchange) -> None:
        exchange.status, exchange.answer = 200, dict(answer)

    first.before, second.before = reset, answer_at_once
    job = w.client(first, second).start("watch")
    wait_for(job, own)
    left, asked = len(first.log), len(second.log)
    eventually(lambda: len(second.log) > asked + 10)
    # A stall of the machine can time a request out.
    assert len(first.log) - left < 5, "the follower keeps returning to its first address"
    first.before = forward
    answer.update(stale=True, warning="no majority")
    wait_for(job, other)


@needs("serving")
def test_only_an_order_empties_a_serving_list(w: World) -> None:
    m1, web = w.pair("--tag", "service=web")
    own = w.member("--join", m1.addr)
    job = w.client(own).start("serving", name="web")
    wait_for(job, web)
    web.command("tag", "set", "gms.health=failing")
    eventually(lambda: any("failing" in line.words for line in job.all("warning")))
    # The restarted member learns from the client who has served.
    own.process.kill()
    own.start()
    count = len(job.all("members"))
    web.command("tag", "set", "new=tag")
    eventually(lambda: len(job.all("members")) > count)
    assert all(line.words for line in job.all("members"))
    web.command("drain")
    wait_for(job)


def wait_for_address(job: Job, member: Member, port: "int | None") -> None:
    address = f"{member.addr.rpartition(':')[0]}:{port}" if port else "-"
    while list(job.next("address").words) != [member.name, address]:
        pass


@needs("serving")
def test_each_service_of_a_host_has_its_own_list_and_address(w: World) -> None:
    services = ("web = { port = 8080 }", "api = { port = 9000 }", "worker = {}")
    own, host = w.pair("--watch-port=false", *(word for it in services for word in ("--service", it)))
    client = w.client(own)
    web, api, worker = (client.start("serving", name=it) for it in ("web", "api", "worker"))
    wait_for_address(web, host, 8080)
    wait_for_address(api, host, 9000)
    wait_for_address(worker, host, None)
    host.command("drain", "web")
    eventually(lambda: not web.all("members")[-1].words)
    assert all(line.words for line in api.all("members"))


@needs("serving")
def test_the_tag_port_gives_an_address_only_if_it_is_valid(w: World) -> None:
    own, host = w.pair("--tag", "service=web,port=8080", "--watch-port=false")
    job = w.client(own).start("serving", name="web")
    wait_for_address(job, host, 8080)
    for invalid in "0", "65536", "http":
        host.command("tag", "set", f"port={invalid}")
        wait_for_address(job, host, None)
        host.command("tag", "set", "port=65535")
        wait_for_address(job, host, 65535)


@needs("serving")
def test_early_warnings_need_no_majority(w: World) -> None:
    m1, web = w.pair("--tag", "service=web")
    own, _witness = (w.member("--join", m1.addr) for _ in range(2))
    job = w.client(m1, own).start("serving", name="web")
    wait_for(job, web)
    m1.process.kill()
    eventually(lambda: any("majority" in line.words for line in job.all("warning")))
    web.process.freeze()
    eventually(lambda: any(web.name in line.words for line in job.all("quiet")))
