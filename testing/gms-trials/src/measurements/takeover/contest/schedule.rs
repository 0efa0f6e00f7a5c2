//! Repeats one kind of fault on every system in the failover comparison, and records the times.
//!
//! Each system (an `Entrant`) runs a job on one of three hosts. A round waits until the system is
//! healthy, injects the fault (a `Case`) into the job's holder, times the takeover, and repairs the
//! damage.
//!
//! Takeovers last from milliseconds to many seconds. Running systems in parallel would disturb the
//! fast ones, and running them one by one would take too long. So one thread steps a state machine
//! for each system. It sleeps briefly after each fault, which gives a fast takeover the machine to
//! itself. While a slow one waits for its timeout, the thread serves the other systems.

use std::thread::sleep;
use std::time::Duration;

use super::entrant::{Blow, Entrant, GLANCE};
use super::report::{Case, PATIENCE, Round, time};
use crate::harness::rivals::{HOSTS, Leader};
use crate::harness::{Failure, nanos, now, tell};

/// The polling interval.
pub(super) const ASK_AGAIN: Duration = Duration::from_millis(50);
/// How long the thread sleeps after a fault, unless the takeover completes sooner.
const QUIET: Duration = Duration::from_millis(200);
/// How long the thread waits for a repaired system to be healthy, before it serves the others.
const START: Duration = Duration::from_millis(600);
/// The number of rounds that a system gets even after the deadline, unless a takeover timed out.
const ROUNDS_MIN: usize = 5;

/// What a system is waiting for: to be healthy (`Recovering`), for its next fault (`Resting`), or
/// for a takeover (`Hit`).
#[derive(Clone, Copy, Debug)]
enum State {
    Recovering,
    Resting { until: u64 },
    Hit(Blow),
    Done,
}

struct Schedule {
    case: Case,
    repeats: usize,
    deadline: u64,
    chance: fastrand::Rng,
}

/// Measures `case` on each system, `repeats` times or for about `time`. Adds the results to each
/// entrant's `row`.
pub(super) fn run(
    entrants: &mut [Entrant],
    case: Case,
    repeats: usize,
    time: Duration,
) -> Result<(), Failure> {
    let chance = fastrand::Rng::with_seed(now());
    let mut schedule = Schedule { case, repeats, deadline: now() + nanos(time), chance };
    let takes_part = |entrant: &&mut Entrant| case != Case::Freeze || entrant.recipe.is_replicated();
    let mut all: Vec<_> =
        entrants.iter_mut().filter(takes_part).map(|entrant| (entrant, State::Recovering)).collect();
    while !all.is_empty() {
        // Shuffle, so that no system always runs right after the same one.
        schedule.chance.shuffle(&mut all);
        for (entrant, state) in &mut all {
            entrant.read()?;
            *state = match *state {
                State::Recovering => schedule.rest(entrant)?,
                State::Resting { until } if now() >= until => schedule.hit(entrant)?,
                State::Hit(blow) => schedule.collect(entrant, blow)?,
                other => other,
            };
        }
        all.retain(|(_, state)| !matches!(state, State::Done));
        sleep(ASK_AGAIN);
    }
    Ok(())
}

impl Schedule {
    /// Decides when the next fault comes, once the system is ready.
    fn rest(&mut self, entrant: &mut Entrant) -> Result<State, Failure> {
        if entrant.ready()?.is_none() {
            return Ok(State::Recovering);
        }
        let times: Vec<Option<f64>> = entrant.row.rounds_of(self.case).map(|round| round.ms).collect();
        let is_enough = times.len() >= ROUNDS_MIN || times.contains(&None);
        if times.len() >= self.repeats || (is_enough && now() > self.deadline) {
            return Ok(State::Done);
        }
        // The faults should cover the time between two heartbeats. Those are less than half a
        // takeover apart, so that is the range of the delay.
        let spread_ms = times.last().copied().flatten().map_or(1000.0, |ms| (ms / 2.0).min(4000.0));
        // Any five rounds in a row hit each fifth of it. The point within a fifth is random, because
        // equal steps could match a system's interval.
        let share = ((times.len() % ROUNDS_MIN) as f64 + self.chance.f64()) / ROUNDS_MIN as f64;
        Ok(State::Resting { until: now() + nanos(QUIET) + (share * spread_ms * 1e6) as u64 })
    }

    /// Injects the fault, or first moves the job if it is on the wrong host for this case.
    ///
    /// A freeze must hit the leader's host, and a host loss must hit another.
    fn hit(&mut self, entrant: &mut Entrant) -> Result<State, Failure> {
        let Some((holder, leader)) = entrant.ready()? else { return Ok(State::Recovering) };
        let better_place = match (self.case, leader) {
            (Case::Freeze, Leader::At(place)) if place != holder.place => Some(place),
            (Case::HostLoss, Leader::At(place)) if place == holder.place => Some((place + 1) % HOSTS),
            _ => None,
        };
        if better_place.is_some_and(|place| entrant.recipe.move_job(&entrant.cluster, place)) {
            return Ok(State::Recovering);
        }
        let blow = entrant.hit(if better_place.is_some() { Case::Handover } else { self.case }, holder)?;
        while now() < blow.at + nanos(QUIET) && entrant.programs.successor(blow.place, blow.at).is_none() {
            sleep(ASK_AGAIN);
            entrant.read()?;
        }
        if better_place.is_some() { self.repair(entrant, blow) } else { self.collect(entrant, blow) }
    }

    /// Records the takeover if it is over.
    fn collect(&mut self, entrant: &mut Entrant, blow: Blow) -> Result<State, Failure> {
        let read_at = now();
        entrant.revive(Some(blow.place))?;
        let (ms, overlaps) = match entrant.programs.successor(blow.place, blow.at) {
            // The old program needs a moment to show that it still works.
            Some((next, overlaps)) if read_at > next.first + nanos(GLANCE) => {
                (Some((next.first - blow.at) as f64 / 1e6), overlaps)
            }
            None if read_at > blow.at + nanos(PATIENCE) => (None, false),
            _ => return Ok(State::Hit(blow)),
        };
        entrant.row.rounds.push(Round { case: self.case, ms, overlaps });
        let took = ms.map_or_else(|| "no takeover".into(), time);
        let note = if overlaps { ", the old program still ran" } else { "" };
        tell(&format!("{:<26}{:<22}{took}{note}", self.case.title(), entrant.row.name()));
        self.repair(entrant, blow)
    }

    fn repair(&mut self, entrant: &mut Entrant, blow: Blow) -> Result<State, Failure> {
        entrant.repair(blow)?;
        let deadline = now() + nanos(START);
        loop {
            sleep(ASK_AGAIN);
            let state = self.rest(entrant)?;
            if !matches!(state, State::Recovering) || now() > deadline {
                return Ok(state);
            }
        }
    }
}
