//! [`Gms::shut_down`]: lets jobs finish, and then leaves the cluster.
//!
//! A member *drains* to ask its jobs to stop, and waits for a view (the agreed cluster state) in
//! which it owns no role. Its jobs may run only while it has a *lease*, which a majority of the
//! seeds (the voting members) renews.
//!
//! The hard case is a whole cluster that stops at once. Idle seeds would leave first, and so cancel
//! the jobs that others are finishing. So each member first waits for the view that shows its own
//! drain. Views are ordered, so a seed sees there whether the seeds that don't drain are still a
//! majority. If they are not, it stays until all draining owners have finished.

use std::time::Duration;

use crate::event::StopReason;
use crate::member::{Member, MemberId};
use crate::runtime::alarm;
use crate::runtime::handle::Gms;
use crate::view::View;

impl Gms {
    /// Asks this member's jobs to stop, waits for them for at most `grace`, and then
    /// [leaves](Self::leave).
    ///
    /// Keep polling the jobs meanwhile, for example in tasks of their own. The wait ends as soon as
    /// all turns are released, or the lease ends.
    ///
    /// Any number of members may call this together. A seed whose vote the cluster needs also waits
    /// for the jobs of others that shut down. It gives them a quarter of the member timeout to
    /// start doing so.
    ///
    /// # Cancel safety
    ///
    /// If you drop the future before the member leaves, it stays [drained](Self::drain).
    #[doc(alias = "shutdown")]
    pub async fn shut_down(&self, grace: Duration) -> StopReason {
        let lease = self.lease();
        tokio::select! {
            () = self.drain_and_wait() => {}
            // All turns end with the lease, and no view may ever show that.
            () = lease.ended() => {}
            () = alarm::sleep(grace) => {}
        }
        self.leave().await
    }

    /// The wait of [`Self::shut_down`], without its limits.
    #[doc(hidden)]
    pub async fn drain_and_wait(&self) {
        let (Ok(()), Some(view)) = (self.drain().await, self.view()) else { return };
        let (me, mut views) = (self.me().id, self.watch_view());
        // Signals reach the members at slightly different times.
        let all_drain = |view: &View| drains(view, &me) && dependants(view, me).all(|owner| owner.drains);
        tokio::select! {
            _ = views.wait_for(|view| view.as_deref().is_none_or(all_drain)) => {}
            () = alarm::sleep(view.timing().member_timeout / 4) => {}
        }
        // A view from before our own drain can't tell whether the cluster needs our vote.
        let is_busy = |view: &View| {
            !drains(view, &me) || dependants(view, me).any(|owner| owner.drains || owner.id == me)
        };
        // An error says that the member has stopped.
        let _ = views.wait_for(|view| !view.as_deref().is_some_and(is_busy)).await;
    }
}

fn drains(view: &View, member: &MemberId) -> bool {
    view.member(member).is_some_and(|member| member.drains)
}

/// Returns the owners whose turns may end if `me` leaves now.
fn dependants(view: &View, me: MemberId) -> impl Iterator<Item = &Member> {
    let is_needed = view.is_holder(&me) && !view.is_majority(|id| *id != me && !drains(view, id));
    let owners = view.roles().iter().filter_map(|role| view.member(&role.member()?));
    owners.filter(move |owner| is_needed || owner.id == me)
}
