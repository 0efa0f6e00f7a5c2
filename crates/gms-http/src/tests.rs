//! The HTTP interface over real connections, with a member that is none.

mod rights;

use std::assert_matches;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use gms_core::event::State;
use serde_json::{Value, json};

use crate::app::{Access, BODY_BYTES_MAX, Limits, Writes};
use crate::backlog::Backlog;
use crate::testing::{Asked, app, paused};
use crate::{Server, routes};

struct Running {
    server: Option<Server>,
    addr: SocketAddr,
    backlog: Backlog,
    asked: Asked,
}

impl Drop for Running {
    fn drop(&mut self) {
        if let Some(server) = self.server.take() {
            server.stop();
        }
    }
}

fn serve(state: State, writes: Writes) -> Running {
    serve_within(Limits::default(), state, writes)
}

fn serve_within(limits: Limits, state: State, writes: Writes) -> Running {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let addr = listener.local_addr().unwrap();
    let (app, asked) = app(state);
    let backlog = app.backlog.clone();
    let router = routes::standalone(Arc::new(app), access(addr, writes), &limits);
    Running { server: Some(Server::start(listener, None, router, limits).unwrap()), addr, backlog, asked }
}

impl Running {
    /// The status and the body of the answer.
    fn ask(&self, request: &str, headers: &str, body: &str) -> (u16, String) {
        let mut stream =
            self.open(request, &format!("{headers}connection: close\r\ncontent-length: {}\r\n", body.len()));
        stream.write_all(body.as_bytes()).unwrap();
        let answer = std::io::read_to_string(stream).unwrap();
        let (head, body) = answer.split_once("\r\n\r\n").unwrap();
        (head.split(' ').nth(1).unwrap().parse().unwrap(), body.to_owned())
    }

    fn open(&self, request: &str, headers: &str) -> TcpStream {
        let mut stream = TcpStream::connect(self.addr).unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
        write!(stream, "{request} HTTP/1.1\r\nhost: localhost\r\n{headers}\r\n").unwrap();
        stream
    }

    fn detail(&self, request: &str, headers: &str, body: &str) -> (u16, String) {
        let (status, body) = self.ask(request, headers, body);
        let problem: Value = serde_json::from_str(&body).unwrap();
        assert_eq!(problem["status"], status);
        (status, problem["detail"].as_str().unwrap().to_owned())
    }
}

const JSON: &str = "content-type: application/json\r\n";

#[test]
fn the_wire_version_can_be_limited() {
    let running = serve(State::Member, Writes::Anyone);
    assert_eq!(running.ask("POST /v1/wire-version", JSON, r#"{"limit": 4}"#).0, 202);
    assert_eq!(running.ask("POST /v1/wire-version", JSON, r#"{"limit": null}"#).0, 202);
    let (status, detail) = running.detail("POST /v1/wire-version", JSON, r#"{"limit": "old"}"#);
    assert_eq!(status, 422);
    assert!(detail.contains(r#"send {"limit": NUMBER}"#), "{detail}");
    let asked = running.asked.lock().unwrap();
    assert_eq!(*asked, ["wire version Some(WireVersion(4))", "wire version None"]);
}

#[test]
fn roles_are_listed_and_handed_over() {
    let running = serve(State::Member, Writes::Anyone);
    assert_eq!(running.ask("GET /v1/roles", "", ""), (200, String::from(r#"{"roles":[],"stale":false}"#)));
    let (status, detail) = running.detail("GET /v1/roles/job", "", "");
    assert_eq!(status, 404);
    assert!(detail.contains("GET /v1/roles lists"), "{detail}");
    assert_eq!(running.ask("POST /v1/drain", JSON, "").0, 202);
    assert_eq!(running.ask("POST /v1/undrain", JSON, "").0, 202);
    let (status, answer) = running.ask("POST /v1/tags", JSON, r#"{"set": {"zone": "b"}}"#);
    assert_eq!(status, 202, "{answer}");
    assert!(answer.contains(r#""zone":"b""#), "{answer}");
    assert_eq!(running.detail("POST /v1/tags", JSON, "{}").0, 422);
    let asked = running.asked.lock().unwrap().clone();
    assert_eq!(asked[..2], ["drain true", "drain false"]);
    assert!(asked.last().unwrap().contains(r#"("zone", "b")"#), "{asked:?}");
}

#[test]
fn roles_are_moved() {
    let running = serve(State::Member, Writes::Anyone);
    let to = r#"{"to": "m 2"}"#;
    let (status, answer) = running.ask("POST /v1/roles/x%2F1/move", JSON, to);
    assert_eq!((status, answer.contains(r#""role":"x/1""#)), (202, true), "{answer}");
    let (status, detail) = running.detail("POST /v1/roles/y/move", JSON, to);
    assert_eq!((status, detail.as_str()), (404, r#"there is no role "y"; roles are: job"#));
    let (status, detail) = running.detail("POST /v1/roles/x%2F1/move", JSON, r#"{"to": "m3"}"#);
    assert_eq!((status, detail.starts_with("there is no member \"m3\"")), (404, true), "{detail}");
    let (status, detail) = running.detail("POST /v1/roles/x%2F1/move", JSON, "{}");
    assert_eq!((status, detail.ends_with(r#"send {"to": "MEMBER"}"#)), (422, true), "{detail}");
}

#[test]
fn orders_need_the_secret_and_refuse_other_sites() {
    let (open, guarded) =
        (serve(State::Member, Writes::Anyone), serve(State::Member, Writes::Bearer("s".into())));
    let (from_page, with_secret) =
        (format!("{JSON}origin: http://other.test\r\n"), format!("{JSON}authorization: Bearer s\r\n"));
    for (order, status) in [("run", 202), ("pause", 200), ("resume", 200), ("ack", 200)] {
        let request = format!("POST /v1/roles/a%2Fb/{order}");
        assert_eq!(open.ask(&request, &from_page, "").0, 403);
        assert_eq!(open.ask(&request, "content-type: text/plain\r\n", "").0, 415);
        assert_eq!(guarded.ask(&request, &from_page, "").0, 401);
        assert_eq!(guarded.ask(&request, &with_secret, "").0, status);
    }
    assert!(open.asked.lock().unwrap().is_empty());
    assert_eq!(*guarded.asked.lock().unwrap(), ["Run a/b", "Pause a/b", "Resume a/b", "Acknowledge a/b"]);
}

#[test]
fn reads_are_answered() {
    let running = serve(State::Member, Writes::Nobody);
    let (status, view) = running.ask("GET /v1/view", "", "");
    let view: Value = serde_json::from_str(&view).unwrap();
    assert_eq!((status, &view["me"], &view["members"][1]["name"]), (200, &json!("m1"), &json!("m 2")));
    let (status, member) = running.ask("GET /v1/members/m%202", "", "");
    assert_eq!((status, member.contains("\"name\":\"m 2\"")), (200, true));
    let (status, config) = running.ask("GET /v1/config", "", "");
    assert_eq!((status, config.contains("\"member_timeout_ms\":5000")), (200, true));
    assert_eq!(running.ask("GET /healthz", "", "").0, 200);
    assert_eq!(running.ask("GET /readyz", "", "").0, 200);
}

#[test]
fn an_isolated_member_is_healthy_but_not_ready_and_says_why() {
    let running = serve(State::Isolated, Writes::Anyone);
    assert_eq!(running.ask("GET /healthz", "", "").0, 200);
    let (status, why) = running.detail("GET /readyz", "", "");
    assert_eq!(status, 503);
    assert!(why.starts_with("not ready (isolated): "), "{why}");
}

#[test]
fn an_unknown_member_is_answered_with_the_known_ones() {
    let running = serve(State::Member, Writes::Anyone);
    let (status, detail) = running.detail("GET /v1/members/m3", "", "");
    assert_eq!((status, detail.as_str()), (404, "there is no member \"m3\"; members are: m1, m 2"));
    assert_eq!(running.detail("GET /nothing", "", "").0, 404);
    for path in ["GET /v1/members/%ff", "GET /v1/roles/%ff", "POST /v1/roles/%ff/move"] {
        let (status, detail) = running.detail(path, JSON, "");
        assert_eq!((status, detail.contains("percent-encoded")), (400, true), "{detail}");
    }
    assert_eq!(running.detail("POST /v1/view", "", "").0, 405);
}

#[test]
fn writes_reach_the_member_with_their_reason() {
    let running = serve(State::Member, Writes::Anyone);
    let (status, _) = running.ask("POST /v1/members/m%202/suspect", JSON, r#"{"reason":"slow"}"#);
    assert_eq!(status, 202);
    let (status, checked) = running.ask("POST /v1/members/m%202/check", JSON, "");
    assert_eq!((status, checked.as_str()), (200, r#"{"member":"m 2","verdict":"silent"}"#));
    let (status, _) = running.ask("POST /v1/members/m%202/suspect", JSON, "{}");
    assert_eq!(status, 202, "a suspicion needs no reason");
    let (status, why) = running.detail("POST /v1/members/m%202/remove", JSON, r#"{"reason":"scrapped"}"#);
    assert_eq!((status, why.contains("ask another member")), (409, true));
    let (status, _) = running.detail("POST /v1/leave", "content-type: text/plain\r\n", "");
    assert_eq!(status, 415, "a page may send that");
    assert_eq!(running.ask("POST /v1/leave", JSON, ""), (200, r#"{"stopped":"left"}"#.to_owned()));
    let asked = running.asked.lock().unwrap();
    assert_eq!(*asked, ["suspect: slow", "check", "suspect: ", "remove: scrapped", "leave"]);
}

#[test]
fn bad_writes_are_refused_with_what_to_send() {
    let running = serve(State::Member, Writes::Anyone);
    let suspect = "POST /v1/members/m%202/suspect";
    assert_eq!(running.detail(suspect, "", r#"{"reason":"slow"}"#).0, 415);
    assert_eq!(running.detail(suspect, JSON, "{").0, 400);
    assert_eq!(running.detail("POST /v1/members/m%202/remove", JSON, "{}").0, 422);
    assert_eq!(running.detail(suspect, JSON, &format!("{{\"reason\":\"{}\"}}", "x".repeat(600))).0, 422);
    assert_eq!(running.detail(suspect, JSON, &"x".repeat(BODY_BYTES_MAX + 1)).0, 413);
    assert_eq!(running.detail("POST /v1/members/m1/remove", JSON, r#"{"reason":"r"}"#).0, 409);
    assert_eq!(running.detail(suspect, "origin: http://evil.example\r\n", "").0, 403);
    assert!(running.asked.lock().unwrap().is_empty());
}

#[test]
fn a_page_that_has_its_name_point_here_learns_nothing() {
    let running = serve(State::Member, Writes::Anyone);
    let mut stream = TcpStream::connect(running.addr).unwrap();
    write!(stream, "GET /v1/view HTTP/1.1\r\nhost: evil.example\r\nconnection: close\r\n\r\n").unwrap();
    let answer = std::io::read_to_string(stream).unwrap();
    assert!(answer.starts_with("HTTP/1.1 421") && !answer.contains("m 2"), "{answer}");
}

#[test]
fn auto_at_a_fixed_seed_explains_the_conversion() {
    let running = serve(State::Member, Writes::Anyone);
    let step =
        |seed: &str| running.ask("POST /v1/seeds/step", JSON, &json!({ "seeds": [seed] }).to_string()).1;
    let (auto, host) = (step("auto"), step("b"));
    assert!(auto.contains("--join any:HOST") && !auto.contains("start one there"), "{auto}");
    assert!(host.contains("start one there") && !host.contains("any:"), "{host}");
}

#[test]
fn seeds_are_read_changed_and_given_up() {
    let running = serve(State::Member, Writes::Anyone);
    assert!(running.ask("GET /v1/seeds", "", "").1.contains(r#""name":"127.0.0.1:7790""#));
    let (status, _) = running.ask("POST /v1/seeds", JSON, r#"{"add":"b:1","confirm":["c"]}"#);
    assert_eq!(status, 202);
    assert_eq!(running.detail("POST /v1/seeds", JSON, r#"{"add":"b:1","remove":"c:1"}"#).0, 422);
    assert_eq!(running.detail("POST /v1/seeds", JSON, r#"{"add":"b:0"}"#).0, 422);
    assert_eq!(running.detail("POST /v1/recover", JSON, r#"{"lost":[]}"#).0, 422);
    let (status, why) = running.detail("POST /v1/recover", JSON, r#"{"lost":["b:1"]}"#);
    assert_eq!((status, why.contains("gms seeds add")), (409, true), "{why}");
    assert_eq!(*running.asked.lock().unwrap(), [r#"Add("b:1") ["c:7790"]"#, r#"recover without ["b:1"]"#]);
}

#[test]
fn a_token_guards_writes_but_not_reads() {
    let running = serve(State::Member, Writes::Bearer("secret".into()));
    assert_eq!(running.ask("GET /v1/view", "", "").0, 200);
    assert_eq!(running.detail("POST /v1/leave", "", "").0, 401);
    assert_eq!(running.detail("POST /v1/leave", "authorization: Bearer secreT\r\n", "").0, 401);
    assert_eq!(running.ask("POST /v1/leave", &format!("{JSON}authorization: Bearer secret\r\n"), "").0, 200);
}

#[test]
fn headers_follow_rfc_9110() {
    let limits = Limits { request_takes: Duration::from_secs(1), ..Limits::default() };
    let running = serve_within(limits, State::Member, Writes::Bearer("secret".into()));
    for scheme in ["bearer", "BEARER", "Bearer  "] {
        let headers = format!("{JSON}authorization: {scheme} secret\r\n");
        assert_eq!(running.ask("POST /v1/drain", &headers, "").0, 202, "{scheme}");
    }
    let (close, challenge) = ("connection: close\r\n", r#"www-authenticate: Bearer realm="gms""#);
    let bodiless = format!("{JSON}authorization: Bearer secret\r\ncontent-length: 2\r\n");
    for (request, headers, status, header) in [
        ("POST /v1/drain", close.to_owned(), 401, challenge),
        ("POST /v1/drain", format!("{close}authorization: Basic secret\r\n"), 401, challenge),
        ("POST /v1/drain", format!("{close}authorization: bearer wrong\r\n"), 401, challenge),
        ("GET /v1/drain", close.to_owned(), 405, "allow: POST"),
        ("HEAD /v1/view", close.to_owned(), 200, JSON),
        ("POST /v1/drain", bodiless, 408, close),
    ] {
        let answer = std::io::read_to_string(running.open(request, &headers)).unwrap();
        assert!(answer.starts_with(&format!("HTTP/1.1 {status}")) && answer.contains(header), "{answer}");
    }
}

#[test]
fn beyond_loopback_nobody_writes_without_a_token() {
    let writes = |addr, secret| Access::new(Some(addr), secret).writes;
    assert_matches!(writes(([127, 0, 0, 1], 1).into(), None), Writes::Anyone);
    assert_matches!(writes(([10, 0, 0, 1], 1).into(), None), Writes::Nobody);
    assert_matches!(writes(([0, 0, 0, 0], 1).into(), Some("t".into())), Writes::Bearer(it) if it.matches("t"));
    let running = serve(State::Member, Writes::Nobody);
    let (status, detail) = running.detail("POST /v1/leave", "", "");
    assert_eq!((status, detail.contains("--http-secret")), (403, true));
}

#[test]
fn events_resume_after_the_last_one_seen_and_end_with_the_member() {
    let running = serve(State::Member, Writes::Anyone);
    let push = |n| running.backlog.push(&paused(n));
    (1..=3).for_each(push);
    let mut stream = running.open("GET /v1/events", "last-event-id: 1\r\nconnection: close\r\n");
    let seen = read_until(&mut stream, "id: 3");
    push(4);
    running.backlog.close();
    let all = seen + &std::io::read_to_string(stream).unwrap();
    let ids: Vec<&str> = all.lines().filter_map(|line| line.strip_prefix("id: ")).collect();
    assert_eq!(ids, ["2", "3", "4"]);
    assert!(all.contains("event: paused"), "{all}");
    assert!(all.contains(r#""for_ms":2"#), "{all}");
}

#[test]
fn a_malformed_event_id_is_refused() {
    let running = serve(State::Member, Writes::Anyone);
    running.backlog.close();
    for (id, status) in [("abc", 400), ("-1", 400), ("99999999999999999999", 400), ("é", 400), ("", 200)] {
        assert_eq!(running.ask("GET /v1/events", &format!("last-event-id: {id}\r\n"), "").0, status, "{id}");
    }
}

#[test]
fn targets_wait_for_a_new_cluster_to_fill() {
    let running = serve(State::Resting, Writes::Anyone);
    assert_eq!(running.ask("GET /v1/sd", "", "").0, 503);
}

#[test]
fn only_a_current_list_is_served() {
    for state in [State::Joining, State::Resting, State::Isolated, State::Excluded, State::Leaving] {
        let (status, answer) = serve(state, Writes::Anyone).ask("GET /v1/members", "", "");
        assert!(status == 503 && answer.contains("list_unknown"), "{state:?}: {answer}");
    }
    let running = serve(State::Member, Writes::Anyone);
    let (_, text) = running.ask("GET /v1/members?after=other&wait_ms=99999999999", "", "");
    let list: gms_api::MemberList = serde_json::from_str(&text).unwrap();
    assert_eq!(list.members.len(), 2);
    assert_eq!(
        running.ask(&format!("GET /v1/members?after={}&wait_ms=1", list.version), "", ""),
        (200, text)
    );
    assert_eq!(running.detail("GET /v1/members?wait_ms=soon", "", "").0, 400);
}

#[test]
fn a_gap_names_the_member() {
    let running = serve(State::Member, Writes::Anyone);
    running.backlog.close();
    let (_, events) = running.ask("GET /v1/events", "last-event-id: 77\r\n", "");
    assert!(events.contains(r#""event":"lagged","me":"m1""#), "{events}");
}

/// Reads until the text is there.
fn read_until(stream: &mut TcpStream, text: &str) -> String {
    let mut seen = Vec::new();
    while !String::from_utf8_lossy(&seen).contains(text) {
        let mut byte = [0];
        assert_eq!(stream.read(&mut byte).unwrap(), 1, "it ended after {}", String::from_utf8_lossy(&seen));
        seen.extend(byte);
    }
    String::from_utf8_lossy_owned(seen)
}

#[test]
fn whoever_holds_connections_without_asking_keeps_nobody_out_and_no_follower_gives_way() {
    // No timeout helps here.
    let limits =
        Limits { connections: 16, strangers: 16, event_readers: 8, request_takes: Duration::from_mins(10) };
    let running = serve_within(limits, State::Member, Writes::Anyone);
    let mut followers: Vec<_> = (0..8).map(|_| running.open("GET /v1/events", "")).collect();
    for follower in &mut followers {
        read_until(follower, "text/event-stream");
    }
    let mut held = Vec::new();
    for _ in 0..40 {
        let mut stream = TcpStream::connect(running.addr).unwrap();
        stream.write_all(b"GET /healthz HTTP/1.1\r\nhost").unwrap();
        held.push(stream);
    }
    for _ in 0..20 {
        assert_eq!(running.ask("GET /healthz", "", "").0, 200);
        assert_eq!(running.ask("GET /v1/view", "", "").0, 200);
    }
    running.backlog.push(&paused(1));
    for follower in &mut followers {
        read_until(follower, "id: 1");
    }
}

#[test]
fn the_event_stream_tells_proxies_not_to_buffer() {
    let running = serve_within(Limits::default(), State::Member, Writes::Anyone);
    let head = read_until(&mut running.open("GET /v1/events", ""), "\r\n\r\n");
    assert!(head.contains("\r\nx-accel-buffering: no\r\n"), "{head}");
}

#[test]
fn strangers_push_out_only_each_other() {
    let limits = Limits { strangers: 1, request_takes: Duration::from_mins(10), ..Limits::default() };
    let running = serve_within(limits, State::Member, Writes::Bearer("secret".into()));
    let mut client = running.open("POST /v1/drain", &format!("{JSON}authorization: Bearer secret\r\n"));
    read_until(&mut client, "}");
    let mut stranger = running.open("GET /healthz", "");
    read_until(&mut stranger, "}");
    assert_eq!(running.ask("GET /healthz", "", "").0, 200);
    assert_eq!(stranger.read(&mut [0]).unwrap(), 0);
    client.write_all(b"GET /healthz HTTP/1.1\r\n\r\n").unwrap();
    read_until(&mut client, "healthy");
}

#[test]
fn one_follower_too_many_is_told_so_and_room_comes_back() {
    let limits = Limits { event_readers: 1, ..Limits::default() };
    let running = serve_within(limits, State::Member, Writes::Anyone);
    let mut follower = running.open("GET /v1/events", "");
    read_until(&mut follower, "text/event-stream");
    let (status, why) = running.detail("GET /v1/events", "", "");
    assert_eq!((status, why.starts_with("too many follow")), (503, true));
    drop(follower);
    // The server sees the end of a connection in its own time: asking again is the only way to learn of it.
    for _ in 0..10_000 {
        let mut stream = running.open("GET /v1/events", "");
        let mut head = [0; 12];
        stream.read_exact(&mut head).unwrap();
        if head == *b"HTTP/1.1 200" {
            return;
        }
    }
    panic!("the room did not come back");
}

#[test]
fn a_head_a_body_and_a_next_request_must_come_in_time() {
    let limits = Limits { request_takes: Duration::from_millis(50), ..Limits::default() };
    let running = serve_within(limits, State::Member, Writes::Anyone);
    let mut half = TcpStream::connect(running.addr).unwrap();
    half.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
    half.write_all(b"GET /healthz HTTP/1.1\r\nhost").unwrap();
    let rest = std::io::read_to_string(half).unwrap();
    assert!(!rest.starts_with("HTTP/1.1 200"), "{rest:?}");
    let idle = std::io::read_to_string(running.open("GET /healthz", "")).unwrap();
    assert!(idle.starts_with("HTTP/1.1 200"), "{idle:?}");
    let bodiless = running.open("POST /v1/members/m%202/suspect", &format!("{JSON}content-length: 9\r\n"));
    let late = std::io::read_to_string(bodiless).unwrap();
    assert!(late.starts_with("HTTP/1.1 408"), "{late:?}");
}

#[test]
fn the_past_is_told_in_the_wanted_length() {
    let running = serve(State::Member, Writes::Anyone);
    (1..=3).for_each(|n| running.backlog.push(&paused(n)));
    let (status, past) = running.ask("GET /v1/history?events=2", "", "");
    let events = serde_json::from_str::<gms_api::History>(&past).unwrap().events;
    let kinds: Vec<_> = events.into_iter().map(|event| event.kind).collect();
    assert_eq!((status, kinds), (200, vec![paused(2).kind, paused(3).kind]));
    let (status, detail) = running.detail("GET /v1/history?events=x", "", "");
    assert_eq!((status, detail.contains("?events=50")), (400, true), "{detail}");
    let (status, detail) = running.detail("GET /v1/explain/m3", "", "");
    assert_eq!((status, detail.starts_with("m1 has never seen a member \"m3\"")), (404, true), "{detail}");
    let (status, story) = running.ask("GET /v1/explain/m%202", "", "");
    assert_eq!((status, story.contains("m 2 serves. It is a member since view 1.")), (200, true), "{story}");
}

#[test]
fn every_documented_route_is_served_and_guarded() {
    let running = serve(State::Member, Writes::Bearer("secret".into()));
    running.backlog.close();
    for route in gms_api::routes::ALL {
        let method = format!("{:?}", route.method).to_uppercase();
        let request = format!("{method} {}", route.path.replace("{name}", "m1"));
        let (status, body) = running.ask(&request, JSON, "");
        assert!(status != 405 && !body.contains("there is nothing at"), "{request}: {body}");
        assert_eq!(status == 401, request.starts_with("POST"), "{request}");
    }
}

fn access(addr: SocketAddr, writes: Writes) -> Access {
    let secret = if let Writes::Bearer(secret) = &writes { Some(secret.clone()) } else { None };
    Access { writes, ..Access::new(Some(addr), secret) }
}

#[tokio::test]
async fn only_lists_and_their_watchers_are_followers() {
    let others = [
        "/v1/view?follows=false",
        "/v1/status",
        "/v1/sd",
        "/metrics",
        "/v1/events",
        "/v1/events?quiet=true&watcher=true&follows=false",
    ];
    for list in ["/v1/members", "/v1/members/a", "/v1/serving", "/v1/view", "/v1/events?quiet=true"] {
        let (gms, server) = real_member().await;
        for path in others.into_iter().chain([list]) {
            let mut stream = TcpStream::connect(server.local_addr()).unwrap();
            write!(stream, "GET {path} HTTP/1.1\r\nhost: localhost\r\n\r\n").unwrap();
            stream.read_exact(&mut [0]).unwrap();
            assert_eq!(gms.is_followed(), path == list, "{path}");
        }
    }
}

#[tokio::test]
async fn a_client_follows_only_with_its_member_watch() {
    let (gms, server) = real_member().await;
    let client = gms_api::client::Client::from(server.local_addr());
    gms_api::internal::ChangeSignal::default().wait(&client).await;
    gms_api::internal::peek_view(&client).await.unwrap();
    assert!(!gms.is_followed());
    let _ = client.watch_members().next().await;
    assert!(gms.is_followed());
}

async fn real_member() -> (gms_core::Gms, Server) {
    let transport = gms_udp::UdpTransport::builder().bind("127.0.0.1:0").await.unwrap();
    let (gms, events) = gms_core::Gms::builder("test").name("a").start(transport).await.unwrap();
    gms.joined().await.unwrap();
    let server = crate::serve(&gms, events, "127.0.0.1:0", crate::Options::new()).unwrap();
    (gms, server)
}

#[tokio::test]
async fn a_reader_may_come_from_a_peer_as_soon_as_the_member_has_joined() {
    let (gms, _server) = real_member().await;
    let mut recorder = crate::recorder::Recorder::new(&gms, &crate::Options::new());
    // Its only member is m1. The view's own event has not been recorded yet.
    let event = gms_core::Event::Joined { view: gms_api::testing::alone().view.unwrap() };
    let at = gms_core::clock::wall();
    let joined =
        recorder.describe(&gms_core::StampedEvent { at, me: "a".into(), sequence: 1, event, note: None });
    recorder.record(&joined);
    let gap = recorder.backlog.after(crate::backlog::origin("m1", 7)).await.unwrap();
    assert_eq!(gap.id, recorder.backlog.newest(), "it skips the past");
}
