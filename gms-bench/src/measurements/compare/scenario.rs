//! The faults that are compared.

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

/// What is done to a cluster.
#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize, ValueEnum, strum::IntoStaticStr)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum Scenario {
    /// Nothing: CPU, packets, bytes and memory of each member
    Idle,
    /// SIGKILL of one member that is not in charge
    Crash,
    /// SIGKILL of the member in charge; of the one joined first where nobody is
    CrashCoordinator,
    /// SIGKILL of several members at once
    CrashSeveral,
    /// SIGKILL of a member that holds much memory
    CrashHeavy,
    /// SIGABRT of such a member, which writes a core dump
    CrashDump,
    /// SIGSTOP of one member
    Hang,
    /// The same, where members of GMS have a hang timeout of 200 ms
    HangKilled,
    /// Nothing gets from or to one member's host
    HostLoss,
    /// The same for several hosts at one moment, neighbours in the view
    HostLossSeveral,
    /// Bytes per second and time to notice a lost host, at several settings of GMS
    Curve,
    /// Packets of all members are lost by chance
    LossAll,
    /// Packets to and from one member are lost by chance
    LossOne,
}

impl Scenario {
    /// All of them, in the order in which they are run.
    pub fn all() -> impl Iterator<Item = Self> {
        Self::value_variants().iter().copied()
    }

    /// Its name on the command line and in reports.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// Whether it needs a network of namespaces.
    pub const fn needs_lab(self) -> bool {
        matches!(self, Self::HostLoss | Self::HostLossSeveral | Self::LossAll | Self::LossOne | Self::Curve)
    }

    /// Whether it has victims whose removal is waited for.
    pub const fn has_victims(self) -> bool {
        !matches!(self, Self::Idle | Self::LossAll | Self::LossOne | Self::Curve)
    }

    /// Whether processes end.
    pub const fn is_crash(self) -> bool {
        matches!(self, Self::Crash | Self::CrashCoordinator | Self::CrashSeveral | Self::HangKilled)
            || self.is_heavy()
    }

    /// Whether the victim holds much memory.
    pub const fn is_heavy(self) -> bool {
        matches!(self, Self::CrashHeavy | Self::CrashDump)
    }

    /// Whether it takes away several at once.
    pub const fn is_several(self) -> bool {
        matches!(self, Self::CrashSeveral | Self::HostLossSeveral)
    }
}
