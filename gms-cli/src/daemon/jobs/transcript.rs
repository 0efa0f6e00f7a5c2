//! Streams a scheduled run's output to the cluster member as escaped text, so that operators can follow it.

use std::convert::Infallible;
use std::time::Duration;

use gms_api::{PastRun, RunOutput};
use gms_core::clock;
use gms_core::roles::Run;
use tokio::sync::Semaphore;
use tokio::time::sleep;

use super::member::Member;
use crate::daemon::guard::Tail;

/// How often new output is sent. A shorter run costs nothing.
const PERIOD: Duration = Duration::from_millis(500);
/// How often a silent run says that it goes on.
const SILENCE_MAX_MS: u64 = 10_000;

/// Limits how many runs send at once, because their thread also renews all jobs' leases.
static SENDERS: Semaphore = Semaphore::const_new(4);

/// The record so far. While the run goes on, `ended_ms` is the time of the last reading.
pub(super) struct Transcript(RunOutput);

impl Transcript {
    pub(super) fn begin(run: Run) -> Self {
        let mut it = PastRun::default();
        (it.slot_ms, it.attempt, it.token, it.manual) = (run.slot_ms, run.attempt, run.turn.0, run.is_manual);
        (it.started_ms, it.outcome) = (now_ms(), PastRun::RUNNING.into());
        Self(RunOutput::new(it, &[]))
    }

    /// Sends the new output for as long as it is polled.
    pub(super) async fn share(&mut self, role: &str, output: &Tail, member: &Member) -> Infallible {
        // The offset up to which the member has the text, and when it last got any message.
        let (mut sent, mut sent_ms) = (0, 0);
        loop {
            sleep(PERIOD).await;
            let _permit = SENDERS.acquire().await;
            let Some((end, bytes)) = output.after(self.0.run.output_bytes) else { continue };
            // An unfinished character waits for the next round.
            let held = incomplete(&end);
            self.read(&end[..end.len() - held], bytes - held as u64);
            let has_new_output = sent != self.0.next_offset();
            let is_keepalive_due = self.0.run.ended_ms.abs_diff(sent_ms) >= SILENCE_MAX_MS;
            if !has_new_output && !is_keepalive_due {
                continue;
            }
            match member.show(role, self.0.since(sent)).await {
                Ok(_) => {
                    sent = self.0.next_offset();
                    sent_ms = self.0.run.ended_ms;
                }
                Err(error) => tracing::debug!(role, %error, "the member did not take the run's new output"),
            }
        }
    }

    /// Completes the record. `end` is the tail of the output, and `bytes` its total length.
    pub(super) fn end(mut self, end: &[u8], bytes: u64) -> RunOutput {
        self.read(end, bytes);
        self.0
    }

    /// Appends the part of the tail `end` that is new.
    fn read(&mut self, end: &[u8], bytes: u64) {
        let count = bytes - self.0.run.output_bytes;
        let new = &end[end.len().saturating_sub(count.try_into().unwrap_or(usize::MAX))..];
        if count > 0 {
            // Output that has already dropped out of the tail leaves a gap in the offsets.
            let offset = self.0.next_offset() + (count - new.len() as u64);
            self.0.write_at(offset, &gms_text::escape_lines(&String::from_utf8_lossy(new)));
        }
        (self.0.run.output_bytes, self.0.run.ended_ms) = (bytes, now_ms());
    }
}

/// How many bytes at the end may be the start of a character, or of CR LF.
fn incomplete(bytes: &[u8]) -> usize {
    bytes.utf8_chunks().last().map_or_default(|chunk| chunk.invalid().len())
        + usize::from(bytes.ends_with(b"\r"))
}

fn now_ms() -> u64 {
    clock::unix_us() / 1000
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_is_the_same_however_it_arrives() {
        let all = ["ü🚀\r\n\x1b".as_bytes(), b"\xff\ra\r"].concat();
        for cut in 0..=all.len() {
            let (mut transcript, whole) = (Transcript::begin(Run::default()), cut - incomplete(&all[..cut]));
            transcript.read(&all[..whole], whole as u64);
            assert_eq!(transcript.end(&all, all.len() as u64).output, "ü🚀\n\\u001b\u{fffd}\\ra\\r");
        }
    }
}
