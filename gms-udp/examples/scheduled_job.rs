//! A job that runs at fixed times, each time on one member only. Start it in three terminals, each with an address of its own from
//! the list, and stop whichever works:
//!
//! ```sh
//! SEEDS=127.0.0.1:7790,127.0.0.1:7791,127.0.0.1:7792
//! cargo run --release -p gms-udp --example scheduled_job -- 127.0.0.1:7790 $SEEDS 10
//! ```

#![allow(clippy::print_stdout, reason = "an example that prints")]

use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use gms_core::roles::{Outcome, Planner, Run, Step};
use gms_core::{Gms, JobResult, RoleOptions, Turn};
use gms_udp::UdpTransport;

/// How long a run may go on after a handover was asked for. Losing the role cancels it at once.
const GRACE: Duration = Duration::from_secs(10);
/// How often one time is started, if its owners keep dying during the run.
const ATTEMPTS: u32 = 3;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [bind, seeds, seconds] = args.as_slice() else {
        return Err("usage: scheduled_job BIND SEED,SEED,… SECONDS".into());
    };
    let seconds = u64::from(seconds.parse::<u32>()?.max(1));
    let transport = UdpTransport::bind(bind.as_str()).await?;
    let (gms, _events) =
        Gms::builder("jobs").name(bind.as_str()).join(seeds.split(',')).start(transport).await?;
    let options = RoleOptions::new().schedule(format!("@every {seconds}s"));
    gms.role_with("report", options)?.serve(GRACE, |turn| keep_the_schedule(turn, seconds * 1000)).await?;
    Ok(())
}

/// Runs each time that is due. The cluster records each start and end, so the next owner goes on where this one stops.
async fn keep_the_schedule(turn: Arc<Turn>, period_ms: u64) -> JobResult {
    let mut planner = Planner::new(turn.token(), ATTEMPTS);
    while let Some(progress) = turn.progress() {
        if turn.should_stop() {
            planner.wind_down();
        }
        let own_clock = u64::try_from(UNIX_EPOCH.elapsed()?.as_millis())?;
        let now = turn.cluster_time_ms().unwrap_or(own_clock);
        // The clock may step, and a handover may be asked for, so no wait is longer than this.
        let mut wait_ms = 1000;
        match planner.step(&progress, now, |time| Some((time / period_ms + 1) * period_ms)) {
            Step::Run(run) => {
                planner.finish(report(run).await);
                continue;
            }
            Step::Propose(entry) => turn.propose(entry),
            Step::Wait(Some(until)) => wait_ms = until.saturating_sub(now).clamp(1, wait_ms),
            Step::Wait(None) => {}
            Step::Done => break,
        }
        let changed = turn.progress_changed(progress.version);
        let _ = tokio::time::timeout(Duration::from_millis(wait_ms), changed).await;
    }
    Ok(())
}

/// The job. A real one would send the token and the time along with its writes. The storage can then refuse an old owner,
/// and skip what an interrupted attempt has done.
async fn report(run: Run) -> Outcome {
    println!("run {} attempt {} with token {}", run.slot_ms / 1000, run.attempt, run.turn);
    Outcome::Exited(0)
}
