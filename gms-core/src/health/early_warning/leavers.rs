//! Spreads the news of a leave without a view, which may have to wait for a lost coordinator's removal.
//!
//! Each message of a leaver has the flag `leaving`. A member notes who sends it, and followers avoid those
//! peers. In a sparse view, the leaver also sends heartbeats to peers that its rounds leave out.

use std::collections::BTreeMap;

use crate::facts::Facts;
use crate::facts::contacts::Contact;
use crate::io::outbox::Outbox;
use crate::member::MemberId;
use crate::time::Timestamp;
use crate::view::reach;

use super::respond;

/// For how many member timeouts the flag counts. By then the leaver has stopped, and is removed or quiet.
const FLAG_TIMEOUTS: u32 = 2;

/// The peers that say that they leave, and whom this member has told of its own leave.
#[derive(Debug, Default)]
pub(super) struct Leavers {
    /// When each last said so. It stays after its removal, because a reader may still have the older view.
    heard: BTreeMap<MemberId, Timestamp>,
    needs_handshakes: bool,
    /// Our first round as a leaver.
    leaves_since: Option<Timestamp>,
    has_told_all: bool,
}

impl Leavers {
    pub(super) fn new(needs_handshakes: bool) -> Self {
        Self { needs_handshakes, ..Self::default() }
    }

    pub(super) const fn heard(&self) -> &BTreeMap<MemberId, Timestamp> {
        &self.heard
    }

    /// Notes the flag. No incarnation takes it back, so a message without it was only sent earlier.
    //= docs/protocol.md#fd-44
    pub(super) fn handle_contact(&mut self, contact: &Contact) {
        if contact.fresh && contact.flags.leaving {
            self.heard.insert(contact.from, contact.at);
        }
    }

    /// Forgets old flags, and announces our own leave. Call it with each round of heartbeats.
    pub(super) fn handle_round(&mut self, facts: &Facts, out: &mut Outbox) {
        let limit = facts.timing().member_timeout * FLAG_TIMEOUTS;
        self.heard.retain(|_, at| facts.now.since(*at) < limit);
        if facts.leaving {
            self.announce(facts, out);
        }
    }

    //= docs/protocol.md#fd-44
    fn announce(&mut self, facts: &Facts, out: &mut Outbox) {
        let (view, timing) = (&facts.view, facts.timing());
        let since = *self.leaves_since.get_or_insert(facts.now);
        let me = view.place(&facts.me.id).expect("a member installs only views that contain it");
        let Some(recipients) = reach::recipients(view, me) else { return };

        let is_view_late = facts.now.since(since) >= timing.heartbeat_interval / 2;
        // If hundreds leave together, each must not send to all the others.
        let leaves_alone = !self.heard.keys().any(|id| view.contains(id));
        let tells_all = is_view_late && leaves_alone && !self.needs_handshakes && !self.has_told_all;
        self.has_told_all |= tells_all;
        for index in (0..view.len()).filter(|index| *index != me && !recipients.contains(index)) {
            let peer = facts.contacts.at(index);
            // These include the followed members, whose polls have also opened a connection.
            let may_poll = reach::is_medium(view) && peer.is_heard(facts.now, timing.member_timeout);
            if tells_all || may_poll {
                respond(peer.id(), out);
            }
        }
    }
}
