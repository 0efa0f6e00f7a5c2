//! What is known of one seed: where its name leads, and who answered there.

use std::net::SocketAddr;

use crate::event::SeedAnswer;
use crate::io::Misfit;
use crate::member::{ClusterId, MemberId};
use crate::message::ClusterInfo;
use crate::seeds::SeedName;
use crate::time::Timestamp;

use super::KNOWN_FOR;
use super::questions::Answered;

/// What a process said about itself, and when.
#[derive(Clone, Debug)]
pub(super) struct Heard {
    pub(super) at: Timestamp,
    /// When this process had asked; [`Timestamp::ZERO`] where it had not.
    pub(super) asked: Timestamp,
    pub(super) info: ClusterInfo,
}

/// Who answered at a seed, whatever list or cluster it has.
#[derive(Clone, Copy, Debug)]
pub(super) struct Speaker {
    pub(super) asked: Timestamp,
    pub(super) id: MemberId,
    pub(super) cluster: Option<ClusterId>,
}

#[derive(Clone, Debug)]
pub(super) struct Seed {
    pub(super) name: SeedName,
    pub(super) addr: Option<SocketAddr>,
    /// When this process last asked there and got its own question back.
    pub(super) led_back: Option<Timestamp>,
    /// When this process last asked there and another one answered.
    pub(super) led_elsewhere: Option<Timestamp>,
    pub(super) answer: SeedAnswer,
    /// When it last answered, be it that nobody listens.
    pub(super) answered_at: Timestamp,
    pub(super) speaker: Option<Speaker>,
    /// The seat's holder in this member's view, and since when the member has known that.
    pub(super) holder: Option<(MemberId, Timestamp)>,
    pub(super) heard: Option<Heard>,
    pub(super) answered: Answered,
    /// What its datagrams say without being understood, and when: they may do so although its streams are.
    pub(super) misfit: Option<(Timestamp, Misfit)>,
    /// Whether it last answered from a working cluster with this name and other seeds. Silence does not end that: the cluster may
    /// go on behind a cut.
    pub(super) is_rival: bool,
    /// Whether the application was told that a process with other settings answers there.
    pub(super) is_told: bool,
}

impl Seed {
    pub(super) fn new(name: SeedName, addr: Option<SocketAddr>) -> Self {
        let answer = if addr.is_some() { SeedAnswer::NoAnswer } else { SeedAnswer::Unresolved };
        Self {
            name,
            addr,
            led_back: None,
            led_elsewhere: None,
            answer,
            answered_at: Timestamp::ZERO,
            speaker: None,
            holder: None,
            heard: None,
            answered: Answered::default(),
            misfit: None,
            is_rival: false,
            is_told: false,
        }
    }

    /// What is `known` of the seed with this name, or a new one.
    pub(super) fn among(known: &[Self], name: &SeedName) -> Self {
        let known = known.iter().find(|seed| seed.name == *name).cloned();
        known.unwrap_or_else(|| Self::new(name.clone(), name.address()))
    }

    /// Whether the name leads to this process and to another one in turn.
    pub(super) fn is_contested(&self) -> bool {
        let times = self.led_back.zip(self.led_elsewhere);
        times.is_some_and(|(here, there)| here.since(there).max(there.since(here)) <= KNOWN_FOR)
    }

    /// Whether the name led back to this process the last time.
    pub(super) fn is_me(&self) -> bool {
        self.led_back.is_some() && self.led_back > self.led_elsewhere
    }

    /// What to tell people about it.
    pub(super) fn told(&self, now: Timestamp) -> SeedAnswer {
        let misfit = self.misfit.filter(|(at, _)| now.since(*at) <= KNOWN_FOR);
        match misfit {
            Some((_, misfit)) => SeedAnswer::Misfit(misfit),
            // However old the answer is, it is why this process waits.
            None if self.is_rival => self.answer.clone(),
            None => self.answer(now),
        }
    }

    /// What it answered, if that was a moment ago.
    pub(super) fn answer(&self, now: Timestamp) -> SeedAnswer {
        let is_news = now.since(self.answered_at) <= KNOWN_FOR || self.addr.is_none();
        if is_news { self.answer.clone() } else { SeedAnswer::NoAnswer }
    }
}
