//! A client's scheduled job. It uses the same planner as `gms lead`, with cluster time or with a wall clock that is wrong and steps.

use std::time::Duration;

use fastrand::Rng;
use gms_core::clients::ClaimState;
use gms_core::roles::{Outcome, Planner, Progress, Report, Step, Unfit};
use gms_core::wire::WireVersion;
use gms_core::{RoleOptions, Timestamp, Token};

use crate::clock::Clock;

/// The scheduled role.
pub(crate) const JOB: &str = "client-job";
/// The first wire version that has schedules.
pub(crate) const SCHEDULES_SINCE: WireVersion = WireVersion(2);
/// The first in which they survive a founding.
pub(crate) const MEMOS_SINCE: WireVersion = WireVersion(3);
/// How often a slot is tried.
pub(crate) const ATTEMPTS: u32 = 3;
/// Of so many health checks, one fails, and one sees the wall clock step.
const TROUBLE_EACH: u32 = 24;

/// The time between two slots of a schedule. That of the first is long enough for a retry after a takeover.
pub(crate) fn period_ms(schedule: &str, t: Duration) -> u64 {
    schedule.parse().unwrap_or(t.as_millis() as u64 * 3 / 2)
}

/// The newest slot that was started, or else the beginning.
pub(crate) fn through_ms(progress: &Progress) -> u64 {
    let last = progress.last.map(|(run, _)| run);
    progress.running.or(last).map_or(0, |run| run.slot_ms).max(progress.from_ms)
}

#[derive(Debug, Default)]
pub(crate) struct Job {
    pub(crate) report: Report,
    /// The time between two slots, once an operator has changed it.
    pub(crate) every: Option<Duration>,
    /// The newest slot whose outcome the cluster has confirmed to this client.
    pub(crate) closed_ms: u64,
    heals_at: Timestamp,
    wall_shift_ms: i64,
    /// Whether it plans by its own clock, as release 0.1.2 does.
    ignores_cluster_time: bool,
    turn: Option<Turn>,
}

#[derive(Debug)]
struct Turn {
    token: Token,
    planner: Planner,
    progress: Progress,
    /// Cluster time, and when the client was told it.
    cluster_time: Option<(u64, Timestamp)>,
    run_ends: Option<Timestamp>,
}

impl Job {
    pub(super) fn new(client: usize) -> Self {
        Self { ignores_cluster_time: client % 2 == 1, ..Self::default() }
    }

    pub(crate) fn schedule(&self) -> String {
        self.every.map_or_else(|| String::from("often"), |every| every.as_millis().to_string())
    }

    /// Clients have the priorities 0, 1 and 2 in turn, and every other one preempts.
    pub(super) fn options(&self, client: usize, t: Duration) -> RoleOptions {
        let options = RoleOptions::new()
            .schedule(self.schedule())
            .priority(client as i32 % 3)
            .report(self.report.clone());
        if client.is_multiple_of(2) { options.preempt_after(t) } else { options }
    }

    pub(crate) fn check_health(&mut self, now: Timestamp, t: Duration, rng: &mut Rng) {
        let skew = t.as_millis() as i64;
        match rng.u32(0..TROUBLE_EACH) {
            0 => self.heals_at = now + t.mul_f64(2.0 * rng.f64()),
            1 => self.wall_shift_ms = rng.i64(-skew..=skew),
            _ => {}
        }
        self.report.unfit = (now < self.heals_at).then_some(Unfit::Unhealthy);
    }

    pub(super) fn hear(&mut self, now: Timestamp, state: &ClaimState) {
        let Some((told, progress)) = state.turns.first().and_then(|it| Some((it, it.progress?))) else {
            return;
        };
        self.closed_ms = self.closed_ms.max(progress.last_result().map_or(0, |(run, _)| run.slot_ms));
        let token = told.token;
        self.turn.take_if(|turn| turn.token != token);
        let new = Turn {
            token,
            planner: Planner::new(token, ATTEMPTS),
            progress,
            cluster_time: None,
            run_ends: None,
        };
        let turn = self.turn.get_or_insert(new);
        turn.progress = progress;
        turn.cluster_time = told.cluster_time_ms.filter(|_| !self.ignores_cluster_time).map(|ms| (ms, now));
        if told.handover_asked {
            turn.planner.wind_down();
        }
    }

    /// What to do in the turn `token`, unless a run goes on. Most runs are short, and some outlast two slots.
    pub(super) fn step(&mut self, now: Timestamp, token: Token, t: Duration, rng: &mut Rng) -> Option<Step> {
        let period = period_ms(&self.schedule(), t);
        let turn = self.turn.as_mut().filter(|turn| turn.token == token && turn.run_ends <= Some(now))?;
        if turn.run_ends.take().is_some() {
            turn.planner.finish(Outcome::Exited(rng.i32(0..2)));
        }
        let wall_ms = Clock::new(now, self.wall_shift_ms).unix_us(now) / 1_000;
        let now_ms = turn.cluster_time.map_or(wall_ms, |(ms, at)| ms + now.since(at).as_millis() as u64);
        let step = turn.planner.step(&turn.progress, now_ms, |time| Some((time / period + 1) * period));
        if matches!(step, Step::Run(_)) {
            turn.run_ends = Some(now + t.mul_f64(3.5 * rng.f64().powi(3)));
        }
        Some(step)
    }
}
