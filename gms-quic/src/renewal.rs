//! Moves the *links*, the long-lived connections, to this member's renewed certificate.
//!
//! A peer sees a certificate only in a handshake, so a renewal needs new links. But that handshake can
//! fail where the old link still works: the peer's clock is behind, it lacks the new CA, or its own
//! certificate has expired. Closing the old link first would then remove a healthy member.
//!
//! So a reload only marks the links as *outdated*, and this task dials a successor beside each. Both ends
//! switch once they have accepted it, as with any second link (`peers.rs`). Until then the task keeps
//! trying, and status names each peer whose handshake was refused.

use std::sync::Arc;
use std::time::Duration;

use gms_core::clock;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::link::Link;
use crate::peers::Dial;
use crate::shared::{Shared, lock};
use crate::{connections, report, streams};

/// Most handshakes at a time. A voter may have a thousand links, and their heartbeats share this thread.
const TRIALS_MAX: usize = 16;
/// The pause between two rounds of trials.
const PAUSE: Duration = Duration::from_secs(2);
/// Each refused trial lengthens the pause, so that lasting refusals cost at most 20 handshakes a second.
const PAUSE_PER_REFUSAL: Duration = Duration::from_millis(50);

/// Replaces outdated links for as long as the transport runs.
//= docs/protocol.md#wr-6
pub(crate) async fn replace_outdated_links(shared: Arc<Shared>) {
    loop {
        shared.outdated.notified().await;
        // A link that was replaced counts until it closes, because it returns to use if its successor breaks.
        while !outdated(&shared).is_empty() {
            try_all(&shared).await;
            let refused = outdated(&shared).iter().filter(|link| lock(&link.refusal).is_some()).count();
            let extra = PAUSE_PER_REFUSAL * u32::try_from(refused).unwrap_or(u32::MAX);
            // New files end the pause, because they may be the cure.
            let _ = timeout(PAUSE + extra, shared.outdated.notified()).await;
        }
    }
}

fn outdated(shared: &Shared) -> Vec<Arc<Link>> {
    shared.peers().links().filter(|link| link.is_outdated()).cloned().collect()
}

async fn try_all(shared: &Arc<Shared>) {
    let mut trials = JoinSet::new();
    for link in outdated(shared) {
        if trials.len() >= TRIALS_MAX {
            trials.join_next().await;
        }
        trials.spawn(try_successor(Arc::clone(shared), link));
    }
    while trials.join_next().await.is_some() {}
}

async fn try_successor(shared: Arc<Shared>, old: Arc<Link>) {
    if shared.peers().has_current_link(old.peer) {
        // The peer may have taken the two links for simultaneous dials, and chosen the old one. It would
        // then see our old certificate for as long as that stays open.
        tokio::spawn(async move { streams::close_retired(&shared, &old).await });
        return;
    }
    if !shared.peers().is_in_use(&old) {
        return;
    }
    let (peer, tls, started) = (old.peer, shared.tls(), clock::now());
    let Ok(connecting) = shared.connect(peer) else { return };
    let attempt = Dial::default();
    match connections::shake_hands(&shared, connecting, &attempt).await {
        Ok(connection) => {
            *lock(&old.refusal) = None;
            let link = Arc::new(Link::new(shared.new_serial(), peer, connection, true, Arc::default()));
            tokio::spawn(async move { connections::serve(&shared, link, tls, started).await });
        }
        Err(error) => {
            // Silence says nothing about certificates, and is for the failure detector to judge.
            let Some(why) = report::refusal(&error) else { return };
            if lock(&old.refusal).replace(why) != Some(why) {
                tracing::warn!(
                    target: "gms::quic",
                    %peer,
                    "the old connection stays, because a new one fails: {why}"
                );
            }
        }
    }
}
