//! Keeps a job's output from crowding other lines out of systemd's journal.
//!
//! The journal has a fixed size, so a flood erases the entries of all programs. Its rate limit counts a whole unit,
//! so at that limit one job silences the others. Each scheduled job therefore gets an hourly [`Quota`], which is well
//! below the limit of the package's units.
//!
//! A service or `logger` writes to the journal directly, and can still reach that limit. But the journal counts each
//! priority apart, so warnings and errors get through if they carry theirs.

use std::time::Duration;

use gms_core::Timestamp;

const PERIOD: Duration = Duration::from_hours(1);
/// Lines count too, because the journal adds a few hundred bytes to each.
const PER_PERIOD: Amount = Amount { lines: 10_000, bytes: 2 << 20 };
/// A run that follows a flood can still say why it failed.
const PER_RUN: Amount = Amount { lines: 20, bytes: 4096 };

#[derive(Clone, Copy, Default)]
struct Amount {
    lines: usize,
    bytes: usize,
}

/// How much output one job may still send to the journal.
#[derive(Default)]
pub(crate) struct Quota {
    period_began: Option<Timestamp>,
    left: Amount,
    /// Whether the last byte that was sent left a line open.
    is_mid_line: bool,
    is_dropping: bool,
}

/// What a [`Quota`] lets through of one write.
pub(crate) struct Admitted {
    pub(crate) bytes: Vec<u8>,
    /// Whether the dropping begins here, so that the log should say so.
    pub(crate) begins_gap: bool,
}

impl Quota {
    pub(crate) fn begin_run(&mut self) {
        self.raise_to(PER_RUN);
    }

    pub(crate) fn admit(&mut self, output: &[u8], now: Timestamp) -> Admitted {
        if self.period_began.is_none_or(|began| now.since(began) >= PERIOD) {
            self.period_began = Some(now);
            self.raise_to(PER_PERIOD);
        }
        let mut bytes = Vec::new();
        if self.is_dropping {
            return Admitted { bytes, begins_gap: false };
        }
        let ends_entry = |byte: &u8| matches!(byte, b'\n' | 0);
        for line in output.split_inclusive(ends_entry) {
            if self.left.lines == 0 || self.left.bytes < line.len() {
                self.is_dropping = true;
                // Otherwise the warning would continue the job's line, and lose its priority.
                bytes.extend(std::mem::take(&mut self.is_mid_line).then_some(b'\n'));
                break;
            }
            self.is_mid_line = !line.last().is_some_and(ends_entry);
            self.left.lines -= usize::from(!self.is_mid_line);
            self.left.bytes -= line.len();
            bytes.extend_from_slice(line);
        }
        Admitted { bytes, begins_gap: self.is_dropping }
    }

    fn raise_to(&mut self, Amount { lines, bytes }: Amount) {
        self.left = Amount { lines: self.left.lines.max(lines), bytes: self.left.bytes.max(bytes) };
        self.is_dropping = false;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// How many bytes pass, and whether a gap begins.
    fn admit(quota: &mut Quota, output: &[u8], minute: u64) -> (usize, bool) {
        let admitted = quota.admit(output, Timestamp::from_millis(minute * 60_000));
        (admitted.bytes.len(), admitted.begins_gap)
    }

    #[test]
    fn runs_share_the_quota_of_their_hour() {
        for line in [b"y\n", b"y\0"] {
            let (mut quota, flood) = (Quota::default(), line.repeat(6000));
            for (minute, lines, begins_gap) in [(0, 6000, false), (1, 4000, true), (59, 20, true)] {
                quota.begin_run();
                assert_eq!(admit(&mut quota, &flood, minute), (2 * lines, begins_gap));
            }
            assert_eq!(admit(&mut quota, &flood, 59), (0, false));
            assert_eq!(admit(&mut quota, &flood, 60), (flood.len(), false));
        }
    }

    #[test]
    fn an_endless_line_is_cut_and_ended() {
        let mut quota = Quota::default();
        for _ in 0..PER_PERIOD.bytes / 128 {
            assert_eq!(admit(&mut quota, &[b'.'; 128], 0), (128, false));
        }
        assert_eq!(quota.admit(b".", Timestamp::from_millis(0)).bytes, b"\n");
        assert_eq!(admit(&mut quota, b".", 0), (0, false));
    }
}
