use std::assert_matches;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;

use gms_core::roles::{ClaimId, Entry, EntryAction, Notice, Outcome, Progress, Run, TurnSecret};
use gms_core::{Timestamp, Token};

use super::*;

const T: Duration = Duration::from_secs(4);
const JOB: JobId = JobId(0);
const TURN: Token = Token(7);
const HOUR_MS: u64 = 3_600_000;

/// Each hour. It counts how often it is asked.
#[derive(Debug, Default)]
struct Hourly(AtomicUsize);

impl Calendar for Hourly {
    fn slot_after(&self, _: &Progress, ms: u64) -> Option<u64> {
        self.0.fetch_add(1, Relaxed);
        Some((ms / HOUR_MS + 1) * HOUR_MS)
    }
}

/// A worker whose requests wait until the test answers them.
struct Bench {
    worker: Worker,
    now: Timestamp,
    requests: Vec<Request>,
    /// All but the log.
    outputs: Vec<JobOutput>,
    log: Vec<Event>,
}

/// Answers the oldest request that matches, and returns it.
macro_rules! answer {
    ($bench:expr, $call:pat, $answer:expr) => {{
        let place = $bench.requests.iter().position(|request| matches!(request.call, $call));
        let place = place.unwrap_or_else(|| panic!("it has asked only {:?}", $bench.requests));
        let request = $bench.requests.remove(place);
        $bench.handle(Input::Answer(request.id, $answer));
        request
    }};
}

macro_rules! asks {
    ($bench:expr, $call:pat) => {
        $bench.requests.iter().any(|request| matches!(request.call, $call))
    };
}

impl Bench {
    fn new(members: Members) -> Self {
        Self {
            worker: Worker::new(members),
            now: Timestamp::ZERO,
            requests: Vec::new(),
            outputs: Vec::new(),
            log: Vec::new(),
        }
    }

    fn client(uses_sessions: bool) -> Self {
        Self::new(Members::Remote { count: 2, open_timeout: T, uses_sessions })
    }

    /// A client whose program has just started.
    fn running(kind: JobKind, progress: Option<Progress>) -> Self {
        let mut bench = Self::client(false);
        bench.open(JOB, kind, status(Some(turn(None, progress))));
        assert_eq!(bench.take(), [], "an offer gives no time");
        answer!(bench, Call::Renew(_, Some(TURN)), Ok(Answer::Status(status(Some(turn(Some(T), progress))))));
        assert_matches!(bench.outputs.pop(), Some(JobOutput::Start(Start { token: TURN, .. })));
        bench
    }

    fn open(&mut self, id: JobId, kind: JobKind, first: Status) -> ClaimId {
        self.handle(Input::Add(id, JobSpec::new(id.0.to_string(), kind)));
        let Call::Open(claim, ..) = answer!(self, Call::Open(..), Ok(Answer::Status(first))).call else {
            unreachable!()
        };
        claim
    }

    fn handle(&mut self, input: Input) {
        self.worker.handle(self.now, input);
        while let Some(output) = self.worker.poll_output() {
            match output {
                Output::Request(request) => self.requests.push(request),
                Output::Job(_, JobOutput::Log(event)) => self.log.push(event),
                Output::Job(_, output) => self.outputs.push(output),
            }
        }
    }

    fn tell(&mut self, input: JobInput) {
        self.handle(Input::Job(JOB, input));
    }

    fn pass(&mut self, time: Duration) {
        let end = self.now + time;
        while let Some(at) = self.worker.poll_timeout().filter(|at| *at <= end) {
            self.now = at;
            self.handle(Input::Timeout);
        }
        self.now = end;
    }

    fn take(&mut self) -> Vec<JobOutput> {
        std::mem::take(&mut self.outputs)
    }
}

fn status(turn: Option<TurnStatus>) -> Status {
    Status { version: 1, member_timeout: T, turn: turn.map(Box::new), obstacle: None }
}

fn turn(valid_for: Option<Duration>, progress: Option<Progress>) -> TurnStatus {
    TurnStatus {
        token: TURN,
        valid_for,
        progress,
        secret: TurnSecret::from_hex(&"07".repeat(16)),
        ..TurnStatus::default()
    }
}

fn fails(reason: Reason) -> Result<Answer, Obstacle> {
    Err(Obstacle::new(reason, "no"))
}

fn renewed(valid_for: Option<Duration>, claims: &[ClaimId], shown: &Status) -> Result<Answer, Obstacle> {
    let claims = claims.iter().map(|id| (*id, Ok(shown.clone()))).collect();
    Ok(Answer::Renewed(Renewed { valid_for, cluster_time_ms: None, claims }))
}

fn hourly() -> ScheduleSpec {
    ScheduleSpec::new(Arc::new(Hourly::default()))
}

fn idle() -> Progress {
    let mut progress = Progress::default();
    progress.version = Token(8);
    progress.next_ms = Some(HOUR_MS);
    progress
}

fn granted() -> Progress {
    let (mut progress, mut run) = (idle(), Run::default());
    (run.turn, run.attempt) = (TURN, 1);
    progress.running = Some(run);
    progress
}

//= docs/protocol.md#cl-2
#[test]
fn a_late_renewal_revives_no_turn() {
    for (delay, expected) in
        [(T / 2, JobOutput::Extend(Timestamp::ZERO + T * 5 / 4)), (T * 3 / 4, JobOutput::Stop)]
    {
        let mut bench = Bench::running(JobKind::Service, None);
        bench.pass(T / 4);
        // As in a freeze, no timer fires.
        bench.now = bench.now + delay;
        answer!(bench, Call::Renew(..), Ok(Answer::Status(status(Some(turn(Some(T), None))))));
        assert_eq!(bench.take(), [expected]);
    }
}

//= docs/protocol.md#cl-6
#[test]
fn an_opening_can_be_the_first_renewal() {
    let mut bench = Bench::client(false);
    let lock = LockSpec { is_try: false, wait: Duration::MAX, connect_timeout: T };
    bench.open(JOB, JobKind::Lock(lock), status(Some(turn(Some(T), None))));
    assert_matches!(bench.outputs.pop(), Some(JobOutput::Start(Start { token: TURN, .. })));
    assert!(!asks!(bench, Call::Renew(..)));
    bench.pass(T / 4);
    assert!(asks!(bench, Call::Renew(_, Some(TURN))));
}

//= docs/protocol.md#cl-10
#[test]
fn a_lost_turn_is_released_anywhere_once_its_program_has_ended() {
    let mut bench = Bench::running(JobKind::Service, None);
    answer!(bench, Call::Watch(..), fails(Reason::Lapsed));
    bench.pass(T / 2);
    assert_eq!((bench.take(), &*bench.requests), (vec![JobOutput::Stop], &[][..]));
    bench.tell(JobInput::Ended(Ended::Told(143)));
    answer!(bench, Call::Close(_), fails(Reason::Lapsed));
    assert_eq!(answer!(bench, Call::ReleaseBySecret(_, TURN, _), fails(Reason::Unavailable)).member, 0);
    assert_eq!(answer!(bench, Call::ReleaseBySecret(_, TURN, _), Ok(Answer::Done)).member, 1);
    bench.pass(T);
    assert!(!asks!(bench, Call::ReleaseBySecret(..)));
}

//= docs/protocol.md#sc-2
#[test]
fn a_result_outlasts_its_claim_and_comes_before_the_release() {
    let mut bench = Bench::running(JobKind::Scheduled(hourly()), Some(granted()));
    bench.tell(JobInput::Ended(Ended::ByItself(0)));
    bench.tell(JobInput::Recorded);
    answer!(bench, Call::Propose(..), fails(Reason::Unavailable));
    bench.pass(T / 20);
    answer!(bench, Call::Propose(..), Ok(Answer::Done));
    answer!(bench, Call::Watch(..), fails(Reason::Lapsed));
    answer!(bench, Call::Close(_), fails(Reason::Lapsed));
    answer!(bench, Call::Open(..), fails(Reason::Unavailable));
    answer!(bench, Call::Open(..), Ok(Answer::Status(status(None))));
    assert!(!asks!(bench, Call::ReleaseBySecret(..)));
    answer!(
        bench,
        Call::Propose(_, Entry { turn: TURN, action: EntryAction::End(Outcome::Exited(0)), .. }),
        Ok(Answer::Done)
    );
    assert_eq!(answer!(bench, Call::ReleaseBySecret(..), Ok(Answer::Done)).member, 1);
}

//= docs/protocol.md#sc-16
#[test]
fn a_client_waits_for_a_slightly_slow_clock() {
    for (own_ms, waits) in [(HOUR_MS - 200, true), (HOUR_MS + 200, false), (HOUR_MS - 4_001, false)] {
        let mut bench = Bench::client(false);
        bench.handle(Input::Clock(own_ms));
        let due = TurnStatus { cluster_time_ms: Some(HOUR_MS), ..turn(Some(T), Some(idle())) };
        bench.open(JOB, JobKind::Scheduled(hourly()), status(Some(due)));
        bench.pass(Duration::from_millis(199));
        assert_eq!(asks!(bench, Call::Propose(..)), !waits, "{own_ms}");
        bench.pass(Duration::from_millis(1));
        assert!(asks!(bench, Call::Propose(..)));
    }
}

/// A client that stops, and whose member has died before or after it took the result.
fn stopping_with_result(proposal: Result<Answer, Obstacle>) -> Bench {
    let spec = ScheduleSpec { finish_timeout: T, ..hourly() };
    let mut bench = Bench::running(JobKind::Scheduled(spec), Some(granted()));
    bench.handle(Input::Stop);
    bench.tell(JobInput::Ended(Ended::ByItself(0)));
    answer!(bench, Call::Propose(..), proposal);
    answer!(bench, Call::Watch(..), fails(Reason::Lapsed));
    bench.take();
    bench.tell(JobInput::Recorded);
    answer!(bench, Call::Close(_), fails(Reason::Lapsed));
    bench
}

//= docs/protocol.md#sc-17
#[test]
fn a_stopping_job_delivers_its_result_elsewhere() {
    for proposal in [fails(Reason::Unavailable), Ok(Answer::Done)] {
        let mut bench = stopping_with_result(proposal);
        let cut_off = Status { obstacle: fails(Reason::Unavailable).err(), ..status(None) };
        answer!(bench, Call::Open(..), Ok(Answer::Status(cut_off.clone())));
        assert!(!asks!(bench, Call::Propose(..)), "the next member may have a majority");
        answer!(bench, Call::Close(_), Ok(Answer::Done));
        bench.pass(T / 4);
        answer!(bench, Call::Open(..), Ok(Answer::Status(cut_off)));
        answer!(bench, Call::Propose(_, Entry { action: EntryAction::End(_), .. }), Ok(Answer::Done));
        answer!(bench, Call::Close(_), Ok(Answer::Done));
        assert_eq!(answer!(bench, Call::ReleaseBySecret(..), Ok(Answer::Done)).member, 1);
        assert_eq!(bench.take(), [JobOutput::Finished(Finish::Stopped)]);
    }
}

#[test]
fn a_stopping_job_gives_up_without_members() {
    let mut bench = stopping_with_result(fails(Reason::Unavailable));
    bench.pass(T);
    assert_eq!(bench.take(), []);
    bench.pass(T / 4);
    assert_eq!(bench.take(), [JobOutput::Finished(Finish::Stopped)]);
}

#[test]
fn a_failure_just_before_a_signal_is_a_stop() {
    for (lag_ms, end) in [(199, RunEnd::Stopped), (200, RunEnd::Finished(Outcome::Exited(1)))] {
        let mut bench = Bench::running(JobKind::Scheduled(hourly()), Some(granted()));
        bench.tell(JobInput::Ended(Ended::ByItself(1)));
        bench.pass(Duration::from_millis(lag_ms));
        bench.handle(Input::Stop);
        assert_eq!(bench.take(), [JobOutput::Record(granted().running.unwrap(), end)]);
    }
}

//= docs/protocol.md#sc-24
#[test]
fn killed_work_is_no_success() {
    for (ended, has_killed_work, end) in [
        (Ended::ByItself(0), true, RunEnd::Finished(Outcome::Killed(0))),
        (Ended::ByItself(1), true, RunEnd::Finished(Outcome::Killed(1))),
        (Ended::ByItself(1), false, RunEnd::Finished(Outcome::Exited(0))),
        (Ended::ByItself(2), true, RunEnd::Finished(Outcome::Exited(2))),
        (Ended::Told(0), true, RunEnd::Interrupted),
        (Ended::Told(1), false, RunEnd::Finished(Outcome::Exited(0))),
        (Ended::Told(143), false, RunEnd::Interrupted),
    ] {
        let spec = ScheduleSpec { trusts_exit_code: true, success_codes: vec![1, 143], ..hourly() };
        let mut bench = Bench::running(JobKind::Scheduled(spec), Some(granted()));
        if has_killed_work {
            bench.tell(JobInput::Daemonized);
        }
        bench.tell(JobInput::Ended(ended));
        bench.pass(T / 10);
        assert_eq!(bench.take(), [JobOutput::Record(granted().running.unwrap(), end)], "{ended:?}");
    }
}

//= docs/protocol.md#sc-11
#[test]
fn a_notice_is_repeated_until_its_hook_succeeds() {
    let (mut progress, notice) = (granted(), Notice::new(1, 0, 1, Outcome::TimedOut, 1));
    progress.notices[0] = Some(notice);
    let mut bench =
        Bench::running(JobKind::Scheduled(ScheduleSpec { has_notices: true, ..hourly() }), Some(progress));
    for result in [Err("failed".into()), Ok(())] {
        assert_eq!(bench.take(), [JobOutput::Notify(notice, 0)]);
        bench.tell(JobInput::Notified(result));
        bench.pass(Duration::from_secs(1));
    }
    assert_eq!(bench.take(), []);
}

//= docs/protocol.md#sc-14
#[test]
fn a_hung_run_reports_an_overdue_time_once() {
    let mut bench = Bench::new(Members::Own);
    let kind = JobKind::Scheduled(ScheduleSpec { has_notices: true, ..hourly() });
    bench.open(JOB, kind, status(Some(turn(None, Some(granted())))));
    bench.pass(Duration::from_millis(HOUR_MS - 1) + T * 3);
    assert_matches!(bench.take()[..], [JobOutput::Start(_)]);
    for result in [Err("failed".into()), Ok(())] {
        bench.pass(Duration::from_secs(1));
        assert_eq!(bench.take(), [JobOutput::Notify(Notice::new(0, HOUR_MS, 0, Outcome::Missed, 0), 0)]);
        bench.tell(JobInput::Notified(result));
    }
    bench.pass(T * 100);
    assert_eq!(bench.take(), []);
}

#[test]
fn an_edited_job_waits_for_the_run_of_its_old_version() {
    let mut bench = Bench::running(JobKind::Scheduled(hourly()), Some(granted()));
    bench.handle(Input::Add(JobId(1), JobSpec::new("0", JobKind::Scheduled(hourly()))));
    assert_eq!(bench.take(), []);
    bench.tell(JobInput::Ended(Ended::WithGuardian(137)));
    bench.tell(JobInput::Recorded);
    assert!(!asks!(bench, Call::Open(..)));
    answer!(bench, Call::Close(_), Ok(Answer::Done));
    assert!(asks!(bench, Call::Open(_, JobId(1), _)));
}

#[test]
fn a_long_wait_does_not_hide_failures() {
    let mut bench = Bench::new(Members::Own);
    let (claim, mut is_failing) = (bench.open(JOB, JobKind::Service, status(None)), false);
    let mut settle = |bench: &mut Bench| {
        while !bench.requests.is_empty() {
            if let Call::Report(_, report) =
                answer!(bench, Call::Report(..) | Call::Release(..), Ok(Answer::Done)).call
            {
                is_failing = report.failing;
            }
        }
        is_failing
    };
    for failures in 0..=3 {
        let turn = TurnStatus { token: Token(failures + 1), ..TurnStatus::default() };
        bench.handle(Input::News(claim, Ok(status(Some(turn)))));
        assert_eq!(settle(&mut bench), failures == 3);
        bench.tell(JobInput::Ended(Ended::ByItself(1)));
        bench.pass(Duration::from_secs(100));
        assert!(!settle(&mut bench));
    }
}

//= docs/protocol.md#cl-9
#[test]
fn idle_jobs_cost_one_empty_renewal_and_no_planning() {
    let (mut bench, calendar) = (Bench::client(true), Arc::new(Hourly::default()));
    let kind = JobKind::Scheduled(ScheduleSpec::new(Arc::<Hourly>::clone(&calendar)));
    let [offered, taken] = [None, Some(T)].map(|time| status(Some(turn(time, Some(idle())))));
    let claims: Vec<_> = (0..100).map(|id| bench.open(JobId(id), kind.clone(), offered.clone())).collect();
    for listed in [&claims[..1], &claims[1..]] {
        answer!(bench, Call::RenewAll(_), renewed(None, listed, &taken));
        bench.pass(T / 100);
    }
    assert_eq!(calendar.0.swap(0, Relaxed), 100);
    for _ in 0..20 {
        bench.pass(T / 8);
        assert!(
            matches!(&bench.requests[..], [Request { call: Call::RenewAll(renewal), .. }] if renewal.claims.is_empty())
        );
        answer!(bench, Call::RenewAll(_), renewed(Some(T), &[], &taken));
    }
    assert_eq!(calendar.0.load(Relaxed), 0);
    bench.handle(Input::Clock(HOUR_MS));
    assert_eq!(bench.requests.iter().filter(|it| matches!(it.call, Call::Propose(..))).count(), 100);
}

//= docs/protocol.md#cl-9
#[test]
fn the_time_of_a_session_takes_no_offer() {
    let (mut bench, offered) = (Bench::client(true), status(Some(turn(None, None))));
    let claim = bench.open(JOB, JobKind::Service, offered.clone());
    for shown in [&[claim][..], &[]] {
        answer!(bench, Call::RenewAll(_), renewed(Some(T), shown, &offered));
        bench.pass(T / 100);
    }
    assert_eq!(bench.take(), []);
}

#[test]
fn a_finished_service_repeats_a_lost_report() {
    let mut bench = Bench::client(false);
    bench.handle(Input::Add(JOB, JobSpec { exits: true, ..JobSpec::new("job", JobKind::Service) }));
    answer!(bench, Call::Open(..), Ok(Answer::Status(status(Some(turn(None, None))))));
    answer!(bench, Call::Renew(_, Some(TURN)), Ok(Answer::Status(status(Some(turn(Some(T), None))))));
    bench.requests.clear();
    bench.tell(JobInput::Ended(Ended::ByItself(0)));
    for _ in 0..3 {
        assert!(!asks!(bench, Call::Close(_)));
        let request = answer!(bench, Call::Report(..), fails(Reason::Unavailable));
        assert_matches!(request.call, Call::Report(_, report) if report == gms_core::roles::Report::finished());
    }
    assert!(asks!(bench, Call::Close(_)));
}

#[test]
fn a_full_member_gets_a_renewal_for_each_claim() {
    let mut bench = Bench::client(true);
    bench.open(JOB, JobKind::Service, status(Some(turn(None, None))));
    answer!(bench, Call::RenewAll(_), fails(Reason::Full));
    bench.pass(T / 4);
    assert!(asks!(bench, Call::Renew(_, Some(TURN))) && !asks!(bench, Call::RenewAll(_)));
}

#[test]
fn a_refused_session_is_tried_again() {
    let mut bench = Bench::client(true);
    bench.open(JOB, JobKind::Service, status(None));
    answer!(bench, Call::RenewAll(_), fails(Reason::Full));
    for (time, asks) in [(T * 11, false), (T * 2, true)] {
        bench.pass(time);
        assert_eq!(asks!(bench, Call::RenewAll(_)), asks);
    }
}

#[test]
fn a_refusal_without_a_code_counts_only_at_the_last_address() {
    for (reason, tries) in [(Reason::Denied, 2), (Reason::Refused, 1)] {
        let mut bench = Bench::client(false);
        bench.handle(Input::Add(JOB, JobSpec::new("job", JobKind::Service)));
        for member in 0..tries {
            assert_eq!(answer!(bench, Call::Open(..), fails(reason)).member, member);
        }
        assert_eq!(bench.take(), [JobOutput::Finished(Finish::GaveUp(Obstacle::new(reason, "no")))]);
    }
}

#[test]
fn a_refusal_without_a_code_ends_no_turn_early() {
    let reason = Reason::Denied;
    let mut bench = Bench::running(JobKind::Service, None);
    answer!(bench, Call::Watch(..), fails(reason));
    bench.pass(T / 4);
    answer!(bench, Call::Renew(..), fails(reason));
    assert_eq!(bench.take(), []);
    bench.pass(T);
    assert_eq!(bench.take(), [JobOutput::Stop]);
}

#[test]
fn a_starting_cluster_is_searched_only_once() {
    let mut bench = Bench::client(false);
    let starting = || Ok(Answer::Status(Status { obstacle: fails(Reason::Starting).err(), ..status(None) }));
    bench.handle(Input::Add(JOB, JobSpec::new("job", JobKind::Service)));
    for member in 0..2 {
        assert_eq!(answer!(bench, Call::Open(..), starting()).member, member);
        answer!(bench, Call::Close(_), Ok(Answer::Done));
    }
    bench.pass(T / 8);
    answer!(bench, Call::Open(..), starting());
    assert!(!asks!(bench, Call::Close(_)));
    for (version, obstacle) in [(2, None), (3, fails(Reason::Starting).err())] {
        answer!(bench, Call::Watch(..), Ok(Answer::Status(Status { version, obstacle, ..status(None) })));
    }
    assert!(asks!(bench, Call::Close(_)), "the next start may be that of one member");
}

#[test]
fn a_members_deploy_warns_only_if_it_lasts() {
    for is_planned in [true, false] {
        let mut bench = Bench::new(Members::Remote { count: 1, open_timeout: T, uses_sessions: false });
        bench.open(JOB, JobKind::Service, status(None));
        bench.pass(T / 4);
        if is_planned {
            let obstacle = Some(Obstacle::new(Reason::Draining, "it drains"));
            answer!(
                bench,
                Call::Renew(..),
                Ok(Answer::Status(Status { version: 2, obstacle, ..status(None) }))
            );
            bench.pass(T / 4);
        }
        answer!(bench, Call::Renew(..), fails(Reason::Unavailable));
        assert_eq!(bench.log.is_empty(), is_planned, "{:?}", bench.log);
        bench.pass(Duration::from_secs(30));
        answer!(bench, Call::Open(..), fails(Reason::Unavailable));
        assert_eq!(bench.log, [Event::StillWaiting("no".into())]);
    }
}

#[test]
fn a_member_that_starts_beside_its_client_gets_no_warning() {
    let mut bench = Bench::new(Members::Remote { count: 1, open_timeout: T, uses_sessions: false });
    bench.handle(Input::Add(JOB, JobSpec::new("x".to_owned(), JobKind::Service)));
    answer!(bench, Call::Open(..), fails(Reason::Unavailable));
    assert_eq!(bench.log, []);
    bench.pass(Duration::from_secs(3));
    answer!(bench, Call::Open(..), fails(Reason::Unavailable));
    assert_eq!(bench.log, [Event::StillWaiting("no".into())]);
}
