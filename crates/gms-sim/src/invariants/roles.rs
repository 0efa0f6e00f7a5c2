//! Invariant: a role has at most one owner (ro-4 and ro-6 in `docs/protocol.md`).
//!
//! A *role* is a distributed lock, as on a job or a shard. Its owner holds it for one *turn*. No two
//! members or clients hold valid turns of a role at once, even in different clusters. Each turn has
//! a larger fencing token than the last.

use std::collections::BTreeMap;

use gms_core::Token;

use crate::coverage::Tally;
use crate::observe::{Look, Observer};
use crate::process::Process;

use super::clients::ClientWork;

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
        self.clients.check(look, by, &mut self.tally)
    }
}

/// The token of the turn that a process believes it holds. A machine that is paused with its clock
/// does no work, so it is checked when it wakes.
pub(super) fn turn(look: Look<'_>, process: &Process, role: &str) -> Option<Token> {
    process.node().turn(role).filter(|_| process.claims_lease(look.now) && !process.is_asleep())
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
}
