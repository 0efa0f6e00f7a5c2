//! Takes the orders to drain, stores them, and makes the member's record follow them.

use crate::event::State;
use crate::io::{Command, CommandError, Input};
use crate::member::services::{named_service, named_services, service_in};
use crate::member::{MemberId, ServiceFault};
use crate::runtime::drain_file::Written;
use crate::runtime::drains::Drains;
use crate::time::Timestamp;

use super::Driver;
use super::services::refusal;

impl Driver {
    /// Carries out an operator's order for one `service`, or else for the member.
    //= docs/protocol.md#fd-46
    pub(super) fn order_drain(
        &mut self,
        now: Timestamp,
        service: Option<&str>,
        drains: bool,
        stored: Written,
    ) -> Result<Drains, CommandError> {
        match service {
            Some(service) => self.drain_service(now, service, drains)?,
            None => {
                self.drain_member(now, self.me.id, drains)?;
                self.drain_file.orders.host = drains;
            }
        }
        self.drain_file.write(Some(stored));
        Ok(self.drain_file.orders.clone())
    }

    /// Carries out the program's own command, which also ends an operator's drain of the member.
    pub(super) fn drain_self(
        &mut self,
        now: Timestamp,
        me: MemberId,
        drains: bool,
    ) -> Result<(), CommandError> {
        self.drain_member(now, me, drains)?;
        self.drain_file.is_self_drained = drains;
        self.drain_file.store();
        Ok(())
    }

    fn drain_member(&mut self, now: Timestamp, me: MemberId, drains: bool) -> Result<(), CommandError> {
        let file = &mut self.drain_file;
        let in_record = drains || file.orders.has_short_form(&self.engine.setup().tags);
        self.engine.command(now, &me, Command::Drain(in_record))?;
        file.orders.host &= drains;
        file.is_self_drained &= drains;
        Ok(())
    }

    fn drain_service(&mut self, now: Timestamp, service: &str, drains: bool) -> Result<(), CommandError> {
        let tags = &self.engine.setup().tags;
        let orders = &mut self.drain_file.orders;
        // The short form shows its drain as its member's, which would take named services out too.
        let sole_service = service_in(tags).filter(|_| named_services(tags).is_empty());
        if named_service(tags, service).is_none() && sole_service != Some(service) && !orders.has(service) {
            return Err(refusal(ServiceFault::Unknown));
        }
        // New tags could wait, but an operator takes success to mean that followers get them.
        if self.engine.is_leaving() || !matches!(self.engine.node().state(), State::Member | State::Resting) {
            return Err(CommandError::NotNow);
        }
        orders.set(service, drains, |name| {
            service_in(tags) == Some(name) || named_service(tags, name).is_some()
        });
        self.publish_drains(now)
    }

    fn publish_drains(&mut self, now: Timestamp) -> Result<(), CommandError> {
        let mut services = named_services(&self.engine.setup().tags);
        self.drain_file.orders.mark(&mut services);
        self.publish_services(now, &services)?;
        self.show_drain(now, self.drain_file.drains_member(&self.engine.setup().tags));
        Ok(())
    }

    /// Has the record say whether the member `drains`, now or once it has joined.
    pub(super) fn show_drain(&mut self, now: Timestamp, drains: bool) {
        if drains != self.engine.setup().drains {
            self.engine.handle(now, Input::Command(Command::Drain(drains)));
        }
    }

    /// Takes over the drains in a state directory that has replaced ours.
    pub(super) fn adopt_drains(&mut self, now: Timestamp, text: &str) {
        self.drain_file.adopt(text);
        // Only a member that leaves refuses its own services.
        let _ = self.publish_drains(now);
        self.drain_file.write(None);
    }

    /// Notes that a clean stop begins or is called off. Such a stop ends the host's drain.
    //= docs/protocol.md#fd-46
    pub(super) fn set_stopping(&mut self, is_stopping: bool) {
        self.drain_file.is_stopping = is_stopping || self.engine.is_leaving();
        self.drain_file.store();
    }
}
