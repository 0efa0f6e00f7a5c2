//! Changes this member's named services.
//!
//! The services live in the tags of the engine's setup. Each change reads them there and writes them back, so it
//! builds on earlier changes that no view shows yet.

use crate::io::{Command, CommandError};
use crate::member::services::{NamedService, named_services, with_services};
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
                self.drain_file.orders.mark(&mut new);
                self.publish_services(now, &new)?;
            }
            ServiceCall::Report(results) => {
                for (name, result) in results {
                    find(&mut services, &name)?.check = result;
                }
                self.publish_services(now, &services)?;
            }
        }
        Ok(())
    }

    pub(super) fn publish_services(
        &mut self,
        now: Timestamp,
        services: &[NamedService],
    ) -> Result<(), CommandError> {
        let tags = with_services(&self.engine.setup().tags, services).map_err(refusal)?;
        self.engine.command(now, &self.me.id, Command::SetTags(tags))
    }

    /// Returns `tags` with this member's services, whatever they say about those.
    pub(super) fn keeping_services(&self, tags: &Tags) -> Result<Tags, CommandError> {
        with_services(tags, &named_services(&self.engine.setup().tags)).map_err(refusal)
    }
}

/// Gives a newly declared service what is known of it.
fn inherit(service: &mut NamedService, known: &[NamedService]) {
    let Some(old) = known.iter().find(|it| it.name == service.name) else { return };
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
