use proptest::prelude::*;

use super::*;
use crate::testing::*;

fn crashed(member: MemberId) -> Crashed {
    Crashed { member, evidence: evidence(Verdict::Gone, &[]) }
}

fn expelled(member: MemberId) -> Expelled {
    Expelled { member, reason: "test".into(), by: "m0".into() }
}

fn joining(view: &View, joiner: Member) -> Change {
    Change { joined: vec![joiner.into()], ..Change::empty(view, id(0)) }
}

#[test]
fn a_view_prints_its_members_and_coordinator() {
    let view = view_of(3);
    assert_eq!(view.to_string(), format!("view {}: m0, m1, m2 (coordinator m0)", view.number()));
}

#[test]
fn a_change_of_another_base_does_not_apply() {
    let view = view_of(3);
    let later = view.apply(&Change::empty(&view, id(0))).unwrap();
    let error = ChangeError::OtherBase { change: view.id(), view: later.id() };
    assert_eq!(later.apply(&Change::empty(&view, id(0))), Err(error));
    let other = Change { base_digest: later.digest(), ..Change::empty(&view, id(0)) };
    let error = ChangeError::OtherBase { change: view.id(), view: view.id() };
    assert_eq!(view.apply(&other), Err(error), "its number alone links nothing");
}

#[test]
fn nobody_is_removed_twice_or_without_being_there() {
    let view = view_of(3);
    let stranger = Change { left: vec![id(9)], ..Change::empty(&view, id(0)) };
    assert_eq!(view.apply(&stranger), Err(ChangeError::Leavers));
    let twice = Change { left: vec![id(1)], crashed: vec![crashed(id(1))], ..Change::empty(&view, id(0)) };
    assert_eq!(view.apply(&twice), Err(ChangeError::Leavers));
    let everybody = Change { left: vec![id(0), id(1), id(2)], ..Change::empty(&view, id(0)) };
    assert_eq!(view.apply(&everybody), Err(ChangeError::Empty));
}

#[test]
fn joiners_clash_by_id_name_and_address() {
    let view = view_of(3);
    assert!(view.apply(&joining(&view, member(5))).is_ok());
    let mut bytes = *id(1).as_bytes();
    bytes[15] ^= 1;
    let same_short = Member { id: MemberId::from_bytes(bytes), ..member(5) };
    let same_name = Member { name: "m1".into(), ..member(5) };
    let mut same_address = member(5);
    same_address.endpoint.addr = addr(1);
    for joiner in [member(1), same_short, same_name, same_address] {
        let error = ChangeError::Joiner(joiner.name.clone());
        assert_eq!(view.apply(&joining(&view, joiner)), Err(error));
    }
}

#[test]
//= docs/protocol.md#vw-12
fn a_restart_takes_over_address_and_name() {
    let view = view_of(3);
    let again = Member { id: id(7), ..member(1) };
    let change = Change { crashed: vec![crashed(id(1))], ..joining(&view, again) };
    let next = view.apply(&change).unwrap();
    let ids: Vec<_> = next.records().map(|m| m.id).collect();
    assert_eq!(ids, [id(0), id(2), id(7)]);
    assert_eq!(next.members()[2].joined_in, next.id());
}

#[test]
fn the_digest_tells_bases_ids_and_kinds_apart() {
    let view = view_of(3);
    let other_cluster = first_view(ClusterId::from_bytes([1; 16]), 3, timing());
    let this_cluster = first_view(CLUSTER, 3, timing());
    let updated = |n: u8, version| vec![Member { version, ..seated(n) }.into()];
    let role = |role: &str, owner| vec![RoleChange::owner(role, owner)];
    let digests = [
        other_cluster.digest(),
        this_cluster.digest(),
        view.digest(),
        Change::empty(&view, id(0)).digest(),
        Change { left: vec![id(1)], ..Change::empty(&view, id(0)) }.digest(),
        Change { left: vec![id(2)], ..Change::empty(&view, id(0)) }.digest(),
        Change { left: vec![id(1), id(2)], ..Change::empty(&view, id(0)) }.digest(),
        Change { crashed: vec![crashed(id(1))], ..Change::empty(&view, id(0)) }.digest(),
        Change { expelled: vec![expelled(id(1))], ..Change::empty(&view, id(0)) }.digest(),
        joining(&view, member(1)).digest(),
        Change::empty(&view, id(1)).digest(),
        Change { updated: updated(1, 1), ..Change::empty(&view, id(0)) }.digest(),
        Change { updated: updated(1, 2), ..Change::empty(&view, id(0)) }.digest(),
        Change { updated: updated(2, 1), ..Change::empty(&view, id(0)) }.digest(),
        Change { roles: role("a", Owner::Free), ..Change::empty(&view, id(0)) }.digest(),
        Change { roles: role("a", Owner::Blocked), ..Change::empty(&view, id(0)) }.digest(),
        Change { roles: role("a", Owner::Member(id(1))), ..Change::empty(&view, id(0)) }.digest(),
        Change { roles: role("b", Owner::Member(id(1))), ..Change::empty(&view, id(0)) }.digest(),
        Change { roles: vec![RoleChange::to("a", None)], ..Change::empty(&view, id(0)) }.digest(),
        Change { roles: vec![RoleChange::to("a", Some(id(1)))], ..Change::empty(&view, id(0)) }.digest(),
        Change { seeds: Some(seeds_of(2)), ..Change::empty(&view, id(0)) }.digest(),
        Change { seeds: Some(seeds_of(4)), ..Change::empty(&view, id(0)) }.digest(),
        Change { updated: updated(1, 1), seeds: Some(seeds_of(1)), ..Change::empty(&view, id(0)) }.digest(),
    ];
    for (n, digest) in digests.iter().enumerate() {
        assert!(!digests[..n].contains(digest), "{n}");
    }
}

fn succession(view: &View) -> Vec<MemberId> {
    view.voters().map(|m| m.id).collect()
}

#[test]
//= docs/protocol.md#st-8
fn the_named_coordinator_comes_first_in_the_succession() {
    let view = view_with(5, 3, timing());
    assert_eq!(succession(&view), [id(0), id(1), id(2)], "members without a seat never coordinate");
    let next = view.apply(&Change::empty(&view, id(2))).unwrap();
    assert_eq!(succession(&next), [id(2), id(0), id(1)]);
    assert_eq!((next.coordinator().id, next.succession_rank(&id(1))), (id(2), Some(2)));
    assert_eq!(next.succession_rank(&id(4)), None);
    let same = next.apply(&Change::empty(&next, id(2))).unwrap();
    assert_eq!(succession(&same), succession(&next), "the oldest does not take over again");
}

#[test]
//= docs/protocol.md#st-2
fn vacant_seats_count_in_the_total() {
    let view = view_of(3);
    let left = Change { left: vec![id(0)], ..Change::empty(&view, id(1)) };
    let next = view.apply(&left).unwrap();
    let voters: Vec<_> = next.voters_by_seat().map(|m| m.map(|m| m.id)).collect();
    assert_eq!(voters, [None, Some(id(1)), Some(id(2))]);
    assert_eq!((next.seats(), next.seats_of(|_| true)), (3, 2));
    assert!(next.is_majority(|_| true) && !next.is_majority(|m| *m == id(1)));
    let successor = Member { seat: Some(seed(0)), ..member(7) };
    let refilled = next.apply(&joining(&next, successor)).unwrap();
    assert!(refilled.is_voter(&id(7)));
}

#[test]
//= docs/protocol.md#st-2
fn somebody_holds_a_seat_in_every_view() {
    let view = view_with(4, 2, timing());
    let left = Change { left: vec![id(0), id(1)], ..Change::empty(&view, id(2)) };
    assert_eq!(view.apply(&left), Err(ChangeError::NobodyDecides));
}

#[test]
//= docs/protocol.md#st-2
fn a_seat_has_one_voter() {
    let view = view_of(3);
    let rival = Member { seat: Some(seed(1)), ..member(7) };
    assert_eq!(view.apply(&joining(&view, rival.clone())), Err(ChangeError::SeatTaken));
    let successor = Change { crashed: vec![crashed(id(1))], ..joining(&view, rival.clone()) };
    assert!(view.apply(&successor).unwrap().is_voter(&id(7)));
    let mut forged = view.clone();
    forged.members = forged.members.with([ViewMember { member: rival.into(), joined_in: view.id() }]);
    assert!(!forged.indexed().is_plausible());
}

#[test]
fn members_may_change_only_seat_and_tags() {
    let view = view_with(4, 3, timing());
    let update =
        |record: Member| view.apply(&Change { updated: vec![record.into()], ..Change::empty(&view, id(0)) });
    let tags = vec![("zone".into(), "b".into())];
    assert_eq!(
        update(Member { tags: tags.clone(), ..seated(1) }),
        Err(ChangeError::Updated),
        "it is not newer"
    );
    let next = update(Member { tags: tags.clone(), version: 1, ..seated(1) }).unwrap();
    assert_eq!(next.member(&id(1)).unwrap().tags, tags);
    assert_eq!(next.members()[1].joined_in, view.members()[1].joined_in);
    let member = |n| Member { version: 1, ..member(n) };
    assert!(!update(member(1)).unwrap().is_voter(&id(1)), "it gives its seat back");
    let renamed = Member { name: "other".into(), ..member(1) };
    let moved = Member { endpoint: member(9).endpoint, ..member(1) };
    for record in [renamed, moved, member(9)] {
        assert_eq!(update(record), Err(ChangeError::Updated));
    }
    assert_eq!(update(Member { seat: Some(seed(0)), ..member(1) }), Err(ChangeError::SeatTaken));
}

#[test]
//= docs/protocol.md#st-1
//= docs/protocol.md#st-10
fn a_seed_list_bears_its_views_token() {
    let view = view_of(3);
    assert_eq!((view.token(), view.seeds().stamp()), (Token(1_002), Token(1_001)));
    let change = Change { seeds: Some(seeds_of(4)), ..Change::empty(&view, id(0)) };
    let next = view.apply(&change).unwrap();
    assert_eq!((next.token(), next.seeds().stamp(), next.seats()), (Token(1_003), Token(1_003), 4));
    let names: Vec<_> = next.seeds().names().iter().map(SeedName::as_str).collect();
    assert_eq!(names, ["10.0.0.1:7790", "10.0.0.2:7790", "10.0.0.3:7790", "10.0.0.4:7790"]);
}

#[test]
fn the_first_clashing_joiner_is_named() {
    let view = view_of(2);
    let named = |n: u8, name: &str| Member { name: name.into(), ..member(n) };
    let change = Change {
        joined: [named(5, "a"), named(6, "b"), named(7, "a"), named(8, "m1")].map(Into::into).into(),
        ..Change::empty(&view, id(0))
    };
    assert_eq!(view.apply(&change), Err(ChangeError::Joiner("a".into())));
    let ahead = Change { joined: [named(8, "m1"), named(5, "a")].map(Into::into).into(), ..change.clone() };
    assert_eq!(view.apply(&ahead), Err(ChangeError::Joiner("m1".into())));
    let fits = Change { joined: change.joined[..2].to_vec(), ..change };
    assert_eq!(view.apply(&fits).map(|next| next.len()), Ok(4));
}

#[test]
fn views_share_the_records_of_members_that_stay() {
    let view = view_of(3);
    let change = Change { left: vec![id(1)], ..joining(&view, member(5)) };
    let next = view.apply(&change).unwrap();
    assert!(Arc::ptr_eq(&next.members()[0].member, &view.members()[0].member));
    assert!(Arc::ptr_eq(&next.members()[2].member, &change.joined[0]));
}

/// For each member of a view what becomes of it (0 stays, 1 left, 2 crashed, 3 expelled), and how many join.
fn fates() -> impl Strategy<Value = (Vec<u8>, u8)> {
    (proptest::collection::vec(prop_oneof![3 => Just(0_u8), 1 => 1..=3_u8], 40), 0..4_u8)
}

/// A joiner at the name of one of ten seeds, which may be none of the list.
fn joiner(n: u8) -> Member {
    Member { seat: Some(seed(n % 10)), ..member(n) }
}

/// Else the view after it would have the same number.
#[test]
fn a_view_with_an_impossible_number_is_refused() {
    let view = view_of(2);
    for (number, plausible) in [(0, false), (1, true), (2, true), (u64::MAX / 2, true), (u64::MAX, false)] {
        let forged = View { id: ViewId(number), ..view.clone() };
        assert_eq!(forged.is_plausible(), plausible, "{number}");
    }
}

proptest! {
    #[test]
    //= docs/protocol.md#vw-5
    fn views_keep_their_order_and_numbers(
        n in 1_u8..6,
        changes in proptest::collection::vec(fates(), 1..8),
    ) {
        let mut view = view_of(n);
        let mut drawn = 10;
        for (fates, joiners) in changes {
            let of = |kind: u8| {
                let members = view.members().iter().zip(&fates).filter(move |(_, fate)| **fate == kind);
                members.map(|(m, _)| m.member.id)
            };
            let joined: Vec<Arc<Member>> = (0..joiners).map(|j| joiner(drawn + j).into()).collect();
            drawn += joiners;
            let kept = of(0).filter_map(|id| view.record(&id).cloned());
            let expected: Vec<_> = kept.chain(joined.iter().cloned()).collect();
            let coordinator = expected.last().map_or_else(|| id(0), |m| m.id);
            let change = Change {
                left: of(1).collect(),
                crashed: of(2).map(crashed).collect(),
                expelled: of(3).map(expelled).collect(),
                joined,
                ..Change::empty(&view, coordinator)
            };
            let claims = |seat| expected.iter().filter(|m| m.seat.as_ref() == Some(seat)).count();
            let next = match view.apply(&change) {
                Err(ChangeError::Empty) => {
                    prop_assert!(expected.is_empty());
                    continue;
                }
                Err(ChangeError::NobodyDecides) => {
                    prop_assert!(view.seeds().names().iter().all(|seat| claims(seat) == 0));
                    continue;
                }
                Err(error) => {
                    prop_assert_eq!(error, ChangeError::SeatTaken);
                    prop_assert!(view.seeds().names().iter().any(|seat| claims(seat) > 1));
                    continue;
                }
                Ok(next) => next,
            };
            prop_assert!(view.seeds().names().iter().all(|seat| claims(seat) <= 1));
            let expected: Vec<_> = expected.iter().map(|m| m.id).collect();
            let ids: Vec<_> = next.records().map(|m| m.id).collect();
            prop_assert_eq!(&ids, &expected);
            prop_assert_eq!(next.id(), view.id().next());
            prop_assert_eq!(next.digest(), change.digest());
            prop_assert_ne!(next.digest(), view.digest());
            let mut succession: Vec<_> = next.records().filter(|m| next.is_voter(&m.id)).collect();
            succession.sort_by_key(|m| m.id != coordinator);
            prop_assert!(next.is_plausible() && !succession.is_empty());
            prop_assert_eq!(next.voters().collect::<Vec<_>>(), &succession[..]);
            for (place, m) in succession.iter().enumerate() {
                prop_assert_eq!(next.succession_rank(&m.id), Some(place));
            }
            prop_assert_eq!(next.seats_of(|_| true), succession.len());
            for gone in view.members().iter().filter(|m| change.removes(&m.member.id)) {
                prop_assert_eq!(next.place(&gone.member.id), None);
                prop_assert_eq!(next.by_short(gone.member.id.short()), None);
                prop_assert_eq!(next.succession_rank(&gone.member.id), None);
            }
            for (place, m) in next.members().iter().enumerate() {
                prop_assert_eq!(next.place(&m.member.id), Some(place));
                prop_assert_eq!(next.by_short(m.member.id.short()), Some(&*m.member));
                prop_assert!(next.members()[..place].iter().all(|o| o.member.id != m.member.id));
                prop_assert_eq!(m.joined_in == next.id(), !view.contains(&m.member.id));
            }
            view = next;
        }
    }
}

#[test]
fn a_derived_index_equals_a_fresh_one() {
    let mut view = large_view(9, 3, 1);
    for (left, joined) in [(&[8, 1, 4][..], &[][..]), (&[], &[20, 4]), (&[3, 20], &[8])] {
        let joined = joined.iter().map(|n| member(*n).into()).collect();
        view = view.apply(&Change { joined, ..leaving(&view, left) }).unwrap();
        assert_eq!(view, view.clone().indexed());
        assert!(view.records().enumerate().all(|(place, m)| view.place(&m.id) == Some(place)));
    }
}
