//! Members whose `--join` is not the cluster's list of voters.
//!
//! Every member sees which others have another list, but only each of those knows whether it could found
//! a cluster with it. One step cures both problems.

use std::collections::BTreeSet;

use gms_core::diagnosis::CHANGE_VOTERS;

use super::{Facts, Grouping, Words};
use crate::values::some;
use crate::warning::Code;

pub(super) fn distant_joins(facts: &Facts<'_>, grouping: &mut Grouping<'_>) {
    let mut founders =
        Vec::from_iter(grouping.find(&[Code::DistantJoin]).iter().filter_map(|it| it.member().cloned()));
    if founders.is_empty() {
        return;
    }
    founders.sort_unstable();
    let mut outdated = [founders.as_slice(), &facts.seeds.outdated].concat();
    outdated.sort_unstable();
    outdated.dedup();

    let summary = format!(
        "A restart could run jobs twice, because --join on {} names other voters than the cluster has.",
        some(founders.into_iter())
    );
    let effect = "If those voters start while they are cut off, they found a second cluster.";
    let next = format!("{}; {CHANGE_VOTERS}", restart(facts, outdated));
    grouping
        .add(Words::new(summary, next).detail(effect), |it| it.is(&[Code::DistantJoin, Code::OutdatedSeeds]));
}

/// The voters have changed, and `--join` has not. Several members with that list are one cause.
pub(super) fn old_joins(facts: &Facts<'_>, grouping: &mut Grouping<'_>) {
    const SYMPTOMS: [Code; 2] = [Code::UnusedSeeds, Code::OutdatedSeeds];
    let problems = grouping.find(&SYMPTOMS);
    // A report of 0.2.0 does not name its member. That problem stays a cause of its own.
    let hosts = BTreeSet::from_iter(problems.iter().filter_map(|it| it.member().cloned()));
    if hosts.len() < 2 {
        return;
    }
    let summary = format!("--join on {} is not the cluster's list of voters.", some(hosts.iter().cloned()));
    let step = restart(facts, Vec::from_iter(hosts));
    let next =
        format!("when nothing else is wrong, {step}; only to give that list the votes, use gms seeds set");
    grouping.add(Words::new(summary, next), |it| it.is(&SYMPTOMS) && it.member().is_some());
}

/// Returns the step that gives these `hosts` the cluster's list.
fn restart(facts: &Facts<'_>, hosts: Vec<String>) -> String {
    let voters = Vec::from_iter(facts.seeds.seeds.iter().map(|seed| seed.name.as_str())).join(",");
    let order = if hosts.len() > 1 { ", one at a time," } else { "" };
    // So few voters found no cluster unless they confirm their number.
    let count = facts.seeds.seeds.len();
    let confirmation =
        if count < 3 { format!(", and a voter also with --voters {count}") } else { String::new() };
    format!("restart {}{order} with `--join {voters}`{confirmation}", some(hosts.into_iter()))
}
