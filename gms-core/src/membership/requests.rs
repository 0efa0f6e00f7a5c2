//! Pending requests for a view change: to leave, remove a member, update a record, and so on.
//!
//! Requests have no response message. The sender ([`OwnRequests`]) repeats each until it installs a
//! view that fulfils it. So requests survive a coordinator's crash.
//!
//! A coordinator may also be alive but do nothing. Retries therefore go to all voters. Each keeps
//! the request with its age ([`OpenRequests`]), and takes over if it stays open for too long.
//!
//! A "record" is one member's entry in the view. Its `version` counts that member's updates, and is
//! unrelated to the wire version, which is the version of the network protocol.

use std::mem::{Discriminant, discriminant};
use std::sync::Arc;

use crate::facts::Facts;
use crate::io::outbox::Outbox;
use crate::member::{Member, MemberId, NAME_BYTES_MAX};
use crate::message::{ChangeRequest, FrameBody, UnfinishedReason};
use crate::roles::Move;
use crate::seeds::{SeedChange, SeedName};
use crate::time::Timestamp;
use crate::view::{Expelled, View};

/// The limit on stored requests per kind, so that they fit one change. Leaves are small and exempt.
/// The sender of a dropped request retries.
const PER_KIND_MAX: usize = 256;
/// Longest reason of a removal, in bytes; the rest is cut off. All removals of one change have to
/// fit its frame.
const REASON_BYTES_MAX: usize = 512;

impl ChangeRequest {
    /// Whether `from` may send this request. Only a member itself may leave or update its record.
    pub(crate) fn may_come_from(&self, from: &MemberId) -> bool {
        match self {
            Self::Leave(member) => member == from,
            Self::Update(record) => record.id == *from && record.fault().is_none(),
            Self::Remove(_) | Self::ChangeSeeds { .. } | Self::MoveRole(_) | Self::Unfinished { .. } => true,
        }
    }

    /// Whether the request is still unfulfilled in `view`.
    fn is_open(&self, view: &View) -> bool {
        match self {
            Self::Leave(member) => view.contains(member),
            Self::Remove(expelled) => view.contains(&expelled.member),
            Self::Update(record) => {
                view.member(&record.id).is_some_and(|old| record.is_newer_than(old.version))
            }
            Self::ChangeSeeds { change, .. } => view.seeds().changed(change).is_some(),
            Self::MoveRole(wanted) => wanted.is_open(view),
            Self::Unfinished { base, .. } => *base == view.id(),
        }
    }

    /// Returns the request's key. A newer request replaces an older one with the same key.
    fn subject(&self) -> (Discriminant<Self>, Option<MemberId>, &str) {
        let (member, role) = match self {
            Self::Leave(member) => (Some(*member), ""),
            Self::Remove(expelled) => (Some(expelled.member), ""),
            Self::Update(record) => (Some(record.id), ""),
            Self::MoveRole(wanted) => (None, wanted.role.as_str()),
            Self::ChangeSeeds { .. } | Self::Unfinished { .. } => (None, ""),
        };
        (discriminant(self), member, role)
    }

    /// Whether this is a record update that `newer` has overtaken.
    fn is_older_than(&self, newer: &Self) -> bool {
        matches!((self, newer), (Self::Update(one), Self::Update(newer)) if newer.is_newer_than(one.version))
    }

    /// Truncates the request's texts to what a change can carry.
    fn within_bounds(mut self) -> Self {
        if let Self::Remove(Expelled { reason, by, .. }) = &mut self {
            for (text, max) in [(reason, REASON_BYTES_MAX), (by, NAME_BYTES_MAX)] {
                text.truncate(text.floor_char_boundary(max));
                text.shrink_to_fit();
            }
        }
        self
    }
}

/// Requests that no view has answered yet, and when each was first made.
#[derive(Debug, Default)]
pub(crate) struct OpenRequests(Vec<(Timestamp, ChangeRequest)>);

impl OpenRequests {
    /// Stores a request unless it is already fulfilled. A replacement keeps the original's age.
    pub(crate) fn add(&mut self, facts: &Facts, request: ChangeRequest) {
        if !request.is_open(&facts.view) {
            return;
        }
        let request = request.within_bounds();
        if let Some((_, known)) = self.0.iter_mut().find(|(_, known)| known.subject() == request.subject()) {
            if !request.is_older_than(known) {
                *known = request;
            }
            return;
        }
        let (kind, is_short) = (discriminant(&request), matches!(request, ChangeRequest::Leave(_)));
        if is_short || self.find(|known| (discriminant(known) == kind).then_some(())).count() < PER_KIND_MAX {
            self.0.push((facts.now, request));
        }
    }

    /// Forgets what the installed view has answered.
    pub(crate) fn handle_view_installed(&mut self, facts: &Facts) {
        self.0.retain(|(_, request)| request.is_open(&facts.view));
        if facts.me.stores_seeds() && facts.view.seeds().stamp() == facts.view.token() {
            // The seed list (the set of voters) is stamped with the token of the view that decided
            // it, so this view has changed it. Drop any seed change that was meant for the old
            // list. Members that don't store the list on disk lose such a request anyway, when the
            // operator restarts them with the new list.
            self.0.retain(|(_, request)| !matches!(request, ChangeRequest::ChangeSeeds { .. }));
        }
    }

    /// Forgets the moves of the roles that have got another target since the view `old`.
    pub(crate) fn drop_overtaken_moves(&mut self, facts: &Facts, old: &View) {
        let is_overtaken = |request: &ChangeRequest| matches!(request, ChangeRequest::MoveRole(wanted) if wanted.is_overtaken(old, &facts.view));
        self.0.retain(|(_, request)| !is_overtaken(request));
    }

    /// Who wants to leave, in the order of asking.
    pub(crate) fn leavers(&self) -> impl Iterator<Item = MemberId> {
        self.find(|request| if let ChangeRequest::Leave(member) = request { Some(*member) } else { None })
    }

    /// Who is to be expelled.
    pub(crate) fn removals(&self) -> impl Iterator<Item = &Expelled> {
        self.find(|request| if let ChangeRequest::Remove(expelled) = request { Some(expelled) } else { None })
    }

    /// New records of members.
    pub(crate) fn updates(&self) -> impl Iterator<Item = &Arc<Member>> {
        self.find(|request| if let ChangeRequest::Update(record) = request { Some(record) } else { None })
    }

    /// Requests to move a role (a job or lock) to another member.
    pub(crate) fn moves(&self) -> impl Iterator<Item = &Move> {
        self.find(|request| if let ChangeRequest::MoveRole(wanted) = request { Some(wanted) } else { None })
    }

    /// The change of the seed list that is wanted, and the seeds confirmed for it.
    pub(crate) fn seeds(&self) -> Option<(&SeedChange, &[SeedName])> {
        let mut seeds = self.find(|request| match request {
            ChangeRequest::ChangeSeeds { change, confirmed } => Some((change, &confirmed[..])),
            _ => None,
        });
        seeds.next()
    }

    /// Whether a member needs a new view, even an empty one, to clear leftover votes.
    pub(crate) fn is_finish_due(&self) -> bool {
        self.find(|request| matches!(request, ChangeRequest::Unfinished { .. }).then_some(()))
            .next()
            .is_some()
    }

    /// Returns when the oldest open request was made.
    pub(crate) fn oldest(&self) -> Option<Timestamp> {
        self.0.iter().map(|(since, _)| *since).min()
    }

    /// Whether nothing waits.
    pub(crate) const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    fn find<'a, T>(&'a self, pick: impl Fn(&'a ChangeRequest) -> Option<T>) -> impl Iterator<Item = T> {
        self.0.iter().filter_map(move |(_, request)| pick(request))
    }
}

/// This member's own requests and their retry timers.
#[derive(Debug, Default)]
pub(crate) struct OwnRequests {
    open: OpenRequests,
    /// When to ask next.
    retry_at: Option<Timestamp>,
    /// When to send to all voters (`View::voters`). A new view does not reset this timer. Busy
    /// locks cause a stream of views, which would keep it from ever firing.
    all_at: Option<Timestamp>,
    /// The version of the record that last changed its tags or its drain.
    news_version: Option<u32>,
}

impl OwnRequests {
    /// Adds a request, to be sent at once.
    //= docs/protocol.md#vw-14
    //= docs/protocol.md#vw-15
    //= docs/protocol.md#ro-8
    //= docs/protocol.md#st-12
    pub(crate) fn start(&mut self, facts: &Facts, request: ChangeRequest) {
        self.open.add(facts, request);
        self.retry_at = Some(facts.now);
    }

    /// Returns this member's record, including any pending update.
    pub(crate) fn record<'a>(&'a self, facts: &'a Facts) -> &'a Member {
        self.open.updates().next().map_or(&facts.me, |record| record)
    }

    /// Applies `change` to this member's record, and requests an update if the result differs.
    pub(crate) fn amend(&mut self, facts: &Facts, change: impl FnOnce(&mut Member)) {
        let mut record = self.record(facts).clone();
        change(&mut record);
        if record != *self.record(facts) {
            self.update(facts, record);
        }
    }

    /// Requests an update to the next version of `record`, even if its content is unchanged.
    pub(crate) fn update(&mut self, facts: &Facts, mut record: Member) {
        record.version = record.version.wrapping_add(1);
        let before = self.record(facts);
        if record.tags != before.tags || record.drains != before.drains {
            self.news_version = Some(record.version);
        }
        self.start(facts, ChangeRequest::Update(Arc::new(record)));
    }

    /// Whether the view lacks the last change of this member's tags or drain. Equal content would prove
    /// nothing, because a change and its reversal may both be under way.
    pub(crate) fn has_pending_news(&self, facts: &Facts) -> bool {
        let lacks = |version: u32| version.wrapping_sub(facts.me.version).cast_signed() > 0;
        self.pending().is_some() && self.news_version.is_some_and(lacks)
    }

    /// Returns the pending record, and since when an update has been pending.
    pub(crate) fn pending(&self) -> Option<(Timestamp, &Member)> {
        self.open.0.iter().find_map(|(since, request)| match request {
            ChangeRequest::Update(record) => Some((*since, &**record)),
            _ => None,
        })
    }

    /// Requests a view to clear the votes of an unfinished decision. `None` withdraws the request.
    //= docs/protocol.md#vw-23
    pub(crate) fn set_unfinished(&mut self, facts: &Facts, why: Option<UnfinishedReason>) {
        planted!(UnfinishedUnsaid => return);
        let request = why.map(|why| ChangeRequest::Unfinished { base: facts.view.id(), why });
        match request {
            Some(request) if self.open.is_finish_due() => self.open.add(facts, request),
            Some(request) => self.start(facts, request),
            None => self.open.0.retain(|(_, request)| !matches!(request, ChangeRequest::Unfinished { .. })),
        }
    }

    /// Sends the open requests: first to `coordinator`, then to all voters once per retry interval.
    //= docs/protocol.md#st-8
    pub(crate) fn handle_timeout(&mut self, facts: &Facts, coordinator: MemberId, out: &mut Outbox) {
        if self.retry_at.is_none_or(|at| at > facts.now) {
            return;
        }
        self.retry_at = (!self.open.is_empty()).then(|| facts.now + facts.timing().retry_interval());
        let sends_to_all = self.all_at.is_some_and(|at| at <= facts.now);
        if sends_to_all || self.open.is_empty() || self.all_at.is_none() {
            self.all_at = self.retry_at;
        }
        self.retry_at = self.retry_at.min(self.all_at);
        for to in facts.view.voters().map(|m| m.id).filter(|id| sends_to_all || *id == coordinator) {
            self.send_request(facts, to, out);
        }
    }

    fn send_request(&self, facts: &Facts, to: MemberId, out: &mut Outbox) {
        let has_update = self.open.updates().next().is_some();
        for (since, request) in &self.open.0 {
            let is_early = facts.now.since(*since) < facts.timing().retry_interval();
            if !is_early {
                // This is a retry, so send it by datagram as well as on the stream.
                out.repeat_to(to);
            }
            // Briefly hold a leave back behind a record update. The update may say that we have
            // stopped working on our roles, which spares their next owners a wait.
            if !(has_update && is_early && matches!(request, ChangeRequest::Leave(_))) {
                let request = match request {
                    ChangeRequest::Update(record) if !facts.is_me(&to) => {
                        ChangeRequest::Update(facts.view.shorten_record(record))
                    }
                    _ => request.clone(),
                };
                out.frame(to, FrameBody::Request(request));
            }
        }
    }

    /// When to repeat.
    pub(crate) const fn poll_timeout(&self) -> Option<Timestamp> {
        self.retry_at
    }

    pub(crate) fn drop_overtaken_moves(&mut self, facts: &Facts, old: &View) {
        self.open.drop_overtaken_moves(facts, old);
    }

    /// Drops the requests that the new view fulfils, and schedules the others to be sent again.
    pub(crate) fn handle_view_installed(&mut self, facts: &Facts) {
        self.open.handle_view_installed(facts);
        if self.record(facts).wire.newest < facts.view.wire_versions().oldest {
            // Our pending update lowers the newest wire version that we offer, but another member
            // now requires a newer one. No view could include that update, or the later ones that
            // build on it. So go back to the wire version in our installed record.
            self.amend(facts, |me| me.wire.newest = facts.me.wire.newest);
        }
        if self.open.is_empty() {
            self.all_at = None;
        }
        self.retry_at = (!self.open.is_empty()).then_some(facts.now);
    }
}

#[cfg(test)]
mod tests;
