//! Invariant: clusters that were set up apart stay apart (st-22).
//!
//! Two clusters may have the same name and key, and a host may move from one to the other. No process
//! may then join the cluster that it was not meant for, unless a list leads it there: its `--join`,
//! or the voters that it has stored or remembers.

use std::collections::BTreeMap;

use gms_core::seeds::SeedList;
use gms_core::trace::StepKind;
use gms_core::{Event, Timestamp};

use crate::coverage::{Exemption, Tally};
use crate::network::{Host, host_of};
use crate::observe::{Look, Observer};
use crate::process::Process;

use super::names_host;

/// Judges each process when it joins. A *side* is true for the neighbour's clusters.
#[derive(Debug, Default)]
pub(crate) struct StayApart {
    /// When a view of each side last had each host.
    seen_at: BTreeMap<(bool, Host), Timestamp>,
    /// The last voters that each process has had on its own side, by its host and birth.
    voters: BTreeMap<(Host, Timestamp), SeedList>,
    tally: Tally,
}

impl Observer for StayApart {
    reported_as!("clusters that were set up apart stay apart");

    fn step(&mut self, look: Look<'_>, by: usize, kind: &StepKind<'_>) -> Result<(), String> {
        let StepKind::Event(Event::ViewInstalled(change)) = kind else { return Ok(()) };
        let (process, view) = (&look.processes[by], &change.view);
        let side = look.truth.lineages.is_neighbour(view);
        for (host, _) in view.records().filter_map(|it| host_of(it.endpoint.addr)) {
            self.seen_at.insert((side, host), look.now);
        }
        if side == process.is_neighbour {
            self.voters.insert((process.host, process.born_at), view.seeds().clone());
        }
        if !change.joined.iter().any(|it| it.id == process.member.id) {
            return Ok(());
        }
        if side == process.is_neighbour {
            self.tally.check();
        } else if self.tally.admit(self.was_set_up_apart(look, by)).is_some() {
            let (name, join, seeds) = (&process.member.name, process.join(), view.seeds());
            return Err(format!("{name} lists {join}, but has joined the other cluster, of {seeds}"));
        }
        Ok(())
    }
}

impl StayApart {
    /// Exempts the process `index`, which has joined the other side, if one of its lists explains that.
    fn was_set_up_apart(&self, look: Look<'_>, index: usize) -> Result<(), Exemption> {
        let process = &look.processes[index];
        let setup = process.engine.setup();
        let remembered = self.voters.get(&(process.host, process.born_at));
        let lists = || [&setup.config.seeds].into_iter().chain(&setup.stored_seeds).chain(remembered);
        let seen = self.seen_at.iter().filter(|(_, at)| **at >= process.born_at);
        let mut others =
            seen.filter(|((side, host), _)| *side != process.is_neighbour && *host != process.host);
        Exemption::ListsNeighbour.when(others.any(|((_, host), _)| lists().any(|it| names_host(it, *host))))
    }
}

/// Whether nothing that runs now ties the two sides to each other.
pub(crate) fn are_set_up_apart(look: Look<'_>) -> bool {
    let up = || look.processes.iter().filter(|it| it.is_up());
    let is_tied = |process: &Process| {
        let is_astray =
            process.view().is_some_and(|it| look.truth.lineages.is_neighbour(it) != process.is_neighbour);
        let lists = [&process.engine.setup().config.seeds, process.node().seeds()];
        let mut others = up().filter(|it| it.is_neighbour != process.is_neighbour);
        let lists_other_side = others.any(|other| lists.iter().any(|list| names_host(list, other.host)));
        is_astray || lists_other_side
    };
    !up().any(is_tied)
}
