//! Chooses which replicas should vote, and the next change of the list towards them.
//!
//! Each vote is a *seat*. The list changes by one seat at a time. A dead voter's seat stays vacant
//! until a successor is ready, so deaths never make the majority smaller. Only voters that leave
//! can shrink the list, because they vote for that first.

use crate::member::Member;
use crate::model::identity::is_one_host;
use crate::seeds::{SEEDS_MAX, SeedChange, SeedName};
use crate::snapshot::durable::Storage;
use crate::view::View;

/// The tag whose values the voters spread over.
const ZONE: &str = "zone";

/// Who votes in a cluster of replicas, and who could.
#[derive(Clone, Debug)]
pub struct Electorate<'a> {
    /// How many voters the cluster wants: the largest setting among the members that stay.
    pub wanted: usize,
    /// The replicas that could get a seat, oldest first.
    pub spares: Vec<&'a Member>,
    view: &'a View,
    needs_durable: bool,
}

/// Whether a member has announced that it is shutting down.
pub(super) fn leaves(member: &Member) -> bool {
    member.replica().is_some_and(|replica| replica.leaves)
}

/// How well a replica suits the next seat. The lowest rank wins, and earlier fields weigh more.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    is_ineligible: bool,
    is_drained: bool,
    /// Spreads the voters, so that a lost zone takes few of them.
    chosen_in_same_zone: usize,
    /// The same for a lost host, which may run several replicas.
    chosen_on_same_host: usize,
    /// A voter keeps its seat against an equal spare, even while it seems down.
    is_spare: bool,
    is_down: bool,
    /// A spare whose record already names a seat is closer to voting.
    names_no_seat: bool,
}

fn wants_durable(member: &Member) -> bool {
    Storage::of(member).wants_durable
}

impl<'a> Electorate<'a> {
    //= docs/protocol.md#rp-4
    pub(crate) fn of(view: &'a View) -> Self {
        let setting =
            |member: &Member| member.replica().filter(|it| !it.leaves).map_or_default(|it| it.voters);
        let wanted = view.records().map(setting).max().unwrap_or(0).clamp(1, super::super::VOTERS_MAX).into();
        // Most voters decide whether schedules are durable, so a promotion could end that. But if
        // the last replica with that setting leaves, the operator is turning it off.
        let is_durable =
            view.has_durable_schedules() || view.is_majority(|id| view.member(id).is_some_and(wants_durable));
        let needs_durable = is_durable && view.records().any(|m| setting(m) > 0 && wants_durable(m));
        let rules = Self { wanted, spares: Vec::new(), view, needs_durable };
        let spares = view.records().filter(|m| rules.is_eligible(m) && !view.is_voter(&m.id)).collect();
        Self { spares, ..rules }
    }

    fn is_eligible(&self, member: &Member) -> bool {
        member.replica().is_some_and(|it| it.voters > 0 && !it.leaves && !it.has_broken_disk)
            && (!self.needs_durable || wants_durable(member))
    }

    /// Whether any replica stays that has a seat, or could get one.
    pub(crate) fn has_lasting_voter_or_spare(&self) -> bool {
        !self.spares.is_empty() || self.view.voters().any(|voter| !leaves(voter))
    }

    /// Returns the replicas that should vote. A spare must be up, and one that `is_new` in the
    /// cluster displaces no sound voter.
    //= docs/protocol.md#rp-5
    pub(in crate::membership::replicas) fn choose(
        &self,
        is_up: &dyn Fn(&Member) -> bool,
        is_new: &dyn Fn(&Member) -> bool,
    ) -> Vec<&'a Member> {
        // A silent voter stays in the running: a suspicion alone changes nothing.
        let mut pool: Vec<&Member> = self.view.voters().filter(|voter| !leaves(voter)).collect();
        let mut openings = self.wanted.saturating_sub(pool.iter().filter(|m| self.is_eligible(m)).count());
        pool.extend(self.spares.iter().filter(|spare| is_up(spare)));
        let needs_opening = |m: &Member| !self.view.is_voter(&m.id) && is_new(m);
        let mut chosen: Vec<&Member> = Vec::new();
        while chosen.len() < self.wanted {
            // The pool's order breaks ties: the coordinator, and then the oldest.
            let rank = |m: &Member| Rank {
                is_ineligible: !self.is_eligible(m),
                is_drained: m.drains,
                chosen_in_same_zone: chosen.iter().filter(|other| other.tag(ZONE) == m.tag(ZONE)).count(),
                chosen_on_same_host: chosen
                    .iter()
                    .filter(|other| is_one_host(other.endpoint.addr, m.endpoint.addr))
                    .count(),
                is_spare: !self.view.is_voter(&m.id),
                is_down: !is_up(m),
                names_no_seat: m.seat.is_none(),
            };
            let allowed = (0..pool.len()).filter(|index| openings > 0 || !needs_opening(pool[*index]));
            let Some(best) = allowed.min_by_key(|index| rank(pool[*index])) else { break };
            openings -= usize::from(needs_opening(pool[best]));
            chosen.push(pool.remove(best));
        }
        chosen
    }

    /// Returns the next change towards the `chosen` voters. `ready` is a seat that may be added now.
    //= docs/protocol.md#rp-7
    pub(super) fn next_step(
        &self,
        chosen: &[&Member],
        ready: Option<&SeedName>,
        must_shrink: bool,
    ) -> Option<SeedChange> {
        // A cluster that stops as a whole keeps its list, so that any majority can start it again.
        if chosen.is_empty() {
            return None;
        }
        let view = self.view;
        let seats = || view.seeds().names().iter().zip(view.voters_by_seat());
        let vacant = seats().find(|(_, voter)| voter.is_none()).map(|(name, _)| name);
        // Leavers have the least time. The coordinator goes last, so that it finishes the others.
        let unchosen = view.voters().filter(|voter| chosen.iter().all(|m| m.id != voter.id));
        let outgoing = unchosen.min_by_key(|voter| (!leaves(voter), voter.id == view.coordinator().id));
        let surplus = vacant.or_else(|| outgoing?.seat.as_ref());
        // A vacant seat raises the majority and never votes, so it goes before its successor comes.
        let makes_room = vacant.is_some() && ready.is_some() && view.seats() == self.wanted;
        if view.seats() > self.wanted || makes_room || must_shrink {
            return surplus.cloned().map(SeedChange::Remove);
        }
        debug_assert!(view.seats() < SEEDS_MAX);
        ready.cloned().map(SeedChange::Add)
    }
}

impl View {
    /// Returns who could vote, if any seat of the cluster is personal.
    pub fn electorate(&self) -> Option<Electorate<'_>> {
        self.seeds().has_personal_seat().then(|| Electorate::of(self))
    }
}
