//! `gms lead`, `gms lock` and `gms cron`: the core's worker decides, and one [`driver`] acts for it.
//!
//! The only fork is the [`member`] that gives the turns: this process's own, or others over HTTP.

pub(crate) mod client;
mod crontab;
mod definition;
mod driver;
mod health;
mod holder;
mod http;
mod job;
mod journal;
mod lead;
mod local;
mod mail;
mod member;
mod notices;
mod older;
mod programs;
mod runner;
mod story;
mod task;
mod thread;
mod transcript;

pub(crate) use crate::exit::no_thread;
pub(super) use health::Checker;
pub(crate) use job::Job;
pub(crate) use lead::Lead;
pub(crate) use task::{Account, CronFile, FileState, Roster, Source, Task};

/// The way into the driver's loop. Each input is the end of something that the worker has asked for, or news of one
/// job, so the number of jobs bounds the queue.
type Inputs = tokio::sync::mpsc::UnboundedSender<gms_core::worker::Input>;
