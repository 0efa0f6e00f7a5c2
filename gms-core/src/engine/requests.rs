//! The engine's methods by which operators remove members and change the seeds.
//!
//! Each validates a request and returns at once.

use crate::event::State;
use crate::io::{Command, CommandError, Input, SeedsError};
use crate::member::MemberId;
use crate::membership::seed_plan::Target;
use crate::seeds::SeedProgress;
use crate::seeds::{SeedChange, SeedName};
use crate::time::Timestamp;

use super::Engine;

impl Engine {
    /// Passes on a command about `member`, unless it can have no effect.
    pub fn command(
        &mut self,
        now: Timestamp,
        member: &MemberId,
        command: Command,
    ) -> Result<(), CommandError> {
        // New tags wait until the member can publish them, which a leaving one never will.
        if self.is_leaving() || !matches!(command, Command::SetTags(_)) {
            self.can_command(member)?;
        }
        //= docs/protocol.md#st-2
        // Reject a removal that would leave the cluster without a majority.
        let is_needed = || self.node.view().is_some_and(|view| !view.is_majority(|id| id != member));
        if matches!(command, Command::Remove { .. }) && is_needed() {
            return Err(CommandError::Needed);
        }
        self.handle(now, Input::Command(command));
        Ok(())
    }

    pub(super) fn can_command(&self, member: &MemberId) -> Result<(), CommandError> {
        if !self.node.view().ok_or(CommandError::NotNow)?.contains(member) {
            return Err(CommandError::NoSuchMember);
        }
        let is_in = matches!(self.node.state(), State::Member | State::Resting);
        if is_in { Ok(()) } else { Err(CommandError::NotNow) }
    }

    /// Asks the cluster to add or remove one seed. `confirmed` names seeds that are down, and that
    /// the operator promises will restart with the cluster's seed list.
    pub fn change_seeds(
        &mut self,
        now: Timestamp,
        change: SeedChange,
        confirmed: Vec<SeedName>,
    ) -> Result<(), SeedsError> {
        self.can_command(&self.record.id)?;
        if let Some(rejection) = self.node.refuses_seeds(&change, &confirmed) {
            return Err(rejection.into());
        }
        self.handle(now, Input::Command(Command::ChangeSeeds { change, confirmed }));
        Ok(())
    }

    /// Takes the next safe step towards the target seed list.
    pub fn step_seeds(&mut self, now: Timestamp, target: Target) -> Result<SeedProgress, SeedsError> {
        self.can_command(&self.record.id)?;
        Ok(self.node.step_seeds(now, target).ok_or(CommandError::NotNow)??)
    }

    /// Starts a recovery without the `lost` seeds, which are permanently down.
    pub fn recover(&mut self, now: Timestamp, lost: Vec<SeedName>) -> Result<(), SeedsError> {
        if !self.is_running() {
            return Err(CommandError::NotNow.into());
        }
        if let Some(rejection) = self.node.refuses_recovery(now, &lost) {
            return Err(rejection.into());
        }
        self.handle(now, Input::Command(Command::Recover { lost }));
        Ok(())
    }
}
