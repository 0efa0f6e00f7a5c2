//! Folds the shards of each group into one row for display. In the API, each shard is a [`Role`] of its own.

use std::collections::BTreeMap;

use crate::Role;

/// One role, or all shards of a group.
#[derive(Debug)]
pub struct Row<'a> {
    /// The role, or the shard that most needs attention.
    pub worst: &'a Role,
    /// The name of the group, and its shards.
    pub group: Option<(&'a str, Vec<&'a Role>)>,
}

/// Keeps the order, with each group in the place of its first shard. A crontab is no job, and is left out.
pub fn fold(roles: &[Role]) -> Vec<Row<'_>> {
    let mut rows: Vec<Row<'_>> = Vec::new();
    let mut places = BTreeMap::new();
    for role in roles.iter().filter(|role| !role.is_crontab()) {
        let Some(name) = role.shard_of.as_deref() else {
            rows.push(Row { worst: role, group: None });
            continue;
        };
        let place = *places.entry(name).or_insert(rows.len());
        if place == rows.len() {
            rows.push(Row { worst: role, group: None });
        }
        let row = &mut rows[place];
        row.group.get_or_insert_with(|| (name, Vec::new())).1.push(role);
        if severity(role) > severity(row.worst) {
            row.worst = role;
        }
    }
    rows
}

/// Ranks a shard: having no owner is worse than having problems.
fn severity(role: &Role) -> (bool, bool) {
    (role.owner.is_none(), role.job.as_ref().is_some_and(|job| !job.problems.is_empty()))
}
