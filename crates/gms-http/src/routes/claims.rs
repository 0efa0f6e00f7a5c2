//! The routes through which other programs take jobs and locks. `docs/reference/clients.md` specifies them.
//!
//! A client opens a *claim* for a *role*: a job, a lock or a group of shards. It polls until it is offered a
//! *turn*, a period of exclusive ownership with a fencing token. It renews the turn while it works, and then
//! releases it. These handlers parse and authorise the requests, and the core decides.

use std::time::Duration;

use axum::Json;
use axum::http::{StatusCode, header};
use axum::response::IntoResponse;
use gms_api::{
    Claim, ClaimQuery, ClaimRequest, Entry, Proof, ReleaseRequest, Released, Renewal, RenewalRequest, Report,
    TurnsRequest, Woken, convert,
};
use gms_core::engine::roles::CLAIMS_MAX;
use gms_core::member::is_name;
use gms_core::roles::{ClaimState, StoppedTurn, TurnSecret};
use gms_core::{ClaimError, ClientClaim, RoleOptions, Token, roles};

use super::call::Call;
use crate::claims::Definer;
use crate::connection::ConnectionState;
use crate::problem::Problem;
use crate::runs::Registration;

const SHAPE: &str = r#"send {"role": "NAME"}, {"lock": "NAME"} or {"shards": "NAME", "count": NUMBER}"#;
const RENEWAL_SHAPE: &str =
    r#"send {"claims": [{"id": "ID", "turns": []}]}, and then {"session": "ID", "after": VERSION}"#;
const REPORT_SHAPE: &str = r#"a report is {"unfit": "unhealthy"}, {"unfit": "pausing"}, or {} when fit"#;
const ENTRY_SHAPE: &str = "send token and after, with either start_ms, missed and next_ms, or only next_ms, \
                           or an outcome: timed_out, interrupted, or exited with an exit_code";

pub(super) async fn open(call: Call<ClaimRequest>) -> Result<Claim, Problem> {
    let mut request = call.body(SHAPE)?;
    request.report = request.report.take().map(|report| trusted(&call, report));
    call.app.claims.admit()?;
    // A *proof* is a socket that the client keeps open. Its close shows that the client has died.
    let death = request.proof.as_ref().map(|id| call.app.proofs.find(id)).transpose()?;
    let wanted = wanted(&request)?;
    let registration = register(&call, &request).await?;
    // `renew=true` accepts the offers at once.
    let renews = call.head.uri.query().is_some_and(|query| query.split('&').any(|it| it == "renew=true"));
    let app = call.into_app();
    // A client that hangs up during the wait drops the claim, and leaves the queue at once.
    //= docs/protocol.md#cl-6
    let (claim, state) = if renews {
        let patience = request.wait_ms.map_or(Duration::MAX, Duration::from_millis);
        app.control.claim_and_renew(wanted, patience).await?
    } else {
        let claim = app.control.claim(wanted).await?;
        let state = wait(&claim, request.wait_ms, ClaimState::ends_first_wait).await?;
        (claim, state)
    };
    // Through this channel, `define` later publishes the job's command.
    let definer = request.role.as_ref().map(|role| {
        let definer = Definer::default();
        app.runs.define(role, definer.subscribe());
        definer
    });
    let id = app.claims.insert(claim, death, registration, definer)?;
    Ok(convert::claim(id, state))
}

/// A job's name belongs to one user. This refuses the claims of others.
async fn register(
    call: &Call<ClaimRequest>,
    request: &ClaimRequest,
) -> Result<Option<Registration>, Problem> {
    let name = [&request.role, &request.lock, &request.shards].into_iter().flatten().next();
    // The core rejects an invalid name later.
    let Some(name) = name.filter(|name| is_name(name)) else { return Ok(None) };
    let party = call.caller.party(&call.app).await;
    call.app.runs.admit(name, request.lock.is_some(), party, call.caller.pid).await.map(Some)
}

fn wanted(request: &ClaimRequest) -> Result<roles::ClaimRequest, Problem> {
    let wrong = |detail: &str| Err(Problem::invalid(detail));
    let wanted = match (&request.role, &request.lock, &request.shards, request.count) {
        (Some(name), None, None, None) => roles::ClaimRequest::role(name),
        (None, Some(name), None, None) => roles::ClaimRequest::lock(name),
        (None, None, Some(_), _) if request.is_try => {
            return wrong("shards can't be tried: leave out \"try\"");
        }
        (None, None, Some(name), Some(count)) => roles::ClaimRequest::shards(name, count),
        _ => return wrong(&format!("a claim is for one role, lock or group: {SHAPE}")),
    };
    let wanted = wanted.options(options(request)?);
    Ok(if request.is_try { wanted.without_waiting() } else { wanted })
}

fn options(request: &ClaimRequest) -> Result<RoleOptions, Problem> {
    let report = read_report(request.report.clone().unwrap_or_default())?;
    let mut options = RoleOptions::new().priority(request.priority.unwrap_or(0)).report(report);
    if let Some(address) = &request.address {
        options = options.address(address);
    }
    if let Some(schedule) = &request.schedule {
        options = options.schedule(schedule);
    }
    if let Some(label) = &request.label {
        options = options.label(label);
    }
    if let Some(ms) = request.preempt_after_ms {
        options = options.preempt_after(Duration::from_millis(ms));
    }
    Ok(options)
}

/// Drops the crontab's version unless an operator sent it, because it can make the cluster forget jobs.
fn trusted<In>(call: &Call<In>, mut report: Report) -> Report {
    report.crontab.take_if(|_| !call.caller.is_operator);
    report
}

fn read_report(report: Report) -> Result<roles::Report, Problem> {
    convert::read_report(report).ok_or_else(|| Problem::invalid(REPORT_SHAPE))
}

pub(super) async fn report(call: Call<Report>) -> Result<Claim, Problem> {
    let (claim, report) =
        (call.app.claims.counted(&call.name)?, read_report(trusted(&call, call.body(REPORT_SHAPE)?))?);
    Ok(convert::claim(call.name, claim.report(report).await?))
}

pub(super) async fn publish(call: Call<gms_api::PublishRequest>) -> Result<Claim, Problem> {
    let (claim, request) = (call.app.claims.counted(&call.name)?, call.body(r#"send {"text": "TEXT"}"#)?);
    Ok(convert::claim(call.name, claim.publish(request.text).await?))
}

pub(super) async fn define(call: Call<gms_api::Definition>) -> Result<Claim, Problem> {
    let (claim, definition) =
        (call.app.claims.counted(&call.name)?, call.body(r#"send {"command": "TEXT"}"#)?);
    let (definer, state) = (call.app.claims.definer(&call.name), claim.state()?);
    let refusal = || Problem::invalid("locks and shards have no command: use a role");
    definer.ok_or_else(refusal)?.send_replace(definition);
    Ok(convert::claim(call.name, state))
}

pub(super) async fn propose(call: Call<Entry>) -> Result<Claim, Problem> {
    let claim = call.app.claims.counted(&call.name)?;
    let entry = convert::read_entry(&call.body(ENTRY_SHAPE)?);
    let entry = entry.ok_or_else(|| Problem::invalid(ENTRY_SHAPE))?;
    Ok(convert::claim(call.name, claim.propose(entry).await?))
}

pub(super) async fn read(call: Call<ClaimQuery>) -> Result<Claim, Problem> {
    let query = call.query("write ?after=VERSION&wait_ms=NUMBER")?;
    let claim = call.app.claims.counted(&call.name)?;
    // The client knows a claim's id, so the limit on unknown connections no longer applies.
    if let Some(connection) = call.head.extensions.get::<ConnectionState>() {
        connection.recognise();
    }
    let id = call.name.clone();
    // The request would hold a read buffer for the whole wait, as `Call::into_app` explains.
    drop(call);
    let state = wait(&claim, query.wait_ms, |state| state.version > query.after).await?;
    Ok(convert::claim(id, state))
}

/// Returns the state once it `is_news`, but early enough for the client to renew.
async fn wait(
    claim: &ClientClaim,
    wait_ms: Option<u64>,
    is_news: impl Fn(&ClaimState) -> bool,
) -> Result<ClaimState, ClaimError> {
    let mut state = claim.state()?;
    let wait = wait_ms.map_or(Duration::MAX, Duration::from_millis).min(state.renew_within);
    let mut over = std::pin::pin!(tokio::time::sleep(wait));
    while !is_news(&state) && !wait.is_zero() {
        tokio::select! {
            newer = claim.changed(state.version) => state = newer?,
            () = &mut over => break,
        }
    }
    Ok(state)
}

pub(super) async fn renew(call: Call<TurnsRequest>) -> Result<Claim, Problem> {
    let (claim, turns) = (call.app.claims.counted(&call.name)?, turns(&call)?);
    Ok(convert::claim(call.name, claim.renew(turns).await?))
}

pub(super) async fn renew_all(call: Call<RenewalRequest>) -> Result<Renewal, Problem> {
    let mut request = call.body(RENEWAL_SHAPE)?;
    let app = call.into_app();
    match request.session.take() {
        Some(id) => app.claims.renew_session(&id, request).await,
        None => app.claims.begin_session(|| app.control.session(), request).await,
    }
}

pub(super) async fn wake(call: Call) -> Result<Woken, Problem> {
    call.app.claims.wake(&call.name);
    Ok(Woken::default())
}

pub(super) async fn release(call: Call<TurnsRequest>) -> Result<Released, Problem> {
    let turns = turns(&call)?;
    let Some(claim) = call.app.claims.find(&call.name) else { return Ok(unknown_claim()) };
    claim.release(turns).await;
    Ok(Released::default())
}

fn unknown_claim() -> Released {
    let mut answer = Released::default();
    answer.unknown_claim = Some(true);
    answer
}

pub(super) async fn release_by_secret(call: Call<ReleaseRequest>) -> Result<Released, Problem> {
    let mut turns = Vec::new();
    for turn in call.body(r#"send {"turns": [{"role": "NAME", "token": NUMBER, "secret": "SECRET"}]}"#)?.turns
    {
        let secret = TurnSecret::from_hex(&turn.secret).ok_or_else(|| {
            let detail = "a secret has 32 hexadecimal digits: send the one that came with the turn";
            Problem::invalid(detail)
        })?;
        turns.push(StoppedTurn::new(turn.role, Token(turn.token), secret));
    }
    if !call.app.control.release_by_secret(turns).await? {
        let detail =
            format!("a member passes on at most {CLAIMS_MAX} releases at a time: try again, or use another");
        return Err(Problem::new(StatusCode::TOO_MANY_REQUESTS, detail).with_code("too_many_requests"));
    }
    Ok(Released::default())
}

fn turns(call: &Call<TurnsRequest>) -> Result<Vec<(String, Token)>, Problem> {
    let request = call.body(r#"send {"turns": [{"role": "NAME", "token": NUMBER}]}"#)?;
    Ok(request.turns.into_iter().map(|turn| (turn.role, Token(turn.token))).collect())
}

pub(super) async fn close(call: Call) -> Result<Released, Problem> {
    let Some(claim) = call.app.claims.find(&call.name) else { return Ok(unknown_claim()) };
    claim.close().await;
    Ok(Released::default())
}

pub(super) async fn open_proof(mut call: Call) -> Result<impl IntoResponse, Problem> {
    let mut proof = Proof::default();
    proof.id = call.app.proofs.open(call.head.extensions.remove(), &call.body)?;
    // This frees the connection's place and buffers. The socket stays open, so that its close shows the
    // client's death.
    Ok(([(header::CONNECTION, "close")], Json(proof)))
}
