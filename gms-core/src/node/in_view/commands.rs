//! Carries out the commands of the application and the operator on a member.
//!
//! Most commands become requests to the coordinator. Many change this member's *record*, its entry
//! in the view, and take effect with a later view. The record holds the member's tags and its
//! requests for roles. A *role* is a job or lock with one owner at a time, and a *turn* is one term
//! of ownership.
//!
//! This file also changes the seed list, one seed at a time. Each seed is an address with one vote,
//! called a *seat*. A member becomes the seat's voter by naming it in its record.

use crate::event::{ExclusionCause, StopReason};
use crate::io::Command;
use crate::io::outbox::Outbox;
use crate::member::MemberId;
use crate::membership::recovery;
use crate::membership::seed_plan::{self, Target};
use crate::message::{ChangeRequest, CheckAnswer, CheckRequest, FrameBody};
use crate::roles::{self, Move, Turns};
use crate::seeds::SeedProgress;
use crate::seeds::{RecoveryRefusal, SeedChangeRefusal, SeedList, SeedName};
use crate::time::Timestamp;
use crate::view::Expelled;
use crate::wire::WireVersions;

use super::{InView, MembershipEnd};

impl InView {
    pub(in crate::node) fn handle_command(&mut self, command: Command, out: &mut Outbox) {
        match command {
            Command::SeedAddresses(found) => {
                self.seeds.resolve(&found);
                self.request_seat();
            }
            Command::Leave => self.leave(out),
            Command::Abort => self.end = Some(MembershipEnd::Stop(StopReason::Aborted)),
            Command::Suspect { member } => self.health.handle_command_suspect(&self.facts, member, out),
            Command::Check { token, member } => {
                self.health.handle_command_check(&self.facts, member, token, out);
            }
            Command::Remove { member, reason } => self.remove(member, reason),
            Command::ChangeSeeds { change, confirmed } => {
                self.own_requests.start(&self.facts, ChangeRequest::ChangeSeeds { change, confirmed });
            }
            Command::Recover { lost } => self.recover(&lost),
            Command::SetSick(is_sick) => self.facts.sick = is_sick,
            Command::SetTags(tags) => self.own_requests.amend(&self.facts, |me| me.tags = tags),
            Command::LimitWire(limit) => {
                // Cap the protocol version that we offer, but not below what we or the view need.
                let spoken = WireVersions::of_this_build().newest;
                let needed =
                    self.own_requests.record(&self.facts).wire.and(self.facts.view.wire_versions()).oldest;
                self.own_requests
                    .amend(&self.facts, |me| me.wire.newest = limit.unwrap_or(spoken).max(needed));
            }
            Command::Drain(drains) => self.own_requests.amend(&self.facts, |me| me.drains = drains),
            Command::MoveRole { role, to } => {
                if let Ok(turn) = roles::can_move(&self.facts.view, &role, &to) {
                    let wanted = Move { role, turn, to };
                    self.own_requests.start(&self.facts, ChangeRequest::MoveRole(wanted));
                }
            }
            // The node handles these itself, because role requests outlive the view.
            Command::Role { .. } => {}
        }
    }

    /// Requests the vote of a seed whose address has turned out to be ours.
    //= docs/protocol.md#st-2
    pub(super) fn request_seat(&mut self) {
        if self.facts.me.seat.is_none()
            && let Some(name) = self.seeds.own_name().filter(|name| !name.is_personal())
            && !self.seeds.expects_other_voters()
        {
            self.own_requests.amend(&self.facts, |me| me.seat = Some(name.clone()));
        }
    }

    /// Keeps a guest's record in step with the seed list.
    pub(super) fn update_guest_record(&mut self) {
        if let Some(tag) = self.seeds.guest_tag(self.facts.view.seeds()) {
            self.own_requests.amend(&self.facts, |me| me.started_with = tag);
            self.request_seat();
        }
    }

    /// Returns the state that decides this member's turns (its terms of owning a role).
    pub(in crate::node) fn turn_facts(&self) -> roles::TurnFacts<'_> {
        roles::TurnFacts {
            me: self.facts.me.id,
            view: &self.facts.view,
            lease: self.lease(),
            accepted: self.agreement.acceptor.accepted().map(|accepted| &*accepted.change),
            pending: self.own_requests.pending().map(|(_, record)| record),
        }
    }

    /// Whether a record update is pending and not overdue. Role requests are batched meanwhile.
    //= docs/protocol.md#ro-2
    pub(in crate::node) fn awaits_record(&self) -> bool {
        let timeout = self.facts.timing().retry_interval();
        self.own_requests.pending().is_some_and(|(since, _)| self.facts.now.since(since) < timeout)
    }

    /// Returns when the pending record update was requested.
    pub(in crate::node) fn record_requested_at(&self) -> Option<Timestamp> {
        self.own_requests.pending().map(|(since, _)| since)
    }

    /// Updates the record with the roles that the application wants.
    pub(in crate::node) fn want_roles(&mut self, turns: &mut Turns) {
        let sent = self.own_requests.record(&self.facts);
        let next = turns.next_record(self.facts.now, &self.turn_facts(), sent);
        if let Some(record) = next.filter(|record| record != sent) {
            self.own_requests.update(&self.facts, record);
            self.follow_schedules();
        }
    }

    /// Forces a new view, by resubmitting our record with only its version number raised.
    pub(in crate::node) fn repeat_record(&mut self) {
        self.own_requests.update(&self.facts, self.own_requests.record(&self.facts).clone());
    }

    /// Returns the seed list for a recovery without the permanently `lost` seeds.
    pub(in crate::node) fn list_without(&self, lost: &[SeedName]) -> Result<SeedList, RecoveryRefusal> {
        if !self.facts.isolated && !self.facts.view.seeds().has_personal_seat() {
            return Err(RecoveryRefusal::NotNeeded);
        }
        recovery::list_without(lost, &self.seeds, (self.facts.now, self.facts.timing()), self.past().token)
    }

    /// Abandons the view, to bootstrap a cluster without the lost seeds. Other survivors adopt the
    /// list.
    //= docs/protocol.md#st-13
    fn recover(&mut self, lost: &[SeedName]) {
        if let Ok(list) = self.list_without(lost) {
            self.past.seeds = Some(list);
            self.end = Some(MembershipEnd::Excluded(self.facts.view.id(), ExclusionCause::Recovered));
        }
    }

    fn leave(&mut self, out: &mut Outbox) {
        if self.leaving.start(&mut self.facts) {
            self.own_requests.start(&self.facts, ChangeRequest::Leave(self.facts.me.id));
            // Announce it at once, so that peers stop giving us roles and trusting our suspicions.
            self.heartbeats.hurry(self.facts.now);
            // The lease ends now, whether or not the request succeeds.
            self.update_quorum_state(out);
        }
        self.stop_if_needed(out);
    }

    pub(in crate::node) fn is_last_view(&self) -> bool {
        self.leaving.is_last_view(&self.facts)
    }

    pub(in crate::node) fn departed_voters(&self) -> Vec<String> {
        self.leaving.departed_voters(&self.facts)
    }

    /// Stops a leaving member that no view can remove, because the majority ends with it or before it.
    pub(super) fn stop_if_needed(&mut self, out: &mut Outbox) {
        if self.leaving.stop_if_needed(&self.facts, out) {
            self.end = Some(MembershipEnd::Stop(StopReason::Left));
        }
    }

    /// Requests the removal of `member`, unless the majority needs its vote.
    ///
    /// Such a removal would wait for other voters, and surprise the operator much later.
    //= docs/protocol.md#vw-15
    fn remove(&mut self, member: MemberId, reason: String) {
        if self.facts.view.contains(&member) && self.facts.view.is_majority(|id| *id != member) {
            let by = self.facts.me.name.clone();
            let expelled = Expelled { member, reason, by };
            self.own_requests.start(&self.facts, ChangeRequest::Remove(expelled));
        }
    }

    /// Returns the response to a liveness probe.
    //= docs/protocol.md#fd-22
    pub(in crate::node) fn check_response(&self, request: &CheckRequest) -> CheckAnswer {
        if request.target != self.facts.me.id {
            return CheckAnswer::Other(self.facts.me.id);
        }
        //= docs/protocol.md#fd-21
        if request.cluster != self.facts.view.cluster() {
            return CheckAnswer::Elsewhere;
        }
        //= docs/protocol.md#fd-28
        if self.facts.sick { CheckAnswer::Sick } else { CheckAnswer::Ok }
    }

    /// Handles the offer of a vote: our address is about to be added to the seeds as `seat`.
    //= docs/protocol.md#st-15
    pub(super) fn handle_seat_offer(&mut self, seat: &SeedName) {
        if seat.is_personal() {
            return self.handle_personal_offer();
        }
        let is_new = seat.is_plausible() && self.facts.view.seeds().seat(seat).is_none();
        if is_new && !self.seeds.never_votes && self.facts.me.stores_seeds() && self.may_take(Some(seat)) {
            self.offer = Some((seat.clone(), self.facts.now));
            self.own_requests.amend(&self.facts, |me| me.seat = Some(seat.clone()));
        }
    }

    /// Stops asking for a seat if another member has named it, or we already vote. No view would
    /// accept that request, so it would block all later updates of our record.
    pub(super) fn withdraw_from_seat(&mut self) {
        let (held, wanted) = (&self.facts.me.seat, &self.own_requests.record(&self.facts).seat);
        // A replica chooses its seat again after each view.
        if wanted != held
            && self.facts.me.stores_seeds()
            && self.facts.me.replica().is_none()
            && !self.may_take(wanted.as_ref())
        {
            self.own_requests.amend(&self.facts, |me| me.seat.clone_from(held));
        }
    }

    fn may_take(&self, seat: Option<&SeedName>) -> bool {
        !self.facts.view.is_voter(&self.facts.me.id) && self.facts.others().all(|m| m.seat.as_ref() != seat)
    }

    /// Publishes in the record that the view's seed list is on disk.
    //= docs/protocol.md#st-14
    pub(in crate::node) fn handle_seeds_stored(&mut self, list: &SeedList) {
        let is_published = self.own_requests.record(&self.facts).stored_stamp() == Some(list.stamp());
        if !is_published && list == self.facts.view.seeds() && !list.has_personal_seat() {
            self.past.seeds = Some(list.clone());
            self.own_requests.amend(&self.facts, |me| {
                me.set_stored_stamp(list.stamp());
                // 0.2.0 compares this hash too.
                me.started_with = list.tag();
            });
        }
    }

    /// Takes the next step from the current seed list towards `target`.
    pub(in crate::node) fn step_seeds(
        &mut self,
        target: Target,
        out: &mut Outbox,
    ) -> Result<SeedProgress, SeedChangeRefusal> {
        let progress = seed_plan::next_step(&self.facts, &target)?;
        // A role's owner may act only while a majority of the voters acks it. A member that has
        // just joined may not have acked it yet, so wait before changing the voters.
        let is_settled = self.facts.now.since(self.last_join) >= self.facts.timing().short_silence();
        match &progress {
            SeedProgress::Offering(to, seat) if self.facts.is_me(to) => self.handle_seat_offer(seat),
            SeedProgress::Offering(to, seat) => {
                let member = self.facts.view.member(to).expect("the plan names members of the view");
                out.frame(*to, FrameBody::seat_offer(member, seat));
            }
            SeedProgress::Changing(_) if !is_settled => return Ok(SeedProgress::Settling),
            SeedProgress::Changing(change) => {
                let request =
                    ChangeRequest::ChangeSeeds { change: change.clone(), confirmed: target.confirmed };
                self.own_requests.start(&self.facts, request);
            }
            SeedProgress::Done | SeedProgress::Settling | SeedProgress::Waiting(_) => {}
        }
        Ok(progress)
    }
}
