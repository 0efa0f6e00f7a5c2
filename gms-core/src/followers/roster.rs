//! Who is listed? The view's members, and those that it has lost without a sure reason.
//!
//! The hard case is that many peers fall silent together. They may be dead, or this member may be cut off,
//! and it can't tell which. A members-only cluster goes on without them either way. So the roster *holds*
//! them in the list for a while, marked quiet, and lets all other changes pass. It also holds those that
//! are just changing clusters.
//!
//! A cluster with jobs has one true list, so it needs less. When a cut heals, the members of the minority
//! rejoin one by one. Each holds the others for as long as they answer.
//!
//! The roster outlives the member's incarnations. T is the member timeout.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use crate::config::MEMBERS_MAX;
use crate::event::ViewChange;
use crate::evidence::{ProbeOutcome, Verdict};
use crate::facts::Facts;
use crate::io::ProbeId;
use crate::io::outbox::Outbox;
use crate::member::{Member, MemberId, canonical};
use crate::time::Timestamp;
use crate::view::{View, ViewMember};

use super::doubts::{Doubts, Sign};
use super::quiet::Distrust;
use super::serving::RESTART_TIMEOUTS;
use super::{Gray, Hearing, Shown, is_here};

/// For how many T a member allows for being cut off.
const CUT_OFF: u32 = 12;
/// How many T a former member may take to follow into this cluster.
const FOLLOWS: u32 = 6;

/// A listed member that the view lacks.
#[derive(Debug)]
struct HeldMember {
    row: ViewMember,
    /// When the hold began. In a cluster with jobs, it begins again after each outage.
    since: Timestamp,
    /// From when it counts as silent, if no probe has had a result.
    expected_until: Timestamp,
    /// A reason to hold it counts for T more, so that a probe can notice a link that has just healed.
    kept_until: Timestamp,
}

/// One process's list, over all its incarnations.
#[derive(Debug, Default)]
pub(crate) struct Roster {
    /// Each change makes a new value, so readers compare only the pointer.
    pub(crate) shown: Arc<Shown>,
    doubts: Doubts,
    distrust: Distrust,
    /// The last view. With jobs, it is that of a cluster in which this process has had a lease.
    view: Option<Arc<View>>,
    held: Vec<HeldMember>,
    /// The [`weight`] of the list, if it was needed since the list last changed.
    weight: Option<usize>,
    /// The members at whose address another incarnation has answered.
    restarted: BTreeSet<MemberId>,
    /// Until when former members may follow into this members-only cluster.
    settles_at: Timestamp,
    /// Until when a removal may be the result of this member's own outage.
    heals_until: Timestamp,
    /// T after half of the list was last silent. The cluster may remove some of them just as the others return.
    half_silent_until: Timestamp,
    /// The value of [`Shown::partial`], and its end.
    partial: Option<(MemberId, Timestamp)>,
    /// The end of [`Shown::is_filling`].
    fills_until: Timestamp,
}

impl Roster {
    /// Applies the rule. `changes` lead from the view of the last call to the present one, if they are known.
    pub(crate) fn update(
        &mut self,
        facts: &Facts,
        hearing: &Hearing<'_>,
        changes: &[&ViewChange],
        out: &mut Outbox,
    ) {
        let follows_views = facts.is_members_only || self.view.is_some();
        let is_new_view = follows_views && self.follow_view(facts, changes);
        self.update_doubts(facts, hearing);

        let held_before = self.held.len();
        if facts.is_members_only {
            self.release(facts)
        } else {
            self.release_unless_answering(facts)
        }
        if self.held.len() != held_before {
            self.weight = None;
        }
        let members_changed = is_new_view || self.held.len() != held_before;
        let list = self.list(facts, members_changed);

        let distrusts_lists = facts.now < self.distrust.lists_until;
        self.doubts.probe(facts, hearing, distrusts_lists, list.as_ref().unwrap_or(&facts.view), out);
        let listed = list.as_ref().unwrap_or(&facts.view);
        self.restarted.retain(|id| listed.contains(id) || hearing.leavers.contains_key(id));
        self.show(facts, hearing, list);
    }

    /// Handles the outcome of any probe, and ignores those of other rules.
    pub(crate) fn handle_probe_done(&mut self, facts: &Facts, probe: ProbeId, outcome: ProbeOutcome) {
        self.restarted.extend(self.doubts.handle_probe_done(facts, probe, outcome));
    }

    fn update_doubts(&mut self, facts: &Facts, hearing: &Hearing<'_>) {
        self.distrust.judge_lists(facts, hearing);
        self.doubts.update(facts, hearing, self.distrust.lists_until);
        self.distrust.judge_warnings(facts, hearing, &self.doubts);
        for held in self.held.iter().filter(|it| facts.now >= it.expected_until) {
            self.doubts.assume_silent(facts.now, &held.row.member.id);
        }
    }

    /// Returns the value of [`Shown::list`]. It stays the same pointer while its members do.
    fn list(&self, facts: &Facts, members_changed: bool) -> Option<Arc<View>> {
        // Readers may see a view before the roster does. So they go by this list from the start of an outage.
        let needs_list = facts.is_members_only || facts.now < self.heals_until || !self.held.is_empty();
        if !needs_list {
            None
        } else if members_changed || self.shown.list.is_none() {
            Some(View::with_guests(&facts.view, self.held.iter().map(|it| &it.row)))
        } else {
            self.shown.list.clone()
        }
    }

    /// Replaces `shown`, if followers would see a difference.
    fn show(&mut self, facts: &Facts, hearing: &Hearing<'_>, list: Option<Arc<View>>) {
        let mut quiet = self.distrust.quiet(facts.now, hearing, &self.doubts);
        quiet.extend(&hearing.unproven);
        quiet.sort_unstable();
        quiet.dedup();
        let mut gray = Vec::new();
        for &id in hearing.gray.iter().filter(|id| facts.is_other(id)) {
            let place = quiet.binary_search(&id);
            gray.push(Gray { id, is_silent: place.is_ok() });
            if let Err(place) = place {
                quiet.insert(place, id);
            }
        }
        self.partial.take_if(|(_, until)| facts.now >= *until);
        let partial = self.partial.map(|(id, _)| id);
        let is_same_list = list.as_ref().map(Arc::as_ptr) == self.shown.list.as_ref().map(Arc::as_ptr);
        let is_filling = facts.now < self.fills_until;
        let is_same_quiet = quiet == self.shown.quiet && gray == self.shown.gray;
        let is_same_start = partial == self.shown.partial && is_filling == self.shown.is_filling;
        // Without a majority, no view replaces a leaver whose process is back.
        //= docs/protocol.md#fd-44
        let leaving = hearing.leavers.keys().filter(|id| !self.restarted.contains(id));
        let is_same_leaving = leaving.clone().eq(&self.shown.leaving);
        if is_same_list && is_same_quiet && is_same_start && is_same_leaving {
            return;
        }
        let leaving = leaving.copied().collect();
        let mut distrusted = Vec::new();
        if hearing.deaf_since.is_some() {
            distrusted.extend(hearing.warned);
        }
        self.shown = Arc::new(Shown { list, quiet, gray, leaving, distrusted, partial, is_filling });
    }

    /// Calls the list partial from a process's first view, until it `reaches_most` replicas.
    ///
    /// That proves little in a new cluster: `--join` may list only a few hosts, which have restarted together.
    //= docs/protocol.md#rp-41
    pub(crate) fn judge_start(&mut self, facts: &Facts, reaches_most: impl FnOnce() -> bool) {
        if self.view.is_none() {
            let t = facts.timing().member_timeout;
            self.partial = Some((facts.me.id, facts.now + t * CUT_OFF));
            let cluster_age =
                Duration::from_micros(facts.clock.unix_us(facts.now).saturating_sub(facts.view.epoch));
            if cluster_age < t * RESTART_TIMEOUTS {
                self.fills_until = facts.now + t * RESTART_TIMEOUTS;
            }
        }
        self.partial.take_if(|_| facts.now >= self.fills_until && reaches_most());
    }

    /// Starts to follow the views of a cluster with jobs, once this member has a lease in it.
    //= docs/protocol.md#fd-41
    pub(crate) fn follow_cluster(&mut self, facts: &Facts, has_lease: bool) {
        planted!(HealingDropsOwnSide => return);
        // While a new cluster fills, followers keep their last list by themselves.
        if self.view.take_if(|old| old.cluster() != facts.view.cluster()).is_some() {
            self.held.drain(..).for_each(|it| self.doubts.forget(&it.row.member.id));
            self.heals_until = Timestamp::ZERO;
        }
        if has_lease && self.view.is_none() {
            self.view = Some(Arc::clone(&facts.view));
        }
    }

    /// Whether former members are probably about to join this cluster.
    #[cfg(feature = "runtime")]
    pub(crate) fn awaits_members(&self, now: Timestamp) -> bool {
        now < self.settles_at
            && self.held.iter().any(|it| self.doubts.of(&it.row.member.id).sign != Sign::Silent)
    }

    /// Returns the held members that fell silent together with half of the list, and still are.
    pub(crate) fn unreached(&self) -> impl Iterator<Item = &Member> {
        let is_unreached =
            |it: &&Member| self.doubts.fell_with_many(&it.id) && self.doubts.of(&it.id).sign == Sign::Silent;
        self.held().filter(is_unreached)
    }

    pub(crate) fn held(&self) -> impl Iterator<Item = &Member> {
        self.held.iter().map(|it| &*it.row.member)
    }

    /// Moves on to the present view. Returns whether it is new.
    fn follow_view(&mut self, facts: &Facts, changes: &[&ViewChange]) -> bool {
        let Some(old) = self.view.replace(Arc::clone(&facts.view)) else { return true };
        let is_new = !Arc::ptr_eq(&old, &facts.view);
        let has_rejoined = is_new && !old.contains(&facts.me.id);
        // A cut that is too short to end this lease may still cost a peer its place, such as a joiner without a view.
        //= docs/protocol.md#fd-41
        let has_missed_voters = !facts.is_members_only && facts.now < self.distrust.lists_until;
        if facts.isolated || has_rejoined || has_missed_voters {
            self.heals_until = facts.now + facts.timing().removal_silence();
        }
        if has_rejoined && !facts.is_members_only {
            // The roster is not updated between two incarnations, so it missed that part of the outage.
            self.held.iter_mut().for_each(|it| it.since = facts.now);
        }
        if !is_new {
            return false;
        }
        self.weight = None;
        if old.cluster() != facts.view.cluster() {
            self.settles_at = facts.now + facts.timing().member_timeout * FOLLOWS;
        }
        if facts.is_members_only || facts.now < self.heals_until {
            self.hold_missing(facts, &old, changes);
        }
        if !self.held.is_empty() {
            self.release_returned(&facts.view);
        }
        true
    }

    /// Holds the members of the `old` view that went without a sure reason.
    fn hold_missing(&mut self, facts: &Facts, old: &View, changes: &[&ViewChange]) {
        let now = facts.now;
        // In a reunion they were all alive a moment ago, and hundreds take a while.
        let is_reunion = facts.view.cluster().is_older_than(old.cluster());
        let expected_until =
            if is_reunion { self.settles_at } else { now + facts.timing().removal_silence() };
        let mut old_weight = None;
        for member in old.records_apart_from(&facts.view).filter(|it| !facts.view.contains(&it.id)) {
            let Some(sign) = self.sign_of(now, member, changes) else { continue };
            let Some(place) = old.place(&member.id) else { continue };
            let size = *old_weight.get_or_insert_with(|| weight(facts, old, &self.held));
            self.doubts.hold(now, member.id, sign, size);
            // It may seem silent only because it changed clusters before we did.
            let is_unconfirmed = sign == Sign::Unknown && self.doubts.of(&member.id).failures == 0;
            let kept_until =
                if is_unconfirmed { now + facts.timing().member_timeout } else { self.half_silent_until };
            self.held.push(HeldMember { row: old.at(place).clone(), since: now, expected_until, kept_until });
        }
    }

    /// Drops the held members whose name or address is in `view`, and the oldest if there are too many.
    fn release_returned(&mut self, view: &View) {
        let names: BTreeSet<_> = view.records().map(|it| &it.name).collect();
        let addresses: BTreeSet<_> = view.records().map(|it| canonical(it.endpoint.addr)).collect();
        let is_back =
            |it: &Member| names.contains(&it.name) || addresses.contains(&canonical(it.endpoint.addr));
        for held in self.held.extract_if(.., |it| is_back(&it.row.member)) {
            self.doubts.forget(&held.row.member.id);
        }
        let excess = self.held.len().saturating_sub(MEMBERS_MAX);
        for held in self.held.drain(..excess) {
            self.doubts.forget(&held.row.member.id);
        }
    }

    /// Returns what the departure of `member` says about it, or `None` if it is surely out.
    fn sign_of(&self, now: Timestamp, member: &Member, changes: &[&ViewChange]) -> Option<Sign> {
        if left_as_planned(member, changes) {
            return None;
        }
        let is_in_reach = now < self.heals_until && self.doubts.of(&member.id).sign != Sign::Silent;
        match changes.iter().flat_map(|it| &it.crashed).find(|it| it.member.id == member.id) {
            None => Some(Sign::Unknown),
            // The cut that hid it from the voters may not have hidden it from us.
            Some(it) if it.evidence.verdict == Verdict::Silent => {
                Some(if is_in_reach { Sign::Unknown } else { Sign::Silent })
            }
            Some(it) if it.evidence.probe == Some(ProbeOutcome::Refused) => None,
            // After a short partition, a cluster still lists the incarnations that have abandoned it.
            Some(_) => (is_in_reach || now < self.settles_at || self.doubts.fell_with_many(&member.id))
                .then_some(Sign::Answers),
        }
    }

    /// Drops the held members of a cluster with jobs, unless they may be about to rejoin.
    //= docs/protocol.md#fd-41
    fn release_unless_answering(&mut self, facts: &Facts) {
        self.held.retain_mut(|held| {
            // The next outage may begin before it has rejoined, and then it can't until that is over.
            if facts.isolated {
                held.since = facts.now;
            }
            let may_answer =
                matches!(self.doubts.of(&held.row.member.id).sign, Sign::Unknown | Sign::Answers);
            let stays = may_answer && facts.now < held.since + facts.timing().member_timeout * FOLLOWS;
            if !stays {
                self.doubts.forget(&held.row.member.id);
            }
            stays
        });
    }

    /// Drops the held members for which no reason is left. There are three reasons to keep one:
    ///
    /// - It fell silent with half of the list, and that many are still missing: we may be cut off.
    /// - It answers probes, so it may be about to join.
    /// - Some held member has no probe result yet.
    ///
    /// A member goes T after its last reason, or at once if its host refuses. It also goes when its
    /// [`Sign`] has stayed the same for [`CUT_OFF`] T if it fell with half, or else for [`FOLLOWS`] T.
    //= docs/protocol.md#rp-32
    fn release(&mut self, facts: &Facts) {
        let now = facts.now;
        let t = facts.timing().member_timeout;
        let doubts = &mut self.doubts;
        // Every held member has a doubt.
        if doubts.iter().next().is_none() {
            return;
        }
        let size = *self.weight.get_or_insert_with(|| weight(facts, &facts.view, &self.held));
        let fallen = doubts.count_fallen(facts, size);
        if fallen * 2 >= size {
            self.half_silent_until = now + t;
        }
        // Those without a result may yet turn out to have fallen silent with the others.
        let is_undecided = self.held.iter().any(|it| doubts.of(&it.row.member.id).sign == Sign::Unknown);
        self.held.retain_mut(|held| {
            let doubt = doubts.of(&held.row.member.id);
            let mut is_with_many = doubt.fell_among.is_some_and(|size| fallen * 2 >= size);
            planted!(SilentHalfIsDropped => is_with_many = false);
            if is_with_many || is_undecided || doubt.sign != Sign::Silent {
                held.kept_until = now + t;
            }
            // Each answer after a silence, and each silence after an answer, starts the time again.
            let mut since = held.since.max(doubt.since);
            planted!(FlapsDontRenewHold => since = held.since);
            let limit = if doubt.fell_among.is_some() { CUT_OFF } else { FOLLOWS };
            let stays = doubt.sign != Sign::Refuses && now < since + t * limit && now < held.kept_until;
            if !stays {
                doubts.forget(&held.row.member.id);
            }
            stays
        });
    }
}

/// Returns the size of a list, of which half may fall silent. This host's members count as one, because no
/// cut can hide them. That does not apply to a list without other hosts.
//= docs/protocol.md#rp-32
fn weight(facts: &Facts, view: &View, held: &[HeldMember]) -> usize {
    let size = view.len() + held.len();
    let all = view.records().chain(held.iter().map(|it| &*it.row.member));
    let here = all.filter(|it| is_here(facts, it)).count();
    if here == size { size } else { size - here.saturating_sub(1) }
}

/// Whether a member that the view has lost went at its own or an operator's request.
pub(crate) fn left_as_planned(member: &Member, changes: &[&ViewChange]) -> bool {
    let is_ordered = |change: &&ViewChange| {
        change.left.iter().chain(change.expelled.iter().map(|it| &it.member)).any(|it| it.id == member.id)
    };
    member.replica().is_some_and(|it| it.leaves) || changes.iter().any(is_ordered)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::testing::*;

    fn hears_all() -> Hearing<'static> {
        static NONE: BTreeSet<MemberId> = BTreeSet::new();
        static NO_LEAVERS: BTreeMap<MemberId, Timestamp> = BTreeMap::new();
        let (overdue, late) = (Vec::new(), Vec::new());
        Hearing {
            warned: &NONE,
            silent: &NONE,
            gray: Vec::new(),
            unproven: Vec::new(),
            overdue,
            late,
            leavers: &NO_LEAVERS,
            deaf_since: None,
            is_followed: true,
        }
    }

    #[test]
    //= docs/protocol.md#fd-40
    fn a_list_just_after_a_short_cut_waits_for_an_interval() {
        let is_dropped = |late: &[u8], millis| {
            let mut roster = Roster::default();
            let mut update = |millis, late: &[u8], warned| {
                let late = late.iter().map(|n| id(*n)).collect();
                let hearing = Hearing { warned, late, ..hears_all() };
                let facts = Facts::since(at(millis), view_with(6, 3, timing()), 4);
                roster.update(&facts, &hearing, &[], &mut Outbox::default());
            };
            let (none, listed) = (BTreeSet::new(), BTreeSet::from([id(5)]));
            update(0, late, &none);
            update(50, &[], &listed);
            update(millis, &[], &listed);
            roster.shown.quiet == [id(5)]
        };
        let interval = timing().heartbeat_interval.as_millis() as u64;
        assert!(!is_dropped(&[0, 1], interval - 1));
        assert!(is_dropped(&[0, 1], interval));
        assert!(is_dropped(&[0, 3], 50), "one late voter is no cut");
    }

    #[test]
    //= docs/protocol.md#rp-32
    fn the_members_of_this_host_count_as_one() {
        let weight_of = |hosts: &[u8]| {
            let members =
                (0..).zip(hosts).map(|(n, host)| on_host(if n == 0 { seated(n) } else { member(n) }, *host));
            let founding = Founding { seeds: seeds_of(1), ..terms(CLUSTER, 0, timing()) };
            let view = View::founding(founding, members.collect()).unwrap();
            weight(&Facts::of(view.clone(), 0), &view, &[])
        };
        assert_eq!(weight_of(&[0, 0, 0, 1, 1]), 3);
        assert_eq!(weight_of(&[0, 1, 2]), 3);
        assert_eq!(weight_of(&[0, 0, 0]), 3, "no cut can divide one host");
    }

    #[test]
    //= docs/protocol.md#fd-44
    fn a_restarted_leavers_flag_does_not_return_with_its_removal() {
        let leavers = BTreeMap::from([(id(8), at(0)), (id(9), at(0))]);
        let mut roster = Roster { restarted: BTreeSet::from([id(9)]), ..Roster::default() };
        let facts = Facts::since(at(0), view_with(5, 3, timing()), 4);
        roster.update(&facts, &Hearing { leavers: &leavers, ..hears_all() }, &[], &mut Outbox::default());
        assert_eq!(roster.shown.leaving, [id(8)]);
    }

    #[test]
    //= docs/protocol.md#fd-41
    fn a_hold_outlasts_an_outage_between_two_incarnations() {
        let (mut roster, hearing) = (Roster::default(), hears_all());
        let update = |roster: &mut Roster, millis, view: &View, me| {
            let facts = Facts::since(at(millis), view.clone(), me);
            roster.follow_cluster(&facts, true);
            roster.update(&facts, &hearing, &[], &mut Outbox::default());
            roster.held().any(|it| it.id == id(3))
        };
        let rejoin = |view: &View, gone: &[u8], me| {
            let joined = vec![member(me).into()];
            view.apply(&Change { joined, ..leaving(view, gone) }).unwrap()
        };
        let first = view_with(5, 3, timing());
        assert!(!update(&mut roster, 0, &first, 4));
        let second = rejoin(&first, &[3, 4], 5);
        assert!(update(&mut roster, 1_000, &second, 5));
        roster.doubts.hold(at(1_000), id(3), Sign::Answers, 5);
        let third = rejoin(&second, &[5], 6);
        assert!(update(&mut roster, 20_000, &third, 6));
        assert!(!update(&mut roster, 26_000, &third, 6), "the hold still has its limit");
    }
}
