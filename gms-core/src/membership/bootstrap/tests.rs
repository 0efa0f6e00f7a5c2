use crate::membership::past::Past;
use crate::membership::seed_table::SeedTable;
use crate::testing::*;

use super::*;

const T: Duration = Duration::from_secs(1);
const R: Duration = Duration::from_millis(1_250);

/// A free process that sits in one of the seats m0, m1 and m2. That list has worked.
struct Fixture {
    joiner: Joiner,
    founding: Bootstrap,
    rng: Rng,
    out: Outbox,
}

impl Fixture {
    fn new(me: u8) -> Self {
        Self {
            joiner: Joiner {
                me: seated(me),
                cluster_name: "test".to_owned(),
                overrides: TimingOverrides::default(),
                timing: timing(),
                past: Past::default(),
                clock: WallClock::new(5_000_000, at(0)),
                seeds: SeedTable::new(&member(me), "test", &seeds_of(3).decided_by(Token(1)), None),
            },
            founding: Bootstrap::default(),
            rng: Rng::with_seed(1),
            out: Outbox::default(),
        }
    }

    /// Process `me`, which has met `others` at 1 s.
    fn met(me: u8, others: &[u8]) -> Self {
        let mut test = Self::new(me);
        test.meets(1_000, others);
        test
    }

    fn advance(&mut self, now: u64) -> Option<FirstView> {
        self.founding.advance(at(now), &self.joiner, &mut self.rng, &mut self.out)
    }

    /// The process at this seat answers.
    fn answers(&mut self, now: u64, seat: u8, info: ClusterInfo) {
        self.joiner.seeds.hear(at(now), &answer(info, seat.into(), now));
    }

    /// These processes answer, and ask to be in a cluster with this one.
    fn meets(&mut self, now: u64, others: &[u8]) {
        for n in others {
            self.answers(now, *n, stranger(*n));
            self.founding.handle_join(&seated(*n), &TimingOverrides::default());
        }
    }

    /// Lets time pass while `others` answer. Returns when this process founds a cluster, and its members.
    fn founds(&mut self, from: u64, others: &[u8]) -> Option<(u64, Vec<MemberId>)> {
        (from..from + 9_000).find_map(|now| {
            others.iter().for_each(|n| self.answers(now, *n, stranger(*n)));
            let first = self.advance(now)?;
            Some((now, first.view.records().map(|m| m.id).collect()))
        })
    }
}

/// Addresses to which joins went, and nothing else.
fn asked(out: &mut Outbox) -> Vec<SocketAddr> {
    let join = |action| match action {
        Action::FrameTo { to: Destination::Address(to), body: FrameBody::Join { .. }, .. } => to,
        other => panic!("{other:?}"),
    };
    out.drain().into_iter().map(join).collect()
}

#[test]
//= docs/protocol.md#st-5
fn the_first_seat_founds_with_its_companions() {
    let mut test = Fixture::met(0, &[1, 2]);
    let FirstView { view, grace_period } = test.advance(1_000).expect("all are there");
    assert_eq!(view.records().collect::<Vec<_>>(), [&seated(0), &seated(1), &seated(2)]);
    assert_eq!((view.id(), view.coordinator().id, view.seats()), (ViewId(1), id(0), 3));
    assert_eq!((view.cluster_name(), view.timing()), ("test", &timing()));
    assert_eq!(view.seeds().stamp(), view.token(), "the founding decides the list");
    assert_eq!(grace_period, R);
    let mut other = Fixture::met(0, &[1, 2]);
    other.rng = Rng::with_seed(2);
    assert_ne!(other.advance(1_000).unwrap().view.cluster(), view.cluster());
}

#[test]
//= docs/protocol.md#st-25
fn a_new_list_needs_all_or_one_that_remembers() {
    let remembering = ClusterInfo { seeds: seeds_of(3).decided_by(Token(1)), ..stranger(1) };
    let waiting = ClusterInfo { seat: None, ..stranger(2) };
    for (others, founders) in [
        (vec![stranger(1)], None),
        (vec![stranger(1), stranger(2)], Some(3)),
        (vec![stranger(1), waiting], None),
        (vec![remembering], Some(2)),
    ] {
        let mut test = Fixture::new(0);
        test.joiner.seeds = SeedTable::new(&member(0), "test", &seeds_of(3), None);
        let first = (1_000..4_000).find_map(|now| {
            for (n, info) in (1..).zip(&others) {
                test.answers(now, n, info.clone());
                test.founding.handle_join(&seated(n), &TimingOverrides::default());
            }
            test.advance(now)
        });
        assert_eq!(first.map(|it| it.view.len()), founders, "{others:?}");
    }
}

#[test]
//= docs/protocol.md#st-25
fn a_short_list_needs_the_users_word() {
    for is_allowed in [false, true] {
        let mut test = Fixture::new(0);
        test.joiner.seeds = SeedTable::new(&member(0), "test", &seeds_of(1), None);
        test.joiner.seeds.allows_few_voters = is_allowed;
        assert_eq!(test.founds(1_000, &[]).is_some(), is_allowed);
    }
}

#[test]
//= docs/protocol.md#st-5
fn the_only_seed_founds_at_once() {
    let mut test = Fixture::new(0);
    test.joiner.seeds = SeedTable::new(&member(0), "test", &seeds_of(1), None);
    test.joiner.seeds.allows_few_voters = true;
    assert_eq!(test.advance(1_000).expect("it needs nobody").view.len(), 1);
}

#[test]
//= docs/protocol.md#st-5
fn the_first_seat_waits_for_the_last_one() {
    let mut test = Fixture::met(0, &[1]);
    assert_eq!(test.advance(1_000), None);
    assert_eq!(test.founding.poll_timeout(), Some(at(1_050)));
    assert_eq!(test.advance(1_049), None);
    assert_eq!(test.advance(1_050).expect("two of three are enough").view.len(), 2);
}

#[test]
//= docs/protocol.md#st-5
fn companions_are_asked_every_twentieth_of_t() {
    let mut test = Fixture::new(1);
    test.answers(1_000, 0, stranger(0));
    test.answers(1_000, 2, stranger(2));
    assert_eq!(test.advance(1_000), None);
    let sent = test.out.drain();
    let (cluster_name, timing) = ("test".to_owned(), TimingOverrides::default());
    let seeds = test.joiner.seeds.list().clone();
    let join = FrameBody::Join { cluster_name, member: Box::new(seated(1)), timing, seeds };
    for (action, n) in sent.iter().zip([0, 2]) {
        let Action::FrameTo { to, recipient, body, .. } = action else { panic!("{action:?}") };
        assert_eq!((to, *recipient, body), (&Destination::Address(addr(n)), id(n).short(), &join));
    }
    assert_eq!(sent.len(), 2);
    test.advance(1_049);
    assert_eq!(asked(&mut test.out), []);
    assert_eq!(test.founding.poll_timeout(), Some(at(1_050)));
    test.advance(1_050);
    assert_eq!(asked(&mut test.out), [addr(0), addr(2)]);
}

#[test]
//= docs/protocol.md#st-5
fn only_a_founder_that_answers_late_is_asked_at_once() {
    let mut test = Fixture::new(1);
    test.answers(1_000, 2, stranger(2));
    test.advance(1_000);
    assert_eq!(asked(&mut test.out), [addr(2)]);
    test.answers(1_001, 0, stranger(0));
    test.advance(1_001);
    assert_eq!(asked(&mut test.out), [addr(0)]);
    test.answers(1_002, 0, stranger(10));
    test.advance(1_002);
    assert_eq!(asked(&mut test.out), [], "a seat gets one request in each round");
    test.advance(1_050);
    assert_eq!(asked(&mut test.out), [addr(0), addr(2)]);

    let mut test = Fixture::new(2);
    test.answers(1_000, 0, stranger(0));
    test.advance(1_000);
    test.answers(1_001, 1, stranger(1));
    test.advance(1_001);
    assert_eq!(asked(&mut test.out), [addr(0)]);
}

#[test]
//= docs/protocol.md#st-5
#[ignore = "slow, so .ci/run runs it"]
fn the_other_seats_wait_before_they_found() {
    let mut waits: Vec<u64> = (0..50)
        .map(|seed| {
            let mut test = Fixture::met(1, &[0, 2]);
            test.rng = Rng::with_seed(seed);
            let (founded, members) = test.founds(1_000, &[0, 2]).expect("the first does nothing");
            assert_eq!(members, [id(1), id(0), id(2)]);
            founded - 1_000
        })
        .collect();
    waits.sort_unstable();
    assert!((500..700).contains(&waits[0]) && (1_800..=2_000).contains(&waits[49]), "T/2 to 2 T: {waits:?}");
}

/// The founder says that it is in a cluster before its view arrives.
#[test]
//= docs/protocol.md#st-5
fn the_second_seat_waits_for_the_view() {
    let mut test = Fixture::met(1, &[0, 2]);
    assert_eq!(test.advance(1_000), None);
    test.answers(1_010, 0, isolated(in_cluster(0, CLUSTER, 0, 1)));
    assert_eq!(test.advance(1_010), None);
    assert_eq!(test.advance(1_059), None);
    assert_eq!(test.advance(1_060).expect("no view came").view.len(), 2);
}

#[test]
//= docs/protocol.md#st-5
fn without_a_majority_nobody_founds() {
    let mut alone = Fixture::new(0);
    assert_eq!(alone.founds(1_000, &[]), None);
    let mut unasked = Fixture::new(0);
    assert_eq!(unasked.founds(1_000, &[1]), None, "m1 answers and does not want to be in a cluster");
    let mut visitor = Fixture::met(9, &[0, 1, 2]);
    assert_eq!(visitor.founds(1_000, &[0, 1, 2]), None, "it has no seat");
}

#[test]
//= docs/protocol.md#st-5
fn only_free_processes_with_the_same_list_count() {
    let other_list = ClusterInfo { seeds: seeds_of(4), ..stranger(1) };
    for info in [isolated(in_cluster(1, CLUSTER, 1, 7)), other_list] {
        let mut test = Fixture::met(0, &[1]);
        test.answers(1_001, 1, info);
        assert_eq!(test.advance(1_051), None);
        assert_eq!(test.out.drain(), []);
    }
}

#[test]
fn a_process_that_died_meanwhile_is_left_out() {
    let mut test = Fixture::met(0, &[1]);
    test.meets(1_200, &[2]);
    let view = test.advance(1_250).expect("m2 is there").view;
    assert_eq!((view.len(), view.contains(&id(1))), (2, false), "m1 answered T/4 ago");
    let mut test = Fixture::met(0, &[1, 2]);
    test.answers(1_000, 1, stranger(11));
    assert_eq!(test.advance(1_000), None);
    let view = test.advance(1_050).unwrap().view;
    assert_eq!((view.len(), view.contains(&id(1))), (2, false), "another process is at its seat now");
}

/// Members of a cluster with T = 60 s abandon their view, and its seeds start again with T = 1 s.
#[test]
//= docs/protocol.md#st-7
fn a_new_cluster_outwaits_every_old_lease() {
    let mut test = Fixture::met(0, &[1]);
    test.answers(1_000, 2, ClusterInfo { lease_left: T * 75, ..stranger(2) });
    assert_eq!(test.advance(1_000), None);
    assert_eq!(test.advance(1_050).unwrap().grace_period, T * 75, "though m2 is not in it");
    let mut test = Fixture::met(0, &[1, 2]);
    test.joiner.past.leases_end = at(31_000);
    assert_eq!(test.advance(1_000).unwrap().grace_period, T * 30);
}

/// Everything restarts within one unit of the clock, or with a clock that was set back.
#[test]
//= docs/protocol.md#st-10
fn tokens_begin_above_every_known_one() {
    let token = |past: u64, named: u64| {
        let mut test = Fixture::met(0, &[1]);
        test.joiner.past.token = Token(past);
        test.answers(1_000, 2, ClusterInfo { token: Token(named), ..stranger(2) });
        assert_eq!(test.advance(1_000), None);
        test.advance(1_050).unwrap().view.token()
    };
    let clock = 5_000_000 + 1_050_000;
    assert_eq!(token(0, 0), Token(clock + 1));
    assert_eq!(token(clock, 0), Token(clock + 1_001));
    assert_eq!(token(clock, clock + 7), Token(clock + 1_008));
}

#[test]
//= docs/protocol.md#st-5
fn a_founder_adopts_what_only_its_companions_set() {
    for (t, grace_period) in [(T * 2, R * 2), (T / 2, R)] {
        let mut test = Fixture::met(0, &[1, 2]);
        let set = TimingOverrides { member_timeout: Some(t), ..TimingOverrides::default() };
        [1, 2].into_iter().for_each(|n| test.founding.handle_join(&seated(n), &set));
        let first = test.advance(1_000).expect("all fit");
        assert_eq!(
            (first.view.len(), first.view.timing(), first.grace_period),
            (3, &set.resolve().unwrap(), grace_period)
        );
    }
}

#[test]
fn a_companion_with_other_timing_is_refused() {
    let mut test = Fixture::met(0, &[1, 2]);
    test.joiner.overrides.member_timeout = Some(T);
    let timing = TimingOverrides { member_timeout: Some(T * 3), ..TimingOverrides::default() };
    test.founding.handle_join(&seated(2), &timing);
    let view = test.advance(1_000).expect("m0 and m1 are a majority").view;
    assert_eq!((view.len(), view.contains(&id(2))), (2, false));
    let conflict = timing.conflict(view.timing()).unwrap();
    let Some(Action::FrameTo { to, body, .. }) = test.out.drain().pop() else { panic!("m2 is told") };
    assert_eq!(to, Destination::Address(addr(2)));
    assert_eq!(body, FrameBody::JoinRefused { reason: JoinRefusal::Timing(conflict) });
}

#[test]
//= docs/protocol.md#wr-35
fn a_companion_of_an_unsupported_release_is_refused() {
    let mut test = Fixture::met(0, &[1, 2]);
    test.founding.handle_join(&Member { build: "0.1.11".into(), ..seated(2) }, &TimingOverrides::default());
    assert!(test.advance(1_000).is_none_or(|first| !first.view.contains(&id(2))));
    let Some(Action::FrameTo { body: FrameBody::JoinRefused { reason }, .. }) = test.out.drain().pop() else {
        panic!("m2 is told")
    };
    assert!(reason.to_string().contains("upgrade it to 0.2.0"), "{reason}");
}

#[test]
fn companions_that_clash_do_not_come_in_together() {
    let mut test = Fixture::met(0, &[1, 2]);
    test.founding.handle_join(&Member { name: "m1".into(), ..seated(2) }, &TimingOverrides::default());
    let view = test.advance(1_000).unwrap().view;
    assert_eq!(view.records().map(|m| m.id).collect::<Vec<_>>(), [id(0), id(1)]);
}

#[test]
fn one_seat_has_one_companion() {
    let mut founding = Bootstrap::default();
    let join =
        |founding: &mut Bootstrap, member: &Member| founding.handle_join(member, &TimingOverrides::default());
    join(&mut founding, &seated(1));
    join(&mut founding, &Member { seat: Some(seed(1)), ..member(11) });
    join(&mut founding, &member(5));
    (20..40).for_each(|n| join(&mut founding, &seated(n)));
    let known = |n| founding.companion(id(n)).is_some();
    assert_eq!([1, 11, 5].map(known), [false, true, false]);
    assert_eq!(founding.companions.len(), SEEDS_MAX);
}

#[test]
//= docs/protocol.md#st-5
fn a_founder_whose_companion_lacks_a_channel_comes_last() {
    for channel in [Channel::Datagram, Channel::Stream] {
        let mut test = Fixture::new(0);
        test.founding.handle_join(&seated(1), &TimingOverrides::default());
        let founded = (1_000..9_000).find(|now| {
            let info = answer(stranger(1), 1, *now);
            test.joiner.seeds.note_request(info.asked);
            test.joiner.seeds.note_channel(&info, channel);
            assert!(test.joiner.seeds.record(at(*now), &info));
            test.advance(*now).is_some()
        });
        assert!(
            founded.is_some_and(|now| (3_500..=5_000).contains(&now)),
            "{founded:?} by {channel:?} alone"
        );
    }
}

#[test]
//= docs/protocol.md#st-5
fn a_seed_that_would_have_no_contact_stays_free_for_others() {
    let of_five = |me, reached: &[u8]| {
        let mut test = Fixture::new(me);
        test.joiner.seeds = SeedTable::new(&member(me), "test", &seeds_of(5).decided_by(Token(1)), None);
        for n in reached {
            test.answers(1_000, *n, ClusterInfo { seeds: seeds_of(5), ..stranger(*n) });
            test.founding.handle_join(&seated(*n), &TimingOverrides::default());
        }
        test
    };
    let mut founder = of_five(0, &[1, 2]);
    let first =
        [1_000, 1_100].into_iter().find_map(|now| founder.advance(now)).expect("a majority asks").view;
    for (reached, stays_free) in [(&[0, 3][..], false), (&[0, 3, 4], true), (&[2, 3, 4], false)] {
        let test = of_five(1, reached);
        assert_eq!(can_do_better(at(1_100), &test.joiner, &first), stays_free, "it reaches {reached:?}");
    }
}
