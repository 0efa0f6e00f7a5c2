//! Keeps what a joiner's messages show beyond its `SeedAnswer`s, to explain why it waits.
//!
//! An answer such as "has other seeds" does not say whether that process is in a working cluster, and
//! that released type can't grow. Nor does any event say that a voter has refused another before their
//! cluster started. So the driver shows those messages to [`Overheard`], which decides nothing.

use std::net::SocketAddr;
use std::time::Duration;

use crate::causes::lists::{JoinHint, Lists};
use crate::event::{SeedAnswer, Status};
use crate::member::canonical;
use crate::message::{ClusterInfo, DatagramBody, FrameBody};
use crate::seeds::SeedList;
use crate::time::Timestamp;

/// How long a message counts. Non-voters ask about once a second.
const KNOWN_FOR: Duration = Duration::from_secs(5);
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
    refusal: Option<(Timestamp, JoinHint)>,
}

impl Overheard {
    pub(crate) const fn new(cluster_name: String) -> Self {
        Self { cluster_name, answers: Vec::new(), askers: Vec::new(), refusal: None }
    }

    pub(crate) fn handle_datagram(&mut self, now: Timestamp, from: SocketAddr, body: &DatagramBody) {
        match body {
            DatagramBody::Coordinator(info) => self.handle_answer(now, from, info),
            DatagramBody::FindCoordinator { seeds, .. } => self.handle_question(now, seeds),
            _ => {}
        }
    }

    pub(crate) fn handle_frame(&mut self, now: Timestamp, from: SocketAddr, body: &FrameBody) {
        match body {
            FrameBody::Coordinator(info) => self.handle_answer(now, from, info),
            FrameBody::FindCoordinator { seeds, .. } => self.handle_question(now, seeds),
            _ => {}
        }
    }

    pub(crate) fn handle_sent_frame(&mut self, now: Timestamp, to: SocketAddr, body: &FrameBody) {
        if let FrameBody::JoinRefused { reason } = body {
            let what = format!("this member has refused the voter at {to}");
            self.refusal = Some((now, JoinHint { what, next: reason.to_string() }));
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

    /// Explains the wait of a process with this `status` and the seed list `own`, if the messages do.
    pub(crate) fn hint(&self, now: Timestamp, status: &Status, own: &SeedList) -> Option<JoinHint> {
        let me = &status.me;
        let is_other_cause = |it: &SeedAnswer| it.is_misfit() && !matches!(it, SeedAnswer::OtherSeeds(_));
        let has_other_cause = status.seeds.iter().any(|it| is_other_cause(&it.answer));
        if status.view.is_some() || me.replica().is_some() || has_other_cause {
            return None;
        }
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
