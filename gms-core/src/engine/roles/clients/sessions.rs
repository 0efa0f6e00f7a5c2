//! Sessions let a client renew many claims (its registrations for roles) with one request.
//!
//! A client keeps a *turn* (one term of ownership) by naming its role and fencing token in each
//! renewal. A crontab may have a thousand claims, too many to renew one by one. So the member
//! remembers which turns the client last named for each claim. Requests and responses then carry
//! only the changes. A request may also wait for updates, as a long poll.
//!
//! If a response omits a claim, the client assumes that its turns were extended. So the client must
//! see every response, and a session ends when another one takes any of its claims.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::model::roles::claim::{ClaimId, ClaimState};
use crate::model::roles::refusals::ClaimError;
use crate::model::small_map::SmallMap;
use crate::model::token::Token;
use crate::node::Node;
use crate::time::Timestamp;

use super::Clients;
use super::claim::time_to_give;

/// Names a session. The driver (the caller that does the I/O) picks it, and uses it once.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct SessionId(pub u64);

/// What a client changes in its session with a renewal.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Renewal {
    /// When the request reached the member, before any long poll. The granted time counts from
    /// then.
    pub arrived: Timestamp,
    /// Claims that join the session or name other turns, each with all turns to renew.
    pub claims: Vec<(ClaimId, Vec<(String, Token)>)>,
    /// Claims that leave the session.
    pub forget: Vec<ClaimId>,
}

impl Renewal {
    /// A renewal that changes nothing.
    pub const fn new(arrived: Timestamp) -> Self {
        Self { arrived, claims: Vec::new(), forget: Vec::new() }
    }
}

/// The response to a [`Renewal`]. A client that misses one must start a new session.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Renewed {
    /// The time given to the named turns of all claims that are not in `claims`.
    pub valid_for: Option<Duration>,
    /// How soon the client should renew.
    pub renew_within: Duration,
    /// The cluster's wall-clock time, which decides when runs are due.
    pub cluster_time_ms: Option<u64>,
    /// The claims that the renewal listed or that have changed. Those with an error have left the
    /// session.
    pub claims: Vec<(ClaimId, Result<ClaimState, ClaimError>)>,
}

#[derive(Debug, Default)]
pub(super) struct Sessions {
    open: SmallMap<SessionId, Session>,
    /// The session of each claim, and the turns that it renews.
    named: SmallMap<ClaimId, (SessionId, Vec<(String, Token)>)>,
    /// The open sessions that got updates since the driver last polled.
    woken: BTreeSet<SessionId>,
}

#[derive(Debug, Default)]
struct Session {
    claims: BTreeSet<ClaimId>,
    /// The claims for the next response, with the reason if they have ended.
    updates: BTreeMap<ClaimId, Option<ClaimError>>,
    /// Until this time, a response with updates does not renew the unchanged claims.
    fresh_until: Option<Timestamp>,
    /// Whether another session has taken one of its claims. Further responses would wrongly extend
    /// that claim.
    is_replaced: bool,
}

impl Sessions {
    /// Notes that a claim has changed or ended.
    pub(super) fn note(&mut self, claim: ClaimId, end: Option<ClaimError>) {
        let Some(&(id, _)) = self.named.get(&claim) else { return };
        self.session(id).updates.insert(claim, end);
        self.woken.insert(id);
    }

    fn add(&mut self, id: SessionId, claim: ClaimId, turns: Vec<(String, Token)>) {
        if let Some(&(old, _)) = self.named.get(&claim)
            && old != id
        {
            self.remove(old, claim);
            self.session(old).is_replaced = true;
            self.woken.insert(old);
        }
        self.named.insert(claim, (id, turns));
        let session = self.session(id);
        session.claims.insert(claim);
        session.updates.entry(claim).or_default();
    }

    fn remove(&mut self, id: SessionId, claim: ClaimId) {
        let session = self.session(id);
        session.updates.remove(&claim);
        if session.claims.remove(&claim) {
            self.named.remove(&claim);
        }
    }

    fn session(&mut self, id: SessionId) -> &mut Session {
        self.open.get_mut(&id).expect("only an open session has claims")
    }
}

impl Clients {
    pub(crate) fn open_session(&mut self, id: SessionId) {
        let known = self.sessions.open.insert(id, Session::default());
        assert!(known.is_none(), "the caller uses each id once");
    }

    pub(crate) fn close_session(&mut self, id: SessionId) {
        self.sessions.woken.remove(&id);
        for claim in self.sessions.open.remove(&id).unwrap_or_default().claims {
            self.sessions.named.remove(&claim);
        }
    }

    /// Whether a renewal of this session has nothing to wait for.
    pub fn has_news(&self, id: SessionId) -> bool {
        self.sessions.open.get(&id).is_none_or(|session| session.is_replaced || !session.updates.is_empty())
    }

    pub(crate) fn poll_woken_session(&mut self) -> Option<SessionId> {
        self.sessions.woken.pop_first()
    }

    //= docs/protocol.md#cl-9
    pub(crate) fn renew_session(
        &mut self,
        now: Timestamp,
        node: &mut Node,
        id: SessionId,
        renewal: Renewal,
    ) -> Option<Renewed> {
        if self.sessions.open.get(&id)?.is_replaced {
            return None;
        }
        for claim in renewal.forget {
            self.sessions.remove(id, claim);
        }
        for (claim, turns) in renewal.claims {
            self.sessions.add(id, claim, turns);
        }
        let (arrived, session) = (renewal.arrived.min(now), self.sessions.session(id));
        let mut updates = std::mem::take(&mut session.updates);
        let (due, valid_for): (Vec<ClaimId>, _) = if !updates.is_empty() && Some(now) < session.fresh_until {
            // In a burst of updates, don't visit every claim for each response.
            (updates.keys().copied().collect(), None)
        } else {
            let time = time_to_give(arrived, node);
            session.fresh_until = Some(arrived + time / 16);
            (session.claims.iter().copied().collect(), Some(time))
        };
        let mut claims = Vec::new();
        for claim in due {
            let updates = updates.remove(&claim);
            match self.renew_named((arrived, now), node, claim) {
                // Unchanged and fully extended, so the response omits the claim.
                Ok((_, true)) if updates.is_none() => {}
                Ok((state, _)) => claims.push((claim, Ok(state))),
                Err(why) => {
                    self.sessions.remove(id, claim);
                    claims.push((claim, Err(updates.flatten().unwrap_or(why))));
                }
            }
        }
        let (renew_within, cluster_time_ms) = (node.member_timeout() / 4, node.cluster_time_ms(now));
        Some(Renewed { valid_for, renew_within, cluster_time_ms, claims })
    }

    /// Renews a claim of a session. Also returns whether every named turn was extended, because a
    /// turn can expire without an update.
    fn renew_named(
        &mut self,
        times: (Timestamp, Timestamp),
        node: &mut Node,
        claim: ClaimId,
    ) -> Result<(ClaimState, bool), ClaimError> {
        let (id, named) = self.sessions.named.get_mut(&claim).expect("it is in a session");
        let (id, mut named) = (*id, std::mem::take(named));
        let state = self.renew_from(times, node, claim, &named)?;
        let extended = state.turns.iter().filter(|turn| turn.valid_for.is_some());
        let is_whole = extended.clone().count() == named.len();
        if !is_whole {
            named = extended.map(|turn| (turn.role.clone(), turn.token)).collect();
        }
        self.sessions.named.insert(claim, (id, named));
        Ok((state, is_whole))
    }
}
