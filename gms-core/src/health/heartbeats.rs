//! When this member sends its heartbeats, and to whom.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::facts::Facts;
use crate::member::MemberId;
use crate::reach;
use crate::roles::Owner;
use crate::time::Timestamp;
use crate::view::Change;

/// The members of a large view send in this many groups. Each group is then small enough for a seed's socket.
const GROUPS: u32 = 50;

/// The own heartbeats.
#[derive(Debug)]
pub(crate) struct Heartbeats {
    at: Timestamp,
    takes_turns: bool,
    /// The next ones show the installed view, everybody sends them at once, and turns begin after them.
    turns_begin: bool,
    /// Places of those who get them; `None` for everybody.
    recipients: Option<Vec<usize>>,
    /// Who has had the next one already, as an answer.
    answered: BTreeSet<MemberId>,
    /// Whether the view has distant members.
    has_distant: bool,
    /// Rounds since the last that went to distant members too; `None` if the next one has news for them.
    rounds_skipped: Option<u32>,
}

impl Heartbeats {
    /// Those of a member that has just come into a view.
    pub(crate) const fn new(now: Timestamp, takes_turns: bool) -> Self {
        Self {
            at: now,
            takes_turns,
            turns_begin: takes_turns,
            recipients: None,
            answered: BTreeSet::new(),
            has_distant: false,
            rounds_skipped: None,
        }
    }

    /// The next ones go out at once.
    pub(crate) fn hurry(&mut self, now: Timestamp) {
        self.at = now;
        self.rounds_skipped = None;
        self.answered.clear();
    }

    /// A heartbeat of `from` has come. Returns whether it gets its next one now, as an answer. A round to a thousand members
    /// would wake them all at once, whereas this one is awake, and gets a fresher echo.
    //= docs/protocol.md#lv-10
    pub(crate) fn answers(&mut self, facts: &Facts, from: MemberId) -> bool {
        reach::is_large(&facts.view)
            && !self.takes_turns
            && facts.view.is_holder(&facts.me.id)
            && !facts.view.is_holder(&from)
            // A second one in the interval comes shortly before the round, which then answers it.
            && !self.answered.remove(&from)
            && self.answered.insert(from)
    }

    /// Those that this round leaves out.
    pub(crate) fn take_answered(&mut self) -> BTreeSet<MemberId> {
        std::mem::take(&mut self.answered)
    }

    /// Whether this round leaves distant members out. Where members take turns, each heartbeat also looks for a dead process.
    //= docs/protocol.md#lv-13
    pub(crate) fn skips_distant(&self) -> bool {
        self.rounds_skipped.is_some_and(|rounds| rounds > 0) && !self.takes_turns
    }

    /// Turns begin after the next heartbeats. Members get back in step with the next view.
    pub(crate) const fn set_take_turns(&mut self, takes_turns: bool) {
        if self.takes_turns != takes_turns {
            (self.takes_turns, self.turns_begin) = (takes_turns, takes_turns);
        }
    }

    /// When to send them.
    pub(crate) const fn poll_timeout(&self) -> Timestamp {
        self.at
    }

    /// Places of those who get them; `None` for everybody.
    pub(crate) fn recipients(&self) -> Option<&[usize]> {
        self.recipients.as_deref()
    }

    /// Whether to send them now; if so, plans the next.
    pub(crate) fn are_due(&mut self, facts: &Facts) -> bool {
        let are_due = self.at <= facts.now;
        if are_due {
            self.at = facts.now + self.next_after(facts);
            self.rounds_skipped =
                Some(self.rounds_skipped.map_or(0, |rounds| (rounds + 1) % reach::DISTANT_ROUNDS));
        }
        are_due
    }

    /// Time from these heartbeats to the next. Where members take turns, those after the ones that all send together because of a
    /// new view are spread evenly: so the first datagram that finds nobody at a dead member's address is sent soon.
    //= docs/protocol.md#fd-4
    fn next_after(&mut self, facts: &Facts) -> Duration {
        let interval = facts.timing().heartbeat_interval;
        //= docs/protocol.md#lv-14
        if facts.is_one_of_many() && !self.takes_turns {
            return until_group(facts, interval / GROUPS);
        }
        if self.has_distant && !self.takes_turns {
            let wait = until_group(facts, interval);
            // A member whose wall clock is a little slow would otherwise send each round twice.
            return if wait < interval / GROUPS { interval } else { wait };
        }
        if !std::mem::take(&mut self.turns_begin) {
            return interval;
        }
        let place = facts.view.place(&facts.me.id).expect("a member installs only views that contain it");
        let [turn, turns] =
            [place + 1, facts.view.len()].map(|n| u32::try_from(n).expect("views have fewer members"));
        interval * turn / turns
    }

    /// Another view is in place, or the first: it says who gets them, and whose come here.
    //= docs/protocol.md#lv-1
    //= docs/protocol.md#lv-4
    pub(crate) fn settle_recipients(&mut self, facts: &mut Facts) {
        let me = facts.view.place(&facts.me.id).expect("a member installs only views that contain it");
        self.recipients = reach::recipients(&facts.view, me);
        facts.contacts.expect(reach::senders(&facts.view, me), facts.now);
        let had_distant = std::mem::replace(&mut self.has_distant, reach::has_distant_members(&facts.view));
        if had_distant || self.has_distant {
            for place in 0..facts.view.len() {
                facts
                    .contacts
                    .at_mut(place)
                    .set_distant(reach::are_distant(&facts.view, me, place), facts.now);
            }
        }
    }

    /// Plans when to show others the view that was just installed. Joiners and leavers wait for that; where some are only lost,
    /// nobody does, and n² heartbeats would hold up those who have yet to install it.
    //= docs/protocol.md#fd-4
    pub(crate) fn show_view(&mut self, facts: &Facts, decided: Option<&Change>) {
        if reach::is_large(&facts.view) && decided.is_some_and(|change| !is_awaited(facts, change)) {
            return;
        }
        let only_losses = decided
            .is_some_and(|change| change.joined.is_empty() && change.left.is_empty() && !change.is_empty());
        let is_bystander = reach::has_distant_members(&facts.view)
            && !facts.view.is_holder(&facts.me.id)
            && decided.is_some_and(|change| !change.is_empty() && !is_awaited(facts, change));
        // A round from everybody after each of many joins would overload a cluster that forms.
        //= docs/protocol.md#lv-13
        if is_bystander && !self.takes_turns && decided.is_some_and(only_adds_bystanders) {
            return;
        }
        self.turns_begin = self.takes_turns;
        self.rounds_skipped = None;
        self.answered.clear();
        self.at = if only_losses || is_bystander {
            self.at.min(facts.now + facts.timing().heartbeat_interval / 10)
        } else {
            facts.now
        };
    }
}

/// The time until the last multiple of `step` on the wall clock that is at most an interval away. Rounding down keeps
/// heartbeats in time, whatever that clock does.
fn until_group(facts: &Facts, step: Duration) -> Duration {
    let interval = facts.timing().heartbeat_interval;
    if !facts.clock.is_set() {
        return interval;
    }
    let step_us = u64::try_from(step.as_micros()).expect("an interval lasts minutes at most");
    // Counting from the founding keeps the rounds away from full seconds, when jobs start.
    let since_us = facts.clock.unix_us(facts.now + interval).wrapping_sub(facts.view.epoch);
    interval - Duration::from_micros(since_us % step_us)
}

/// Whether `change` only lets members without a seat in. Then no two members stop being distant.
fn only_adds_bystanders(change: &Change) -> bool {
    change.joined.iter().all(|joiner| joiner.seat.is_none())
        && Change { joined: Vec::new(), ..change.clone() }.is_empty()
}

/// Whether somebody waits for this member to show a view of many. Joiners don't: a holder answers their first heartbeat.
//= docs/protocol.md#lv-8
fn is_awaited(facts: &Facts, change: &Change) -> bool {
    let me = facts.me.id;
    change.roles.iter().any(|role| role.owner == Some(Owner::Member(me)))
        || facts.view.is_holder(&me) && (change.is_empty() || !change.left.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{id, large_view, member, timing, view_with};
    use crate::time::WallClock;

    //= docs/protocol.md#fd-4
    #[test]
    fn bystanders_show_a_leave_a_little_later() {
        for (size, me, next) in [(32, 5, 0), (33, 1, 0), (33, 5, 20)] {
            let facts = Facts::of(view_with(size, 3, timing()), me);
            let mut heartbeats = Heartbeats::new(facts.now, false);
            assert!(heartbeats.are_due(&facts));
            heartbeats.show_view(
                &facts,
                Some(&Change { left: vec![id(201)], ..Change::empty(&facts.view, id(0)) }),
            );
            assert_eq!(heartbeats.poll_timeout(), Timestamp::from_millis(next));
        }
    }

    //= docs/protocol.md#lv-14
    #[test]
    fn a_large_view_sends_in_groups() {
        for (size, me, takes_turns, next) in
            [(129, 5, false, 197), (129, 1, false, 200), (129, 128, true, 200), (32, 5, false, 200)]
        {
            let mut facts = Facts::of(large_view(size, 3, 3), me);
            facts.clock = WallClock::new(facts.view.epoch + 1_003_000, facts.now);
            let mut heartbeats = Heartbeats::new(facts.now, takes_turns);
            assert!(heartbeats.are_due(&facts));
            assert_eq!(heartbeats.poll_timeout(), Timestamp::from_millis(next));
        }
    }

    //= docs/protocol.md#lv-14
    #[test]
    fn a_view_with_distant_members_sends_in_step() {
        // Members, milliseconds since the founding, and the next round. The interval is 200 ms.
        for (size, since, next) in [(33, 1_000, 200), (33, 1_030, 170), (33, 1_199, 200), (32, 1_030, 200)] {
            let mut facts = Facts::of(view_with(size, 3, timing()), 5);
            facts.clock = WallClock::new(facts.view.epoch + since * 1_000, facts.now);
            let mut heartbeats = Heartbeats::new(facts.now, false);
            heartbeats.settle_recipients(&mut facts);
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
            heartbeats.show_view(&facts, Some(&Change { joined, left, ..Change::empty(&facts.view, id(0)) }));
            assert_eq!(heartbeats.poll_timeout(), Timestamp::from_millis(next));
        }
    }
}
