//! A run's description: members, network, faults and their times. A scenario and a seed define a run.

mod check;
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
pub use fault::Fault;
pub use job::{JobCommand, JobLine, Via};

/// The group of shards that everybody shares.
pub(crate) const SHARDS: &str = "s";

/// A fault and its time.
#[derive(Clone, PartialEq, Debug)]
pub struct Step {
    /// When, from the beginning of the run's first phase.
    pub at: Duration,
    /// What.
    pub fault: Fault,
}

/// How a run begins.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Start {
    /// All members are in one view when time begins to count.
    #[default]
    Formed,
    /// All processes start when time begins to count.
    Together,
}

/// What the members speak over: what it shows of a death, as gms-udp and gms-quic do, and not what its packets cost.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Transport {
    /// Watch connections end when a process dies, and ICMP errors answer datagrams.
    #[default]
    Udp,
    /// The same, through a TCP connection beside QUIC. Members also take turns with their heartbeats.
    Quic,
}

impl Transport {
    /// Whether members rely on watch connections to show a crash. Over QUIC they don't, because a firewall may block TCP.
    pub const fn watch_shows_crashes(self) -> bool {
        matches!(self, Self::Udp)
    }
}

/// A run's description. [`Scenario::from_toml`] and [`Scenario::to_toml`] read and write it as a file.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(default)]
pub struct Scenario {
    /// Processes that start at the beginning, on hosts 0, 1, 2, …
    pub members: usize,
    /// How many of the first members are the seeds, which vote; 1 to 9. All, if there are fewer.
    pub seeds: usize,
    /// The run's seed.
    #[serde(with = "values::seed")]
    pub seed: u64,
    /// T.
    #[serde(with = "humantime_serde")]
    pub member_timeout: Duration,
    /// Who gets heartbeats. None: the default.
    #[serde(with = "values::recipients", skip_serializing_if = "Option::is_none")]
    pub heartbeat_recipients: Option<HeartbeatRecipients>,
    /// Whether refused connections prove a death. None: the default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub crash_detection: Option<CrashDetection>,
    /// What the members speak over.
    pub transport: Transport,
    /// How the run begins.
    pub start: Start,
    /// Length of the first phase, in which faults happen and safety must hold.
    #[serde(with = "humantime_serde", rename = "for")]
    pub run_for: Duration,
    /// Longest time of the second phase, in which everything works again and progress must follow; zero: none.
    #[serde(with = "humantime_serde", rename = "heal")]
    pub heal_for: Duration,
    /// Whether excluded members come back as new incarnations.
    pub rejoin: bool,
    /// How many roles everybody wants.
    pub roles: u16,
    /// How many shards everybody shares.
    pub shards: u16,
    /// The network.
    pub network: Link,
    /// Hosts whose processes are started with another seed list than the others, and the hosts that it names.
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
            run_for: Duration::from_secs(60),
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
    /// The file is no scenario.
    #[error("{0}")]
    File(String),
}
