//! Runs a program so that it has ended before its turn passes on.
//!
//! ```text
//!   gms lead ──► outer guardian ──► inner guardian ──► program
//!       └────────────────┴──(until when the program may run)
//! ```
//!
//! Each of the first three may be killed or frozen at any moment, and others then take the role over. Each ends the program and all
//! that this has started when the time is over, so two of the three may fail. The guardians also keep the member's port and its
//! watch connections open until the program has ended: only their end proves to the others that the role is free.
//!
//! If all three fail, the kernel kills the program: see [`backstop`].
//!
//! All of these processes start before the turn does. The last one waits at a gate, and then becomes the program.
//!
//! In `gms lead --at` and `gms lock`, a client takes the member's place, and the guardians keep its proof open.
//!
//! `gms cron` guards all its jobs in the same way. Their guardians start shortly before each run.

mod backstop;
mod caller;
mod capture;
mod cgroup;
mod descriptors;
mod exit_notice;
mod gate;
mod guardian;
mod launch;
mod link;
mod orphans;
pub(crate) mod procfs;
mod program;
mod reach;
mod run;
mod standby;
mod tree;
mod user;
mod watches;

pub(crate) use backstop::{is_global_root, try_out as try_backstop};
pub(crate) use caller::{Caller, SIGNALS, Stops};
pub(crate) use capture::Tail;
pub(crate) use guardian::{NOT_RUN, code_of, command, own_args};
pub(crate) use launch::{Launch, in_memory};
pub(crate) use orphans::{Awaited, Sweeper, kill_all_hooks, kill_hook, reap_detached, reap_own_group};
pub(crate) use program::{Program, Remaining, Terms};
pub(crate) use run::once as run_once;
pub(crate) use standby::Standby;
pub(crate) use tree::adopt_orphans;
pub(crate) use user::{Identity, become_hook};
pub(crate) use watches::Watches;
