//! Times kills and freezes of real processes on loopback, for criterion.
//!
//! The time runs from the signal until the last survivor knows. The coordinator is never the
//! victim. It gets everybody's heartbeats, so the benchmark asks it when they arrive, and then
//! spreads the faults evenly between two of them.

use std::ffi::OsString;
use std::path::Path;
use std::sync::Barrier;
use std::time::Duration;

use rustix::process::Signal;

use super::summary::SAMPLES;
use crate::harness::{
    Failure, Hosts, Interrupt, Members, Setup, Tuning, nanos, now, phase, read_news, seeds_among,
};

/// How long to wait for a removal.
const PATIENCE: Duration = Duration::from_mins(1);
/// The member timeout, in default heartbeat intervals.
const INTERVALS: u32 = 5;
/// How long a new cluster rests, so that its members' last messages are regular heartbeats.
const CALM: Duration = Duration::from_secs(2);
/// A cluster that serves only one kill rests less, because many are needed in a row. Its members
/// send regular heartbeats from their last view on.
const BRIEF_CALM: Duration = Duration::from_millis(600);
/// The least pause between a removal and the next kill.
const REST: Duration = Duration::from_millis(200);
/// How many victims may be frozen for one sample of a warning.
const WARNING_TRIES: usize = 3;
/// The time between the starts of clusters that run side by side.
const STAGGER: Duration = Duration::from_millis(60);

/// How to start the members of a cluster.
#[derive(Clone, Copy, Debug)]
pub struct Recipe<'a> {
    /// The program `gms-bench`, which ties the members to this process.
    pub bench: &'a Path,
    /// A program with the command `member` of `gms-bench`. It may know more transports.
    pub program: &'a Path,
    /// The transport's name.
    pub transport: &'a str,
    /// The member timeout.
    pub timeout: Duration,
    /// Ends the measurement early.
    pub interrupt: &'a Interrupt,
}

/// Returns the times from [`SAMPLES`] kills to their removals.
///
/// The kills come one at a time. A new cluster replaces one that has lost a tenth of its members.
///
/// # Errors
///
/// A cluster does not form, or a kill is not noticed.
pub fn time_kills(recipe: Recipe<'_>, size: usize) -> Result<Vec<Duration>, Failure> {
    // Three slices leave time for a kill and its rest, so few kills wait for the next interval.
    let (phases, mut times) = (Vec::from_iter(phase::spread(SAMPLES, 3)), Vec::new());
    let per_cluster = size.div_ceil(10);
    for phases in phases.chunks(per_cluster) {
        let mut cluster = Cluster::start(recipe, size, &[])?;
        cluster.find_heartbeats(if per_cluster == 1 { BRIEF_CALM } else { CALM })?;
        for phase in phases {
            let [_, removed] = cluster.time_removal(*phase, Signal::KILL)?;
            times.push(removed);
        }
    }
    Ok(times)
}

/// Returns the times from [`SAMPLES`] freezes to their warnings and removals, for each size.
///
/// Each freeze has its own cluster. All run side by side, because they only wait for timeouts.
///
/// # Errors
///
/// A cluster does not form, or a freeze is not noticed.
pub fn time_freezes(recipe: Recipe<'_>, sizes: &[usize]) -> Result<Vec<Vec<[Duration; 2]>>, Failure> {
    let together = Barrier::new(sizes.len() * SAMPLES);
    let freeze = |size, phase| {
        let mut cluster = Cluster::start(recipe, size, &["--warnings"]);
        // Starting or ending a cluster takes CPU time, so none may do that while another measures.
        together.wait();
        let times = cluster.as_mut().map_err(|failure| failure.clone()).and_then(|it| it.time_freeze(phase));
        together.wait();
        times
    };
    std::thread::scope(|scope| {
        let start = |size, phase| {
            std::thread::sleep(STAGGER);
            scope.spawn(move || freeze(size, phase))
        };
        let start_all = |size: &usize| Vec::from_iter(phase::spread(SAMPLES, 1).map(|at| start(*size, at)));
        let running = Vec::from_iter(sizes.iter().map(start_all));
        let results = running.into_iter().map(|clusters| {
            clusters.into_iter().map(|cluster| cluster.join().expect("a run does not panic")).collect()
        });
        results.collect()
    })
}

/// Freezes one member of a new cluster of `gms-bench member`, midway between two heartbeats.
/// Returns the times to the warning and the removal.
///
/// # Errors
///
/// The cluster does not form, or the freeze is not noticed.
pub fn time_freeze(bench: &Path, tuning: Tuning, size: usize) -> Result<[Duration; 2], Failure> {
    let timeout = Duration::from_millis(tuning.member_timeout_ms);
    let interrupt = &Interrupt::default();
    let recipe = Recipe { bench, program: bench, transport: tuning.carrier.name(), timeout, interrupt };
    Cluster::start(recipe, size, &["--warnings"])?.time_freeze(0.5)
}

/// Returns the times from [`SAMPLES`] freezes in one cluster to their warnings.
///
/// The freezes come one at a time. Each victim then resumes, which saves the wait for its removal.
///
/// # Errors
///
/// The cluster is too small or does not form, or a member is not warned.
pub fn time_warnings(recipe: Recipe<'_>, size: usize) -> Result<Vec<Duration>, Failure> {
    let mut cluster = Cluster::start(recipe, size, &["--warnings"])?;
    cluster.find_heartbeats(CALM)?;
    let sample = |phase| {
        // A stall can cause a false warning of the victim before its freeze, and then no second one
        // comes. That should cost one sample, not the cluster.
        for _ in 0..WARNING_TRIES {
            if let Some(time) = cluster.time_warning(phase)? {
                return Ok(time);
            }
        }
        Err(cluster.members.hosts.give_up("some members are not warned: is the machine overloaded?"))
    };
    phase::spread(SAMPLES, 1).map(sample).collect()
}

/// A cluster, and when its members send their heartbeats.
struct Cluster {
    members: Members,
    timeout: Duration,
    /// The places that may still be hit, each with the time of one of its heartbeats.
    targets: Vec<(usize, u64)>,
    /// The earliest moment for the next fault.
    rested_at: u64,
}

impl Cluster {
    /// Starts members with these extra `flags`, and waits until each sees all.
    fn start(recipe: Recipe<'_>, size: usize, flags: &[&str]) -> Result<Self, Failure> {
        let Recipe { bench, program, transport, timeout, interrupt } = recipe;
        let setup = Setup { bench: bench.into(), ..Setup::without_gms(size, timeout)? };
        let (hosts, seeds) = (Hosts::new(setup, interrupt.clone())?, seeds_among(size));
        let timeout_flag = format!("--member-timeout={}ms", timeout.as_millis());
        let common = [&["member", "--transport", transport, &timeout_flag, "--contacts"], flags].concat();
        let words = |hosts: &Hosts, place| {
            let mut words = vec![OsString::from(program)];
            words.extend(common.iter().map(OsString::from));
            words.extend(
                [place].into_iter().chain(0..seeds).map(|it| hosts.net.address(it).to_string().into()),
            );
            Ok(words)
        };
        let members = Members::launch(hosts, size, seeds, |_, _| read_news(), words)?;
        Ok(Self { members, timeout, targets: Vec::new(), rested_at: 0 })
    }

    /// Lets the cluster rest for `calm`, and then asks the coordinator when it last heard each member.
    fn find_heartbeats(&mut self, calm: Duration) -> Result<(), Failure> {
        let members = &mut self.members;
        members.watch(calm)?;
        let coordinator = members.history(0).last().and_then(|line| members.place(line.coordinator?));
        let coordinator = coordinator.unwrap_or(0);
        let heard = members.last_heard(coordinator)?.into_iter().enumerate();
        // The coordinator does not hear itself, so it is no target.
        self.targets = heard.filter_map(|(place, at)| Some((place, at?))).collect();
        Ok(())
    }

    /// Lets a new cluster rest, and then freezes one member until it is removed.
    fn time_freeze(&mut self, phase: f64) -> Result<[Duration; 2], Failure> {
        self.find_heartbeats(CALM)?;
        self.time_removal(phase, Signal::STOP)
    }

    /// Sends `signal` to the next victim at this `phase`. Returns its place, and the time.
    fn hit(&mut self, phase: f64, signal: Signal) -> Result<(usize, u64), Failure> {
        // The first places are the voters, so they come last.
        let target = self.targets.pop();
        let (victim, heartbeat) = target.ok_or_else(|| self.members.hosts.give_up("no victim is left"))?;
        let interval = nanos(self.timeout / INTERVALS);
        let moment = phase::next_moment(heartbeat, interval, phase, self.rested_at.max(now()));
        self.members.watch(Duration::from_nanos(moment.saturating_sub(now())))?;
        self.members.victims.push(victim);
        let begun = now();
        self.members.signal(&[victim], signal)?;
        Ok((victim, begun))
    }

    /// Returns the times from a fault to the last warning, and to the last removal.
    fn time_removal(&mut self, phase: f64, signal: Signal) -> Result<[Duration; 2], Failure> {
        let (victim, begun) = self.hit(phase, signal)?;
        let survivors = self.members.survivors();
        let times = |members: &Members| members.detection(&survivors, victim, begun);
        self.members.reaches(PATIENCE, |members| times(members).is_some())?;
        self.rested_at = now() + nanos(REST);
        times(&self.members).ok_or_else(|| self.members.hosts.give_up("a fault was not noticed"))
    }

    /// Freezes a member until all are warned, and returns how long that took, or `None` if too long.
    fn time_warning(&mut self, phase: f64) -> Result<Option<Duration>, Failure> {
        let (victim, begun) = self.hit(phase, Signal::STOP)?;
        let survivors = self.members.survivors();
        let last = |members: &Members| {
            let warned = |place: &usize| members.warnings(*place, victim, begun).next();
            survivors.iter().try_fold(begun, |last, place| Some(warned(place)?.max(last)))
        };
        // The victim must resume before its removal, which would disturb the next samples.
        let longest = self.timeout - self.timeout / INTERVALS;
        self.members.reaches(longest, |members| last(members).is_some())?;
        self.members.signal(&[victim], Signal::CONT)?;
        // Voters spread warnings on a budget (fd-38). After shorter rests, it would run out and delay
        // the last samples.
        self.rested_at = now() + nanos(self.timeout / INTERVALS);
        Ok(last(&self.members).map(|at| Duration::from_nanos(at - begun)))
    }
}
