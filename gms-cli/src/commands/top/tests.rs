//! The screen, to the character.

use gms_api::testing::sample;
use ratatui::Terminal;
use ratatui::backend::TestBackend;
use ratatui::crossterm::event::KeyCode;
use ratatui::style::Color;
use serde_json::{Value, json};

use super::feed::State;
use super::*;

fn member(name: &str, watched_by: &str, status: &str) -> Value {
    json!({
        "name": name, "status": status, "drains": false, "role": if name == "a" { "coordinator" } else { "member" },
        "seed": "s:1", "watched_by": watched_by, "silent_for_ms": 216, "rtt_us": 1417, "loss_in": 0.0, "loss_out": 0.02,
    })
}

fn state(members: &[Value]) -> State {
    let view = sample(json!({
        "cluster": "orders", "me": "a", "state": "member", "view": 7, "coordinator": "a", "members": members,
        "quorum": { "seeds": 3, "needed": 2, "reachable": 3, "may_lose": 1 }, "timing": { "member_timeout_ms": 5000 },
    }));
    State {
        health: gms_api::testing::verdict(
            &view,
            &sample(json!({})),
            &sample(json!({})),
            &sample(json!({})),
            0,
        ),
        view,
        roles: sample(json!({ "roles": [
            { "role": "backup", "owner": "b", "state": "owned", "moves_to": "a" },
            { "role": "mail", "owner": null, "state": "free" },
        ] })),
    }
}

fn troubled() -> Screen {
    let members = [member("a", "c", "alive"), member("b", "a", "checking"), member("c", "b", "alive")];
    let mut screen = Screen::new("127.0.0.1:7780".into(), state(&members), false);
    for event in [
        json!({ "at": "2026-01-02T03:04:05.000000Z", "event": "view_installed", "view": 7, "members": ["a", "b", "c"], "coordinator": "a", "joined": ["c"] }),
        json!({ "at": "2026-01-02T03:04:06.000000Z", "event": "view_installed", "view": 8, "members": ["a", "b", "c"], "coordinator": "a" }),
        json!({ "at": "2026-01-02T03:05:06.000000Z", "event": "member_suspected", "member": "b", "by": "a",
            "reason": "silent", "silent_for_ms": 6250 }),
    ] {
        assert!(screen.take(News::Event(Box::new(sample(event)))).is_continue());
    }
    screen
}

/// A cluster too large for the screen.
fn large(members: usize) -> Screen {
    let members: Vec<Value> = (0..members).map(|n| member(&format!("m{n}"), "x", "alive")).collect();
    Screen::new("127.0.0.1:7780".into(), state(&members), false)
}

fn terminal(width: u16, height: u16) -> Terminal<TestBackend> {
    Terminal::new(TestBackend::new(width, height)).unwrap()
}

fn drawn(screen: &mut Screen, width: u16, height: u16) -> Vec<String> {
    let mut terminal = terminal(width, height);
    terminal.draw(|frame| draw::draw(screen, frame)).unwrap();
    let cells: Vec<&str> = terminal.backend().buffer().content().iter().map(|cell| cell.symbol()).collect();
    cells.chunks(width.into()).map(|row| row.concat().trim_end().to_owned()).collect()
}

#[test]
fn everything_fits_a_terminal_of_80_by_24() {
    let expected = "\
degraded: b may have failed: it is being checked, after 216 ms of silence.
→ wait for the result, which gms why b explains
cluster orders, view 7, 3 members, coordinator a
3 of 3 voters in contact, 2 needed; asked a at 127.0.0.1:7780

> JOB     OWNER           SINCE  STATE  RESTARTS  LAST RESULT  NEXT RUN
  backup  b (moves to a)  -      owned  -         -            -
  mail    (nobody)        -      free   -         -            -

  MEMBER  STATUS    DUTY         VOTER  SILENT  RTT     LOSS IN/OUT  WATCHES
  a       alive     coordinator  yes    216 ms  1.4 ms  0% / 2%      b
  b       checking  member       yes    216 ms  1.4 ms  0% / 2%      c
  c       alive     member       yes    216 ms  1.4 ms  0% / 2%      a

  EVENTS
  03:05:06  a suspects b: silent for 6.2 s
  03:04:05  view 7: a, b, c (coordinator a); joined: c






q quit   arrows scroll, choose a list   ? help";
    assert_eq!(drawn(&mut troubled(), 80, 24).join("\n"), expected);
}

#[test]
fn without_jobs_the_members_come_first() {
    let mut tagged = member("a", "b", "alive");
    tagged["tags"] = json!({ "service": "web", "zone": "eu-1", "gms.health": "passing" });
    let mut state = state(&[tagged, member("b", "a", "alive")]);
    state.roles.roles.clear();
    let mut screen = Screen::new("127.0.0.1:7780".into(), state, false);
    let expected = [
        "> MEMBER  STATUS  VOTER  SILENT  RTT     LOSS IN/OUT  TAGS",
        "  a       alive   yes    216 ms  1.4 ms  0% / 2%      service=web zone=eu-1",
        "  b       alive   yes    216 ms  1.4 ms  0% / 2%      -",
    ];
    assert_eq!(drawn(&mut screen, 80, 24)[4..7], expected);
    for (key, chosen) in
        [(KeyCode::Left, "> EVENTS"), (KeyCode::Right, "> MEMBER"), (KeyCode::Right, "> EVENTS")]
    {
        assert!(screen.take(News::Key(key)).is_continue());
        assert!(drawn(&mut screen, 80, 24).iter().any(|row| row.starts_with(chosen)), "{key}");
    }
}

#[test]
fn services_come_first() {
    let mut host = member("a", "b", "alive");
    host["tags"] = json!({ "gms.services": "web:80:p- redis::f-" });
    host["services"] =
        json!([{ "name": "web", "state": "serving" }, { "name": "redis", "state": "failing" }]);
    let shown = drawn(&mut Screen::new("127.0.0.1:7780".into(), state(&[host]), false), 80, 30).join("\n");
    let table = "\n> SERVICE  STATE    SERVING  HOSTS\n  redis    down     0 of 1   failing on a\n  web      serving  1 of 1   serving on a\n";
    assert!(shown.find(table).is_some_and(|at| Some(at) < shown.find("JOB")), "{shown}");
    assert!(shown.contains("  redis(failing),web") && !shown.contains("gms.services"), "{shown}");
}

#[test]
fn without_a_majority_voters_are_counted_once() {
    let mut screen = troubled();
    screen.state.health.health = gms_api::Grade::NoMajority;
    let rows = drawn(&mut screen, 80, 24);
    assert!(rows.iter().any(|row| row == "asked a at 127.0.0.1:7780"), "{rows:#?}");
}

#[test]
fn a_hundred_members_scroll() {
    let mut screen = large(100);
    for key in [KeyCode::Right, KeyCode::End, KeyCode::Up] {
        assert!(screen.take(News::Key(key)).is_continue());
        drawn(&mut screen, 80, 24);
    }
    let rows = drawn(&mut screen, 80, 24);
    assert!(rows[9].starts_with("  m88 ") && rows[19].starts_with("  m98 "), "{rows:#?}");
    assert_eq!(rows[23], "q quit   arrows scroll, choose a list   ? help   members 89-99 of 100");
}

#[test]
fn a_member_that_went_away_is_named() {
    let mut screen = troubled();
    assert!(screen.take(News::Silent("connection refused".into())).is_continue());
    let rows = drawn(&mut screen, 80, 24);
    assert_eq!(rows[0], "NO ANSWER from 127.0.0.1:7780. What follows is old.");
    assert_eq!(rows[1], "Trying again: connection refused");
    assert!(screen.take(News::State(large(3).state.into())).is_continue());
    assert!(drawn(&mut screen, 80, 24)[0].starts_with("healthy"));
}

#[test]
fn any_size_of_terminal_can_be_drawn() {
    for (width, height) in [(1, 1), (2, 3), (10, 5), (40, 12), (300, 100)] {
        for chosen in 0..4 {
            let mut screen = Screen { chosen, ..troubled() };
            assert_eq!(drawn(&mut screen, width, height).len(), usize::from(height));
        }
    }
}

#[test]
fn colours_are_used_only_if_allowed() {
    for has_colour in [true, false] {
        let mut terminal = terminal(80, 24);
        let mut screen = Screen { has_colour, ..troubled() };
        terminal.draw(|frame| draw::draw(&mut screen, frame)).unwrap();
        let is_coloured = |cell: &ratatui::buffer::Cell| cell.fg != Color::Reset;
        assert_eq!(terminal.backend().buffer().content().iter().any(is_coloured), has_colour);
    }
}

#[test]
fn keys_open_help_and_quit() {
    let mut screen = troubled();
    assert!(screen.take(News::Key(KeyCode::Char('?'))).is_continue());
    assert!(drawn(&mut screen, 80, 24)[0].starts_with("gms top shows"));
    assert!(screen.take(News::Key(KeyCode::Down)).is_continue());
    assert!(drawn(&mut screen, 80, 24)[0].starts_with("degraded"));
    assert!(screen.take(News::Key(KeyCode::Char('q'))).is_break());
}

#[test]
fn an_isolated_member_calls_only_heard_peers_alive() {
    let mut screen = troubled();
    screen.state.view.stale = Some(true);
    screen.state.view.members[1].silent_for_ms = 4000;
    let text = drawn(&mut screen, 80, 24).join("\n");
    assert!(text.contains("b       quiet") && text.contains("c       alive"), "{text}");
    // Among so many, most peers send it no heartbeats.
    let mut screen = large(40);
    screen.state.view.stale = Some(true);
    screen.state.view.members[0].silent_for_ms = 0;
    let text = drawn(&mut screen, 80, 24).join("\n");
    assert!(text.contains("m0      unknown"), "{text}");
}
