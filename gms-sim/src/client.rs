//! A program that takes turns through a member. It obeys the rules for clients, and uses all the time that they allow.

pub(crate) mod job;

use std::collections::BTreeMap;
use std::time::Duration;

use gms_core::clients::{ClaimId, ClaimRequest, ClaimState, StoppedTurn, TurnDeadline, TurnSecret};
use gms_core::{Timestamp, Token};
use serde::{Deserialize, Serialize};

use crate::clock::Clock;
use crate::network::Host;
use job::{JOB, Job};

/// All names that clients ask for begin with this.
pub(crate) const PREFIX: &str = "client-";
/// How many shards clients share.
const SHARDS: u16 = 12;

/// What a client asks for. All clients compete for the same role, lock and shards.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Takes {
    /// The role.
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
    /// The token of the turn.
    pub token: Token,
    /// When it began, in the world's time.
    pub began: Timestamp,
    /// When it ended, or will end unless the client gets more time.
    pub ends: Timestamp,
}

/// A turn that a client knows of.
#[derive(Debug)]
struct Turn {
    deadline: TurnDeadline,
    /// When it will have finished by itself, in the world's time.
    done_at: Timestamp,
    /// Its place in the record of all work, once it has begun.
    work: Option<usize>,
    secret: Option<TurnSecret>,
}

/// One client. If it takes jobs, a worker makes its calls, and this has only its clock and its troubles.
#[derive(Debug, Default)]
pub(crate) struct Client {
    number: usize,
    /// The host of its member.
    pub(crate) host: Host,
    pub(crate) takes: Takes,
    /// `None` also for a worker that follows its host's crontab.
    pub(crate) job: Option<Job>,
    pub(crate) hold: Option<Duration>,
    pub(crate) clock: Clock,
    pub(crate) is_alive: bool,
    pub(crate) frozen_until: Timestamp,
    pub(crate) cut_until: Timestamp,
    /// The longest time that a message takes to or from its member.
    pub(crate) delay: Duration,
    /// Its claim, and the newest version of that which it has seen.
    pub(crate) claim: Option<(ClaimId, u64)>,
    turns: BTreeMap<(ClaimId, String, Token), Turn>,
    /// The newest turn of each role that it has released. A late answer may still name it.
    released: BTreeMap<String, Token>,
    /// The turns that it has finished without a claim or out of time, and has yet to release by their secrets.
    pub(crate) stopped: Vec<StoppedTurn>,
}

impl Client {
    pub(crate) fn new(number: usize, host: Host, takes: Takes, hold: Option<Duration>, clock: Clock) -> Self {
        Self { number, host, takes, hold, clock, is_alive: true, ..Self::default() }
    }

    /// The name that it asks for, or what all such names begin with.
    pub(crate) const fn name(&self) -> &'static str {
        match self.takes {
            Takes::Role => "client-role",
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

    /// Takes a state of its claim, for which it asked at `sent` on its clock. It needs until `stops_at` to end its work in a turn.
    /// Returns whether there is a new offer.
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
        self.is_alive && self.delay.is_zero() && now >= self.frozen_until.max(self.cut_until)
    }

    /// Its claim has ended, or it dies: all its work stops by `stops_at`.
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
