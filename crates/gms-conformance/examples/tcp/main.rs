//! A member over a transport of your own, which is in `transport.rs`. One member at a time works.
//!
//! Start it three times, each with another address from the list. Kill one, or stop all with Ctrl-C:
//!
//! ```sh
//! SEEDS=127.0.0.1:7790,127.0.0.1:7791,127.0.0.1:7792
//! cargo run -p gms-conformance --example tcp -- 127.0.0.1:7790 $SEEDS
//! ```

#![allow(clippy::print_stdout, reason = "an example that prints")]

mod transport;

use std::sync::Arc;
use std::time::Duration;

use gms_core::{Gms, JobResult, MemberChange, MemberStream, Turn};
use transport::TcpTransport;

/// How long the job may take to finish its step.
const GRACE: Duration = Duration::from_secs(60);

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [bind, seeds] = args.as_slice() else { return Err("usage: tcp BIND SEED,SEED,…".into()) };
    let builder =
        Gms::builder("tcp").name(bind).join(seeds.split(',')).member_timeout(Duration::from_secs(2));
    let (gms, _events) = builder.start(TcpTransport::bind(bind.parse()?)?).await?;
    tokio::spawn(print_members(gms.watch_members()));
    let stopping = gms.clone();
    tokio::spawn(async move {
        if tokio::signal::ctrl_c().await.is_ok() {
            stopping.shut_down(GRACE).await;
        }
    });
    // This returns when the member has left.
    gms.role("worker")?.serve(GRACE, work).await?;
    Ok(())
}

async fn work(turn: Arc<Turn>) -> JobResult {
    while !turn.should_stop() {
        println!("step starts");
        tokio::time::sleep(Duration::from_secs(3)).await;
        println!("step ends");
    }
    Ok(())
}

async fn print_members(mut changes: MemberStream) {
    while let Some(change) = changes.next().await {
        match change {
            MemberChange::Added(member) => println!("{} is alive", member.name),
            MemberChange::Removed(member) => {
                println!("{} is gone: {:?}", member.name, changes.departure(&member))
            }
            MemberChange::Stale => println!("no majority answers, so this list may be wrong"),
            _ => {}
        }
    }
}
