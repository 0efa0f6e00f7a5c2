//! Collects the removal votes that a proposer needs before it removes a silent member.
//!
//! A member that is silent here may still reach others, and hold a lease through them. So the
//! proposer asks the voters for a removal vote. A voter grants it once it has not heard the suspect
//! for the removal timeout (R), and then stops renewing its lease. The removal needs a majority of
//! all voters. A suspect that is a voter counts towards the total, but never votes: with three
//! voters, both of the others must grant.
//!
//! Only a new view cancels a granted vote. So the proposer asks only if a majority looks possible,
//! and proposes a view even if the suspect turns out to be alive.

use std::time::Duration;

use crate::facts::Facts;
use crate::io::outbox::Outbox;
use crate::member::MemberId;
use crate::message::{CheckId, FrameBody, RemovalTarget};
use crate::model::small_map::SmallMap;
use crate::time::Timestamp;

/// The votes collected against one suspect. `check` identifies the failure detector's last direct
/// test of the suspect, which found it silent.
#[derive(Clone, Debug)]
struct Requested {
    check: CheckId,
    check_started: Timestamp,
    requested_at: Timestamp,
    granted: Vec<MemberId>,
    /// Voters that said they can't grant within the response window.
    later: Vec<MemberId>,
}

/// Whether a removal for silence may be proposed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum RemovalVoteState {
    /// A majority has granted the vote.
    Ready,
    /// Outstanding responses could still make a majority. Wait for them until this time.
    Pending(Timestamp),
    /// There is no majority, and none is expected soon.
    Open,
}

impl Requested {
    /// Returns the end of the response window.
    fn response_deadline(&self, facts: &Facts) -> Timestamp {
        self.requested_at + facts.timing().heartbeat_interval / 4
    }
}

/// The removal votes that this member has requested in its installed view, by suspect.
#[derive(Clone, Debug, Default)]
pub(crate) struct RemovalVoteRequests {
    requested: SmallMap<MemberId, Requested>,
    retry_at: Option<Timestamp>,
    /// Whether a voter may have granted a vote against a member that is no longer a suspect.
    lift_due: bool,
}

impl RemovalVoteRequests {
    /// Requests votes for the new suspects in `wanted`, and forgets suspects that it lacks.
    pub(crate) fn sync(&mut self, facts: &Facts, wanted: &[RemovalTarget], out: &mut Outbox) {
        let before = self.requested.len();
        self.requested.retain(|id, _| wanted.iter().any(|target| target.member == *id));
        self.lift_due |= self.requested.len() < before;
        let mut new = false;
        for RemovalTarget { member, check, age } in wanted.iter().cloned() {
            let known = self.requested.get(&member).is_some_and(|a| a.check == check);
            if !known {
                new = true;
                let (granted, later) = (Vec::new(), Vec::new());
                let requested = Requested {
                    check,
                    check_started: facts.now - age,
                    requested_at: facts.now,
                    granted,
                    later,
                };
                self.requested.insert(member, requested);
            }
        }
        if new {
            self.send_requests(facts, out);
        }
        if self.requested.is_empty() {
            self.retry_at = None;
        }
    }

    /// Records a granted vote.
    pub(crate) fn handle_removal_vote(&mut self, from: MemberId, member: &MemberId, check: CheckId) {
        if let Some(requested) = self.requested.get_mut(member).filter(|a| a.check == check)
            && !requested.granted.contains(&from)
        {
            requested.granted.push(from);
        }
    }

    /// Handles a voter's response that it will grant after `left`, without another request.
    //= docs/protocol.md#vw-1
    pub(crate) fn handle_not_yet(
        &mut self,
        facts: &Facts,
        from: MemberId,
        (member, check): (&MemberId, CheckId),
        left: Duration,
    ) {
        if let Some(requested) = self.requested.get_mut(member).filter(|a| a.check == check)
            && !requested.later.contains(&from)
            && facts.now + left > requested.response_deadline(facts)
        {
            requested.later.push(from);
        }
    }

    /// Repeats the requests to voters that have not granted.
    pub(crate) fn handle_timeout(&mut self, facts: &Facts, out: &mut Outbox) {
        if self.retry_at.is_some_and(|at| at <= facts.now) {
            self.send_requests(facts, out);
        }
    }

    /// When to ask again.
    pub(crate) const fn poll_timeout(&self) -> Option<Timestamp> {
        self.retry_at
    }

    /// Whether `member` may be proposed for removal.
    //= docs/protocol.md#st-4
    pub(crate) fn state(&self, facts: &Facts, member: &MemberId) -> RemovalVoteState {
        let Some(requested) = self.requested.get(member) else { return RemovalVoteState::Open };
        planted!(NoRemovalVotes => return RemovalVoteState::Ready);
        let granted = |m: &MemberId| {
            planted!(SuspectVotes => if m == member { return true; });
            m != member && requested.granted.contains(m)
        };
        if facts.view.is_majority(granted) {
            return RemovalVoteState::Ready;
        }
        // Responses arrive one by one. `Pending` lets the proposer batch several removals.
        let until = requested.response_deadline(facts);
        let may = |m: &MemberId| {
            granted(m) || m != member && !requested.later.contains(m) && self.needs_request(facts, m)
        };
        let soon = until > facts.now && facts.view.is_majority(may);
        if soon { RemovalVoteState::Pending(until) } else { RemovalVoteState::Open }
    }

    /// Whether votes against `suspect` are already requested, or could reach a majority.
    ///
    /// The possible voters are this member and those not known to have been silent for R.
    //= docs/protocol.md#st-4
    pub(crate) fn can_suffice(&self, facts: &Facts, suspect: &MemberId) -> bool {
        planted!(NoRemovalVotes => return true);
        planted!(SuspectVotes => return true);
        let span = facts.timing().removal_silence();
        let may_respond = |id: &MemberId| {
            let is_silent = || facts.contacts.get(id).is_none_or(|record| record.silence(facts.now) >= span);
            id != suspect && (facts.is_me(id) || !is_silent() || is_heard(facts, id))
        };
        self.requested.contains_key(suspect) || facts.view.is_majority(may_respond)
    }

    /// Whether to request votes from `id`. A voter that is itself a suspect is skipped, unless we
    /// still hear it: one whose application hangs, or that is half cut off, can still vote.
    //= docs/protocol.md#st-4
    fn needs_request(&self, facts: &Facts, id: &MemberId) -> bool {
        !self.requested.contains_key(id) || is_heard(facts, id)
    }

    /// Returns the voters that granted the removal of `member`.
    pub(crate) fn granted_by(&self, member: &MemberId) -> &[MemberId] {
        self.requested.get(member).map_or(&[], |a| &a.granted)
    }

    /// Whether a new view is needed to cancel ("lift") votes against a former suspect.
    //= docs/protocol.md#vw-21
    pub(crate) const fn is_lift_due(&self) -> bool {
        self.lift_due
    }

    /// Whether nothing is asked and nothing is due.
    pub(crate) fn is_idle(&self) -> bool {
        self.requested.is_empty() && !self.lift_due
    }

    /// Forgets all votes when a view is installed, since each is valid in one view only.
    pub(crate) fn reset(&mut self) {
        planted!(RemovalVotesOutliveBase => return);
        *self = Self::default();
    }

    /// Sends each voter a request for the votes that it has not granted.
    fn send_requests(&mut self, facts: &Facts, out: &mut Outbox) {
        self.retry_at = None;
        for to in facts.view.voters().map(|m| m.id) {
            let members: Vec<RemovalTarget> = self
                .requested
                .iter()
                .filter(|(id, requested)| **id != to && !requested.granted.contains(&to))
                .map(|(id, requested)| RemovalTarget {
                    member: *id,
                    check: requested.check,
                    age: facts.now.since(requested.check_started),
                })
                .collect();
            if members.is_empty() || !self.needs_request(facts, &to) {
                continue;
            }
            self.retry_at = Some(facts.now + facts.timing().retry_interval());
            let is_overdue = |requested: &Requested| {
                facts.now > requested.response_deadline(facts)
                    && !requested.granted.contains(&to)
                    && !requested.later.contains(&to)
            };
            if self.requested.iter().any(|(id, requested)| *id != to && is_overdue(requested)) {
                // The voter's stream may be stuck, so send the request by datagram as well.
                out.repeat_to(to);
            }
            let (base, base_digest) = (facts.view.id(), facts.view.digest());
            out.frame(to, FrameBody::RequestRemovalVote { base, base_digest, members });
        }
    }
}

/// Whether any message came from `id` within R, even one that says it is isolated or sick.
fn is_heard(facts: &Facts, id: &MemberId) -> bool {
    let span = facts.timing().removal_silence();
    facts.contacts.get(id).is_some_and(|record| record.is_heard(facts.now, span))
}

#[cfg(test)]
mod tests;
