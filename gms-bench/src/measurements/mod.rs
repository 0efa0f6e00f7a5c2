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
//! - [`scale`]: clusters of up to a thousand processes.
//! - `kills`: how fast a cluster of ten detects killed members, in two builds.
//! - `replicas`: how soon identical replicas notice and replace a killed voter.
//! - `flood`: whether a flood of junk traffic hides a member's death.
//! - `followers`: whether subscribers to a member's events delay its heartbeats.
//! - [`limits`]: heartbeat throughput, compared with a plain socket loop and with quinn alone.
//!
//! Three modules serve `cargo bench -p gms-bench`. [`stage`] has one real node among fake
//! peers, [`together`] has a whole cluster in one process, and [`summary`] prints the final table.

pub(crate) mod clients;
pub mod compare;
pub(crate) mod cron;
pub(crate) mod floating_ip;
pub(crate) mod flood;
pub(crate) mod followers;
pub(crate) mod headline;
pub(crate) mod kills;
pub(crate) mod late_writes;
pub mod limits;
pub(crate) mod replicas;
pub mod scale;
pub mod stage;
pub mod summary;
pub mod takeover;
pub mod together;
