//! Checks a batch of joiners for conflicts, without comparing every pair of members.
//!
//! Members need unique ids, names, addresses and seats (votes), and a common wire version.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use crate::member::{Member, ShortId, canonical};
use crate::wire::WireVersions;

/// What no two members of a view may share.
#[derive(PartialEq, Eq, PartialOrd, Ord, Debug)]
enum Key<'a> {
    Id(ShortId),
    Name(&'a str),
    Seat(&'a str),
    SeatNumber(u64),
    Addr(SocketAddr),
    CheckAddr(SocketAddr),
}

/// A set of compatible members. It rejects the same joiners as [`clashes`](super::clashes), and
/// copies of a spare replica.
#[derive(Debug, Default)]
pub(crate) struct JoinRoster<'a> {
    taken: BTreeSet<Key<'a>>,
    /// The versions that all speak; `None` without members.
    wire: Option<WireVersions>,
}

impl<'a> JoinRoster<'a> {
    /// The roster of members that are in one view already.
    pub(crate) fn of(members: impl Iterator<Item = &'a Member> + Clone) -> Self {
        let wire = members.clone().map(|member| member.wire).reduce(WireVersions::and);
        Self { taken: members.flat_map(keys).collect(), wire }
    }

    /// Adds `joiner` if it fits, and returns whether it does.
    pub(crate) fn add(&mut self, joiner: &'a Member) -> bool {
        let wire = self.wire.unwrap_or(joiner.wire).and(joiner.wire);
        let fits = !wire.is_empty() && keys(joiner).all(|key| !self.taken.contains(&key));
        if fits {
            self.taken.extend(keys(joiner));
            self.wire = Some(wire);
        }
        fits
    }
}

fn keys(member: &Member) -> impl Iterator<Item = Key<'_>> {
    let keys = [
        Key::Id(member.id.short()),
        Key::Name(&member.name),
        Key::Addr(canonical(member.endpoint.addr)),
        Key::CheckAddr(canonical(member.endpoint.check_addr)),
    ];
    let seat = member.seat.as_ref().map(|seat| Key::Seat(seat.as_str()));
    keys.into_iter().chain(seat).chain(member.seat_number().map(Key::SeatNumber))
}
