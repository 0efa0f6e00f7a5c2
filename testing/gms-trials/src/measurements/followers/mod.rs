//! `gms-bench followers`: checks whether subscribers to a member's HTTP event stream (*followers*)
//! delay its heartbeats.
//!
//! There are three members. The first is asked again and again to probe the others, which produces
//! a steady flow of events. It runs alternately with and without followers. The last member traces
//! when the first one's heartbeats arrive, and the report compares their delays in the two phases.

mod http;

use std::fs::read_to_string;
use std::path::PathBuf;
use std::time::Duration;

use gms_api::client::{Blocking, Client};
use serde_json::Value;

use crate::harness::args::{duration, program};
use crate::harness::{Cluster, Failure, Interrupt, Setup, Spread, name, nanos, now, print, tell};
use http::Follower;

const SIZE: usize = 3;
/// Short, so that there are many heartbeats.
const MEMBER_TIMEOUT: Duration = Duration::from_secs(1);
/// The heartbeat interval.
const INTERVAL: Duration = MEMBER_TIMEOUT.checked_div(5).expect("a divisor");
/// The pause between two requested probes.
const PAUSE: Duration = Duration::from_millis(20);
/// The report counts the heartbeats that are delayed by more than this.
const LATE_MS: f64 = 5.0;

/// `gms-bench followers`
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct FollowersArgs {
    /// Number of followers. One of them never reads
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u16).range(2..=64))]
    followers: u16,
    /// Number of measurements with and without followers
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u16).range(1..=1000))]
    repeats: u16,
    /// How long each measurement takes
    #[arg(long, default_value = "10s", value_parser = duration)]
    time: Duration,
    /// The build of gms to measure. Default: this checkout's
    #[arg(long, value_name = "PATH", value_parser = program)]
    gms: Option<PathBuf>,
}

/// `gms-bench followers`
pub(crate) fn command(args: &FollowersArgs) -> Result<(), Failure> {
    let flags = |cluster: &Cluster, place| format!("--http={} --trace={}", cluster.http(place), name(place));
    let setup = Setup::on_loopback(args.gms.clone(), SIZE, MEMBER_TIMEOUT)?;
    let mut cluster = Cluster::of_members(setup, SIZE, flags, Interrupt::on_signals()?)?;
    let member = cluster.http(0).parse().expect("the harness gives an IP address and a port");
    let (mut alone, mut followed, mut events) = (Vec::new(), Vec::new(), 0);
    for round in 1..=args.repeats {
        alone.push(tell_events_for(&mut cluster, args.time)?);
        // One of them never reads.
        let idle = Follower::idle(member)?;
        let readers: Result<Vec<_>, _> = (1..args.followers).map(|_| Follower::reading(member)).collect();
        let readers = readers?;
        followed.push(tell_events_for(&mut cluster, args.time)?);
        drop(idle);
        let read: Vec<u64> = readers.into_iter().map(Follower::finish).collect();
        if read.contains(&0) {
            return Err(Failure::fault("a follower got no events"));
        }
        events += read.iter().sum::<u64>();
        tell(&format!("{round:>3} of {}", args.repeats));
    }
    let arrivals = arrivals(&cluster)?;
    let alone = row("none", &delays(&arrivals, &alone))?;
    let followed = row(&args.followers.to_string(), &delays(&arrivals, &followed))?;
    print(&format!(
        "| followers | heartbeats | median delay | 99 % | largest | more than 5 ms |\n\
         | --- | --- | --- | --- | --- | --- |\n{alone}{followed}\nThe followers read {events} events. One of them read none.\n"
    ))
}

/// The start and end of a measurement, in nanoseconds.
type Span = (u64, u64);

/// Returns the delay of each heartbeat within `spans`, in milliseconds. A heartbeat is due one
/// interval after the previous one.
fn delays(arrivals: &[u64], spans: &[Span]) -> Vec<f64> {
    let is_within = |[last, next]: &&[u64; 2]| spans.iter().any(|(from, to)| from <= last && next <= to);
    let late = |[last, next]: &[u64; 2]| (next - last).saturating_sub(nanos(INTERVAL)) as f64 / 1e6;
    arrivals.array_windows().filter(is_within).map(late).collect()
}

fn row(followers: &str, delays: &[f64]) -> Result<String, Failure> {
    let spread = Spread::of(delays.iter().copied());
    let Spread { count, median, p99, max, .. } =
        spread.ok_or_else(|| Failure::Usage("no heartbeat came in time: write a longer --time".into()))?;
    let late = delays.iter().filter(|delay| **delay > LATE_MS).count();
    Ok(format!("| {followers} | {count} | {median:.2} ms | {p99:.2} ms | {max:.2} ms | {late} |\n"))
}

/// Produces events for `time`, by making the first member probe the others. Returns the span.
fn tell_events_for(cluster: &mut Cluster, time: Duration) -> Result<Span, Failure> {
    let begun = now();
    let first = Blocking::new(Client::new(&cluster.http(0))).map_err(http::failed)?;
    for other in (1..SIZE).cycle().take_while(|_| now() < begun + nanos(time)) {
        first.ask(async |client| client.check(&name(other)).await).map_err(http::failed)?;
        cluster.until(PAUSE, |_| false)?;
    }
    Ok((begun, now()))
}

/// Returns the times at which the last member received the first one's heartbeats.
fn arrivals(cluster: &Cluster) -> Result<Vec<u64>, Failure> {
    let trace = read_to_string(cluster.folder.path().join(name(SIZE - 1)));
    let trace = trace.map_err(|error| Failure::fault(format!("the trace can't be read: {error}")))?;
    let first = name(0);
    let steps = trace.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
    let heartbeats = steps.filter(|step| {
        step["step"] == "received" && step["answers"] == "nothing" && step["peer"] == first.as_str()
    });
    Ok(heartbeats.filter_map(|step| step["at_ns"].as_u64()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_delay_counts_from_the_last_heartbeat() {
        let ms = |n: u64| n * 1_000_000;
        let arrivals = [ms(0), ms(200), ms(407), ms(600), ms(900)];
        assert_eq!(delays(&arrivals, &[(ms(0), ms(700))]), [0.0, 7.0, 0.0]);
        assert_eq!(delays(&arrivals, &[(ms(0), ms(300)), (ms(500), ms(1000))]), [0.0, 100.0]);
    }
}
