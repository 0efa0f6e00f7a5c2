//! The scenarios in which `gms-bench compare` tests each membership system.
//!
//! Most make some members fail, the *victims*, and time how long the others take to remove them.

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

/// What is done to a cluster.
#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize, ValueEnum, strum::IntoStaticStr)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum Scenario {
    /// No fault: measures CPU, packets, bytes and memory of each member
    Idle,
    /// SIGKILL of one member other than the leader
    Crash,
    /// SIGKILL of the leader, or of the first member in a system without one
    CrashCoordinator,
    /// SIGKILL of several members at once
    CrashSeveral,
    /// SIGKILL of a member that holds much memory
    CrashHeavy,
    /// SIGABRT of such a member, which writes a core dump
    CrashDump,
    /// SIGSTOP of one member
    Hang,
    /// SIGSTOP of one member, which GMS's watchdog kills after 200 ms
    HangKilled,
    /// One member's host is cut off from the network
    HostLoss,
    /// Several hosts, adjacent in the member list, are cut off at once
    HostLossSeveral,
    /// Bytes per second and time to notice a lost host, at several settings of GMS
    Curve,
    /// Random packet loss at all members
    LossAll,
    /// Random loss of packets to and from one member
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

    /// Whether its only result is the time to remove the victims.
    pub const fn has_victims(self) -> bool {
        !matches!(self, Self::Idle | Self::LossAll | Self::LossOne | Self::Curve)
    }

    /// Whether the victims' processes die. In `HangKilled`, only those of GMS do.
    pub const fn is_crash(self) -> bool {
        matches!(self, Self::Crash | Self::CrashCoordinator | Self::CrashSeveral | Self::HangKilled)
            || self.is_heavy()
    }

    /// Whether it kills one ordinary process.
    pub(super) const fn is_plain_kill(self) -> bool {
        matches!(self, Self::Crash | Self::CrashCoordinator)
    }

    /// Whether the victim holds much memory.
    pub const fn is_heavy(self) -> bool {
        matches!(self, Self::CrashHeavy | Self::CrashDump)
    }

    /// Whether it has several victims.
    pub const fn is_several(self) -> bool {
        matches!(self, Self::CrashSeveral | Self::HostLossSeveral)
    }
}
