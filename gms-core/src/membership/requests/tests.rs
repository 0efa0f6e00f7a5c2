use super::*;
use crate::testing::*;

fn leave(n: u8) -> ChangeRequest {
    ChangeRequest::Leave(id(n))
}

fn remove(n: u8, reason: &str) -> ChangeRequest {
    ChangeRequest::Remove(Expelled { member: id(n), reason: reason.into(), by: "m1".into() })
}

/// m1 of five. The first three hold seats.
fn facts() -> Facts {
    Facts::of(view_with(5, 3, timing()), 1)
}

/// `facts` in the view that these members left.
fn without(facts: &Facts, who: &[u8], me: u8) -> Facts {
    Facts::of(facts.view.apply(&leaving(&facts.view, who)).unwrap(), me)
}

/// What goes out at this moment, and to whom.
fn asked(requests: &mut OwnRequests, facts: &Facts, coordinator: u8) -> Vec<(MemberId, FrameBody)> {
    let mut out = Outbox::default();
    requests.handle_timeout(facts, id(coordinator), &mut out);
    frames(&mut out)
}

/// These requests to each of these members.
fn all_to_each(members: &[u8], requests: &[ChangeRequest]) -> Vec<(MemberId, FrameBody)> {
    let all = members.iter().flat_map(|n| requests.iter().map(|request| (*n, request.clone())));
    all.map(|(n, request)| (id(n), FrameBody::Request(request))).collect()
}

#[test]
//= docs/protocol.md#vw-14
//= docs/protocol.md#vw-15
fn requests_are_repeated_until_answered() {
    let mut facts = facts();
    let mut requests = OwnRequests::default();
    requests.start(facts.at(100), leave(1));
    requests.start(facts.at(110), remove(3, "test"));
    requests.start(facts.at(120), remove(3, "test"));
    let all = [leave(1), remove(3, "test")];
    assert_eq!(asked(&mut requests, facts.at(120), 0), all_to_each(&[0], &all));
    assert_eq!(asked(&mut requests, facts.at(319), 0), []);
    assert_eq!(asked(&mut requests, facts.at(320), 0), all_to_each(&[0, 1, 2], &all));
    let mut next = without(&facts, &[3], 1);
    requests.handle_view_installed(next.at(330));
    assert_eq!(asked(&mut requests, next.at(330), 0), all_to_each(&[0], &[leave(1)]));
}

#[test]
//= docs/protocol.md#st-8
fn every_voter_hears_of_ignored_requests() {
    let mut facts = facts();
    let mut requests = OwnRequests::default();
    let body = FrameBody::Request(leave(1));
    requests.start(facts.at(100), leave(1));
    assert_eq!(asked(&mut requests, facts.at(100), 2), to_each(&[2], &body), "it coordinates here");
    for now in [300, 500] {
        assert_eq!(asked(&mut requests, facts.at(now), 2), to_each(&[0, 1, 2], &body), "at {now}");
    }
    let mut next = without(&facts, &[4], 1);
    requests.handle_view_installed(next.at(510));
    assert_eq!(asked(&mut requests, next.at(510), 0), to_each(&[0], &body), "it may decide another view");
    assert_eq!(asked(&mut requests, next.at(710), 0), to_each(&[0, 1, 2], &body));
}

#[test]
//= docs/protocol.md#st-8
fn steady_views_keep_no_request_from_the_voters() {
    let mut facts = facts();
    let mut requests = OwnRequests::default();
    requests.start(facts.at(100), leave(1));
    for (now, to) in [(100, &[0][..]), (200, &[0]), (300, &[0, 1, 2]), (400, &[0]), (500, &[0, 1, 2])] {
        facts = without(&facts, &[], 1);
        requests.handle_view_installed(facts.at(now));
        assert_eq!(asked(&mut requests, &facts, 0), all_to_each(to, &[leave(1)]), "at {now}");
        assert_eq!(requests.poll_timeout(), Some(at((now + 100) / 200 * 200 + 100)), "at {now}");
    }
}

#[test]
//= docs/protocol.md#vw-23
fn half_decided_views_are_reported_until_finished() {
    let mut facts = facts();
    let mut requests = OwnRequests::default();
    let base = facts.view.id();
    let unfinished = |why| FrameBody::Request(ChangeRequest::Unfinished { base, why });
    requests.set_unfinished(facts.at(100), Some(UnfinishedReason::Isolated));
    let isolated = unfinished(UnfinishedReason::Isolated);
    assert_eq!(asked(&mut requests, facts.at(100), 0), to_each(&[0], &isolated));
    requests.set_unfinished(facts.at(200), Some(UnfinishedReason::Accepted));
    let accepted = unfinished(UnfinishedReason::Accepted);
    assert_eq!(asked(&mut requests, facts.at(299), 0), [], "the reason alone is no hurry");
    assert_eq!(asked(&mut requests, facts.at(300), 0), to_each(&[0, 1, 2], &accepted), "the newest reason");
    requests.set_unfinished(facts.at(400), None);
    assert_eq!(asked(&mut requests, facts.at(500), 0), []);
    assert_eq!(requests.poll_timeout(), None);
}

#[test]
//= docs/protocol.md#st-2
fn new_records_are_sent_until_installed() {
    let mut facts = facts();
    let mut requests = OwnRequests::default();
    let tags = vec![("zone".into(), "a".into())];
    let record = Arc::new(Member { tags: tags.clone(), version: 1, ..facts.me.clone() });
    requests.amend(facts.at(100), |me| me.tags.clone_from(&tags));
    let update = FrameBody::Request(ChangeRequest::Update(Arc::clone(&record)));
    assert_eq!(asked(&mut requests, facts.at(100), 0), to_each(&[0], &update));
    requests.amend(facts.at(110), |me| me.tags = tags);
    assert_eq!(asked(&mut requests, facts.at(110), 0), [], "it is the same");
    requests.handle_view_installed(facts.at(120));
    assert_eq!(asked(&mut requests, facts.at(120), 0), to_each(&[0], &update), "that view lacks it");
    let mut next = with_record(&facts, Member::clone(&record));
    requests.handle_view_installed(next.at(130));
    assert_eq!(requests.poll_timeout(), None);
}

#[test]
//= docs/protocol.md#vw-14
fn a_leaver_waits_a_moment_for_its_record() {
    let mut facts = facts();
    let mut requests = OwnRequests::default();
    requests.start(facts.at(100), leave(1));
    requests.amend(facts.at(100), |me| me.drains = true);
    let update = ChangeRequest::Update(Arc::new(requests.record(&facts).clone()));
    assert_eq!(asked(&mut requests, facts.at(100), 0), all_to_each(&[0], std::slice::from_ref(&update)));
    assert_eq!(asked(&mut requests, facts.at(300), 0), all_to_each(&[0, 1, 2], &[leave(1), update]));
}

#[test]
fn the_queue_forgets_what_a_view_answered() {
    let mut facts = Facts::of(view_of(5), 0);
    let mut queue = OpenRequests::default();
    let view = Arc::clone(&facts.view);
    let record = |n: u8, version: u32| Arc::new(Member { version, ..view.member(&id(n)).unwrap().clone() });
    for now in [100, 200, 150] {
        let base = view.id();
        queue.add(facts.at(now.into()), leave(1));
        queue.add(&facts, leave(2));
        queue.add(&facts, remove(3, "test"));
        queue.add(&facts, ChangeRequest::Update(record(4, now)));
        queue.add(&facts, ChangeRequest::Unfinished { base, why: UnfinishedReason::RemovalVote });
    }
    assert_eq!(queue.leavers().collect::<Vec<_>>(), [id(1), id(2)]);
    assert_eq!(queue.removals().map(|e| e.member).collect::<Vec<_>>(), [id(3)]);
    assert_eq!(queue.updates().collect::<Vec<_>>(), [&record(4, 200)], "the newest");
    assert!(queue.is_finish_due());
    queue.handle_view_installed(&without(&facts, &[1, 3], 0));
    assert_eq!(queue.leavers().collect::<Vec<_>>(), [id(2)]);
    assert_eq!(queue.removals().count(), 0);
    assert!(!queue.is_finish_due());
    assert_eq!(queue.updates().count(), 1);
    let change = Change { updated: vec![record(4, 200)], ..leaving(&facts.view, &[2]) };
    let next = Facts::of(facts.view.apply(&change).unwrap(), 0);
    queue.handle_view_installed(&next);
    assert!(queue.is_empty());
    queue.add(&next, ChangeRequest::Update(record(4, 200)));
    assert!(queue.is_empty(), "the view has that record");
}

#[test]
//= docs/protocol.md#st-8
fn undone_work_keeps_its_age() {
    let mut facts = Facts::of(view_of(4), 0);
    let mut queue = OpenRequests::default();
    let base = facts.view.id();
    queue.add(facts.at(100), ChangeRequest::Unfinished { base, why: UnfinishedReason::RemovalVote });
    queue.add(facts.at(200), leave(2));
    assert_eq!(queue.oldest(), Some(at(100)));
    let mut next = without(&facts, &[], 0);
    queue.handle_view_installed(&next);
    queue.add(next.at(900), leave(2));
    assert_eq!(queue.oldest(), Some(at(200)));
    queue.handle_view_installed(&without(&facts, &[2], 0));
    assert_eq!(queue.oldest(), None);
}

#[test]
fn members_speak_for_themselves() {
    let record = |n: u8| ChangeRequest::Update(member(n).into());
    assert!(leave(1).may_come_from(&id(1)) && record(1).may_come_from(&id(1)));
    assert!(!leave(2).may_come_from(&id(1)) && !record(2).may_come_from(&id(1)));
    assert!(remove(2, "by an operator").may_come_from(&id(1)));
}

#[test]
//= docs/protocol.md#wr-1
fn all_removals_of_a_change_fit_one_frame() {
    let strangers: Vec<Arc<Member>> = (0..300).map(|n| one_of_many(n).into()).collect();
    let facts = Facts::of(changed(&facts().view, |change| change.joined.clone_from(&strangers)), 1);
    let mut queue = OpenRequests::default();
    for stranger in strangers {
        let (reason, by) = ("ü".repeat(1 << 16), "m".repeat(1 << 16));
        queue.add(&facts, ChangeRequest::Remove(Expelled { member: stranger.id, reason, by }));
    }
    let removals: Vec<Expelled> = queue.removals().cloned().collect();
    assert_eq!(removals.len(), PER_KIND_MAX);
    let is_cut = |e: &Expelled| e.reason == "ü".repeat(256) && e.by == "m".repeat(64);
    assert!(removals.iter().all(is_cut), "cut at a letter");
    let change = Change { expelled: removals, ..Change::empty(&view_of(2), id(0)) };
    let ballot = Ballot { round: 0, place: 0 };
    let header = header(0, 1, &view_of(2), 1);
    let frame = Frame { header, body: FrameBody::RequestAccept { ballot, change } };
    assert_eq!(codec::encode_frame(&frame, &mut Vec::new()), Ok(()));
}

#[test]
//= docs/protocol.md#vw-15
fn long_reasons_are_cut_before_sending() {
    let mut requests = OwnRequests::default();
    requests.start(&facts(), remove(3, &"x".repeat(513)));
    let body = FrameBody::Request(remove(3, &"x".repeat(512)));
    assert_eq!(asked(&mut requests, &facts(), 0), to_each(&[0], &body));
}

/// `facts` of m1 in the view with this record.
fn with_record(facts: &Facts, record: Member) -> Facts {
    Facts::of(changed(&facts.view, |change| change.updated.push(record.into())), 1)
}

#[test]
//= docs/protocol.md#ro-2
fn versions_of_records_wrap_around() {
    let (mut facts, mut requests) = (facts(), OwnRequests::default());
    for thirds in 1..=3 {
        facts = with_record(&facts, Member { version: u32::MAX / 3 * thirds, ..facts.me.clone() });
    }
    requests.amend(&facts, |me| me.drains = true);
    assert!(with_record(&facts, requests.record(&facts).clone()).me.drains);
}

#[test]
fn an_overtaken_wire_limit_is_withdrawn() {
    let (facts, mut requests) = (facts(), OwnRequests::default());
    let speaks = |oldest| WireVersions { oldest: WireVersion(oldest), newest: WireVersion(5) };
    let speaking = |facts: &Facts, id, wire| {
        let old = facts.view.member(&id).unwrap();
        with_record(facts, Member { version: old.version + 1, wire, ..old.clone() })
    };
    let ids: Vec<_> = facts.view.records().map(|m| m.id).collect();
    let facts = ids.into_iter().fold(facts, |facts, id| speaking(&facts, id, speaks(4)));
    requests.amend(&facts, |me| me.wire.newest = WireVersion(4));
    let next = speaking(&facts, id(2), speaks(5));
    requests.handle_view_installed(&next);
    assert_eq!(requests.record(&next).wire, facts.me.wire);
}
