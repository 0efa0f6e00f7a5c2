//! A map that forgets its oldest entries.
//!
//! Invariants record ballots and votes in it, so that their memory stays bounded in a long run.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::ops::Deref;

/// A map that keeps the `MAX` keys that came last.
///
/// The keys start with a cluster's random tag. So the smallest key may be the newest, and says
/// nothing about what can be forgotten.
#[derive(Debug)]
pub(super) struct Recent<K, V = (), const MAX: usize = 8_192> {
    map: BTreeMap<K, V>,
    oldest_first: VecDeque<K>,
}

impl<K: Ord + Copy, V, const MAX: usize> Recent<K, V, MAX> {
    /// Returns the value of `key`, which is `value` if the key is new.
    pub(super) fn note(&mut self, key: K, value: V) -> &mut V {
        if self.oldest_first.len() > MAX
            && let Some(oldest) = self.oldest_first.pop_front()
        {
            self.map.remove(&oldest);
        }
        let entry = self.map.entry(key);
        if matches!(entry, Entry::Vacant(_)) {
            self.oldest_first.push_back(key);
        }
        entry.or_insert(value)
    }
}

impl<K, V, const MAX: usize> Default for Recent<K, V, MAX> {
    fn default() -> Self {
        Self { map: BTreeMap::new(), oldest_first: VecDeque::new() }
    }
}

impl<K, V, const MAX: usize> Deref for Recent<K, V, MAX> {
    type Target = BTreeMap<K, V>;

    fn deref(&self) -> &Self::Target {
        &self.map
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_oldest_key_goes_not_the_smallest() {
        let mut recent = super::Recent::<u8, (), 2>::default();
        [7, 8, 9, 1, 2, 2].into_iter().for_each(|key| _ = recent.note(key, ()));
        assert_eq!(recent.keys().copied().collect::<Vec<_>>(), [1, 2]);
    }
}
