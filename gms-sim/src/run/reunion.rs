//! Judges a run in which several clusters may have worked: after false bootstraps, or with members only.
//!
//! Everything is healed, and every host starts again with whatever its directory holds. All must
//! then form one cluster, whose tokens exceed those that its members have used elsewhere. A day goes
//! on with a stopwatch: it splits that cluster once more, and times the reunion. T is the member timeout.

use std::time::Duration;

use gms_core::event::State;

use crate::coverage::{DEADLINES, OWNERS, RECOVERY, STAYS_WELL};
use crate::invariants::{PROGRESS, untrue_list};
use crate::network::Host;
use crate::process::Process;
use crate::scenario::Fault;
use crate::world::World;

use super::Run;
use super::recovery::broken_turn;

/// The promised time from the healing to one owner, or to one list, in T.
const REUNION: u32 = 6;
/// How many T a cluster must last to count as working.
const LASTS: u32 = 5;

/// Returns how long all took to come together.
pub(super) fn judge(run: &mut Run<'_>) -> Option<Duration> {
    let (began, t) = (run.world.now(), run.world.scenario().member_timeout);
    let (hosts, role) = (run.world.heal_all(), run.world.new_role());
    let has_jobs = !run.world.scenario().is_members_only();
    if has_jobs {
        hosts.iter().for_each(|host| run.world.want_role(*host, &role));
    }
    let (mut idle_at, mut command_at, mut troubled_at) = (began, Some(began + t * LASTS * 2), began);
    run.demand(PROGRESS, began, |world| {
        // The chaos may have ended every majority. But once a cluster works, a reunion must leave one.
        if world.up().any(|it| it.may_act(world.now())) {
            command_at.take_if(|_| world.now() >= idle_at + t * LASTS);
        } else {
            idle_at = world.now();
            if has_jobs && command_at.is_some_and(|at| idle_at >= at) {
                command_at = Some(idle_at + t * LASTS * 4);
                world.inflict(Fault::FalseBootstrap { host: hosts[0] });
            }
        }
        let lack = untrue_list(world.look()).or_else(|| broken_turn(world, &hosts, &role));
        world.log.clear();
        troubled_at = if lack.is_some() { world.now() } else { troubled_at };
        lack.or_else(|| {
            (world.now() < troubled_at + t * LASTS).then(|| "they had only just come together".into())
        })
    })?;
    let lag = run.world.look().truth.replicas.as_ref().map_or(Duration::ZERO, |it| it.dns_delay());
    run.pass(lag.max(t * LASTS))?;
    run.judge(STAYS_WELL, broken_turn(run.world, &hosts, &role).or_else(|| untrue_list(run.world.look())))?;
    if has_jobs {
        run.judge(OWNERS, wrong_owner(run.world, &role))?;
    }
    run.world.count(RECOVERY);
    if run.world.scenario().is_day() {
        time_reunion(run, has_jobs.then_some(&role))?;
    }
    Some(troubled_at.since(began))
}

/// Describes why `role` lacks a single owner that a store with all earlier tokens would accept.
fn wrong_owner(world: &World, role: &str) -> Option<String> {
    let turn =
        |it: &Process| Some((it.view()?.cluster(), it.node().turn(role)?.min(it.node().lease()?.token)));
    let turns = Vec::from_iter(world.up().filter(|it| it.may_act(world.now())).filter_map(turn));
    let [(cluster, token)] = turns[..] else { return Some(format!("{role} has {} owners", turns.len())) };
    let used = world.largest_token_outside(cluster);
    (token <= used)
        .then(|| format!("the owner of {role} has the token {token}, after {used} in another cluster"))
}

fn time_reunion(run: &mut Run<'_>, role: Option<&str>) -> Option<()> {
    let (t, view) = (run.world.scenario().member_timeout, run.world.up().next()?.view()?.clone());
    let spares = run.world.up().filter(|it| !view.is_holder(&it.member.id)).map(Process::host);
    let side: Vec<Host> = spares.take(1 + run.world.scenario().seed as usize % 5).collect();
    let host = *side.first()?;
    run.world.inflict(Fault::Partition { groups: vec![Vec::new(), side] });
    run.pass(t * 2)?;
    if role.is_some() {
        run.world.inflict(Fault::FalseBootstrap { host });
    }
    run.demand(PROGRESS, run.world.now(), |world| {
        let waiting = world.up().find(|it| it.engine.state() != State::Member);
        waiting.map(|it| format!("{} is in no working cluster on its side of the partition", it.member.name))
    })?;
    run.pass(t * 2)?;
    run.world.inflict(Fault::Heal);
    run.pass(t * REUNION)?;
    let is_older = run.world.up().filter_map(Process::view).all(|it| it.cluster() == view.cluster());
    let failure =
        role.and_then(|role| wrong_owner(run.world, role)).or_else(|| untrue_list(run.world.look()));
    run.judge(DEADLINES, failure.or_else(|| (!is_older).then(|| "the older cluster has ended".into())))
}
