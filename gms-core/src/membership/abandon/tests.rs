use super::*;
use crate::membership::seed_table::Channel;
use crate::testing::*;

const T: Duration = Duration::from_secs(1);

/// A member 10 s after it installed its view, and what its seeds answered at that moment.
struct Fixture {
    facts: Facts,
    seeds: SeedTable,
}

impl Fixture {
    fn new(view: View, me: u8) -> Self {
        let seeds = SeedTable::new(&member(me), "test", view.seeds(), None);
        let mut facts = Facts::of(view, me);
        facts.at(10_000);
        Self { facts, seeds }
    }

    /// The process at this seat says this about itself.
    fn answers(&mut self, seat: usize, info: ClusterInfo) {
        let info = ClusterInfo { seeds: self.facts.view.seeds().clone(), ..info };
        self.seeds.hear(self.facts.now, &answer(info, seat, 10_000));
    }

    fn in_contact(&self) -> Option<ExclusionCause> {
        reason(&self.facts, &self.seeds, true, Duration::ZERO)
    }

    /// The reason after so long without contact.
    fn alone_for(&self, alone_for: Duration) -> Option<ExclusionCause> {
        reason(&Facts { isolated: true, ..self.facts.clone() }, &self.seeds, true, alone_for)
    }
}

#[test]
//= docs/protocol.md#st-6
fn a_view_ends_when_its_majority_restarts() {
    let mut test = Fixture::new(view_of(3), 0);
    test.answers(1, stranger(11));
    assert_eq!(test.in_contact(), None, "two of three seats are left");
    test.answers(2, stranger(12));
    assert_eq!(test.in_contact(), Some(ExclusionCause::MajorityRestarted));
    let mut guest = Fixture::new(view_with(4, 3, timing()), 3);
    guest.answers(1, stranger(11));
    guest.answers(2, stranger(12));
    assert_eq!(guest.in_contact(), Some(ExclusionCause::MajorityRestarted), "without a seat, too");
}

#[test]
//= docs/protocol.md#st-6
fn a_vacant_seat_is_lost() {
    let mut test = Fixture::new(View::clone(&leave(&view_of(3), &[2]).0), 0);
    assert_eq!(test.in_contact(), None);
    test.answers(1, stranger(11));
    assert_eq!(test.in_contact(), Some(ExclusionCause::MajorityRestarted));
}

#[test]
//= docs/protocol.md#st-6
fn a_seat_is_not_lost_to_its_voters_predecessor() {
    let mut test = Fixture::new(View::clone(&leave(&view_of(3), &[2]).0), 0);
    test.answers(1, isolated(in_cluster(11, OTHER, 1, 9)));
    test.facts.at(10_010);
    test.seeds.note_voters(test.facts.now, &test.facts.view);
    assert_eq!(test.in_contact(), None);

    let successor = ClusterInfo { seeds: test.facts.view.seeds().clone(), ..stranger(12) };
    test.facts.at(10_030);
    test.seeds.hear(test.facts.now, &answer(successor, 1, 10_020));
    test.seeds.note_voters(test.facts.now, &test.facts.view);
    assert_eq!(test.in_contact(), Some(ExclusionCause::MajorityRestarted));
}

#[test]
//= docs/protocol.md#st-6
fn a_seat_is_lost_to_strangers_only() {
    let mut test = Fixture::new(view_of(3), 0);
    test.answers(1, stranger(1));
    test.answers(2, stranger(2));
    assert_eq!(test.in_contact(), None, "the voters have not received their view yet");
    test.answers(1, in_cluster(11, CLUSTER, 1, 9));
    test.answers(2, in_cluster(12, CLUSTER, 1, 9));
    assert_eq!(test.in_contact(), None, "there is a newer view, which has other voters");
    test.answers(1, isolated(in_cluster(11, OTHER, 1, 9)));
    test.answers(2, isolated(in_cluster(12, OTHER, 1, 9)));
    assert_eq!(test.in_contact(), Some(ExclusionCause::MajorityRestarted));
}

/// After `gms recover` the last seed was started with the old list, and the others waited for it for ever.
#[test]
//= docs/protocol.md#st-6
fn a_seat_is_lost_to_whoever_answers_there_with_whatever_list() {
    let mut test = Fixture::new(view_with(3, 1, timing()), 2);
    let other = ClusterInfo { seeds: seeds_of(5), ..stranger(11) };
    test.seeds.hear(test.facts.now, &answer(other, 0, 10_000));
    assert_eq!(test.in_contact(), Some(ExclusionCause::MajorityRestarted));
}

#[test]
//= docs/protocol.md#st-6
fn a_founding_that_came_to_nothing_is_given_up() {
    let test = Fixture::new(first_view(CLUSTER, 2, timing()), 0);
    let facts = Facts { isolated: true, ..test.facts.clone() };
    let is_given_up = |has_joined, alone_for| reason(&facts, &test.seeds, has_joined, alone_for).is_some();
    assert!(is_given_up(false, T * 2) && !is_given_up(false, T) && !is_given_up(true, T * 2));
}

#[test]
//= docs/protocol.md#st-6
fn isolated_members_give_way_to_a_working_cluster() {
    let mut test = Fixture::new(view_of(3), 0);
    test.answers(1, in_cluster(11, OTHER, 11, 1));
    assert_eq!(test.in_contact(), None);
    assert_eq!(test.alone_for(T / 20 - Duration::from_nanos(1)), None);
    assert_eq!(test.alone_for(T / 20), Some(ExclusionCause::OtherCluster));
    test.answers(1, isolated(in_cluster(11, OTHER, 11, 1)));
    assert_eq!(test.alone_for(T / 20), None, "it has no contact either");
    test.answers(1, in_cluster(1, CLUSTER, 1, 2));
    assert_eq!(test.alone_for(T * 9), None, "its own cluster works: contact will be back");
}

/// Two of five seats restarted, and the last one is down: three of the view's voters would be needed.
#[test]
//= docs/protocol.md#st-6
fn a_majority_elsewhere_ends_views_after_t() {
    let mut test = Fixture::new(view_of(5), 0);
    test.answers(1, isolated(in_cluster(1, CLUSTER, 0, 2)));
    test.answers(2, stranger(12));
    assert_eq!(test.alone_for(T), Some(ExclusionCause::MajorityElsewhere));
    test.answers(3, stranger(13));
    assert_eq!(test.alone_for(T), Some(ExclusionCause::MajorityElsewhere));
    assert_eq!(test.alone_for(T - Duration::from_nanos(1)), None);
    test.answers(3, isolated(in_cluster(3, CLUSTER, 0, 2)));
    assert_eq!(test.alone_for(T * 9), None, "three voters can go on as soon as they hear each other");
}

#[test]
//= docs/protocol.md#st-6
fn a_minority_waits_for_ever() {
    let mut test = Fixture::new(view_of(5), 0);
    test.answers(1, stranger(11));
    assert_eq!(test.alone_for(T * 99), None, "with one other seat it could found nothing");
}

/// A voter was heard and heard nothing. The survivor took it for one that is there, and waited for ever.
#[test]
//= docs/protocol.md#st-6
fn who_is_only_heard_is_not_up() {
    let mut test = Fixture::new(view_of(3), 0);
    test.answers(1, stranger(11));
    test.seeds.hear(test.facts.now, &isolated(in_cluster(2, CLUSTER, 0, 2)));
    assert_eq!(test.alone_for(T), Some(ExclusionCause::MajorityElsewhere));
}

/// Every new founding is without contact until the first ack.
#[test]
//= docs/protocol.md#st-6
fn a_founder_waits_t_for_its_companions() {
    let mut test = Fixture::new(view_of(3), 0);
    test.answers(1, stranger(1));
    test.answers(2, stranger(2));
    assert_eq!(test.alone_for(T - Duration::from_nanos(1)), None);
    assert_eq!(test.alone_for(T), Some(ExclusionCause::MajorityElsewhere), "the view never reached them");
}

#[test]
//= docs/protocol.md#st-6
fn members_without_a_seat_wait() {
    let mut test = Fixture::new(view_with(6, 5, timing()), 5);
    for (seat, info) in [(0, stranger(10)), (1, stranger(11)), (2, isolated(in_cluster(2, CLUSTER, 0, 2)))] {
        test.answers(seat, info);
    }
    assert_eq!(test.alone_for(T * 9), None);
}

#[test]
//= docs/protocol.md#st-6
fn a_member_that_lost_its_name_gives_up() {
    let mut test = Fixture::new(view_of(3), 1);
    let elsewhere = Member { endpoint: member(7).endpoint, ..member(1) };
    test.seeds = SeedTable::new(&elsewhere, "test", &seeds_of(3), None);
    assert_eq!(test.in_contact(), None, "nobody answers there");
    test.answers(1, stranger(11));
    assert_eq!(test.in_contact(), Some(ExclusionCause::SeatTaken));
}

#[test]
//= docs/protocol.md#st-6
fn only_seats_with_streams_can_found_anew() {
    let mut test = Fixture::new(view_of(5), 0);
    let is_wedged_without = |test: &Fixture, silent: &[u8]| {
        let silent: Vec<_> = silent.iter().map(|n| member(*n).id).collect();
        is_wedged(&test.facts, &test.seeds, &silent)
    };
    let info = answer(ClusterInfo { seeds: seeds_of(5), ..stranger(11) }, 1, 10_000);
    test.seeds.note_request(info.asked);
    test.seeds.note_channel(&info, Channel::Datagram);
    assert!(test.seeds.record(test.facts.now, &info));
    assert!(!is_wedged_without(&test, &[1, 3, 4]), "the new process answers by datagram alone");
    test.seeds.note_channel(&info, Channel::Stream);
    assert!(is_wedged_without(&test, &[1, 3, 4]));
    assert!(!is_wedged_without(&test, &[1, 4]), "three voters vote");
    assert!(!is_wedged_without(&test, &[2, 3, 4]), "the old and the new process share one seat");
}
