//! Whole stories, to the character.

use gms_api::Connection;
use gms_api::testing::sample;
use gms_core::followers::Service;
use serde_json::{Value, json};

use super::*;

const NOW: Now<'static> = Now {
    // 2026-01-02T03:05:00Z, the end of the minute that has all events.
    at_us: 1_767_323_100_000_000,
    me: "a",
    joined_in: None,
    doubted_after_ms: None,
    service: None,
    short_form: None,
    named_services: &[],
    closed_ports: &[],
    is_gray: false,
    is_cut_off: false,
    alone_for_ms: None,
    has_split_off: false,
    is_outside: false,
};

const QUIET_WITHOUT_MAJORITY: &str = "a misses heartbeats from c, but a has had no contact";

fn event(second: u32, name: &str, mut fields: Value) -> Event {
    (fields["at"], fields["event"], fields["me"]) = (json!(at(second)), json!(name), json!("a"));
    sample(fields)
}

fn at(second: u32) -> String {
    format!("2026-01-02T03:04:{second:02}.000000Z")
}

fn evidence(verdict: &str, connection: &str) -> Value {
    json!({
        "checker": "a", "reason": "silent", "silent_for_ms": 7510, "check_took_ms": 1250, "requests_sent": 4,
        "accusations": [{ "by": "b", "reason": "silent", "silent_for_ms": 6251, "age_ms": 1260 }],
        "connection": connection, "verifiers": [{ "by": "b", "finding": "silent" }], "verdict": verdict,
    })
}

fn removal(second: u32) -> Event {
    let view = json!({
        "view": 4, "coordinator": "a", "members": ["a", "b"], "joined": [], "left": [], "crashed": ["c"], "expelled": [],
        "digest": "dd", "removals": [{ "member": "c", "evidence": evidence("silent", "timed out") }],
    });
    event(second, "view_installed", view)
}

fn archive(events: &[Event]) -> Archive {
    let archive = Archive::default();
    events.iter().for_each(|event| archive.remember(event));
    archive
}

fn told(archive: &Archive, name: &str, joined_in: Option<u64>) -> (String, Vec<String>) {
    let story = explain(archive, name, Now { joined_in, ..NOW }).unwrap();
    let lines = story.story.iter().map(|line| format!("{} {}", &line.at[17..23], line.text));
    (story.summary, lines.collect())
}

#[test]
fn a_removal_is_a_story_with_times() {
    let suspected = json!({ "member": "c", "by": "b", "reason": "silent", "silent_for_ms": 6251 });
    let failed = json!({ "member": "c", "verdict": "silent", "evidence": evidence("silent", "timed out") });
    let archive = archive(&[
        event(8, "member_suspected", suspected),
        event(8, "final_check_started", json!({ "member": "c", "reason": "silent" })),
        event(9, "final_check_failed", failed),
        removal(10),
    ]);
    let (summary, lines) = told(&archive, "c", None);
    assert_eq!(summary, "c does not serve: it stopped answering 57.5 s ago, and was removed.");
    let expected = [
        "08.740 b reported it: no contact for 6.3 s.",
        "08.750 a began to check it, because it was silent.",
        "10.000 b also probed it, and got no answer.",
        "10.000 a gave up after 1.2 s: no answer to 4 requests, and a new connection timed out.",
        "10.000 c was removed (view 4).",
    ];
    assert_eq!(lines, expected);
}

#[test]
fn a_view_that_replaces_a_member_is_told_once() {
    let view = json!({
        "view": 4, "coordinator": "a", "members": ["a", "b", "c"], "joined": ["c"], "crashed": ["c"],
        "removals": [{ "member": "c", "evidence": evidence("gone", "another incarnation answered") }],
    });
    let replacement = event(10, "view_installed", view);
    let (_, lines) = told(&archive(&[replacement]), "c", Some(4));
    let count = |text| lines.iter().filter(|line| line.contains(text)).count();
    assert_eq!(
        [count("c was removed"), count(": a new process answered at its address")],
        [1, 1],
        "{lines:#?}"
    );
}

#[test]
fn status_gets_old_views_only_for_missing_voters() {
    let join = |view: u32| event(view, "view_installed", json!({ "view": view, "joined": ["d"] }));
    let archive = archive(&[join(3), removal(4), join(5), join(6), join(7)]);
    let views = |since: u32, missing: &[&String]| -> Vec<u64> {
        archive.turnover(&at(since), missing).views.iter().map(|it| it.view).collect()
    };
    assert_eq!(views(6, &[]), [6, 7]);
    assert_eq!(views(6, &[&"c".to_owned()]), [4, 5, 6, 7]);
    assert_eq!(views(9, &[]), [7]);
    assert!(archive.has_failed("c") && !archive.has_failed("d"));
}

#[test]
fn troubles_of_the_member_asked_are_told() {
    let archive = archive(&[event(2, "paused", json!({ "for_ms": 9000 })), removal(10)]);
    let (_, lines) = told(&archive, "c", Some(6));
    assert_eq!(lines[0], "02.000 a: this process stood still for 9000 ms.");
}

#[test]
fn an_operator_is_named_with_the_reason() {
    let expelled = json!({
        "view": 5, "members": ["a"], "expelled": ["c"], "expulsions": [{ "member": "c", "reason": "old disk", "by": "b" }],
    });
    let (summary, lines) = told(&archive(&[event(1, "view_installed", expelled)]), "c", Some(6));
    assert_eq!(
        summary,
        "c serves. It is a member again, since view 6. Before that, an operator at b removed it 59.0 s ago (old disk)."
    );
    assert_eq!(lines, ["01.000 c was removed by an operator at b (view 5): old disk."]);
}

#[test]
fn a_member_that_was_cleared_is_no_removed_one() {
    let suspected =
        json!({ "member": "c", "by": "b", "reason": "requested", "silent_for_ms": 1, "note": "slow" });
    let passed = json!({ "member": "c", "verdict": "alive", "evidence": evidence("alive", "answered") });
    let archive = archive(&[
        event(1, "member_suspected", suspected),
        event(2, "final_check_passed", passed),
        event(2, "member_cleared", json!({ "member": "c", "by": "a" })),
    ]);
    let (summary, lines) = told(&archive, "c", Some(1));
    assert_eq!(summary, "c serves. It is a member since view 1. It was suspected once and never removed.");
    assert!(lines.contains(&"01.000 b was asked to have it checked. Reason: slow.".to_owned()), "{lines:?}");
    assert_eq!(lines.last().unwrap(), "02.000 a cleared it: the suspicion ended.");
    assert!(lines.contains(&"02.000 a got an answer: it is alive.".to_owned()), "{lines:?}");
}

#[test]
fn the_member_asked_explains_itself() {
    let excluded = json!({ "view": 4, "cause": "crashed", "evidence": evidence("silent", "timed out") });
    let archive = archive(&[event(1, "paused", json!({ "for_ms": 9000 })), event(2, "excluded", excluded)]);
    let (summary, lines) = told(&archive, "a", Some(6));
    assert!(
        summary.ends_with("it learned 58.0 s ago that it was removed, after 7.5 s without an answer."),
        "{summary}"
    );
    assert_eq!(
        lines[0], "01.000 a: this process stood still for 9000 ms.",
        "its pause came before its removal"
    );
}

#[test]
fn an_outsider_points_to_its_status() {
    let archive = archive(&[event(1, "paused", json!({ "for_ms": 9000 }))]);
    let advice = |joined_in| explain(&archive, "a", Now { joined_in, ..NOW }).unwrap().advice;
    assert_eq!(advice(None), ["To see what keeps a out, run gms status there."]);
    assert!(advice(Some(1)).is_empty());
}

#[test]
fn a_member_with_another_key_is_explained() {
    let mut removal = json!(removal(1));
    removal["removals"][0]["evidence"] = evidence("silent", "answered garbage");
    let story = explain(&archive(&[sample(removal)]), "c", NOW).unwrap();
    let advice = &story.advice[0];
    assert!(advice.contains("It may have another key (see gms key status)"), "{advice}");
}

#[test]
fn a_removal_outlives_the_troubles_that_follow() {
    let archive = archive(&[removal(1)]);
    for n in 0..5000 {
        let other = format!("m{}", n % 500);
        for member in ["c", &other] {
            let suspected = json!({ "member": member, "by": "b", "reason": "silent" });
            archive.remember(&event(2, "member_suspected", suspected));
        }
    }
    let (summary, lines) = told(&archive, "c", Some(9));
    assert!(summary.ends_with("it stopped answering 66.5 s ago, and was removed."), "{summary}");
    assert!(lines.len() < 40, "{}", lines.len());
    for n in 0..2000 {
        archive.remember(&event(3, "member_cleared", json!({ "member": format!("x{n}"), "by": "b" })));
    }
    assert_eq!(archive.memory.lock().unwrap().members.len(), MEMBERS_MAX);
}

#[test]
fn nobody_knows_a_member_that_never_was() {
    assert_eq!(explain(&archive(&[removal(1)]), "x", NOW), None);
}

#[test]
fn views_are_kept_without_the_lists_of_members() {
    let views = json!(archive(&[removal(10)]).views(5));
    assert_eq!(views["since"], at(10));
    let view = &views["views"][0];
    assert_eq!((&view["size"], &view["members"], &view["crashed"]), (&json!(2), &Value::Null, &json!(["c"])));
}

#[test]
fn who_was_there_before_did_not_join() {
    let members = json!({ "view": 3, "members": ["b", "a"], "joined": ["b", "a"] });
    let archive = archive(&[event(1, "joined", json!({ "view": 3 })), event(1, "view_installed", members)]);
    assert_eq!(json!(archive.views(5))["views"][0]["joined"], json!(["a"]));
    let (summary, lines) = told(&archive, "b", Some(1));
    assert_eq!(summary, "b serves. It is a member since view 1.");
    assert!(lines.is_empty(), "{lines:?}");
}

#[test]
fn missing_voters_may_be_dead_or_running() {
    let story = explain(&archive(&[]), "b", Now { joined_in: Some(1), is_cut_off: true, ..NOW }).unwrap();
    assert!(story.summary.starts_with("a has had no contact with a majority"), "{story:?}");
    assert!(story.advice[0].contains("If they are down, start them. If one still runs, ask"), "{story:?}");
}

#[test]
fn a_new_cluster_promises_no_witness() {
    let why = |view: u64| {
        let gone = event(1, "view_installed", json!({ "view": view, "gone": ["c"] }));
        explain(&archive(&[gone]), "c", NOW).unwrap()
    };
    assert_eq!(
        why(1).summary,
        "c does not serve: it was out of reach 59.0 s ago, when a went on in a new cluster."
    );
    assert_eq!(why(1).advice[0], "Look at the log of c. If it kept running, look at its network to a.");
    assert_eq!(why(5).advice[0], "Another member may have seen why: ask on its host.");
}

fn refusal(second: u32) -> Event {
    let failed = json!({ "member": "c", "verdict": "gone", "evidence": evidence("gone", Connection::Refused.as_str()) });
    event(second, "final_check_failed", failed)
}

#[test]
fn a_death_without_removal_is_no_false_alarm() {
    let archive = archive(&[
        event(1, "member_suspected", json!({ "member": "b", "by": "a", "reason": "silent" })),
        refusal(2),
        event(9, "rejoined", json!({ "view": 1 })),
        event(9, "view_installed", json!({ "view": 1, "joined": ["b", "c"], "gone": ["b", "c"] })),
    ]);
    let (summary, _) = told(&archive, "b", Some(1));
    assert_eq!(
        summary,
        "b serves. It is a member again, since view 1. Before that, it was suspected and not cleared."
    );
    let (summary, _) = told(&archive, "c", Some(1));
    assert_eq!(
        summary,
        "c serves. It is a member again, since view 1. Before that, its process had probably ended."
    );
}

#[test]
fn a_late_joiner_vouches_for_nobody() {
    for entry in ["joined", "rejoined"] {
        let suspected =
            |name| event(1, "member_suspected", json!({ "member": name, "by": "a", "reason": "silent" }));
        let archive = archive(&[
            suspected("b"),
            suspected("c"),
            refusal(2),
            event(9, entry, json!({ "view": 3 })),
            event(9, "view_installed", json!({ "view": 3, "joined": ["a", "b", "c"] })),
        ]);
        assert_eq!(
            ["b", "c"].map(|name| told(&archive, name, Some(1)).0),
            [
                "b serves. It is a member since view 1. It was suspected before a last joined, and may have been gone meanwhile.",
                "c serves. It is a member again, since view 1. Before that, its process had probably ended.",
            ]
        );
        // The refusal says nothing about the new process in a later partition.
        let now = Now { joined_in: Some(1), service: Some(Service::Quiet), is_cut_off: true, ..NOW };
        assert!(explain(&archive, "c", now).unwrap().summary.starts_with(QUIET_WITHOUT_MAJORITY));
    }
}

#[test]
fn a_member_that_stays_out_points_to_status() {
    let archive = archive(&[removal(1)]);
    let advice = |joined_in| explain(&archive, "c", Now { joined_in, ..NOW }).unwrap().advice.join(" ");
    assert!(advice(None).contains("If c is running, run gms status"));
    assert!(!advice(Some(6)).contains("gms status"));
}

#[test]
fn a_death_without_a_majority_blames_no_link() {
    let now = Now { joined_in: Some(1), service: Some(Service::Quiet), is_cut_off: true, ..NOW };
    let archive = archive(&[refusal(1)]);
    let story = explain(&archive, "c", now).unwrap();
    assert!(story.summary.starts_with("c does not serve: it refused a connection 59.0 s ago"), "{story:?}");
    assert!(!story.advice.join(" ").contains("link"), "{story:?}");
    archive.remember(&event(2, "member_cleared", json!({ "member": "c", "by": "c" })));
    assert!(explain(&archive, "c", now).unwrap().summary.starts_with(QUIET_WITHOUT_MAJORITY));
}

#[test]
fn a_check_that_goes_on_is_told() {
    let now = Now { joined_in: Some(1), doubted_after_ms: Some(6251), ..NOW };
    let story = explain(&archive(&[]), "b", now).unwrap();
    assert_eq!(story.summary, "b may have failed: it is being checked, after 6.3 s of silence.");
}

#[test]
fn the_present_hides_the_last_deploy() {
    let left = event(1, "view_installed", json!({ "view": 2, "left": ["c"] }));
    let archive = archive(&[left]);
    assert_eq!(told(&archive, "c", None).0, "c does not serve: it left the cluster 59.0 s ago.");
    for (state, service, is_gray, expected) in [
        ("failing", Service::Failing, false, "its health check has failed for 3.0 s"),
        ("unchecked", Service::Unchecked, false, "its health check has had no result for 3.0 s"),
        ("draining", Service::Draining, false, "it has been draining for 3.0 s"),
        ("leaving", Service::Leaving, false, "it has been shutting down for 3.0 s"),
        ("quiet", Service::Quiet, false, "it has been quiet for 3.0 s"),
        (
            "bad_link",
            Service::Quiet,
            true,
            "it has been quiet for 3.0 s, because it misses too many tests: packet loss or overload",
        ),
    ] {
        let at_us = NOW.at_us - 3_000_000;
        let change = json!({ "at_us": at_us, "member": "c", "addr": "127.0.0.1:1", "state": { "out": state }, "is_late": false });
        archive.memory.lock().unwrap().absences.take(serde_json::from_value(change).unwrap());
        let now = Now { joined_in: Some(3), service: Some(service), is_gray, ..NOW };
        let summary = explain(&archive, "c", now).unwrap().summary;
        assert_eq!(summary, format!("c does not serve: {expected}."));
    }
}

#[test]
fn only_silence_during_an_isolation_is_doubted() {
    let own = [(20, "isolated"), (23, "quorum_lost"), (30, "connected"), (31, "quorum_regained")];
    let archive = archive(&[removal(1)]);
    for (second, name) in own {
        archive.remember(&event(second, name, json!({})));
    }
    let shown = archive.views(1).views.remove(0).isolations;
    assert_eq!(Vec::from_iter(shown.iter().map(Event::name)), ["isolated", "connected"]);
    for (member, cause, start, end, is_doubted) in [
        ("before", "quiet", 10, 19, false),
        ("into", "quiet", 17, 31, true),
        ("within", "quiet", 22, 25, true),
        ("failing", "failing", 17, 31, false),
        ("after", "quiet", 32, 40, false),
    ] {
        for (second, state) in [(start, json!({ "out": cause })), (end, json!("serving"))] {
            let at_us = NOW.at_us - (60 - second) * 1_000_000;
            let change = json!({ "at_us": at_us, "member": member, "addr": "127.0.0.1:1", "state": state, "is_late": false });
            archive.memory.lock().unwrap().absences.take(serde_json::from_value(change).unwrap());
        }
        let text = explain(&archive, member, NOW).unwrap().absences.remove(0).text;
        assert_eq!(text.ends_with(" Meanwhile, a itself lacked a majority."), is_doubted, "{text}");
    }
}

#[test]
fn a_cut_off_member_reports_only_the_silence() {
    let archive = archive(&[event(20, "isolated", json!({}))]);
    let at_us = at(17).parse::<jiff::Timestamp>().unwrap().as_microsecond();
    let change = json!({ "at_us": at_us, "member": "c", "addr": "127.0.0.1:1", "state": { "out": "quiet" }, "is_late": false });
    archive.memory.lock().unwrap().absences.take(serde_json::from_value(change).unwrap());
    let now = Now { joined_in: Some(1), service: Some(Service::Quiet), is_cut_off: true, ..NOW };
    let story = explain(&archive, "c", now).unwrap();
    let silence = format!("a has not heard c since {} UTC", &at(17)[11..19]);
    assert!(story.summary.starts_with(&format!("{silence}, but a has had no contact")), "{story:?}");
    assert_eq!(story.absences[0].text, format!("{silence}. Meanwhile, a itself lacked a majority."));
}

#[test]
fn a_side_that_went_on_reports_only_silence() {
    let split = event(22, "excluded", json!({ "view": 8, "cause": "other_cluster" }));
    let archive = archive(&[event(20, "isolated", json!({})), split]);
    let at_us = at(23).parse::<jiff::Timestamp>().unwrap().as_microsecond();
    let change = json!({ "at_us": at_us, "member": "c", "addr": "127.0.0.1:1", "state": { "out": "gone" }, "is_late": true });
    archive.memory.lock().unwrap().absences.take(serde_json::from_value(change).unwrap());
    let story =
        explain(&archive, "c", Now { service: Some(Service::Quiet), has_split_off: true, ..NOW }).unwrap();
    let silence = format!("a has not heard c since {} UTC or earlier", &at(23)[11..19]);
    assert_eq!(story.summary, format!("{silence}, but a itself may be cut off."));
    assert_eq!(story.absences[0].text, format!("{silence}."));
}

#[test]
fn a_member_that_hears_nobody_vouches_for_nobody() {
    let now = Now { joined_in: Some(1), service: Some(Service::Serving), alone_for_ms: Some(3000), ..NOW };
    let summary = explain(&archive(&[]), "b", now).unwrap().summary;
    assert_eq!(summary, "a has heard no other member for 3.0 s, so it can't know whether b serves.");
}

#[test]
fn a_member_outside_repeats_no_old_removal() {
    let started = event(50, "started", json!({}));
    let excluded = event(2, "excluded", json!({ "view": 4, "cause": "unknown" }));
    let archive = archive(&[removal(1), excluded, started]);
    let summary = |name| explain(&archive, name, Now { is_outside: true, ..NOW }).unwrap().summary;
    assert_eq!(summary("a"), "a does not serve: it has been waiting to join for 10.0 s.");
    assert_eq!(summary("c"), "a can't know whether c serves, because a is in no cluster.");
}

#[test]
fn those_who_founded_the_cluster_joined_together() {
    let members = json!({ "view": 1, "members": ["b", "a"], "joined": ["b", "a"] });
    let archive = archive(&[event(1, "joined", json!({ "view": 1 })), event(1, "view_installed", members)]);
    assert_eq!(json!(archive.views(5))["views"][0]["joined"], json!(["b", "a"]));
}

#[test]
fn views_about_roles_push_out_no_removal() {
    let archive = archive(&[removal(10)]);
    let lock = event(11, "view_installed", json!({ "view": 5 }));
    (0..VIEWS_MAX).for_each(|_| archive.remember(&lock));
    let views = archive.views(usize::MAX).views;
    assert_eq!(views.len(), VIEWS_MAX);
    assert_eq!(views[0].changes.crashed, ["c"]);
}

#[test]
fn a_story_shows_that_events_are_missing() {
    let archive = archive(&[removal(10), event(50, "lagged", json!({ "missed": 7 }))]);
    for name in ["a", "c"] {
        let (_, lines) = told(&archive, name, Some(1));
        assert_eq!(lines.last().unwrap(), "50.000 a was too busy to record 7 events.");
    }
}

fn job_view(change: &str, token: u64) -> Event {
    event(1, "view_installed", json!({ "jobs": [{ "role": "job", "change": change, "token": token }] }))
}

#[test]
fn frequent_runs_push_out_no_move() {
    let archive = archive(&[job_view("owner", 1), job_view("run_failed", 1)]);
    let run = job_view("run_started", 1);
    (0..VIEWS_MAX).for_each(|_| archive.remember(&run));
    let past = archive.job("job");
    assert_eq!((past[0].change.as_str(), past[1].change.as_str(), past.len()), ("owner", "run_failed", 8));
    assert_eq!(archive.views(usize::MAX).views[0].changes.jobs, past[..1]);
}

#[test]
fn a_turn_found_again_is_told_once() {
    let archive = archive(&[job_view("owner", 1), job_view("found", 1), job_view("found", 2)]);
    assert_eq!(archive.moves().iter().map(|it| it.token).collect::<Vec<_>>(), [Some(1), Some(2)]);
}

#[test]
fn a_view_counts_the_jobs_it_omits() {
    let jobs: Vec<_> = (0..20).map(|n| json!({ "role": n.to_string(), "change": "owner" })).collect();
    let archive = archive(&[event(1, "view_installed", json!({ "jobs": jobs }))]);
    let changes = &archive.views(1).views[0].changes;
    assert_eq!((changes.jobs.len(), archive.moves().len()), (VIEW_JOBS_MAX, 20));
    assert_eq!(changes.job_sentences().last().unwrap(), "16 more about jobs");
}

#[test]
fn a_report_precedes_the_check_that_it_caused() {
    let story = |reason: &str| {
        let mut removal = json!(removal(10));
        let evidence = &mut removal["removals"][0]["evidence"];
        evidence["reason"] = json!(reason);
        evidence["accusations"][0]["reason"] = json!(reason);
        evidence["accusations"][0]["age_ms"] = json!(1000);
        told(&archive(&[sample(removal)]), "c", None).1
    };
    let kill = story("disconnected");
    assert!(kill[0].starts_with("08.750 b reported it") && kill[1].starts_with("08.750 a began"), "{kill:?}");
    assert_eq!(story("silent")[1], "09.000 Meanwhile, b reported it: no contact for 6.3 s.");
}

#[test]
fn routine_lines_are_marked() {
    let mut removal = json!(removal(10));
    removal["removals"][0]["evidence"]["verifiers"][0]["finding"] = Value::Null;
    let refused =
        event(1, "joiner_refused", json!({ "member": "c", "addr": "c:1", "reason": "no", "routine": true }));
    let mut lines = explain(&archive(&[refused, sample(removal)]), "c", NOW).unwrap().story;
    lines.retain(|line| json!(line)["routine"] == true);
    let texts = Vec::from_iter(lines.into_iter().map(|line| line.text));
    assert_eq!(
        texts,
        ["a: refused c at c:1: no.", "b was also asked to probe it, and had not answered by then."]
    );
}

#[test]
fn a_member_that_goes_on_alone_has_learned_nothing() {
    let archive = archive(&[
        event(1, "excluded", json!({ "view": 8, "cause": "other_cluster" })),
        event(2, "view_installed", json!({ "view": 1, "gone": ["c"] })),
    ]);
    assert_eq!(
        told(&archive, "a", Some(1)).1,
        ["01.000 a dropped out of view 8, because it gave this cluster up for another."]
    );
    assert_eq!(told(&archive, "c", None).1, ["02.000 c was out of reach when a went on in a new cluster."]);
}

#[test]
fn a_side_that_has_split_off_speaks_only_for_itself() {
    let archive = archive(&[
        event(1, "excluded", json!({ "view": 8, "cause": "other_cluster" })),
        event(2, "view_installed", json!({ "view": 5, "gone": ["c"] })),
    ]);
    let now = Now { joined_in: Some(5), service: Some(Service::Serving), has_split_off: true, ..NOW };
    assert_eq!(
        explain(&archive, "b", now).unwrap().summary,
        "b serves on this side. But a went on without the others 59.0 s ago, so it can't know whether they still \
         send b requests."
    );
    assert_eq!(
        told(&archive, "c", Some(3)).0,
        "c serves. It is a member since view 3. But it was missing from the member list that a got 58.0 s ago."
    );
}

#[test]
fn a_clock_that_was_set_back_hides_no_recent_view() {
    let join = |view: u32, second| {
        event(second, "view_installed", json!({ "view": view, "joined": [view.to_string()] }))
    };
    let archive = archive(&[join(1, 5), join(2, 40), join(3, 1), join(4, 2), join(5, 3), join(6, 50)]);
    let views = archive.turnover(&at(30), &[]).views;
    assert_eq!(Vec::from_iter(views.iter().map(|it| it.view)), [2, 3, 4, 5, 6]);
}

fn command(second: u32, name: &str, member: &str) -> PastCommand {
    sample(json!({ "at": at(second), "command": name, "member": member }))
}

#[test]
fn a_command_goes_with_the_view_that_held() {
    let counts = |seconds: [u32; 3], last: usize| {
        let archive = archive(&seconds.map(|it| event(it, "view_installed", json!({ "view": it }))));
        for second in [5, 15, 20, 25, 26, 35] {
            archive.remember_command(command(second, "drain", "a"));
        }
        Vec::from_iter(archive.views(last).views.iter().map(|view| view.commands.len()))
    };
    assert_eq!(counts([10, 20, 30], 3), [2, 3, 1]);
    assert_eq!(counts([10, 20, 30], 2), [3, 1]);
    assert_eq!(counts([10, 30, 20], 3), [2, 0, 4], "the clock was set back");
}

#[test]
fn a_repeated_command_neither_floods_a_story_nor_hides_another() {
    let archive = Archive::default();
    archive.remember_command(command(0, "drain", "a"));
    for second in 1..=40 {
        archive.remember_command(command(second, "tags", "a"));
        archive.remember_command(command(second, "tags", "b"));
    }
    let told = archive.commands(|it| it.member.as_deref() == Some("a"));
    assert_eq!(told[16].text, "earlier tags commands came too: gms history lists them");
    let times = Vec::from_iter(told.into_iter().map(|it| it.at));
    assert_eq!(times, Vec::from_iter((24..=40).rev().chain([0]).map(at)));
}
