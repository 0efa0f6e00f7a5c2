//! The faults that `gms-bench takeover` injects into the owner of a job.
//!
//! The owner is a chain of four processes: the member `gms lead`, two nested *guardians*, and the
//! job's program. The guardians are watchdogs that end the program if `gms lead` dies or its lease
//! expires.

use crate::harness::{Hit, guardian_hits};

/// A failure or a planned handover.
#[derive(Clone, Copy, PartialEq, Eq, Debug, clap::ValueEnum, strum::Display)]
#[strum(serialize_all = "kebab-case")]
pub enum Fault {
    /// SIGKILL of `gms lead`
    Kill,
    /// SIGSTOP of `gms lead`, until another member has the job
    Stop,
    /// `gms drain`: the owner gives up its jobs, but stays a member
    Drain,
    /// `gms leave`: the owner leaves the cluster
    Leave,
    /// `gms remove`: an operator expels the owner
    Remove,
    /// The owner's host is cut off from the others
    Partition,
    /// SIGKILL of all members
    Restart,
    /// SIGSTOP of `gms lead`, its guardians and the program
    Freeze,
    /// SIGKILL or SIGSTOP of one or two of `gms lead` and its guardians, each combination in turn
    Guardians,
    /// SIGKILL of `gms lead` together with its guardians and the program
    KillTree,
}

impl Fault {
    /// What happens to `gms lead`, its outer and its inner guardian, and the program, in this
    /// repetition.
    pub(super) fn hits(self, repeat: usize) -> [Hit; 4] {
        use Hit::{Kill, Nothing, Stop};
        match self {
            Self::Kill => [Kill, Nothing, Nothing, Nothing],
            Self::Stop => [Stop, Nothing, Nothing, Nothing],
            Self::KillTree => [Kill; 4],
            Self::Freeze => [Stop; 4],
            Self::Guardians => {
                let all = guardian_hits();
                all[repeat % all.len()]
            }
            _ => [Nothing; 4],
        }
    }

    /// Whether the job must get a new owner. It may stay if only guardians are hit.
    pub(super) fn moves_the_job(self, repeat: usize) -> bool {
        self != Self::Guardians || self.hits(repeat)[0] != Hit::Nothing
    }
}
