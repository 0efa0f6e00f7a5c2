//! Simulates the signals that reveal a crash at once: closed connections and ICMP errors.
//!
//! Each member holds a TCP connection, the *watch*, to the member that it monitors. The kernel
//! closes it when that process dies. But a dying proxy or a firewall can end it too, while the
//! member lives. So a close proves a death only if a handshake has shown that the connection leads
//! directly to the expected member. This module produces both the true and the misleading signals.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use gms_core::engine::{Input, WatchId};
use gms_core::trace::StepKind;
use gms_core::transport::{NoProof, WatchEnd, WatchReport};
use gms_core::{MemberId, Timestamp};

use crate::network::{Host, StreamMode, host_of};

use super::{Arrival, Item, World};

/// How long a kernel takes to tear a killed process down: the median measured for an idle TCP
/// connection on Linux 6.18.
const TEARDOWN: Duration = Duration::from_micros(2_900);
/// How long a connection is tried: three unanswered ARP requests, one second each. The transports
/// wait as long for the response to a handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// One watch connection.
#[derive(Clone, Copy, Debug)]
struct Watch {
    address: SocketAddr,
    /// The member id that the watcher expects in the handshake.
    expected: MemberId,
    /// The process at the other end, once the connection is open.
    target: Option<usize>,
    /// Whether an orderly close would prove a death, going by the handshake.
    handshake: Result<(), NoProof>,
}

impl Watch {
    /// What the watcher's transport reports when the other end closes the connection. It can't see
    /// who closed it.
    fn closed(&self, end: WatchEnd) -> WatchReport {
        match (end, self.handshake) {
            (WatchEnd::Broken, Ok(())) => WatchReport::proved(),
            (WatchEnd::Broken, Err(why)) => WatchReport::unproved(end, why),
            _ => end.into(),
        }
    }
}

/// The open watch connections, by the watcher's process index and the watch's id.
#[derive(Debug, Default)]
pub(super) struct Watches {
    open: BTreeMap<(usize, WatchId), Watch>,
}

impl Watches {
    /// Closes a connection from the watcher's side.
    pub(super) fn stop(&mut self, process: usize, watch: WatchId) {
        self.open.remove(&(process, watch));
    }

    /// The connections for which `wanted` holds of the watcher and the target.
    fn select(&self, wanted: impl Fn(usize, Option<usize>) -> bool) -> Vec<((usize, WatchId), Watch)> {
        let selected = self.open.iter().filter(|((watcher, _), open)| wanted(*watcher, open.target));
        selected.map(|(key, open)| (*key, *open)).collect()
    }

    /// Drops the connections that `process` opened.
    pub(super) fn forget(&mut self, process: usize) {
        self.open.retain(|(watcher, _), _| *watcher != process);
    }

    /// Keeps the connections to a process open when it rejoins under a new id, and so a new index.
    pub(super) fn hand_over(&mut self, before: usize, after: usize) {
        for open in self.open.values_mut().filter(|open| open.target == Some(before)) {
            open.target = Some(after);
        }
    }
}

impl World {
    /// A process opens a watch connection.
    pub(super) fn start_watch(
        &mut self,
        process: usize,
        watch: WatchId,
        address: SocketAddr,
        expected: MemberId,
    ) {
        let open = Watch { address, expected, target: None, handshake: Err(NoProof::NoHandshake) };
        self.watches.open.insert((process, watch), open);
        let Some((host, port)) = host_of(address) else {
            return self.report_watch(self.now, process, watch, WatchEnd::Failed.into());
        };
        self.net.host_mut(host);
        let own = self.processes[process].host;
        match self.net.stream_transit(own, host, CONNECT_TIMEOUT) {
            Some(transit) if self.net.passes_both_ways(own, host) => {
                let item = Item::WatchOpens { process, watch, host, port };
                self.queue.push(self.now + transit, item);
            }
            _ => self.report_watch(self.now + CONNECT_TIMEOUT, process, watch, WatchEnd::Failed.into()),
        }
    }

    /// Handles a watch connection that reaches its target. The kernel accepts it even if the
    /// listening process is frozen.
    pub(super) fn open_watch(&mut self, process: usize, watch: WatchId, (host, port): (Host, u16)) {
        let own = self.processes[process].host;
        let back = self.now + self.net.transit(host, own);
        let state = self.net.host(host).cloned().unwrap_or_default();
        if !self.net.passes_both_ways(own, host) {
            return self.report_watch(self.now + CONNECT_TIMEOUT, process, watch, WatchEnd::Failed.into());
        }
        let mode = self.net.stream_mode(own, host, 0);
        let end = match self.owner(host, port) {
            _ if state.drops_watches => WatchEnd::Failed,
            _ if mode == StreamMode::Break => WatchEnd::Broken,
            _ if state.refuses() || mode == StreamMode::Refuse => WatchEnd::Refused,
            Some(target) => {
                self.watches.open.entry((process, watch)).and_modify(|open| open.target = Some(target));
                if mode == StreamMode::Work && self.net.stream_mode(host, own, 0) == StreamMode::Work {
                    self.arrive(target, Arrival::Handshake { from: process, watch });
                } else {
                    self.time_out_handshake(process, watch);
                }
                return;
            }
            None if state.squatter.is_some() => return self.time_out_handshake(process, watch),
            None if state.proxy.is_some() => WatchEnd::Broken,
            None => WatchEnd::Refused,
        };
        self.report_watch(back, process, watch, end.into());
    }

    /// A process tells its watcher which incarnation it is, and from which address it sees the
    /// connection come.
    pub(super) fn answer_handshake(&mut self, target: usize, watcher: usize, watch: WatchId) {
        let target = &self.processes[target];
        let Some(open) = self.watches.open.get_mut(&(watcher, watch)) else { return };
        if !self.net.passes(target.host, self.processes[watcher].host) {
            self.time_out_handshake(watcher, watch);
        } else if open.expected == target.member.id {
            let proxy = self.net.host(target.host).and_then(|host| host.proxy);
            let looks_direct = proxy.is_none_or(|proxy| proxy.is_transparent);
            open.handshake = if looks_direct { Ok(()) } else { Err(NoProof::NotDirect) };
        }
    }

    /// A transport gives up a connection whose handshake gets no response, and its member opens
    /// another.
    fn time_out_handshake(&mut self, process: usize, watch: WatchId) {
        if self.watches.open.contains_key(&(process, watch)) {
            self.report_watch(self.now + CONNECT_TIMEOUT, process, watch, WatchEnd::Failed.into());
        }
    }

    fn report_watch(&mut self, at: Timestamp, process: usize, watch: WatchId, report: WatchReport) {
        self.queue.push(at, Item::Arrival { process, arrival: Arrival::WatchEnded { watch, report } });
    }

    /// A watcher learns how its connection ended, unless it has closed the connection itself.
    pub(super) fn read_watch_end(&mut self, index: usize, watch: WatchId, report: WatchReport) {
        let Some(open) = self.watches.open.remove(&(index, watch)) else { return };
        self.show(index, &StepKind::WatchEnded { address: open.address, end: report.end });
        self.handle(index, Input::WatchEnded { watch, report });
    }

    /// Closes all watches from and to a process that has died or shut down.
    pub(super) fn end_watches(&mut self, target: usize, end: WatchEnd) {
        self.watches.forget(target);
        self.close_watches_of(target, end);
    }

    /// A host's proxy dies. The kernel closes its connections just as it closes those of a dead
    /// member.
    pub(super) fn kill_proxy(&mut self, host: Host) {
        let Some(proxy) = &mut self.net.host_mut(host).proxy else { return };
        proxy.is_alive = false;
        if let Some(target) = self.resident(host) {
            self.close_watches_of(target, WatchEnd::Broken);
        }
    }

    /// Closes the connections that lead to a process. Its watchers learn of it where packets pass.
    fn close_watches_of(&mut self, target: usize, end: WatchEnd) {
        let host = self.processes[target].host;
        if self.net.host(host).is_some_and(|state| state.drops_watches) {
            return;
        }
        for ((process, watch), open) in self.watches.select(|_, to| to == Some(target)) {
            let own = self.processes[process].host;
            let is_told = self.net.stream_mode(host, own, 0) != StreamMode::Hang;
            if is_told && self.net.passes_both_ways(host, own) {
                let at = self.now + TEARDOWN + self.net.transit(host, own);
                self.report_watch(at, process, watch, open.closed(end));
            }
        }
    }

    /// A connection tracker forgets the connections to and from a host, and resets them.
    pub(super) fn forget_connections(&mut self, host: Host) {
        let is_there = |index: usize| self.processes[index].host == host;
        let broken = self.watches.select(|from, to| is_there(from) || to.is_some_and(is_there));
        for ((process, watch), open) in broken {
            let why = open.handshake.err().unwrap_or(NoProof::Reset);
            self.report_watch(self.now, process, watch, WatchReport::unproved(WatchEnd::Broken, why));
        }
    }

    /// Sends an ICMP error for a datagram to a closed port, if the host's rate limit allows it.
    pub(super) fn report_unreachable(&mut self, host: Host, port: u16, from: SocketAddr) {
        let is_up = self.net.host(host).is_some_and(|state| !state.is_down && state.stand_in().is_none());
        let Some((sender_host, sender_port)) = host_of(from) else { return };
        if !is_up || !self.net.passes(host, sender_host) || !self.net.takes_error(self.now, host) {
            return;
        }
        let Some(process) = self.listener(sender_host, sender_port) else { return };
        let to = crate::network::address(host, port - crate::network::PORT);
        let at = self.now + self.net.transit(host, sender_host);
        self.push_result(at, process, Input::Unreachable { to });
    }
}
