//! Tells a wrong advertised address from a firewall, for a process that can't get into its cluster.
//!
//! A joiner asks at the addresses of `--join`, but everything else goes to advertised addresses. So a
//! member that advertises an address inside its NAT answers questions, and yet nobody can join it.
//!
//! The two addresses may also differ in a sound cluster, as in one cloud network. So a difference counts
//! only where it explains the wait, and the advice keeps the firewall as the other possible cause.

use std::net::SocketAddr;

use crate::diagnosis::addresses::{AdvertiseHint, open_port};
use crate::member::canonical;
use crate::message::ClusterInfo;
use crate::seeds::{SeedName, quorum};

/// Who answers at an address of `--join`.
#[derive(Clone, Copy, Debug)]
pub enum JoinReply<'a> {
    /// The address is silent, or refuses connections.
    Nobody,
    /// A process with another key, transport, cluster name or list.
    Misfit,
    /// The process that asks.
    ThisProcess,
    /// Another process, which said this.
    Peer(&'a ClusterInfo),
}

/// What a process outside its cluster knows. The member and `gms doctor` both judge by it.
#[derive(Debug)]
pub struct Outsider<'a> {
    /// The address that it advertises.
    pub own: SocketAddr,
    /// Each address of `--join`, and who answers there.
    pub replies: &'a [(SocketAddr, JoinReply<'a>)],
    /// The number of hosts in `--join any:`, or `None` with fixed seeds.
    pub replica_hosts: Option<usize>,
    /// Whether the cluster has said that it can't reach `own`.
    pub is_unreachable: bool,
    /// Tells whether this host has an address.
    pub is_local: fn(SocketAddr) -> bool,
}

impl Outsider<'_> {
    /// Returns each address at which a working coordinator answers, with the other one that it advertises.
    pub fn detours(&self) -> impl Iterator<Item = (SocketAddr, SocketAddr)> {
        self.peers().filter_map(|(listed, info)| {
            let membership =
                info.membership.as_ref().filter(|it| !it.isolated && it.coordinator == info.sender)?;
            let advertised = canonical(membership.endpoint.addr);
            could_replace(listed, advertised).then_some((listed, advertised))
        })
    }

    /// Explains one of those, if no answer comes from the advertised address.
    pub fn blame_coordinator(&self, listed: SocketAddr, advertised: SocketAddr) -> AdvertiseHint {
        let mut next = format!("restart the member at {listed} with --advertise {listed}");
        // One address for all replicas may be a balancer's, which none of them must advertise.
        if self.replica_hosts.is_some() && self.replies.len() == 1 {
            next += ", unless that is a load balancer's address";
        }
        // Virtual machines and container bridges have the same address on every host.
        let is_local = self.is_local;
        let is_here = advertised.ip().is_loopback() || (is_local(advertised) && !is_local(listed));
        let fault = if is_here { "which leads to this host instead" } else { "which does not answer" };
        if !is_here {
            next += &or_open_port(advertised);
        }
        let what = format!("The coordinator answers at {listed}, but advertises {advertised}, {fault}.");
        AdvertiseHint { listed, what, next, is_proven: true }
    }

    /// Explains the first of those for a joiner, which can't probe it but has waited in vain.
    pub(crate) fn blame_cluster(&self) -> Option<AdvertiseHint> {
        // A refusal shows that the coordinator's address works.
        let (listed, advertised) = self.detours().next().filter(|_| !self.is_unreachable)?;
        Some(self.blame_coordinator(listed, advertised))
    }

    /// Looks for a sign that this process, or a voter that waits with it, advertises the wrong address.
    pub fn blame_joiner(&self) -> Option<AdvertiseHint> {
        // Other settings explain more. So does the loss of a majority that has once worked.
        let has_misfit = self.replies.iter().any(|(_, reply)| matches!(reply, JoinReply::Misfit));
        let is_outage =
            |info: &ClusterInfo| info.membership.as_ref().is_some_and(|it| it.isolated && it.view.0 > 1);
        if has_misfit || self.own.ip().is_loopback() || self.peers().any(|(_, info)| is_outage(info)) {
            return None;
        }
        self.listed_elsewhere().or_else(|| self.unlisted()).or_else(|| self.voter_without_vote())
    }

    /// The same for a process that has been in a view at its address.
    ///
    /// That speaks for the address, so a firewall comes first. But it is no proof: voters behind NAT can get into a
    /// view through the addresses of `--join`.
    pub(crate) fn blame_former_member(&self) -> Option<AdvertiseHint> {
        // A refusal stays on record after its cluster has gone down.
        if !self.is_unreachable || !self.has_cluster() {
            return None;
        }
        let (own, listed) = (self.own, self.blame_joiner().filter(|hint| hint.is_proven)?.listed);
        let what = format!("The cluster gets no answer from this member at {own}.");
        let next = format!(
            "{}; or, if other hosts have no route to {}, restart this member with --advertise {listed}",
            open_port(own.port()),
            own.ip()
        );
        Some(AdvertiseHint { listed, what, next, is_proven: true })
    }

    fn peers(&self) -> impl Iterator<Item = (SocketAddr, &ClusterInfo)> {
        self.replies.iter().filter_map(|(listed, reply)| match reply {
            JoinReply::Peer(info) => Some((*listed, *info)),
            _ => None,
        })
    }

    fn own_entries(&self) -> impl Iterator<Item = SocketAddr> {
        self.replies
            .iter()
            .filter(|(_, reply)| matches!(reply, JoinReply::ThisProcess))
            .map(|(listed, _)| *listed)
    }

    fn has_cluster(&self) -> bool {
        self.peers().any(|(_, info)| info.is_working())
    }

    /// A NAT with a hairpin brings the process its own question.
    fn listed_elsewhere(&self) -> Option<AdvertiseHint> {
        let own = self.own;
        let [listed] = self.own_entries().collect::<Vec<_>>()[..] else { return None };
        let others = self.peers().count();
        // Replicas wait for a bootstrap, however many answer.
        let could_start = self.replica_hosts.is_none() && quorum::is_majority(others + 1, self.replies.len());
        let may_be_balancer = self.replica_hosts.is_some() && self.replies.len() == 1;
        let is_stuck = self.is_unreachable || self.has_cluster() || (could_start && others > 0);
        if !is_stuck || may_be_balancer || !could_replace(listed, own) {
            return None;
        }
        let what = format!("--join leads to this member at {listed}, but it advertises {own}.");
        let next = format!("restart this member with --advertise {listed}{}", or_open_port(own));
        Some(AdvertiseHint { listed, what, next, is_proven: true })
    }

    /// Without a hairpin, the process's own entry is the only silent one. So is a stopped voter's, to a non-voter.
    fn unlisted(&self) -> Option<AdvertiseHint> {
        let own = self.own;
        let silent = self.replies.iter().filter(|(_, reply)| matches!(reply, JoinReply::Nobody));
        let [&(listed, _)] = silent.collect::<Vec<_>>()[..] else { return None };
        let suggests_nat = match self.replica_hosts {
            // One name for all replicas often lags behind, and then looks the same.
            Some(hosts) => hosts > 1 && self.peers().next().is_some() && !self.has_cluster(),
            None => self.peers().any(|(_, info)| lacks_its_seat(info)),
        };
        let is_listed = self.own_entries().next().is_some();
        if is_listed || !(self.is_unreachable || suggests_nat) || !could_replace(listed, own) {
            return None;
        }
        let what = format!(
            "This member advertises {own}, which --join does not list, and only {listed} gives no answer."
        );
        let next = format!(
            "if {} is this host's address outside a NAT, restart this member with --advertise {listed}",
            listed.ip()
        );
        Some(AdvertiseHint { listed, what, next, is_proven: false })
    }

    /// A voter behind such a NAT does not find itself in its own list.
    fn voter_without_vote(&self) -> Option<AdvertiseHint> {
        if self.replica_hosts.is_some() || self.has_cluster() {
            return None;
        }
        // A host name may just fail to resolve there.
        let lists = |info: &ClusterInfo, addr| {
            SeedName::of_address(addr).is_some_and(|it| info.seeds.seat(&it).is_some())
        };
        let (listed, _) = self.peers().find(|(listed, info)| {
            lacks_its_seat(info) && lists(info, *listed) && !listed.ip().is_loopback()
        })?;
        let what = format!(
            "The member at {listed} answers, but takes no vote, so it may advertise another address."
        );
        let next =
            format!("if its host is behind NAT, restart the member at {listed} with --advertise {listed}");
        Some(AdvertiseHint { listed, what, next, is_proven: false })
    }
}

/// Whether a free process takes no seat, and gives no reason.
fn lacks_its_seat(info: &ClusterInfo) -> bool {
    info.seat.is_none() && info.membership.is_none() && !info.stays_out()
}

/// Whether it makes sense to advertise `listed` in place of `advertised`. Another IP family has its own advice.
fn could_replace(listed: SocketAddr, advertised: SocketAddr) -> bool {
    listed != advertised && !listed.ip().is_loopback() && listed.is_ipv4() == advertised.is_ipv4()
}

fn or_open_port(advertised: SocketAddr) -> String {
    format!("; or, if other hosts should reach {}, {}", advertised.ip(), open_port(advertised.port()))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::member::{ClusterId, Endpoint, MemberId};
    use crate::message::{Asked, Membership};
    use crate::model::token::Token;
    use crate::seeds::SeedList;
    use crate::view::ViewId;

    fn outer(host: u8) -> SocketAddr {
        SocketAddr::from(([203, 0, 113, host], 7790))
    }

    fn inner(host: u8) -> SocketAddr {
        SocketAddr::from(([198, 51, 100, host], 7790))
    }

    fn waiting(seat: Option<u8>) -> ClusterInfo {
        ClusterInfo {
            cluster_name: "c".into(),
            sender: MemberId::from_bytes([2; 16]),
            asked: Asked::default(),
            seat,
            seeds: SeedList::new((1..=3).filter_map(|host| SeedName::of_address(outer(host)))).unwrap(),
            token: Token::NONE,
            unix_us: 0,
            lease_left: Duration::ZERO,
            membership: None,
        }
    }

    /// Host 2 in view 5, whose coordinator advertises its inner address.
    fn member(coordinator: u8, isolated: bool) -> ClusterInfo {
        let membership = Membership {
            cluster: ClusterId::from_bytes([1; 16]),
            coordinator: MemberId::from_bytes([coordinator; 16]),
            endpoint: Endpoint::single(inner(coordinator)),
            view: ViewId(5),
            isolated,
        };
        ClusterInfo { membership: Some(membership), ..waiting(Some(1)) }
    }

    fn host_1<'a>(replies: &'a [(SocketAddr, JoinReply<'a>)]) -> Outsider<'a> {
        Outsider { own: inner(1), replies, replica_hosts: None, is_unreachable: false, is_local: |_| false }
    }

    #[test]
    fn only_a_working_coordinators_own_answer_shows_a_detour() {
        let detours = |at, info| host_1(&[(at, JoinReply::Peer(&info))]).detours().collect::<Vec<_>>();
        assert_eq!(detours(outer(2), member(2, false)), [(outer(2), inner(2))]);
        assert_eq!(detours(inner(2), member(2, false)), []);
        assert_eq!(detours(outer(2), member(3, false)), [], "another member answers");
        assert_eq!(detours(outer(2), member(2, true)), [], "it would admit nobody anyway");
        assert_eq!(detours("127.0.0.1:7790".parse().unwrap(), member(2, false)), []);
    }

    #[test]
    fn a_joiner_is_blamed_only_if_nothing_else_explains_the_wait() {
        use JoinReply::{Misfit, Nobody, Peer, ThisProcess};
        let blamed = |replies: [JoinReply<'_>; 3]| {
            let replies: Vec<_> = (1..).map(outer).zip(replies).collect();
            host_1(&replies).blame_joiner().map(|hint| (hint.listed, hint.is_proven))
        };
        let [voter, voteless, stranded] = [waiting(Some(1)), waiting(None), member(2, true)];
        assert_eq!(blamed([ThisProcess, Peer(&voter), Nobody]), Some((outer(1), true)));
        assert_eq!(blamed([ThisProcess, Nobody, Nobody]), None, "too few have started");
        assert_eq!(blamed([ThisProcess, Peer(&voter), Misfit]), None);
        assert_eq!(blamed([ThisProcess, Peer(&stranded), Nobody]), None, "the addresses have worked");
        assert_eq!(blamed([Nobody, Peer(&voteless), Peer(&voter)]), Some((outer(1), false)));
        assert_eq!(blamed([Nobody, Peer(&voter), Peer(&voter)]), None, "a non-voter, while a voter is down");
        assert_eq!(blamed([Nobody, Peer(&voteless), Nobody]), Some((outer(2), false)));
    }

    #[test]
    fn a_former_member_is_blamed_only_while_a_working_cluster_refuses_it() {
        use JoinReply::{Nobody, Peer, ThisProcess};
        let blamed = |is_unreachable, replies: [JoinReply<'_>; 3]| {
            let replies: Vec<_> = (1..).map(outer).zip(replies).collect();
            Outsider { is_unreachable, ..host_1(&replies) }.blame_former_member().map(|hint| hint.listed)
        };
        let working = member(2, false);
        assert_eq!(blamed(true, [ThisProcess, Peer(&working), Nobody]), Some(outer(1)));
        assert_eq!(blamed(false, [ThisProcess, Peer(&working), Nobody]), None);
        assert_eq!(blamed(true, [ThisProcess, Nobody, Nobody]), None, "the others have gone down since");
        assert_eq!(blamed(true, [Nobody, Peer(&working), Peer(&working)]), None, "no entry leads here");
    }
}
