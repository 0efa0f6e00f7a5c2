//! A simulated client: a program outside the cluster that takes distributed locks through a member.
//!
//! A client can outlive its member, so it holds a lock (a *role*) only until a deadline. It keeps
//! renewing its request at the member on its host, and each answer says how much longer it may
//! work. One unbroken period of holding the lock is a *turn*.
//!
//! The client obeys the protocol, but works until the last moment that is allowed. A deadline that
//! is too generous therefore shows as two overlapping `Work` records, which an invariant rejects.

pub(crate) mod job;

use std::collections::BTreeMap;
use std::time::Duration;

use gms_core::engine::roles::TurnDeadline;
use gms_core::roles::{ClaimId, ClaimRequest, ClaimState, StoppedTurn, TurnSecret};
use gms_core::{Timestamp, Token};
use serde::{Deserialize, Serialize};

use crate::clock::Clock;
use crate::network::Host;
use job::{JOB, Job};

/// The prefix of every role name that a client asks for.
pub(crate) const PREFIX: &str = "client-";
/// The role of `Takes::Role`.
pub(crate) const ROLE: &str = "client-role";
/// The number of *shards*: a group of locks that the cluster spreads evenly over the clients.
const SHARDS: u16 = 12;

/// What a client asks for. All clients compete for the same role, lock and shards.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Takes {
    /// One role, which all such clients compete for.
    #[default]
    Role,
    /// The lock, again and again.
    Lock,
    /// The lock, without waiting for it.
    TryLock,
    /// A lock with a new name each time.
    NewLocks,
    /// Its share of twelve shards.
    Shards,
    /// A role with a schedule, a priority and a health check that fails now and then.
    Job,
}

/// A period in which a client worked, or could have if it had not been frozen.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Work {
    /// The client, numbered in the order of their starts.
    pub client: usize,
    /// The role, lock or shard.
    pub role: String,
    /// The turn's fencing token.
    pub token: Token,
    /// When the work began, in true simulated time.
    pub began: Timestamp,
    /// When it ended, or will end unless the client gets more time.
    pub ends: Timestamp,
}

/// A turn that a client knows of.
#[derive(Debug)]
struct Turn {
    deadline: TurnDeadline,
    /// When the client will stop of its own accord, in true simulated time.
    done_at: Timestamp,
    /// The turn's index in the list of all `Work`, once work has begun.
    work: Option<usize>,
    /// Lets the client release the lock through any member, if its own has died.
    secret: Option<TurnSecret>,
}

/// One client's state.
///
/// A client that takes jobs leaves its calls to a real `Worker`. This struct then holds only its
/// clock and the faults that affect it.
#[derive(Debug, Default)]
pub(crate) struct Client {
    number: usize,
    /// The host of its member.
    pub(crate) host: Host,
    pub(crate) takes: Takes,
    /// The state of a `Takes::Job` client. `None` for other clients, and for a worker that runs its
    /// host's crontab.
    pub(crate) job: Option<Job>,
    pub(crate) hold: Option<Duration>,
    pub(crate) clock: Clock,
    pub(crate) is_alive: bool,
    pub(crate) frozen_until: Timestamp,
    pub(crate) cut_until: Timestamp,
    /// Until when only its renewals reach the member on its host.
    pub(crate) refused_until: Timestamp,
    /// The longest time that a message takes to or from its member.
    pub(crate) delay: Duration,
    /// The open request for a role (its *claim*), and the newest version of its state seen so far.
    pub(crate) claim: Option<(ClaimId, u64)>,
    turns: BTreeMap<(ClaimId, String, Token), Turn>,
    /// The newest turn of each role that it has released. A late answer may still name it.
    released: BTreeMap<String, Token>,
    /// Turns that ran out of time or ended after their claim was lost. The client has yet to
    /// release them by presenting each turn's secret, which any member accepts.
    pub(crate) stopped: Vec<StoppedTurn>,
}

impl Client {
    pub(crate) fn new(number: usize, host: Host, takes: Takes, hold: Option<Duration>, clock: Clock) -> Self {
        Self { number, host, takes, hold, clock, is_alive: true, ..Self::default() }
    }

    /// The role name that the client asks for, or the prefix if it uses several.
    pub(crate) const fn name(&self) -> &'static str {
        match self.takes {
            Takes::Role => ROLE,
            Takes::Lock | Takes::TryLock => "client-lock",
            Takes::NewLocks => "client-new",
            Takes::Shards => "client-shard",
            Takes::Job => JOB,
        }
    }

    pub(crate) fn request(&self, id: ClaimId) -> ClaimRequest {
        match self.takes {
            Takes::Role | Takes::Job => ClaimRequest::role(self.name()),
            Takes::Lock => ClaimRequest::lock(self.name()),
            Takes::TryLock => ClaimRequest::lock(self.name()).without_waiting(),
            Takes::NewLocks => ClaimRequest::lock(format!("{}-{}", self.name(), id.0)),
            Takes::Shards => ClaimRequest::shards(self.name(), SHARDS),
        }
    }

    /// The turns to name in a renewal.
    pub(crate) fn turns(&self) -> Vec<(String, Token)> {
        self.turns.keys().map(|(_, role, token)| (role.clone(), *token)).collect()
    }

    /// Applies the member's report on the claim. Returns whether it offers a new turn.
    ///
    /// `sent` is when the client asked, by its own clock. Work that has to stop goes on until
    /// `stops_at`.
    pub(crate) fn hear(
        &mut self,
        (sent, now, stops_at): (Timestamp, Timestamp, Timestamp),
        state: &ClaimState,
        all: &mut Vec<Work>,
    ) -> bool {
        let Some((id, _)) = self.claim.filter(|(_, version)| *version <= state.version) else { return false };
        self.claim = Some((id, state.version));
        let (known, local) = (self.turns.len(), self.clock.local(now));
        for told in state.turns.iter().filter(|told| self.released.get(&told.role) < Some(&told.token)) {
            let (deadline, done_at) = (TurnDeadline::default(), Timestamp::FAR_FUTURE);
            let new = Turn { deadline, done_at, work: None, secret: told.secret };
            self.turns.entry((id, told.role.clone(), told.token)).or_insert(new);
        }
        for ((_, role, token), turn) in &mut self.turns {
            let told = state.turns.iter().find(|told| (&told.role, &told.token) == (role, token));
            if told.is_none_or(|told| told.handover_asked) {
                turn.done_at = turn.done_at.min(stops_at);
            }
            let Some(time) = told.and_then(|told| told.valid_for) else { continue };
            turn.deadline.extend(sent, local, time);
            let remaining = turn.deadline.remaining(local);
            if remaining.is_zero() {
                turn.done_at = now;
                continue;
            }
            let work = *turn.work.get_or_insert_with(|| {
                turn.done_at = self.hold.map_or(turn.done_at, |hold| turn.done_at.min(now + hold));
                let (role, token) = (role.clone(), *token);
                all.push(Work { client: self.number, role, token, began: now, ends: now });
                all.len() - 1
            });
            all[work].ends = self.clock.world(local + remaining);
        }
        self.turns.len() > known
    }

    /// Whether it runs, and reaches its member without delay.
    pub(crate) fn is_well(&self, now: Timestamp) -> bool {
        self.can_renew(now) && now >= self.refused_until
    }

    /// The same for its renewals alone.
    pub(crate) fn can_renew(&self, now: Timestamp) -> bool {
        self.is_alive && self.delay.is_zero() && now >= self.frozen_until.max(self.cut_until)
    }

    /// Drops the claim, because it has ended or the client dies. All work stops by `stops_at`.
    pub(crate) fn lose_claim(&mut self, stops_at: Timestamp) {
        self.claim = None;
        self.turns.values_mut().for_each(|turn| turn.done_at = turn.done_at.min(stops_at));
    }

    pub(crate) fn die(&mut self, now: Timestamp, all: &mut [Work]) {
        self.is_alive = false;
        self.lose_claim(now);
        self.finish(now, all);
    }

    /// When it finishes its next turn.
    pub(crate) fn done_at(&self) -> Timestamp {
        self.turns.values().map(|turn| turn.done_at).min().unwrap_or(Timestamp::FAR_FUTURE)
    }

    /// Stops the work that is done or out of time, and returns the turns to release.
    pub(crate) fn finish(&mut self, now: Timestamp, all: &mut [Work]) -> Vec<(ClaimId, String, Token)> {
        let mut finished = Vec::new();
        self.turns.retain(|key, turn| {
            let work = turn.work.map(|work| &mut all[work]);
            let goes_on = now < turn.done_at && work.as_ref().is_none_or(|work| now < work.ends);
            if !goes_on {
                if now < turn.done_at || self.claim.is_none_or(|(id, _)| id != key.0) {
                    self.stopped.extend(turn.secret.map(|secret| StoppedTurn::new(&key.1, key.2, secret)));
                }
                work.into_iter().for_each(|work| work.ends = work.ends.min(now));
                let newest = self.released.entry(key.1.clone()).or_default();
                *newest = key.2.max(*newest);
                finished.push(key.clone());
            }
            goes_on
        });
        finished
    }
}
