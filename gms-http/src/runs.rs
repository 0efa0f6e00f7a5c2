//! The last runs of scheduled jobs. Each member keeps those of its host, and asks the others for theirs.

mod folder;
mod store;

use std::fmt;
use std::sync::Arc;

use axum::http::StatusCode;
use gms_api::{OutputRequest, PastRun, RunOutput, Runs};

use crate::control::Control;
use crate::problem::Problem;
pub(crate) use store::Store;

/// A member's access to the runs of the whole cluster.
#[derive(Clone)]
pub struct RunKeeper {
    pub(crate) control: Arc<dyn Control>,
    pub(crate) name: String,
    pub(crate) store: Store,
}

impl RunKeeper {
    /// Keeps a run of this host, and returns it with its id.
    pub fn keep(&self, role: &str, told: RunOutput) -> PastRun {
        let RunOutput { mut run, output, truncated, .. } = told;
        (run.id, run.member) = (format!("{}-{}-{}", run.slot_ms, run.token, run.attempt), self.name.clone());
        // A client may have sent anything.
        let written = std::mem::take(&mut run.output_bytes);
        let mut kept = RunOutput::new(run, output.as_bytes());
        (kept.run.output_bytes, kept.truncated) = (written, kept.truncated || truncated);
        let run = kept.run.clone();
        self.store.keep(role, kept);
        run
    }

    pub(crate) async fn list(&self, role: &str) -> Result<Runs, Problem> {
        let mut all = Runs::default();
        (all.role, all.runs) = (role.into(), self.store.list(role));
        all.runs.reverse();
        Ok(all)
    }

    pub(crate) async fn output(&self, role: &str, request: &OutputRequest) -> Result<RunOutput, Problem> {
        self.store.output(role, &request.id).ok_or_else(|| {
            let detail =
                format!("{} does not keep that run: gms roles logs lists those there are", request.member);
            Problem::new(StatusCode::NOT_FOUND, detail).with_code("unknown_run")
        })
    }
}

impl fmt::Debug for RunKeeper {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // Output must not reach a log.
        f.debug_struct("RunKeeper").field("name", &self.name).finish_non_exhaustive()
    }
}
