//! Installs decided views, and distributes those that this member's own proposals decide.
//!
//! A view normally arrives as a *change* to the previous view, its *base*, linked by a digest. A
//! member that finds a gap requests what it lacks. Installing a view updates every state machine,
//! and a view without this member ends its membership.
//!
//! The hard case is a voter that leaves. If the proposer died, the others might still need its
//! vote. So leavers get the view only after a majority has confirmed it with `Installed`.

use std::cell::Cell;
use std::sync::Arc;

use crate::event::{Event, ExclusionCause, StopReason, Subject, ViewChange};
use crate::io::ReplyHandle;
use crate::io::outbox::Outbox;
use crate::member::{Member, MemberId};
use crate::membership::leaving::Departures;
use crate::membership::plan::Agenda;
use crate::membership::replicas::ReplicaStep;
use crate::message::{Asked, Decided, FrameBody, Header, Installation};
use crate::model::token::Token;
use crate::roles;
use crate::view::reach;
use crate::view::{Change, Having, View, ViewId};

use super::{InView, MembershipEnd};

impl InView {
    /// Installs received changes or a whole view. `from` is `None` if the sender is not in our
    /// view.
    //= docs/protocol.md#vw-5
    pub(super) fn handle_install(
        &mut self,
        from: Option<MemberId>,
        installation: Installation,
        out: &mut Outbox,
    ) {
        match installation {
            Installation::Changes(changes) => {
                for decided in changes {
                    if decided.change.base > self.facts.view.id() {
                        let shown = decided.change.makes();
                        return from
                            .map_or((), |from| self.catch_up.request_now(&self.facts, shown, from, out));
                    }
                    if decided.change.base < self.facts.view.id() {
                        continue;
                    }
                    self.install_change(from, decided, out);
                    if self.end.is_some() {
                        return;
                    }
                }
            }
            Installation::Whole { view, .. } => self.install_whole(*view, out),
        }
    }

    fn install_change(&mut self, from: Option<MemberId>, decided: Decided, out: &mut Outbox) {
        let Decided { change, digest } = &decided;
        if change.base_digest != self.facts.view.digest() || change.digest() != *digest {
            return;
        }
        if self.ends_with(change) {
            return;
        }
        //= docs/protocol.md#vw-18
        if change.left.contains(&self.facts.me.id) {
            self.end = Some(MembershipEnd::Stop(StopReason::Left));
            return;
        }
        if change.removes(&self.facts.me.id) {
            let (view, cause) = (change.makes(), ExclusionCause::of(change, &self.facts.me.id));
            planted!(ExcludedGoesOn => return out.event(Event::Excluded { view, cause }));
            self.end = Some(MembershipEnd::Excluded(view, cause));
            return;
        }
        let Some(change) = self.facts.view.expand(change.clone()) else {
            //= docs/protocol.md#wr-21
            // The change updates a member's record by a delta that does not fit our copy. Any peer
            // would send us the same delta again, so fetch the whole view.
            if let Some(from) = from {
                self.catch_up.request_now(&self.facts, change.makes(), from, out);
                out.frame(from, FrameBody::ViewRequest { held: ViewId::NONE });
            }
            return;
        };
        let Ok(next) = self.facts.view.apply(&change) else { return };
        let has_leavers = !change.left.is_empty();
        let makes = change.makes();
        // Look the sender up now. It may be a leaver, which the new view no longer lists.
        let sender = from
            .and_then(|from| self.facts.view.member(&from))
            .map(|m| (m.endpoint.check_addr, m.id.short()));
        self.views.history.push(Some(decided));
        self.install(Arc::new(next), Some(&change), out);
        if has_leavers && let Some((address, short)) = sender {
            out.frame_to(address, short, FrameBody::Installed { view: makes });
        }
    }

    /// Installs a whole view, but only if we requested one, because no digest links it to ours.
    fn install_whole(&mut self, view: View, out: &mut Outbox) {
        let acceptable = self.catch_up.is_requested()
            && view.id() > self.facts.view.id()
            && view.cluster() == self.facts.view.cluster()
            && view.is_plausible();
        if !acceptable || self.views.history.contradicts(view.id(), view.digest()) {
            return;
        }
        if !view.contains(&self.facts.me.id) {
            self.end = Some(MembershipEnd::Excluded(view.id(), ExclusionCause::Unknown));
            return;
        }
        self.views.history.push(None);
        self.install(Arc::new(view), None, out);
    }

    /// Makes `next` the current view, and updates all state machines.
    fn install(&mut self, next: Arc<View>, change: Option<&Change>, out: &mut Outbox) {
        assert!(next.contains(&self.facts.me.id), "a member installs only views that contain it");
        assert!(next.id() > self.facts.view.id(), "views never go back");
        let changes_nobody = change.is_some_and(Change::is_empty);
        if !changes_nobody {
            // A voter must stop acking a suspect for a while before it votes to remove it. Carry
            // that over into the new view, or each view would start that wait again.
            self.agreement.removal_votes.linger(&self.facts);
        }
        self.agreement.end_view(&self.facts, changes_nobody);
        let old = std::mem::replace(&mut self.facts.view, next);
        match change {
            Some(change) => self.facts.contacts.install_next(&self.facts.view, change, self.facts.now),
            None => self.facts.contacts.install(&self.facts.view, self.facts.now),
        }
        self.heartbeats.update_recipients(&mut self.facts);
        self.take_over_seats(&old);
        self.seeds.note_voters(self.facts.now, &self.facts.view);
        self.catch_up.handle_view_installed(self.facts.view.id());
        if self.has_joined() {
            let update = ViewChange::between(&old, &self.facts.view, change);
            out.event(Event::ViewInstalled(Arc::new(update)));
            if let Some(change) = change {
                // Tell the application why the jobs and locks of a removed owner must wait.
                roles::explain_waits(&old, change, |owner| self.health.missing_proof(owner), out);
            }
            if old.coordinator().id != self.facts.view.coordinator().id {
                let (from, to) =
                    (Subject::from(old.coordinator()), Subject::from(self.facts.view.coordinator()));
                out.event(Event::CoordinatorChanged { from, to });
            }
        }
        self.update_quorum_state(out);
        self.health.handle_view_installed(&self.facts, out);
        self.early_warning.handle_view_installed(&self.facts, out);
        let redirect = (!self.facts.is_coordinator()).then(|| self.cluster_info(Asked::default()));
        self.admission.handle_view_installed(&self.facts, redirect.as_ref(), out);
        self.own_requests.drop_overtaken_moves(&self.facts, &old);
        self.requests.drop_overtaken_moves(&self.facts, &old);
        self.own_requests.handle_view_installed(&self.facts);
        self.withdraw_from_seat();
        if self.facts.view.at(self.facts.view.len() - 1).joined_in > old.id() {
            self.last_join = self.facts.now;
        }
        self.requests.handle_view_installed(&self.facts);
        self.roles.handle_view_installed(&self.facts, Some(&old));
        self.update_snapshots();
        self.follow_schedules();
        self.quorum_state.handle_view_installed(&self.facts);
        self.voters.handle_view_installed(&self.facts, Some(&old));
        self.plan_voters(false, out);
        self.stop_if_needed(out);
        self.roles.keep_pace(&self.facts, self.heartbeats.poll_timeout());
        self.heartbeats.confirm_view(&self.facts, change);
        if old.timing() != self.facts.timing() {
            // Our next round and the peers' deadlines were planned with the old interval.
            self.heartbeats.hurry(self.facts.now);
            self.early_warning.handle_pause(&self.facts, out);
        }
    }

    /// Adopts the new view's seed list and our own record, our entry in the view.
    ///
    /// A seed is a configured address with one vote, called a seat. The member whose record names
    /// the seat is its voter.
    //= docs/protocol.md#st-4
    fn take_over_seats(&mut self, old: &View) {
        let id = self.facts.me.id;
        let me = self.facts.view.member(&id).expect("a member installs only views that contain it");
        let is_new_seat = me.seat != self.facts.me.seat;
        if *me != self.facts.me {
            self.facts.me = me.clone();
        }
        if self.facts.view.is_voter(&id) {
            self.offer = None;
        }
        let is_new_list = self.facts.view.seeds() != old.seeds();
        if is_new_list || !self.facts.is_established {
            self.facts.is_established = self.facts.view.is_established();
            self.adopt_list();
        }
        if is_new_list {
            // A new seed may be our own address. We normally request its seat after the DNS lookup,
            // but a seed that is given as an IP address has no lookup.
            self.request_seat();
        }
        if self.facts.view.seeds().len() > old.seeds().len() {
            self.leaving.handle_seed_added(&self.facts);
        }
        if self.facts.view.voters_by_seat().flatten().any(|voter| !old.is_voter(&voter.id)) {
            self.last_seated = self.facts.now;
        }
        // In a sparse view, most members have no acks from a future voter yet. Treat it like a
        // joiner, which delays the next change of the list.
        let may_be_old =
            reach::is_medium(old) || reach::predecessors(old).is_some() && self.facts.me.replica().is_some();
        let had_no_seat = |m: &Member| old.member(&m.id).is_some_and(|before| before.seat.is_none());
        //= docs/protocol.md#st-15
        if may_be_old && self.facts.view.records_having(Having::Seat).any(had_no_seat) {
            self.last_join = self.facts.now;
        }
        // A suspect may still have a lease (the right to act) from the previous voters' acks. Don't
        // vote to remove any member until such leases have expired.
        if is_new_seat || is_new_list {
            self.agreement.delay_removal_votes(&self.facts);
        }
    }

    /// Has discovery use the view's seed list. Free replicas store the stamps that it shows them,
    /// so a cluster's first stamp stays hidden until the cluster is established.
    //= docs/protocol.md#rp-15
    pub(super) fn adopt_list(&mut self) {
        let list = self.facts.view.seeds();
        if self.facts.is_established {
            self.seeds.adopt(self.facts.now, list);
        } else if !self.seeds.list().has_names_of(list) {
            self.seeds.adopt(self.facts.now, &list.decided_by(Token::NONE));
        }
    }

    /// Handles a frame from a non-member. A removed member is sent the changes that removed it.
    pub(super) fn handle_non_member_frame(
        &mut self,
        reply: ReplyHandle,
        header: Header,
        body: FrameBody,
        out: &mut Outbox,
    ) {
        let held = match body {
            FrameBody::Install(installation) if self.catch_up.is_requested_from(header.sender) => {
                return self.handle_install(None, installation, out);
            }
            // An observer such as `gms doctor` may read the view. It could join and see the same.
            FrameBody::ViewRequest { held } if held == ViewId::NONE && header.view == held => {
                let whole = self.views.changes_since(&self.facts, held);
                return out.reply(reply, header.sender, FrameBody::Install(whole));
            }
            FrameBody::ViewRequest { held } => held,
            _ => header.view,
        };
        if held > self.facts.view.id() {
            return self.catch_up.note(&self.facts, held, None);
        }
        self.views.respond_to_non_member(&self.facts, (&header, reply), held, out);
    }

    /// Collects confirmations of the view in which this member has decided its own leave.
    pub(super) fn handle_while_departing(&mut self, header: &Header, body: &FrameBody, out: &mut Outbox) {
        self.early_warning.handle_while_departing(&self.facts, header, out);
        let Some(index) = self.facts.contacts.index_of(header.sender) else { return };
        let view = match body {
            FrameBody::Installed { view } => *view,
            // A voter that got the view from another member confirms it there, but its headers show it too.
            _ => header.view.min(self.facts.view.id().next()),
        };
        self.handle_installed(self.facts.contacts.at(index).id(), view, out);
    }

    /// Drives this member's proposal for the next view as far as it can go now.
    pub(in crate::node) fn advance(&mut self, replica_step: Option<&ReplicaStep>, out: &mut Outbox) {
        if self.leaving.is_decided() || replica_step.is_none() && self.is_quiescent() {
            return;
        }
        let health = &self.health;
        self.roles.voters_behind_cuts =
            self.facts.view.voters().map(|voter| voter.id).filter(|id| health.is_doubtful(id)).collect();
        let verdicts = health.verdicts().filter(|(_, verdict)| !verdict.is_outdated(&self.facts));
        let planned = Cell::new(None);
        let agenda = Agenda {
            requests: &self.requests,
            verdicts: &verdicts.collect::<Vec<_>>(),
            admissible: &|| self.admission.admissible(&self.facts),
            roles: &self.roles,
            planned: &planned,
            voters: &self.voters,
            replica_step,
            last_seated: self.last_seated,
            proof_expected_until: health.proof_expected_until(&self.facts),
            check_ends_before: &|limit| health.latest_check_end_before(&self.facts, limit),
        };
        let decided = self.agreement.advance(&self.facts, agenda, out);
        if let Some(planned) = planned.take() {
            self.roles.handle_planned(planned);
        }
        self.roles.rechecked();
        if let Some(change) = decided {
            self.decide(&change, out);
        }
    }

    /// Whether there is nothing that [`InView::advance`] could do: the common case, asked after
    /// every datagram.
    fn is_quiescent(&self) -> bool {
        self.agreement.is_idle()
            && self.requests.is_empty()
            && self.health.verdicts().next().is_none()
            && self.admission.is_idle(&self.facts)
            && !self.roles.is_due()
            && self.voters.step.is_none()
    }

    /// Installs and broadcasts a change that this member proposed and a majority accepted.
    //= docs/protocol.md#vw-3
    fn decide(&mut self, change: &Arc<Change>, out: &mut Outbox) {
        let Ok(next) = self.facts.view.apply(change) else {
            debug_assert!(false, "a change was decided that does not apply to its base");
            return;
        };
        let decided = Decided { change: self.facts.view.shorten(change), digest: next.digest() };
        let old = Arc::clone(&self.facts.view);
        let next = Arc::new(next);
        let me = self.facts.me.id;
        let record = |id: &MemberId| old.member(id).filter(|m| m.id != me).cloned();
        let leavers: Vec<Member> = change.left.iter().filter_map(record).collect();
        let removed =
            change.crashed.iter().map(|c| &c.member).chain(change.expelled.iter().map(|e| &e.member));
        let removed: Vec<Member> = removed.filter_map(record).collect();
        // Members that left with the old view may still wait for a majority to confirm it. A
        // majority has just voted on top of that view, so they can go.
        self.leaving.release_others(out);
        let departures = Departures::new(Arc::clone(&next), decided.clone(), leavers);
        if self.ends_with(change) {
            self.announce_decision(&old, &next, &decided, out);
        } else if next.contains(&me) {
            self.views.history.push(Some(decided.clone()));
            self.install(Arc::clone(&next), Some(change), out);
            self.announce_decision(&old, &next, &decided, out);
            if !change.left.is_empty() {
                self.leaving.await_departures(departures);
                self.handle_installed(me, next.id(), out);
                // If this view stops the proposer too, it must notify the leavers now.
                self.stop_if_needed(out);
            }
        } else {
            self.announce_decision(&old, &next, &decided, out);
            if change.left.contains(&me) {
                self.leaving.await_own_departure(&self.facts, departures);
            } else {
                self.end = Some(MembershipEnd::Excluded(change.makes(), ExclusionCause::of(change, &me)));
            }
        }
        for member in removed {
            let body = FrameBody::Install(Installation::Changes(vec![decided.clone()]));
            out.frame_to(member.endpoint.check_addr, member.id.short(), body);
        }
    }

    fn announce_decision(&mut self, old: &View, next: &View, decided: &Decided, out: &mut Outbox) {
        let is_suspect = |id: &MemberId| self.health.is_suspect(id);
        self.views.announce_decision(&self.facts, (old, next), decided, &is_suspect, out);
    }

    /// Counts a member's confirmation of a view that leavers wait for.
    pub(super) fn handle_installed(&mut self, from: MemberId, view: ViewId, out: &mut Outbox) {
        if self.leaving.handle_installed(from, view, out) {
            self.end = Some(MembershipEnd::Stop(StopReason::Left));
        }
    }
}
