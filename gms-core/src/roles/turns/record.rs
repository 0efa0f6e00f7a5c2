//! Builds the role requests in this member's record, its entry in the view.
//!
//! The record is the way to request a role, and also to release one. A request names the newest
//! turn (term of ownership) that the member has given up, and a missing request means that all work
//! on the role has stopped. Publishing a record takes consensus on a new view, so one is built only
//! if something changed. Each request is encoded once, and again only after it was touched.
//!
//! A request is for one role, or for a *group* of numbered roles (*shards*). Its *candidates* are
//! the programs that would do the work: the member's own application, or its clients.
//!
//! The hard case is a record that is still in flight. A view may yet accept it, so its replacement
//! must not request anything that it gave up.

use std::collections::{BTreeMap, BTreeSet};

use crate::member::Member;
use crate::model::roles::candidacy::Candidacy;
use crate::model::roles::crontab::CRONTAB_PREFIX;
use crate::model::roles::request::{
    ROLE_REQUESTS_MAX, RequestDetails, RequestKind, RoleRequest, ShardsRequest, shard_names, shard_of,
};
use crate::model::roles::scope::{COMPARED_MAX, Scope};
use crate::model::roles::secret::TurnKey;
use crate::model::small_map::SmallMap;
use crate::model::token::Token;
use crate::roles::limits::next_requests_max;
use crate::time::Timestamp;
use crate::wire::roles::v2::{self, EncodedDetails};

use super::{RequestOptions, TurnFacts, Turns, Wanted};

/// The pieces from which the next record is put together.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct RecordDraft {
    /// The roles whose pieces may be out of date.
    pub(super) stale: Scope,
    pieces: Pieces,
    /// Whether the member's newest record has all pieces.
    is_sent: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
struct Pieces {
    singles: BTreeMap<String, EncodedRequest>,
    groups: BTreeMap<String, EncodedRequest>,
    updates: BTreeMap<String, Vec<u8>>,
}

/// What a record says about one role or group.
#[derive(Clone, PartialEq, Eq, Debug)]
struct EncodedRequest {
    request: RoleRequest,
    kind: RequestKind,
    details: EncodedDetails,
    /// The details for a crowded record, if they differ.
    brief: Option<EncodedDetails>,
    /// Whether any candidate has options or a report.
    is_described: bool,
    has_trouble: bool,
}

impl Turns {
    /// Returns this member's next record, or `None` if `sent` already has its requests. Call
    /// [`Turns::follow`] first, and send the result.
    //= docs/protocol.md#ro-2
    //= docs/protocol.md#ro-5
    pub(crate) fn next_record(
        &mut self,
        now: Timestamp,
        facts: &TurnFacts<'_>,
        sent: &Member,
    ) -> Option<Member> {
        self.update_draft(now, facts);
        // Without requests, the mark would only cost two views.
        let has_right_mark = sent.is_damped() == (self.is_damped(now) && !sent.roles.is_empty());
        if self.draft.is_sent && has_right_mark && facts.pending.is_none() {
            return None;
        }
        let Pieces { singles, groups, updates } = &self.draft.pieces;
        let mut list: Vec<_> =
            singles.values().chain(groups.values()).map(|it| (it.request.clone(), it)).collect();
        if let Some(pending) = facts.pending {
            list.retain_mut(|(request, encoded)| narrow(request, encoded.kind, pending));
        }
        defer_new_requests(
            &mut list,
            facts.view.member(&facts.me)?,
            next_requests_max(facts.view, &facts.me),
        );
        let is_complete = facts.pending.is_none() && list.len() == singles.len() + groups.len();
        let (requests, encoded_requests): (Vec<_>, Vec<_>) = list.into_iter().unzip();
        let bytes = v2::join_requests(&choose_details(&encoded_requests), updates.values());
        // The key for clients' release secrets travels with the request, so it costs no extra view.
        let key = if encoded_requests.iter().any(|it| it.kind.is_client) { self.key() } else { None };
        let is_damped = self.is_damped(now) && !requests.is_empty();
        self.draft.is_sent = is_complete;
        let is_sent = requests.len() == sent.roles.len()
            && sent.is_damped() == is_damped
            && sent.request_details() == bytes.as_deref()
            && requests.iter().zip(&sent.roles).all(|(request, sent)| request.is_covered_by(sent))
            && sent.extension::<TurnKey>() == key;
        if is_sent {
            return None;
        }
        let mut record = sent.with_bare_requests(requests);
        record.set_extension(key.as_ref());
        record.set_damped(is_damped);
        record.set_request_details(bytes);
        Some(record)
    }

    /// Returns the requests to send with a join, so that the admitting view seldom needs a
    /// correction.
    pub(crate) fn join_requests(&self) -> Vec<RoleRequest> {
        // They must reach the view together with the mark of the damping.
        if self.damping_ends.is_some() {
            return Vec::new();
        }
        let is_able = |wanted: &Wanted| wanted.is_wanted && wanted.turn.is_none();
        let singles = self.roles.keys().filter_map(|role| self.single_request(role, is_able));
        let groups = self.groups.keys().filter_map(|name| self.group_request(name, is_able, |_, _| false));
        // A join has no details of requests, so those with options follow after it.
        let is_bare = |requested_as: &RequestOptions| {
            requested_as.kind == RequestKind::default() && requested_as.options.candidate.is_plain()
        };
        singles
            .chain(groups)
            .filter(|request| self.requested.get(&request.role).is_none_or(is_bare))
            .take(ROLE_REQUESTS_MAX)
            .collect()
    }

    /// Encodes the stale pieces again.
    fn update_draft(&mut self, now: Timestamp, facts: &TurnFacts<'_>) {
        let Scope::Named(stale) = self.draft.stale.take() else {
            self.draft.pieces = self.all_pieces(now, facts);
            self.draft.is_sent = false;
            return;
        };
        let names: BTreeSet<&str> =
            stale.iter().flat_map(|role| [role.as_str(), self.request_name(role)]).collect();
        for name in names {
            let single = self.encode_single(now, facts, name);
            let group = self.encode_group(now, facts, name);
            let update = self.updates.get(name).map(|update| v2::update_bytes(name, update));
            let RecordDraft { pieces, is_sent, .. } = &mut self.draft;
            *is_sent &= !replace(&mut pieces.singles, name, single);
            *is_sent &= !replace(&mut pieces.groups, name, group);
            *is_sent &= !replace(&mut pieces.updates, name, update);
        }
        if self.roles.len() <= COMPARED_MAX {
            debug_assert_eq!(self.draft.pieces, self.all_pieces(now, facts));
        }
    }

    fn all_pieces(&self, now: Timestamp, facts: &TurnFacts<'_>) -> Pieces {
        let by_name = |encoded: EncodedRequest| (encoded.request.role.clone(), encoded);
        let singles = self.roles.keys().filter_map(|role| self.encode_single(now, facts, role));
        let groups = self.groups.keys().filter_map(|name| self.encode_group(now, facts, name));
        let updates =
            self.updates.iter().map(|(role, update)| (role.clone(), v2::update_bytes(role, update)));
        Pieces {
            singles: singles.map(by_name).collect(),
            groups: groups.map(by_name).collect(),
            updates: updates.collect(),
        }
    }

    fn encode_single(&self, now: Timestamp, facts: &TurnFacts<'_>, role: &str) -> Option<EncodedRequest> {
        Some(self.encode(self.single_request(role, |wanted| wanted.is_able(now, facts))?))
    }

    fn encode_group(&self, now: Timestamp, facts: &TurnFacts<'_>, name: &str) -> Option<EncodedRequest> {
        let is_given_up =
            |role: &str, done| facts.view.turn_of(&facts.me, role).is_some_and(|turn| turn <= done);
        Some(self.encode(self.group_request(name, |wanted| wanted.is_able(now, facts), is_given_up)?))
    }

    /// Returns the request for `role`, if this member can own it and no group covers it.
    fn single_request(&self, role: &str, is_able: impl Fn(&Wanted) -> bool) -> Option<RoleRequest> {
        let wanted =
            self.roles.get(role).filter(|wanted| is_able(wanted) && self.request_name(role) == role)?;
        Some(RoleRequest { role: role.to_owned(), done: wanted.done, shards: None })
    }

    /// Returns the request for a group. `is_given_up` says whether the view still names a turn that
    /// was given up.
    fn group_request(
        &self,
        name: &str,
        is_able: impl Fn(&Wanted) -> bool,
        is_given_up: impl Fn(&str, Token) -> bool,
    ) -> Option<RoleRequest> {
        let group = self.groups.get(name)?;
        let mut done = Token::NONE;
        let mut shards = ShardsRequest { count: group.count, ..ShardsRequest::default() };
        for (shard, role, wanted) in self.shards_of(name) {
            if !is_able(wanted) {
                shards.busy.push(shard);
            } else if wanted.turn.is_none() && is_given_up(role, wanted.done) {
                shards.given_up.push(shard);
                done = wanted.done.max(done);
            }
        }
        if group.is_closed {
            // A closed group takes no new shards. Mark all but its current ones as busy, so they go
            // to other members.
            let works_on = |shard: &u16| self.roles.get(&format!("{name}/{shard}")).is_some_and(&is_able);
            shards.busy = (0..shards.count).filter(|shard| !works_on(shard)).collect();
        }
        Some(RoleRequest { role: name.to_owned(), done, shards: Some(shards) })
    }

    /// Returns the number, name and state of each shard of `group` that this member has owned.
    fn shards_of<'a>(&'a self, group: &'a str) -> impl Iterator<Item = (u16, &'a str, &'a Wanted)> {
        let own =
            self.roles.range(shard_names(group)).filter(move |(role, _)| self.request_name(role) == group);
        own.filter_map(|(role, wanted)| Some((shard_of(role)?.1, role.as_str(), wanted)))
    }

    /// Adds the details to a request.
    //= docs/protocol.md#ro-13
    //= docs/protocol.md#wr-10
    fn encode(&self, request: RoleRequest) -> EncodedRequest {
        let kind = self.kind(&request.role);
        let mut details = RequestDetails::default();
        if let Some(requested) = self.requested.get(&request.role) {
            details.is_service = requested.options.is_service;
            details.weight = (request.shards.is_some() && requested.weight > 1).then_some(requested.weight);
            details.addresses = self.addresses(&request, requested);
            let candidates = requested.candidacies();
            if candidates.iter().any(|candidacy| *candidacy != Candidacy::default()) {
                details.candidates = Some(candidates.to_vec());
            }
        }
        let encoded = EncodedDetails::new(kind, &details);
        let candidates = details.candidates.take();
        let is_described = candidates.is_some();
        let has_trouble = candidates.iter().flatten().any(|it| it.report.findings.troubles != 0);
        details.candidates = candidates.as_deref().map(shortened);
        let brief = (details.candidates != candidates).then(|| EncodedDetails::new(kind, &details));
        EncodedRequest { request, kind, details: encoded, brief, is_described, has_trouble }
    }

    /// Returns a request's published addresses, each with the shards and turns that it applies to.
    //= docs/protocol.md#ro-12
    fn addresses(
        &self,
        request: &RoleRequest,
        requested: &RequestOptions,
    ) -> Vec<(String, Vec<(u16, Token)>)> {
        let roles: Vec<(u16, &Wanted)> = match &request.shards {
            None => self.roles.get(&request.role).map(|wanted| (0, wanted)).into_iter().collect(),
            Some(_) => self.shards_of(&request.role).map(|(shard, _, wanted)| (shard, wanted)).collect(),
        };
        let mut by_address: SmallMap<&str, Vec<(u16, Token)>> = SmallMap::new();
        for (shard, wanted) in roles {
            if let Some(turn) = wanted.turn.filter(|turn| turn.ended.is_none())
                && let Some(address) = wanted.address.as_ref().or(requested.options.address.as_ref())
            {
                by_address.entry(address).or_default().push((shard, turn.token));
            }
        }
        by_address.into_iter().map(|(address, turns)| (address.to_owned(), turns)).collect()
    }
}

impl Wanted {
    /// Whether the application is a candidate for this role.
    fn is_able(&self, now: Timestamp, facts: &TurnFacts<'_>) -> bool {
        let Some(turn) = self.turn else { return self.is_wanted };
        // An application that still works for an earlier incarnation is no candidate. Neither is one
        // that has not stopped in time after its turn ended.
        let timeout = facts.view.timing().removal_silence();
        turn.me == facts.me && turn.ended.is_none_or(|ended| now.since(ended) < timeout)
    }
}

/// Sets or removes a piece. Returns whether it has changed.
fn replace<T: PartialEq>(pieces: &mut BTreeMap<String, T>, name: &str, piece: Option<T>) -> bool {
    if pieces.get(name) == piece.as_ref() {
        return false;
    }
    match piece {
        Some(piece) => pieces.insert(name.to_owned(), piece),
        None => pieces.remove(name),
    };
    true
}

/// Returns the first two candidates, without their descriptive texts.
fn shortened(candidates: &[Candidacy]) -> Vec<Candidacy> {
    let mut kept = candidates[..candidates.len().min(2)].to_vec();
    for Candidacy { label, report, .. } in &mut kept {
        *label = None;
        report.detail = None;
        report.findings.user = None;
        planted!(TroublesGoWithDetails => report.findings.troubles = 0);
    }
    kept
}

/// Picks the details of each request. A view must fit into one message, so among many requests most
/// are brief.
//= docs/protocol.md#ro-13
fn choose_details<'a>(encoded_requests: &[&'a EncodedRequest]) -> Vec<&'a EncodedDetails> {
    let is_crowded = encoded_requests.iter().filter(|it| it.is_described).count() > ROLE_REQUESTS_MAX;
    let is_crontab = |encoded: &EncodedRequest| encoded.request.role.starts_with(CRONTAB_PREFIX);
    // Up to `ROLE_REQUESTS_MAX` crontab roles keep their details, which are the only way for status
    // reports to show an error in a crontab file.
    let mut crontabs = 0..ROLE_REQUESTS_MAX;
    // Jobs with a trouble on their host get the places that the crontabs leave, because only the
    // detail says what went wrong there.
    let mut troubled = encoded_requests.iter().filter(|it| is_crontab(it)).count()..ROLE_REQUESTS_MAX;
    let mut chosen = Vec::with_capacity(encoded_requests.len());
    for &encoded in encoded_requests {
        let keeps_all = !(is_crowded && encoded.is_described)
            || (is_crontab(encoded) && crontabs.next().is_some())
            || (encoded.has_trouble && troubled.next().is_some());
        chosen.push(encoded.brief.as_ref().filter(|_| !keeps_all).unwrap_or(&encoded.details));
    }
    chosen
}

/// Reduces `request` so that it requests no more than `pending`. Returns whether anything is left.
//= docs/protocol.md#ro-4
fn narrow(request: &mut RoleRequest, kind: RequestKind, pending: &Member) -> bool {
    let Some(index) = pending.request_index(request.key()) else { return false };
    if let (Some(shards), Some(sent)) = (&mut request.shards, &pending.roles[index].shards) {
        if shards.count != sent.count {
            return false;
        }
        let busy: BTreeSet<u16> = shards.busy.iter().chain(&sent.busy).copied().collect();
        shards.busy = busy.into_iter().collect();
    }
    pending.kind_at(index).is_client == kind.is_client
}

/// Leaves new requests beyond `limit` for a later record. Those in the view stay, because a missing
/// request means that the work has stopped.
//= docs/protocol.md#ro-10
fn defer_new_requests(list: &mut Vec<(RoleRequest, &EncodedRequest)>, in_view: &Member, limit: usize) {
    if list.len() <= limit {
        return;
    }
    let is_known = |request: &RoleRequest| in_view.request_index(request.key()).is_some();
    let mut room = list.iter().filter(|(request, _)| is_known(request)).count()..limit;
    list.retain(|(request, _)| is_known(request) || room.next().is_some());
}
