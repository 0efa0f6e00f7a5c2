//! One attempt at a scheduled time: runs the program, and decides what its end means.

use std::io;

use gms_api::{PastRun, RunOutput};
use gms_core::clock;
use gms_core::roles::{Outcome, Run};
use signal_hook::consts::{SIGINT, SIGTERM};
use tokio::time::timeout;

use super::Job;
use super::caller::SIGNAL_LAG;
use super::candidate::Turn;
use super::capture::Capture;
use super::run::{self, Ended};
use super::standby::Standby;
use crate::schedule::timestamp;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum End {
    Finished(Outcome),
    /// `gms` was told to stop.
    Stopped,
    /// The turn ended, the host became unhealthy, or a guardian died.
    Interrupted,
}

pub(super) struct Attempt {
    pub(super) end: End,
    /// The code for `--exit`, if that applies.
    pub(super) code: Option<i32>,
    /// `None` if the program did not start.
    pub(super) ran: Option<(RunOutput, Capture)>,
}

pub(super) async fn make(job: &Job, run: Run, turn: &Turn, standby: &mut Standby) -> io::Result<Attempt> {
    let variables = [
        ("GMS_SCHEDULED_AT", timestamp(run.slot_ms).to_string()),
        ("GMS_ATTEMPT", run.attempt.to_string()),
        ("GMS_MANUAL", run.is_manual.to_string()),
    ];
    let mut past = PastRun::default();
    (past.slot_ms, past.attempt, past.token) = (run.slot_ms, run.attempt, run.turn.0);
    (past.manual, past.started_ms) = (run.is_manual, now_ms());
    // A planned handover waits for the run.
    let ended = run::once(job, standby, turn, &variables, turn.ended()).await?;
    past.ended_ms = now_ms();
    let capture = standby.capture.take().filter(|_| !matches!(ended, Ended::NotStarted));
    let (end, code) = judge(job, ended).await;
    (past.outcome, past.exit_code) = match end {
        End::Finished(outcome) => (outcome.code().into(), outcome.exit_code()),
        End::Stopped => ("stopped".into(), None),
        End::Interrupted => ("interrupted".into(), None),
    };
    let ran = capture.map(|capture| {
        let (output, bytes) = capture.end();
        past.output_bytes = bytes;
        (RunOutput::new(past, &output), capture)
    });
    Ok(Attempt { end, code, ran })
}

async fn judge(job: &Job, ended: Ended) -> (End, Option<i32>) {
    let (caller, handling) = (&job.caller, &job.handling);
    let cut_short = || if caller.is_stopped() { End::Stopped } else { End::Interrupted };
    match ended {
        Ended::ByItself(0) | Ended::Told(0) if handling.trusts_exit_code => {
            (End::Finished(Outcome::Exited(0)), Some(0))
        }
        Ended::ByItself(code) => {
            // Ctrl-C and some service managers signal the program together with this process. It may handle
            // the signal and exit with a code of its own. A success is reported without delay.
            let may_have_signal =
                handling.finish_timeout.is_zero() || [128 + SIGINT, 128 + SIGTERM].contains(&code);
            let was_stopped = may_have_signal
                && (caller.is_stopped() || code != 0 && timeout(SIGNAL_LAG, caller.stopped()).await.is_ok());
            (if was_stopped { End::Stopped } else { End::Finished(Outcome::Exited(code)) }, Some(code))
        }
        Ended::TimedOut => (End::Finished(Outcome::TimedOut), Some(run::TIMED_OUT)),
        Ended::Told(code) | Ended::WithGuardian(code) => (cut_short(), caller.is_stopped().then_some(code)),
        Ended::NotStarted => (cut_short(), None),
    }
}

fn now_ms() -> u64 {
    clock::unix_us() / 1000
}
