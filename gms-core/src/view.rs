//! Views: the numbered member lists that all members agree on, and the changes between them.
//!
//! A [`View`] is one immutable version of the cluster's state: its members, seed list, timing and
//! the owners of roles (jobs, locks and shards). A member's entry is called its record. Applying a
//! [`Change`] yields the next view.
//!
//! Each entry of the seed list is a seat, worth one vote. The member at that address is the seat's
//! voter. A majority of all seats, vacant ones included, decides each change. One voter, the
//! coordinator, normally proposes it.

mod change;
mod deltas;
mod established;
mod index;
pub(crate) mod inherited;
pub(crate) mod lift;
mod members;
mod pages;
pub(crate) mod reach;
pub(crate) mod ring_order;
pub(crate) mod roles;

use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::config::Timing;
use crate::member::{ClusterId, Member, MemberId, ShortId};
use crate::model::token::Token;
use crate::seeds::quorum;
use crate::seeds::{SeedList, SeedName};
use crate::wire::{WireVersion, WireVersions};

use members::MemberPages;
use roles::rows::Rows;
use roles::table::RoleRow;

pub use change::{Change, ChangeError, Crashed, Expelled};
pub(crate) use index::Index;
pub(crate) use members::Having;

/// A view's number. A cluster's first view is 1, and 0 means no view.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Debug, Serialize, Deserialize)]
pub struct ViewId(pub u64);

impl ViewId {
    /// The number before the first view.
    pub const NONE: Self = Self(0);

    /// The number after this one.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

impl fmt::Display for ViewId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// 16 bytes of blake3 that link a view to its predecessor and to what changed.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct Digest([u8; 16]);

impl Digest {
    /// The digest with these bytes.
    pub const fn from_bytes(bytes: [u8; 16]) -> Self {
        Self(bytes)
    }

    /// The digest's bytes.
    pub const fn as_bytes(&self) -> &[u8; 16] {
        &self.0
    }

    /// Returns the first 8 bytes, which message headers carry.
    pub const fn tag(&self) -> DigestTag {
        let b = &self.0;
        DigestTag([b[0], b[1], b[2], b[3], b[4], b[5], b[6], b[7]])
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl fmt::Debug for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Digest({:02x}{:02x}{:02x}{:02x})", self.0[0], self.0[1], self.0[2], self.0[3])
    }
}

/// The first 8 bytes of a [`Digest`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub struct DigestTag(pub [u8; 8]);

/// A member's record in a view.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ViewMember {
    /// Id and attributes. The views that contain it share one record.
    pub member: Arc<Member>,
    /// Number of the first view that contains the member.
    pub joined_in: ViewId,
}

/// An agreed, ordered member list with its number: join order, oldest first.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(from = "Unindexed")]
pub struct View {
    id: ViewId,
    digest: Digest,
    cluster: ClusterId,
    cluster_name: String,
    timing: Timing,
    /// The base of this cluster's fencing tokens.
    pub(crate) epoch: u64,
    seeds: SeedList,
    roles: Arc<Rows>,
    /// The seed that the last change of the list removed: it may still start with the old list.
    retired_seed: Option<SeedName>,
    coordinator: MemberId,
    members: MemberPages,
    #[serde(skip)]
    index: Arc<Index>,
}

/// The bootstrap parameters of a cluster: everything in its first view but the members.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Founding {
    /// The new cluster's id.
    pub cluster: ClusterId,
    /// The new cluster's name.
    pub cluster_name: String,
    /// The new cluster's timing.
    pub timing: Timing,
    /// The base of the fencing tokens: a view's token is this plus the view's number.
    pub epoch: u64,
    /// The seed list.
    pub seeds: SeedList,
    /// The member that bootstraps the cluster and becomes its first coordinator.
    pub founder: MemberId,
}

/// `view 3: a, b, c (coordinator a)`
impl fmt::Display for View {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "view {}:", self.id)?;
        for (position, row) in self.members.iter().enumerate() {
            write!(f, "{} {}", if position == 0 { "" } else { "," }, row.member.name)?;
        }
        match self.voters().next() {
            Some(coordinator) => write!(f, " (coordinator {})", coordinator.name),
            None => Ok(()),
        }
    }
}

impl View {
    /// Bootstraps a cluster: returns its first view.
    ///
    /// # Errors
    ///
    /// [`ChangeError`]: a record is malformed, or two clash.
    pub fn founding(founding: Founding, members: Vec<Member>) -> Result<Self, ChangeError> {
        let Founding { cluster, cluster_name, timing, epoch, seeds, founder: coordinator } = founding;
        let mut nobody = Self {
            id: ViewId::NONE,
            digest: Digest(*cluster.as_bytes()),
            cluster,
            cluster_name,
            timing,
            epoch,
            seeds: seeds.decided_by(Token(epoch + 1)),
            roles: Arc::default(),
            retired_seed: None,
            coordinator,
            members: MemberPages::default(),
            index: Arc::default(),
        };
        planted!(ListKeepsItsStamp => if seeds.is_decided() { nobody.seeds = seeds; });
        let mut first = Change::empty(&nobody, coordinator);
        first.joined = members.into_iter().map(Arc::new).collect();
        nobody.apply(&first)
    }

    /// Appends members without votes to a view, for followers only. The result fits no digest.
    pub(crate) fn with_guests<'a>(
        view: &Arc<Self>,
        guests: impl ExactSizeIterator<Item = &'a ViewMember>,
    ) -> Arc<Self> {
        if guests.len() == 0 {
            return Arc::clone(view);
        }
        let unseated = guests.cloned().map(|mut row| {
            if row.member.seat.is_some() {
                Arc::make_mut(&mut row.member).seat = None;
            }
            row
        });
        Arc::new(Self { members: view.members.clone().with(unseated), ..Self::clone(view) }.indexed())
    }

    /// Builds the lookup tables of a deserialized view.
    fn indexed(mut self) -> Self {
        let mut index = Index::new(&self.members, &self.seeds, &self.coordinator);
        index.requests = index.requests.with(std::iter::empty(), self.members.iter().map(|m| &m.member));
        self.index = Arc::new(index);
        self
    }

    /// The view's number, as a typed id.
    pub const fn id(&self) -> ViewId {
        self.id
    }

    /// Returns the view's number. Unlike [`View::token`], it restarts at 1 after each bootstrap.
    pub const fn number(&self) -> u64 {
        self.id.0
    }

    /// Returns the fencing token, which exceeds those of all earlier views and earlier clusters.
    //= docs/protocol.md#st-10
    pub const fn token(&self) -> Token {
        Token(self.epoch.saturating_add(self.id.0))
    }

    /// The seeds of the cluster.
    pub const fn seeds(&self) -> &SeedList {
        &self.seeds
    }

    /// Returns the seed that the last change of the seed list removed, if it removed one.
    pub const fn retired_seed(&self) -> Option<&SeedName> {
        self.retired_seed.as_ref()
    }

    /// Returns the number of votes (seats), including vacant ones.
    pub const fn seats(&self) -> usize {
        self.seeds.len()
    }

    /// Returns the voter in each seat, in the order of the seed list, or `None` for a vacant seat.
    pub fn voters_by_seat(&self) -> impl Iterator<Item = Option<&Member>> {
        self.index.voters_by_seat().map(|position| position.map(|position| &*self.members[position].member))
    }

    /// Whether `id` is a voter.
    pub fn is_voter(&self, id: &MemberId) -> bool {
        self.voters_by_seat().flatten().any(|m| m.id == *id)
    }

    /// Counts the votes of the members for which `counts` returns true.
    pub fn seats_of(&self, mut counts: impl FnMut(&MemberId) -> bool) -> usize {
        self.voters_by_seat().flatten().filter(|m| counts(&m.id)).count()
    }

    /// Whether the members for which `counts` returns true have a majority of all votes.
    //= docs/protocol.md#st-2
    pub fn is_majority(&self, counts: impl FnMut(&MemberId) -> bool) -> bool {
        quorum::is_majority(self.seats_of(counts), self.seats())
    }

    /// The digest that links this view to its predecessor.
    pub const fn digest(&self) -> Digest {
        self.digest
    }

    /// The cluster's id.
    pub const fn cluster(&self) -> ClusterId {
        self.cluster
    }

    /// The cluster's name.
    pub fn cluster_name(&self) -> &str {
        &self.cluster_name
    }

    /// The cluster's timing.
    pub const fn timing(&self) -> &Timing {
        &self.timing
    }

    /// The wire versions that all members speak.
    pub fn wire_versions(&self) -> WireVersions {
        self.index.wire()
    }

    /// The wire version in use: the newest that all members speak.
    //= docs/protocol.md#wr-7
    pub fn wire_version(&self) -> WireVersion {
        self.index.wire().newest
    }

    /// The members, oldest first. In a large view the first call copies the list, which
    /// [`View::records`] does not.
    pub fn members(&self) -> &[ViewMember] {
        self.members.as_slice()
    }

    /// Returns the member at this index.
    pub(crate) fn at(&self, position: usize) -> &ViewMember {
        &self.members[position]
    }

    /// Returns the records with the property `what`, oldest first, without a full scan.
    pub(crate) fn records_having(&self, what: Having) -> impl Iterator<Item = &Member> + Clone {
        self.members.having(what).map(|(_, record)| record)
    }

    /// Returns the records that may differ in `other`, oldest first. Some may be equal.
    pub fn records_apart_from<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a Member> + Clone {
        self.members.apart_from(&other.members).map(|row| &*row.member)
    }

    /// The records of the members, oldest first.
    pub fn records(&self) -> impl Iterator<Item = &Member> + Clone {
        self.members.iter().map(|m| &*m.member)
    }

    /// The number of members.
    pub const fn len(&self) -> usize {
        self.members.len()
    }

    /// Whether there is no member: never true of a view that was installed.
    pub const fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the index of `id` in the member list: 0 for the oldest.
    pub fn place(&self, id: &MemberId) -> Option<usize> {
        self.index.place(id.short()).filter(|position| self.members[*position].member.id == *id)
    }

    /// Whether `id` is a member.
    pub fn contains(&self, id: &MemberId) -> bool {
        self.place(id).is_some()
    }

    /// The record of `id`.
    pub fn member(&self, id: &MemberId) -> Option<&Member> {
        self.place(id).map(|position| &*self.members[position].member)
    }

    /// The record of the member with this short id.
    pub fn by_short(&self, short: ShortId) -> Option<&Member> {
        self.index.place(short).map(|position| &*self.members[position].member)
    }

    /// The record of the member with this name.
    pub fn by_name(&self, name: &str) -> Option<&Member> {
        self.records().find(|m| m.name == name)
    }

    /// Returns the name of `id`, or the first characters of the id for a non-member.
    pub fn name_of(&self, id: &MemberId) -> String {
        self.member(id).map_or_else(|| id.to_string()[..8].to_owned(), |m| m.name.clone())
    }

    /// Returns the voters in order of succession: the coordinator, then the others, oldest first.
    //= docs/protocol.md#st-8
    pub fn voters(&self) -> impl Iterator<Item = &Member> {
        self.index.succession().map(|position| &*self.members[position].member)
    }

    /// The position of `id` in the succession order: 0 for the coordinator, `None` if `id` holds no
    /// seat.
    pub fn succession_rank(&self, id: &MemberId) -> Option<usize> {
        self.voters().position(|m| m.id == *id)
    }

    /// The coordinator that the view names.
    ///
    /// # Panics
    ///
    /// If the view has no voter. Every installed view has one.
    pub fn coordinator(&self) -> &Member {
        self.voters().next().expect("an installed view has voters in a majority of its seats")
    }

    /// Validates a received view: whether a correct cluster could have produced it.
    pub fn is_plausible(&self) -> bool {
        // No real view number or epoch reaches the upper half of `u64`.
        !self.is_empty()
            && (1..=u64::MAX / 2).contains(&self.id.0)
            && self.timing.validate().is_ok()
            && self.members.iter().all(|m| m.member.fault().is_none() && m.joined_in <= self.id)
            && self.are_distinct(|m| m.id.short())
            && self.are_distinct(|m| m.name.as_str())
            && self.are_distinct(|m| m.endpoint.addr)
            && self.seeds.is_plausible()
            && self.epoch <= u64::MAX / 2
            && !self.wire_versions().is_empty()
            && self.roles.is_plausible(self)
            && !self.shares_a_seat()
            && self.index.succession().next().is_some()
    }

    /// Whether two members name the same seat of the seed list as their own.
    fn shares_a_seat(&self) -> bool {
        let claims = self.records_having(Having::Seat).filter_map(|m| self.seeds.seat(m.seat.as_ref()?));
        claims.count() != self.voters_by_seat().flatten().count()
    }

    /// Returns the shared pointer to the record of `id`.
    pub(crate) fn record(&self, id: &MemberId) -> Option<&Arc<Member>> {
        self.place(id).map(|position| &self.members[position].member)
    }

    /// Returns the lookup tables, which other per-member tables share.
    pub(crate) const fn index(&self) -> &Arc<Index> {
        &self.index
    }

    fn are_distinct<'a, K: Ord>(&'a self, key: impl Fn(&'a Member) -> K) -> bool {
        let mut keys: Vec<K> = self.members.iter().map(|m| key(&m.member)).collect();
        keys.sort_unstable();
        keys.array_windows().all(|[a, b]| a != b)
    }
}

/// A [`View`] as it is deserialized, with the fields in the same order. Records are held by value,
/// because the decoder limits a list's memory by its element size.
#[derive(Deserialize)]
struct Unindexed {
    id: ViewId,
    digest: Digest,
    cluster: ClusterId,
    cluster_name: String,
    timing: Timing,
    epoch: u64,
    seeds: SeedList,
    roles: Vec<RoleRow>,
    retired_seed: Option<SeedName>,
    coordinator: MemberId,
    members: Vec<UnsharedMember>,
}

#[derive(Deserialize)]
struct UnsharedMember {
    member: Member,
    joined_in: ViewId,
}

impl From<Unindexed> for View {
    fn from(read: Unindexed) -> Self {
        let share = |m: UnsharedMember| ViewMember { member: Arc::new(m.member), joined_in: m.joined_in };
        let view = Self {
            id: read.id,
            digest: read.digest,
            cluster: read.cluster,
            cluster_name: read.cluster_name,
            timing: read.timing,
            epoch: read.epoch,
            seeds: read.seeds,
            roles: Arc::new(read.roles.into_iter().collect()),
            retired_seed: read.retired_seed,
            coordinator: read.coordinator,
            members: read.members.into_iter().map(share).collect(),
            index: Arc::default(),
        };
        view.indexed()
    }
}

#[cfg(test)]
mod tests;
