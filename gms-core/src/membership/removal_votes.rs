//! The voter's side of a removal vote.
//!
//! A silent member may be alive, so its lease must expire before it is removed. The lease rests on
//! acks from a majority of the voters. Each ack counts for the member timeout (T) from when the
//! acked message was sent. A voter grants the removal once it has neither heard nor acked the
//! suspect for the longer removal timeout (R). It then sends no more acks until the next view.
//! Majorities overlap, so a majority of these votes proves that the lease has expired.
//!
//! The hard case is a suspect that keeps sending, but says that it is sick or isolated. That counts
//! as silence, yet its messages are still acked. The voter first stops the acks, and grants once
//! the last one is R old. If the suspect is deaf, the acks [stop earlier](skips_acks).

use std::time::Duration;

use crate::facts::Facts;
use crate::facts::contacts::{Contact, Record};
use crate::io::outbox::Outbox;
use crate::member::MemberId;
use crate::message::{CheckId, FrameBody, RemovalTarget};
use crate::model::small_map::SmallMap;
use crate::time::Timestamp;

/// The state of this member's vote on one suspect.
#[derive(Clone, Debug)]
struct Vote {
    proposer: MemberId,
    check: CheckId,
    /// When the proposer started its final check (its last test of the suspect), on our clock.
    check_started: Timestamp,
    granted_at: Option<Timestamp>,
    reported_heard: bool,
    /// Whether the suspect gets no more acks, so that its lease expires.
    withholds_ack: bool,
}

/// The removal votes requested from this member in its installed view.
#[derive(Clone, Debug, Default)]
pub(crate) struct RemovalVotes {
    votes: SmallMap<MemberId, Vote>,
    /// Suspects of earlier views that still get no acks, and until when.
    lingering: SmallMap<MemberId, Timestamp>,
    /// The earliest time at which this member may grant a vote.
    may_grant_from: Timestamp,
}

impl Vote {
    /// Whether we still have to report that the suspect was `heard` since the check started.
    fn should_report_heard(&self, heard: bool) -> bool {
        planted!(HeardUntold => return false);
        heard && !self.reported_heard
    }

    /// Whether the vote is granted. Only a new view cancels it.
    fn is_granted(&self) -> bool {
        planted!(RemovalVoteTakenBack => return false);
        self.granted_at.is_some()
    }
}

impl RemovalVotes {
    /// Grants nothing until `from`, after this member became a voter or the seed list changed.
    /// A suspect's lease may still rest on the last ack from a previous voter.
    //= docs/protocol.md#st-4
    pub(crate) fn grant_from(&mut self, from: Timestamp) {
        planted!(NewcomersVoteForRemoval => return);
        self.may_grant_from = from;
    }

    /// Responds to a vote request with `RemovalVote`, `NotYet` or `Heard` for each suspect.
    //= docs/protocol.md#vw-20
    pub(crate) fn handle_request_removal_vote(
        &mut self,
        facts: &Facts,
        proposer: MemberId,
        targets: &[RemovalTarget],
        out: &mut Outbox,
    ) {
        for RemovalTarget { member, check, age } in targets.iter().cloned() {
            if facts.is_me(&member) {
                out.frame(proposer, FrameBody::Heard { base: facts.view.id(), member, check });
                continue;
            }
            if !facts.view.contains(&member) {
                continue;
            }
            let check_started = facts.now - age;
            let new = Vote {
                proposer,
                check,
                check_started,
                granted_at: None,
                reported_heard: false,
                withholds_ack: false,
            };
            let vote = self.votes.entry(member).or_insert(new);
            if vote.proposer != proposer || vote.check != check {
                // Another check begins, but what was granted in this view stands.
                (vote.proposer, vote.check, vote.check_started, vote.reported_heard) =
                    (proposer, check, check_started, false);
            }
            self.respond(facts, member, out);
        }
    }

    /// Handles a sign of life from a suspect. If it was sent after the check started, notifies
    /// the proposer and drops the vote, unless that is already granted.
    pub(crate) fn handle_contact(&mut self, facts: &Facts, contact: &Contact, out: &mut Outbox) {
        // A message is no sign of life if it is stale, or says that its sender is sick or isolated.
        if !contact.counts {
            return;
        }
        self.lingering.remove(&contact.from);
        let Some(vote) = self.votes.get_mut(&contact.from) else { return };
        let newer = contact.sent_after().is_some_and(|sent| sent > vote.check_started);
        if vote.should_report_heard(newer) {
            vote.reported_heard = true;
            let (member, check) = (contact.from, vote.check);
            out.frame(vote.proposer, FrameBody::Heard { base: facts.view.id(), member, check });
        }
        if vote.is_granted() {
            return;
        }
        vote.withholds_ack = false;
        if newer {
            self.votes.remove(&contact.from);
        }
    }

    /// Grants the votes whose waiting time has passed.
    pub(crate) fn handle_timeout(&mut self, facts: &Facts, out: &mut Outbox) {
        self.lingering.retain(|_, until| facts.now < *until);
        let is_due = |id: &MemberId| self.grantable_at(facts, id) <= facts.now;
        let due: Vec<MemberId> = self.open().filter(|id| is_due(id)).copied().collect();
        for member in due {
            self.respond(facts, member, out);
        }
    }

    /// Returns when the next vote can be granted, or acks to an earlier suspect resume.
    pub(crate) fn poll_timeout(&self, facts: &Facts) -> Option<Timestamp> {
        self.open().map(|id| self.grantable_at(facts, id)).chain(self.lingering.values().copied()).min()
    }

    /// Whether this member must not ack messages from `id`.
    //= docs/protocol.md#vw-21
    pub(crate) fn withholds_ack(&self, id: &MemberId) -> bool {
        planted!(AckAfterGrant => return false);
        self.votes.get(id).is_some_and(|vote| vote.withholds_ack) || self.lingering.contains_key(id)
    }

    /// Keeps withholding acks into the next view, until the proposer has had time to ask again.
    /// A new view cancels all votes. If acks resumed then, each view would restart the wait of R
    /// since the last ack, and frequent views would postpone the removal forever.
    //= docs/protocol.md#vw-21
    pub(crate) fn linger(&mut self, facts: &Facts) {
        let suspects = self.votes.iter().filter(|(_, vote)| vote.withholds_ack);
        self.lingering.extend(suspects.map(|(id, _)| (*id, facts.now + facts.timing().request_interval())));
    }

    /// Cancels all votes, because a newer view is installed.
    //= docs/protocol.md#vw-21
    pub(crate) fn lift_all(&mut self) {
        self.votes.clear();
    }

    /// Returns when the oldest vote still in force was granted.
    pub(crate) fn oldest_grant(&self) -> Option<Timestamp> {
        self.votes.values().filter_map(|vote| vote.granted_at).min()
    }

    /// Whether nothing was asked in this view.
    #[cfg(test)]
    pub(crate) fn is_empty(&self) -> bool {
        self.votes.is_empty()
    }

    /// Returns the suspects whose vote is requested but not yet granted.
    fn open(&self) -> impl Iterator<Item = &MemberId> {
        self.votes.iter().filter(|(_, vote)| vote.granted_at.is_none()).map(|(id, _)| id)
    }

    fn respond(&mut self, facts: &Facts, member: MemberId, out: &mut Outbox) {
        let grantable = self.grantable_at(facts, &member);
        let (Some(vote), Some(record)) = (self.votes.get_mut(&member), facts.contacts.get(&member)) else {
            return;
        };
        let (proposer, base, check) = (vote.proposer, facts.view.id(), vote.check);
        if vote.granted_at.is_none() && vote.should_report_heard(record.is_proved_after(vote.check_started)) {
            self.votes.remove(&member);
            out.frame(proposer, FrameBody::Heard { base, member, check });
        } else if vote.granted_at.is_some() || grantable <= facts.now {
            vote.granted_at.get_or_insert(facts.now);
            vote.withholds_ack = true;
            out.frame(proposer, FrameBody::RemovalVote { base, member, check });
        } else {
            vote.withholds_ack |= should_stop_acks(facts, record);
            let left = grantable.since(facts.now);
            out.frame(proposer, FrameBody::NotYet { base, member, check, left });
        }
    }

    /// Returns the earliest time to grant: R after the suspect's last sign of life, and R after the
    /// last of its messages that we acked.
    fn grantable_at(&self, facts: &Facts, id: &MemberId) -> Timestamp {
        let needed = silence_needed(facts);
        facts.contacts.get(id).map_or(Timestamp::FAR_FUTURE, |record| {
            let silent = record.last_contact() + needed;
            planted!(AckNotWaitedFor => return silent.max(self.may_grant_from));
            let since = record.newest_acked().map_or(silent, |acked| silent.max(acked + needed));
            since.max(self.may_grant_from)
        })
    }
}

/// Whether this voter sends no acks to a deaf peer, even without a vote request.
///
/// The acks would probably be lost, but one might arrive. So each would postpone the vote by R.
//= docs/protocol.md#vw-26
pub(crate) fn skips_acks(facts: &Facts, record: &Record) -> bool {
    planted!(NoHold => return false);
    // Two isolated voters would each wait for the other's ack forever.
    record.is_deaf(facts.timing()) && !facts.isolated && facts.view.is_voter(&facts.me.id)
}

/// How long a suspect must have been silent here before this member votes for its removal.
fn silence_needed(facts: &Facts) -> Duration {
    planted!(RemovalVoteBeforeR => return facts.timing().heartbeat_interval);
    facts.timing().removal_silence()
}

/// Whether to stop acking a suspect before the vote, so that the earlier acks can expire.
fn should_stop_acks(facts: &Facts, record: &Record) -> bool {
    planted!(NoHold => return false);
    record.silence(facts.now) >= facts.timing().removal_silence()
}

#[cfg(test)]
mod tests;
