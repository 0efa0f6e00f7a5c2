//! Heartbeats: decides when this member sends a round of them, and to which members.
//!
//! Normally each member sends to all others once per interval. A heartbeat carries the number of
//! the sender's *view*, the agreed member list, so a new view triggers an early round that confirms
//! it. A few members, the *voters*, decide the views.
//!
//! There are four variations:
//!
//! - If the transport does not show crashes at once, members *stagger* their rounds. Then some
//!   datagram soon hits a dead process's port, and causes an ICMP error.
//! - With 33 to 128 members, *distant* members (non-voters that are far apart in the ring) send
//!   each other only every third heartbeat.
//! - In a *large* view, above 128 members, non-voters send only to voters and ring neighbours.
//! - If each peer costs a handshake, heartbeats to new members are [phased in](super::phase_in).
//!
//! The hard case is a big cluster that forms: a full round after each join would overload it. So
//! *bystanders*, whose confirmation no member waits for, delay or skip the early round.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::facts::Facts;
use crate::member::MemberId;
use crate::roles::Owner;
use crate::time::Timestamp;
use crate::view::reach;
use crate::view::{Change, View};

use super::phase_in::{AT_ONCE_VIEW_MAX, PhaseIn};

/// Number of moments per interval at which rounds can start. In a large view, the heartbeats of one
/// such group fit into a voter's socket buffer.
const GROUPS: u32 = 50;

/// This member's heartbeat schedule.
#[derive(Default, Debug)]
pub(crate) struct Heartbeats {
    at: Timestamp,
    staggers: bool,
    /// Whether staggering starts after the next round, which all members send together.
    starts_staggering: bool,
    /// View indices of the recipients, or `None` for all members.
    recipients: Option<Vec<usize>>,
    /// Members that already got their next heartbeat, as a response to theirs.
    responded_to: BTreeSet<MemberId>,
    /// Whether the view has distant members.
    has_distant: bool,
    /// Rounds since distant members were last included. `None` makes the next round include them.
    rounds_skipped: Option<u32>,
    /// `None` if the transport can send to any member without a handshake.
    phase_in: Option<PhaseIn>,
}

impl Heartbeats {
    /// Creates a schedule whose first round is due at once.
    pub(crate) fn new(now: Timestamp, staggers: bool) -> Self {
        Self { at: now, staggers, starts_staggering: staggers, ..Self::default() }
    }

    /// Starts heartbeats to new members gradually from now on. Call it before the first round.
    pub(crate) fn phase_in(&mut self, facts: &mut Facts) {
        self.phase_in = Some(PhaseIn::new());
        self.update_recipients(facts);
    }

    /// Whether heartbeats to the new members of `view` start gradually.
    pub(crate) const fn phases_in(&self, view: &View) -> bool {
        self.phase_in.is_some() && view.len() > AT_ONCE_VIEW_MAX
    }

    /// Adds the recipients whose time has come. Call it before each round.
    pub(crate) fn add_recipients(&mut self, facts: &mut Facts) {
        if self.phase_in.as_ref().is_some_and(PhaseIn::is_under_way) {
            self.update_recipients(facts);
        }
    }

    /// Makes a full round due at once.
    pub(crate) fn hurry(&mut self, now: Timestamp) {
        self.at = now;
        self.rounds_skipped = None;
        self.responded_to.clear();
    }

    /// Records a periodic heartbeat. Returns whether to respond now, instead of in the next round.
    ///
    /// A voter's round would wake a thousand members at once. The sender is already awake, and it
    /// gets a fresher ack this way.
    //= docs/protocol.md#lv-10
    pub(crate) fn handle_heartbeat(&mut self, facts: &Facts, from: MemberId) -> bool {
        let may_respond = reach::is_large(&facts.view)
            && !self.staggers
            && facts.view.is_voter(&facts.me.id)
            && !facts.view.is_voter(&from);
        if !may_respond {
            return false;
        }
        let is_first = self.responded_to.insert(from);
        if !is_first {
            // The sender already got a response in this interval, so our round is about to start.
            // Put the sender back into that round instead of responding twice.
            self.responded_to.remove(&from);
        }
        is_first
    }

    /// Takes the members that this round skips because they already got a response.
    pub(crate) fn take_responded_to(&mut self) -> BTreeSet<MemberId> {
        std::mem::take(&mut self.responded_to)
    }

    /// Whether this round skips distant members. Staggered rounds don't, as they detect crashes.
    //= docs/protocol.md#lv-13
    pub(crate) fn skips_distant(&self) -> bool {
        self.rounds_skipped.is_some_and(|rounds| rounds > 0) && !self.staggers
    }

    /// Turns staggering on after the next round, or off. The next view realigns the members.
    pub(crate) const fn set_staggered(&mut self, staggers: bool) {
        if self.staggers != staggers {
            (self.staggers, self.starts_staggering) = (staggers, staggers);
        }
    }

    /// Returns when the next round is due.
    pub(crate) const fn poll_timeout(&self) -> Timestamp {
        self.at
    }

    /// Returns the view indices of the recipients, or `None` for all members.
    pub(crate) fn recipients(&self) -> Option<&[usize]> {
        self.recipients.as_deref()
    }

    /// Returns whether a round is due, and if so schedules the next one.
    pub(crate) fn are_due(&mut self, facts: &Facts) -> bool {
        let are_due = self.at <= facts.now;
        if are_due {
            self.at = facts.now + self.next_after(facts);
            self.rounds_skipped =
                Some(self.rounds_skipped.map_or(0, |rounds| (rounds + 1) % reach::DISTANT_ROUNDS));
        }
        are_due
    }

    /// Returns the time from this round to the next.
    //= docs/protocol.md#fd-4
    fn next_after(&mut self, facts: &Facts) -> Duration {
        let interval = facts.timing().heartbeat_interval;
        //= docs/protocol.md#lv-14
        if self.has_distant && !self.staggers {
            let wait = until_group(facts, interval);
            // A member whose wall clock is a little slow would otherwise send each round twice.
            return if wait < interval / GROUPS { interval } else { wait };
        }
        // A new view starts the rounds of a small cluster milliseconds apart, and late timers add to
        // that. Without groups, each heartbeat would wake its receiver.
        if !self.staggers && (facts.is_non_voter_in_large_view() || !reach::is_large(&facts.view)) {
            return until_group(facts, interval / GROUPS);
        }
        if !std::mem::take(&mut self.starts_staggering) {
            return interval;
        }
        // All members have just sent together. Spread their next rounds evenly over the interval.
        let index = facts.view.place(&facts.me.id).expect("a member installs only views that contain it");
        let [position, members] =
            [index + 1, facts.view.len()].map(|n| u32::try_from(n).expect("views have fewer members"));
        interval * position / members
    }

    /// Computes from a new view which members get our heartbeats, and which send theirs to us.
    //= docs/protocol.md#lv-1
    //= docs/protocol.md#lv-4
    pub(crate) fn update_recipients(&mut self, facts: &mut Facts) {
        let me = facts.view.place(&facts.me.id).expect("a member installs only views that contain it");
        self.recipients = reach::recipients(&facts.view, me);
        let mut senders = reach::senders(&facts.view, me);
        match &mut self.phase_in {
            // If this large view shrinks again, all pairs will be as new as after a mass start.
            Some(phase_in) if reach::predecessors(&facts.view).is_some() => *phase_in = PhaseIn::new(),
            Some(phase_in) => {
                senders = phase_in.update(facts, me);
                self.recipients.clone_from(&senders);
            }
            None => {}
        }
        facts.contacts.expect(senders, facts.now);
        let had_distant = std::mem::replace(&mut self.has_distant, reach::has_distant_members(&facts.view));
        if had_distant || self.has_distant {
            for index in 0..facts.view.len() {
                facts
                    .contacts
                    .at_mut(index)
                    .set_distant(reach::are_distant(&facts.view, me, index), facts.now);
            }
        }
    }

    /// Schedules the round that confirms a newly installed view. Joiners and leavers wait for it.
    //= docs/protocol.md#fd-4
    pub(crate) fn confirm_view(&mut self, facts: &Facts, decided: Option<&Change>) {
        if reach::is_large(&facts.view) && decided.is_some_and(|change| !is_awaited(facts, change)) {
            return;
        }
        let only_losses = decided
            .is_some_and(|change| change.joined.is_empty() && change.left.is_empty() && !change.is_empty());
        let is_bystander = reach::has_distant_members(&facts.view)
            && !facts.view.is_voter(&facts.me.id)
            && decided.is_some_and(|change| !change.is_empty() && !is_awaited(facts, change));
        // A round from all members after each of many joins would overload a cluster that forms.
        //= docs/protocol.md#lv-13
        if is_bystander && !self.staggers && decided.is_some_and(only_adds_bystanders) {
            return;
        }
        self.starts_staggering = self.staggers;
        self.rounds_skipped = None;
        self.responded_to.clear();
        // If no member waits, delay the round: n² heartbeats would slow down the view's delivery.
        self.at = if only_losses || is_bystander {
            self.at.min(facts.now + facts.timing().heartbeat_interval / 10)
        } else {
            facts.now
        };
    }
}

/// Returns the time until the last multiple of `step` on the wall clock within one interval.
///
/// Aligned heartbeats cost their receiver one wake-up. Rounding down keeps them on time, whatever
/// the wall clock does.
fn until_group(facts: &Facts, step: Duration) -> Duration {
    let interval = facts.timing().heartbeat_interval;
    if !facts.clock.is_set() {
        return interval;
    }
    let step_us = u64::try_from(step.as_micros()).expect("an interval lasts minutes at most");
    // Counting from the cluster's start keeps the rounds away from full seconds, when jobs start.
    let since_us = facts.clock.unix_us(facts.now + interval).wrapping_sub(facts.view.epoch);
    interval - Duration::from_micros(since_us % step_us)
}

/// Whether `change` only adds non-voters. Then no two members stop being distant.
fn only_adds_bystanders(change: &Change) -> bool {
    change.joined.iter().all(|joiner| joiner.seat.is_none())
        && Change { joined: Vec::new(), ..change.clone() }.is_empty()
}

/// Whether another member waits for us to confirm this change of a big cluster.
///
/// That is so if the change makes us the owner of a role (a job or lock). A voter must also confirm
/// leaves and empty changes. Joiners don't wait, because a voter responds to their first heartbeat.
//= docs/protocol.md#lv-8
fn is_awaited(facts: &Facts, change: &Change) -> bool {
    let me = facts.me.id;
    change.roles.iter().any(|role| role.owner == Some(Owner::Member(me)))
        || facts.view.is_voter(&me) && (change.is_empty() || !change.left.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::*;

    //= docs/protocol.md#fd-4
    #[test]
    fn bystanders_show_a_leave_a_little_later() {
        for (size, me, next) in [(32, 5, 0), (33, 1, 0), (33, 5, 20)] {
            let facts = Facts::of(view_with(size, 3, timing()), me);
            let mut heartbeats = Heartbeats::new(facts.now, false);
            assert!(heartbeats.are_due(&facts));
            let leave = Change { left: vec![id(201)], ..Change::empty(&facts.view, id(0)) };
            heartbeats.confirm_view(&facts, Some(&leave));
            assert_eq!(heartbeats.poll_timeout(), Timestamp::from_millis(next));
        }
    }

    //= docs/protocol.md#lv-14
    #[test]
    fn large_and_small_views_send_in_groups() {
        for (size, me, staggers, next) in
            [(129, 5, false, 197), (129, 1, false, 200), (129, 128, true, 200), (32, 5, false, 197)]
        {
            let mut facts = Facts::of(large_view(size, 3, 3), me);
            facts.clock = WallClock::new(facts.view.epoch + 1_003_000, facts.now);
            let mut heartbeats = Heartbeats::new(facts.now, staggers);
            assert!(heartbeats.are_due(&facts));
            assert_eq!(heartbeats.poll_timeout(), Timestamp::from_millis(next));
        }
    }

    //= docs/protocol.md#lv-14
    #[test]
    fn a_view_with_distant_members_sends_in_step() {
        // Members, milliseconds since the founding, and the next round. The interval is 200 ms.
        for (size, since, next) in [(33, 1_000, 200), (33, 1_030, 170), (33, 1_199, 200), (32, 1_032, 200)] {
            let mut facts = Facts::of(view_with(size, 3, timing()), 5);
            facts.clock = WallClock::new(facts.view.epoch + since * 1_000, facts.now);
            let mut heartbeats = Heartbeats::new(facts.now, false);
            heartbeats.update_recipients(&mut facts);
            assert!(heartbeats.are_due(&facts));
            assert_eq!(heartbeats.poll_timeout(), Timestamp::from_millis(next), "{size} at {since}");
        }
    }

    //= docs/protocol.md#lv-8
    #[test]
    fn a_large_view_hurries_few_heartbeats() {
        for (size, me, leaver, next) in
            [(128, 5, None, 0), (129, 1, None, 200), (129, 5, Some(id(201)), 200), (129, 1, Some(id(201)), 0)]
        {
            let facts = Facts::of(large_view(size, 3, 3), me);
            let mut heartbeats = Heartbeats::new(facts.now, false);
            assert!(heartbeats.are_due(&facts));
            let (joined, left) = (vec![member(200).into()], Vec::from_iter(leaver));
            heartbeats
                .confirm_view(&facts, Some(&Change { joined, left, ..Change::empty(&facts.view, id(0)) }));
            assert_eq!(heartbeats.poll_timeout(), Timestamp::from_millis(next));
        }
    }
}
