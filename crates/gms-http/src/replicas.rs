//! Helpers for routes whose answer differs at a *replica*, a member whose cluster chooses its own voters.

use gms_api::convert::Survey;

use crate::app::App;
use crate::problem::Problem;

impl App {
    /// Whether its member list may be incomplete: it has changed clusters, and its former peers may still
    /// follow.
    pub(crate) fn withholds_list(&self) -> bool {
        self.control.replica_report().is_some_and(|report| report.awaits_former_members)
    }

    /// Returns what a replica without a majority waits for, in the words of `gms status`.
    pub(crate) async fn majority_advice(&self) -> Result<Option<Vec<String>>, Problem> {
        if self.control.replica_report().is_none() {
            return Ok(None);
        }
        // These problems are the member's own, so it need not ask other members.
        let health = self.local_state().await?.health(&Survey::default());
        let advice: Vec<String> = health
            .problems
            .iter()
            .filter(|it| matches!(it.kind.as_str(), "no_majority" | "needs_bootstrap" | "not_joined"))
            .flat_map(|it| [it.what.clone(), format!("Next: {}", it.next)])
            .collect();
        Ok((health.voters.is_some() && !advice.is_empty()).then_some(advice))
    }
}
