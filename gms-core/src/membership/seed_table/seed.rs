//! One row of the seed table: a seed's address and the results of discovery requests to it.
//!
//! A seed is a configured host and port with one vote. Its name may lead to this very process,
//! which finds that out by receiving its own request.

use std::net::SocketAddr;
use std::time::Duration;

use crate::event::SeedAnswer;
use crate::io::Misfit;
use crate::member::{ClusterId, MemberId};
use crate::message::ClusterInfo;
use crate::seeds::{SeedList, SeedName};
use crate::time::Timestamp;

use super::KNOWN_FOR;
use super::polling::LastResponses;

/// How long a voter that leaves may still answer, after the view without it.
const LINGERS_FOR: Duration = Duration::from_secs(1);

/// A discovery response, and when it arrived.
#[derive(Clone, Debug)]
pub(super) struct Heard {
    pub(super) at: Timestamp,
    /// When the request was sent, or [`Timestamp::ZERO`] for an unsolicited response.
    pub(super) asked: Timestamp,
    pub(super) info: ClusterInfo,
}

/// The last process that responded at a seed's address, compatible or not.
#[derive(Clone, Copy, Debug)]
pub(super) struct Responder {
    pub(super) asked: Timestamp,
    pub(super) id: MemberId,
    pub(super) cluster: Option<ClusterId>,
}

/// A working cluster with our name and a distant list.
#[derive(Clone, Debug)]
pub(super) struct SecondCluster {
    pub(super) list: SeedList,
    /// Since when each response has come from such a cluster.
    pub(super) since: Timestamp,
}

#[derive(Clone, Debug)]
pub(super) struct Seed {
    pub(super) name: SeedName,
    pub(super) addr: Option<SocketAddr>,
    /// Where the name led before this process started. It is used only while `addr` is unknown.
    pub(super) last_addr: Option<SocketAddr>,
    /// The send time of the last request that arrived back at this process.
    pub(super) led_back: Option<Timestamp>,
    /// The send time of the last request to which another process responded.
    pub(super) led_elsewhere: Option<Timestamp>,
    /// When we last sent it a request.
    pub(super) asked_at: Timestamp,
    pub(super) answer: SeedAnswer,
    /// When `answer` was last set, by a response or by a failure such as "connection refused".
    pub(super) responded_at: Timestamp,
    pub(super) responder: Option<Responder>,
    /// The member that has this seed's vote in our view, and when we learned that.
    pub(super) voter: Option<(MemberId, Timestamp)>,
    /// When this seat was last filled. Unlike `voter`, it outlasts that voter's removal.
    pub(super) filled_at: Option<Timestamp>,
    /// The last voter that has lost this seat, and when we learned that.
    pub(super) departed: Option<(MemberId, Timestamp)>,
    /// The last response, if it came from a compatible process.
    pub(super) heard: Option<Heard>,
    /// The last response, if it has our cluster's name and a distant list.
    pub(super) distant: Option<Box<Heard>>,
    pub(super) responded: LastResponses,
    /// The process that has responded only on streams, and since when.
    pub(super) only_on_streams: Option<(MemberId, Timestamp)>,
    /// The last configuration mismatch seen in its datagrams. Its streams may work regardless.
    pub(super) mismatch: Option<(Timestamp, Misfit)>,
    /// Whether it last responded from a cluster with our name but other seeds, or stayed out for one.
    /// Silence does not clear this, because that cluster may continue behind a partition.
    pub(super) is_rival: bool,
    /// Whether this is a caller that has never asked this process as one of its voters.
    pub(super) is_stranger: bool,
    /// Set if the last response came from a second cluster. Unlike `is_rival`, it is only reported.
    pub(super) second_cluster: Option<SecondCluster>,
    /// Whether a configuration mismatch at this seed was reported to the application.
    pub(super) is_reported: bool,
}

impl Seed {
    pub(super) fn new(name: SeedName, addr: Option<SocketAddr>) -> Self {
        let answer = if addr.is_some() { SeedAnswer::NoAnswer } else { SeedAnswer::Unresolved };
        Self {
            name,
            addr,
            last_addr: None,
            led_back: None,
            led_elsewhere: None,
            asked_at: Timestamp::ZERO,
            answer,
            responded_at: Timestamp::ZERO,
            responder: None,
            voter: None,
            filled_at: None,
            departed: None,
            heard: None,
            distant: None,
            responded: LastResponses::default(),
            only_on_streams: None,
            mismatch: None,
            is_rival: false,
            is_stranger: false,
            second_cluster: None,
            is_reported: false,
        }
    }

    /// Returns a copy of the row for `name` from `known`, or a new row.
    pub(super) fn among(known: &[Self], name: &SeedName) -> Self {
        let known = known.iter().find(|seed| seed.name == *name).cloned();
        known.unwrap_or_else(|| Self::new(name.clone(), name.address()))
    }

    /// Whether the name alternates between this process and another, as with round-robin DNS.
    pub(super) fn is_contested(&self) -> bool {
        let times = self.led_back.zip(self.led_elsewhere);
        times.is_some_and(|(here, there)| here.since(there).max(there.since(here)) <= KNOWN_FOR)
    }

    /// Whether the name led back to this process the last time.
    pub(super) fn is_me(&self) -> bool {
        self.led_back.is_some() && self.led_back > self.led_elsewhere
    }

    /// Returns the last response with our cluster's name, whatever its list.
    pub(super) fn last_response(&self) -> Option<&ClusterInfo> {
        self.heard.as_ref().or(self.distant.as_deref()).map(|heard| &heard.info)
    }

    /// Whether a process has responded to a request sent within `span`.
    pub(super) fn has_responded(&self, now: Timestamp, span: Duration) -> bool {
        self.responder.is_some_and(|responder| now.since(responder.asked) <= span)
    }

    /// Returns the status to show to operators.
    pub(super) fn status(&self, now: Timestamp) -> SeedAnswer {
        let mismatch = self.mismatch.filter(|(at, _)| now.since(*at) <= KNOWN_FOR);
        let has_joined_since = self.responder.zip(self.filled_at).is_some_and(|(it, at)| it.asked <= at);
        match mismatch {
            Some((_, mismatch)) => SeedAnswer::Misfit(mismatch),
            // A rival cluster keeps this process from bootstrapping. Show its response however old
            // it is, so that the operator sees the cause.
            None if self.is_rival => self.answer.clone(),
            None if self.addr.is_none() && self.name.is_personal() => SeedAnswer::NoAnswer,
            // Polling stops once the seat is filled. If that voter dies soon, it must not seem to be waiting.
            None if self.answer == SeedAnswer::NotInCluster && has_joined_since => SeedAnswer::NoAnswer,
            None if self.has_departed_since_answer() => SeedAnswer::NoAnswer,
            None => self.answer(now),
        }
    }

    /// Whether the last answer is that of a voter on its way out. A stopped container refuses no
    /// connection, so nothing would replace that answer.
    fn has_departed_since_answer(&self) -> bool {
        let (Some(responder), Some((voter, at))) = (self.responder, self.departed) else { return false };
        let is_from_cluster = matches!(self.answer, SeedAnswer::Coordinator(_) | SeedAnswer::Isolated);
        is_from_cluster && responder.id == voter && responder.asked <= at + LINGERS_FOR
    }

    /// Returns the last result, or `NoAnswer` if it has expired.
    pub(super) fn answer(&self, now: Timestamp) -> SeedAnswer {
        let is_new = now.since(self.responded_at) <= KNOWN_FOR || self.addr.is_none();
        if is_new { self.answer.clone() } else { SeedAnswer::NoAnswer }
    }
}
