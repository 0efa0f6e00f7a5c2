//! Carries out an engine's outputs, as the real runtime and transport would.
//!
//! Messages are encoded with the real codec, and queued for the time at which the network delivers
//! them. Datagrams may be lost. *Frames* and *notes*, the messages on streams, are retransmitted
//! until their deadline. A *probe* opens a new connection to check whether a member is alive.
//! Results and failures return to the engine as inputs.
//!
//! `from` and `index` are positions in the list of processes. A `Parcel` is a frame in flight, and an
//! `Item` is any event in the simulator's queue.

use std::sync::Arc;
use std::time::Duration;

use gms_core::engine::{CheckTarget, FrameToken, Input, Output, ProbeId};
use gms_core::event::StopReason;
use gms_core::evidence::ProbeOutcome;
use gms_core::protocol::codec::{EncodeError, encode_datagram, encode_frame, encode_note};
use gms_core::protocol::message::{CheckAnswer, DATAGRAM_BYTES_MAX, Datagram};
use gms_core::transport::{CheckHandle, Destination, SendFailure, WatchEnd};
use gms_core::{Event, Timestamp, View};

use crate::network::{Squatter, StreamMode, address, host_of};

use super::roles::OWN_SHARDS;
use super::workers::WORKER_CLAIMS;
use super::{Arrival, Item, Parcel, Route, World};

/// The approximate size of a probe's request.
const CHECK_BYTES: usize = 60;
/// The token for sends whose failure needs no report. No frame has it, so the node ignores the
/// report.
const UNREPORTED: FrameToken = FrameToken(0);

impl World {
    /// Carries one output out.
    pub(super) fn carry(&mut self, from: usize, output: Output) {
        match output {
            Output::Send { to, datagram } => self.send_datagram(from, to, &datagram),
            Output::SendStream { to, frame, deadline, token } => {
                self.send_on_stream(from, to, encoded(&*frame, encode_frame), deadline, token);
            }
            // If TCP or UDP fails between two members, their messages take the other channel.
            Output::SendFrameInDatagram { to, frame } => {
                let bytes = encoded(&*frame, encode_frame);
                if bytes.len() <= DATAGRAM_BYTES_MAX {
                    self.send_packet(from, to.addr, bytes);
                }
            }
            Output::SendNote { to, note, deadline } => {
                let bytes = encoded(&*note, encode_note);
                self.send_on_stream(from, Destination::Address(to), bytes, deadline, UNREPORTED);
            }
            Output::SendNoteInDatagram { to, note } => {
                let bytes = encoded(&*note, encode_note);
                assert!(bytes.len() <= DATAGRAM_BYTES_MAX, "a piece fits a datagram");
                self.send_packet(from, to, bytes);
            }
            Output::SendDatagramOnStream { to, datagram, deadline } => {
                let bytes = encoded(&*datagram, encode_datagram);
                self.send_on_stream(from, Destination::Address(to), bytes, deadline, UNREPORTED);
            }
            Output::StartProbe { probe, target, deadline } => self.start_probe(from, probe, target, deadline),
            // A probe arrives at its target as a "check". This is the reply.
            Output::AnswerCheck { handle, answer } => {
                let outcome = match answer {
                    CheckAnswer::Ok => ProbeOutcome::Ok,
                    CheckAnswer::Other(id) => ProbeOutcome::Other(id),
                    CheckAnswer::Sick => ProbeOutcome::Sick,
                    CheckAnswer::Elsewhere => ProbeOutcome::Elsewhere,
                    CheckAnswer::Joining => ProbeOutcome::Joining,
                };
                self.end_check(from, handle, outcome);
            }
            Output::Event(event) => self.follow_event(from, &event),
            Output::StopProbe { probe } => _ = self.streams.close_probe(from, probe),
            // A watch is an idle connection to a peer, which closes when that peer dies.
            Output::StartWatch { watch, address, handshake } => {
                self.start_watch(from, watch, address, handshake)
            }
            Output::StopWatch { watch } => self.watches.stop(from, watch),
            // Disk writes: the seed list, and a snapshot of the cluster.
            Output::StoreSeeds(list) => self.store_seeds(from, list),
            Output::StoreSnapshot(snapshot) => self.store_snapshot(from, *snapshot),
            // News of a request for a lock (a claim). The range of its id says who asked: the
            // member's own application, a cron daemon (worker) or another client.
            Output::Claim(id, state) if id >= OWN_SHARDS => self.take_offers(from, id, state),
            Output::Claim(id, state) if id >= WORKER_CLAIMS => self.pass_news(from, id, state),
            Output::Claim(id, state) => self.tell_client(id, state),
            // A message from another member's application, such as a question of `gms status`.
            Output::Told { from: sender, body } => self.hear(from, sender, body),
            Output::Ended(reason) => self.end_incarnation(from, &reason),
            // `Stopped` needs no action. A leaving node must stop by itself, or it has already
            // broken an invariant.
            Output::CommandDone { .. } | Output::Stopped(_) => {}
            other => unreachable!("no simulated process asks for {other:?}"),
        }
    }

    fn send_datagram(&mut self, from: usize, to: std::net::SocketAddr, datagram: &Datagram) {
        let mut bytes = self.spare.pop().unwrap_or_default();
        bytes.clear();
        encode_datagram(datagram, &mut bytes).expect("what a node sends can be encoded");
        self.send_packet(from, to, bytes);
    }

    /// Queues a UDP packet for each time that the network delivers it: never, once or twice.
    fn send_packet(&mut self, from: usize, to: std::net::SocketAddr, bytes: Vec<u8>) {
        let process = &self.processes[from];
        let (host, source) = (process.host, address(process.host, process.slot));
        self.metrics.count_datagram(bytes.len());
        let Some((to_host, port)) = host_of(to) else { return self.spare.push(bytes) };
        let [first, second] = self.net.carry_datagram(self.now, host, to_host, bytes.len());
        if let Some(at) = second {
            let bytes = bytes.clone();
            self.queue.push(at, Item::Datagram { host: to_host, port, from: source, bytes });
        }
        match first {
            Some(at) => self.queue.push(at, Item::Datagram { host: to_host, port, from: source, bytes }),
            None => self.spare.push(bytes),
        }
    }

    /// Sends bytes over TCP. If that fails, the engine gets `token` back with the reason.
    fn send_on_stream(
        &mut self,
        from: usize,
        to: Destination,
        bytes: Vec<u8>,
        deadline: Duration,
        token: FrameToken,
    ) {
        self.metrics.count_frame(bytes.len());
        let route = match to {
            Destination::Address(addr) => host_of(addr).map(|(host, port)| Route::Listener(host, port)),
            Destination::Reply(handle) => self.streams.reply_to(handle).map(Route::Process),
        };
        let Some(route) = route else { return self.fail_frame(self.now, from, token, SendFailure::Broken) };
        let give_up_at = self.now + deadline;
        self.dispatch(Parcel { from, to: route, token, bytes, give_up_at, tries: 0 });
    }

    /// Queues a frame for the time at which TCP delivers it, behind earlier frames in the same
    /// direction.
    fn dispatch(&mut self, parcel: Parcel) {
        let from_host = self.processes[parcel.from].host;
        let to_host = match parcel.to {
            Route::Listener(host, _) => host,
            Route::Process(index) => self.processes[index].host,
        };
        self.net.host_mut(to_host);
        let deadline = parcel.give_up_at.since(self.now);
        let transit = self.net.stream_transit(from_host, to_host, deadline);
        if !self.net.passes_both_ways(from_host, to_host) {
            return self.try_later(parcel);
        }
        let Some(transit) = transit else {
            // All retransmissions that fit before the deadline are lost.
            return self.fail_frame(parcel.give_up_at, parcel.from, parcel.token, SendFailure::TimedOut);
        };
        let key = match parcel.to {
            Route::Listener(host, port) => self.listener(host, port),
            Route::Process(index) => Some(index),
        };
        let at = self.now + transit + self.net.link_wait(self.now, from_host, to_host);
        let at = key.map_or(at, |to| self.streams.in_order(parcel.from, to, at));
        self.queue.push(at, Item::Parcel(Box::new(parcel)));
    }

    /// Retransmits a frame with exponential backoff, until the sender's deadline.
    pub(super) fn try_later(&mut self, mut parcel: Parcel) {
        let pause = Duration::from_millis(200) * 2u32.saturating_pow(parcel.tries.min(6));
        parcel.tries += 1;
        let at = self.now + pause;
        if at >= parcel.give_up_at {
            return self.fail_frame(parcel.give_up_at, parcel.from, parcel.token, SendFailure::TimedOut);
        }
        self.queue.push(at, Item::Parcel(Box::new(parcel)));
    }

    /// Connects to a member's port, and queues the result. A firewall, the member, its kernel or
    /// another program on that port (a `Squatter`) may answer.
    fn start_probe(&mut self, from: usize, probe: ProbeId, target: CheckTarget, deadline: Duration) {
        let host = self.processes[from].host;
        let end = self.now + deadline;
        let done = |outcome| Input::ProbeDone { probe, outcome };
        self.streams.open_probe(from, probe, target.address);
        let Some((to, port)) = host_of(target.address) else {
            return self.push_result(self.now, from, done(ProbeOutcome::Unreachable));
        };
        let state = self.net.host_mut(to);
        let (refuses, squatter) = (state.refuses(), state.stand_in());
        let mode = self.net.stream_mode(host, to, CHECK_BYTES);
        let passes = self.net.passes_both_ways(host, to);
        let transit = self.net.stream_transit(host, to, deadline).filter(|_| passes);
        // Always queue the timeout. Only a probe's first result counts.
        self.push_result(end, from, done(ProbeOutcome::TimedOut));
        let Some(transit) = transit else { return };
        let back = self.now + transit + self.net.transit(to, host);
        match if refuses { StreamMode::Refuse } else { mode } {
            StreamMode::Work => {}
            StreamMode::Refuse => {
                self.truth.conditions.note_false_refusal(back, to);
                return self.push_result(back, from, done(ProbeOutcome::Refused));
            }
            StreamMode::Break => return self.push_result(back, from, done(ProbeOutcome::Reset)),
            StreamMode::Hang => return,
        }
        match (self.owner(to, port), squatter) {
            (Some(process), _) => {
                let handle = self.streams.open_check(from, probe);
                let arrival = Arrival::Check { from, handle, request: target.request };
                let at = self.now + transit + self.net.probe_wait(self.now);
                self.queue.push(at, Item::Arrival { process, arrival });
            }
            (None, None) => self.push_result(back, from, done(ProbeOutcome::Refused)),
            (None, Some(Squatter::Silent)) => {}
            (None, Some(Squatter::Resets)) => self.push_result(back, from, done(ProbeOutcome::Reset)),
            (None, Some(Squatter::Garbage)) => self.push_result(back, from, done(ProbeOutcome::Garbage)),
        }
    }

    /// Tells the asker of a check how it ended.
    pub(super) fn end_check(&mut self, from: usize, handle: CheckHandle, outcome: ProbeOutcome) {
        let Some((asker, probe)) = self.streams.take_check(handle) else { return };
        let (host, to) = (self.processes[from].host, self.processes[asker].host);
        if self.net.passes(host, to) {
            let at = self.now + self.net.transit(host, to);
            self.push_result(at, asker, Input::ProbeDone { probe, outcome });
        }
    }

    /// Tells process `from`, at the time `at`, that its frame was not delivered.
    pub(super) fn fail_frame(&mut self, at: Timestamp, from: usize, token: FrameToken, failure: SendFailure) {
        self.push_result(at, from, Input::FrameFailed { token, failure });
    }

    /// Queues an input that an engine gets at the time `at`.
    pub(super) fn push_result(&mut self, at: Timestamp, process: usize, input: Input) {
        let arrival = Arrival::Result(Box::new(input));
        self.queue.push(at, Item::Arrival { process, arrival });
    }

    /// Lets the simulated application and operator react to a member's event.
    fn follow_event(&mut self, index: usize, event: &Event) {
        match event {
            // Clients and workers handle these roles, so the member's application ignores them.
            Event::RoleAcquired { role, .. }
            | Event::RoleLost { role, .. }
            | Event::HandoverAsked { role, .. }
                if role.starts_with(crate::client::PREFIX) || role.starts_with(crate::jobs::PREFIX) => {}
            Event::RoleAcquired { role, token } => self.begin_work(index, role, *token),
            Event::RoleLost { role, token } | Event::HandoverAsked { role, token } => {
                self.stop_work(index, role, *token)
            }
            Event::ViewInstalled(change) => {
                self.truth.note_view(self.now, &self.processes, &change.view);
                self.follow_seeds(&change.view);
                self.share(index, &change.view);
            }
            _ => {}
        }
    }

    /// Cleans up after a member that has left or was removed. Its process then exits, or rejoins
    /// later under a new id.
    fn end_incarnation(&mut self, index: usize, reason: &StopReason) {
        self.streams.forget(index);
        self.watches.forget(index);
        let process = &mut self.processes[index];
        match process.ended(self.now, reason, &mut self.rng) {
            Some(wait) => {
                let (host, slot) = (process.host, process.slot);
                self.queue.push(self.now + wait, Item::Begin { host, slot, after: index });
            }
            None => {
                self.flush_snapshots(self.processes[index].host);
                self.end_watches(index, WatchEnd::Goodbye);
                self.publish_addresses();
            }
        }
    }

    /// Lets nodes that installed equal views hold one copy: a thousand views of a thousand members
    /// would not fit.
    fn share(&mut self, index: usize, view: &Arc<View>) {
        match &self.newest {
            Some(newest) if newest.id() == view.id() && self.processes[index].engine.share_view(newest) => {}
            Some(newest) if newest.id() >= view.id() => {}
            _ => self.newest = Some(Arc::clone(view)),
        }
    }
}

fn encoded<T>(message: &T, encode: fn(&T, &mut Vec<u8>) -> Result<(), EncodeError>) -> Vec<u8> {
    let mut bytes = Vec::new();
    encode(message, &mut bytes).expect("what a node sends can be encoded");
    bytes
}
