//! Invariants: in a stable cluster, each role has an owner, and shards are spread evenly.
//!
//! A *role* is a distributed lock, and *shards* are a group of them (ro-3 and ro-9 in
//! `docs/protocol.md`). Handovers take time, so only a lack that lasts is a violation. The observer
//! watches written scenarios. A random day asks the same two functions when it has healed.

use std::collections::BTreeMap;

use gms_core::{Member, Timestamp};

use crate::client::job::JOB;
use crate::coverage::{EVEN_SHARES, OWNERS, Tally};
use crate::observe::{Look, Observer};
use crate::scenario::SHARDS;
use crate::truth::Phase;

use super::clients;
use super::progress::{are_together, quiet_since, time_limit};
use super::roles::turn;
use super::schedules::may_go_on;

/// For how many member timeouts a lack may last. A new cluster waits 1.25 for old leases, and a
/// role as long for an owner that may still work. The rest is a margin, because the check samples.
const LASTS_MAX: u32 = 5;

/// Describes each wanted role that no member owns, and on which no client has worked since `since`.
pub(crate) fn ownerless(look: Look<'_>, since: Timestamp) -> Vec<String> {
    let mut free = look.scenario.role_names();
    free.retain(|name| look.processes.iter().all(|process| turn(look, process, name).is_none()));
    free.extend(clients::unserved(look, since));
    free.into_iter().map(|name| format!("nobody owns {name}")).collect()
}

/// Describes a newest view in which two members' numbers of shards differ by more than one.
pub(crate) fn uneven(look: Look<'_>) -> Option<String> {
    uneven_among(look, |_, _| true)
}

/// The same for the pairs of an owner and a taker for which `should_share` holds.
fn uneven_among(look: Look<'_>, should_share: fn(&Member, &Member) -> bool) -> Option<String> {
    let view = look.views().max_by_key(|view| view.token())?;
    // A shard's name is its group, a slash and its number.
    let shards =
        || view.roles().iter().filter(|role| role.name.starts_with(SHARDS) && role.name.contains('/'));
    let share = |member: &Member| shards().filter(|role| role.member() == Some(member.id)).count();
    let shares = Vec::from_iter(view.records().map(|member| (member, share(member))));
    let has_too_many = |&(owner, many): &(&Member, usize)| {
        shares.iter().any(|&(taker, few)| many > few + 1 && should_share(owner, taker))
    };
    shares.iter().any(has_too_many).then(|| String::from("shards are spread unevenly"))
}

/// Remembers since when each lack has lasted.
#[derive(Debug)]
pub(super) struct Lasting {
    name: &'static str,
    lacks: fn(Look<'_>) -> Option<Vec<String>>,
    since: BTreeMap<String, Timestamp>,
    next_look: Timestamp,
    together_at: Timestamp,
    tally: Tally,
}

impl Lasting {
    pub(super) fn owners() -> Self {
        Self::new(OWNERS, |look| {
            let mut lacks = ownerless(look, look.now - look.scenario.member_timeout / 4);
            lacks.retain(|it| !it.ends_with(JOB) || may_go_on(look).is_ok());
            (look.scenario.roles + look.scenario.shards > 0 || !look.truth.clients.is_empty())
                .then_some(lacks)
        })
    }

    pub(super) fn shares() -> Self {
        // Until its backoff ends, a member that has flapped takes only from others that have (ro-18).
        Self::new(EVEN_SHARES, |look| {
            let should_share = |owner: &Member, taker: &Member| owner.is_damped() || !taker.is_damped();
            (look.scenario.shards > 0).then(|| Vec::from_iter(uneven_among(look, should_share)))
        })
    }

    /// `lacks` returns `None` if the scenario has nothing to check.
    fn new(name: &'static str, lacks: fn(Look<'_>) -> Option<Vec<String>>) -> Self {
        let (since, next_look, together_at, tally) = Default::default();
        Self { name, lacks, since, next_look, together_at, tally }
    }
}

impl Observer for Lasting {
    fn name(&self) -> &'static str {
        self.name
    }

    fn tally(&self) -> Tally {
        self.tally.clone()
    }

    fn handled(&mut self, look: Look<'_>, _: usize, _: usize) -> Result<(), String> {
        if look.truth.phase != Phase::Script || look.now < self.next_look {
            return Ok(());
        }
        self.next_look = look.now + look.scenario.member_timeout / 8;
        let Some(lacks) = (self.lacks)(look) else { return Ok(()) };
        let case = are_together(look).inspect(|()| self.together_at = look.now);
        // If the cluster falls apart without a new fault, the deadline still applies.
        let case = case.or_else(|reason| reason.when(self.together_at <= quiet_since(look)?));
        let lacks = self.tally.admit(case.map(|()| lacks)).unwrap_or_default();
        self.since.retain(|lack, _| lacks.contains(lack));
        for lack in lacks {
            let since = *self.since.entry(lack.clone()).or_insert(look.now);
            let syncs = look.truth.disks.slowest * if lack.ends_with(JOB) { 4 } else { 0 };
            if look.now.since(since) > time_limit(look, since, LASTS_MAX) + syncs {
                return Err(format!("for {:?}, {lack}", look.now.since(since)));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{T, assert_breaks, formed};
    use super::*;

    #[test]
    fn a_role_without_an_owner_is_seen() {
        let (mut world, mut observer) = (formed(3), Lasting::owners());
        // No member wants this role.
        let scenario = &crate::Scenario { roles: 1, ..world.scenario().clone() };
        assert_eq!(observer.handled(Look { scenario, ..world.look() }, 0, 0), Ok(()));
        world.run_for(T * 6);
        assert_breaks(observer.handled(Look { scenario, ..world.look() }, 0, 0), "for 6s, nobody owns r0");
    }
}
