//! Notices other processes that claim this member's seat, the vote of one seed.
//!
//! A member that is given its seat takes it even if the seed's name leads elsewhere, as it does
//! behind NAT. If several replicas get the same setting, each may start its own cluster. So the
//! member asks at the name's other addresses, and warns if a process there claims the same seat.
//!
//! An address alone proves nothing: DNS may still list a pod that this one has replaced.

use std::net::SocketAddr;

use crate::event::Warning;
use crate::member::MemberId;
use crate::membership::seed_table::discovery_request;
use crate::message::{Asked, ClusterInfo, Datagram, Header};
use crate::model::small_map::SmallMap;
use crate::seeds::{SeedList, SeedName};
use crate::time::Timestamp;

/// How many rounds of requests a response counts for, so that packet loss hides no warning.
const ROUNDS: usize = 4;

/// A process's claim to a seat.
#[derive(Debug)]
pub(in crate::runtime) struct SeatClaim {
    pub(in crate::runtime) cluster_name: String,
    pub(in crate::runtime) member: MemberId,
    pub(in crate::runtime) seat: SeedName,
}

/// The recent requests, and the processes that responded with the same claim.
#[derive(Debug, Default)]
pub(in crate::runtime) struct SeatWatch {
    own: Option<SeatClaim>,
    asked: [Option<Asked>; ROUNDS],
    others: SmallMap<SocketAddr, Asked>,
}

impl SeatWatch {
    /// Starts a round, and returns its request if this member claims a seat.
    pub(in crate::runtime) fn start_round(
        &mut self,
        now: Timestamp,
        own: Option<SeatClaim>,
        seeds: &SeedList,
    ) -> Option<Datagram> {
        let asked = Asked(now.as_nanos());
        self.asked.rotate_right(1);
        self.asked[0] = Some(asked);
        self.others.retain(|_, asked| self.asked.contains(&Some(*asked)));
        self.own = own;
        let own = self.own.as_ref()?;
        let header = Header { sender: own.member.short(), ..Header::default() };
        Some(Datagram { header, body: discovery_request(&own.cluster_name, own.member, asked, seeds) })
    }

    /// Handles a discovery response. Returns the warning if it names a new process.
    //= docs/protocol.md#wr-5
    pub(in crate::runtime) fn handle_response(
        &mut self,
        from: SocketAddr,
        info: &ClusterInfo,
    ) -> Option<Warning> {
        let own = self.own.as_ref()?;
        let seat = info.seeds.names().get(usize::from(info.seat?))?;
        let competes =
            info.sender != own.member && info.cluster_name == own.cluster_name && *seat == own.seat;
        let has_room = self.others.len() < Warning::KIND_MAX || self.others.contains_key(&from);
        if !competes || !has_room || !self.asked.contains(&Some(info.asked)) {
            return None;
        }
        let known = self.others.insert(from, info.asked);
        self.warning().filter(|_| known.is_none())
    }

    pub(in crate::runtime) fn warning(&self) -> Option<Warning> {
        let own = self.own.as_ref().filter(|_| !self.others.is_empty())?;
        let others = self.others.keys().copied().collect();
        Some(Warning::SharedSeat { seed: own.seat.clone(), others })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{addr, at, id, seed, seeds_of, stranger};

    #[test]
    //= docs/protocol.md#wr-5
    fn only_a_live_claim_causes_a_warning() {
        let (mut watch, seeds) = (SeatWatch::default(), seeds_of(3));
        let own = || Some(SeatClaim { cluster_name: "test".into(), member: id(0), seat: seed(0) });
        watch.start_round(at(1), own(), &seeds);
        let replica = ClusterInfo {
            asked: Asked(at(1).as_nanos()),
            seat: Some(0),
            seeds: seeds.clone(),
            ..stranger(1)
        };
        for harmless in [
            ClusterInfo { sender: id(0), ..replica.clone() },
            ClusterInfo { seat: None, ..replica.clone() },
            ClusterInfo { seat: Some(1), ..replica.clone() },
            ClusterInfo { seat: Some(200), ..replica.clone() },
            ClusterInfo { cluster_name: "other".into(), ..replica.clone() },
            ClusterInfo { asked: Asked::default(), ..replica.clone() },
        ] {
            assert_eq!(watch.handle_response(addr(1), &harmless), None, "{harmless:?}");
        }
        let warning = Some(Warning::SharedSeat { seed: seed(0), others: vec![addr(1)] });
        assert_eq!(watch.handle_response(addr(1), &replica), warning);
        assert_eq!(watch.handle_response(addr(1), &replica), None, "it is logged once");
        for round in (2..).take(ROUNDS) {
            assert_eq!(watch.warning(), warning);
            watch.start_round(at(round), own(), &seeds);
        }
        assert_eq!(watch.warning(), None);
    }
}
