//! Invariant: a restart during a rolling upgrade does not lock older members out.
//!
//! A cluster uses the newest wire version that all its members speak, and refuses joiners that lack
//! it. If most voters restart for an upgrade, they bootstrap (*found*) a new cluster, and can't
//! know about older members. So they must lower the version for any that returns during the startup
//! grace period (wr-7 in `docs/protocol.md`).
//!
//! The check fails if a host is refused although it speaks its last cluster's version.

use std::collections::BTreeMap;

use gms_core::event::{JoinRefusal, StopReason};
use gms_core::member::ClusterId;
use gms_core::trace::StepKind;
use gms_core::view::ViewId;
use gms_core::wire::WireVersion;
use gms_core::{Event, Timestamp};

use crate::coverage::{Exemption, Tally};
use crate::network::Host;
use crate::observe::{Look, Observer};
use crate::scenario::Fault;

/// Remembers where each host was a member last, and the version in the newest view of each cluster.
#[derive(Debug, Default)]
pub(crate) struct NobodyIsLockedOut {
    homes: BTreeMap<Host, ClusterId>,
    versions: BTreeMap<ClusterId, (ViewId, WireVersion)>,
    /// When each cluster was first seen, and whether its only voter was off the network during
    /// the grace period.
    foundings: BTreeMap<ClusterId, (Timestamp, bool)>,
    tally: Tally,
}

impl Observer for NobodyIsLockedOut {
    reported_as!("an upgrade locks no member out");

    fn inflicted(&mut self, look: Look<'_>, _: &Fault) {
        for process in look.processes.iter().filter(|it| it.is_up() && look.network.is_down(it.host)) {
            if let Some(view) =
                process.view().filter(|it| it.seeds().len() == 1 && it.is_voter(&process.member.id))
                && let Some((founded, was_offline)) = self.foundings.get_mut(&view.cluster())
            {
                *was_offline |= look.now < *founded + view.timing().removal_silence();
            }
        }
    }

    fn step(&mut self, look: Look<'_>, by: usize, kind: &StepKind<'_>) -> Result<(), String> {
        let process = &look.processes[by];
        match kind {
            StepKind::Event(Event::ViewInstalled(change)) => {
                self.tally.check();
                let (cluster, seen) = (change.view.cluster(), (change.view.id(), change.view.wire_version()));
                self.homes.insert(process.host, cluster);
                let is_offline = change.view.seeds().len() == 1 && look.network.is_down(process.host);
                self.foundings.entry(cluster).or_insert((look.now, is_offline));
                let newest = self.versions.entry(cluster).or_insert(seen);
                *newest = seen.max(*newest);
            }
            StepKind::Event(Event::Stopped { reason: StopReason::JoinFailed(failure) }) => {
                if let Some(JoinRefusal::WireVersion { joiner, cluster: used }) = failure.refusal
                    && let Some(home) = self.homes.get(&process.host)
                    && self.versions[home].1 <= joiner.newest
                    && let Some((founded, was_offline)) = self.founding_besides(home, used)
                {
                    // Only a member that can return during the grace period is sure to get in. A
                    // sole voter can found its cluster while it is off the network, where nobody
                    // reaches it.
                    let was_away = process.runs_since.max(process.born_at) > founded || was_offline;
                    let was_fair = look.truth.conditions.were_fair_since(founded);
                    let Err(exemption) = was_fair.and_then(|()| Exemption::Returned.when(was_away)) else {
                        let name = &process.member.name;
                        return Err(format!("{name} speaks {joiner}, and the new cluster uses {used}"));
                    };
                    self.tally.exempt(exemption);
                }
            }
            _ => {}
        }
        Ok(())
    }
}

impl NobodyIsLockedOut {
    /// The entry in `foundings` of the first cluster after `home` with version `used`. Later
    /// clusters inherit the version from its snapshots.
    fn founding_besides(&self, home: &ClusterId, used: WireVersion) -> Option<(Timestamp, bool)> {
        let others = self.versions.iter().filter(|(other, (_, version))| *other != home && *version == used);
        let times = others.map(|(other, _)| self.foundings[other]);
        times.clone().filter(|at| *at > self.foundings[home]).min().or_else(|| times.max())
    }
}
