//! The reasons to reject a join request, as pure functions of the request and the current view.
//!
//! A joiner must match the cluster's name, seed list, timing and wire version. Its id, name,
//! addresses and seat (its vote, if it is a seed) must be unique among the members.
//!
//! The hard case is a restart, which conflicts with its own dead incarnation. At the same address,
//! the joiner is queued and a probe settles the matter. At another address, a name conflict is
//! final only if the existing member proves to be alive after the request arrived.
//!
//! The wire version is the version of the network protocol. Each build supports a range of them. A
//! member's "record" is its entry in the view.

use crate::facts::Facts;
use crate::member::{Member, canonical};
use crate::message::JoinRefusal;
use crate::seeds::{SeedList, SeedName};
use crate::time::Timestamp;

use super::JoinRequest;

use std::time::Duration;

/// Runs the checks that any member can make: cluster name, release, record, seed list and timing.
//= docs/protocol.md#vw-11
pub(super) fn of_request(facts: &Facts, join: &JoinRequest<'_>) -> Option<JoinRefusal> {
    if join.cluster_name != facts.view.cluster_name() {
        return Some(JoinRefusal::ClusterName(facts.view.cluster_name().to_owned()));
    }
    if let Some(refusal) = of_release(join.member) {
        return Some(refusal);
    }
    if let Some(fault) = join.member.fault() {
        return Some(JoinRefusal::Record(fault.to_string()));
    }
    // Two seed lists are "near" if they differ by at most one entry.
    //= docs/protocol.md#st-1
    let is_near = join.member.replica().is_some() || join.seeds.is_near(facts.view.seeds());
    if !is_near || !fits_list(facts.view.seeds(), join.member) {
        let (joiner, cluster) = (join.seeds.to_string(), facts.view.seeds().as_join());
        return Some(JoinRefusal::Seeds { joiner, cluster });
    }
    join.timing.conflict(facts.timing()).filter(|_| facts.view.has_leases()).map(JoinRefusal::Timing)
}

/// Rejects a member whose release is too old to share a cluster with this build.
//= docs/protocol.md#wr-35
pub(crate) fn of_release(member: &Member) -> Option<JoinRefusal> {
    // Only this variant carries a text that each old release prints, so it holds the step too.
    let text =
        || format!("release {} is too old for this cluster: upgrade it to 0.2.0 or later", member.build);
    member.is_unsupported().then(text).map(JoinRefusal::Record)
}

/// Whether `member` could follow the changes of `list`. Only replicas can find personal seats.
//= docs/protocol.md#rp-14
pub(crate) fn fits_list(list: &SeedList, member: &Member) -> bool {
    !list.has_personal_seat() || member.replica().is_some()
}

/// Runs the coordinator's checks on a joiner whose first request arrived at `since`.
//= docs/protocol.md#vw-11
pub(super) fn of_joiner(facts: &Facts, joiner: &Member, since: Timestamp) -> Option<JoinRefusal> {
    if facts.isolated {
        return Some(JoinRefusal::Isolated);
    }
    // The list has changed since the request was queued. The next request gets the real reason.
    if !fits_list(facts.view.seeds(), joiner) {
        return Some(JoinRefusal::Busy);
    }
    if facts.view.by_short(joiner.id.short()).is_some() {
        return Some(JoinRefusal::IdInUse);
    }
    //= docs/protocol.md#wr-7
    let cluster = facts.view.wire_version();
    if !joiner.wire.contain(cluster) && !may_lower_version(facts, joiner) {
        return Some(JoinRefusal::WireVersion { joiner: joiner.wire, cluster });
    }
    let mut occupants = facts.view.records().filter(|m| share_address(m, joiner));
    let occupant = occupants.next();
    // A shared address may be a restart, but not of two members, and not of this process.
    if occupants.next().is_some() || occupant.is_some_and(|m| facts.is_me(&m.id)) {
        return Some(JoinRefusal::AddressInUse(joiner.endpoint.addr.to_string()));
    }
    of_name(facts, joiner, since)
}

/// Whether the cluster may fall back to an older wire version to admit `joiner`.
///
/// After a cluster has died, its seeds bootstrap a new one. They can't know whether the former
/// members, which rejoin soon afterwards, run older builds. So the new cluster allows a downgrade
/// during its startup grace period. It never goes below the previous cluster's wire version
/// (`wire_floor`).
//= docs/protocol.md#wr-7
fn may_lower_version(facts: &Facts, joiner: &Member) -> bool {
    let common = facts.view.wire_versions().and(joiner.wire);
    facts.now < facts.startup_grace_ends && !common.is_empty() && common.newest >= facts.view.wire_floor()
}

/// Returns the member that has the joiner's name or seat at a different address.
pub(super) fn namesake<'a>(facts: &'a Facts, joiner: &Member) -> Option<&'a Member> {
    let (mut members, number) = (facts.view.records(), joiner.seat_number());
    // A process started from a copy of a replica's state directory has the same seat number. Compare
    // that too: a spare (a replica without a vote) names no seat yet, but both could later vote as one.
    //= docs/protocol.md#rp-1
    let is_clone = |m: &Member| number.is_some() && m.seat_number() == number;
    members.find(|m| {
        (m.name == joiner.name || share_seat(m, joiner) || is_clone(m)) && !share_address(m, joiner)
    })
}

fn share_seat(a: &Member, b: &Member) -> bool {
    a.seat.is_some() && a.seat == b.seat
}

/// Checks for a name or seat conflict. Returns `None` if there is none, or it is too early to say.
//= docs/protocol.md#vw-11
pub(super) fn of_name(facts: &Facts, joiner: &Member, since: Timestamp) -> Option<JoinRefusal> {
    let namesake = namesake(facts, joiner)?;
    let record = facts.contacts.get(&namesake.id);
    let name = || joiner.name.clone();
    // Only a response to a message sent after the join request proves that the member is alive.
    // A process that has just died and restarted was also heard a moment ago.
    let before = since - Duration::from_nanos(1);
    if facts.is_me(&namesake.id) || record.is_some_and(|r| r.is_proved_after(before)) {
        let seat = joiner.seat.clone().or_else(|| joiner.seat_number().map(SeedName::personal));
        return Some(match seat {
            Some(seat) if namesake.name != joiner.name => JoinRefusal::SeatTaken(seat.to_string()),
            _ => JoinRefusal::NameInUse(name()),
        });
    }
    let is_silent = record.is_some_and(|r| r.silence(facts.now) > facts.timing().short_silence());
    is_silent.then(|| JoinRefusal::NameHeldBySilent(name()))
}

/// Whether two records name the same address for datagrams or for streams.
pub(super) fn share_address(a: &Member, b: &Member) -> bool {
    canonical(a.endpoint.addr) == canonical(b.endpoint.addr)
        || canonical(a.endpoint.check_addr) == canonical(b.endpoint.check_addr)
}

/// Whether `joiner` conflicts with any of `others`.
pub(crate) fn clashes<'a>(others: impl IntoIterator<Item = &'a Member>, joiner: &Member) -> bool {
    clash(others, joiner).is_some()
}

/// Returns the first conflict that keeps `joiner` from sharing a view with `others`.
pub(crate) fn clash<'a>(
    others: impl IntoIterator<Item = &'a Member>,
    joiner: &Member,
) -> Option<JoinRefusal> {
    others.into_iter().find_map(|m| {
        if m.id.short() == joiner.id.short() {
            Some(JoinRefusal::IdInUse)
        } else if m.name == joiner.name {
            Some(JoinRefusal::NameInUse(joiner.name.clone()))
        } else if share_seat(m, joiner) {
            joiner.seat.as_ref().map(|seat| JoinRefusal::SeatTaken(seat.to_string()))
        } else if m.wire.and(joiner.wire).is_empty() {
            Some(JoinRefusal::WireVersion { joiner: joiner.wire, cluster: m.wire.newest })
        } else {
            share_address(m, joiner).then(|| JoinRefusal::AddressInUse(joiner.endpoint.addr.to_string()))
        }
    })
}
