//! Makes one cluster of two that meet, as after a bootstrap beside a cluster that was only cut off.
//!
//! The coordinators exchange their views. Unless there is an [`obstacle`], the older cluster
//! [lifts](crate::view::lift) its tokens above the younger one's, and copies its [`schedules`]. The
//! younger cluster sees that in the next view that it gets. It then decides its end, and its members
//! join the older one. Each step follows from the two views, so a new coordinator just starts over.
//!
//! The hard case is ending with no cluster at all. So the younger cluster waits until the older one
//! would survive a power cut, and until it has reached that one's voters. T is the member timeout.

pub(crate) mod obstacle;
pub(crate) mod offers;
mod schedules;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use crate::facts::Facts;
use crate::io::outbox::Outbox;
use crate::member::{ClusterId, Endpoint, Member, MemberId, ShortId};
use crate::membership::seed_change::has_stored_list;
use crate::membership::seed_table::{Channel, SeedTable};
use crate::membership::view_transfer::whole_view;
use crate::message::{Asked, ClusterInfo, Frame, FrameBody, Installation};
use crate::model::token::Token;
use crate::seeds::personal::Mode;
use crate::snapshot::TOKEN_HEADROOM;
use crate::time::Timestamp;
use crate::view::lift::ClusterChange;
use crate::view::{View, ViewId};

use super::ReplicaStep;
use super::discovery::{Discovery, cluster_of};
use obstacle::{ReunionObstacle, most_voters};
use schedules::CopiedSchedules;

/// How many clusters a coordinator meets at once. Each holds a view.
const OTHERS_MAX: usize = 16;
/// For how many T a view or a request of the other coordinator counts.
const FRESH_FOR: u32 = 2;
/// After this many T, a reunion counts as stuck, and the coordinators exchange views less often.
const STUCK_AFTER: u32 = 6;

/// The largest token of another cluster that is worth a lift. Ours must have room to grow beyond it.
pub(super) const FOREIGN_MAX: Token = Token(Token::MAX.0 / 2);

/// What a coordinator knows of a second cluster.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Meeting {
    /// The other cluster.
    pub cluster: ClusterId,
    /// Whether the other cluster is the one that should end.
    pub is_younger: bool,
    /// What keeps the two apart, unless they are about to reunite.
    pub obstacle: Option<ReunionObstacle>,
}

/// Another working cluster.
#[derive(Debug)]
struct Other {
    coordinator: Endpoint,
    /// Whether our discovery leads there.
    is_found: bool,
    /// Until when its coordinator wants our view, because its discovery leads here.
    asks_until: Timestamp,
    shown: Option<ShownCluster>,
    obstacle: Option<ReunionObstacle>,
    /// When the meeting began, or the two views last showed an obstacle.
    hopeful_since: Timestamp,
    send_at: Timestamp,
    probe: Probe,
    schedules: CopiedSchedules,
}

/// The view that the other coordinator has sent last.
#[derive(Debug)]
struct ShownCluster {
    view: View,
    until: Timestamp,
    /// Whether its startup grace period was over.
    acts: bool,
}

/// Tests the links that our members would need to join. Its results last for one T.
#[derive(Debug, Default)]
struct Probe {
    nonce: Asked,
    until: Timestamp,
    by_datagram: BTreeSet<MemberId>,
    on_stream: Option<MemberId>,
}

/// This coordinator's progress with each other cluster that it knows.
#[derive(Debug, Default)]
pub(crate) struct Reunions(BTreeMap<ClusterId, Other>);

impl Reunions {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn forget(&mut self, cluster: ClusterId) {
        self.0.remove(&cluster);
    }

    fn meet(&mut self, facts: &Facts, cluster: ClusterId, coordinator: Endpoint) -> Option<&mut Other> {
        let has_room = self.0.len() < OTHERS_MAX || self.0.contains_key(&cluster);
        let new = || Other {
            coordinator,
            is_found: false,
            asks_until: Timestamp::ZERO,
            shown: None,
            obstacle: None,
            hopeful_since: facts.now,
            send_at: facts.now,
            probe: Probe::default(),
            schedules: CopiedSchedules::default(),
        };
        (has_room && cluster != facts.view.cluster()).then(|| self.0.entry(cluster).or_insert_with(new))
    }

    /// Handles a frame from another cluster's coordinator. Returns `false` for any other frame.
    pub(crate) fn handle_frame(&mut self, facts: &Facts, Frame { header, body }: &Frame) -> bool {
        if header.cluster == facts.view.cluster().tag() || header.recipient != ShortId::default() {
            return false;
        }
        let until = facts.now + facts.timing().member_timeout * FRESH_FOR;
        match body {
            FrameBody::Install(Installation::Whole { view, startup_grace }) => {
                if view.cluster_name() == facts.view.cluster_name()
                    && view.is_plausible()
                    && view.token() <= FOREIGN_MAX
                    && let Some(other) = self.meet(facts, view.cluster(), view.coordinator().endpoint)
                    && other.shown.as_ref().is_none_or(|known| known.view.id() <= view.id())
                {
                    other.coordinator = view.coordinator().endpoint;
                    other.shown =
                        Some(ShownCluster { view: View::clone(view), until, acts: startup_grace.is_zero() });
                }
            }
            FrameBody::ViewRequest { .. } => {
                let asker = self.0.iter_mut().find(|(cluster, _)| cluster.tag() == header.cluster);
                asker.into_iter().for_each(|(_, other)| other.asks_until = until);
            }
            _ => return false,
        }
        true
    }

    /// Handles a response to a probe. Returns `false` for any other.
    pub(crate) fn handle_response(&mut self, info: &ClusterInfo, channel: Channel) -> bool {
        let other = cluster_of(info).and_then(|cluster| self.0.get_mut(&cluster));
        let Some(Other { probe, .. }) = other.filter(|it| it.probe.nonce == info.asked && info.is_working())
        else {
            return false;
        };
        match channel {
            Channel::Datagram => probe.by_datagram.extend([info.sender]),
            Channel::Stream => probe.on_stream = Some(info.sender),
        }
        true
    }

    /// Meets the clusters that discovery has found, and sends what is due. Returns whether it sent anything.
    //= docs/protocol.md#rp-21
    pub(crate) fn exchange(
        &mut self,
        facts: &Facts,
        discovery: &mut Discovery,
        table: &SeedTable,
        out: &mut Outbox,
    ) -> bool {
        for other in self.0.values_mut() {
            other.is_found = false;
            other.shown.take_if(|shown| facts.now >= shown.until);
        }
        for info in discovery.all_working().map(|(_, response)| &response.info) {
            if !has_fixed_seed(facts, info)
                && let Some(membership) = &info.membership
                && let Some(other) = self.meet(facts, membership.cluster, membership.endpoint)
            {
                other.is_found = true;
                if other.shown.as_ref().is_none_or(|shown| shown.view.id() < membership.view) {
                    other.coordinator = membership.endpoint;
                }
            }
        }
        self.0.retain(|_, other| other.is_found || other.shown.is_some());
        let mut has_sent = false;
        for other in self.0.values_mut() {
            planted!(NoAskingBack => other.asks_until = Timestamp::ZERO);
            if facts.now >= other.send_at && (other.is_found || facts.now < other.asks_until) {
                other.send(facts, discovery, table, out);
                has_sent = true;
            }
        }
        has_sent
    }

    /// Returns the next view change, if a reunion needs one. `foreign` is the largest
    /// token that our members have used in other clusters.
    pub(crate) fn next_step(&mut self, facts: &Facts, mut foreign: Token) -> Option<ReplicaStep> {
        let (view, mut copy) = (&*facts.view, Vec::new());
        let acts = facts.now >= facts.startup_grace_ends;
        for (cluster, other) in &mut self.0 {
            let Some(shown) = &other.shown else { continue };
            let wins = view.cluster().is_older_than(*cluster);
            other.obstacle = if wins {
                obstacle::between(view, &shown.view)
            } else {
                obstacle::between(&shown.view, view)
            };
            if other.obstacle.is_some() || !acts || !shown.acts {
                other.hopeful_since = facts.now;
            } else if wins {
                foreign = foreign.max(Token(shown.view.token().0 + 1));
                let rows = view.job_rows(&other.schedules.missing(view, schedules::wanted_in(&shown.view)));
                copy = if copy.is_empty() { rows } else { copy };
            } else if other.probe.has_passed(facts.now, &shown.view) && is_ready(&shown.view, view) {
                let winner = shown.view.coordinator().endpoint.addr;
                return Some(ReplicaStep::Cluster(ClusterChange::End { winner }));
            }
        }
        let copy = (!copy.is_empty()).then_some(ReplicaStep::CopySchedules(copy));
        if acts { lift_above(facts, foreign).map(ReplicaStep::Cluster).or(copy) } else { None }
    }

    /// Returns the views of the other clusters that already act.
    pub(crate) fn acting_views(&self) -> impl Iterator<Item = &View> {
        self.0.values().filter_map(|it| it.shown.as_ref()).filter(|it| it.acts).map(|it| &it.view)
    }

    /// Returns a cluster that already acts, and has shown that it belongs with ours.
    pub(crate) fn compatible_cluster(&self) -> Option<(SocketAddr, ClusterId)> {
        let is_compatible =
            |other: &Other| other.obstacle.is_none() && other.shown.as_ref().is_some_and(|it| it.acts);
        self.0
            .iter()
            .find(|(_, other)| is_compatible(other))
            .map(|(cluster, it)| (it.coordinator.addr, *cluster))
    }

    /// Says how the reunion with `cluster` goes.
    pub(crate) fn report(
        &self,
        facts: &Facts,
        discovery: &Discovery,
        (addr, cluster): (SocketAddr, ClusterId),
    ) -> Meeting {
        let is_fixed = discovery.response_at(&addr).is_some_and(|it| has_fixed_seed(facts, &it.info));
        let other = self.0.get(&cluster);
        // A member that a reunion has kept out stops answering, so its last response outlives its cluster.
        let fresh_for = facts.timing().member_timeout * FRESH_FOR;
        let mut responses = discovery.all_working().filter(|(_, it)| cluster_of(&it.info) == Some(cluster));
        let is_stale = responses.all(|(_, it)| facts.now.since(it.asked_at) >= fresh_for);
        let obstacle = match other {
            None => is_fixed.then_some(ReunionObstacle::FixedSeeds),
            Some(it) if it.shown.is_none() && is_stale => None,
            Some(it) if it.shown.is_none() => {
                it.has_hoped_for(facts, FRESH_FOR).then_some(ReunionObstacle::NoView)
            }
            Some(it) if it.has_hoped_for(facts, STUCK_AFTER) => Some(ReunionObstacle::Unreachable),
            Some(it) => it.obstacle.clone(),
        };
        Meeting { cluster, is_younger: facts.view.cluster().is_older_than(cluster), obstacle }
    }
}

fn has_fixed_seed(facts: &Facts, other: &ClusterInfo) -> bool {
    [&other.seeds, facts.view.seeds()].iter().any(|list| list.mode() != Mode::Automatic)
}

impl Other {
    fn has_hoped_for(&self, facts: &Facts, timeouts: u32) -> bool {
        facts.now >= self.hopeful_since + facts.timing().member_timeout * timeouts
    }

    /// Sends our view, and probes an older cluster.
    fn send(&mut self, facts: &Facts, discovery: &mut Discovery, table: &SeedTable, out: &mut Outbox) {
        let (t, to) = (facts.timing().member_timeout, self.coordinator.check_addr);
        // Heartbeats wake the coordinator every T/5, and a little less does not skip every other one.
        self.send_at = facts.now
            + if self.obstacle.is_some() || self.has_hoped_for(facts, STUCK_AFTER) { t } else { t / 6 };
        out.frame_to(to, ShortId::default(), FrameBody::Install(whole_view(facts, &facts.view)));
        // Only the finder asks, or two sites would go on long after DNS has dropped a reused address.
        if self.is_found {
            out.frame_to(to, ShortId::default(), FrameBody::ViewRequest { held: ViewId::NONE });
        }
        if let (Some(ShownCluster { view, .. }), None) = (&self.shown, &self.obstacle)
            && view.cluster().is_older_than(facts.view.cluster())
        {
            if facts.now >= self.probe.until {
                planted!(ProbesOnlyOnce => if self.probe.until > Timestamp::ZERO { return });
                self.probe = Probe {
                    nonce: discovery.next_nonce(facts.now),
                    until: facts.now + t,
                    ..Probe::default()
                };
            }
            view.voters().for_each(|voter| table.ask(voter.endpoint.addr, self.probe.nonce, out));
            table.ask_on_stream(to, self.probe.nonce, out);
        }
    }
}

impl Probe {
    fn has_passed(&self, now: Timestamp, older: &View) -> bool {
        let coordinator = older.coordinator().id;
        now < self.until
            && self.on_stream == Some(coordinator)
            && self.by_datagram.contains(&coordinator)
            && older.is_majority(|id| self.by_datagram.contains(id))
    }
}

/// Whether the tokens of `older` exceed all that `younger` will have, even after a power cut.
//= docs/protocol.md#rp-26
fn is_ready(older: &View, younger: &View) -> bool {
    planted!(NoLift => return true);
    // An operator may be stopping that cluster, to be rid of the second one.
    let stays = |voter: &Member| voter.replica().is_some_and(|it| !it.leaves);
    older.epoch > younger.token().0 + 1
        && most_voters(older, |voter| has_stored_list(older, voter) && stays(voter))
}

/// Returns a lift, if some of our tokens don't exceed `foreign`.
//= docs/protocol.md#rp-24
fn lift_above(facts: &Facts, foreign: Token) -> Option<ClusterChange> {
    planted!(NoLift => return None);
    let view = &facts.view;
    let never_reunites = |voter: &Member| voter.lineage().join_digest.is_none();
    if foreign.0 < view.epoch || most_voters(view, never_reunites) || obstacle::to_lift(view).is_some() {
        return None;
    }
    // The other cluster goes on for now, and a snapshot on disk may lag.
    let above = Token(foreign.max(view.token()).0.saturating_add(TOKEN_HEADROOM));
    // The clock also covers clusters that we have not met yet. Tokens should not overtake it.
    let epoch = Token::epoch(facts.clock.unix_us(facts.now).saturating_sub(view.number()), above);
    (Token(epoch) <= Token::MAX).then_some(ClusterChange::Lift { epoch })
}
