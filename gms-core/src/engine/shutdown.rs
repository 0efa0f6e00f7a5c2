//! Decides when a member that shuts down may leave the cluster.
//!
//! A member *drains* to ask its jobs to stop, and waits for a view in which it owns no role. Its jobs
//! may run only while it has a *lease*, which a majority of the voters renews.
//!
//! The hard case is a whole cluster that stops at once. Idle seeds would leave first, and so cancel
//! the jobs that others are finishing. So each member first waits for the view that shows its own
//! drain. Views are ordered, so a seed sees there whether the seeds that don't drain are still a
//! majority. If they are not, it stays until all draining owners have finished.
//!
//! An owner may get its signal a little later, so such a seed gives it time to drain. A busy cluster
//! may be slow to decide that drain. So the seed believes that the owner stays only if a view that it
//! requested after that time says so.

use crate::member::{Member, MemberId};
use crate::time::Timestamp;
use crate::view::View;

use super::Engine;

/// The wait between a member's drain and its leave.
#[derive(Clone, Copy, Debug)]
pub struct Shutdown {
    me: MemberId,
    gathering: Option<Gathering>,
}

/// The wait for owners that have not asked to drain yet.
#[derive(Clone, Copy, Debug)]
struct Gathering {
    /// The member that collects their requests.
    coordinator: MemberId,
    until: Timestamp,
    /// Our record's version when we requested the closing view, which will have a newer one.
    closed_at: Option<u32>,
}

impl Shutdown {
    /// Starts the wait of a member that has just asked to drain.
    pub const fn new(me: MemberId) -> Self {
        Self { me, gathering: None }
    }

    /// Whether the member may leave. Ask again with each view, and at short intervals.
    //= docs/protocol.md#vw-14
    pub fn may_leave(&mut self, now: Timestamp, engine: &mut Engine) -> bool {
        let node = &mut engine.node;
        let Some(view) = node.view().cloned() else { return true };
        if node.is_last_view() {
            // Our own jobs may use the rest of the lease, and no vote can extend the others'.
            return view.roles_of(self.me).all(|role| node.turn(&role.name).is_none());
        }
        // A view from before our own drain can't tell whether the cluster needs our vote.
        if !drains(&view, &self.me) {
            return false;
        }
        // Requests to a former coordinator are lost, and their senders need time to repeat them.
        let (coordinator, until) = (view.coordinator().id, now + view.timing().member_timeout / 4);
        self.gathering.take_if(|it| it.coordinator != coordinator);
        let gathering = self.gathering.get_or_insert(Gathering { coordinator, until, closed_at: None });
        if dependants(&view, self.me).next().is_none() {
            return true;
        }
        if now < gathering.until || dependants(&view, self.me).any(|owner| owner.drains) {
            return false;
        }
        let closed_at = *gathering.closed_at.get_or_insert_with(|| node.request_fresh_view());
        node.me().is_newer_than(closed_at)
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
