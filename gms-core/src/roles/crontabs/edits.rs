//! Runs each scheduled time once while an edit of an unnamed line goes from host to host.
//!
//! Such a line is named after its command, so an edit makes a second job. The first goes on until half of
//! the hosts have removed it. The proposer takes two jobs for *versions* of one line if a host has swapped
//! them within a file, they have the same times, and no host has both. It then grants each *slot* (scheduled
//! time) to only one of them, and the other moves past it.
//!
//! Neither version is paused, because each must take over when the hosts of the other fail.
//!
//! The hard case is the edit's first moment. A host requests its jobs one by one, so the new job may have an
//! owner before the view shows that the old one is gone there. So its first run waits for that answer.

use crate::model::crontab::Listing;
use crate::model::job::{Action, Progress};
use crate::model::small_map::SmallMap;
use crate::model::token::Token;
use crate::view::decoded::StoredJob;
use crate::view::table::Owner;
use crate::view::{Having, View, ViewId};

use super::offers;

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
struct Line<'a> {
    role: &'a str,
    schedule: &'a str,
    listing: Listing,
    progress: &'a Progress,
    /// The view that last changed its state.
    since: ViewId,
}

impl<'a> Line<'a> {
    fn new(job: &'a StoredJob) -> Option<Self> {
        let mark = job.mark.as_ref()?;
        Some(Self {
            role: &job.role,
            schedule: mark.schedule.as_deref()?,
            listing: mark.listing?,
            progress: mark.progress.as_ref()?,
            since: job.since,
        })
    }

    fn all(view: &'a View) -> impl Iterator<Item = Self> {
        view.remembered_jobs().filter_map(Self::new)
    }

    /// Whether an edit of a command, or of a name, could turn one into the other.
    fn resembles(&self, other: &Self) -> bool {
        let (one, another) = (self.listing.origin, other.listing.origin);
        (one.crontab, one.file) == (another.crontab, another.file)
            && self.role != other.role
            && self.schedule == other.schedule
            && (is_derived(self.role) || is_derived(other.role))
    }

    fn is_version_of(&self, other: &Self) -> bool {
        let (one, another) = (self.listing, other.listing);
        let is_swapped = (one.have & another.removed) | (another.have & one.removed) != 0;
        is_swapped && one.have & another.have == 0 && self.resembles(other)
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
    pub(in crate::roles) fn must_yield(&self, role: &str, action: Action) -> Option<Yield> {
        planted!(EditsRunTwice => return None);
        let (Action::Start { slot_ms, next_ms, .. } | Action::Skip { slot_ms, next_ms, .. }) = action else {
            return None;
        };
        let line = Line::new(self.view.remembered_job(role)?)?;
        let is_version = |other: &Line<'_>| other.is_version_of(&line);
        let versions: Vec<_> = if line.listing.removed == 0 {
            self.removed.iter().copied().filter(is_version).collect()
        } else {
            Line::all(self.view).filter(is_version).collect()
        };
        let is_retry = slot_ms <= line.progress.through_ms();
        if !is_retry && versions.iter().any(|other| self.has_taken(other, slot_ms)) {
            return Some(Yield::Slot { next_ms });
        }
        let goes_first = |other: &Line<'_>| !is_retry && self.goes_first(other, &line, slot_ms);
        let waits = versions.iter().any(|other| self.may_be_working(other) || goes_first(other));
        if waits || self.may_replace_another(&line) {
            return Some(Yield::Wait);
        }
        versions.iter().any(|other| other.since > line.since).then_some(Yield::Plan)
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
        let rank = |it: &Line<'_>| it.listing.have.count_ones();
        (rank(other), other.role) > (rank(line), line.role)
            && self.view.owner_record(other.role).is_some()
            && progress.paused_ms.is_none()
            && progress.from_ms < slot_ms
    }

    /// Whether a job is new, and its host has not said yet if it keeps a job that resembles it.
    fn may_replace_another(&self, line: &Line<'_>) -> bool {
        if line.progress.running.is_some() || line.progress.last_result().is_some() {
            return false;
        }
        let own = self.copies_with(line.role);
        let is_unanswered = |other: Line<'_>| {
            let theirs = self.copies_with(other.role);
            !theirs.is_empty() && theirs.iter().all(|copy| !own.contains(copy))
        };
        Line::all(self.view)
            .filter(|other| other.listing.origin.version != line.listing.origin.version)
            .filter(|other| other.listing.have & line.listing.have != 0 && other.resembles(line))
            .any(is_unanswered)
    }

    /// Returns the checksums of the copies of a crontab from which hosts request this job.
    fn copies_with(&self, role: &str) -> Vec<u32> {
        let records = self.view.records_having(Having::Roles);
        let all = records.flat_map(|record| offers(record, self.view.requests(), role));
        all.flatten().map(|(_, report)| report.version).collect()
    }
}

/// Whether a name ends as `gms cron` derives it: in six hex digits, and perhaps a count.
fn is_derived(name: &str) -> bool {
    let is_checksum =
        |part: &str| part.len() == 6 && part.bytes().all(|it| matches!(it, b'0'..=b'9' | b'a'..=b'f'));
    let Some((_, ending)) = name.split_once('-') else { return false };
    let mut parts = ending.rsplit('-');
    let last = parts.next().unwrap_or_default();
    is_checksum(last) || (last.parse::<u16>().is_ok() && parts.next().is_some_and(is_checksum))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn derived_names_end_in_a_checksum() {
        for name in ["backup-3f9a1c", "db.send-reports-07c4e2", "job-000000-12"] {
            assert!(is_derived(name), "{name}");
        }
        for name in ["backup", "facade", "facade-2", "backup-2", "backup-3f9a1", "a-3f9a1c-b", ""] {
            assert!(!is_derived(name), "{name}");
        }
    }
}
