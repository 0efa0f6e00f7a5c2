//! Decides whether two clusters belong together, and would fit into one.
//!
//! Staging and production may share a key, a name and one reused address. A reunion would restart
//! the jobs of one, and end the other. But their `--join` hardly leads to all the same addresses, so
//! most voters of both must show one digest of those. A single voter may have strayed from the other site.

use std::collections::BTreeMap;

use crate::config::MEMBERS_MAX;
use crate::member::Member;
use crate::membership::replicas::Reunite;
use crate::membership::replicas::discovery::Discovery;
use crate::seeds::personal::Mode;
use crate::view::View;
use crate::wire::container::JoinDigest;

/// What keeps two clusters from becoming one.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum ReunionObstacle {
    /// The other coordinator sends no view.
    #[error("no connection gets through to the other coordinator")]
    NoView,
    /// One of them has a fixed seed.
    #[error("only replicas reunite, and one of them has a fixed seed")]
    FixedSeeds,
    /// They may be two sites.
    #[error("their --join leads to different addresses, or --reunite keeps them apart")]
    Strangers,
    /// The older cluster would reject the other's members.
    #[error("they differ in their timing or wire version")]
    Settings,
    /// One looks like a copy of the other. Each has a member with this name.
    #[error("each has a member named {0}")]
    Name(String),
    /// They exceed the limit of one cluster.
    #[error("together they have over {MEMBERS_MAX} members")]
    TooLarge,
    /// A lift would stop all jobs until the disks work.
    #[error("most voters of the older one can't write to their state directories")]
    BrokenDisks,
    /// The younger cluster's members could not join.
    #[error("the younger one does not reach most voters of the older, or those have not stored their list")]
    Unreachable,
}

impl ReunionObstacle {
    /// Returns what an operator can do.
    pub const fn advice(&self) -> &'static str {
        match self {
            Self::NoView => "open the members' port in both directions",
            Self::FixedSeeds => "restart the members that lack it with the same --join any:",
            Self::Strangers => {
                "if they belong together, give all replicas the same --join, or --reunite always; if not, give each its own --cluster"
            }
            Self::Settings => "restart the younger cluster's replicas with the older one's settings",
            Self::Name(_) => "give each member its own --name, or each site its own --cluster",
            Self::TooLarge => "stop replicas that you don't need",
            Self::BrokenDisks => "repair their --state-dir",
            Self::Unreachable => {
                "open the members' port for UDP and TCP in both directions, and check the disks"
            }
        }
    }
}

/// Returns what a voter with this setting shows in its record.
pub(crate) const fn join_digest(setting: Reunite, discovery: &Discovery) -> Option<JoinDigest> {
    match setting {
        Reunite::Auto => discovery.digest,
        Reunite::Always => Some([0; 4]),
        Reunite::Never => None,
    }
}

pub(super) fn most_voters(view: &View, are: impl Fn(&Member) -> bool) -> bool {
    view.is_majority(|id| view.member(id).is_some_and(&are))
}

/// Returns why this cluster can neither lift nor end.
fn within(view: &View) -> Option<ReunionObstacle> {
    (view.seeds().mode() != Mode::Automatic).then_some(ReunionObstacle::FixedSeeds)
}

/// Returns why this cluster can't lift its tokens.
pub(crate) fn to_lift(view: &View) -> Option<ReunionObstacle> {
    let can_store = |voter: &Member| voter.replica().is_some_and(|it| !it.has_broken_disk);
    within(view).or_else(|| (!most_voters(view, can_store)).then_some(ReunionObstacle::BrokenDisks))
}

/// Without leases, joiners take any timing, and one member's wire version keeps only that member out.
fn settings_fit(older: &View, younger: &View) -> bool {
    if older.has_leases() {
        older.timing() == younger.timing() && younger.wire_versions().contain(older.wire_version())
    } else {
        younger.records().any(|it| it.wire.contain(older.wire_version()))
    }
}

/// Returns why the members of `younger` must not, or could not, join `older`.
//= docs/protocol.md#rp-22
pub(super) fn between(older: &View, younger: &View) -> Option<ReunionObstacle> {
    let is_shared = |digest| {
        planted!(StrangersReunite => return true);
        [older, younger].iter().all(|view| most_voters(view, |it| it.lineage().join_digest == Some(digest)))
    };
    if let Some(obstacle) = within(older).or_else(|| within(younger)) {
        return Some(obstacle);
    }
    if !older.voters().filter_map(|voter| voter.lineage().join_digest).any(is_shared) {
        return Some(ReunionObstacle::Strangers);
    }
    if !settings_fit(older, younger) {
        return Some(ReunionObstacle::Settings);
    }
    let mut all: BTreeMap<_, _> = older.records().map(|m| (&m.name, m.endpoint)).collect();
    // At the same address, one of the two is a dead incarnation.
    let clashes = younger
        .records()
        .filter(|m| all.insert(&m.name, m.endpoint).is_some_and(|at| at != m.endpoint))
        .count();
    // A taken name keeps only its member out. But a second site with the same names would just end.
    let is_copy = clashes == younger.len() && clashes * 2 > older.len();
    let clash = younger.records().next().filter(|_| is_copy);
    let too_large = (all.len() > MEMBERS_MAX).then_some(ReunionObstacle::TooLarge);
    clash.map(|m| ReunionObstacle::Name(m.name.clone())).or(too_large).or_else(|| to_lift(older))
}
