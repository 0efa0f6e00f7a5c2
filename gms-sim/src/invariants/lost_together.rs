//! Invariant: members that fail at the same instant and in the same way are removed in one view
//! change.
//!
//! A *view* is one numbered version of the member list. The promise, p-2 in `docs/protocol.md`, has
//! two limits:
//!
//! - A crash shows at once through refused connections, and its removal does not wait for hosts
//!   that are only silent. So the check is skipped if a proxy or the network hides a crash.
//! - A view that admits a joiner or updates a member's metadata (its *record*) also carries the
//!   removals that are ready. Such views don't count as a split.

use std::collections::{BTreeMap, BTreeSet};

use gms_core::member::ClusterId;
use gms_core::trace::StepKind;
use gms_core::view::{View, ViewId};
use gms_core::{Event, MemberId, Timestamp};

use crate::coverage::{Exemption, Tally};
use crate::network::{Host, HostState};
use crate::observe::{Look, Observer};
use crate::scenario::Fault;

use super::losses::{Group, Limit, Losses};
use super::views::Views;

/// Remembers by which view each member left.
#[derive(Debug, Default)]
pub(crate) struct LostTogether {
    /// The views that members have installed.
    views: Views,
    /// The groups of simultaneous failures that wait to be judged.
    losses: Losses,
    /// When each host last dropped off the network.
    went_down: BTreeMap<Host, Timestamp>,
    /// The view that removed each member.
    left_by: BTreeMap<(ClusterId, MemberId), ViewId>,
    tally: Tally,
}

impl LostTogether {
    /// Fails if more than one view removed the members of `group`, which failed at one instant.
    fn judge(&mut self, look: Look<'_>, group: &Group) -> Result<(), String> {
        if group.lost.len() == 1 {
            return Ok(());
        }
        let out =
            |index: &usize| self.left_by.get(&(group.view.cluster(), look.processes[*index].member().id));
        let by: BTreeSet<ViewId> = group.lost.iter().filter_map(out).copied().collect();
        // A view with another purpose takes along the removals that are ready, and is no split.
        let is_for_them = |id: &&ViewId| !self.is_made_anyway(group.view.cluster(), **id);
        let is_split_by_others = || by.len() > 1 && by.iter().filter(is_for_them).count() <= 1;
        let applies = self.applies(look, group).and_then(|()| Exemption::Churn.when(is_split_by_others()));
        // `admit` counts the case, and returns `None` if there is a reason to skip it.
        if self.tally.admit(applies).is_none() || by.len() <= 1 {
            return Ok(());
        }
        Err(format!("{} were lost at one instant and left by the views {by:?}", group.names(look)))
    }

    /// Exempts a group unless all of its failures show at once, or all show only by silence.
    fn applies(&self, look: Look<'_>, group: &Group) -> Result<(), Exemption> {
        // Skip the check if another fault or change came in between. The returned list of survivors
        // (witnesses) is not needed here.
        group.undisturbed_witnesses(look)?;
        // A new process on a failed member's host can reveal that one failure early.
        Exemption::Churn.when(group.is_replaced(look))?;
        let lost = || group.lost.iter().map(|index| &look.processes[*index]);
        // A proxy accepts connections for a dead process. Where a firewall drops TCP
        // (`drops_watches`), only ICMP errors show the crash, and the host may have used up its
        // rate limit for those.
        let hides = |host: &HostState| host.proxy.is_some() || host.drops_watches && !group.had_errors_left;
        let is_hidden = |host| {
            self.went_down.get(&host).is_some_and(|at| *at >= group.at)
                || look.network.is_down(host)
                || look.network.host(host).is_some_and(hides)
        };
        Exemption::NoSign.when(lost().any(|process| !process.is_alive && is_hidden(process.host())))
    }

    /// Whether a view was needed anyway, to admit a joiner or to update a member's metadata.
    fn is_made_anyway(&self, cluster: ClusterId, id: ViewId) -> bool {
        let view = |number| self.views.get(cluster.tag(), ViewId(number));
        let Some((before, view)) = view(id.0.saturating_sub(1)).zip(view(id.0)) else { return false };
        let version = |view: &View, id: &MemberId| view.member(id).map(|member| member.version);
        view.members().iter().any(|m| version(before, &m.member.id) != Some(m.member.version))
    }
}

impl Observer for LostTogether {
    fn name(&self) -> &'static str {
        "what is lost at once leaves by one view"
    }

    fn tally(&self) -> Tally {
        self.losses.with_open(&self.tally)
    }

    fn inflicted(&mut self, look: Look<'_>, fault: &Fault) {
        if let Fault::Down { host } | Fault::Suspend { host, .. } = fault {
            self.went_down.insert(*host, look.now);
        }
    }

    fn step(&mut self, _: Look<'_>, _: usize, kind: &StepKind<'_>) -> Result<(), String> {
        if let StepKind::Event(Event::ViewInstalled(change)) = kind {
            self.views.note(&change.view);
            for removed in &change.crashed {
                let key = (change.view.cluster(), removed.member.id);
                self.left_by.entry(key).or_insert_with(|| change.view.id());
            }
        }
        Ok(())
    }

    fn handled(&mut self, look: Look<'_>, _: usize, _: usize) -> Result<(), String> {
        self.losses.follow(look, Limit::Silence).iter().try_for_each(|group| self.judge(look, group))
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{first, formed, id, view};
    use super::*;

    #[test]
    fn two_views_for_one_loss_are_seen() {
        let mut world = formed(7);
        let base = view(&world);
        let mut observer = LostTogether::default();
        observer.step(world.look(), 0, &StepKind::Event(&first(&base))).unwrap();
        world.inflict(Fault::Down { host: 5 });
        world.inflict(Fault::Down { host: 6 });
        let group = Group::of(world.look(), world.look().truth.losses()).unwrap();
        observer.left_by.insert((base.cluster(), id(&world, 5)), base.id().next());
        assert_eq!(observer.judge(world.look(), &group), Ok(()));
        observer.left_by.insert((base.cluster(), id(&world, 6)), base.id().next().next());
        let error = observer.judge(world.look(), &group).unwrap_err();
        assert!(error.starts_with("m5, m6 were lost at one instant"), "{error}");
    }
}
