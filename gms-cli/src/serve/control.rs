//! What the HTTP interface asks of a member.

use async_trait::async_trait;
use gms_core::event::{Status, StopReason, Warning};
use gms_core::evidence::Verdict;
use gms_core::member::{MemberId, RecordFault};
use gms_core::seeds::{SeedChange, SeedName};
use gms_core::wire::{WireVersion, WireVersions};
use gms_core::{MoveError, SeedsError, Stats};

/// Why a member did not do what it was asked.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Refused {
    /// There is no such member.
    NoSuchMember,
    /// Not in a view, isolated or leaving.
    NotNow,
    /// The majority of the seeds would be lost.
    Needed,
    /// Its tags would be too many or too long.
    Record(RecordFault),
    /// Not all members speak that wire version.
    WireVersion(WireVersions),
    /// The member stopped.
    Stopped,
    /// No answer in time.
    Stuck,
}

/// A running member, as the HTTP interface sees it.
#[async_trait]
pub(crate) trait Control: Send + Sync + 'static {
    /// Its account of itself, asked from the protocol's loop.
    async fn status(&self) -> Result<Status, Refused>;
    /// What needs an operator.
    async fn warnings(&self) -> Result<Vec<Warning>, Refused>;
    /// Its counters.
    fn stats(&self) -> Stats;
    /// Accuses a member.
    async fn suspect(&self, member: MemberId, reason: String) -> Result<(), Refused>;
    /// Checks a member.
    async fn check(&self, member: MemberId) -> Result<Verdict, Refused>;
    /// Has a member removed.
    async fn remove(&self, member: MemberId, reason: String) -> Result<(), Refused>;
    /// Has one seed added or removed.
    async fn change_seeds(&self, change: SeedChange, confirmed: Vec<SeedName>) -> Result<(), SeedsError>;
    /// Goes on without seeds that are off for good.
    async fn recover(&self, lost: Vec<SeedName>) -> Result<(), SeedsError>;
    /// Gives the member other tags.
    async fn set_tags(&self, tags: Vec<(String, String)>) -> Result<(), Refused>;
    /// Has a role handed over to a member.
    async fn move_role(&self, role: String, to: MemberId) -> Result<(), MoveError>;
    /// Has its roles handed over, or lets it have some again.
    async fn drain(&self, drains: bool) -> Result<(), Refused>;
    /// Keeps the cluster at a wire version, or lets it use the newest again.
    async fn limit_wire_version(&self, newest: Option<WireVersion>) -> Result<(), Refused>;
    /// Leaves; returns when the member stopped.
    async fn leave(&self) -> StopReason;
}
