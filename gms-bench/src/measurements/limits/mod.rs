//! `gms-bench limits`: compares single steps of a heartbeat with the most that the machine can do.
//!
//! Over UDP it only receives, or only sends. Over QUIC it sends rounds in lockstep. None of these
//! rates is a member's throughput, which the module `throughput` measures.
//!
//! A machine's speed drifts, so measurements come in back-to-back *pairs*, and ratios are computed
//! within each pair. One half runs GMS. The other is the baseline: a *bare* loop with one system
//! call for each datagram and no protocol logic. For QUIC, the baseline is the library quinn alone.
//!
//! Over UDP, a third loop follows each pair. It batches its system calls, and shows the machine's
//! limit.

mod cipher;
mod codec;
mod fan_out;
mod load;
mod receive;
mod report;
mod send;

use std::path::PathBuf;
use std::time::Duration;

use gms_core::config::MEMBERS_MAX;

use crate::harness::args::measured;
use crate::harness::{
    Failure, Interrupt, Machine, create_out, print, progress_bar, raise_descriptors, write_file, write_json,
};
use report::LimitsReport;

pub use fan_out::FanOut;
pub use receive::Receiver;
pub use report::Rate;
pub use send::Sender;

/// The descriptors of a peer over QUIC: its sockets and its event loop, once for GMS and once for
/// quinn.
const QUIC_DESCRIPTORS: usize = 12;

/// The path of heartbeats to measure.
#[derive(Clone, Copy, PartialEq, Eq, Debug, clap::ValueEnum)]
pub(crate) enum Way {
    /// Received, decoded and recorded
    Received,
    /// Encoded and sent
    Sent,
    /// Sent over QUIC in lockstep rounds, each of which wakes all peers
    Quic,
}

/// `gms-bench limits`
#[derive(Clone, Debug, clap::Args)]
pub struct LimitsArgs {
    /// Number of measurement pairs of each kind
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u16).range(1..=1000))]
    repeats: u16,
    /// Number of peers. A member needs at least two: one to watch, and one that watches it
    ///
    /// A member keeps derived keys for 1792 peers, so more peers also measure key derivation.
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u16).range(2..=5000))]
    peers: u16,
    /// Measure only this path. Default: all
    #[arg(long, value_enum)]
    only: Option<Way>,
    /// How long each measurement takes: 50ms to 10s
    #[arg(long, default_value = "500ms", value_parser = measured)]
    time: Duration,
    /// Folder for the report. If omitted, the report is only printed
    #[arg(long)]
    out: Option<PathBuf>,
}

/// `gms-bench limits`
pub(crate) fn command(args: &LimitsArgs) -> Result<(), Failure> {
    args.out.as_deref().map_or(Ok(()), create_out)?;
    let heading = Machine::here().heading("Heartbeats beside bare sockets");
    let mut report = LimitsReport { peers: args.peers.into(), ..LimitsReport::default() };
    let ended = measure(args, &mut report);
    // What was measured up to a failure is worth keeping.
    if report.pairs() > 0 {
        let text = heading + &report.markdown(matches!(ended, Err(Failure::Fault(_))));
        print(&text)?;
        if let Some(dir) = &args.out {
            write_file(dir, "limits.md", &text)?;
            write_json(dir, "limits.json", &report)?;
        }
    }
    ended
}

fn measure(args: &LimitsArgs, report: &mut LimitsReport) -> Result<(), Failure> {
    let (peers, time, interrupt) = (report.peers, args.time, Interrupt::on_signals()?);
    // Each peer has one socket for sending and one for receiving.
    let (needed, allowed) = (2 * peers + 100, usize::try_from(raise_descriptors()?).unwrap_or(usize::MAX));
    if allowed < needed {
        return Err(Failure::fault(format!(
            "{needed} descriptors are needed and {allowed} allowed: raise the hard limit (ulimit -Hn), or use fewer --peers"
        )));
    }
    let (mut receiver, mut sender) = (Receiver::new(peers)?, Sender::new(peers)?);
    report.window = receiver.window();
    report.heartbeat_bytes = codec::encoded(&codec::sample()).len();
    report.codec_ns = (0..args.repeats).map(|_| codec::heartbeat_ns()).collect();
    let wants = |way| args.only.is_none_or(|only| only == way);
    // The order within a pair alternates, because the first one warms the caches for the other.
    let orders = |transport: &'static str| {
        let bar = progress_bar(args.repeats.into(), "{wide_bar} {pos}/{len} pairs over {msg}");
        bar.with_message(transport).wrap_iter((0..args.repeats).map(|pair| pair % 2 == 0))
    };
    for bare_first in orders("UDP") {
        let LimitsReport { received, sent, received_with_key, sent_with_key, batched, .. } = report;
        let keyed_limits = [&mut batched.received_with_key, &mut batched.sent_with_key];
        for (has_key, [received, sent], [received_limit, sent_limit]) in [
            (false, [received, sent], [&mut batched.received, &mut batched.sent]),
            (true, [received_with_key, sent_with_key], keyed_limits),
        ] {
            (receiver.has_key, sender.has_key) = (has_key, has_key);
            interrupt.check()?;
            if wants(Way::Received) {
                let pair = both(&mut receiver, bare_first, |r| r.bare(time), |r| r.through_a_member(time))?;
                received.push(pair);
                received_limit.push(receiver.batched(time)?);
            }
            interrupt.check()?;
            if wants(Way::Sent) {
                sent.push(both(&mut sender, bare_first, |s| s.bare(time), |s| s.through_a_member(time))?);
                sent_limit.push(sender.batched(time)?);
            }
        }
    }
    if wants(Way::Quic) {
        report.quic_peers = peers.min(MEMBERS_MAX).min((allowed - needed) / QUIC_DESCRIPTORS).max(2);
        let own = FanOut::over(fan_out::bind_quic, report.quic_peers)?;
        let bare = FanOut::bare(report.quic_peers).map_err(failed)?;
        for bare_first in orders("QUIC") {
            interrupt.check()?;
            report.quic.push(both(&mut (), bare_first, |()| bare.rate(time), |()| own.rate(time))?);
        }
    }
    Ok(())
}

fn failed(error: impl std::fmt::Display) -> Failure {
    Failure::fault(format!("heartbeats on loopback failed: {error}"))
}

/// Measures a pair in the order that `bare_first` says. Returns the baseline's rate, then GMS's.
fn both<T>(
    subject: &mut T,
    bare_first: bool,
    bare: impl Fn(&mut T) -> Result<Rate, Failure>,
    own: impl Fn(&mut T) -> Result<Rate, Failure>,
) -> Result<(Rate, Rate), Failure> {
    if bare_first {
        let first = bare(subject)?;
        return Ok((first, own(subject)?));
    }
    let first = own(subject)?;
    Ok((bare(subject)?, first))
}
