//! Records when and where a run was too harsh for GMS's time limits to apply.
//!
//! GMS promises, for example, to remove a dead member within 1.25 T, where T is the member timeout.
//! That needs a working network and enough processor time, and members that come and go can delay
//! it. The simulator updates this record after each fault. An invariant consults it before it
//! enforces a deadline, and gets an `Exemption`, the reason to skip the check, if the conditions
//! were not met.
//!
//! The record also lists the safety assumptions that the scenario broke, such as bounded clock
//! drift. That list excuses nothing. It is only added to the text of a violation.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use gms_core::Timestamp;

use crate::coverage::Exemption;
use crate::network::{Host, Network, Place};
use crate::process::{Process, Running};

/// The time of four TCP retransmissions in a row. Even with 2 % loss, about one message in ten
/// million needs more.
const RETRANSMISSIONS: Duration = Duration::from_secs(3);

/// How the conditions changed during a run.
#[derive(Debug, Default)]
pub(crate) struct Conditions {
    /// Each reason to suspend time limits, with its place and the time when it ended. That time is in
    /// the far future while the reason lasts.
    troubles: BTreeMap<(Exemption, Place), Timestamp>,
    /// When packet loss ended, or the far future while it lasts.
    lossy_until: Timestamp,
    /// The same for the loss outside the places in `troubles`.
    mildly_lossy_until: Timestamp,
    /// Hosts that are off the network, or whose process is frozen or *sick* (its application
    /// hangs).
    absent: BTreeSet<Host>,
    /// Hosts that are off the network, and have had a process since they went off.
    down: BTreeSet<Host>,
    /// When the member on a host last returned, left, was expelled or fell sick.
    churn: BTreeMap<Host, Timestamp>,
    /// When a firewall or a dead proxy last refused traffic to each host. Peers can mistake that
    /// for a crash.
    false_refusals: BTreeMap<Host, Timestamp>,
    broken_assumptions: BTreeSet<&'static str>,
}

impl Conditions {
    /// Updates the record after a fault. `t` is the member timeout.
    pub(crate) fn update(&mut self, now: Timestamp, t: Duration, network: &Network, processes: &[Process]) {
        let living = || processes.iter().filter(|process| process.exists());
        self.troubles.values_mut().for_each(|until| *until = now.min(*until));
        let starved = living().filter(|process| matches!(process.running, Running::Starved { .. }));
        let starved = starved.map(|process| (Exemption::Starved, Place::Host(process.host)));
        let bad = network.bad_places(t).into_iter().map(|place| (Exemption::BadNetwork, place));
        self.troubles.extend(bad.chain(starved).map(|trouble| (trouble, Timestamp::FAR_FUTURE)));
        let end = |lasts: bool, old: Timestamp| if lasts { Timestamp::FAR_FUTURE } else { old.min(now) };
        self.lossy_until = end(network.worst_loss() > 0.0, self.lossy_until);
        self.mildly_lossy_until = end(network.has_mild_loss(), self.mildly_lossy_until);
        let is_absent = |process: &&Process| {
            process.running == Running::Stopped || process.is_sick || network.is_down(process.host)
        };
        let was_absent =
            std::mem::replace(&mut self.absent, living().filter(is_absent).map(Process::host).collect());
        let returned = living()
            .map(Process::host)
            .filter(|host| was_absent.contains(host) && !self.absent.contains(host));
        self.churn.extend(returned.map(|host| (host, now)));
        // When a host reconnects, its kernel delivers what the process sent meanwhile. That counts
        // as a return even if the process is frozen or dead by now.
        let reconnected = self.down.extract_if(.., |host| !network.is_down(*host));
        self.churn.extend(reconnected.map(|host| (host, now)));
        self.down.extend(self.absent.iter().filter(|host| network.is_down(**host)));
    }

    /// Whether time limits have applied everywhere, without a break since `since`.
    pub(crate) fn were_fair_since(&self, since: Timestamp) -> Result<(), Exemption> {
        self.troubles.iter().try_for_each(|((reason, _), until)| reason.when(*until > since))
    }

    /// Like `were_fair_since`, but only for `hosts` and the links between them.
    pub(crate) fn were_fair_among(&self, hosts: &[Host], since: Timestamp) -> Result<(), Exemption> {
        self.troubles
            .iter()
            .try_for_each(|((reason, at), until)| reason.when(*until > since && at.affects(hosts)))
    }

    /// Whether links that count as fair have lost packets after `since`.
    pub(crate) fn were_mildly_lossy_since(&self, since: Timestamp) -> bool {
        self.mildly_lossy_until > since
    }

    pub(crate) fn were_lossy_since(&self, since: Timestamp) -> bool {
        self.lossy_until > since
    }

    /// The extra time that a deadline gets if packets were lost after `since`. The protocol repeats
    /// datagrams within T, and TCP backs off.
    pub(crate) fn loss_allowance(&self, since: Timestamp, t: Duration) -> Duration {
        if self.were_lossy_since(since) { t + RETRANSMISSIONS } else { Duration::ZERO }
    }

    pub(crate) fn note_churn(&mut self, now: Timestamp, host: Host) {
        self.churn.insert(host, now);
    }

    pub(crate) fn has_churned(&self, host: Host, since: Timestamp) -> bool {
        self.churn.get(&host).is_some_and(|at| *at >= since)
    }

    pub(crate) fn note_false_refusal(&mut self, now: Timestamp, host: Host) {
        self.false_refusals.insert(host, now);
    }

    pub(crate) fn was_falsely_refused_since(&self, host: Host, since: Timestamp) -> bool {
        self.false_refusals.get(&host).is_some_and(|at| *at >= since)
    }

    pub(crate) fn note_broken_assumption(&mut self, what: &'static str) {
        self.broken_assumptions.insert(what);
    }

    /// Adds the assumptions that the scenario broke to the text of a violation. They may explain
    /// it, but they don't excuse it.
    pub(crate) fn explain(&self, violation: String) -> String {
        if self.broken_assumptions.is_empty() {
            return violation;
        }
        let broken: Vec<&str> = self.broken_assumptions.iter().copied().collect();
        format!("{violation} (the scenario broke an assumption: {})", broken.join("; "))
    }
}
