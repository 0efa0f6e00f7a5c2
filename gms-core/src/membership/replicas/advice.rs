//! What the operator of a waiting replica should do, in the same words for the log, status and the doctor.
//!
//! A replica behind a firewall can't tell a working cluster from none, and a bootstrap there starts a
//! second one. So the advice names only the form of the command that refuses unexpected silence. It
//! never fills in the silent addresses, which the operator would then vouch for without a look.

use std::net::SocketAddr;

use crate::diagnosis::mismatch::Mismatch;
use crate::diagnosis::{OwnSettings, ReplicaStage, UNRESOLVED_ADVICE};

use super::report::{LoopbackName, ReplicaReport, Wait};

/// Why nobody can join a working cluster, and what to do.
pub const DEAD_END: (&str, &str) = (
    "--join leads to no member, so new replicas can't find this cluster",
    "give --join a name that lists the running replicas, or their present addresses",
);

/// Says how to start a cluster, and when not to. A replica that never votes refuses the command.
pub fn bootstrap_advice(may_vote: bool, has_silent: bool) -> String {
    let place = if may_vote { "" } else { " at a replica that may vote" };
    if has_silent {
        format!(
            "check the network and the firewall; only if the replicas that don't answer are permanently off, name \
             them in gms bootstrap --lost ADDRESS,…{place}: if they are merely cut off, jobs run twice"
        )
    } else {
        format!(
            "run gms bootstrap --lost none{place}, but only if any other replicas are permanently off: if --join \
             merely omits them, jobs run twice"
        )
    }
}

impl ReplicaReport {
    /// Whether any replica that a bootstrap would have to reckon with does not answer.
    pub fn has_silent(&self) -> bool {
        self.census.as_ref().is_some_and(|census| !census.doubts.silent.is_empty())
    }

    /// Says which of this replica's settings is not in force, and what to do.
    pub fn explain_timing(&self) -> Option<(String, String)> {
        let (conflict, holdout) = self.other_timing.as_ref()?;
        let what = format!(
            "This member sets --{} {}, but uses the cluster's {} until all members set the same timing.",
            conflict.knob, conflict.joiner, conflict.cluster
        );
        let next = holdout.as_ref().map_or_else(
            || "wait a few member timeouts; if this stays, set --member-timeout too".into(),
            |name| format!("finish the rollout: {name} lacks this timing"),
        );
        Some((what, next))
    }

    /// Returns a few sentences on the second cluster, and what to do.
    pub fn explain_second_cluster(&self, members_only: bool) -> Option<(String, &'static str)> {
        let (at, meeting) = (self.second_cluster?, self.meeting.as_ref()?);
        let harm = if members_only { "the lists differ" } else { "jobs may run twice" };
        let (id, younger) = (meeting.cluster, if meeting.is_younger { "That" } else { "This" });
        let what = format!(
            "A second cluster of this name ({id}) works at {at}, so {harm}. {younger} one is younger"
        );
        Some(match &meeting.obstacle {
            Some(obstacle) => (format!("{what}, but can't join the older: {obstacle}."), obstacle.advice()),
            None => (format!("{what}, and is about to join the older."), "wait a few member timeouts"),
        })
    }

    /// Returns the name that hides the other replicas, if this one waits for want of them.
    fn misleading_name(&self) -> Option<&LoopbackName> {
        self.loopback.as_ref().filter(|_| self.census.is_some() || self.waits_for == Some(Wait::Unlisted))
    }

    /// Returns how far the replica has come, if it waits.
    pub fn stage(&self) -> Option<ReplicaStage> {
        Some(match self.waits_for.as_ref()? {
            Wait::Joining(at) => ReplicaStage::Joining(*at),
            Wait::Voters => ReplicaStage::VotersAnswer,
            _ => ReplicaStage::Other,
        })
    }

    /// Returns the first listed process with other settings.
    pub fn mismatch(&self, own: &OwnSettings) -> Option<(SocketAddr, Mismatch)> {
        match (self.misfits.first(), &self.waits_for) {
            (Some((at, answer)), _) => Some((*at, Mismatch::of(own, answer)?)),
            // A process with fixed voters answers as any other does, so it is no misfit.
            (None, Some(Wait::Mismatch(at))) => {
                Some((*at.first()?, Mismatch::JoinKind { is_replica: false }))
            }
            (None, _) => None,
        }
    }

    /// Says what the replica waits for. Unlike [`Wait`] alone, it knows which names are at fault.
    pub fn explain_wait(&self, own: &OwnSettings) -> Option<String> {
        if let Some(name) = self.misleading_name() {
            return Some(name.to_string());
        }
        Some(match (self.waits_for.as_ref()?, &self.unresolved[..]) {
            (Wait::Unresolved, [name]) => format!("{name} in --join does not resolve"),
            (Wait::Unresolved, all @ [_, ..]) => {
                format!("{} in --join don't resolve", crate::seeds::names(all))
            }
            (Wait::Mismatch(_), _) if let Some((at, mismatch)) = self.mismatch(own) => {
                mismatch.advice_on(at, own).what
            }
            (wait, _) => wait.to_string(),
        })
    }

    /// Returns what an operator can do, unless the wait should end by itself.
    pub fn advice(&self, own: &OwnSettings, may_vote: bool) -> Option<String> {
        let bootstrap = bootstrap_advice(may_vote, self.has_silent());
        if let Some(name) = self.misleading_name() {
            return Some(format!("{}; or {bootstrap}", name.advice()));
        }
        Some(match self.waits_for.as_ref()? {
            Wait::NoCluster => bootstrap,
            Wait::LostMajority { .. } => format!("bring the voters back; or {bootstrap}"),
            Wait::Silent(_) => format!("start a replica there, or take it out of DNS and --join; or {bootstrap}"),
            Wait::TooFew { .. } => format!("start more replicas; or {bootstrap}"),
            Wait::Unresolved => UNRESOLVED_ADVICE.into(),
            Wait::Unlisted => {
                "wait, because DNS can take a minute; if this lasts, add this replica to DNS, or check --advertise".into()
            }
            Wait::OtherFamily(_) => {
                "give this host an address of the cluster's IP version, use --bind [::], and check --advertise".into()
            }
            Wait::OtherSite(_) => {
                "take that address out of --join and DNS, and start this replica's voters; or, to join that cluster now, restart with an empty --state-dir".into()
            }
            Wait::Mismatch(_) => self.mismatch(own)?.1.step(own),
            Wait::Disk => "wait, or repair --state-dir".into(),
            Wait::LastChance(_) => "if any other replica may still run, interrupt the bootstrap now".into(),
            Wait::Looking | Wait::Founding | Wait::Joining(_) | Wait::Voters | Wait::DnsLag | Wait::RollCall(_) => return None,
        })
    }
}
