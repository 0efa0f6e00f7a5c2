//! Invariant: in a stable cluster, the members' numbers of shards differ by at most one.
//!
//! A *shard* is one of a group of locks, with which an application splits its work. Each has one
//! owner, which the *view* (the agreed member list) names. Rebalancing after a join or a failure
//! takes time, so only an imbalance that lasts is a violation (ro-9 in `docs/protocol.md`). T is
//! the member timeout.

use std::collections::BTreeMap;

use gms_core::{Timestamp, View};

use crate::coverage::Tally;
use crate::observe::{Look, Observer};
use crate::scenario::SHARDS;

use super::progress::{are_together, time_limit};

/// How long an imbalance may last in a stable cluster, in T. Applications take up to T/4 for each
/// handover, and a returning member gets a few shards from every other member at once.
const UNEVEN_MAX: u32 = 5;

/// Remembers since when shares have differed.
#[derive(Debug, Default)]
pub(crate) struct SharesAreEven {
    uneven_since: Option<Timestamp>,
    next_look: Timestamp,
    tally: Tally,
}

impl Observer for SharesAreEven {
    reported_as!("shards are spread evenly where all is well");

    fn handled(&mut self, look: Look<'_>, _: usize, _: usize) -> Result<(), String> {
        if look.scenario.shards == 0 || look.now < self.next_look {
            return Ok(());
        }
        self.next_look = look.now + look.scenario.member_timeout / 8;
        let newest = look.views().max_by_key(|view| view.token());
        let applies = self.tally.admit(are_together(look)).is_some();
        let Some(view) = newest.filter(|view| applies && !is_even(view)) else {
            self.uneven_since = None;
            return Ok(());
        };
        let since = *self.uneven_since.get_or_insert(look.now);
        let lasted = look.now.since(since);
        if lasted > time_limit(look, since, UNEVEN_MAX) {
            return Err(format!("shards have been spread unevenly for {lasted:?}: {:?}", shares(view)));
        }
        Ok(())
    }
}

fn is_even(view: &View) -> bool {
    let shares = shares(view);
    let (most, fewest) = (shares.values().max(), shares.values().min());
    most.zip(fewest).is_none_or(|(most, fewest)| most - fewest <= 1)
}

/// How many shards each member has.
fn shares(view: &View) -> BTreeMap<&str, usize> {
    let mut shares: BTreeMap<&str, usize> =
        view.members().iter().map(|m| (m.member.name.as_str(), 0)).collect();
    // The view lists all locks as *roles*. A shard's name is its group, a slash and its number.
    let shards = view.roles().iter().filter(|role| role.name.starts_with(SHARDS) && role.name.contains('/'));
    let owners = shards.filter_map(|role| view.member(&role.member()?));
    owners.for_each(|owner| *shares.entry(owner.name.as_str()).or_default() += 1);
    shares
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::super::testing::{T, scenario, view};
    use super::*;
    use crate::{Fault, Scenario, World};

    #[test]
    fn a_newcomer_gets_its_share_and_one_that_does_not_is_seen() {
        // With `run_for` at zero, the simulated operator moves no shard.
        let scenario = Scenario { shards: 12, run_for: Duration::ZERO, ..scenario(3) };
        let mut world = World::new(scenario, Vec::new()).unwrap();
        world.run_for(T * 7);
        let spread = |world: &World| shares(&view(world)).into_values().collect::<Vec<_>>();
        assert_eq!(spread(&world), [4, 4, 4]);
        let mut observer = SharesAreEven { uneven_since: Some(world.now()), ..SharesAreEven::default() };
        world.run_for(T * 6);
        world.inflict(Fault::Start { host: 3 });
        let is_uneven = |world: &World| are_together(world.look()).is_ok() && !is_even(&view(world));
        assert!(world.run_until(world.now() + T * 5, is_uneven), "{:?}", spread(&world));
        let error = observer.handled(world.look(), 0, 0).unwrap_err();
        assert!(error.starts_with("shards have been spread unevenly for"), "{error}");
        let is_spread = |world: &World| spread(world) == [3; 4];
        assert!(world.run_until(world.now() + T * 5, is_spread), "{:?}", spread(&world));
        assert_eq!(observer.handled(Look { now: world.now() + T, ..world.look() }, 0, 0), Ok(()));
    }
}
