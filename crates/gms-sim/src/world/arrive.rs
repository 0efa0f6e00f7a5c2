//! Dispatches due events, and delivers packets and timers to processes.
//!
//! A packet first reaches the host's kernel, which refuses it if a firewall says so or nothing
//! listens. It then reaches the process, which decodes it with the real codec. A frozen or starved
//! process reads its backlog when it runs again, before its timers fire.
//!
//! A *frame* is a message on a stream, and a `Parcel` is a frame in flight.

use std::time::Duration;

use gms_core::engine::{Input, Update};
use gms_core::evidence::ProbeOutcome;
use gms_core::protocol::codec;
use gms_core::protocol::message::Message;
use gms_core::trace::StepKind;
use gms_core::transport::SendFailure;

use crate::network::{PORT, StreamMode};
use crate::process::{Process, Running};

use super::{Arrival, Item, Parcel, Route, World};

/// The most datagram buffers that are kept for reuse.
const SPARE_MAX: usize = 4_096;

impl World {
    /// Carries out one event from the queue.
    pub(super) fn happen(&mut self, item: Item) {
        match item {
            // To the sender, a firewall's rejection looks like the ICMP error for a dead process.
            Item::Datagram { host, port, from, bytes }
                if self.net.host(host).is_some_and(|h| h.refuses()) =>
            {
                self.truth.conditions.note_false_refusal(self.now, host);
                self.report_unreachable(host, port, from);
                self.recycle(bytes);
            }
            Item::Datagram { host, port, from, bytes } => match self.owner(host, port) {
                Some(index) if self.processes[index].is_up() && !self.net.is_down(host) => {
                    self.arrive(index, Arrival::Datagram { from, at: self.now, bytes });
                }
                None => {
                    self.report_unreachable(host, port, from);
                    self.recycle(bytes);
                }
                Some(_) => self.recycle(bytes),
            },
            Item::Parcel(parcel) => self.deliver(*parcel),
            Item::Arrival { process, arrival } => self.arrive(process, arrival),
            Item::Wake { process, plan } => self.wake(process, plan),
            Item::Resume { process, since } => {
                let running = self.processes[process].running;
                if matches!(running, Running::Starved { since: begun, .. } if begun == since) {
                    self.catch_up(process);
                }
            }
            // A removed member rejoins under a new id.
            Item::Begin { host, slot, after } => {
                if self.listener(host, PORT + slot).is_none() && self.processes[after].is_alive {
                    self.reincarnate(after, slot);
                }
            }
            Item::Fault(fault) => self.apply(*fault),
            // The operator retries a refused command.
            Item::Order { order, until } => self.insist(*order, until),
            Item::Client { client, item } => self.happen_to_client(client, *item),
            Item::Worker { worker, item } => self.happen_to_worker(worker, *item),
            // A role is a distributed lock.
            Item::Move { role } => self.move_role(role),
            Item::WorkEnds { process, role, token } => self.end_work(process, role, token),
            // A disk write ends: of the list of voters, or of the cluster's snapshot.
            Item::Synced { process } => self.finish_write(process),
            Item::SnapshotSynced { process } => self.finish_snapshot(process),
            Item::Leaves { process, shutdown } => self.leave_when_done(process, shutdown),
            Item::Lookup { process } => self.look_up(process),
            Item::Resolved { process, found } => self.finish_lookup(process, found),
            Item::Bootstrap { host, until } => self.bootstrap(host, until),
            Item::BlindBootstrap { process } => self.renew_blindly(process),
            Item::Rescue => self.rescue(),
            Item::Awake { host } => self.wake_machine(host),
            // A watch is an idle connection to a peer, which closes when that peer dies.
            Item::WatchOpens { process, watch, host, port } => self.open_watch(process, watch, (host, port)),
            Item::FlipFlop { host, outward, lossy, period, until } => {
                self.flip_flop(host, outward, lossy, period, until);
            }
        }
    }

    fn recycle(&mut self, bytes: Vec<u8>) {
        if self.spare.len() < SPARE_MAX {
            self.spare.push(bytes);
        }
    }

    /// Delivers a frame to the receiving kernel. If that is impossible, retries or reports the
    /// failure to the sender.
    fn deliver(&mut self, parcel: Parcel) {
        let from_host = self.processes[parcel.from].host;
        let (to, to_host) = match parcel.to {
            Route::Listener(host, port) => (self.owner(host, port), host),
            Route::Process(index) => {
                (Some(index).filter(|index| self.processes[*index].is_up()), self.processes[index].host)
            }
        };
        if !self.net.passes_both_ways(from_host, to_host) {
            return self.try_later(parcel);
        }
        let Parcel { from, token, bytes, .. } = parcel;
        let back = self.now + self.net.transit(to_host, from_host);
        let mode = self.net.stream_mode(from_host, to_host, bytes.len());
        let state = self.net.host(to_host).cloned().unwrap_or_default();
        let is_refused = state.refuses() || mode == StreamMode::Refuse;
        let is_outgoing = matches!(parcel.to, Route::Listener(..));
        if is_refused || (to.is_none() && state.stand_in().is_none()) {
            let failure = if is_outgoing { SendFailure::Refused } else { SendFailure::Broken };
            return self.fail_frame(back, from, token, failure);
        }
        if mode == StreamMode::Break {
            return self.fail_frame(back, from, token, SendFailure::Broken);
        }
        if mode == StreamMode::Hang || is_outgoing && self.net.host_mut(from_host).hangs_outgoing {
            return self.fail_frame(parcel.give_up_at, from, token, SendFailure::TimedOut);
        }
        // The kernel accepts the bytes even if no member reads them, as when another program has
        // the port. So the sender sees no failure.
        if let Some(to) = to {
            self.arrive(to, Arrival::Frame { from, bytes });
        }
    }

    /// Hands an arrival to a process, or queues it while the process does not run.
    pub(super) fn arrive(&mut self, index: usize, arrival: Arrival) {
        if !self.processes[index].is_up() {
            // The process ended while this connection was on its way, so its kernel resets it.
            if let Arrival::Check { handle, .. } = arrival {
                self.end_check(index, handle, ProbeOutcome::Reset);
            }
            return;
        }
        if self.processes[index].is_held(self.now) {
            return self.processes[index].hold(arrival);
        }
        self.read(index, arrival);
    }

    fn read(&mut self, index: usize, arrival: Arrival) {
        (self.enter)(self.processes[index].host);
        let received_at = self.processes[index].clock.local(self.now);
        let input = match arrival {
            Arrival::Datagram { from, at, bytes } => {
                let datagram = match codec::decode_message(&bytes).expect("what was encoded can be decoded") {
                    Message::Datagram(datagram) => datagram,
                    // Observers don't see these arrive, because they would count them as signs of
                    // life.
                    Message::Frame(frame) => return self.handle(index, Input::FrameInDatagram(frame)),
                    Message::Note(note) => return self.handle(index, Input::Note(note)),
                };
                self.recycle(bytes);
                if let Some(since) = self.processes[index].deceived_since() {
                    let ran = |p: &Process| p.is_running() && p.runs_since <= since;
                    let sender =
                        self.processes.iter().find(|p| p.member.id.short() == datagram.header.sender);
                    let sender_ran = sender.is_some_and(ran);
                    self.processes[index].reads(&datagram, at, sender_ran);
                }
                self.show(index, &StepKind::ReceivedDatagram { from, datagram: &datagram });
                Input::Datagram { from, received_at, datagram }
            }
            Arrival::Frame { from, bytes } => {
                let frame = match codec::decode_message(&bytes).expect("what was encoded can be decoded") {
                    Message::Datagram(datagram) => {
                        let from = self.processes[from].member.endpoint.addr;
                        self.show(index, &StepKind::ReceivedDatagram { from, datagram: &datagram });
                        return self.handle(index, Input::DatagramOnStream { received_at, datagram });
                    }
                    Message::Frame(frame) => frame,
                    Message::Note(note) => return self.handle(index, Input::Note(note)),
                };
                let sender = self.processes[from].member.endpoint.check_addr;
                self.show(index, &StepKind::ReceivedFrame { from: sender, frame: &frame });
                let reply = self.streams.open_reply(from);
                Input::Frame { from: sender, reply, received_at, frame }
            }
            Arrival::Check { from, handle, request } => {
                let sender = self.processes[from].member.endpoint.check_addr;
                self.show(index, &StepKind::CheckAsked { from: sender, request: &request });
                Input::CheckAsked { handle, request }
            }
            Arrival::Handshake { from, watch } => return self.answer_handshake(index, from, watch),
            Arrival::WatchEnded { watch, report } => return self.read_watch_end(index, watch, report),
            Arrival::Result(input) => {
                match *input {
                    Input::ProbeDone { probe, outcome } => {
                        let Some(to) = self.streams.close_probe(index, probe) else { return };
                        if matches!(outcome, ProbeOutcome::Refused | ProbeOutcome::Other(_)) {
                            self.truth.refusals.note(to, index);
                        }
                    }
                    Input::Unreachable { to } => {
                        self.truth.refusals.note(to, index);
                        self.show(index, &StepKind::Unreachable { to });
                    }
                    _ => {}
                }
                *input
            }
        };
        self.handle(index, input);
    }

    fn wake(&mut self, index: usize, plan: u64) {
        let process = &mut self.processes[index];
        if !process.is_up() || process.wake.is_none_or(|(_, planned)| planned != plan) {
            return;
        }
        process.wake = None;
        if !process.is_held(self.now) {
            self.timeout(index);
        }
    }

    /// Fires an engine's due timers, and carries out its outputs.
    pub(super) fn timeout(&mut self, index: usize) {
        self.tick(index);
        self.drain(index);
    }

    pub(super) fn tick(&mut self, index: usize) {
        let process = &mut self.processes[index];
        (self.enter)(process.host);
        let local = process.clock.local(self.now);
        process.engine.handle(local, Input::Update(Update::WallClock(process.clock.unix_us(self.now))));
        process.engine.handle(local, Input::Timeout);
    }

    /// Resumes a frozen or starved process. It reads its backlog first, and then handles its
    /// timers.
    pub(super) fn catch_up(&mut self, index: usize) {
        if !self.processes[index].is_up() || self.processes[index].is_held(self.now) {
            return;
        }
        for arrival in self.processes[index].take_held() {
            self.read(index, arrival);
        }
        if self.processes[index].is_up() {
            self.timeout(index);
        }
        if let Running::Starved { since, period, .. } = self.processes[index].running {
            let into = self.now.since(since).as_nanos() % period.as_nanos();
            let left = period - Duration::from_nanos(u64::try_from(into).expect("less than a period"));
            self.queue.push(self.now + left, Item::Resume { process: index, since });
        }
    }
}
