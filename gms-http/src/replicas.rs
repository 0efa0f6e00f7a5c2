//! What events and stories say differently for a *replica*, whose cluster chooses its own voters.

use gms_api::EventKind;
use gms_api::convert::Survey;

use crate::app::App;
use crate::problem::Problem;

/// Whole phrases, because members' names may have the word too.
const ABOUT_SEEDS: [&str; 5] =
    ["majority of the seeds", " seeds reachable", "; most seeds ", "; the seeds have ", "the clock of seed "];

/// Rewords a sentence that was written for fixed seeds.
pub(crate) fn say_voters(text: &mut String) {
    for phrase in ABOUT_SEEDS {
        *text = text.replace(phrase, &phrase.replace("seed", "voter"));
    }
}

/// Returns a replica's sentence for an event that speaks of seeds.
pub(crate) fn sentence(kind: &EventKind) -> Option<String> {
    match kind {
        EventKind::Isolated { .. }
        | EventKind::Connected(_)
        | EventKind::QuorumLost(_)
        | EventKind::QuorumRegained(_)
        | EventKind::ClockDiffers { .. }
        | EventKind::SeedMisfit(_)
        | EventKind::Excluded { evidence: None, reason: None, .. } => {
            // In each of these, the word comes before any name.
            Some(kind.sentence().replacen("seed", "voter", 1))
        }
        _ => None,
    }
}

impl App {
    /// Returns what a replica without a majority waits for, in the words of `gms status`.
    pub(crate) async fn majority_advice(&self) -> Result<Option<Vec<String>>, Problem> {
        if self.control.replica_report().is_none() {
            return Ok(None);
        }
        // These problems are the member's own, so they need no survey.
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
