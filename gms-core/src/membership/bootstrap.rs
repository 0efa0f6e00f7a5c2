//! Bootstraps a new cluster when none of the seeds belongs to a working one.
//!
//! Each seed has a seat, worth one vote. A seed that is in no cluster is called free. Once a
//! majority of the voters is free and responding, they send each other join requests. The first in
//! the seed list, the founder, builds view 1 from those requests. There is no election. The others
//! step in after a random delay of 0.5 to 2 member timeouts.
//!
//! Two seeds may bootstrap at once. A process joins only one cluster per id, so at most one of the
//! clusters gets a majority, and the other is abandoned. A new cluster also starts with a grace
//! period, in which no member may act while the leases of older clusters expire.
//!
//! An "occupant" is a process that has just responded at a seed address, and a "companion" is a
//! free seed that has sent us a join request.

use std::time::Duration;

use fastrand::Rng;

use crate::config::{Timing, TimingOverrides};
use crate::diagnosis::{Advice, founding};
use crate::io::outbox::Outbox;
use crate::member::{ClusterId, Member, MemberId};
use crate::message::{FrameBody, JoinRefusal};
use crate::model::token::Token;
use crate::seeds::{Founders, quorum};
use crate::snapshot::Summary;
use crate::time::Timestamp;
use crate::view::{Founding, View};

use super::admission;
use super::joiner::Joiner;
use super::seed_table::{Channel, Occupant, RefusedVoter};

/// A new cluster's first view and its startup grace period.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct FirstView {
    pub(crate) view: View,
    pub(crate) grace_period: Duration,
}

/// A free seed that has sent this one a join request.
#[derive(Clone, Debug)]
struct Companion {
    member: Member,
    timing: TimingOverrides,
}

/// The state of this process's attempt to bootstrap.
#[derive(Clone, Debug, Default)]
pub(super) struct Bootstrap {
    companions: Vec<Companion>,
    /// Since when a majority of the voters has been free, and our random delay before stepping in.
    possible: Option<(Timestamp, Duration)>,
    /// Since when this process has been the first free seed in the list.
    first_since: Option<Timestamp>,
    /// When to recheck.
    due: Option<Timestamp>,
    /// When to repeat the join requests.
    next_request_at: Timestamp,
    /// The seats that have got a join request in this round.
    asked_seats: Vec<usize>,
    /// Set if the last attempt left a seed out because its wire (protocol) version is too old.
    pub(super) outdated: Option<JoinRefusal>,
    /// The last seed that an attempt has refused, until the caller takes it.
    pub(super) refused: Option<RefusedVoter>,
}

impl Bootstrap {
    /// Records a join request from another free seed.
    pub(super) fn handle_join(&mut self, member: &Member, timing: &TimingOverrides) {
        self.companions.retain(|known| known.member.id != member.id && known.member.seat != member.seat);
        if member.seat.is_some() && self.companions.len() < crate::seeds::SEEDS_MAX {
            self.companions.push(Companion { member: member.clone(), timing: timing.clone() });
        }
    }

    /// Cancels the attempt, so that the next one starts its delays from zero.
    pub(super) fn cancel(&mut self) {
        (self.possible, self.first_since, self.due, self.outdated) = (None, None, None, None);
    }

    /// When to call [`Bootstrap::advance`].
    pub(super) const fn poll_timeout(&self) -> Option<Timestamp> {
        self.due
    }

    /// Sends join requests, and returns the first view once this process should bootstrap.
    //= docs/protocol.md#st-5
    pub(super) fn advance(
        &mut self,
        now: Timestamp,
        joiner: &Joiner,
        rng: &mut Rng,
        out: &mut Outbox,
    ) -> Option<FirstView> {
        let Joiner { seeds, timing, .. } = joiner;
        self.due = None;
        let own = seeds.own_seat()?;
        let free: Vec<Occupant<'_>> = free_seeds(now, joiner).collect();
        // A rival is a working cluster with our name but other seeds. Don't start a second one.
        if seeds.has_rival() || !seeds.may_found_with(free.len() + 1) {
            self.cancel();
            return None;
        }
        let t = timing.member_timeout;
        let (since, step_in_delay) =
            *self.possible.get_or_insert_with(|| (now, t / 2 + (t * 3 / 2).mul_f64(rng.f64())));
        self.send_joins(now, joiner, &free, out);
        let is_first = free.iter().all(|o| o.seat > own);
        self.first_since = is_first.then(|| self.first_since.unwrap_or(now));
        let companions: Vec<&Companion> = free.iter().filter_map(|o| self.companion(o.info.sender)).collect();
        let is_complete = companions.len() == seeds.occupants(now, timing).count() && seeds.all_responded();
        let is_sure = |o: &&Occupant<'_>| {
            self.companion(o.info.sender).is_some() && seeds.responds_on_both(now, timing, o)
        };
        let due = match self.first_since {
            // Without working datagrams and streams to a majority, our attempts would likely fail.
            // Let better connected seeds go first.
            _ if !quorum::is_majority(free.iter().filter(is_sure).count() + 1, seeds.list().len()) => {
                since + t * 2 + step_in_delay
            }
            Some(_) if is_complete => now,
            // Wait for stragglers, or for the view of an earlier seed that has just bootstrapped.
            Some(first_since) => first_since + timing.request_interval(),
            None => since + step_in_delay,
        };
        if now < due {
            self.due = Some(due.min(self.next_request_at));
            return None;
        }
        // Seeds store snapshots of the previous cluster's job schedules, and advertise a `Summary`
        // of them. Leave out seeds whose wire version is too old for those schedules.
        let floor = Summary::bootstrap_floor(companions.iter().map(|it| &it.member).chain([&joiner.me]));
        let (companions, old): (Vec<_>, Vec<_>) =
            companions.into_iter().partition(|it| it.member.wire.newest >= floor);
        let agreed = common_timing(joiner, &companions);
        let (members, refused) = compatible(now, joiner, &agreed, &companions, out);
        self.outdated =
            old.first().map(|it| JoinRefusal::WireVersion { joiner: it.member.wire, cluster: floor });
        self.refused = refused;
        // A seed may answer as a free one, and yet send no join request.
        if !seeds.may_found_with(members.len()) {
            self.due = Some(self.next_request_at);
            return None;
        }
        let leases = free.iter().map(|o| o.info.lease_left);
        first_view(now, joiner, agreed, members, leases.max().unwrap_or_default(), rng)
    }

    /// Names the voters that a new list waits for, although all of them answer.
    pub(super) fn explain_wait(&self, now: Timestamp, joiner: &Joiner) -> Option<Advice> {
        let Joiner { seeds, timing, .. } = joiner;
        let is_free =
            |o: &Occupant<'_>| o.info.membership.is_none() && o.info.seeds.has_names_of(seeds.list());
        let others = Vec::from_iter(seeds.occupants(now, timing).filter(is_free));
        let are_all_up = seeds.own_seat().is_some() && others.len() + 1 == seeds.list().len();
        if seeds.founders() != Founders::All || !are_all_up {
            return None;
        }
        let name = |o: &Occupant<'_>| &seeds.list().names()[o.seat];
        let seatless = Vec::from_iter(others.iter().filter(|o| o.info.seat.is_none()).map(name));
        if !seatless.is_empty() {
            return Some(founding::voters_abstain(&seatless));
        }
        // A voter sends join requests once it hears all others. They would have come within a few rounds.
        let (since, _) = self.possible?;
        let has_waited = now.since(since) >= timing.request_interval() * 4;
        let is_parted = |o: &&Occupant<'_>| {
            self.companion(o.info.sender).is_none() && seeds.responds_on_both(now, timing, o)
        };
        let parted = Vec::from_iter(others.iter().filter(is_parted).map(name));
        if !has_waited || parted.is_empty() {
            return None;
        }
        // One of two voters has no third to miss.
        Some(if others.len() > 1 {
            founding::voters_are_parted(&parted)
        } else {
            founding::voters_abstain(&parted)
        })
    }

    fn companion(&self, id: MemberId) -> Option<&Companion> {
        self.companions.iter().find(|companion| companion.member.id == id)
    }

    /// Sends join requests to the other free seeds, so that any of them can include this process.
    fn send_joins(&mut self, now: Timestamp, joiner: &Joiner, free: &[Occupant<'_>], out: &mut Outbox) {
        // Each request makes its recipient run this too. Without rounds, two seeds would never stop.
        let is_new_round = now >= self.next_request_at;
        if is_new_round {
            self.next_request_at = now + joiner.timing.request_interval();
            self.asked_seats.clear();
        }
        let founder_seat = free.iter().map(|o| o.seat).chain(joiner.seeds.own_seat()).min();
        for occupant in free {
            // The founder waits for us, so it needs no new round. Another seed could use an early request
            // only to found a second cluster.
            let is_due = is_new_round || Some(occupant.seat) == founder_seat;
            if !is_due || self.asked_seats.contains(&occupant.seat) {
                continue;
            }
            self.asked_seats.push(occupant.seat);
            if let Some(to) = joiner.seeds.address(occupant.seat) {
                joiner.send_join(to, occupant.info.sender, joiner.seeds.list().clone(), out);
            }
            if !joiner.seeds.responds_on_both(now, &joiner.timing, occupant) {
                joiner.seeds.poll_on_stream(occupant.info.asked, out);
            }
        }
    }
}

/// Whether a first view includes a seed whose wire version is too old for the stored schedules. The
/// recipient checks this because a founder that runs an older build may not know the floor.
pub(super) fn is_outdated(first: &View) -> bool {
    let seeds: Vec<&Member> = first.records().collect();
    first.wire_version() < Summary::bootstrap_floor(seeds.into_iter())
}

/// Whether to ignore a first view: this process reaches too few of its members for a quorum, but
/// enough free seeds to bootstrap another.
//= docs/protocol.md#st-5
pub(super) fn can_do_better(now: Timestamp, joiner: &Joiner, first: &View) -> bool {
    let Joiner { seeds, timing, .. } = joiner;
    let is_majority = |others: usize| quorum::is_majority(others + 1, seeds.list().len());
    let is_other = |o: &Occupant<'_>| o.info.sender != first.coordinator().id;
    let members = seeds.occupants(now, timing).filter(is_other).filter(|o| first.contains(&o.info.sender));
    let free = free_seeds(now, joiner).filter(is_other);
    // The `1 +` is the founder. It counts as reachable, having tested its links to this process.
    !is_majority(1 + members.filter(|o| seeds.responds_on(now, timing, o, Channel::Datagram)).count())
        && is_majority(free.filter(|o| seeds.responds_on_both(now, timing, o)).count())
}

/// Returns the responding seeds that are in no cluster and have our seed list.
fn free_seeds(now: Timestamp, Joiner { seeds, timing, .. }: &Joiner) -> impl Iterator<Item = Occupant<'_>> {
    seeds
        .occupants(now, timing)
        .filter(|o| o.info.membership.is_none() && o.info.seeds.has_names_of(seeds.list()))
        // Such a seed waits for another cluster.
        .filter(|o| o.info.seat.is_some() || !seeds.is_list_new())
        // Replicas take over each newer stamp, and must have stored it.
        .filter(|o| !seeds.list().has_personal_seat() || o.info.seeds == *seeds.list())
}

/// Merges the timing settings. Ours win, then the other seeds', then the previous cluster's.
//= docs/protocol.md#st-5
//= docs/protocol.md#st-17
fn common_timing(joiner: &Joiner, companions: &[&Companion]) -> Timing {
    let (mut set, mut common) = (joiner.overrides.clone(), joiner.timing.clone());
    for Companion { timing: theirs, .. } in companions {
        let both = set.or(theirs);
        // Ignore the settings of a seed that will be rejected for a conflict.
        if both != set
            && let Some(timing) = both.resolve().ok().filter(|it| theirs.conflict(it).is_none())
        {
            (set, common) = (both, timing);
        }
    }
    let members = companions.iter().map(|companion| &companion.member).chain([&joiner.me]);
    let Some(last) = Summary::newest(members).map(|summary| summary.timing) else { return common };
    // The inherited heartbeat interval and `refused_grace` may be invalid with a newly configured
    // member timeout. In that case, inherit everything except these two settings.
    let compatible = TimingOverrides { heartbeat_interval: None, refused_grace: None, ..last };
    [last, compatible].iter().find_map(|inherited| set.or(inherited).resolve().ok()).unwrap_or(common)
}

/// Returns this process and the seeds that are compatible with it. Rejects the others, and returns the last.
fn compatible(
    now: Timestamp,
    joiner: &Joiner,
    agreed: &Timing,
    companions: &[&Companion],
    out: &mut Outbox,
) -> (Vec<Member>, Option<RefusedVoter>) {
    let mut members = vec![joiner.me.clone()];
    let mut refused = None;
    for Companion { member, timing } in companions {
        let refusal = admission::of_release(member)
            .or_else(|| timing.conflict(agreed).map(JoinRefusal::Timing))
            .or_else(|| admission::clash(&members, member));
        match refusal {
            None => members.push(member.clone()),
            Some(reason) => {
                let address = member.endpoint.check_addr;
                refused = Some(RefusedVoter { at: now, address, reason: reason.clone() });
                out.frame_to(address, member.id.short(), FrameBody::JoinRefused { reason });
            }
        }
    }
    (members, refused)
}

fn first_view(
    now: Timestamp,
    joiner: &Joiner,
    agreed: Timing,
    members: Vec<Member>,
    leases_left: Duration,
    rng: &mut Rng,
) -> Option<FirstView> {
    let Joiner { me, cluster_name, seeds, timing, past, clock, .. } = joiner;
    // The new cluster's fencing tokens start at `epoch`, and must exceed all earlier tokens.
    let known = past.token.max(seeds.largest_token());
    let (cluster, epoch) = (random_cluster_id(me.id, rng), Token::epoch(clock.unix_us(now), known));
    let parameters = Founding {
        cluster: if seeds.list().has_personal_seat() { cluster.dated(epoch) } else { cluster },
        cluster_name: cluster_name.clone(),
        timing: agreed,
        epoch,
        seeds: seeds.list().clone(),
        founder: me.id,
    };
    let view = View::founding(parameters, members).ok()?;
    // The previous cluster may have used our own configured timing, with longer leases than
    // `agreed` gives. So wait at least our own removal timeout, which outlasts such a lease.
    let leases_left = leases_left.max(past.leases_end.since(now)).max(timing.removal_silence());
    Some(FirstView { grace_period: grace_period(view.timing(), leases_left), view })
}

/// Returns the startup grace period, which must outlast all leases of older clusters.
//= docs/protocol.md#st-7
fn grace_period(timing: &Timing, leases_left: Duration) -> Duration {
    planted!(NoStartupGrace => return Duration::ZERO);
    timing.removal_silence().max(leases_left)
}

/// Returns a random cluster id. Mixing in our own id keeps equally seeded founders apart.
fn random_cluster_id(me: MemberId, rng: &mut Rng) -> ClusterId {
    let mut bytes = *me.as_bytes();
    bytes.iter_mut().for_each(|byte| *byte ^= rng.u8(..));
    ClusterId::from_bytes(bytes)
}

#[cfg(test)]
mod tests;
