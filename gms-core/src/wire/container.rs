//! The last extension of a member's record, which holds all that later releases add.
//!
//! A *record* is a member's entry in the view. Released builds reject one with more than eight
//! extensions (numbered byte strings), and seven have a meaning. So the eighth is a container of
//! *fields*, each with a tag, a length and a value. Readers skip the tags that they don't know.
//!
//! Its first field has a bit for each [`Capability`]. One marks a damped member, and only replicas have the others.

use serde::{Deserialize, Serialize};

use crate::model::identity::ClusterId;
use crate::model::token::Token;

use super::v2::find;
use super::v3::{fields, value_of, write_field};

const CONTAINER: u8 = 8;
const CAPABILITIES: u8 = 1;
const REPLICA: u8 = 2;
const STORED_SEAT: u8 = 3;
const JOIN_DIGEST: u8 = 4;
const LAST_LEASE: u8 = 5;
const TIMING: u8 = 9;
const DAMPED: u8 = 10;
const COMMON_BITS: u64 = Capability::Surveys as u64
    | Capability::PhaseIn as u64
    | Capability::ConnectsBack as u64
    | Capability::QuietLists as u64
    | Capability::Damping as u64;

/// A digest of the addresses to which `--join any:` leads.
pub(crate) type JoinDigest = [u8; 4];
/// A digest of the timing that a replica was started with.
pub(crate) type TimingDigest = [u8; 4];

/// The largest token under which a replica may have acted, and in which cluster.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct LastLease {
    pub(crate) cluster: ClusterId,
    pub(crate) token: Token,
}

/// The fields of a replica beside its [`ReplicaField`], which few rules read.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct Lineage {
    /// The number of the seat in its state directory, even while it has no vote.
    pub(crate) stored_seat: Option<u64>,
    /// Only a members-only replica has it, and that has no `stored_seat`. Both would not fit.
    pub(crate) timing: Option<TimingDigest>,
    pub(crate) join_digest: Option<JoinDigest>,
    /// As of the start of its incarnation.
    pub(crate) last_lease: Option<LastLease>,
}

/// What a member with `--join any:` publishes, so that the cluster can choose its voters.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct ReplicaField {
    /// How many voters it wants, or 0 if it never votes.
    pub(crate) voters: u8,
    pub(crate) trusts_dns: bool,
    /// Whether it is shutting down.
    pub(crate) leaves: bool,
    pub(crate) has_broken_disk: bool,
    /// The stamp of the newest list of voters that it has stored, with that list's snapshot. The
    /// cluster's epoch, which is below all its stamps, says that it has stored only a snapshot.
    pub(crate) stored: Token,
}

//= docs/protocol.md#rp-14
pub(crate) fn read_replica(extensions: &[(u8, Vec<u8>)]) -> Option<ReplicaField> {
    value_of(fields(find(extensions, CONTAINER)?).find(|(tag, _)| *tag == REPLICA)?.1)
}

pub(crate) fn read_lineage(extensions: &[(u8, Vec<u8>)]) -> Lineage {
    let mut lineage = Lineage::default();
    for (tag, bytes) in fields(find(extensions, CONTAINER).unwrap_or_default()) {
        match tag {
            STORED_SEAT => lineage.stored_seat = value_of(bytes),
            JOIN_DIGEST => lineage.join_digest = value_of(bytes),
            LAST_LEASE => lineage.last_lease = value_of(bytes),
            TIMING => lineage.timing = value_of(bytes),
            _ => {}
        }
    }
    lineage
}

/// Writes a replica's fields into a record of this build.
pub(crate) fn write_replica(extensions: &mut Vec<(u8, Vec<u8>)>, field: ReplicaField, lineage: Lineage) {
    let mut container = (CONTAINER, Vec::new());
    write_field(&mut container.1, CAPABILITIES, Some(COMMON_BITS | Capability::Reunites as u64));
    write_field(&mut container.1, REPLICA, Some(field));
    write_field(&mut container.1, STORED_SEAT, lineage.stored_seat);
    write_field(&mut container.1, JOIN_DIGEST, lineage.join_digest);
    write_field(&mut container.1, LAST_LEASE, lineage.last_lease);
    write_field(&mut container.1, TIMING, lineage.timing);
    write_field(&mut container.1, DAMPED, is_damped(extensions).then_some(()));
    match extensions.iter_mut().find(|(number, _)| *number == CONTAINER) {
        Some(old) => *old = container,
        None => extensions.push(container),
    }
}

pub(crate) fn is_damped(extensions: &[(u8, Vec<u8>)]) -> bool {
    fields(find(extensions, CONTAINER).unwrap_or_default()).any(|(tag, _)| tag == DAMPED)
}

/// Sets or clears that mark in a record of this build. The field has no value.
pub(crate) fn write_damping(extensions: &mut [(u8, Vec<u8>)], is_on: bool) {
    if let Some((_, bytes)) = extensions.iter_mut().find(|(number, _)| *number == CONTAINER) {
        *bytes = fields(bytes).filter(|(tag, _)| *tag != DAMPED).flat_map(|it| it.1).copied().collect();
        write_field(bytes, DAMPED, is_on.then_some(()));
    }
}

/// What one member can do, whichever wire version its cluster uses. The value is its bit.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Capability {
    /// It knows the question with which another member's status asks for its report.
    Surveys = 1,
    /// It does not mind if a peer far away in the ring connects late. Releases 0.1.5 to 0.1.7 read this.
    PhaseIn = 2,
    /// It connects to a member that wants to know whether its TCP port is open.
    ConnectsBack = 4,
    /// It can follow the lift and the end of a cluster of replicas.
    Reunites = 8,
    /// It sends and reads the lists of quiet members, and needs few heartbeats above 32 members.
    QuietLists = 16,
    /// As coordinator, it balances no roles towards a damped member.
    Damping = 32,
}

/// Returns the container of this build's records.
//= docs/protocol.md#wr-31
pub(crate) fn of_this_build() -> (u8, Vec<u8>) {
    let mut bytes = Vec::new();
    write_field(&mut bytes, CAPABILITIES, Some(COMMON_BITS));
    (CONTAINER, bytes)
}

/// Whether a record with these extensions, and this name of its build, has the capability.
pub(crate) fn has(extensions: &[(u8, Vec<u8>)], build: &str, capability: Capability) -> bool {
    let mut fields = fields(find(extensions, CONTAINER).unwrap_or_default());
    let bits = fields.find(|(tag, _)| *tag == CAPABILITIES).and_then(|(_, field)| value_of::<u64>(field));
    match (bits, capability) {
        (Some(bits), _) => bits & capability as u64 != 0,
        (
            None,
            Capability::ConnectsBack | Capability::Reunites | Capability::QuietLists | Capability::Damping,
        ) => false,
        // Release 0.1.5 can do both, but only its name says so.
        (None, Capability::Surveys | Capability::PhaseIn) => {
            build.split(['.', '-', '+']).map_while(|part| part.parse::<u32>().ok()).ge([0, 1, 5])
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replicas_largest_fields_fit() {
        let field = ReplicaField {
            voters: 7,
            trusts_dns: true,
            leaves: true,
            has_broken_disk: true,
            stored: Token::MAX,
        };
        let last_lease = Some(LastLease { cluster: ClusterId::from_bytes([255; 16]), token: Token::MAX });
        let lineage =
            Lineage { stored_seat: Some(u64::MAX), timing: None, join_digest: Some([255; 4]), last_lease };
        let mut extensions = Vec::new();
        write_replica(&mut extensions, field, lineage);
        assert_eq!((read_replica(&extensions), read_lineage(&extensions)), (Some(field), lineage));
        assert_eq!(extensions[0].1.len(), 62);
        write_damping(&mut extensions, true);
        write_replica(&mut extensions, field, lineage);
        assert_eq!((is_damped(&extensions), extensions[0].1.len()), (true, 64));
        write_damping(&mut extensions, false);
        let members_only = Lineage { stored_seat: None, timing: Some([255; 4]), ..lineage };
        write_replica(&mut extensions, field, members_only);
        assert_eq!((read_lineage(&extensions), extensions[0].1.len()), (members_only, 57));
    }

    #[test]
    //= docs/protocol.md#wr-31
    fn bits_override_the_name_of_a_build() {
        assert_eq!(of_this_build(), (8, vec![1, 1, 55]));
        for (container, build, expected) in [
            (&[1, 1, 3][..], "nightly", [true, true]),
            (&[99, 2, 0, 0, 1, 1, 0x42], "0.2.0", [false, true]),
            (&[], "0.1.5+abc", [true, true]),
            (&[1, 9], "0.1.4", [false, false]),
        ] {
            let has = |capability| has(&[(8, container.to_vec())], build, capability);
            assert_eq!([Capability::Surveys, Capability::PhaseIn].map(has), expected, "{build}");
        }
    }
}
