//! Invariant: every survivor drops a crashed process within milliseconds (p-1 in
//! `docs/protocol.md`).
//!
//! A crash needs no timeout. The kernel closes the *watch*, a connection that a peer holds to the
//! process, and refuses new ones. The check is skipped if those signals are hidden, as by a proxy,
//! a firewall or a disconnected host, or if strict crash detection ignores them.
//!
//! `losses.rs` groups simultaneous failures, and has the deadline and the other conditions.

use gms_core::Timestamp;
use gms_core::config::CrashDetection;

use crate::coverage::{Exemption, Tally};
use crate::network::HostState;
use crate::observe::{Look, Observer};
use crate::scenario::Fault;

use super::losses::{Group, Limit, Losses};

/// Waits for each crash's deadline.
#[derive(Debug, Default)]
pub(crate) struct CrashedLeaveAtOnce {
    losses: Losses,
    /// When a fault last reset watch connections, or let them through again.
    watches_reset_at: Timestamp,
    /// When a process last died on a host that was off, where nobody could see its connections
    /// close.
    died_unseen_at: Timestamp,
    tally: Tally,
}

impl CrashedLeaveAtOnce {
    /// The survivors that must have dropped the crashed members, or the reason to skip the check.
    fn witnesses(&self, look: Look<'_>, group: &Group) -> Result<Vec<usize>, Exemption> {
        let witnesses = group.undisturbed_witnesses(look)?;
        let hides = |host: &HostState| host.is_down || host.drops_watches || host.proxy.is_some();
        let is_hidden =
            group.lost.iter().filter_map(|index| look.network.host(look.processes[*index].host())).any(hides);
        // A watcher probes and reconnects at most once per heartbeat interval.
        let was_reset = self.watches_reset_at + look.scenario.member_timeout / 2 >= group.at;
        let is_strict = look.scenario.crash_detection == Some(CrashDetection::Strict);
        // A founder votes alone, so it can outlive all members that could confirm a refusal (fd-21).
        let is_unconfirmed = look.truth.replicas.is_some() && group.lost.len() > 1 && witnesses.len() == 1;
        Exemption::NoSign
            .when(is_hidden || is_unconfirmed || self.died_unseen_at == group.at || was_reset || is_strict)
            .map(|()| witnesses)
    }
}

impl Observer for CrashedLeaveAtOnce {
    fn name(&self) -> &'static str {
        "a crashed process is out within milliseconds"
    }

    fn tally(&self) -> Tally {
        self.losses.with_open(&self.tally)
    }

    fn inflicted(&mut self, look: Look<'_>, fault: &Fault) {
        if matches!(
            fault,
            Fault::Forget { .. } | Fault::Proxy { .. } | Fault::DropWatches { .. } | Fault::Heal
        ) {
            self.watches_reset_at = look.now;
        }
        if let Fault::Crash { host } | Fault::Restart { host, .. } = *fault
            && look.network.is_down(host)
        {
            self.died_unseen_at = look.now;
        }
    }

    fn handled(&mut self, look: Look<'_>, _: usize, _: usize) -> Result<(), String> {
        for group in self.losses.follow(look, Limit::AtOnce) {
            if let Some(witnesses) = self.tally.admit(self.witnesses(look, &group)) {
                group.is_out(look, &witnesses)?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{T, assert_breaks, formed};
    use super::*;

    #[test]
    fn a_crashed_member_that_lingers_is_seen() {
        let mut world = formed(4);
        world.inflict(Fault::Crash { host: 3 });
        let mut observer = CrashedLeaveAtOnce::default();
        let after = |span| Look { now: world.now() + span, ..world.look() };
        assert_eq!(observer.handled(after(T / 10), 0, 0), Ok(()));
        assert_breaks(observer.handled(after(T / 8), 0, 0), "still has m3 in its view");
    }
}
