//! `gms-bench scale --tries`: checks that a large cluster forms reliably, and recovers from
//! overload.
//!
//! Each try starts a *crowd* of member processes at once. They must form a cluster without
//! *harm*: no healthy member may be removed or *isolated*. A member is isolated when it loses
//! contact with a majority of the *seeds* (voters), and with that its lease to act.
//!
//! With `--busy`, busy loops then starve the cluster of CPU time. Harm is allowed during that, but
//! all members must be back afterwards.

use std::process::{Command, Stdio};

use serde::Serialize;

use super::crowd::{Crowd, SEEDS, seconds};
use super::report::formed;
use super::run::Run;
use super::{Contender, Setup};
use crate::harness::{DASH, Failure, Running, now, table, time};

/// One try.
#[derive(Debug, Serialize)]
pub(super) struct Try {
    /// The results before the busy loops start.
    formed: Run,
    starved: Option<Starved>,
}

#[derive(Debug, Serialize)]
struct Starved {
    /// Seconds from the end of the loops until each member sees all and has its lease. `None` on
    /// timeout.
    whole_again_s: Option<f64>,
    removed: usize,
    isolated: usize,
    seeds_isolated: usize,
}

impl Try {
    pub(super) fn measure(setup: &Setup, system: Contender, members: usize) -> Result<Self, Failure> {
        let (mut crowd, mut formed) = Run::form(setup, system, members)?;
        if formed.formed_s.is_some() {
            // If the last membership change made a member miss its lease renewal, that shows within
            // this time.
            crowd.watch(setup.args.member_timeout * 3 / 2)?;
        }
        formed.conclude(&mut crowd)?;
        let starves = formed.formed_s.is_some() && setup.args.busy > 0;
        let starved = starves.then(|| starve(setup, &mut crowd, formed.clone())).transpose()?;
        Ok(Self { formed, starved })
    }

    /// Whether the cluster formed without harm and recovered. The `--baseline` build always passes.
    fn is_sound(&self) -> bool {
        let is_back = self.starved.as_ref().is_none_or(|starved| starved.whole_again_s.is_some());
        !self.formed.system.is_ours() || self.formed.is_sound() && is_back
    }

    fn row(&self) -> [String; 8] {
        let Self { formed: run, starved } = self;
        let harm = format!("{}, {}", run.healthy_removed, run.healthy_isolated);
        let [whole, later_harm] = starved.as_ref().map_or_else(|| [DASH; 2].map(Into::into), Starved::cells);
        let seeds = starved.as_ref().map_or(run.seeds_isolated, |it| it.seeds_isolated);
        let cluster = format!("{} × {}", run.members, run.system);
        [
            cluster,
            time(run.started_s),
            formed(run),
            run.false_warnings.to_string(),
            harm,
            whole,
            later_harm,
            format!("{seeds} of {SEEDS}"),
        ]
    }
}

impl Starved {
    fn cells(&self) -> [String; 2] {
        let after = |span: f64| if span > 0.0 { time(span) } else { "at once".into() };
        let whole = self.whole_again_s.map_or_else(|| "not in time".into(), after);
        [whole, format!("{}, {}", self.removed, self.isolated)]
    }
}

pub(super) fn failures(tries: &[Try]) -> usize {
    tries.iter().filter(|each| !each.is_sound()).count()
}

pub(super) fn markdown(tries: &[Try]) -> String {
    let (harm, later) = ("removed, isolated", "removed, isolated by then");
    let head = [
        "members",
        "starting all",
        "formed after",
        "false warnings",
        harm,
        "whole again after",
        later,
        "voters isolated",
    ];
    let table = table(&head, tries.iter().map(Try::row));
    format!("{table}\nFailed tries: {} of {}. A baseline is not judged.\n", failures(tries), tries.len())
}

fn starve(setup: &Setup, crowd: &mut Crowd, mut run: Run) -> Result<Starved, Failure> {
    let spin = |_| {
        let words = ["tethered", "sh", "-c", "while :; do :; done"];
        Command::new(&setup.tools.bench).args(words).stdin(Stdio::null()).spawn().map(Running)
    };
    let loops: Result<Vec<_>, _> = (0..setup.args.busy).map(spin).collect();
    let loops = loops.map_err(|error| Failure::fault(format!("a busy loop can't start: {error}")))?;
    crowd.watch(setup.args.busy_for)?;
    drop(loops);
    let ended = now();
    // Heartbeats missed during the loops can still end a lease or cause a removal afterwards.
    crowd.watch(setup.args.member_timeout * 3 / 2)?;
    let whole_again_s = crowd.last(|seen| seen.sound_since)?.map(|at| seconds(ended, at));
    let harm = run.count_harm(crowd);
    if whole_again_s.is_none() {
        crowd.keep_evidence(harm.entries())?;
    }
    crowd.check_logs()?;
    let Run { healthy_removed: removed, healthy_isolated: isolated, seeds_isolated, .. } = run;
    Ok(Starved { whole_again_s, removed, isolated, seeds_isolated })
}
