//! Invariant: a voter helps to remove a silent member only after it has stopped renewing that
//! member's lease.
//!
//! A member that is cut off keeps acting until its lease ends, and the voters' acks
//! renew that lease. So a vote to remove it binds the voter for as long as the member
//! list (view) stays the same. With R as 1.25 member timeouts, the rules are (vw-20, vw-21):
//!
//! - The voter has not heard the suspect for R.
//! - It has acked no datagram that it read from the suspect within the last R.
//! - It sends the suspect no more acks in that view.
//!
//! Together they make the lease end before the removal (p-5). Rule numbers refer to
//! `docs/protocol.md`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use gms_core::evidence::Verdict;
use gms_core::member::ClusterTag;
use gms_core::protocol::message::{FrameBody, Header};
use gms_core::trace::StepKind;
use gms_core::view::ViewId;
use gms_core::{Event, MemberId, Timestamp};

use crate::coverage::{Exemption, Tally};
use crate::observe::{Look, Observer};

use super::recent::Recent;

/// Acks carry their age in whole microseconds.
const ROUNDING: Duration = Duration::from_micros(1);

/// Follows what members ack and grant, by their own clocks.
#[derive(Debug, Default)]
pub(crate) struct RemovalVotesAreHonest {
    /// By voter and suspect: when the voter read the newest datagram that it has acked.
    acked: BTreeMap<(usize, usize), Timestamp>,
    /// The removal votes granted, by view, voter and suspect.
    granted: Recent<(ClusterTag, ViewId, usize, MemberId)>,
    /// The requests for removal votes. A proposer grants its own without a message, so the time of
    /// that grant is unknown.
    asked: Recent<(ClusterTag, ViewId, usize, MemberId)>,
    /// The members that have probed a suspect and found it silent, each with that suspect. Such a
    /// result carries over into later views.
    verdicts: BTreeSet<(usize, MemberId)>,
    tally: Tally,
}

impl RemovalVotesAreHonest {
    /// Records the ack in a header that `by` sends. Fails if `by` has voted to remove the recipient.
    fn said(&mut self, look: Look<'_>, by: usize, header: &Header) -> Result<(), String> {
        let (Some(ack), Some(to)) = (header.ack, look.truth.process_of_short(header.recipient)) else {
            return Ok(());
        };
        let process = &look.processes[by];
        let read_at = process.clock.local(look.now) - Duration::from_micros(u64::from(ack.age_us));
        let newest = self.acked.entry((by, to)).or_insert(read_at);
        *newest = read_at.max(*newest);
        let subject = look.processes[to].member();
        if self.granted.contains_key(&(header.cluster, header.view, by, subject.id)) {
            let (me, name) = (&process.member().name, &subject.name);
            return Err(format!(
                "{me} acked {name}, for whose removal from view {} it had voted",
                header.view
            ));
        }
        Ok(())
    }

    /// Checks a removal vote when `by` first grants it.
    fn granted(
        &mut self,
        look: Look<'_>,
        by: usize,
        vote: (ClusterTag, ViewId, MemberId),
    ) -> Result<(), String> {
        let (cluster, base, subject) = vote;
        let key = (cluster, base, by, subject);
        let is_new = !self.granted.contains_key(&key);
        self.granted.note(key, ());
        let Some(suspect) = look.process_of(&subject).filter(|_| is_new) else { return Ok(()) };
        if self.tally.admit(Exemption::Unobserved.when(self.asked.contains_key(&key))).is_none() {
            return Ok(());
        }
        let process = &look.processes[by];
        let needed = process.timing(look.scenario).removal_silence();
        let local = process.clock.local(look.now);
        let (me, name) = (&process.member().name, &look.processes[suspect].member().name);
        if let Some(heard) =
            look.truth.last_heard_local(by, suspect).filter(|heard| local.since(*heard) < needed)
        {
            let age = local.since(heard);
            return Err(format!("{me} voted in view {base} to remove {name}, heard {age:?} before"));
        }
        let acked = self.acked.get(&(by, suspect));
        if let Some(read) = acked.filter(|read| local.since(**read) + ROUNDING < needed) {
            let age = local.since(*read);
            return Err(format!(
                "{me} voted in view {base} to remove {name}, and had acked what was {age:?} old"
            ));
        }
        Ok(())
    }
}

impl Observer for RemovalVotesAreHonest {
    reported_as!("fences are honest");

    fn step(&mut self, look: Look<'_>, by: usize, kind: &StepKind<'_>) -> Result<(), String> {
        match kind {
            // A checker with this verdict also votes for the removal. If it has verdicts against
            // all other voters, no message shows that.
            StepKind::Event(Event::FinalCheckFailed { member, verdict: Verdict::Silent, .. }) => {
                self.verdicts.insert((by, member.id));
                if let Some(view) = look.processes[by].view() {
                    self.asked.note((view.cluster().tag(), view.id(), by, member.id), ());
                }
                Ok(())
            }
            StepKind::Event(Event::FinalCheckPassed { member, .. } | Event::MemberCleared { member, .. }) => {
                self.verdicts.remove(&(by, member.id));
                Ok(())
            }
            StepKind::Event(Event::ViewInstalled(change)) => {
                let view = &change.view;
                self.verdicts.retain(|(of, id)| *of != by || view.contains(id));
                for (_, id) in self.verdicts.iter().filter(|(of, _)| *of == by) {
                    self.asked.note((view.cluster().tag(), view.id(), by, *id), ());
                }
                Ok(())
            }
            StepKind::SentDatagram { datagram, .. } => self.said(look, by, &datagram.header),
            StepKind::SentFrame { frame, .. } => {
                let cluster = frame.header.cluster;
                match &frame.body {
                    FrameBody::RemovalVote { base, member, .. } => {
                        self.granted(look, by, (cluster, *base, *member))?
                    }
                    FrameBody::RequestRemovalVote { base, members, .. } => {
                        for target in members {
                            self.asked.note((cluster, *base, by, target.member), ());
                        }
                    }
                    _ => {}
                }
                self.said(look, by, &frame.header)
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use gms_core::member::ShortId;
    use gms_core::protocol::message::Ack;

    use super::super::testing::{T, assert_breaks, formed, id, view};
    use super::*;
    use crate::scenario::Fault;

    fn header(cluster: ClusterTag, view: ViewId, recipient: ShortId) -> Header {
        Header {
            cluster,
            recipient,
            view,
            number: 1,
            ack: Some(Ack { number: 1, age_us: 0 }),
            ..Header::default()
        }
    }

    #[test]
    fn a_vote_against_one_that_was_just_heard_is_seen() {
        let mut world = formed(3);
        let base = view(&world);
        let vote = (base.cluster().tag(), base.id(), id(&world, 2));
        assert_breaks(RemovalVotesAreHonest::default().granted(world.look(), 1, vote), "to remove m2, heard");
        world.inflict(Fault::Down { host: 2 });
        world.run_for(T * 13 / 10);
        assert_eq!(RemovalVotesAreHonest::default().granted(world.look(), 1, vote), Ok(()));
    }

    #[test]
    fn an_ack_before_or_after_the_vote_is_seen() {
        let mut world = formed(3);
        let base = view(&world);
        let vote = (base.cluster().tag(), base.id(), id(&world, 2));
        let ack = header(base.cluster().tag(), base.id(), id(&world, 2).short());
        world.inflict(Fault::Down { host: 2 });
        world.run_for(T * 13 / 10);
        let mut observer = RemovalVotesAreHonest::default();
        observer.said(world.look(), 1, &ack).unwrap();
        assert_breaks(observer.granted(world.look(), 1, vote), "had acked what was");
        let mut observer = RemovalVotesAreHonest::default();
        observer.granted(world.look(), 1, vote).unwrap();
        assert_breaks(observer.said(world.look(), 1, &ack), "it had voted");
    }
}
