use super::*;
use crate::testing::*;

fn header(from: u8, number: u64) -> Header {
    crate::testing::header(from, 0, &view_of(3), number)
}

fn contacts() -> Contacts {
    Contacts::since(at(0), &view_of(3))
}

#[test]
fn a_change_gives_the_same_records_as_the_whole_view() {
    let mut view = large_view(40, 3, 3);
    let mut by_change = Contacts::since(at(0), &view);
    let mut by_view = by_change.clone();
    for (step, left) in (1..).zip([vec![], vec![11, 5], vec![12, 39, 41], vec![13]]) {
        let (left, joined) = (left.into_iter().map(id).collect(), vec![member(40 + step).into()]);
        let change = Change { left, joined, ..Change::empty(&view, id(0)) };
        view = view.apply(&change).unwrap();
        let (now, senders) =
            (at(step.into()), crate::view::reach::senders(&view, view.place(&id(10)).unwrap()));
        by_change.install_next(&view, &change, now);
        by_view.install(&view, now);
        assert_eq!(by_change.expect(senders.clone(), now), by_view.expect(senders, now));
        assert_eq!(format!("{by_change:?}"), format!("{by_view:?}"));
    }
}

#[test]
//= docs/protocol.md#fd-1
fn a_datagram_is_contact_when_it_was_read() {
    let mut contacts = contacts();
    let contact = contacts.hear(&header(1, 1), at(70));
    assert!(contact.counts);
    assert_eq!(contacts.at(1).last_contact(), at(70));
    assert_eq!(contacts.at(1).real_last_contact(), Some(at(70)));
    assert_eq!(contacts.at(2).real_last_contact(), None);
}

#[test]
//= docs/protocol.md#fd-3
fn an_old_number_is_no_contact() {
    let mut contacts = contacts();
    contacts.hear(&header(1, 5), at(10));
    for number in [5, 4, 0] {
        let contact = contacts.hear(&header(1, number), at(90));
        assert!(!contact.fresh, "number {number}");
        assert!(!contact.counts, "number {number}");
    }
    assert_eq!(contacts.at(1).last_contact(), at(10));
}

/// A joiner that never saw its view was let in again. Late datagrams from the first time had higher numbers than new ones, so it
/// took a healthy member for silent.
#[test]
//= docs/protocol.md#fd-3
fn numbers_go_on_when_a_member_comes_in_again() {
    let mut contacts = contacts();
    assert_eq!([10, 20].map(|ms| contacts.at_mut(2).next_number(at(ms))), [1, 2]);
    contacts.install(&view_of(2), at(30));
    contacts.install(&view_of(3), at(40));
    assert_eq!(contacts.at_mut(2).next_number(at(50)), 3);
    assert_eq!(contacts.at_mut(1).next_number(at(50)), 1, "it stayed");
    let proof = |contacts: &mut Contacts, number, ack| {
        contacts.hear(&Header { ack, ..header(2, number) }, at(60)).proof.map(|proof| proof.sent)
    };
    assert_eq!(proof(&mut contacts, 1, ack(2)), None, "that went to the first one");
    assert_eq!(proof(&mut contacts, 2, ack(3)), Some(at(50)));
}

/// A member that was let in again had its view before this one caught up. A datagram that the network doubled then counted twice.
#[test]
//= docs/protocol.md#fd-3
fn an_old_number_stays_old_when_its_sender_comes_in_again() {
    let mut contacts = contacts();
    contacts.hear(&Header { view: ViewId(9), ..header(2, 4) }, at(10));
    contacts.install(&view_of(2), at(30));
    contacts.install(&view_of(3), at(40));
    assert!(!contacts.hear(&header(2, 4), at(50)).counts);
    assert!(contacts.hear(&header(2, 5), at(60)).counts);
}

#[test]
fn isolated_and_sick_members_are_acked_only() {
    for flags in [Flags { isolated: true, ..Flags::default() }, Flags { sick: true, ..Flags::default() }] {
        let mut contacts = contacts();
        let contact = contacts.hear(&Header { flags, ..header(1, 3) }, at(40));
        assert!(contact.fresh);
        assert!(!contact.counts);
        assert_eq!(contacts.at(1).real_last_contact(), None);
        assert_eq!(contacts.take_ack(1, at(42)), Some(Ack { number: 3, age_us: 2_000 }));
        assert_eq!(contacts.at(1).newest_acked(), Some(at(40)));
    }
}

#[test]
fn streams_have_numbers_of_their_own() {
    let mut contacts = contacts();
    contacts.hear(&header(1, 9), at(10));
    let contact = contacts.handle_frame(1, &header(1, 1), at(20));
    assert!(contact.counts);
    assert!(!contacts.handle_frame(1, &header(1, 1), at(30)).counts);
}

#[test]
fn an_ack_proves_when_a_datagram_was_sent() {
    let mut contacts = contacts();
    let number = contacts.at_mut(1).next_number(at(100));
    let header = Header { ack: Some(Ack { number, age_us: 1_000 }), ..header(1, 1) };
    let contact = contacts.hear(&header, at(103));
    assert_eq!(contact.sent_after(), Some(at(100)));
    assert_eq!(contacts.at(1).acked(|shown| shown.view == ViewId(2)), Some(at(100)));
    assert_eq!(contacts.at(1).acked(|shown| shown.view == ViewId(3)), None);
    assert!(contacts.at(1).is_proved_after(at(99)));
    assert!(!contacts.at(1).is_proved_after(at(100)));
    assert_eq!(contacts.at(1).link().rtt(), Some(Duration::from_millis(2)));
}

#[test]
fn an_ack_of_nothing_sent_proves_nothing() {
    let mut contacts = contacts();
    contacts.at_mut(1).next_number(at(100));
    let forged = Header { ack: ack(2), ..header(1, 1) };
    assert_eq!(contacts.hear(&forged, at(101)).sent_after(), None);
    assert_eq!(contacts.at(1).acked(|_| true), None);
}

#[test]
//= docs/protocol.md#fd-26
fn a_pause_moves_the_last_contact_until_now() {
    let mut contacts = contacts();
    contacts.hear(&header(1, 1), at(100));
    contacts.handle_pause(at(1_000), Duration::from_millis(300));
    assert_eq!(contacts.at(1).last_contact(), at(400));
    assert_eq!(contacts.at(1).real_last_contact(), Some(at(100)));
    contacts.handle_pause(at(1_000), Duration::from_mins(1));
    assert_eq!(contacts.at(1).last_contact(), at(1_000));
}

#[test]
//= docs/protocol.md#fd-5
fn records_outlive_a_view_change() {
    let mut contacts = contacts();
    contacts.hear(&header(2, 7), at(50));
    let (base, joined) = (view_of(3), vec![member(9).into()]);
    contacts.install(&base.apply(&Change { joined, ..leaving(&base, &[1]) }).unwrap(), at(80));
    assert_eq!(contacts.index_of(id(1).short()), None);
    assert_eq!(contacts.get(&id(2)).unwrap().last_contact(), at(50));
    let joiner = contacts.get(&id(9)).unwrap();
    assert_eq!(joiner.last_contact(), at(80));
    assert_eq!(joiner.silence(at(90)), Duration::from_millis(10));
    assert!(joiner.is_in_contact(at(90), Duration::from_millis(20)));
}

#[test]
fn a_record_is_small_until_something_is_exchanged() {
    assert!(size_of::<Record>() <= 56, "{}", size_of::<Record>());
    let mut contacts = contacts();
    let untouched = |contacts: &Contacts| {
        let record = contacts.at(1);
        assert_eq!(record.real_last_contact(), None);
        assert_eq!(record.flags(), Flags::default());
        assert_eq!(record.newest_view(), ViewId::NONE);
        assert_eq!(record.link().rtt(), None);
        assert!(!record.awaits_first_ack());
        format!("{record:?}").contains("exchange: None")
    };
    contacts.handle_pause(at(5), Duration::from_millis(1));
    assert_eq!(contacts.take_ack(1, at(6)), None);
    assert!(untouched(&contacts));
    contacts.at_mut(1).next_number(at(7));
    assert!(!untouched(&contacts));
}

#[test]
fn the_newest_32_send_times_are_known() {
    let mut contacts = contacts();
    for n in 1..=100_u64 {
        assert_eq!(contacts.at_mut(1).next_number(at(n)), n);
    }
    let mut acked = |number: u64, carrier: u64| {
        contacts.hear(&Header { ack: ack(number), ..header(1, carrier) }, at(200)).sent_after()
    };
    assert_eq!(acked(68, 1), None, "33 numbers back");
    assert_eq!(acked(69, 2), Some(at(69)));
    assert_eq!(acked(96, 3), Some(at(96)));
    assert_eq!(acked(97, 4), Some(at(97)));
    assert_eq!(acked(100, 5), Some(at(100)));
    assert_eq!(acked(101, 6), None);
}

#[test]
//= docs/protocol.md#lv-4
//= docs/protocol.md#fd-5
fn silence_counts_from_when_heartbeats_are_due() {
    let mut contacts = Contacts::since(at(0), &view_of(4));
    contacts.expect(Some(vec![0, 1]), at(0));
    assert_eq!(contacts.at(1).silence(at(900)), Duration::from_millis(900));
    assert_eq!(contacts.at(2).silence(at(900)), Duration::ZERO);
    assert_eq!(contacts.expected().map(|(index, _)| index).collect::<Vec<_>>(), [0, 1]);
    assert_eq!(contacts.expect(Some(vec![1, 2]), at(1_000)), [id(2)]);
    assert_eq!(contacts.at(1).silence(at(1_100)), Duration::from_millis(1_100));
    assert_eq!(contacts.at(2).silence(at(1_100)), Duration::from_millis(100));
    assert!(contacts.at(2).is_in_contact(at(1_100), Duration::from_millis(100)));
    assert_eq!(contacts.at(3).silent_since(at(1_050)), at(1_050), "it owes answers only");
    assert_eq!(contacts.expect(None, at(2_000)), [id(0), id(3)]);
}

#[test]
fn overtaken_datagrams_are_not_lost() {
    let mut contacts = contacts();
    for first in (1..100).step_by(4) {
        // Of four, one is lost. Another is overtaken, and comes twice.
        for number in [first, first + 2, first + 1, first + 1] {
            contacts.hear(&header(1, number), at(first));
        }
    }
    assert_eq!(contacts.at(1).link().loss_in(), 0.25);
}

#[test]
fn an_outage_loses_only_its_heartbeats() {
    let mut contacts = contacts();
    contacts.hear(&header(1, 1), at(0));
    // One heartbeat and four requests are missing.
    for round in 2..=20 {
        contacts.hear(&header(1, round + 5), at(round * 200));
    }
    assert_eq!(contacts.at(1).link().loss_in(), 0.05);
}

#[test]
fn an_ack_read_late_shows_no_loss() {
    // In every other round, the peer acks our previous heartbeat, and we read that 80 ms after our
    // next one. That one is lost only if the ack was written well after it.
    for (age_us, loss) in [(199_000, 0.0), (279_000, 0.5)] {
        let mut contacts = contacts();
        for round in 1..=60 {
            let number = contacts.send(1, at(round * 200));
            let ack = if round % 2 == 0 {
                Ack { number: number - 1, age_us }
            } else {
                Ack { number, age_us: 79_000 }
            };
            contacts.hear(&Header { ack: Some(ack), ..header(1, round) }, at(round * 200 + 80));
        }
        assert_eq!(contacts.at(1).link().loss_out(), loss);
    }
}

/// A member that lags behind many views needs an old ack for its lease, and the next ones as it catches up.
#[test]
fn acks_of_later_views_evict_none_that_the_lease_needs() {
    let mut contacts = contacts();
    // View 2 is installed.
    for view in [1, 3, 4, 5, 6, 7, 8] {
        let number = contacts.at_mut(1).next_number(at(view));
        let ack = Some(Ack { number, age_us: 0 });
        contacts.hear(&Header { view: ViewId(view), ack, ..header(1, view) }, at(view));
    }
    let is_kept = |view: &u64| contacts.at(1).acked(|shown| shown.view == ViewId(*view)).is_some();
    assert_eq!(Vec::from_iter((1..=8).filter(is_kept)), [1, 3, 4, 5, 8]);
}

#[test]
fn heartbeats_in_one_direction_are_not_mutual() {
    let mut contacts = contacts();
    let record = contacts.at_mut(1);
    for (sends, receives, is_mutual) in [(true, false, false), (false, true, false), (true, true, true)] {
        record.expect(sends, at(0));
        record.set_recipient(receives, at(0));
        assert_eq!(record.is_mutual(), is_mutual, "it sends: {sends}, and receives: {receives}");
    }
}
