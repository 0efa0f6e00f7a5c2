//! What goes into the next view, and what follows when this member has decided it.

use std::sync::Arc;

use crate::event::{ExclusionCause, StopReason};
use crate::member::{Member, MemberId};
use crate::membership::leaving::Departures;
use crate::membership::plan::Agenda;
use crate::message::{Decided, FrameBody, Installation};
use crate::outbox::Outbox;
use crate::view::{Change, View, ViewId};

use super::{End, InView};

impl InView {
    /// Decides the next view, or goes on with that as far as it can at this moment.
    pub(in crate::node) fn advance(&mut self, out: &mut Outbox) {
        if self.leaving.is_decided() || self.is_quiescent() {
            return;
        }
        let health = &self.health;
        let agenda = Agenda {
            requests: &self.requests,
            verdicts: &health.verdicts().collect::<Vec<_>>(),
            admissible: &|| self.admission.admissible(&self.facts),
            roles: &self.roles,
            proof_expected_until: health.proof_expected_until(&self.facts),
            check_ends_before: &|limit| health.latest_check_end_before(&self.facts, limit),
        };
        let decided = self.agreement.advance(&self.facts, agenda, out);
        self.roles.looked();
        if let Some(change) = decided {
            self.decide(&change, out);
        }
    }

    /// Whether there is nothing that [`InView::advance`] could do: the common case, asked after every datagram.
    fn is_quiescent(&self) -> bool {
        self.agreement.is_idle()
            && self.requests.is_empty()
            && self.health.verdicts().next().is_none()
            && self.admission.is_idle(&self.facts)
            && !self.roles.is_due()
    }

    /// A change of this member's is decided: install it, tell everybody.
    //= docs/protocol.md#vw-3
    fn decide(&mut self, change: &Arc<Change>, out: &mut Outbox) {
        let Ok(next) = self.facts.view.apply(change) else {
            debug_assert!(false, "a change was decided that does not apply to its base");
            return;
        };
        let decided = Decided { change: Change::clone(change), digest: next.digest() };
        let old = Arc::clone(&self.facts.view);
        let next = Arc::new(next);
        let me = self.facts.me.id;
        let record = |id: &MemberId| old.member(id).filter(|m| m.id != me).cloned();
        let leavers: Vec<Member> = change.left.iter().filter_map(record).collect();
        let removed =
            change.crashed.iter().map(|c| &c.member).chain(change.expelled.iter().map(|e| &e.member));
        let removed: Vec<Member> = removed.filter_map(record).collect();
        // A majority has voted in the old view, so it holds that view even if its receipts are still on their way.
        self.leaving.release_others(out);
        let departures = Departures::new(Arc::clone(&next), decided.clone(), leavers);
        if next.contains(&me) {
            self.install(Arc::clone(&next), Some(decided.clone()), out);
            self.tell_decision(&old, &next, &decided, out);
            if !change.left.is_empty() {
                self.leaving.await_departures(departures);
                self.handle_installed(me, next.id(), out);
            }
        } else {
            self.tell_decision(&old, &next, &decided, out);
            if change.left.contains(&me) {
                self.leaving.await_own_departure(&self.facts, departures);
            } else {
                self.end = Some(End::Excluded(change.makes(), ExclusionCause::of(change, &me)));
            }
        }
        for member in removed {
            let body = FrameBody::Install(Installation::Changes(vec![decided.clone()]));
            out.frame_to(member.endpoint.check_addr, member.id.short(), body);
        }
    }

    fn tell_decision(&mut self, old: &View, next: &View, decided: &Decided, out: &mut Outbox) {
        let is_suspect = |id: &MemberId| self.health.is_suspect(id);
        self.views.tell_decision(&self.facts, (old, next), decided, &is_suspect, out);
    }

    /// A member holds a view that leavers wait for.
    pub(super) fn handle_installed(&mut self, from: MemberId, view: ViewId, out: &mut Outbox) {
        if self.leaving.handle_installed(from, view, out) {
            self.end = Some(End::Stop(StopReason::Left));
        }
    }
}
