//! The log's lines about a process that can't join.

use std::fmt::Display;

use crate::event::{JoinRefusal, SeedAnswer};
use crate::seeds::SeedName;
use crate::seeds::join::{Join, parse_join};

use super::OwnSettings;
use super::mismatch::Mismatch;

/// Says that a member waits to join, what each seed has answered, and `why` that is not enough.
///
/// If a seed `has_mismatch`, `why` names it. The answers would repeat that for each seed, less exactly.
pub fn waiting(seeds: &[(impl Display, impl Display)], has_mismatch: bool, why: &str) -> String {
    // A replica's first row stands for its `any:` as a whole.
    let first = seeds.first().map(|(seed, _)| seed.to_string()).unwrap_or_default();
    let is_replica = matches!(parse_join(first.split(',').next().as_slice()), Ok(Join::Any(_)));
    if is_replica || has_mismatch {
        return format!("waiting for a cluster: {why}");
    }
    let parts: Vec<String> = seeds.iter().map(|(seed, answer)| format!("{seed} {answer}")).collect();
    format!("waiting for a cluster: {} ({why})", parts.join("; "))
}

/// The same for the core's own event.
pub(crate) fn waiting_for(seeds: &[(SeedName, SeedAnswer)], why: &str) -> String {
    waiting(seeds, seeds.iter().any(|(_, answer)| answer.is_misfit()), why)
}

/// Whether a joiner was refused for want of a majority that the cluster has by now. Its next request gets in.
pub fn is_outdated(refusal: Option<&JoinRefusal>, seeds: &[(SeedName, SeedAnswer)]) -> bool {
    refusal == Some(&JoinRefusal::Isolated) && super::coordinator(seeds).is_some()
}

/// Says that a process with other settings answers at a listed address, and what to do.
pub fn misfit(at: impl Display, answer: &SeedAnswer, own: &OwnSettings) -> String {
    match Mismatch::of(own, answer) {
        Some(mismatch) => mismatch.advice_on(at, own).to_string(),
        None => format!("the process at {at} {answer}"),
    }
}
