use super::*;
use crate::testing::*;

const CHECK: CheckId = CheckId(7);
const SUSPECT: u8 = 4;

/// Seven members. The first five hold the seats.
fn view() -> View {
    view_with(7, 5, timing())
}

/// What is wanted at 3250 ms because of a final check that began at 2000 ms.
fn silent(n: u8) -> RemovalTarget {
    RemovalTarget { member: id(n), check: CHECK, age: Duration::from_millis(1_250) }
}

/// m0 of seven, 1250 ms after the final checks of `suspects` began, has asked for their removal votes.
fn asking(suspects: &[u8]) -> (Facts, RemovalVoteRequests, Outbox) {
    let mut facts = Facts::of(view(), 0);
    let mut requests = RemovalVoteRequests::default();
    let mut out = Outbox::default();
    let silents: Vec<RemovalTarget> = suspects.iter().map(|n| silent(*n)).collect();
    requests.sync(facts.at(3_250), &silents, &mut out);
    (facts, requests, out)
}

fn vote_request(view: &View, suspects: &[u8], age: u64) -> FrameBody {
    let target = |n: &u8| RemovalTarget { member: id(*n), check: CHECK, age: Duration::from_millis(age) };
    let members = suspects.iter().map(target).collect();
    FrameBody::RequestRemovalVote { base: view.id(), base_digest: view.digest(), members }
}

fn state(requests: &RemovalVoteRequests, facts: &Facts) -> RemovalVoteState {
    requests.state(facts, &id(SUSPECT))
}

#[test]
fn voters_are_asked_for_all_removal_votes_at_once() {
    let (facts, _, mut out) = asking(&[3, 4]);
    let asked = vote_request(&facts.view, &[3, 4], 1_250);
    assert_eq!(frames(&mut out), to_each(&[0, 1, 2], &asked));
}

/// m0 of seven, where m4 is dead, m3 sick and both to be removed, and the others of `heard` were heard.
fn asking_beside_a_sick_one(heard: &[u8]) -> (Facts, RemovalVoteRequests, Outbox) {
    let mut facts = Facts::of(view(), 0);
    for other in heard {
        facts.hears(3_200, *other, 1);
    }
    let mut sick = header(3, 0, &facts.view, 1);
    sick.flags.sick = true;
    facts.contacts.hear(&sick, at(3_200));
    let (mut requests, mut out) = (RemovalVoteRequests::default(), Outbox::default());
    requests.sync(facts.at(3_250), &[silent(3), silent(SUSPECT)], &mut out);
    (facts, requests, out)
}

#[test]
//= docs/protocol.md#st-4
fn a_sick_member_votes_on_the_others() {
    // m0, m1 and the sick one hold three of five seats.
    let (facts, mut requests, mut out) = asking_beside_a_sick_one(&[1]);
    let asked = vote_request(&facts.view, &[SUSPECT], 1_250);
    let both = vote_request(&facts.view, &[3, SUSPECT], 1_250);
    let mut expected = to_each(&[0, 1, 2], &both);
    expected.extend(to_each(&[3], &asked));
    assert_eq!(frames(&mut out), expected);
    assert_eq!(state(&requests, &facts), RemovalVoteState::Pending(at(3_300)));
    for granter in [0, 1, 3] {
        requests.handle_removal_vote(id(granter), &id(SUSPECT), CHECK);
    }
    assert_eq!(state(&requests, &facts), RemovalVoteState::Ready);
}

#[test]
//= docs/protocol.md#st-4
fn hopeless_removal_votes_are_not_asked_for() {
    // Against m3, m0 and m1 have two of five seats. Against m4 the sick m3 makes it three.
    let sensible = |facts: &mut Facts, now| {
        let facts = facts.at(now);
        [3, SUSPECT].map(|n| RemovalVoteRequests::default().can_suffice(facts, &id(n)))
    };
    let (mut facts, requests, _) = asking_beside_a_sick_one(&[1]);
    assert_eq!(sensible(&mut facts, 1_249), [true, true], "nobody is known to be silent yet");
    assert_eq!(sensible(&mut facts, 3_250), [false, true]);
    assert!(requests.can_suffice(&facts, &id(3)), "what was asked for is not given up");
    facts.hears(3_260, 2, 1);
    assert_eq!(sensible(&mut facts, 3_270), [true, true]);
    assert_eq!(sensible(&mut facts, 4_460), [false, false], "m1 and m3 are silent by then");
}

#[test]
fn missing_removal_votes_are_asked_for_again() {
    let (mut facts, mut requests, mut out) = asking(&[SUSPECT]);
    frames(&mut out);
    requests.handle_removal_vote(id(0), &id(SUSPECT), CHECK);
    requests.handle_removal_vote(id(2), &id(SUSPECT), CHECK);
    assert_eq!(requests.poll_timeout(), Some(at(3_450)));
    requests.handle_timeout(facts.at(3_449), &mut out);
    assert_eq!(frames(&mut out), []);
    requests.handle_timeout(facts.at(3_450), &mut out);
    let asked = vote_request(&facts.view, &[SUSPECT], 1_450);
    assert_eq!(frames(&mut out), to_each(&[1, 3], &asked));
}

#[test]
//= docs/protocol.md#st-4
fn a_removal_needs_a_majority_without_the_suspect() {
    let (facts, mut requests, _) = asking(&[SUSPECT]);
    // Grants of the suspect and of a member without a seat do not count.
    for granter in [0, 1, SUSPECT, 5] {
        requests.handle_removal_vote(id(granter), &id(SUSPECT), CHECK);
        requests.handle_removal_vote(id(granter), &id(SUSPECT), CHECK);
        assert_ne!(state(&requests, &facts), RemovalVoteState::Ready);
    }
    requests.handle_removal_vote(id(2), &id(SUSPECT), CHECK);
    assert_eq!(state(&requests, &facts), RemovalVoteState::Ready);
    assert_eq!(requests.granted_by(&id(SUSPECT)), [id(0), id(1), id(SUSPECT), id(5), id(2)]);
}

#[test]
//= docs/protocol.md#st-4
fn a_grant_for_another_check_is_none() {
    let (facts, mut requests, _) = asking(&[SUSPECT]);
    for granter in 0..4 {
        requests.handle_removal_vote(id(granter), &id(SUSPECT), CheckId(8));
    }
    assert_ne!(state(&requests, &facts), RemovalVoteState::Ready);
}

#[test]
//= docs/protocol.md#vw-1
fn removal_votes_on_their_way_are_waited_for() {
    let (mut facts, mut requests, _) = asking(&[SUSPECT]);
    let mut not_yet = |requests: &mut RemovalVoteRequests, from, left| {
        let left = Duration::from_millis(left);
        requests.handle_not_yet(facts.at(3_260), id(from), (&id(SUSPECT), CHECK), left);
        state(requests, &facts)
    };
    let pending = RemovalVoteState::Pending(at(3_300));
    assert_eq!(not_yet(&mut requests, 1, 41), pending, "three others can still grant");
    assert_eq!(not_yet(&mut requests, 0, 40), pending, "it will grant in time");
    assert_eq!(not_yet(&mut requests, 0, 41), RemovalVoteState::Open, "the rest is no majority");
    let (mut other, requests, _) = asking(&[SUSPECT]);
    other.at(3_300);
    assert_eq!(state(&requests, &other), RemovalVoteState::Open, "that was too long");
}

#[test]
//= docs/protocol.md#vw-21
fn an_unwanted_removal_vote_makes_a_view_due() {
    let (mut facts, mut requests, mut out) = asking(&[3, SUSPECT]);
    assert!(!requests.is_lift_due());
    requests.sync(facts.at(3_260), &[silent(3)], &mut out);
    assert!(requests.is_lift_due());
    assert_eq!(state(&requests, &facts), RemovalVoteState::Open);
    requests.reset();
    assert!(requests.is_idle());
}

#[test]
//= docs/protocol.md#st-4
fn only_voters_are_asked_for_removal_votes() {
    let (facts, mut requests, mut out) = asking(&[6]);
    assert_eq!(frames(&mut out), to_each(&[0, 1, 2, 3, 4], &vote_request(&facts.view, &[6], 1_250)));
    for granter in [1, 2, 3] {
        assert_ne!(requests.state(&facts, &id(6)), RemovalVoteState::Ready);
        requests.handle_removal_vote(id(granter), &id(6), CHECK);
    }
    assert_eq!(requests.state(&facts, &id(6)), RemovalVoteState::Ready);
}
