//! A member's record: its id, name, addresses, tags and the roles (jobs and locks) that it wants.
//!
//! A member is one incarnation of a process, so a restart gets a new id. Each view holds every
//! member's record. Only the member itself may request a change to it.
//!
//! The *seeds* are the addresses of the voters. Each entry of the seed list is a *seat*, worth one vote.

pub(crate) mod checks;
mod delta;
mod roles;
pub(crate) mod services;
pub mod tags;

use std::fmt;
use std::net::SocketAddr;

use serde::{Deserialize, Serialize, Serializer};

use crate::model::roles::request::RoleRequest;
use crate::model::roles::secret::TurnKey;
use crate::model::token::Token;
use crate::seeds::{SeedName, SeedsTag};
use crate::wire::container::{self, Lineage, ReplicaField};
use crate::wire::extension::Extension;
use crate::wire::{WireVersions, extension};

pub use crate::model::identity::{
    ClusterId, ClusterTag, MemberId, NAME_BYTES_MAX, ParseIdError, ShortId, canonical, is_name, is_one_host,
};
pub use crate::wire::extension::EXTENSION_BYTES_MAX;
pub use checks::{CheckResult, FailureCause, HEALTH_TAG, RESULT_TAGS, closed_port, failure_cause};
pub(crate) use delta::Shortened;
pub use services::{
    SERVICE_TAG, SERVICES_MAX, ServiceFault, ShortForm, entry_in, has_service, is_services_tag,
    named_service, named_services, service_in,
};

/// A key and its value.
type Tag = (String, String);

/// Longest value of a tag, in bytes.
pub const TAG_VALUE_BYTES_MAX: usize = 128;
/// Most tags of one member.
pub const TAGS_MAX: usize = 16;
/// Longest name of a build, in bytes.
pub const BUILD_BYTES_MAX: usize = 32;
/// Most extensions of one record.
pub const EXTENSIONS_MAX: usize = 8;

/// A member's addresses: one for datagrams, and one for streams and health checks.
///
/// With `gms-udp`, these are the same port number over UDP and TCP.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub struct Endpoint {
    /// The address at which the member receives datagrams.
    pub addr: SocketAddr,
    /// The address for streams, and for the connection that tests a suspect before its removal.
    pub check_addr: SocketAddr,
}

impl Endpoint {
    /// An endpoint with one address for both.
    pub const fn single(addr: SocketAddr) -> Self {
        Self { addr, check_addr: addr }
    }
}

/// Who on a member's host can send it commands. The `gms` program sets this.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Access {
    /// Every local user.
    Everyone,
    /// Any client that may take a role there, by knowing the secret or by using the socket.
    Clients,
    /// Its operators.
    Operators,
}

impl Extension for Access {
    const NUMBER: u8 = extension::ACCESS;
}

/// The record of a member: its id, and the attributes that others see.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// The id of this incarnation.
    pub id: MemberId,
    /// The name users know it by; unique among live members, at most [`NAME_BYTES_MAX`] bytes.
    pub name: String,
    /// The addresses at which peers reach the member.
    pub endpoint: Endpoint,
    /// The member's vote: its name in the seed list, or `None` for a member that is not a seed.
    pub seat: Option<SeedName>,
    /// A hash of the seed list that the process was started with, to detect outdated settings.
    pub started_with: SeedsTag,
    /// User-defined attributes, at most [`TAGS_MAX`], in the order given.
    pub tags: Vec<(String, String)>,
    /// Whether it gives its roles to others and takes no more, because it is about to leave.
    pub drains: bool,
    /// The roles that the member wants, at most
    /// [`MEMBER_ROLES_MAX`](crate::roles::MEMBER_ROLES_MAX).
    pub roles: Vec<RoleRequest>,
    /// A counter that grows with each change of the record, so that a delayed update is ignored.
    pub version: u32,
    /// The build that it runs, at most [`BUILD_BYTES_MAX`] bytes.
    pub build: String,
    /// The wire versions that the member supports.
    pub wire: WireVersions,
    /// Fields that later builds add, by number, at most [`EXTENSIONS_MAX`]. This build passes them
    /// on. One of them is a secret, which `Debug` and formats such as JSON leave out.
    //= docs/protocol.md#wr-8
    #[serde(serialize_with = "without_secret_if_readable")]
    pub extensions: Vec<(u8, Vec<u8>)>,
}

/// Programs serve their views as JSON. The wire, and so each stored file, is not human-readable.
fn without_secret_if_readable<S: Serializer>(
    extensions: &[(u8, Vec<u8>)],
    serializer: S,
) -> Result<S::Ok, S::Error> {
    if serializer.is_human_readable() {
        return serializer.collect_seq(extensions.iter().filter(|it| it.0 != TurnKey::NUMBER));
    }
    extensions.serialize(serializer)
}

impl fmt::Debug for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Programs log views, so hide `TurnKey`, the secret that can release this member's roles. A
        // record that is encoded as a delta may have the key in its patches, so hide those too.
        let shown: Vec<_> =
            self.extensions.iter().filter(|it| it.0 != TurnKey::NUMBER && !self.is_delta()).collect();
        f.debug_struct("Member")
            .field("id", &self.id)
            .field("name", &self.name)
            .field("endpoint", &self.endpoint)
            .field("seat", &self.seat)
            .field("started_with", &self.started_with)
            .field("tags", &self.tags)
            .field("drains", &self.drains)
            .field("roles", &self.roles)
            .field("version", &self.version)
            .field("build", &self.build)
            .field("wire", &self.wire)
            .field("extensions", &shown)
            .finish()
    }
}

impl Member {
    /// A member without a seat and without tags.
    pub fn new(id: MemberId, name: impl Into<String>, endpoint: Endpoint) -> Self {
        Self {
            id,
            name: name.into(),
            endpoint,
            seat: None,
            started_with: SeedsTag::default(),
            tags: Vec::new(),
            drains: false,
            roles: Vec::new(),
            version: 0,
            build: env!("CARGO_PKG_VERSION").to_owned(),
            wire: WireVersions::of_this_build(),
            extensions: Vec::new(),
        }
    }

    /// Returns the value of a tag. If the key was given twice, the last value counts.
    pub fn tag(&self, key: &str) -> Option<&str> {
        self.tags.iter().rfind(|(name, _)| name == key).map(|(_, value)| value.as_str())
    }

    /// Whether this record was made after the one with `version`. Each use of a lock changes the
    /// record, which can exhaust a `u32` in weeks. So versions wrap and compare as in RFC 1982.
    pub(crate) const fn is_newer_than(&self, version: u32) -> bool {
        self.version.wrapping_sub(version).cast_signed() > 0
    }

    /// Whether the member runs a release before 0.2.0, which can't share a cluster with this build.
    //= docs/protocol.md#wr-35
    pub fn is_unsupported(&self) -> bool {
        self.build.starts_with("0.1.")
    }

    /// Whether the member has flapped recently, so that no steady owner should hand a role over to it.
    pub fn is_damped(&self) -> bool {
        container::is_damped(&self.extensions)
    }

    /// Whether a replica has `--trust-dns`. Returns `None` for a member that is no replica.
    pub fn trusts_dns(&self) -> Option<bool> {
        Some(self.replica()?.trusts_dns)
    }

    /// Whether a damped member may take a role from this owner. If a whole rack flaps, the first one back
    /// gets all roles, and is no steadier than the others.
    //= docs/protocol.md#ro-18
    pub(crate) fn yields_to_damped(&self) -> bool {
        planted!(DampedOwnersKeepAll => return false);
        self.is_damped()
    }

    pub(crate) fn set_damped(&mut self, is_damped: bool) {
        container::write_damping(&mut self.extensions, is_damped);
    }

    /// Returns what the member publishes if it is a replica: one that was started with `any:`.
    pub(crate) fn replica(&self) -> Option<ReplicaField> {
        container::read_replica(&self.extensions)
    }

    pub(crate) fn set_replica(&mut self, field: ReplicaField) {
        self.set_replica_with(field, self.lineage());
    }

    pub(crate) fn set_replica_with(&mut self, field: ReplicaField, lineage: Lineage) {
        container::write_replica(&mut self.extensions, field, lineage);
    }

    pub(crate) fn lineage(&self) -> Lineage {
        container::read_lineage(&self.extensions)
    }

    /// Returns the number of a replica's personal seat, if its record shows one.
    pub(crate) fn seat_number(&self) -> Option<u64> {
        self.lineage().stored_seat.or_else(|| self.seat.as_ref()?.number())
    }

    /// Returns the stamp (the version) of the seed list that the member has synced to disk, or
    /// `None` if it has no state directory.
    pub(crate) fn stored_stamp(&self) -> Option<Token> {
        extension::read_stored_stamp(&self.extensions)
    }

    /// Whether the member has a state directory.
    pub(crate) fn stores_seeds(&self) -> bool {
        self.stored_stamp().is_some()
    }

    pub(crate) fn set_stored_stamp(&mut self, stamp: Token) {
        extension::write_stored_stamp(&mut self.extensions, stamp);
    }

    pub(crate) fn extension<T: Extension>(&self) -> Option<T> {
        extension::read_extension(&self.extensions)
    }

    pub(crate) fn set_extension<T: Extension>(&mut self, value: Option<&T>) {
        extension::write_extension(&mut self.extensions, value);
    }

    /// Returns the member's clock error in milliseconds, if it has found its wall clock wrong.
    /// The value is positive if the clock is ahead of the seeds' clocks.
    ///
    /// Only members that ask for a scheduled role, and the seeds of their cluster, compare their
    /// clocks.
    pub fn clock_error_ms(&self) -> Option<i64> {
        let extension::ClockError { is_behind, ms } = self.extension()?;
        i64::try_from(ms).ok().map(|ms| if is_behind { -ms } else { ms })
    }

    pub(crate) fn set_clock_error_ms(&mut self, error_ms: Option<i64>) {
        let error = error_ms.map(|ms| extension::ClockError { is_behind: ms < 0, ms: ms.unsigned_abs() });
        self.set_extension(error.as_ref());
    }

    /// Returns who on the member's host can send it commands, if the record says.
    pub fn access(&self) -> Option<Access> {
        self.extension()
    }

    /// How many bytes its extensions take.
    pub(crate) fn extension_bytes(&self) -> usize {
        self.extensions.iter().map(|(_, bytes)| bytes.len()).sum()
    }

    /// Why this record is invalid, or `None` if it is valid. A joiner checks its own record before
    /// it starts, and members check each record that they receive.
    pub fn fault(&self) -> Option<RecordFault> {
        if !is_name(&self.name) {
            return Some(RecordFault::Name);
        }
        if self.seat.as_ref().is_some_and(|seat| !seat.is_plausible()) {
            return Some(RecordFault::Seat);
        }
        let tag_fits = |(k, v): &(String, String)| {
            !k.is_empty() && k.len() <= NAME_BYTES_MAX && v.len() <= TAG_VALUE_BYTES_MAX
        };
        if self.tags.len() > TAGS_MAX || !self.tags.iter().all(tag_fits) {
            return Some(RecordFault::Tags);
        }
        if !self.has_valid_role_requests() {
            return Some(RecordFault::Roles);
        }
        let is_long = |(number, bytes): &(u8, Vec<u8>)| bytes.len() > extension::extension_bytes_max(*number);
        if self.build.len() > BUILD_BYTES_MAX
            || self.wire.is_empty()
            || self.extensions.len() > EXTENSIONS_MAX
            || self.extensions.iter().any(is_long)
        {
            return Some(RecordFault::Build);
        }
        let unusable = |a: &SocketAddr| a.ip().is_unspecified() || a.port() == 0 || a.ip().is_multicast();
        if unusable(&self.endpoint.addr) || unusable(&self.endpoint.check_addr) {
            return Some(RecordFault::Address);
        }
        None
    }
}

/// What is out of bounds in a member's record.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RecordFault {
    /// The name is empty, longer than [`NAME_BYTES_MAX`] or has control characters.
    #[error("name must have 1 to 64 bytes and no control characters: choose another")]
    Name,
    /// The seat is not a valid seed name.
    #[error("a seat must be a seed's name, HOST:PORT")]
    Seat,
    /// Too many or too long tags.
    #[error(
        "a member has at most 16 tags, with keys of 1 to 64 bytes and values of at most 128: leave some out, or shorten them"
    )]
    Tags,
    /// A key has two values. Only a member's own tags are checked for that.
    #[error("a key has one value: set each key once")]
    AmbiguousTags,
    /// Too many roles, or one with too long a name.
    #[error(
        "a member wants at most 2048 roles, with names of 1 to 64 bytes: leave some out, or shorten them"
    )]
    Roles,
    /// The build name, the wire versions or the extensions are out of bounds.
    #[error("the name of its build, its wire versions or its extensions are out of bounds")]
    Build,
    /// An address is unspecified, is multicast, or has port 0.
    #[error("address must have a port and an IP that others can send to: advertise another")]
    Address,
    /// A named service is invalid, or does not fit.
    #[error(transparent)]
    Service(#[from] ServiceFault),
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member() -> Member {
        let addr = "10.0.0.1:7790".parse().unwrap();
        Member::new(MemberId::from_bytes([7; 16]), "orders-1", Endpoint::single(addr))
    }

    #[test]
    fn each_bound_of_a_record_is_checked() {
        let long = "x".repeat(NAME_BYTES_MAX + 1);
        let with = |change: &dyn Fn(&mut Member)| {
            let mut m = member();
            change(&mut m);
            m.fault()
        };
        assert_eq!(member().fault(), None);
        assert_eq!(with(&|m| m.name = String::new()), Some(RecordFault::Name));
        assert_eq!(with(&|m| m.name = long.clone()), Some(RecordFault::Name));
        assert_eq!(with(&|m| m.name = "a\nb".into()), Some(RecordFault::Name));
        assert_eq!(with(&|m| m.tags = vec![("".into(), "v".into())]), Some(RecordFault::Tags));
        assert_eq!(with(&|m| m.tags = vec![("k".into(), "v".into()); 17]), Some(RecordFault::Tags));
        let nowhere = Endpoint::single("0.0.0.0:7790".parse().unwrap());
        assert_eq!(with(&|m| m.endpoint = nowhere), Some(RecordFault::Address));
    }

    #[test]
    fn a_mapped_address_is_the_ipv4_address() {
        let mapped = "[::ffff:10.0.0.1]:7790".parse().unwrap();
        assert_eq!(canonical(mapped), "10.0.0.1:7790".parse().unwrap());
        let v6 = "[fd00::1]:7790".parse().unwrap();
        assert_eq!(canonical(v6), v6);
    }

    #[test]
    fn ids_are_short_in_debug_output() {
        let id = MemberId::from_bytes([0xab; 16]);
        assert_eq!(id.to_string(), "ab".repeat(16));
        assert_eq!(format!("{id:?}"), "MemberId(abababab)");
    }
}
