use super::*;
use crate::health::quorum_state::QuorumState;
use crate::testing::*;

/// Member `from` shows `view` and `accepted`, and acks what was sent to it at `sent`.
fn hear_ack(contacts: &mut Contacts, from: u8, sent: u64, view: ViewId, accepted: Option<DigestTag>) {
    let number = contacts.send(from, at(sent));
    let header = Header { view, accepted, ack: ack(number), ..header(from, 0, &view_of(1), number) };
    contacts.hear(&header, at(sent + 1));
}

fn contacts(view: &View) -> Contacts {
    Contacts::since(at(0), view)
}

/// Until when member `me` is in contact, of whatever age the acks are.
fn until(view: &View, me: u8, contacts: &Contacts) -> Timestamp {
    heard_until(view, &id(me), contacts, None, Timestamp::ZERO)
}

#[test]
//= docs/protocol.md#st-3
fn the_only_seed_is_in_contact_for_ever() {
    let view = view_with(3, 1, timing());
    assert_eq!(until(&view, 0, &contacts(&view)), Timestamp::FAR_FUTURE);
    assert_eq!(until(&view, 1, &contacts(&view)), Timestamp::ZERO);
}

#[test]
//= docs/protocol.md#st-3
fn a_seeds_own_seat_counts_towards_the_majority() {
    let view = view_of(5);
    let mut contacts = contacts(&view);
    hear_ack(&mut contacts, 0, 500, view.id(), None);
    assert_eq!(until(&view, 4, &contacts), Timestamp::ZERO, "2 of 5");
    hear_ack(&mut contacts, 1, 300, view.id(), None);
    assert_eq!(until(&view, 4, &contacts), at(1_300), "T after the older datagram was sent");
    hear_ack(&mut contacts, 2, 400, view.id(), None);
    assert_eq!(until(&view, 4, &contacts), at(1_400));
}

#[test]
//= docs/protocol.md#st-3
fn only_seeds_keep_a_member_in_contact() {
    for view in [view_with(8, 3, timing()), large_view(8, 3, 2)] {
        let mut contacts = contacts(&view);
        for other in [3, 4, 6, 7] {
            hear_ack(&mut contacts, other, 500, view.id(), None);
        }
        hear_ack(&mut contacts, 0, 500, view.id(), None);
        assert_eq!(until(&view, 5, &contacts), Timestamp::ZERO, "one of three seeds");
        hear_ack(&mut contacts, 2, 400, view.id(), None);
        assert_eq!(until(&view, 5, &contacts), at(1_400));
    }
}

#[test]
//= docs/protocol.md#st-2
//= docs/protocol.md#st-3
fn vacant_seats_count_against_the_majority() {
    let view = view_of(4);
    let (next, _) = leave(&view, &[0, 1]);
    let mut contacts = contacts(&next);
    hear_ack(&mut contacts, 2, 500, next.id(), None);
    assert_eq!(until(&next, 3, &contacts), Timestamp::ZERO, "2 of 4 seats, although nobody else is left");
}

#[test]
//= docs/protocol.md#st-3
fn leases_need_acks_after_the_grace_period() {
    let view = view_of(3);
    let mut contacts = contacts(&view);
    let lease = |me, contacts: &Contacts| heard_until(&view, &id(me), contacts, None, at(600));
    hear_ack(&mut contacts, 0, 599, view.id(), None);
    assert_eq!((until(&view, 2, &contacts), lease(2, &contacts)), (at(1_599), Timestamp::ZERO));
    hear_ack(&mut contacts, 1, 600, view.id(), None);
    assert_eq!((until(&view, 2, &contacts), lease(2, &contacts)), (at(1_600), at(1_600)));
    let alone = view_of(1);
    let contacts = self::contacts(&alone);
    assert_eq!(heard_until(&alone, &id(0), &contacts, None, at(600)), Timestamp::FAR_FUTURE);
}

#[test]
//= docs/protocol.md#st-3
fn acks_under_a_newer_view_do_not_count() {
    let view = view_of(3);
    let mut contacts = contacts(&view);
    hear_ack(&mut contacts, 0, 500, view.id().next(), None);
    assert_eq!(until(&view, 2, &contacts), Timestamp::ZERO);
}

#[test]
//= docs/protocol.md#st-3
fn an_ack_under_an_older_view_still_counts() {
    let view = view_of(4);
    let (next, _) = leave(&view, &[1]);
    let mut contacts = contacts(&view);
    hear_ack(&mut contacts, 0, 500, view.id(), None);
    hear_ack(&mut contacts, 3, 400, view.id(), None);
    contacts.install(&next, at(600));
    assert_eq!(until(&next, 2, &contacts), at(1_400));
}

#[test]
//= docs/protocol.md#st-3
fn an_accepted_change_must_be_accepted_here_too() {
    let view = view_of(3);
    let accepted = Change::empty(&view, id(0)).digest().tag();
    let mut contacts = contacts(&view);
    hear_ack(&mut contacts, 0, 500, view.id(), Some(accepted));
    let with = |tag, contacts: &Contacts| {
        let pending = Some(Pending { tag, removes_me: false });
        heard_until(&view, &id(2), contacts, pending, Timestamp::ZERO)
    };
    assert_eq!(until(&view, 2, &contacts), Timestamp::ZERO, "nothing accepted here");
    assert_eq!(with(DigestTag([1; 8]), &contacts), Timestamp::ZERO, "another change accepted here");
    assert_eq!(with(accepted, &contacts), at(1_500));
    hear_ack(&mut contacts, 1, 600, view.id(), None);
    assert_eq!(with(accepted, &contacts), at(1_600), "m1 has accepted nothing");
}

#[test]
//= docs/protocol.md#st-3
fn accepting_ones_own_removal_isolates_at_once() {
    let view = view_of(3);
    let mut contacts = contacts(&view);
    hear_ack(&mut contacts, 0, 500, view.id(), None);
    hear_ack(&mut contacts, 1, 500, view.id(), None);
    let pending = Some(Pending { tag: DigestTag([1; 8]), removes_me: true });
    assert_eq!(heard_until(&view, &id(2), &contacts, pending, Timestamp::ZERO), Timestamp::ZERO);
}

#[test]
//= docs/protocol.md#st-5
fn first_contact_and_each_loss_are_reported_once() {
    let mut isolation = Isolation::new(at(100));
    assert_eq!(isolation.update(at(5_000), Timestamp::ZERO, &timing()), None, "it has not joined yet");
    assert_eq!(isolation.poll_timeout(&timing(), timing().request_interval()), None);
    assert!(!isolation.ever_connected());
    assert_eq!(isolation.update(at(5_010), at(6_000), &timing()), Some(IsolationChange::FirstContact));
    assert_eq!(isolation.update(at(5_020), at(6_010), &timing()), None);
    assert_eq!(isolation.update(at(6_010), at(6_010), &timing()), Some(IsolationChange::Isolated));
    assert_eq!(isolation.update(at(6_011), at(6_010), &timing()), None);
    assert_eq!(isolation.poll_timeout(&timing(), timing().request_interval()), None);
    assert_eq!(isolation.update(at(6_100), at(6_900), &timing()), Some(IsolationChange::Connected));
    assert_eq!(isolation.update(at(6_200), at(6_900), &timing()), None);
}

#[test]
//= docs/protocol.md#st-3
fn an_old_ack_ends_no_isolation() {
    let mut isolation = Isolation::new(at(0));
    isolation.update(at(5_000), at(6_000), &timing());
    assert_eq!(isolation.update(at(6_000), at(6_000), &timing()), Some(IsolationChange::Isolated));
    assert_eq!(isolation.update(at(6_003), at(6_253), &timing()), None);
    assert!(!isolation.is_connected(at(6_003)));
    assert_eq!(isolation.lasted(at(6_010)), Duration::from_millis(7));
    assert_eq!(isolation.update(at(6_003), at(6_254), &timing()), Some(IsolationChange::Connected));
}

#[test]
//= docs/protocol.md#st-3
fn expiring_contact_is_rechecked_repeatedly() {
    let mut isolation = Isolation::new(at(0));
    isolation.update(at(5_000), at(6_000), &timing());
    let mut looks = Vec::new();
    while let Some(next) = isolation.poll_timeout(&timing(), timing().request_interval()) {
        looks.push((next, isolation.runs_out(next, &timing())));
        isolation.update(next, at(6_000), &timing());
    }
    assert_eq!(looks, [5_750, 5_800, 5_850, 5_900, 5_950, 6_000].map(|ms| (at(ms), true)));
    assert!(!isolation.runs_out(at(5_749), &timing()));
}

#[test]
//= docs/protocol.md#st-6
fn isolation_begins_with_the_end_of_contact() {
    let mut isolation = Isolation::new(at(100));
    assert_eq!(isolation.lasted(at(400)), Duration::from_millis(300), "never in contact");
    isolation.update(at(400), at(1_000), &timing());
    assert_eq!(isolation.lasted(at(999)), Duration::ZERO);
    assert_eq!(isolation.lasted(at(1_250)), Duration::from_millis(250));
}

#[test]
fn heard_names_both_directions() {
    let view = view_of(3);
    let mut contacts = contacts(&view);
    hear_ack(&mut contacts, 1, 500, view.id(), None);
    let span = Duration::from_secs(1);
    let both = heard(&view, &id(0), &contacts, at(600), span);
    assert_eq!(both, (vec![member(1).name], vec![member(1).name]));
    assert_eq!(heard(&view, &id(0), &contacts, at(1_600), span), (Vec::new(), Vec::new()));
}

#[test]
//= docs/protocol.md#st-3
fn a_leaver_reports_isolation_only_after_silence() {
    for (is_leaving, expected) in [(false, [1, 0, 0]), (true, [0, 1, 0])] {
        let (mut facts, mut out) = (Facts::of(view_of(3), 0), Outbox::default());
        let mut state = QuorumState::new(at(0));
        hear_ack(&mut facts.contacts, 1, 100, facts.view.id(), None);
        (facts.now, facts.leaving) = (at(200), is_leaving);
        state.update(&mut facts, None, &mut out);
        facts.hears(1_050, 2, 1);
        let reports = [1_100, 1_600, 1_700].map(|now| {
            facts.now = at(now);
            state.update(&mut facts, None, &mut out);
            assert!(facts.isolated);
            out.drain()
                .iter()
                .filter(|it| matches!(it, Action::Output(Output::Event(Event::Isolated(_)))))
                .count()
        });
        assert_eq!(reports, expected, "leaving: {is_leaving}");
    }
}

/// In a quick rolling restart, one voter can leave before the restarted one has acked anything.
#[test]
//= docs/protocol.md#st-6
fn isolation_counts_from_the_loss_of_contact() {
    let mut isolation = Isolation::new(at(0));
    isolation.update(at(9_000), at(10_000), &timing());
    for (now, lasted) in [(9_100, 0), (9_400, 300), (10_100, 1_000)] {
        isolation.update(at(now), Timestamp::ZERO, &timing());
        assert_eq!(isolation.lasted(at(now)), Duration::from_millis(lasted));
    }
}
