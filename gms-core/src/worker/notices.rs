//! Delivers the notices of one turn, one at a time and beside the job's runs.

use std::time::Duration;

use super::context::Context;
use super::io::{Event, JobOutput};
use crate::roles::Notice;
use crate::time::Timestamp;

/// The pause doubles, so ten tries outlast eight minutes of trouble.
const TRIES_MAX: u32 = 10;
const FIRST_PAUSE: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct Notices {
    current: Option<Notice>,
    /// Whether the hook runs.
    pub(super) is_busy: bool,
    tries: u32,
    again_at: Timestamp,
}

impl Notices {
    /// Takes a notice that the cluster does not hold, unless it has one already. Returns whether it did.
    pub(super) fn queue(&mut self, notice: Notice) -> bool {
        *self.current.get_or_insert(notice) == notice
    }

    /// Takes the oldest notice, unless it has one already, and starts the hook if it is time.
    pub(super) fn advance(
        &mut self,
        cx: &mut Context,
        member: usize,
        oldest: impl FnOnce() -> Option<Notice>,
    ) {
        self.current = self.current.or_else(oldest);
        if let Some(notice) = self.current
            && !self.is_busy
            && cx.is_due(self.again_at)
        {
            self.is_busy = true;
            cx.emit(JobOutput::Notify(notice, member));
        }
    }

    /// The hook has ended. Returns the notice if no further try follows.
    pub(super) fn ended(&mut self, cx: &mut Context, result: Result<(), String>) -> Option<Notice> {
        if !std::mem::take(&mut self.is_busy) {
            return None;
        }
        let notice @ Notice { number, .. } = self.current.expect("a hook runs for a notice");
        self.tries += 1;
        planted!(FailedNoticeIsDropped => return std::mem::take(self).current);
        match result {
            Ok(()) => cx.log(Event::NoticeSent),
            // Only this turn knows of a failure without a number, and it is about to end.
            Err(why) if self.tries < TRIES_MAX && (number > 0 || notice.is_overdue()) => {
                cx.log(Event::NoticeFailed(why));
                self.again_at = cx.now + FIRST_PAUSE * (1 << (self.tries - 1));
                return None;
            }
            Err(why) => cx.log(Event::NoticeDropped(why, self.tries)),
        }
        *self = Self::default();
        Some(notice)
    }
}
