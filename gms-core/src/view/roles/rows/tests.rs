use fastrand::Rng;

use super::*;
use crate::model::roles::job::{Class, JobRecord};
use crate::roles::testing::tenants;
use crate::testing::*;
use crate::view::ChangeError;
use crate::view::roles::decoded::JobChange;

/// The rule on a plain list, without pages. All builds must come to the same table.
fn plainly_changed(rows: &[RoleRow], changes: &[RoleChange], view: &View) -> Option<Vec<RoleRow>> {
    let mut next = rows.to_vec();
    for RoleChange { role: name, owner, to } in changes {
        let role = owner.map(|owner| RoleRow { name: name.clone(), owner, since: view.id, to: *to });
        match (rows.iter().position(|row| row.name == *name), role) {
            (Some(place), None) => next[place].to = *to,
            (Some(place), Some(role)) => next[place] = role,
            (None, role) => next.push(role?),
        }
    }
    let wanted: BTreeSet<_> = view.records().flat_map(|m| &m.roles).map(|request| &*request.role).collect();
    let is_wanted = |name| wanted.contains(name) || shard_of(name).is_some_and(|it| wanted.contains(it.0));
    let mut next: Vec<_> =
        next.iter().filter(|row| row.owner != Owner::Free || is_wanted(&row.name)).cloned().collect();
    next.sort_by(|one, other| one.name.cmp(&other.name));
    let is_owned =
        |row: &RoleRow| row.member().map_or_else(|| row.to.is_none(), |owner| view.contains(&owner));
    (next.is_sorted_by(|one, other| one.name < other.name) && next.iter().all(is_owned)).then_some(next)
}

fn some_name(rng: &mut Rng) -> String {
    match rng.u8(..8) {
        0..4 => format!("job{}", rng.u8(..)),
        4..7 => format!("tenants/{}", rng.u8(..)),
        _ => format!("tenants/{}/1", rng.u8(..4)),
    }
}

/// Mostly one that fits, with new requests of one member, and sometimes the same role twice.
fn some_change(view: &View, rng: &mut Rng) -> Change {
    let mut change = Change::empty(view, id(0));
    let mut record = view.member(&id(rng.u8(..4))).unwrap().clone();
    record.version += 1;
    record.drains = rng.u8(..4) == 0;
    let names: BTreeSet<_> = (0..rng.u8(..60) >> rng.u8(..5)).map(|_| some_name(rng)).collect();
    record.roles =
        names.into_iter().map(RoleRequest::new).chain((rng.u8(..3) == 0).then(|| tenants(9))).collect();
    change.updated.push(Arc::new(record));
    for _ in 0..rng.u8(..40) >> rng.u8(..5) {
        let again = change.roles.last().filter(|_| rng.u8(..20) == 0).map(|last| last.role.clone());
        let name = again.unwrap_or_else(|| some_name(rng));
        change.roles.push(match rng.u8(..100) {
            0 => RoleChange::owner(name, Owner::Member(id(9))),
            1..4 => RoleChange::to(name, Some(id(1))),
            4..10 => RoleChange::owner(name, Owner::Blocked),
            10..35 => RoleChange::owner(name, Owner::Free),
            35..40 => RoleChange::owner(name, Owner::Member(id(3))),
            _ => RoleChange::owner(name, Owner::Member(id(rng.u8(..3)))),
        });
    }
    let names: BTreeSet<_> = (0..rng.u8(..3)).map(|_| format!("job{}", rng.u8(..))).collect();
    let state = |rng: &mut Rng| (rng.u8(..4) > 0).then(|| (Class::Job, JobRecord::default()));
    let jobs: Vec<_> = names.into_iter().map(|role| JobChange { role, state: state(rng) }).collect();
    change.roles.extend(view.job_rows(&jobs));
    change
}

/// Pairs of views, with tables of several pages. Checks each change against the plain rule.
fn history() -> Vec<(View, View)> {
    let (mut rng, mut view, mut pairs) = (Rng::with_seed(1), view_of(4), Vec::new());
    for _ in 0..500 {
        let change = some_change(&view, &mut rng);
        let members = view.apply(&Change { roles: Vec::new(), ..change.clone() }).unwrap();
        let expected = match view.roles.as_slice() {
            rows if change.roles.is_empty() => Some(rows.to_vec()),
            rows => plainly_changed(rows, &change.roles, &members),
        };
        let next = view.apply(&change).ok();
        assert_eq!(next.as_ref().map(|next| next.roles.as_slice().to_vec()), expected);
        if let Some(next) = next {
            pairs.push((std::mem::replace(&mut view, next.clone()), next));
        }
    }
    assert!((250..450).contains(&pairs.len()), "{} changes fit", pairs.len());
    assert!(view.job_count() > 2 * RoleRow::PAGE_MAX && view.role_count() > 4 * RoleRow::PAGE_MAX);
    pairs
}

#[test]
fn pages_answer_like_one_table() {
    for (_, view) in history() {
        let roles = || view.roles().iter();
        assert!(view.is_plausible() && view.each_role().eq(roles()));
        assert!(roles().all(|role| view.role(&role.name) == Some(role)));
        assert!(view.roles_of(id(3)).eq(roles().filter(|role| role.member() == Some(id(3)))));
        assert!(view.blocked_roles().eq(roles().filter(|role| role.owner == Owner::Blocked)));
        assert_eq!(
            view.role_owners().collect::<BTreeSet<_>>(),
            roles().filter_map(RoleRow::member).collect()
        );
        let is_shard = |role: &&RoleRow| shard_of(&role.name).is_some_and(|(group, _)| group == "tenants");
        assert!(view.shards("tenants").map(|(_, role)| role).eq(roles().filter(is_shard)));

        let drains = |role: &RoleRow| view.owner_record(&role.name).is_some_and(|owner| owner.drains);
        let mut handovers: Vec<_> = view.handovers().collect();
        handovers.sort_by_key(|role| &role.name);
        assert!(handovers.into_iter().eq(roles().filter(|role| role.to.is_some() || drains(role))));

        assert_eq!(view.remembered_jobs().count(), view.job_record_rows().len());
        assert!(view.remembered_jobs().all(|job| view.remembered_job(&job.role) == Some(job)));
        assert_eq!(view.remembered_job("job"), None);
    }
}

#[test]
fn two_views_differ_only_in_their_own_pages() {
    for (old, new) in history() {
        assert_eq!(old.has_same_job_rows(&new), old.job_record_rows() == new.job_record_rows());
        for (one, other) in [(&old, &new), (&new, &old)] {
            let roles = one.each_role().filter(|role| other.role(&role.name) != Some(role));
            assert!(one.roles_unlike(other).eq(roles));
            let jobs = one.remembered_jobs().filter(|job| other.remembered_job(&job.role) != Some(job));
            assert!(one.jobs_unlike(other).eq(jobs));
        }
    }
}

fn with_roles(view: &View, numbers: std::ops::Range<usize>, owner: u8) -> Result<View, ChangeError> {
    let roles = numbers.map(|n| RoleChange::owner(format!("job{n}"), Owner::Member(id(owner)))).collect();
    view.apply(&Change { roles, ..Change::empty(view, id(0)) })
}

#[test]
fn a_change_copies_one_page() {
    let full = with_roles(&view_of(3), 0..ROLES_MAX, 1).unwrap();
    let next = with_roles(&full, 7..8, 2).unwrap();
    assert_eq!(next.roles.apart_from(&full.roles).count(), RoleRow::PAGE_MAX);
    assert_eq!(with_roles(&full, ROLES_MAX..ROLES_MAX + 1, 2), Err(ChangeError::Roles));
}

#[test]
fn a_member_that_goes_keeps_no_role() {
    let view = with_roles(&with_roles(&view_of(3), 0..300, 1).unwrap(), 7..8, 2).unwrap();
    let leave = |roles| view.apply(&Change { left: vec![id(2)], roles, ..Change::empty(&view, id(0)) });
    assert_eq!(leave(Vec::new()), Err(ChangeError::Roles));
    assert_eq!(leave(vec![RoleChange::owner("job100", Owner::Blocked)]), Err(ChangeError::Roles));
    assert_eq!(leave(vec![RoleChange::owner("job7", Owner::Blocked)]).map(|next| next.len()), Ok(2));
}
