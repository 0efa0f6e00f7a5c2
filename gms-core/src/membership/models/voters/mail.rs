//! The network of the Paxos model: the messages in flight, and which can still have an effect.
//!
//! A message's `base` is the view whose successor is being decided.

use std::cmp::Ordering;
use std::hash::{Hash, Hasher};

use super::{World, digest_of, numbered};
use crate::testing::*;

/// A message that was sent once and may arrive from then on.
#[derive(Clone, Debug)]
pub(crate) struct Envelope {
    pub(crate) from: usize,
    pub(crate) to: usize,
    pub(crate) body: FrameBody,
}

impl Hash for Envelope {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (self.from, self.to, self.body.name()).hash(state);
        match &self.body {
            FrameBody::RequestPromise { ballot, base, .. } | FrameBody::Accepted { ballot, base } => {
                (ballot, base).hash(state);
            }
            FrameBody::Promised { ballot, base, accepted } => {
                (ballot, base, accepted.as_ref().map(|(b, c)| (b, c.digest()))).hash(state);
            }
            FrameBody::RequestAccept { ballot, change } => (ballot, change.digest()).hash(state),
            FrameBody::Refused { ballot, base, why: Refusal::Promised(higher) } => {
                (ballot, base, higher).hash(state);
            }
            FrameBody::Refused { ballot, base, why } => (ballot, base, format!("{why:?}")).hash(state),
            FrameBody::Install(Installation::Changes(changes)) => {
                changes.iter().for_each(|d| d.digest.hash(state));
            }
            FrameBody::Installed { view } => view.hash(state),
            other => panic!("nobody sends {}", other.name()),
        }
    }
}

impl World {
    pub(super) fn send(&mut self, envelope: Envelope) {
        let key = digest_of(&envelope);
        if let Err(place) = self.sent.binary_search_by_key(&key, |(k, _)| *k) {
            self.sent.insert(place, (key, Arc::new(envelope)));
        }
    }

    /// Drops announcements of decided views unless `spreads`, and rejections unless `refuses`.
    pub(crate) fn withhold(&mut self, spreads: bool, refuses: bool) {
        self.sent.retain(|(_, e)| match &e.body {
            FrameBody::Install(_) => spreads,
            FrameBody::Refused { .. } => refuses,
            _ => true,
        });
    }

    /// Drops messages that can no longer have an effect, so that the checker can merge states that
    /// differ only in such messages.
    pub(super) fn drop_obsolete_messages(&mut self) {
        let mut sent = self.sent.clone();
        sent.retain(|(_, envelope)| self.may_matter(envelope));
        self.sent = sent;
    }

    fn may_matter(&self, e: &Envelope) -> bool {
        let receiver = self.voter(e.to);
        let held = receiver.view.id();
        let is_refused = |asked: Ballot| {
            let mut answers = self.sent().filter(|it| it.from == e.to && it.to == e.from);
            answers.any(|it| matches!(&it.body, FrameBody::Refused { ballot, .. } if *ballot == asked))
        };
        let wants_refusal = |ballot| self.voter(e.from).proposer.is_at(ballot) && !is_refused(ballot);
        let promised = |ballot| receiver.acceptor.promised().map(|p| p.cmp(&ballot));
        match &e.body {
            _ if receiver.gone => false,
            FrameBody::RequestPromise { ballot, base, .. } => match promised(*ballot) {
                _ if *base != held => *base > held,
                None | Some(Ordering::Less) => true,
                Some(Ordering::Equal) => false,
                Some(Ordering::Greater) => wants_refusal(*ballot),
            },
            FrameBody::RequestAccept { ballot, change } => match promised(*ballot) {
                _ if change.base != held => change.base > held,
                Some(Ordering::Greater) => wants_refusal(*ballot),
                _ => receiver.acceptor.accepted().is_none_or(|a| a.ballot != *ballot),
            },
            FrameBody::Promised { base, .. }
            | FrameBody::Accepted { base, .. }
            | FrameBody::Refused { base, .. } => {
                let from = id(numbered(e.from));
                *base == held && receiver.proposer.awaits(&from, &e.body)
            }
            FrameBody::Install(Installation::Changes(changes)) => {
                changes.iter().any(|d| d.change.base >= held)
            }
            FrameBody::Installed { view } => {
                let awaited = receiver.departures.as_ref().is_some_and(|d| d.view().id() == *view);
                awaited && !receiver.installed_by.contains(&e.from)
            }
            _ => true,
        }
    }
}
