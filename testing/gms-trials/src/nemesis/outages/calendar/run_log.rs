//! Parses what `gms lead` and `gms cron` log about scheduled runs, in JSON.
//!
//! The nemesis (the fault injector) compares these claims with what the jobs' programs really did.

use serde::Deserialize;

#[derive(Deserialize)]
struct Line {
    fields: Fields,
}

#[derive(Deserialize)]
pub(super) struct Fields {
    /// The job's name.
    #[serde(default)]
    pub(super) role: String,
    #[serde(flatten)]
    pub(super) logged: Logged,
}

/// What happened to one or more scheduled times.
///
/// `Skipped` is one time that did not run, and `Missed` is the last `count` times before `before`.
/// `Unknown` says that the cluster may have no record of the times up to `until`.
#[derive(Deserialize)]
#[serde(tag = "run", rename_all = "lowercase")]
pub(super) enum Logged {
    Finished { scheduled_at: String, attempt: u32, code: Option<i32> },
    Interrupted { scheduled_at: String, attempt: u32 },
    Retry { scheduled_at: String, attempt: u32 },
    Skipped { scheduled_at: String },
    Missed { before: String, count: u64 },
    Unknown { until: String },
}

/// Parses a log line. Returns `None` if it reports no such event.
pub(super) fn read(line: &str) -> Option<Fields> {
    serde_json::from_str::<Line>(line).ok().map(|line| line.fields)
}
