//! Finds the members that keep failing and coming back.
//!
//! Each failure is a problem only while it lasts, so an alert that waits for ten minutes would never fire.
//! A member *flaps* if it fails again soon after its return. From its second flap in a row, it is a
//! problem without a break, until it has stayed. One flap is not enough: a deploy and its rollback may
//! each kill a process.
//!
//! A *failure* is a removal, or a silence that was too short for one. The hard case is a silence of our
//! own making, because a member with a bad link sees all others go quiet.

use std::collections::BTreeMap;

use gms_core::engine::FLAPS_WITHIN;
use jiff::Timestamp;

use super::cluster;
use crate::values::whole_millis;
use crate::warning::{Code, Subject};
use crate::{Absence, History, View, Warning};

/// This many failures in a row are a problem.
const FAILURES_MIN: usize = 3;
/// For how many heartbeat intervals a member must be quiet to have failed. With the delay of the early
/// warning, that is a silence which status also reports as a broken link.
const QUIET_MIN: u32 = 2;

/// A time in which a member was away, in Unix milliseconds.
#[derive(Clone, Copy, Debug)]
struct Gap {
    began: u64,
    /// `None` if this member has not seen the return.
    ended: Option<u64>,
}

/// A member's latest failures, each of which came soon after the one before.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Series {
    count: usize,
    last: Gap,
}

impl Gap {
    fn of(absence: &Absence) -> Option<Self> {
        let began = unix_ms(&absence.at)?;
        Some(Self { began, ended: absence.lasted_ms.map(|lasted| began.saturating_add(lasted)) })
    }

    fn overlaps(self, other: Self) -> bool {
        self.began <= other.ended.unwrap_or(u64::MAX) && other.began <= self.ended.unwrap_or(u64::MAX)
    }

    fn last_news(self) -> u64 {
        self.ended.unwrap_or(self.began)
    }
}

/// Returns a problem for each member that keeps failing.
pub(crate) fn problems(view: &View, history: &History, now_ms: u64) -> Vec<Warning> {
    let problem = |(name, Series { count, last }): (&str, Series)| {
        let ago = now_ms.saturating_sub(last.began) / 1000;
        let needed = window_ms(view).div_ceil(1000);
        let what = format!(
            "{name} keeps failing and coming back: {count} times, last {ago} s ago. \
             This clears once it has stayed for {needed} s."
        );
        // Members of 0.2.0 know their own report of this problem by these words.
        let next = format!(
            "gms why {}; then run gms doctor on its host, and repair what that finds",
            gms_text::argument(name)
        );
        Warning::new(Code::MemberFlapping, what, next).about(Subject::member(name))
    };
    members(view, history, now_ms).into_iter().map(problem).collect()
}

/// Returns the members that keep failing, whether or not they are back at the moment.
//= docs/protocol.md#vw-24
pub(crate) fn members<'a>(view: &View, history: &'a History, now_ms: u64) -> BTreeMap<&'a str, Series> {
    let window = window_ms(view);
    let mut failures = removals(history);
    for (name, silence) in silences(view, history) {
        failures.entry(name).or_default().push(silence);
    }
    let mut found = BTreeMap::new();
    for (name, mut gaps) in failures {
        gaps.sort_by_key(|gap| gap.began);
        let is_flap = |[before, gap]: &&[Gap; 2]| gap.began.saturating_sub(before.last_news()) < window;
        let count = 1 + gaps.array_windows().rev().take_while(is_flap).count();
        if count >= FAILURES_MIN {
            found.insert(name, Series { count, last: gaps[gaps.len() - 1] });
        }
    }
    if found.is_empty() {
        return found;
    }
    let missing = cluster::failed(view, history, now_ms);
    found.retain(|name, series| {
        let is_recent = now_ms.saturating_sub(series.last.last_news()) < window;
        if view.members.iter().any(|member| member.name == *name) {
            return is_recent;
        }
        // It may be away for longer than it stays. Only a replica is not expected back.
        let is_expected = is_recent || view.voters.is_none();
        is_expected && missing.iter().any(|(missed, _)| missed == name)
    });
    found
}

fn window_ms(view: &View) -> u64 {
    whole_millis(view.timing.member_timeout_ms.to_duration().saturating_mul(FLAPS_WITHIN))
}

/// Returns when each member was removed as failed, and when it joined again.
fn removals(history: &History) -> BTreeMap<&str, Vec<Gap>> {
    let mut all = BTreeMap::<_, Vec<Gap>>::new();
    for past in &history.views {
        let Some(at) = unix_ms(&past.at) else { continue };
        for name in &past.changes.crashed {
            all.entry(name.as_str()).or_default().push(Gap { began: at, ended: None });
        }
        for name in &past.changes.joined {
            if let Some(last) = all.get_mut(name.as_str()).and_then(|gaps| gaps.last_mut()) {
                last.ended.get_or_insert(at);
            }
        }
    }
    all
}

/// Returns the silences that count as a failure of the member that went quiet.
fn silences<'a>(view: &View, history: &'a History) -> Vec<(&'a str, Gap)> {
    let voters =
        Vec::from_iter(view.members.iter().filter(|it| it.seed.is_some()).map(|it| it.name.as_str()));
    // Only voters hear everybody. Some sites keep the others apart on purpose.
    if !voters.contains(&view.me.as_str()) {
        return Vec::new();
    }
    let mut quiet = BTreeMap::<_, Vec<Gap>>::new();
    for absence in history.absences.iter().filter(|it| it.causes.iter().any(|cause| cause == "quiet")) {
        quiet.entry(absence.member.as_str()).or_default().extend(Gap::of(absence));
    }
    let was_heard =
        |name: &str, gap: Gap| quiet.get(name).is_none_or(|all| !all.iter().any(|it| it.overlaps(gap)));
    let interval = view.timing.heartbeat_interval_ms.to_duration();
    let quiet_min = whole_millis(interval.saturating_mul(QUIET_MIN));
    let mut found = Vec::new();
    for absence in
        history.absences.iter().filter(|it| it.causes == ["quiet"] && it.lasted_ms >= Some(quiet_min))
    {
        let name = absence.member.as_str();
        let Some(gap) = Gap::of(absence) else { continue };
        let kept_majority = voters.iter().filter(|voter| was_heard(voter, gap)).count() >= view.quorum.needed;
        // The majority may need the silent member itself.
        let heard_the_rest = || view.members.iter().all(|it| it.name == name || was_heard(&it.name, gap));
        if (kept_majority || heard_the_rest()) && !ended_by_join(history, name, gap, whole_millis(interval)) {
            found.push((name, gap));
        }
    }
    found
}

/// Whether that member or this one joined at the end of a silence, give or take `slack`. It was then a planned
/// restart, or has been counted as a removal.
fn ended_by_join(history: &History, name: &str, silence: Gap, slack: u64) -> bool {
    let mut joins =
        history.views.iter().filter(|past| past.changes.joined.iter().any(|it| it == name || *it == past.me));
    joins.any(|past| unix_ms(&past.at).is_some_and(|at| at.abs_diff(silence.last_news()) <= slack))
}

fn unix_ms(at: &str) -> Option<u64> {
    at.parse::<Timestamp>().ok()?.as_millisecond().try_into().ok()
}

#[cfg(test)]
mod tests;
