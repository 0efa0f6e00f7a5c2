//! Derives the operator's [`Warning`]s from the protocol's state, without changing that state.
//!
//! Most concern disks. With durable schedules, a job runs only after a majority of the voters has
//! synced its state. So one lagging seed costs redundancy, and a lagging majority blocks runs. In a
//! [`View`], a *seat* is a seed's vote.

use crate::config::Timing;
use crate::event::{State, Warning};
use crate::member::{Member, MemberId};
use crate::model::small_map::SmallMap;
use crate::model::token::Token;
use crate::seeds::SeedName;
use crate::seeds::quorum;
use crate::time::Timestamp;
use crate::view::{Having, View};

use super::Engine;

/// How many member timeouts a seed may lag without a warning, if it blocks no run.
const LAG_TIMEOUTS: u32 = 3;

/// Tracks the voters that have not synced the durable schedules.
#[derive(Debug, Default)]
pub(super) struct Lags {
    /// The token of the last view examined. Tokens identify views, and grow with each.
    seen: Token,
    /// For each lagging voter: the token of the oldest view that it has not synced, and since when.
    behind: SmallMap<MemberId, (Token, Timestamp)>,
}

impl Lags {
    pub(super) fn follow(&mut self, now: Timestamp, view: Option<&View>) {
        let Some(view) = view.filter(|view| view.token() != self.seen) else { return };
        self.seen = view.token();
        let known = std::mem::take(&mut self.behind);
        let Some(needed) = view.token_to_sync() else { return };
        for voter in view.voters_by_seat().flatten() {
            // A voter that still lacks the same view keeps its start time. If the job that changed
            // in that view was deleted, `needed` can fall, and the voter need only reach that.
            let older = known.get(&voter.id).map(|(token, since)| (needed.min(*token), *since));
            let lag =
                older.into_iter().chain([(needed, now)]).find(|(token, _)| view.awaits_sync(voter, *token));
            if let Some(lag) = lag {
                self.behind.insert(voter.id, lag);
            }
        }
    }

    fn warning(&self, now: Timestamp, view: &View) -> Option<Warning> {
        let lags = |voter: &Member, timeouts: u32| {
            let timeout = view.timing().member_timeout * timeouts;
            self.behind.get(&voter.id).is_some_and(|(_, since)| now.since(*since) >= timeout)
        };
        let missing = seeds_where(view, |voter| voter.is_none_or(|it| lags(it, 1)));
        if !self.behind.is_empty() && !quorum::is_majority(view.seats() - missing.len(), view.seats()) {
            return Some(Warning::SchedulesNotStored(missing));
        }
        let slow = seeds_where(view, |voter| voter.is_some_and(|it| lags(it, LAG_TIMEOUTS)));
        (!slow.is_empty()).then_some(Warning::SeedsLag(slow))
    }
}

impl Engine {
    /// Returns the current warnings. The runtime adds those about DNS, non-members, handovers and
    /// certificates.
    pub fn warnings(&self, now: Timestamp) -> Vec<Warning> {
        let (mut warnings, state) = (Vec::new(), self.state());
        if matches!(state, State::Member | State::Resting)
            && let Some(view) = self.node.view()
        {
            warnings.extend((view.len() >= self.setup.members_max).then_some(Warning::ClusterFull));
            warnings.extend(view.wrong_clocks());
            if state == State::Member && view.is_restoring_schedules() {
                let vacant = seeds_where(view, |voter| voter.is_none());
                warnings.extend((!vacant.is_empty()).then_some(Warning::SchedulesWait(vacant)));
            }
            warnings.extend(self.lags.warning(now, view));
        }
        warnings.extend(self.node.second_clusters());
        warnings.extend(self.node.join_warning());
        warnings.extend(self.store_warnings());
        warnings.extend(self.node.future_schedules(now).into_iter().take(Warning::KIND_MAX));
        warnings.extend(self.node.channel_warnings());
        warnings
    }

    /// Returns the warnings about a failing or missing state directory.
    pub fn store_warnings(&self) -> Vec<Warning> {
        let seeds = match &self.store.outcome {
            Some(Err(why)) => Some(Warning::SeedsNotStored(why.clone())),
            Some(Ok(_)) if !self.store.unused.is_empty() => {
                Some(Warning::UnusedSeeds(self.store.unused.clone()))
            }
            _ => None,
        };
        // A member adopts the cluster's member timeout. A voter without a state directory forgets
        // it on a restart, so warn if its own setting is shorter.
        let own = self.setup.config.timing.member_timeout.unwrap_or_else(|| Timing::default().member_timeout);
        let voted_in = self
            .node
            .view()
            .filter(|view| view.has_leases() && view.is_voter(&self.record.id) && !self.setup.stores_seeds);
        let adopted = voted_in.map(|view| view.timing().member_timeout).filter(|adopted| *adopted > own);
        let snapshot = self.store.snapshot_error.clone().map(Warning::SnapshotNotStored);
        [seeds, snapshot, adopted.map(Warning::TimingNotStored)].into_iter().flatten().collect()
    }
}

impl View {
    pub(crate) fn wrong_clocks(&self) -> impl Iterator<Item = Warning> {
        let warning =
            |m: &Member| Some(Warning::WrongClock { member: m.name.clone(), ahead_ms: m.clock_error_ms()? });
        self.records_having(Having::ClockError).filter_map(warning).take(Warning::KIND_MAX)
    }
}

fn seeds_where(view: &View, is: impl Fn(Option<&Member>) -> bool) -> Vec<SeedName> {
    let seats = view.seeds().names().iter().zip(view.voters_by_seat());
    seats.filter(|(_, voter)| is(*voter)).map(|(name, _)| name.clone()).collect()
}
