//! `gms doctor`: finds a member that advertises another address than the one at which `--join` reaches it.
//!
//! To the other checks, that looks like a firewall. The member judges by the same rules, but the doctor can
//! also probe the coordinator's advertised address.

use std::net::SocketAddr;

use gms_core::diagnosis::{AdvertiseHint, JoinReply, Outsider};
use gms_core::protocol::message::ClusterInfo;
use gms_core::transport::SendFailure;

use super::ask::{Heard, Question, ask};
use super::here::Here;
use super::seeds::Seed;
use super::{Finding, Grade, replicas};
use crate::network;

const ABOUT: &str = "advertise";
/// The checks that fail because of such an address, and blame the network.
const SYMPTOMS: [&str; 3] = ["inbound", "coordinator", "member"];

/// The answers to the doctor's first probes.
pub(super) struct Answers<'a> {
    pub(super) here: Here<'a>,
    pub(super) seeds: &'a [Seed],
    /// One entry for each seed that has an address to probe.
    pub(super) heard: &'a [Heard],
    /// The answer of the member on this host.
    pub(super) running: Option<&'a ClusterInfo>,
}

impl Answers<'_> {
    /// Probes the address that a coordinator advertises, if it has answered at another.
    pub(super) async fn test_coordinator(&self, question: &Question) -> Option<AdvertiseHint> {
        let replies = self.replies();
        let outsider = self.outsider(&replies, false);
        let (listed, advertised) = outsider.detours().next()?;
        let Some((_, JoinReply::Peer(coordinator))) = replies.iter().find(|(at, _)| *at == listed) else {
            return None;
        };
        // On a new port, late answers to the first probes can't pass for answers to this one.
        let transport = self.here.open(0).await.ok()?;
        let there = ask(&*transport, question, &[advertised]).await.pop();
        transport.close().await;
        let is_reached = there?.info.is_some_and(|info| info.sender == coordinator.sender);
        (!is_reached).then(|| outsider.blame_coordinator(listed, advertised))
    }

    /// Adds the hint on the `coordinator`, or else one on this member, in place of the findings that it explains.
    pub(super) fn correct(&self, findings: &mut Vec<Finding>, coordinator: Option<AdvertiseHint>) {
        let is_unreachable = findings.iter().any(|it| it.grade == Grade::Problem && it.about == "inbound");
        // A first view may never have had a majority.
        let membership = self.running.and_then(|info| info.membership.as_ref());
        let has_worked = membership.is_some_and(|it| !it.isolated || it.view.0 > 1);
        let replies = self.replies();
        let on_joiner = || self.outsider(&replies, is_unreachable).blame_joiner().filter(|_| !has_worked);
        let is_probed = coordinator.is_some();
        let Some(hint) = coordinator.or_else(on_joiner) else { return };
        let is_symptom = |finding: &Finding| {
            let is_about_listed = self
                .seeds
                .iter()
                .any(|seed| seed.address() == Some(hint.listed) && seed.about() == finding.about);
            finding.grade == Grade::Problem && (is_about_listed || SYMPTOMS.contains(&finding.about.as_str()))
        };
        let first = findings.iter().position(is_symptom);
        // Without a symptom, the member may be about to start, in a network where both addresses work.
        let is_sure = is_probed || (hint.is_proven && first.is_some());
        if is_sure {
            findings.retain(|it| !is_symptom(it));
        }
        let grade = if is_sure { Grade::Problem } else { Grade::Warning };
        let finding = Finding::new(grade, ABOUT, hint.clause(), hint.next.clone());
        findings.insert(first.unwrap_or(findings.len()), finding);
    }

    fn outsider<'r>(&self, replies: &'r [(SocketAddr, JoinReply<'r>)], is_unreachable: bool) -> Outsider<'r> {
        let replica_hosts = replicas::hosts(self.here.args).map(|hosts| hosts.len());
        let is_local = |addr: SocketAddr| network::is_own(addr.ip());
        Outsider { own: self.here.advertised, replies, replica_hosts, is_unreachable, is_local }
    }

    fn replies(&self) -> Vec<(SocketAddr, JoinReply<'_>)> {
        let own = self.seeds.iter().filter(|seed| seed.is_here).filter_map(|seed| seed.found.first());
        let mut replies: Vec<_> = own.map(|addr| (*addr, JoinReply::ThisProcess)).collect();
        for (addr, heard) in self.seeds.iter().filter_map(Seed::address).zip(self.heard) {
            let reply = match &heard.info {
                Some(info) if self.running.is_some_and(|own| own.sender == info.sender) => {
                    JoinReply::ThisProcess
                }
                Some(info) if info.cluster_name == self.here.args.cluster_in_messages() => {
                    JoinReply::Peer(info)
                }
                None if !matches!(heard.failure, Some(SendFailure::Misfit(_))) => JoinReply::Nobody,
                _ => JoinReply::Misfit,
            };
            replies.push((addr, reply));
        }
        replies
    }
}
