//! What the service manager is told: when the member is ready, what it does, and that it still works.
//!
//! Without a service manager (`NOTIFY_SOCKET`) nothing is sent.

use gms_api::{Event, EventKind};
use gms_core::Gms;
use sd_notify::NotifyState;

/// Passes on what happened. The member is ready once it may act for the cluster.
pub(super) fn tell(event: &Event) {
    match event.kind {
        EventKind::LeaseStarted { .. } => tell_ready(event),
        EventKind::Stopped { .. } => notify(&[NotifyState::Stopping, NotifyState::Status(&event.sentence())]),
        _ => notify(&[NotifyState::Status(&event.sentence())]),
    }
}

/// Passes on the event that completes the start of the service.
pub(super) fn tell_ready(event: &Event) {
    notify(&[NotifyState::Ready, NotifyState::Status(&event.sentence())]);
}

fn notify(states: &[NotifyState<'_>]) {
    if let Err(error) = sd_notify::notify(states) {
        tracing::debug!(%error, "the service manager can't be told");
    }
}

/// Says that the member works whenever its protocol loop answers, if the service manager wants to know.
pub(super) fn keep_awake(gms: Gms) {
    let Some(limit) = sd_notify::watchdog_enabled() else { return };
    tokio::spawn(async move {
        loop {
            match tokio::time::timeout(limit / 3, gms.status()).await {
                Ok(Ok(_)) => drop(sd_notify::notify(&[NotifyState::Watchdog])),
                Ok(Err(_)) => return,
                // How long the loop may stand still is for the service manager to say.
                Err(_) => {}
            }
            tokio::time::sleep(limit / 3).await;
        }
    });
}
