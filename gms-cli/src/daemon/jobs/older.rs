//! Reports the result of a job's run to a member that may have an older release.
//!
//! Members up to 0.1.3 reject unknown fields and outcomes. After a rejection, the request is sent without
//! them.

use gms_api::client::{Client, Error, ErrorKind};
use gms_api::{Entry, PastRun, RunOutput};

/// Outcomes that old members reject. They get `interrupted` instead, which also counts as unsuccessful.
const NEWER_OUTCOMES: [&str; 2] = ["killed", "cancelled"];

/// Whether the member lacks the route, or can't read the request.
pub(super) const fn is_too_new(error: &Error) -> bool {
    matches!(&error.kind, ErrorKind::Refused(problem) if matches!(problem.status, 404 | 422))
}

/// Asks the cluster to record `entry`, such as a run's result, in the job's replicated state.
pub(super) async fn propose(client: &Client, claim: &str, entry: Entry) -> Result<(), Error> {
    let mut compatible = entry.clone();
    compatible.took_ms = None;
    compatible.outcome.iter_mut().for_each(|outcome| downgrade_outcome(outcome, &mut compatible.exit_code));
    let differs = compatible != entry;
    match client.propose(claim, entry).await {
        Err(error) if differs && is_too_new(&error) => client.propose(claim, compatible).await.map(drop),
        answer => answer.map(drop),
    }
}

/// Stores a run of the job `role` at the member, with its output.
pub(super) async fn keep_run(client: &Client, role: &str, kept: &RunOutput) -> Result<PastRun, Error> {
    match client.keep_run(role, kept.clone()).await {
        Err(error) if NEWER_OUTCOMES.contains(&kept.run.outcome.as_str()) && is_too_new(&error) => {
            let mut compatible = kept.clone();
            downgrade_outcome(&mut compatible.run.outcome, &mut compatible.run.exit_code);
            client.keep_run(role, compatible).await
        }
        answer => answer,
    }
}

fn downgrade_outcome(outcome: &mut String, exit_code: &mut Option<i32>) {
    if NEWER_OUTCOMES.contains(&outcome.as_str()) {
        (*outcome, *exit_code) = ("interrupted".into(), None);
    }
}
