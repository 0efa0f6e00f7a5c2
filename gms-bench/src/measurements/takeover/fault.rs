//! What is done to the owner of a job.

use crate::harness::{Hit, guardian_hits};

/// A fault, or a planned end.
#[derive(Clone, Copy, PartialEq, Eq, Debug, clap::ValueEnum, strum::Display)]
#[strum(serialize_all = "kebab-case")]
pub enum Fault {
    /// SIGKILL of `gms lead`
    Kill,
    /// SIGSTOP of `gms lead`, which continues once somebody else has the job
    Stop,
    /// `gms drain`
    Drain,
    /// `gms leave`
    Leave,
    /// `gms remove`
    Remove,
    /// The owner's host is cut off from the others
    Partition,
    /// SIGKILL of all members
    Restart,
    /// SIGSTOP of the program and all that watch over it
    Freeze,
    /// SIGKILL or SIGSTOP of one or two of `gms lead` and its guardians, each combination in turn
    Guardians,
    /// SIGKILL of `gms lead` together with its guardians and the program
    KillTree,
}

impl Fault {
    /// What happens to `gms lead`, its outer and its inner guardian, and the program, in this repetition.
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

    /// Whether somebody else must get the job.
    pub(super) fn moves_the_job(self, repeat: usize) -> bool {
        self != Self::Guardians || self.hits(repeat)[0] != Hit::Nothing
    }
}
