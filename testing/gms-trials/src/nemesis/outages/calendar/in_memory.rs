//! Checks the scheduled job of `gms-bench nemesis --schedule`, whose cluster keeps no state on
//! disk.
//!
//! That mode injects overlapping faults, so no particular scheduled time (*slot*) is guaranteed to
//! run. The check is about honest reporting instead. Each slot must have exactly one result in the
//! members' logs, and that result must match the runs that really started.
//!
//! The exception is a *founding*, when a new cluster replaces one that was lost. It knows nothing
//! of the old one, so the slots between the last result and the founding may have none.

use std::io;
use std::path::Path;

use super::{Attempt, Calendar, Job, Outcome, Run, Slot, WallTime, describe};
use crate::harness::{ROLE, RUNS, nanos};
use crate::nemesis::report::{Check, Report, Verdict};
use crate::nemesis::workload::PERIOD;

impl Calendar {
    /// Judges all times from the first founding to the newest run, by the files in a cluster's
    /// folder.
    pub(in crate::nemesis) fn judge_in_memory(folder: &Path, report: &mut Report) {
        let broken = |run: &str, fault| Verdict::Broken(format!("the run {run} {fault}"));
        let job = match read_files(folder).as_ref().map(|(logs, runs)| read(logs, runs)) {
            Ok(Ok(job)) => job,
            Ok(Err((run, fault))) => return report.add(Check::Schedule, broken(&run, fault)),
            Err(error) => return report.add_finding(&format!("the runs can't be judged: {error}")),
        };
        let (Some(founding), Some(first), Some(&newest)) =
            (job.foundings.first(), job.slots.keys().next(), job.slots.keys().next_back())
        else {
            return report.add(Check::Schedule, Verdict::Broken("no scheduled run was logged".into()));
        };
        let mut time = job.timetable.after(*founding).min(*first);
        while time <= newest {
            let account = job.account_by_log(time, time == newest);
            account.iter().for_each(|kind| report.count(&format!("time {kind}")));
            let verdict =
                account.map_or_else(|fault| broken(&describe(ROLE, time), fault), |_| Verdict::Held(0.0));
            report.add(Check::Schedule, verdict);
            time = job.timetable.after(time);
        }
    }
}

fn read_files(folder: &Path) -> io::Result<(String, String)> {
    let mut logs = String::new();
    for entry in std::fs::read_dir(folder)? {
        let path = entry?.path();
        if path.extension().is_some_and(|ending| ending == "log") {
            logs += &(std::fs::read_to_string(path)? + "\n");
        }
    }
    // Read the runs after the logs, so that every run logged as finished is included.
    Ok((logs, std::fs::read_to_string(folder.join(RUNS))?))
}

/// Builds the job's history. Fails with a run and the reason if that run should not have started.
fn read(logs: &str, runs: &str) -> Result<Job, (String, &'static str)> {
    let parse = |line: &str| {
        let [time, token, attempt] = line.split(' ').collect::<Vec<_>>()[..] else { return None };
        Run::parse(time, token, attempt)
    };
    let (mut job, mut calendar) = (Job::default(), Calendar::default());
    job.timetable.step = nanos(PERIOD);
    // A frozen program may write its line late, so sort by fencing token, which never goes back.
    let mut runs: Vec<_> = runs.lines().map(|line| (parse(line), line)).collect();
    runs.sort_unstable();
    for (run, line) in runs {
        let begun = run.map_or(Err("makes no sense"), |run| job.begin(run, false, Attempt::default()));
        begun.map_err(|fault| (format!("{line:?}"), fault))?;
    }
    calendar.jobs.insert(ROLE.into(), job);
    // Ignore unrelated lines. If a relevant one is dropped here, its slot fails the check later.
    logs.lines().for_each(|line| _ = calendar.add_logged(line));
    Ok(calendar.jobs.remove(ROLE).unwrap_or_default())
}

impl Job {
    fn account_by_log(&self, time: WallTime, is_newest: bool) -> Result<&'static str, &'static str> {
        let nothing = Slot::default();
        let slot = self.slots.get(&time).unwrap_or(&nothing);
        let result = match Vec::from_iter(&slot.results)[..] {
            [result] => *result,
            [] if self.is_before_founding(time) => return Ok("before a founding"),
            [] if is_newest => return Ok("still running"),
            [] => return Err("is not accounted for"),
            _ => return Err("has two results"),
        };
        // These programs record only their start, so trust a logged finish of the latest attempt.
        slot.check_results(matches!(result, Outcome::Finished { attempt, .. } if attempt == slot.attempt()))?;
        match result {
            Outcome::Finished { attempt: 1, .. } => Ok("finished"),
            Outcome::Finished { .. } => Ok("finished by a retry"),
            Outcome::Interrupted { attempt } if attempt < slot.attempt() => {
                Err("ran again after it was given up")
            }
            Outcome::Interrupted { .. } => Ok("interrupted"),
            Outcome::Missed => Ok("missed"),
        }
    }

    /// A founding excuses only the times after the old cluster's last result.
    fn is_before_founding(&self, time: WallTime) -> bool {
        let next = self.foundings.range(time..).next();
        next.is_some_and(|until| self.slots.range(time..=*until).all(|(_, later)| later.results.is_empty()))
    }
}

#[cfg(test)]
mod tests {
    use super::super::SECOND;
    use super::*;

    const FINISHED: &str = r#""finished","scheduled_at":"@02Z","attempt":1,"code":0"#;
    const RETRIED: &str = r#""finished","scheduled_at":"@02Z","attempt":2,"code":0"#;
    const LATER: &str = r#""interrupted","scheduled_at":"@04Z","attempt":1"#;
    const MISSED: &str = r#""missed","before":"@06Z","count":2"#;
    const FOUNDING: &str = r#""unknown","until":"@07.5Z""#;

    /// Judges the slot at second 2. Each of `runs` has a token and an attempt.
    fn account(runs: &[&str], logged: &[&str]) -> Result<&'static str, &'static str> {
        let runs: String = runs.iter().map(|run| format!("1970-01-01T00:00:02Z {run}\n")).collect();
        let line = |fields| format!(r#"{{"fields":{{"role":"job","run":{fields}}}}}"#) + "\n";
        let logs: String = logged.iter().map(line).collect();
        let job = read(&logs.replace('@', "1970-01-01T00:00:"), &runs).map_err(|(_, fault)| fault)?;
        job.account_by_log(WallTime(2 * SECOND), false)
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
        assert_eq!(account(&["7 1", "8 1"], &[FOUNDING]), Err("repeats a time without a higher attempt"));
        assert_eq!(account(&["7 1", "8 2"], &[FINISHED]), Err("ran again after it was reported as finished"));
        assert_eq!(account(&["7 1", "8 2"], &[FINISHED, RETRIED]), Err("has two results"));
        assert_eq!(account(&[], &[FINISHED]), Err("was reported as a success, but did not finish"));
        assert_eq!(account(&["7 1"], &[MISSED]), Err("was reported as missed, but began"));
        assert_eq!(account(&[], &[LATER, FOUNDING]), Err("is not accounted for"));
    }
}
