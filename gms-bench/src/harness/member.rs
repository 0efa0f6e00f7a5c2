//! `gms-bench member`: runs one GMS member, and prints each new view.
//!
//! It uses only the public API. It also starts a *sentinel*, a helper process that lets the sockets
//! of a crashed member close at once, however much memory it holds. With a hang timeout, the
//! sentinel also kills a member that hangs.
//!
//! `gms-bench compare` runs this in scenarios that need the sentinel, and whenever the smaller
//! programs in `testing/peers` are not built. Its key or certificate is public, so any process that
//! reaches its port can join.

use std::io::Write as _;
use std::net::SocketAddr;
use std::time::Duration;

use clap::ValueEnum as _;
use gms_core::config::{HeartbeatRecipients, TimingOverrides};
use gms_core::view::View;
use gms_core::{Event, Gms};
use gms_sentinel::Pulse;
use serde::{Deserialize, Serialize};
use tokio::signal::unix::{Signal, SignalKind, signal};

use super::{CLUSTER, Carrier, Factory, Failure, Line, nanos, now};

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
    /// The answer to SIGUSR1.
    Contacts {
        /// When it last heard each peer that sends it heartbeats, by [`now`].
        heard: Vec<(SocketAddr, u64)>,
    },
}

/// The arguments of `gms-bench member`.
#[derive(Clone, Debug, clap::Args)]
pub struct MemberArgs {
    /// Address to listen on
    me: SocketAddr,
    /// Addresses of the voting members. If omitted, this member is the only one
    seeds: Vec<SocketAddr>,
    /// Transport to use, such as udp or quic
    #[arg(long)]
    transport: String,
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
    /// At SIGUSR1, print when each peer was last heard
    #[arg(long)]
    contacts: bool,
    #[arg(long, default_value_t = 0, help = "Bytes of memory to hold")]
    ballast: usize,
    #[arg(long, value_parser = crate::harness::args::duration, help = "How long it may hang until it is killed")]
    hang_timeout: Option<Duration>,
}

/// Runs the member until it stops.
pub fn run(args: &MemberArgs) -> Result<(), Failure> {
    run_with(args, &Vec::from_iter(Carrier::value_variants().iter().map(|carrier| carrier.factory())))
}

/// Like [`run`], but `--transport` names one of these `transports`.
pub fn run_with(args: &MemberArgs, transports: &[Factory]) -> Result<(), Failure> {
    let transport = Factory::find(transports, &args.transport)?;
    let ballast = vec![1_u8; args.ballast];
    gms_sentinel::start(args.hang_timeout)
        .map_err(|error| Failure::fault(format!("a member has no sentinel: {error}")))?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|error| Failure::fault(format!("the system gives no runtime: {error}")))?;
    let ended = runtime.block_on(follow(args, transport));
    drop(std::hint::black_box(ballast));
    ended.map_err(|error| Failure::fault(format!("the member failed: {error}")))
}

async fn follow(args: &MemberArgs, transport: Factory) -> Result<(), Box<dyn std::error::Error>> {
    let timing = TimingOverrides {
        member_timeout: Some(args.member_timeout),
        heartbeat_interval: args.heartbeat_interval,
        heartbeat_recipients: args.heartbeat_recipients.map(HeartbeatRecipients::Predecessors),
        ..TimingOverrides::default()
    };
    let builder = Gms::builder(CLUSTER).name(args.me.to_string()).timing(timing);
    let seeds = args.seeds.iter().map(ToString::to_string);
    let (gms, mut events) = transport.start(args.me, builder.join(seeds)).await?;
    if let Some(hang_timeout) = args.hang_timeout {
        tokio::spawn(beat(gms.clone(), hang_timeout / 5));
    }
    if args.contacts {
        tokio::spawn(print_contacts(gms.clone(), signal(SignalKind::user_defined1())?));
    }
    if args.warnings {
        // Following the member list instead would make this member poll its peers.
        events = events.peek_quiet();
    }
    while let Some(event) = events.next().await {
        match event {
            Event::ViewInstalled(change) => of(&change.view).print()?,
            Event::Joined { view } | Event::Rejoined { view } => of(&view).print()?,
            Event::Excluded { .. } => {
                Line { at: now(), members: Vec::new(), view: None, coordinator: None }.print()?;
            }
            Event::Quiet { member } => Line::print_warning(member.endpoint.addr)?,
            Event::Stopped { reason } => return Err(format!("{reason:?}").into()),
            _ => {}
        }
    }
    Ok(())
}

/// Prints [`News::Contacts`] at each signal, until the member stops or nobody reads.
async fn print_contacts(gms: Gms, mut requests: Signal) -> Option<()> {
    loop {
        requests.recv().await?;
        let (rows, at) = (gms.status().await.ok()?.members, now());
        let senders = rows.iter().filter(|row| !row.silent_for.is_zero());
        let heard = senders.map(|row| (row.member.endpoint.addr, at.saturating_sub(nanos(row.silent_for))));
        let line = serde_json::to_string(&News::Contacts { heard: heard.collect() }).ok()?;
        writeln!(std::io::stdout(), "{line}").ok()?;
    }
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
