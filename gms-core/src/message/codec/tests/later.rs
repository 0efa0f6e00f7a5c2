//! Examples of what wire versions 2 to 4 add: notes, and the values that records and rows carry as opaque bytes.
//!
//! Each field has a value of its own, so two fields can't change places unnoticed.

use super::arbitrary::message_of_seed;
use super::{header, hex, seed_list};
use crate::config::{CrashDetection, TimingOverrides};
use crate::membership::replicas::changeover;
use crate::message::codec::decode_message;
use crate::model::roles::candidacy::{Candidacy, Report, Unfit};
use crate::model::roles::job::{
    Cause, Class, Entry, EntryAction, Gap, JobRecord, JobUpdate, Notice, Order, Outcome, Progress, Retry,
    Run, Terms,
};
use crate::model::roles::request::{RequestDetails, RequestKind};
use crate::model::roles::secret::{StoppedTurn, TurnSecret};
use crate::snapshot::durable::Storage;
use crate::snapshot::{Snapshot, Summary};
use crate::testing::*;
use crate::view::lift::ClusterChange;
use crate::wire::container::{LastLease, Lineage, ReplicaField, write_replica};
use crate::wire::decode::value_bytes;
use crate::wire::extension::{self, ClockError, write_extension};
use crate::wire::roles::v2;
use crate::wire::roles::v2::testing::Requests;

pub(super) fn lines() -> String {
    let notes = notes().map(|(name, bytes)| format!("note {name} {}\n", hex(&bytes)));
    let values = [rows(), extensions(), updates(), snapshots(), appended()].concat();
    let values = values.iter().map(|(name, bytes)| format!("value {name} {}\n", hex(bytes)));
    // These come first, because the names of their seeds for the fuzzer have their line numbers.
    version_4().into_iter().chain(notes).chain(values).chain(replicas()).collect()
}

fn version_4() -> Vec<String> {
    let header = Header { wire: WireVersion(4), ..header() };
    let base = Member {
        roles: (10..40).map(|n| RoleRequest::new(format!("job-{n}"))).collect(),
        extensions: vec![(200, vec![1; 40])],
        version: 5,
        build: "build".into(),
        wire: WireVersions { oldest: WireVersion(1), newest: WireVersion(4) },
        ..member(1)
    };
    let mut record = Member { version: 6, ..base.clone() };
    record.roles[3].done = Token(300);
    record.roles.remove(20);
    record.extensions.push((201, vec![7, 8]));
    let body = FrameBody::Request(ChangeRequest::Update(record.delta_of(&base).unwrap().delta));
    let mut lines =
        vec![format!("frame Update {}\n", hex(&encoded_frame(&Frame { header: header.clone(), body })))];
    let segment = NoteBody::Segment { id: 5, index: 1, count: 300, bytes: vec![7] };
    let stopped = NoteBody::Stopped(vec![StoppedTurn::new("job", Token(300), TurnSecret([9; 16]))]);
    let quiet = NoteBody::Quiet(QuietList { round: 5, roster: (300, 7), bits: vec![0, 4] });
    for body in [segment, NoteBody::SegmentAck { id: 5, index: 299 }, stopped, quiet] {
        let note = Note { header: header.clone(), body };
        let bytes = encoded_note(&note);
        lines.push(format!("note {} {}\n", note.body.name(), hex(&bytes)));
        assert_eq!(decode_message(&bytes), Ok(Message::Note(note)));
    }
    lines
}

type Example = (String, Vec<u8>);

fn notes() -> impl Iterator<Item = (&'static str, Vec<u8>)> {
    let bodies = [
        ("AskMemo", NoteBody::AskSnapshot),
        ("Memo", NoteBody::Snapshot(vec![7, 8])),
        ("Ask", NoteBody::Ask { id: 300, bytes: vec![7] }),
        ("Answer", NoteBody::Answer { id: 300, bytes: vec![8] }),
        ("Piece", NoteBody::Piece { id: 5, index: 1, count: 2, bytes: vec![7] }),
        ("NoDatagrams", NoteBody::NoDatagrams),
        ("Stuck", NoteBody::Stuck("job".into())),
    ];
    let header = Header { wire: WireVersion(4), ..header() };
    bodies.into_iter().map(move |(name, body)| (name, encoded_note(&Note { header: header.clone(), body })))
}

fn run(first: u32) -> Run {
    let number = |place: u32| u64::from(first + place);
    Run {
        slot_ms: number(0),
        attempt: first + 1,
        turn: Token(number(2)),
        missed: first + 3,
        is_manual: true,
        failures: first + 4,
        stops: first + 5,
        started_ms: number(6),
        ended_ms: number(7),
        took_ms: None,
    }
}

fn rows() -> Vec<Example> {
    let progress = Progress {
        version: Token(1),
        from_ms: 1_800_000_000_000,
        next_ms: Some(2),
        running: Some(run(20)),
        last: Some((run(30), Outcome::Missed)),
        finished: 3,
        missed: 4,
        interrupted: 5,
        revision: Token(6),
        paused_ms: Some(7),
        requested_ms: Some(8),
        stop_ms: None,
        gap: Some(Gap { from_ms: 9, until_ms: 10 }),
        is_acknowledged: true,
        earlier: Some((run(40), Outcome::Exited(-11))),
        retry: Some(Retry::new(12, Outcome::TimedOut)),
        succeeded_ms: Some(13),
        notices: [Some(Notice::new(14, 15, 16, Outcome::Interrupted, 17)), None, None, None],
        passed_ms: None,
        accepted: None,
        notices_made: 18,
    };
    let job_record = JobRecord {
        since_ms: 19,
        last_owner: Some("owner".into()),
        cause: Some(Cause::Unreachable),
        schedule: Some("@daily".into()),
        progress: Some(progress),
        ran_on: Some("host".into()),
        ..JobRecord::default()
    };
    let rows = [
        ("schedule-3", v2::job_row("job", Class::Schedule, &job_record)),
        ("job", v2::job_row("job", Class::Job, &JobRecord::default())),
        ("orphan", v2::job_row("job", Class::Orphan, &JobRecord::default())),
        ("terms", v2::terms_row(Terms { is_durable: true, since: Token(300) })),
    ];
    rows.map(|(name, row)| (format!("row-{name}"), row.into_bytes())).into()
}

fn extensions() -> Vec<Example> {
    let report = Report {
        unfit: Some(Unfit::Pausing),
        detail: Some("detail".into()),
        restarts: 2,
        last_exit: Some(3),
        failing: true,
        stopped: false,
        ..Report::default()
    };
    let (label, schedule) = (Some("label".into()), Some("@daily".into()));
    let request = RequestDetails {
        weight: Some(4),
        addresses: vec![("address".into(), vec![(5, Token(6))])],
        candidates: Some(vec![Candidacy { label, priority: -7, preempts: true, schedule, report }]),
        is_service: false,
    };
    let kinds =
        [RequestKind { is_client: true, is_lock: false }, RequestKind { is_client: false, is_lock: true }];
    let requests = Requests { details: [(0, request)].into(), ..Requests::default() };
    let summary =
        Summary { token: Token(8), timing: message_of_seed(1), wire: WireVersion(3), has_schedules: true };
    let mut all = Vec::new();
    v2::testing::write_requests(&mut all, &kinds, &requests);
    extension::write_stored_stamp(&mut all, Token(9));
    write_extension(&mut all, Some(&summary));
    write_extension(&mut all, Some(&Storage { wants_durable: true, synced: Token(10) }));
    write_extension(&mut all, Some(&ClockError { is_behind: true, ms: 11 }));
    all.into_iter().map(|(number, bytes)| (format!("extension-{number}"), bytes)).collect()
}

fn updates() -> Vec<Example> {
    let actions = [
        EntryAction::Announce(Some(1)),
        EntryAction::Start { slot_ms: 1, missed: 2, next_ms: Some(3) },
        EntryAction::End(Outcome::Exited(1)),
        EntryAction::Manual { slot_ms: 1 },
        EntryAction::Skip { slot_ms: 1, missed: 2, next_ms: Some(3) },
        EntryAction::Retry(Retry::new(1, Outcome::TimedOut)),
        EntryAction::Stop,
    ];
    let entries = actions.map(|action| JobUpdate {
        entry: Some(Entry { noticed: 6, ..Entry::new(Token(4), Token(5), action) }),
        ..JobUpdate::default()
    });
    let orders = [Order::Run, Order::Pause, Order::Resume, Order::Acknowledge]
        .map(|order| JobUpdate { order: Some((7, order)), ..JobUpdate::default() });
    let ends = [
        JobUpdate { ended: Some((Token(8), Cause::ClientLost)), is_orphaned: true, ..JobUpdate::default() },
        JobUpdate { forget: true, ..JobUpdate::default() },
    ];
    let example = |update| {
        let requests = Requests { updates: [("job".into(), update)].into(), ..Requests::default() };
        let mut all = Vec::new();
        v2::testing::write_requests(&mut all, &[], &requests);
        ("update".into(), all.remove(0).1)
    };
    entries.into_iter().chain(orders).chain(ends).map(example).collect()
}

fn snapshots() -> Vec<Example> {
    let snapshot = |seed| Snapshot {
        last_lease: None,
        token: Token(300),
        timing: message_of_seed(seed),
        startup_grace: Duration::from_millis(1_250),
        wire: WireVersion(3),
        schedules: Some(message_of_seed(seed)),
        results: Vec::new(),
    };
    // A snapshot counts as intact only if it has the tag of the seed list.
    let tag = ("seeds-tag".into(), value_bytes(&seed_list(3, 20).tag()));
    (1..=4).map(|seed| ("memo".into(), snapshot(seed).encode())).chain([tag]).collect()
}

/// What rows and snapshots have gained at their ends since 0.1.3.
fn appended() -> Vec<Example> {
    let mut progress = Progress { passed_ms: Some(1), notices_made: 2, ..Progress::default() };
    progress.notices[0] = Some(Notice { until_ms: Some(3), ..Notice::new(4, 5, 0, Outcome::Missed, 6) });
    let job_record = JobRecord { progress: Some(progress), ..JobRecord::default() };
    let row = v2::job_row("job", Class::Schedule, &job_record);
    assert_eq!(v2::read_job_row(&row).2, Some(job_record));
    let snapshot = Snapshot {
        last_lease: None,
        token: Token(7),
        timing: timing(),
        startup_grace: Duration::from_secs(8),
        wire: WireVersion(4),
        schedules: None,
        results: vec![("job".into(), Entry::new(Token(9), Token(10), EntryAction::End(Outcome::Killed(11))))],
    };
    assert_eq!(Snapshot::decode(&snapshot.encode()).as_ref(), Some(&snapshot));
    vec![("row-passed".into(), row.into_bytes()), ("memo-results".into(), snapshot.encode())]
}

/// What a replica brings to a cluster, and the changes that it can cause there.
fn replicas() -> Vec<String> {
    // The row has examples of its own, because it may grow.
    let note =
        Note { header: Header { wire: WireVersion(4), ..header() }, body: NoteBody::Schedule("row".into()) };
    let mut lines = vec![format!("note Schedule {}\n", hex(&encoded_note(&note)))];

    let settings = TimingOverrides {
        member_timeout: Some(Duration::from_secs(3)),
        heartbeat_interval: Some(Duration::from_millis(400)),
        refused_grace: Some(Duration::from_millis(20)),
        heartbeat_recipients: Some(HeartbeatRecipients::All),
        crash_detection: Some(CrashDetection::Strict),
    };
    let field =
        ReplicaField { voters: 5, trusts_dns: true, leaves: false, has_broken_disk: false, stored: Token(6) };
    let lineage = Lineage {
        stored_seat: Some(7),
        timing: Some(changeover::digest(&settings)),
        join_digest: Some([8; 4]),
        last_lease: Some(LastLease { cluster: ClusterId::from_bytes([9; 16]), token: Token(300) }),
    };
    let mut extensions = Vec::new();
    write_replica(&mut extensions, field, lineage);
    // The first field has the capabilities, to which any release may add.
    let container = &extensions[0].1;
    lines.push(format!("value replica {}\n", hex(&container[2 + usize::from(container[1])..])));

    for (name, change) in [
        ("lift", ClusterChange::Lift { epoch: 300 }),
        ("end", ClusterChange::End { winner: addr(2) }),
        ("retime", ClusterChange::Retime(settings.resolve().unwrap())),
    ] {
        lines.push(format!("row {name} {}\n", hex(change.encode().role.as_bytes())));
    }
    lines
}
