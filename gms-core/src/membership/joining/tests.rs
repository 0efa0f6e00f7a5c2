use crate::event::SeedAnswer;
use crate::io::Misfit;
use crate::testing::*;

use super::*;

/// When processes start. T is 5 s in these tests.
const START: u64 = 1_000;

/// The configuration of a process whose seeds are m0, m1 and m2.
fn config() -> Config {
    Config { seeds: seeds_of(3), ..Config::new("test") }
}

/// A process that has just started, and what it wants done.
struct Fixture {
    joining: Joining,
    out: Outbox,
}

impl Fixture {
    fn with(config: &Config, me: u8) -> Self {
        let joining = Joining::new(config, &member(me), Past::default(), 1, at(START));
        Self { joining, out: Outbox::default() }
    }

    /// Member `me` after its first questions.
    fn new(me: u8) -> Self {
        let mut test = Self::with(&config(), me);
        test.passes(START);
        test.out.drain();
        test
    }

    /// The same, if it knows that its list has worked.
    fn after_work(me: u8) -> Self {
        let mut test = Self::with(&Config { seeds: seeds_of(3).decided_by(Token(1)), ..config() }, me);
        test.passes(START);
        test.out.drain();
        test
    }

    fn passes(&mut self, now: u64) {
        self.joining.handle_timeout(at(now), &mut self.out);
    }

    /// The process at this seat answers a question of this moment.
    fn answers(&mut self, now: u64, seat: usize, info: ClusterInfo) {
        let answer = answer(info, seat, now);
        self.joining.joiner.seeds.note_request(answer.asked);
        self.joining.joiner.seeds.note_channel(&answer, Channel::Stream);
        self.joining.handle_coordinator(at(now), &answer, Channel::Datagram, &mut self.out);
    }

    /// Somebody says this unasked.
    fn hears(&mut self, now: u64, info: &ClusterInfo) {
        self.joining.handle_coordinator(at(now), info, Channel::Stream, &mut self.out);
    }

    /// Seed `n` asks to form a cluster with this process.
    fn is_asked_by(&mut self, now: u64, n: u8) {
        self.joining.handle_join(at(now), ("test", &seated(n)), &TimingOverrides::default(), &mut self.out);
    }

    /// These seeds answer that they are in no cluster, and ask to form one.
    fn meets(&mut self, now: u64, seeds: &[u8]) {
        for &n in seeds {
            self.answers(now, n.into(), stranger(n));
            self.is_asked_by(now, n);
        }
    }

    /// Addresses to which joins went.
    fn joins(&mut self) -> Vec<SocketAddr> {
        let join = |action| match action {
            Action::FrameTo { to: Destination::Address(to), body: FrameBody::Join { .. }, .. } => Some(to),
            _ => None,
        };
        self.out.drain().into_iter().filter_map(join).collect()
    }

    /// How joining failed.
    fn failure(&mut self) -> JoinFailure {
        match self.joining.outcome() {
            Some(JoinOutcome::Failed(failure)) => failure,
            other => panic!("not failed: {other:?}"),
        }
    }

    /// Lets time pass until `end`, and answers as m0 of a cluster that is coordinated by m6.
    fn passes_in_sight_of_m6(&mut self, from: u64, end: u64) {
        for now in (from..end).step_by(100) {
            self.answers(now, 0, in_cluster(0, CLUSTER, 6, 7));
            self.passes(now);
        }
    }
}

/// The answers of seeds 0 to 2, with their names.
fn by_seed(answers: [SeedAnswer; 3]) -> Vec<(SeedName, SeedAnswer)> {
    (0..).map(seed).zip(answers).collect()
}

/// The members of the view that the process founds.
fn founded(joining: &mut Joining) -> Vec<MemberId> {
    match joining.outcome() {
        Some(JoinOutcome::Bootstrapped(first)) => first.view.records().map(|m| m.id).collect(),
        other => panic!("nothing founded: {other:?}"),
    }
}

#[test]
//= docs/protocol.md#st-5
fn the_only_seed_founds_at_once() {
    let mut test = Fixture::with(&Config { seeds: seeds_of(1), ..lone_config() }, 0);
    test.passes(START);
    assert_eq!(founded(&mut test.joining), [id(0)]);
    assert_eq!((test.joining.outcome(), test.joining.poll_timeout()), (None, None));
}

#[test]
//= docs/protocol.md#st-5
fn a_process_recognizes_its_own_name() {
    let seeds = SeedList::new([name("a")]).unwrap();
    let mut test = Fixture::with(&Config { seeds, ..lone_config() }, 9);
    test.passes(START);
    assert_eq!(test.out.drain(), [], "nobody can be asked yet");
    test.joining.handle_seed_addresses(at(1_010), &[(name("a"), addr(0))], &mut test.out);
    let [Action::DatagramTo { body: DatagramBody::FindCoordinator { asked, .. }, .. }] = test.out.drain()[..]
    else {
        panic!("one question")
    };
    assert_eq!(test.joining.outcome(), None);
    test.joining.handle_own_question(at(1_011), asked, &mut test.out);
    assert_eq!(founded(&mut test.joining), [id(9)]);
}

#[test]
//= docs/protocol.md#st-18
fn earlier_addresses_serve_joining_but_not_founding() {
    let names = ["a", "b", "c"].map(name);
    let seeds = SeedList::new(names.clone()).unwrap();
    for seat in [None, Some(name("a"))] {
        let mut test = Fixture::with(&Config { seeds: seeds.clone(), seat, ..Config::new("test") }, 0);
        let last: Vec<_> = names.iter().cloned().zip((0..3).map(addr)).collect();
        test.joining.joiner.seeds.set_last_addresses(&last);
        // Both other seeds are free, and answer every question.
        let mut questions = 0;
        for now in (START..START + 20_000).step_by(100) {
            test.passes(now);
            for action in test.out.drain() {
                let Action::DatagramTo { to, body: DatagramBody::FindCoordinator { asked, .. }, .. } = action
                else {
                    let is_waiting = matches!(action, Action::Output(Output::Event(Event::Waiting { .. })));
                    assert!(is_waiting, "{action:?}");
                    continue;
                };
                let seat = if to == addr(1) { 1 } else { 2 };
                test.hears(now, &ClusterInfo { asked, seeds: seeds.clone(), ..stranger(seat) });
                questions += 1;
            }
        }
        assert!(questions > 0);
        assert_eq!(test.joining.outcome(), None);
        let running = ClusterInfo { seeds: seeds.clone(), ..in_cluster(1, CLUSTER, 2, 7) };
        test.hears(START + 20_000, &ClusterInfo { asked: Asked::default(), ..running });
        test.passes(START + 20_100);
        assert_eq!(test.joins(), [addr(2)]);
    }
}

#[test]
//= docs/protocol.md#vw-9
fn the_second_round_uses_streams_too() {
    let mut test = Fixture::with(&config(), 9);
    let asked = |out: &mut Outbox| {
        let to = |action: Action| match action {
            Action::DatagramTo { to, body: DatagramBody::FindCoordinator { .. }, .. } => (to, false),
            Action::FrameTo {
                to: Destination::Address(to), body: FrameBody::FindCoordinator { .. }, ..
            } => (to, true),
            other => panic!("{other:?}"),
        };
        out.drain().into_iter().map(to).collect::<Vec<_>>()
    };
    test.passes(START);
    assert_eq!(asked(&mut test.out), [0, 1, 2].map(|n| (addr(n), false)));
    let (next, reason) = test.joining.poll_timeout().unwrap();
    assert_eq!(reason, WakeReason::Joining);
    assert!(at(1_037) <= next && next <= at(1_063), "{next:?}");
    test.joining.handle_timeout(next, &mut test.out);
    let both = |n| [(addr(n), false), (addr(n), true)];
    assert_eq!(asked(&mut test.out), [both(0), both(1), both(2)].concat());
}

#[test]
//= docs/protocol.md#st-5
fn seeds_ask_more_often_than_others() {
    for (me, between) in [(0, 187..=313), (9, 750..=1_250)] {
        let mut test = Fixture::new(me);
        let mut rounds = Vec::new();
        while rounds.len() < 20 {
            let (next, _) = test.joining.poll_timeout().unwrap();
            test.joining.handle_timeout(next, &mut test.out);
            if test.out.drain().iter().any(|action| matches!(action, Action::DatagramTo { .. })) {
                rounds.push(next);
            }
        }
        let waits: Vec<_> = rounds.array_windows().skip(6).map(|[a, b]| b.since(*a).as_millis()).collect();
        assert!(waits.iter().all(|wait| between.contains(wait)), "m{me}: {waits:?}");
    }
}

#[test]
//= docs/protocol.md#st-10
fn a_free_process_says_what_it_knows() {
    let past = Past { token: Token(70), seeds: None, leases_end: at(5_000), ..Past::default() };
    let mut joining = Joining::new(&config(), &member(1), past, 1, at(START));
    joining.joiner.clock = WallClock::new(9_000_000, at(START));
    let info = answer(stranger(1), 2, 990);
    let (token, unix_us, lease_left) = (Token(70), 10_000_000, Duration::from_secs(3));
    let said = joining.joiner.describe(at(2_000), info.asked, &info.seeds);
    assert_eq!(said, ClusterInfo { token, unix_us, lease_left, ..info });
    let named = answer(ClusterInfo { token: Token(80), ..stranger(0) }, 0, START);
    joining.joiner.seeds.note_request(named.asked);
    joining.handle_coordinator(at(START), &named, Channel::Stream, &mut Outbox::default());
    let past = joining.joiner.past();
    assert_eq!((past.token, past.seeds, past.leases_end), (Token(80), Some(seeds_of(3)), at(5_000)));
}

#[test]
//= docs/protocol.md#st-10
fn a_late_answer_is_no_wrong_clock() {
    let reported = |seeds_clock_ms: u64| {
        let mut test = Fixture::new(1);
        test.joining.joiner.clock = WallClock::new(60_000_000, at(START));
        let info = answer(ClusterInfo { unix_us: seeds_clock_ms * 1000, ..stranger(0) }, 0, START);
        test.joining.joiner.seeds.note_request(info.asked);
        test.hears(START + 3_000, &info);
        test.joining.reported_skew
    };
    assert_eq!([57_000, 60_000, 63_000, 66_000].map(reported), [true, false, false, true]);
}

/// Members that abandon their view know the list of their cluster; a near one of the command line is older.
#[test]
//= docs/protocol.md#st-1
fn the_next_incarnation_keeps_the_newer_list() {
    let list_after = |past: SeedList| {
        let past = Past { seeds: Some(past), ..Past::default() };
        Joining::new(&config(), &member(9), past, 1, at(START)).joiner.seeds.list().len()
    };
    assert_eq!(list_after(seeds_of(4).decided_by(Token(5))), 4);
    assert_eq!(list_after(seeds_of(5).decided_by(Token(5))), 3, "it was started with other seeds since");
}

#[test]
//= docs/protocol.md#st-1
fn a_free_process_adopts_a_newer_list() {
    let mut test = Fixture::new(0);
    let newer = seeds_of(4).decided_by(Token(5));
    test.answers(1_010, 1, ClusterInfo { seeds: newer.clone(), ..stranger(1) });
    assert_eq!(test.joining.joiner.seeds.list(), &newer);
    assert_eq!(test.joining.joiner.past().seeds, Some(newer));
}

#[test]
//= docs/protocol.md#st-13
fn an_operator_gives_up_seeds_that_are_lost() {
    let mut test = Fixture::new(0);
    test.joining.recover(at(1_010), &[seed(1), seed(2)], &mut test.out);
    assert_eq!(founded(&mut test.joining), [id(0)]);
}

//= docs/protocol.md#st-5
#[test]
fn a_seed_joins_a_cluster_in_contact() {
    let mut test = Fixture::new(1);
    test.answers(1_010, 0, in_cluster(0, CLUSTER, 0, 7));
    test.answers(1_010, 2, stranger(2));
    test.is_asked_by(1_010, 2);
    let (cluster_name, timing) = ("test".into(), TimingOverrides::default());
    let body = FrameBody::Join { cluster_name, member: Box::new(seated(1)), timing, seeds: seeds_of(3) };
    let (to, recipient) = (Destination::Address(addr(0)), id(0).short());
    assert_eq!(test.out.drain(), [Action::FrameTo { to, recipient, body, token: FrameToken(1) }]);
    for now in (1_010..9_000).step_by(100) {
        test.answers(now, 0, in_cluster(0, CLUSTER, 0, 7));
        test.answers(now, 2, stranger(2));
    }
    assert_eq!(test.joining.outcome(), None);
}

/// The cluster has four seeds, and this process was started with three of them.
#[test]
//= docs/protocol.md#st-5
fn clusters_with_a_near_list_are_joined() {
    let mut test = Fixture::new(1);
    test.answers(1_010, 0, ClusterInfo { seeds: seeds_of(4), ..in_cluster(0, CLUSTER, 0, 7) });
    test.answers(1_010, 2, stranger(2));
    assert_eq!(test.joins(), [addr(0)]);
}

#[test]
//= docs/protocol.md#st-5
fn a_seed_founds_when_the_cluster_is_gone() {
    let mut test = Fixture::after_work(1);
    test.meets(1_010, &[2]);
    test.answers(1_020, 0, in_cluster(0, CLUSTER, 0, 7));
    test.meets(2_000, &[2]);
    assert_eq!(test.joining.outcome(), None);
    test.meets(2_271, &[2]);
    assert_eq!(founded(&mut test.joining), [id(1), id(2)], "m0 said so more than T/4 ago");
}

/// m1 was about to found when a cluster appeared. That cluster ends, and m0 is free again.
#[test]
//= docs/protocol.md#st-5
fn each_founding_waits_for_the_first_seat() {
    let mut test = Fixture::after_work(1);
    test.meets(1_010, &[0, 2]);
    test.answers(1_020, 0, in_cluster(0, CLUSTER, 0, 7));
    test.answers(20_000, 0, in_cluster(0, CLUSTER, 0, 7));
    test.meets(20_010, &[0, 2]);
    test.meets(22_500, &[0, 2]);
    assert_eq!(test.joining.outcome(), None, "T/2 is not over");
    test.meets(30_010, &[0, 2]);
    assert!(matches!(test.joining.outcome(), Some(JoinOutcome::Bootstrapped(_))), "2 T are");
}

//= docs/protocol.md#vw-9
#[test]
fn the_newest_cluster_is_asked() {
    let mut test = Fixture::new(9);
    test.answers(1_001, 0, isolated(in_cluster(0, OTHER, 5, 90)));
    assert_eq!(test.joins(), [], "another seed may know a better one");
    test.answers(1_002, 1, stranger(1));
    test.answers(1_002, 2, in_cluster(2, CLUSTER, 6, 7));
    assert_eq!(test.joins(), [addr(6)]);
    // Both can't work: the older one has died, however lately it was heard.
    test.answers(1_003, 0, ClusterInfo { token: Token(9), ..in_cluster(0, OTHER, 5, 1) });
    test.passes(1_022);
    assert_eq!(test.joins(), [addr(5)]);
}

#[test]
fn a_silent_seed_delays_joins_a_moment() {
    let mut test = Fixture::new(9);
    test.answers(1_001, 0, in_cluster(0, CLUSTER, 6, 7));
    assert_eq!(test.joins(), []);
    test.passes(1_051);
    assert_eq!(test.joins(), [addr(6)]);
    test.passes(2_050);
    assert_eq!(test.joins(), []);
    test.passes(2_051);
    assert_eq!(test.joins(), [addr(6), addr(0)], "it is repeated every heartbeat interval");
}

/// Member 9 has asked m6 of `CLUSTER` to be let in.
fn asked() -> Fixture {
    let mut test = Fixture::new(9);
    test.answers(1_001, 1, stranger(1));
    test.answers(1_001, 2, stranger(2));
    test.answers(1_001, 0, in_cluster(0, CLUSTER, 6, 7));
    assert_eq!(test.joins(), [addr(6)]);
    test
}

#[test]
fn a_redirect_is_followed_after_a_moment() {
    let mut test = asked();
    test.hears(1_002, &ClusterInfo { token: Token(1), ..in_cluster(6, CLUSTER, 5, 7) });
    assert_eq!(test.joins(), []);
    assert!(test.joining.poll_timeout().unwrap().0 <= at(1_021));
    test.passes(1_021);
    assert_eq!(test.joins(), [addr(5)]);
}

//= docs/protocol.md#vw-9
#[test]
fn the_next_view_makes_a_joiner_ask_again() {
    let mut test = asked();
    test.hears(1_002, &in_cluster(6, CLUSTER, 6, 7));
    test.passes(1_030);
    assert_eq!(test.joins(), [], "nothing has changed");
    test.answers(1_031, 0, in_cluster(0, CLUSTER, 6, 8));
    assert_eq!(test.joins(), [addr(6)], "it has become the coordinator");
    test.answers(1_060, 0, in_cluster(0, CLUSTER, 6, 9));
    assert_eq!(test.joins(), [], "it takes its time to let this one in");
}

#[test]
//= docs/protocol.md#st-8
fn a_joiner_tells_of_a_silent_coordinator() {
    let mut test = asked();
    test.passes_in_sight_of_m6(1_002, 2_000);
    assert_eq!(test.joins(), []);
    test.passes_in_sight_of_m6(2_001, 2_901);
    assert_eq!(test.joins(), [addr(6), addr(0)]);
}

/// The coordinator can't hear the joiner. It refuses each join after T, and the others never learned of them.
#[test]
//= docs/protocol.md#st-8
fn an_unreachable_joiner_asks_the_others_too() {
    let mut test = asked();
    let refusal = JoinRefusal::Unreachable(addr(9).to_string());
    test.passes_in_sight_of_m6(1_002, 6_001);
    test.joins();
    for now in [6_001, 11_001] {
        test.joining.handle_join_refused(at(now), &refusal, &mut test.out);
        test.passes_in_sight_of_m6(now + 1, now + 5_000);
        assert!(test.joins().iter().filter(|to| **to == addr(0)).count() >= 4, "each time");
    }
}

//= docs/protocol.md#vw-11
#[test]
fn a_final_refusal_ends_joining() {
    for refusal in [JoinRefusal::NameInUse("m9".into()), JoinRefusal::IdInUse] {
        let mut test = asked();
        test.joining.handle_join_refused(at(1_020), &refusal, &mut test.out);
        let answers = [SeedAnswer::Coordinator(addr(6)), SeedAnswer::NotInCluster, SeedAnswer::NotInCluster];
        let search = Box::new(Search::Seeds(by_seed(answers)));
        let tried_for = Duration::from_millis(20);
        assert_eq!(test.failure(), JoinFailure { refusal: Some(refusal), search, tried_for });
    }
}

#[test]
//= docs/protocol.md#vw-11
fn other_refusals_are_asked_about_again() {
    let (joiner, cluster) = (String::new(), String::new());
    let settings = [JoinRefusal::Seeds { joiner, cluster }, JoinRefusal::SeatTaken("a".into())];
    for (refusal, again) in [(JoinRefusal::Busy, 2_001)].into_iter().chain(settings.map(|r| (r, 6_001))) {
        let mut test = asked();
        test.joining.handle_join_refused(at(1_020), &refusal, &mut test.out);
        assert_eq!(test.joining.outcome(), None);
        test.answers(again - 1, 0, in_cluster(0, CLUSTER, 6, 7));
        assert_eq!(test.joins(), [], "{refusal}");
        test.passes(again);
        assert_eq!(test.joins()[..1], [addr(6)], "{refusal}");
    }
}

#[test]
fn another_cluster_is_asked_after_an_isolated_one() {
    let mut test = asked();
    test.answers(1_010, 1, in_cluster(1, OTHER, 5, 2));
    assert_eq!(test.joins(), []);
    test.joining.handle_join_refused(at(1_040), &JoinRefusal::Isolated, &mut test.out);
    assert_eq!(test.joins(), [addr(5)]);
    assert_eq!(test.joining.requested_cluster(), Some(OTHER));
}

#[test]
fn joining_ends_only_with_a_timeout() {
    let mut patient = Fixture::new(9);
    patient.passes(1_000_000_000);
    assert_eq!(patient.joining.outcome(), None);
    let join_timeout = Some(Duration::from_secs(24));
    let mut test = Fixture::with(&Config { join_timeout, ..config() }, 9);
    test.passes(START);
    test.out.drain();
    // Tokens go up by seed.
    let (next, _) = test.joining.poll_timeout().unwrap();
    test.joining.handle_timeout(next, &mut test.out);
    let misfit = Misfit::Transport;
    for (token, failure) in
        [(1, SendFailure::TimedOut), (2, SendFailure::Misfit(misfit)), (3, SendFailure::Refused)]
    {
        test.joining.handle_frame_failed(at(20_000), FrameToken(token), failure, &mut test.out);
    }
    test.passes(24_999);
    assert_eq!(test.joining.outcome(), None);
    test.passes(25_000);
    let search = Box::new(Search::Seeds(by_seed([
        SeedAnswer::NoAnswer,
        SeedAnswer::Misfit(misfit),
        SeedAnswer::Refused,
    ])));
    assert_eq!(test.failure(), JoinFailure { refusal: None, search, tried_for: Duration::from_secs(24) });
    test.out.drain();
    test.passes(26_000);
    assert_eq!(test.out.drain(), []);
}

/// With an outdated key it can't read the cluster's questions, and was told to check its firewall.
#[test]
fn whoever_does_not_understand_the_cluster_is_told_so() {
    let join_timeout = Some(Duration::from_secs(24));
    let mut test = Fixture::with(&Config { join_timeout, ..config() }, 9);
    test.passes(START);
    let refusal = JoinRefusal::Unreachable(addr(9).to_string());
    test.joining.handle_join_refused(at(24_000), &refusal, &mut test.out);
    test.joining.joiner.seeds.note_mismatch(at(24_000), addr(1), Misfit::Key);
    test.passes(25_000);
    let failure = test.failure();
    assert_eq!((failure.refusal, &failure.search.answers()[1].1), (None, &SeedAnswer::Misfit(Misfit::Key)));
}

#[test]
fn a_founder_says_whom_it_has_refused() {
    let mut test = Fixture::new(0);
    test.answers(1_010, 1, stranger(1));
    test.answers(1_010, 2, stranger(2));
    test.is_asked_by(1_010, 1);
    let namesake = Member { name: seated(1).name, ..seated(2) };
    test.joining.handle_join(at(1_010), ("test", &namesake), &TimingOverrides::default(), &mut test.out);
    let Joiner { seeds, me, .. } = &test.joining.joiner;
    let advice = seeds.clues(at(1_010), me).lists.unwrap();
    assert_eq!(advice.what, format!("this member has refused the voter at {}", addr(2)));
    assert_eq!(seeds.clues(at(7_000), me).lists, None);
}

#[test]
fn a_process_that_waits_says_for_what() {
    let mut test = Fixture::new(1);
    let told = |test: &mut Fixture, now| {
        test.passes(now);
        let events = test.out.drain().into_iter().filter_map(pick!(Action::Output(Output::Event(it)) => it));
        events.filter_map(pick!(Event::Waiting { search, refusal } => (search, refusal))).collect::<Vec<_>>()
    };
    assert_eq!(told(&mut test, 2_999), []);
    let answers = |first| Search::Seeds(by_seed([first, SeedAnswer::ThisProcess, SeedAnswer::NoAnswer]));
    assert_eq!(told(&mut test, 3_000), [(answers(SeedAnswer::NoAnswer), None)]);
    assert_eq!(told(&mut test, 5_000), [], "that is no news");
    test.answers(5_010, 0, stranger(0));
    assert_eq!(told(&mut test, 7_000), [(answers(SeedAnswer::NotInCluster), None)]);
    let refusal = JoinRefusal::SeatTaken(seed(1).to_string());
    test.joining.handle_join_refused(at(7_010), &refusal, &mut test.out);
    assert_eq!(told(&mut test, 9_000), [(answers(SeedAnswer::NotInCluster), Some(refusal))]);
}

#[test]
//= docs/protocol.md#lv-5
fn a_joiner_fetches_a_large_view() {
    let mut test = Fixture::new(9);
    for seat in 0..3 {
        test.answers(1_001, seat, in_cluster(u8::try_from(seat).unwrap(), CLUSTER, 0, 5));
    }
    assert_eq!(test.joins(), [addr(0)]);
    let admitted = |test: &mut Fixture, now, giver| {
        test.joining.handle_admitted(at(now), id(giver), member(giver).endpoint, &mut test.out);
    };
    admitted(&mut test, 1_010, 6);
    assert_eq!(test.joins(), [addr(6)]);
    // It does not answer: the coordinator is asked again after the usual time.
    test.passes(2_000);
    assert_eq!(test.joins(), []);
    test.passes(2_001);
    assert_eq!(test.joins(), [addr(0)]);
    // The next one is gone: the coordinator is asked at once.
    admitted(&mut test, 2_010, 7);
    let mut sent = test.out.drain().into_iter();
    let token = sent.find_map(pick!(Action::FrameTo { token, body: FrameBody::Join { .. }, .. } => token));
    test.joining.handle_frame_failed(at(2_030), token.unwrap(), SendFailure::Refused, &mut test.out);
    assert_eq!(test.joins(), [addr(0)]);
    // The one after that has not got the view yet, and redirects.
    admitted(&mut test, 2_040, 8);
    assert_eq!(test.joins(), [addr(8)]);
    test.hears(2_060, &in_cluster(8, CLUSTER, 0, 5));
    assert_eq!(test.joins(), [addr(0)]);
}

#[test]
//= docs/protocol.md#st-5
fn a_free_process_installs_first_views_only() {
    // This view has number 2.
    let view = view_of(3);
    let first = |seeds: SeedList, cluster_name: &str, members: Vec<Member>| {
        let (timing, founder, cluster_name) = (view.timing().clone(), id(0), cluster_name.to_owned());
        let terms = Founding { cluster: OTHER, cluster_name, timing, epoch: 5, seeds, founder };
        View::founding(terms, members).unwrap()
    };
    let with = |other: Member| vec![seated(0), other];
    let test = Fixture::new(1);
    let accepts = |view: &View| test.joining.accepts(at(START), view);
    assert!(accepts(&first(seeds_of(3), "test", with(seated(1)))));
    assert!(!accepts(&view), "nobody asked that cluster");
    assert!(!accepts(&first(seeds_of(4), "test", with(seated(1)))), "a near list is another one");
    assert!(!accepts(&first(seeds_of(3), "billing", with(seated(1)))));
    assert!(!accepts(&first(seeds_of(3), "test", with(seated(2)))), "it does not list the process");
    let endpoint = Endpoint::single(addr(7));
    assert!(!accepts(&first(seeds_of(3), "test", with(Member { endpoint, ..seated(1) }))));
    let mut test = Fixture::new(1);
    test.answers(1_010, 0, in_cluster(0, CLUSTER, 0, 2));
    test.passes(1_060);
    assert_eq!(test.joins(), [addr(0)]);
    assert!(test.joining.accepts(at(START), &view), "it asked to be let in");
}

/// The longest time between two polls of a joiner that nobody answers.
fn longest_poll_gap(mut test: Fixture) -> Duration {
    let mut now = at(START);
    let gaps = (0..20).map(|_| {
        test.joining.handle_timeout(now, &mut test.out);
        let next = test.joining.joiner.seeds.next_round_at();
        next.since(std::mem::replace(&mut now, next))
    });
    gaps.max().unwrap()
}

#[test]
//= docs/protocol.md#vw-9
fn a_joiner_polls_once_per_short_member_timeout() {
    let short = Duration::from_millis(400);
    let mut configured = config();
    configured.timing.member_timeout = Some(short);
    let mut adopted = Fixture::with(&config(), 9);
    adopted.joining.poll_within(short);
    for (test, most) in
        [(Fixture::with(&config(), 9), 1_000), (Fixture::with(&configured, 9), 400), (adopted, 400)]
    {
        let gap = longest_poll_gap(test).as_millis();
        assert!((most..=most * 5 / 4).contains(&gap), "{gap} ms instead of about {most} ms");
    }
}

#[test]
//= docs/protocol.md#lv-9
fn slow_answers_make_a_joiner_back_off() {
    for (took, joins) in [(249, 3), (300, 1)] {
        let mut test = Fixture::new(9);
        test.hears(START + took, &answer(in_cluster(0, CLUSTER, 6, 7), 0, START));
        (1_400..3_700).step_by(100).for_each(|now| test.passes(now));
        assert_eq!(test.joins().iter().filter(|to| **to == addr(6)).count(), joins, "after {took} ms");
    }
}

#[test]
//= docs/protocol.md#lv-9
fn a_quick_answer_ends_the_back_off() {
    let mut test = Fixture::new(9);
    test.hears(1_500, &answer(stranger(0), 0, START));
    assert!(test.joining.joiner.seeds.next_round_at() > at(3_500));
    test.hears(1_510, &answer(stranger(0), 0, 1_500));
    assert_eq!(test.joining.joiner.seeds.next_round_at(), at(1_760));
}

#[test]
//= docs/protocol.md#st-5
fn only_a_cluster_ends_a_seed() {
    let (mut test, refusal) = (Fixture::new(1), JoinRefusal::NameInUse("m1".into()));
    test.answers(1_010, 0, stranger(0));
    test.out.drain();
    test.joining.handle_join_refused(at(1_900), &refusal, &mut test.out);
    assert_eq!(test.out.drain(), [], "two seeds that refuse each other would never end");
    test.passes(3_000);
    assert_eq!(test.joining.outcome(), None);
    let says_why = |action: &Action| {
        matches!(action, Action::Output(Output::Event(Event::Waiting { refusal: Some(_), .. })))
    };
    assert!(test.out.drain().iter().any(says_why));
    test.answers(3_010, 0, in_cluster(0, CLUSTER, 0, 1));
    test.joining.handle_join_refused(at(3_020), &refusal, &mut test.out);
    assert_eq!(test.failure().refusal, Some(refusal));
}
