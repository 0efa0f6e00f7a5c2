//! Which replicas get a vote, and in which steps.

use crate::seeds::{SeedChange, SeedChangeRefusal, SeedProgress};
use crate::wire::container::ReplicaField;

use super::super::voters::choice::Electorate;
use super::super::voters::{VoterFindings, Voters};
use super::super::{ReplicaSetup, conversion};
use super::*;

/// The stamp of a first view's list.
const STAMP: Token = Token(1_001);

fn with(mut member: Member, change: impl FnOnce(&mut ReplicaField)) -> Member {
    let mut field = member.replica().unwrap();
    change(&mut field);
    member.set_replica(field);
    member
}

fn spare(n: u8) -> Member {
    let mut member = member(n);
    ReplicaSetup::mark_non_voter(&mut member);
    with(member, |it| (it.voters, it.stored) = (3, STAMP))
}

/// A replica that names its seat: a voter, or a spare that has taken an offer.
fn named(n: u8) -> Member {
    Member { seat: Some(seat(n)), ..spare(n) }
}

fn leaver(n: u8) -> Member {
    with(named(n), |it| it.leaves = true)
}

fn view(seeds: SeedList, members: Vec<Member>) -> View {
    View::founding(Founding { seeds, ..terms(CLUSTER, 0, timing()) }, members).unwrap()
}

fn hear_all(facts: &mut Facts, ms: u64) {
    facts.at(ms);
    for n in 1..9 {
        let Some(record) = facts.contacts.get_mut(&id(n)) else { continue };
        let ack = ack(record.next_number(at(ms)));
        facts.contacts.hear(&Header { ack, ..header(n, 0, &facts.view, ms) }, at(ms));
    }
}

/// The coordinator of a view that it installed at time 0.
struct Planner {
    facts: Facts,
    voters: Voters,
    is_removing: bool,
}

impl Planner {
    fn new(seats: u8, members: Vec<Member>) -> Self {
        let (facts, mut voters) = (Facts::of(view(list_of(seats), members), 0), Voters::default());
        voters.handle_view_installed(&facts, None);
        Self { facts, voters, is_removing: false }
    }

    /// Returns who gets an offer at `ms`, and the step.
    fn plan(&mut self, ms: u64) -> (Vec<MemberId>, Option<SeedChange>) {
        hear_all(&mut self.facts, ms);
        let findings = VoterFindings {
            is_acting: true,
            is_removing: self.is_removing,
            restores_schedules: false,
            is_doubtful: &|_| false,
        };
        let mut out = Outbox::default();
        self.voters.plan(&self.facts, findings, &mut out);
        (frames(&mut out).into_iter().map(|(to, _)| to).collect(), self.voters.step.clone())
    }
}

//= docs/protocol.md#rp-4
#[test]
fn only_sound_replicas_that_stay_are_spares() {
    let members = vec![
        named(0),
        with(spare(1), |it| it.voters = 0),
        with(spare(2), |it| (it.voters, it.leaves) = (7, true)),
        with(spare(3), |it| it.has_broken_disk = true),
        with(spare(4), |it| it.voters = 5),
    ];
    let view = view(list_of(1), members);
    let electorate = Electorate::of(&view);
    assert_eq!((electorate.wanted, electorate.spares), (5, vec![view.member(&id(4)).unwrap()]));
}

//= docs/protocol.md#rp-5
#[test]
fn another_zone_fills_a_vacancy_first_but_displaces_only_after_probation() {
    let far = || Member { tags: vec![("zone".into(), "b".into())], ..spare(4) };
    assert_eq!(Planner::new(3, vec![named(0), named(1), spare(3), far()]).plan(500).0, [id(4)]);
    let mut planner = Planner::new(3, vec![named(0), named(1), named(2), far()]);
    assert_eq!([11_999, 12_000].map(|ms| planner.plan(ms).0), [vec![], vec![id(4)]]);
}

//= docs/protocol.md#rp-5
#[test]
fn another_host_fills_a_vacancy_first_but_displaces_only_after_probation() {
    assert_eq!(
        Planner::new(3, vec![named(0), named(1), on_host(spare(3), 0), spare(4)]).plan(500).0,
        [id(4)]
    );
    let mut planner = Planner::new(3, vec![named(0), on_host(named(1), 0), named(2), spare(3)]);
    assert_eq!([11_999, 12_000].map(|ms| planner.plan(ms).0), [vec![], vec![id(3)]]);
}

/// Follows the choice from the first three replicas until it stays. Each `place` is a host and a zone.
///
/// Returns the places of the voters. With two things to spread over, votes could move in a circle.
fn settled(places: &[(u8, u8)]) -> Vec<(u8, u8)> {
    let mut voters = vec![0, 1, 2];
    for _ in 0..places.len() {
        let replica = |n: u8| {
            let (host, zone) = places[usize::from(n)];
            let seat = (0..).zip(&voters).find(|(_, voter)| **voter == n).map(|(place, _)| seat(place));
            on_host(Member { seat, tags: vec![("zone".into(), zone.to_string())], ..spare(n) }, host)
        };
        let view = view(list_of(3), (0..places.len() as u8).map(replica).collect());
        let chosen = Electorate::of(&view).choose(&|_| true, &|_| false);
        let next: Vec<u8> = (0..9).filter(|n| chosen.iter().any(|it| it.id == id(*n))).collect();
        if next == voters {
            return voters.iter().map(|n| places[usize::from(*n)]).collect();
        }
        voters = next;
    }
    panic!("the votes keep moving among {places:?}");
}

//= docs/protocol.md#rp-5
#[test]
fn votes_settle_and_spread_in_every_placement_of_five_replicas() {
    let distinct = |all: &[(u8, u8)], part: fn(&(u8, u8)) -> u8| {
        all.iter().map(part).collect::<std::collections::BTreeSet<_>>().len()
    };
    // Each of four replicas is on one of three hosts, and in one of two zones. The first one's place is arbitrary.
    for number in 0..6_u32.pow(4) {
        let digits = (0..4).map(|digit| (number / 6_u32.pow(digit) % 6) as u8);
        let places: Vec<_> = [0].into_iter().chain(digits).map(|it| (it / 2, it % 2)).collect();
        let voters = settled(&places);
        assert_eq!(distinct(&voters, |it| it.1), distinct(&places, |it| it.1), "zones of {places:?}");
        let hosts = distinct(&places, |it| it.0);
        let has_one_zone_per_host = distinct(&places, |it| it.0 * 2 + it.1) == hosts;
        if has_one_zone_per_host {
            assert_eq!(distinct(&voters, |it| it.0), hosts, "hosts of {places:?}");
        }
    }
}

//= docs/protocol.md#rp-7
#[test]
fn each_list_has_its_next_step() {
    use SeedChange::{Add, Remove};
    let unstored = with(named(3), |it| it.stored = Token::NONE);
    for (seats, members, step, why) in [
        (3, vec![named(0), named(1)], None, "a death never shrinks the list"),
        (3, vec![named(0), named(1), unstored], None, "the successor's disk is untried"),
        (3, vec![named(0), named(1), named(3)], Some(Remove(seat(2))), "the vacancy goes first"),
        (2, vec![named(0), named(1), named(3)], Some(Add(seat(3))), "and the successor follows"),
        (3, vec![named(0), named(1), leaver(2), named(3)], Some(Add(seat(3))), "a leaver still votes"),
        (4, vec![named(0), named(1), leaver(2), named(3)], Some(Remove(seat(2))), "until it is replaced"),
        (3, vec![named(0), named(1), leaver(2)], None, "the majority stays"),
        (3, vec![leaver(0), named(1), leaver(2)], Some(Remove(seat(2))), "the majority would leave"),
        (3, vec![leaver(0), leaver(1), leaver(2)], None, "any majority can start again"),
    ] {
        assert_eq!(Planner::new(seats, members).plan(500).1, step, "{why}");
    }
}

//= docs/protocol.md#rp-6
#[test]
fn a_spare_that_ignores_its_offer_is_skipped() {
    let mut planner = Planner::new(3, vec![named(0), named(1), spare(3), spare(4)]);
    assert_eq!([100, 600, 650].map(|ms| planner.plan(ms).0), [[id(3)], [id(3)], [id(4)]]);
}

//= docs/protocol.md#rp-6
#[test]
fn a_step_waits_a_while_for_a_removal() {
    let mut planner = Planner { is_removing: true, ..Planner::new(2, vec![named(0), named(1), named(3)]) };
    assert_eq!([500, 1_849, 1_850].map(|ms| planner.plan(ms).1.is_some()), [false, false, true]);
}

//= docs/protocol.md#rp-13
#[test]
fn a_conversion_needs_replicas_with_disks_and_a_spare() {
    let step = |seeds, members| {
        let mut facts = Facts::of(view(seeds, members), 0);
        hear_all(&mut facts, 500);
        conversion::next_step(&facts, &[])
    };
    let on_disk = |mut member: Member| {
        member.set_stored_stamp(STAMP);
        member
    };
    let beside_seed =
        |other| step(seeds_of(1), vec![on_disk(Member { seat: Some(seed(0)), ..spare(0) }), other]);
    assert_eq!(beside_seed(member(1)), Err(SeedChangeRefusal::NotReplicas(vec!["m1".into()])));
    assert_eq!(beside_seed(spare(1)), Err(SeedChangeRefusal::NoStateDir(vec!["m1".into()])));
    assert_eq!(beside_seed(on_disk(with(spare(1), |it| it.voters = 0))), Err(SeedChangeRefusal::NoSpare));
    assert_eq!(beside_seed(on_disk(spare(1))), Ok(SeedProgress::Offering(id(1), SeedName::nobody())));
    assert_eq!(beside_seed(on_disk(named(1))), Ok(SeedProgress::Changing(SeedChange::Add(seat(1)))));
    assert_eq!(step(list_of(1), vec![named(0)]), Ok(SeedProgress::Done));
}
