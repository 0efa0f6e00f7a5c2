//! Invariant: members of two clusters never hold leases at the same time, so there is no split
//! brain.
//!
//! A *lease* is a member's time-limited right to act for the cluster. When most *seeds* (voting
//! members) restart, they bootstrap a new cluster, while members of the old one may still run. The
//! new cluster must wait until their leases have expired (st-7 in `docs/protocol.md`).
//!
//! An overlap is excused only by a stopped clock, a forgotten member timeout, or processes that
//! were started with seed lists that differ in more than one entry.

use std::collections::{BTreeMap, BTreeSet};

use gms_core::member::ClusterId;
use gms_core::seeds::SeedList;

use crate::coverage::{Exemption, Tally};
use crate::observe::{Look, Observer};

/// Remembers each cluster's seed list, and its processes with a lease.
#[derive(Debug, Default)]
pub(crate) struct OneClusterActs {
    clusters: BTreeMap<ClusterId, (SeedList, BTreeSet<usize>)>,
    tally: Tally,
}

impl Observer for OneClusterActs {
    reported_as!("one cluster acts at a time");

    fn handled(&mut self, look: Look<'_>, by: usize, _: usize) -> Result<(), String> {
        let process = &look.processes[by];
        let Some(view) = process.view().filter(|_| process.claims_lease(look.now)) else { return Ok(()) };
        let (_, members) =
            self.clusters.entry(view.cluster()).or_insert_with(|| (view.seeds().clone(), BTreeSet::new()));
        members.insert(by);
        self.tally.check();
        if self.clusters.len() == 1 {
            return Ok(());
        }
        for (cluster, (others_seeds, members)) in &mut self.clusters {
            members.retain(|member| look.processes[*member].claims_lease(look.now));
            for other in members.iter().filter(|_| *cluster != view.cluster()) {
                let clocks = process.knows_the_time().and_then(|()| look.processes[*other].knows_the_time());
                if let Err(reason) = are_related(look, view.seeds(), others_seeds).and(clocks) {
                    self.tally.exempt(reason);
                    continue;
                }
                let (me, other) = (&process.member().name, &look.processes[*other].member().name);
                return Err(look.truth.conditions.explain(format!(
                    "{me} has a lease of cluster {:?} and {other} of {cluster:?}",
                    view.cluster()
                )));
            }
        }
        self.clusters.retain(|_, (_, members)| !members.is_empty());
        Ok(())
    }
}

/// Exempts two clusters if they were started with very different seed lists, or the newer one
/// forgot the member timeout. Lists that an operator changed or recovered are no excuse.
pub(super) fn are_related(look: Look<'_>, a: &SeedList, b: &SeedList) -> Result<(), Exemption> {
    look.truth.timing_was_kept(look.now)?;
    let has_own_lists = !look.scenario.lists.is_empty() || look.scenario.has_own_joins();
    Exemption::DistantLists.when(has_own_lists && !a.is_near(b))
}

#[cfg(test)]
mod tests {
    use super::super::testing::formed;
    use super::*;

    #[test]
    fn a_lease_beside_that_of_another_cluster_is_seen() {
        let world = formed(3);
        let mut observer = OneClusterActs::default();
        assert_eq!(observer.handled(world.look(), 0, 0), Ok(()));
        let (cluster, acting) = observer.clusters.pop_first().unwrap();
        assert_eq!(acting.1, BTreeSet::from([0]));
        observer.clusters.insert(ClusterId::from_bytes([7; 16]), acting);
        let error = observer.handled(world.look(), 1, 0).unwrap_err();
        assert!(error.starts_with(&format!("m1 has a lease of cluster {cluster:?} and m0 of")), "{error}");
    }
}
