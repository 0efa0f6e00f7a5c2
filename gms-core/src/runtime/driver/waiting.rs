//! Repeats the event `Waiting` when its advice has changed.
//!
//! The node reports a wait only when a seed's answer changes. But the advice also follows from what the
//! event lacks, such as whether a seed remembers that the list has worked. Without a new event, the
//! log's last line would give a step that no longer helps.

use std::time::Duration;

use crate::event::{Event, JoinRefusal, Search};
use crate::time::Timestamp;

use super::Driver;

/// The time between two looks at the advice. It limits the lines if two hosts suggest steps in turn.
const LOOK_INTERVAL: Duration = Duration::from_secs(4);

/// The last event `Waiting` of a member with fixed seeds, and the step that went with it.
#[derive(Debug)]
pub(super) struct LastWait {
    search: Search,
    refusal: Option<JoinRefusal>,
    step: Option<String>,
    next_look: Timestamp,
}

impl Driver {
    /// Remembers a wait, until the member joins. Call it once the report for `event` is published.
    pub(super) fn note_wait(&mut self, now: Timestamp, event: &Event) {
        match event {
            // A replica's wait has a report of its own.
            Event::Waiting { search, refusal } if self.engine.setup().replica.is_none() => {
                self.last_wait = Some(LastWait {
                    step: self.step_for(search, refusal.as_ref()),
                    search: search.clone(),
                    refusal: refusal.clone(),
                    next_look: now + LOOK_INTERVAL,
                });
            }
            Event::Joined { .. } | Event::Rejoined { .. } | Event::Stopped { .. } => self.last_wait = None,
            _ => {}
        }
    }

    pub(super) fn repeat_outdated_wait(&mut self, now: Timestamp) {
        let Some(mut wait) = self.last_wait.take_if(|it| now >= it.next_look) else { return };
        let status = self.engine.node().status(now);
        self.publish_peer_report();
        // The node itself reports other answers.
        let has_same_answers =
            status.seeds.iter().map(|it| &it.answer).eq(wait.search.answers().iter().map(|it| &it.1));
        if has_same_answers && self.step_for(&wait.search, wait.refusal.as_ref()) != wait.step {
            return self.announce(now, Event::Waiting { search: wait.search, refusal: wait.refusal });
        }
        wait.next_look = now + LOOK_INTERVAL;
        self.last_wait = Some(wait);
    }

    fn step_for(&self, search: &Search, refusal: Option<&JoinRefusal>) -> Option<String> {
        let (cause, _) = self.shared.why_outside(search, refusal)?;
        Some(cause.advice(&self.shared.own_settings()).next)
    }
}
