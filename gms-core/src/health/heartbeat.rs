//! Heartbeats: decides when this member sends a round of them, and to which members.
//!
//! A member sends a round once per interval: to all others among up to 32, and otherwise to the
//! voters and its ring neighbours ([`reach`]). A heartbeat carries the number of the sender's view,
//! so a new view triggers an early round that confirms it. A big cluster that forms could not
//! afford that, so there a member sends the early round only if another waits for it.
//!
//! Rounds start together, so that a receiver wakes once for many heartbeats. But if the transport
//! does not show crashes at once, members *stagger* their rounds. Then some datagram soon hits a
//! dead process's port, and causes an ICMP error.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use crate::facts::Facts;
use crate::member::{Member, MemberId};
use crate::roles::Owner;
use crate::time::Timestamp;
use crate::view::Change;
use crate::view::reach;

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
}

impl Heartbeats {
    /// Creates a schedule whose first round is due at once.
    pub(crate) fn new(now: Timestamp, staggers: bool) -> Self {
        Self { at: now, staggers, starts_staggering: staggers, ..Self::default() }
    }

    /// Makes a full round due at once.
    pub(crate) fn hurry(&mut self, now: Timestamp) {
        self.at = now;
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
        }
        are_due
    }

    /// Returns the time from this round to the next.
    //= docs/protocol.md#fd-4
    fn next_after(&mut self, facts: &Facts) -> Duration {
        let interval = facts.timing().heartbeat_interval;
        //= docs/protocol.md#lv-14
        if reach::is_medium(&facts.view) && !self.staggers {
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
        let senders = reach::senders(&facts.view, me);
        for index in senders.clone().unwrap_or_else(|| (0..facts.view.len()).collect()) {
            facts.contacts.at_mut(index).set_recipient(self.sends_to(index), facts.now);
        }
        facts.contacts.expect(senders, facts.now);
    }

    /// Whether the member at `index` gets our heartbeats.
    pub(crate) fn sends_to(&self, index: usize) -> bool {
        self.recipients().is_none_or(|few| few.contains(&index))
    }

    /// Schedules the round that confirms a newly installed view. Joiners and leavers wait for it.
    //= docs/protocol.md#fd-4
    pub(crate) fn confirm_view(&mut self, facts: &Facts, decided: Option<&Change>) {
        let is_sparing =
            reach::is_large(&facts.view) || reach::is_medium(&facts.view) && self.recipients.is_some();
        if is_sparing && decided.is_some_and(|change| !is_awaited(facts, change)) {
            return;
        }
        let only_losses = decided
            .is_some_and(|change| change.joined.is_empty() && change.left.is_empty() && !change.is_empty());
        self.starts_staggering = self.staggers;
        self.responded_to.clear();
        // If no member waits, delay the round: n² heartbeats would slow down the view's delivery.
        self.at = if only_losses {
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

/// Whether another member waits for us to confirm this change of a big cluster.
///
/// That is so if the change makes us the owner of a role (a job or lock). A voter must also confirm
/// leaves and empty changes, and a future voter needs heartbeats to ack. Joiners don't wait, because
/// a voter responds to their first heartbeat.
//= docs/protocol.md#lv-8
fn is_awaited(facts: &Facts, change: &Change) -> bool {
    let me = facts.me.id;
    let is_new_voter = |member: &Arc<Member>| {
        member.seat.is_some()
            && facts.contacts.get(&member.id).is_some_and(|it| it.expected_since() == facts.now)
    };
    change.roles.iter().any(|role| role.owner == Some(Owner::Member(me)))
        || facts.view.is_voter(&me) && (change.is_empty() || !change.left.is_empty())
        || reach::is_medium(&facts.view) && change.joined.iter().chain(&change.updated).any(is_new_voter)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::*;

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
    fn a_medium_view_sends_in_step() {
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
    fn a_sparse_view_hurries_few_heartbeats() {
        for (size, me, leaver, next) in [
            (32, 5, None, 0),
            (33, 1, Some(id(201)), 0),
            (33, 5, Some(id(201)), 200),
            (129, 1, None, 200),
            (129, 5, Some(id(201)), 200),
            (129, 1, Some(id(201)), 0),
        ] {
            let mut facts = Facts::of(view_with(size, 3, timing()), me);
            let mut heartbeats = Heartbeats::new(facts.now, false);
            heartbeats.update_recipients(&mut facts);
            assert!(heartbeats.are_due(&facts));
            let (joined, left) = (vec![member(200).into()], Vec::from_iter(leaver));
            heartbeats
                .confirm_view(&facts, Some(&Change { joined, left, ..Change::empty(&facts.view, id(0)) }));
            assert_eq!(heartbeats.poll_timeout(), Timestamp::from_millis(next));
        }
    }

    //= docs/protocol.md#lv-8
    #[test]
    fn only_a_new_voter_hurries_the_heartbeats() {
        // The member whose record changes, when it does, and our next round. Members 0 to 2 vote,
        // and all are new at 0 ms. A change without joiners leaves the view 20 ms to spread.
        for (changed, now, next) in [(1, 0, 20), (1, 50, 200), (6, 0, 200)] {
            let mut facts = Facts::of(view_with(33, 3, timing()), 5);
            let mut heartbeats = Heartbeats::new(facts.now, false);
            heartbeats.update_recipients(&mut facts);
            assert!(heartbeats.are_due(&facts));
            facts.now = Timestamp::from_millis(now);
            let updated = vec![facts.view.member(&id(changed)).unwrap().clone().into()];
            heartbeats.confirm_view(&facts, Some(&Change { updated, ..Change::empty(&facts.view, id(0)) }));
            assert_eq!(heartbeats.poll_timeout(), Timestamp::from_millis(next), "m{changed} at {now}");
        }
    }
}
