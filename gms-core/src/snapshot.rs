//! The snapshot that a member carries from one cluster to the next.
//!
//! A cluster that loses its majority is replaced by a newly bootstrapped one. The new cluster must
//! use larger fencing tokens, wait out the old leases, and repeat no finished run. So each member
//! keeps the last token, timing, wire version and schedules. With a state directory, they also
//! survive a restart.
//!
//! The member advertises a short [`Summary`] for the bootstrap. The schedules are too large for that,
//! so the voters fetch them afterwards. Each configured *seed* address has one vote, its *seat*.
//!
//! A view may be decided just before the cluster fails, without being installed. So the snapshot
//! also includes the schedules that the member has only voted for.

pub(crate) mod durable;

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::config::{MEMBER_TIMEOUT_MAX, Timing, TimingOverrides};
use crate::member::Member;
use crate::message::Ballot;
use crate::model::roles::job::{Entry, JobUpdate};
use crate::model::token::Token;
use crate::seeds::{SeedList, SeedName, SeedsTag};
use crate::view::{Having, View};
use crate::wire::WireVersion;
use crate::wire::container::LastLease;
use crate::wire::decode::{read_large_value, value_bytes};
use crate::wire::roles::v2;

pub(crate) use crate::view::inherited::Summary;

/// How far a cluster's tokens may be ahead of a snapshot on disk. Each view raises the token, and
/// busy locks can produce views faster than a disk can store them.
pub(crate) const TOKEN_HEADROOM: u64 = 100_000;

/// What a member knows about its last cluster.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Snapshot {
    /// The fencing token of the last view that the member installed.
    pub(crate) token: Token,
    pub(crate) timing: Timing,
    /// The next startup grace period: how long the leases of this or an earlier cluster can outlast
    /// the member.
    pub(crate) startup_grace: Duration,
    pub(crate) wire: WireVersion,
    pub(crate) schedules: Option<Schedules>,
    /// Results of runs that reached no view, by role. They exist only on disk, after the other
    /// fields. Snapshots of 0.1.3 lack them.
    #[serde(skip)]
    pub(crate) results: Vec<(String, Entry)>,
    /// Only replicas keep it, at the end. Snapshots of 0.1.6 lack it.
    #[serde(skip)]
    pub(crate) last_lease: Option<LastLease>,
}

/// The schedules of one view, and how far they can be trusted.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Schedules {
    token: Token,
    /// The ballot in which the member voted for that view, unless it installed it.
    vote: Option<Ballot>,
    /// Identifies the seed list. `None` for a sole seed, whose name changes with its address.
    seeds: Option<SeedsTag>,
    /// The member's seat, if it was a voter. The snapshot reflects every vote of that seat.
    seat: Option<SeedName>,
    /// Whether the snapshot comes from disk, and so may lack the last votes.
    pub(crate) is_from_disk: bool,
    /// Whether runs waited until a majority had synced them to disk.
    pub(crate) is_durable: bool,
    /// Whether durability is on, or was turned off so recently that a majority may not have synced
    /// that change.
    pub(crate) was_durable: bool,
    /// The encoded state of each scheduled job.
    pub(crate) rows: Vec<String>,
    /// Whether it speaks for its replica's seat under any list. Snapshots of 0.1.6 lack this
    /// mark, because that release could change the list without passing the schedules on.
    #[serde(skip)]
    outlasts_list: bool,
}

impl Snapshot {
    /// The token of its view, for [`Update::SnapshotStored`](crate::engine::Update::SnapshotStored).
    pub const fn token(&self) -> Token {
        self.token
    }

    /// Returns the startup grace period: how long a new cluster must wait for the old leases to
    /// expire.
    pub const fn startup_grace(&self) -> Duration {
        self.startup_grace
    }

    /// Whether it has schedules that were durable.
    pub fn has_durable_schedules(&self) -> bool {
        self.schedules.as_ref().is_some_and(|it| it.is_durable && !it.rows.is_empty())
    }

    /// Tells the cluster that `record` will join about this snapshot.
    pub(crate) fn advertise(&self, record: &mut Member) {
        self.summary().write(self.schedules.as_ref().map_or(self.token, |it| it.token), record);
    }

    pub(crate) fn summary(&self) -> Summary {
        let has_schedules = self.schedules.as_ref().is_some_and(|it| !it.rows.is_empty());
        let is_distrusted = self.schedules.as_ref().is_some_and(Schedules::is_distrusted);
        Summary {
            token: self.token,
            timing: if is_distrusted {
                TimingOverrides::default()
            } else {
                TimingOverrides::of(&self.timing)
            },
            wire: self.wire,
            has_schedules,
        }
    }

    /// Returns the form that `me` stores on disk. Among fixed seeds, only voters store schedules.
    /// Any replica may get a vote, or be the last one left.
    //= docs/protocol.md#rp-12
    pub(crate) fn for_disk(mut self, me: &Member) -> Self {
        planted!(FormerVotersForget => self.schedules.take_if(|schedules| schedules.seat.is_none()););
        self.schedules.take_if(|schedules| schedules.seat.is_none() && me.replica().is_none());
        self.schedules.iter_mut().for_each(|schedules| schedules.is_from_disk = true);
        self
    }

    /// Marks the snapshot as stale, because a cluster has run since without updating it.
    #[cfg(feature = "runtime")]
    pub(crate) fn distrust(&mut self) {
        // That cluster may have used a lower version, so this one is no floor.
        self.wire = WireVersion::COMMON;
        self.results.clear();
        // The token and the grace period stay, because larger ones are always safe.
        let schedules = self.schedules.get_or_insert_default();
        // The default tag serves as the marker that `is_distrusted` looks for.
        (schedules.seeds, schedules.is_durable) = (Some(SeedsTag::default()), false);
        schedules.outlasts_list = false;
    }

    /// Keeps the schedules from counting as intact, because the voters have changed without passing
    /// them on. A majority of the new list need not include anybody who knows the last run.
    //= docs/protocol.md#rp-12
    pub(crate) fn forget_list(&mut self) {
        for schedules in self.schedules.iter_mut().filter(|it| !it.is_distrusted()) {
            (schedules.seeds, schedules.outlasts_list) = (Some(SeedList::placeholder().tag()), false);
        }
    }

    /// Whether this snapshot differs enough from `stored` to be written to disk.
    pub(crate) fn outdates(&self, stored: &Self) -> bool {
        fn content(snapshot: &Snapshot) -> impl PartialEq {
            let schedules = snapshot.schedules.as_ref();
            let schedules = schedules
                .map(|it| (it.seeds, &it.seat, it.outlasts_list, it.is_durable, it.was_durable, &it.rows));
            (
                &snapshot.timing,
                snapshot.startup_grace,
                snapshot.wire,
                schedules,
                snapshot.last_lease.map(|it| it.cluster),
            )
        }
        content(self) != content(stored) || self.token.0.abs_diff(stored.token.0) >= TOKEN_HEADROOM / 2
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let update = |entry| JobUpdate { entry: Some(entry), ..JobUpdate::default() };
        let results: Vec<_> =
            self.results.iter().map(|(role, entry)| v2::update_bytes(role, &update(*entry))).collect();
        let mark = self.schedules.as_ref().is_some_and(|it| it.outlasts_list);
        if mark || self.last_lease.is_some() {
            return value_bytes(&(self, results, mark, self.last_lease));
        }
        if results.is_empty() { value_bytes(self) } else { value_bytes(&(self, results)) }
    }

    /// Decodes a snapshot, and rejects implausible values. Later builds may append fields.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let unmarked = || read_large_value(bytes).or_else(|| Some((read_large_value(bytes)?, Vec::new())));
        let ((mut snapshot, results), mark, last_lease): ((Self, Vec<Vec<u8>>), bool, _) =
            read_large_value(bytes).or_else(|| Some((unmarked()?, false, None)))?;
        snapshot.last_lease = last_lease;
        snapshot.schedules.iter_mut().for_each(|it| it.outlasts_list = mark);
        let updates = results.iter().filter_map(|bytes| v2::read_update(bytes));
        snapshot.results = updates.filter_map(|(role, update)| Some((role, update.entry?))).collect();
        let is_plausible = snapshot.token <= Token::MAX && snapshot.startup_grace <= MEMBER_TIMEOUT_MAX * 2;
        (is_plausible && snapshot.timing.validate().is_ok()).then_some(snapshot)
    }
}

impl Schedules {
    /// Copies the schedules of `view`. If `vote` is set, `me` is still in `base` and has only voted
    /// for `view`.
    fn of(view: &View, me: &Member, base: &View, vote: Option<Ballot>) -> Self {
        Self {
            token: view.token(),
            vote,
            seeds: seeds_of(base),
            seat: if base.is_voter(&me.id) { me.seat.clone() } else { None },
            is_from_disk: false,
            // A view that was only voted for may never be decided, so both views must be durable.
            is_durable: base.has_durable_schedules() && view.has_durable_schedules(),
            was_durable: [base, view]
                .iter()
                .any(|it| it.terms().is_some_and(|terms| terms.since != Token::NONE)),
            rows: view.schedule_rows().map(str::to_owned).collect(),
            outlasts_list: me.replica().is_some(),
        }
    }

    /// Returns a key that orders snapshots by age, as Paxos orders votes.
    pub(crate) fn rank(&self) -> impl Ord + use<> {
        (self.token, self.vote.is_none(), self.vote, !self.is_distrusted())
    }

    /// Whether this snapshot is older than the cluster of `view`.
    pub(crate) const fn precedes(&self, view: &View) -> bool {
        self.token.0 <= view.epoch
    }

    /// Whether this snapshot comes from a later cluster than `other`.
    pub(crate) const fn succeeds(&self, other: &Self) -> bool {
        self.token.0.saturating_sub(other.token.0) > TOKEN_HEADROOM
    }

    pub(crate) const fn is_from_seat(&self) -> bool {
        self.seat.is_some()
    }

    /// Whether another release has used the state directory without updating this snapshot.
    pub(crate) fn is_distrusted(&self) -> bool {
        self.seeds == Some(SeedsTag::default())
    }

    /// Whether the snapshot has every vote cast for the seat of `voter`. One from disk has only
    /// what that seat reported as synced.
    //= docs/protocol.md#sc-8
    pub(crate) fn is_intact(&self, voter: &Member, view: &View, trusts_disks: bool) -> bool {
        self.speaks_for(voter, view) && (trusts_disks || !self.is_from_disk)
    }

    fn speaks_for(&self, voter: &Member, view: &View) -> bool {
        let has_same_seat = self.seat.is_some()
            && self.seeds == seeds_of(view)
            && (self.seeds.is_none() || self.seat == voter.seat);
        planted!(SnapshotsOfOneListOnly => return has_same_seat);
        if !self.outlasts_list || !voter.seat.as_ref().is_some_and(SeedName::is_personal) {
            return has_same_seat;
        }
        // Nobody else has ever voted for a personal seat, so it does not matter under which list its
        // replica made the snapshot. Most voters of each list had the schedules before the next
        // change. Some voter in any majority of the list that resumes therefore knows the last run.
        //= docs/protocol.md#rp-12
        view.has_first_list()
    }
}

fn seeds_of(view: &View) -> Option<SeedsTag> {
    (view.seats() > 1 || view.seeds().has_personal_seat()).then(|| view.seeds().tag())
}

/// The snapshot with which an incarnation started, and how much of it still applies.
#[derive(Debug, Default)]
pub(crate) struct InheritedSnapshot {
    pub(crate) snapshot: Option<Snapshot>,
    /// Whether the member has had a lease, which shows that those of earlier clusters are over.
    pub(crate) has_acted: bool,
    /// Whether this cluster's schedules have taken the place of the inherited ones.
    pub(crate) is_outdated: bool,
    /// Whether this cluster would still give no lease if the member stopped.
    pub(crate) is_provisional: bool,
    /// The newest epoch that a majority is known to have stored.
    established_epoch: Option<u64>,
}

/// The flags of an [`InheritedSnapshot`] that affect the next snapshot.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct SnapshotStage {
    has_acted: bool,
    pub(crate) is_outdated: bool,
    is_provisional: bool,
}

impl InheritedSnapshot {
    pub(crate) fn new(snapshot: Option<Snapshot>) -> Self {
        Self { snapshot, ..Self::default() }
    }

    pub(crate) fn follow(&mut self, view: &View, has_lease: bool, is_restoring: bool) {
        self.has_acted |= has_lease;
        if self.established_epoch != Some(view.epoch) && (has_lease || view.is_established()) {
            self.established_epoch = Some(view.epoch);
        }
        self.is_outdated |= view.has_own_schedules() || has_lease && !is_restoring;
    }

    /// Returns the flags that affect the next snapshot, so that the caller can detect a change.
    pub(crate) const fn stage(&self) -> SnapshotStage {
        let Self { has_acted, is_outdated, is_provisional, .. } = *self;
        SnapshotStage { has_acted, is_outdated, is_provisional }
    }

    /// Returns the snapshot of `me`, which has installed `view` and may have voted for the next.
    //= docs/protocol.md#st-17
    pub(crate) fn next(
        &self,
        me: &Member,
        view: &View,
        vote: Option<(&View, Ballot)>,
        has_joined: bool,
    ) -> Option<Snapshot> {
        planted!(VotesAreNotKept => if vote.is_some() { return self.next(me, view, None, has_joined) });
        let newest = vote.map_or(view, |(next, _)| next);
        let is_own = self.is_outdated || newest.has_own_schedules();
        if !has_joined && !is_own {
            // The bootstrap may have failed, so keep the old snapshot.
            return self.snapshot.clone();
        }
        let inherited = self.snapshot.as_ref();
        // Until this member gets a lease, the previous cluster's leases may still be running.
        let still_binding = if self.has_acted { None } else { inherited };
        let older_grace = still_binding.map_or_default(|snapshot| snapshot.startup_grace);
        //= docs/protocol.md#st-7
        let own_grace = if self.is_provisional { Duration::ZERO } else { view.timing().removal_silence() };
        let mut own = is_own.then(|| Schedules::of(newest, me, view, vote.map(|(_, ballot)| ballot)));
        // The next cluster may start below a lift that few voters have stored. Its schedules must outrank these.
        //= docs/protocol.md#rp-24
        if let Some((own, epoch)) = own.as_mut().zip(self.established_epoch) {
            own.token = Token(epoch + newest.number());
        }
        //= docs/protocol.md#rp-25
        let lease = (self.has_acted && view.seeds().has_personal_seat())
            .then(|| LastLease { cluster: view.cluster(), token: view.token() });
        let mut snapshot = Snapshot {
            token: view.token(),
            timing: view.timing().clone(),
            startup_grace: own_grace.max(older_grace),
            // Until the grace period is over, members of an older version may still return.
            wire: still_binding
                .map_or_else(|| view.wire_version(), |snapshot| snapshot.wire.min(view.wire_version())),
            schedules: own.or_else(|| inherited?.schedules.clone()),
            results: Vec::new(),
            last_lease: inherited
                .and_then(|it| it.last_lease)
                .into_iter()
                .chain(lease)
                .max_by_key(|it| it.token),
        };
        if !is_own && view.seeds().has_personal_seat() && !view.has_first_list() {
            snapshot.forget_list();
        }
        Some(snapshot)
    }
}

impl View {
    /// Returns whether this new cluster is still collecting the schedules of the previous one. No
    /// scheduled job has an owner until it is done.
    pub fn is_restoring_schedules(&self) -> bool {
        !self.has_own_schedules() && self.records_having(Having::Inheritance).next().is_some()
    }

    /// Whether this cluster has had a schedule, or has restored those of the last.
    pub(crate) fn has_own_schedules(&self) -> bool {
        self.terms().is_some() || self.schedule_count() > 0
    }

    /// Returns the previous cluster's wire version. During the startup grace period, this cluster
    /// may fall back as far as that version to admit a member of an older release.
    pub(crate) fn wire_floor(&self) -> WireVersion {
        Summary::newest(self.records()).map_or(WireVersion::COMMON, |summary| summary.wire)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{member, view_of};

    #[test]
    //= docs/protocol.md#rp-12
    fn an_older_release_ties_snapshots_to_their_list() {
        let (view, voter) = (view_of(3), Member { seat: Some(SeedName::personal(1)), ..member(0) });
        let mut snapshot = InheritedSnapshot::default().next(&voter, &view, None, true).unwrap();
        snapshot.schedules = Some(Schedules { outlasts_list: true, ..Schedules::default() });
        let (as_read_by_older, _): (Snapshot, Vec<Vec<u8>>) = read_large_value(&snapshot.encode()).unwrap();
        let is_intact =
            |it: Snapshot| Snapshot::decode(&it.encode())?.schedules.map(|it| it.speaks_for(&voter, &view));
        assert_eq!([snapshot, as_read_by_older].map(is_intact), [Some(true), Some(false)]);
    }

    #[test]
    //= docs/protocol.md#rp-24
    fn schedules_rank_below_a_lift_until_it_is_established() {
        let (mut view, mut inherited) = (view_of(3), InheritedSnapshot::default());
        inherited.follow(&view, true, false);
        let before = view.token();
        view.epoch += 4_500_000;
        let tokens = |inherited: &InheritedSnapshot| {
            let snapshot = inherited.next(&member(0), &view, None, true).unwrap();
            (snapshot.token, snapshot.schedules.unwrap().token)
        };
        assert_eq!(tokens(&inherited), (view.token(), before));
        inherited.follow(&view, true, false);
        assert_eq!(tokens(&inherited), (view.token(), view.token()));
    }
}
