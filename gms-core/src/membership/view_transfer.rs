//! Sends views to members, joiners and removed processes.
//!
//! A peer that is slightly behind gets the changes that it missed. Others get the full view. In a
//! large cluster that would overload the coordinator, so it refers each joiner to another member,
//! the "giver", chosen round-robin.
//!
//! A leaver stops as soon as it learns of its removal, and its vote is lost with it. So it gets
//! the view only after a majority of the voters has installed it.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::time::Duration;

use crate::facts::Facts;
use crate::io::ReplyHandle;
use crate::io::outbox::Outbox;
use crate::member::{Member, MemberId};
use crate::message::{DatagramBody, Decided, FrameBody, Header, Installation};
use crate::time::Timestamp;
use crate::view::reach;
use crate::view::{View, ViewId};

use super::history::History;

/// The most non-members that get a `NotAMember` per heartbeat interval. Each gets at most one.
const OUTSIDERS_MAX: usize = 64;
/// Half of the time after which transports close an idle connection.
const KEEP_OPEN_EVERY: Duration = Duration::from_secs(30);
/// From this round trip on, a connection's delay outweighs the work of an extra frame.
const DISTANT: Duration = Duration::from_millis(2);
/// The most joiners per view that are referred to one non-voter, since over QUIC each costs it a
/// handshake. Further joiners go to the voters, which they have already contacted.
const JOINERS_PER_GIVER: usize = 4;

/// The log of recent changes, and the state that spreads and limits transfers.
#[derive(Debug, Default)]
pub(crate) struct ViewTransfer {
    pub(crate) history: History,
    /// The index in the view at which the search for the next giver starts.
    next_giver: usize,
    /// The recent recipients of `NotAMember`, with the send times.
    outsiders: VecDeque<(SocketAddr, Timestamp)>,
    /// When this member last sent a frame to all others.
    broadcast_at: Option<Timestamp>,
}

impl ViewTransfer {
    /// Returns the changes since view `held` if the log can supply them, or else the full view.
    pub(crate) fn changes_since(&self, facts: &Facts, held: ViewId) -> Installation {
        let changes = self.history.since(held, &facts.view);
        changes.map_or_else(|| whole_view(facts, &facts.view), Installation::Changes)
    }

    /// Brings a member with view `held` up to date. A large full view is sent only on request.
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
    pub(crate) fn respond_to_member(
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

    /// Responds to a non-member's view request, so that it learns of its removal.
    //= docs/protocol.md#vw-18
    pub(crate) fn respond_to_non_member(
        &self,
        facts: &Facts,
        (header, reply): (&Header, ReplyHandle),
        held: ViewId,
        out: &mut Outbox,
    ) {
        //= docs/protocol.md#vw-3
        let is_leaver = header.flags.leaving || self.history.has_just_left(header.sender);
        let may_know = !is_leaver || is_view_held(facts);
        if held != ViewId::NONE && held < facts.view.id() && may_know {
            out.reply(reply, header.sender, FrameBody::Install(self.changes_since(facts, held)));
        }
    }

    /// Sends `NotAMember` to a non-member that still sends datagrams as a member.
    //= docs/protocol.md#fd-16
    pub(crate) fn notify_non_member(
        &mut self,
        facts: &Facts,
        from: SocketAddr,
        header: &Header,
        out: &mut Outbox,
    ) {
        let interval = facts.timing().heartbeat_interval;
        while self.outsiders.front().is_some_and(|(_, at)| facts.now.since(*at) >= interval) {
            self.outsiders.pop_front();
        }
        let was_notified = self.outsiders.iter().any(|(address, _)| *address == from);
        if was_notified || self.outsiders.len() == OUTSIDERS_MAX || header.view == ViewId::NONE {
            return;
        }
        self.outsiders.push_back((from, facts.now));
        out.datagram_to(from, header.sender, DatagramBody::NotAMember { view: facts.view.id() });
    }

    /// Returns the message that admits `joiner`: the full view, or a referral to the next giver
    /// for which `is_apt` holds.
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
            let mut indexes = (0..members.len()).map(|step| (self.next_giver + step) % members.len());
            let giver = indexes.find(|index| {
                let id = &members.at(*index).member.id;
                is_other(id) && is_apt(id)
            });
            if let Some(index) = giver {
                let Member { id: giver, endpoint, .. } = *members.at(index).member;
                self.next_giver = index + 1;
                return FrameBody::Admitted { view: facts.view.id(), giver, endpoint };
            }
        }
        FrameBody::Install(whole_view(facts, &facts.view))
    }

    /// Sends keep-alives from a large cluster's coordinator. Otherwise the next view after a quiet
    /// period would wait for a handshake with each member.
    //= docs/protocol.md#lv-7
    pub(crate) fn keep_connections(&mut self, facts: &Facts, out: &mut Outbox) {
        if reach::is_large(&facts.view)
            && facts.is_coordinator()
            && facts.now >= self.broadcast_at.unwrap_or_default() + KEEP_OPEN_EVERY
        {
            self.greet_all(facts, facts.others(), out);
        }
    }

    /// Connects to the distant members, since this one is about to propose the removal of `dead`.
    ///
    /// A successor has no connections yet, and a coordinator's are closed after a quiet minute.
    //= docs/protocol.md#fd-43
    pub(crate) fn open_connections(&mut self, facts: &Facts, dead: &MemberId, out: &mut Outbox) {
        if self.broadcast_at.is_some_and(|at| facts.now < at + KEEP_OPEN_EVERY) {
            return;
        }
        let is_distant = |member: &&Member| {
            facts.contacts.get(&member.id).and_then(|it| it.link().rtt()).is_some_and(|rtt| rtt >= DISTANT)
        };
        let survivors = facts.others().filter(|member| member.id != *dead);
        self.greet_all(facts, survivors.filter(is_distant), out);
    }

    /// Sends `members` a frame that asks for nothing.
    fn greet_all<'a>(&mut self, facts: &Facts, members: impl Iterator<Item = &'a Member>, out: &mut Outbox) {
        self.broadcast_at = Some(facts.now);
        for member in members {
            out.frame(member.id, FrameBody::Installed { view: facts.view.id() });
        }
    }

    /// Announces the change from `old` to `next`. Joiners get the full view or a referral.
    /// If this member is in `next`, it must have installed it.
    pub(crate) fn announce_decision(
        &mut self,
        facts: &Facts,
        (old, next): (&View, &View),
        decided: &Decided,
        is_suspect: &dyn Fn(&MemberId) -> bool,
        out: &mut Outbox,
    ) {
        self.broadcast_at = Some(facts.now);
        let is_in_next = next.contains(&facts.me.id);
        // A member of the last view may still be fetching it, and would leave the joiner without an answer.
        let has_a_view = |id: &MemberId| facts.has_shown_any_view(id) && old.contains(id);
        let mut joiners = 0;
        for m in next.records().filter(|m| !facts.is_me(&m.id)) {
            let body = if old.contains(&m.id) {
                FrameBody::Install(Installation::Changes(vec![decided.clone()]))
            } else if is_in_next {
                joiners += 1;
                // Once the joiners exceed a share for every old member, use only voters.
                //= docs/protocol.md#lv-5
                let is_crowd = joiners > JOINERS_PER_GIVER * (old.len() - 1);
                let may_give = |id: &MemberId| has_a_view(id) && (!is_crowd || old.is_voter(id));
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

/// Packs the full view. It comes with what remains of a new cluster's startup grace period, in
/// which there are no leases.
pub(super) fn whole_view(facts: &Facts, view: &View) -> Installation {
    Installation::Whole {
        view: Box::new(view.clone()),
        startup_grace: facts.startup_grace_ends.since(facts.now),
    }
}

/// Whether a majority of the voters is known to have the installed view or a newer one.
fn is_view_held(facts: &Facts) -> bool {
    planted!(LeaversLetGoEarly => return true);
    facts.view.is_majority(|id| facts.is_me(id) || facts.has_shown_view(id))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::*;

    /// How many of 100 joiners go to members 1 to 3, of which the coordinator has `heard` some. Two of them vote.
    fn referrals(heard: &[u8]) -> [usize; 3] {
        let old = large_view(4, 3, 3);
        let joined = (4..104).map(|n| member(n).into()).collect();
        let (next, decided) = decided(&old, Change { joined, ..Change::empty(&old, id(0)) });
        let (mut facts, mut out) = (Facts::of(View::clone(&next), 0), Outbox::default());
        heard.iter().for_each(|n| facts.hears(1, *n, 1));
        ViewTransfer::default().announce_decision(&facts, (&old, &next), &decided, &|_| false, &mut out);
        let sent = frames(&mut out);
        let givers = sent.iter().filter_map(pick!((_, FrameBody::Admitted { giver, .. }) => *giver));
        let named = |n| givers.clone().filter(|giver| *giver == id(n)).count();
        [1, 2, 3].map(named)
    }

    //= docs/protocol.md#lv-5
    #[test]
    fn voters_give_a_crowd_its_view() {
        assert_eq!(referrals(&[1, 2, 3]), [48, 48, 4]);
    }

    //= docs/protocol.md#lv-5
    #[test]
    fn a_member_without_a_view_gives_none() {
        assert_eq!(referrals(&[1, 2]), [50, 50, 0]);
    }

    //= docs/protocol.md#fd-43
    #[test]
    fn a_checker_connects_to_the_distant_survivors_once() {
        let mut facts = Facts::of(view_with(5, 3, timing()), 1);
        for (member, micros) in [(0, 80_000), (2, 80_000), (3, 200), (4, 2_000)] {
            let record = facts.contacts.get_mut(&id(member)).unwrap();
            record.link_mut().measure_rtt(Duration::from_micros(micros));
        }
        let (mut views, mut out) = (ViewTransfer::default(), Outbox::default());
        let sent = [1_000, 30_999, 31_000].map(|millis| {
            views.open_connections(facts.at(millis), &id(0), &mut out);
            frames(&mut out).len()
        });
        assert_eq!(sent, [2, 0, 2]);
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
