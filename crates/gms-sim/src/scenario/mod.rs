//! The description of a run: its members, its network, and its faults with their times.
//!
//! A scenario includes the random seed, so it determines every step of its run. Build one in code,
//! read it from TOML, or generate it with the `mixed` module.

mod check;
mod day;
mod fault;
mod file;
mod job;
mod retired;
mod values;

use std::collections::BTreeMap;
use std::time::Duration;

use gms_core::config::{CrashDetection, HeartbeatRecipients, TimingOverrides};
use serde::{Deserialize, Serialize};

use crate::network::{Host, Link};

pub use crate::network::link::parse_share;
pub use day::{Moment, Row};
pub use fault::Fault;
pub use job::{JobCommand, JobLine, Via};

/// The oldest wire version to which a scenario limits a host.
pub(crate) const WIRE_MIN: u8 = 4;

/// The name of the group of shards that all members share.
pub(crate) const SHARDS: &str = "s";

/// A fault and its time.
#[derive(Clone, PartialEq, Debug)]
pub struct Step {
    /// When the fault happens, counted from time 0. `Start` says what that is.
    pub at: Duration,
    /// What happens.
    pub fault: Fault,
}

/// How a run begins.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Start {
    /// The members form a cluster first, and time 0 comes after that.
    #[default]
    Formed,
    /// All processes start at time 0.
    Together,
}

/// The members' transport. The simulator models how gms-udp and gms-quic reveal a crash, but not
/// what their packets cost.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Transport {
    /// A crash closes the *watch*, a TCP connection that a peer holds open. Datagrams to the dead
    /// process cause ICMP errors.
    #[default]
    Udp,
    /// The same, with the watch as a TCP connection beside QUIC. Members also stagger their
    /// heartbeats.
    Quic,
}

impl Transport {
    /// Whether members rely on watch connections to show a crash. Over QUIC they don't, because a
    /// firewall may block TCP.
    pub const fn watch_shows_crashes(self) -> bool {
        matches!(self, Self::Udp)
    }
}

/// A run's description. [`Scenario::from_toml`] and [`Scenario::to_toml`] read and write it as a
/// file.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct Scenario {
    /// Processes that start at the beginning, on hosts 0, 1, 2, …
    pub members: usize,
    /// The number of *seeds*, the voting members: 1 to 9. They are the first members, or all if
    /// there are fewer.
    pub seeds: usize,
    /// The random seed.
    #[serde(with = "values::seed")]
    pub seed: u64,
    /// The member timeout: how long a member may be silent. Most other times scale with it.
    #[serde(with = "humantime_serde")]
    pub member_timeout: Duration,
    /// Which members get heartbeats. `None` uses the default.
    #[serde(with = "values::recipients", skip_serializing_if = "Option::is_none")]
    pub heartbeat_recipients: Option<HeartbeatRecipients>,
    /// Whether refused connections prove a death. `None` uses the default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub crash_detection: Option<CrashDetection>,
    /// The members' transport.
    pub transport: Transport,
    /// How the run begins.
    pub start: Start,
    /// Length of the first phase, in which faults happen and safety must hold.
    #[serde(with = "humantime_serde", rename = "for")]
    pub run_for: Duration,
    /// The time limit of the second phase, in which the faults end and the cluster must recover.
    /// Zero skips that phase.
    #[serde(with = "humantime_serde", rename = "heal")]
    pub heal_for: Duration,
    /// Whether removed members rejoin under a new id.
    pub rejoin: bool,
    /// The number of roles that all members compete for. Each has one owner at a time.
    pub roles: u16,
    /// The number of shards that the members divide among themselves.
    pub shards: u16,
    /// The network.
    pub network: Link,
    /// Seed lists for hosts that start with a different list from the others.
    #[serde(with = "values::lists", skip_serializing_if = "BTreeMap::is_empty")]
    pub lists: BTreeMap<Host, Vec<Host>>,
    /// The faults.
    #[serde(skip)]
    pub faults: Vec<Step>,
}

impl Default for Scenario {
    /// Five members for a minute in which nothing happens.
    fn default() -> Self {
        Self {
            members: 5,
            seeds: 3,
            seed: 0,
            member_timeout: Duration::from_secs(5),
            heartbeat_recipients: None,
            crash_detection: None,
            transport: Transport::Udp,
            start: Start::Formed,
            run_for: Duration::from_mins(1),
            heal_for: Duration::ZERO,
            rejoin: true,
            roles: 0,
            shards: 0,
            network: Link::default(),
            lists: BTreeMap::new(),
            faults: Vec::new(),
        }
    }
}

impl Scenario {
    /// The timing that processes are started with.
    pub(crate) fn timing(&self) -> TimingOverrides {
        TimingOverrides {
            member_timeout: Some(self.member_timeout),
            heartbeat_recipients: self.heartbeat_recipients,
            crash_detection: self.crash_detection,
            ..TimingOverrides::default()
        }
    }

    /// The rows that the stopwatch plays, in their order. `None` stands for any that fits.
    pub(crate) fn rows(&self) -> Vec<Option<Row>> {
        let row = |step: &Step| if let Fault::Stopwatch { row } = step.fault { Some(row) } else { None };
        self.faults.iter().filter_map(row).collect()
    }

    /// Whether this is a *day*, a run in three phases.
    pub(crate) fn is_day(&self) -> bool {
        !self.rows().is_empty()
    }

    pub(crate) fn is_members_only(&self) -> bool {
        self.faults.iter().any(|step| step.fault == Fault::MembersOnly)
    }

    /// Whether hosts get a `--join` of their own, so that no single list of voters holds for all.
    pub(crate) fn has_own_joins(&self) -> bool {
        self.faults.iter().any(|step| matches!(step.fault, Fault::Join { .. }))
    }

    /// Whether several clusters may work at once, until they reunite.
    pub(crate) fn may_split(&self) -> bool {
        self.faults.iter().any(|step| matches!(step.fault, Fault::MembersOnly | Fault::FalseBootstrap { .. }))
    }

    /// The roles that everybody wants, shards among them.
    pub(crate) fn role_names(&self) -> Vec<String> {
        let shards = (0..self.shards).map(|shard| format!("{SHARDS}/{shard}"));
        (0..self.roles).map(|role| format!("r{role}")).chain(shards).collect()
    }
}

/// What is wrong with a scenario.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ScenarioError {
    /// A value is out of bounds.
    #[error("{0}")]
    Value(String),
    /// The file can't be parsed as a scenario.
    #[error("{0}")]
    File(String),
}
