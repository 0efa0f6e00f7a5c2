use std::collections::BTreeMap;

use serde::de::DeserializeOwned;

use super::testing::{Requests, request_bytes, write_requests};
use super::*;
use crate::message::codec::decode_frame;
use crate::model::roles::candidacy::Candidacy;
use crate::roles::testing::Fixture;
use crate::roles::{Cause, EntryAction, Outcome, Unfit};
use crate::testing::*;
use crate::view::roles::decoded::JobChange;
use crate::wire::extension::STORED_STAMP;

/// The view as a joiner gets it.
fn sent(view: &View) -> View {
    let whole = Installation::Whole { view: Box::new(view.clone()), startup_grace: Duration::ZERO };
    let bytes = encoded_frame(&Frame { header: Header::default(), body: FrameBody::Install(whole) });
    match decode_frame(&bytes).unwrap().body {
        FrameBody::Install(Installation::Whole { view, .. }) if view.is_plausible() => *view,
        other => panic!("{other:?}"),
    }
}

fn only(request: RequestDetails) -> Requests {
    Requests { details: BTreeMap::from([(0, request)]), ..Requests::default() }
}

fn with_bytes(bytes: &[u8]) -> impl FnOnce(&mut Member) {
    move |record| record.extensions = vec![(REQUESTS, bytes.to_vec())]
}

#[test]
//= docs/protocol.md#wr-10
fn job_records_are_hidden_rows() {
    let mut test = Fixture::new(4, &RoleRequest::new("job"));
    let job_record = format!("\0job\0{}", "x".repeat(200));
    test.install(Change { roles: vec![RoleChange::owner(&job_record, Owner::Blocked)], ..test.empty() });
    test.hear(60_000, None);
    test.decide(test.empty());
    let view = sent(&test.facts.view);
    assert_eq!(view.roles().iter().map(|role| &role.name).collect::<Vec<_>>(), ["job"]);
    assert_eq!(view.job_record_rows()[0].name, job_record);
}

#[test]
//= docs/protocol.md#wr-10
fn unknown_and_broken_notes_are_skipped() {
    let mut test = Fixture::new(4, &RoleRequest::new("job"));
    test.install(Change { roles: vec![RoleChange::owner("job", Owner::Member(id(1)))], ..test.empty() });
    let token = test.facts.view.token();
    let request =
        RequestDetails { addresses: vec![("a".into(), vec![(0, token)])], ..RequestDetails::default() };
    let mut bytes = request_bytes(&[RequestKind { is_client: true, is_lock: true }], &only(request)).unwrap();
    assert_eq!(bytes, [&b"\x03\0\0\x02\0\x0c\x01a\0\0"[..], &token.0.to_be_bytes()].concat());
    bytes.splice(1..1, *b"\0\0\x63\0\x01x");
    for length in 0..=bytes.len() {
        test.install(test.amended(&id(1), with_bytes(&bytes[..length])));
        assert!(test.facts.view.is_client_turn("job"));
        assert_eq!(test.facts.view.role_address("job"), (length == bytes.len()).then_some("a"));
    }
}

#[test]
//= docs/protocol.md#wr-10
fn candidates_keep_their_bytes() {
    let mut test = Fixture::new(3, &RoleRequest::new("job"));
    test.install(Change { roles: vec![RoleChange::owner("job", Owner::Free)], ..test.empty() });
    [1, 2].into_iter().for_each(|n| test.install(test.amended(&id(n), |m| m.roles.clear())));
    let said = Candidacy { priority: -2, schedule: Some("s".into()), ..Candidacy::default() };
    let request = RequestDetails { candidates: Some(vec![said.clone()]), ..RequestDetails::default() };
    let mut bytes = request_bytes(&[RequestKind::default()], &only(request)).unwrap();
    assert_eq!(bytes, b"\x0c\0\0\x03\0\x0c\0\x03\0\x01\x01s\0\0\0\0\0\0");
    test.install(test.amended(&id(0), with_bytes(&bytes)));
    assert_eq!(test.facts.view.candidacies("job")[0].1, said);
    // Its member would give each turn back, and views would never end.
    bytes[6] = 9;
    assert_eq!(test.assign(&test.empty()), [RoleChange::owner("job", Owner::Member(id(0)))]);
    assert_eq!(test.assign(&test.amended(&id(0), with_bytes(&bytes))), []);
}

#[test]
fn no_request_passes_for_the_state_of_a_job() {
    let test = Fixture::new(3, &RoleRequest::new("job"));
    for (name, is_refused) in [("\0job", true), ("\0job\0", true), ("jobs", false)] {
        let change = test.amended(&id(1), |m| m.roles.push(RoleRequest::new(name)));
        assert_eq!(test.facts.view.apply(&change).is_err(), is_refused, "{name:?}");
    }
}

#[test]
fn only_requests_may_be_large() {
    let mut test = Fixture::new(4, &RoleRequest::new("job"));
    let extensions = vec![(REQUESTS, vec![7; 100_000])];
    let other = test.amended(&id(1), |m| m.extensions = vec![(STORED_STAMP, vec![7; 65])]);
    assert!(test.facts.view.apply(&other).is_err());
    test.install(test.amended(&id(1), |m| m.extensions = extensions.clone()));
    assert_eq!(sent(&test.facts.view).member(&id(1)).unwrap().extensions, extensions);
}

#[test]
//= docs/protocol.md#wr-10
fn a_service_costs_one_flag() {
    let (requests, mut extensions) =
        (only(RequestDetails { is_service: true, ..RequestDetails::default() }), Vec::new());
    write_requests(&mut extensions, &[RequestKind::default()], &requests);
    assert_eq!(extensions, [(1, vec![16])]);
    assert_eq!(read_details(&extensions, 1), requests.details);
}

#[test]
fn a_view_decodes_only_what_changed_and_a_joiner_decodes_the_same() {
    let mut test = Fixture::new(4, &RoleRequest::new("job"));
    let mut requests = only(RequestDetails { weight: Some(3), ..RequestDetails::default() });
    requests.updates.insert("job".into(), JobUpdate { forget: true, ..JobUpdate::default() });
    for n in [1, 3] {
        test.install(
            test.amended(&id(n), |m| m.set_requests(m.roles.clone(), &[RequestKind::default()], &requests)),
        );
    }
    let remember = |view: &View, role: &str, since_ms| {
        let state = Some((Class::Job, JobRecord { since_ms, ..JobRecord::default() }));
        view.job_rows(&[JobChange { role: role.into(), state }])
    };
    // Enough for two pages.
    let others: Vec<String> = (100..200).map(|n| format!("b{n}")).collect();
    for role in others.iter().map(String::as_str).chain(["a"]) {
        test.install(Change { roles: remember(&test.facts.view, role, 1), ..test.empty() });
    }
    let before = test.facts.view.clone();
    let change = Change { roles: remember(&before, "a", 2), left: vec![id(3)], ..test.empty() };
    let after = before.apply(&change).unwrap();
    let decoded = [1, 3].map(|n| after.requests().of(&id(n)));
    let decoded = decoded.map(|it| Requests { details: it.details().clone(), updates: it.updates().clone() });
    assert_eq!(decoded, [requests, Requests::default()]);
    assert_eq!(
        after.job_records().map(|(role, it)| (role, it.since_ms)).collect::<Vec<_>>(),
        [("a", 2)].into_iter().chain(others.iter().map(|role| (role.as_str(), 1))).collect::<Vec<_>>()
    );
    assert!(std::ptr::eq(before.requests().of(&id(1)).details(), after.requests().of(&id(1)).details()));
    assert!(std::ptr::eq(before.remembered_job("b199").unwrap(), after.remembered_job("b199").unwrap()));
    assert_eq!(sent(&after), after);
}

/// A released build drops a job's state or a candidate with a variant that it doesn't know. So a new variant needs a
/// new wire version, although these types are non-exhaustive. Version 2 has three outcomes and three actions.
#[test]
fn version_three_has_no_further_variants() {
    fn variants<T: DeserializeOwned>() -> usize {
        (0..=250).filter(|variant| read_value::<T>(&[*variant, 0, 0, 0, 0]).is_some()).count()
    }
    assert_eq!(
        [variants::<Cause>(), variants::<Unfit>(), variants::<Outcome>(), variants::<EntryAction>()],
        [12, 2, 4, 7]
    );
    // The twelfth cause travels as a field.
    let row = job_row("job", Class::Job, &JobRecord { cause: Some(Cause::Spread), ..JobRecord::default() });
    assert_eq!(read_job_row(&row).2.unwrap().cause, Some(Cause::Spread));
}

/// A snapshot from a cluster at wire version 2 has rows that end here.
#[test]
fn the_state_of_a_job_keeps_its_bytes() {
    let row = "\0job\0s\x07\x01\x01m\x01\x07\x01\x01s\x01\x02\x03\x01\x04\x01\x05\x01\x02\0\0\x06\x07\x08";
    let (role, class, job_record) = read_job_row(row);
    let job_record = job_record.unwrap();
    assert_eq!((role, class, job_record.cause), ("job", Class::Schedule, Some(Cause::Crashed)));
    assert_eq!(
        job_record.progress.map(|it| (it.running.map(|run| run.slot_ms), it.interrupted)),
        Some((Some(5), 8))
    );
    assert!(job_row(role, class, &job_record).starts_with(row));
}

#[test]
//= docs/protocol.md#wr-20
fn fields_keep_their_bytes_and_unknown_ones_pass() {
    let plain =
        "\0job\0s\x07\0\0\x01\x01s\x01\x02\x03\x01\x04\x01\x05\x01\x02\0\x01\x04\0\x02\0\x02\x06\x07\x08";
    let fields = "\x01\x01\x09\x02\x01\x0a\x03\x01\x0b\x04\x02\x01\x02\x05\x01\x01\x06\x0a\x01\x01\x01\0\x01\0\0\0\x01\x02\
                  \x07\x02\x0c\x01\x08\x01\x0d\x09\x07\x01\x01\x01\x04\0\x03\x01\x0a\x05\x01\x02\x03\x04\x05\x0b\x06\x03\0\0\0\0\0\
                  \x0c\x02\x01h\x63\x03new";
    let row = format!("{plain}{fields}");
    let (role, class, job_record) = read_job_row(&row);
    let (job_record, progress) = (job_record.clone().unwrap(), job_record.unwrap().progress.unwrap());
    assert_eq!(
        (progress.revision, progress.paused_ms, job_record.ran_on.as_deref()),
        (Token(9), Some(10), Some("h"))
    );
    assert_eq!((progress.last.unwrap().1, progress.running.unwrap().stops), (Outcome::Missed, 3));
    assert_eq!(job_row(role, class, &job_record), row);

    let mut test = Fixture::new(4, &RoleRequest::new("job"));
    let rows = [terms_row(Terms::default()), row].map(|row| RoleChange::owner(row, Owner::Blocked));
    test.install(Change { roles: rows.into(), ..test.empty() });
    assert_eq!(sent(&test.facts.view).job_records().collect::<Vec<_>>(), [("job", job_record)]);
    assert_eq!(sent(&test.facts.view), *test.facts.view);
}

#[test]
//= docs/protocol.md#sc-18
fn the_views_of_orders_are_fields() {
    let update =
        JobUpdate { order_given_in: Some(Token(5)), forget_given_in: Some(Token(6)), ..JobUpdate::default() };
    let bytes = update_bytes("job", &update);
    assert_eq!(bytes, b"job\0\0\0\0\0\x0b\x01\x05\x0c\x01\x06");
    assert_eq!(read_update(&bytes), Some(("job".into(), update)));
    let row = "\0job\0j\0\0\0\0\0\x16\x02\x05\x04";
    let (role, class, Some(job_record)) = read_job_row(row) else { panic!("it is a mark") };
    assert_eq!((job_record.orders.newest, job_record.orders.dropped), (Token(5), Token(4)));
    assert_eq!(job_row(role, class, &job_record), row);
}
