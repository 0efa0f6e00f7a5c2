//! Tells apart the clusters of a run in which several may work at once.
//!
//! A *lineage* is a cluster that a replica has founded, and each cluster that resumes its list of
//! voters after restarts. Within a lineage, all promises hold: it has one owner for each role, and
//! one history of each job. In a run that allows no second cluster, all clusters are one lineage.
//!
//! Where hosts have their own `--join`, a lineage is the clusters that have the same hosts as voters.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use gms_core::member::ClusterId;
use gms_core::seeds::{SeedList, SeedName};
use gms_core::{Token, View};

use crate::network::Host;

/// Lineages are numbered in the order of their foundings.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(crate) struct Lineage(usize);

/// The start of a lease, or of a turn as a role's owner.
#[derive(Debug)]
pub(crate) struct Grant {
    pub(crate) process: usize,
    pub(crate) host: Host,
    pub(crate) cluster: ClusterId,
    /// The base of the cluster's tokens.
    pub(crate) epoch: Token,
    pub(crate) token: Token,
}

#[derive(Debug, Default)]
pub(crate) struct Lineages {
    may_split: bool,
    founded: usize,
    clusters: BTreeMap<ClusterId, Lineage>,
    /// The voters and the lineage of each replica's last view, by its seat.
    last_seen: BTreeMap<SeedName, (SeedList, Lineage)>,
    /// The lineage of each list of fixed voters, and whether the neighbour has that list.
    lists: BTreeMap<(Vec<SeedName>, bool), Lineage>,
    /// The clusters that a neighbour has founded.
    neighbours: BTreeSet<ClusterId>,
    pub(crate) grants: Vec<Grant>,
}

impl Lineages {
    pub(crate) fn new(may_split: bool) -> Self {
        Self { may_split, ..Self::default() }
    }

    pub(crate) const fn are_several(&self) -> bool {
        self.founded > 1
    }

    /// Whether the cluster is the neighbour's.
    pub(crate) fn is_neighbour(&self, view: &View) -> bool {
        self.neighbours.contains(&view.cluster())
    }

    /// Notes a view that a host with its own `--join` has installed. `voters` is its list, by address.
    pub(crate) fn note_fixed_voters(&mut self, by_neighbour: bool, voters: &SeedList, view: &View) {
        if by_neighbour && !self.clusters.contains_key(&view.cluster()) {
            self.neighbours.insert(view.cluster());
        }
        let is_neighbour = self.is_neighbour(view);
        let list = (voters.names().to_vec(), is_neighbour);
        let lineage = *self.clusters.entry(view.cluster()).or_insert_with(|| {
            self.lists.get(&list).copied().unwrap_or_else(|| {
                self.founded += 1;
                Lineage(self.founded - 1)
            })
        });
        self.lists.insert(list, lineage);
    }

    /// Notes a view that the replica with this seat has installed.
    pub(crate) fn note_view(&mut self, seat: Option<&SeedName>, view: &View) {
        if !self.may_split {
            return;
        }
        let lineage = *self.clusters.entry(view.cluster()).or_insert_with(|| {
            let mut earlier = view.seeds().names().iter().filter_map(|seat| self.last_seen.get(seat));
            if let Some((_, resumed)) = earlier.find(|(list, _)| list.has_names_of(view.seeds())) {
                return *resumed;
            }
            self.founded += 1;
            Lineage(self.founded - 1)
        });
        if let Some(seat) = seat {
            self.last_seen.insert(seat.clone(), (view.seeds().clone(), lineage));
        }
    }

    pub(crate) fn note_grant(&mut self, process: usize, host: Host, view: &View, token: Token) {
        if self.may_split {
            let (cluster, epoch) = (view.cluster(), Token(view.token().0 - view.number()));
            self.grants.push(Grant { process, host, cluster, epoch, token });
        }
    }

    /// Returns the lineage of a process with this view. One that is between clusters may have none.
    pub(crate) fn of(&self, view: Option<&Arc<View>>) -> Option<Lineage> {
        if self.may_split { self.clusters.get(&view?.cluster()).copied() } else { Some(Lineage(0)) }
    }

    /// Returns the lineage that gave a turn to a client on `host`, whose member may have moved since.
    pub(crate) fn of_turn(&self, host: Host, token: Token) -> Lineage {
        // Two clusters that were founded at one moment have the same tokens.
        let grant = self.grants.iter().filter(|it| it.token == token).max_by_key(|it| it.host == host);
        grant.map_or(Lineage(0), |it| self.clusters[&it.cluster])
    }
}
