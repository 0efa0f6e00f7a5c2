use super::*;
use crate::testing::*;

const CHECK: CheckId = CheckId(7);
const ASKER: u8 = 0;
const ME: u8 = 1;
const SUSPECT: u8 = 2;

struct Fixture {
    facts: Facts,
    votes: RemovalVotes,
    out: Outbox,
}

/// T is 1 s in these tests, R 1.25 s.
fn test() -> Fixture {
    Fixture { facts: Facts::of(view_of(4), ME), votes: RemovalVotes::default(), out: Outbox::default() }
}

impl Fixture {
    fn ask(&mut self, now: u64, age: u64) -> Vec<FrameBody> {
        let target = RemovalTarget { member: id(SUSPECT), check: CHECK, age: Duration::from_millis(age) };
        self.votes.handle_request_removal_vote(self.facts.at(now), id(ASKER), &[target], &mut self.out);
        self.answers()
    }

    /// The suspect is heard at `now`; `acked` is when this member sent what it acks.
    fn hear(&mut self, now: u64, acked: Option<u64>, flags: Flags) -> Vec<FrameBody> {
        let ack = acked.and_then(|sent| ack(self.facts.contacts.send(SUSPECT, at(sent))));
        let header = Header { flags, ack, ..header(SUSPECT, ME, &self.facts.view, now) };
        let contact = self.facts.contacts.hear(&header, at(now));
        self.votes.handle_contact(self.facts.at(now), &contact, &mut self.out);
        self.answers()
    }

    fn timeout(&mut self, now: u64) -> Vec<FrameBody> {
        self.votes.handle_timeout(self.facts.at(now), &mut self.out);
        self.answers()
    }

    /// What was sent since the last call. It must all go to the asker.
    fn answers(&mut self) -> Vec<FrameBody> {
        let (to, bodies): (Vec<_>, _) = frames(&mut self.out).into_iter().unzip();
        assert!(to.iter().all(|to| *to == id(ASKER)), "{to:?}");
        bodies
    }

    fn gives_ack(&mut self, now: u64) -> bool {
        let is_withheld = self.votes.withholds_ack(&id(SUSPECT));
        !is_withheld && self.facts.contacts.take_ack(usize::from(SUSPECT), at(now)).is_some()
    }
}

fn granted(test: &Fixture) -> FrameBody {
    FrameBody::RemovalVote { base: test.facts.view.id(), member: id(SUSPECT), check: CHECK }
}

fn not_yet(test: &Fixture, left: u64) -> FrameBody {
    let left = Duration::from_millis(left);
    FrameBody::NotYet { base: test.facts.view.id(), member: id(SUSPECT), check: CHECK, left }
}

fn heard(test: &Fixture) -> FrameBody {
    FrameBody::Heard { base: test.facts.view.id(), member: id(SUSPECT), check: CHECK }
}

#[test]
//= docs/protocol.md#vw-20
fn a_vote_against_a_really_silent_member_is_granted_at_once() {
    let mut test = test();
    test.hear(100, None, Flags::default());
    assert!(test.gives_ack(110));
    assert_eq!(test.ask(1_500, 250), [granted(&test)]);
    assert!(!test.gives_ack(1_510));
}

#[test]
//= docs/protocol.md#vw-20
fn a_removal_vote_is_granted_unasked_after_r() {
    let mut test = test();
    test.hear(800, None, Flags::default());
    assert_eq!(test.ask(1_500, 250), [not_yet(&test, 550)]);
    assert_eq!(test.votes.poll_timeout(&test.facts), Some(at(2_050)));
    assert_eq!(test.timeout(2_049), []);
    assert_eq!(test.timeout(2_050), [granted(&test)]);
    assert_eq!(test.votes.poll_timeout(&test.facts), None);
}

#[test]
//= docs/protocol.md#vw-20
fn the_last_ack_must_be_r_old() {
    let mut test = test();
    let isolated = Flags { isolated: true, ..Flags::default() };
    test.hear(1_000, None, isolated);
    assert!(test.gives_ack(1_000));
    assert_eq!(test.ask(1_500, 250), [not_yet(&test, 750)]);
    // It holds: from here on nothing is acked, so the grant comes.
    test.hear(1_600, None, isolated);
    assert!(!test.gives_ack(1_610));
    assert_eq!(test.timeout(2_250), [granted(&test)]);
}

#[test]
//= docs/protocol.md#vw-20
fn contact_since_the_check_began_is_told() {
    let mut test = test();
    test.hear(1_400, Some(1_390), Flags::default());
    assert_eq!(test.ask(1_500, 250), [heard(&test)]);
    assert!(test.votes.is_empty());
}

#[test]
//= docs/protocol.md#vw-20
fn contact_before_the_grant_ends_the_hold() {
    let mut test = test();
    let isolated = Flags { isolated: true, ..Flags::default() };
    test.hear(1_000, None, isolated);
    assert!(test.gives_ack(1_000));
    test.ask(1_500, 250);
    assert!(!test.gives_ack(1_510));
    assert_eq!(test.hear(1_700, Some(1_600), Flags::default()), [heard(&test)]);
    assert!(test.gives_ack(1_710));
    assert_eq!(test.timeout(9_000), []);
}

#[test]
//= docs/protocol.md#vw-20
fn a_late_datagram_is_no_contact() {
    let mut test = test();
    assert_eq!(test.hear(1_400, Some(1_000), Flags::default()), []);
    assert_eq!(test.ask(1_500, 250), [not_yet(&test, 1_150)]);
}

#[test]
//= docs/protocol.md#vw-21
fn contact_does_not_undo_a_removal_vote() {
    let mut test = test();
    assert_eq!(test.ask(1_500, 250), [granted(&test)]);
    assert_eq!(test.hear(1_700, Some(1_600), Flags::default()), [heard(&test)]);
    assert!(!test.gives_ack(1_710), "still withheld");
    assert_eq!(test.ask(1_800, 550), [granted(&test)]);
    assert_eq!(test.votes.oldest_grant(), Some(at(1_500)));
}

#[test]
//= docs/protocol.md#vw-21
fn a_newer_view_lifts_all_removal_votes() {
    let mut test = test();
    test.hear(100, None, Flags::default());
    test.ask(1_500, 250);
    test.votes.lift_all();
    assert!(test.gives_ack(1_510));
    assert!(test.votes.is_empty());
}

#[test]
fn the_accused_itself_says_that_it_is_heard() {
    let mut test = test();
    let target = RemovalTarget { member: id(ME), check: CHECK, age: Duration::ZERO };
    test.votes.handle_request_removal_vote(test.facts.at(9), id(ASKER), &[target], &mut test.out);
    let expected = FrameBody::Heard { base: test.facts.view.id(), member: id(ME), check: CHECK };
    assert_eq!(test.answers(), [expected]);
}

#[test]
//= docs/protocol.md#st-4
fn a_new_voter_grants_nothing_for_r() {
    let mut test = test();
    test.hear(100, None, Flags::default());
    test.votes.grant_from(at(2_250));
    assert_eq!(test.ask(1_500, 250), [not_yet(&test, 750)], "the former voter may have acked the suspect");
    assert!(!test.gives_ack(1_510), "it acks nothing meanwhile");
    assert_eq!(test.votes.poll_timeout(&test.facts), Some(at(2_250)));
    assert_eq!(test.timeout(2_250), [granted(&test)]);
}

#[test]
//= docs/protocol.md#st-4
fn new_views_do_not_shorten_the_wait() {
    let mut test = test();
    test.votes.grant_from(at(2_250));
    test.votes.lift_all();
    assert_eq!(test.ask(1_500, 250), [not_yet(&test, 750)]);
}

#[test]
//= docs/protocol.md#vw-26
fn only_a_deaf_peer_loses_its_acks() {
    let isolated = Flags { isolated: true, ..Flags::default() };
    let skips = |test: &Fixture| skips_acks(&test.facts, test.facts.contacts.at(SUSPECT.into()));
    // The peer's last contact, whether this voter is isolated, and whether it skips acks.
    for (last_contact, is_isolated, expected) in
        [(1_000, false, true), (300, false, false), (1_000, true, false)]
    {
        let mut test = test();
        test.facts.isolated = is_isolated;
        test.hear(110, Some(100), Flags::default());
        test.hear(last_contact, None, Flags::default());
        assert!(!skips(&test), "it still has a lease");
        test.hear(1_200, None, isolated);
        assert_eq!(skips(&test), expected);
        test.hear(1_400, Some(1_390), isolated);
        assert!(!skips(&test), "it hears us again");
    }
}
