//! Finds what went wrong for healthy members in a run of `gms-bench scale`.
//!
//! A member is *healthy* until a fault hits it. A *place* is a member's index.

use std::collections::BTreeMap;

use super::crowd::Seen;

/// The places of the harmed members, each with the time.
#[derive(Debug, Default)]
pub(crate) struct Harm {
    pub(crate) removed: BTreeMap<usize, u64>,
    pub(crate) isolated: BTreeMap<usize, u64>,
    /// Has an entry for each healthy member that got the warning.
    pub(crate) false_warnings: Vec<(usize, u64)>,
}

impl Harm {
    /// `lost_at` says when each victim was hit.
    pub(crate) fn of(all: &[Seen], lost_at: &BTreeMap<usize, u64>) -> Self {
        let was_healthy = |place: usize, at: u64| lost_at.get(&place).is_none_or(|lost| at < *lost);
        let mut harm = Self::default();
        for (me, seen) in all.iter().enumerate() {
            // A host that is cut off rightly misses everybody.
            let is_false = |&(peer, at): &(usize, u64)| was_healthy(me, at) && was_healthy(peer, at);
            for (peer, at) in seen.first_removed_at.iter().map(|(peer, at)| (*peer, *at)).filter(is_false) {
                harm.removed.entry(peer).and_modify(|first| *first = at.min(*first)).or_insert(at);
            }
            harm.isolated.extend(seen.isolated_at.map(|at| (me, at)).filter(is_false));
            harm.false_warnings.extend(seen.warnings.iter().copied().filter(is_false));
        }
        harm
    }

    /// The time, place and description of each entry.
    pub(crate) fn entries(self) -> Vec<(u64, usize, &'static str)> {
        let entry = |what| move |(place, at)| (at, place, what);
        let removed = self.removed.into_iter().map(entry("was removed"));
        let isolated = self.isolated.into_iter().map(entry("was isolated"));
        removed
            .chain(isolated)
            .chain(self.false_warnings.into_iter().map(entry("was called quiet")))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_precedes_a_fault_is_harm() {
        let seen = |peer, at| Seen {
            first_removed_at: [(peer, at)].into(),
            isolated_at: Some(at),
            warnings: vec![(peer, at)],
            ..Seen::default()
        };
        let harm = Harm::of(&[seen(3, 9), seen(3, 8), seen(3, 11), seen(0, 12)], &[(3, 10)].into());
        assert_eq!(Vec::from_iter(harm.removed), [(3, 8)]);
        assert_eq!(Vec::from_iter(harm.isolated), [(0, 9), (1, 8), (2, 11)]);
        assert_eq!(harm.false_warnings, [(3, 9), (3, 8)]);
    }
}
