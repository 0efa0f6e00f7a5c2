//! The last runs of a scheduled job, and their output.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The last runs of a job, from all members that answered.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Runs {
    /// The job.
    pub role: String,
    /// The runs that have ended, newest first.
    pub runs: Vec<PastRun>,
    /// The run that is going.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub running: Option<PastRun>,
    /// Members that may have further runs, but did not answer.
    pub silent: Vec<String>,
    /// The member that had the newest run, if it is not in the cluster.
    pub down: Vec<String>,
    /// The latest scheduled times that never started, newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missed: Vec<MissedTimes>,
}

/// Consecutive scheduled times that never started.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct MissedTimes {
    /// The last of them, or with `before` the scheduled time of the run that followed them.
    pub slot_ms: u64,
    /// Whether they all lie before `slot_ms`.
    pub before: bool,
    /// How many there were.
    pub count: u64,
}

/// One attempt. Times are milliseconds since 1970, by the clock of its host.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct PastRun {
    /// Names it among the job's runs. The member sets it. Empty if no host that answered has its output.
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
    /// When it ended, or else when it was last heard of.
    pub ended_ms: u64,
    /// `exited`, `timed_out`, `killed`, `cancelled`, `interrupted`, `running`, or `stopped` if an operator stopped its host.
    pub outcome: String,
    /// The exit code, if it has exited.
    pub exit_code: Option<i32>,
    /// The program's own code, if the job counts that as 0.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub success_code: Option<i32>,
    /// How much it wrote to stdout and stderr.
    #[serde(default)]
    pub output_bytes: u64,
    /// Who ran it: `operator`, `user:NAME`, or `anyone` for an unknown user. It is absent with `--operators everyone`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub claimant: Option<String>,
}

impl PastRun {
    /// The outcome of a run that has not ended.
    pub const RUNNING: &str = "running";

    /// Whether it has not ended.
    pub fn is_running(&self) -> bool {
        self.outcome == Self::RUNNING
    }

    /// Orders the runs of a job. The hosts' clocks may differ, but tokens grow.
    #[doc(hidden)]
    pub const fn key(&self) -> (u64, u64, u32) {
        (self.token, self.slot_ms, self.attempt)
    }

    /// Whether the program exited with 0, and none of its work was killed.
    pub fn has_succeeded(&self) -> bool {
        self.exit_code == Some(0) && self.outcome != "killed"
    }
}

/// Which run to stop.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct StopRequest {
    /// The run's `slot_ms`. If omitted, the run that is open when the request arrives.
    pub slot_ms: Option<u64>,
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
    /// Leaves out the text before this place. To follow a run, send the last `offset` plus the bytes of its `output`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<u64>,
}

impl From<&PastRun> for OutputRequest {
    fn from(run: &PastRun) -> Self {
        Self { member: run.member.clone(), id: run.id.clone(), from: None }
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
    /// The place of `output` in the run's whole text, in bytes of UTF-8.
    #[serde(default)]
    pub offset: u64,
}

impl RunOutput {
    /// The longest `output`.
    pub const BYTES_MAX: usize = 64 << 10;

    /// Makes text of `end`, the last bytes that the program wrote.
    pub fn new(run: PastRun, end: &[u8]) -> Self {
        let text = gms_text::escape_lines(&String::from_utf8_lossy(end));
        let start = text.ceil_char_boundary(text.len().saturating_sub(Self::BYTES_MAX));
        let truncated = start > 0 || run.output_bytes > end.len() as u64;
        Self { run, output: text[start..].into(), truncated, offset: 0 }
    }

    /// The place of the text that follows, for [`OutputRequest::from`].
    pub const fn next_offset(&self) -> u64 {
        self.offset.saturating_add(self.output.len() as u64)
    }

    /// Replaces the text from `offset` on. After a gap, it drops all earlier text.
    #[doc(hidden)]
    pub fn write_at(&mut self, offset: u64, text: &str) {
        let place = offset.checked_sub(self.offset).and_then(|place| usize::try_from(place).ok());
        let before = place.and_then(|place| self.output.get(..place)).unwrap_or_default();
        (self.offset, self.output) = (offset - before.len() as u64, [before, text].concat());
        *self = self.since(self.next_offset().saturating_sub(Self::BYTES_MAX as u64));
        self.truncated = self.offset > 0;
    }

    /// The same without the text before `from`.
    #[doc(hidden)]
    #[must_use]
    pub fn since(&self, from: u64) -> Self {
        let known = usize::try_from(from.saturating_sub(self.offset)).unwrap_or(usize::MAX);
        // Apply `BYTES_MAX` here too, because offsets saturate near `u64::MAX`.
        let start =
            self.output.ceil_char_boundary(known.max(self.output.len().saturating_sub(Self::BYTES_MAX)));
        Self {
            run: self.run.clone(),
            output: self.output[start..].into(),
            truncated: from < self.offset || from == 0 && self.truncated,
            offset: self.offset.saturating_add(start as u64),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pieces_may_repeat_or_leave_gaps() {
        let mut kept = RunOutput::default();
        for (offset, piece, all) in
            [(0, "a", "a"), (1, "ü", "aü"), (1, "üb", "aüb"), (2, "c", "c"), (9, "de", "de")]
        {
            kept.write_at(offset, piece);
            assert_eq!((kept.output.as_str(), kept.next_offset()), (all, offset + piece.len() as u64));
        }
        let rests =
            [8, 9, 10, u64::MAX].map(|from| kept.since(from)).map(|it| (it.output.len(), it.truncated));
        assert_eq!(rests, [(2, true), (2, false), (1, false), (0, false)]);
        kept.write_at(u64::MAX, &"x".repeat(RunOutput::BYTES_MAX + 1));
        assert_eq!(kept.output.len(), RunOutput::BYTES_MAX);
    }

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
