//! Picks the part of the history that status needs: who came and went lately, and who went quiet.
//!
//! Each scrape and each survey asks for it. An old member remembers a thousand views, and copying
//! them would cost many times as much as the rest of the request.

use std::sync::{Arc, PoisonError};

use gms_api::History;

use super::{Archive, KeptView};

/// The most recent deaths whose evidence status gets. The evidence of all would take milliseconds.
const EXPLAINED_MAX: usize = 5;

impl Archive {
    /// Returns the views since that time in which members came or went, each with the commands to remove
    /// that followed it. It goes further back to the failures of the `missing_voters`. It also has the silences
    /// since that time.
    pub(crate) fn turnover(&self, since: &str, missing_voters: &[&String]) -> History {
        let memory = self.memory.lock().unwrap_or_else(PoisonError::into_inner);
        let (views, mut history) = (&memory.views, History::default());
        let is_old = |view: &&Arc<KeptView>| view.brief.at.as_str() < since;
        let recent = if memory.was_set_back {
            views.iter().take_while(is_old).count()
        } else {
            views.partition_point(|view| is_old(&view))
        };
        let failures = missing_voters
            .iter()
            .filter_map(|&name| views.iter().rposition(|view| view.brief.changes.crashed.contains(name)));
        let first = failures.fold(recent, usize::min);
        let mut deaths = 0;
        for view in views.range(first..).rev().filter(|view| !view.brief.changes.has_same_members()) {
            deaths += view.brief.changes.crashed.len();
            history.views.push(if deaths <= EXPLAINED_MAX { view.whole() } else { view.brief.clone() });
        }
        history.views.reverse();
        // Status takes an empty history for that of a member that was never in a cluster.
        if history.views.is_empty() {
            history.views.extend(views.back().map(|view| view.brief.clone()));
        }
        for command in memory.commands.iter().filter(|it| it.at.as_str() >= since && it.command == "remove") {
            if let Some(view) = history.views.iter_mut().rfind(|view| view.at <= command.at) {
                view.commands.push(command.clone());
            }
        }
        history.absences = memory.absences.silences(since);
        history
    }

    /// Whether any remembered view has removed this member as failed.
    pub(crate) fn has_failed(&self, name: &str) -> bool {
        let memory = self.memory.lock().unwrap_or_else(PoisonError::into_inner);
        memory.views.iter().flat_map(|view| &view.brief.changes.crashed).any(|it| it == name)
    }
}
