//! The last runs of a scheduled job, and their output.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The last runs of a job, from all members that answered.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Runs {
    /// The job.
    pub role: String,
    /// Its runs, newest first.
    pub runs: Vec<PastRun>,
    /// Members that may have further runs, but did not answer.
    pub silent: Vec<String>,
    /// The member that had the newest run, if it is not in the cluster.
    pub down: Vec<String>,
}

/// One attempt that has ended. Times are milliseconds since 1970, by the clock of its host.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct PastRun {
    /// Names it among the job's runs. The member sets it.
    #[serde(default)]
    pub id: String,
    /// The member that keeps its output. The member sets it.
    #[serde(default)]
    pub member: String,
    /// The scheduled time, or when a manual run was asked for.
    pub slot_ms: u64,
    /// The number of the attempt, from 1.
    pub attempt: u32,
    /// The turn that ran it.
    pub token: u64,
    /// Whether an operator asked for it.
    #[serde(default)]
    pub manual: bool,
    /// When the program started.
    pub started_ms: u64,
    /// When it ended.
    pub ended_ms: u64,
    /// `exited`, `timed_out`, `interrupted`, or `stopped` if an operator stopped its host.
    pub outcome: String,
    /// The exit code, if it has exited.
    pub exit_code: Option<i32>,
    /// How much it wrote to stdout and stderr.
    #[serde(default)]
    pub output_bytes: u64,
    /// Who ran it: `operator`, `user:NAME`, or `anyone` for a client of the port. A member with `--operators` sets it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub claimant: Option<String>,
}

impl PastRun {
    /// Whether the program exited with 0.
    pub fn has_succeeded(&self) -> bool {
        self.exit_code == Some(0)
    }
}

/// Which run's output to fetch.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct OutputRequest {
    /// The run's `member`.
    pub member: String,
    /// The run's `id`.
    pub id: String,
}

impl From<&PastRun> for OutputRequest {
    fn from(run: &PastRun) -> Self {
        Self { member: run.member.clone(), id: run.id.clone() }
    }
}

/// A run with the end of its output.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct RunOutput {
    /// The run.
    pub run: PastRun,
    /// The last 64 KiB of stdout and stderr. Control characters but newline and tab are escaped.
    pub output: String,
    /// Whether the beginning is left out.
    #[serde(default)]
    pub truncated: bool,
}

impl RunOutput {
    /// The longest `output`.
    pub const BYTES_MAX: usize = 64 << 10;

    /// Makes text of `end`, the last bytes that the program wrote.
    pub fn new(run: PastRun, end: &[u8]) -> Self {
        let text = gms_text::escape_lines(&String::from_utf8_lossy(end));
        let start = text.ceil_char_boundary(text.len().saturating_sub(Self::BYTES_MAX));
        let truncated = start > 0 || run.output_bytes > end.len() as u64;
        Self { run, output: text[start..].into(), truncated }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_is_short_text() {
        let kept = RunOutput::new(PastRun::default(), b"a\tb\r\n\x1b[2J\xff\rc\n");
        assert_eq!((kept.output.as_str(), kept.truncated), ("a\tb\n\\u001b[2J\u{fffd}\\rc\n", false));
        for byte in [0, 0xff] {
            let kept = RunOutput::new(PastRun::default(), &vec![byte; RunOutput::BYTES_MAX]);
            assert!(kept.truncated && RunOutput::BYTES_MAX - kept.output.len() < 4);
        }
    }
}
