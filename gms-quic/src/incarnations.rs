//! Ends a *link*, the long-lived connection to a peer, with that peer's *incarnation* (its member id).
//!
//! A link outlives a killed peer until its idle timeout, and swallows all messages for the next process at
//! that address. That process can reset it only if it has started with the same private key.
//!
//! But a link does not know its peer's id. When a member departs, the link may still have to carry that
//! news, or may already lead to the next process. So the departure only *pings* the link. When the address
//! gets a new member, the link must have an answer, or it is closed. The next message then dials again.

use std::sync::Arc;
use std::time::Duration;

use gms_core::clock;
use gms_core::view::View;
use tokio::time::sleep;

use crate::close_code::CloseCode;
use crate::link::{Link, Ping};
use crate::peers::Peers;
use crate::shared::{Shared, lock};
use crate::streams;

/// How much longer than two round trips the answer to a ping may take.
const PATIENCE: Duration = Duration::from_millis(100);
/// The same for a link that has answered after the departure. Its peer is more likely busy than dead.
const LONG_PATIENCE: Duration = Duration::from_secs(1);

/// Applies a new view to the links, and to what is known of their peers.
//= docs/protocol.md#wr-34
pub(crate) fn note_view(shared: &Arc<Shared>, view: &Arc<View>) {
    // With this lock, no link can pass its knowledge on to the next incarnation before it is marked.
    let mut peers = shared.peers();
    let turnover = shared.members.install(view);
    for link in peers.links().filter(|link| turnover.departed.contains(&link.peer)) {
        ping(shared, link);
    }
    let inherited = peers.links().filter(|link| turnover.arrived.contains(&link.peer) && link.is_in_doubt());
    for link in inherited.cloned().collect::<Vec<_>>() {
        demand_answer(shared, &mut peers, link);
    }
}

/// Returns the link's unanswered ping, which this sends if there is none.
fn ping(shared: &Shared, link: &Arc<Link>) -> Ping {
    link.unanswered_ping().unwrap_or_else(|| {
        let ping = link.note_ping();
        shared.runtime.spawn(streams::write_nothing(Arc::clone(link)));
        ping
    })
}

fn demand_answer(shared: &Arc<Shared>, peers: &mut Peers, link: Arc<Link>) {
    let patience = if link.unanswered_ping().is_some() { PATIENCE } else { LONG_PATIENCE };
    // Even a link that has answered gets a new ping, because its peer may have died since.
    let ping = ping(shared, &link);
    let due = ping.sent_at + link.connection.rtt() * 2 + patience;
    let time_left = due.since(clock::now());
    if time_left.is_zero() {
        // The first messages for the new member follow at once, and must not take this link.
        return close(peers, &link);
    }
    let on_thread = Arc::clone(shared);
    shared.runtime.spawn(async move {
        sleep(time_left).await;
        let mut peers = on_thread.peers();
        if link.unanswered_ping() == Some(ping) {
            close(&mut peers, &link);
        } else {
            // A later departure has its own ping, which stays.
            lock(&link.ping).take_if(|last| *last == ping);
        }
    });
}

fn close(peers: &mut Peers, link: &Link) {
    peers.unlink(link);
    link.connection.close(CloseCode::Replaced.code(), b"");
}
