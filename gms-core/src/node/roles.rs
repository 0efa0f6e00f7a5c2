//! Connects the application's role requests to the node.
//!
//! A *role* is a job, lock or shard with one owner at a time, and a *turn* is one term of
//! ownership. The node publishes the requests in this member's *record*, its entry in the view. It
//! starts a turn when a view names it as the owner and it has a lease, and ends the turn when it
//! loses either. The requests live in the node, because they must survive the loss of a view.
//!
//! The *lease* is this member's time-limited right to act. A *client* is another program that takes
//! roles through this member.

use std::time::Duration;

use crate::event::{Event, Warning};
use crate::io::{Output, RoleCommand};
use crate::member::MemberId;
use crate::model::roles::scope::Scope;
use crate::model::roles::secret::{StoppedTurn, TurnKey};
use crate::model::token::Token;
use crate::roles::{self, MoveRefusal, Turns};
use crate::time::Timestamp;
use crate::view::{DigestTag, ViewId};

use super::{InView, Node, Phase};

/// The inputs from which the turns were last computed.
///
/// Most messages change none of them, so a heartbeat costs the same with a thousand roles.
#[derive(Debug, Default)]
pub(super) struct Followed {
    basis: Option<Basis>,
    /// Whether the application has asked for something since.
    is_outdated: bool,
    /// When to recompute even if no input changes: when the application runs out of time to stop
    /// the work of an ended turn, when a request starts to preempt a role's owner, or when flap damping ends.
    until: Option<Timestamp>,
    /// If the record still has this version, it is sent again unchanged, to force a new view.
    repeat_after: Option<u32>,
    /// Until when it is normal to be in no cluster yet.
    starts_until: Option<Timestamp>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct Basis {
    view: ViewId,
    lease: Option<u64>,
    /// The change that this member has voted for.
    vote: Option<DigestTag>,
    awaits_record: bool,
}

impl Basis {
    fn of(member: &InView) -> Self {
        Self {
            view: member.facts.view.id(),
            lease: member.lease().map(|lease| lease.number),
            vote: member.accepted_tag(),
            awaits_record: member.awaits_record(),
        }
    }
}

impl Node {
    /// Returns the token of this member's turn (term of ownership) in `role`, as of the last call.
    ///
    /// The turn is valid only as long as the lease.
    pub fn turn(&self, role: &str) -> Option<Token> {
        self.turns.current(role)
    }

    /// Why [`Command::MoveRole`](crate::engine::Command::MoveRole) would be rejected now.
    pub fn refuses_move(&self, role: &str, to: &MemberId) -> Option<MoveRefusal> {
        roles::can_move(self.view()?, role, to).err()
    }

    /// The time by which schedules are due, in milliseconds since 1970: the latest that the wall
    /// clocks of a majority of the voters have reached. If this host's clock is at most a member
    /// timeout behind that, it is that clock's time.
    ///
    /// Only members that ask for a scheduled role, and the seeds of their cluster, keep track of
    /// it. `None` on other members, and until the seeds have responded.
    pub fn cluster_time_ms(&self, now: Timestamp) -> Option<u64> {
        Some(self.cluster_time_us(now)? / 1_000)
    }

    pub(crate) fn cluster_time_us(&self, now: Timestamp) -> Option<u64> {
        let Phase::InView(member) = &self.phase else { return None };
        member.clocks(now)?.owners_time_us()
    }

    /// Whether a job's schedule has advanced implausibly far into the future.
    ///
    /// A new schedule starts up to 2.25 member timeouts ahead, and our clock may be one timeout
    /// slow. So the limit is 3.25 timeouts.
    pub(crate) fn is_ahead(&self, progress: &roles::Progress) -> bool {
        let Phase::InView(member) = &self.phase else { return false };
        progress.lead(member.facts.schedule_clock_ms()) > self.member_timeout() * 13 / 4
    }

    /// A warning for each schedule whose progress lies in the future.
    pub fn future_schedules(&self, now: Timestamp) -> Vec<Warning> {
        let Phase::InView(member) = &self.phase else { return Vec::new() };
        member.future_schedules(now).collect()
    }

    pub(crate) const fn turns(&self) -> &Turns {
        &self.turns
    }

    /// Returns the role requests for editing. Changes take effect with the next input or timeout,
    /// or with [`Node::apply_role_requests`].
    pub(crate) const fn turns_mut(&mut self) -> &mut Turns {
        self.followed.is_outdated = true;
        &mut self.turns
    }

    /// Takes the name of a lock or client role whose state has changed.
    pub(crate) fn poll_changed_role(&mut self) -> Option<String> {
        self.turns.poll_changed()
    }

    /// Whether [`Node::apply_role_requests`] has anything to do.
    #[cfg(feature = "runtime")]
    pub(crate) const fn has_unapplied_role_requests(&self) -> bool {
        self.followed.is_outdated
    }

    /// Takes the roles that views and calls may have changed since the last call.
    pub(crate) const fn take_touched_roles(&mut self) -> Scope {
        self.turns.take_visited()
    }

    /// Carries out what the application has asked for since the last input. Returns whether there
    /// was anything.
    pub(crate) fn apply_role_requests(&mut self, now: Timestamp) -> bool {
        let is_due = self.followed.is_outdated;
        if is_due {
            self.start_step(now);
            self.settle();
        }
        is_due
    }

    /// Sets the key for the secrets that authenticate clients' turns. Call it before any client
    /// registers.
    pub(crate) const fn set_turn_key(&mut self, key: TurnKey) {
        self.turns.key = Some(key);
    }

    /// Forwards clients' reports that they have stopped working in `turns`.
    pub(crate) fn report_stopped(&mut self, now: Timestamp, turns: &[StoppedTurn]) {
        self.start_step(now);
        if let Phase::InView(member) = &mut self.phase {
            member.report_stopped(turns, &mut self.out);
        }
        self.settle();
    }

    /// Asks for a view that is decided after this call, and returns our record's current version.
    /// The caller recognizes that view by a higher version of the record.
    pub(crate) fn request_fresh_view(&mut self) -> u32 {
        let version = match &self.phase {
            Phase::InView(member) => record_version(member),
            Phase::Joining(_) | Phase::Stopped(..) => self.me().version,
        };
        (self.followed.repeat_after, self.followed.is_outdated) = (Some(version), true);
        version
    }

    /// Whether the majority has said goodbye, so that no view will show a drain or a release.
    pub(crate) fn is_last_view(&self) -> bool {
        matches!(&self.phase, Phase::InView(member) if member.is_last_view())
    }

    /// Whether the process has never been in a cluster, and has not tried for long.
    pub(crate) fn is_starting(&self) -> bool {
        self.followed.starts_until.is_none_or(|until| self.now < until)
    }

    /// Whether a view should have taken this member's newest record by now.
    pub(crate) fn is_record_overdue(&self) -> bool {
        matches!(&self.phase, Phase::InView(member) if member.turn_facts().pending.is_some() && !member.awaits_record())
    }

    /// For how long no view has taken this member's newest record.
    pub(crate) fn record_waited(&self) -> Duration {
        let Phase::InView(member) = &self.phase else { return Duration::ZERO };
        member.record_requested_at().map_or_default(|since| self.now.since(since))
    }

    /// Returns the cluster's member timeout, or the configured one outside a view.
    pub(crate) fn member_timeout(&self) -> Duration {
        self.view_in_place().map_or_else(|| self.timing().member_timeout, |view| view.timing().member_timeout)
    }

    /// Records a role request. It takes effect as with [`Node::turns_mut`].
    pub(crate) fn handle_role_command(&mut self, role: &str, command: RoleCommand) {
        let mut events = Vec::new();
        match command {
            RoleCommand::Take => self.turns.take(role),
            RoleCommand::TakeShards(count) => self.turns.take_shards(role, count),
            RoleCommand::CloseShards => self.turns.close_shards(role),
            RoleCommand::GiveUp(token) => self.turns.give_up(role, token, &mut events),
            RoleCommand::Quit => self.turns.quit(role, &mut events),
        }
        self.emit(events);
        self.followed.is_outdated = true;
    }

    /// Marks the process as just started, even if it has restored state from an earlier run.
    pub(crate) fn note_start(&mut self) {
        self.followed.starts_until = Some(self.now + self.member_timeout() * 2);
    }

    /// Starts and ends turns according to the view and the lease, and publishes new role requests.
    pub(super) fn follow_roles(&mut self) {
        if self.followed.starts_until.is_none() {
            // `leases_end` is zero if this process remembers no earlier cluster.
            let is_first =
                matches!(&self.phase, Phase::Joining(it) if it.joiner.past.leases_end == Timestamp::ZERO);
            if is_first { self.note_start() } else { self.followed.starts_until = Some(self.now) }
        }
        let is_outdated = std::mem::take(&mut self.followed.is_outdated);
        let Phase::InView(member) = &mut self.phase else {
            if is_outdated {
                self.end_turns();
                if let Phase::Joining(joining) = &mut self.phase {
                    joining.set_roles(self.turns.join_requests());
                }
            }
            return;
        };
        let has_no_roles =
            self.turns.is_empty() && self.followed.basis.is_none() && member.facts.me.roles.is_empty();
        let is_current = || {
            self.followed.basis == Some(Basis::of(member))
                && self.followed.until.is_none_or(|until| self.now < until)
        };
        if !is_outdated && (has_no_roles || is_current()) {
            return;
        }
        let mut events = Vec::new();
        self.turns.follow(self.now, Some(member.turn_facts()), &mut events);
        // While an update of our record is under way, collect new requests for the next one.
        if !member.awaits_record() {
            member.want_roles(&mut self.turns);
            if self.followed.repeat_after.take() == Some(record_version(member)) {
                member.repeat_record();
            }
        }
        let timeout = member.facts.timing().removal_silence();
        let moments = self.turns.ends().map(|end| end + timeout).chain(self.turns.preemptions());
        self.followed.until = moments.chain(self.turns.damping_ends).filter(|at| *at > self.now).min();
        self.followed.basis = Some(Basis::of(member));
        self.emit(events);
    }

    /// Ends all turns, because this member has no view any more.
    pub(super) fn end_turns(&mut self) {
        let mut events = Vec::new();
        self.turns.follow(self.now, None, &mut events);
        self.emit(events);
    }

    fn emit(&mut self, events: Vec<Event>) {
        self.outputs.extend(events.into_iter().map(Output::Event));
    }
}

fn record_version(member: &InView) -> u32 {
    member.turn_facts().pending.unwrap_or(&member.facts.me).version
}
