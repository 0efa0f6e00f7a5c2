//! Tests the check that a job has one owner at a time.
//!
//! Each input line is one write by a job's program: `TIME TOKEN HOST PID`. The fencing token must
//! grow with each *turn*, one owner's time with the job. A *stint* is a process's uninterrupted
//! work, and a *finding* is a reported violation. `thaw(pid, time, excuse)` says that a frozen
//! process resumed, and which of its late writes to tolerate.

use super::*;

fn read(turns: &mut Turns, lines: &[&str]) -> Vec<String> {
    lines.iter().for_each(|line| turns.add(line));
    turns.take_findings()
}

fn times(turns: &Turns) -> Vec<(u64, u64, Option<u64>)> {
    turns.stints.iter().map(|stint| (stint.first, stint.last, stint.told_at)).collect()
}

#[test]
fn turns_follow_each_other() {
    let mut turns = Turns::default();
    let lines = ["1 5 0 100", "2 5 0 100", "3 5 0 101", "4 9 2 77", "5 9 2 77 stopping", "6 9 2 77 stopping"];
    assert!(read(&mut turns, &lines).is_empty());
    assert_eq!(times(&turns), [(1, 2, None), (3, 3, None), (4, 6, Some(5))]);
    assert_eq!(turns.writes, Writes { in_turn: 6, ..Writes::default() });
}

#[test]
fn overlaps_and_small_tokens_are_found() {
    for (lines, finding) in [
        (["1 5 0 100", "2 6 1 200", "3 5 0 100"], "two programs were at work"),
        (["1 5 0 100", "2 5 0 101", "3 5 0 100"], "two programs were at work"),
        (["1 5 0 100", "2 6 1 200", "3 4 2 300"], "a token did not grow"),
        (["1 5 0 100", "2 5 0 100", "3 5 1 200"], "a token did not grow"),
        (["1 5 0 100", "2 5 0 100", "3 5"], "a line can't be judged"),
    ] {
        let found = read(&mut Turns::default(), &lines);
        assert!(matches!(&found[..], [one] if one.starts_with(finding)), "{lines:?}: {found:?}");
    }
}

#[test]
fn judging_goes_on_after_a_finding() {
    let mut turns = Turns::default();
    let lines = ["1 5 0 100", "2 6 1 200", "3 5 0 100", "4 5 0 100", "5 7 2 300", "6 6 1 200"];
    assert_eq!((read(&mut turns, &lines).len(), turns.writes.wrong), (2, 3));
}

#[test]
fn a_freeze_excuses_only_what_it_says() {
    for (excuse, late, excused, wrong) in [
        (Excuse::Nothing, &["2 5 0 100"][..], 0, 1),
        (Excuse::OneWrite, &["2 5 0 100"], 1, 0),
        (Excuse::OneWrite, &["2 5 0 100", "3 5 0 100"], 1, 1),
        (Excuse::OneWrite, &["10 5 0 100"], 0, 1),
        (Excuse::Everything, &["2 5 0 100", "12 5 0 100"], 2, 0),
    ] {
        let mut turns = Turns::default();
        turns.thaw(100, 10, excuse);
        let found = read(&mut turns, &[&["1 5 0 100", "5 6 1 200"], late].concat());
        let counted = Writes { in_turn: 2, excused, wrong, refused: excused + wrong };
        assert_eq!((turns.writes, found.len() as u64), (counted, wrong), "{excuse:?} {late:?}");
    }
}

#[test]
fn a_freeze_excuses_only_refused_writes() {
    let mut turns = Turns::default();
    turns.thaw(100, 10, Excuse::OneWrite);
    assert_eq!(read(&mut turns, &["1 5 0 100", "5 5 0 101", "2 5 0 100"]).len(), 1);
}

#[test]
fn a_false_bootstrap_excuses_refused_writes_for_a_time() {
    for (late, findings) in [("9 5 0 100", 0), ("10 5 0 100", 1), ("9 6 2 300", 1)] {
        let mut turns = Turns { split_until: 10, ..Turns::default() };
        assert_eq!(read(&mut turns, &["1 5 0 100", "2 6 1 200", late]).len(), findings, "{late}");
    }
}

#[test]
fn a_frozen_host_does_no_work() {
    let mut turns = Turns::default();
    turns.thaw(100, 10, Excuse::OneWrite);
    assert!(read(&mut turns, &["1 5 0 100", "2 5 0 100", "11 5 0 100", "12 5 0 100"]).is_empty());
    assert_eq!(times(&turns), [(1, 2, None), (11, 12, None)]);
}

#[test]
fn a_new_client_needs_a_new_token() {
    for (replaced, findings) in [(0, 1), (1, 0)] {
        let mut turns = Turns::default();
        turns.add("1 5 0 100");
        turns.replace_client(replaced);
        assert_eq!(read(&mut turns, &["2 5 0 101"]).len(), findings);
    }
    let found = read(&mut Turns::default(), &["1 5 0 100", "end 5", "end 4", "2 5 0 101", "3 6 0 100"]);
    assert!(matches!(&found[..], [one] if one.starts_with("a token did not grow")), "{found:?}");
}
