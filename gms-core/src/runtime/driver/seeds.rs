//! The loop's part in seeds: resolving, storing and changing the list that the node uses.

use crate::event::StopReason;
use crate::input::{Command, Input};
use crate::membership::seed_plan::{SeedProgress, Target};
use crate::runtime::errors::{CommandError, SeedsError};
use crate::seeds::SeedList;
use crate::time::Timestamp;

use super::Driver;

impl Driver {
    /// Resolves what the node's seed list names, and hands over where the names lead.
    pub(super) fn take_seeds(&mut self, now: Timestamp) {
        self.store_seeds();
        // A free process takes over lists without a view.
        if self.life.is_running() && self.resolved != self.node.seeds().names() {
            self.resolved = self.node.seeds().names().to_vec();
            self.seeds_changed = true;
        }
        if !std::mem::take(&mut self.seeds_changed) {
            return;
        }
        if let Err(error) = self.resolver.follow(self.node.seeds().names()) {
            tracing::error!(target: "gms::seed_unresolved", %error, "the system gives no thread to resolve names");
        }
        let found = self.resolver.addresses();
        let shared = self.resolver.shared_names();
        // A change in DNS must not end a member that works.
        if let Some(name) = shared.first().filter(|_| !self.life.has_joined()) {
            self.ended = Some(StopReason::SharedSeedName(name.clone()));
            return;
        }
        self.warnings.set_shared_names(shared);
        if !found.is_empty() {
            self.hand_over(now, Input::Command(Command::SeedAddresses(found)));
        }
    }

    fn store_seeds(&mut self) {
        let (Some(store), Some(view)) = (&mut self.seed_store, self.node.view()) else { return };
        store.store(view, self.node.lease().is_some());
        if let Some(list) = store.stored() {
            self.node.handle_seeds_stored(list);
        }
    }

    pub(super) fn handle_seeds_stored(&mut self, outcome: Result<SeedList, String>) {
        if let Some(store) = &mut self.seed_store {
            store.handle_outcome(outcome);
        }
    }

    pub(super) fn step_seeds(&mut self, now: Timestamp, target: Target) -> Result<SeedProgress, SeedsError> {
        self.can_command(&self.me.id)?;
        let progress = self.node.step_seeds(now, target).ok_or(CommandError::NotNow)?;
        self.collect();
        Ok(progress?)
    }
}
