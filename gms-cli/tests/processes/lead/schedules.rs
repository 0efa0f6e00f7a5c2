//! Tests the runs of `gms lead --schedule`: one per due time, with retries, handovers and timeouts.

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::*;

const PROGRAM: &str =
    r#"--log-format json -- sh -c 'echo $GMS_SCHEDULED_AT $GMS_ATTEMPT >> runs; eval "$WORK"; exit 3'"#;

/// Waits for a line of the journal, and returns its fields.
pub(super) fn journal(host: &Host, run: &str) -> Value {
    let find = || {
        let is_it = |line: &Value| line["fields"]["run"] == run;
        host.read("log")
            .lines()
            .filter(|line| line.contains(run))
            .filter_map(|line| line.parse().ok())
            .find(is_it)
    };
    until(&format!("the journal says {run}"), find, Option::is_some).unwrap()["fields"].take()
}

fn second(time: &str) -> i64 {
    time.parse::<Timestamp>().unwrap().as_second()
}

/// Waits for so many runs, and returns the second and the attempt of each.
pub(super) fn runs(host: &Host, count: usize) -> Vec<(i64, u32)> {
    wait_until("the program has run", || host.read("runs").lines().count() >= count);
    let run = |(time, attempt): (&str, &str)| (second(time), attempt.parse().unwrap());
    host.read("runs").lines().map(|line| run(line.split_once(' ').unwrap())).collect()
}

/// A schedule that fires once soon, and then not for ten minutes or more.
pub(super) fn once_soon() -> String {
    // A new schedule skips its first 1.25 T.
    let soon = (Timestamp::now() + T * 5 / 4 + Duration::from_secs(4)).as_second();
    let period = (soon..).find_map(|time| (600..1_000_000).find(|period| time % period == 0));
    format!("--schedule '@every {}s'", period.unwrap())
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn an_interrupted_run_is_tried_three_times() {
    both_ways(|host, lead| {
        let schedule = once_soon();
        let start = |name| host.spawn(&format!("{} {schedule} {PROGRAM}", lead(name)));
        let _ended = [(0, "b"), (1, "c")].map(|(nth, name)| {
            let job = start(name);
            host.program(nth);
            job.signal(Signal::KILL);
            job
        });
        let last = start("d");
        host.program(2);
        send_signal(guardians(&last)[2], Signal::KILL).unwrap();
        assert_eq!(journal(host, "interrupted")["attempt"], 3);
        let time = second(journal(host, "next")["scheduled_at"].as_str().unwrap());
        assert_eq!(runs(host, 3), [(time, 1), (time, 2), (time, 3)]);
    });
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_run_that_handles_the_stop_repeats() {
    let host = Host::start();
    // The program handles the signal, and ends before `gms` sees its own.
    let program = PROGRAM.replace("'echo", r#"'trap "exit 20" TERM; echo"#);
    let lead = format!("gms lead x --at $GMS_AT {} {program}", once_soon());
    let first = host.spawn(&lead);
    let (program, _) = host.program(0);
    [Signal::STOP, Signal::TERM].into_iter().for_each(|sent| first.signal(sent));
    let inner_guardian = guardians(&first)[2];
    send_signal(program, Signal::TERM).unwrap();
    expect_end(inner_guardian);
    first.signal(Signal::CONT);
    let _second = host.spawn(&lead);
    assert_eq!(runs(&host, 2)[1].1, 2);
}

#[test]
fn no_retry_allows_one_attempt() {
    let host = Host::start();
    let lead = format!("gms lead x --at $GMS_AT --no-retry {} {PROGRAM}", once_soon());
    let first = host.spawn(&lead);
    host.program(0);
    drop(first);
    let _next = host.spawn(&lead);
    assert_eq!(journal(&host, "interrupted")["attempt"], 1);
    assert_eq!(runs(&host, 1).len(), 1);
}

//= docs/protocol.md#sc-4
#[test]
fn no_retry_holds_after_a_stop() {
    both_ways(|host, lead| {
        let flags = format!("--no-retry --on-failure 'echo $GMS_OUTCOME >> notices' {}", once_soon());
        let start = |name| host.spawn(&format!("{} {flags} {PROGRAM}", lead(name)));
        let mut first = start("b");
        host.program(0);
        assert!(first.end_by(Signal::TERM).success());
        let _next = start("c");
        wait_until("the run has a fate", || !host.read("notices").is_empty() || runs(host, 1).len() > 1);
        assert_eq!(runs(host, 1).len(), 1);
        host.wait_for("notices", "interrupted");
    });
}

#[test]
fn a_handover_lets_the_run_finish() {
    both_ways(|host, lead| {
        let _first = host.spawn(&format!("{} --schedule '@every 1s' {PROGRAM}", lead("b")));
        let (_, token) = host.program(0);
        let _other = host.spawn(&format!("{} --schedule @daily -- touch wrong", lead("d")));
        host.wait_for("log", "0 0 * * * UTC");
        let preferred = "--priority 1 --preempt-after 0s";
        let _better = host.spawn(&format!("{} --schedule '@every 1s' {preferred} {PROGRAM}", lead("c")));
        let (first, _) = runs(host, 1)[0];
        wait_until("more times have passed", || Timestamp::now().as_second() > first + 2);
        host.expect("rm go", 0, "");
        let finished = journal(host, "finished");
        assert_eq!(second(finished["scheduled_at"].as_str().unwrap()), first);
        assert_eq!(finished["code"], 3);
        let (next, attempt) = runs(host, 2)[1];
        assert_eq!((&journal(host, "missed")["count"], attempt), (&(next - first - 1).into(), 1));
        assert!((1..30).any(|nth| host.program(nth).1 > token), "the role did not move");
    });
}

#[test]
fn a_hanging_run_times_out() {
    both_ways(|host, lead| {
        let mut job =
            host.spawn(&format!("{} --schedule '@every 1s' --run-timeout 100ms --exit {PROGRAM}", lead("b")));
        assert_eq!(job.ended().code(), Some(124));
        assert_eq!(journal(host, "finished")["outcome"], "timed_out");
    });
}

#[test]
fn the_guides_backup_runs_each_time_once() {
    let line = |start: &str| {
        let mut lines = include_str!("../../../../docs/guide/cron.md").lines();
        lines.find(|line| line.starts_with(start)).expect(start)
    };
    let changed = |start: &str, old: &str, new: &str| {
        assert!(line(start).contains(old), "{}", line(start));
        line(start).replace(old, new)
    };
    let (host, seeds) = (Host::start(), [free_addr(), free_addr(), free_addr()]);
    let member = changed("gms run --key", "10.0.0.1,10.0.0.2,10.0.0.3", &seeds.join(","));
    let member = member.split_once(" >").unwrap().0;
    let cron = format!("{} --keep-env", line("gms cron"));
    let crontab = changed("printf", "0 3 * * * echo backing up", "@every 1s ./backup.sh");
    let script = "#!/bin/sh\necho $HOST >> owner; echo $GMS_SCHEDULED_AT $GMS_ATTEMPT >> runs";
    let setup =
        format!("{} && {crontab}", line("gms keygen")).replace("printf '%s\\n'", "printf '%s\\n' HOME=$PWD");
    host.expect(&format!("{setup} && echo '{script}' > backup.sh && chmod +x backup.sh"), 0, "");
    let settings = "GMS_HTTP=off GMS_MEMBER_TIMEOUT=1s GMS_LOG_FORMAT=json";
    let hosts = [0, 1, 2].map(|n| {
        let own = format!("{settings} GMS_NAME={n} GMS_BIND={}", seeds[n]);
        [format!("env {own} {member}"), format!("env GMS_LOG_FORMAT=json HOST={n} {cron}")]
            .map(|command| host.spawn(&command.replace("gms.sock", &format!("{n}.sock"))))
    });
    let finished = second(journal(&host, "finished")["scheduled_at"].as_str().unwrap());
    // Without the third seed, the kill would end the cluster and its memory of the runs.
    host.expect("for n in 0 1 2; do gms wait --ready --members 3 --at unix:$n.sock || exit; done", 0, "");
    for process in &hosts[host.read("owner").lines().last().unwrap().parse::<usize>().unwrap()] {
        process.signal(Signal::KILL);
    }
    let before = runs(&host, 1).len();
    let runs = runs(&host, before + 2);
    assert_eq!(runs.iter().collect::<BTreeSet<_>>().len(), runs.len(), "{runs:?}");
    assert!(runs[before..].iter().all(|(time, _)| *time > finished), "{runs:?}");
}
