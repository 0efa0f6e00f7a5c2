//! Tests of nodes without an engine, in a small loop with a perfect network.
//!
//! That lets a test edit a node's member record, to imitate a future release with unknown fields or
//! wire versions.

use std::net::SocketAddr;
use std::time::Duration;

use gms_core::config::Config;
use gms_core::engine::{Command, Input, Node, Output, Past, ProbeId, Update};
use gms_core::event::{State, StopReason};
use gms_core::evidence::ProbeOutcome;
use gms_core::member::{Endpoint, Member};
use gms_core::protocol::codec;
use gms_core::protocol::message::CheckAnswer;
use gms_core::transport::{CheckHandle, Destination, ReplyHandle, SendFailure};
use gms_core::wire::{WireVersion, WireVersions};
use gms_core::{MemberId, Timestamp};
use gms_sim::network::{Host, address};

use crate::cluster::seed_list;

const TICK: Duration = Duration::from_millis(5);

#[derive(Default)]
struct Nodes {
    now: Timestamp,
    all: Vec<Node>,
    probes: Vec<(Host, ProbeId)>,
    ends: Vec<StopReason>,
}

impl Nodes {
    /// A cluster of three seeds (voting members).
    fn formed() -> Self {
        let mut nodes = Self { now: Timestamp::from_millis(1_000), ..Self::default() };
        (0..3).for_each(|_| nodes.start(&[0, 1, 2], |_| {}));
        nodes.wait(|nodes| nodes.is_whole(3));
        nodes
    }

    /// Starts a node on the next host. `change` edits its member record first.
    fn start(&mut self, seeds: &[Host], change: impl FnOnce(&mut Member)) {
        let host = self.all.len();
        let mut config = Config::new("test");
        config.seeds = seed_list(seeds);
        config.allows_few_voters = seeds.is_empty();
        let id = MemberId::from_bytes([host as u8 + 1; 16]);
        let mut me = Member::new(id, format!("m{host}"), Endpoint::single(address(host, 0)));
        change(&mut me);
        self.all.push(Node::new(config, me, Past::default(), host as u64, self.now).expect("valid settings"));
    }

    /// Whether each running node has a lease, and a view (member list) of `members` members.
    fn is_whole(&self, members: usize) -> bool {
        let mut running = self.all.iter().filter(|node| !node.is_stopped());
        running.all(|node| node.lease().is_some() && node.view().is_some_and(|view| view.len() == members))
    }

    #[track_caller]
    fn wait(&mut self, holds: impl Fn(&Self) -> bool) {
        let end = self.now + Duration::from_mins(1);
        while !holds(self) {
            assert!(self.now < end, "{:?}", self.all.iter().map(Node::state).collect::<Vec<_>>());
            self.now = self.now + TICK;
            for host in 0..self.all.len() {
                self.all[host].step(self.now, Input::Update(Update::WallClock(self.now.as_nanos() / 1_000)));
                self.all[host].step(self.now, Input::Timeout);
                while let Some(output) = self.all[host].next_output() {
                    self.carry(host, output);
                }
            }
        }
    }

    fn host_at(&self, to: SocketAddr) -> Option<Host> {
        (0..self.all.len()).find(|host| address(*host, 0) == to && !self.all[*host].is_stopped())
    }

    fn carry(&mut self, sender: Host, output: Output) {
        let (from, received_at, mut bytes) = (address(sender, 0), self.now, Vec::new());
        let (to, input) = match output {
            Output::Send { to, datagram } => {
                codec::encode_datagram(&datagram, &mut bytes).expect("it fits");
                let datagram = codec::decode_datagram(&bytes).expect("it was encoded");
                (self.host_at(to), Input::Datagram { from, received_at, datagram })
            }
            Output::SendStream { to, frame, token, .. } => {
                codec::encode_frame(&frame, &mut bytes).expect("it fits");
                let frame = codec::decode_frame(&bytes).expect("it was encoded");
                let to = match to {
                    Destination::Address(to) => self.host_at(to),
                    Destination::Reply(handle) => Some(handle.0 as Host),
                };
                match to {
                    Some(_) => {
                        (to, Input::Frame { from, reply: ReplyHandle(sender as u64), received_at, frame })
                    }
                    None => (Some(sender), Input::FrameFailed { token, failure: SendFailure::Refused }),
                }
            }
            Output::StartProbe { probe, target, .. } => {
                self.probes.push((sender, probe));
                let handle = CheckHandle(self.probes.len() as u64 - 1);
                (self.host_at(target.address), Input::CheckAsked { handle, request: target.request })
            }
            Output::AnswerCheck { handle, answer } => {
                let (asker, probe) = self.probes[handle.0 as usize];
                let outcome =
                    if answer == CheckAnswer::Ok { ProbeOutcome::Ok } else { ProbeOutcome::Joining };
                (Some(asker), Input::ProbeDone { probe, outcome })
            }
            Output::Ended(reason) => return self.ends.push(reason),
            _ => return,
        };
        if let Some(to) = to {
            self.all[to].step(self.now, input);
        }
    }
}

#[test]
//= docs/protocol.md#st-5
fn a_process_without_seeds_founds_at_once() {
    let mut nodes = Nodes::formed();
    nodes.start(&[], |_| {});
    let alone = &mut nodes.all[3];
    alone.step(nodes.now, Input::Timeout);
    assert_eq!((alone.view().map(|view| view.len()), alone.state()), (Some(1), State::Resting));
}

#[test]
fn nodes_form_a_cluster_and_leave_it() {
    let mut nodes = Nodes::formed();
    nodes.all[0].step(nodes.now, Input::Command(Command::Leave));
    nodes.wait(|nodes| nodes.is_whole(2) && nodes.ends == [StopReason::Left]);
}

#[test]
//= docs/protocol.md#wr-8
fn old_builds_pass_new_fields_on() {
    let (mut nodes, field) = (Nodes::formed(), (200, b"new".to_vec()));
    nodes.start(&[0, 1, 2], |me| me.extensions.push(field.clone()));
    nodes.wait(|nodes| nodes.is_whole(4));
    for old in &nodes.all[..3] {
        assert_eq!(old.view().unwrap().by_name("m3").unwrap().extensions, std::slice::from_ref(&field));
    }
}

#[test]
fn builds_without_a_common_version_stay_apart() {
    let mut nodes = Nodes::formed();
    nodes.start(&[0, 1, 2], |me| me.wire = WireVersions { oldest: WireVersion(5), newest: WireVersion(6) });
    nodes.wait(|nodes| !nodes.ends.is_empty());
    let [StopReason::JoinFailed(failure)] = &nodes.ends[..] else { panic!("{:?}", nodes.ends) };
    let refusal = failure.refusal.as_ref().unwrap().to_string();
    assert!(refusal.contains("wire version 5 to 6, and the cluster uses 4"), "{refusal}");
}
