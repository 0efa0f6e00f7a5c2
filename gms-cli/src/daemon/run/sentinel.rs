//! The sentinel of a member: closes its sockets at the moment it dies, and kills it if it hangs.

use std::time::Duration;

use gms_core::Gms;
use gms_sentinel::Pulse;

use crate::args::SentinelArgs;

/// How often the member shows that it works, within the time that it may hang.
const BEATS: u32 = 5;

/// Starts the sentinel, if it is wanted. The member can do without.
pub(super) fn start(args: &SentinelArgs) {
    if args.no_sentinel {
        return;
    }
    if let Err(error) = gms_sentinel::start(args.hang_timeout) {
        tracing::warn!(
            %error,
            "no sentinel: the others notice a crash later, and nothing ends this member if it hangs"
        );
    }
}

/// Shows the sentinel that the member works, for as long as its protocol loop answers.
pub(super) fn report(gms: Gms, hang_timeout: Duration) {
    let pulse = Pulse;
    pulse.beat();
    tokio::spawn(async move {
        while gms.status().await.is_ok() {
            pulse.beat();
            tokio::time::sleep(hang_timeout / BEATS).await;
        }
    });
}
