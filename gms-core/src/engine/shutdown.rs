//! Decides when a member that shuts down may leave the cluster.
//!
//! A member *drains* to ask its jobs to stop, and waits for a view in which it owns no role. Its jobs
//! may run only while it has a *lease*, which a majority of the seeds (the voting members) renews.
//!
//! The hard case is a whole cluster that stops at once. Idle seeds would leave first, and so cancel
//! the jobs that others are finishing. So each member first waits for the view that shows its own
//! drain. Views are ordered, so a seed sees there whether the seeds that don't drain are still a
//! majority. If they are not, it stays until all draining owners have finished.

use crate::member::{Member, MemberId};
use crate::time::Timestamp;
use crate::view::View;

/// The wait between a member's drain and its leave.
#[derive(Clone, Copy, Debug)]
pub struct Shutdown {
    me: MemberId,
    /// Signals reach the members at slightly different times. Until then, an owner that does not
    /// drain may still start to. It counts from the view with our own drain, since on busy hosts
    /// the others' drains take as long to be decided.
    gathers_until: Option<Timestamp>,
}

impl Shutdown {
    /// Starts the wait of a member that has just asked to drain.
    pub const fn new(me: MemberId) -> Self {
        Self { me, gathers_until: None }
    }

    /// Whether the member may leave. Ask again with each view, and at [`Self::poll_timeout`].
    pub fn may_leave(&mut self, now: Timestamp, view: Option<&View>) -> bool {
        let Some(view) = view else { return true };
        // A view from before our own drain can't tell whether the cluster needs our vote.
        if !drains(view, &self.me) {
            return false;
        }
        let until = *self.gathers_until.get_or_insert_with(|| now + view.timing().member_timeout / 4);
        !dependants(view, self.me).any(|owner| owner.drains || now < until)
    }

    /// Returns when the answer may change without a new view.
    pub fn poll_timeout(&self, now: Timestamp) -> Option<Timestamp> {
        self.gathers_until.filter(|until| now < *until)
    }
}

fn drains(view: &View, member: &MemberId) -> bool {
    view.member(member).is_some_and(|member| member.drains)
}

/// Returns the owners whose turns may end if `me` leaves now.
fn dependants(view: &View, me: MemberId) -> impl Iterator<Item = &Member> {
    let is_needed = view.is_voter(&me) && !view.is_majority(|id| *id != me && !drains(view, id));
    let owners = view.roles().iter().filter_map(|role| view.member(&role.member()?));
    owners.filter(move |owner| is_needed || owner.id == me)
}
