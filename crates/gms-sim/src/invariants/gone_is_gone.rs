//! Invariant: a member is declared crashed only if it has really ended or left for another cluster.
//!
//! Before a removal, the leader probes the suspect in a *final check*. Given proof of a crash, such
//! as refused connections, it concludes `Verdict::Gone` and waits for no timeout. But a firewall or
//! a dead proxy can refuse connections to a live member. That excuses a wrong verdict, but only if
//! it was recent and crash detection is not set to strict (p-3 and fd-21 in `docs/protocol.md`).

use std::collections::{BTreeMap, BTreeSet};

use gms_core::config::CrashDetection;
use gms_core::evidence::Verdict;
use gms_core::trace::StepKind;
use gms_core::{Event, MemberId, Timestamp};

use crate::coverage::{Exemption, Tally};
use crate::observe::{Look, Observer};

/// Remembers when each final check began.
#[derive(Debug, Default)]
pub(crate) struct GoneIsGone {
    /// By checker and suspect.
    checks: BTreeMap<(usize, MemberId), Timestamp>,
    /// Live members whose wrong verdict was excused. Their removal may follow much later.
    misjudged: BTreeSet<MemberId>,
    tally: Tally,
}

impl GoneIsGone {
    fn judge(&mut self, look: Look<'_>, by: usize, subject: &MemberId) -> Result<(), String> {
        let Some(process) = look.process_of(subject).map(|index| &look.processes[index]) else {
            return Ok(());
        };
        // A process that has installed another cluster's view never returns to this cluster. That
        // holds even before it reaches a majority there, while `view()` still shows nothing.
        let [own, judges] =
            [process, &look.processes[by]].map(|it| it.node().view_in_place().map(|view| view.cluster()));
        if !process.is_up() || own.is_some() && own != judges {
            self.tally.check();
            return Ok(());
        }
        // An ICMP error that the check counts may have been sent before it began.
        let since =
            self.checks.get(&(by, *subject)).map_or(look.now, |began| *began) - look.scenario.member_timeout;
        let was_misled = look.scenario.crash_detection != Some(CrashDetection::Strict)
            && look.truth.conditions.was_falsely_refused_since(process.host(), since);
        if self.tally.admit(Exemption::FalseRefusal.when(was_misled)).is_none() {
            self.misjudged.insert(*subject);
            return Ok(());
        }
        let (name, judge) = (&process.member().name, &look.processes[by].member().name);
        Err(format!("{judge} takes {name} for gone, which is up"))
    }
}

impl Observer for GoneIsGone {
    reported_as!("who is taken for gone is gone");

    fn step(&mut self, look: Look<'_>, by: usize, kind: &StepKind<'_>) -> Result<(), String> {
        match kind {
            StepKind::Event(Event::FinalCheckStarted { member, .. }) => {
                self.checks.insert((by, member.id), look.now);
                Ok(())
            }
            StepKind::Event(Event::FinalCheckFailed { member, verdict: Verdict::Gone, .. }) => {
                self.judge(look, by, &member.id)
            }
            StepKind::Event(Event::ViewInstalled(change)) => {
                let mut gone = change.crashed.iter().filter(|r| r.evidence.verdict == Verdict::Gone);
                gone.try_for_each(|removed| match self.misjudged.contains(&removed.member.id) {
                    true => Ok(()),
                    false => self.judge(look, by, &removed.member.id),
                })
            }
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{T, evidence, installed, removal, scenario, view};
    use super::*;
    use crate::{Fault, Scenario, World};

    #[test]
    fn only_a_recent_false_refusal_excuses_a_verdict() {
        for (detection, is_excused) in [(CrashDetection::Fast, true), (CrashDetection::Strict, false)] {
            let scenario = Scenario { crash_detection: Some(detection), ..scenario(3) };
            let mut world = World::new(scenario, Vec::new()).unwrap();
            let next = installed(&view(&world), &removal(&world, evidence(&world, Verdict::Gone)));
            let judged = |world: &World| GoneIsGone::default().step(world.look(), 0, &StepKind::Event(&next));
            assert_eq!(judged(&world).unwrap_err(), "m0 takes m2 for gone, which is up");
            world.inflict(Fault::Reject { host: 2, on: true });
            world.inflict(Fault::Forget { host: 2 });
            world.run_for(T / 500);
            assert_eq!(judged(&world).is_ok(), is_excused);
            world.inflict(Fault::Heal);
            world.run_for(T * 2);
            assert!(judged(&world).is_err());
        }
    }
}
