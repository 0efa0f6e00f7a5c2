//! The commands that run a member: `gms run`, and `gms lead` and `gms cron` with the programs that they supervise.

pub(crate) mod cron;
pub(crate) mod executable;
pub(crate) mod guard;
pub(crate) mod hook;
mod inherited;
pub(crate) mod jobs;
pub(crate) mod logging;
pub(crate) mod operators;
pub(crate) mod outside;
mod own_member;
mod realtime;
pub(crate) mod run;
