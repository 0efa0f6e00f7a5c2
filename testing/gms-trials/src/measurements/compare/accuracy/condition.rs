//! The conditions under which `gms-bench accuracy` counts mistakes.
//!
//! The pauses follow an idea of Lifeguard: a slow member misses answers, and
//! then accuses healthy ones. The one-way faults follow Rapid.

use std::time::Duration;

use gms_lab::{Filter, Packets};
use rustix::process::Signal;
use serde::Serialize;

use super::{MEMBERS, Members};
use crate::harness::{Failure, nanos, now};

/// The places that pauses and one-way faults hit: a voter and another member.
const IMPAIRED: [usize; 2] = [4, 5];
/// The lengths of the pauses in milliseconds, each followed by the time until the next.
const PAUSES_MS: [u64; 8] = [125, 1000, 500, 1000, 2000, 1000, 8000, 1000];
/// How long a host receives nothing, and then everything.
const FLIP: Duration = Duration::from_secs(20);

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, clap::ValueEnum, strum::Display)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Condition {
    #[strum(to_string = "no loss")]
    Loss0,
    #[strum(to_string = "5 % loss")]
    Loss5,
    #[strum(to_string = "20 % loss")]
    Loss20,
    #[strum(to_string = "paused members")]
    Pauses,
    #[strum(to_string = "one-way faults")]
    OneWay,
}

impl Condition {
    /// Whether it singles out the member at this place, so that removing it is no mistake.
    pub(super) fn impairs(self, place: usize) -> bool {
        matches!(self, Self::Pauses | Self::OneWay) && IMPAIRED.contains(&place)
    }
}

/// Keeps a cluster under a condition. A fault that comes and goes is on in the even phases.
pub(super) struct Injector {
    condition: Condition,
    next_phase: usize,
    next_at: u64,
}

impl Injector {
    pub(super) fn start(condition: Condition, cluster: &mut Members) -> Result<Self, Failure> {
        let (lab, all) = (cluster.hosts.net.lab()?, Vec::from_iter(1..=MEMBERS));
        match condition {
            Condition::Loss5 => lab.lose_from(&all, 5)?,
            Condition::Loss20 => lab.lose_from(&all, 20)?,
            Condition::OneWay => lab.lose_from(&[IMPAIRED[1] + 1], 80)?,
            Condition::Loss0 | Condition::Pauses => {}
        }
        Ok(Self { condition, next_phase: 0, next_at: 0 })
    }

    /// Collects the members' reports until `done`, at most for `longest`.
    pub(super) fn run(
        &mut self,
        cluster: &mut Members,
        longest: Duration,
        done: impl Fn(&Members) -> bool,
    ) -> Result<(), Failure> {
        let end = now() + nanos(longest);
        while now() < end && !done(cluster) {
            if now() >= self.next_at {
                self.next_at = nanos(self.advance(cluster)?).saturating_add(now());
            }
            cluster.reaches(Duration::from_nanos(end.min(self.next_at).saturating_sub(now())), &done)?;
        }
        Ok(())
    }

    /// Begins the next phase, and returns its length.
    fn advance(&mut self, cluster: &mut Members) -> Result<Duration, Failure> {
        let (phase, is_on) = (self.next_phase, self.next_phase.is_multiple_of(2));
        self.next_phase += 1;
        match self.condition {
            Condition::Pauses => {
                cluster.signal(&IMPAIRED, if is_on { Signal::STOP } else { Signal::CONT })?;
                Ok(Duration::from_millis(PAUSES_MS[phase % PAUSES_MS.len()]))
            }
            Condition::OneWay => {
                let cut = |from| Filter { from, to: IMPAIRED[0] + 1, packets: Packets::All, percent: 100 };
                let cuts = if is_on { (1..=MEMBERS).map(cut).collect() } else { Vec::new() };
                cluster.hosts.net.lab()?.set_filters(&cuts)?;
                Ok(FLIP)
            }
            _ => Ok(Duration::MAX),
        }
    }
}
