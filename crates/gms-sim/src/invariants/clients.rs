//! Checks that two clients never work on one role at once, and finds the clients that wait (cl-1 to
//! cl-7).
//!
//! A *role* is a job, lock or shard with one owner at a time. A *client* is a program that takes
//! roles through a member. It can keep working after that member dies, so the check uses the
//! simulator's record of the actual work. The invariants in `roles.rs` and `schedules.rs` call
//! these helpers.
//!
//! Rule numbers refer to `docs/protocol.md`.

use std::collections::BTreeMap;

use gms_core::Timestamp;

use crate::client::job::Job;
use crate::client::{Client, Takes};
use crate::coverage::Tally;
use crate::observe::Look;

/// Follows the record of all work that clients did.
#[derive(Debug, Default)]
pub(super) struct ClientWork {
    /// For each role, the index of its newest work in the record.
    newest: BTreeMap<String, usize>,
    seen: usize,
}

impl ClientWork {
    /// Checks that new work began after the last had ended, and with a larger fencing token.
    /// Only the lineage of process `by` counts.
    pub(super) fn check(&mut self, look: Look<'_>, by: usize, tally: &mut Tally) -> Result<(), String> {
        let all = look.truth.client_work();
        for (place, new) in all.iter().enumerate().skip(std::mem::replace(&mut self.seen, all.len())) {
            let host = look.truth.clients[new.client].host;
            if Some(look.truth.lineages.of_turn(host, new.token)) != look.lineage_of(by) {
                continue;
            }
            tally.check();
            let Some(last) = self.newest.insert(new.role.clone(), place).map(|last| &all[last]) else {
                continue;
            };
            if new.began < last.ends || new.token <= last.token {
                let left = last.ends.since(new.began);
                return Err(look.truth.conditions.explain(format!(
                    "client {} began {} with {}, and client {} had {left:?} left with {}",
                    new.client, new.role, new.token, last.client, last.token
                )));
            }
        }
        Ok(())
    }
}

/// The roles that healthy clients want, and on which no client has worked since `since`.
pub(super) fn unserved(look: Look<'_>, since: Timestamp) -> Vec<String> {
    let is_served = |name| {
        look.truth.client_work().iter().rev().any(|work| work.ends >= since && work.role.starts_with(name))
    };
    let waiting = look.truth.clients.iter().filter(|client| is_waiting(look, client));
    waiting.map(Client::name).filter(|name| !is_served(*name)).map(str::to_owned).collect()
}

/// Whether a client is healthy, and waits at a member that could serve it.
pub(super) fn is_waiting(look: Look<'_>, client: &Client) -> bool {
    let wants_turn = match &client.job {
        Some(job) => !job.is_unhealthy && can_be_scheduled(look, job),
        // The jobs of crontabs have their own invariants.
        None => !matches!(client.takes, Takes::TryLock | Takes::Job),
    };
    wants_turn && client.is_well(look.now) && look.serves(client.host)
}

/// Whether the cluster has to run this client's job. A job may wait while another candidate has
/// another schedule (sc-7).
pub(super) fn can_be_scheduled(look: Look<'_>, job: &Job) -> bool {
    let mut others =
        look.truth.clients.iter().filter(|client| client.is_alive).flat_map(|client| &client.job);
    others.all(|other| other.every == job.every)
}
