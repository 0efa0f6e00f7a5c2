//! The roles that a piece of work has to look at.
//!
//! Most views pass a lock on, or record a job's run. Among a thousand idle jobs, such a view must not
//! cost a pass over all of them. So each part that follows the roles collects the names that have
//! changed since its last pass, and visits only those.
//!
//! Names are kept only for changes that can't affect another role. Everything else is [`Scope::All`],
//! which is always right, and only slower.

use std::collections::BTreeSet;

/// A scope with more names becomes [`Scope::All`]. That bounds a scope which nobody takes.
const NAMES_MAX: usize = 2_048;
/// Up to this many roles, debug builds compare each partial pass with a full one.
pub(crate) const COMPARED_MAX: usize = 64;

/// All roles, or some by name.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) enum Scope {
    #[default]
    All,
    Named(BTreeSet<String>),
}

impl Scope {
    pub(crate) const NONE: Self = Self::Named(BTreeSet::new());

    /// Returns the names, or `None` for all roles.
    pub(crate) const fn names(&self) -> Option<&BTreeSet<String>> {
        match self {
            Self::All => None,
            Self::Named(names) => Some(names),
        }
    }

    pub(crate) fn add(&mut self, role: &str) {
        let Self::Named(names) = self else { return };
        if !names.contains(role) {
            names.insert(role.to_owned());
        }
        if names.len() > NAMES_MAX {
            *self = Self::All;
        }
    }

    pub(crate) fn merge(&mut self, other: &Self) {
        match other {
            Self::All => *self = Self::All,
            Self::Named(names) => names.iter().for_each(|role| self.add(role)),
        }
    }

    /// Returns the scope, and leaves an empty one.
    pub(crate) const fn take(&mut self) -> Self {
        std::mem::replace(self, Self::NONE)
    }
}

/// Returns the items that only `old` has, and those that only `new` has.
///
/// Lists that are not sorted by `is_before` may yield items that both have. The remaining items are
/// always equal, and in the same order.
pub(crate) fn unmatched<T: PartialEq>(
    old: impl IntoIterator<Item = T>,
    new: impl IntoIterator<Item = T>,
    is_before: impl Fn(&T, &T) -> bool,
) -> [Vec<T>; 2] {
    let mut new = new.into_iter().peekable();
    let mut only_old = Vec::new();
    let mut only_new = Vec::new();
    for item in old {
        while let Some(earlier) = new.next_if(|other| *other != item && !is_before(&item, other)) {
            only_new.push(earlier);
        }
        if new.next_if_eq(&item).is_none() {
            only_old.push(item);
        }
    }
    only_new.extend(new);
    [only_old, only_new]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_differences_are_unmatched() {
        assert_eq!(unmatched([1, 2, 4, 6], [0, 2, 3, 6, 7], |a, b| a < b), [vec![1, 4], vec![0, 3, 7]]);
        assert_eq!(unmatched([2, 1], [1, 2], |a, b| a < b), [vec![1], vec![1]]);
    }

    #[test]
    fn too_many_names_stand_for_all() {
        let mut scope = Scope::NONE;
        (0..NAMES_MAX).for_each(|n| scope.add(&n.to_string()));
        assert_eq!(scope.names().map(BTreeSet::len), Some(NAMES_MAX));
        scope.add("one more");
        assert_eq!(scope, Scope::All);
    }
}
