//! `gms doctor`: checks whether jobs would move at once after a peer's crash.
//!
//! Members hold idle TCP connections (*watches*), whose close proves that the peer's process has died. That
//! fails through a proxy or a closed port, and the cluster must then wait for a timeout.

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use gms_core::platform::IS_LINUX;
use gms_core::transport::{NoProof, Transport};
use tokio::time::timeout;

use super::ask::{Heard, is_automatic};
use super::{Finding, Grade};

/// Time for a few round trips. The seed has just answered, so only a firewall takes longer.
const PATIENCE: Duration = Duration::from_secs(3);

/// Opens a watch connection to each seed that has answered, as a member would.
pub(super) async fn look(transport: &dyn Transport, seeds: &[SocketAddr], heard: &[Heard]) -> Vec<Finding> {
    let answered = seeds.iter().zip(heard).filter_map(|(at, heard)| Some((*at, heard.info.as_ref()?.sender)));
    let results = join_all(answered.map(|(at, member)| async move {
        let watch = timeout(PATIENCE, transport.open_watch(at, member)).await;
        watch.map_or(Err(NoProof::NoHandshake), |watch| watch.handshake()).err().map(|why| slow(at, why))
    }))
    .await;
    if !results.is_empty() && results.iter().all(Option::is_none) {
        let has_replicas = heard.iter().flat_map(|it| &it.info).any(|info| is_automatic(&info.seeds));
        let others = if has_replicas { "replicas" } else { "seeds" };
        return vec![Finding::ok(
            "takeover",
            format!("connections to the {others} are direct, so they can prove a death"),
        )];
    }
    results.into_iter().flatten().collect()
}

/// Adds the warnings about addresses in `--join` that are no seeds, such as a proxy's.
pub(super) fn with_warnings(mut findings: Vec<Finding>, mut by_join: Vec<Finding>) -> Vec<Finding> {
    by_join.retain(|it| it.grade == Grade::Warning && !findings.contains(it));
    findings.extend(by_join);
    findings
}

fn slow(at: SocketAddr, why: NoProof) -> Finding {
    let next = match why {
        _ if !IS_LINUX => "use Linux in production",
        NoProof::NotDirect => "connect the members directly, or forward the port with DNAT alone",
        NoProof::NotShared => "look for frozen guardians or a lack of file descriptors there",
        _ => "open its port for TCP; only Linux gives proof",
    };
    let what = format!("if the process at {at} dies, its roles will wait for 1.25 member timeouts: {why}");
    Finding::new(Grade::Warning, "takeover", what, next)
}
