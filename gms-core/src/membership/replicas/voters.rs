//! Keeps the wanted number of voters in a cluster of replicas.
//!
//! [`choice`] says who should vote, and this module decides when. The coordinator *offers* each
//! chosen spare a vote. The spare then names its *seat* in its record, its entry in the view, and
//! exchanges heartbeats with all members. Once their leases can rest on its acks, the coordinator
//! adds the seat to the list, and removes the one that it replaces.
//!
//! Every voter makes the same plan, so that it can take over if the coordinator leaves it undone.
//! The hard case is a shutdown of most voters at once. They stay members, and keep voting, until
//! their seats are gone or the others can do without them. T is the member timeout.

pub(crate) mod choice;

use std::collections::VecDeque;
use std::time::Duration;

use crate::facts::Facts;
use crate::io::outbox::Outbox;
use crate::member::{Member, MemberId};
use crate::membership::seed_change;
use crate::message::FrameBody;
use crate::model::small_map::SmallMap;
use crate::seeds::personal::Mode;
use crate::seeds::{SeedChange, SeedName, quorum};
use crate::time::Timestamp;
use crate::view::{Having, View, ViewId, reach};

use choice::{Electorate, leaves};

/// How many T a spare must have been a member before it displaces a sound voter.
const PROBATION: u32 = 12;

/// What the member's other parts know, for one plan.
#[derive(Clone, Copy)]
pub(crate) struct VoterFindings<'a> {
    /// Whether this member is the coordinator, or stands in for it.
    pub(crate) is_acting: bool,
    /// Whether a silent member waits for the votes that remove it.
    pub(crate) is_removing: bool,
    /// Whether this new cluster still collects snapshots that may have scheduled jobs.
    pub(crate) restores_schedules: bool,
    /// Whether a member is suspected, or one of its two channels seems broken.
    pub(crate) is_doubtful: &'a dyn Fn(&MemberId) -> bool,
}

/// This member's plan for the list of voters. It stays empty in a cluster with fixed seeds.
#[derive(Debug, Default)]
pub(crate) struct Voters {
    /// The change to propose.
    pub(crate) step: Option<SeedChange>,
    /// Whether voters may leave with their seats, because nobody could or needs to take them.
    releases_leavers: bool,
    /// Since when the list has needed a change without getting one.
    pub(crate) undone_since: Option<Timestamp>,
    due: Option<Timestamp>,
    /// The views that brought joiners who are still on probation, and when each came.
    arrivals: VecDeque<(ViewId, Timestamp)>,
    /// The last view whose joiners are past it.
    seasoned: ViewId,
    /// Since when each member has named a seat.
    named: SmallMap<MemberId, Timestamp>,
    /// Since when each chosen spare has left our offer unanswered.
    offered: SmallMap<MemberId, Timestamp>,
    /// When to repeat the offers.
    offer_at: Timestamp,
    /// The spares that get no offer, and until when.
    skipped: SmallMap<MemberId, Timestamp>,
    removing_since: Option<Timestamp>,
    /// Since when a step has been ready, and has waited only for joiners.
    ready_since: Option<Timestamp>,
}

/// Whether the cluster chooses its voters: no seat, and no offer of one, names an address.
//= docs/protocol.md#rp-13
pub(crate) fn are_automatic(view: &View) -> bool {
    let mut named = view.records_having(Having::Seat).filter_map(|m| m.seat.as_ref());
    view.seeds().mode() == Mode::Automatic && named.all(SeedName::is_personal)
}

/// Whether a voter that leaves must wait until its seat has a successor, or is gone.
//= docs/protocol.md#rp-8
pub(crate) fn awaits_handover(facts: &Facts) -> bool {
    planted!(NoHandover => return false);
    !facts.isolated && are_automatic(&facts.view) && Electorate::of(&facts.view).has_lasting_voter_or_spare()
}

/// Whether all replicas that could vote are shutting down. The last voters stop at once, and repeat
/// no lost message, so a leaver could wait in vain for the view that lets it go.
//= docs/protocol.md#rp-8
pub(crate) fn is_left_behind(facts: &Facts) -> bool {
    are_automatic(&facts.view) && !Electorate::of(&facts.view).has_lasting_voter_or_spare()
}

impl Voters {
    /// Whether voters that ask to leave must stay for now.
    pub(crate) fn holds_leavers(&self, facts: &Facts) -> bool {
        !self.releases_leavers && awaits_handover(facts)
    }

    pub(crate) const fn poll_timeout(&self) -> Option<Timestamp> {
        self.due
    }

    /// Notes who is new, and schedules the next plan. `old` is `None` for this member's first view.
    pub(crate) fn handle_view_installed(&mut self, facts: &Facts, old: Option<&View>) {
        if facts.me.replica().is_none() {
            return;
        }
        let (view, now, t) = (&facts.view, facts.now, facts.timing().member_timeout);
        if old.is_none_or(|old| view.at(view.len() - 1).joined_in > old.id()) {
            self.arrivals.push_back((view.id(), now));
        }
        self.expire(facts);
        let since = |m: &Member| (m.id, self.named.get(&m.id).copied().unwrap_or(now));
        self.named = view.records_having(Having::Seat).map(since).collect();
        let changed = old.filter(|old| old.seeds() != view.seeds());
        // On the way back to fixed seeds, an operator removes a seat to offer its voter another.
        for voter in changed.into_iter().flat_map(View::voters).filter(|voter| !view.is_voter(&voter.id)) {
            self.skipped.insert(voter.id, now + t);
        }
        // The first step waits a moment. The news of a death goes first, and replicas that were
        // stopped together have time to say so.
        let is_busy = self.undone_since.is_some() || changed.is_some();
        let due = if is_busy { now } else { now + facts.timing().request_interval() };
        self.due = view.is_voter(&facts.me.id).then(|| self.due.map_or(due, |known| known.min(due)));
        if changed.is_some() || self.due.is_none() {
            (self.undone_since, self.ready_since) = (None, None);
        }
        // Busy locks make a stream of views, which must not keep a leaver waiting.
        let leavers =
            |view: &View| view.voters_by_seat().map(|it| it.map(|m| (m.id, leaves(m)))).collect::<Vec<_>>();
        self.releases_leavers &= old.is_some_and(|old| leavers(old) == leavers(view));
        self.step = None;
    }

    fn expire(&mut self, facts: &Facts) {
        let probation = facts.timing().member_timeout * PROBATION;
        while let Some((view, _)) = self.arrivals.pop_front_if(|(_, at)| facts.now.since(*at) >= probation) {
            self.seasoned = view;
        }
        self.skipped.retain(|_, until| facts.now < *until);
    }

    /// Returns when a member joined, if it is still on probation.
    fn arrival(&self, view: &View, member: &Member) -> Option<Timestamp> {
        let joined_in = view.at(view.place(&member.id)?).joined_in;
        let (_, at) = self.arrivals.get(self.arrivals.partition_point(|(view, _)| *view < joined_in))?;
        (joined_in > self.seasoned).then_some(*at)
    }

    /// Makes a new plan, and sends its offers.
    //= docs/protocol.md#rp-6
    pub(crate) fn plan(&mut self, facts: &Facts, findings: VoterFindings<'_>, out: &mut Outbox) {
        let (view, now, timing) = (&*facts.view, facts.now, facts.timing());
        let undone_since = self.undone_since.take();
        (self.step, self.releases_leavers, self.due) = (None, false, None);
        self.expire(facts);
        if facts.isolated
            || !view.is_voter(&facts.me.id)
            || !are_automatic(view)
            || findings.restores_schedules && awaits_old_voters(facts)
        {
            return self.offered.clear();
        }
        let is_up = |m: &Member| {
            let flags = facts.contacts.get(&m.id).map(|record| record.flags()).unwrap_or_default();
            facts.is_me(&m.id)
                || facts.is_heard_lately(&m.id) && !(flags.isolated || flags.sick || flags.leaving)
        };
        let is_fit =
            |m: &Member| is_up(m) && !(findings.is_doubtful)(&m.id) && !self.skipped.contains_key(&m.id);
        let electorate = Electorate::of(view);
        let chosen = electorate.choose(&is_fit, &|m| self.arrival(view, m).is_some());
        let incoming: Vec<&Member> = chosen.iter().copied().filter(|m| !view.is_voter(&m.id)).collect();
        self.send_offers(facts, if findings.is_acting { &incoming } else { &[] }, out);

        //= docs/protocol.md#rp-8
        let has_leavers = view.voters().any(leaves);
        let lacks_successor = has_leavers && incoming.is_empty();
        let can_do_without = view.is_majority(|id| view.member(id).is_some_and(|m| !leaves(m) && is_up(m)));
        let must_shrink = lacks_successor && !can_do_without && !chosen.is_empty();
        let ready = incoming
            .iter()
            .find(|m| self.is_ready(facts, electorate.wanted, m))
            .and_then(|m| m.seat.as_ref());
        let step = electorate.next_step(&chosen, ready, must_shrink);
        self.releases_leavers = lacks_successor && can_do_without && step.is_none();

        // After each change, the voters remove no silent member for a while. A rolling update could
        // otherwise keep a lost host in the view, with its jobs, until the update ends.
        self.removing_since = findings.is_removing.then(|| self.removing_since.unwrap_or(now));
        let pause = timing.removal_silence() + timing.request_interval() * 2;
        // Leavers can't wait that long, and must not take the majority with them.
        let is_urgent = has_leavers && !can_do_without;
        let yields = !is_urgent && self.removing_since.is_some_and(|since| now < since + pause);
        if step.is_some() || !incoming.is_empty() || has_leavers {
            self.due = Some(now + timing.request_interval());
        }
        let is_possible = step.as_ref().is_some_and(|step| seed_change::next_list(facts, step, &[]).is_ok());
        if step.is_some() || !incoming.is_empty() {
            // No other voter could take a step that has to wait, so that does not count as neglect.
            let is_excused = yields || step.is_some() && !is_possible;
            self.undone_since = Some(if is_excused { now } else { undone_since.unwrap_or(now) });
        }
        self.step = if is_possible && !yields { step } else { None };
        self.wait_for_joiner(facts);
    }

    /// Postpones the step until the newest member has had time to get acks from all others.
    ///
    /// Its lease begins with the acks of a bare majority, which may be too few under the next list.
    fn wait_for_joiner(&mut self, facts: &Facts) {
        let (view, now, t) = (&facts.view, facts.now, facts.timing().member_timeout);
        self.ready_since = self.step.as_ref().map(|_| self.ready_since.unwrap_or(now));
        let (Some(since), Some((_, joined_at))) = (self.ready_since, self.arrivals.back()) else { return };
        // Any majority of an even list is still one after a step, and a vacant seat gave no ack.
        let is_harmless = view.seats() % 2 == 0 || view.voters().count() < view.seats();
        // A stream of joins must not hold up a handover.
        let until = (*joined_at + t / 100).min(since + t / 10);
        if now < until && !is_harmless {
            (self.step, self.due) = (None, Some(until));
        }
    }

    /// Offers the `incoming` spares a seat, and gives up on those that don't take it.
    fn send_offers(&mut self, facts: &Facts, incoming: &[&Member], out: &mut Outbox) {
        let (now, t) = (facts.now, facts.timing().member_timeout);
        let earlier = std::mem::take(&mut self.offered);
        // A spare gives its seat up if the offers stop, so those that have taken one get them too.
        let repeats = now >= self.offer_at;
        if repeats {
            self.offer_at = now + facts.timing().retry_interval();
        }
        for spare in incoming {
            let since = earlier.get(&spare.id).copied();
            if repeats || since.is_none() && spare.seat.is_none() {
                out.frame(spare.id, FrameBody::seat_offer(spare, &SeedName::nobody()));
            }
            match since.unwrap_or(now) {
                _ if has_accepted(&facts.view, spare) => None,
                since if now.since(since) >= t / 2 => self.skipped.insert(spare.id, now + t * 2),
                since => self.offered.insert(spare.id, since),
            };
        }
    }

    /// Whether a spare has taken its offer, and all members have had time to get acks from it.
    fn is_ready(&self, facts: &Facts, wanted: usize, spare: &Member) -> bool {
        let view = &facts.view;
        let was_heard_by_all = reach::predecessors(view).is_none();
        let heard_since =
            if was_heard_by_all { self.arrival(view, spare) } else { self.named.get(&spare.id).copied() };
        let waited = heard_since.map_or(Duration::MAX, |since| facts.now.since(since));
        // No lease needs the acks of a spare that only fills a vacancy, and one more death would end
        // the cluster while it waits.
        let staying = view.voters().filter(|voter| !leaves(voter)).count();
        let is_extra =
            view.voters().count() < wanted && quorum::is_majority(staying, wanted.min(view.seats() + 1));
        has_accepted(view, spare)
            && (was_heard_by_all && is_extra || waited >= facts.timing().short_silence())
    }
}

/// Whether a spare names its seat, and has shown that its disk works.
fn has_accepted(view: &View, spare: &Member) -> bool {
    spare.seat.is_some() && seed_change::has_stored_list(view, spare)
}

/// Whether a new cluster must keep its list while it collects the last one's schedules.
/// They go on without a gap only if most voters of the list that has resumed bring them.
//= docs/protocol.md#rp-12
fn awaits_old_voters(facts: &Facts) -> bool {
    let view = &facts.view;
    // A leaver speeds the restore up. But a gap needs clocks that agree, which may never happen.
    let is_stuck = facts.now >= facts.startup_grace_ends && facts.schedules_start_ms().is_none();
    view.has_first_list() && !(is_stuck && view.voters().any(leaves))
}
