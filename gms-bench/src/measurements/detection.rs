//! Times kills and freezes of real processes on loopback, for criterion.
//!
//! The time runs from the signal until the last survivor knows. In each function, `bench` is the
//! program `gms-bench`, which runs the members.

use std::path::Path;
use std::time::Duration;

use rustix::process::Signal;

use crate::harness::{
    Burden, Failure, Hosts, Interrupt, Members, Setup, System, Tools, Tuning, name, now, read_news,
    seeds_among,
};

/// How long to wait for a removal.
const PATIENCE: Duration = Duration::from_secs(120);
/// The pauses before the first kill, and before each later one.
const FIRST_REST: Duration = Duration::from_secs(1);
const REST: Duration = Duration::from_millis(300);

/// Kills up to a tenth of a new cluster, one member at a time, and returns the time to each removal.
/// The coordinator stays.
///
/// # Errors
///
/// The cluster does not form, or a kill is not noticed.
pub fn time_kills(bench: &Path, tuning: Tuning, size: usize) -> Result<Vec<Duration>, Failure> {
    let (mut cluster, mut times) = (start(bench, tuning, size, &[])?, Vec::new());
    let coordinator = cluster.history(0).last().and_then(|line| cluster.place(line.coordinator?));
    for victim in (0..size).rev().filter(|place| Some(*place) != coordinator).take(size.div_ceil(10)) {
        cluster.watch(if times.is_empty() { FIRST_REST } else { REST })?;
        let [_, removed] = time_signal(&mut cluster, victim, Signal::KILL)?;
        times.push(removed);
    }
    Ok(times)
}

/// Freezes the last member of a new cluster, and returns the times to the warning and the removal.
///
/// # Errors
///
/// The cluster does not form, or the freeze is not noticed.
pub fn time_freeze(bench: &Path, tuning: Tuning, size: usize) -> Result<[Duration; 2], Failure> {
    let mut cluster = start(bench, tuning, size, &["--warnings"])?;
    let timeout = Duration::from_millis(tuning.member_timeout_ms);
    // The freeze comes at a random moment of a heartbeat interval, which is a fifth of the timeout.
    let phase = timeout.mul_f64(fastrand::Rng::with_seed(now()).f64() / 5.0);
    cluster.watch(timeout.min(2 * FIRST_REST) + phase)?;
    time_signal(&mut cluster, size - 1, Signal::STOP)
}

/// Freezes a tenth of a new cluster, one member at a time, and returns the time to each warning.
/// Each member then resumes, which saves the wait for its removal.
///
/// # Errors
///
/// The cluster does not form, or a member is not warned.
pub fn time_warnings(bench: &Path, tuning: Tuning, size: usize) -> Result<Vec<Duration>, Failure> {
    let (mut cluster, mut times) = (start(bench, tuning, size, &["--warnings"])?, Vec::new());
    let (timeout, mut chance) =
        (Duration::from_millis(tuning.member_timeout_ms), fastrand::Rng::with_seed(now()));
    cluster.watch(FIRST_REST)?;
    for victim in (0..size).rev().take(size.div_ceil(10)) {
        // One heartbeat interval lets the last warning end. The freeze comes at a random moment of the next.
        cluster.watch(timeout.mul_f64((1.0 + chance.f64()) / 5.0))?;
        cluster.victims.push(victim);
        let (survivors, begun) = (cluster.survivors(), now());
        let last = |cluster: &Members| {
            let warned = |place: &usize| cluster.warnings(*place, victim, begun).next();
            survivors.iter().try_fold(begun, |last, place| Some(warned(place)?.max(last)))
        };
        cluster.signal(&[victim], Signal::STOP)?;
        cluster.until("all are warned", timeout, |cluster| last(cluster).is_some())?;
        cluster.signal(&[victim], Signal::CONT)?;
        times.extend(last(&cluster).map(|at| Duration::from_nanos(at - begun)));
    }
    Ok(times)
}

fn start(bench: &Path, tuning: Tuning, size: usize, flags: &[&str]) -> Result<Members, Failure> {
    let (tools, system) = (Tools { bench: bench.into(), drivers: None }, System::Gms(tuning));
    let setup = Setup::without_gms(size, Duration::from_millis(tuning.member_timeout_ms))?;
    let hosts = Hosts::new(Setup { bench: bench.into(), ..setup }, Interrupt::default())?;
    let seeds = Vec::from_iter((0..seeds_among(size)).map(|seed| hosts.net.address(seed)));
    let words = |hosts: &Hosts, place| {
        let me = hosts.net.address(place);
        let words = tools.member(&system, Burden::default(), me, &name(place), size, &seeds)?;
        Ok(words.into_iter().chain(flags.iter().map(Into::into)).collect())
    };
    Members::launch(hosts, size, seeds.len(), |_, _| read_news(), words)
}

fn time_signal(cluster: &mut Members, victim: usize, signal: Signal) -> Result<[Duration; 2], Failure> {
    cluster.victims.push(victim);
    let (survivors, begun) = (cluster.survivors(), now());
    cluster.signal(&[victim], signal)?;
    cluster.reaches(PATIENCE, |cluster| cluster.detection(&survivors, victim, begun).is_some())?;
    cluster
        .detection(&survivors, victim, begun)
        .ok_or_else(|| cluster.hosts.give_up("a fault was not noticed"))
}
