//! The rules of replicas, one by one. Member 0 is the replica under test, and T is one second.

mod discovery;
mod founding;
mod outsiders;
mod voters;

use std::collections::BTreeMap;

use crate::membership::seed_table::SeedTable;
use crate::testing::*;

use super::discovery::{Discovery, DnsListing};

const T: Duration = Duration::from_secs(1);

/// The personal seat of member `n`.
fn seat(n: u8) -> SeedName {
    SeedName::personal(u64::from(n) + 1)
}

/// The list of a cluster in which the first `voters` members vote.
fn list_of(voters: u8) -> SeedList {
    SeedList::new((0..voters).map(seat)).unwrap().decided_by(Token(100))
}

/// The response of replica `n` while it has `list` and no cluster.
fn free(n: u8, list: &SeedList) -> ClusterInfo {
    ClusterInfo { seat: list.seat(&seat(n)).map(|it| it as u8), seeds: list.clone(), ..stranger(n) }
}

/// The response of replica `n` while its cluster works.
fn working(n: u8) -> ClusterInfo {
    ClusterInfo { membership: in_cluster(n, CLUSTER, n, 5).membership, ..free(n, &list_of(3)) }
}

fn table() -> SeedTable {
    SeedTable::new(&member(0), "test", &SeedList::placeholder(), None)
}

fn listing(started_ms: u64, hosts: &[u8]) -> DnsListing {
    let addresses = hosts.iter().copied().map(addr).collect();
    DnsListing { addresses, started_at: at(started_ms), unresolved: hosts.is_empty().into() }
}

/// Returns the nonce of the datagram to each address.
fn requests(out: &mut Outbox) -> BTreeMap<SocketAddr, Asked> {
    let request = pick!(Action::DatagramTo { to, body: DatagramBody::FindCoordinator { asked, .. }, .. } => (to, asked));
    out.drain().into_iter().filter_map(request).collect()
}

/// Has `discovery` ask one round at `ms`.
fn round(discovery: &mut Discovery, ms: u64) -> BTreeMap<SocketAddr, Asked> {
    let mut out = Outbox::default();
    discovery.refresh(at(ms), T);
    discovery.search(at(ms), false, &table(), &mut out);
    requests(&mut out)
}

fn respond(discovery: &mut Discovery, ms: u64, asked: Asked, info: ClusterInfo) -> Option<SocketAddr> {
    discovery.handle_response(at(ms), "test", &ClusterInfo { asked, ..info })
}
