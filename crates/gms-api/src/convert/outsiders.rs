//! Names the processes that a working cluster lacks, although `--join any:` lists them or they asked to join.
//!
//! Only the coordinator sees them, so its report passes these notes on. They are rarely problems: a
//! process that is kept out says so itself, and DNS may list one that has gone.

use std::net::SocketAddr;

use gms_core::diagnosis::silence;
use gms_core::event::{JoinRefusal, Status};
use gms_core::replicas::ReplicaReport;

use crate::health::cluster;
use crate::values::some;
use crate::warning::Code;
use crate::{View, Warning};

/// Adds what a replica has found at the listed addresses.
pub(super) fn add(view: &mut View, status: &Status, report: &ReplicaReport) {
    if status.is_stale() {
        return;
    }
    let Some(members) = status.view.as_deref() else { return };
    let (found, own) = (&report.outsiders, status.me.endpoint.addr);
    // Some may have joined since the last round.
    let outside = |all: &[SocketAddr]| {
        let is_outside = |at: &&SocketAddr| members.records().all(|it| it.endpoint.addr != **at);
        let port = all.iter().find(is_outside)?.port();
        Some((some(all.iter().filter(is_outside).map(ToString::to_string)), port))
    };
    // Any other replica behind a closed port waits, and says so. This one would seem healthy all alone.
    let is_problem = view.members_only && found.is_overdue;
    let mut silent = found.silent.clone();
    silent.extend(found.retired.iter().filter(|_| !is_problem));
    silent.sort_unstable();
    if let Some((named, port)) = outside(&silent) {
        let (what, next) = silence(&view.me, own, &found.silent, &named, port);
        if is_problem {
            view.warnings.get_or_insert_default().push(Warning::new(Code::SeedMissing, what, next));
        } else {
            view.notes.push(Warning::new(Code::JoinSilent, what, next));
        }
    }
    if let Some((named, port)) = outside(&found.waiting) {
        let what = format!("--join leads to {named}, where a replica answers but does not join.");
        let next = cluster::let_join(port);
        view.notes.push(Warning::new(Code::JoinerKeptOut, what, next));
    }
    if let Some(name) = &report.loopback
        && (view.members_only || view.voters.as_ref().is_some_and(|it| it.wanted > 1))
    {
        view.notes.push(Warning::new(Code::JoinOnLoopback, format!("{name}."), name.advice()));
    }
}

/// Returns the note on a joiner that has given up, because this member refused it.
pub(super) fn refused(at: SocketAddr, why: &JoinRefusal) -> Warning {
    let what = format!("The process at {at} was refused, because {why}.");
    Warning::new(Code::JoinerKeptOut, what, "correct its settings, and start it again")
}
