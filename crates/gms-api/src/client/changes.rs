//! Tells a watcher when to ask its member again.
//!
//! Events only wake the watcher, which then reads the whole state. So a lost event does no harm, and
//! members of every release can be watched. Without an event stream, the watcher polls.

use std::time::Duration;

use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::Client;
use super::events::Events;
use crate::EventKind;

/// The longest wait. Asking also finds a member that has frozen.
const PERIOD: Duration = Duration::from_millis(500);
/// The shortest wait after a minor event, or after the end of a stream.
const PAUSE: Duration = Duration::from_millis(10);

/// Waits for changes at a member.
#[derive(Debug, Default)]
pub struct ChangeSignal {
    events: Option<Events>,
    /// When the last wait ended.
    woke: Option<Instant>,
}

impl ChangeSignal {
    /// Returns when the member's state may have changed since the last call.
    pub async fn wait(&mut self, client: &Client) {
        let mut end = Instant::now() + PERIOD;
        // Each use of a lock causes events. Pace those, so that our requests take at most a twentieth of the
        // time.
        let pause = self.woke.map_or(PAUSE, |woke| (woke.elapsed() * 20).max(PAUSE));
        if let Some(events) = &mut self.events {
            // Events that have already arrived share one wake-up, but a flood must not postpone it.
            while Instant::now() < end + PAUSE
                && let Ok(next) = timeout_at(end, events.read_message()).await
            {
                let Ok(event) = next else {
                    self.events = None;
                    sleep(PAUSE).await;
                    break;
                };
                let may_wait = event.is_some_and(|it| is_minor(&it.kind));
                end = end.min(Instant::now() + if may_wait { pause } else { Duration::ZERO });
            }
        } else if let Ok(Ok(events)) = timeout_at(end, client.wake_ups()).await {
            // Return at once: something may have changed before the stream began.
            self.events = Some(events);
        } else {
            sleep_until(end).await;
        }
        self.woke = Some(Instant::now());
    }
}

fn is_minor(event: &EventKind) -> bool {
    match event {
        EventKind::ViewInstalled { changes, .. } => changes.has_same_members() && changes.retagged.is_empty(),
        EventKind::RoleAcquired(_) | EventKind::RoleLost(_) | EventKind::HandoverAsked(_) => true,
        // After a kill, the new view follows these within milliseconds.
        EventKind::MemberSuspected { .. }
        | EventKind::FinalCheckStarted { .. }
        | EventKind::FinalCheckFailed(_) => true,
        _ => false,
    }
}
