//! `gms-bench limits`: what the machine can do at most, and GMS's share of it.
//!
//! Each measurement is a pair, made one right after the other: a bare loop with one system call for each datagram (over QUIC
//! quinn alone), and GMS's own path. That loop is the baseline. Over UDP, a bare loop with batches runs beside each pair, and
//! is the limit. Shares are taken within pairs, since a machine's speed drifts.

mod cipher;
mod codec;
mod load;
mod quic;
mod receive;
mod report;
mod send;

use std::path::PathBuf;
use std::time::Duration;

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};

use crate::harness::args::measured;
use crate::harness::{Failure, Interrupt, create_out, print, raise_descriptors, write_file, write_json};

pub use load::Load;
pub use receive::Receiver;
pub use report::{Batched, LimitsReport, Rate};
pub use send::Sender;

/// One way of heartbeats.
#[derive(Clone, Copy, PartialEq, Eq, Debug, clap::ValueEnum)]
pub(crate) enum Way {
    /// Received, decoded and recorded
    Received,
    /// Encoded and sent
    Sent,
    /// Encoded, sent over QUIC, received and decoded
    Quic,
}

/// `gms-bench limits`
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct LimitsArgs {
    /// How many pairs of measurements are made of each kind
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u16).range(1..=1000))]
    repeats: u16,
    /// Peers to send to and to receive from; a member needs two to watch one and be watched by another
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u16).range(2..=5000))]
    peers: u16,
    /// Which way is measured. Default: all
    #[arg(long, value_enum)]
    only: Option<Way>,
    /// How long each measurement takes: 50ms to 10s
    #[arg(long, default_value = "500ms", value_parser = measured)]
    time: Duration,
    /// Where the report goes; without it, only to standard output
    #[arg(long)]
    out: Option<PathBuf>,
}

/// `gms-bench limits`
pub(crate) fn command(args: &LimitsArgs) -> Result<(), Failure> {
    args.out.as_deref().map_or(Ok(()), create_out)?;
    let interrupt = Interrupt::on_signals()?;
    let (report, ended) = measure(args, &interrupt)?;
    if !report.is_empty() {
        print(&report.markdown())?;
        if let Some(dir) = &args.out {
            write_file(dir, "limits.md", &report.markdown())?;
            write_json(dir, "limits.json", &report)?;
        }
    }
    ended
}

/// What was measured, and why that is not all.
fn measure(args: &LimitsArgs, interrupt: &Interrupt) -> Result<(LimitsReport, Result<(), Failure>), Failure> {
    let peers = usize::from(args.peers);
    // Each peer has a socket.
    let (needed, allowed) = (peers as u64 + 100, raise_descriptors()?);
    if allowed < needed {
        return Err(Failure::fault(format!(
            "{needed} descriptors are needed and {allowed} allowed: raise the hard limit (ulimit -Hn), or use fewer --peers"
        )));
    }
    let mut report = LimitsReport::new(peers);
    let bar = ProgressBar::with_draw_target(Some(args.repeats.into()), ProgressDrawTarget::stderr());
    if let Ok(style) = ProgressStyle::with_template("{wide_bar} {pos}/{len} pairs  {msg}") {
        bar.set_style(style);
    }
    let mut receiver = Receiver::new(peers)?;
    report.window = receiver.window();
    report.heartbeat_bytes = codec::heartbeat_bytes();
    let mut sender = Sender::new(peers)?;
    let mut ended = Ok(());
    for pair in 0..args.repeats {
        // Which of the two is first changes, since the first one warms the caches of the other.
        let subjects = (&mut receiver, &mut sender);
        ended = measure_pair(args, interrupt, &bar, subjects, pair % 2 == 0, &mut report);
        match ended {
            Ok(()) => bar.inc(1),
            Err(Failure::Interrupted) => break,
            Err(failure) => return Err(failure),
        }
    }
    bar.finish_and_clear();
    Ok((report, ended))
}

/// A pair of each kind that is wanted.
fn measure_pair(
    args: &LimitsArgs,
    interrupt: &Interrupt,
    bar: &ProgressBar,
    (receiver, sender): (&mut Receiver, &mut Sender),
    bare_first: bool,
    report: &mut LimitsReport,
) -> Result<(), Failure> {
    let wants = |way| args.only.is_none_or(|only| only == way);
    let batched = &mut report.batched;
    let kinds = [
        (false, (&mut report.received, &mut batched.received), (&mut report.sent, &mut batched.sent)),
        (
            true,
            (&mut report.received_with_key, &mut batched.received_with_key),
            (&mut report.sent_with_key, &mut batched.sent_with_key),
        ),
    ];
    for (has_key, (received, received_limit), (sent, sent_limit)) in kinds {
        (receiver.has_key, sender.has_key) = (has_key, has_key);
        interrupt.check()?;
        if wants(Way::Received) {
            bar.set_message("receiving");
            let pair = both(receiver, bare_first, |r| r.bare(args.time), |r| r.through_a_member(args.time))?;
            received.push(pair);
            received_limit.push(receiver.batched(args.time)?);
        }
        interrupt.check()?;
        if wants(Way::Sent) {
            bar.set_message("sending");
            let pair = both(sender, bare_first, |s| s.bare(args.time), |s| s.through_a_member(args.time))?;
            sent.push(pair);
            sent_limit.push(sender.batched(args.time)?);
        }
    }
    interrupt.check()?;
    if wants(Way::Quic) {
        bar.set_message("over QUIC");
        let own = |(): &mut ()| quic::through_transports(args.time);
        report.quic.push(both(&mut (), bare_first, |()| quic::bare(args.time), own)?);
    }
    report.codec_ns.push(codec::heartbeat_ns());
    Ok(())
}

/// Both measurements of a pair, in this order or the other.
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
