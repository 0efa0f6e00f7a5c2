//! The entry points of `gms lead --at`, `gms cron --at` and `gms lock`.
//!
//! These *clients* don't join the cluster. They ask a member over HTTP for a *turn*, the exclusive right to
//! run a job. Each builds its [`Job`], runs a [`Driver`] until that ends, and turns the result into an exit
//! code.

use std::io::IsTerminal as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use gms_worker::{Finish, JobKind, LockSpec, Reason};
use signal_hook::consts::SIGTERM;
use tracing_subscriber::filter::{LevelFilter, Targets};

use super::driver::Driver;
use super::http::Remote;
use super::job::{Job, Kind};
use super::member::Source;
use super::no_thread;
use super::{crontab, holder};
use crate::args::{At, LeadArgs, LockArgs, LogFormat, OutsideArgs, Secret};
use crate::daemon::guard::{self, Caller, SIGNALS, Standby, Stops};
use crate::daemon::{executable, logging, realtime};
use crate::exit::{Code, Failure};
use crate::{output, remote};

/// How long `gms lead --at` waits for the first answers of all its members together.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// How long queued log lines may take to be written at the end.
const FLUSH_TIMEOUT: Duration = Duration::from_millis(500);
/// The exit code of `gms lock` if work in the background ran out of time, as that of `timeout`.
const KILLED_WORK: i32 = 124;

/// `gms lead --at`
pub(crate) fn lead(args: &LeadArgs, at: &str) -> Result<Code, Failure> {
    serve(Job::of_lead(args)?, at, args.http_ca.clone(), &args.run.outside)
}

/// Takes the job's turns through the members `at` these addresses.
pub(crate) fn serve(
    job: Job,
    at: &str,
    http_ca: Option<PathBuf>,
    outside: &OutsideArgs,
) -> Result<Code, Failure> {
    let at = At { at: at.into(), timeout: CONNECT_TIMEOUT, http_ca };
    let secret = Secret { http_secret: outside.http_secret.clone() };
    let (members, open_timeout) = Remote::all(&at, &secret, &job.program.watches)?;
    execute(job, (&outside.log, outside.log_format), async |job| {
        let driver = Driver::new(job, Standby::default(), Source::Remote(members, open_timeout))?;
        match crontab::run_with_lines(driver).await {
            Finish::Stopped => Ok(0),
            Finish::Exited(code) => Ok(code),
            Finish::GaveUp(obstacle) => Err(Failure::fault(obstacle.sentence)),
            Finish::Unanswered | Finish::LockLost => unreachable!("only a lock ends so"),
        }
    })
}

pub(crate) fn lock(args: &LockArgs) -> Result<Code, Failure> {
    let program = args.program()?;
    let path = Path::new(&program[0]);
    executable::check(path).and_then(|()| executable::check_writers(path)).map_err(|sentence| {
        let exists = (path.components().count() > 1 && path.exists()) || executable::find(path).is_some();
        Failure { code: if exists { Code::NotRunnable } else { Code::NotFound }, sentence }
    })?;
    let caller = Caller::of_client(Stops { waiting: &SIGNALS, running: &[SIGTERM] }).map_err(no_thread)?;
    let mut job = Job::new(&args.name, &program, args.stop_timeout, Arc::clone(&caller))?;
    let is_try = args.nonblock || args.wait == Some(Duration::ZERO);
    let wait = if is_try { Duration::MAX } else { args.wait.unwrap_or(Duration::MAX) };
    let at = At { timeout: args.at.timeout.min(wait), ..args.at.clone() };
    let (members, open_timeout) = Remote::all(&at, &args.secret, &job.program.watches)?;
    let member = remote::client(&at, &args.secret)?;
    let names_holder = args.verbose || std::io::stderr().is_terminal();
    job.spec.kind = JobKind::Lock(LockSpec { is_try, wait, connect_timeout: at.timeout });
    job.kind = Kind::Lock(names_holder.then(|| member.clone().into()));
    // Work such as `kubectl port-forward &` would otherwise hold up all waiters for ever.
    job.program.linger = args.stop_timeout;
    job.program.counts_daemons = false;
    job.program.killed_work_code = KILLED_WORK;
    let log = Targets::new().with_default(LevelFilter::WARN);
    execute(job, (&log, LogFormat::Text), async |job| {
        let standby = Standby::start(&job.program).map_err(|error| Failure {
            code: Code::NotRunnable,
            sentence: format!("the program can't be started ({error}): raise this process's limits"),
        })?;
        let mut driver = Driver::new(job, standby, Source::Remote(members, open_timeout))?;
        driver.start();
        let (code, sentence) = match driver.run().await {
            Finish::Exited(code) => return Ok(code),
            Finish::Stopped => return Ok(caller.stop_code().expect("only a signal stops a lock")),
            Finish::GaveUp(obstacle) if obstacle.reason == Reason::Held => {
                // Without --verbose, stay as quiet as `flock`, because cron mails whatever a job prints.
                if args.verbose
                    && let Some(held) = holder::sentence(&member, &args.name).await
                {
                    output::complain(&held);
                }
                return Ok(args.conflict_exit_code.into());
            }
            Finish::GaveUp(obstacle) => (Code::Unavailable, obstacle.sentence),
            Finish::Unanswered => {
                (Code::Unavailable, format!("no member at {} answered in time", remote::located(&at).at))
            }
            Finish::LockLost => (
                Code::LockLost,
                format!(
                    "the lock {:?} was lost, so the program may not have finished: see gms status",
                    args.name
                ),
            ),
        };
        Err(Failure { code, sentence })
    })
}

/// Runs `work`, and exits with the code that it returns.
fn execute(
    job: Job,
    (filter, format): (&Targets, LogFormat),
    work: impl AsyncFnOnce(Job) -> Result<i32, Failure>,
) -> Result<Code, Failure> {
    let log = logging::start(filter, format)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(no_thread)?;
    if job.program.realtime {
        realtime::raise_this_thread(realtime::Priority::Supervisor).unwrap_or_else(realtime::Denied::warn);
    }
    guard::adopt_orphans();
    let caller = Arc::clone(&job.program.caller);
    let code = runtime.block_on(work(job));
    // A name lookup may still hang.
    runtime.shutdown_background();
    log.flush(FLUSH_TIMEOUT);
    caller.exit(code?)
}
