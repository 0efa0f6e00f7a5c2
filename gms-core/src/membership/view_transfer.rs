//! Giving the installed view to those who lack it: members that missed some changes, joiners, and processes that don't know yet that
//! they are out.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::Duration;

use crate::facts::Facts;
use crate::io::ReplyHandle;
use crate::member::{Member, MemberId};
use crate::message::{DatagramBody, Decided, FrameBody, Head, Installation};
use crate::outbox::Outbox;
use crate::reach;
use crate::time::Timestamp;
use crate::view::{View, ViewId};

use super::history::History;

/// Outsiders remembered so that each is told at most once an interval that it is no member.
const OUTSIDERS_MAX: usize = 64;
/// Half of the time after which transports close an idle connection.
const KEEP_OPEN_EVERY: Duration = Duration::from_secs(30);
/// The most joiners of one view that are sent to a member without a seat. Over QUIC, each costs it a handshake, whereas
/// holders know the joiners already, and have a higher priority.
const JOINERS_PER_GIVER: usize = 4;

/// What this member gave to whom, and the changes from which it gives.
#[derive(Debug, Default)]
pub(crate) struct ViewTransfer {
    pub(crate) history: History,
    /// The place of the member that gives the view to the next joiner, if the view is large.
    giver_turn: usize,
    /// Who was told that it is no member, and when.
    outsiders: VecDeque<(SocketAddr, Timestamp)>,
    /// When this member last sent a frame to all others.
    told_all_at: Timestamp,
}

impl ViewTransfer {
    /// What somebody who holds view `held` lacks: the single changes where all are known, else the whole view.
    pub(crate) fn changes_since(&self, facts: &Facts, held: ViewId) -> Installation {
        let changes = self.history.since(held, &facts.view);
        changes.map_or_else(|| whole_view(facts, &facts.view), Installation::Changes)
    }

    /// Sends what is newer than `held` to a member. A large view goes to none who has not asked for it.
    //= docs/protocol.md#lv-5
    pub(crate) fn send_newer(&self, facts: &Facts, to: MemberId, held: ViewId, out: &mut Outbox) {
        if held >= facts.view.id() || facts.is_me(&to) {
            return;
        }
        let installation = self.changes_since(facts, held);
        if matches!(installation, Installation::Changes(_)) || !reach::spreads_views(&facts.view) {
            out.frame(to, FrameBody::Install(installation));
        }
    }

    /// Sends a member that is behind what it lacks, on the connection on which it asked.
    //= docs/protocol.md#vw-4
    pub(crate) fn answer_member(
        &self,
        facts: &Facts,
        (from, reply): (MemberId, ReplyHandle),
        held: ViewId,
        out: &mut Outbox,
    ) {
        if held < facts.view.id() {
            out.reply(reply, from.short(), FrameBody::Install(self.changes_since(facts, held)));
        }
    }

    /// Sends somebody who is not in the view, and holds the older view `held`, what says so.
    //= docs/protocol.md#vw-18
    pub(crate) fn answer_outsider(
        &self,
        facts: &Facts,
        (head, reply): (&Head, ReplyHandle),
        held: ViewId,
        out: &mut Outbox,
    ) {
        //= docs/protocol.md#vw-3
        let is_leaver = head.flags.leaving || self.history.has_let_go(head.sender);
        let may_know = !is_leaver || is_view_held(facts);
        if held != ViewId::NONE && held < facts.view.id() && may_know {
            out.reply(reply, head.sender, FrameBody::Install(self.changes_since(facts, held)));
        }
    }

    /// Tells somebody who sends datagrams like a member that it is none.
    //= docs/protocol.md#fd-16
    pub(crate) fn tell_outsider(&mut self, facts: &Facts, from: SocketAddr, head: &Head, out: &mut Outbox) {
        let interval = facts.timing().heartbeat_interval;
        while self.outsiders.front().is_some_and(|(_, at)| facts.now.since(*at) >= interval) {
            self.outsiders.pop_front();
        }
        let was_told = self.outsiders.iter().any(|(address, _)| *address == from);
        if was_told || self.outsiders.len() == OUTSIDERS_MAX || head.view == ViewId::NONE {
            return;
        }
        self.outsiders.push_back((from, facts.now));
        out.datagram_to(from, head.sender, DatagramBody::NotAMember { view: facts.view.id() });
    }

    /// What tells `joiner` that it is in the installed view: the view; or, where that is large and this member the coordinator, which
    /// of those that are `apt` can give it the view, another one each time.
    //= docs/protocol.md#lv-5
    pub(crate) fn welcome(
        &mut self,
        facts: &Facts,
        joiner: &MemberId,
        is_apt: &dyn Fn(&MemberId) -> bool,
    ) -> FrameBody {
        let members = &facts.view;
        if reach::spreads_views(&facts.view) && facts.is_coordinator() {
            let is_other = |id: &MemberId| !facts.is_me(id) && id != joiner;
            let mut places = (0..members.len()).map(|step| (self.giver_turn + step) % members.len());
            let giver = places.find(|place| {
                let id = &members.at(*place).member.id;
                is_other(id) && is_apt(id)
            });
            if let Some(place) = giver {
                let Member { id: giver, endpoint, .. } = *members.at(place).member;
                self.giver_turn = place + 1;
                return FrameBody::Admitted { view: facts.view.id(), giver, endpoint };
            }
        }
        FrameBody::Install(whole_view(facts, &facts.view))
    }

    /// Keeps the coordinator's connections open in a quiet cluster. Otherwise the next view would wait for a handshake with each member.
    //= docs/protocol.md#lv-7
    pub(crate) fn keep_connections(&mut self, facts: &Facts, out: &mut Outbox) {
        if reach::is_large(&facts.view)
            && facts.is_coordinator()
            && facts.now >= self.told_all_at + KEEP_OPEN_EVERY
        {
            self.told_all_at = facts.now;
            for member in facts.others() {
                out.frame(member.id, FrameBody::Installed { view: facts.view.id() });
            }
        }
    }

    /// Sends the change that made `next` of `old` to the members of `next`. Joiners get the whole view, or are told who has it.
    /// If this member is in `next`, it must have installed it.
    pub(crate) fn tell_decision(
        &mut self,
        facts: &Facts,
        (old, next): (&View, &View),
        decided: &Decided,
        is_suspect: &dyn Fn(&MemberId) -> bool,
        out: &mut Outbox,
    ) {
        self.told_all_at = facts.now;
        let is_in_next = next.contains(&facts.me.id);
        let mut joiners = 0;
        for m in next.records().filter(|m| !facts.is_me(&m.id)) {
            let body = if old.contains(&m.id) {
                FrameBody::Install(Installation::Changes(vec![decided.clone()]))
            } else if is_in_next {
                joiners += 1;
                //= docs/protocol.md#lv-5
                let is_crowd = joiners > JOINERS_PER_GIVER * (old.len() - 1);
                let may_give = |id: &MemberId| if is_crowd { old.is_holder(id) } else { old.contains(id) };
                self.welcome(facts, &m.id, &|id| may_give(id) && !is_suspect(id))
            } else {
                FrameBody::Install(whole_view(facts, next))
            };
            if is_in_next {
                out.frame(m.id, body);
            } else {
                out.frame_to(m.endpoint.check_addr, m.id.short(), body);
            }
        }
    }
}

fn whole_view(facts: &Facts, view: &View) -> Installation {
    Installation::Whole { view: Box::new(view.clone()), rest: facts.rest_ends.since(facts.now) }
}

/// Whether holders of a majority of the seats are known to have the installed view, or a newer one.
fn is_view_held(facts: &Facts) -> bool {
    planted!(LeaversLetGoEarly => return true);
    facts.view.is_majority(|id| facts.is_me(id) || facts.has_shown_view(id))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{frames, id, large_view, member};
    use crate::view::Change;

    //= docs/protocol.md#lv-5
    #[test]
    fn holders_give_a_crowd_its_view() {
        let old = large_view(4, 3, 3);
        let change =
            Change { joined: (4..104).map(|n| member(n).into()).collect(), ..Change::empty(&old, id(0)) };
        let next = old.apply(&change).unwrap();
        let (decided, mut out) = (Decided { change, digest: next.digest() }, Outbox::default());
        let facts = Facts::of(next.clone(), 0);
        ViewTransfer::default().tell_decision(&facts, (&old, &next), &decided, &|_| false, &mut out);
        let sent = frames(&mut out);
        let named = |n| {
            sent.iter()
                .filter(|(_, body)| matches!(body, FrameBody::Admitted { giver, .. } if *giver == id(n)))
                .count()
        };
        assert_eq!([1, 2, 3].map(named), [48, 48, 4]);
    }

    //= docs/protocol.md#lv-7
    #[test]
    fn a_large_views_coordinator_keeps_connections_open() {
        for (size, me, told) in [(129, 0, 128), (129, 1, 0), (128, 0, 0)] {
            let mut facts = Facts::of(large_view(size, 3, 3), me);
            let (mut views, mut out) = (ViewTransfer::default(), Outbox::default());
            let sent = [30_000, 59_999, 60_000].map(|millis| {
                views.keep_connections(facts.at(millis), &mut out);
                frames(&mut out).len()
            });
            assert_eq!(sent, [told, 0, told]);
        }
    }
}
