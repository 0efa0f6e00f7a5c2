//! Keeps the evidence for each removal of a failed member, and converts it to JSON only when a reader asks.
//!
//! For a hundred deaths that text takes milliseconds and 90 kB, and most members are never asked for it.

use std::borrow::Cow;
use std::sync::Arc;

use gms_core::event::{Removed, ViewChange};

use super::events::removals;
use super::names::Names;
use crate::Changes;

/// What [`brief_view`](super::brief_view) leaves out of [`Changes::removals`]. A clone is cheap.
#[derive(Clone, Debug, Default)]
pub struct Removals(Option<Arc<(Vec<Removed>, Names)>>);

impl Removals {
    /// Keeps the evidence of `change`, and the names in it: `names` may have forgotten them when a reader comes.
    pub fn of(change: &ViewChange, names: &Names) -> Self {
        if change.crashed.is_empty() {
            return Self::default();
        }
        let cited = change.crashed.iter().flat_map(|Removed { evidence, .. }| {
            let accusers = evidence.accusations.iter().map(|it| &it.by);
            let verifiers = evidence.verifiers.iter().map(|it| &it.by);
            accusers.chain(verifiers).chain(&evidence.removal_votes).chain([&evidence.checker])
        });
        Self(Some(Arc::new((change.crashed.clone(), names.subset(cited)))))
    }

    /// Puts the evidence into the changes of its view.
    pub fn fill(&self, changes: &mut Changes) {
        if let Some((crashed, names)) = self.0.as_deref() {
            changes.removals = removals(crashed, names);
            changes.silent.clear();
        }
    }

    /// Puts the evidence into the JSON of its view's event.
    pub fn fill_json<'a>(&self, event: &'a str) -> Cow<'a, str> {
        let Some((crashed, names)) = self.0.as_deref() else { return event.into() };
        // Insert `removals` before the first of the fields that follow it, or else before the closing brace. No
        // text can contain these keys, because its quotes would be escaped. A tag can, but only after `retagged`.
        let keys = [
            r#","expulsions":"#,
            r#","jobs":"#,
            r#","retagged":"#,
            r#","drained":"#,
            r#","undrained":"#,
            r#","text":"#,
        ];
        let next_field = keys.iter().filter_map(|key| event.find(key)).min();
        let (before, after) = event.split_at(next_field.unwrap_or(event.len() - 1));
        let json = serde_json::to_string(&removals(crashed, names)).expect("all keys are text");
        [before, r#","removals":"#, &json, after].concat().into()
    }
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, UNIX_EPOCH};

    use gms_core::event::{Event as Core, ExpelledMember, Subject};
    use gms_core::evidence::{Accusation, Evidence, Reason, Verdict, VerifierReport};
    use gms_core::member::{Endpoint, Member, MemberId};

    use super::*;
    use crate::{EventKind, convert};

    #[test]
    fn evidence_that_is_added_later_gives_the_whole_event() {
        let mut names = Names::default();
        let [dead, checker, accuser, verifier, voter] = [1, 2, 3, 4, 5].map(|n| {
            let endpoint = Endpoint::single(([127, 0, 1, n], 1).into());
            let member = Member::new(MemberId::from_bytes([n; 16]), format!(r#"{n},"jobs":"#), endpoint);
            names.learn(&member);
            Subject::from(&member)
        });
        let (reason, silent_for) = (Reason::Silent, Duration::from_secs(5));
        let evidence = Arc::new(Evidence {
            checker: checker.id,
            reason,
            accusations: vec![Accusation { by: accuser.id, reason, silent_for, age: silent_for }],
            more_accusations: 0,
            silent_for,
            check_took: silent_for,
            requests_sent: 4,
            probe: None,
            verifiers: vec![VerifierReport { by: verifier.id, finding: None }],
            verdict: Verdict::Silent,
            removal_votes: vec![voter.id],
        });
        let expelled = ExpelledMember { member: accuser, reason: "old".into(), by: "a".into() };
        for (expelled, text) in [(vec![], None), (vec![], Some("said")), (vec![expelled], Some("said"))] {
            let change = Arc::new(ViewChange {
                view: crate::testing::alone().view.unwrap(),
                joined: Vec::new(),
                left: Vec::new(),
                crashed: vec![Removed { member: dead.clone(), evidence: Arc::clone(&evidence) }],
                expelled,
                gone: Vec::new(),
            });
            let json = |kind: &EventKind| {
                let event = convert::event(UNIX_EPOCH, "a", kind.clone());
                serde_json::to_string(&crate::Event { text: text.map(Into::into), ..event }).unwrap()
            };
            let (mut brief, removals) = (convert::brief_view(&change), Removals::of(&change, &names));
            let whole = convert::event_kind(&Core::ViewInstalled(change), &names);
            assert!(brief.sentence().contains("; stopped answering: 1,"));
            assert_eq!(brief.sentence(), whole.sentence());
            assert!(!json(&brief).contains("removals"));
            assert_eq!(removals.fill_json(&json(&brief)), json(&whole));
            let EventKind::ViewInstalled { changes, .. } = &mut brief else { panic!() };
            removals.fill(changes);
            assert_eq!(brief, whole);
        }
    }
}
