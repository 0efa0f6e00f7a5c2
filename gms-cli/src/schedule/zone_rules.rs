//! Keeps a job from running twice when a tzdata update changes its time zone's offset.
//!
//! Today's 03:00 may have run already, and by the new rules be due again an hour later. So a time is skipped
//! if it is closer to the last run than to the announced next one, and the last run no longer fits the rules.

use gms_core::roles::Progress;
use jiff::tz::TimeZone;

use super::{Schedule, zones};

impl Schedule {
    /// The zone as tzdata has it now. The library looks at the file at most every five minutes.
    pub(super) fn present_zone(&self) -> TimeZone {
        let installed = self.zone_in_force().iana_name().and_then(|name| zones().get(name).ok());
        installed.unwrap_or_else(|| self.zone_in_force().clone())
    }

    /// Like [`slot_after`](Self::slot_after), but without the time to which new rules have moved the newest run.
    pub(crate) fn slot_after_run(&self, progress: &Progress, ms: u64) -> Option<u64> {
        let slot = self.slot_after(ms)?;
        // A slot is a scheduled time. This is that of the current run, or else of the last finished one.
        let newest = progress.running.or_else(|| Some(progress.last?.0)).map(|run| run.slot_ms);
        let follows_run = newest == Some(ms) && ms > progress.from_ms;
        // The owner that started the run has told the next time by the same rules.
        let is_early = progress.next_ms.is_some_and(|next_ms| slot < ms.midpoint(next_ms));
        // The last test holds if `ms` itself is no slot under the present rules.
        let is_moved_run = follows_run && is_early && self.slot_after(ms - 1) != Some(ms);
        if is_moved_run { self.slot_after(slot) } else { Some(slot) }
    }
}

#[cfg(test)]
mod tests {
    use gms_core::roles::Run;

    use super::*;
    use crate::schedule::{Expression, time_zone};

    const HOUR: u64 = 3_600_000;
    /// Midnight of a day in January 2027, in UTC.
    const DAY: u64 = 20_830 * 24 * HOUR;

    fn nightly(zone: TimeZone) -> Schedule {
        Schedule { expression: Expression::parse("0 3 * * *").unwrap(), zone }
    }

    #[test]
    fn a_waiting_job_follows_new_rules() {
        let old_rules = include_bytes!("../../tests/zoneinfo/Europe/Helsinki");
        let loaded = TimeZone::tzif("Europe/Berlin", old_rules).unwrap();
        assert_eq!(nightly(loaded).slot_after(DAY), Some(DAY + 2 * HOUR));
    }

    #[test]
    fn a_run_by_other_rules_is_not_repeated() {
        let schedule = nightly(time_zone("Europe/Berlin").unwrap());
        for ran_at in [1, 2, 3].map(|hour| DAY + hour * HOUR) {
            let (mut progress, mut run) = (Progress::default(), Run::default());
            run.slot_ms = ran_at;
            progress.running = Some(run);
            for next_ms in [ran_at + 24 * HOUR, DAY + 26 * HOUR] {
                progress.next_ms = Some(next_ms);
                assert_eq!(schedule.slot_after_run(&progress, ran_at), Some(DAY + 26 * HOUR));
            }
        }
    }
}
