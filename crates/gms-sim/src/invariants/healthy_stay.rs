//! Invariant: a member that a majority of the voters keeps hearing is never removed for silence.
//!
//! This is promise p-3 in `docs/protocol.md`. When a new *view* (member list) drops a live member
//! as silent, the check counts the voters of the previous view, its *base*, that really heard the
//! member. They must have heard it steadily since 1.25 member timeouts before the removal began. A
//! member that came back only during the vote may still be removed.

use std::collections::BTreeMap;

use gms_core::event::ViewChange;
use gms_core::evidence::Verdict;
use gms_core::member::ClusterTag;
use gms_core::protocol::message::FrameBody;
use gms_core::trace::StepKind;
use gms_core::view::ViewId;
use gms_core::{Event, MemberId, Timestamp, View};

use crate::coverage::{Exemption, Tally};
use crate::observe::{Look, Observer};

use super::seats::Seats;
use super::views::Views;

/// Remembers when each removal began: at the first request for a removal vote in its
/// base, or else when the suspect failed its final check.
#[derive(Debug, Default)]
pub(crate) struct HealthyStay {
    views: Views,
    asked: BTreeMap<(ClusterTag, ViewId, MemberId), Timestamp>,
    verdicts: BTreeMap<MemberId, Timestamp>,
    tally: Tally,
}

impl HealthyStay {
    fn installed(&mut self, look: Look<'_>, change: &ViewChange) -> Result<(), String> {
        let silent = change.crashed.iter().filter(|r| r.evidence.verdict == Verdict::Silent);
        for removed in silent {
            let subject = removed.member.id;
            let base = self.views.base_of(&change.view);
            let begun = base.and_then(|base| self.begun(base, &subject));
            let (Some(process), Some(base), Some(begun)) = (look.process_of(&subject), base, begun) else {
                self.tally.exempt(Exemption::Unobserved);
                continue;
            };
            if !look.processes[process].is_up() {
                self.tally.check();
                continue;
            }
            let steady_from = begun - base.timing().removal_silence();
            let heard = |id: &MemberId| {
                let hearer = look.process_of(id).filter(|_| *id != subject);
                let since = hearer.and_then(|by| look.truth.heard_steadily_since(by, process, look.now));
                since.is_some_and(|since| since <= steady_from)
            };
            // Count the votes (seats) of the members that kept hearing it.
            let seats = Seats::of(base, heard);
            let is_heard_by_few = !seats.are_majority() && base.records().any(|member| heard(&member.id));
            self.tally.admit(Exemption::HeardByMinority.when(is_heard_by_few));
            if seats.are_majority() {
                let (name, number) = (&removed.member.name, change.view.id());
                return Err(format!(
                    "{name} is out of view {number} for silence; {seats} have heard it without a gap since {steady_from:?}"
                ));
            }
        }
        Ok(())
    }

    /// When the removal of `subject` in `base` began.
    fn begun(&self, base: &View, subject: &MemberId) -> Option<Timestamp> {
        let asked = self.asked.get(&(base.cluster().tag(), base.id(), *subject));
        asked.or_else(|| self.verdicts.get(subject)).copied()
    }
}

impl Observer for HealthyStay {
    reported_as!("no healthy member is removed");

    fn step(&mut self, look: Look<'_>, _: usize, kind: &StepKind<'_>) -> Result<(), String> {
        match kind {
            StepKind::SentFrame { frame, .. } => {
                if let FrameBody::RequestRemovalVote { base, members, .. } = &frame.body {
                    for target in members {
                        let key = (frame.header.cluster, *base, target.member);
                        self.asked.entry(key).or_insert(look.now);
                    }
                }
            }
            StepKind::Event(Event::FinalCheckFailed { member, .. }) => {
                self.verdicts.insert(member.id, look.now);
            }
            StepKind::Event(Event::ViewInstalled(change)) if self.views.note(&change.view) => {
                return self.installed(look, change);
            }
            _ => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use gms_core::event::Subject;

    use super::super::testing::{assert_breaks, evidence, first, formed, installed, removal, view};
    use super::*;

    #[test]
    fn the_removal_of_a_member_that_everybody_hears_is_seen() {
        let world = formed(4);
        let (look, base) = (world.look(), view(&world));
        let found = evidence(&world, Verdict::Silent);
        let failed = Event::FinalCheckFailed {
            member: Subject::from(world.processes()[3].member()),
            verdict: Verdict::Silent,
            evidence: Arc::new(found.clone()),
        };
        let mut observer = HealthyStay::default();
        observer.step(look, 0, &StepKind::Event(&first(&base))).unwrap();
        observer.step(look, 0, &StepKind::Event(&failed)).unwrap();
        let next = installed(&base, &removal(&world, found));
        assert_breaks(observer.step(look, 0, &StepKind::Event(&next)), "3 of 3 seeds have heard it");
    }
}
