//! Readable text, to the character.

use gms_api::Event;
use gms_api::testing::sample;
use serde_json::{Value, json};

use super::*;

fn sentence(event: Value) -> String {
    sample::<Event>(event).sentence()
}

#[test]
fn events_are_sentences() {
    for (event, expected) in [
        (
            json!({ "event": "started", "name": "a", "addr": "127.0.0.1:1", "http": "127.0.0.1:2", "id": "ab", "pid": 3 }),
            "started a on 127.0.0.1:1, http 127.0.0.1:2, id ab, pid 3",
        ),
        (
            json!({ "event": "view_installed", "view": 4, "coordinator": "a", "members": ["a", "b"], "joined": [],
                    "left": [], "crashed": ["c"], "expelled": [] }),
            "view 4: a, b (coordinator a); crashed: c",
        ),
        (
            json!({ "event": "view_installed", "view": 9, "coordinator": "a", "members": ["a", "lb"], "joined": ["a", "lb"],
                    "left": [], "crashed": [], "expelled": [], "gone": ["c", "lb"] }),
            "view 9: a, lb (coordinator a); no longer listed: c; joined again: lb",
        ),
        (
            json!({ "event": "view_installed", "view": 9, "coordinator": "a", "members": ["a", "b", "c"],
                    "joined": ["b", "c"], "crashed": ["b"] }),
            "view 9: a, b, c (coordinator a); joined: c; crashed: b; joined again: b",
        ),
        (json!({ "event": "lease_started", "token": 1_799_080_511_681_518_u64 }), "ready"),
        (
            json!({ "event": "member_suspected", "member": "c", "by": "b", "reason": "disconnected" }),
            "b suspects c: its connection broke, and its address refused the next",
        ),
        (
            json!({ "event": "final_check_started", "member": "c", "reason": "in_office" }),
            "checking c, which is silent",
        ),
        (
            json!({ "event": "final_check_failed", "member": "c", "evidence": { "verdict": "silent", "silent_for_ms": 6200,
                    "verifiers": [{ "by": "b", "finding": "silent" }, { "by": "d", "finding": null }] } }),
            "checked c: no answer for 6.2 s (confirmed by b)",
        ),
        (
            json!({ "event": "final_check_failed", "member": "c", "evidence": { "verdict": "gone", "connection": "refused" } }),
            "checked c: its address refused connections",
        ),
        (
            json!({ "event": "member_suspected", "member": "c", "by": "b", "reason": "silent", "silent_for_ms": 1250 }),
            "b suspects c: silent for 1.2 s",
        ),
        (
            json!({ "event": "member_suspected", "member": "c", "by": "b", "reason": "refused", "silent_for_ms": 204 }),
            "b suspects c: its address refused a connection (last heard 204 ms before)",
        ),
        (
            json!({ "event": "member_suspected", "member": "c", "by": "b", "reason": "requested", "silent_for_ms": 7,
                    "note": "answers no queries" }),
            "b suspects c: requested (answers no queries)",
        ),
        (
            json!({ "event": "waiting", "refusal": null, "advice": "start more of them", "seeds": [
                    { "seed": "10.0.0.1:7790", "answer": "does not answer" },
                    { "seed": "10.0.0.2:7790", "answer": "refused the connection" }] }),
            "waiting for a cluster: 10.0.0.1:7790 does not answer; 10.0.0.2:7790 refused the connection \
             (start more of them)",
        ),
        (
            json!({ "event": "waiting", "refusal": null, "advice": "start more", "seeds": [
                    { "seed": "any:web:7790,…", "answer": "does not answer" }] }),
            "waiting for a cluster: start more",
        ),
        (
            json!({ "event": "seed_misfit", "seed": "a:7790", "answer": "speaks another transport" }),
            "the process at a:7790 speaks another transport: run gms doctor, which finds the setting that differs",
        ),
        (
            json!({ "event": "quorum_lost", "seeds_reachable": 1, "seeds_needed": 2, "seeds_total": 3,
                    "unreachable": ["a", "b"] }),
            "quorum lost: 1 of 3 voters reachable, 2 needed; unreachable: a, b",
        ),
        (
            json!({ "event": "paused", "for_ms": 900, "cpu_pressure": 0.42, "datagrams_lost": 7 }),
            "this process stood still for 900 ms; processes waited for a CPU 42 % of the time; 7 datagrams did not fit the \
             receive buffer",
        ),
        (
            json!({ "event": "isolated", "heard_from": [], "heard_by": [] }),
            "isolated: no contact with a majority of the voters; it hears no other member",
        ),
        (
            json!({ "event": "isolated", "heard_from": ["a", "d"], "heard_by": [] }),
            "isolated: no contact with a majority of the voters; it hears a, d, but nobody hears it",
        ),
        (
            json!({ "event": "isolated", "heard_from": ["a"], "heard_by": ["a", "b"] }),
            "isolated: no contact with a majority of the voters; it hears only a, and is heard only by a, b",
        ),
        (
            json!({ "event": "excluded", "view": 9, "cause": "crashed", "evidence": { "verdict": "silent", "silent_for_ms": 6200 } }),
            "the others removed this member after 6.2 s of silence",
        ),
        (
            json!({ "event": "excluded", "view": 9, "cause": "expelled", "by": "a", "reason": "old disk" }),
            "an operator at a removed this member (old disk)",
        ),
        (json!({ "event": "stopped", "reason": "leave_timed_out" }), "stopped: leave timed out"),
    ] {
        assert_eq!(sentence(event), expected);
    }
}

#[test]
fn a_terminal_obeys_no_joiner() {
    let refused =
        json!({ "event": "joiner_refused", "member": "\u{1b}[2Jx", "addr": "10.0.0.1:1", "reason": "no" });
    let said = sentence(refused);
    assert!(said.contains("\\u001b[2Jx") && !said.contains('\u{1b}'), "{said:?}");
}

#[test]
fn a_line_begins_with_the_time_of_log_lines() {
    let event = sample(serde_json::from_str(
        r#"{"at":"2026-01-02T03:04:05.123456Z","event":"joined","view":1,"coordinator":"a","members":["a"]}"#,
).unwrap());
    let line = event_line(&event, Paint(false));
    assert_eq!(line, "2026-01-02T03:04:05.123456Z joined in view 1: a (coordinator a)");
    assert!(event_line(&event, Paint(true)).contains("\x1b[32m"));
}

fn member(name: &str, status: &str) -> Value {
    json!({
        "name": name, "status": status, "role": "member", "addr": "127.0.0.1:7790", "seed": "127.0.0.1:7790", "joined_in_view": 2,
        "silent_for_ms": 12, "watched_by": null, "rtt_us": 180, "loss_in": 0.0, "loss_out": 0.015,
    })
}

#[test]
fn the_table_of_members_has_a_row_each() {
    let (a, b) = (member("a", "alive"), member("orders-2", "suspect"));
    let expected = "\
NAME      STATUS   DUTY    ADDRESS         VOTER  JOINED  SILENT  WATCHED BY  RTT     LOSS IN/OUT
a         alive    member  127.0.0.1:7790  yes    view 2  12 ms   -           180 µs  0.0% / 1.5%
orders-2  suspect  member  127.0.0.1:7790  yes    view 2  12 ms   -           180 µs  0.0% / 1.5%";
    assert_eq!(members_table(&[a, b].map(sample), Layout::Pipe, Paint(false)), expected);
}

#[test]
fn tags_are_shown_where_somebody_has_some() {
    let (a, mut b) = (member("a", "alive"), member("b", "alive"));
    b["tags"] = json!({ "zone": "eu-1", "version": "2" });
    let table = members_table(&[a, b].map(sample), Layout::Pipe, Paint(false));
    let last: Vec<&str> = table.lines().map(|line| line.rsplit("  ").next().unwrap()).collect();
    assert_eq!(last, ["TAGS", "-", "zone=eu-1 version=2"], "{table}");
}

#[test]
fn a_terminal_gets_at_most_100_columns() {
    let table = |name: &str, tags: Value, layout| {
        let mut member = member(name, "alive");
        member["tags"] = tags;
        members_table(&[sample(member)], layout, Paint(false))
    };
    assert_eq!(table("a", json!({}), Layout::Terminal), table("a", json!({}), Layout::Pipe));
    let tags = json!({ "service": "web", "gms.health": "passing" });
    let expected = "\
NAME  STATUS  DUTY    ADDRESS         VOTER  SILENT  WATCHED BY  RTT     LOSS IN/OUT  TAGS
a     alive   member  127.0.0.1:7790  yes    12 ms   -           180 µs  0.0% / 1.5%  service=web";
    assert_eq!(table("a", tags, Layout::Terminal), expected);
    for length in 1..50 {
        let (name, tags) = ("n".repeat(length), json!({ "note": "界".repeat(length) }));
        let shown = table(&name, tags.clone(), Layout::Terminal);
        assert!(shown.lines().all(|line| unicode_width::UnicodeWidthStr::width(line) <= 100), "{shown}");
        assert!(shown.contains(&name) && shown.contains("127.0.0.1:7790"), "{shown}");
        assert!(shown.ends_with(&"界".repeat(length)) || shown.ends_with('…'), "{shown}");
        let piped = table(&name, tags, Layout::Pipe);
        assert!(piped.contains("JOINED") && piped.ends_with(&"界".repeat(length)), "{piped}");
    }
}

#[test]
fn the_view_says_where_the_member_asked_stands() {
    let status = json!({
        "cluster": "orders", "cluster_id": "cc", "me": "a", "state": "isolated", "view": 3, "digest": "dd",
        "coordinator": "b", "token": 1003, "quorum": { "seeds": 3, "needed": 2, "reachable": 1, "may_lose": 0 },
        "connected_for_ms": 0, "transport": "quic",
        "timing": { "member_timeout_ms": 1500, "heartbeat_recipients": "auto" },
    });
    let expected = "\
cluster      orders (cc)
view         3 (dd)
token        1003
coordinator  b
transport    quic
timeout      1.5s
asked        a: isolated
voters       1 of 3 reachable, 2 needed, 0 may be lost

NAME  STATUS  DUTY  ADDRESS  VOTER  JOINED  SILENT  WATCHED BY  RTT  LOSS IN/OUT";
    assert_eq!(view_text(&sample(status.clone()), Layout::Pipe, Paint(false)), expected);
    let mut alone = status;
    alone["connected_for_ms"] = json!(null);
    let text = view_text(&sample(alone), Layout::Pipe, Paint(false));
    assert!(text.contains("asked        a: isolated, a majority by itself"), "{text}");
}

#[test]
fn versions_are_listed_by_member() {
    let member = |name: &str, build: &str, newest: u8| json!({ "name": name, "build": build, "wire_versions": { "oldest": 1, "newest": newest } });
    let versions =
        json!({ "wire_version": 1, "members": [member("orders-1", "0.2.0", 2), member("b", "0.1.0", 1)] });
    let expected = "\
NAME      BUILD  WIRE VERSIONS
orders-1  0.2.0  1 to 2
b         0.1.0  1

The cluster uses wire version 1.";
    assert_eq!(versions_table(&sample(versions), Paint(false)), expected);
}

#[test]
fn members_that_drain_are_marked() {
    let member = |name: &str, drains: bool| json!({ "name": name, "status": "alive", "drains": drains });
    let (one, other) = (member("a", false), member("b", true));
    let table = members_table(&[one, other].map(sample), Layout::Pipe, Paint(false));
    let words: Vec<&str> = table.lines().skip(1).filter_map(|line| line.split_whitespace().nth(1)).collect();
    assert_eq!(words, ["alive", "draining"]);
}

#[test]
fn wide_characters_keep_columns_aligned() {
    let rows = [["東京", "x"], ["e\u{301}", "y"]].map(|row| row.map(String::from));
    assert_eq!(aligned(&rows), ["東京  x", "e\u{301}     y"]);
}

#[test]
fn roles_show_how_their_jobs_are_doing() {
    let roles = sample(json!({ "roles": [
        { "role": "backup", "state": "owned", "owner": "a", "token": 7, "job": {
            "state": "scheduled", "since": "2026-01-01T00:00:00Z", "last_result": "ok",
            "next_run": "2026-01-05T03:00:00Z", "schedule": "0 3 * * *",
            "results": [{ "exit_code": 0, "duration_ms": 95_000 }],
            "candidates": [{ "name": "a", "priority": 5 }, { "name": "b", "obstacle": "unhealthy" }] } },
        { "role": "mail", "state": "free", "job": { "state": "orphaned", "next_run": "2026-01-04T19:50:00Z" } },
        { "role": "nap", "state": "owned", "owner": "a", "token": 8, "job": {
            "state": "paused", "last_result": "exit 3", "progress": { "paused_ms": 1, "acknowledged": true },
            "results": [{ "exit_code": 3, "duration_ms": 20 }] } },
        { "role": "old", "state": "owned", "owner": "b", "token": 9, "since_view": 4, "candidates": ["b"] },
    ] }));
    let expected = "\
ROLE    OWNER     SINCE   STATE      RESTARTS  LAST RESULT            NEXT RUN  TOOK    SCHEDULE   TOKEN  CANDIDATES
backup  a         3d ago  scheduled  0         ok                     in 7h05m  1m 35s  0 3 * * *  7      a (priority 5), b (unhealthy)
mail    (nobody)  -       orphaned   0         -                      5m late   -       -          -      -
nap     a         -       paused     0         exit 3 (acknowledged)  paused    20 ms   -          8      -
old     b         view 4  owned      -         -                      -         -       -          9      b";
    assert_eq!(roles_table(&roles, "2026-01-04T19:55:00Z".parse().unwrap(), Paint(false)), expected);
}

#[test]
fn jobs_show_their_last_and_next_run() {
    let roles = sample(json!({ "roles": [
        { "role": "backup", "state": "owned", "owner": "a", "job": {
            "state": "scheduled", "last_result": "ok", "next_run": "1970-01-02T03:00:00Z", "schedule": "0 3 * * *",
            "results": [{ "exit_code": 0, "started_ms": 10_800_000 }] } },
        { "role": "crontab:all", "state": "owned", "owner": "a", "job": { "state": "running" } },
        { "role": "migrate", "state": "owned", "owner": "a", "lock": true },
        { "role": "web", "state": "owned", "owner": "b", "job": { "state": "running" } },
    ] }));
    let expected = "\
JOB     STATE      HOST  LAST RUN    RESULT  NEXT RUN  SCHEDULE
backup  scheduled  a     16h55m ago  ok      in 7h05m  0 3 * * *
web     running    b     -           -       -         -";
    let now = "1970-01-01T19:55:00Z".parse().unwrap();
    assert_eq!(jobs_table(&roles, now, Paint(false)), expected);
    assert!(!roles_table(&roles, now, Paint(false)).contains("crontab"));
}

#[test]
fn the_table_of_jobs_fits_100_columns() {
    use unicode_width::UnicodeWidthStr as _;
    for (name, is_whole) in [("n".repeat(26), true), ("n".repeat(57), false), ("東".repeat(19), false)] {
        let name = format!("{name}-a147b2");
        let roles = sample(
            json!({ "roles": [{ "role": name, "state": "owned", "owner": "h".repeat(63) + "7", "job": {
            "state": "scheduled", "last_result": "exit 255", "progress": { "acknowledged": true },
            "next_run": "1970-01-02T23:00:00Z", "schedule": "1,2,3,4,5,6 3 * * * America/Argentina/Buenos_Aires",
            "results": [{ "exit_code": 255 }] } }] }),
        );
        let table = jobs_table(&roles, "1970-01-01T19:55:00Z".parse().unwrap(), Paint(false));
        assert!(
            table.lines().all(|line| line.width() <= 100) && table.contains(&name) == is_whole,
            "{table}"
        );
        assert!(["-a147b2 ", "h7 ", "exit 255", "in 27h05m"].iter().all(|it| table.contains(it)), "{table}");
    }
}

#[test]
fn a_group_is_one_row_with_its_worst_state() {
    let shard = |n: usize| match n {
        7 => json!({ "role": "t/7", "state": "free", "shard_of": "t", "job": { "state": "moving" } }),
        _ => {
            json!({ "role": format!("t/{n}"), "owner": (["a", "b"][n % 2]), "shard_of": "t", "job": { "state": "running" } })
        }
    };
    let roles = sample(json!({ "roles": (0..12).map(shard).collect::<Vec<_>>() }));
    let table = roles_table(&roles, jiff::Timestamp::UNIX_EPOCH, Paint(false));
    let rows: Vec<_> = table.lines().skip(1).collect();
    assert!(
        rows.len() == 1 && rows[0].starts_with("t (12 shards)  (nobody): 1, a: 6, b: 5  -      moving"),
        "{table}"
    );
}

#[test]
fn top_shows_how_long_a_run_has_taken() {
    let job = json!({ "state": "running", "progress": { "running": { "started_ms": 60_000 } } });
    let rows =
        top_rows(&[sample(json!({ "role": "x", "job": job }))], "1970-01-01T03:06:00Z".parse().unwrap());
    assert!(rows[1].0.contains("  running 3h05m  "), "{rows:?}");
}

#[test]
fn named_services_have_a_column_in_place_of_their_tags() {
    let (a, mut b) = (member("a", "alive"), member("b", "alive"));
    b["tags"] = json!({ "zone": "eu-1", "gms.services": "web:80:p-", "gms.services.2": "redis::f-" });
    b["services"] = json!([{ "name": "web", "state": "serving" }, { "name": "redis", "state": "failing" }]);
    let members = [a, b].map(sample);
    for layout in [Layout::Pipe, Layout::Terminal] {
        let table = members_table(&members, layout, Paint(false));
        let ends =
            ["  SERVICES            TAGS", "  -                   -", "  redis(failing),web  zone=eu-1"];
        assert!(table.lines().zip(ends).all(|(line, end)| line.ends_with(end)), "{table}");
    }
}
