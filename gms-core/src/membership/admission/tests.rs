use crate::io::{CheckTarget, FrameToken};
use crate::member::RecordFault;
use crate::testing::*;

use super::*;

/// A coordinator, member 0, with its admission; T is one second.
struct World {
    facts: Facts,
    admission: Admission,
    out: Outbox,
    /// Where joins come from, if not from the joiner's address.
    host: Option<SocketAddr>,
}

impl World {
    fn new(view: View) -> Self {
        let mut facts = Facts::of(view, 0);
        // Every member of the view speaks once.
        for (place, m) in facts.view.records().enumerate() {
            facts.contacts.handle_frame(place, &header(m.id.as_bytes()[0], 0, &facts.view, 1), at(0));
        }
        Self { facts, admission: Admission::new(3), out: Outbox::default(), host: None }
    }

    fn with<R>(&mut self, now: u64, act: impl FnOnce(&mut Admission, &Facts, &mut Outbox) -> R) -> R {
        self.facts.at(now);
        act(&mut self.admission, &self.facts, &mut self.out)
    }

    fn join(&mut self, now: u64, joiner: &Member) -> Vec<Action> {
        assert_ne!(self.requested_by(now, joiner, None), AfterJoin::SendView);
        self.out.drain()
    }

    /// Takes a join; `redirect` is what a member says that is not the coordinator.
    fn requested_by(&mut self, now: u64, joiner: &Member, redirect: Option<ClusterInfo>) -> AfterJoin {
        let (reply, timing, seeds) =
            (ReplyHandle(now), TimingOverrides::default(), self.facts.view.seeds().clone());
        let from = self.host.unwrap_or(joiner.endpoint.addr);
        let join =
            JoinRequest { from, reply, cluster_name: "test", member: joiner, timing: &timing, seeds: &seeds };
        self.with(now, |a, facts, out| a.handle_join(facts, join, redirect, out))
    }

    fn timeout(&mut self, now: u64) -> Vec<Action> {
        self.with(now, |a, facts, out| a.handle_timeout(facts, out));
        self.out.drain()
    }

    fn probe(&mut self, now: u64, probe: u64, outcome: ProbeOutcome) -> Vec<Action> {
        assert!(self.with(now, |a, facts, out| a.handle_probe_done(facts, ProbeId(probe), outcome, out)));
        self.out.drain()
    }

    fn heartbeat(&mut self, now: u64, from: u8, request: RequestId) {
        self.with(now, |a, facts, _| a.handle_heartbeat_response(facts, id(from).short(), request));
    }

    fn admissible(&mut self, now: u64) -> Admissible {
        self.with(now, |a, facts, _| a.admissible(facts))
    }

    fn joiners(&mut self, now: u64) -> Vec<MemberId> {
        self.admissible(now).joiners.iter().map(|m| m.id).collect()
    }

    /// Lets a joiner join and answer everything that it is asked at once.
    fn proved(&mut self, now: u64, joiner: &Member, outcome: ProbeOutcome) {
        let actions = self.join(now, joiner);
        let probe = probe_in(&actions).expect("it is probed");
        let n = joiner.id.as_bytes()[0];
        self.heartbeat(now, n, request_to(n, &actions));
        self.probe(now, probe, outcome);
    }

    /// A heartbeat of a member arrives.
    fn contact(&mut self, now: u64, n: u8) {
        self.facts.hears(now, n, now + 1);
    }

    /// A heartbeat of a member arrives that shows what was sent to it at `sent`.
    fn answer(&mut self, now: u64, n: u8, sent: u64) {
        let ack = ack(self.facts.contacts.send(n, at(sent)));
        self.facts.contacts.hear(&Header { ack, ..header(n, 0, &self.facts.view, now + 1) }, at(now));
    }

    fn install(&mut self, now: u64, joined: &[Member], left: &[u8]) -> Vec<Action> {
        let joined = joined.iter().cloned().map(Into::into).collect();
        let change = Change { joined, ..leaving(&self.facts.view, left) };
        self.facts.view = self.facts.view.apply(&change).unwrap().into();
        self.facts.contacts.install(&self.facts.view, at(now));
        self.with(now, |a, facts, out| a.handle_view_installed(facts, None, out));
        self.out.drain()
    }
}

/// The id of the newest heartbeat request to member `n`.
fn request_to(n: u8, actions: &[Action]) -> RequestId {
    let request = |action: &Action| match action {
        Action::DatagramTo { body: DatagramBody::HeartbeatRequest { target, request, .. }, .. } => {
            (*target == id(n)).then_some(*request)
        }
        _ => None,
    };
    actions.iter().rev().find_map(request).expect("a heartbeat is requested")
}

/// How long a connection may take that is begun.
fn span_in(actions: &[Action]) -> Duration {
    actions.iter().find_map(pick!(Action::Output(Output::StartProbe { deadline, .. }) => *deadline)).unwrap()
}

fn probe_in(actions: &[Action]) -> Option<u64> {
    actions.iter().find_map(pick!(Action::Output(Output::StartProbe { probe, .. }) => probe.0))
}

fn refusal_in(actions: &[Action]) -> Option<JoinRefusal> {
    actions.iter().find_map(|action| match action {
        Action::FrameTo { to: Destination::Reply(_), body: FrameBody::JoinRefused { reason }, .. } => {
            Some(reason.clone())
        }
        _ => None,
    })
}

/// The restart of member `old` as member `new`.
fn restart(old: u8, new: u8) -> Member {
    Member { id: id(new), ..seated(old) }
}

//= docs/protocol.md#st-11
#[test]
fn a_joiner_answers_on_both_channels() {
    let mut world = World::new(view_of(3));
    let actions = world.join(500, &member(9));
    let request = request_to(9, &actions);
    let body = DatagramBody::HeartbeatRequest { target: id(9), request, reason: Reason::Requested };
    let question =
        CheckRequest { cluster: world.facts.view.cluster(), target: id(9), view: world.facts.view.id() };
    let target = CheckTarget { address: addr(9), request: question };
    let deadline = Duration::from_millis(250);
    let ask = Action::DatagramTo { to: addr(9), recipient: id(9).short(), body };
    assert_eq!(actions, [ask, Action::Output(Output::StartProbe { probe: ProbeId(1), target, deadline })]);
    world.heartbeat(510, 9, RequestId(request.0 ^ 1));
    world.heartbeat(510, 8, request);
    world.probe(520, 1, ProbeOutcome::Ok);
    assert_eq!(world.joiners(520), []);
    world.heartbeat(530, 9, request);
    assert_eq!(world.admissible(530), Admissible { joiners: vec![member(9).into()], replaced: vec![] });
    assert_eq!(world.install(540, &[member(9)], &[]), []);
    assert_eq!(world.joiners(540), []);
}

/// Whoever reaches the port once made an open cluster send thirty times as much to a host that it named.
//= docs/protocol.md#vw-12
#[test]
fn a_claimed_address_gets_one_datagram_per_join() {
    let mut world = World::new(view_of(3));
    world.host = Some(addr(7));
    let request = request_to(9, &world.join(0, &member(9)));
    let body = DatagramBody::HeartbeatRequest { target: id(9), request, reason: Reason::Requested };
    let question = [Action::DatagramTo { to: addr(9), recipient: id(9).short(), body }];
    assert_eq!(world.join(10, &member(9)), question);
    let others: Vec<Action> =
        (10..13).flat_map(|n| world.join(10, &Member { id: id(n), ..member(9) })).collect();
    assert_eq!(others.len(), 3, "{others:?}");
    assert_eq!(world.timeout(999), [], "nothing is repeated unasked");
    world.heartbeat(999, 9, request);
    let actions = world.timeout(999);
    assert!(matches!(&actions[..], [Action::Output(Output::StartProbe { .. })]), "{actions:?}");
    world.probe(999, 1, ProbeOutcome::Ok);
    assert_eq!(world.joiners(999), [id(9)]);
}

//= docs/protocol.md#vw-12
#[test]
fn few_joiners_at_once_may_name_other_hosts() {
    let mut world = World::new(view_of(3));
    world.host = Some(addr(200));
    let busy: Vec<u8> =
        (10..50).filter(|n| refusal_in(&world.join(0, &member(*n))) == Some(JoinRefusal::Busy)).collect();
    assert_eq!(busy, (42..50).collect::<Vec<_>>());
    world.host = None;
    assert_eq!(refusal_in(&world.join(0, &member(60))), None, "it is where it says");
}

#[test]
fn a_joiner_may_answer_the_second_question() {
    let mut world = World::new(view_of(3));
    world.join(0, &member(9));
    world.probe(10, 1, ProbeOutcome::TimedOut);
    assert_eq!(world.admission.poll_timeout(), Some(Timestamp::from_nanos(62_500_000)));
    let actions = world.timeout(63);
    world.heartbeat(70, 9, request_to(9, &actions));
    world.probe(70, 2, ProbeOutcome::Ok);
    assert_eq!(world.joiners(70), [id(9)]);
}

#[test]
fn a_silent_joiner_is_refused_after_two_seconds_where_t_is_shorter() {
    let mut world = World::new(view_of(3));
    let request = request_to(9, &world.join(0, &member(9)));
    assert_eq!(refusal_in(&world.timeout(1_999)), None);
    assert_eq!(refusal_in(&world.timeout(2_000)), Some(JoinRefusal::Unreachable(addr(9).to_string())));
    assert_eq!(world.admission.poll_timeout(), None);
    world.heartbeat(2_001, 9, request);
    assert_eq!(world.joiners(2_001), []);
}

#[test]
fn a_slow_joiner_has_ever_more_time_to_answer() {
    let mut world = World::new(view_of(3));
    let mut spans = vec![span_in(&world.join(0, &member(9)))];
    for (now, probe) in [(250, 1), (500, 2), (1_000, 3)] {
        world.probe(now, probe, ProbeOutcome::TimedOut);
        spans.push(span_in(&world.timeout(now)));
    }
    assert_eq!(spans, [250, 250, 500, 1_000].map(Duration::from_millis));
}

#[test]
fn the_newest_connection_gets_the_answer() {
    let mut world = World::new(view_of(3));
    world.join(0, &member(9));
    for now in 1..5 {
        assert_eq!(world.join(now, &member(9)), []);
    }
    let actions = world.timeout(2_000);
    let reason = JoinRefusal::Unreachable(addr(9).to_string());
    let refused = Action::FrameTo {
        to: Destination::Reply(ReplyHandle(4)),
        recipient: id(9).short(),
        body: FrameBody::JoinRefused { reason },
        token: FrameToken(1),
    };
    assert_eq!(actions, [Action::Output(Output::StopProbe { probe: ProbeId(1) }), refused]);
}

//= docs/protocol.md#vw-11
#[test]
fn some_joins_are_refused_at_once() {
    let joiner = |change: &dyn Fn(&mut Member)| {
        let mut joiner = member(9);
        change(&mut joiner);
        joiner
    };
    let mut bytes = *id(1).as_bytes();
    bytes[15] = 0;
    let two_addresses = joiner(&|m| m.endpoint = Endpoint { addr: addr(1), check_addr: addr(2) });
    for (joiner, expected) in [
        //= docs/protocol.md#wr-35
        (
            joiner(&|m| m.build = "0.1.11".into()),
            JoinRefusal::Record(
                "release 0.1.11 is too old for this cluster: upgrade it to 0.2.0 or later".into(),
            ),
        ),
        (joiner(&|m| m.name.clear()), JoinRefusal::Record(RecordFault::Name.to_string())),
        (joiner(&|m| m.id = MemberId::from_bytes(bytes)), JoinRefusal::IdInUse),
        (joiner(&|m| m.name = "m0".into()), JoinRefusal::NameInUse("m0".into())),
        (joiner(&|m| m.name = "m2".into()), JoinRefusal::NameHeldBySilent("m2".into())),
        (joiner(&|m| m.seat = seated(0).seat), JoinRefusal::SeatTaken(addr(0).to_string())),
        (joiner(&|m| m.seat = seated(2).seat), JoinRefusal::NameHeldBySilent("m9".into())),
        (joiner(&|m| m.endpoint = member(0).endpoint), JoinRefusal::AddressInUse(addr(0).to_string())),
        (two_addresses, JoinRefusal::AddressInUse(addr(1).to_string())),
    ] {
        let mut world = World::new(view_of(3));
        world.contact(900, 1);
        refuses(&mut world, &joiner, expected);
    }
}

/// The join is refused for this reason, the application hears of it once, and nothing is queued.
fn refuses(world: &mut World, joiner: &Member, reason: JoinRefusal) {
    let told = Action::Output(Output::Event(Event::JoinerRefused {
        joiner: Subject::from(joiner),
        address: joiner.endpoint.addr,
        reason: reason.clone(),
    }));
    let actions = world.join(1_000, joiner);
    assert_eq!((refusal_in(&actions), actions.len()), (Some(reason.clone()), 2), "{actions:?}");
    assert!(actions.contains(&told), "{actions:?}");
    assert_eq!(world.admission.poll_timeout(), None);
    let again = world.join(1_001, joiner);
    assert_eq!((refusal_in(&again), again.len()), (Some(reason), 1), "that is no news");
}

//= docs/protocol.md#vw-11
#[test]
fn every_member_refuses_joiners_of_other_clusters() {
    let timing = TimingOverrides { member_timeout: Some(Duration::from_secs(3)), ..Default::default() };
    let (none, ours) = (TimingOverrides::default(), seeds_of(3));
    let conflict = timing.conflict(&crate::testing::timing()).unwrap();
    let other_seeds = JoinRefusal::Seeds { joiner: seeds_of(5).to_string(), cluster: ours.to_string() };
    for (cluster_name, timing, seeds, expected) in [
        ("billing", &none, &ours, Some(JoinRefusal::ClusterName("test".into()))),
        ("test", &timing, &ours, Some(JoinRefusal::Timing(conflict))),
        ("test", &none, &seeds_of(5), Some(other_seeds)),
        ("test", &none, &seeds_of(4), None),
        ("test", &none, &seeds_of(2), None),
    ] {
        for redirect in [None, Some(stranger(0))] {
            let mut world = World::new(view_of(3));
            let (reply, joiner) = (ReplyHandle(1), member(9));
            let join = JoinRequest { from: addr(9), reply, cluster_name, member: &joiner, timing, seeds };
            world.with(1_000, |a, facts, out| a.handle_join(facts, join, redirect, out));
            assert_eq!(refusal_in(&world.out.drain()), expected);
        }
    }
}

/// A process that has the name of m1 and no address of a member's.
fn namesake_of_m1() -> Member {
    Member { name: "m1".into(), ..member(9) }
}

#[test]
//= docs/protocol.md#vw-11
fn a_joiner_waits_for_its_namesakes_check() {
    let mut world = World::new(view_of(3));
    world.contact(900, 1);
    assert_eq!(world.requested_by(1_000, &namesake_of_m1(), None), AfterJoin::Check(id(1)));
    let actions = world.out.drain();
    world.heartbeat(1_010, 9, request_to(9, &actions));
    world.probe(1_010, probe_in(&actions).unwrap(), ProbeOutcome::Ok);
    assert_eq!(world.joiners(1_020), [], "two of one name are never in a view");
    assert_eq!(refusal_in(&world.timeout(1_063)), None);
    world.install(1_100, &[], &[1]);
    assert_eq!(world.joiners(1_100), [id(9)]);
}

#[test]
//= docs/protocol.md#vw-11
fn a_living_member_keeps_its_name() {
    let mut world = World::new(view_of(3));
    world.contact(900, 1);
    world.join(1_000, &namesake_of_m1());
    world.answer(1_010, 1, 999);
    assert_eq!(refusal_in(&world.timeout(1_063)), None, "that was sent before");
    world.answer(1_070, 1, 1_000);
    assert_eq!(refusal_in(&world.timeout(1_126)), Some(JoinRefusal::NameInUse("m1".into())));
    assert!(world.admission.queue.is_empty());
    assert_eq!(refusal_in(&world.join(1_200, &namesake_of_m1())), None, "it is looked at again");
}

#[test]
//= docs/protocol.md#vw-11
fn a_silent_namesake_sends_the_joiner_away() {
    let mut world = World::new(view_of(3));
    world.contact(900, 1);
    world.join(1_000, &namesake_of_m1());
    assert_eq!(refusal_in(&world.timeout(1_300)), None);
    assert_eq!(refusal_in(&world.timeout(1_363)), Some(JoinRefusal::NameHeldBySilent("m1".into())));
}

#[test]
fn an_isolated_coordinator_admits_nobody() {
    let mut world = World::new(view_of(3));
    world.proved(0, &member(9), ProbeOutcome::Ok);
    world.facts.isolated = true;
    assert_eq!(world.joiners(1), []);
    assert_eq!(refusal_in(&world.join(2, &member(8))), Some(JoinRefusal::Isolated));
}

#[test]
fn other_members_redirect_and_remember_joiners() {
    let mut world = World::new(view_of(3));
    let info = stranger(0);
    let ask = |world: &mut World, now| {
        world.requested_by(now, &member(9), Some(info.clone()));
        let bodies = world.out.drain();
        assert!(
            matches!(&bodies[..], [Action::FrameTo { body: FrameBody::Coordinator(said), .. }] if *said == info)
        );
    };
    ask(&mut world, 100);
    let oldest = |world: &mut World, now| world.with(now, |a, facts, _| a.oldest_pending_request(facts));
    assert_eq!(oldest(&mut world, 150), None);
    ask(&mut world, 400);
    assert_eq!(oldest(&mut world, 400), Some(at(100)));
    world.install(500, &[], &[]);
    assert_eq!(oldest(&mut world, 500), Some(at(100)), "that view left it out");
    assert_eq!(oldest(&mut world, 1_401), None, "it found somebody else, or gave up");
}

#[test]
fn who_is_in_the_view_gets_it_again() {
    let mut world = World::new(view_of(3));
    assert_eq!(world.requested_by(0, &seated(1), None), AfterJoin::SendView);
    assert_eq!(world.out.drain(), []);
}

//= docs/protocol.md#vw-12
#[test]
fn one_change_replaces_the_old_incarnation() {
    let mut world = World::new(view_of(3));
    world.contact(400, 1);
    let joiner = restart(1, 9);
    let actions = world.join(500, &joiner);
    let probed = actions.iter().find_map(pick!(Action::Output(Output::StartProbe { target, .. }) => target));
    assert_eq!(probed.unwrap().request.target, id(1), "the old incarnation is asked for");
    world.heartbeat(510, 9, request_to(9, &actions));
    world.probe(520, 1, ProbeOutcome::Other(id(9)));
    let admissible = world.admissible(530);
    assert_eq!(admissible.joiners, [joiner.clone().into()]);
    let [Crashed { member: old, evidence }] = &admissible.replaced[..] else { panic!("one is replaced") };
    assert_eq!(*old, id(1));
    assert_eq!(evidence.checker, id(0));
    assert_eq!((evidence.reason, evidence.verdict), (Reason::Replaced, Verdict::Gone));
    assert_eq!(evidence.probe, Some(ProbeOutcome::Other(id(9))));
    assert_eq!(evidence.silent_for, Duration::from_millis(130));
    assert_eq!(world.install(540, &[joiner], &[1]), []);
    assert_eq!(world.admissible(540), Admissible::default());
}

#[test]
fn the_old_incarnation_may_still_live() {
    let mut world = World::new(view_of(3));
    let joiner = restart(1, 9);
    world.proved(500, &joiner, ProbeOutcome::Other(id(9)));
    world.contact(505, 1);
    assert_eq!(world.admissible(510), Admissible::default());
    let actions = world.join(700, &joiner);
    assert_eq!(probe_in(&actions), Some(2));
    let refusal = refusal_in(&world.probe(710, 2, ProbeOutcome::Ok));
    assert_eq!(refusal, Some(JoinRefusal::AddressInUse(addr(1).to_string())));
}

#[test]
fn a_restart_that_restarts_again_is_forgotten() {
    let mut world = World::new(view_of(3));
    world.proved(500, &restart(1, 9), ProbeOutcome::Other(id(9)));
    let actions = world.join(600, &restart(1, 8));
    let probes = actions.iter().filter(|a| matches!(a, Action::Output(Output::StartProbe { .. }))).count();
    assert_eq!(probes, 2, "both have to show who sits there");
    assert_eq!(world.probe(610, 2, ProbeOutcome::Other(id(8))), []);
    world.heartbeat(610, 8, request_to(8, &actions));
    world.probe(620, 3, ProbeOutcome::Other(id(8)));
    assert_eq!(world.joiners(620), [id(8)]);
}

//= docs/protocol.md#st-11
#[test]
fn many_joiners_come_in_at_once() {
    let mut world = World::new(view_of(1));
    for n in 5..50 {
        world.proved(n.into(), &member(n), ProbeOutcome::Ok);
    }
    assert_eq!(world.joiners(149), (5..50).map(id).collect::<Vec<_>>(), "in the order of arrival");
}

#[test]
//= docs/protocol.md#st-2
fn one_of_two_joiners_gets_the_seat() {
    let mut world = World::new(view_of(3));
    world.install(0, &[], &[2]);
    let second = Member { seat: seated(2).seat, ..member(8) };
    world.proved(1, &Member { seat: seated(2).seat, ..member(9) }, ProbeOutcome::Ok);
    world.proved(2, &second, ProbeOutcome::Ok);
    assert_eq!(world.joiners(3), [id(9)]);
}

#[test]
fn one_of_two_joiners_gets_the_name() {
    let mut world = World::new(view_of(3));
    let second = Member { name: "m9".into(), ..member(8) };
    world.proved(0, &member(9), ProbeOutcome::Ok);
    world.proved(1, &second, ProbeOutcome::Ok);
    assert_eq!(world.joiners(2), [id(9)]);
    assert_eq!(refusal_in(&world.install(3, &[member(9)], &[])), None, "it was not heard yet");
    world.answer(4, 9, 3);
    assert_eq!(refusal_in(&world.timeout(66)), Some(JoinRefusal::NameInUse("m9".into())));
}

#[test]
fn a_waiting_joiner_is_probed_again() {
    let mut world = World::new(view_of(3));
    world.proved(0, &member(9), ProbeOutcome::Ok);
    assert_eq!(world.timeout(999), []);
    let actions = world.timeout(1_000);
    assert_eq!(probe_in(&actions), Some(2));
    assert_eq!(world.joiners(1_000), []);
}

#[test]
fn a_joiner_vanishes_behind_another_process() {
    let mut world = World::new(view_of(3));
    world.join(0, &member(9));
    assert_eq!(world.probe(10, 1, ProbeOutcome::Other(id(7))), []);
    assert_eq!(world.admission.poll_timeout(), None);
}

#[test]
fn joiners_are_sent_to_the_new_coordinator() {
    let mut world = World::new(view_of(3));
    world.join(0, &member(9));
    let info = stranger(0);
    world.with(5, |a, facts, out| a.handle_view_installed(facts, Some(&info), out));
    let actions = world.out.drain();
    assert_eq!(actions[0], Action::Output(Output::StopProbe { probe: ProbeId(1) }));
    assert!(
        matches!(&actions[1], Action::FrameTo { body: FrameBody::Coordinator(said), .. } if *said == info)
    );
    assert_eq!(world.admission.poll_timeout(), None);
}

#[test]
fn a_full_queue_says_busy() {
    let mut world = World::new(view_of(3));
    for n in 0..u32::try_from(QUEUE_MAX).unwrap() {
        world.join(0, &one_of_many(n));
    }
    assert_eq!(refusal_in(&world.join(0, &restart(2, 8))), None, "a seed passes the crowd");
    assert_eq!(refusal_in(&world.join(0, &member(9))), Some(JoinRefusal::Busy));
}

//= docs/protocol.md#lv-6
#[test]
fn a_larger_cluster_queues_fewer_joiners() {
    for (others, room) in [(253, 256), (509, 128), (2000, 64)] {
        let mut world = World::new(view_of(3));
        world.install(0, &(0..others).map(one_of_many).collect::<Vec<_>>(), &[]);
        let queued =
            (others..others + 300).filter(|n| refusal_in(&world.join(0, &one_of_many(*n))).is_none());
        assert_eq!(queued.count(), room);
    }
}

//= docs/protocol.md#lv-6
#[test]
fn a_full_cluster_takes_only_seeds() {
    let mut world = World::new(view_of(3));
    world.admission.members_max = 4;
    assert_eq!(refusal_in(&world.join(0, &member(7))), None);
    assert_eq!(refusal_in(&world.join(0, &member(8))), Some(JoinRefusal::Busy), "the last place is taken");
    world.install(1, &[member(7)], &[]);
    assert_eq!(refusal_in(&world.join(1, &member(8))), Some(JoinRefusal::Busy));
    world.install(2, &[], &[7]);
    assert_eq!(refusal_in(&world.join(2, &member(8))), None);
    assert_eq!(refusal_in(&world.join(2, &restart(2, 9))), None);
}

//= docs/protocol.md#st-11
#[test]
fn joiners_gather_longer_in_a_large_cluster() {
    for (others, gathering) in [(28, 50), (100, 100), (2000, 200)] {
        let mut world = World::new(view_with(4, 3, timing()));
        world.proved(0, &member(7), ProbeOutcome::Ok);
        world.install(0, &(0..others).map(one_of_many).chain([member(7)]).collect::<Vec<_>>(), &[]);
        world.proved(0, &member(8), ProbeOutcome::Ok);
        assert!(world.with(gathering - 1, |admission, facts, _| admission.is_idle(facts)));
        assert_eq!(world.joiners(gathering), [id(8)]);
    }
}

//= docs/protocol.md#st-11
#[test]
fn a_small_cluster_waits_longer_while_joiners_keep_coming() {
    let mut world = World::new(view_with(4, 3, timing()));
    world.proved(0, &member(7), ProbeOutcome::Ok);
    // When a view admits the last joiner, and how long the next one then gathers, rounded up.
    let series = [(0, 4), (10, 7), (20, 13), (40, 25), (70, 50), (120, 50), (370, 4)];
    for (n, (now, gathering)) in (7..).zip(series) {
        world.install(now, &[member(n)], &[]);
        world.proved(now, &member(n + 1), ProbeOutcome::Ok);
        assert_eq!(world.joiners(now + gathering - 1), [], "at {now}");
        assert_eq!(world.joiners(now + gathering), [id(n + 1)], "at {now}");
    }
}

//= docs/protocol.md#st-11
#[test]
fn handshakes_end_the_short_wait_at_twelve() {
    // The next view would have six members, and these others.
    for (needs_handshakes, others, gathering) in [(true, 6, 4), (true, 7, 50), (false, 7, 4)] {
        for is_queued_early in [false, true] {
            let mut world = World::new(view_with(4, 3, timing()));
            world.admission.needs_handshakes = needs_handshakes;
            world.proved(0, &member(7), ProbeOutcome::Ok);
            if !is_queued_early {
                world.install(0, &[member(7)], &[]);
            }
            world.proved(0, &member(8), ProbeOutcome::Ok);
            for n in 0..others {
                world.join(0, &one_of_many(n));
            }
            if is_queued_early {
                world.install(0, &[member(7)], &[]);
            }
            assert_eq!(world.joiners(gathering - 1), [], "with {others} others");
            assert_eq!(world.joiners(gathering), [id(8)], "with {others} others");
        }
    }
}

//= docs/protocol.md#st-11
#[test]
fn a_crowd_gathers_while_it_grows() {
    for (others, last_at, admitted_at) in [(15, 0, 100), (15, 300, 400), (40, 450, 500)] {
        let mut world = World::new(view_of(3));
        world.proved(0, &member(7), ProbeOutcome::Ok);
        for n in 0..others {
            world.join(last_at, &one_of_many(n));
        }
        assert_eq!(world.joiners(admitted_at - 1), []);
        assert_eq!(world.joiners(admitted_at), [id(7)]);
    }
}

#[test]
fn a_roster_finds_every_kind_of_clash() {
    let misfits = [
        Member { id: id(1), ..member(9) },
        Member { name: "m1".into(), ..member(9) },
        Member { seat: seated(1).seat, ..member(9) },
        Member { endpoint: Endpoint { addr: addr(1), check_addr: addr(9) }, ..member(9) },
        Member { endpoint: Endpoint { addr: addr(9), check_addr: addr(1) }, ..member(9) },
        Member { wire: WireVersions { oldest: WireVersion(7), newest: WireVersion(7) }, ..member(9) },
    ];
    let (view, fitting) = (view_of(3), member(9));
    let mut roster = JoinRoster::of(view.records());
    for joiner in &misfits {
        assert!(clashes(view.records(), joiner) && !roster.add(joiner), "{joiner:?}");
    }
    assert_eq!([roster.add(&fitting), roster.add(&fitting)], [true, false]);
}

#[test]
//= docs/protocol.md#wr-7
fn a_limited_cluster_names_the_limit() {
    let refusal = JoinRefusal::WireVersion { joiner: WireVersions::of_this_build(), cluster: WireVersion(3) };
    assert!(refusal.to_string().contains("gms versions limit newest"), "{refusal}");
}

#[test]
//= docs/protocol.md#wr-7
fn an_old_build_joins_only_during_the_grace_period() {
    let wire = WireVersions { oldest: WireVersion(4), newest: WireVersion(5) };
    let view = view_of(3);
    let upgraded = view.records().map(|old| Arc::new(Member { version: 1, wire, ..old.clone() }));
    let view = changed(&view, |change| change.updated = upgraded.collect());
    let (old, mut facts) = (member(9), Facts::of(view, 0));
    facts.set_startup_grace(Duration::from_secs(1));
    assert_eq!(rejection::of_joiner(facts.at(999), &old, at(999)), None);
    let late = rejection::of_joiner(facts.at(1_000), &old, at(999));
    assert!(matches!(late, Some(JoinRefusal::WireVersion { .. })), "{late:?}");
}
