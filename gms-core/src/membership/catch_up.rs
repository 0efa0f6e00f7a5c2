//! Fetches views that this member has missed.
//!
//! Every message header carries the sender's view number. A higher number is only a hint: this
//! member waits briefly, requests the view from that sender, and then tries the others one by one.
//!
//! All members that it knows may have been replaced in the missed views. So it also sends the
//! request to a non-member that showed a higher number. The caller validates that response.
//!
//! A proposal can overtake the view that it builds on. It is buffered here until that view arrives.

use crate::facts::Facts;
use crate::io::outbox::Outbox;
use crate::member::{MemberId, ShortId};
use crate::message::FrameBody;
use crate::time::Timestamp;
use crate::view::ViewId;
use crate::view::reach;

use super::history::CHANGES_PER_RESPONSE;

use std::net::SocketAddr;
use std::time::Duration;

/// The delay before the first request, since the view is usually already on its way.
const REQUEST_DELAY: Duration = Duration::from_millis(20);

/// The limit on buffered frames: a removal vote request and a ballot from each of two proposers.
const EARLY_MAX: usize = 4;

/// What this member knows to be missing.
#[derive(Debug, Default)]
pub(crate) struct CatchUp {
    wanted: Option<MissingView>,
    attempt: usize,
    /// The address and id of a non-member that showed a higher number.
    non_member: Option<(SocketAddr, ShortId)>,
    /// Frames that arrived early, each with the view that it needs and its sender.
    early: Vec<(ViewId, MemberId, FrameBody)>,
}

#[derive(Debug)]
struct MissingView {
    /// The highest number seen. It may equal our own if a peer says that we were removed.
    shown: ViewId,
    /// The member that showed it.
    by: Option<MemberId>,
    next_request_at: Timestamp,
    awaits_response: bool,
}

impl CatchUp {
    /// Schedules a request, because a peer showed a higher number or said that we were removed.
    //= docs/protocol.md#vw-4
    pub(crate) fn note(&mut self, facts: &Facts, shown: ViewId, by: Option<MemberId>) {
        planted!(BehindForEver => return);
        let interval = facts.timing().heartbeat_interval;
        let next_request_at = facts.now
            + if facts.is_non_voter_in_large_view() { interval / 2 } else { REQUEST_DELAY.min(interval / 4) };
        match &mut self.wanted {
            Some(wanted) => {
                wanted.by = by.or(wanted.by);
                wanted.shown = wanted.shown.max(shown);
            }
            None => self.wanted = Some(MissingView { shown, by, next_request_at, awaits_response: false }),
        }
    }

    /// Schedules a request, because a non-member showed a higher number.
    pub(crate) fn note_non_member(&mut self, facts: &Facts, shown: ViewId, address: SocketAddr, id: ShortId) {
        self.non_member = Some((address, id));
        self.note(facts, shown, None);
    }

    /// Sends the first request without delay, because received changes have left a gap.
    pub(crate) fn request_now(&mut self, facts: &Facts, shown: ViewId, by: MemberId, out: &mut Outbox) {
        self.note(facts, shown, Some(by));
        if let Some(wanted) = &mut self.wanted
            && !wanted.awaits_response
        {
            wanted.next_request_at = facts.now;
        }
        self.handle_timeout(facts, out);
    }

    /// Asks the member that showed the number, then others in turn, until a view comes.
    //= docs/protocol.md#vw-18
    pub(crate) fn handle_timeout(&mut self, facts: &Facts, out: &mut Outbox) {
        let Some(wanted) = &mut self.wanted else { return };
        if wanted.next_request_at > facts.now {
            return;
        }
        wanted.next_request_at = facts.now + facts.timing().retry_interval();
        let held = facts.view.id();
        // A member this far behind gets a full view. In a large cluster it starts with its ring
        // neighbours, to keep that load off the voters.
        let is_far = wanted.shown.0.saturating_sub(held.0) > CHANGES_PER_RESPONSE as u64;
        let starts_near = reach::spreads_views(&facts.view) && is_far && !wanted.awaits_response;
        let shown_by = wanted.by.filter(|by| !starts_near && facts.view.contains(by) && !facts.is_me(by));
        let to = match shown_by {
            Some(by) => {
                wanted.by = None;
                Some(by)
            }
            None => {
                self.attempt += 1;
                round_robin(facts, self.attempt - 1)
            }
        };
        if wanted.awaits_response && !is_far {
            // The last request got no response, perhaps because that connection is cut. Our lease
            // would expire before we had tried the members one by one. So ask all voters
            // that have shown a newer view. `repeat_to` sends the request by datagram as well.
            let is_ahead = |id: &MemberId| facts.contacts.get(id).is_some_and(|r| r.newest_view() > held);
            for voter in facts.view.voters().filter(|m| Some(m.id) != to && is_ahead(&m.id)) {
                out.repeat_to(voter.id);
                out.frame(voter.id, FrameBody::ViewRequest { held });
            }
        }
        let is_repeated = std::mem::replace(&mut wanted.awaits_response, true);
        if let Some(to) = to {
            if is_repeated {
                out.repeat_to(to);
            }
            out.frame(to, FrameBody::ViewRequest { held });
        }
        if let Some((address, id)) = self.non_member {
            out.frame_to(address, id, FrameBody::ViewRequest { held });
        }
    }

    /// Buffers a proposer's request if it builds on the next view. Dropping it would cost a
    /// heartbeat interval, until the proposer retries.
    //= docs/protocol.md#vw-2
    pub(crate) fn keep_if_early(&mut self, installed: ViewId, from: MemberId, request: &FrameBody) {
        // These are a request for a vote to remove a silent member, and Paxos phases 1 and 2.
        let base = match request {
            FrameBody::RequestRemovalVote { base, .. } | FrameBody::RequestPromise { base, .. } => *base,
            FrameBody::RequestAccept { change, .. } => change.base,
            _ => return,
        };
        if base == installed.next() {
            self.keep_for_next_view(installed, from, request.clone());
        }
    }

    /// Keeps a frame that makes sense only in the next view, if there is room.
    pub(crate) fn keep_for_next_view(&mut self, installed: ViewId, from: MemberId, frame: FrameBody) {
        self.early.retain(|(base, ..)| *base > installed);
        if self.early.len() < EARLY_MAX {
            self.early.push((installed.next(), from, frame));
        }
    }

    /// Removes and returns the buffered frames that belong to the installed view.
    pub(crate) fn take_early(&mut self, facts: &Facts) -> Vec<(MemberId, FrameBody)> {
        let due = self.early.extract_if(.., |(base, ..)| *base <= facts.view.id());
        let open = due.filter(|(base, from, _)| *base == facts.view.id() && facts.view.contains(from));
        open.map(|(_, from, request)| (from, request)).collect()
    }

    /// When to ask.
    pub(crate) fn poll_timeout(&self) -> Option<Timestamp> {
        self.wanted.as_ref().map(|w| w.next_request_at)
    }

    /// Whether a request is outstanding, so that a full view may be accepted.
    pub(crate) fn is_requested(&self) -> bool {
        self.wanted.as_ref().is_some_and(|w| w.awaits_response)
    }

    /// Whether a request to this non-member is outstanding.
    pub(crate) fn is_requested_from(&self, non_member: ShortId) -> bool {
        self.is_requested() && self.non_member.is_some_and(|(_, id)| id == non_member)
    }

    /// Stops requesting once the missing view is installed.
    pub(crate) fn handle_view_installed(&mut self, installed: ViewId) {
        if self.wanted.as_ref().is_some_and(|w| w.shown <= installed) {
            self.wanted = None;
            self.non_member = None;
        }
    }
}

/// Picks another member round-robin, starting at the oldest, or in large views at our successor.
fn round_robin(facts: &Facts, attempt: usize) -> Option<MemberId> {
    let members = &facts.view;
    let me = facts.view.place(&facts.me.id)?;
    let others = members.len() - 1;
    if others == 0 {
        return None;
    }
    let first = if reach::spreads_views(&facts.view) { me } else { members.len() - 1 };
    let mut ring =
        (1..=members.len()).map(|step| (first + step) % members.len()).filter(|index| *index != me);
    ring.nth(attempt % others).map(|index| members.at(index).member.id)
}

#[cfg(test)]
mod tests;
