//! Takes one turn after another, and runs the program in each: as a service, or by its schedule.

use super::backoff::Backoff;
use super::candidate::{Candidate, Turn};
use super::run::{self, Ended, Next};
use super::scheduler::Scheduler;
use super::standby::Standby;
use super::{Job, guardian};

/// Returns the program's exit code if `gms` is to end with it.
pub(super) async fn supervise(job: &Job, standby: &mut Standby, mut candidate: Candidate<'_>) -> Option<i32> {
    job.warn_of_outside_work();
    let mut backoff = Backoff::new(&job.condition);
    let mut scheduler = job.schedule.as_ref().map(|schedule| Scheduler::new(job, schedule));
    loop {
        standby.has_turn = false;
        let turn = tokio::select! {
            biased;
            () = job.caller.leaving() => return None,
            turn = candidate.next(&job.role) => turn?,
            never = standby.keep_ready(job) => match never {},
            never = backoff.while_waiting() => match never {},
        };
        standby.has_turn = true;
        let work = async {
            match &mut scheduler {
                Some(scheduler) => scheduler.run_during(&turn, standby).await,
                None => serve_during(&turn, job, standby).await,
            }
        };
        let next = tokio::select! {
            next = work => next,
            never = backoff.while_running() => match never {},
        };
        let next = next.unwrap_or_else(|error| {
            tracing::error!(%error, "the program can't be started");
            Next::Pause(guardian::NOT_RUN)
        });
        let code = match next {
            Next::Exit(code) => Some(code),
            _ if job.caller.is_leaving() => None,
            Next::Wait => continue,
            Next::StepAside => {
                backoff.step_aside();
                continue;
            }
            Next::Pause(code) => {
                backoff.pause(code);
                continue;
            }
        };
        drop(candidate);
        if scheduler.is_some() {
            // A member that left at once would take the last result with it.
            turn.release().await;
        }
        return code;
    }
}

async fn serve_during(turn: &Turn, job: &Job, standby: &mut Standby) -> std::io::Result<Next> {
    let code = match run::once(job, standby, turn, &[], turn.should_stop()).await? {
        // The caller must not take a run that it has cut short for a finished one.
        Ended::Told(code) if job.caller.is_stopped() => code,
        Ended::Told(_) | Ended::NotStarted => return Ok(Next::Wait),
        Ended::ByItself(code) | Ended::WithGuardian(code) => code,
        Ended::TimedOut => run::TIMED_OUT,
    };
    Ok(if job.exit { Next::Exit(code) } else { Next::Pause(code) })
}
