//! Collects the operator's [`Warning`]s that the protocol engine doesn't track. They change no
//! behaviour.
//!
//! They cover joiners with a wrong seed list, ambiguous seed names, stuck role handovers,
//! look-alike role names and expiring certificates.
//!
//! A *role* is a job or lock with one owner at a time. In a *handover*, the cluster has asked the
//! owner to end its *turn* (its term of ownership).

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use crate::event::{SharedSeedName, Status, Warning};
use crate::member::{Member, canonical};
use crate::message::DatagramBody;
use crate::model::small_map::SmallMap;
use crate::model::token::Token;
use crate::roles::appearance;
use crate::runtime::observe::seat_watch::SeatWatch;
use crate::seeds::SeedList;
use crate::time::Timestamp;
use crate::transport::{Certificate, CertificateStatus};
use crate::view::View;

/// How long a process must keep trying to join before it causes a warning. A single probe, as from
/// `gms doctor`, is harmless.
const WARN_AFTER: Duration = Duration::from_secs(1);
/// A process is forgotten when it has not asked for this long, or for the member timeout if that is
/// longer.
const SILENT_FOR: Duration = Duration::from_secs(3);
/// Member timeouts after which a handover is stuck: by default, longer than `gms lead` gives a
/// program to stop.
const HANDOVER_TIMEOUTS: u32 = 3;

/// A process that tries to join with an incompatible seed list.
#[derive(Debug)]
struct NonMember {
    since: Timestamp,
    until: Timestamp,
    /// Set once it has kept asking.
    warning: Option<Warning>,
}

/// The event loop's observations from which the warnings follow.
#[derive(Debug, Default)]
pub(super) struct Warnings {
    non_members: SmallMap<SocketAddr, NonMember>,
    shared_names: Vec<Warning>,
    /// The second clusters that the engine reports, by the address that answers for each.
    second_clusters: Vec<SocketAddr>,
    pub(super) seat: SeatWatch,
    /// The clock warnings that are already logged.
    wrong_clocks: Vec<Warning>,
    /// When each pending handover was first seen, by role and the owner's fencing token.
    handovers: SmallMap<(String, Token), Timestamp>,
}

impl Warnings {
    /// Tracks the senders of discovery messages that have an incompatible seed list, or our seat.
    pub(super) fn handle_datagram(
        &mut self,
        now: Timestamp,
        view: Option<&Arc<View>>,
        from: SocketAddr,
        body: &DatagramBody,
    ) {
        if let DatagramBody::Coordinator(info) = body {
            self.seat.handle_response(canonical(from), info).iter().for_each(log);
        }
        let (DatagramBody::FindCoordinator { cluster_name, seeds, .. }, Some(view)) = (body, view) else {
            return;
        };
        self.non_members.retain(|_, non_member| now < non_member.until);
        if cluster_name != view.cluster_name() || fits(seeds, view.seeds()) || !seeds.is_plausible() {
            self.non_members.remove(&from);
            return;
        }
        if self.non_members.len() == Warning::KIND_MAX && !self.non_members.contains_key(&from) {
            return;
        }
        let non_member =
            self.non_members.entry(from).or_insert(NonMember { since: now, until: now, warning: None });
        non_member.until = now + SILENT_FOR.max(view.timing().member_timeout);
        if self.second_clusters.contains(&from) {
            // The engine's warning says more.
            non_member.warning = None;
        } else if now.since(non_member.since) >= WARN_AFTER {
            let warning = Warning::OtherSeeds { address: from, seeds: seeds.clone(), is_working: false };
            if non_member.warning.is_none() {
                log(&warning);
            }
            non_member.warning = Some(warning);
        }
    }

    /// Sets the seed names that resolve to this member and to another process, and logs the new
    /// ones.
    pub(super) fn set_shared_names(&mut self, names: Vec<SharedSeedName>) {
        let warnings: Vec<Warning> = names.into_iter().map(Warning::SharedSeedName).collect();
        warnings.iter().filter(|warning| !self.shared_names.contains(warning)).for_each(log);
        self.shared_names = warnings;
    }

    /// Takes the engine's warnings about second clusters, and logs the new ones.
    pub(super) fn set_second_clusters(&mut self, warnings: &[Warning]) {
        let known = std::mem::take(&mut self.second_clusters);
        for warning in warnings {
            let Warning::OtherSeeds { address, .. } = warning else { continue };
            if !known.contains(address) {
                log(warning);
            }
            self.second_clusters.push(*address);
        }
    }

    /// Records a new view's pending handovers, and logs the wrong clocks that it newly reports.
    pub(super) fn handle_view(&mut self, now: Timestamp, view: &View) {
        let known = std::mem::take(&mut self.handovers);
        for role in view.handovers().filter(|role| !view.lets_work_finish(role)) {
            let turn = (role.name.clone(), view.turn_token(role));
            let since = known.get(&turn).copied().unwrap_or(now);
            self.handovers.insert(turn, since);
        }
        let wrong: Vec<Warning> = view.wrong_clocks().collect();
        wrong.iter().filter(|warning| !self.wrong_clocks.contains(warning)).for_each(log);
        self.wrong_clocks = wrong;
    }

    pub(super) fn list(&self, now: Timestamp, status: &Status) -> Vec<Warning> {
        let non_members = self.non_members.values().filter(|non_member| now < non_member.until);
        let mut warnings = self.shared_names.clone();
        warnings.extend(self.seat.warning());
        warnings.extend(non_members.filter_map(|non_member| non_member.warning.clone()));
        if !status.is_stale()
            && let Some(view) = status.view.as_deref()
        {
            warnings.extend(self.stuck_handovers(now, view).take(Warning::KIND_MAX));
        }
        warnings
    }

    fn stuck_handovers(&self, now: Timestamp, view: &View) -> impl Iterator<Item = Warning> {
        let timeout = view.timing().member_timeout * HANDOVER_TIMEOUTS;
        let overdue = self.handovers.iter().filter(move |(_, since)| now.since(**since) >= timeout);
        overdue.filter_map(move |((name, token), since)| {
            let role = view.role(name).filter(|role| view.turn_token(role) == *token)?;
            Some(Warning::StuckHandover {
                role: name.clone(),
                owner: view.name_of(&role.member()?),
                to: role.to.map(|to| view.name_of(&to)),
                waited: now.since(*since),
            })
        })
    }
}

/// Whether a process with one seed list can join a cluster with the other. One list may have one
/// extra entry. Two lists of a single seed always pass, because they may name the same host.
fn fits(one: &SeedList, other: &SeedList) -> bool {
    // A replica joins whatever the list, and only a replica can follow personal seats.
    one.has_personal_seat()
        || !other.has_personal_seat() && (one.is_near(other) || one.len() == 1 && other.len() == 1)
}

/// Finds roles whose names differ only in spaces or invisible characters.
pub(super) fn similar_roles(view: &View) -> impl Iterator<Item = Warning> {
    let mut seen = SmallMap::new();
    let similar = view.each_role().filter(|role| role.member().is_some()).filter_map(move |role| {
        let twin = seen.insert(appearance(&role.name), &role.name)?;
        Some(Warning::SimilarRoles(twin.clone(), role.name.clone()))
    });
    similar.take(Warning::KIND_MAX)
}

/// The certificates that need renewing: those of `me`, of the members that it is connected to, and
/// of its CAs.
pub(super) fn certificates(
    seen: &CertificateStatus,
    me: &Member,
    view: Option<&View>,
    now: SystemTime,
) -> Vec<Warning> {
    let left = |it: &Certificate| it.expires_at.duration_since(now).ok();
    let others = || view.into_iter().flat_map(View::records).filter(|member| member.id != me.id);
    let refused = others().filter_map(|member| {
        let why = seen.refused_trials.get(&member.endpoint.addr)?.clone();
        Some(Warning::RenewalRefused { member: member.name.clone(), why })
    });
    let shown = others().filter_map(|member| Some((member, seen.peers.get(&member.endpoint.addr)?)));
    let mut due: Vec<_> = std::iter::once((me, &seen.own))
        .chain(shown)
        .filter_map(|(member, it)| Some((member, expiry(&member.name, it, now)?)))
        .collect();
    // Put this member and the seeds first, so that they survive the truncation. The quorum depends
    // on the seeds' certificates.
    due.sort_by_key(|(member, _)| member.seat.is_none() && member.id != me.id);
    let members = due.into_iter().take(Warning::KIND_MAX).map(|(_, warning)| warning);
    // Skip old CAs in the bundle that no certificate uses.
    let is_used = |ca: &Certificate| {
        seen.peers.values().chain([&seen.own]).any(|it| it.authority.as_ref() == Some(&ca.fingerprint))
    };
    let authorities =
        seen.authorities.iter().filter(|it| now >= it.renew_at && is_used(it)).take(Warning::KIND_MAX);
    let authorities =
        authorities.map(|it| Warning::AuthorityExpiring { subject: it.subject.clone(), left: left(it) });
    members
        .chain(authorities)
        .chain(refused.take(Warning::KIND_MAX))
        .chain(seen.refusal.clone().map(Warning::ReloadRefused))
        .collect()
}

/// Warns of a member's certificate or of an intermediate: of the first to expire among those that are due.
fn expiry(member: &str, shown: &Certificate, now: SystemTime) -> Option<Warning> {
    // `shown` has the dates of an intermediate that expires before it. It comes last, so it loses that tie.
    let all = shown.intermediates.iter().map(|it| (it, Some(&it.subject))).chain([(shown, None)]);
    let (due, subject) = all.filter(|(it, _)| now >= it.renew_at).min_by_key(|(it, _)| it.expires_at)?;
    let (member, intermediate) = (member.to_owned(), subject.cloned());
    Some(match due.expires_at.duration_since(now) {
        Ok(left) => Warning::CertificateExpiring { member, left, intermediate },
        Err(_) => Warning::CertificateExpired { member, intermediate },
    })
}

pub(super) fn log(warning: &Warning) {
    tracing::warn!(target: "gms::warning", "{warning}: {}", warning.advice());
}
