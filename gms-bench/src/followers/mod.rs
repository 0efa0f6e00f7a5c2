//! `gms-bench followers`: whether programs that follow a member's events over HTTP delay its heartbeats.
//!
//! Three members run `gms run`. One of them has followers half of the time, and has events to tell all of the time: it is asked to
//! check the others again and again. Another one writes down when its heartbeats come.

mod http;

use std::ffi::OsString;
use std::fs::read_to_string;
use std::net::SocketAddr;
use std::sync::mpsc::channel;
use std::time::Duration;

use gms_api::client::{Blocking, Client};
use gms_api::{State, View};
use serde_json::Value;
use tempfile::TempDir;

use crate::args::FollowersArgs;
use crate::cluster::nanos;
use crate::failure::Failure;
use crate::interrupt::Interrupt;
use crate::line::now;
use crate::net::Net;
use crate::process::{Dialect, Process};
use crate::stats::Spread;
use crate::tethered::folder_with_gms;
use crate::{print, tell};
use http::Follower;

const SIZE: usize = 3;
/// The port of their HTTP interfaces.
const HTTP: u16 = 7780;
/// Short, so that there are many heartbeats.
const MEMBER_TIMEOUT: Duration = Duration::from_secs(1);
/// Between two heartbeats.
const INTERVAL: Duration = MEMBER_TIMEOUT.checked_div(5).expect("a divisor");
/// Between two checks that the followers hear of.
const PAUSE: Duration = Duration::from_millis(20);
/// How long the cluster may take to form.
const PATIENCE: Duration = Duration::from_secs(60);
/// A heartbeat later than this is too late.
const LATE_MS: f64 = 5.0;

/// `gms-bench followers`
pub(crate) fn command(args: &FollowersArgs) -> Result<(), Failure> {
    let cluster = Cluster::start(Interrupt::on_signals()?)?;
    cluster.until_ready()?;
    let (mut alone, mut followed, mut events) = (Vec::new(), Vec::new(), 0);
    for round in 1..=args.repeats {
        alone.push(cluster.tell_events_for(args.time)?);
        // One of them never reads.
        let idle = Follower::idle(cluster.http(0))?;
        let readers: Result<Vec<_>, _> =
            (1..args.followers).map(|_| Follower::reading(cluster.http(0))).collect();
        let readers = readers?;
        followed.push(cluster.tell_events_for(args.time)?);
        drop(idle);
        let read: Vec<u64> = readers.into_iter().map(Follower::finish).collect();
        if read.contains(&0) {
            return Err(Failure::fault("a follower got no events"));
        }
        events += read.iter().sum::<u64>();
        tell(&format!("{round:>3} of {}", args.repeats));
    }
    let arrivals = cluster.arrivals()?;
    let alone = row("none", &delays(&arrivals, &alone))?;
    let followed = row(&args.followers.to_string(), &delays(&arrivals, &followed))?;
    print(&format!(
        "| followers | heartbeats | median delay | 99 % | largest | more than 5 ms |\n\
         | --- | --- | --- | --- | --- | --- |\n{alone}{followed}\nThe followers read {events} events. One of them read none.\n"
    ))
}

/// From when to when something was measured.
type Span = (u64, u64);

/// By how many milliseconds heartbeats came later than planned: one interval after the one before.
fn delays(arrivals: &[u64], spans: &[Span]) -> Vec<f64> {
    let is_within = |pair: &&[u64]| spans.iter().any(|(from, to)| *from <= pair[0] && pair[1] <= *to);
    let late = |pair: &[u64]| (pair[1] - pair[0]).saturating_sub(nanos(INTERVAL)) as f64 / 1e6;
    arrivals.windows(2).filter(is_within).map(late).collect()
}

fn row(followers: &str, delays: &[f64]) -> Result<String, Failure> {
    let spread = Spread::of(delays.iter().copied());
    let Spread { count, median, p99, max, .. } =
        spread.ok_or_else(|| Failure::Usage("no heartbeat came in time: write a longer --time".into()))?;
    let late = delays.iter().filter(|delay| **delay > LATE_MS).count();
    Ok(format!("| {followers} | {count} | {median:.2} ms | {p99:.2} ms | {max:.2} ms | {late} |\n"))
}

struct Cluster {
    // Dropped before the folder that they write to.
    _members: Vec<Process>,
    net: Net,
    dir: TempDir,
    interrupt: Interrupt,
}

impl Cluster {
    fn start(interrupt: Interrupt) -> Result<Self, Failure> {
        let failed = |error: std::io::Error| Failure::fault(format!("the cluster can't be started: {error}"));
        let dir = folder_with_gms().map_err(failed)?;
        let bench = std::env::current_exe().map_err(failed)?;
        let gms = dir.path().join(crate::GMS);
        let net = Net::new(SIZE, false)?;
        let join = (0..SIZE).map(|place| net.address(place).to_string()).collect::<Vec<_>>().join(",");
        let timeout = humantime::format_duration(MEMBER_TIMEOUT).to_string();
        let mut members = Vec::new();
        for place in 0..SIZE {
            let mut words: Vec<OsString> = vec![bench.clone().into(), "tethered".into(), gms.clone().into()];
            let (bind, http) = (net.address(place).to_string(), http(&net, place).to_string());
            let name = name(place);
            words.extend(["run", "--name", &name, "--bind", &bind, "--http", &http].map(Into::into));
            words.extend(["--join", &join, "--member-timeout", &timeout, "--trace"].map(Into::into));
            words.push(dir.path().join(&name).into());
            // What they print is of no interest.
            members.push(Process::start(&words, place, Dialect::Lines, dir.path(), channel().0)?);
        }
        Ok(Self { _members: members, net, dir, interrupt })
    }

    fn http(&self, place: usize) -> SocketAddr {
        http(&self.net, place)
    }

    fn client(&self, place: usize) -> Result<Blocking, Failure> {
        Blocking::new(Client::new(&self.http(place).to_string())).map_err(http::failed)
    }

    fn until_ready(&self) -> Result<(), Failure> {
        let deadline = now() + nanos(PATIENCE);
        let members = (0..SIZE).map(|place| self.client(place)).collect::<Result<Vec<_>, _>>()?;
        let is_ready = |view: View| view.state == State::Member && view.members.len() == SIZE;
        while !members.iter().all(|member| member.ask(Client::view).is_ok_and(is_ready)) {
            self.interrupt.check()?;
            if now() > deadline {
                return Err(Failure::fault(format!("the members formed no cluster within {PATIENCE:?}")));
            }
            std::thread::sleep(PAUSE);
        }
        Ok(())
    }

    /// Has the first member check the others for so long. Returns when that was.
    fn tell_events_for(&self, time: Duration) -> Result<Span, Failure> {
        let begun = now();
        let first = self.client(0)?;
        for other in (1..SIZE).cycle() {
            self.interrupt.check()?;
            if now() >= begun + nanos(time) {
                break;
            }
            first.ask(async |client| client.check(&name(other)).await).map_err(http::failed)?;
            std::thread::sleep(PAUSE);
        }
        Ok((begun, now()))
    }

    /// When heartbeats of the first member came to the last one.
    fn arrivals(&self) -> Result<Vec<u64>, Failure> {
        let trace = read_to_string(self.dir.path().join(name(SIZE - 1)));
        let trace = trace.map_err(|error| Failure::fault(format!("the trace can't be read: {error}")))?;
        let first = name(0);
        let steps = trace.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        let heartbeats = steps.filter(|step| {
            step["step"] == "received" && step["answers"] == "nothing" && step["peer"] == first.as_str()
        });
        Ok(heartbeats.filter_map(|step| step["at_ns"].as_u64()).collect())
    }
}

fn http(net: &Net, place: usize) -> SocketAddr {
    SocketAddr::new(net.address(place).ip(), HTTP)
}

fn name(place: usize) -> String {
    format!("m{}", place + 1)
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
