//! Accounts for every time of a schedule: compares the runs that programs began with what `gms lead` logged.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::time::{Duration, UNIX_EPOCH};

use super::report::{Check, Report, Verdict};
use super::run_log::{self, Logged};
use crate::harness::RUNS;

/// The time between two runs.
pub(super) const PERIOD: Duration = Duration::from_secs(2);
/// The variables that give `gms lead` that schedule, and a log that can be read here.
pub(super) const VARIABLES: [&str; 2] = ["GMS_SCHEDULE=@every 2s", "GMS_LOG_FORMAT=json"];

/// The flag that ends a run by itself. Some runs outlast the next scheduled time.
pub(super) fn run_length(rng: &mut fastrand::Rng) -> String {
    format!("--for={}ms", [100, 1000, 1900, 3000][rng.usize(..4)])
}

/// What is known of each scheduled time. Times are periods since the Unix epoch.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    slots: BTreeMap<u64, Slot>,
    /// For each founding, the last time that the new cluster leaves out.
    foundings: BTreeSet<u64>,
}

#[derive(Debug, Default)]
struct Slot {
    /// The token and the attempt of each program that began.
    runs: Vec<(u64, u32)>,
    /// A new owner logs the newest result again.
    ends: BTreeSet<End>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum End {
    Finished { attempt: u32, has_succeeded: bool },
    Interrupted { attempt: u32 },
    Missed,
}

impl Ledger {
    /// Reads the logs and the runs in a cluster's folder.
    pub(super) fn read(folder: &Path) -> io::Result<Self> {
        let mut ledger = Self::default();
        for entry in std::fs::read_dir(folder)? {
            let path = entry?.path();
            if path.extension().is_some_and(|ending| ending == "log") {
                // Most lines are about other things. One that is lost here leaves a time unaccounted for.
                std::fs::read_to_string(path)?.lines().for_each(|line| _ = ledger.add_logged(line));
            }
        }
        // After the logs, so that each run that they call finished is there.
        for line in std::fs::read_to_string(folder.join(RUNS))?.lines() {
            ledger.add_run(line).ok_or_else(|| io::Error::other(format!("{line:?} names no run")))?;
        }
        Ok(ledger)
    }

    fn add_run(&mut self, line: &str) -> Option<()> {
        let [time, token, attempt] = line.split(' ').collect::<Vec<_>>()[..] else { return None };
        self.slots.entry(number(time)?).or_default().runs.push((token.parse().ok()?, attempt.parse().ok()?));
        Some(())
    }

    fn add_logged(&mut self, line: &str) -> Option<()> {
        let mut close = |slot, end| _ = self.slots.entry(slot).or_default().ends.insert(end);
        match run_log::read(line)?.logged {
            Logged::Finished { scheduled_at, attempt, code } => {
                close(number(&scheduled_at)?, End::Finished { attempt, has_succeeded: code == Some(0) });
            }
            Logged::Interrupted { scheduled_at, attempt } => {
                close(number(&scheduled_at)?, End::Interrupted { attempt });
            }
            Logged::Missed { before, count } => {
                let next = number(&before)?;
                (next.checked_sub(count)?..next).for_each(|slot| close(slot, End::Missed));
            }
            // This job has neither option.
            Logged::Retry { .. } | Logged::Skipped { .. } => {}
            Logged::Unknown { until } => _ = self.foundings.insert(number(&until)?),
        }
        Some(())
    }

    /// Judges all times from the first founding to the newest run.
    pub(super) fn judge(&self, report: &mut Report) {
        let (Some(founding), Some(first), Some(newest)) =
            (self.foundings.first(), self.slots.keys().next(), self.slots.keys().next_back())
        else {
            return report.add(Check::Schedule, Verdict::Broken("no scheduled run was logged".into()));
        };
        for slot in (founding + 1).min(*first)..=*newest {
            match self.account_for(slot, slot == *newest) {
                Ok(kind) => {
                    report.count(&format!("time {kind}"));
                    report.add(Check::Schedule, Verdict::Held(0.0));
                }
                Err(fault) => {
                    let time = UNIX_EPOCH + Duration::from_secs(slot * PERIOD.as_secs());
                    let finding = format!("the run of {} {fault}", humantime::format_rfc3339(time));
                    report.add(Check::Schedule, Verdict::Broken(finding));
                }
            }
        }
    }

    fn account_for(&self, slot: u64, is_newest: bool) -> Result<&'static str, &'static str> {
        let nothing = Slot::default();
        let Slot { runs, ends } = self.slots.get(&slot).unwrap_or(&nothing);
        // A frozen program may write its line late, so the tokens give the order.
        let mut runs = runs.clone();
        runs.sort_unstable();
        if runs.windows(2).any(|pair| pair[0].1 >= pair[1].1) {
            return Err("was repeated without a higher attempt");
        }
        let last = runs.last().map(|(_, attempt)| *attempt);
        match ends.iter().copied().collect::<Vec<_>>()[..] {
            [End::Finished { attempt, .. } | End::Interrupted { attempt }] if last > Some(attempt) => {
                Err("was repeated after a view had closed it")
            }
            [End::Finished { attempt, has_succeeded: true }] if last != Some(attempt) => {
                Err("counts as a success, but never began")
            }
            [End::Finished { attempt: 1, .. }] => Ok("finished"),
            [End::Finished { .. }] => Ok("finished by a retry"),
            [End::Interrupted { .. }] => Ok("interrupted"),
            [End::Missed] if last.is_some() => Err("counts as missed, but began"),
            [End::Missed] => Ok("missed"),
            [] if self.is_before_founding(slot) => Ok("before a founding"),
            [] if is_newest => Ok("still running"),
            [] => Err("is not accounted for"),
            [_, _, ..] => Err("has two results"),
        }
    }

    /// A founding excuses only the times after the old cluster's last result.
    fn is_before_founding(&self, slot: u64) -> bool {
        let next = self.foundings.range(slot..).next();
        next.is_some_and(|until| self.slots.range(slot..=*until).all(|(_, later)| later.ends.is_empty()))
    }
}

fn number(time: &str) -> Option<u64> {
    Some(run_log::since_1970(time)?.as_secs() / PERIOD.as_secs())
}

#[cfg(test)]
mod tests {
    use super::*;

    const FINISHED: &str = r#""finished","scheduled_at":"@02Z","attempt":1,"code":0"#;
    const RETRIED: &str = r#""finished","scheduled_at":"@02Z","attempt":2,"code":0"#;
    const LATER: &str = r#""interrupted","scheduled_at":"@04Z","attempt":1"#;
    const MISSED: &str = r#""missed","before":"@06Z","count":2"#;
    const FOUNDING: &str = r#""unknown","until":"@07.5Z""#;

    /// The account of the second 2, given the tokens and attempts of its runs.
    fn account(runs: &[&str], logged: &[&str]) -> Result<&'static str, &'static str> {
        let mut ledger = Ledger::default();
        for run in runs {
            ledger.add_run(&format!("1970-01-01T00:00:02Z {run}")).unwrap();
        }
        for fields in logged.iter().map(|fields| fields.replace('@', "1970-01-01T00:00:")) {
            ledger.add_logged(&format!(r#"{{"fields":{{"run":{fields}}}}}"#)).unwrap();
        }
        ledger.account_for(1, false)
    }

    #[test]
    fn each_time_has_one_account() {
        assert_eq!(account(&["7 1"], &[FINISHED, FINISHED]), Ok("finished"));
        assert_eq!(account(&["8 2", "7 1"], &[RETRIED]), Ok("finished by a retry"));
        assert_eq!(account(&[], &[MISSED]), Ok("missed"));
        assert_eq!(account(&["7 1"], &[FOUNDING]), Ok("before a founding"));
    }

    #[test]
    fn repeats_and_gaps_are_found() {
        assert_eq!(account(&["7 1", "8 1"], &[FOUNDING]), Err("was repeated without a higher attempt"));
        assert_eq!(account(&["7 1", "8 2"], &[FINISHED]), Err("was repeated after a view had closed it"));
        assert_eq!(account(&["7 1", "8 2"], &[FINISHED, RETRIED]), Err("has two results"));
        assert_eq!(account(&[], &[FINISHED]), Err("counts as a success, but never began"));
        assert_eq!(account(&["7 1"], &[MISSED]), Err("counts as missed, but began"));
        assert_eq!(account(&[], &[LATER, FOUNDING]), Err("is not accounted for"));
    }
}
