//! `gms-bench takeover --soak`: counts how often each system disturbs a healthy job on a busy
//! machine.
//!
//! Short timeouts speed up failover, but may mistake a slow host for a dead one. A soak injects no
//! fault, and only runs busy loops beside the systems (*entrants*). Each job's program keeps
//! writing timestamped lines, which show every needless stop or restart.

use std::time::Duration;

use super::entrant::Entrant;
use super::programs::Program;
use super::report::time;
use crate::harness::rivals::HOSTS;
use crate::harness::{Failure, nanos, now, table, tell};

const TICK: Duration = Duration::from_millis(200);
const LAST_LINE: Duration = Duration::from_secs(1);

/// Runs `busy` busy loops for `span`. Returns the table, and how many programs died under each
/// system.
pub(super) fn run(
    entrants: &mut [Entrant],
    span: Duration,
    busy: u8,
) -> Result<(String, Vec<usize>), Failure> {
    let spin = |_| entrants[0].cluster.start(HOSTS, "busy", "sh -c 'while :; do :; done'");
    let begun = now();
    let loops = (0..busy).map(spin).collect::<Result<Vec<_>, _>>()?;
    let end = now() + nanos(span);
    while now() < end {
        std::thread::sleep(TICK);
        for entrant in entrants.iter_mut() {
            let known = entrant.programs.0.len();
            entrant.revive(None)?;
            for program in entrant.programs.0[known..].iter().filter(|program| program.first > begun) {
                let after = time((program.first - begun) as f64 / 1e6);
                entrant.cluster.folder.keep();
                let (name, logs) = (entrant.row.name(), entrant.cluster.folder.path().display());
                tell(&format!("{name}: a needless takeover after {after}; the logs stay in {logs}"));
            }
        }
    }
    drop(loops);
    // Give each living program time to write a line after `end`, or it would count as dead.
    std::thread::sleep(LAST_LINE);
    let (mut all_deaths, mut rows) = (Vec::new(), Vec::new());
    for entrant in entrants {
        entrant.read()?;
        let (row, (starts, idle)) = (&entrant.row, harm(&entrant.programs.0, begun, end));
        let idle = if idle == 0 { "none".into() } else { time(idle as f64 / 1e6) };
        let died = deaths(&entrant.programs.0, begun, end);
        all_deaths.push(died);
        let [died, starts] = [died, starts].map(|count| count.to_string());
        rows.push([row.name(), row.version.clone(), row.timeouts.clone(), died, starts, idle]);
    }
    let head = [
        "system",
        "version",
        "timeouts",
        "programs that died",
        "needless takeovers",
        "time without a program",
    ];
    let (span, table) = (humantime::format_duration(span), table(&head, rows));
    Ok((format!("No fault for {span}, beside {busy} busy loops.\n\n{table}\n"), all_deaths))
}

/// How many programs died within a span, whether or not another one followed.
fn deaths(programs: &[Program], begun: u64, end: u64) -> usize {
    // The one that ran at the start may have died before its next line.
    let at_start = programs.iter().rposition(|program| program.first <= begun).unwrap_or(0);
    programs[at_start..].iter().filter(|program| program.last < end).count()
}

/// How many programs started within a span, and for how many nanoseconds none ran.
fn harm(programs: &[Program], begun: u64, end: u64) -> (usize, u64) {
    let (mut starts, mut idle, mut covered) = (0, 0, begun);
    for program in programs.iter().filter(|program| program.first < end) {
        starts += usize::from(program.first > begun);
        idle += program.first.saturating_sub(covered);
        covered = covered.max(program.last);
    }
    (starts, idle + end.saturating_sub(covered))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restarts_and_gaps_are_counted() {
        let run = |(first, last)| Program { pid: 1, place: 0, first, last };
        assert_eq!(harm(&[(1, 2), (5, 101)].map(run), 10, 100), (0, 0));
        assert_eq!(harm(&[(5, 40), (20, 25), (43, 90), (105, 110)].map(run), 10, 100), (2, 13));
    }

    #[test]
    fn a_death_counts_without_a_successor() {
        let run = |(first, last)| Program { pid: 1, place: 0, first, last };
        assert_eq!(deaths(&[(1, 2), (5, 101)].map(run), 10, 100), 0);
        assert_eq!(deaths(&[(1, 2), (5, 99)].map(run), 10, 100), 1);
        assert_eq!(deaths(&[(5, 9), (20, 25), (43, 101)].map(run), 10, 100), 2);
    }
}
