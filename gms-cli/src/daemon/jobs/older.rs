//! Reports the result of a job's run to a member that may have an older release.
//!
//! Members up to 0.1.3 reject unknown fields and outcomes. After a rejection, the request is sent without
//! them.

use gms_api::client::{Client, Error, ErrorKind};
use gms_api::{Entry, PastRun, RunOutput};

/// Those members are told `interrupted`, which is no success either.
const NEWER_OUTCOMES: [&str; 2] = ["killed", "cancelled"];

/// Whether the member lacks the route, or can't read the request.
pub(super) const fn is_too_new(error: &Error) -> bool {
    matches!(&error.kind, ErrorKind::Refused(problem) if matches!(problem.status, 404 | 422))
}

pub(super) async fn propose(client: &Client, claim: &str, entry: Entry) -> Result<(), Error> {
    let mut plain = entry.clone();
    plain.took_ms = None;
    plain.outcome.iter_mut().for_each(|outcome| simplify(outcome, &mut plain.exit_code));
    let differs = plain != entry;
    match client.propose(claim, entry).await {
        Err(error) if differs && is_too_new(&error) => client.propose(claim, plain).await.map(drop),
        answer => answer.map(drop),
    }
}

pub(super) async fn keep_run(client: &Client, role: &str, kept: &RunOutput) -> Result<PastRun, Error> {
    match client.keep_run(role, kept.clone()).await {
        Err(error) if NEWER_OUTCOMES.contains(&kept.run.outcome.as_str()) && is_too_new(&error) => {
            let mut plain = kept.clone();
            simplify(&mut plain.run.outcome, &mut plain.run.exit_code);
            client.keep_run(role, plain).await
        }
        answer => answer,
    }
}

fn simplify(outcome: &mut String, exit_code: &mut Option<i32>) {
    if NEWER_OUTCOMES.contains(&outcome.as_str()) {
        (*outcome, *exit_code) = ("interrupted".into(), None);
    }
}
