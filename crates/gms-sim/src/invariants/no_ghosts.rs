//! Invariant: a removed member never returns under the same id, and an id belongs to one process.
//!
//! Each new *view* (version of the member list) is compared with the ids that earlier views dropped
//! (p-4 in `docs/protocol.md`). There is one exception. A joiner that was removed before it saw its
//! first view may be admitted again, because it has made no promises under that id.

use std::collections::{BTreeMap, BTreeSet};

use gms_core::member::ClusterId;
use gms_core::trace::StepKind;
use gms_core::view::ViewId;
use gms_core::{Event, Member, MemberId, View};

use crate::coverage::Tally;
use crate::observe::{Look, Observer};

use super::views::Views;

/// Remembers each removed member, with the earliest known view that lacks it.
#[derive(Debug, Default)]
pub(crate) struct NoGhosts {
    views: Views,
    out: BTreeMap<(ClusterId, MemberId), ViewId>,
    /// The members that have ever reported an installed view.
    were_in: BTreeSet<MemberId>,
    tally: Tally,
}

impl NoGhosts {
    fn first_installed(&mut self, look: Look<'_>, view: &View) -> Result<(), String> {
        self.tally.check();
        let cluster = view.cluster();
        for m in view.members() {
            let (id, name) = (&m.member.id, &m.member.name);
            let is_same = |member: &Member| member.name == *name && member.endpoint == m.member.endpoint;
            if !look.process_of(id).is_some_and(|index| is_same(look.processes[index].member())) {
                return Err(format!("view {} has {name} under an id that is another's", view.id()));
            }
            let key = (cluster, *id);
            let Some(since) = self.out.get(&key).filter(|since| **since < view.id()) else { continue };
            if !self.were_in.contains(id) {
                self.out.remove(&key);
            } else {
                return Err(format!("{name} is in view {} and was out of view {since}", view.id()));
            }
        }
        let before = self.views.before(view).cloned();
        if let Some(before) = &before {
            self.drop_out(before, view);
            let is_new = |id: &MemberId| !before.contains(id);
            let ghost = view.members().iter().find(|m| is_new(&m.member.id) && m.joined_in <= before.id());
            if let Some(ghost) = ghost {
                let (name, joined) = (&ghost.member.name, ghost.joined_in);
                return Err(format!(
                    "view {} says that {name} joined in view {joined}: it was not there",
                    view.id()
                ));
            }
        }
        if let Some(after) = self.views.after(view).cloned() {
            self.drop_out(view, &after);
        }
        Ok(())
    }

    /// Records the members that `old` has and `new` lacks.
    fn drop_out(&mut self, old: &View, new: &View) {
        for m in old.members().iter().filter(|m| !new.contains(&m.member.id)) {
            let since = self.out.entry((new.cluster(), m.member.id)).or_insert_with(|| new.id());
            *since = new.id().min(*since);
        }
    }
}

impl Observer for NoGhosts {
    reported_as!("who is out never returns under the same id");

    fn step(&mut self, look: Look<'_>, by: usize, kind: &StepKind<'_>) -> Result<(), String> {
        let StepKind::Event(Event::ViewInstalled(change)) = kind else { return Ok(()) };
        self.were_in.insert(look.processes[by].member().id);
        if self.views.note(&change.view) { self.first_installed(look, &change.view) } else { Ok(()) }
    }
}

#[cfg(test)]
mod tests {
    use gms_core::evidence::Verdict;
    use gms_core::view::Change;

    use super::super::testing::{assert_breaks, evidence, first, formed, installed, removal, view};
    use super::*;

    #[test]
    fn a_member_that_comes_back_under_its_id_is_seen() {
        let world = formed(3);
        let (look, base) = (world.look(), view(&world));
        let without = removal(&world, evidence(&world, Verdict::Silent));
        let next = base.apply(&without).unwrap();
        let ghost = world.processes()[2].member().clone();
        let again = Change { joined: vec![ghost.into()], ..Change::empty(&next, next.coordinator().id) };
        let mut observer = NoGhosts::default();
        observer.step(look, 2, &StepKind::Event(&first(&base))).unwrap();
        observer.step(look, 0, &StepKind::Event(&installed(&base, &without))).unwrap();
        assert_breaks(
            observer.step(look, 0, &StepKind::Event(&installed(&next, &again))),
            "and was out of view",
        );
    }
}
