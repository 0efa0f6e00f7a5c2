//! Changes this member's named services, and stores its drains.
//!
//! The services live in the tags of the engine's setup. Each change reads them there and writes them back, so it
//! builds on earlier changes that no view shows yet.

use tokio::sync::oneshot;

use crate::event::State;
use crate::io::{Command, CommandError, Input};
use crate::member::services::{NamedService, named_services, service_in, with_services};
use crate::member::{CheckResult, ServiceFault};
use crate::runtime::request::{ServiceCall, Tags};
use crate::time::Timestamp;

use super::Driver;

impl Driver {
    pub(super) fn handle_service_call(
        &mut self,
        now: Timestamp,
        call: ServiceCall,
    ) -> Result<(), CommandError> {
        let mut services = named_services(&self.engine.setup().tags);
        match call {
            ServiceCall::Declare(mut new) => {
                new.iter_mut().for_each(|service| inherit(service, &services));
                // A refusal must not use up the drains that the last process has left.
                with_services(&self.engine.setup().tags, &new).map_err(refusal)?;
                self.drain_file.drain_declared(&mut new);
                self.publish_services(now, &new)?;
                self.store_drains(None);
            }
            ServiceCall::Report(results) => {
                for (name, result) in results {
                    find(&mut services, &name)?.check = result;
                }
                self.publish_services(now, &services)?;
            }
            ServiceCall::Drain { service, drains, stored } => {
                // The short form has no drain but its member's, which would take named services out too.
                let sole_service = service_in(&self.engine.setup().tags).filter(|_| services.is_empty());
                match service.filter(|name| Some(name.as_str()) != sole_service) {
                    Some(name) => {
                        find(&mut services, &name)?.drains = drains;
                        // New tags could wait, but an operator takes success to mean that followers get them.
                        if !matches!(self.engine.node().state(), State::Member | State::Resting) {
                            return Err(CommandError::NotNow);
                        }
                        self.publish_services(now, &services)?;
                    }
                    None => {
                        self.engine.command(now, &self.me.id, Command::Drain(drains))?;
                        self.drain_file.is_host_drained = drains;
                    }
                }
                self.store_drains(Some(stored));
            }
        }
        Ok(())
    }

    fn publish_services(&mut self, now: Timestamp, services: &[NamedService]) -> Result<(), CommandError> {
        let tags = with_services(&self.engine.setup().tags, services).map_err(refusal)?;
        self.engine.command(now, &self.me.id, Command::SetTags(tags))
    }

    /// Returns `tags` with this member's services, whatever they say about those.
    pub(super) fn keeping_services(&self, tags: &Tags) -> Result<Tags, CommandError> {
        with_services(tags, &named_services(&self.engine.setup().tags)).map_err(refusal)
    }

    /// Takes over the drains in a state directory that has replaced ours.
    pub(super) fn adopt_drains(&mut self, now: Timestamp, text: String) {
        self.drain_file.adopt(text);
        if self.drain_file.is_host_drained {
            self.engine.handle(now, Input::Command(Command::Drain(true)));
        }
        let services = named_services(&self.engine.setup().tags);
        // Only a member that leaves refuses its own services.
        let _ = self.handle_service_call(now, ServiceCall::Declare(services));
    }

    pub(super) fn store_drains(&mut self, done: Option<oneshot::Sender<()>>) {
        self.drain_file.store(self.engine.setup(), done);
    }

    /// Notes that a clean stop begins or is called off. Such a stop ends the drains.
    //= docs/protocol.md#fd-46
    pub(super) fn set_stopping(&mut self, is_stopping: bool) {
        self.drain_file.is_stopping = is_stopping || self.engine.is_leaving();
        self.store_drains(None);
    }
}

/// Gives a newly declared service what is known of it.
fn inherit(service: &mut NamedService, known: &[NamedService]) {
    let Some(old) = known.iter().find(|it| it.name == service.name) else { return };
    service.drains = old.drains;
    // A result for the old port says nothing about the new one.
    if service.check == CheckResult::Unchecked && service.port == old.port {
        service.check = old.check;
    }
}

fn find<'a>(services: &'a mut [NamedService], name: &str) -> Result<&'a mut NamedService, CommandError> {
    services.iter_mut().find(|it| it.name == name).ok_or_else(|| refusal(ServiceFault::Unknown))
}

pub(super) fn refusal(fault: ServiceFault) -> CommandError {
    CommandError::Record(fault.into())
}
