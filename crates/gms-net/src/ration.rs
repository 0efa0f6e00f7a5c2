//! Keeps packets for absent hosts from filling a UDP socket's send buffer.
//!
//! Linux holds a packet for a host on the local network until ARP or neighbour discovery finds that
//! host, or gives up after 3 s. Meanwhile the packet counts against the send buffer. The usual buffer
//! holds fewer than 200 packets of QUIC handshakes, and a full one blocks the heartbeats to all peers.
//!
//! So once the buffer is half full, each *silent* host gets a ration of one packet in 3 s. That is
//! enough to find it: its first answer lifts the limit. All rations together take at most a third of
//! the buffer, which leaves a sixth for the hosts that answer. Their packets leave at once.
//!
//! A healthy member may be silent too, because heartbeats in a large cluster go one way. So a member
//! of the last view is rationed only while the kernel reports its host as unreachable.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use gms_core::Timestamp;
use gms_core::view::View;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::net::sockopt::socket_send_buffer_size;

/// How long Linux holds a packet by default: three requests, a second apart.
const HELD_FOR: Duration = Duration::from_secs(3);
/// A host is silent after this many seconds. Linux rarely forgets a neighbour sooner.
const SILENT_AFTER_S: u32 = 6;
/// About what Linux charges for a packet beyond its payload.
const OVERHEAD_BYTES: usize = 1100;
/// How much silent hosts may get between two looks at the buffer, each of which is a system call.
const UNCHECKED_BYTES: usize = 16 << 10;
/// The size of the table of hosts. No two addresses of a /20 network share a slot.
const SLOTS: usize = 4096;

/// Decides which packets one socket may send.
#[derive(Debug)]
pub struct Rations {
    /// The second from which a host is silent, by the last bits of its address. Each received packet
    /// writes here, so the table has no lock and can't grow. A shared slot only lets more packets pass.
    silent_from: Box<[AtomicU32]>,
    ledger: Mutex<Ledger>,
}

/// What silent hosts have got lately.
#[derive(Debug, Default)]
struct Ledger {
    view: Option<Arc<View>>,
    /// The members' hosts that the kernel could not reach, and until which second that counts.
    absent: BTreeMap<IpAddr, u32>,
    /// What silent hosts may still get before the next look at the buffer.
    credit_bytes: usize,
    /// The time, host and cost of each ration that the kernel may still hold, oldest first.
    rations: VecDeque<(Timestamp, IpAddr, usize)>,
    /// The hosts of `rations`, and the sum of their costs.
    hosts: BTreeSet<IpAddr>,
    held_bytes: usize,
}

impl Default for Rations {
    fn default() -> Self {
        Self { silent_from: (0..SLOTS).map(|_| AtomicU32::new(0)).collect(), ledger: Mutex::default() }
    }
}

impl Rations {
    /// Notes that a packet has come from `host`. It need not be authentic to show that the host is there.
    pub fn note_heard(&self, now: Timestamp, host: IpAddr) {
        self.slot(host).store(seconds(now).saturating_add(SILENT_AFTER_S), Ordering::Relaxed);
    }

    /// Returns whether `socket` may send `length` bytes to `host`. If not, the caller drops the packet.
    //= docs/protocol.md#fd-6
    pub fn admit(&self, now: Timestamp, socket: &impl AsFd, host: IpAddr, length: usize) -> bool {
        seconds(now) < self.slot(host).load(Ordering::Relaxed)
            || self.ledger().admit(now, socket.as_fd(), host.to_canonical(), length + OVERHEAD_BYTES)
    }

    /// Notes who the members are.
    pub fn note_view(&self, view: &Arc<View>) {
        self.ledger().view = Some(Arc::clone(view));
    }

    /// Notes that the kernel has given up on a packet for `host`.
    pub fn note_absent(&self, now: Timestamp, host: IpAddr) {
        let (mut ledger, host, now) = (self.ledger(), host.to_canonical(), seconds(now));
        if ledger.has_member_at(host) {
            ledger.absent.retain(|_, until| now < *until);
            ledger.absent.insert(host, now.saturating_add(SILENT_AFTER_S));
        }
    }

    fn ledger(&self) -> MutexGuard<'_, Ledger> {
        self.ledger.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn slot(&self, host: IpAddr) -> &AtomicU32 {
        // An IPv4 address and its mapped form end in the same bits.
        let bits = match host {
            IpAddr::V4(ip) => ip.to_bits() as usize,
            IpAddr::V6(ip) => ip.to_bits() as usize,
        };
        &self.silent_from[bits % SLOTS]
    }
}

impl Ledger {
    fn has_member_at(&self, host: IpAddr) -> bool {
        self.view
            .iter()
            .flat_map(|view| view.records())
            .any(|it| it.endpoint.addr.ip().to_canonical() == host)
    }

    fn admit(&mut self, now: Timestamp, socket: BorrowedFd<'_>, host: IpAddr, cost: usize) -> bool {
        if self.credit_bytes == 0 && !is_half_full(socket) {
            self.credit_bytes = UNCHECKED_BYTES;
        }
        if self.credit_bytes > 0 {
            self.credit_bytes = self.credit_bytes.saturating_sub(cost);
            return true;
        }
        if self.absent.get(&host).is_none_or(|until| *until <= seconds(now)) && self.has_member_at(host) {
            return true;
        }
        while let Some(&(at, host, cost)) = self.rations.front()
            && now.since(at) >= HELD_FOR
        {
            self.rations.pop_front();
            self.hosts.remove(&host);
            self.held_bytes -= cost;
        }
        if self.hosts.contains(&host)
            || socket_send_buffer_size(socket).is_ok_and(|size| self.held_bytes + cost > size / 3)
        {
            return false;
        }
        self.rations.push_back((now, host, cost));
        self.hosts.insert(host);
        self.held_bytes += cost;
        true
    }
}

/// Linux calls a UDP socket writable only while less than half of its send buffer is in use.
fn is_half_full(socket: BorrowedFd<'_>) -> bool {
    let mut polled = [PollFd::new(&socket, PollFlags::OUT)];
    poll(&mut polled, Some(&Timespec::default())).is_ok() && !polled[0].revents().contains(PollFlags::OUT)
}

fn seconds(now: Timestamp) -> u32 {
    now.since(Timestamp::ZERO).as_secs() as u32
}

#[cfg(target_os = "linux")]
#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use gms_core::config::Timing;
    use gms_core::member::{ClusterId, Endpoint, Member, MemberId};
    use gms_core::seeds::{SeedList, SeedName};
    use gms_core::view::Founding;
    use rustix::net::{SendFlags, sendto};
    use socket2::Socket;

    use super::*;
    use crate::socket::{bind_udp, local_addr};

    #[test]
    fn an_empty_buffer_limits_nobody() {
        assert_eq!(admitted(&Rations::default(), &socket(), 0, [1; 100]), [1; 100]);
    }

    //= docs/protocol.md#fd-6
    #[test]
    fn silent_hosts_share_a_third_of_the_buffer() {
        let (rations, socket) = (Rations::default(), crowded_socket());
        assert_eq!(admitted(&rations, &socket, 0, [1, 1, 2, 1]), [1, 2]);
        assert_eq!(admitted(&rations, &socket, 2, 1..100), [3, 4, 5, 6, 7, 8]);
        assert_eq!(admitted(&rations, &socket, 3, [3, 1, 9, 10]), [1, 9]);
    }

    #[test]
    fn an_answer_lifts_the_limit_for_a_while() {
        let (rations, socket) = (Rations::default(), crowded_socket());
        rations.note_heard(Timestamp::ZERO, Ipv4Addr::new(127, 0, 0, 1).to_ipv6_mapped().into());
        assert_eq!(admitted(&rations, &socket, 5, [1; 100]), [1; 100]);
        assert_eq!(admitted(&rations, &socket, 6, [1; 100]), [1]);
    }

    //= docs/protocol.md#fd-6
    #[test]
    fn a_member_is_rationed_only_while_unreachable() {
        let (rations, socket) = (Rations::default(), crowded_socket());
        rations.note_view(&view_of_host(200));
        assert_eq!(admitted(&rations, &socket, 0, 1..100).len(), 8);
        assert_eq!(admitted(&rations, &socket, 0, [200; 100]), [200; 100]);
        rations.note_absent(Timestamp::ZERO, [127, 0, 0, 200].into());
        assert_eq!(admitted(&rations, &socket, 5, [200; 100]), [200]);
        assert_eq!(admitted(&rations, &socket, 6, [200; 100]), [200; 100]);
    }

    fn view_of_host(host: u8) -> Arc<View> {
        let addr = ([127, 0, 0, host], 7790).into();
        let mut member = Member::new(MemberId::from_bytes([1; 16]), "m1", Endpoint::single(addr));
        let seed = SeedName::of_address(addr).unwrap();
        member.seat = Some(seed.clone());
        let founding = Founding {
            cluster: ClusterId::from_bytes([2; 16]),
            cluster_name: "test".into(),
            timing: Timing::default(),
            epoch: 1000,
            seeds: SeedList::new([seed]).unwrap(),
            founder: member.id,
        };
        Arc::new(View::founding(founding, vec![member]).unwrap())
    }

    /// Linux doubles the size, so a third of this buffer holds eight large packets.
    fn socket() -> Socket {
        bind_udp("127.0.0.1:0".parse().unwrap(), 30_000, 30_000).unwrap()
    }

    /// An unfinished datagram stays in the buffer, like one that waits for ARP.
    fn crowded_socket() -> Socket {
        let socket = socket();
        sendto(&socket, &[0; 40_000], SendFlags::MORE, &local_addr(&socket).unwrap()).unwrap();
        socket
    }

    fn admitted(
        rations: &Rations,
        socket: &Socket,
        second: u64,
        hosts: impl IntoIterator<Item = u8>,
    ) -> Vec<u8> {
        let now = Timestamp::from_millis(second * 1000);
        hosts.into_iter().filter(|it| rations.admit(now, socket, [127, 0, 0, *it].into(), 1200)).collect()
    }
}
