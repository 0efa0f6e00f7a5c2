//! Graceful leaving: when this member may stop, and when it may release other leavers.
//!
//! A leaver waits, up to a timeout, for a view without it. Its own vote may have decided that view,
//! and votes live only in memory, so stopping early could lose the decision. The proposer therefore
//! sends the view to the leavers only after a majority of the new view's voters has installed it. A
//! proposer that is itself leaving waits just as long.
//!
//! If the other voters are not a majority, no view can remove the leaver, so it stops at once. It
//! waits briefly only if a newly added seed is about to take its seat (its vote). Its last
//! heartbeat says goodbye to all members. They know from it that no view will follow, and so stop at
//! once too when they leave. Mere silence may be a cut, so a leave that meets it times out.
//!
//! A view is called "held" once a majority of its voters has installed it. To "release" a leaver is
//! to send it that view.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use crate::config::Timing;
use crate::event::StopReason;
use crate::facts::Facts;
use crate::io::outbox::Outbox;
use crate::member::{Member, MemberId};
use crate::message::{Answers, DatagramBody, Decided, FrameBody, Installation};
use crate::time::Timestamp;
use crate::view::{View, ViewId};

use super::replicas::voters::{are_automatic, awaits_handover, is_left_behind};

/// Docker kills a container 10 s after it asks it to stop.
const HANDOVER_MAX: Duration = Duration::from_secs(8);

/// Returns how long `me` waits to be let go, unless that is configured. A replica may have to hand
/// over its seat first.
pub(crate) fn default_timeout(timing: &Timing, me: &Member) -> Duration {
    let t = timing.member_timeout;
    if me.replica().is_some() { (t * 3).min(HANDOVER_MAX).max(t) } else { t }
}

/// The state of this member's own departure, and of those that it has decided for others.
#[derive(Default, Debug)]
pub(crate) struct Leaving {
    /// How long to wait for a view without this member. Defaults to the member timeout.
    timeout: Option<Duration>,
    /// When this member stops even without that view.
    deadline: Option<Timestamp>,
    /// How long the process has stood still since it began to leave. The deadline has moved by that.
    paused: Duration,
    /// Whether this member, as proposer, has decided the view without itself.
    is_decided: bool,
    /// The leavers of the view that it decided last, until a majority holds that view.
    departures: Option<Departures>,
    /// Until when a seed that was just added may still ask for its seat.
    seat_due: Timestamp,
    /// Whether this member delays its stop until that seed has become a voter.
    awaits_seat: bool,
    /// Set if the majority leaves: until when a view may still let this member go.
    last_view_due: Option<Timestamp>,
    /// The voters that have said that they leave. The flags of their last message can't serve: a
    /// frame may arrive after a heartbeat that was sent later.
    goodbyes: BTreeSet<MemberId>,
}

impl Leaving {
    /// Creates the state of a member that is not leaving.
    pub(crate) fn new(timeout: Option<Duration>) -> Self {
        Self { timeout, ..Self::default() }
    }

    /// Starts leaving. Returns `false` if this member was already leaving.
    //= docs/protocol.md#vw-14
    pub(crate) fn start(&mut self, facts: &mut Facts) -> bool {
        let is_new = self.deadline.is_none();
        if is_new {
            let timeout = self.timeout.unwrap_or_else(|| default_timeout(facts.timing(), &facts.me));
            self.deadline = Some(facts.now + timeout);
            facts.leaving = true;
        }
        is_new
    }

    /// Moves the deadline by a pause of this process, in which it could neither ask nor vote.
    //= docs/protocol.md#vw-14
    pub(crate) fn handle_pause(&mut self, pause: Duration) {
        if let Some(deadline) = self.deadline {
            self.deadline = Some(deadline + pause);
            self.paused += pause;
        }
    }

    /// Returns by how much pauses have moved the deadline.
    pub(crate) const fn paused(&self) -> Duration {
        self.paused
    }

    /// Holds back other leavers until a majority has installed the view that removes them.
    pub(crate) fn await_departures(&mut self, departures: Departures) {
        self.departures = Some(departures);
    }

    /// This member decided the view without itself: it stays until a majority holds that view.
    //= docs/protocol.md#vw-14
    pub(crate) fn await_own_departure(&mut self, facts: &Facts, departures: Departures) {
        self.is_decided = true;
        // There is no deadline yet if the departure did not start at this member.
        let latest = facts.now + facts.timing().member_timeout;
        self.deadline.get_or_insert(latest);
        self.departures = Some(departures);
    }

    /// Whether this member has decided the view without itself.
    pub(crate) const fn is_decided(&self) -> bool {
        self.is_decided
    }

    /// Records that `from` has installed `view`. Returns whether this member may stop now.
    pub(crate) fn handle_installed(&mut self, from: MemberId, view: ViewId, out: &mut Outbox) -> bool {
        let awaited = self.departures.as_mut().filter(|departures| departures.view().id() == view);
        let is_held = awaited.is_some_and(|departures| departures.handle_installed(from, out));
        if is_held {
            self.departures = None;
        }
        is_held && self.is_decided
    }

    /// The seed list has grown. The new seed gets its seat in a later view, which may need this
    /// member's vote.
    pub(crate) fn handle_seed_added(&mut self, facts: &Facts) {
        // A replica has its seat from the view that adds it.
        if !facts.view.seeds().has_personal_seat() {
            self.seat_due = facts.now + facts.timing().check_timeout;
        }
    }

    /// Records that `voter` is leaving.
    pub(crate) fn handle_goodbye(&mut self, facts: &Facts, voter: MemberId) {
        if self.goodbyes.insert(voter) {
            self.goodbyes.retain(|id| facts.view.contains(id));
        }
    }

    /// Whether a voter that the majority needs has said goodbye, so that no view will follow ours.
    //= docs/protocol.md#vw-14
    pub(crate) fn is_last_view(&self, facts: &Facts) -> bool {
        let has_stopped = |voter: &MemberId| {
            // In a view that we lack, the others may be able to do without it.
            let is_ahead = facts.contacts.get(voter).is_some_and(|it| it.newest_view() > facts.view.id());
            !is_ahead && !facts.view.is_majority(|id| id != voter)
        };
        // It would stay for a new seed, or for a replica that takes its seat.
        self.goodbyes.iter().any(has_stopped)
            && facts.now >= self.seat_due
            && (!are_automatic(&facts.view) || is_left_behind(facts))
    }

    /// Returns the names of the voters that have said goodbye, if no view will remove them.
    pub(crate) fn departed_voters(&self, facts: &Facts) -> Vec<String> {
        let departed = self.goodbyes.iter().filter(|_| self.is_last_view(facts));
        departed.filter_map(|id| Some(facts.view.member(id)?.name.clone())).collect()
    }

    /// Returns whether this leaver must stop without a view, as no majority is left to decide one.
    /// Also updates the two shorter timeouts. Their expiry is expected, and so counts as a proper leave.
    //= docs/protocol.md#st-2
    pub(crate) fn stop_if_needed(&mut self, facts: &Facts, out: &mut Outbox) -> bool {
        if !facts.leaving {
            return false;
        }
        let is_needed = !facts.view.is_majority(|id| !facts.is_me(id)) && !awaits_handover(facts);
        self.awaits_seat = is_needed && facts.now < self.seat_due;
        // If the majority leaves, the view without this member may never come, so its timeout is shortened.
        // It is not zero, because members that are still finishing a job would report a crash.
        let due = self.last_view_due.unwrap_or_else(|| facts.now + facts.timing().check_timeout);
        self.last_view_due = self.is_majority_leaving(facts).then_some(due);
        let must_stop = is_needed && !self.awaits_seat || self.is_last_view(facts);
        if must_stop {
            self.say_goodbye(facts, out);
        }
        must_stop
    }

    fn is_majority_leaving(&self, facts: &Facts) -> bool {
        if are_automatic(&facts.view) {
            return is_left_behind(facts);
        }
        !facts.view.is_majority(|id| !facts.is_me(id) && !self.goodbyes.contains(id))
    }

    /// Sends the last messages of a member that stops at once, before its next round of heartbeats.
    fn say_goodbye(&mut self, facts: &Facts, out: &mut Outbox) {
        self.release_others(out);
        if facts.view.is_voter(&facts.me.id) {
            for member in facts.others() {
                out.datagram(member.id, DatagramBody::Heartbeat { answers: Answers::Nothing });
            }
        }
    }

    /// Why this member stops now, if its time is up.
    pub(crate) fn handle_timeout(&mut self, now: Timestamp, out: &mut Outbox) -> Option<StopReason> {
        self.poll_timeout().filter(|deadline| *deadline <= now)?;
        self.release_others(out);
        let has_left = self.is_decided || self.awaits_seat || self.last_view_due.is_some();
        Some(if has_left { StopReason::Left } else { StopReason::LeaveTimedOut })
    }

    /// When to call [`Leaving::handle_timeout`].
    pub(crate) fn poll_timeout(&self) -> Option<Timestamp> {
        let early = if self.awaits_seat { Some(self.seat_due) } else { self.last_view_due };
        self.deadline.map(|deadline| early.map_or(deadline, |at| deadline.min(at)))
    }

    /// Releases the leavers that are still waiting.
    pub(crate) fn release_others(&mut self, out: &mut Outbox) {
        if let Some(departures) = &mut self.departures {
            departures.release(out);
        }
    }
}

/// The leavers of the view that this member decided last.
#[derive(Clone, Debug)]
pub(crate) struct Departures {
    view: Arc<View>,
    decided: Decided,
    leavers: Vec<Member>,
    installed_by: BTreeSet<MemberId>,
}

impl Departures {
    /// Starts waiting for a majority to install `view`, the result of `decided`.
    pub(crate) const fn new(view: Arc<View>, decided: Decided, leavers: Vec<Member>) -> Self {
        Self { view, decided, leavers, installed_by: BTreeSet::new() }
    }

    /// Records that `from` has installed the view. Returns whether the leavers were released.
    //= docs/protocol.md#vw-3
    pub(crate) fn handle_installed(&mut self, from: MemberId, out: &mut Outbox) -> bool {
        self.installed_by.insert(from);
        let held = self.is_held();
        if held {
            self.release(out);
        }
        held
    }

    fn is_held(&self) -> bool {
        planted!(LeaversLetGoEarly => return true);
        self.view.is_majority(|m| self.installed_by.contains(m))
    }

    /// Sends the leavers the change that removes them, which lets them stop.
    pub(crate) fn release(&mut self, out: &mut Outbox) {
        for leaver in std::mem::take(&mut self.leavers) {
            let body = FrameBody::Install(Installation::Changes(vec![self.decided.clone()]));
            out.frame_to(leaver.endpoint.check_addr, leaver.id.short(), body);
        }
    }

    /// The view without the leavers.
    pub(crate) const fn view(&self) -> &Arc<View> {
        &self.view
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::*;

    use super::*;

    #[test]
    //= docs/protocol.md#vw-3
    fn leavers_wait_until_a_majority_has_the_view() {
        // Three of five seats are needed. m4, m5 and m6 have none in the new view.
        let (view, decided) = leave(&view_with(7, 5, timing()), &[4, 5]);
        let leavers = vec![member(4), member(5)];
        let mut departures = Departures::new(Arc::clone(&view), decided.clone(), leavers);
        let mut out = Outbox::default();
        for voter in [1, 1, 4, 5, 6, 2] {
            assert!(!departures.handle_installed(id(voter), &mut out));
        }
        assert_eq!(out.drain(), []);
        assert!(departures.handle_installed(id(0), &mut out));
        let addressed = |action| match action {
            Action::FrameTo { to: Destination::Address(to), recipient, body, .. } => (to, recipient, body),
            other => panic!("{other:?}"),
        };
        let told: Vec<_> = out.drain().into_iter().map(addressed).collect();
        let install = FrameBody::Install(Installation::Changes(vec![decided]));
        assert_eq!(told, [4, 5].map(|n| (addr(n), id(n).short(), install.clone())));
        assert!(departures.handle_installed(id(3), &mut out));
        assert_eq!(out.drain(), [], "each is told once");
        assert_eq!(departures.view().id(), view.id());
    }
}
