//! Reports the member's readiness, status and liveness to systemd, if `NOTIFY_SOCKET` is set.
//!
//! It also starts and feeds the *sentinel*, a helper process that closes the member's sockets the moment it
//! dies, and kills it if it hangs.

use std::time::Duration;

use gms_api::{Event, EventKind};
use gms_core::Gms;
use gms_core::platform::IS_LINUX;
use gms_sentinel::Pulse;
use sd_notify::NotifyState;

use super::notify;
use crate::args::SentinelArgs;

/// Passes on what happened. The member is ready once it may act for the cluster.
pub(super) fn tell(event: &Event) {
    // Without a service manager, spare each view its sentence.
    if !notify::has_manager() {
        return;
    }
    match event.kind {
        EventKind::LeaseStarted { .. } => tell_ready(event),
        EventKind::Stopped { .. } => {
            notify::send(&[NotifyState::Stopping, NotifyState::Status(&status(event))])
        }
        _ => notify::send(&[NotifyState::Status(&status(event))]),
    }
}

/// Passes on the event that completes the start of the service.
pub(super) fn tell_ready(event: &Event) {
    notify::send(&[NotifyState::Ready, NotifyState::Status(&status(event))]);
}

/// With `--members-only` no lease starts, so the first member list completes the start.
pub(super) async fn tell_ready_once_listed(gms: Gms) {
    if gms.joined().await.is_ok() {
        notify::send(&[NotifyState::Ready]);
    }
}

/// A line break would begin another assignment, and systemd ignores a long message.
fn status(event: &Event) -> String {
    gms_text::excerpt(&event.sentence())
}

/// Pings systemd's watchdog, if it is enabled, each time the member's protocol loop answers.
pub(super) fn keep_awake(gms: Gms) {
    let Some(limit) = sd_notify::watchdog_enabled() else { return };
    tokio::spawn(async move {
        loop {
            // A third of the limit for the answer and a third for the pause leave a third to spare.
            match tokio::time::timeout(limit / 3, gms.status()).await {
                Ok(Ok(_)) => notify::send(&[NotifyState::Watchdog]),
                Ok(Err(_)) => return,
                // The loop is stalled. Skip this ping, and let systemd decide when to give up.
                Err(_) => {}
            }
            tokio::time::sleep(limit / 3).await;
        }
    });
}

/// Heartbeats to the sentinel per `--hang-timeout`.
const BEATS: u32 = 5;

/// Starts the sentinel, if it is wanted. The member can do without.
pub(super) fn start_sentinel(args: &SentinelArgs) {
    // Only Linux has one. Elsewhere, warn only a user who relies on it.
    if args.no_sentinel || !IS_LINUX && args.hang_timeout.is_none() {
        return;
    }
    if let Err(error) = gms_sentinel::start(args.hang_timeout) {
        tracing::warn!(
            %error,
            "no sentinel: the others notice a crash later, and nothing ends this member if it hangs"
        );
    }
}

/// Shows the sentinel that the member works, for as long as its protocol loop answers.
pub(super) fn report_to_sentinel(gms: Gms, hang_timeout: Duration) {
    let pulse = Pulse;
    pulse.beat();
    tokio::spawn(async move {
        while gms.status().await.is_ok() {
            pulse.beat();
            tokio::time::sleep(hang_timeout / BEATS).await;
        }
    });
}
