//! `gms lead --at` and `gms lock`: supervisors that are not members, but take turns through one.

use std::io::IsTerminal as _;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::time::Duration;

use gms_api::ClaimRequest;
use gms_api::client::Client;
use signal_hook::consts::SIGTERM;
use tracing_subscriber::filter::{LevelFilter, Targets};

use super::caller::{Caller, SIGNALS, Stops};
use super::candidate::{Candidate, Turn};
use super::claimant::{Claimant, Kind};
use super::run::{self, Ended};
use super::standby::Standby;
use super::{Checker, Job, holder, no_thread, supervise_all, tree};
use crate::args::{At, LeadArgs, LockArgs, LogFormat, OutsideArgs, Secret};
use crate::daemon::{executable, logging, operators, realtime};
use crate::exit::{Code, Failure};
use crate::{output, remote};

/// How long `gms lead --at` waits for the first answers of all its members together.
const ANSWERS_IN: Duration = Duration::from_secs(5);
/// How long queued log lines may take to be written at the end.
const FLUSH: Duration = Duration::from_millis(500);

/// `gms lead --at`
pub(crate) fn lead(args: &LeadArgs, at: &str) -> Result<Code, Failure> {
    serve(&Job::of_lead(args)?, at, args.http_ca.clone(), &args.run.outside)
}

/// Takes the job's turns through the members `at` these addresses.
pub(crate) fn serve(
    job: &Job,
    at: &str,
    http_ca: Option<PathBuf>,
    outside: &OutsideArgs,
) -> Result<Code, Failure> {
    let at = At { at: at.into(), timeout: ANSWERS_IN, http_ca };
    let secret = Secret { http_secret: outside.http_secret.clone() };
    let claimant = Claimant::new(&at, &secret, job.claim_request(), job)?;
    let member = remote::client(&at, &secret)?;
    execute(job, claimant, (&outside.log, outside.log_format), async |claimant, standby| {
        if job.is_crontab() {
            tokio::spawn(operators::warn_of_member(member));
        }
        let checker = Checker::start(job).map_err(no_thread)?;
        let code = supervise_all(job, standby, Candidate::Client(claimant)).await;
        checker.stop().await;
        code.or_else(|| job.caller.is_stopped().then_some(0))
            .ok_or_else(|| Failure::fault(&claimant.wait_reason.sentence))
    })
}

/// `gms lock`
pub(crate) fn lock(args: &LockArgs) -> Result<Code, Failure> {
    let program = args.program()?;
    let path = Path::new(&program[0]);
    executable::check(path).map_err(|sentence| {
        let exists = (path.components().count() > 1 && path.exists()) || executable::find(path).is_some();
        Failure { code: if exists { Code::NotRunnable } else { Code::NotFound }, sentence }
    })?;
    let caller = Caller::of_client(Stops { waiting: &SIGNALS, running: &[SIGTERM] }).map_err(no_thread)?;
    let job = Job { linger: args.stop_timeout, ..Job::new(&args.name, &program, args.stop_timeout, caller)? };
    let mut request = ClaimRequest::default();
    request.lock = Some(args.name.clone());
    request.is_try = args.nonblock || args.wait == Some(Duration::ZERO);
    let wait = args.wait.filter(|_| !request.is_try).unwrap_or(Duration::MAX);
    let at = At { timeout: args.at.timeout.min(wait), ..args.at.clone() };
    let claimant = Claimant::new(&at, &args.secret, request, &job)?;
    let member = remote::client(&at, &args.secret)?;
    let informant = (args.verbose || std::io::stderr().is_terminal()).then_some(&member);
    let log = Targets::new().with_default(LevelFilter::WARN);
    execute(&job, claimant, (&log, LogFormat::Text), async |claimant, standby| {
        job.warn_of_outside_work();
        match run_locked(&job, claimant, standby, wait, informant).await? {
            Some(code) => Ok(code),
            None if claimant.wait_reason.kind == Kind::Held => {
                // Else as quiet as `flock`: cron mails whatever a job prints.
                if args.verbose
                    && let Some(held) = holder::sentence(&member, &args.name).await
                {
                    output::complain(&held);
                }
                Ok(args.conflict_exit_code.into())
            }
            None => Err(Failure { code: Code::Unavailable, sentence: claimant.wait_reason.sentence.clone() }),
        }
    })
}

/// Runs the program once. Returns the exit code, or `None` if the lock did not come.
async fn run_locked(
    job: &Job,
    claimant: &mut Claimant,
    standby: &mut Standby,
    wait: Duration,
    informant: Option<&Client>,
) -> Result<Option<i32>, Failure> {
    let not_started = |error| Failure {
        code: Code::NotRunnable,
        sentence: format!("the program can't be started ({error}): raise this process's limits"),
    };
    // First, so that the lock is not held while the guardians start.
    standby.prepare(job).await.map_err(not_started)?;
    let (caller, mut waited) = (&job.caller, pin!(tokio::time::sleep(wait)));
    loop {
        let loan = tokio::select! {
            biased;
            () = caller.stopped() => return Ok(caller.stop_code()),
            loan = claimant.next() => loan,
            never = holder::follow(informant, &job.role) => match never {},
            () = &mut waited => {
                claimant.time_out();
                None
            }
        };
        let Some(turn) = loan.map(Turn::Lent) else { return Ok(None) };
        // The holder of a lock finishes its work, even if a handover is asked.
        let ended = tokio::select! {
            biased;
            ended = run::once(job, standby, &turn, &[], turn.ended()) => ended.map_err(not_started)?,
            never = holder::introduce(&turn, &job.program[0]) => match never {},
        };
        // After a freeze, nobody knows whether the program ended in time.
        let in_time = !turn.remaining().is_zero();
        match ended {
            Ended::NotStarted => {}
            Ended::ByItself(code) | Ended::WithGuardian(code) if in_time => return Ok(Some(code)),
            Ended::Told(code) if in_time && caller.is_stopped() => return Ok(Some(code)),
            _ => {
                let sentence = format!(
                    "the lock {:?} was lost, so the program may not have finished: see gms status",
                    job.role
                );
                return Err(Failure { code: Code::LockLost, sentence });
            }
        }
    }
}

/// Runs `work`, gives the turn up, and exits with the code that `work` returned.
fn execute(
    job: &Job,
    mut claimant: Claimant,
    (filter, format): (&Targets, LogFormat),
    work: impl AsyncFnOnce(&mut Claimant, &mut Standby) -> Result<i32, Failure>,
) -> Result<Code, Failure> {
    let log = logging::start(filter, format)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(no_thread)?;
    if job.realtime {
        realtime::raise_this_thread(realtime::Priority::Supervisor).unwrap_or_else(realtime::Denied::warn);
    }
    tree::adopt_orphans();
    let code = runtime.block_on(async {
        let mut standby = Standby::default();
        let code = work(&mut claimant, &mut standby).await;
        tokio::join!(claimant.close(), standby.dismiss());
        code
    });
    // A name lookup may still hang.
    runtime.shutdown_background();
    log.flush(FLUSH);
    job.caller.exit(code?)
}
