use serde_json::{Value, json};

use super::*;
use crate::testing::sample;

/// The cluster as its voter `a` sees it. The first `voters` of a to e vote, and `absent` is no member.
fn view(voters: usize, absent: &str) -> View {
    let member =
        |(place, name): (usize, &str)| json!({ "name": name, "seed": (place < voters).then_some(name) });
    let members = ["a", "b", "c", "d", "e"].into_iter().enumerate().filter(|(_, name)| *name != absent);
    sample(json!({
        "me": "a", "members": Vec::from_iter(members.map(member)), "quorum": { "needed": voters / 2 + 1 },
        "timing": { "member_timeout_ms": 5000, "heartbeat_interval_ms": 1000 },
    }))
}

fn at(second: u64) -> String {
    Timestamp::from_second(second.try_into().unwrap()).unwrap().to_string()
}

/// The views up to `now`, if d departs in this way at each of these seconds, and is then `away`.
fn departures(how: &str, seconds: &[u64], away: u64, now: u64) -> Vec<Value> {
    let changes = seconds.iter().flat_map(|second| [(*second, how), (second + away, "joined")]);
    let seen = changes.filter(|(second, _)| *second <= now);
    seen.map(|(second, change)| json!({ "at": at(second), "me": "a", change: ["d"] })).collect()
}

/// These members go quiet together, at 100, 130 and 160 s.
fn quiet(names: &[&str], lasted_ms: u64) -> Vec<Value> {
    let absence = |second, name| json!({ "at": at(second), "member": name, "lasted_ms": lasted_ms, "causes": ["quiet"] });
    [100, 130, 160]
        .into_iter()
        .flat_map(|second| names.iter().map(move |name| absence(second, *name)))
        .collect()
}

fn named(view: &View, history: Value, now: u64) -> String {
    problems(view, &sample(history), now * 1000).into_iter().flat_map(|it| it.about).collect()
}

#[test]
//= docs/protocol.md#vw-24
fn repeated_removals_are_a_problem_without_a_break() {
    for (stays, away) in [(20, 20), (100, 5), (20, 300)] {
        let seconds = Vec::from_iter((1..=5).map(|n| n * (stays + away)));
        let has_stayed = seconds[4] + away + 120;
        for now in 0..has_stayed + 10 {
            let is_out = seconds.iter().any(|second| (*second..second + away).contains(&now));
            let history = json!({ "views": departures("crashed", &seconds, away, now) });
            let expected = if (seconds[2]..has_stayed).contains(&now) { "d" } else { "" };
            assert_eq!(
                named(&view(3, if is_out { "d" } else { "" }), history, now),
                expected,
                "{away}, {now}"
            );
        }
    }
}

#[test]
fn deploys_and_separate_outages_are_no_problem() {
    for (how, seconds) in
        [("left", &[10, 20, 30][..]), ("crashed", &[10, 20][..]), ("crashed", &[10, 140, 270][..])]
    {
        let now = seconds[seconds.len() - 1] + 5;
        assert_eq!(named(&view(3, ""), json!({ "views": departures(how, seconds, 2, now) }), now), "");
    }
}

#[test]
fn a_member_that_is_given_up_no_longer_flaps() {
    let mut views = departures("crashed", &[10, 20, 30], 5, 31);
    assert_eq!(named(&view(3, "d"), json!({ "views": views }), 31), "d");
    views[4]["commands"] = json!([{ "command": "remove", "member": "d" }]);
    assert_eq!(named(&view(3, "d"), json!({ "views": views }), 31), "");
}

#[test]
fn repeated_silences_are_a_problem_until_the_member_has_stayed() {
    let history = || json!({ "absences": quiet(&["d", "e"], 3000) });
    assert_eq!([170, 282, 283].map(|now| named(&view(3, ""), history(), now)), ["de", "de", ""]);
    assert_eq!(named(&view(3, ""), json!({ "absences": quiet(&["d"], 1500) }), 170), "", "they were brief");
    assert_eq!(named(&view(0, ""), history(), 170), "", "only voters judge");
}

#[test]
fn a_voter_with_a_bad_link_blames_no_other() {
    for voters in [2, 3] {
        let history = json!({ "absences": quiet(&["b", "c", "d", "e"], 3000) });
        assert_eq!(named(&view(voters, ""), history, 170), "");
        assert_eq!(named(&view(voters, ""), json!({ "absences": quiet(&["b"], 3000) }), 170), "b");
    }
}

#[test]
fn the_silence_of_a_restart_is_no_failure() {
    let views = departures("gone", &[103, 133, 163], 0, 170);
    assert_eq!(named(&view(3, ""), json!({ "views": views, "absences": quiet(&["d"], 3000) }), 170), "");
}
