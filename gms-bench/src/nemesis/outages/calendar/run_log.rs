//! What `gms lead` and `gms cron` log about scheduled times.

use serde::Deserialize;

#[derive(Deserialize)]
struct Line {
    fields: Fields,
}

#[derive(Deserialize)]
pub(super) struct Fields {
    #[serde(default)]
    pub(super) role: String,
    #[serde(flatten)]
    pub(super) logged: Logged,
}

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

/// `None` for the many lines that are about other things.
pub(super) fn read(line: &str) -> Option<Fields> {
    serde_json::from_str::<Line>(line).ok().map(|line| line.fields)
}
