//! Works out from a member's events who stops or starts serving.
//!
//! Views carry drains, health checks and departures, and early warnings carry silence. The recorder
//! reads both anyway, so this needs no timer and does not make it a follower of the list.

use std::sync::{Arc, PoisonError};

use gms_core::event::{Event, ViewChange};
use gms_core::followers::Service;
use gms_core::{Gms, Member, MemberId, StampedEvent, View};
use jiff::Timestamp;

use super::{Archive, Cause, Change, State};

/// The list as of the last event.
#[derive(Debug, Default)]
pub(crate) struct Tracker {
    view: Option<Arc<View>>,
    quiet: Vec<MemberId>,
    /// Those of them that became quiet for a bad link.
    gray: Vec<MemberId>,
    /// Whether this member has missed the views before the next one.
    has_gap: bool,
}

impl Tracker {
    /// Records in `archive` what an event of `gms` changes.
    pub(crate) fn follow(&mut self, stamped: &StampedEvent, gms: &Gms, archive: &Archive) {
        let note = |member: &Member, state: State, is_late: bool| {
            let change = Change {
                at_us: Timestamp::try_from(stamped.at).map_or_default(|at| at.as_microsecond()),
                member: member.name.clone(),
                addr: member.endpoint.addr,
                state,
                is_late: is_late && member.name != stamped.me,
            };
            archive.memory.lock().unwrap_or_else(PoisonError::into_inner).absences.take(change);
        };
        match &stamped.event {
            Event::ViewInstalled(change) => self.follow_view(change, gms, &note),
            Event::Quiet { member } | Event::HeardAgain { member } => {
                self.quiet.retain(|id| *id != member.id);
                self.gray.retain(|id| self.quiet.contains(id));
                if matches!(stamped.event, Event::Quiet { .. }) {
                    self.quiet.push(member.id);
                    if gms.member_list().shown().is_gray(&member.id) {
                        self.gray.push(member.id);
                    }
                }
                // The event's record may be older than the view's.
                let Some(member) = self.view.as_ref().and_then(|view| view.member(&member.id)) else {
                    return;
                };
                let state = match self.state_of(member) {
                    State::Serving if gms.member_list().shown().distrusted.contains(&member.id) => {
                        State::Unheard
                    }
                    state => state,
                };
                note(member, state, false);
            }
            Event::Rejoined { .. } | Event::Lagged(_) => self.has_gap = true,
            // A member can't time its own silence or removal, so its story tells those instead.
            _ => {}
        }
    }

    fn follow_view(&mut self, change: &ViewChange, gms: &Gms, note: &dyn Fn(&Member, State, bool)) {
        let (view, before) = (&change.view, self.view.replace(Arc::clone(&change.view)));
        let has_gap = std::mem::take(&mut self.has_gap);
        self.quiet.retain(|id| view.contains(id));
        if has_gap {
            // An exclusion ends all warnings without an event.
            let list = gms.member_list();
            self.quiet.retain(|id| list.quiet().contains(id));
        }
        for departed in change.departed() {
            let Some(member) = before.as_ref().and_then(|it| it.member(&departed.id)) else { continue };
            // A successor in the same view leaves no time without service.
            if view.by_name(&member.name).is_some() {
                continue;
            }
            let cause = if change.left.iter().any(|it| it.id == member.id) {
                Cause::Left
            } else if change.gone.iter().any(|it| it.id == member.id) {
                Cause::Gone
            } else {
                Cause::Removed
            };
            note(member, State::Out(cause), has_gap);
        }
        // The followers' list is published after a view's event, so only the return shows whether it had a gap.
        if before.is_some() && !has_gap {
            let joiners = change.joined.iter().filter_map(|it| view.member(&it.id));
            joiners
                .filter(|it| self.state_of(it) == State::Serving && gms.was_held_for(it))
                .for_each(|it| note(it, State::Held, false));
        }
        match before.as_deref().filter(|_| !has_gap) {
            // Each lock makes a view, so read only what differs.
            Some(before) => view.records_apart_from(before).for_each(|it| note(it, self.state_of(it), false)),
            None => view.records().for_each(|it| note(it, self.state_of(it), true)),
        }
    }

    fn state_of(&self, member: &Member) -> State {
        State::Out(match Service::of(member, &self.quiet) {
            Service::Serving => return State::Serving,
            Service::Draining => Cause::Draining,
            Service::Leaving => Cause::Leaving,
            Service::Quiet if self.gray.contains(&member.id) => Cause::BadLink,
            Service::Quiet => Cause::Quiet,
            Service::Unchecked => Cause::Unchecked,
            Service::Failing => Cause::Failing,
        })
    }
}
