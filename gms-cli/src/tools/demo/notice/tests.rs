//! The sentences that traces lead to.

use std::collections::BTreeMap;
use std::time::Duration;

use super::*;
use crate::trace::parse;

/// What the others noticed when `m3`, or `m3` and `m4`, failed; a step is a time in ms, a member and the line's own fields.
fn sentences(victims: &[&str], steps: &[(u64, &str, &str)]) -> Vec<String> {
    let mut traces: BTreeMap<String, Vec<Line>> = BTreeMap::new();
    for (n, name) in ["m1", "m2", "m3", "m4"].into_iter().enumerate() {
        let line = format!(r#"{{"me":"{name}","step":"incarnation","addr":"127.0.0.1:{}"}}"#, n + 1);
        traces.insert(name.to_owned(), vec![parse(&line).unwrap()]);
    }
    for (at, who, fields) in steps {
        let at_ns = (1000 + at) * 1_000_000;
        let line = parse(&format!(r#"{{"at_ns":{at_ns},"me":"{who}",{fields}}}"#)).unwrap();
        traces.get_mut(*who).unwrap().push(line);
    }
    let victims: Vec<String> = victims.iter().map(|name| String::from(*name)).collect();
    let survivors = traces.keys().filter(|name| !victims.contains(name));
    let took: Vec<_> = survivors.map(|name| (name.clone(), Duration::from_millis(12))).collect();
    let member_timeout = Duration::from_secs(1);
    let ring: Vec<String> = traces.keys().cloned().collect();
    Scene { traces: &traces, ring: &ring, victims: &victims, fault_ns: 1_000_000_000, member_timeout }
        .sentences(&took)
}

const ACCUSED: &str = r#""step":"received","message":"SuspectMembers","peer":"m2","members":["m3"]"#;

#[test]
fn a_kill_shows_as_a_broken_connection() {
    let steps = [
        (2, "m2", r#""step":"watch_ended","peer_addr":"127.0.0.1:3","end":"broken""#),
        (3, "m2", r#""step":"probe_done","peer":"m3","outcome":"refused""#),
        (4, "m1", r#""step":"unreachable","peer_addr":"127.0.0.1:3""#),
        (5, "m1", ACCUSED),
        (5, "m4", ACCUSED),
        (
            6,
            "m1",
            r#""step":"event","event":"final_check_failed","member":"m3","verdict":"gone",
               "evidence":{"verifiers":[{"by":"m4","finding":"refused"},{"by":"m2","finding":null}]}"#,
        ),
        // After the new view: nothing of this belongs to the story.
        (20, "m4", r#""step":"unreachable","peer_addr":"127.0.0.1:3""#),
    ];
    assert_eq!(
        sentences(&["m3"], &steps),
        [
            "   +2.0 ms  m2 lost the connection to m3",
            "   +4.0 ms  m1 could not reach m3: connection refused",
            "   +5.0 ms  m4 heard about it from m2",
            "   +6.0 ms  final check by m1 and m4: connection refused",
        ]
    );
}

#[test]
fn a_frozen_member_is_silent() {
    let silent = r#""step":"event","event":"member_suspected","member":"m3","by":"m2","reason":"silent""#;
    let steps = [
        (7, "m2", silent),
        (8, "m1", ACCUSED),
        (8, "m1", silent),
        (
            9,
            "m1",
            r#""step":"event","event":"final_check_failed","member":"m3","verdict":"silent",
               "evidence":{"verifiers":[{"by":"m4","finding":null}]}"#,
        ),
    ];
    assert_eq!(
        sentences(&["m3"], &steps),
        [
            "   +7.0 ms  m2 had heard nothing from m3 for more than 1s",
            "   +8.0 ms  m1 heard about it from m2",
            "   +9.0 ms  final check by m1 and m4: no answer",
        ]
    );
}

#[test]
fn a_suspect_report_is_told_only_if_it_was_sent() {
    let request = r#""step":"sent","message":"HeartbeatRequest","member":"m3""#;
    let steps = [
        (0, "m4", r#""step":"event","event":"member_quiet","member":"m3""#),
        (1, "m1", r#""step":"event","event":"final_check_started","member":"m3","reason":"silent""#),
        (1, "m1", request),
        (2, "m2", request),
        (7, "m1", r#""step":"event","event":"final_check_failed","member":"m3","verdict":"silent""#),
        (8, "m2", r#""step":"sent","message":"SuspectMembers","members":["m3"]"#),
    ];
    let mut expected = [
        "   +0.0 ms  m4 gave the first early warning: m3 is quiet",
        "   +1.0 ms  m1 noticed the silence itself, and began the final check",
        "   +2.0 ms  m2 watches m3, heard nothing, and sent it a heartbeat request",
        "   +7.0 ms  final check by m1: no answer",
        "   +8.0 ms  m2 got no answer, and sent a suspect report",
    ];
    assert_eq!(sentences(&["m3"], &steps), expected);
    expected[4] = "    +12 ms  m2 had the new list before it could send a suspect report";
    assert_eq!(sentences(&["m3"], &steps[..5]), expected);
}

#[test]
fn several_victims_share_a_line() {
    let steps = [
        (1, "m1", r#""step":"unreachable","peer_addr":"127.0.0.1:3""#),
        (2, "m2", r#""step":"unreachable","peer_addr":"127.0.0.1:4""#),
    ];
    let expected = "   +1.0 ms  m1 and m2 could not reach a victim: connection refused";
    assert_eq!(sentences(&["m3", "m4"], &steps), [expected]);
}

#[test]
fn a_leaver_says_so() {
    let steps = [(1, "m1", r#""step":"received","message":"Leave","peer":"m3""#)];
    assert_eq!(sentences(&["m3"], &steps), ["   +1.0 ms  m3 told m1 that it is leaving"]);
}
