//! The loop's part in seeds: resolving the names of the list that the node uses.

use crate::event::StopReason;
use crate::input::{Command, Input};
use crate::time::Timestamp;

use super::Driver;

impl Driver {
    /// Resolves what the node's seed list names, and hands over where the names lead.
    pub(super) fn take_seeds(&mut self, now: Timestamp) {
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
}
