//! The last extension of a member's record, which holds all that later releases add.
//!
//! A *record* is a member's entry in the view. Members reject one with more than eight
//! extensions (numbered byte strings), and seven have a meaning. So the eighth is a container of
//! *fields*, each with a tag, a length and a value. Readers skip the tags that they don't know.
//!
//! Its first field has the member's capabilities, a bit each. One marks a damped member, and only replicas have the others.

use serde::{Deserialize, Serialize};

use crate::model::identity::ClusterId;
use crate::model::token::Token;

use super::extension::find;
use super::fields::{fields, value_of, write_field};

const CONTAINER: u8 = 8;
const CAPABILITIES: u8 = 1;
const REPLICA: u8 = 2;
const STORED_SEAT: u8 = 3;
const JOIN_DIGEST: u8 = 4;
const LAST_LEASE: u8 = 5;
const TIMING: u8 = 9;
const DAMPED: u8 = 10;

// The capabilities. This build reads none, but 0.2.0 reads the last two.
const SURVEYS: u64 = 1;
const PHASE_IN: u64 = 2;
const CONNECTS_BACK: u64 = 4;
const REUNITES: u64 = 8;
/// 0.2.0 sends no lists of quiet members to a member without this.
const QUIET_LISTS: u64 = 16;
/// 0.2.0 refuses a joiner without this.
const DAMPING: u64 = 32;
const COMMON_BITS: u64 = SURVEYS | PHASE_IN | CONNECTS_BACK | QUIET_LISTS | DAMPING;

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
    write_field(&mut container.1, CAPABILITIES, Some(COMMON_BITS | REUNITES));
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

/// Returns the container of this build's records.
//= docs/protocol.md#wr-31
pub(crate) fn of_this_build() -> (u8, Vec<u8>) {
    let mut bytes = Vec::new();
    write_field(&mut bytes, CAPABILITIES, Some(COMMON_BITS));
    (CONTAINER, bytes)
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
    fn records_have_the_bits_that_0_2_0_reads() {
        assert_eq!(of_this_build(), (8, vec![1, 1, 55]));
    }
}
