//! Lets a client renew all its *claims*, its requests for jobs and locks, in one long-polling request.
//!
//! A *session* remembers the claims, so requests and answers list only changes. A lost answer would thus lose
//! a change. So each request names the version of the last answer, and after a mismatch the client starts
//! over.
//!
//! A renewal passes through four types. The HTTP body, `RenewalRequest`, becomes a `gms_core::engine::roles::Renewal` for the
//! member's core. The core's result, `gms_core::engine::roles::Renewed`, becomes the HTTP answer, `Renewal`.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use axum::http::StatusCode;
use gms_api::{EndedClaim, Renewal, RenewalRequest, convert};
use gms_core::engine::roles::CLAIMS_MAX;
use gms_core::roles::ClaimId;
use gms_core::{ClaimError, ClientSession, Token, clock};
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use super::{Claims, REQUESTS_MAX, Rate};
use crate::problem::Problem;

/// A session ends after this many of its renewal periods without a successful renewal.
const IDLE_PERIODS_MAX: u32 = 8;

/// Holds a session between two renewals.
#[derive(Default)]
pub(super) struct Slot {
    /// A renewal takes it out. One that fails or is cancelled may have lost changes, and never puts it back.
    session: Mutex<Option<Session>>,
    /// Ends the long poll early, at the client's request.
    wake: Notify,
    /// Signals each successful renewal, which restarts the idle timeout.
    used: Notify,
}

struct Session {
    id: String,
    /// The same session in the member's core.
    handle: ClientSession,
    /// The number of answers so far. The client sends it back as `after`.
    version: u64,
    /// How soon the client must renew, and so the longest poll. It starts at zero, so the first answer is
    /// immediate.
    renew_within: Duration,
    /// The ids by which the client knows its claims.
    ids: BTreeMap<ClaimId, String>,
    rate: Rate,
}

impl Slot {
    fn session(&self) -> MutexGuard<'_, Option<Session>> {
        self.session.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Claims {
    /// Begins a session with its first renewal.
    pub(crate) async fn begin_session(
        &self,
        open: impl FnOnce() -> Result<ClientSession, ClaimError>,
        request: RenewalRequest,
    ) -> Result<Renewal, Problem> {
        if self.sessions.len() >= CLAIMS_MAX {
            let detail =
                format!("this member keeps at most {CLAIMS_MAX} sessions: renew each claim by itself");
            return Err(Problem::new(StatusCode::TOO_MANY_REQUESTS, detail).with_code("too_many_sessions"));
        }
        let slot = Arc::new(Slot::default());
        let entry = self.sessions.insert(Arc::clone(&slot))?;
        let session = Session {
            id: entry.id.clone(),
            handle: open()?,
            version: 0,
            renew_within: Duration::ZERO,
            ids: BTreeMap::new(),
            rate: Rate::default(),
        };
        let answer = self.renew(&slot, session, request).await?;
        let idle_timeout = Duration::from_millis(answer.renew_within_ms) * IDLE_PERIODS_MAX;
        tokio::spawn(async move {
            while timeout(idle_timeout, slot.used.notified()).await.is_ok() {}
            // This removes the session from `self.sessions`.
            drop(entry);
        });
        Ok(answer)
    }

    /// Renews a session whose client has seen its last answer.
    //= docs/protocol.md#cl-9
    pub(crate) async fn renew_session(&self, id: &str, request: RenewalRequest) -> Result<Renewal, Problem> {
        let slot = self.sessions.find(id).ok_or_else(unknown)?;
        let session = slot.session().take_if(|it| it.version == request.after).ok_or_else(unknown)?;
        self.renew(&slot, session, request).await
    }

    /// Ends the wait of a session's renewal, or of its next one.
    pub(crate) fn wake(&self, id: &str) {
        if let Some(slot) = self.sessions.find(id) {
            slot.wake.notify_one();
        }
    }

    async fn renew(
        &self,
        slot: &Slot,
        mut session: Session,
        request: RenewalRequest,
    ) -> Result<Renewal, Problem> {
        let (mut renewal, mut gone) = (gms_core::engine::roles::Renewal::new(clock::now()), Vec::new());
        session.rate.count(renewal.arrived, REQUESTS_MAX, "renewals of one session")?;
        let wait = request.wait_ms.map_or(Duration::MAX, Duration::from_millis).min(session.renew_within);
        // Only a request without changes waits for news.
        if request.claims.is_empty() && request.forget.is_empty() && !wait.is_zero() {
            tokio::select! {
                biased;
                () = slot.wake.notified() => {}
                () = session.handle.news() => {}
                () = sleep(wait) => {}
            }
        }
        for claim in request.forget.iter().filter_map(|id| self.find(id)) {
            session.ids.remove(&claim.id());
            renewal.forget.push(claim.id());
        }
        for listed in request.claims {
            let Some(claim) = self.find(&listed.id) else {
                gone.push(listed.id);
                continue;
            };
            // A turn is one period of owning a job or lock. The client names those that it holds by fencing token.
            let turns = listed.turns.into_iter().map(|turn| (turn.role, Token(turn.token)));
            renewal.claims.push((claim.id(), turns.collect()));
            session.ids.insert(claim.id(), listed.id);
        }
        let renewed = session.handle.renew(renewal).await?.ok_or_else(unknown)?;
        let answer = session.answer(renewed, gone);
        *slot.session() = Some(session);
        slot.used.notify_one();
        Ok(answer)
    }
}

impl Session {
    /// Builds the next HTTP answer. `gone` has the request's ids that name no claim, which count as expired.
    fn answer(&mut self, renewed: gms_core::engine::roles::Renewed, gone: Vec<String>) -> Renewal {
        (self.version, self.renew_within) = (self.version + 1, renewed.renew_within);
        let mut answer = convert::renewal(self.id.clone(), self.version, &renewed);
        let mut ends: BTreeMap<_, _> = gone.into_iter().map(|id| (id, ClaimError::Expired)).collect();
        for (claim, state) in renewed.claims {
            let id = self.ids.get(&claim).expect("the client has listed it").clone();
            match state {
                Ok(state) => answer.claims.push(convert::claim(id, state)),
                Err(why) => {
                    self.ids.remove(&claim);
                    ends.insert(id, why);
                }
            }
        }
        answer.ended = ends.into_iter().map(|(id, why)| ended(id, &why)).collect();
        answer
    }
}

fn ended(id: String, why: &ClaimError) -> EndedClaim {
    convert::ended_claim(id, Problem::from(why.clone()).status.as_u16(), why)
}

fn unknown() -> Problem {
    let detail = "the session has ended, or its last answer was lost: begin a new one that lists all claims";
    Problem::new(StatusCode::GONE, detail).with_code("unknown_session")
}
