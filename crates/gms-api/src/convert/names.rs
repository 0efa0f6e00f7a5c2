//! Maps member ids to names, for events and traces. Those may mention members that have already left.

use std::collections::BTreeMap;

use gms_core::event::Event;
use gms_core::member::{ClusterId, Member, MemberId, ShortId};
use gms_core::view::View;

/// Names kept beyond those of the newest view; older ones are forgotten together.
const FORMER_MAX: usize = 4096;

/// Names of members, present and former.
#[derive(Clone, Debug, Default)]
pub struct Names {
    known: BTreeMap<ShortId, String>,
    /// The last view whose names are all known.
    view: Option<(ClusterId, u64)>,
}

impl Names {
    /// Learns one member's name.
    pub fn learn(&mut self, member: &Member) {
        if self.known.get(&member.id.short()) != Some(&member.name) {
            self.known.insert(member.id.short(), member.name.clone());
        }
    }

    /// Learns the names that an event brings.
    pub fn learn_event(&mut self, event: &Event) {
        match event {
            Event::Joined { view } | Event::Rejoined { view } => self.learn_view(view),
            Event::ViewInstalled(change) if self.knows_base_of(&change.view) => {
                self.known.extend(change.joined.iter().map(|it| (it.id.short(), it.name.clone())));
                self.view = Some((change.view.cluster(), change.view.number()));
            }
            Event::ViewInstalled(change) => self.learn_view(&change.view),
            _ => {}
        }
    }

    /// Learns the names of a view's members.
    pub fn learn_view(&mut self, view: &View) {
        if self.is_full(view) {
            self.known.clear();
        }
        view.records().for_each(|member| self.learn(member));
        self.view = Some((view.cluster(), view.number()));
    }

    pub(super) fn subset<'a>(&self, ids: impl Iterator<Item = &'a MemberId>) -> Self {
        let mut known = BTreeMap::new();
        for id in ids {
            known.entry(id.short()).or_insert_with(|| self.of(id));
        }
        Self { known, view: None }
    }

    fn is_full(&self, view: &View) -> bool {
        self.known.len() > view.len() + FORMER_MAX
    }

    /// Whether the previous view's names are known, so that only the joiners need adding.
    fn knows_base_of(&self, view: &View) -> bool {
        self.view == Some((view.cluster(), view.number().wrapping_sub(1))) && !self.is_full(view)
    }

    /// The member's name, or the beginning of its id.
    pub fn of(&self, id: &MemberId) -> String {
        self.of_short(id.short())
    }

    /// The same by short id.
    pub fn of_short(&self, id: ShortId) -> String {
        self.find(id).map_or_else(|| id.to_string()[..8].to_owned(), str::to_owned)
    }

    /// The name, if known.
    pub fn find(&self, id: ShortId) -> Option<&str> {
        self.known.get(&id).map(String::as_str)
    }
}
