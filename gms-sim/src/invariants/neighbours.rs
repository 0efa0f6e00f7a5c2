//! Invariant: clusters that were set up apart stay apart (st-22).
//!
//! Two clusters may have the same name and key, and a host may move from one to the other. No process
//! may then join the cluster that it was not meant for, unless a setting leads it there.

use std::collections::BTreeMap;

use gms_core::trace::StepKind;
use gms_core::{Event, Timestamp, View};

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
    /// For each process, whether the other side had a member of its name before it started.
    has_moved: BTreeMap<usize, bool>,
    tally: Tally,
}

impl Observer for StayApart {
    reported_as!("clusters that were set up apart stay apart");

    fn handled(&mut self, look: Look<'_>, by: usize, _: usize) -> Result<(), String> {
        self.has_moved.entry(by).or_insert_with(|| is_known_to_other_side(look, &look.processes[by]));
        Ok(())
    }

    fn step(&mut self, look: Look<'_>, by: usize, kind: &StepKind<'_>) -> Result<(), String> {
        let StepKind::Event(Event::ViewInstalled(change)) = kind else { return Ok(()) };
        let (process, view) = (&look.processes[by], &change.view);
        let side = look.truth.lineages.is_neighbour(view);
        for (host, _) in view.records().filter_map(|it| host_of(it.endpoint.addr)) {
            self.seen_at.insert((side, host), look.now);
        }
        if !change.joined.iter().any(|it| it.id == process.member.id) {
            return Ok(());
        }
        if side == process.is_neighbour {
            self.tally.check();
        } else if self.tally.admit(self.was_set_up_apart(look, by, view)).is_some() {
            let (name, join, seeds) = (&process.member.name, process.join(), view.seeds());
            return Err(format!("{name} lists {join}, but has joined the other cluster, of {seeds}"));
        }
        Ok(())
    }
}

impl StayApart {
    /// Exempts the process `index`, which has joined the other side's `view`, if a setting explains that.
    fn was_set_up_apart(&self, look: Look<'_>, index: usize, view: &View) -> Result<(), Exemption> {
        let process = &look.processes[index];
        let setup = process.engine.setup();
        let lists = || [&setup.config.seeds].into_iter().chain(&setup.stored_seeds);
        let seen = self.seen_at.iter().filter(|(_, at)| **at >= process.born_at);
        let mut others =
            seen.filter(|((side, host), _)| *side != process.is_neighbour && *host != process.host);
        Exemption::ListsNeighbour
            .when(others.any(|((_, host), _)| lists().any(|it| names_host(it, *host))))?;

        // Only a process that could found a cluster gives way to one that it does not list.
        let join = process.join();
        if !names_host(&join, process.host) {
            return Ok(());
        }
        let members = view.records().filter_map(|it| look.process_of(&it.id)).filter(|it| *it != index);
        let is_in_a_join =
            members.map(|it| look.processes[it].join()).any(|it| names_host(&it, process.host));
        let is_listed = names_host(view.seeds(), process.host) || (is_in_a_join && join.len() < 3);
        Exemption::ListsNeighbour.when(is_listed)?;
        Exemption::MovedVoter.when(self.has_moved.get(&index) == Some(&true))
    }
}

fn is_known_to_other_side(look: Look<'_>, process: &Process) -> bool {
    look.truth.lineages.has_known(&process.member.name, !process.is_neighbour)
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
        let is_moved_voter = process.node().me().seat.is_some() && is_known_to_other_side(look, process);
        is_astray || lists_other_side || is_moved_voter
    };
    !up().any(is_tied)
}
