//! Handles the application's [`Request`]s on the event loop, and sends the results back.
//!
//! Most go straight to the engine. A *claim* is a registration for a role or lock, by a local task
//! or by another program (a client). Each has a [`Listener`], which is notified when a *turn* (one
//! term of ownership) starts or ends. An *order* is an operator's command for a scheduled job.
//!
//! A *role* is a job or lock with one owner at a time. A client renews many claims at once in a *session*.

use std::sync::Arc;
use std::sync::atomic::Ordering::SeqCst;

use tokio::sync::mpsc;

use crate::engine::roles::{ClaimCall, ClaimRelease, SessionId};
use crate::engine::{CommandError, ForgetError, OrderError};
use crate::event::{Event, Status, StopReason, Warning};
use crate::io::{Command, CommandResult, CommandToken, Input, Update};
use crate::member::services::{HEALTH_TAG, UNCHECKED_TAG, has_service, is_services_tag};
use crate::member::{Member, MemberId, RecordFault, ServiceFault, TAGS_MAX, tags};
use crate::message::NoteBody;
use crate::model::roles::claim::{ClaimId, ClaimRequest};
use crate::model::roles::refusals::ClaimError;
use crate::roles::{MoveRefusal, only_locks_differ, overlaps};
use crate::runtime::request::{ClaimUpdate, ClientCall, Listener, Request, Tags};
use crate::runtime::warnings;
use crate::seeds::{BootstrapError, SeedChangeRefusal};
use crate::time::Timestamp;

use super::Driver;
use super::services::refusal;

fn check_tags(given: &[(String, String)]) -> Result<(), CommandError> {
    tags::check(given).map_err(|_| CommandError::Record(RecordFault::AmbiguousTags))
}

impl Driver {
    pub(super) fn publish_peer_report(&self) {
        self.shared.peer_report.store(self.engine.node().peer_report().into());
    }

    pub(super) fn handle_requests(&mut self, now: Timestamp) {
        for request in std::mem::take(&mut self.queued_requests) {
            match request {
                request if !self.shared.members_only => self.handle_request(now, request),
                Request::Client(ClientCall::Open { listener, .. }, _) => {
                    listener.end(ClaimError::MembersOnly)
                }
                Request::Order { reply, .. } => reply.send(Err(OrderError::MembersOnly)),
                Request::Bootstrap(_, reply) => reply.send(Err(BootstrapError::Blocked(
                    "with --members-only, replicas start one by themselves".into(),
                ))),
                Request::MoveRole { reply, .. } => reply.send(Err(MoveRefusal::MembersOnly.into())),
                Request::ForgetRole { reply, .. } | Request::ForgetStandbys { reply, .. } => {
                    reply.send(Err(ForgetError::MembersOnly));
                }
                Request::ChangeSeeds { reply, .. } => reply.send(Err(SeedChangeRefusal::MembersOnly.into())),
                Request::StepSeeds { reply, .. } => reply.send(Err(SeedChangeRefusal::MembersOnly.into())),
                Request::Recover { reply, .. } => reply.send(Err(SeedChangeRefusal::MembersOnly.into())),
                request => self.handle_request(now, request),
            }
        }
    }

    fn handle_request(&mut self, now: Timestamp, request: Request) {
        match request {
            Request::Status { service, reply } => reply.send(self.status(now, service.as_deref())),
            Request::Warnings(reply) => reply.send(self.all_warnings(now)),
            Request::Command { member, command, reply } => {
                reply.send(self.engine.command(now, &member, command));
                // The application may have ended an operator's drain.
                self.store_drains(None);
            }
            Request::Check { member, reply } => {
                self.commands += 1;
                let token = CommandToken(self.commands);
                self.awaiting.insert(token, reply);
                self.handle_input(now, Input::Command(Command::Check { token, member }));
            }
            Request::ReplaceTags(tags, reply) => reply.send(self.replace_tags(now, tags)),
            Request::ChangeTags { set, remove, reply } => reply.send(self.change_tags(now, set, &remove)),
            Request::Services(call, reply) => reply.send(self.handle_service_call(now, call)),
            Request::AdoptDrains(text) => self.adopt_drains(now, text),
            Request::ChangeSeeds { change, confirmed, reply } => {
                reply.send(self.engine.change_seeds(now, change, confirmed));
            }
            Request::StepSeeds { target, reply } => reply.send(self.engine.step_seeds(now, target)),
            Request::Recover { lost, reply } => reply.send(self.engine.recover(now, lost)),
            Request::Bootstrap(request, reply) => reply.send(self.engine.order_bootstrap(now, &request)),
            Request::Retire => self.announce_shutdown(),
            Request::CancelShutdown => self.cancel_shutdown(),
            Request::StepShutdown(mut shutdown, reply) => {
                let may_leave = shutdown.may_leave(now, &mut self.engine);
                reply.send((!may_leave).then_some(shutdown));
            }
            Request::MoveRole { role, to, reply } => reply.send(self.engine.move_role(now, role, to)),
            Request::Update(update) => self.update(now, update),
            Request::StartAgain(found) => self.prepare_restart(now, found.0, found.1),
            Request::ForgetStandbys { role, reply } => reply.send(self.engine.forget_standbys(role)),
            Request::ForgetRole { role, reply } => reply.send(self.engine.forget_role(role)),
            Request::Order { role, order, reply } => match self.engine.order(now, &role, order) {
                Ok(id) => drop(self.orders.insert(id, reply)),
                Err(error) => reply.send(Err(error)),
            },
            Request::Client(call, _permit) => self.handle_client_call(now, call),
            Request::Ask { member, question, is_retry, answer } => {
                if is_retry {
                    self.handle_input(now, Input::Unanswered(member));
                }
                let body = self.questions.register(member, question, answer);
                self.send_note(now, member, body);
            }
            Request::SendNote(to, body) => self.send_note(now, to, body),
            Request::TakeQuestions(inbox) => self.questions.inbox = Some(inbox),
            Request::AddWatchdog(state) => self.watchdogs.add(state),
            // Waking is enough: every iteration checks the watchdogs.
            Request::Wake => {}
            Request::Leave => self.leave(now),
            Request::Dropped => self.handle_drop(now),
            Request::Abort => self.ended = Some(StopReason::Aborted),
            #[cfg(test)]
            Request::Stall(held, request) => {
                held.recv().unwrap_or_default();
                self.handle_request(crate::clock::now(), *request);
            }
        }
    }

    fn status(&mut self, now: Timestamp, service: Option<&str>) -> Status {
        // The caller reads the report next, to learn whether this view's list is withheld.
        self.publish_report();
        self.publish_peer_report();
        let has_row =
            |member: &Member| member.id == self.me.id || service.is_none_or(|it| has_service(member, it));
        self.engine.node().status_of(now, &has_row)
    }

    fn all_warnings(&self, now: Timestamp) -> Vec<Warning> {
        let mut warnings = self.warnings.list(now, &self.engine.node().status(now));
        warnings.extend(self.engine.warnings(now));
        warnings.extend(self.name_warning());
        self.name_voters_in(&mut warnings);
        warnings
    }

    fn change_tags(&mut self, now: Timestamp, set: Tags, remove: &[String]) -> Result<Tags, CommandError> {
        if set.iter().map(|(key, _)| key).chain(remove).any(|key| is_services_tag(key)) {
            return Err(refusal(ServiceFault::ReservedTag));
        }
        check_tags(&set)?;
        // Start from the setup's tags, because the view lacks uncommitted changes.
        let mut tags = self.engine.setup().tags.clone();
        tags.retain(|(key, _)| !remove.contains(key));
        for (key, value) in set {
            match tags.iter().rposition(|(known, _)| *known == key) {
                Some(index) => tags[index].1 = value,
                None if tags.len() < TAGS_MAX => tags.push((key, value)),
                None => return Err(CommandError::Record(RecordFault::Tags)),
            }
        }
        self.set_tags(now, tags)
    }

    fn replace_tags(&mut self, now: Timestamp, mut tags: Tags) -> Result<Tags, CommandError> {
        check_tags(&tags)?;
        let has = |tags: &Tags, wanted: &str| tags.iter().any(|(key, _)| key == wanted);
        let old = &self.engine.setup().tags;
        // A program that writes the health tag like any other also expects to clear it that way.
        let reports_health = self.shared.sets_health.load(SeqCst) || has(old, UNCHECKED_TAG);
        // A member without that tag serves too, so a pass can make room.
        let makes_room =
            tags.len() == TAGS_MAX && old.iter().any(|(key, value)| key == HEALTH_TAG && value == "passing");
        if reports_health && !makes_room && !has(&tags, HEALTH_TAG) {
            tags.extend(old.iter().filter(|(key, _)| key == HEALTH_TAG || key == UNCHECKED_TAG).cloned());
        }
        self.set_tags(now, tags)
    }

    fn set_tags(&mut self, now: Timestamp, tags: Tags) -> Result<Tags, CommandError> {
        let record = Member { tags: self.keeping_services(&tags)?, ..Member::clone(&self.me) };
        if let Some(fault) = record.fault() {
            return Err(CommandError::Record(fault));
        }
        self.engine.command(now, &record.id, Command::SetTags(record.tags.clone()))?;
        Ok(record.tags)
    }

    /// Sends a request or response to the application of member `to`, which may be this member.
    fn send_note(&mut self, now: Timestamp, to: MemberId, body: NoteBody) {
        if to == self.me.id {
            self.receive_note(now, to, body);
        } else {
            self.handle_input(now, Input::Tell { to, body });
        }
    }

    pub(super) fn receive_note(&mut self, now: Timestamp, from: MemberId, body: NoteBody) {
        if let Some(response) = self.questions.handle_note(from, body) {
            self.send_note(now, from, response);
        }
    }

    /// Passes the result of a disk write to the engine, and logs any new warning that it causes.
    fn update(&mut self, now: Timestamp, update: Update) {
        let known = self.engine.store_warnings();
        self.engine.handle(now, Input::Update(update));
        self.engine.store_warnings().iter().filter(|new| !known.contains(new)).for_each(warnings::log);
    }

    pub(super) fn reply_to_job_commands(&mut self) {
        while let Some((id, response)) = self.engine.poll_order() {
            self.orders.remove(&id).expect("each order gets one answer").send(response);
        }
    }

    pub(super) fn respond_to_command(&mut self, token: CommandToken, result: CommandResult) {
        let response = match result {
            CommandResult::Checked(verdict) => Ok(verdict),
            CommandResult::NoSuchMember => Err(CommandError::NoSuchMember),
            CommandResult::NotNow => Err(CommandError::NotNow),
        };
        if let Some(done) = self.awaiting.remove(&token) {
            done.send(response);
        }
    }

    pub(super) fn handle_client_call(&mut self, now: Timestamp, call: ClientCall) {
        match call {
            ClientCall::Open { id, request, listener } => match self.open_claim(now, id, *request) {
                Ok(()) => drop(self.listeners.insert(id, listener)),
                Err(error) => listener.end(error),
            },
            ClientCall::Call { id, call, reply } => reply.send(self.engine.call_claim(now, id, call)),
            ClientCall::Release { id, how, reply } => {
                if let (ClaimRelease::NoMoreTurns, Some(Listener::Local(task))) =
                    (&how, self.listeners.get_mut(&id))
                {
                    // The application is dropping its receiver of new turns. A turn sent just then
                    // would stay in the channel and never be released, so drop our sender too.
                    task.grants = mpsc::unbounded_channel().0;
                }
                let released = self.engine.release_claim(id, how);
                // Free the name before replying, because the caller may reuse it for a role at
                // once.
                self.free_names();
                reply.send(released);
            }
            ClientCall::Active { role, reply } => {
                reply.send(self.engine.clients().active_turn(now, self.engine.node(), &role));
            }
            ClientCall::ReleaseBySecret { turns, reply } => {
                reply.send(self.engine.release_by_secret(now, turns))
            }
            ClientCall::OpenSession { id, has_updates } => {
                self.engine.open_session(id);
                self.sessions.insert(id, has_updates);
            }
            ClientCall::RenewSession { id, renewal, reply } => {
                let renewed = self.engine.renew_session(now, id, renewal);
                self.notify_session(id);
                reply.send(renewed);
            }
            ClientCall::CloseSession(id) => {
                self.engine.close_session(id);
                self.sessions.remove(&id);
            }
        }
    }

    pub(super) fn notify_session(&self, id: SessionId) {
        if let Some(has_updates) = self.sessions.get(&id) {
            has_updates.send_replace(self.engine.clients().has_news(id));
        }
    }

    fn open_claim(&mut self, now: Timestamp, id: ClaimId, request: ClaimRequest) -> Result<(), ClaimError> {
        // `Gms::role` has already reserved the name of such a role. Locks and clients do so below.
        if request.is_own_role() {
            return self.engine.open_claim(now, id, request);
        }
        let (mut names, name, shards) = (self.shared.names(), request.name.clone(), request.shards);
        // The claim of a role that the application has just taken may still be in the queue.
        if overlaps(&names.own_roles, |shards| *shards, (&name, shards)) {
            return Err(ClaimError::Taken(name));
        }
        self.engine.open_claim(now, id, request)?;
        names.others.insert(name, shards);
        self.other_names = names.others.len();
        Ok(())
    }

    /// Removes the names that no lock or client uses any more from the handles' table of taken
    /// names.
    pub(super) fn free_names(&mut self) {
        let (count, live) = self.engine.clients().other_names();
        if std::mem::replace(&mut self.other_names, count) != count {
            let mut live = live.peekable();
            // Both lists are sorted, and `open_claim` has put every live name into the table. So
            // one pass over both finds the names to remove.
            self.shared.names().others.retain(|name, _| live.next_if_eq(&name).is_some());
            debug_assert_eq!(live.next(), None);
        }
    }

    pub(super) fn notify_listener(&mut self, now: Timestamp, id: ClaimId, update: ClaimUpdate) {
        let Some(listener) = self.listeners.get_mut(&id) else { return };
        self.turns_changed |= matches!(listener, Listener::Local(_));
        match (listener, update) {
            (_, Err(why)) => self.listeners.remove(&id).expect("it was just there").end(why),
            (Listener::Client(client), Ok(state)) => {
                let reply = client.first_renewal.take_if(|_| state.ends_first_wait());
                let renewal = reply.filter(|reply| !reply.is_closed()).map(|reply| {
                    let offers = state.turns.iter().map(|turn| (turn.role.clone(), turn.token)).collect();
                    (reply, self.engine.call_claim(now, id, ClaimCall::Renew(offers)))
                });
                // Time that a renewal grants must reach only the request that asked for it.
                drop(client.updates.send_replace(Ok(state)));
                if let Some((reply, renewed)) = renewal {
                    drop(reply.send(renewed));
                }
            }
            (Listener::Local(task), Ok(state)) => {
                let grants = task.follow(state, &self.shared);
                if !grants.is_empty() {
                    // Accept the offered turns. From here on, only the application releases them.
                    let turns = grants.iter().map(|grant| (grant.role.clone(), grant.token)).collect();
                    self.engine.call_claim(now, id, ClaimCall::Renew(turns)).expect("the claim is open");
                }
                self.granted.extend(
                    grants.into_iter().map(|it| ((it.role.clone(), it.token), (task.grants.clone(), it))),
                );
            }
        }
    }

    /// Returns whether the event is a view in which only locks changed. Those are not published,
    /// because they would flood the event buffer.
    pub(super) fn is_lock_traffic(&mut self, event: &Event) -> bool {
        let Event::ViewInstalled(change) = event else { return false };
        let before = self.installed.replace(Arc::clone(&change.view));
        let is_lock_traffic = before.is_some_and(|before| only_locks_differ(&before, &change.view));
        // That takes another iteration, which each lock would cost every member twice.
        self.seeds_changed |= !is_lock_traffic;
        is_lock_traffic
    }
}
