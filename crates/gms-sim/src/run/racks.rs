//! Cuts off the rack of all workers several times, and judges how they share the work afterwards.
//!
//! Each outage removes the whole rack, so all its members flap and return damped. The first one back
//! gets all the work. Damping must not let it keep that, because it is no steadier than the others.
//! T is the member timeout.

use std::time::Duration;

use fastrand::Rng;

use crate::coverage::DEADLINES;
use crate::jobs::role_of;
use crate::network::Host;
use crate::scenario::{Fault, JobLine, Row, Via};
use crate::world::World;

use super::Run;
use super::stopwatch::Limit::Timeouts;
use super::stopwatch::Trial;

/// Within how many T of the healing the shards are spread, and the best host has its service.
const SPREADS: f64 = 5.0;
/// The same for scheduled jobs. They stay with a new owner for 6 T, and then move between two runs.
const JOBS_SPREAD: f64 = 11.0;
/// Above this size, a flapping member waits outside the cluster.
const MEMBERS_MAX: usize = 128;

/// What only the rack's hosts offer to do.
enum Work {
    /// Each host should own an equal share of these shards.
    Shards(Vec<String>),
    /// The same for scheduled jobs.
    Schedules(Vec<String>),
    /// The rack's last host has the highest priority for this service, and preempts the others.
    Service(String),
}

pub(super) fn judge(run: &mut Run<'_>, rng: Rng) -> Option<()> {
    let mut trial = Trial::settle(run, rng)?;
    trial.row = Row::RackOutages;
    if trial.plain.len() < 2 || trial.bystanders().len() > MEMBERS_MAX {
        let fault = Fault::Stopwatch { row: Some(trial.row) };
        trial.run.world.note_refusal(&fault, "the row does not fit this cluster");
        return Some(());
    }
    let size = trial.rng.usize(2..=trial.plain.len().min(4));
    let rack = trial.rng.choose_multiple(trial.plain.clone(), size);
    trial.victims.clone_from(&rack);
    let work = Work::start(&mut trial, &rack);
    trial.pass(3.0, 4.0)?;

    // The damping must outlast the deadline, or its end would hide the fault. It lasts at least 6 T
    // after the second outage, and 12 T after the third.
    let least = if work.limit() < 6.0 { 2 } else { 3 };
    for _ in 0..trial.rng.u32(least..=4) {
        trial.pass(1.0, 3.0)?;
        trial.inflict(Fault::Partition { groups: vec![Vec::new(), rack.clone()] });
        trial.pass(2.5, 4.0)?;
        trial.inflict(Fault::Heal);
        trial.within(Timeouts(2.4), DEADLINES, "the rack is still out", |world| {
            rack.iter().all(|host| share(world, *host, &[]).is_some())
        })?;
    }
    trial
        .within(Timeouts(work.limit()), DEADLINES, work.complaint(), |world| work.is_placed(world, &rack))?;
    trial.finish()
}

impl Work {
    fn start(trial: &mut Trial<'_, '_>, rack: &[Host]) -> Self {
        // New lines would clash with a day's own crontabs. And a schedule counts in whole seconds.
        let has_crontabs = !trial.run.world.look().truth.jobs.hosts.is_empty();
        let allows_jobs = !has_crontabs && trial.timeouts(1.0).subsec_nanos() == 0;
        match trial.rng.u32(0..3) {
            0 if allows_jobs => Self::schedules(trial, rack),
            1 if allows_jobs => Self::service(trial, rack),
            _ => Self::shards(trial, rack),
        }
    }

    fn shards(trial: &mut Trial<'_, '_>, rack: &[Host]) -> Self {
        let group = trial.run.world.new_role();
        let count = trial.rng.u16(4..=16);
        for &host in rack {
            trial.run.world.want_shards(host, &group, count);
        }
        Self::Shards((0..count).map(|shard| format!("{group}/{shard}")).collect())
    }

    fn schedules(trial: &mut Trial<'_, '_>, rack: &[Host]) -> Self {
        let jobs = 0..trial.rng.u8(2..=5);
        let line =
            JobLine { every: Some(trial.timeouts(2.0)), lasts: trial.timeouts(0.1), ..JobLine::default() };
        for &host in rack {
            for job in jobs.clone() {
                trial.inflict(Fault::Job(JobLine { host, job, ..line }));
            }
        }
        start_workers(trial, rack);
        Self::Schedules(jobs.map(role_of).collect())
    }

    fn service(trial: &mut Trial<'_, '_>, rack: &[Host]) -> Self {
        let lasts = Duration::from_hours(24);
        let line = JobLine { preempt_after: Some(trial.timeouts(1.0)), lasts, ..JobLine::default() };
        for (priority, &host) in (0..).zip(rack) {
            trial.inflict(Fault::Job(JobLine { host, priority, ..line }));
        }
        start_workers(trial, rack);
        Self::Service(role_of(line.job))
    }

    const fn limit(&self) -> f64 {
        match self {
            Self::Shards(_) | Self::Service(_) => SPREADS,
            Self::Schedules(_) => JOBS_SPREAD,
        }
    }

    const fn complaint(&self) -> &'static str {
        match self {
            Self::Shards(_) => "the rack shares its shards unevenly",
            Self::Schedules(_) => "the rack shares its jobs unevenly",
            Self::Service(_) => "the rack's best host lacks its service",
        }
    }

    fn is_placed(&self, world: &World, rack: &[Host]) -> bool {
        match self {
            Self::Shards(roles) | Self::Schedules(roles) => {
                let least = roles.len() / rack.len();
                let shares = Vec::from_iter(rack.iter().filter_map(|host| share(world, *host, roles)));
                let is_even = shares.iter().all(|it| (least..=least + 1).contains(it));
                is_even && shares.len() == rack.len() && shares.iter().sum::<usize>() == roles.len()
            }
            Self::Service(role) => {
                rack.last().and_then(|best| share(world, *best, std::slice::from_ref(role))) == Some(1)
            }
        }
    }
}

fn start_workers(trial: &mut Trial<'_, '_>, rack: &[Host]) {
    let via = [Via::Session, Via::Claims, Via::OwnMember][trial.rng.usize(0..3)];
    for &host in rack {
        trial.inflict(Fault::StartWorker { host, via, fallback: None });
    }
}

/// Returns how many of the `roles` the member on `host` owns, or `None` if the cluster lacks that member.
fn share(world: &World, host: Host, roles: &[String]) -> Option<usize> {
    let id = world.processes()[world.process_on(host)?].member.id;
    let view = world.look().acting_view()?;
    view.contains(&id).then(|| view.roles_of(id).filter(|it| roles.contains(&it.name)).count())
}
