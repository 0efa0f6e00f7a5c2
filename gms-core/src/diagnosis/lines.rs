//! The log's lines about a process that can't join.

use std::fmt::Display;

use crate::event::{JoinRefusal, Search, SeedAnswer};

use super::OwnSettings;
use super::mismatch::Mismatch;

/// Says that a member waits to join, what the `seeds` have answered, and `why` that is not enough.
///
/// Pass no seeds for a replica, or if one has other settings. Their answers would only repeat `why`, less exactly.
pub fn waiting(seeds: &[(impl Display, impl Display)], why: &str) -> String {
    if seeds.is_empty() {
        return format!("waiting for a cluster: {why}");
    }
    let parts: Vec<String> = seeds.iter().map(|(seed, answer)| format!("{seed} {answer}")).collect();
    format!("waiting for a cluster: {} ({why})", parts.join("; "))
}

/// The same for the core's own event.
pub(crate) fn waiting_for(search: &Search, why: &str) -> String {
    let has_mismatch = search.answers().iter().any(|(_, answer)| answer.is_misfit());
    let seeds = if search.is_for_replicas() || has_mismatch { &[] } else { search.answers() };
    waiting(seeds, why)
}

/// Whether a joiner was refused for want of a majority that the cluster has by now. Its next request gets in.
pub fn is_outdated(refusal: Option<&JoinRefusal>, search: &Search) -> bool {
    refusal == Some(&JoinRefusal::Isolated) && super::coordinator(search.answers()).is_some()
}

/// Says that a process with other settings answers at a listed address, and what to do.
pub fn misfit(at: impl Display, answer: &SeedAnswer, own: &OwnSettings) -> String {
    match Mismatch::of(own, answer) {
        Some(mismatch) => mismatch.advice_on(at, own).to_string(),
        None => format!("the process at {at} {answer}"),
    }
}
