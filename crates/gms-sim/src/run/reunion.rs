//! Judges a run in which several clusters may have worked: after false bootstraps, or with members only.
//!
//! Everything is healed, and every host starts again with whatever its directory holds. All must
//! then form one cluster that runs the jobs, and whose tokens exceed those that its members have
//! used elsewhere. A day goes on with one more reunion, which is [`timed`].
//!
//! T is the member timeout. As everywhere in [`Run`], a `?` leaves once the run has ended.

mod timed;

use std::time::Duration;

use gms_core::{Timestamp, Token};

use crate::coverage::{OWNERS, RECOVERY, STAYS_WELL};
use crate::invariants::{PROGRESS, untrue_list};
use crate::network::Host;
use crate::process::Process;
use crate::scenario::Fault;
use crate::world::World;

use super::Run;
use super::recovery::{SETTLES, Settling, broken_turn, demand_work};

/// For how many T the operator waits for a working cluster before the first `gms bootstrap`, and
/// before each further one.
const PATIENCE: [u32; 2] = [10, 20];

/// Returns how long all took to come together.
pub(super) fn judge(run: &mut Run<'_>) -> Option<Duration> {
    let (began, t) = (run.world.now(), run.world.scenario().member_timeout);
    let (hosts, role) = (run.world.heal_all(), run.world.new_role());
    let has_jobs = !run.world.scenario().is_members_only();
    if has_jobs {
        hosts.iter().for_each(|host| run.world.want_role(*host, &role));
    }
    let trouble = |world: &World| untrue_list(world.look()).or_else(|| broken_turn(world, &hosts, &role));

    let mut operator =
        Operator { idle_at: began, bootstraps_at: has_jobs.then_some(began + t * PATIENCE[0]) };
    let mut settling = Settling::since(began);
    run.demand(PROGRESS, began, |world| {
        operator.look(world, hosts[0]);
        settling.recent_trouble(trouble(world), world)
    })?;
    let together = settling.troubled_at;

    // Late answers of DNS must not disturb the cluster.
    let lag = run.world.look().truth.replicas.as_ref().map_or_default(|it| it.dns_delay());
    run.pass(lag.max(t * SETTLES))?;
    run.judge(STAYS_WELL, trouble(run.world))?;
    if has_jobs {
        run.judge(OWNERS, wrong_owner(run.world, &role, Token::NONE))?;
        demand_work(run, began, together)?;
    }
    run.world.count(RECOVERY);
    if run.world.scenario().is_day() {
        if has_jobs { timed::with_jobs(run, &role) } else { timed::with_members_only(run) }?;
    }
    Some(together.since(began))
}

/// Bootstraps a cluster if the chaos has ended every majority.
struct Operator {
    /// When no member had a lease for the last time.
    idle_at: Timestamp,
    /// `None` once a cluster has worked, because a reunion must then leave one without help.
    bootstraps_at: Option<Timestamp>,
}

impl Operator {
    fn look(&mut self, world: &mut World, host: Host) {
        let (now, t) = (world.now(), world.scenario().member_timeout);
        if !world.up().any(|it| it.may_act(now)) {
            self.idle_at = now;
            if self.bootstraps_at.is_some_and(|at| now >= at) {
                self.bootstraps_at = Some(now + t * PATIENCE[1]);
                world.inflict(Fault::FalseBootstrap { host });
            }
        } else if now >= self.idle_at + t * SETTLES {
            self.bootstraps_at = None;
        }
    }
}

/// Describes why `role` lacks a single owner that a store with all earlier tokens would accept.
/// `seen` is a token that the cluster has seen in use elsewhere.
fn wrong_owner(world: &World, role: &str, seen: Token) -> Option<String> {
    let turn =
        |it: &Process| Some((it.view()?.cluster(), it.node().turn(role)?.min(it.node().lease()?.token)));
    let turns = Vec::from_iter(world.up().filter(|it| it.may_act(world.now())).filter_map(turn));
    let [(cluster, token)] = turns[..] else { return Some(format!("{role} has {} owners", turns.len())) };
    let used = world.largest_token_outside(cluster).max(seen);
    (token <= used)
        .then(|| format!("the owner of {role} has the token {token}, after {used} in another cluster"))
}
