//! Invariant: each member moves forward through one chain of views, and is listed in all of them.
//!
//! A *view* is one numbered version of the member list. It results from applying a *change* to the
//! previous view, its *base*. The view's digest is a hash of that change, which includes the base's
//! digest, so the views form a hash chain.
//!
//! This observer rebuilds each change from what the application was told, and compares the digests.
//! It also checks the links between changes that members send each other. The rules are p-4, vw-4
//! and vw-5 in `docs/protocol.md`.

use std::collections::BTreeMap;
use std::sync::Arc;

use gms_core::event::{ExpelledMember, Subject, ViewChange};
use gms_core::evidence::Evidence;
use gms_core::protocol::message::{Decided, FrameBody, Installation};
use gms_core::roles::{Owner, RoleChange, RoleRow};
use gms_core::trace::StepKind;
use gms_core::view::{Change, Crashed, Digest, Expelled, ViewMember};
use gms_core::{Event, Member, MemberId, View};

use crate::coverage::{Exemption, Tally};
use crate::observe::{Look, Observer};

/// Remembers the newest view of each process.
#[derive(Debug, Default)]
pub(crate) struct ViewsGoOn {
    newest: BTreeMap<usize, Arc<View>>,
    tally: Tally,
}

impl ViewsGoOn {
    /// Checks a view that process `by` has installed against its previous one.
    fn installed(&mut self, look: Look<'_>, by: usize, change: &ViewChange) -> Result<(), String> {
        let me = look.processes[by].member();
        let view = &change.view;
        if !view.contains(&me.id) {
            return Err(format!("{} installed view {} without itself", me.name, view.id()));
        }
        let Some(before) = self.newest.insert(by, Arc::clone(view)) else { return Ok(()) };
        if before.cluster() != view.cluster() || before.id() >= view.id() {
            let (old, new) = (before.id(), view.id());
            return Err(format!("{} went from view {old} to view {new}", me.name));
        }
        if epoch(view) != epoch(&before) && !look.scenario.may_split() {
            return Err(format!("{} saw the tokens lifted, although no second cluster has acted", me.name));
        }
        // The change can't be rebuilt if the member skipped views, or caught up from a full copy,
        // which gives no reasons for departures (`gone`). If several members updated their records,
        // their order is unknown.
        let is_opaque =
            before.id().next() != view.id() || !change.gone.is_empty() || updated(&before, view).len() > 1;
        let Some(()) = self.tally.admit(Exemption::Unobserved.when(is_opaque)) else { return Ok(()) };
        let linked = digest_of(&before, change, view.coordinator().id);
        // A change names its proposer as the coordinator (leader). If it also takes that member's
        // vote away, the view names the successor instead. So try each former voter too.
        let mut unseated =
            before.voters().filter(|member| view.contains(&member.id) && !view.is_voter(&member.id));
        if linked == view.digest()
            || unseated.any(|member| digest_of(&before, change, member.id) == view.digest())
        {
            return Ok(());
        }
        let (name, number, digest) = (&me.name, view.id(), view.digest());
        Err(format!("{name} installed view {number} with digest {digest}; what changed makes it {linked}"))
    }
}

/// Rebuilds the change from `base` to the reported view, and returns its digest.
fn digest_of(base: &View, change: &ViewChange, coordinator: MemberId) -> Digest {
    let ids = |subjects: &[Subject]| -> Vec<MemberId> { subjects.iter().map(|subject| subject.id).collect() };
    let crashed =
        |id: &MemberId, evidence: &Arc<Evidence>| Crashed { member: *id, evidence: Arc::clone(evidence) };
    let expelled =
        |e: &ExpelledMember| Expelled { member: e.member.id, reason: e.reason.clone(), by: e.by.clone() };
    let joined = ids(&change.joined).into_iter().filter_map(|id| change.view.member(&id)).cloned();
    let mut made = Change {
        joined: joined.map(Arc::new).collect(),
        left: ids(&change.left),
        crashed: change.crashed.iter().map(|r| crashed(&r.member.id, &r.evidence)).collect(),
        expelled: change.expelled.iter().map(expelled).collect(),
        updated: updated(base, &change.view),
        roles: [roles(base, &change.view), records(base, &change.view)].concat(),
        seeds: Some(change.view.seeds()).filter(|seeds| *seeds != base.seeds()).cloned(),
        ..Change::empty(base, coordinator)
    };
    if epoch(&change.view) != epoch(base) {
        made.roles.insert(0, RoleChange::lift(epoch(&change.view)));
        made.seeds = None;
    }
    made.digest()
}

fn epoch(view: &View) -> u64 {
    view.token().0 - view.number()
}

/// The updated records of members that are in both views, in the order of `view`.
fn updated(base: &View, view: &View) -> Vec<Arc<Member>> {
    let is_new = |m: &&ViewMember| base.member(&m.member.id).is_some_and(|old| *old != *m.member);
    view.members().iter().filter(is_new).map(|m| Arc::clone(&m.member)).collect()
}

/// Rebuilds the changes to roles (jobs, locks and shards): new owners, new terms of ownership, and
/// requested moves.
fn roles(base: &View, view: &View) -> Vec<RoleChange> {
    let change = |role: &RoleRow| {
        let owner = (role.since == view.id()).then_some(role.owner);
        let is_new = owner.is_some() || base.role(&role.name).is_none_or(|old| old.to != role.to);
        is_new.then(|| RoleChange { role: role.name.clone(), owner, to: role.to })
    };
    // A view leaves out a role that was freed and that nobody wants.
    let dropped = base.roles().iter().filter(|role| view.role(&role.name).is_none());
    let freed = dropped.filter(|role| role.owner != Owner::Free || base.is_lock(&role.name));
    let mut changes: Vec<_> = freed.map(|role| RoleChange::owner(&role.name, Owner::Free)).collect();
    changes.extend(view.roles().iter().filter_map(change));
    changes.sort_by(|one, other| one.role.cmp(&other.role));
    changes
}

/// Rebuilds the changes to the jobs' state, which a view stores as extra rows among its roles.
fn records(base: &View, view: &View) -> Vec<RoleChange> {
    let mut changes = Vec::new();
    for (with, without, owner) in [(base, view, Owner::Free), (view, base, Owner::Blocked)] {
        let rows = with.job_record_rows().iter().filter(|row| without.role(&row.name).is_none());
        changes.extend(rows.map(|row| RoleChange::owner(&row.name, owner)));
    }
    // The row with the durability setting (`Terms`) names no job. A change lists it last, the old
    // row before the new.
    let (terms, mut jobs): (Vec<_>, Vec<_>) = changes.into_iter().partition(|it| it.role.starts_with("\0\0"));
    jobs.sort_by(|one, other| one.role.cmp(&other.role));
    [jobs, terms].concat()
}

impl Observer for ViewsGoOn {
    reported_as!("views form one chain and nobody goes back");

    fn step(&mut self, look: Look<'_>, by: usize, kind: &StepKind<'_>) -> Result<(), String> {
        match kind {
            StepKind::Event(Event::ViewInstalled(change)) => self.installed(look, by, change),
            StepKind::SentFrame { frame, .. } => {
                let FrameBody::Install(Installation::Changes(changes)) = &frame.body else { return Ok(()) };
                let wrong = changes.iter().find(|decided| decided.change.digest() != decided.digest);
                let broken = changes.array_windows().any(|[a, b]| !links_to(a, b));
                match wrong {
                    Some(decided) => {
                        Err(format!("view {} is sent with a wrong digest", decided.change.makes()))
                    }
                    None if broken => Err(String::from("changes are sent that don't follow from each other")),
                    None => Ok(()),
                }
            }
            _ => Ok(()),
        }
    }
}

fn links_to(first: &Decided, second: &Decided) -> bool {
    second.change.base == first.change.makes() && second.change.base_digest == first.digest
}

#[cfg(test)]
mod tests {
    use gms_core::evidence::Verdict;

    use super::super::testing::{assert_breaks, evidence, first, formed, id, installed, removal, view};
    use super::*;

    #[test]
    fn the_next_view_is_fine_and_the_same_again_is_not() {
        let world = formed(3);
        let (look, base) = (world.look(), view(&world));
        let next = installed(&base, &removal(&world, evidence(&world, Verdict::Silent)));
        let mut observer = ViewsGoOn::default();
        assert_eq!(observer.step(look, 0, &StepKind::Event(&first(&base))), Ok(()));
        assert_eq!(observer.step(look, 0, &StepKind::Event(&next)), Ok(()));
        let error = observer.step(look, 0, &StepKind::Event(&next)).unwrap_err();
        assert!(error.starts_with("m0 went from view"), "{error}");
    }

    #[test]
    fn a_view_without_its_installer_is_seen() {
        let world = formed(3);
        let next = installed(&view(&world), &removal(&world, evidence(&world, Verdict::Silent)));
        let error = ViewsGoOn::default().step(world.look(), 2, &StepKind::Event(&next)).unwrap_err();
        assert!(error.ends_with("without itself"), "{error}");
    }

    #[test]
    fn a_view_that_does_not_follow_from_what_changed_is_seen() {
        let world = formed(3);
        let (look, base) = (world.look(), view(&world));
        let left = Change { left: vec![id(&world, 2)], ..Change::empty(&base, id(&world, 0)) };
        let Event::ViewInstalled(next) = installed(&base, &left) else { unreachable!() };
        let told = Event::ViewInstalled(Arc::new(ViewChange { left: Vec::new(), ..(*next).clone() }));
        let mut observer = ViewsGoOn::default();
        observer.step(look, 0, &StepKind::Event(&first(&base))).unwrap();
        assert_breaks(observer.step(look, 0, &StepKind::Event(&told)), "what changed makes it");
    }
}
