//! Judges the end of a run in which hosts have their own `--join`.
//!
//! A host that starts while it is cut off may still found a second cluster. So the network heals, and
//! where one cluster lists a host of another, status must fail on both. The operator then gives every
//! host the right list, and all must form one healthy cluster with the intended voters.

use std::time::Duration;

use crate::coverage::RECOVERY;
use crate::invariants::{PROGRESS, names_host, unsettled};
use crate::network::Host;
use crate::process::Process;
use crate::scenario::Fault;
use crate::world::World;

use super::Run;
use super::recovery::SETTLES;

const BOTH_FAIL: &str = "status fails on two clusters that know of each other";

/// Returns how long all took to come together.
pub(super) fn judge(run: &mut Run<'_>) -> Option<Duration> {
    run.world.inflict(Fault::Heal);
    run.pass(run.world.scenario().member_timeout * SETTLES)?;
    for host in hosts_beside_rivals(run.world) {
        let is_silent = is_healthy(run.world, host) && hosts_beside_rivals(run.world).contains(&host);
        run.judge(BOTH_FAIL, is_silent.then(|| format!("m{host} says healthy beside a second cluster")))?;
    }

    let began = run.world.now();
    run.world.correct_joins();
    run.demand(PROGRESS, began, |world| unsettled(world.look()).or_else(|| wrong_status(world)))?;
    run.world.count(RECOVERY);
    Some(run.world.now().since(began))
}

/// Returns the members of each two acting clusters of which one lists a host of the other.
fn hosts_beside_rivals(world: &World) -> Vec<Host> {
    let acting = || world.up().filter(|it| it.may_act(world.now()));
    let cluster = |process: &Process| process.view().map(|view| view.cluster());
    let mut clusters = Vec::new();
    for member in acting() {
        let lists = [&member.engine.setup().config.seeds, member.node().seeds()];
        for other in acting().filter(|other| cluster(other) != cluster(member)) {
            if lists.iter().any(|list| names_host(list, other.host)) {
                clusters.extend([cluster(member), cluster(other)]);
            }
        }
    }
    acting().filter(|it| clusters.contains(&cluster(it))).map(Process::host).collect()
}

fn is_healthy(world: &mut World, host: Host) -> bool {
    world.survey(host).is_some_and(|(local, survey)| local.health(&survey).exit_code == 0)
}

/// Describes a member with other voters than intended, or with an alarm about its settings.
fn wrong_status(world: &World) -> Option<String> {
    world.up().find_map(|process| {
        let (host, seeds) = (process.host, process.node().seeds());
        if !seeds.has_names_of(&world.look().truth.seeds) {
            return Some(format!("m{host} has the voters {seeds}"));
        }
        let problems = process.health(world.now()).problems;
        let problem = problems.iter().find(|problem| problem.kind.contains("seed"))?;
        Some(format!("m{host} says: {}", problem.what))
    })
}
