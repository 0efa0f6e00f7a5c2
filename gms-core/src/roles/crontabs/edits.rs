//! Runs each scheduled time once while an edit of an unnamed line goes from host to host.
//!
//! Such a line is named after its command, so an edit makes a second job. The first goes on until half of
//! the hosts have removed it. The proposer takes two jobs for *versions* of one line if a host has swapped
//! them within a file, they have the same times, and no host has ever had both. It then grants each *slot*
//! (scheduled time) to only one of them, and the other moves past it.
//!
//! One edit may swap several lines with the same times. Their programs then say which belong together. If that
//! leaves a line over, it may be new, so the proposer links none of them.
//!
//! An edit may change the times too. Then the program must be the same, and no other line may fit either job.
//! Each keeps its own slots, and they share only those that both have.
//!
//! The proposer holds neither version back, because each must take over when the hosts of the other fail.
//!
//! The hard case is the edit's first moment. A host requests its jobs one by one, so the new job may have an
//! owner before the view shows that the old one is gone there. So its first run waits for that answer.

use crate::model::roles::crontab::{Generation, Hold, Listing};
use crate::model::roles::job::{EntryAction, JobRecord, Progress};
use crate::model::small_map::SmallMap;
use crate::model::token::Token;
use crate::view::roles::decoded::StoredJob;
use crate::view::roles::table::Owner;
use crate::view::{Having, View, ViewId};

/// What a derived name has in place of a program that `gms cron` has not found.
const UNKNOWN_PROGRAM: &str = "job";

/// How a job gives way to another version of its line.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::roles) enum Yield {
    /// Its owner's request stays open, until a later view decides.
    Wait,
    /// The other has taken the slot, so this one goes on with its next.
    Slot { next_ms: Option<u64> },
    /// The request may have waited for the other, and be too late by now. So its owner must plan again.
    Plan,
}

/// Compares the jobs of crontabs for one view change.
pub(in crate::roles) struct Edits<'a> {
    view: &'a View,
    /// The jobs that a host has removed. Without an edit there are none, and a run costs no search.
    removed: Vec<Line<'a>>,
    /// The progress of the jobs that this change has altered so far.
    changed: SmallMap<&'a str, Progress>,
}

/// A scheduled job of a crontab.
#[derive(Clone, Copy)]
pub(super) struct Line<'a> {
    pub(super) role: &'a str,
    schedule: &'a str,
    pub(super) listing: Listing,
    generation: Generation,
    pub(super) progress: &'a Progress,
    /// The view that last changed its state.
    since: ViewId,
}

impl<'a> Line<'a> {
    fn new(job: &'a StoredJob) -> Option<Self> {
        Self::of_record(&job.role, job.record.as_ref()?, job.since)
    }

    pub(super) fn of_record(role: &'a str, record: &'a JobRecord, since: ViewId) -> Option<Self> {
        Some(Self {
            role,
            schedule: record.schedule.as_deref()?,
            listing: record.listing?,
            generation: record.generation?,
            progress: record.progress.as_ref()?,
            since,
        })
    }

    fn all(view: &'a View) -> impl Iterator<Item = Self> {
        view.remembered_jobs().filter_map(Self::new)
    }

    /// Whether an edit of a command, or of a name, could have turned the `old` line into this one.
    pub(super) fn may_follow(&self, old: &Self) -> bool {
        let (one, another) = (self.listing.origin, old.listing.origin);
        self.generation.own > old.generation.newest_sibling
            && (one.crontab, one.file) == (another.crontab, another.file)
            && (self.schedule == old.schedule || self.has_program_of(old))
            && (derived_stem(self.role).is_some() || derived_stem(old.role).is_some())
    }

    fn is_swapped_with(&self, other: &Self) -> bool {
        let (one, another) = (self.listing, other.listing);
        let is_swapped = (one.have & another.removed) | (another.have & one.removed) != 0;
        is_swapped && one.have & another.have == 0 && (self.may_follow(other) || other.may_follow(self))
    }

    fn may_start(&self) -> bool {
        self.listing.hold == Hold::Free && self.listing.hidden_ms.is_none()
    }

    pub(super) fn has_had_run(&self) -> bool {
        self.progress.running.is_some() || self.progress.last_result().is_some()
    }

    pub(super) fn has_program_of(&self, other: &Self) -> bool {
        // In a folder, the file's name comes first.
        self.stem() == other.stem() && self.stem().rsplit('.').next() != Some(UNKNOWN_PROGRAM)
    }

    /// The name without a checksum: the program, or what the user calls the job.
    fn stem(&self) -> &'a str {
        derived_stem(self.role).unwrap_or(self.role)
    }

    /// Returns the other versions of this line. `swapped_with` lists the lines that may have taken a line's
    /// place, or left theirs to it.
    pub(super) fn versions(&self, swapped_with: impl Fn(&Self) -> Vec<Self>) -> Vec<Self> {
        let with_same_times = |line: &Self| -> Vec<_> {
            swapped_with(line).into_iter().filter(|other| other.schedule == line.schedule).collect()
        };
        let swapped = with_same_times(self);
        let is_namesake = |other: &Self| other.stem() == self.stem();
        let namesakes: Vec<_> = swapped.iter().copied().filter(is_namesake).collect();
        match (&namesakes[..], &swapped[..]) {
            ([other, ..], _) => {
                let own_side = with_same_times(other).into_iter().filter(is_namesake).count();
                if own_side == namesakes.len() { namesakes } else { Vec::new() }
            }
            ([], [other]) if with_same_times(other).len() == 1 => swapped,
            ([], []) => match swapped_with(self)[..] {
                [retimed] if swapped_with(&retimed).len() == 1 => vec![retimed],
                _ => Vec::new(),
            },
            _ => Vec::new(),
        }
    }
}

impl<'a> Edits<'a> {
    pub(in crate::roles) fn new(view: &'a View) -> Self {
        let removed = Line::all(view).filter(|line| line.listing.removed != 0).collect();
        Self { view, removed, changed: SmallMap::new() }
    }

    /// Notes a job's progress in the next view. Two versions may ask for a slot in the same change.
    pub(in crate::roles) fn note(&mut self, role: &'a str, progress: Option<Progress>) {
        if let Some(progress) = progress.filter(|_| !self.removed.is_empty()) {
            self.changed.insert(role, progress);
        }
    }

    /// Returns why the proposer must not apply this action of the job's owner, which is due.
    //= docs/protocol.md#sc-19
    pub(in crate::roles) fn must_yield(&self, role: &str, action: EntryAction) -> Option<Yield> {
        planted!(EditsRunTwice => return None);
        let (EntryAction::Start { slot_ms, next_ms, .. } | EntryAction::Skip { slot_ms, next_ms, .. }) =
            action
        else {
            return None;
        };
        let line = Line::new(self.view.remembered_job(role)?)?;
        let versions = line.versions(|line| self.swapped_with(line, slot_ms));
        let is_retry = slot_ms <= line.progress.through_ms();
        if !is_retry && versions.iter().any(|other| self.has_taken(other, slot_ms)) {
            return Some(Yield::Slot { next_ms });
        }
        let goes_first = |other: &Line<'_>| !is_retry && self.goes_first(other, &line, slot_ms);
        let waits = versions.iter().any(|other| self.may_be_working(other) || goes_first(other));
        if waits || self.may_replace_another(&line) {
            return Some(Yield::Wait);
        }
        let is_newer = |other: &Line<'_>| other.since > line.since || self.has_just_ended(other);
        // A version that may no longer start stops mattering when its last run ends, which this request has waited for.
        let mut retired =
            self.removed.iter().filter(|other| !other.may_start() && other.is_swapped_with(&line));
        (versions.iter().any(is_newer) || retired.any(is_newer)).then_some(Yield::Plan)
    }

    /// Whether this very change ends the line's attempt. Its run stays open if a retry may follow.
    fn has_just_ended(&self, line: &Line<'_>) -> bool {
        line.progress.running.is_some() && self.progress(line).running != line.progress.running
    }

    /// Returns the lines that are swapped with this one, and matter for this slot.
    fn swapped_with(&self, line: &Line<'a>, slot_ms: u64) -> Vec<Line<'a>> {
        let matters = |other: &Line<'_>| {
            other.is_swapped_with(line)
                && (other.may_start() || self.has_taken(other, slot_ms) || self.may_be_working(other))
        };
        if line.listing.removed == 0 {
            self.removed.iter().copied().filter(matters).collect()
        } else {
            Line::all(self.view).filter(matters).collect()
        }
    }

    fn progress<'b>(&'b self, line: &Line<'b>) -> &'b Progress {
        self.changed.get(line.role).unwrap_or(line.progress)
    }

    fn has_taken(&self, line: &Line<'_>, slot_ms: u64) -> bool {
        let progress = self.progress(line);
        let newest = progress.running.or_else(|| Some(progress.last_result()?.0));
        newest.is_some_and(|run| run.slot_ms >= slot_ms)
    }

    fn may_be_working(&self, line: &Line<'_>) -> bool {
        let Some(run) = self.progress(line).running.filter(|run| run.turn != Token::NONE) else {
            return false;
        };
        self.view.role(line.role).is_some_and(|role| match role.owner {
            Owner::Member(_) => self.view.turn_token(role) == run.turn,
            Owner::Blocked => true,
            Owner::Free => false,
        })
    }

    /// Whether `other` has more hosts than `line`, and its owner will ask for the slot. If the two are
    /// unrelated after all, an edit on one host then costs the others no run. The name breaks a tie.
    fn goes_first(&self, other: &Line<'_>, line: &Line<'_>, slot_ms: u64) -> bool {
        let progress = self.progress(other);
        // With other times, it may not have this slot, and its next may be a day away.
        let is_due = other.schedule == line.schedule || progress.next_ms.is_some_and(|it| it <= slot_ms);
        let rank = |it: &Line<'_>| it.listing.have.count_ones();
        (rank(other), other.role) > (rank(line), line.role)
            && is_due
            && self.view.owner_record(other.role).is_some()
            && progress.paused_ms.is_none()
            && progress.from_ms < slot_ms
    }

    /// Whether a job is new, and its host has not said yet if it keeps a job that resembles it.
    fn may_replace_another(&self, line: &Line<'_>) -> bool {
        if line.has_had_run() {
            return false;
        }
        let is_requested =
            |role| self.view.records_having(Having::Roles).any(|it| it.job_index(role).is_some());
        Line::all(self.view).any(|old| {
            line.may_follow(&old) && old.listing.have & line.listing.have != 0 && is_requested(old.role)
        })
    }
}

/// Returns the first part of a name that ends as `gms cron` derives it: in six hex digits, and perhaps a count.
pub(super) fn derived_stem(name: &str) -> Option<&str> {
    let is_checksum =
        |part: &str| part.len() == 6 && part.bytes().all(|it| matches!(it, b'0'..=b'9' | b'a'..=b'f'));
    let (rest, last) = name.rsplit_once('-')?;
    if is_checksum(last) {
        return Some(rest);
    }
    let (stem, checksum) = rest.rsplit_once('-')?;
    (last.parse::<u16>().is_ok() && is_checksum(checksum)).then_some(stem)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn derived_names_end_in_a_checksum() {
        for (name, stem) in
            [("backup-3f9a1c", "backup"), ("db.a-b-07c4e2", "db.a-b"), ("job-000000-12", "job")]
        {
            assert_eq!(derived_stem(name), Some(stem));
        }
        for name in ["backup", "facade", "facade-2", "backup-2", "backup-3f9a1", "a-3f9a1c-b", ""] {
            assert_eq!(derived_stem(name), None, "{name}");
        }
    }
}
