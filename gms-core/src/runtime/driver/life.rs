//! Incarnations: how one is made, what follows when it ends, and when the member has stopped for good.

use std::time::Duration;

use crate::config::MEMBERS_MAX;
use crate::config::Timing;
use crate::event::{State, StopReason};
use crate::input::Command;
use crate::member::{Endpoint, Member};
use crate::membership::past::Past;
use crate::node::Node;
use crate::rejoin::RejoinBackoff;
use crate::runtime::clock;
use crate::runtime::errors::StartError;
use crate::runtime::setup::{Setup, random};
use crate::time::Timestamp;
use crate::view::View;

/// Time for the last steps beyond the leave timeout, after which a leaving member stops without the node's word.
const LEAVE_SLACK: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Phase {
    Running,
    /// The last incarnation ended; the next begins then.
    Waiting(Timestamp),
}

/// Where the member is in its incarnations.
#[derive(Debug)]
pub(super) struct Life {
    setup: Setup,
    random: fastrand::Rng,
    phase: Phase,
    leave_by: Option<Timestamp>,
    backoff: RejoinBackoff,
    /// That of the last view, else as configured.
    timing: Timing,
    has_joined: bool,
}

impl Life {
    pub(super) fn new(setup: Setup) -> Result<Self, StartError> {
        let timing = setup.config.timing.resolve()?;
        Ok(Self {
            setup,
            random: fastrand::Rng::with_seed(u64::from_le_bytes(random()?)),
            phase: Phase::Running,
            leave_by: None,
            backoff: RejoinBackoff::new(),
            timing,
            has_joined: false,
        })
    }

    pub(super) fn is_running(&self) -> bool {
        self.phase == Phase::Running
    }

    /// Where the member stands between two incarnations.
    pub(super) const fn state_between(&self) -> State {
        if self.backoff.is_out() { State::Excluded } else { State::Joining }
    }

    pub(super) const fn is_leaving(&self) -> bool {
        self.leave_by.is_some()
    }

    /// Whether any incarnation was in a view.
    pub(super) const fn has_joined(&self) -> bool {
        self.has_joined
    }

    /// When this has something to do.
    pub(super) fn deadline(&self) -> Timestamp {
        let again = match self.phase {
            Phase::Running => Timestamp::FAR_FUTURE,
            Phase::Waiting(until) => until,
        };
        again.min(self.leave_by.unwrap_or(Timestamp::FAR_FUTURE))
    }

    /// Remembers the cluster's timing.
    pub(super) fn remember(&mut self, view: &View) {
        self.timing.clone_from(view.timing());
    }

    /// Keeps what an operator changed about the member, for its next incarnations.
    pub(super) fn keep(&mut self, command: &Command) {
        match command {
            Command::SetTags(tags) => self.setup.tags.clone_from(tags),
            Command::Drain(drains) => self.setup.drains = *drains,
            Command::LimitWire(limit) => self.setup.wire_limit = *limit,
            _ => {}
        }
    }

    /// The node is in a view. Says whether it is one after an exclusion.
    pub(super) const fn joined(&mut self, now: Timestamp) -> bool {
        self.has_joined = true;
        self.backoff.joined(now)
    }

    /// The user wants to leave. Says whether the node has to be told: it runs, and was not told before.
    pub(super) fn leave(&mut self, now: Timestamp) -> bool {
        if self.is_leaving() {
            return false;
        }
        let timeout = self.setup.config.leave_timeout.unwrap_or(self.timing.member_timeout);
        self.leave_by = Some(now + timeout + LEAVE_SLACK);
        self.is_running()
    }

    /// Whether leaving took longer than the node may take.
    pub(super) fn is_overdue(&self, now: Timestamp) -> bool {
        self.leave_by.is_some_and(|by| now >= by)
    }

    /// The node has ended: for good with the reason returned, or another one follows.
    //= docs/protocol.md#vw-18
    pub(super) fn ended(&mut self, now: Timestamp, reason: StopReason, is_seed: bool) -> Option<StopReason> {
        if self.is_leaving() {
            return Some(reason);
        }
        let how = (self.setup.rejoin, is_seed);
        let Some(wait) = self.backoff.after(now, &reason, how, &self.timing, &mut self.random) else {
            return Some(reason);
        };
        self.phase = Phase::Waiting(now + wait);
        None
    }

    /// What the next incarnation is made of.
    pub(super) const fn setup(&self) -> &Setup {
        &self.setup
    }

    /// Gives the next incarnations another address.
    pub(super) const fn set_endpoint(&mut self, endpoint: Endpoint) {
        self.setup.endpoint = endpoint;
    }

    /// Puts off an incarnation that is due.
    pub(super) const fn postpone(&mut self, until: Timestamp) {
        self.phase = Phase::Waiting(until);
    }

    /// Whether it is time for a new incarnation.
    pub(super) fn is_due(&self, now: Timestamp) -> bool {
        matches!(self.phase, Phase::Waiting(until) if now >= until)
    }

    /// The first incarnation, and each that follows.
    ///
    /// # Errors
    ///
    /// The system gives no randomness, or a setting is out of bounds.
    pub(super) fn begin(&mut self, now: Timestamp, past: Past) -> Result<(Member, Node), StartError> {
        self.phase = Phase::Running;
        let me = self.setup.incarnation()?;
        let mut node = Node::new(self.setup.config.clone(), me.clone(), past, self.random.u64(..), now)?;
        node.members_max = MEMBERS_MAX;
        node.set_unix_time(now, clock::unix_us());
        Ok((me, node))
    }
}

#[cfg(test)]
mod tests;
