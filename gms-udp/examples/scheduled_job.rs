//! A job that runs at fixed times, each time on one member only. Start it in three terminals, each with an address of its own from
//! the list, and stop whichever works:
//!
//! ```sh
//! SEEDS=127.0.0.1:7790,127.0.0.1:7791,127.0.0.1:7792
//! cargo run --release -p gms-udp --example scheduled_job -- 127.0.0.1:7790 $SEEDS 10
//! ```

#![allow(clippy::print_stdout, reason = "an example that prints")]
#![allow(clippy::disallowed_methods, reason = "the schedule follows the wall clock")]

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use gms_core::{Gms, JobResult, Token, Turn};
use gms_udp::UdpTransport;

/// How long a run may go on after a handover was asked for. Losing the role cancels it at once.
const GRACE: Duration = Duration::from_secs(10);

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [bind, seeds, seconds] = args.as_slice() else {
        return Err("usage: scheduled_job BIND SEED,SEED,… SECONDS".into());
    };
    let seconds = seconds.parse::<u64>()?.max(1);
    let transport = UdpTransport::bind(bind.as_str()).await?;
    let (gms, _events) =
        Gms::builder("jobs").name(bind.as_str()).join(seeds.split(',')).start(transport).await?;
    gms.role("report")?.run(GRACE, |turn| keep_the_schedule(turn, seconds)).await?;
    Ok(())
}

/// Runs the job again and again, until another member should have it.
async fn keep_the_schedule(turn: Arc<Turn>, seconds: u64) -> JobResult {
    loop {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        // All members count from the same moment, so the next owner goes on where this one stops.
        let next = (now.as_secs() / seconds + 1) * seconds;
        tokio::select! {
            () = tokio::time::sleep(Duration::from_secs(next) - now) => run(next, turn.token()).await,
            // Between two runs is the best moment to hand over.
            () = turn.handover_asked() => return Ok(()),
        }
    }
}

/// The job. A real one would do something here, and send the token and the time of the run along with it. The storage can then refuse
/// an old owner, and a run that was done before: clocks differ, and the next owner's may be late.
async fn run(due: u64, token: Token) {
    println!("run {due} with token {token}");
}
