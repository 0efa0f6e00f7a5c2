//! `gms-bench member`: runs one GMS member, and prints each new view.
//!
//! It uses only the public API. It also starts a *sentinel*, a helper process that lets the sockets
//! of a crashed member close at once, however much memory it holds. With a hang timeout, the
//! sentinel also kills a member that hangs.
//!
//! `gms-bench compare` runs this in scenarios that need the sentinel, and whenever the smaller
//! programs in `testing/peers` are not built.

use std::io::Write as _;
use std::net::SocketAddr;
use std::time::Duration;

use gms_core::config::{HeartbeatRecipients, TimingOverrides};
use gms_core::view::View;
use gms_core::{Event, Gms};
use gms_sentinel::Pulse;
use serde::{Deserialize, Serialize};

use super::{CLUSTER, Carrier, Failure, Line, now};

/// What a measured member reports.
#[derive(Debug, Serialize, Deserialize)]
#[serde(untagged)]
pub enum News {
    /// Its member list has changed.
    List(Line),
    /// An early warning: this peer has become quiet.
    Warning {
        /// When, by [`now`].
        at: u64,
        /// The peer.
        quiet: SocketAddr,
    },
}

/// The arguments of `gms-bench member`.
#[derive(Clone, Debug, clap::Args)]
pub struct MemberArgs {
    /// Address to listen on
    me: SocketAddr,
    /// Addresses of the voting members. If omitted, this member is the only one
    seeds: Vec<SocketAddr>,
    /// Transport to use
    #[arg(long, value_enum)]
    transport: Carrier,
    #[arg(long, value_parser = crate::harness::args::duration, help = "Member timeout")]
    member_timeout: Duration,
    #[arg(long, value_parser = crate::harness::args::duration, help = "Heartbeat interval")]
    heartbeat_interval: Option<Duration>,
    /// Number of predecessors in the ring of members that get its heartbeats
    #[arg(long)]
    heartbeat_recipients: Option<u16>,
    /// Also print early warnings
    #[arg(long)]
    warnings: bool,
    #[arg(long, default_value_t = 0, help = "Bytes of memory to hold")]
    ballast: usize,
    #[arg(long, value_parser = crate::harness::args::duration, help = "How long it may hang until it is killed")]
    hang_timeout: Option<Duration>,
}

/// Runs the member until it stops.
pub fn run(args: &MemberArgs) -> Result<(), Failure> {
    let ballast = vec![1_u8; args.ballast];
    gms_sentinel::start(args.hang_timeout)
        .map_err(|error| Failure::fault(format!("a member has no sentinel: {error}")))?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| Failure::fault(format!("the system gives no runtime: {error}")))?;
    let ended = runtime.block_on(follow(args));
    drop(std::hint::black_box(ballast));
    ended.map_err(|error| Failure::fault(format!("the member failed: {error}")))
}

async fn follow(args: &MemberArgs) -> Result<(), Box<dyn std::error::Error>> {
    let timing = TimingOverrides {
        member_timeout: Some(args.member_timeout),
        heartbeat_interval: args.heartbeat_interval,
        heartbeat_recipients: args.heartbeat_recipients.map(HeartbeatRecipients::Predecessors),
        ..TimingOverrides::default()
    };
    let builder = Gms::builder(CLUSTER).name(args.me.to_string()).timing(timing);
    let seeds = args.seeds.iter().map(ToString::to_string);
    let (gms, mut events) = args.transport.start(args.me, builder.join(seeds)).await?;
    if let Some(hang_timeout) = args.hang_timeout {
        tokio::spawn(beat(gms.clone(), hang_timeout / 5));
    }
    if args.warnings {
        // Following the member list instead would make this member poll its peers.
        events = gms_core::internal::peek_quiet_events(events);
    }
    while let Some(event) = events.next().await {
        match event {
            Event::ViewInstalled(change) => of(&change.view).print()?,
            Event::Joined { view } | Event::Rejoined { view } => of(&view).print()?,
            Event::Excluded { .. } => {
                Line { at: now(), members: Vec::new(), view: None, coordinator: None }.print()?;
            }
            Event::Quiet { member } => {
                let warning = News::Warning { at: now(), quiet: member.endpoint.addr };
                writeln!(std::io::stdout(), "{}", serde_json::to_string(&warning)?)?;
            }
            Event::Stopped { reason } => return Err(format!("{reason:?}").into()),
            _ => {}
        }
    }
    Ok(())
}

/// Feeds the sentinel's watchdog for as long as the member responds.
async fn beat(gms: Gms, pause: Duration) {
    let pulse = Pulse;
    while gms.status().await.is_ok() {
        pulse.beat();
        tokio::time::sleep(pause).await;
    }
}

fn of(view: &View) -> Line {
    Line {
        at: now(),
        members: view.members().iter().map(|member| member.member.endpoint.addr).collect(),
        view: Some(view.number()),
        coordinator: Some(view.coordinator().endpoint.addr),
    }
}
