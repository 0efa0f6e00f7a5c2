//! Invariant: two different views of a cluster never have the same number (p-4 in
//! `docs/protocol.md`).
//!
//! A *view* is one numbered version of the member list. This is the agreement property of
//! consensus, like Raft's rule that no two servers apply different entries at one index.

use std::collections::BTreeMap;

use gms_core::Event;
use gms_core::member::ClusterId;
use gms_core::trace::StepKind;
use gms_core::view::{Digest, ViewId};

use crate::coverage::Tally;
use crate::observe::{Look, Observer};

/// Remembers the digest of the first view installed under each number.
#[derive(Debug, Default)]
pub(crate) struct OneViewPerNumber {
    digests: BTreeMap<(ClusterId, ViewId), Digest>,
    tally: Tally,
}

impl Observer for OneViewPerNumber {
    reported_as!("no number names two views");

    fn step(&mut self, look: Look<'_>, by: usize, kind: &StepKind<'_>) -> Result<(), String> {
        let StepKind::Event(Event::ViewInstalled(change)) = kind else { return Ok(()) };
        self.tally.check();
        let view = &change.view;
        let known = *self.digests.entry((view.cluster(), view.id())).or_insert_with(|| view.digest());
        if known == view.digest() {
            return Ok(());
        }
        let name = &look.processes[by].member().name;
        Err(format!("{name} installed view {} with digest {}, others with {known}", view.id(), view.digest()))
    }
}
