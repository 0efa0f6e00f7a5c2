use crate::io::FrameToken;
use crate::member::{NAME_BYTES_MAX, ShortId};
use crate::seeds::SEED_BYTES_MAX;
use crate::testing::*;

use super::polling::{PADDING_MAX, RESPONSE_EXTRA};
use super::*;

/// What member `me` knows of the seeds, which are m0, m1 and m2.
fn table(me: u8) -> SeedTable {
    SeedTable::new(&member(me), "test", &seeds_of(3), None)
}

/// A table of the seeds `a`, `b` and `c`. Their names lead to m0, m1 and m2.
fn named(me: u8, claimed: Option<&str>) -> SeedTable {
    let mut table = SeedTable::new(&member(me), "test", &list("a,b,c"), claimed.map(name));
    assert!(table.resolve(&[(name("a"), addr(0)), (name("b"), addr(1)), (name("c"), addr(2))]));
    table
}

fn list(names: &str) -> SeedList {
    SeedList::new(names.split(',').map(name)).unwrap()
}

/// A question to this seat comes back to who asked it.
fn leads_back(table: &mut SeedTable, now: u64, seat: usize) {
    table.note_request(asked(at(now), seat));
    table.handle_own_question(asked(at(now), seat));
}

/// Who answers at which seat.
fn occupants(table: &SeedTable, now: u64) -> Vec<(usize, MemberId)> {
    table.occupants(at(now), &timing()).map(|o| (o.seat, o.info.sender)).collect()
}

/// The cluster to join, by its coordinator.
fn best(table: &SeedTable, now: u64) -> Option<MemberId> {
    table.best_cluster(at(now), &timing()).map(|(_, membership)| membership.coordinator)
}

#[test]
//= docs/protocol.md#st-5
fn answers_count_for_a_quarter_of_t() {
    let mut table = table(0);
    table.hear(at(1_200), &answer(stranger(1), 1, 1_000));
    assert_eq!(occupants(&table, 1_249), [(1, id(1))]);
    assert_eq!(occupants(&table, 1_250), []);
    table.hear(at(1_300), &answer(stranger(1), 1, 1_001));
    assert_eq!(occupants(&table, 1_300), [], "it came late");
}

/// A process that is heard and hears nothing was once taken for one that is there: its cluster was never given up.
#[test]
//= docs/protocol.md#st-5
fn being_heard_is_not_answering() {
    let mut table = table(0);
    table.hear(at(1_000), &stranger(1));
    table.hear(at(1_000), &in_cluster(2, CLUSTER, 2, 7));
    assert_eq!(occupants(&table, 1_000), []);
    assert_eq!(best(&table, 1_000), Some(id(2)), "but it names a cluster");
}

/// Strangers once raised alarms: of two processes at one name, of other clusters there.
#[test]
//= docs/protocol.md#wr-9
fn answers_to_questions_never_asked_change_nothing() {
    let mut table = table(0);
    table.poll_seat(at(1_000), 1, &mut Outbox::default());
    let other = answer(ClusterInfo { cluster_name: "other".into(), ..stranger(1) }, 1, 1_000);
    let guesses = [asked(at(999), 1), asked(at(1_000), 2), Asked(other.asked.0 + 16), Asked(u64::MAX)];
    for asked in guesses {
        assert!(!table.record(at(1_001), &ClusterInfo { asked, ..other.clone() }));
        table.handle_own_question(asked);
    }
    assert!(table.responses(at(1_001))[1..].iter().all(|(_, answer)| *answer == SeedAnswer::NoAnswer));
    assert!(table.record(at(1_001), &other));
    assert!(table.take_mismatch(1).is_some());
}

#[test]
fn a_voter_that_has_joined_no_longer_seems_to_wait() {
    let mut table = table(0);
    table.hear(at(1_010), &answer(stranger(1), 1, 1_000));
    table.note_voters(at(1_020), &view_of(3));
    assert_eq!(table.responses(at(1_030))[1].1, SeedAnswer::NoAnswer);
    table.note_voters(at(1_040), &changed(&view_of(3), |it| it.left = vec![id(1)]));
    assert_eq!(table.responses(at(1_050))[1].1, SeedAnswer::NoAnswer, "it was removed");
    table.hear(at(1_110), &answer(stranger(8), 1, 1_100));
    assert_eq!(table.responses(at(1_120))[1].1, SeedAnswer::NotInCluster, "it has restarted");
}

#[test]
fn a_departure_outranks_the_last_answer() {
    let mut table = table(0);
    table.note_voters(at(1_000), &view_of(3));
    table.note_voters(at(2_000), &changed(&view_of(3), |it| it.left = vec![id(1)]));
    table.hear(at(2_020), &answer(in_cluster(1, CLUSTER, 0, 7), 1, 2_010));
    assert_eq!(table.responses(at(2_030))[1].1, SeedAnswer::NoAnswer);
    table.hear(at(4_020), &answer(in_cluster(1, CLUSTER, 0, 7), 1, 4_010));
    assert_eq!(table.responses(at(4_030))[1].1, SeedAnswer::Coordinator(addr(0)), "it still runs");
}

#[test]
fn late_answers_do_not_replace_newer_ones() {
    let mut table = table(0);
    table.hear(at(1_010), &answer(in_cluster(1, CLUSTER, 1, 7), 1, 1_005));
    table.hear(at(1_020), &answer(stranger(8), 1, 1_000));
    assert_eq!(occupants(&table, 1_020), [(1, id(1))]);
    assert_eq!(table.responses(at(1_020))[1], (seed(1), SeedAnswer::Coordinator(addr(1))));
}

#[test]
//= docs/protocol.md#st-5
fn a_process_sits_where_its_question_comes_back() {
    let mut table = named(9, None);
    assert_eq!(table.own_name(), None);
    leads_back(&mut table, 1_000, 1);
    assert_eq!(table.own_name(), Some(&name("b")));
    assert_eq!(table.responses(at(1_000))[1], (name("b"), SeedAnswer::ThisProcess));
    assert_eq!((table.seat_at(addr(0)), table.seat_at(addr(1))), (Some(0), None));
    assert!(table.resolve(&[(name("b"), addr(7))]));
    assert_eq!(table.own_name(), None, "the name leads elsewhere now");
    assert!(!table.resolve(&[(name("b"), addr(7)), (name("d"), addr(8))]), "that is no news");
    assert_eq!(named(1, None).own_name(), Some(&name("b")), "its address is enough");
    assert_eq!(named(1, Some("c")).own_name(), Some(&name("c")), "unless the user knows better");
    assert_eq!(named(1, Some("d")).own_name(), None);
}

#[test]
//= docs/protocol.md#st-5
fn nobody_sits_where_two_answer_in_turn() {
    let mut table = named(9, None);
    let ask = |table: &mut SeedTable, from: u64, other: bool| {
        if other {
            table.hear(at(from), &answer(stranger(1), 1, from));
        } else {
            leads_back(table, from, 1);
        }
        (table.own_name().is_some(), table.responses(at(from))[1].1.clone())
    };
    assert_eq!(ask(&mut table, 1_000, false), (true, SeedAnswer::ThisProcess));
    assert_eq!(ask(&mut table, 1_250, true), (false, SeedAnswer::TwoProcesses));
    assert_eq!(ask(&mut table, 1_500, false), (false, SeedAnswer::TwoProcesses));
    assert_eq!(ask(&mut table, 6_300, false), (true, SeedAnswer::ThisProcess), "the other is gone");
}

/// Debian writes `127.0.1.1 HOSTNAME` to `/etc/hosts`.
#[test]
//= docs/protocol.md#st-5
fn ones_own_host_name_may_lead_to_loopback() {
    let mut table = named(9, None);
    table.resolve(&[(name("c"), "127.0.1.1:7791".parse().unwrap())]);
    assert_eq!(table.own_name(), None, "another port is another process");
    table.resolve(&[(name("c"), "127.0.1.1:7790".parse().unwrap())]);
    assert_eq!(table.own_name(), Some(&name("c")));
}

#[test]
//= docs/protocol.md#wr-4
fn every_seed_but_oneself_is_asked() {
    let (mut table, mut out) = (table(1), Outbox::default());
    let question = |seat: u8| {
        let (cluster_name, seeds, asked) = ("test".to_owned(), seeds_of(3), asked(at(1_000), seat.into()));
        let padding = Zeros(PADDING_MAX - seeds.bytes() - 4);
        let body = DatagramBody::FindCoordinator { cluster_name, asker: id(1), asked, seeds, padding };
        Action::DatagramTo { to: addr(seat), recipient: ShortId::default(), body }
    };
    assert_eq!(table.send_requests(at(1_000), at(1_050), &mut out), []);
    assert_eq!(out.drain(), [question(0), question(2)]);
    assert_eq!(table.send_requests(at(1_000), at(1_050), &mut out), [(FrameToken(1), 0), (FrameToken(2), 2)]);
    let sent = out.drain();
    assert_eq!([&sent[0], &sent[2]], [&question(0), &question(2)]);
    let Action::FrameTo { body: FrameBody::FindCoordinator { asked: when, asker, .. }, .. } = &sent[3] else {
        panic!("{sent:?}")
    };
    assert_eq!((*when, *asker), (asked(at(1_000), 2), id(1)));
}

#[test]
//= docs/protocol.md#wr-4
fn an_answer_is_never_longer_than_its_question() {
    let longest = |n: usize| name(&format!("{n}{}:12345", "x".repeat(SEED_BYTES_MAX - 7)));
    for seeds in [SeedList::new((0..SEEDS_MAX).map(longest)).unwrap(), list("a")] {
        for cluster_name in ["c".repeat(NAME_BYTES_MAX), "c".into()] {
            let mut table = SeedTable::new(&member(9), &cluster_name, &seeds, None);
            table.resolve(&[(seeds.names()[0].clone(), addr(0))]);
            let mut out = Outbox::default();
            table.poll_seat(at(1_000), 0, &mut out);
            let Some(Action::DatagramTo { body: mut question, .. }) = out.drain().pop() else { panic!() };
            let DatagramBody::FindCoordinator { padding, asked, .. } = &mut question else { panic!() };
            assert!(table.may_answer((&cluster_name, &seeds), *padding), "{} bytes", seeds.bytes());
            let info = table.describe(*asked, None);
            let answer = encoded_datagram(&largest_answer(&info.cluster_name, &info.seeds, info.asked)).len();
            // The shortest question that is answered.
            *padding = Zeros(RESPONSE_EXTRA);
            assert!(table.may_answer((&cluster_name, &seeds), *padding));
            let question = encoded_datagram(&Datagram { header: Header::default(), body: question }).len();
            assert!(answer <= question, "{answer} > {question}");
        }
    }
}

#[test]
//= docs/protocol.md#wr-4
fn a_short_question_gets_no_answer() {
    let (table, seeds) = (table(0), seeds_of(3));
    assert!(!table.may_answer(("test", &seeds), Zeros(RESPONSE_EXTRA - 1)));
    assert!(table.may_answer(("test", &seeds), Zeros(RESPONSE_EXTRA)));
}

/// After a change of the list, survivors know the new one and restarted processes the one before. They refused each other.
#[test]
//= docs/protocol.md#st-1
fn newer_lists_of_free_processes_are_adopted() {
    let newer =
        |n: u8, seeds: SeedList, stamp| ClusterInfo { seeds: seeds.decided_by(Token(stamp)), ..stranger(n) };
    let found = |infos: &[ClusterInfo]| {
        let mut table = table(0);
        for (seat, info) in infos.iter().enumerate() {
            table.hear(at(1_000), &answer(info.clone(), seat + 1, 1_000));
        }
        table.newer_list(at(1_000), &timing()).map(|list| (list.len(), list.stamp()))
    };
    assert_eq!(found(&[newer(1, seeds_of(4), 5)]), Some((4, Token(5))));
    assert_eq!(found(&[newer(1, seeds_of(4), 5), newer(2, seeds_of(2), 6)]), Some((2, Token(6))));
    assert_eq!(found(&[newer(1, seeds_of(4), 0)]), None, "both are from command lines");
    assert_eq!(found(&[newer(1, seeds_of(5), 5)]), None, "two steps are too many");
    let member = ClusterInfo { seeds: seeds_of(4).decided_by(Token(5)), ..in_cluster(1, CLUSTER, 1, 7) };
    assert_eq!(found(&[member]), None, "it is joined instead");
    let mut table = table(0);
    table.adopt(at(900), &seeds_of(3).decided_by(Token(9)));
    table.hear(at(1_000), &answer(newer(1, seeds_of(4), 5), 1, 1_000));
    assert_eq!(table.newer_list(at(1_000), &timing()), None, "it is older");
}

#[test]
fn answers_from_before_a_new_list_are_ignored() {
    let mut table = named(9, None);
    table.hear(at(1_001), &answer(ClusterInfo { seeds: list("a,b,c"), ..stranger(2) }, 2, 1_000));
    table.adopt(at(1_010), &list("b,c"));
    assert_eq!(occupants(&table, 1_010), [(1, id(2))], "what is known of `c` moves with it");
    let b = ClusterInfo { seeds: list("b,c"), ..stranger(1) };
    table.hear(at(1_011), &answer(b.clone(), 1, 1_005));
    leads_back(&mut table, 1_005, 0);
    assert_eq!((occupants(&table, 1_011), table.own_name()), (vec![(1, id(2))], None));
    table.hear(at(1_011), &answer(b, 0, 1_010));
    assert_eq!(occupants(&table, 1_011), [(0, id(1)), (1, id(2))]);
}

#[test]
//= docs/protocol.md#vw-9
fn the_best_cluster_is_the_newest() {
    let mut table = table(9);
    let newer = |info: ClusterInfo, token| ClusterInfo { token: Token(token), ..info };
    table.hear(at(1_000), &answer(newer(isolated(in_cluster(0, CLUSTER, 5, 90)), 90), 0, 1_000));
    assert_eq!(best(&table, 1_000), None);
    table.hear(at(1_000), &answer(newer(in_cluster(1, CLUSTER, 6, 7), 50), 1, 1_000));
    table.hear(at(1_000), &answer(newer(in_cluster(2, OTHER, 7, 2), 60), 2, 1_000));
    assert_eq!(best(&table, 1_000), Some(id(7)));
    table.mark_isolated(OTHER);
    assert_eq!(best(&table, 1_000), Some(id(6)));
    assert_eq!(table.members_besides(id(1)), [(addr(0), id(0)), (addr(2), id(2))]);
}

#[test]
//= docs/protocol.md#st-5
fn seeds_forget_silent_clusters_soon() {
    let (mut seat, mut visitor) = (table(0), table(9));
    for table in [&mut seat, &mut visitor] {
        table.hear(at(1_000), &in_cluster(2, CLUSTER, 2, 7));
        table.hear(at(1_000), &answer(in_cluster(1, CLUSTER, 2, 7), 1, 1_000));
    }
    assert_eq!([1_250, 1_251].map(|now| best(&seat, now).is_some()), [true, false]);
    assert_eq!([6_000, 6_001].map(|now| best(&visitor, now).is_some()), [true, false]);
}

#[test]
//= docs/protocol.md#st-1
fn processes_with_other_seeds_do_not_count() {
    let mut table = table(0);
    let billing = ClusterInfo { cluster_name: "billing".into(), ..in_cluster(1, CLUSTER, 1, 7) };
    let five = ClusterInfo { seeds: seeds_of(5), ..in_cluster(2, CLUSTER, 2, 7) };
    table.hear(at(1_000), &answer(billing, 1, 1_000));
    table.hear(at(1_000), &answer(five, 2, 1_000));
    assert_eq!((occupants(&table, 1_000), best(&table, 1_000)), (vec![], None));
    let said: Vec<SeedAnswer> = table.responses(at(1_000)).into_iter().map(|(_, answer)| answer).collect();
    let other_seeds = SeedAnswer::OtherSeeds(seeds_of(5).to_string());
    assert_eq!(said, [SeedAnswer::ThisProcess, SeedAnswer::OtherCluster("billing".into()), other_seeds]);
}

/// `--join a` beside a process at `a` without `--join`: the two lists differ as text.
#[test]
//= docs/protocol.md#st-1
fn one_seed_may_have_two_names() {
    let mut table = SeedTable::new(&member(9), "test", &list("a"), None);
    table.resolve(&[(name("a"), addr(0))]);
    let itself = ClusterInfo { seeds: seeds_of(1), ..in_cluster(0, CLUSTER, 0, 1) };
    table.hear(at(1_000), &itself);
    assert_eq!(best(&table, 1_000), None, "nobody asked at `a`");
    table.hear(at(1_000), &answer(itself.clone(), 0, 1_000));
    assert_eq!(best(&table, 1_000), Some(id(0)));
    let guest = ClusterInfo { seat: None, ..itself };
    table.hear(at(1_001), &answer(guest, 0, 1_001));
    assert_eq!(best(&table, 1_001), None, "the process there has another seed");
}

#[test]
fn a_refused_connection_is_an_answer_too() {
    let mut table = table(0);
    table.hear(at(1_000), &answer(stranger(1), 1, 1_000));
    assert!(!table.all_responded());
    table.record_failure(at(1_001), 2, SendFailure::TimedOut);
    assert!(!table.all_responded(), "that says nothing");
    table.record_failure(at(1_001), 2, SendFailure::Refused);
    assert!(table.all_responded());
    assert_eq!(table.responses(at(6_001))[2].1, SeedAnswer::Refused);
    assert_eq!(table.responses(at(6_002))[2].1, SeedAnswer::NoAnswer, "it has said nothing for long");
    table.record_failure(at(1_001), 1, SendFailure::Refused);
    assert_eq!(occupants(&table, 1_000), []);
}

#[test]
//= docs/protocol.md#st-10
fn the_largest_token_outlives_whoever_named_it() {
    let mut table = table(0);
    let with = |token| answer(ClusterInfo { token, ..stranger(1) }, 1, 1_000);
    table.hear(at(1_000), &with(Token(70)));
    table.record_failure(at(1_001), 1, SendFailure::Refused);
    assert_eq!(table.largest_token(), Token(70));
    table.hear(at(1_000), &with(Token(u64::MAX)));
    assert_eq!(table.largest_token(), Token(70), "no cluster could be founded above that");
    assert_eq!(occupants(&table, 1_000), []);
}

#[test]
fn a_process_with_other_settings_is_told_of_once() {
    let mut table = table(0);
    let other = ClusterInfo { cluster_name: "other".into(), ..stranger(1) };
    table.hear(at(1_000), &answer(other.clone(), 1, 999));
    let mismatch = (seed(1), SeedAnswer::OtherCluster("other".into()));
    assert_eq!(
        [table.take_mismatch(1), table.take_mismatch(1), table.take_mismatch(2)],
        [Some(mismatch), None, None]
    );
    table.hear(at(2_000), &answer(stranger(1), 1, 1_999));
    assert_eq!(table.take_mismatch(1), None, "it was started anew");
    table.hear(at(3_000), &answer(other, 1, 2_999));
    assert!(table.take_mismatch(1).is_some());
}

#[test]
fn a_hint_is_told_and_decides_nothing() {
    let mut table = table(0);
    table.note_mismatch(at(1_000), addr(1), Misfit::Key);
    let told = |now| table.responses(at(now))[1].1.clone();
    assert_eq!((told(6_000), told(6_001)), (SeedAnswer::Misfit(Misfit::Key), SeedAnswer::NoAnswer));
    assert!(!table.is_up(at(1_000), &seed(1)), "anybody can forge it");
}

//= docs/protocol.md#lv-8
#[test]
fn an_isolated_crowd_asks_the_seeds_rarely() {
    for (size, me, again_at) in [(128, 5, 50), (129, 1, 50), (129, 5, 500)] {
        let facts = Facts { isolated: true, ..Facts::of(large_view(size, 3, 3), me) };
        let mut table = table(me);
        table.poll_if_isolated(&facts, &mut Outbox::default());
        assert_eq!(table.poll_timeout(&facts), Some(at(again_at)));
    }
}

#[test]
fn a_stored_token_hides_no_newer_view() {
    let mut table = table(9);
    let ahead = ClusterInfo { token: Token::MAX, ..in_cluster(0, CLUSTER, 5, 7) };
    table.hear(at(1_000), &answer(ahead, 0, 1_000));
    table.hear(at(1_000), &answer(in_cluster(1, CLUSTER, 6, 8), 1, 1_000));
    assert_eq!(best(&table, 1_000), Some(id(6)));
}

#[test]
//= docs/protocol.md#st-20
fn no_name_gives_a_non_voter_a_seat() {
    let mut table = named(0, None);
    leads_back(&mut table, 100, 1);
    assert_eq!(table.own_seat(), Some(0));
    table.never_votes = true;
    assert_eq!(table.own_seat(), None);
    assert!(!table.is_up(at(100), &name("a")), "a recovery must not count on its vote");
}

#[test]
//= docs/protocol.md#wr-14
fn only_lasting_stream_responses_show_blocked_datagrams() {
    let mut table = table(0);
    let mut blocked_after = |ms, channel| {
        let info = answer(stranger(1), 1, ms);
        table.note_request(info.asked);
        table.note_channel(&info, channel);
        table.only_on_streams(Duration::from_secs(1)).count()
    };
    let steps = [(100, Channel::Datagram), (100, Channel::Stream), (600, Channel::Stream)];
    assert_eq!(steps.map(|(ms, channel)| blocked_after(ms, channel)), [0; 3]);
    assert_eq!(blocked_after(1_200, Channel::Stream), 1);
    assert_eq!(blocked_after(1_300, Channel::Datagram), 0);
}

#[test]
fn a_late_response_names_no_other_seed() {
    let mut table = SeedTable::new(&member(1), "test", &SeedList::new([seed(0), seed(7)]).unwrap(), None);
    table.poll_seat(at(5), 1, &mut Outbox::default());
    // In the same instant, index 1 comes to mean this process.
    table.adopt(at(5), &seeds_of(3));
    table.record(at(6), &answer(stranger(7), 1, 5));
    assert!(table.seeds[1].responder.is_none());
}
