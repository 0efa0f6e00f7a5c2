//! Judges the end of a run in which hosts have their own `--join`.
//!
//! A host that starts while it is cut off may still found a second cluster. So the network heals, and
//! where one cluster lists a host of another, status must fail on both. Neighbouring clusters that
//! nothing ties together must not report each other. The operator then gives every host the right list,
//! and all must form one healthy cluster with the intended voters, in which the role has an owner.

use std::time::Duration;

use gms_core::event::Warning;

use crate::coverage::RECOVERY;
use crate::invariants::{PROGRESS, are_set_up_apart, names_host, ownerless, unsettled};
use crate::network::{Host, host_of};
use crate::process::Process;
use crate::scenario::Fault;
use crate::world::World;

use super::Run;
use super::recovery::SETTLES;

const BOTH_FAIL: &str = "status fails on two clusters that know of each other";
const NO_FALSE_ALARM: &str = "clusters that were set up apart don't report each other";

/// Returns how long all took to come together.
pub(super) fn judge(run: &mut Run<'_>) -> Option<Duration> {
    run.world.inflict(Fault::Heal);
    run.pass(run.world.scenario().member_timeout * SETTLES)?;
    for host in hosts_beside_rivals(run.world) {
        let is_silent = is_healthy(run.world, host) && hosts_beside_rivals(run.world).contains(&host);
        run.judge(BOTH_FAIL, is_silent.then(|| format!("m{host} says healthy beside a second cluster")))?;
    }

    if run.world.up().any(|it| it.is_neighbour) && are_set_up_apart(run.world.look()) {
        run.judge(NO_FALSE_ALARM, alarm_about_neighbour(run.world))?;
    }

    let began = run.world.now();
    run.world.correct_joins();
    run.demand(PROGRESS, began, |world| {
        let look = world.look();
        unsettled(look).or_else(|| wrong_status(world)).or_else(|| ownerless(look, began).pop())
    })?;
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

/// Describes a member that takes the other side for a second cluster.
fn alarm_about_neighbour(world: &World) -> Option<String> {
    for process in world.up() {
        for warning in process.engine.warnings(process.clock.local(world.now())) {
            let Warning::OtherSeeds { address, .. } = warning else { continue };
            let is_there = |it: &&Process| host_of(address).is_some_and(|(host, _)| host == it.host);
            if world.up().filter(is_there).any(|it| it.is_neighbour != process.is_neighbour) {
                return Some(format!("{} says: {warning}", process.member.name));
            }
        }
    }
    None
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
