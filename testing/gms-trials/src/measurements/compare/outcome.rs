//! The result of one run of `gms-bench compare`, as stored in `report.json`.
//!
//! A run tests one membership system in one scenario. The *victims* are the members that its fault
//! hits, and the others are *survivors*.

use serde::{Deserialize, Serialize};

/// One run.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Run {
    /// The scenario that was run.
    pub scenario: crate::measurements::compare::scenario::Scenario,
    /// The system under test.
    pub system: crate::harness::System,
    /// How many members there were.
    pub members: usize,
    /// Which repetition, from 1.
    pub repeat: usize,
    /// Whether the members had a key or certificates. Reports without this field had none.
    #[serde(default)]
    pub credentials: bool,
    /// The result.
    pub outcome: Outcome,
}

/// The result of a run. Its kind depends on the scenario.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// The detection times of a fault.
    Noticed(Noticed),
    /// The false removals under packet loss.
    Watched(Watched),
    /// The cost of an idle cluster.
    Idle(Idle),
    /// One point on the curve of traffic against detection time.
    Curve {
        /// The idle cost before the fault.
        idle: Idle,
        /// The detection times of a lost host.
        noticed: Noticed,
    },
    /// The run failed with this error message.
    Failed(String),
}

/// How fast the survivors detected a fault.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub struct Noticed {
    /// How many victims there were.
    pub victims: usize,
    /// Seconds from the fault until each survivor had dropped all victims. `None` if it timed out.
    pub survivors_s: Vec<Option<f64>>,
    /// The longest of those times. `None` if any survivor timed out.
    pub last_s: Option<f64>,
    /// Seconds until the last survivor was warned of a lost host. Only GMS has early warnings.
    #[serde(default)]
    pub warned_s: Option<f64>,
    /// The most versions of the member list that a survivor went through, if the system numbers
    /// them.
    pub views: Option<u64>,
    /// How many times a survivor dropped another survivor.
    pub false_reports: usize,
}

/// The false removals under packet loss, during which all members stay alive.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Watched {
    /// How many times a member dropped another.
    pub false_reports: usize,
    /// How many distinct members were dropped.
    pub members_reported: usize,
}

/// The cost of an idle member. CPU time and traffic are per second, averaged over all members.
#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
pub struct Idle {
    /// Milliseconds of processor time.
    pub cpu_ms: f64,
    /// How often a thread was woken; `None` in reports before 0.1.11.
    #[serde(default)]
    pub wake_ups: Option<f64>,
    /// Packets sent; `None` where members share an interface.
    pub packets: Option<f64>,
    /// Bytes sent, with Ethernet headers.
    pub bytes: Option<f64>,
    /// Resident memory in MiB, of the largest member.
    pub rss_mib: f64,
    /// The part of that which is no mapped file; `None` in reports before 0.1.11.
    #[serde(default)]
    pub private_mib: Option<f64>,
    /// How many times a member dropped another during the measurement.
    pub false_reports: usize,
}
