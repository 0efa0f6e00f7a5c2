//! Adds jobs, clients and rival systems to the harness of gms-bench.
//!
//! Many trials let the hosts of a `Cluster` compete for one job, under `gms` or one of the `rivals`
//! such as etcd. The winner runs a test program, which appends lines to a shared file. The kernel
//! orders the appends, so the file shows who worked when, whatever the members believe.

pub(crate) mod cgroup;
mod cluster;
pub(crate) mod lend;
mod program;
mod python;
pub(crate) mod rivals;
mod service;
mod tree;
mod turns;
mod workers;

pub(crate) use cluster::{Cluster, Launch, SELDOM};
pub use gms_bench::harness::*;
pub(crate) use program::{ProgramArgs, Write, plain_program, write_lines};
pub(crate) use python::PYTHON;
pub use python::Python;
pub(crate) use service::Service;
pub use tree::Hit;
pub(crate) use tree::{Process, guardian_hits, supervisor_hits};
pub(crate) use turns::{Excuse, Stint, Writes};
pub(crate) use workers::WORKERS;
pub use workers::{Language, Workers};

/// The name of the *role*, a job with one owner at a time, that all members compete for.
pub(crate) const ROLE: &str = "job";
