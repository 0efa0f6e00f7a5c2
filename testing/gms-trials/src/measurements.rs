//! The measurements, with a module for each command.
//!
//! - `headline`: runs other commands for the figures that the manual quotes, and writes their
//!   tables.
//! - [`compare`]: detection time, idle cost and false removals of GMS and other membership systems.
//!   It also holds `accuracy` (speed against mistakes), `reaction` (how soon a script starts) and
//!   `recovery` (how soon `--members-only` has the true list).
//! - [`takeover`]: how long a job has no owner after a fault, under `gms lead` and other systems.
//! - `late-writes`: whether a job's frozen or orphaned owner writes after the next one has started.
//! - `clients`: jobs and locks that programs take through a member, compared with etcd.
//! - `cron`: the cost of idle jobs, the delay of due ones, and the traffic of a run.
//! - `floating-ip`: the outage of a floating IP address, compared with keepalived.
//! - `kills`: how fast a cluster of ten detects killed members, in two builds.
//! - `replicas`: how soon identical replicas notice and replace a killed voter.
//! - `flood`: whether a flood of junk traffic hides a member's death.
//! - `followers`: whether subscribers to a member's events delay its heartbeats.

pub(crate) mod clients;
pub mod compare;
pub(crate) mod cron;
pub(crate) mod floating_ip;
pub(crate) mod flood;
pub(crate) mod followers;
pub(crate) mod headline;
pub(crate) mod kills;
pub(crate) mod late_writes;
pub(crate) mod replicas;
pub mod takeover;
