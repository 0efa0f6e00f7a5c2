//! Where a replica asks, and what it makes of responses and of silence.

use crate::io::Misfit;

use super::*;

fn with_listed(hosts: &[u8]) -> Discovery {
    let mut discovery = Discovery::new(addr(0));
    discovery.handle_listing(at(0), listing(0, hosts));
    discovery
}

//= docs/protocol.md#rp-2
#[test]
fn rounds_take_turns_until_a_cluster_answers() {
    let mut discovery = with_listed(&Vec::from_iter(0..19));
    assert!(round(&mut discovery, 1).into_keys().eq((1..10).map(addr)));
    let second = round(&mut discovery, 200);
    assert!(second.keys().copied().eq((10..19).map(addr)));
    respond(&mut discovery, 201, second[&addr(12)], working(12));
    let asked = [400, 600, 800, 1000].map(|ms| round(&mut discovery, ms).len());
    assert_eq!(asked, [1, 1, 1, 9], "it looks further once that member has stopped answering");
}

//= docs/protocol.md#rp-2
#[test]
fn silence_takes_four_requests_and_a_timeout() {
    for (times, is_silent) in
        [(&[1, 2, 3, 4, 1000][..], false), (&[1, 2000, 4000, 6000], false), (&[1, 2, 3, 4, 1001], true)]
    {
        let mut discovery = with_listed(&[0, 1]);
        times.iter().for_each(|ms| drop(round(&mut discovery, *ms)));
        assert_eq!(discovery.silent() == [addr(1)], is_silent, "{times:?}");
    }
}

#[test]
fn a_silent_address_stays_while_it_is_listed_or_remembered() {
    let mut discovery = with_listed(&[1, 2, 3]);
    discovery.remember([addr(2)].into_iter());
    round(&mut discovery, 1);
    discovery.handle_listing(at(2), listing(2, &[1]));
    (1..6).for_each(|n| drop(round(&mut discovery, n * 300)));
    assert_eq!(discovery.silent(), [addr(1), addr(2)]);
}

#[test]
fn unasked_absurd_and_overtaken_responses_do_not_count() {
    let mut discovery = with_listed(&[1]);
    let [first, second] = [1, 200].map(|ms| round(&mut discovery, ms)[&addr(1)]);
    assert_eq!(respond(&mut discovery, 201, Asked(7), working(1)), None);
    assert_eq!(
        respond(&mut discovery, 201, second, ClusterInfo { token: Token(u64::MAX), ..working(1) }),
        None
    );
    assert_eq!(respond(&mut discovery, 201, second, working(1)), Some(addr(1)));
    assert_eq!(respond(&mut discovery, 202, first, free(1, &list_of(3))), None);
    assert_eq!(discovery.working().count(), 1);
}

#[test]
fn an_asker_is_kept_only_once_it_responds() {
    let (mut discovery, mut out) = (with_listed(&[0]), Outbox::default());
    let [first, second] = [1, 2].map(|ms| {
        discovery.ask_back(at(ms), T, addr(5), &table(), &mut out);
        requests(&mut out)
    });
    assert!(second.is_empty() && round(&mut discovery, 3).is_empty());
    respond(&mut discovery, 4, first[&addr(5)], working(5));
    assert!(round(&mut discovery, 5).into_keys().eq([addr(5)]));
}

#[test]
fn only_listed_strangers_are_mismatches() {
    let mut discovery = with_listed(&[1, 2, 3, 4]);
    discovery.remember([addr(5)].into_iter());
    let asked = round(&mut discovery, 1);
    respond(&mut discovery, 2, asked[&addr(1)], ClusterInfo { cluster_name: "other".into(), ..working(1) });
    respond(&mut discovery, 2, asked[&addr(2)], stranger(2));
    respond(&mut discovery, 2, asked[&addr(4)], working(4));
    (3..6).for_each(|n| discovery.note_mismatch(addr(n), Misfit::Key));
    assert_eq!(discovery.mismatches(), [1, 2, 3].map(addr));
}

#[test]
fn a_name_with_both_families_lists_each_replica_once() {
    let mut discovery = with_listed(&[1]);
    let addresses =
        ["[fd00::2]:7790", "[::ffff:10.0.0.2]:7790", "10.0.0.2:7790"].map(|it| it.parse().unwrap());
    discovery.handle_listing(at(1), DnsListing { addresses: addresses.into(), ..listing(1, &[1]) });
    assert_eq!(discovery.listed(), [addr(1)]);
}

/// Returns the nonce of the request that needs a new connection, if `ask` sends one.
fn scouted(discovery: &mut Discovery, ask: impl FnOnce(&mut Discovery, &mut Outbox)) -> Option<Asked> {
    let mut out = Outbox::default();
    discovery.forget_scouts();
    ask(discovery, &mut out);
    out.drain().into_iter().find_map(pick!(
        Action::FrameTo { token, body: FrameBody::FindCoordinator { asked, .. }, .. }
            if discovery.needs_new_connection(token) => asked
    ))
}

//= docs/protocol.md#rp-20
#[test]
fn only_a_cluster_counts_behind_a_balancer() {
    let search = |it: &mut Discovery, out: &mut Outbox| it.search(at(2), false, &table(), out);
    let (mut discovery, mut listed) = (with_listed(&[50]), with_listed(&[0, 50]));
    round(&mut listed, 1);
    assert_eq!(scouted(&mut listed, search), None);
    let own = round(&mut discovery, 1)[&addr(50)];
    discovery.handle_own_request(own);
    let asked = scouted(&mut discovery, search).unwrap();
    assert_eq!(respond(&mut discovery, 3, asked, free(1, &list_of(3))), None);
    assert_eq!(respond(&mut discovery, 3, asked, working(2)), Some(addr(50)));
    discovery.handle_own_request(own);
    assert_eq!(discovery.unanswered(), [addr(2)], "a bootstrap still has to reckon with it");
}

//= docs/protocol.md#rp-20
#[test]
fn an_address_is_a_dead_end_unless_a_member_answers_there() {
    for (listed, responder, requests, is_dead_end) in
        [(1, None, 0, false), (50, Some(1), 1, false), (50, Some(7), 12, true), (50, None, 12, true)]
    {
        let (mut discovery, view, mut sent) = (with_listed(&[listed]), view_of(3), 0);
        for ms in (0..=12_000).step_by(500) {
            let asked =
                scouted(&mut discovery, |it, out| it.check_join_addresses(at(ms), &view, &table(), out));
            sent += usize::from(asked.is_some());
            asked
                .zip(responder)
                .into_iter()
                .for_each(|(asked, n)| _ = respond(&mut discovery, ms, asked, working(n)));
        }
        assert!(!discovery.is_dead_end(at(12_000), T, || T), "DNS may lag");
        assert_eq!((sent, discovery.is_dead_end(at(12_000), T, || Duration::ZERO)), (requests, is_dead_end));
    }
}

//= docs/protocol.md#rp-19
#[test]
fn the_other_family_is_silent_if_it_has_more_replicas() {
    for (count, silent) in [(1, 0), (3, 3)] {
        let others = (1..=count).map(|n| format!("[fd00::{n}]:7790").parse().unwrap());
        let both = DnsListing { addresses: others.chain([addr(0)]).collect(), ..listing(0, &[0]) };
        let mut ours = Discovery::new(addr(0));
        ours.handle_listing(at(0), both);
        assert_eq!(ours.digest, with_listed(&[0]).digest, "0.2.0 hashes only its own family");
        round(&mut ours, 1);
        assert_eq!(ours.has_tried_other_family(), silent == 0);
        (1..20).for_each(|n| drop(round(&mut ours, n * 50)));
        assert_eq!((ours.has_tried_other_family(), ours.silent().len()), (true, silent));
    }
}

//= docs/protocol.md#rp-20
#[test]
fn a_coordinator_finds_a_second_cluster_behind_a_balancer() {
    let (mut discovery, view) = (with_listed(&[50]), view_of(3));
    let look =
        |it: &mut Discovery, out: &mut Outbox| it.scout_for_second_cluster(at(1), &view, &table(), out);
    assert_eq!(scouted(&mut with_listed(&[1, 50]), look), None);
    let asked = scouted(&mut discovery, look).unwrap();
    respond(&mut discovery, 2, asked, working(7));
    discovery.keep_outsiders(&view, &[].into());
    assert_eq!(discovery.unanswered(), [addr(7)]);
}

//= docs/protocol.md#rp-41
#[test]
fn a_lone_replica_lacks_nobody_if_only_it_is_listed() {
    let view = view_of(1);
    for (hosts, is_whole) in [(&[0][..], true), (&[], false), (&[1], false), (&[0, 1], false)] {
        assert_eq!(with_listed(hosts).reaches_most(&view), is_whole, "{hosts:?}");
    }
    let mut discovery = Discovery::new(addr(0));
    discovery.handle_listing(at(0), DnsListing { unresolved: 1, ..listing(0, &[0]) });
    assert!(!discovery.reaches_most(&view));
}

//= docs/protocol.md#rp-41
#[test]
fn an_unresolved_name_is_one_silent_address() {
    for (members, unresolved, is_whole) in [(2, 1, true), (2, 2, false), (3, 2, true), (1, 1, false)] {
        let mut discovery = Discovery::new(addr(0));
        discovery.handle_listing(at(0), DnsListing { unresolved, ..listing(0, &[0, 1]) });
        assert_eq!(discovery.reaches_most(&view_of(members)), is_whole, "{members}, {unresolved}");
    }
}

//= docs/protocol.md#rp-30
#[test]
fn requests_under_way_are_no_misses() {
    for (times, seems_dead) in [(&[200, 201, 202][..], false), (&[200, 400], false), (&[200, 400, 600], true)]
    {
        let mut discovery = with_listed(&[0, 1]);
        let asked = round(&mut discovery, 1)[&addr(1)];
        respond(&mut discovery, 2, asked, free(1, &SeedList::placeholder()));
        times.iter().for_each(|ms| drop(round(&mut discovery, *ms)));
        assert_eq!(discovery.seems_dead(&addr(1)), seems_dead, "{times:?}");
    }
}

#[test]
fn a_response_outdates_an_earlier_refusal() {
    let (mut discovery, mut out) = (with_listed(&[0, 1]), Outbox::default());
    round(&mut discovery, 1);
    discovery.search(at(2), false, &table(), &mut out);
    let token = out.drain().into_iter().find_map(pick!(Action::FrameTo { token, .. } => token)).unwrap();
    let asked = round(&mut discovery, 3)[&addr(1)];
    respond(&mut discovery, 4, asked, free(1, &SeedList::placeholder()));
    discovery.handle_stream_failed(token, crate::io::SendFailure::Refused);
    assert!(!discovery.seems_dead(&addr(1)));
}
