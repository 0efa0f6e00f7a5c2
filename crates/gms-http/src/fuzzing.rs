//! The fuzz target `http`: checks that no request causes a panic, a hang or an unauthorised write.
//!
//! An input chooses who may write, and then requests. Each of them goes over a connection of its own, in memory, to a member that only
//! notes what it is asked to do.

use std::fmt::Write as _;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use arbitrary::Unstructured;
use axum::Router;
use gms_core::event::State;
use gms_net::accounts::{Accounts, Operators};
use serde_json::Value;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::sync::watch;

use crate::app::{Access, Limits, Writes};
use crate::connection::ConnectionState;
use crate::routes::standalone;
use crate::server::listen::{converse, http as protocol};
use crate::testing::{app, paused};

/// Long enough for any machine.
const ANSWERED_IN: Duration = Duration::from_mins(1);
const METHODS: [&str; 6] = ["POST", "GET", "HEAD", "PUT", "OPTIONS", "DELETE"];
/// `{}` is a name, or whatever the input has.
const PATHS: [&str; 31] = [
    "/v1/members/{}/suspect",
    "/v1/members/{}/check",
    "/v1/members/{}/remove",
    "/v1/roles/{}/move",
    "/v1/leave",
    "/v1/seeds",
    "/v1/tags",
    "/v1/wire-version",
    "/v1/drain",
    "/v1/undrain",
    "/v1/recover",
    "/v1/members/{}",
    "/v1/roles/{}",
    "/v1/explain/{}",
    "/v1/history?views={}",
    "/v1/history?events={}",
    "/v1/view",
    "/v1/roles",
    "/v1/sd",
    "/v1/keys",
    "/v1/events",
    "/v1/config",
    "/metrics",
    "/healthz",
    "/readyz",
    "/",
    "/{}",
    "/v1/{}",
    "/v1/roles/{}/forget",
    "/v1/roles/{}/explain",
    "/v1/timeline",
];
const BODIES: [&str; 9] = [
    "",
    r#"{"reason":"slow"}"#,
    r#"{"to":"m 2"}"#,
    r#"{"set":{"zone":"b"},"remove":["rack"]}"#,
    r#"{"add":"b:1","confirm":["c"]}"#,
    r#"{"remove":"b:1"}"#,
    r#"{"lost":["b:1"]}"#,
    r#"{"limit":1}"#,
    r#"{"limit":null}"#,
];
/// The first three are this machine.
const HOSTS: [&str; 6] =
    ["localhost", "127.0.0.1:7780", "[::1]", "evil.example", "127.0.0.1.evil.example:7780", ""];
const SECRET: &str = "secret";
/// The first is right.
const SECRETS: [&str; 4] = ["Bearer secret", "", "Bearer secreT", "Basic secret"];
const ORIGINS: [&str; 3] = ["", "origin: http://evil.example\r\n", "origin: null\r\n"];
const TYPES: [&str; 3] = ["application/json", "text/plain", "application/x-www-form-urlencoded"];

/// What a client sends, and what may come of it.
struct Request {
    bytes: Vec<u8>,
    /// It is HTTP, and complete: it gets an answer. Of other bytes only the harm is limited.
    is_whole: bool,
    wants_body: bool,
    may_write: bool,
}

/// Requests to one member.
///
/// # Panics
///
/// The interface panics or does not answer, an error does not say what is wrong, or the member does what the client may not ask for.
pub fn http(input: &[u8]) {
    let input = &mut Unstructured::new(input);
    let bearer = Writes::Bearer(SECRET.into());
    let doors = [(Writes::Anyone, true), (bearer.clone(), true), (bearer, false), (Writes::Nobody, false)];
    let (writes, is_local) = choose(input, &doors).clone();
    let state = *choose(input, &[State::Member, State::Isolated, State::Joining, State::Leaving]);
    let (mut app, asked) = app(state);
    // The requests come through no socket, so their user is unknown.
    app.extras.accounts = Accounts::new(Operators::Everyone, |_| None);
    app.backlog.push(&paused(1));
    // Otherwise a request for the event stream would never end.
    app.backlog.close();
    let access = Access { writes: writes.clone(), secret: None, is_local, port: None };
    let router = standalone(Arc::new(app), access, &Limits::default());
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_time().build().expect("no sockets are used");
    while !input.is_empty() {
        let request = match choose(input, &[true, true, true, false]) {
            true => whole(input, &writes, is_local),
            false => anything(input, &writes),
        };
        let answer = runtime.block_on(async {
            let answer = tokio::time::timeout(ANSWERED_IN, ask(&router, &request)).await;
            answer.expect("an answer in time")
        });
        let done = std::mem::take(&mut *asked.lock().unwrap_or_else(PoisonError::into_inner));
        assert!(request.may_write || done.is_empty(), "the member was made to {done:?}");
        if request.is_whole {
            check(&answer, request.wants_body);
        }
    }
}

/// A request that every server understands.
fn whole(input: &mut Unstructured<'_>, writes: &Writes, is_local: bool) -> Request {
    let method = *choose(input, &METHODS);
    let name = match *choose(input, &["m%202", "m1", "x%2F1", "1", ""]) {
        "" => text(input).iter().fold(String::new(), |mut name, byte| {
            write!(name, "%{byte:02X}").expect("memory takes everything");
            name
        }),
        known => known.to_owned(),
    };
    let path = choose(input, &PATHS).replace("{}", &name);
    let (host, secret) = (*choose(input, &HOSTS), *choose(input, &SECRETS));
    let (origin, kind) = (*choose(input, &ORIGINS), *choose(input, &TYPES));
    let mut body = choose(input, &BODIES).as_bytes().to_vec();
    let place = usize::from(byte(input)).min(body.len());
    body.splice(place..place, text(input).iter().copied());
    // Some are longer than any server takes.
    let body = body.repeat(*choose(input, &[1, 1, 1, 2_000]));
    let head = format!(
        "{method} {path} HTTP/1.1\r\nhost: {host}\r\nauthorization: {secret}\r\n{origin}content-type: {kind}\r\n\
         last-event-id: {place}\r\nconnection: close\r\ncontent-length: {}\r\n\r\n",
        body.len()
    );
    let is_for_us = !is_local || HOSTS[..3].contains(&host);
    let may_write = is_for_us
        && match writes {
            Writes::Anyone => origin.is_empty(),
            Writes::Bearer(_) => secret == SECRETS[0],
            Writes::Nobody => false,
        };
    Request {
        bytes: [head.into_bytes(), body].concat(),
        is_whole: true,
        wants_body: method != "HEAD",
        may_write,
    }
}

/// The rest of the input, as it is.
fn anything(input: &mut Unstructured<'_>, writes: &Writes) -> Request {
    let bytes = input.bytes(input.len()).expect("as many are there").to_vec();
    let may_write = match writes {
        Writes::Anyone => true,
        Writes::Bearer(_) => bytes.windows(SECRET.len()).any(|part| part == SECRET.as_bytes()),
        Writes::Nobody => false,
    };
    Request { bytes, is_whole: false, wants_body: false, may_write }
}

/// All that comes back until the connection ends.
async fn ask(router: &Router, request: &Request) -> Vec<u8> {
    let (client, server) = tokio::io::duplex(1 << 16);
    let (_running, stopped) = watch::channel(false);
    let (mut from, mut to) = tokio::io::split(client);
    let mut answer = Vec::new();
    let send = async {
        // The interface may end the connection at any byte.
        let sent = to.write_all(&request.bytes).await;
        if sent.is_ok() && !request.is_whole {
            drop(to.shutdown().await);
        }
    };
    let served =
        converse(protocol(&Limits::default()), server, router.clone(), ConnectionState::new(), None, stopped);
    let ((), (), read) = tokio::join!(served, send, from.read_to_end(&mut answer));
    read.expect("memory can be read");
    answer
}

/// An error says in JSON what is wrong.
fn check(answer: &[u8], has_body: bool) {
    let answer = String::from_utf8_lossy(answer);
    let (head, body) = answer.split_once("\r\n\r\n").expect("an answer");
    let status = head.strip_prefix("HTTP/1.1 ").and_then(|rest| rest.get(..3)?.parse::<u16>().ok());
    let status = status.expect("an answer has a status");
    if status < 400 {
        return;
    }
    assert!(head.contains("application/problem+json"), "{answer}");
    if has_body {
        let problem: Value = serde_json::from_str(body).expect("the body is JSON");
        assert_eq!(problem["status"], status, "{answer}");
        assert!(problem["detail"].as_str().is_some_and(|detail| detail.contains(' ')), "{answer}");
    }
}

/// One of several, the first where the input has ended.
fn choose<'a, T>(input: &mut Unstructured<'_>, from: &'a [T]) -> &'a T {
    input.choose(from).expect("there is something to choose from")
}

fn byte(input: &mut Unstructured<'_>) -> u8 {
    input.arbitrary().unwrap_or_default()
}

/// As many bytes as the next one says.
fn text<'a>(input: &mut Unstructured<'a>) -> &'a [u8] {
    let length = usize::from(byte(input)).min(input.len());
    input.bytes(length).expect("as many are there")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Random inputs, beside those that the fuzzer found.
    const RANDOM: usize = 1_000;

    #[test]
    fn the_corpus_and_random_inputs_break_nothing() {
        let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../../fuzz/corpus/http");
        let files: Vec<_> = std::fs::read_dir(folder).unwrap().map(|file| file.unwrap().path()).collect();
        assert!(!files.is_empty());
        files.iter().for_each(|file| http(&std::fs::read(file).unwrap()));
        let mut rng = fastrand::Rng::with_seed(1);
        for _ in 0..RANDOM {
            let input: Vec<u8> = (0..rng.usize(..200)).map(|_| rng.u8(..)).collect();
            http(&input);
        }
    }
}
