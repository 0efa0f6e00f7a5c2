//! Keeps the scenario files of earlier releases loading.
//!
//! Obsolete keys are dropped, and values beyond today's limits are clamped, with a warning for
//! each. For example, *seeds* were once only addresses to join through. Now they vote, and their
//! number is small.

use gms_core::seeds::SEEDS_MAX;
use toml::de::DeTable;

use super::check::JUMP_MAX;
use super::{Fault, Scenario, WIRE_MIN};

/// Keys without an effect, and what holds instead.
const KEYS: [(&str, &str); 2] = [
    ("weights", "each seed has one vote, and `seeds` says how many there are"),
    ("not_eligible", "any seed can coordinate, and no other member does"),
];
/// The most seeds that a file could name when seeds had no vote.
const FORMER_SEEDS_MAX: usize = 1_000;

/// Takes the retired keys out of a file's top table.
pub(super) fn remove_keys(table: &mut DeTable<'_>, warnings: &mut Vec<String>) {
    for (key, instead) in KEYS {
        if table.remove(key).is_some() {
            warnings.push(format!("`{key}` has no effect: {instead}"));
        }
    }
}

/// Lowers a number of seeds that was valid once.
pub(super) fn limit_seeds(scenario: &mut Scenario, warnings: &mut Vec<String>) {
    if (SEEDS_MAX + 1..=FORMER_SEEDS_MAX).contains(&scenario.seeds) {
        let seeds = std::mem::replace(&mut scenario.seeds, SEEDS_MAX);
        warnings.push(format!("`seeds` is {seeds}, but only the first {SEEDS_MAX} members can be seeds"));
    }
}

/// Shortens a jump of a wall clock that was valid once.
pub(super) fn limit_jump(fault: &mut Fault, warnings: &mut Vec<String>) {
    if let Fault::JumpWallClock { seconds, .. } = fault
        && seconds.is_finite()
        && seconds.abs() > JUMP_MAX
    {
        warnings.push(format!("`seconds` is {seconds}, but a wall clock jumps by {JUMP_MAX} at most"));
        *seconds = JUMP_MAX.copysign(*seconds);
    }
}

/// Raises a limit to a wire version that was valid once.
pub(super) fn raise_wire_limit(fault: &mut Fault, warnings: &mut Vec<String>) {
    if let Fault::LimitWire { version, .. } = fault
        && (1..WIRE_MIN).contains(version)
    {
        let warning = format!("`version` is {version}, but `limit-wire` goes no lower than {WIRE_MIN}");
        // A rolling upgrade repeats the same limit for each host.
        if !warnings.contains(&warning) {
            warnings.push(warning);
        }
        *version = WIRE_MIN;
    }
}
