//! Delivers a scheduled job's *notices* of failures by running the user's hook.
//!
//! The cluster stores each numbered notification until an owner of the job confirms it, so it
//! survives a takeover. The owner delivers them one at a time, concurrently with the job's runs,
//! and retries a failed hook with backoff. A notification with number 0 exists only on this host.

use std::time::Duration;

use super::context::Context;
use super::io::{Event, JobOutput};
use gms_core::roles::Notice;
use gms_core::{Timestamp, planted};

/// The pause doubles, so ten tries outlast eight minutes of trouble.
const TRIES_MAX: u32 = 10;
const FIRST_PAUSE: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct Notifier {
    current: Option<Notice>,
    /// Whether the hook runs.
    pub(super) is_busy: bool,
    tries: u32,
    again_at: Timestamp,
}

impl Notifier {
    /// Queues a local notification, unless another is being delivered. Returns whether it did.
    pub(super) fn queue(&mut self, notice: Notice) -> bool {
        *self.current.get_or_insert(notice) == notice
    }

    /// Picks the oldest notification if none is being delivered, and starts the hook when a try is
    /// due.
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

    /// Handles the end of the hook. Returns the notification if no further try follows.
    pub(super) fn ended(&mut self, cx: &mut Context, result: Result<(), String>) -> Option<Notice> {
        if !std::mem::take(&mut self.is_busy) {
            return None;
        }
        let notice = self.current.expect("a hook runs for a notice");
        self.tries += 1;
        planted!(FailedNoticeIsDropped => return std::mem::take(self).current);
        match result {
            Ok(()) => cx.log(Event::NoticeSent),
            Err(why) if self.tries < TRIES_MAX => {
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
