//! Keeps an operator's pause through an edit of an unnamed line.
//!
//! The edit makes a second job, which would run although the line was paused for the repair. So the proposer
//! pauses that job too. It does so once, in the view that shows the first host to have removed the old job.
//! From then on the two pauses are separate, so an order to one job never reaches another.
//!
//! A wrong pause silently stops work. So the new job must be the line's only version, have its program, and
//! have no past of its own.

use crate::model::roles::crontab::Hold;
use crate::model::roles::job::Order;

use super::edits::{Line, derived_stem};
use super::{Reconciler, lines};

impl Reconciler<'_> {
    /// Pauses the new version of each paused line that this change finds edited.
    //= docs/protocol.md#sc-19
    pub(super) fn pass_pauses_on(&mut self, now_ms: u64) {
        for role in self.heirs_of_pauses() {
            let Some((class, mut record)) = self.state(&role).map(|(class, it)| (class, it.clone())) else {
                continue;
            };
            if let Some(progress) = &mut record.progress {
                let timeout = self.facts.view.timing().member_timeout;
                progress.apply_command(Order::Pause, (self.token, now_ms), None, timeout);
            }
            self.changes.insert(role, Some((class, record)));
        }
    }

    fn heirs_of_pauses(&self) -> Vec<String> {
        let view = &*self.facts.view;
        let line = |role| Line::of_record(role, self.state(role)?.1, view.id());
        let is_first_removal = |line: &Line<'_>| {
            let before = view.job_record(line.role).and_then(|it| it.listing);
            line.listing.removed != 0 && before.is_some_and(|it| it.removed == 0)
        };
        let changed = self.changes.keys().map(String::as_str).filter_map(line);
        let gone: Vec<_> = changed.filter(is_first_removal).collect();
        let has_order =
            |line: &&Line<'_>| line.progress.paused_ms.is_some() && line.listing.hold != Hold::Held;
        if !gone.iter().any(|line| has_order(&line)) {
            return Vec::new();
        }
        let requested = self.requested.keys().copied().filter_map(line);
        let fresh: Vec<_> = requested.filter(|it| !it.has_had_run() && it.listing.removed == 0).collect();
        let heirs = gone.iter().filter(has_order).filter_map(|old| {
            let versions = old.versions(|line| {
                let successors = fresh.iter().filter(|new| replaces(new, line));
                successors.chain(gone.iter().filter(|old| replaces(line, old))).copied().collect()
            });
            let [new] = versions[..] else { return None };
            new.has_program_of(old).then(|| new.role.to_owned())
        });
        heirs.collect()
    }

    /// Whether a paused job's removal must wait, because this copy may have an heir that can't be paused yet.
    /// A job gets its job record only with its first owner, and a drained host owns nothing.
    pub(super) fn awaits_heir(&self, role: &str, copy: (u32, u32)) -> bool {
        let Some(stem) = derived_stem(role) else { return false };
        self.requested.iter().any(|(other, offers)| {
            derived_stem(other).unwrap_or(other) == stem
                && self.state(other).is_none()
                && lines(offers).any(|(_, line)| (line.crontab, line.version) == copy)
        })
    }
}

/// Whether the `new` line has come only to hosts that had the `old` one, and has taken its place on one of them.
/// The others may be in the middle of the same edit.
fn replaces(new: &Line<'_>, old: &Line<'_>) -> bool {
    let (hosts, former_hosts) = (new.listing.have, old.listing.have | old.listing.removed);
    new.may_follow(old) && hosts & old.listing.removed != 0 && hosts & !former_hosts == 0
}
