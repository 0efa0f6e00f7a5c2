//! Sets the deadlines by which survivors must drop failed members, for three invariants to check.
//!
//! A *loss* is a crash, a freeze or a disconnected host. `docs/protocol.md` promises that a crashed
//! member leaves the *view* (member list) within milliseconds (p-1). Any lost member leaves it
//! within 1.25 T and a few round trips (p-2), where T is the member timeout.
//!
//! Losses at the same instant form a `Group` with one deadline, which a later loss can extend. At
//! the deadline, the group names its *witnesses*, the survivors that must have dropped it. If the
//! promise's conditions were not met, it returns an `Exemption` instead.
//!
//! Broken links and starved hosts excuse nothing while a majority of the voters stays connected.
//! They only add the time that `docs/guarantees.md` allows for them.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use gms_core::event::State;
use gms_core::{Timestamp, View};

use crate::coverage::{Exemption, Tally};
use crate::network::Host;
use crate::observe::Look;
use crate::process::Process;
use crate::truth::{Loss, LossKind};

use super::connected::{Connected, carries_on, voters};
use super::progress::by_slowest_clock;
use super::replicas::last_list_change;

/// The "milliseconds" of p-1. They cover the kernel's teardown of the process, the pause before a
/// refused connection is retried (`refused_grace`), and the wait for other deaths.
const AT_ONCE: Duration = Duration::from_millis(100);
/// The round trips allowed for p-1. A removal takes about ten, but `refused_grace` grows with a
/// measured round trip, which may have been slow.
const AT_ONCE_TRIPS: u32 = 40;
/// The "few round trips" of p-2: three, and room for the tails of delays.
const SILENCE_TRIPS: u32 = 13;

/// Which promise sets a deadline.
#[derive(Clone, Copy, Debug)]
pub(super) enum Limit {
    /// Milliseconds (p-1), for crashes only.
    AtOnce,
    /// 1.25 T (p-2), for every loss.
    Silence,
}

/// Members that were lost at one instant.
#[derive(Clone, Debug)]
pub(super) struct Group {
    pub(super) at: Timestamp,
    /// From when the silence counts. Later losses move it.
    counts_from: Timestamp,
    /// The deadline as last computed. It is computed again when this time comes.
    due_at: Timestamp,
    /// The newest view at the loss.
    pub(super) view: Arc<View>,
    pub(super) lost: BTreeSet<usize>,
    /// The members of that view that reached a majority then, and have not been lost since.
    survivors: BTreeSet<usize>,
    /// Whether all were lost in one way, and no other member was missing before the deadline.
    is_alone: bool,
    /// Whether each of their hosts could send enough ICMP errors to prove a death.
    pub(super) had_errors_left: bool,
}

/// The groups whose deadlines have not come yet.
#[derive(Debug, Default)]
pub(super) struct Losses {
    seen: usize,
    open: Vec<Group>,
}

impl Losses {
    /// Takes in new losses, and returns the groups whose time is up.
    pub(super) fn follow(&mut self, look: Look<'_>, limit: Limit) -> Vec<Group> {
        for together in look.truth.losses()[self.seen..].chunk_by(|a, b| a.at == b.at) {
            // Faults of one instant are applied one after the other: wait until the instant is
            // over.
            if together[0].at == look.now {
                return Vec::new();
            }
            self.seen += together.len();
            let Some(group) = Group::of(look, together) else { continue };
            self.open.iter_mut().for_each(|earlier| earlier.followed_by(look, &group));
            if matches!(limit, Limit::Silence) || together.iter().any(|loss| loss.kind == LossKind::Crashed) {
                self.open.push(group);
            }
        }
        self.open.extract_if(.., |group| group.is_due(look, limit)).collect()
    }

    /// Returns `tally` with an exemption added for each group whose deadline has not come yet.
    pub(super) fn with_open(&self, tally: &Tally) -> Tally {
        let mut tally = tally.clone();
        self.open.iter().for_each(|_| tally.exempt(Exemption::RunEnded));
        tally
    }
}

impl Group {
    /// The group of those that were members when they were lost, if there are any.
    pub(super) fn of(look: Look<'_>, together: &[Loss]) -> Option<Self> {
        let first = together.first()?;
        let view = look.processes.iter().filter_map(Process::view).max_by_key(|view| view.token())?;
        let is_member = |index: &usize| view.contains(&look.processes[*index].member().id);
        let lost: BTreeSet<usize> = together.iter().map(|loss| loss.process).filter(is_member).collect();
        let is_in_contact =
            |index: &usize| matches!(look.processes[*index].node().state(), State::Member | State::Resting);
        let members = view.records().filter_map(|member| look.process_of(&member.id));
        let survivors: BTreeSet<usize> = members
            .filter(|index| !lost.contains(index) && carries_on(look, *index))
            .filter(is_in_contact)
            .collect();
        let is_alone =
            together.iter().all(|loss| loss.kind == first.kind) && lost.len() + survivors.len() == view.len();
        let had_errors_left =
            lost.iter().all(|index| look.network.has_errors_left(look.now, look.processes[*index].host()));
        let (at, view) = (first.at, Arc::clone(view));
        let group =
            Self { at, counts_from: at, due_at: at, view, lost, survivors, is_alone, had_errors_left };
        (!group.lost.is_empty()).then_some(group)
    }

    /// Moves the deadline as far as p-2 allows for a later loss.
    fn followed_by(&mut self, look: Look<'_>, later: &Self) {
        let in_charge = voters(look, &later.view).into_iter().find(|index| self.survivors.contains(index));
        let counts_from = if in_charge.is_some_and(|index| later.lost.contains(&index)) {
            // The coordinator (leader) is lost too. Its successor must detect that before it takes
            // over (st-8).
            later.at
        } else {
            // The removal waits for the later one, if that takes no more than T/4 (vw-1).
            later.at.min(self.counts_from + look.scenario.member_timeout / 4)
        };
        self.counts_from = self.counts_from.max(counts_from);
        self.is_alone = false;
        self.survivors.retain(|index| !later.lost.contains(index));
    }

    fn is_due(&mut self, look: Look<'_>, limit: Limit) -> bool {
        // This runs after every step, and the deadline is costly to compute.
        if look.now >= self.due_at {
            self.due_at = self.deadline(look, limit);
        }
        look.now >= self.due_at
    }

    fn deadline(&self, look: Look<'_>, limit: Limit) -> Timestamp {
        let (t, conditions, since) =
            (look.scenario.member_timeout, &look.truth.conditions, self.history_from(look));
        let (from, wait, trips) = match limit {
            Limit::AtOnce => (self.at, AT_ONCE, AT_ONCE_TRIPS),
            Limit::Silence => {
                let mut wait = t * 5 / 4 + t / 50 + self.time_for_troubles(look);
                wait += self.lost.iter().map(|lost| self.backoff(look, *lost)).max().unwrap_or_default();
                if conditions.were_mildly_lossy_since(since) {
                    wait += conditions.loss_allowance(since, t);
                }
                let from = self.silent_since(look);
                (last_list_change(look, from, from + wait).unwrap_or(from), wait, SILENCE_TRIPS)
            }
        };
        from + by_slowest_clock(look, wait) + look.network.mild_round_trip(t) * trips
    }

    /// The lost members that have not come back.
    fn still_lost(&self, look: Look<'_>) -> Vec<usize> {
        let is_back = |process: &Process| process.is_alive && look.is_reachable(process);
        self.lost.iter().copied().filter(|index| !is_back(&look.processes[*index])).collect()
    }

    /// When the silence began for the voters. It starts again with each late message, such as one that
    /// a kernel delivers when its host returns without the member.
    fn silent_since(&self, look: Look<'_>) -> Timestamp {
        let (voters, lost) = (voters(look, &self.view), self.still_lost(look));
        let reads =
            voters.iter().flat_map(|voter| lost.iter().map(move |it| look.truth.last_read(*voter, *it)));
        reads.fold(self.counts_from, Timestamp::max)
    }

    fn majority(&self, look: Look<'_>) -> Result<Connected, Exemption> {
        // Count only the original voters. A new one can't vote on a member's silence for 1.25 T
        // (st-4).
        let find = |view: &View| {
            Connected::find(look, view, self.history_from(look), |index| self.survivors.contains(&index))
        };
        match &look.truth.newest {
            // Replicas have passed their seats on, and the removal is up to the successors.
            Some(newest) if last_list_change(look, self.at, look.now).is_some() => {
                find(&self.view).and_then(|_| find(newest))
            }
            _ => find(&self.view),
        }
    }

    /// The extra time for bad links, starved hosts and unsteady voters outside the connected majority.
    fn time_for_troubles(&self, look: Look<'_>) -> Duration {
        let Ok(majority) = self.majority(look) else { return Duration::ZERO };
        let (t, lost) = (look.scenario.member_timeout, self.still_lost(look));
        let is_troubled = |index: &usize| !lost.contains(index) && !majority.reaches(look, *index);
        let is_outside = |index: &usize| !majority.hosts.contains(&look.processes[*index].host);
        // The coordinator may have changed since the loss.
        let newest = look.views().max_by_key(|view| view.token()).unwrap_or(&self.view);
        let orders = [voters(look, &self.view), voters(look, newest)];
        if orders.iter().flatten().any(is_troubled) {
            // Such a voter may compete with the coordinator. If it comes first in the succession, it
            // may also leave the removal undone for 2 T before the next one takes over (st-8).
            let ahead =
                orders.map(|order| order.into_iter().take_while(is_outside).filter(is_troubled).count());
            t * 3 / 4 + t * 2 * ahead[0].max(ahead[1]) as u32
        } else if look.truth.conditions.were_fair_since(self.history_from(look)).is_err() {
            // The removal may wait for the check of another member that seems silent (vw-1).
            t / 4
        } else {
            Duration::ZERO
        }
    }

    /// The extra time for a member that was wrongly suspected before it died.
    ///
    /// Its watcher and the coordinator double their timeout for it with each such mistake, up to 8 T
    /// (fd-12). That delays the removal only if neither had a good link to it.
    fn backoff(&self, look: Look<'_>, lost: usize) -> Duration {
        let id = look.processes[lost].member.id;
        let Some(passed) = look.truth.checks_passed.get(&id) else { return Duration::ZERO };
        let Ok(majority) = self.majority(look) else { return Duration::ZERO };
        let hears_it = |index: usize| {
            let hosts = [look.processes[index].host, look.processes[lost].host];
            self.survivors.contains(&index)
                && majority.reaches(look, index)
                && look.truth.conditions.were_fair_among(&hosts, self.history_from(look)).is_ok()
        };
        // Each member watches the next in the list, and the last watches the first.
        let before = self.view.records().take_while(|member| member.id != id).last();
        let watcher = before.or_else(|| self.view.records().last()).and_then(|it| look.process_of(&it.id));
        let checker = voters(look, &self.view).into_iter().find(|index| self.survivors.contains(index));
        // A member without a majority flags its messages, and then even a good link brings no contact.
        let was_heard =
            |index: usize| look.truth.last_heard(index, lost) >= Some(self.at - look.scenario.member_timeout);
        if watcher.into_iter().chain(checker).any(|index| hears_it(index) && was_heard(index)) {
            return Duration::ZERO;
        }
        look.scenario.member_timeout * (2_u32.pow((passed - 1).min(3)) - 1)
    }

    /// The start of the period whose faults can affect this removal: 2.5 T before the loss. Members
    /// have forgotten anything earlier.
    fn history_from(&self, look: Look<'_>) -> Timestamp {
        self.at - look.scenario.member_timeout * 5 / 2
    }

    /// The survivors that must have dropped the lost members by the deadline of p-2.
    pub(super) fn witnesses(&self, look: Look<'_>) -> Result<Vec<usize>, Exemption> {
        Exemption::Returned.when(self.still_lost(look).is_empty())?;
        let majority = self.majority(look)?;
        let is_witness = |index: &usize| carries_on(look, *index) && majority.reaches(look, *index);
        Ok(self.survivors.iter().copied().filter(is_witness).collect())
    }

    /// Like `witnesses`, for the promises that apply only if nothing else happens: p-1, and removal
    /// in a single view.
    pub(super) fn undisturbed_witnesses(&self, look: Look<'_>) -> Result<Vec<usize>, Exemption> {
        let witnesses = self.witnesses(look)?;
        let (conditions, since) = (&look.truth.conditions, self.history_from(look));
        // Any member may be the one that has to report or confirm the death.
        let hosts: Vec<Host> =
            self.survivors.union(&self.lost).map(|index| look.processes[*index].host).collect();
        conditions.were_fair_among(&hosts, since)?;
        Exemption::PacketLoss.when(conditions.were_mildly_lossy_since(since))?;
        Exemption::Churn.when(!conditions.churn_since(since).is_empty())?;
        Exemption::OtherLosses.when(!self.is_alone)?;
        Ok(witnesses)
    }

    /// Fails if a witness still has a lost member in its view.
    pub(super) fn is_out(&self, look: Look<'_>, witnesses: &[usize]) -> Result<(), String> {
        let still_lost = self.still_lost(look);
        for process in witnesses.iter().map(|index| &look.processes[*index]) {
            let mut lost = still_lost.iter().map(|index| look.processes[*index].member());
            if let Some(late) = lost.find(|lost| process.view().is_some_and(|view| view.contains(&lost.id))) {
                let (name, after) = (&process.member().name, look.now.since(self.at));
                let (late, all) = (&late.name, self.names(look));
                let context = self.context(look);
                return Err(format!(
                    "{name} still has {late} in its view, lost {after:?} ago with {all} ({context})"
                ));
            }
        }
        Ok(())
    }

    /// Describes what the deadline rests on, and the state of each voter.
    fn context(&self, look: Look<'_>) -> String {
        let (conditions, since) = (&look.truth.conditions, self.history_from(look));
        let state = |index: usize| {
            let process = &look.processes[index];
            match process.view().filter(|_| process.is_up() && look.is_reachable(process)) {
                Some(view) => {
                    format!("{} {:?} in view {}", process.member.name, process.node().state(), view.id())
                }
                None => format!("{} away", process.member.name),
            }
        };
        format!(
            "T is {:?}; silent for {:?}; voters of view {}: {}; connected hosts: {:?}; hosts that came or went: {:?}; troubles: {:?}",
            look.scenario.member_timeout,
            look.now.since(self.silent_since(look)),
            self.view.id(),
            Vec::from_iter(voters(look, &self.view).into_iter().map(state)).join(", "),
            self.majority(look).map(|majority| majority.hosts).unwrap_or_default(),
            conditions.churn_since(since),
            Vec::from_iter(conditions.troubles_since(since)),
        )
    }

    /// Whether a new process has started on a lost member's host. Its answers or its join can
    /// reveal that loss at any time.
    pub(super) fn is_replaced(&self, look: Look<'_>) -> bool {
        self.lost.iter().any(|lost| {
            let host = look.processes[*lost].host();
            look.processes[*lost + 1..].iter().any(|process| process.host() == host)
        })
    }

    /// The names of the lost members.
    pub(super) fn names(&self, look: Look<'_>) -> String {
        let names = self.lost.iter().map(|index| look.processes[*index].member().name.as_str());
        names.collect::<Vec<_>>().join(", ")
    }
}
