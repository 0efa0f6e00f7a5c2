//! Remembers who served until when, for a pool in which nobody serves now.
//!
//! Each named service has a memory of its own. So a service that flaps can't push another's servers out, and a
//! follower reads only that of its pool.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use crate::member::Member;
use crate::member::services::{SERVICE_TAG, service_in};
use crate::time::Timestamp;

use super::{Service, service_key};

/// How many former servers one memory holds, and how many named services have one.
const FORMER_MAX: usize = 1024;

/// A member or a service's entry that has stopped serving. It may serve again by now.
#[derive(Clone, Debug)]
pub(super) struct Former {
    pub(super) key: u32,
    pub(super) record: Arc<Member>,
    /// The record with which it last served.
    served_as: Arc<Member>,
    pub(super) served_until: Timestamp,
    /// When it began to shut down, or went.
    pub(super) went_at: Option<Timestamp>,
    /// Whether it served until a new incarnation took its place.
    pub(super) is_relieved: bool,
}

impl Former {
    /// Whether it has served only at another port than `entry`, or as another service.
    pub(super) fn has_served_otherwise(&self, entry: &Member) -> bool {
        let old = &*self.served_as;
        old.service_addr() != entry.service_addr() || old.tag(SERVICE_TAG) != entry.tag(SERVICE_TAG)
    }
}

/// A new state of a member or an entry.
pub(super) struct StateChange {
    pub(super) before: Arc<Member>,
    pub(super) was: Service,
    /// `None` if the member went.
    pub(super) is: Option<Service>,
    /// Whether it went because a new incarnation came.
    pub(super) has_successor: bool,
}

/// The latest change comes first.
type Memory = Arc<VecDeque<Former>>;

/// All former servers. Clones are cheap.
#[derive(Clone, Debug, Default)]
pub(super) struct Formers {
    members: Memory,
    named: Arc<BTreeMap<String, Memory>>,
}

impl Formers {
    /// Notes a change of a member, or of its named `service`.
    pub(super) fn note(&mut self, now: Timestamp, service: Option<&str>, change: StateChange) {
        let StateChange { before, was, is, has_successor } = change;
        let memory = Arc::make_mut(self.memory(service));
        let key = service_key(&before);
        let known = memory.iter().position(|it| it.key == key).and_then(|place| memory.remove(place));
        let served = match was {
            Service::Serving => Some((Arc::clone(&before), now)),
            _ => known.map(|it| (it.served_as, it.served_until)),
        };
        let Some((served_as, served_until)) = served else { return };
        let went_at = matches!(is, None | Some(Service::Leaving)).then_some(now);
        let is_relieved = was == Service::Serving && has_successor;
        memory.truncate(FORMER_MAX - 1);
        memory.push_front(Former { key, record: before, served_as, served_until, went_at, is_relieved });
    }

    fn memory(&mut self, service: Option<&str>) -> &mut Memory {
        let Some(name) = service else { return &mut self.members };
        let named = Arc::make_mut(&mut self.named);
        if named.len() >= FORMER_MAX && !named.contains_key(name) {
            let oldest = named.iter().min_by_key(|(_, memory)| memory.front().map(|it| it.served_until));
            let oldest = oldest.map(|(name, _)| name.clone()).unwrap_or_default();
            named.remove(&oldest);
        }
        named.entry(name.into()).or_default()
    }

    /// Returns the former members, whatever their services.
    pub(super) fn of_members(&self) -> impl Iterator<Item = &Former> {
        self.members.iter()
    }

    /// Returns the former servers of the pool with these tags.
    pub(super) fn of_pool(&self, tags: &[(String, String)]) -> impl Iterator<Item = &Former> {
        let named = service_in(tags).and_then(|name| self.named.get(name));
        let all = named.into_iter().flat_map(|memory| memory.iter()).chain(self.of_members());
        all.filter(move |it| it.record.has_tags(tags))
    }
}
