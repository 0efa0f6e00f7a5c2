//! Two invariants about roles: each has at most one owner, and none stays without one.
//!
//! A *role* is a distributed lock, as on a job or a shard. Its owner holds it for one *turn*.
//!
//! - `OneOwner`: no two members or clients hold valid turns of a role at once, even in different
//!   clusters. Each turn has a larger fencing token than the last (ro-4, ro-6).
//! - `RolesAreOwned`: in a stable cluster, each wanted role gets an owner in time (ro-3). Among
//!   broken links and starved hosts, a connected majority is enough for that (ro-7).
//!
//! Rule numbers refer to `docs/protocol.md`.

use std::collections::BTreeMap;

use gms_core::member::ClusterId;
use gms_core::{Timestamp, Token};

use crate::client::job::JOB;
use crate::coverage::{Exemption, Tally};
use crate::observe::{Look, Observer};
use crate::process::Process;

use super::clients::{self, ClientWork};
use super::connected::Connected;
use super::progress::{are_together, quiet_since, time_limit};
use super::schedules::may_go_on;

/// For how many member timeouts a role may lack an owner in a stable cluster.
///
/// After most voters restart, the cluster waits 1.25 for old leases. A role waits as long for an
/// owner that may still be working. The rest is a margin, because the check only samples.
const FREE_MAX: u32 = 5;

/// The latest turn of a role: its token, and the index of its process.
#[derive(Debug)]
struct Turn {
    token: Token,
    by: usize,
}

/// Remembers the newest turn of each role. It exempts nothing.
#[derive(Debug, Default)]
pub(crate) struct OneOwner {
    /// Keyed by the role's index in `names`.
    turns: BTreeMap<usize, Turn>,
    /// The roles that everybody wants.
    names: Vec<String>,
    clients: ClientWork,
    tally: Tally,
}

impl Observer for OneOwner {
    reported_as!("a role has one owner at a time");

    fn handled(&mut self, look: Look<'_>, by: usize, _: usize) -> Result<(), String> {
        let process = &look.processes[by];
        if self.names.is_empty() {
            self.names = look.scenario.role_names();
        }
        for (place, role) in self.names.iter().enumerate() {
            let Some(token) = turn(look, process, role) else { continue };
            self.tally.check();
            let Some(last) = self.turns.insert(place, Turn { token, by }) else { continue };
            let (me, other) = (&process.member().name, &look.processes[last.by]);
            let text = if last.by != by && turn(look, other, role) == Some(last.token) {
                format!("{me} owns {role} with {token}, and {} with {}", other.member().name, last.token)
            } else if token < last.token || token == last.token && last.by != by {
                format!("{me} owns {role} with {token} after {}", last.token)
            } else {
                continue;
            };
            let cause = look.truth.timing_was_kept(look.now).err().map(|cause| format!(", because {cause}"));
            return Err(look.truth.conditions.explain(text + &cause.unwrap_or_default()));
        }
        self.clients.check(look, &mut self.tally)
    }
}

/// The token of the turn that a process believes it holds. A machine that is paused with its clock
/// does no work, so it is checked when it wakes.
fn turn(look: Look<'_>, process: &Process, role: &str) -> Option<Token> {
    process.node().turn(role).filter(|_| process.claims_lease(look.now) && !process.is_asleep())
}

/// Remembers since when a role has had no owner.
#[derive(Debug, Default)]
pub(crate) struct RolesAreOwned {
    free_since: BTreeMap<String, Timestamp>,
    next_look: Timestamp,
    together_at: Timestamp,
    /// While there are bad links or starved hosts: when each role was last seen with an owner.
    owned_at: BTreeMap<String, Timestamp>,
    /// The last cluster that one replica has founded alone.
    founded: Option<ClusterId>,
    tally: Tally,
}

impl RolesAreOwned {
    /// Fails if a role that all members want has had no owner, though a majority was connected.
    fn judge_connected(&mut self, look: Look<'_>, trouble: Exemption) -> Result<(), String> {
        let since = look.now - time_limit(look, look.now - look.scenario.member_timeout * FREE_MAX, FREE_MAX);
        let view = look.views().max_by_key(|view| view.token());
        let is_candidate = |index: usize| {
            let process = &look.processes[index];
            process.started_at <= since && !process.engine.setup().drains
        };
        let majority = self.tally.admit(
            view.and_then(|view| Connected::find(look, view, since, is_candidate).ok()).ok_or(trouble),
        );
        for name in look.scenario.role_names() {
            let owned_at = self.owned_at.entry(name.clone()).or_insert(look.now);
            if look.processes.iter().any(|process| turn(look, process, &name).is_some()) {
                *owned_at = look.now;
            } else if let Some(Connected { hosts, .. }) = majority.as_ref().filter(|_| *owned_at < since) {
                let (gap, troubles) =
                    (look.now.since(*owned_at), Vec::from_iter(look.truth.conditions.troubles_since(since)));
                return Err(format!(
                    "nobody has owned {name} for {gap:?} (connected hosts: {hosts:?}; troubles: {troubles:?})"
                ));
            }
        }
        Ok(())
    }
}

impl Observer for RolesAreOwned {
    reported_as!("each role has an owner where all is well");

    fn handled(&mut self, look: Look<'_>, by: usize, _: usize) -> Result<(), String> {
        // A founder is no majority before it founds, so the wait for an owner starts then (rp-9).
        if look.truth.replicas.is_some()
            && let Some(view) = look.processes[by].view().filter(|view| view.len() == 1)
            && self.founded.replace(view.cluster()) != Some(view.cluster())
        {
            self.owned_at.clear();
        }
        if look.scenario.roles + look.scenario.shards == 0 && look.truth.clients.is_empty()
            || look.now < self.next_look
        {
            return Ok(());
        }
        self.next_look = look.now + look.scenario.member_timeout / 8;
        let case = are_together(look).inspect(|()| self.together_at = look.now);
        // If the cluster falls apart without a new fault, the deadline still applies.
        let case = case.or_else(|reason| reason.when(self.together_at <= quiet_since(look)?));
        if let Err(trouble @ (Exemption::BadNetwork | Exemption::Starved)) = case
            && look.scenario.roles + look.scenario.shards > 0
        {
            self.free_since.clear();
            return self.judge_connected(look, trouble);
        }
        self.owned_at.clear();
        if self.tally.admit(case).is_none() {
            self.free_since.clear();
            return Ok(());
        }
        let mut wanted = clients::wanted(look, look.now - look.scenario.member_timeout / 4);
        wanted.extend(look.scenario.role_names().into_iter().map(|name| {
            let is_owned = look.processes.iter().any(|process| turn(look, process, &name).is_some());
            (name, is_owned)
        }));
        self.free_since.retain(|free, _| wanted.iter().any(|(name, _)| name == free));
        for (name, is_owned) in wanted {
            let is_job = name == JOB;
            if is_owned || is_job && self.tally.admit(may_go_on(look)).is_none() {
                self.free_since.remove(&name);
                continue;
            }
            let since = *self.free_since.entry(name.clone()).or_insert(look.now);
            let syncs = look.truth.disks.slowest * if is_job { 4 } else { 0 };
            if look.now.since(since) > time_limit(look, since, FREE_MAX) + syncs {
                return Err(format!("nobody has owned {name} for {:?}", look.now.since(since)));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{T, scenario};
    use super::*;
    use crate::{Scenario, World};

    /// A cluster of three, in which one member owns a role.
    fn working() -> World {
        let mut world = World::new(Scenario { roles: 1, ..scenario(3) }, Vec::new()).unwrap();
        let owned = |world: &World| world.processes().iter().any(|p| p.node().turn("r0").is_some());
        assert!(world.run_until(world.now() + T * 5, owned), "somebody takes it");
        world
    }

    #[test]
    fn a_second_owner_is_seen() {
        let world = working();
        let owner = world.processes().iter().position(|p| p.node().turn("r0").is_some()).unwrap();
        let mut observer = OneOwner::default();
        assert_eq!(observer.handled(world.look(), owner, 0), Ok(()));
        observer.turns.get_mut(&0).unwrap().by = (owner + 1) % 3;
        assert!(observer.handled(world.look(), owner, 0).unwrap_err().contains("owns r0 with"));
    }

    #[test]
    fn a_role_without_an_owner_is_seen() {
        let world = working();
        // No member wants the second role.
        let scenario = Scenario { roles: 2, ..world.scenario().clone() };
        let judged = |role: &str| {
            let free_since = BTreeMap::from([(role.to_owned(), world.now() - T * 6)]);
            let mut observer =
                RolesAreOwned { free_since, together_at: world.now(), ..RolesAreOwned::default() };
            observer.handled(Look { scenario: &scenario, ..world.look() }, 0, 0)
        };
        assert_eq!(judged("r0"), Ok(()));
        assert_eq!(judged("r1").unwrap_err(), "nobody has owned r1 for 6s");
    }
}
