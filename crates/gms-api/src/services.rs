//! A member's *entry* for one of its services: the member as a follower of that service gets it.
//!
//! The core makes the entry's tags. This module adds what only the API's row of a member has.

use gms_core::member::{is_services_tag, named_service, service_in};

use crate::view::{Member, Service};

/// Returns the entry of `member` in the pool with these tags, if it is in that pool.
pub(crate) fn entry_in(member: &Member, pool: &[(String, String)]) -> Option<Member> {
    let mut entry = member.clone();
    let tags = Vec::from_iter(member.tags.clone());
    if let Some(named) = service_in(pool).and_then(|name| named_service(&tags, name)) {
        let row = member.services.iter().find(|it| it.name == named.name())?;
        entry.tags = named.entry_tags(&tags).into_iter().collect();
        entry.drains |= named.drains();
        entry.service = Some(row.state.clone());
        entry.service_addr.clone_from(&row.addr);
    }
    // What an entry says about other services would be out of date, because they don't wake its follower.
    entry.tags.retain(|key, _| !is_services_tag(key));
    entry.services.retain(|it| entry.tags.get(gms_core::member::SERVICE_TAG) == Some(&it.name));
    pool.iter().all(|(key, value)| entry.tags.get(key) == Some(value)).then_some(entry)
}

/// Returns what a filter with these tags selects of `member`: its entry if they name a service, and else all of it.
pub fn selected_by(member: &Member, tags: &[(String, String)]) -> Option<Member> {
    let entry = entry_in(member, tags)?;
    Some(if service_in(tags).is_some() { entry } else { member.clone() })
}

impl Member {
    /// Gives the member and its services a state that only the answering member knows. An order goes first.
    pub(crate) fn withdraw(&mut self, why: &Service) {
        let states = self.services.iter_mut().map(|it| &mut it.state);
        for state in states.chain([self.service.get_or_insert(Service::Serving)]) {
            if !matches!(state, Service::Draining | Service::Leaving) {
                state.clone_from(why);
            }
        }
    }
}
