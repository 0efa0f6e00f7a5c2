//! Handles the application's [`Request`]s on the event loop, and sends the results back.
//!
//! Most go straight to the engine. An *order* is an operator's command for a scheduled job.

use std::sync::atomic::Ordering::SeqCst;

use crate::event::{Status, StopReason, Warning};
use crate::io::{Command, CommandError, CommandResult, CommandToken, ForgetError, Input, OrderError, Update};
use crate::member::checks::{HEALTH_TAG, RESULT_TAGS, UNCHECKED_TAG};
use crate::member::services::{has_service, is_services_tag};
use crate::member::{Member, MemberId, RecordFault, ServiceFault, TAGS_MAX, tags};
use crate::message::NoteBody;
use crate::model::roles::refusals::ClaimError;
use crate::roles::MoveRefusal;
use crate::runtime::request::roles::ClientCall;
use crate::runtime::request::{Request, Tags};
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
        let mut report = self.engine.node().peer_report();
        report.default_dir = self.default_dir.clone();
        self.shared.peer_report.store(report.into());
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
            Request::Command { member, command: Command::Drain(drains), reply } => {
                reply.send(self.drain_self(now, member, drains));
            }
            Request::Command { member, command, reply } => {
                reply.send(self.engine.command(now, &member, command))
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
            Request::Drain { service, drains, stored, reply } => {
                reply.send(self.order_drain(now, service.as_deref(), drains, stored));
            }
            Request::AdoptDrains(text) => self.adopt_drains(now, &text),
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
            tags.extend(old.iter().filter(|(key, _)| RESULT_TAGS.contains(&key.as_str())).cloned());
        }
        self.set_tags(now, tags)
    }

    fn set_tags(&mut self, now: Timestamp, tags: Tags) -> Result<Tags, CommandError> {
        let record = Member { tags: self.keeping_services(&tags)?, ..Member::clone(&self.me) };
        if let Some(fault) = record.fault() {
            return Err(CommandError::Record(fault));
        }
        // These tags may name a drained service, or no longer do. No view may show it without its drain.
        let drains = self.drain_file.drains_member(&record.tags);
        self.show_drain(now, drains || self.engine.setup().drains);
        self.engine.command(now, &record.id, Command::SetTags(record.tags.clone()))?;
        self.show_drain(now, drains);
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
        if let Update::SnapshotStored(outcome) = &update
            && self.engine.setup().has_default_dir
        {
            self.default_dir.fault = outcome.clone().err();
        }
        let known = self.engine.store_warnings();
        self.engine.handle(now, Input::Update(update));
        self.engine.store_warnings().iter().filter(|new| !known.contains(new)).for_each(warnings::log);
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
}
