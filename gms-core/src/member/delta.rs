//! Encodes a member's record as a delta against an earlier version.
//!
//! A record is a member's entry in the view. It may list thousands of requests for jobs and locks
//! (`roles`), and each use of a lock changes it. A delta carries byte patches for those requests
//! and for the record's extensions (numbered byte strings), and a checksum of the result.
//!
//! The released message types can't gain variants. So a delta travels as a [`Member`] with no
//! roles, an empty range of wire versions as a marker, and one extension that holds the patches.

use std::sync::Arc;

use crate::wire::decode::{read_large_value, value_bytes};
use crate::wire::extension;
use crate::wire::v4::{self, Delta, Patch};

use super::Member;

/// Up to this many bytes of role requests and extensions, a delta saves too little.
const WHOLE_BYTES_MAX: usize = 128;

/// A record as a delta.
#[derive(Clone, Debug)]
pub(crate) struct Shortened {
    pub(crate) delta: Arc<Member>,
    /// How many bytes its patches make.
    pub(crate) whole_bytes: usize,
}

impl Member {
    /// Returns this record as a delta against `base`, if that is shorter.
    pub(crate) fn delta_of(&self, base: &Self) -> Option<Shortened> {
        let roles = value_bytes(&self.roles);
        let whole_bytes = roles.len() + self.extension_bytes();
        if whole_bytes <= WHOLE_BYTES_MAX {
            return None;
        }
        let patch = |(number, new): &(u8, Vec<u8>)| (*number, Patch::between(base.bytes_of(*number), new));
        let delta = value_bytes(&Delta {
            base: base.version,
            wire: self.wire,
            checksum: v4::checksum(&roles, &self.extensions),
            roles: Patch::between(&value_bytes(&base.roles), &roles),
            extensions: self.extensions.iter().map(patch).collect(),
        });
        if delta.len() >= whole_bytes {
            return None;
        }
        let delta =
            Self { wire: v4::NO_VERSIONS, ..self.with_requests(Vec::new(), vec![(v4::DELTA, delta)]) };
        Some(Shortened { delta: Arc::new(delta), whole_bytes })
    }

    pub(crate) fn is_delta(&self) -> bool {
        self.wire == v4::NO_VERSIONS
    }

    /// Whether this is a delta whose base is newer than `known`.
    pub(crate) fn is_delta_beyond(&self, known: &Self) -> bool {
        self.delta().is_some_and(|delta| delta.base != known.version && !known.is_newer_than(delta.base))
    }

    /// Applies this delta to `base`, and deducts the output's size from the budget `room`.
    /// Returns `None` if the base is wrong, the budget is exceeded, or the result is invalid.
    pub(crate) fn expand(&self, base: &Self, room: &mut usize) -> Option<Self> {
        let delta = self.delta().filter(|delta| delta.base == base.version)?;
        let roles = delta.roles.apply(&value_bytes(&base.roles), room)?;
        let mut extensions = Vec::new();
        for (number, patch) in &delta.extensions {
            extensions.push((*number, patch.apply(base.bytes_of(*number), room)?));
        }
        if v4::checksum(&roles, &extensions) != delta.checksum {
            return None;
        }
        let record = Self { wire: delta.wire, ..self.with_requests(read_large_value(&roles)?, extensions) };
        record.fault().is_none().then_some(record)
    }

    fn delta(&self) -> Option<Delta> {
        read_large_value(self.bytes_of(v4::DELTA))
    }

    fn bytes_of(&self, extension: u8) -> &[u8] {
        extension::find(&self.extensions, extension).unwrap_or_default()
    }
}
