//! Invariant: members of two clusters never hold leases at the same time, so there is no split
//! brain.
//!
//! A *lease* is a member's time-limited right to act for the cluster. When most voters restart,
//! they bootstrap a new cluster, while members of the old one may still run. The new cluster must
//! wait until their leases have expired (st-7 in `docs/protocol.md`).
//!
//! An overlap is excused only by a stopped clock, a forgotten member timeout, or processes that
//! were started with seed lists that differ in more than one entry. If hosts have their own `--join`,
//! that is not enough: all hosts of each list must have agreed to found a cluster with it (st-25).

use std::collections::{BTreeMap, BTreeSet};

use gms_core::View;
use gms_core::member::ClusterId;
use gms_core::seeds::{SeedList, SeedName};

use crate::coverage::{Exemption, Tally};
use crate::observe::{Look, Observer};
use crate::process::{Process, by_address, seed_list};

/// Remembers each cluster's processes with a lease.
#[derive(Debug, Default)]
pub(crate) struct OneClusterActs {
    clusters: BTreeMap<ClusterId, BTreeSet<usize>>,
    /// Each pair of clusters counts once for each reason, however long they overlap.
    pardoned: BTreeSet<(BTreeSet<ClusterId>, Exemption)>,
    /// The lists that all their hosts have founded a cluster with, as the operator may have meant.
    agreed: Vec<SeedList>,
    /// The clusters whose first view has been looked at.
    founded: BTreeSet<ClusterId>,
    tally: Tally,
}

impl Observer for OneClusterActs {
    reported_as!("one cluster acts at a time");

    fn handled(&mut self, look: Look<'_>, by: usize, _: usize) -> Result<(), String> {
        let process = &look.processes[by];
        self.note_founding(process);
        let Some(view) = process.view().filter(|_| process.claims_lease(look.now)) else { return Ok(()) };
        self.clusters.entry(view.cluster()).or_default().insert(by);
        self.tally.check();
        if self.clusters.len() == 1 {
            return Ok(());
        }
        let is_neighbour = |view: &View| look.truth.lineages.is_neighbour(view);
        for (cluster, members) in &mut self.clusters {
            members.retain(|member| look.processes[*member].claims_lease(look.now));
            for other in members.iter().filter(|_| *cluster != view.cluster()) {
                let other = &look.processes[*other];
                let Some(its_view) = other.view().filter(|it| is_neighbour(it) == is_neighbour(view)) else {
                    continue;
                };
                let clocks = process.knows_the_time().and_then(|()| other.knows_the_time());
                if let Err(reason) = exclude_each_other(look, [view, its_view], &self.agreed).and(clocks) {
                    if self.pardoned.insert(([*cluster, view.cluster()].into(), reason)) {
                        self.tally.exempt(reason);
                    }
                    continue;
                }
                let (me, other) = (&process.member().name, &other.member().name);
                return Err(look.truth.conditions.explain(format!(
                    "{me} has a lease of cluster {:?} and {other} of {cluster:?}",
                    view.cluster()
                )));
            }
        }
        self.clusters.retain(|_, members| !members.is_empty());
        Ok(())
    }
}

impl OneClusterActs {
    fn note_founding(&mut self, process: &Process) {
        let Some(view) = process.node().view_in_place().filter(|view| view.number() == 1) else { return };
        if !self.founded.insert(view.cluster()) {
            return;
        }
        let is_meant = view.seeds().len() >= 3 || process.engine.setup().config.allows_few_voters;
        if is_meant
            && !view.seeds().names().iter().any(SeedName::is_personal)
            && view.voters_by_seat().all(|voter| voter.is_some())
        {
            self.agreed.push(by_address(view.seeds()));
        }
    }
}

/// Exempts two clusters that may act at the same time.
fn exclude_each_other(look: Look<'_>, views: [&View; 2], agreed: &[SeedList]) -> Result<(), Exemption> {
    are_related(look, views[0].seeds(), views[1].seeds())?;
    if look.scenario.has_own_joins() { voters_agree(look, views, agreed) } else { Ok(()) }
}

/// Exempts two clusters if they were started with very different seed lists, or the newer one
/// forgot the member timeout. Lists that an operator changed or recovered are no excuse.
pub(super) fn are_related(look: Look<'_>, a: &SeedList, b: &SeedList) -> Result<(), Exemption> {
    look.truth.timing_was_kept(look.now)?;
    Exemption::DistantLists.when(!look.scenario.lists.is_empty() && !a.is_near(b))
}

/// Exempts two clusters with distant lists that were both `agreed`, unless all their voters go by one `--join`.
fn voters_agree(look: Look<'_>, views: [&View; 2], agreed: &[SeedList]) -> Result<(), Exemption> {
    let lists = views.map(|view| by_address(view.seeds()));
    let known = [&look.truth.seeds, &seed_list(0..look.scenario.seeds)].map(by_address);
    let is_meant = |list: &SeedList| agreed.iter().chain(&known).any(|it| it.has_names_of(list));
    if lists[0].is_near(&lists[1]) || !lists.iter().all(is_meant) {
        return Ok(());
    }
    let mut joins = Vec::new();
    let mut is_overruled = false;
    for (view, list) in views.iter().zip(&lists) {
        for index in view.voters_by_seat().flatten().filter_map(|voter| look.process_of(&voter.id)) {
            let voter = &look.processes[index];
            is_overruled |= voter.engine.setup().stores_seeds && !voter.join().is_near(list);
            joins.push(voter.join());
        }
    }
    if joins.iter().all(|join| join.len() >= 3 && *join == joins[0]) {
        return Exemption::StoredList.when(is_overruled);
    }
    Err(Exemption::WholeNewList)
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
        assert_eq!(acting, BTreeSet::from([0]));
        observer.clusters.insert(ClusterId::from_bytes([7; 16]), acting);
        let error = observer.handled(world.look(), 1, 0).unwrap_err();
        assert!(error.starts_with(&format!("m1 has a lease of cluster {cluster:?} and m0 of")), "{error}");
    }
}
