//! The second phase of a day: a healed majority must make progress.
//!
//! Healing everything would hide a cluster that is stuck, because the next restart frees it. So only
//! a *core* is healed, and all other faults stay (`world/repair.rs`). That is all that GMS's promises
//! of progress need, so nothing here has an exemption. The idea is TigerBeetle's:
//! <https://tigerbeetle.com/blog/2023-07-06-simulation-testing-for-liveness>.

use std::time::Duration;

use gms_core::{Event, Timestamp};

use crate::coverage::{OWNERS, RECOVERY, SCHEDULES, STAYS_WELL};
use crate::invariants::{PROGRESS, apart, ownerless, stalled_job, stalled_schedule};
use crate::network::Host;
use crate::world::World;

use super::Run;

/// For how many member timeouts the core must be undisturbed, to count as recovered. By then, the
/// votes and commands that the chaos left behind have taken effect.
pub(super) const SETTLES: u32 = 5;
/// For how many member timeouts it must then stay so.
const UNBROKEN: u32 = 20;

/// Returns how long the core took to come together.
pub(super) fn judge(run: &mut Run<'_>) -> Option<Duration> {
    let (began, t) = (run.world.now(), run.world.scenario().member_timeout);
    let core = run.world.heal_core();
    // Only the core wants this role, so every day has a turn that no fault can excuse.
    let role = run.world.new_role();
    core.iter().for_each(|host| run.world.want_role(*host, &role));

    run.demand(PROGRESS, began, |world| apart(world.look(), &core))?;
    let together = run.world.now();
    demand_work(run, began, together)?;
    let mut settling = Settling::since(together);
    run.demand(PROGRESS, began, |world| {
        let is_owned = core.iter().any(|host| world.owns(*host, &role));
        let trouble =
            broken_turn(world, &core, &role).or_else(|| (!is_owned).then(|| format!("nobody owns {role}")));
        let recent = settling.recent_trouble(trouble, world);
        apart(world.look(), &core).or(recent)
    })?;

    run.pass(t * UNBROKEN)?;
    run.judge(STAYS_WELL, broken_turn(run.world, &core, &role))?;
    run.world.count(RECOVERY);
    Some(together.since(began))
}

/// Demands that each role has had an owner since the members came `together`, and each schedule a run.
pub(super) fn demand_work(run: &mut Run<'_>, began: Timestamp, together: Timestamp) -> Option<()> {
    run.demand(OWNERS, began, |world| ownerless(world.look(), together).pop())?;
    let stalled = |world: &mut World| {
        stalled_schedule(world.look(), together).or_else(|| stalled_job(world.look(), together))
    };
    if stalled(run.world).is_some() {
        run.demand(SCHEDULES, began, stalled)?;
    }
    Some(())
}

/// Remembers the last trouble of a cluster that recovers.
pub(super) struct Settling {
    pub(super) troubled_at: Timestamp,
    trouble: String,
}

impl Settling {
    pub(super) fn since(troubled_at: Timestamp) -> Self {
        Self { troubled_at, trouble: "the members had only just come together".into() }
    }

    /// Notes the `present` trouble, and clears the log of events for the next look. Returns the last
    /// trouble until it is [`SETTLES`] member timeouts old.
    pub(super) fn recent_trouble(&mut self, present: Option<String>, world: &mut World) -> Option<String> {
        if let Some(trouble) = present {
            *self = Self { troubled_at: world.now(), trouble };
        }
        world.log.clear();
        (world.now() < self.troubled_at + world.scenario().member_timeout * SETTLES)
            .then(|| self.trouble.clone())
    }
}

/// Describes a logged event that ended a lease, or a turn of `role`, on one of `hosts`.
pub(super) fn broken_turn(world: &World, hosts: &[Host], role: &str) -> Option<String> {
    world.log.iter().filter(|(host, _)| hosts.contains(host)).find_map(|(host, event)| match event {
        Event::LeaseEnded { .. } | Event::Excluded { .. } => Some(format!("m{host} lost its lease")),
        Event::RoleLost { role: lost, .. } if lost == role => {
            Some(format!("m{host} lost its turn of {role}"))
        }
        _ => None,
    })
}
