//! Invariant: each removal by the failure detector carries enough evidence (p-6, fd-21, fd-22,
//! st-4).
//!
//! The evidence names the *checker*, the member that ran the last test of the suspect, and its
//! verdict:
//!
//! - `silent` needs 1.25 member timeouts of silence. It also needs removal votes from a
//!   majority of the voters in the *base*, the member list before the removal.
//! - `gone` needs proof that the process has ended. Either the checker and a second member were
//!   refused a connection, or the process at that address is no longer this member.
//!
//! Rule numbers refer to `docs/protocol.md`.

use gms_core::event::Removed;
use gms_core::evidence::{Evidence, Finding, ProbeOutcome, Reason, Verdict};
use gms_core::trace::StepKind;
use gms_core::{Event, MemberId, View};

use crate::coverage::{Exemption, Tally};
use crate::observe::{Look, Observer};

use super::seats::Seats;
use super::views::Views;

/// Remembers past views (member lists), to count each removal's votes against its base.
#[derive(Debug, Default)]
pub(crate) struct RemovalsExplained {
    views: Views,
    tally: Tally,
}

impl RemovalsExplained {
    fn judge(look: Look<'_>, base: &View, removed: &Removed) -> Result<(), String> {
        let evidence = &*removed.evidence;
        let subject = removed.member.id;
        let checker = look.process_of(&evidence.checker);
        if checker.is_none() || evidence.checker == subject {
            return Err(String::from("nobody else checked it"));
        }
        match evidence.verdict {
            Verdict::Alive => Err(String::from("the verdict is alive")),
            Verdict::Gone => is_proven(base, &subject, evidence),
            Verdict::Silent => Self::is_silent(base, &subject, evidence),
        }
    }

    fn is_silent(base: &View, subject: &MemberId, evidence: &Evidence) -> Result<(), String> {
        let needed = base.timing().removal_silence();
        if evidence.silent_for < needed {
            return Err(format!("the checker had not heard it for {:?} only", evidence.silent_for));
        }
        let granted = |id: &MemberId| id != subject && evidence.removal_votes.contains(id);
        // Count the votes (seats) for the removal.
        let seats = Seats::of(base, granted);
        if seats.are_majority() { Ok(()) } else { Err(format!("{seats} voted for it")) }
    }
}

/// Checks the evidence for `gone`. The second refusal may come from a member that reported the
/// suspect, or from a *verifier* that probed it for the checker. A cluster of two needs only one.
fn is_proven(base: &View, subject: &MemberId, evidence: &Evidence) -> Result<(), String> {
    let is_other = |id: &MemberId| id != subject;
    // The probe reached a process that has another id, or is in another cluster.
    let met = match evidence.probe {
        Some(ProbeOutcome::Other(id)) => is_other(&id),
        Some(ProbeOutcome::Elsewhere) => true,
        _ => false,
    };
    let saw_it_gone = |reason: Reason| reason == Reason::Replaced || reason.is_refusal();
    let accused = evidence.accusations.iter().any(|a| a.by != evidence.checker && saw_it_gone(a.reason));
    let second = evidence.verifiers.iter().any(|report| match report.finding {
        Some(Finding::Refused) => true,
        Some(Finding::Other(id)) => is_other(&id),
        Some(Finding::Alive | Finding::Silent) | None => false,
    });
    let refused = evidence.probe == Some(ProbeOutcome::Refused);
    if met || (refused && (second || accused || base.len() <= 2)) {
        return Ok(());
    }
    let Evidence { probe, verifiers, .. } = evidence;
    Err(format!("the checker's connection brought {probe:?}, the verifiers {verifiers:?}"))
}

impl Observer for RemovalsExplained {
    reported_as!("every removal has its evidence");

    fn step(&mut self, look: Look<'_>, _: usize, kind: &StepKind<'_>) -> Result<(), String> {
        let StepKind::Event(Event::ViewInstalled(change)) = kind else { return Ok(()) };
        if !self.views.note(&change.view) {
            return Ok(());
        }
        for removed in &change.crashed {
            let Some(base) = self.tally.admit(self.views.base_of(&change.view).ok_or(Exemption::Unobserved))
            else {
                continue;
            };
            let named = |why| format!("{} is out of view {}: {why}", removed.member.name, change.view.id());
            Self::judge(look, base, removed).map_err(named)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use gms_core::evidence::{Accusation, VerifierReport};

    use super::super::testing::{T, evidence, first, formed, id, installed, removal, view};
    use super::*;

    #[test]
    fn a_removal_without_what_its_verdict_asks_for_is_seen() {
        let world = formed(4);
        let base = view(&world);
        let judged = |evidence: Evidence| {
            let mut observer = RemovalsExplained::default();
            observer.step(world.look(), 0, &StepKind::Event(&first(&base))).unwrap();
            let next = installed(&base, &removal(&world, evidence));
            observer.step(world.look(), 0, &StepKind::Event(&next)).err()
        };
        let silent = evidence(&world, Verdict::Silent);
        let gone = Evidence { probe: Some(ProbeOutcome::Refused), ..evidence(&world, Verdict::Gone) };
        let second = VerifierReport { by: id(&world, 1), finding: Some(Finding::Refused) };
        assert_eq!(judged(silent.clone()), None);
        assert_eq!(judged(Evidence { verifiers: vec![second], ..gone.clone() }), None);
        let age = T / 100;
        let accusation =
            |by| Accusation { by: id(&world, by), reason: Reason::Refused, silent_for: age, age };
        assert_eq!(judged(Evidence { accusations: vec![accusation(1)], ..gone.clone() }), None);
        let own = Evidence { accusations: vec![accusation(0)], checker: id(&world, 0), ..gone.clone() };
        assert!(judged(own).is_some(), "the checker's own accusation is no second refusal");
        let why = |evidence| judged(evidence).expect("a violation");
        assert!(why(gone).contains("the verifiers []"));
        assert!(why(evidence(&world, Verdict::Alive)).contains("the verdict is alive"));
        assert!(why(Evidence { silent_for: T, ..silent.clone() }).contains("for 1s only"));
        assert!(
            why(Evidence { removal_votes: vec![id(&world, 0)], ..silent.clone() }).contains("voted for it")
        );
        assert!(why(Evidence { checker: id(&world, 3), ..silent }).contains("nobody else checked it"));
    }
}
