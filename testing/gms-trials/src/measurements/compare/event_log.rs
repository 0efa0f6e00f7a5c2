//! Reconstructs a member's list and its early warnings from the JSON events that `gms` prints.

use std::net::SocketAddr;

use gms_api::{Event, EventKind};

use crate::harness::member::News;
use crate::harness::{Line, now};

/// The members that one `gms` lists.
#[derive(Debug)]
pub(super) struct EventLog {
    names: Vec<(String, SocketAddr)>,
    me: String,
    listed: Vec<String>,
}

impl EventLog {
    /// Starts with an empty list. `names` has the name and address of every member.
    pub(super) const fn of(names: Vec<(String, SocketAddr)>, me: String) -> Self {
        Self { names, me, listed: Vec::new() }
    }

    /// Reads one line of output, and stamps its news with the current time.
    pub(super) fn read(&mut self, text: &str) -> Vec<News> {
        let Ok(event) = serde_json::from_str::<Event>(text) else { return Vec::new() };
        match event.kind {
            EventKind::Joined(view) | EventKind::Rejoined(view) => vec![self.replace(view.members)],
            // One view can remove a member and admit its successor, which has the same name.
            EventKind::ViewInstalled { view, changes, .. } => {
                vec![self.remove(&changes.crashed), self.replace(view.members)]
            }
            // If the whole cluster breaks up, only the members themselves report their removal.
            EventKind::Excluded { .. } => {
                let me = self.me.clone();
                vec![self.remove(&[me])]
            }
            EventKind::MemberQuiet { member, .. } => {
                Vec::from_iter(self.address(&member).map(|quiet| News::Warning { at: now(), quiet }))
            }
            _ => Vec::new(),
        }
    }

    fn remove(&mut self, gone: &[String]) -> News {
        self.replace(self.listed.iter().filter(|name| !gone.contains(name)).cloned().collect())
    }

    fn replace(&mut self, listed: Vec<String>) -> News {
        self.listed = listed;
        News::List(Line::of(self.listed.iter().filter_map(|name| self.address(name))))
    }

    fn address(&self, name: &str) -> Option<SocketAddr> {
        self.names.iter().find(|(known, _)| known == name).map(|(_, address)| *address)
    }
}
