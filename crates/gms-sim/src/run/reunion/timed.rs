//! The stopwatch of a reunion day: a healthy cluster is split once more, and must reunite in time.
//!
//! The cluster first gets something to lose: a paused job, and a nightly run that hangs or awaits its
//! retry. Members without a vote then found a second cluster behind a partition, often with empty
//! directories. The two meet in one of several ways. No other fault is in effect, so nothing here has
//! an exemption. T is the member timeout.

use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;
use gms_core::event::State;
use gms_core::roles::{Order, Outcome, Progress};
use gms_core::{Reunite, Timestamp, Token, View};

use crate::coverage::DEADLINES;
use crate::invariants::{PROGRESS, untrue_list};
use crate::jobs::{Record, role_of};
use crate::network::Host;
use crate::process::Process;
use crate::run::Run;
use crate::scenario::{Fault, JobCommand, JobLine, Via};
use crate::world::World;

use super::wrong_owner;

const KEEPS_WORK: &str = "a reunion loses no work";
/// The promised time from the healing to one owner, or to one list, in T.
const REUNION: u32 = 6;
/// The numbers of the two jobs, which the chaos does not use.
const PAUSED: u8 = 100;
const NIGHTLY: u8 = 101;
/// For how many T the nightly run awaits its retry. The clusters usually meet sooner.
const RETRY_DELAY: u32 = 18;

/// How the two clusters meet.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Meeting {
    AtOnce,
    /// For 4 T, the second cluster reaches only the first one's coordinator.
    PartlyAtFirst,
    /// The second cluster's members are killed, and start again with their directories.
    SecondRestarts,
    /// A setting keeps a lone founder apart. It restarts without that, and without its directory.
    FounderStartsOver,
    /// The first cluster has durable schedules. All its members lose their power, and return.
    FirstLosesPower,
}

/// The hosts of the two clusters, and the view from before the split.
struct Sides {
    view: Arc<View>,
    first: Vec<Host>,
    second: Vec<Host>,
}

pub(super) fn with_members_only(run: &mut Run<'_>) -> Option<()> {
    let t = run.world.scenario().member_timeout;
    let sides = Sides::choose(run.world, 1 + run.world.scenario().seed as usize % 5)?;
    sides.cut(run.world);
    run.pass(t * 2)?;
    await_both_clusters(run)?;
    run.world.inflict(Fault::Heal);
    run.pass(t * REUNION)?;
    run.judge(DEADLINES, untrue_list(run.world.look()).or_else(|| sides.wrong_survivor(run.world)))
}

/// `role` is one that all members want.
pub(super) fn with_jobs(run: &mut Run<'_>, role: &str) -> Option<()> {
    let (t, mut rng) = (run.world.scenario().member_timeout, Rng::with_seed(run.world.scenario().seed));
    let sides = Sides::choose(run.world, if rng.bool() { 1 } else { rng.usize(2..=5) })?;
    let Sides { view, first, second } = &sides;
    let way = rng.u32(0..6);
    add_jobs(run, [first[rng.usize(0..first.len())], second[0]], rng.bool())?;
    // Only a view with schedules shows that they are durable.
    let is_durable = run.world.look().views().all(|it| it.has_durable_schedules());
    let meeting = match way {
        0 => Meeting::PartlyAtFirst,
        1 => Meeting::SecondRestarts,
        2 if second.len() == 1 => Meeting::FounderStartsOver,
        3 | 4 if is_durable && run.world.can_resume(first) => Meeting::FirstLosesPower,
        _ => Meeting::AtOnce,
    };

    sides.cut(run.world);
    if meeting == Meeting::FounderStartsOver {
        replace(run.world, second[0], role, Reunite::Never);
    } else if rng.u32(0..3) > 0 {
        second.iter().for_each(|host| replace(run.world, *host, role, Reunite::Auto));
    }
    run.pass(t * 2)?;
    run.world.inflict(Fault::FalseBootstrap { host: second[0] });
    await_both_clusters(run)?;

    let (met_at, mut seen) = (run.world.now(), Token::NONE);
    run.world.inflict(Fault::Heal);
    match meeting {
        Meeting::AtOnce => {}
        Meeting::PartlyAtFirst => {
            sides.cut_all_but_the_coordinator(run.world);
            run.pass(t * 4)?;
            run.world.inflict(Fault::Heal);
        }
        Meeting::SecondRestarts => restart(run.world, second, role),
        Meeting::FounderStartsOver => {
            run.pass(t * 4)?;
            seen = run.world.largest_token_outside(view.cluster());
            replace(run.world, second[0], role, Reunite::Auto);
        }
        Meeting::FirstLosesPower => {
            restart(run.world, first, role);
            // Voters that restart are promised their leases within 4.25 T.
            run.pass(t * 17 / 4)?;
        }
    }
    run.pass(t * REUNION)?;

    let named = |text| format!("{meeting:?}: {text}");
    let mut failure = untrue_list(run.world.look()).or_else(|| wrong_owner(run.world, role, seen));
    if meeting != Meeting::FirstLosesPower {
        failure = failure.or_else(|| sides.wrong_survivor(run.world));
    }
    run.judge(DEADLINES, failure.map(named))?;
    while run.world.now() < met_at + t * (RETRY_DELAY + REUNION) && !has_gone_on(run.world, met_at) {
        run.pass(t)?;
    }
    run.judge(KEEPS_WORK, lost_work(run.world, met_at).map(named))
}

impl Sides {
    /// Gives the second side up to `most` members without a vote. Returns `None` if all members vote.
    fn choose(world: &World, most: usize) -> Option<Self> {
        let view = world.up().find_map(Process::view)?.clone();
        let spares = world.up().filter(|it| !view.is_voter(&it.member.id)).map(Process::host);
        let second: Vec<Host> = spares.take(most).collect();
        let first = world.up().map(Process::host).filter(|it| !second.contains(it)).collect();
        (!second.is_empty()).then_some(Self { view, first, second })
    }

    fn cut(&self, world: &mut World) {
        world.inflict(Fault::Partition { groups: vec![Vec::new(), self.second.clone()] });
    }

    fn cut_all_but_the_coordinator(&self, world: &mut World) {
        let coordinator = world.up().find(|it| it.member.id == self.view.coordinator().id).map(Process::host);
        for &to in self.first.iter().filter(|host| Some(**host) != coordinator) {
            self.second.iter().for_each(|&from| world.inflict(Fault::Cut { from, to }));
        }
    }

    fn wrong_survivor(&self, world: &World) -> Option<String> {
        let has_ended = world.look().views().any(|it| it.cluster() != self.view.cluster());
        has_ended.then(|| "the older cluster has ended".into())
    }
}

/// Waits until both sides have a cluster, and lets them work for 2 T.
fn await_both_clusters(run: &mut Run<'_>) -> Option<()> {
    run.demand(PROGRESS, run.world.now(), |world| {
        let waiting = world.up().find(|it| it.engine.state() != State::Member);
        waiting.map(|it| format!("{} is in no working cluster on its side of the partition", it.member.name))
    })?;
    run.pass(run.world.scenario().member_timeout * 2)
}

/// Gives both jobs to a host of each side, and waits for the pause and the nightly run.
fn add_jobs(run: &mut Run<'_>, hosts: [Host; 2], fails: bool) -> Option<()> {
    let (began, t) = (run.world.now(), run.world.scenario().member_timeout);
    // A job is due at each multiple of its period, so this one is due once.
    let every = Some(Duration::from_millis((began + t * 4).as_nanos() / 1_000_000));
    let (fails, hangs) = if fails { (1.0, 0.0) } else { (0.0, 1.0) };
    for host in hosts {
        let line = JobLine {
            host,
            on_failure: true,
            retries: 1,
            retry_delay: t * RETRY_DELAY,
            ..JobLine::default()
        };
        run.world.inflict(Fault::Job(JobLine { job: PAUSED, every: Some(t * 6), ..line }));
        run.world.inflict(Fault::Job(JobLine { job: NIGHTLY, every, fails, hangs, ..line }));
        if run.world.look().truth.jobs.hosts[&host].unit.is_none() {
            run.world.inflict(Fault::StartWorker { host, via: Via::OwnMember, fallback: None });
        }
    }
    run.demand(KEEPS_WORK, began, |world| {
        progress(world, NIGHTLY).running.is_none().then(|| "the nightly run has not started".into())
    })?;
    run.world.inflict(Fault::Roles { host: hosts[0], job: PAUSED, command: JobCommand::Pause });
    run.demand(KEEPS_WORK, began, |world| {
        let is_confirmed =
            records(world, PAUSED).any(|it| matches!(it.1, Record::Confirmed(Order::Pause, _)));
        (!is_confirmed).then(|| "the pause is not confirmed".into())
    })
}

/// Kills the members on `hosts`, and starts them again with their directories.
fn restart(world: &mut World, hosts: &[Host], role: &str) {
    hosts.iter().for_each(|&host| world.inflict(Fault::Crash { host }));
    for &host in hosts {
        world.inflict(Fault::Start { host });
        world.want_role(host, role);
    }
}

/// Replaces the member on `host` with a newcomer, whose directory is empty.
fn replace(world: &mut World, host: Host, role: &str, reunite: Reunite) {
    world.inflict(Fault::Crash { host });
    world.inflict(Fault::LoseStateDir { host });
    world.start_changed(host, |setup| setup.replica.iter_mut().for_each(|it| it.reunite = reunite));
    world.want_role(host, role);
}

fn progress(world: &World, job: u8) -> Progress {
    world.look().acting_view().and_then(|view| view.job_record(&role_of(job))?.progress).unwrap_or_default()
}

fn records(world: &World, job: u8) -> impl Iterator<Item = (Timestamp, Record)> {
    world.look().truth.jobs.log.iter().filter(move |it| it.job == job).map(|it| (it.at, it.record))
}

/// Whether the nightly run has got another attempt since `met_at`, has succeeded, or was reported as failed.
fn has_gone_on(world: &World, met_at: Timestamp) -> bool {
    records(world, NIGHTLY).any(|(at, record)| match record {
        Record::Started(..) => at > met_at,
        Record::Ended(outcome) => outcome == Some(Outcome::Exited(0)),
        Record::Notified(notice) => notice.attempt > 0,
        _ => false,
    })
}

fn lost_work(world: &World, met_at: Timestamp) -> Option<String> {
    if progress(world, PAUSED).paused_ms.is_none() {
        return Some("a confirmed pause is lost".into());
    }
    (!has_gone_on(world, met_at))
        .then(|| format!("an open run was neither repeated nor reported: {:?}", progress(world, NIGHTLY)))
}
