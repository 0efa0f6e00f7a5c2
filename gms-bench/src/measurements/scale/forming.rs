//! `gms-bench scale --tries`: whether a crowd of `gms run` forms each time, and comes back after it was starved.

use std::process::{Command, Stdio};

use serde::Serialize;

use super::crowd::{Crowd, SEEDS};
use super::report::time;
use super::run::{Run, seconds};
use super::{Contender, Setup};
use crate::harness::{Failure, Running, now};

const HEAD: &str = "\
| members | system | starting all | formed after | removed, isolated | whole again after | removed, isolated by then | seeds isolated |
| --- | --- | --- | --- | --- | --- | --- | --- |
";

/// One try.
#[derive(Debug, Serialize)]
pub(super) struct Try {
    /// The cluster until the busy loops start.
    formed: Run,
    starved: Option<Starved>,
}

#[derive(Debug, Serialize)]
struct Starved {
    /// From the end of the loops until each member sees all and has its lease; `None` if patience ran out.
    whole_again_s: Option<f64>,
    removed: usize,
    isolated: usize,
    seeds_isolated: usize,
}

impl Try {
    pub(super) fn measure(setup: &Setup, system: Contender, members: usize) -> Result<Self, Failure> {
        let (mut crowd, mut formed) = Run::form(setup, system, members)?;
        // A lease that the last view has cost ends within this time.
        crowd.watch(setup.args.member_timeout * 3 / 2)?;
        formed.count_harm(&crowd);
        let starves = formed.formed_s.is_some() && setup.args.busy > 0;
        let starved = starves.then(|| starve(setup, &mut crowd, formed.clone())).transpose()?;
        Ok(Self { formed, starved })
    }

    /// Whether this build formed without harm, and came back. A baseline is not judged.
    pub(super) fn is_sound(&self) -> bool {
        let is_back = self.starved.as_ref().is_none_or(|starved| starved.whole_again_s.is_some());
        !self.formed.system.is_ours() || self.formed.is_sound() && is_back
    }

    pub(super) fn row(&self) -> String {
        let Run { members, system, started_s, healthy_removed, healthy_isolated, .. } = &self.formed;
        let (started, formed) = (time(*started_s), super::report::formed(&self.formed));
        let starved = self.starved.as_ref().map_or_else(
            || "– | –".into(),
            |starved| {
                let after = |span: f64| if span > 0.0 { time(span) } else { "at once".into() };
                let whole = starved.whole_again_s.map_or_else(|| "not in time".into(), after);
                format!("{whole} | {}, {}", starved.removed, starved.isolated)
            },
        );
        let seeds = self.starved.as_ref().map_or(self.formed.seeds_isolated, |it| it.seeds_isolated);
        let harm = format!("{healthy_removed}, {healthy_isolated}");
        format!("| {members} | {system} | {started} | {formed} | {harm} | {starved} | {seeds} of {SEEDS} |\n")
    }
}

pub(super) fn markdown(tries: &[Try]) -> String {
    tries.iter().fold(HEAD.into(), |text, each| text + &each.row())
}

fn starve(setup: &Setup, crowd: &mut Crowd<'_>, mut run: Run) -> Result<Starved, Failure> {
    let spin = |_| {
        let mut command = Command::new(&setup.tools.bench);
        command
            .args(["tethered", "sh", "-c", "while :; do :; done"])
            .stdin(Stdio::null())
            .spawn()
            .map(Running)
    };
    let loops: Result<Vec<_>, _> = (0..setup.args.busy).map(spin).collect();
    let loops = loops.map_err(|error| Failure::fault(format!("a busy loop can't start: {error}")))?;
    crowd.watch(setup.args.busy_for)?;
    drop(loops);
    let ended = now();
    // Silence during the loops can still cost a lease or a place after them.
    crowd.watch(setup.args.member_timeout * 3 / 2)?;
    let whole_again_s = crowd.last(|seen| seen.sound_since)?.map(|at| seconds(ended, at));
    run.count_harm(crowd);
    let Run { healthy_removed: removed, healthy_isolated: isolated, seeds_isolated, .. } = run;
    Ok(Starved { whole_again_s, removed, isolated, seeds_isolated })
}
