use super::*;
use crate::testing::*;

const CHECK: CheckId = CheckId(7);
const SUSPECT: u8 = 4;

/// Seven members. The first five hold the seats.
fn view() -> View {
    view_with(7, 5, timing())
}

/// What is wanted at 3250 ms because of a final check that began at 2000 ms.
fn silent(n: u8) -> FenceTarget {
    FenceTarget { member: id(n), check: CHECK, age: Duration::from_millis(1_250) }
}

/// m0 of seven, 1250 ms after the final checks of `suspects` began, has asked for their fences.
fn asking(suspects: &[u8]) -> (Facts, RemovalVoteRequests, Outbox) {
    let mut facts = Facts::of(view(), 0);
    let mut fencing = RemovalVoteRequests::default();
    let mut out = Outbox::default();
    let silents: Vec<FenceTarget> = suspects.iter().map(|n| silent(*n)).collect();
    fencing.sync(facts.at(3_250), &silents, &mut out);
    (facts, fencing, out)
}

fn fence(view: &View, suspects: &[u8], age: u64) -> FrameBody {
    let target = |n: &u8| FenceTarget { member: id(*n), check: CHECK, age: Duration::from_millis(age) };
    let members = suspects.iter().map(target).collect();
    FrameBody::Fence { base: view.id(), base_digest: view.digest(), members }
}

fn state(fencing: &RemovalVoteRequests, facts: &Facts) -> RemovalVoteState {
    fencing.state(facts, &id(SUSPECT))
}

#[test]
fn holders_are_asked_for_all_fences_at_once() {
    let (facts, _, mut out) = asking(&[3, 4]);
    let asked = fence(&facts.view, &[3, 4], 1_250);
    assert_eq!(frames(&mut out), to_each(&[0, 1, 2], &asked));
}

/// m0 of seven, where m4 is dead, m3 sick and both to be removed, and the others of `heard` were heard.
fn asking_beside_a_sick_one(heard: &[u8]) -> (Facts, RemovalVoteRequests, Outbox) {
    let mut facts = Facts::of(view(), 0);
    for other in heard {
        facts.hears(3_200, *other, 1);
    }
    let mut sick = head(3, 0, &facts.view, 1);
    sick.flags.sick = true;
    facts.contacts.hear(&sick, at(3_200));
    let (mut fencing, mut out) = (RemovalVoteRequests::default(), Outbox::default());
    fencing.sync(facts.at(3_250), &[silent(3), silent(SUSPECT)], &mut out);
    (facts, fencing, out)
}

#[test]
//= docs/protocol.md#st-4
fn a_sick_member_votes_on_the_others() {
    // m0, m1 and the sick one hold three of five seats.
    let (facts, mut fencing, mut out) = asking_beside_a_sick_one(&[1]);
    let asked = fence(&facts.view, &[SUSPECT], 1_250);
    let both = fence(&facts.view, &[3, SUSPECT], 1_250);
    let mut expected = to_each(&[0, 1, 2], &both);
    expected.extend(to_each(&[3], &asked));
    assert_eq!(frames(&mut out), expected);
    assert_eq!(state(&fencing, &facts), RemovalVoteState::Pending(at(3_300)));
    for granter in [0, 1, 3] {
        fencing.handle_vote_granted(id(granter), &id(SUSPECT), CHECK);
    }
    assert_eq!(state(&fencing, &facts), RemovalVoteState::Ready);
}

#[test]
//= docs/protocol.md#st-4
fn hopeless_fences_are_not_asked_for() {
    // Against m3, m0 and m1 have two of five seats. Against m4 the sick m3 makes it three.
    let sensible = |facts: &mut Facts, now| {
        let facts = facts.at(now);
        [3, SUSPECT].map(|n| RemovalVoteRequests::default().can_suffice(facts, &id(n)))
    };
    let (mut facts, fencing, _) = asking_beside_a_sick_one(&[1]);
    assert_eq!(sensible(&mut facts, 1_249), [true, true], "nobody is known to be silent yet");
    assert_eq!(sensible(&mut facts, 3_250), [false, true]);
    assert!(fencing.can_suffice(&facts, &id(3)), "what was asked for is not given up");
    facts.hears(3_260, 2, 1);
    assert_eq!(sensible(&mut facts, 3_270), [true, true]);
    assert_eq!(sensible(&mut facts, 4_460), [false, false], "m1 and m3 are silent by then");
}

#[test]
fn missing_fences_are_asked_for_again() {
    let (mut facts, mut fencing, mut out) = asking(&[SUSPECT]);
    frames(&mut out);
    fencing.handle_vote_granted(id(0), &id(SUSPECT), CHECK);
    fencing.handle_vote_granted(id(2), &id(SUSPECT), CHECK);
    assert_eq!(fencing.poll_timeout(), Some(at(3_450)));
    fencing.handle_timeout(facts.at(3_449), &mut out);
    assert_eq!(frames(&mut out), []);
    fencing.handle_timeout(facts.at(3_450), &mut out);
    let asked = fence(&facts.view, &[SUSPECT], 1_450);
    assert_eq!(frames(&mut out), to_each(&[1, 3], &asked));
}

#[test]
//= docs/protocol.md#st-4
fn a_removal_needs_a_majority_without_the_suspect() {
    let (facts, mut fencing, _) = asking(&[SUSPECT]);
    // Grants of the suspect and of a member without a seat do not count.
    for granter in [0, 1, SUSPECT, 5] {
        fencing.handle_vote_granted(id(granter), &id(SUSPECT), CHECK);
        fencing.handle_vote_granted(id(granter), &id(SUSPECT), CHECK);
        assert_ne!(state(&fencing, &facts), RemovalVoteState::Ready);
    }
    fencing.handle_vote_granted(id(2), &id(SUSPECT), CHECK);
    assert_eq!(state(&fencing, &facts), RemovalVoteState::Ready);
    assert_eq!(fencing.granted_by(&id(SUSPECT)), [id(0), id(1), id(SUSPECT), id(5), id(2)]);
}

#[test]
//= docs/protocol.md#st-4
fn a_grant_for_another_check_is_none() {
    let (facts, mut fencing, _) = asking(&[SUSPECT]);
    for granter in 0..4 {
        fencing.handle_vote_granted(id(granter), &id(SUSPECT), CheckId(8));
    }
    assert_ne!(state(&fencing, &facts), RemovalVoteState::Ready);
}

#[test]
//= docs/protocol.md#vw-1
fn fences_on_their_way_are_waited_for() {
    let (mut facts, mut fencing, _) = asking(&[SUSPECT]);
    let mut not_yet = |fencing: &mut RemovalVoteRequests, from, left| {
        let left = Duration::from_millis(left);
        fencing.handle_not_yet(facts.at(3_260), id(from), (&id(SUSPECT), CHECK), left);
        state(fencing, &facts)
    };
    let pending = RemovalVoteState::Pending(at(3_300));
    assert_eq!(not_yet(&mut fencing, 1, 41), pending, "three others can still grant");
    assert_eq!(not_yet(&mut fencing, 0, 40), pending, "it will grant in time");
    assert_eq!(not_yet(&mut fencing, 0, 41), RemovalVoteState::Open, "the rest is no majority");
    let (mut other, fencing, _) = asking(&[SUSPECT]);
    other.at(3_300);
    assert_eq!(state(&fencing, &other), RemovalVoteState::Open, "that was too long");
}

#[test]
//= docs/protocol.md#vw-21
fn an_unwanted_fence_makes_a_view_due() {
    let (mut facts, mut fencing, mut out) = asking(&[3, SUSPECT]);
    assert!(!fencing.is_lift_due());
    fencing.sync(facts.at(3_260), &[silent(3)], &mut out);
    assert!(fencing.is_lift_due());
    assert_eq!(state(&fencing, &facts), RemovalVoteState::Open);
    fencing.reset();
    assert!(fencing.is_idle());
}

#[test]
//= docs/protocol.md#st-4
fn holders_alone_fence_other_members() {
    let (facts, mut fencing, mut out) = asking(&[6]);
    assert_eq!(frames(&mut out), to_each(&[0, 1, 2, 3, 4], &fence(&facts.view, &[6], 1_250)));
    for granter in [1, 2, 3] {
        assert_ne!(fencing.state(&facts, &id(6)), RemovalVoteState::Ready);
        fencing.handle_vote_granted(id(granter), &id(6), CHECK);
    }
    assert_eq!(fencing.state(&facts, &id(6)), RemovalVoteState::Ready);
}
