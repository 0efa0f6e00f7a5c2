//! The proposer's side of fencing: before it proposes a removal for silence it holds the votes of a majority of the seats. The
//! suspect's own seat is never one of them.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::facts::Facts;
use crate::member::MemberId;
use crate::message::{CheckId, FenceTarget, FrameBody};
use crate::outbox::Outbox;
use crate::time::Timestamp;

#[derive(Clone, Debug)]
struct Requested {
    check: CheckId,
    began: Timestamp,
    asked_at: Timestamp,
    granted: Vec<MemberId>,
    /// Who said that it can't grant while answers are waited for.
    later: Vec<MemberId>,
}

/// Whether a removal for silence may be proposed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum FenceState {
    /// It may.
    Ready,
    /// Too few members granted so far; enough have not answered yet, and are given until then.
    Pending(Timestamp),
    /// Too few members granted, and not enough can soon.
    Open,
}

impl Requested {
    /// Until when answers to one round of questions are waited for.
    fn answers_until(&self, facts: &Facts) -> Timestamp {
        self.asked_at + facts.timing().heartbeat_interval / 4
    }
}

/// The fences that this member asks for, in its installed view.
#[derive(Clone, Debug, Default)]
pub(crate) struct FenceRequests {
    asked: BTreeMap<MemberId, Requested>,
    retry_at: Option<Timestamp>,
    /// Somebody may have granted a fence for a member that is not to be removed any more.
    lift_due: bool,
}

impl FenceRequests {
    /// Asks for the fences that are new among those `wanted`, and forgets what is no longer wanted.
    pub(crate) fn sync(&mut self, facts: &Facts, wanted: &[FenceTarget], out: &mut Outbox) {
        let before = self.asked.len();
        self.asked.retain(|id, _| wanted.iter().any(|target| target.member == *id));
        self.lift_due |= self.asked.len() < before;
        let mut new = false;
        for FenceTarget { member, check, age } in wanted.iter().cloned() {
            let known = self.asked.get(&member).is_some_and(|a| a.check == check);
            if !known {
                new = true;
                let (granted, later) = (Vec::new(), Vec::new());
                let asked = Requested { check, began: facts.now - age, asked_at: facts.now, granted, later };
                self.asked.insert(member, asked);
            }
        }
        if new {
            self.ask(facts, out);
        }
        if self.asked.is_empty() {
            self.retry_at = None;
        }
    }

    /// Takes a vote.
    pub(crate) fn handle_fenced(&mut self, from: MemberId, member: &MemberId, check: CheckId) {
        if let Some(asked) = self.asked.get_mut(member).filter(|a| a.check == check)
            && !asked.granted.contains(&from)
        {
            asked.granted.push(from);
        }
    }

    /// A member can't grant yet, and will by itself when `left` is over: that may be soon enough to wait for.
    //= docs/protocol.md#vw-1
    pub(crate) fn handle_not_yet(
        &mut self,
        facts: &Facts,
        from: MemberId,
        (member, check): (&MemberId, CheckId),
        left: Duration,
    ) {
        if let Some(asked) = self.asked.get_mut(member).filter(|a| a.check == check)
            && !asked.later.contains(&from)
            && facts.now + left > asked.answers_until(facts)
        {
            asked.later.push(from);
        }
    }

    /// Asks those again who have not granted.
    pub(crate) fn handle_timeout(&mut self, facts: &Facts, out: &mut Outbox) {
        if self.retry_at.is_some_and(|at| at <= facts.now) {
            self.ask(facts, out);
        }
    }

    /// When to ask again.
    pub(crate) const fn poll_timeout(&self) -> Option<Timestamp> {
        self.retry_at
    }

    /// Whether `member` may be proposed for removal.
    //= docs/protocol.md#st-4
    pub(crate) fn state(&self, facts: &Facts, member: &MemberId) -> FenceState {
        let Some(asked) = self.asked.get(member) else { return FenceState::Open };
        planted!(NoFences => return FenceState::Ready);
        let granted = |m: &MemberId| {
            planted!(SuspectVotes => if m == member { return true; });
            m != member && asked.granted.contains(m)
        };
        if facts.view.is_majority(granted) {
            return FenceState::Ready;
        }
        // Answers to one round of questions come one by one: a removal that could go first waits for the others.
        let until = asked.answers_until(facts);
        let may = |m: &MemberId| {
            granted(m) || m != member && !asked.later.contains(m) && self.is_to_be_asked(facts, m)
        };
        let soon = until > facts.now && facts.view.is_majority(may);
        if soon { FenceState::Pending(until) } else { FenceState::Open }
    }

    /// Whether it makes sense to ask for the fence of `suspect`: it was asked for, or those who may answer could grant
    /// enough. These are this member, whoever was heard within R, and who is not known to be silent. A fence that comes to
    /// nothing takes a view to lift.
    //= docs/protocol.md#st-4
    pub(crate) fn can_suffice(&self, facts: &Facts, suspect: &MemberId) -> bool {
        planted!(NoFences => return true);
        planted!(SuspectVotes => return true);
        let span = facts.timing().removal_silence();
        let may_answer = |id: &MemberId| {
            let is_silent = || facts.contacts.get(id).is_none_or(|record| record.silence(facts.now) >= span);
            id != suspect && (facts.is_me(id) || !is_silent() || is_heard(facts, id))
        };
        self.asked.contains_key(suspect) || facts.view.is_majority(may_answer)
    }

    /// Whether `id` is asked for fences of others. Of those that are to be removed themselves the dead are spared; one that
    /// is sick or cut off in one direction speaks, and votes to the end.
    //= docs/protocol.md#st-4
    fn is_to_be_asked(&self, facts: &Facts, id: &MemberId) -> bool {
        !self.asked.contains_key(id) || is_heard(facts, id)
    }

    /// Who granted the fence of `member`.
    pub(crate) fn granted_by(&self, member: &MemberId) -> &[MemberId] {
        self.asked.get(member).map_or(&[], |a| &a.granted)
    }

    /// Whether a view is due only to lift fences.
    //= docs/protocol.md#vw-21
    pub(crate) const fn is_lift_due(&self) -> bool {
        self.lift_due
    }

    /// Whether nothing is asked and nothing is due.
    pub(crate) fn is_idle(&self) -> bool {
        self.asked.is_empty() && !self.lift_due
    }

    /// Begins anew in another view: grants belong to their base.
    pub(crate) fn reset(&mut self) {
        planted!(FencesOutliveBase => return);
        *self = Self::default();
    }

    fn ask(&mut self, facts: &Facts, out: &mut Outbox) {
        self.retry_at = None;
        for to in facts.view.office().map(|m| m.id) {
            let members: Vec<FenceTarget> = self
                .asked
                .iter()
                .filter(|(id, asked)| **id != to && !asked.granted.contains(&to))
                .map(|(id, asked)| FenceTarget {
                    member: *id,
                    check: asked.check,
                    age: facts.now.since(asked.began),
                })
                .collect();
            if members.is_empty() || !self.is_to_be_asked(facts, &to) {
                continue;
            }
            self.retry_at = Some(facts.now + facts.timing().retry_interval());
            let is_overdue = |asked: &Requested| {
                facts.now > asked.answers_until(facts)
                    && !asked.granted.contains(&to)
                    && !asked.later.contains(&to)
            };
            if self.asked.iter().any(|(id, asked)| *id != to && is_overdue(asked)) {
                out.repeat_to(to);
            }
            let (base, base_digest) = (facts.view.id(), facts.view.digest());
            out.frame(to, FrameBody::Fence { base, base_digest, members });
        }
    }
}

/// Whether anything was read from `id` within R, whatever its flags.
fn is_heard(facts: &Facts, id: &MemberId) -> bool {
    let span = facts.timing().removal_silence();
    facts.contacts.get(id).is_some_and(|record| record.is_heard(facts.now, span))
}

#[cfg(test)]
mod tests;
