//! Runs a job's program, and ends it before another host may start the same job.
//!
//! A host owns a job for a *turn*, which runs out unless the cluster renews it. The program knows
//! nothing of turns, so the *supervisor* (`gms lead`, `gms lock` or `gms cron`) must stop it in time.
//! But the supervisor may be killed or frozen, and that is just when another host takes over. So two
//! more processes, the *guardians*, stand between it and the program:
//!
//! ```text
//!   supervisor ──────────────────────────────┐
//!    └─ outer guardian   ◀── permissions ────┤
//!        └─ inner guardian   ◀── permissions ┤
//!            └─ program          ◀── start ──┘
//!                └─ whatever the program starts
//! ```
//!
//! Each process is a child of the one above it, and each arrow is a Unix socket. The supervisor and
//! each guardian can kill the program and its descendants alone, so two of the three may fail. If all
//! three fail, the kernel kills the program: see [`backstop`].
//!
//! The supervisor is a member of the cluster, or a client of one, as in `gms lead --at`. The
//! guardians' code calls it "the member" in both cases.
//!
//! # One run
//!
//! 1. `standby` starts `gms guard` in advance, to make a takeover fast, and `split` makes three
//!    processes of it. Two are the guardians. The third blocks on its socket, the *gate*. For a
//!    crontab's job, they start shortly before each run.
//! 2. `run` sends each guardian a *permission*: the times at which to stop the program. When both
//!    have confirmed it, `run` opens the gate, and the third process becomes the program by `exec`.
//! 3. `run` keeps sending permissions, whose times move on as the cluster renews the turn. So a
//!    guardian needs no message to stop the program: it acts on the last times that it got.
//! 4. The program exits or is stopped. The inner guardian kills what is left, waits until that has
//!    ended, and reports the exit code.
//!
//! If the renewals cease, this happens. T is the member timeout.
//!
//! | before the turn ends | who | does what |
//! | --- | --- | --- |
//! | T/5 | the inner guardian | sends the program SIGTERM |
//! | T/10 | both guardians | send it SIGKILL |
//! | T/20 | the kernel | kills guardians that have not acted, and with them the program |
//!
//! # Proof of death
//!
//! After a crash, the cluster need not wait for the turn to run out. Other members hold connections to
//! this one, the *watches*, and take their orderly close as proof that its programs have ended. A
//! client has such a connection to its member.
//!
//! A killed supervisor would close them while the program still runs. So the guardians keep the watches
//! and the member's port open until the program has ended. If a process might outlive both guardians,
//! `watches` marks the connections so that their close proves nothing.

mod awaited;
mod backstop;
mod caller;
mod capture;
mod cgroup;
mod check;
mod descriptors;
mod exit_notice;
mod gate;
mod guardian;
mod launch;
mod linger;
mod link;
mod orphans;
pub(crate) mod procfs;
mod program;
mod reach;
mod run;
mod split;
mod standby;
mod tree;
mod user;
mod watches;

pub(crate) use awaited::Awaited;
pub(crate) use backstop::{is_global_root, try_out as try_backstop};
pub(crate) use caller::{Caller, SIGNALS, Stops};
pub(crate) use capture::Tail;
pub(crate) use check::{become_check, check_command};
pub(crate) use guardian::{NOT_RUN, code_of, command, own_args};
pub(crate) use launch::{Launch, in_memory};
pub(crate) use orphans::{Sweeper, keep_reaping, kill_all_hooks, kill_hook};
pub(crate) use program::{Program, Remaining, Terms};
pub(crate) use run::once as run_once;
pub(crate) use standby::Standby;
pub(crate) use tree::adopt_orphans;
pub(crate) use user::{Identity, become_hook};
pub(crate) use watches::Watches;
