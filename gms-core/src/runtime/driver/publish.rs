//! The loop tells handles where the member stands.

use std::sync::Arc;

use crate::event::{State, StopReason};
use crate::runtime::shared::Published;
use crate::view::View;

use super::Driver;

impl Driver {
    /// Tells handles where the member stands: before anything of this turn goes out, so that it is isolated for its
    /// application before others can act on what it says.
    //= docs/protocol.md#st-3
    pub(super) fn publish(&mut self) {
        if !self.life.is_running() {
            return self.publish_out(self.life.state_between(), None);
        }
        let state = self.node.state();
        let view = self.node.view().filter(|_| state != State::Excluded);
        let known = self.shared.published().view.clone();
        let is_new = |view: &&Arc<View>| !known.is_some_and(|known| Arc::ptr_eq(&known, view));
        if let Some(view) = view.filter(is_new) {
            self.life.remember(view);
            self.warnings.handle_view(self.last_now, view);
            if let Some(file) = &mut self.token_file {
                file.store(view.token());
            }
            self.seeds_changed = true;
        }
        let (me, view, lease) = (Arc::clone(&self.me), view.cloned(), self.node.lease());
        self.show(Published { me, view, state, lease, stopped: None });
    }

    /// Tells handles that the member is in no view.
    pub(super) fn publish_out(&self, state: State, stopped: Option<StopReason>) {
        let me = Arc::clone(&self.me);
        self.show(Published { me, view: None, state, lease: None, stopped });
    }

    fn show(&self, published: Published) {
        let view = published.view.clone();
        self.shared.publish(published);
        self.views.send_if_modified(|seen| {
            let is_other = seen.as_ref().map(Arc::as_ptr) != view.as_ref().map(Arc::as_ptr);
            *seen = view;
            is_other
        });
    }
}
