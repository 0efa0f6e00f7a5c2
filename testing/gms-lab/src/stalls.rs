//! Repeats a test once if it failed while the machine stalled.
//!
//! Tests on the real clock use member timeouts of a second or two. If the machine pauses a member
//! for that long, the others rightly remove it, and the test fails without any fault in GMS.
//!
//! There are two kinds of evidence. A member reports its own pauses, and the harness passes its
//! output to [`scan`]. And a thread beside each test measures how late it wakes, which covers
//! members in the test's own process. Without evidence, the first failure stands.

#![expect(clippy::disallowed_methods, reason = "a stall shows only on the real clock")]

use std::cell::Cell;
use std::io::{Write as _, stderr};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::process::{ExitCode, Termination};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::thread;
use std::time::{Duration, Instant};

/// The shortest member timeout that GMS allows.
const STALL: Duration = Duration::from_millis(100);
const TICK: Duration = Duration::from_millis(20);

thread_local! {
    static REPORTED_PAUSE: Cell<Option<String>> = const { Cell::new(None) };
    static EXPECTS_PAUSES: Cell<bool> = const { Cell::new(false) };
}

/// Notes that the calling test freezes a process, so its members' reports of pauses prove no stall.
pub fn expect_pauses() {
    EXPECTS_PAUSES.set(true);
}

/// Looks for the report of a pause in a member's log or JSON events. Call it on the test's thread,
/// or in a case of [`side_by_side`].
pub fn scan(output: &str) {
    let is_pause = |line: &&str| line.contains("stood still for") || line.contains(r#""event":"paused""#);
    if let Some(line) = output.lines().find(is_pause) {
        REPORTED_PAUSE.set(Some(line.to_owned()));
    }
}

/// Runs `test` for all cases at the same time, and fails as the first failed case did.
///
/// Each case has a thread, whose notes about pauses pass to the caller.
pub fn side_by_side<T: Send>(cases: impl IntoIterator<Item = T>, test: impl Fn(T) + Sync) {
    let run = &|case: T| {
        let result = catch_unwind(AssertUnwindSafe(|| test(case)));
        (result, REPORTED_PAUSE.take(), EXPECTS_PAUSES.get())
    };
    let ends: Vec<_> = thread::scope(|scope| {
        let threads: Vec<_> = cases.into_iter().map(|case| scope.spawn(move || run(case))).collect();
        threads.into_iter().map(|thread| thread.join().expect("the panic was caught")).collect()
    });
    // Cases may share members, so a freeze in one explains a pause in another.
    if ends.iter().any(|(_, _, expects_pauses)| *expects_pauses) {
        expect_pauses();
    }
    for (result, pause, _) in ends {
        if let Err(failure) = result {
            scan(&pause.unwrap_or_default());
            resume_unwind(failure);
        }
    }
}

/// Runs `test`. If it fails after a stall, says so and runs it once more.
pub fn repeat_once<T: Termination>(test: impl Fn() -> T) {
    let test = || assert!(test().report() == ExitCode::SUCCESS, "the test returned an error");
    let (running, ended) = channel();
    let timer = thread::spawn(move || longest_delay(&ended));
    let result = catch_unwind(AssertUnwindSafe(&test));
    drop(running);
    let evidence = take_evidence(timer.join().expect("the timer does not panic"));
    let Err(failure) = result else { return };
    let Some(evidence) = evidence else { resume_unwind(failure) };
    // The test runner would hide `eprintln!` if the second attempt passes.
    let name = thread::current().name().unwrap_or("a test").to_owned();
    let message =
        failure.downcast_ref::<String>().map(String::as_str).or_else(|| failure.downcast_ref().copied());
    let message = message.unwrap_or_default();
    drop(writeln!(
        stderr(),
        "\nrepeating {name}, because the machine stalled ({evidence}). It failed with: {message}"
    ));
    test();
}

/// Returns why the calling test counts as stalled, if it does, and resets its notes.
fn take_evidence(delay: Duration) -> Option<String> {
    match (REPORTED_PAUSE.take(), EXPECTS_PAUSES.take()) {
        (Some(line), false) => Some(format!("a member reported {line}")),
        _ => (delay >= STALL).then(|| format!("a timer was {} ms late", delay.as_millis())),
    }
}

fn longest_delay(ended: &Receiver<()>) -> Duration {
    let (mut longest, mut woke) = (Duration::ZERO, Instant::now());
    loop {
        let result = ended.recv_timeout(TICK);
        let before = std::mem::replace(&mut woke, Instant::now());
        longest = longest.max((woke - before).saturating_sub(TICK));
        if result != Err(RecvTimeoutError::Timeout) {
            return longest;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PAUSE: &str = r#"{"event":"paused","for_ms":900}"#;

    #[test]
    fn a_stalled_failure_is_repeated_only_once() {
        for (failures, expected) in [(0, (1, true)), (1, (2, true)), (2, (2, false))] {
            let attempts = Cell::new(0);
            let test = || {
                scan(PAUSE);
                assert!(attempts.replace(attempts.get() + 1) >= failures);
            };
            let passed = catch_unwind(AssertUnwindSafe(|| repeat_once(test))).is_ok();
            assert_eq!((attempts.get(), passed), expected);
        }
    }

    #[test]
    fn a_failed_case_passes_its_evidence_on() {
        // Case 1 fails.
        for (pausing, freezing, is_evidence) in [(1, None, true), (0, None, false), (1, Some(0), false)] {
            let test = |case: u8| {
                scan(if case == pausing { PAUSE } else { "" });
                if Some(case) == freezing {
                    expect_pauses();
                }
                assert!(case != 1, "case {case}");
            };
            let failure = catch_unwind(|| side_by_side([0, 1], test)).unwrap_err();
            assert_eq!(failure.downcast_ref::<String>().unwrap(), "case 1");
            assert_eq!(take_evidence(Duration::ZERO).is_some(), is_evidence);
        }
    }

    #[test]
    fn only_an_unplanned_pause_is_evidence() {
        scan(r#"{"event":"started"}"#);
        assert_eq!(take_evidence(STALL / 2), None);
        expect_pauses();
        scan(PAUSE);
        assert_eq!(take_evidence(STALL / 2), None);
        assert_eq!(take_evidence(STALL).as_deref(), Some("a timer was 100 ms late"));
    }
}
