//! Caches the serving list of each pool until the member list changes.
//!
//! An old member remembers a thousand departures, which each HTTP request would otherwise read.

use std::sync::Arc;

use crate::clock;
use crate::followers::list::MemberList;
use crate::followers::serving::PoolChoice;

/// For how many pools the serving list is cached.
const POOLS_MAX: usize = 32;

/// The results of [`MemberList::choose`] for one edition of the list.
#[derive(Default)]
pub(in crate::runtime) struct Choices {
    edition: Arc<()>,
    /// The tags of each pool, with its serving list.
    pools: Vec<(Vec<(String, String)>, PoolChoice)>,
}

impl Choices {
    pub(in crate::runtime) fn choose(
        &mut self,
        list: &MemberList,
        tags: &[(String, String)],
        listed: &[u32],
    ) -> PoolChoice {
        if !Arc::ptr_eq(&self.edition, &list.edition) {
            self.edition = Arc::clone(&list.edition);
            self.pools.clear();
        }
        if let Some((_, choice)) = self.pools.iter().find(|(pool, _)| pool.as_slice() == tags) {
            return choice.clone();
        }
        let choice = list.choose(clock::now(), tags, listed).unwrap_or_default();
        // While no member serves, the answer also depends on the time and on the follower.
        let is_lasting = !choice.members.is_empty() && choice.warning.is_none();
        if is_lasting && self.pools.len() < POOLS_MAX {
            self.pools.push((tags.to_vec(), choice.clone()));
        }
        choice
    }
}
