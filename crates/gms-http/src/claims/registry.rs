//! Values under random ids. A client can't guess another's, or hit one by chance after a restart.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::problem::Problem;

pub(super) struct Registry<T>(Arc<Mutex<BTreeMap<String, T>>>);

/// Keeps one value registered.
pub(super) struct Entry<T> {
    pub(super) id: String,
    registry: Registry<T>,
}

impl<T> Registry<T> {
    pub(super) fn insert(&self, value: T) -> Result<Entry<T>, Problem> {
        let mut bytes = [0; 16];
        getrandom::fill(&mut bytes).map_err(|error| {
            let detail = format!("this member gets no random numbers ({error}): use another member");
            Problem::unavailable(detail)
        })?;
        let id = format!("{:032x}", u128::from_ne_bytes(bytes));
        self.values().insert(id.clone(), value);
        Ok(Entry { id, registry: Self(Arc::clone(&self.0)) })
    }

    pub(super) fn find(&self, id: &str) -> Option<T>
    where
        T: Clone,
    {
        self.values().get(id).cloned()
    }

    pub(super) fn len(&self) -> usize {
        self.values().len()
    }

    fn values(&self) -> MutexGuard<'_, BTreeMap<String, T>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<T> Default for Registry<T> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<T> Drop for Entry<T> {
    fn drop(&mut self) {
        self.registry.values().remove(&self.id);
    }
}
