//! What an operator has drained on this member's host.
//!
//! The member's record can't say that. It has one drain for the host, a shutdown and the service in the short form,
//! and none for a service that is missing from the settings. So the orders are kept here, and the record follows them.

use crate::member::services::{NamedService, SERVICES_MAX, service_in};

/// How many services' drains a member remembers. A service that was drained and removed leaves its name behind.
const REMEMBERED_MAX: usize = 256;
const _: () = assert!(REMEMBERED_MAX > SERVICES_MAX + 1);

/// The drains that operators have ordered on a member, from [`Gms::order_drain`](crate::Gms::order_drain).
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct Drains {
    /// Whether the whole member is drained.
    pub host: bool,
    /// The services with a drain of their own, oldest first. The member may lack some of them now.
    pub services: Vec<String>,
    /// Why a restart may undo the last order.
    pub unstored: Option<String>,
}

impl Drains {
    pub(super) fn has(&self, service: &str) -> bool {
        self.services.contains(&in_one_line(service))
    }

    /// Starts or ends the drain of one service. `is_declared` says which drains must not be forgotten.
    pub(super) fn set(&mut self, service: &str, drains: bool, is_declared: impl Fn(&str) -> bool) {
        let service = in_one_line(service);
        self.services.retain(|name| *name != service);
        if !drains {
            return;
        }
        if self.services.len() >= REMEMBERED_MAX
            && let Some(oldest) = self.services.iter().position(|name| !is_declared(name))
        {
            self.services.remove(oldest);
        }
        self.services.push(service);
    }

    /// Adds the drains of an earlier process.
    pub(super) fn add(&mut self, stored: Self) {
        self.host |= stored.host;
        for name in stored.services {
            if !self.services.contains(&name) {
                self.services.push(name);
            }
        }
    }

    pub(super) fn mark(&self, services: &mut [NamedService]) {
        for service in services {
            service.drains = self.has(&service.name);
        }
    }

    /// Whether the service that these tags describe is drained. Followers see that only if its member drains.
    pub(super) fn has_short_form(&self, tags: &[(String, String)]) -> bool {
        service_in(tags).is_some_and(|name| self.has(name))
    }
}

/// The short form's name is a tag's value, which may be any text.
fn in_one_line(name: &str) -> String {
    name.escape_debug().to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_drains_of_removed_services_are_forgotten() {
        let mut drains = Drains::default();
        for number in 0..=REMEMBERED_MAX {
            drains.set(&format!("s{number}"), true, |name| name == "s0");
        }
        assert_eq!(["s0", "s1", "s2"].map(|name| drains.has(name)), [true, false, true]);
        assert_eq!(drains.services.len(), REMEMBERED_MAX);
    }
}
