//! What the log says differently for a *replica*, a member whose cluster chooses its own voters.
//!
//! Events don't show who votes. So this module follows the views, and names the
//! voters when they change. One replacement takes several views, and gets one line at its end.

use gms_core::Gms;
use gms_core::event::Event;
use gms_core::seeds::Mode;

/// Follows the voters.
pub(super) struct ReplicaLog {
    gms: Gms,
    /// Who had each vote in the last line. `None` is a vacant vote.
    logged: Vec<Option<String>>,
}

impl ReplicaLog {
    pub(super) const fn new(gms: Gms) -> Self {
        Self { gms, logged: Vec::new() }
    }

    /// Whether the event only says that a replica waits. The member itself logs what for.
    pub(super) fn is_logged_already(&self, event: &Event) -> bool {
        matches!(event, Event::Waiting { search, refusal } if self.gms.why_outside(search, refusal.as_ref()).is_none())
    }

    /// Logs the voters, if the event completes a change of them.
    pub(super) fn follow(&mut self, event: &Event) {
        let Event::ViewInstalled(change) = event else { return };
        let view = &change.view;
        if view.seeds().mode() != Mode::Automatic {
            return self.logged.clear();
        }
        let mut votes: Vec<_> = view.voters_by_seat().map(|voter| Some(voter?.name.clone())).collect();
        votes.sort_unstable();
        // This check comes first, because the electorate reads every member of the view.
        if votes == self.logged {
            return;
        }
        let Some(electorate) = view.electorate() else { return };
        let names: Vec<&str> = votes.iter().flatten().map(String::as_str).collect();
        let wanted = electorate.wanted;
        // A replacement is under way while there are too many votes, or a spare replica can still fill a gap.
        let has_extra_votes = votes.len() > wanted;
        let can_fill_gap = names.len() < wanted && !electorate.spares.is_empty();
        if has_extra_votes || can_fill_gap {
            return;
        }
        tracing::info!(target: "gms::replica", "voters: {} ({} of {wanted})", names.join(", "), names.len());
        self.logged = votes;
    }
}
