//! `gms-bench transports`: measures UDP and QUIC on a network like the user's own.
//!
//! On loopback, handshakes and retransmissions are free, so figures from there can't choose a
//! transport for hosts that are far apart. Here each member is a real `gms run` on its own host,
//! and a router delays and drops the packets between them. Both transports encrypt, and each has
//! the machine to itself.

mod advice;
mod doubts;
mod report;
mod run;

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use crate::harness::args::{check_timeout, duration, program};
use crate::harness::routed::{Link, sandbox};
use crate::harness::{
    Capacity, Carrier, Failure, Interrupt, Machine, create_out, gms_or_default, print, raise_descriptors,
    tell, write_file, write_json,
};
use report::Report;
use run::{Run, Setup};

const DEFAULT_MEMBERS: u16 = 10;
const RTT_MAX: Duration = Duration::from_secs(10);
/// The manual asks for a member timeout of this many round trips.
const ROUND_TRIPS_PER_TIMEOUT: u32 = 20;

const EXAMPLES: &str = "Examples:
  gms-bench transports
  gms-bench transports --members 30 --rtt 80ms --loss 2%
  gms-bench transports --rtt 600ms --member-timeout 12s

Takes about three minutes. Needs Linux, iproute2 and util-linux, and either user namespaces or root.
It touches no real network. Writes transports.json, transports.md and transports.svg to --out.
Ends with 1 if a cluster does not form, or misses a fault or a join. After that, or the removal of
a healthy member, the members' logs stay in a temporary folder, whose name is printed.";

/// `gms-bench transports`
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = EXAMPLES)]
pub struct TransportsArgs {
    /// Number of members, from 4 to 200. Three of them are voters. Default: 10
    #[arg(long, value_parser = clap::value_parser!(u16).range(4..=200), allow_negative_numbers = true)]
    members: Option<u16>,
    /// Round trip between any two hosts, such as 80ms
    #[arg(long, default_value = "0ms", value_parser = round_trip, allow_hyphen_values = true)]
    rtt: Duration,
    /// Share of the packets that are lost in each direction, such as 2%
    #[arg(long, default_value = "0%", value_parser = percentage, allow_hyphen_values = true)]
    loss: f64,
    /// Member timeout of GMS
    #[arg(long, default_value = "5s", value_parser = duration)]
    member_timeout: Duration,
    /// How long a cluster may take to form, or to notice a fault or a join. Default: 4 member timeouts
    #[arg(long, value_parser = duration)]
    patience: Option<Duration>,
    /// The build whose gms run is measured. Default: this checkout's
    #[arg(long, value_name = "PATH", value_parser = program)]
    gms: Option<PathBuf>,
    /// Where the report goes
    #[arg(long, default_value = "target/gms-bench")]
    out: PathBuf,
}

fn round_trip(text: &str) -> Result<Duration, String> {
    let rtt = duration(text).ok().filter(|rtt| *rtt <= RTT_MAX);
    rtt.ok_or_else(|| "write a time from 0ms to 10s with its unit, such as 80ms".into())
}

/// Parses `2%` as 2. A bare number is refused, because 0.5 could mean a half or half a percent.
fn percentage(text: &str) -> Result<f64, String> {
    let number = text.strip_suffix('%').or_else(|| (text == "0").then_some(text));
    let number = number.ok_or("write a percentage with its sign, such as 2% or 0.5%")?;
    let percent = number.parse().ok().filter(|it: &f64| it.is_sign_positive() && *it < 100.0);
    percent.ok_or_else(|| "write a percentage from 0% to below 100%, such as 2%".into())
}

/// `gms-bench transports`
pub(crate) fn command(args: &TransportsArgs) -> Result<(), Failure> {
    check_timeout(args.member_timeout)?;
    if args.patience.is_some_and(|patience| patience.is_zero()) {
        return Err(Failure::Usage(
            "--patience 0s leaves a cluster no time to form: name a longer span".into(),
        ));
    }
    create_out(&args.out)?;
    if sandbox::is_entered() {
        return measure(args);
    }
    let sandbox = sandbox::find()?;
    // QUIC costs more, and a comparison needs both.
    let capacity = Capacity {
        cores: Machine::here().processors,
        transport: Carrier::Quic,
        is_optimised: args.gms.is_some() || !cfg!(debug_assertions),
        member_timeout: args.member_timeout,
    };
    if capacity.admit(args.members.as_slice(), &[DEFAULT_MEMBERS], tell).0.is_empty() {
        return Err(Failure::fault("nothing was measured: name a size with --members"));
    }
    let timeout = args.rtt * ROUND_TRIPS_PER_TIMEOUT;
    if timeout > args.member_timeout {
        let timeout = humantime::format_duration(timeout);
        tell(&format!("warning: this round trip calls for --member-timeout '{timeout}' or more"));
    }
    // Cargo may need the real network, so it must run before the program leaves that.
    let built: Vec<OsString> =
        if args.gms.is_none() { vec!["--gms".into(), gms_or_default(None)?.into()] } else { Vec::new() };
    sandbox::enter(sandbox, &built)
}

fn measure(args: &TransportsArgs) -> Result<(), Failure> {
    raise_descriptors()?;
    let setup = Setup {
        members: args.members.unwrap_or(DEFAULT_MEMBERS).into(),
        link: Link { rtt: args.rtt, loss: args.loss / 100.0 },
        member_timeout: args.member_timeout,
        patience: args.patience.unwrap_or(args.member_timeout * run::PATIENCE_TIMEOUTS),
        gms: gms_or_default(args.gms.clone())?,
        interrupt: Interrupt::on_signals()?,
    };
    let mut report = Report::new(&setup, args.loss);
    for transport in Carrier::ALL {
        report.runs.push(Run::measure(&setup, transport)?);
        // After each run, so that an interruption loses only one.
        write_json(&args.out, "transports.json", &report)?;
        write_file(&args.out, "transports.md", &report.markdown())?;
        write_file(&args.out, "transports.svg", &report.chart())?;
    }
    print(&report.markdown())?;
    tell(&format!("\nwrote transports.json, transports.md and transports.svg to {}", args.out.display()));
    match report.runs.iter().find_map(|run| Some((run.transport.text(), run.failure.as_ref()?))) {
        Some((transport, failure)) => Err(Failure::fault(format!("over {transport}, {failure}"))),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_loss_needs_its_percent_sign() {
        assert_eq!(["2%", "0.5%", "0%", "0"].map(percentage), [Ok(2.0), Ok(0.5), Ok(0.0), Ok(0.0)]);
        for text in ["2", "0.02", "", "%", "-1%", "-0%", "100%", "150%", "NaN%", "inf%", "2%%", "two%"] {
            assert!(percentage(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_round_trip_needs_its_unit() {
        assert_eq!(
            ["80ms", "0.5ms", "0"].map(round_trip),
            [80_000, 500, 0].map(Duration::from_micros).map(Ok)
        );
        for text in ["80", "-1ms", "11s", "80m", "far", ""] {
            assert!(round_trip(text).is_err(), "{text}");
        }
    }
}
