//! Chooses the faults of one run of `gms-bench scale`, with their victims and moments.
//!
//! No victim comes back, so a small cluster has too few members for all samples. The kinds of fault
//! then share them. Whatever was asked for and can't be measured gets a reason.

use clap::ValueEnum as _;
use serde::Serialize;

use super::Contender;
use super::crowd::LONER;
use crate::harness::phase;

/// What is done to a cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, clap::ValueEnum, strum::Display)]
#[serde(rename_all = "snake_case")]
pub(super) enum Fault {
    #[strum(to_string = "a kill")]
    Kill,
    #[strum(to_string = "a leave")]
    Leave,
    #[strum(to_string = "a freeze")]
    Freeze,
    #[strum(to_string = "a lost host")]
    LoseHost,
    #[strum(to_string = "coordinator killed")]
    KillCoordinator,
    #[strum(to_string = "a tenth killed")]
    KillTenth,
}

impl Fault {
    const fn is_repeated(self) -> bool {
        matches!(self, Self::Kill | Self::Leave | Self::Freeze)
    }
}

/// The cluster that gets the faults.
pub(super) struct Target {
    pub(super) system: Contender,
    pub(super) members: usize,
    pub(super) coordinator: Option<usize>,
    pub(super) in_lab: bool,
}

impl Target {
    /// Why `fault` can't be measured here, if it can't.
    fn obstacle(&self, fault: Fault) -> Option<&'static str> {
        match fault {
            Fault::Leave if !self.system.is_program() => Some("only gms run leaves at SIGTERM"),
            Fault::Freeze | Fault::LoseHost if self.system == Contender::Bare => Some("it has no timeout"),
            Fault::LoseHost if !self.in_lab => Some("that needs network namespaces"),
            Fault::KillCoordinator if self.coordinator.is_none() => Some("it has no coordinator"),
            Fault::KillTenth if self.coordinator.is_none() => Some("that tests the ring of GMS"),
            _ => None,
        }
    }
}

/// One fault to inject.
pub(super) struct Step {
    pub(super) fault: Fault,
    pub(super) victims: Vec<usize>,
    pub(super) phase: f64,
}

/// The faults of a run in their order, and what is left out.
#[derive(Default)]
pub(super) struct Schedule {
    pub(super) steps: Vec<Step>,
    pub(super) left_out: Vec<String>,
}

impl Schedule {
    pub(super) fn new(target: &Target, asked: &[Fault], repeats: usize, seed: u64) -> Self {
        let mut schedule = Self::default();
        let mut possible = Vec::new();
        for &fault in Fault::value_variants().iter().filter(|fault| asked.contains(fault)) {
            match target.obstacle(fault) {
                Some(why) => schedule.left_out.push(format!("{fault}, because {why}")),
                None => possible.push(fault),
            }
        }
        // The last tenth to start are mostly neighbours in the ring, so the members that watch them
        // die too.
        let members = target.members;
        let tenth = members - members / 10;
        let mut spare = Vec::from_iter(LONER + 1..tenth);
        fastrand::Rng::with_seed(seed).shuffle(&mut spare);
        let mut kinds_left = possible.iter().filter(|fault| fault.is_repeated()).count();
        for fault in possible {
            let samples = match fault {
                Fault::LoseHost => vec![vec![LONER]],
                Fault::KillCoordinator => vec![Vec::from_iter(target.coordinator)],
                Fault::KillTenth => vec![Vec::from_iter(tenth..members)],
                Fault::Kill | Fault::Leave | Fault::Freeze => {
                    let share = spare.len().div_ceil(kinds_left).min(repeats);
                    kinds_left -= 1;
                    spare.drain(..share).map(|place| vec![place]).collect()
                }
            };
            let count = samples.len();
            if fault.is_repeated() && count < repeats {
                let missing = format!("{} of {repeats} samples of {fault}", repeats - count);
                schedule.left_out.push(format!("{missing}, because {members} members are too few"));
            }
            for (sample, victims) in samples.into_iter().enumerate() {
                schedule.steps.push(Step { fault, victims, phase: phase::of(sample, count) });
            }
        }
        schedule
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    const TEN: Target =
        Target { system: Contender::Program, members: 10, coordinator: Some(0), in_lab: true };

    #[test]
    fn kills_leave_victims_for_the_freezes() {
        let schedule = Schedule::new(&TEN, &[Fault::Kill, Fault::Freeze], 5, 1);
        let freezes = schedule.steps.iter().filter(|step| step.fault == Fault::Freeze);
        assert_eq!(Vec::from_iter(freezes.map(|step| step.phase)), [0.25, 0.75]);
        assert_eq!(
            schedule.left_out,
            [
                "2 of 5 samples of a kill, because 10 members are too few",
                "3 of 5 samples of a freeze, because 10 members are too few"
            ]
        );
    }

    #[test]
    fn each_fault_has_victims_or_a_reason() {
        let bare = Target { system: Contender::Bare, coordinator: None, ..TEN };
        for target in [TEN, Target { in_lab: false, ..TEN }, bare] {
            let Schedule { steps, left_out } = Schedule::new(&target, Fault::value_variants(), 5, 1);
            for fault in Fault::value_variants() {
                let is_measured = steps.iter().any(|step| step.fault == *fault);
                let has_reason = left_out.iter().any(|note| note.starts_with(&format!("{fault}, because")));
                assert_ne!(is_measured, has_reason, "{fault}: {left_out:?}");
            }
            let victims = Vec::from_iter(steps.into_iter().flat_map(|step| step.victims));
            assert_eq!(BTreeSet::from_iter(&victims).len(), victims.len());
        }
    }
}
