//! The measurements: a module for each command.
//!
//! | command | measures |
//! | --- | --- |
//! | `headline` | all that the manual quotes; it runs the commands below and writes their tables |
//! | [`compare`] | detection times, idle cost and false removals, for GMS and other membership systems |
//! | [`takeover`] | how long a job has no owner after a fault, for `gms lead` and other systems |
//! | `late-writes` | whether a frozen or orphaned owner writes after the next one has started |
//! | `clients` | roles and locks that programs take through a member, compared with etcd |
//! | `cron` | the cost of idle jobs, the delay of due ones, and the traffic of a run |
//! | `floating-ip` | the outage of a floating address, compared with keepalived |
//! | [`scale`] | clusters of up to a thousand processes |
//! | `kills` | how soon ten members know of a kill, in two builds |
//! | `flood` | whether a flood from outside hides a death |
//! | `followers` | whether programs that follow a member's events delay its heartbeats |
//! | [`limits`] | heartbeat throughput, compared with a bare loop and with quinn alone |
//!
//! `cargo bench -p gms-bench` measures parts inside one process, with [`stage`] and [`together`].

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
pub mod scale;
pub mod stage;
pub mod takeover;
pub mod together;
