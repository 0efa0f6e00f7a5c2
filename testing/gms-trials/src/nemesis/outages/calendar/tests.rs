//! Tests the `Calendar`, which checks cron runs against their schedule, with made-up histories.
//!
//! One job is due every 6 s, and each due time is a *slot*. A history has the lines that the job's
//! program wrote, what GMS logged, and perhaps an outage. Each test asserts which violations
//! (*findings*) are reported. The wall clock and the boot clock both start at 0, so all times are
//! small numbers of seconds.

use super::*;

/// A program's line: when it was written, its event, its slot, its fencing token and its attempt.
type Line = (u64, &'static str, u64, u64, u32);

const FIRST: [Line; 2] = [(6, "begin", 6, 7, 1), (7, "end", 6, 7, 1)];
const SECOND_RUN: [Line; 2] = [(12, "begin", 12, 9, 1), (13, "end", 12, 9, 1)];
const RETRY: [Line; 2] = [(10, "begin", 6, 8, 2), (11, "end", 6, 8, 2)];
const MISSED: &str = r#""missed","before":"1970-01-01T00:00:12Z","count":1"#;
const FINISHED: &str = r#""finished","scheduled_at":"1970-01-01T00:00:06Z","attempt":1"#;

fn calendar(lines: &[&[Line]], report: &mut Report) -> Calendar {
    operated(|_| {}, lines, report)
}

/// Builds a calendar, applies `operate`, and adds `lines`.
///
/// An even slot outside the schedule stands for a manual run. All lines come from crontab
/// version 0.
fn operated(operate: impl Fn(&mut Calendar), lines: &[&[Line]], report: &mut Report) -> Calendar {
    let mut calendar = Calendar::new(&[Policy::default()], 0, SECOND / 2);
    calendar.begin(SECOND);
    operate(&mut calendar);
    for (at, what, slot, token, attempt) in lines.concat() {
        let manual = slot % 6 != 0 && slot % 2 == 0;
        let run = format!("job0 1970-01-01T00:00:{slot:02}Z {token} {attempt}");
        calendar.add_line(&format!("{at}.00 {what} {run} {manual} 0 m1\n"), report);
    }
    calendar
}

/// Returns the findings up to second 14, and the runs that are overdue then.
fn after_orders(operate: impl Fn(&mut Calendar), lines: &[&[Line]]) -> String {
    let mut report = Report::default();
    let mut calendar = operated(operate, lines, &mut report);
    calendar.judge(14 * SECOND, &mut report);
    report.findings().iter().cloned().chain(calendar.behind(14 * SECOND)).collect()
}

/// Returns the findings for the slots at seconds 6 and 12.
fn findings(lines: &[&[Line]], logged: &[&str], outage: Range<u64>) -> String {
    let mut report = Report::default();
    let mut calendar = calendar(lines, &mut report);
    for fields in logged {
        calendar.add_logged(&format!(r#"{{"fields":{{"role":"job0","run":{fields}}}}}"#)).unwrap();
    }
    calendar.add_outage(1, outage.start * SECOND..outage.end * SECOND, Cause::Fault);
    calendar.judge(14 * SECOND, &mut report);
    report.findings().join("\n")
}

#[track_caller]
fn assert_found(findings: &str, fault: &str) {
    assert!(findings.contains(fault), "{fault:?} is not in {findings:?}");
}

#[test]
fn runs_retries_and_reported_misses_pass() {
    assert_eq!(findings(&[&FIRST, &SECOND_RUN], &[FINISHED], 0..0), "");
    assert_eq!(findings(&[&FIRST[..1], &RETRY, &SECOND_RUN], &[], 6..9), "");
    assert_eq!(findings(&[&FIRST, &RETRY, &SECOND_RUN], &[], 7..9), "", "the end was lost with its host");
    assert_eq!(findings(&[&SECOND_RUN], &[MISSED], 5..12), "");
}

#[test]
fn a_time_that_nobody_names_is_found() {
    assert_found(&findings(&[&SECOND_RUN], &[], 5..12), "job0 of 1970-01-01T00:00:06Z is unknown");
    assert_found(&findings(&[&FIRST[..1], &SECOND_RUN], &[], 5..12), "is unknown");
    assert_found(&findings(&[&FIRST], &[], 0..0), "job0 of 1970-01-01T00:00:12Z is unknown");
}

#[test]
fn the_logs_excuse_nothing() {
    assert_found(&findings(&[&SECOND_RUN], &[MISSED], 5..8), "was left out needlessly");
    assert_found(&findings(&[&SECOND_RUN], &[FINISHED], 5..12), "but did not finish");
    assert_found(&findings(&[&FIRST, &SECOND_RUN], &[MISSED], 5..12), "missed, but began");
}

#[test]
fn a_finished_time_that_runs_again_is_found() {
    let again = [&FIRST[..], &RETRY, &SECOND_RUN];
    assert_found(&findings(&again, &[FINISHED], 7..9), "ran again after it was reported");
    assert_found(&findings(&again, &[], 9..10), "ran again after it had finished");
    assert_found(&findings(&[&FIRST, &[(10, "begin", 6, 8, 1)]], &[], 7..9), "without a higher attempt");
    assert_found(&findings(&[&SECOND_RUN, &[(14, "begin", 6, 10, 1)]], &[], 0..0), "an earlier time");
}

#[test]
fn overlaps_small_tokens_and_early_runs_are_found() {
    assert_found(&findings(&[&FIRST[..1], &RETRY[..1], &FIRST[1..]], &[], 6..9), "overlaps");
    assert_found(&findings(&[&FIRST, &[(12, "begin", 12, 6, 1)]], &[], 0..0), "smaller token");
    assert_found(&findings(&[&[(5, "begin", 6, 7, 1)]], &[], 0..0), "before its time");
    assert_found(&findings(&[&[(7, "begin", 7, 7, 1)]], &[], 0..0), "not in the schedule");
}

#[test]
fn only_the_newest_due_time_catches_up() {
    let is_behind =
        |lines: &[&[Line]], at| calendar(lines, &mut Report::default()).behind(at * SECOND).count() == 1;
    assert!(!is_behind(&[], 5), "nothing was due yet");
    assert!(is_behind(&[&FIRST[..1]], 8), "it has only begun");
    assert!(!is_behind(&[&FIRST], 11));
    assert!(is_behind(&[&FIRST], 12));
    assert!(!is_behind(&[&SECOND_RUN], 8), "a newer time has taken its place");
}

#[test]
fn a_pause_excuses_its_own_times_and_forbids_them() {
    let pause = |calendar: &mut Calendar| {
        calendar.orders(0).pause(4 * SECOND..5 * SECOND);
        calendar.orders(0).resume(8 * SECOND..9 * SECOND);
    };
    assert_eq!(after_orders(pause, &[&SECOND_RUN]), "");
    assert_found(&after_orders(pause, &[&FIRST, &SECOND_RUN]), "although its job was paused");
    assert_found(&after_orders(pause, &[]), "00:00:12Z is unknown");
}

#[test]
fn a_request_gives_one_run() {
    let request = |second: u64| {
        move |calendar: &mut Calendar| {
            (calendar.orders(0).requests, calendar.orders(0).requested_at) = (1, Some(second * SECOND));
        }
    };
    let manual = |slot| [(slot, "begin", slot, 8, 1), (slot, "end", slot, 8, 1)];
    assert_eq!(after_orders(request(8), &[&FIRST, &manual(8), &SECOND_RUN]), "");
    assert_found(&after_orders(request(8), &[&FIRST, &manual(8), &manual(10), &SECOND_RUN]), "nobody asked");
    assert_found(&after_orders(request(8), &[&FIRST, &manual(8)[..1], &SECOND_RUN]), "08Z is unknown");
    assert_found(&after_orders(request(13), &[&FIRST, &SECOND_RUN]), "the manual run of job0");
}

#[test]
fn a_run_from_an_old_crontab_is_found() {
    let edit = |second: u64| move |calendar: &mut Calendar| calendar.add_edition(1, second * SECOND);
    assert_eq!(after_orders(edit(10), &[&FIRST, &SECOND_RUN]), "");
    assert_found(&after_orders(edit(8), &[&FIRST, &SECOND_RUN]), "comes from an old crontab");
}

/// What happens to a job with options. The times up to the second `until` are judged.
#[derive(Clone, Copy, Default)]
struct Story<'a> {
    policy: Policy,
    lines: &'a [&'a [Line]],
    /// Each call of the `on-failure` hook: its time, its slot, and `ATTEMPT OUTCOME CODE COUNT`.
    notices: &'a [(u64, u64, &'a str)],
    outage: Option<(u64, u64, Cause)>,
    operate: Option<fn(&mut Calendar)>,
    until: u64,
}

const FAILED: [Line; 2] = [(6, "begin", 6, 7, 1), (6, "fail", 6, 7, 1)];
const EXITED: (u64, u64, &str) = (7, 6, "1 exited 3 1");

impl Story<'_> {
    /// A story about the slot at second 6, for a job with a hook and the options from `set`.
    fn with(set: fn(&mut Policy)) -> Self {
        let mut policy = Policy { has_hook: true, ..Policy::default() };
        set(&mut policy);
        Self { policy, until: 6, ..Self::default() }
    }

    fn report(self) -> String {
        let mut report = Report::default();
        report.has_calendar = true;
        let set_up = |calendar: &mut Calendar| {
            calendar.job(0).policy = self.policy;
            self.operate.iter().for_each(|operate| operate(calendar));
        };
        let mut calendar = operated(set_up, self.lines, &mut report);
        for (at, slot, rest) in self.notices {
            calendar.add_line(&format!("{at} notice job0 1970-01-01T00:00:{slot:02}Z {rest}"), &mut report);
        }
        if let Some((from, until, cause)) = self.outage {
            calendar.add_outage(1, from * SECOND..until * SECOND, cause);
        }
        calendar.judge(self.until * SECOND, &mut report);
        report.to_string()
    }

    #[track_caller]
    fn holds(self) {
        let report = self.report();
        assert!(report.contains("Findings: 0") && !report.contains("not judged"), "{report}");
    }

    #[track_caller]
    fn breaks(self, fault: &str) {
        assert_found(self.report().split_once("Findings: ").unwrap().1, fault);
    }

    #[track_caller]
    fn is_excused(self, why: &str) {
        assert_found(&self.report(), "Findings: 0");
        assert_found(&self.report(), &format!("  1 not judged: {why}"));
    }
}

#[test]
fn a_failure_needs_its_notice() {
    let failed = Story { lines: &[&FAILED], ..Story::with(|_| {}) };
    failed.breaks("neither a success nor a notice");
    Story { notices: &[EXITED, EXITED], ..failed }.holds();
    let twice = Story { lines: &[&FAILED, &[SECOND_RUN[0], (12, "fail", 12, 9, 1)]], until: 12, ..failed };
    Story { notices: &[(13, 12, "1 exited 3 1"); 2], ..twice }.breaks("06Z had neither");
    Story { notices: &[(13, 12, "1 exited 3 2")], ..twice }.holds();
}

#[test]
fn a_log_does_not_stand_in_for_a_notice() {
    let log: fn(&mut Calendar) =
        |it| it.add_logged(&format!(r#"{{"fields":{{"role":"job0","run":{MISSED}}}}}"#)).unwrap();
    let outage = Some((5, 12, Cause::Fault));
    let missed = Story { lines: &[&SECOND_RUN], outage, operate: Some(log), ..Story::with(|_| {}) };
    missed.breaks("neither a success nor a notice");
    Story { notices: &[(12, 12, "0 missed - 1")], ..missed }.holds();
}

#[test]
fn a_false_notice_or_success_is_found() {
    let good = Story { lines: &[&FIRST, &SECOND_RUN], until: 12, ..Story::with(|_| {}) };
    for notice in [EXITED, (7, 6, "1 timed_out - 1"), (7, 6, "1 interrupted - 1"), (12, 12, "0 missed - 1")] {
        Story { notices: &[notice], ..good }.breaks("false notice");
    }
    Story { lines: &[&FAILED], notices: &[(7, 6, "1 exited 1 1")], ..good }.breaks("false notice");
    assert_found(&findings(&[&FAILED], &[&format!(r#"{FINISHED},"code":0"#)], 0..0), "reported as a success");
}

#[test]
fn retries_follow_their_options() {
    let retried = Story { lines: &[&FAILED, &RETRY], ..Story::with(|it| it.retries = 1) };
    retried.holds();
    Story { policy: Policy::default(), ..retried }.breaks("retried more often");
    Story { notices: &[EXITED], ..retried }.breaks("false notice");
    Story { lines: &[&FAILED, &[(6, "begin", 6, 8, 2)]], ..retried }.breaks("before its delay");
    let dropped = Story { lines: &[&FAILED], notices: &[EXITED], ..retried };
    dropped.breaks("was not retried");
    Story { outage: Some((7, 12, Cause::Fault)), ..dropped }.holds();
}

#[test]
fn no_retry_repeats_nothing() {
    let repeated = Story { lines: &[&[FIRST[0]], &RETRY], ..Story::with(|it| it.has_no_retry = true) };
    let stopped = Story { outage: Some((6, 9, Cause::StopOfAll)), ..repeated };
    stopped.breaks("repeated more often");
    let killed = Story { outage: Some((6, 9, Cause::Fault)), ..repeated };
    killed.breaks("repeated more often");
    let given_up = Story { lines: &[&[FIRST[0]]], notices: &[(9, 6, "1 interrupted - 1")], ..killed };
    given_up.holds();
    Story { policy: Policy::default(), ..given_up }.breaks("left out needlessly");
}

#[test]
fn only_an_outage_cuts_a_run_short() {
    let cut = Story { lines: &[&[FIRST[0]], &RETRY], ..Story::with(|it| it.has_finish_timeout = true) };
    cut.breaks("cut short needlessly");
    Story { operate: Some(|it| it.has_short_timeout = true), ..cut }.is_excused("a run that was cut short");
    let stopped = Story { outage: Some((6, 9, Cause::StopOfOne)), ..cut };
    stopped.breaks("cut short needlessly");
    Story { policy: Policy::default(), ..stopped }.holds();
}

#[test]
fn start_within_skips_just_the_late_times() {
    let story = Story::with(|it| it.has_start_within = true);
    Story { lines: &[&[(12, "begin", 6, 7, 1)]], ..story }.breaks("later than start-within");
    let skipped = Story { notices: &[(11, 6, "0 missed - 1")], ..story };
    skipped.breaks("skipped needlessly");
    Story { outage: Some((5, 11, Cause::Fault)), ..skipped }.holds();
}

#[test]
fn a_run_timeout_ends_a_hang() {
    let story =
        Story { notices: &[(14, 6, "1 timed_out - 1")], ..Story::with(|it| it.has_run_timeout = true) };
    Story { lines: &[&[FIRST[0], (13, "hang", 6, 7, 1)]], ..story }.holds();
    Story { lines: &[&[FIRST[0], (25, "hang", 6, 7, 1)]], ..story }.breaks("after the run-timeout");
    Story { lines: &[&[FIRST[0], (8, "hang", 6, 7, 1)]], ..story }.breaks("false notice");
}

#[test]
fn a_drained_host_starts_nothing() {
    let story = Story { lines: &[&FIRST], ..Story::with(|_| {}) };
    Story { operate: Some(|it| it.drain("m1".into(), SECOND)), ..story }.breaks("drained host");
    Story { operate: Some(|it| it.drain("m2".into(), SECOND)), ..story }.holds();
}

#[test]
fn a_new_schedule_holds_after_its_edit() {
    let edit: fn(&mut Calendar) = |calendar| {
        calendar.begin_change(0, 12, false, 0);
        calendar.end_change(0, SECOND);
    };
    let story = Story { operate: Some(edit), until: 18, ..Story::with(|_| {}) };
    Story { lines: &[&SECOND_RUN], ..story }.holds();
    Story { lines: &[&FIRST, &SECOND_RUN], ..story }.breaks("not in the schedule");
    story.breaks("12Z is unknown");
}

#[test]
fn a_dropped_or_repeated_time_is_found() {
    let story = Story::with(|_| {});
    let edited = Story { operate: Some(|it| it.begin_change(0, 12, false, 0)), until: 12, ..story };
    let paused = Story { operate: Some(|it| it.orders(0).pause(7 * SECOND..8 * SECOND)), ..story };
    let stopped = Story { lines: &[&FIRST, &RETRY], outage: Some((6, 9, Cause::StopOfAll)), ..story };
    let hung = [FIRST[0], (20, "hang", 6, 7, 1), (20, "end", 6, 7, 1)];
    let late = Story { lines: &[&hung], notices: &[(21, 12, "0 missed - 1")], until: 12, ..story };
    for (story, fault) in [
        (edited, "12Z is unknown"),
        (paused, "06Z is unknown"),
        (stopped, "ran again"),
        (late, "no notice in time"),
    ] {
        story.breaks(fault);
    }
    Story { notices: &[(20, 6, "0 missed - 1")], ..paused }.holds();
    Story { operate: Some(|it| it.lost_hosts.push(("m1".into(), 6 * SECOND..9 * SECOND))), ..stopped }
        .is_excused("a run that ended as all hosts stopped");
}

#[test]
fn a_notice_may_cover_a_span() {
    let story = Story { outage: Some((5, 18, Cause::Fault)), until: 12, ..Story::with(|_| {}) };
    Story { notices: &[(20, 6, "0 missed - 2 1970-01-01T00:00:13Z")], ..story }.holds();
    Story { notices: &[(20, 6, "0 missed - 1 1970-01-01T00:00:11Z")], ..story }.breaks("12Z is unknown");
}

#[test]
fn a_run_that_met_sigterm_may_repeat() {
    let story =
        Story { lines: &[&FIRST, &RETRY], outage: Some((7, 9, Cause::StopOfAll)), ..Story::with(|_| {}) };
    story.is_excused("a run that ended as it got SIGTERM");
    Story { outage: Some((7, 9, Cause::Fault)), ..story }
        .is_excused("a run that ended near an unplanned outage");
    Story { policy: Policy { trusts_exit_code: true, ..story.policy }, ..story }.breaks("ran again");
}

#[test]
fn a_removed_line_has_no_times() {
    let story = Story::with(|_| {});
    Story { operate: Some(|it| it.begin_change(0, 6, true, 0)), ..story }.holds();
    Story { operate: Some(|it| it.begin_change(0, 6, true, 7 * SECOND)), ..story }
        .is_excused("a time that was still open");
    Story { operate: Some(|it| it.begin_change(0, 6, true, 11 * SECOND)), ..story }.breaks("is unknown");
    let missed = Story { notices: &[(11, 6, "0 missed - 1")], ..story };
    missed.breaks("left out needlessly");
    Story { operate: Some(|it| it.begin_change(0, 6, true, 0)), ..missed }
        .is_excused("a time that was still open");
}

#[test]
fn a_run_waits_for_its_hosts_clock() {
    let set_clock: fn(&mut Calendar) = |it| (it.slow_clock, it.lag) = (Some(("m1".into(), 0)), SECOND);
    let slow = Story { operate: Some(set_clock), ..Story::with(|_| {}) };
    Story { lines: &[&FIRST], ..slow }.breaks("by its host's clock");
    Story { lines: &[&[(7, "begin", 6, 7, 1), FIRST[1]]], ..slow }.holds();
}

#[test]
fn the_report_lists_what_never_happened() {
    let mut report = Report::default();
    report.drawable = KINDS[..3].into();
    calendar(&[&FAILED], &mut report);
    assert_found(&report.to_string(), "\nNever drawn: hung run, failed hook\n");
}

#[test]
fn a_notice_during_a_hang_needs_no_excuse() {
    let hung = [FIRST[0], (20, "hang", 6, 7, 1), (20, "end", 6, 7, 1)];
    Story { lines: &[&hung], notices: &[(18, 12, "0 missed - 1")], until: 12, ..Story::with(|_| {}) }.holds();
}

#[test]
fn a_gap_is_found_although_a_hook_hears_of_it() {
    let outage = Some((5, 12, Cause::Fault));
    Story { notices: &[(12, 6, "0 interrupted - 1")], outage, ..Story::with(|_| {}) }.breaks("false notice");
}
