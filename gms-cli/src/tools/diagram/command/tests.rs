//! The part that is drawn, and what is said of the rest.

use std::io::Write as _;

use super::*;
use crate::args::{Cli, Command};
use crate::tools::diagram::traces::MESSAGES_MAX;

/// 14:00:00 on some day.
const START_S: u64 = 1_767_362_400;

/// A trace of `a`, whose lines are written as `(second, fields)`.
fn trace(lines: &[(u64, &str)]) -> tempfile::NamedTempFile {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    for (at, fields) in lines {
        let wall = Timestamp::from_second(i64::try_from(START_S + at).unwrap()).unwrap();
        let at = (at + 7) * 1_000_000_000;
        writeln!(file, r#"{{"at_ns":{at},"wall":"{wall}","me":"a","id":"id-a",{fields}}}"#).unwrap();
    }
    file
}

fn drawn(file: &tempfile::NamedTempFile, flags: &[&str]) -> Result<(String, String), Failure> {
    let file = file.path().to_str().unwrap();
    let cli = Cli::from_words([&["gms", "diagram", file], flags].concat()).unwrap();
    let Command::Diagram(args) = cli.command else { panic!("another command") };
    let (sequence, notes) = draw(&read(&args)?, &args)?;
    Ok((text(&sequence), notes.join("\n")))
}

/// `b` joins, is removed, and joins again.
fn three_incidents() -> tempfile::NamedTempFile {
    trace(&[
        (0, r#""step":"incarnation""#),
        (10, r#""step":"event","event":"view_installed","view":2,"members":["a","b"],"joined":["b"]"#),
        (60, r#""step":"event","event":"member_suspected","member":"b","by":"a""#),
        (61, r#""step":"event","event":"view_installed","view":3,"members":["a"],"crashed":["b"]"#),
        (90, r#""step":"event","event":"view_installed","view":4,"members":["a","b"],"joined":["b"]"#),
    ])
}

#[test]
fn the_last_removal_is_drawn() {
    let (diagram, notes) = drawn(&three_incidents(), &[]).unwrap();
    let expected = "          ms    a
      +0.000    *    suspects b
   +1000.000    *    installs view 3, crashed b
";
    assert_eq!(diagram, expected);
    let expected = "\
0 ms is 2026-01-02T14:01:00.000Z, when this began: removed: b; suspected: b.
Not shown, because their traces are not here: b.

Not in this diagram (--from and --to choose another part):
  2026-01-02T14:00:10.000Z  joined: b
  2026-01-02T14:01:30.000Z  joined: b";
    assert_eq!(notes, expected);
}

#[test]
fn machines_are_compared_by_their_wall_clocks() {
    let mut files = Vec::new();
    // The second machine was started an hour earlier. On both it is 14:00:00 when the message is sent.
    for (me, peer, step, boot_s, at_ms) in [("a", "b", "sent", 7, 0), ("b", "a", "received", 3607, 3)] {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        let wall = Timestamp::from_millisecond(i64::try_from(START_S * 1000 + at_ms).unwrap()).unwrap();
        let at = boot_s * 1_000_000_000 + at_ms * 1_000_000;
        let head = format!(r#"{{"at_ns":{at},"wall":"{wall}","me":"{me}","id":"id-{me}""#);
        writeln!(file, r#"{head},"step":"incarnation"}}"#).unwrap();
        let message = r#""channel":"stream","message":"Leave","member":"a","number":1"#;
        writeln!(file, r#"{head},"step":"{step}","peer":"{peer}","peer_id":"id-{peer}",{message}}}"#)
            .unwrap();
        files.push(file);
    }
    let paths: Vec<_> = files.iter().map(|file| file.path().to_owned()).collect();
    let traces = Traces::read(&paths, None).unwrap();
    let times: Vec<u64> = traces.lines().map(|line| line.at_ns / 1_000_000 - START_S * 1000).collect();
    assert_eq!(times, [0, 0, 3, 3]);
}

#[test]
fn a_time_of_day_chooses_a_part() {
    let (diagram, _) = drawn(&three_incidents(), &["--from", "14:01:20", "--to", "14:02"]).unwrap();
    assert_eq!(
        diagram.lines().skip(1).collect::<Vec<_>>(),
        ["  +10000.000    *    installs view 4, joined b"]
    );
    let refused = drawn(&three_incidents(), &["--from", "14:00:20", "--to", "14:00:30"]).unwrap_err();
    assert!(refused.sentence.starts_with("the members only sent heartbeats from"), "{refused}");
}

#[test]
fn a_time_outside_the_traces_is_refused() {
    for flags in [&["--from", "14:01:40"][..], &["--to", "13:59"]] {
        let refused = drawn(&three_incidents(), flags).unwrap_err();
        let expected = "these traces are from 2026-01-02T14:00:00.000Z to 2026-01-02T14:01:30.000Z: choose a time in between";
        assert_eq!(refused.sentence, expected, "{flags:?}");
    }
}

#[test]
fn members_without_an_incident_are_refused() {
    let refused = drawn(&three_incidents(), &["--around", "c"]).unwrap_err();
    assert!(refused.sentence.starts_with("--around c: nothing happened to such a member"), "{refused}");
}

#[test]
fn a_long_part_says_where_its_rest_begins() {
    let paused = r#""step":"event","event":"paused","for_ms":7"#;
    let lines: Vec<_> = (0..400).map(|second| (second, paused)).collect();
    let (diagram, notes) = drawn(&trace(&lines), &[]).unwrap();
    assert_eq!(diagram.lines().count(), 1 + ROWS_MAX);
    assert!(
        notes.contains("100 more rows did not fit. They begin at --from 2026-01-02T14:04:59.000Z."),
        "{notes}"
    );
}

#[test]
fn what_is_no_trace_is_refused() {
    for text in ["", "hello\n", "{}\n", "[1]"] {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        file.write_all(text.as_bytes()).unwrap();
        let refused = drawn(&file, &[]).unwrap_err();
        assert!(refused.sentence.contains("is no trace, or empty"), "{text:?}: {refused}");
    }
}

#[test]
fn a_last_line_that_is_cut_is_told() {
    let mut file = three_incidents();
    file.write_all(br#"{"at_ns":12,"#).unwrap();
    let (_, notes) = drawn(&file, &[]).unwrap();
    assert!(notes.contains("ends within a line"), "{notes}");
}

#[test]
fn a_chosen_time_bounds_the_messages_in_memory() {
    let sent = r#""step":"sent","message":"Leave","peer":"b""#;
    let count = MESSAGES_MAX as u64 + 1000;
    let file = trace(&Vec::from_iter((0..count).map(|second| (second, sent))));
    let read = |flags: &[&str]| {
        let cli =
            Cli::from_words([&["gms", "diagram", file.path().to_str().unwrap()], flags].concat()).unwrap();
        let Command::Diagram(args) = cli.command else { panic!("another command") };
        let traces = read(&args).unwrap();
        (traces.lines().count(), traces.cut_at.is_some())
    };
    // Each end has a margin of ten seconds.
    assert_eq!(read(&["--from", "14:01", "--to", "14:02"]), (81, false));
    assert_eq!(read(&["--from", "2026-01-02T14:01:00Z"]), (MESSAGES_MAX + 10, true));
}

#[test]
fn an_end_bounds_the_views_in_memory() {
    let view = r#""step":"event","event":"view_installed","view":2,"members":["a","b"]"#;
    let suspicion = r#""step":"event","event":"member_suspected","member":"b","by":"a""#;
    let is_incident = |second| second == 100 || second == 900;
    let line = |second| (second, if is_incident(second) { suspicion } else { view });
    let file = trace(&Vec::from_iter((0..1000).map(line)));
    let kept = |flags: &[&str]| {
        let words = [&["gms", "diagram", file.path().to_str().unwrap()], flags].concat();
        let Command::Diagram(args) = Cli::from_words(words).unwrap().command else {
            panic!("another command")
        };
        read(&args).unwrap().lines().count()
    };
    // Each end has a margin of ten seconds, and both incidents are kept.
    assert_eq!(kept(&["--to", "14:01"]), 71 + 2);
    assert_eq!(kept(&["--around", "b", "--to", "14:05"]), 23 + 1);
    let (diagram, notes) = drawn(&file, &["--around", "b", "--to", "14:05"]).unwrap();
    assert!(diagram.contains("+0.000    *    suspects b"), "{diagram}");
    assert!(notes.contains("14:15:00.000Z  suspected: b"), "{notes}");
}
