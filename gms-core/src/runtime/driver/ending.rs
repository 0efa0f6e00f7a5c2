//! Stops a member: sends its last frames, closes its transport and files, and tells its handles.
//!
//! Each step has a time limit, because the program may be waiting to exit.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;

use crate::event::{Event, State, StopReason};
use crate::io::{Command, Input};
use crate::model::roles::refusals::ClaimError;
use crate::runtime::state_dir::Write;
use crate::runtime::trace::Tracer;
use crate::time::Timestamp;

use super::Driver;

/// How long a stopping member waits for its last frames to be handed over.
const LAST_FRAMES: Duration = Duration::from_secs(1);
/// How long it waits for its disk.
const LAST_WRITES: Duration = Duration::from_secs(5);
/// How long it waits for its transport to close.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

impl Driver {
    /// Leaves, because the application has dropped its last handle.
    pub(super) fn handle_drop(&mut self, now: Timestamp) {
        self.log.is_dropped = !self.engine.is_leaving() && self.ended.is_none();
        self.leave(now);
    }

    pub(super) fn announce_shutdown(&mut self) {
        self.engine.retire();
        self.set_stopping(true);
    }

    pub(super) fn cancel_shutdown(&mut self) {
        self.engine.cancel_shutdown();
        self.set_stopping(false);
    }

    pub(super) fn leave(&mut self, now: Timestamp) {
        self.handle_input(now, Input::Command(Command::Leave));
        self.set_stopping(true);
    }

    /// Whether the application still follows the members or the view, or asks for a role.
    fn has_readers(&self) -> bool {
        // `Shared` holds one receiver of each channel.
        self.members.receiver_count() > 1
            || self.views.receiver_count() > 1
            || !self.shared.names().own_roles.is_empty()
    }

    /// Sends the last frames, closes the transport, and notifies the handles that the member has
    /// stopped.
    pub(super) async fn finish(&mut self, reason: StopReason) {
        self.publish_out(final_state(&reason), None);
        if !matches!(reason, StopReason::Aborted | StopReason::TransportFailed(_)) {
            // Frames that miss this deadline are lost, which the protocol tolerates.
            let _ = timeout(LAST_FRAMES, self.effects.finish_frames()).await;
        }
        self.effects.reset();
        if timeout(CLOSE_TIMEOUT, Arc::clone(&self.transport).close()).await.is_err() {
            tracing::warn!(target: "gms::transport_not_closed", transport = self.transport.name());
        }
        if !matches!(reason, StopReason::Aborted) {
            self.flush_state().await;
        }
        self.log.explain_drop(&self.me, self.has_readers());
        self.stop(reason);
    }

    /// Waits for pending disk writes. The process may exit next, and its last snapshot may hold the
    /// only copy of a job's result.
    //= docs/protocol.md#sc-17
    async fn flush_state(&mut self) {
        let (done, has_drains) = tokio::sync::oneshot::channel();
        self.drain_file.flush(done);
        let (done, flushed) = tokio::sync::oneshot::channel();
        drop(self.state_writer.take().map(|writer| writer.send(Write::Flush(done))));
        if timeout(LAST_WRITES, async { (has_drains.await, flushed.await) }).await.is_err() {
            tracing::warn!(target: "gms::stored_seeds", "the state directory hangs: a run that has just ended may be repeated");
        }
    }

    fn stop(&mut self, reason: StopReason) {
        self.finished = true;
        self.publish_out(final_state(&reason), None);
        self.announce(self.last_now, Event::Stopped { reason: reason.clone() });
        self.publish_out(final_state(&reason), Some(reason));
        std::mem::take(&mut self.listeners)
            .into_values()
            .for_each(|listener| listener.end(ClaimError::Stopped));
    }
}

/// Wakes all waiting handles if the loop panics.
impl Drop for Driver {
    fn drop(&mut self) {
        if !self.finished {
            // The trace sink may be what panicked.
            self.trace = Tracer::default();
            self.stop(StopReason::Aborted);
        }
    }
}

const fn final_state(reason: &StopReason) -> State {
    match reason {
        StopReason::Excluded | StopReason::Abandoned => State::Excluded,
        _ => State::Leaving,
    }
}
