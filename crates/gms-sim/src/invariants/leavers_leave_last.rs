//! Invariant: a leaving member is released only after a majority of the voters has the view without
//! it.
//!
//! A *view* is one numbered version of the member list. The leaver stops as soon as it receives the
//! view that drops it. If the proposer died before a majority had that view, the others could need
//! the leaver's vote to finish the change. So no member may send it that view earlier, even on
//! request (vw-3 in `docs/protocol.md`).

use std::collections::BTreeMap;
use std::sync::Arc;

use gms_core::protocol::message::{Frame, FrameBody, Installation};
use gms_core::trace::StepKind;
use gms_core::{Event, MemberId, View};

use crate::coverage::{Exemption, Tally};
use crate::observe::{Look, Observer};

use super::seats::Seats;
use super::views::Views;

/// Remembers the newest view of each process.
#[derive(Debug, Default)]
pub(crate) struct LeaversLeaveLast {
    views: Views,
    newest: BTreeMap<usize, Arc<View>>,
    tally: Tally,
}

impl LeaversLeaveLast {
    /// Checks a message from process `by`, if it tells the recipient that its leave is decided.
    fn sent(&mut self, look: Look<'_>, by: usize, frame: &Frame) -> Result<(), String> {
        let FrameBody::Install(Installation::Changes(changes)) = &frame.body else { return Ok(()) };
        let Some(to) = look.truth.process_of_short(frame.header.recipient) else { return Ok(()) };
        let leaver = look.processes[to].member();
        let lets_go = changes.iter().find(|decided| decided.change.left.contains(&leaver.id));
        let Some(decided) = lets_go else { return Ok(()) };
        let next = self.views.get(frame.header.cluster, decided.change.makes()).ok_or(Exemption::Unobserved);
        // A sender that is leaving too releases the others when its own leave times out.
        let case = Exemption::SenderLeaves.when(look.processes[by].is_leaving).and(next);
        let Some(next) = self.tally.admit(case) else { return Ok(()) };
        let has = |held: &Arc<View>| held.cluster() == next.cluster() && held.id() >= next.id();
        // A member reports no view until it has reached a majority, but it may already hold one.
        let holds = |id: &MemberId| {
            look.process_of(id).is_some_and(|process| {
                self.newest.get(&process).is_some_and(has)
                    || look.processes[process].node().view_in_place().is_some_and(has)
            })
        };
        // Count the votes (seats) of the members that have the new view.
        let seats = Seats::of(next, holds);
        if seats.are_majority() {
            return Ok(());
        }
        Err(format!("{} was let go while {seats} had view {}", leaver.name, next.id()))
    }
}

impl Observer for LeaversLeaveLast {
    reported_as!("who leaves is let go by a majority");

    fn step(&mut self, look: Look<'_>, by: usize, kind: &StepKind<'_>) -> Result<(), String> {
        match kind {
            StepKind::Event(Event::ViewInstalled(change)) => {
                self.views.note(&change.view);
                self.newest.insert(by, Arc::clone(&change.view));
            }
            StepKind::SentFrame { frame, .. } => return self.sent(look, by, frame),
            _ => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use gms_core::protocol::message::{Decided, Header};
    use gms_core::view::Change;

    use super::super::testing::{first, formed, id, installed, view};
    use super::*;

    #[test]
    fn a_leaver_that_is_let_go_before_the_others_know_is_seen() {
        let world = formed(4);
        let (look, base) = (world.look(), view(&world));
        let change = Change { left: vec![id(&world, 3)], ..Change::empty(&base, id(&world, 0)) };
        let next = installed(&base, &change);
        let digest = base.apply(&change).unwrap().digest();
        let header = Header {
            cluster: base.cluster().tag(),
            recipient: id(&world, 3).short(),
            view: base.id(),
            number: 1,
            ..Header::default()
        };
        let body = FrameBody::Install(Installation::Changes(vec![Decided { change, digest }]));
        let frame = Frame { header, body };
        let mut observer = LeaversLeaveLast::default();
        for process in 0..4 {
            observer.step(look, process, &StepKind::Event(&first(&base))).unwrap();
        }
        observer.step(look, 1, &StepKind::Event(&next)).unwrap();
        let error = observer.sent(look, 1, &frame).unwrap_err();
        assert!(error.starts_with("m3 was let go while 1"), "{error}");
        observer.step(look, 0, &StepKind::Event(&next)).unwrap();
        observer.step(look, 2, &StepKind::Event(&next)).unwrap();
        assert_eq!(observer.sent(look, 1, &frame), Ok(()));
    }
}
