//! Runs jobs on one host at a time, for `gms lead`, `gms lock` and `gms cron`.
//!
//! The core's *worker*, a state machine without I/O, decides when a program starts and stops. The [`driver`]
//! does its I/O. The worker opens a *claim* for each job at a [`member`]: this process's own, or another over
//! HTTP. The cluster grants one claim at a time a *turn*, the right to run the job.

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
mod programs;
mod runner;
mod story;
mod task;
mod thread;
mod transcript;

pub(crate) use crate::exit::no_thread;
pub(super) use health::{Check, Checker, Port, Subject};
pub(crate) use job::Job;
pub(crate) use lead::Lead;
pub(crate) use task::{Account, CronFile, FileState, Roster, Source, Task};

/// The way into the driver's loop. Each input is the end of something that the worker has asked for, or news of one
/// job, so the number of jobs bounds the queue.
type Inputs = tokio::sync::mpsc::UnboundedSender<gms_worker::Input>;
