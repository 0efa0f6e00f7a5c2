//! The voter's side of a removal vote (a "fence" on the wire).
//!
//! A silent member may be alive, so its lease must expire before it is removed. The lease rests on
//! acks ("echoes") from a majority of the voters. Each ack counts for the member timeout (T) from
//! when the acked message was sent. A voter grants the removal once it has neither heard nor acked
//! the suspect for the longer removal timeout (R). It then sends no more acks until the next view.
//! Majorities overlap, so a majority of these votes proves that the lease has expired.
//!
//! The hard case is a suspect that keeps sending, but says that it is hung or isolated. That counts
//! as silence, yet its messages are still acked. The voter first stops the acks, and grants once
//! the last one is R old.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::contacts::{Contact, Record};
use crate::facts::Facts;
use crate::member::MemberId;
use crate::message::{CheckId, FenceTarget, FrameBody};
use crate::outbox::Outbox;
use crate::time::Timestamp;

/// The state of this member's vote on one suspect.
#[derive(Clone, Debug)]
struct Hold {
    asker: MemberId,
    check: CheckId,
    /// When the proposer started its final check (its last test of the suspect), on our clock.
    began: Timestamp,
    granted_at: Option<Timestamp>,
    told_heard: bool,
    /// Whether the suspect gets no more acks, so that its lease expires.
    withholds_echo: bool,
}

/// The removal votes requested from this member in its installed view.
#[derive(Clone, Debug, Default)]
pub(crate) struct FenceVotes {
    holds: BTreeMap<MemberId, Hold>,
    /// Suspects of earlier views that still get no acks, and until when.
    lingering: BTreeMap<MemberId, Timestamp>,
    /// The earliest time at which this member may grant a vote.
    may_grant_from: Timestamp,
}

impl Hold {
    /// Whether we still have to report that the suspect was `heard` since the check started.
    fn is_worth_telling(&self, heard: bool) -> bool {
        planted!(HeardUntold => return false);
        heard && !self.told_heard
    }

    /// Whether the vote is granted. Only a new view cancels it.
    fn stands(&self) -> bool {
        planted!(FenceTakenBack => return false);
        self.granted_at.is_some()
    }
}

impl FenceVotes {
    /// Grants nothing until `from`, after this member became a voter or the seed list changed.
    /// A suspect's lease may still rest on the last ack from a previous voter.
    //= docs/protocol.md#st-4
    pub(crate) fn grant_from(&mut self, from: Timestamp) {
        planted!(NewcomersFence => return);
        self.may_grant_from = from;
    }

    /// Responds to a vote request with `Fenced` (granted), `NotYet` or `Heard` for each suspect.
    //= docs/protocol.md#vw-20
    pub(crate) fn handle_fence(
        &mut self,
        facts: &Facts,
        asker: MemberId,
        targets: &[FenceTarget],
        out: &mut Outbox,
    ) {
        for FenceTarget { member, check, age } in targets.iter().cloned() {
            if facts.is_me(&member) {
                out.frame(asker, FrameBody::Heard { base: facts.view.id(), member, check });
                continue;
            }
            if !facts.view.contains(&member) {
                continue;
            }
            let began = facts.now - age;
            let new =
                Hold { asker, check, began, granted_at: None, told_heard: false, withholds_echo: false };
            let hold = self.holds.entry(member).or_insert(new);
            if hold.asker != asker || hold.check != check {
                // Another check begins, but what was granted in this view stands.
                (hold.asker, hold.check, hold.began, hold.told_heard) = (asker, check, began, false);
            }
            self.answer(facts, member, out);
        }
    }

    /// Handles a sign of life from a suspect. If it was sent after the check started, notifies
    /// the proposer and drops the vote, unless that is already granted.
    pub(crate) fn handle_contact(&mut self, facts: &Facts, contact: &Contact, out: &mut Outbox) {
        if !contact.counts {
            return;
        }
        self.lingering.remove(&contact.from);
        let Some(hold) = self.holds.get_mut(&contact.from) else { return };
        let newer = contact.sent_after().is_some_and(|sent| sent > hold.began);
        if hold.is_worth_telling(newer) {
            hold.told_heard = true;
            let (member, check) = (contact.from, hold.check);
            out.frame(hold.asker, FrameBody::Heard { base: facts.view.id(), member, check });
        }
        if hold.stands() {
            return;
        }
        hold.withholds_echo = false;
        if newer {
            self.holds.remove(&contact.from);
        }
    }

    /// Grants the votes whose waiting time has passed.
    pub(crate) fn handle_timeout(&mut self, facts: &Facts, out: &mut Outbox) {
        self.lingering.retain(|_, until| facts.now < *until);
        let is_due = |id: &MemberId| self.grantable_at(facts, id) <= facts.now;
        let due: Vec<MemberId> = self.open().filter(|id| is_due(id)).copied().collect();
        for member in due {
            self.answer(facts, member, out);
        }
    }

    /// Returns when the next vote can be granted, or acks to an earlier suspect resume.
    pub(crate) fn poll_timeout(&self, facts: &Facts) -> Option<Timestamp> {
        self.open().map(|id| self.grantable_at(facts, id)).chain(self.lingering.values().copied()).min()
    }

    /// Whether this member must not ack messages from `id`.
    //= docs/protocol.md#vw-21
    pub(crate) fn withholds_echo(&self, id: &MemberId) -> bool {
        planted!(EchoAfterGrant => return false);
        self.holds.get(id).is_some_and(|hold| hold.withholds_echo) || self.lingering.contains_key(id)
    }

    /// Keeps withholding acks into the next view, until the proposer has had time to ask again.
    /// Otherwise frequent views, with one ack in each, would postpone the vote forever.
    //= docs/protocol.md#vw-21
    pub(crate) fn linger(&mut self, facts: &Facts) {
        let suspects = self.holds.iter().filter(|(_, hold)| hold.withholds_echo);
        self.lingering.extend(suspects.map(|(id, _)| (*id, facts.now + facts.timing().ask_interval())));
    }

    /// Cancels all votes, because a newer view is installed.
    //= docs/protocol.md#vw-21
    pub(crate) fn lift_all(&mut self) {
        self.holds.clear();
    }

    /// Returns when the oldest vote still in force was granted.
    pub(crate) fn oldest_grant(&self) -> Option<Timestamp> {
        self.holds.values().filter_map(|hold| hold.granted_at).min()
    }

    /// Whether nothing was asked in this view.
    #[cfg(test)]
    pub(crate) fn is_empty(&self) -> bool {
        self.holds.is_empty()
    }

    /// Returns the suspects whose vote is requested but not yet granted.
    fn open(&self) -> impl Iterator<Item = &MemberId> {
        self.holds.iter().filter(|(_, hold)| hold.granted_at.is_none()).map(|(id, _)| id)
    }

    fn answer(&mut self, facts: &Facts, member: MemberId, out: &mut Outbox) {
        let grantable = self.grantable_at(facts, &member);
        let (Some(hold), Some(record)) = (self.holds.get_mut(&member), facts.contacts.get(&member)) else {
            return;
        };
        let (asker, base, check) = (hold.asker, facts.view.id(), hold.check);
        if hold.granted_at.is_none() && hold.is_worth_telling(record.is_proved_after(hold.began)) {
            self.holds.remove(&member);
            out.frame(asker, FrameBody::Heard { base, member, check });
        } else if hold.granted_at.is_some() || grantable <= facts.now {
            hold.granted_at.get_or_insert(facts.now);
            hold.withholds_echo = true;
            out.frame(asker, FrameBody::Fenced { base, member, check });
        } else {
            hold.withholds_echo |= holds_back(facts, record);
            let left = grantable.since(facts.now);
            out.frame(asker, FrameBody::NotYet { base, member, check, left });
        }
    }

    /// Returns the earliest time to grant: R after both the last contact and the last acked one.
    fn grantable_at(&self, facts: &Facts, id: &MemberId) -> Timestamp {
        let needed = silence_needed(facts);
        facts.contacts.get(id).map_or(Timestamp::FAR_FUTURE, |record| {
            let silent = record.last_contact() + needed;
            planted!(EchoNotWaitedFor => return silent.max(self.may_grant_from));
            let since = record.newest_echoed().map_or(silent, |echoed| silent.max(echoed + needed));
            since.max(self.may_grant_from)
        })
    }
}

/// How long a suspect must have been silent here before this member votes for its removal.
fn silence_needed(facts: &Facts) -> Duration {
    planted!(FenceBeforeR => return facts.timing().heartbeat_interval);
    facts.timing().removal_silence()
}

/// Whether to stop acking a suspect before the vote, so that the earlier acks can expire.
fn holds_back(facts: &Facts, record: &Record) -> bool {
    planted!(NoHold => return false);
    record.silence(facts.now) >= facts.timing().removal_silence()
}

#[cfg(test)]
mod tests;
