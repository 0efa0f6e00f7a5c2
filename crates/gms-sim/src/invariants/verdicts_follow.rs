//! Invariant: a suspect is not declared dead too early, or after an indirect probe has reached it.
//!
//! One broken link must not get a member removed. So the member that checks a suspect asks others,
//! the *verifiers*, to probe it too, as in SWIM. It may conclude `Verdict::Silent` only after 1.25
//! member timeouts of silence, and only if no verifier has reported the suspect alive (fd-20 and
//! fd-22 in `docs/protocol.md`). If it concludes `Verdict::Gone` from a closed port, it must have been
//! refused twice, and another member once (fd-21 and fd-43).

use std::collections::BTreeMap;

use gms_core::event::Subject;
use gms_core::evidence::{Evidence, Finding, ProbeOutcome, Reason, Verdict};
use gms_core::protocol::message::{CheckId, DatagramBody};
use gms_core::trace::StepKind;
use gms_core::{Event, MemberId};

use crate::coverage::Tally;
use crate::observe::{Look, Observer};

/// Follows what verifiers tell the checkers.
#[derive(Debug, Default)]
pub(crate) struct VerdictsFollow {
    /// By checker and suspect: the latest check that asked verifiers, and whether one of them found
    /// the suspect alive.
    asked: BTreeMap<(usize, MemberId), (CheckId, bool)>,
    tally: Tally,
}

impl VerdictsFollow {
    fn judge(
        &mut self,
        look: Look<'_>,
        by: usize,
        member: &Subject,
        evidence: &Evidence,
    ) -> Result<(), String> {
        let process = &look.processes[by];
        let (me, name) = (&process.member().name, &member.name);
        if evidence.verdict == Verdict::Gone && evidence.probe == Some(ProbeOutcome::Refused) {
            return judge_refusals(look, by, member, evidence);
        }
        if evidence.verdict != Verdict::Silent {
            return Ok(());
        }
        self.tally.check();
        if evidence.silent_for < process.timing(look.scenario).removal_silence() {
            return Err(format!("{me} takes {name} for silent after {:?}", evidence.silent_for));
        }
        match self.asked.get(&(by, member.id)) {
            Some((_, true)) => Err(format!("{me} takes {name} for silent, which a verifier saw alive")),
            _ => Ok(()),
        }
    }
}

/// Counts the refusals that really arrived, whatever the evidence says.
fn judge_refusals(look: Look<'_>, by: usize, member: &Subject, evidence: &Evidence) -> Result<(), String> {
    let checker = &look.processes[by];
    let Some(view) = checker.node().view_in_place() else { return Ok(()) };
    let Some(suspect) = view.member(&member.id) else { return Ok(()) };
    let address = suspect.endpoint.check_addr;
    let wrong = |why| Err(format!("{} takes {} for gone, {why}", checker.member().name, member.name));
    if look.truth.refusals.count(address, by) < 2 {
        return wrong("without a recheck");
    }
    // A joiner at the suspect's address shows as much as a refusal.
    let is_replaced = evidence.accusations.iter().any(|it| it.reason == Reason::Replaced);
    if view.len() > 2 && !is_replaced && !look.truth.refusals.has_reached_another(address, by) {
        return wrong("which has refused nobody else");
    }
    Ok(())
}

impl Observer for VerdictsFollow {
    reported_as!("a verdict follows from what was found");

    fn step(&mut self, look: Look<'_>, by: usize, kind: &StepKind<'_>) -> Result<(), String> {
        match kind {
            StepKind::SentDatagram { datagram, .. } => {
                if let DatagramBody::VerifyRequest { check, suspect } = &datagram.body {
                    let asked = self.asked.entry((by, *suspect)).or_insert((*check, false));
                    if asked.0 != *check {
                        *asked = (*check, false);
                    }
                }
            }
            StepKind::ReceivedDatagram { datagram, .. } => {
                // The checker rightly ignores a verifier that has left the cluster meanwhile.
                if let DatagramBody::VerifyReply { check, suspect, finding: Finding::Alive } = &datagram.body
                    && look.member_of(by, datagram.header.sender).is_some()
                    && let Some(asked) = self.asked.get_mut(&(by, *suspect)).filter(|a| a.0 == *check)
                {
                    asked.1 = true;
                }
            }
            StepKind::Event(Event::FinalCheckPassed { member, .. }) => {
                self.asked.remove(&(by, member.id));
            }
            StepKind::Event(Event::FinalCheckFailed { member, evidence, .. }) => {
                let judged = self.judge(look, by, member, evidence);
                self.asked.remove(&(by, member.id));
                return judged;
            }
            _ => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{T, assert_breaks, evidence, formed, id};
    use super::*;

    #[test]
    fn a_verdict_too_early_or_against_a_verifiers_word_is_seen() {
        let world = formed(3);
        let member = Subject::from(world.processes()[2].member());
        let silent = evidence(&world, Verdict::Silent);
        let mut observer = VerdictsFollow::default();
        assert_eq!(observer.judge(world.look(), 0, &member, &silent), Ok(()));
        let early = Evidence { silent_for: T, ..silent.clone() };
        let error = observer.judge(world.look(), 0, &member, &early).unwrap_err();
        assert_eq!(error, "m0 takes m2 for silent after 1s");
        observer.asked.insert((0, id(&world, 2)), (CheckId(1), true));
        assert_breaks(observer.judge(world.look(), 0, &member, &silent), "a verifier saw alive");
    }
}
