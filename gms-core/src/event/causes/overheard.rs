//! Keeps what a joiner's messages show beyond its `SeedAnswer`s, to explain why it waits.
//!
//! An answer such as "has other seeds" does not say whether that process is in a working cluster, and
//! that released type can't grow. Nor does any event say that a voter has refused another before their
//! cluster started. So the driver shows those messages to [`Overheard`], which decides nothing.
//!
//! Every question also goes out by UDP. So if all answers come over TCP, a firewall blocks UDP.

use std::net::SocketAddr;
use std::time::Duration;

use crate::event::SeedAnswer;
use crate::member::{Member, canonical};
use crate::message::{ClusterInfo, DatagramBody, FrameBody};
use crate::seeds::SeedList;
use crate::time::Timestamp;

use super::lists::Lists;
use super::{Advice, Clues};

/// How long a message counts. Non-voters ask about once a second.
const KNOWN_FOR: Duration = Duration::from_secs(5);
/// How long answers must come only over TCP. The first datagrams may get lost, or just be slower.
const TCP_ONLY_FOR: Duration = Duration::from_secs(1);
/// The limit on messages of each kind: more than a process has seeds.
const KEPT_MAX: usize = 16;

/// The latest discovery messages of a process that is in no cluster.
#[derive(Debug)]
pub(crate) struct Overheard {
    cluster_name: String,
    answers: Vec<(Timestamp, SocketAddr, ClusterInfo)>,
    /// The lists of the processes that ask here. An entry of each leads to this one.
    askers: Vec<(Timestamp, SeedList)>,
    /// Why this process has left another voter out of a first view.
    refusal: Option<(Timestamp, Advice)>,
    /// When the first answer of this attempt to join came over TCP.
    first_by_tcp: Option<Timestamp>,
    has_answer_by_udp: bool,
}

impl Overheard {
    pub(crate) const fn new(cluster_name: String) -> Self {
        Self {
            cluster_name,
            answers: Vec::new(),
            askers: Vec::new(),
            refusal: None,
            first_by_tcp: None,
            has_answer_by_udp: false,
        }
    }

    /// An excluded member joins again, so only later answers show which protocols pass.
    pub(crate) const fn handle_exclusion(&mut self) {
        self.first_by_tcp = None;
        self.has_answer_by_udp = false;
    }

    pub(crate) fn handle_datagram(&mut self, now: Timestamp, from: SocketAddr, body: &DatagramBody) {
        match body {
            DatagramBody::Coordinator(info) => {
                self.has_answer_by_udp = true;
                self.handle_answer(now, from, info);
            }
            DatagramBody::FindCoordinator { seeds, .. } => self.handle_question(now, seeds),
            _ => {}
        }
    }

    pub(crate) fn handle_frame(&mut self, now: Timestamp, from: SocketAddr, body: &FrameBody) {
        match body {
            FrameBody::Coordinator(info) => {
                self.first_by_tcp.get_or_insert(now);
                self.handle_answer(now, from, info);
            }
            FrameBody::FindCoordinator { seeds, .. } => self.handle_question(now, seeds),
            _ => {}
        }
    }

    pub(crate) fn handle_sent_frame(&mut self, now: Timestamp, to: SocketAddr, body: &FrameBody) {
        if let FrameBody::JoinRefused { reason } = body {
            let what = format!("this member has refused the voter at {to}");
            self.refusal = Some((now, Advice { what, next: reason.to_string() }));
        }
    }

    fn handle_answer(&mut self, now: Timestamp, from: SocketAddr, info: &ClusterInfo) {
        let from = canonical(from);
        // A restart changes the id, and a host with two networks may answer from either.
        self.answers.retain(|(_, at, known)| *at != from && known.sender != info.sender);
        if info.cluster_name == self.cluster_name && info.seeds.is_plausible() {
            keep(&mut self.answers, (now, from, info.clone()));
        }
    }

    fn handle_question(&mut self, now: Timestamp, seeds: &SeedList) {
        self.askers.retain(|(_, known)| known != seeds);
        keep(&mut self.askers, (now, seeds.clone()));
    }

    /// Returns what the messages show to the joiner `me`, which has the seed list `own` and has got these `answers`.
    pub(crate) fn clues(
        &self,
        now: Timestamp,
        me: &Member,
        own: &SeedList,
        answers: &[&SeedAnswer],
    ) -> Clues {
        let has_waited = self.first_by_tcp.is_some_and(|at| now.since(at) >= TCP_ONLY_FOR);
        let has_other_cause = answers
            .iter()
            .any(|it| it.is_misfit() && !matches!(it, SeedAnswer::OtherSeeds(_) | SeedAnswer::Replica));
        let lists =
            if me.replica().is_some() || has_other_cause { None } else { self.compare_lists(now, me, own) };
        Clues { is_udp_blocked: has_waited && !self.has_answer_by_udp, lists, founders: None }
    }

    fn compare_lists(&self, now: Timestamp, me: &Member, own: &SeedList) -> Option<Advice> {
        let is_recent = |at: &Timestamp| now.since(*at) <= KNOWN_FOR;
        if let Some((_, refusal)) = self.refusal.as_ref().filter(|(at, _)| is_recent(at)) {
            return Some(refusal.clone());
        }
        let answers = self.answers.iter().filter(|(at, _, info)| is_recent(at) && info.sender != me.id);
        let lists = Lists {
            own,
            is_listed: me.seat.is_some(),
            is_stored: me.stores_seeds() && own.is_decided(),
            answers: answers.map(|(_, from, info)| (*from, info)).collect(),
        };
        let is_asked_by = |info: &ClusterInfo| {
            self.askers.iter().any(|(at, seeds)| is_recent(at) && seeds.has_names_of(&info.seeds))
        };
        lists.hint(lists.answers.iter().any(|(_, info)| is_asked_by(info)))
    }
}

/// Adds an entry, and drops the oldest of too many.
fn keep<T>(entries: &mut Vec<T>, entry: T) {
    if entries.len() == KEPT_MAX {
        entries.remove(0);
    }
    entries.push(entry);
}
