//! [`Gms::shut_down`]: lets jobs finish, and then leaves the cluster.
//!
//! The engine's [`Shutdown`] decides how long that takes. This module only does the waiting.

use std::mem::DropGuard;
use std::time::Duration;

use crate::engine::shutdown::Shutdown;
use crate::event::StopReason;
use crate::runtime::alarm;
use crate::runtime::handle::Gms;
use crate::runtime::lease::Lease;
use crate::runtime::request::Request;

/// How often a shutdown looks for progress that no view shows.
const RECHECK: Duration = Duration::from_millis(50);

impl Gms {
    /// Asks this member's jobs to stop, waits for them for at most `grace`, and then
    /// [leaves](Self::leave).
    ///
    /// Keep polling the jobs meanwhile, for example in tasks of their own. The wait ends as soon as
    /// all turns are released, or the lease ends.
    ///
    /// Any number of members may call this together. A seed whose vote the cluster needs also waits
    /// for the jobs of others that shut down. It gives them a quarter of the member timeout to
    /// tell the coordinator. A replica hands over its vote meanwhile.
    ///
    /// # Cancel safety
    ///
    /// If you drop the future while it waits for jobs, the member stays, [drained](Self::drain). The
    /// leave itself can't be cancelled. Without jobs it starts at once, although a replica may then need
    /// seconds to hand over its vote. To keep the choice, call [`drain`](Self::drain) first.
    pub async fn shut_down(&self, grace: Duration) -> StopReason {
        let lease = Lease::current(self.parts().0);
        // The others would otherwise list a replica as leaving for ever, and never let it vote again.
        let cancel = DropGuard::new(self, |gms| {
            gms.parts().1.send(Request::CancelShutdown);
        });
        tokio::select! {
            () = self.drain_and_wait() => {}
            // All turns end with the lease, and no view may ever show that.
            () = lease.ended() => {}
            () = alarm::sleep(grace) => {}
        }
        DropGuard::dismiss(cancel);
        self.leave().await
    }

    /// The wait of [`Self::shut_down`], without its limits.
    pub async fn drain_and_wait(&self) {
        //= docs/protocol.md#rp-8
        self.parts().1.send(Request::Retire);
        let Ok(()) = self.drain().await else { return };
        let (mut shutdown, mut views) = (Shutdown::new(self.me().id), self.watch_view());
        loop {
            let step = self.parts().1.request(|reply| Request::StepShutdown(shutdown, reply));
            let Ok(Some(unfinished)) = step.await else { return };
            shutdown = unfinished;
            tokio::select! {
                // An error says that the member has stopped.
                changed = views.changed() => if changed.is_err() { return },
                () = alarm::sleep(RECHECK) => {}
            }
        }
    }
}
