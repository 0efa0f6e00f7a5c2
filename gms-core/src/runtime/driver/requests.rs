//! What handles have the loop do.

use std::time::Duration;

use super::Driver;
use crate::event::{State, StopReason};
use crate::evidence::Verdict;
use crate::input::{Command, CommandToken, Input, RoleCommand};
use crate::member::MemberId;
use crate::output::CommandResult;
use crate::roles::Terms;
use crate::runtime::errors::{CommandError, ForgetError, MoveError, SeedsError};
use crate::runtime::request::{Reply, Request};
use crate::runtime::state_dir::SeedStore;
use crate::seeds::{SeedChange, SeedName};
use crate::time::Timestamp;

impl Driver {
    pub(super) fn take_requests(&mut self, now: Timestamp) {
        for request in std::mem::take(&mut self.asked) {
            self.handle_request(now, request);
        }
    }

    fn handle_request(&mut self, now: Timestamp, request: Request) {
        match request {
            Request::Status(reply) => reply.send(self.node.status(now)),
            Request::Warnings(reply) => {
                let mut warnings = self.warnings.list(now, &self.node.status(now));
                warnings.extend(self.seed_store.as_ref().and_then(SeedStore::warning));
                reply.send(warnings);
            }
            Request::Command { member, command, reply } => reply.send(self.command(now, &member, command)),
            Request::Check { member, reply } => self.check(now, member, reply),
            Request::ChangeSeeds { change, confirmed, reply } => {
                reply.send(self.change_seeds(now, change, confirmed));
            }
            Request::StepSeeds { target, reply } => reply.send(self.step_seeds(now, target)),
            Request::SeedsStored(outcome) => self.handle_seeds_stored(outcome),
            Request::Recover { lost, reply } => reply.send(self.recover(now, lost)),
            Request::MoveRole { role, to, reply } => reply.send(self.move_role(now, role, to)),
            // The application has dropped this role again, and a lock or a client got the name before the driver heard of either.
            Request::TakeRole { role, shards, .. } if self.is_claimed(&role, shards) => {}
            Request::Role { role, .. } | Request::Report { role, .. } if self.is_claimed(&role, None) => {}
            // Also between two incarnations: the next one has to know. The node takes all wishes of a turn in one step.
            Request::Role { role, wish } => self.node.handle_role_command(&role, wish),
            Request::TakeRole { role, shards, options } => {
                self.node
                    .handle_role_command(&role, shards.map_or(RoleCommand::Take, RoleCommand::TakeShards));
                self.node.turns_mut().set_terms(&role, Terms { options, ..Terms::default() });
            }
            Request::Report { role, report } => self.node.turns_mut().report(&role, report),
            Request::Propose { role, entry } => self.node.turns_mut().propose(&role, entry),
            Request::ForgetRole { role, reply } => reply.send(self.forget_role(role)),
            Request::Client(call, _permit) => self.handle_client_call(now, call),
            Request::Abandon(id) => self.roles.lock().clients.abandon(&mut self.node, id),
            Request::AddWatchdog(feeding) => self.watch.add(feeding),
            // Every turn looks at the watchdogs.
            Request::Wake => {}
            Request::Leave => self.leave(now),
            Request::Abort => self.ended = Some(StopReason::Aborted),
            #[cfg(test)]
            Request::Stall(held, request) => {
                held.recv().unwrap_or_default();
                self.handle_request(crate::runtime::clock::now(), *request);
            }
        }
    }

    /// Passes on a command about a member.
    fn command(&mut self, now: Timestamp, member: &MemberId, command: Command) -> Result<(), CommandError> {
        self.can_command(member)?;
        //= docs/protocol.md#st-2
        // A removal that would take the majority away is not tried: its caller is told.
        let is_needed = || self.node.view().is_some_and(|view| !view.is_majority(|id| id != member));
        if matches!(command, Command::Remove { .. }) && is_needed() {
            return Err(CommandError::Needed);
        }
        self.life.keep(&command);
        self.hand_over(now, Input::Command(command));
        Ok(())
    }

    pub(super) fn can_command(&self, member: &MemberId) -> Result<(), CommandError> {
        let view = self.node.view().filter(|_| self.life.is_running()).ok_or(CommandError::NotNow)?;
        if !view.contains(member) {
            return Err(CommandError::NoSuchMember);
        }
        let is_in = matches!(self.node.state(), State::Member | State::Resting);
        if is_in { Ok(()) } else { Err(CommandError::NotNow) }
    }

    /// Has a member checked; the verdict goes to `done`.
    fn check(&mut self, now: Timestamp, member: MemberId, done: Reply<Result<Verdict, CommandError>>) {
        self.commands += 1;
        let token = CommandToken(self.commands);
        self.awaiting.insert(token, done);
        if self.life.is_running() {
            self.hand_over(now, Input::Command(Command::Check { token, member }));
        } else {
            self.answer_command(token, CommandResult::NotNow);
        }
    }

    fn change_seeds(
        &mut self,
        now: Timestamp,
        change: SeedChange,
        confirmed: Vec<SeedName>,
    ) -> Result<(), SeedsError> {
        let me = self.me.id;
        self.can_command(&me)?;
        if let Some(refusal) = self.node.refuses_seeds(&change, &confirmed) {
            return Err(refusal.into());
        }
        self.hand_over(now, Input::Command(Command::ChangeSeeds { change, confirmed }));
        Ok(())
    }

    fn recover(&mut self, now: Timestamp, lost: Vec<SeedName>) -> Result<(), SeedsError> {
        if !self.life.is_running() {
            return Err(CommandError::NotNow.into());
        }
        if let Some(refusal) = self.node.refuses_recovery(now, &lost) {
            return Err(refusal.into());
        }
        self.hand_over(now, Input::Command(Command::Recover { lost }));
        Ok(())
    }

    /// Has a role go to another member.
    fn move_role(&mut self, now: Timestamp, role: String, to: MemberId) -> Result<(), MoveError> {
        let me = self.me.id;
        self.can_command(&me)?;
        if let Some(refusal) = self.node.refuses_move(&role, &to) {
            return Err(refusal.into());
        }
        self.hand_over(now, Input::Command(Command::MoveRole { role, to }));
        Ok(())
    }

    fn forget_role(&mut self, role: String) -> Result<Duration, ForgetError> {
        self.can_command(&self.me.id)?;
        let view = self.node.view().ok_or(CommandError::NotNow)?;
        if !view.can_forget(&role) {
            let is_unknown = view.candidacies(&role).is_empty();
            return Err(if is_unknown { ForgetError::Unknown(role) } else { ForgetError::Wanted(role) });
        }
        self.node.turns_mut().forget(&role);
        Ok(self.node.member_timeout())
    }

    fn leave(&mut self, now: Timestamp) {
        if self.life.leave(now) {
            self.hand_over(now, Input::Command(Command::Leave));
        } else if !self.life.is_running() {
            self.ended = Some(StopReason::Left);
        }
    }

    pub(super) fn answer_command(&mut self, token: CommandToken, result: CommandResult) {
        let answer = match result {
            CommandResult::Checked(verdict) => Ok(verdict),
            CommandResult::NoSuchMember => Err(CommandError::NoSuchMember),
            CommandResult::NotNow => Err(CommandError::NotNow),
        };
        if let Some(done) = self.awaiting.remove(&token) {
            done.send(answer);
        }
    }
}
