//! One job is due every 6 s, and both clocks began in 1970.

use super::*;

/// Each line has the second at which it was written, its word, the second of its slot, a token and an attempt.
type Line = (u64, &'static str, u64, u64, u32);

const FIRST: [Line; 2] = [(6, "begin", 6, 7, 1), (7, "end", 6, 7, 1)];
const SECOND_RUN: [Line; 2] = [(12, "begin", 12, 9, 1), (13, "end", 12, 9, 1)];
const RETRY: [Line; 2] = [(10, "begin", 6, 8, 2), (11, "end", 6, 8, 2)];
const MISSED: &str = r#""missed","before":"1970-01-01T00:00:12Z","count":1"#;
const FINISHED: &str = r#""finished","scheduled_at":"1970-01-01T00:00:06Z","attempt":1"#;

fn calendar(lines: &[&[Line]], report: &mut Report) -> Calendar {
    operated(|_| {}, lines, report)
}

/// A slot that is not in the schedule and is even stands for a manual run. All lines come from the edition 0.
fn operated(operate: impl Fn(&mut Calendar), lines: &[&[Line]], report: &mut Report) -> Calendar {
    let mut calendar = Calendar::new(1, 0, SECOND / 2);
    calendar.begin(SECOND);
    operate(&mut calendar);
    for (at, what, slot, token, attempt) in lines.concat() {
        let manual = slot % 6 != 0 && slot % 2 == 0;
        calendar.add_line(
            &format!("{at}.00 {what} job0 1970-01-01T00:00:{slot:02}Z {token} {attempt} {manual} 0\n"),
            report,
        );
    }
    calendar
}

/// The findings up to the second 14, and what is behind then.
fn after_orders(operate: impl Fn(&mut Calendar), lines: &[&[Line]]) -> String {
    let mut report = Report::default();
    let calendar = operated(operate, lines, &mut report);
    calendar.judge(14 * SECOND, &mut report);
    report.findings().iter().cloned().chain(calendar.behind(14 * SECOND)).collect()
}

/// The findings about the seconds 6 and 12.
fn findings(lines: &[&[Line]], logged: &[&str], outage: Range<u64>) -> String {
    let mut report = Report::default();
    let mut calendar = calendar(lines, &mut report);
    for fields in logged {
        calendar.add_logged(&format!(r#"{{"fields":{{"role":"job0","run":{fields}}}}}"#)).unwrap();
    }
    calendar.add_outage(Span { round: 1, time: outage.start * SECOND..outage.end * SECOND });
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
