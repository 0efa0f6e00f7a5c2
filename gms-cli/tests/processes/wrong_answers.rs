//! Clients learn when an answer is wrong or incomplete.

use std::net::TcpListener;
use std::os::unix::net::UnixListener;

use gms_api::EventKind;
use gms_api::client::Client;
use tokio::time::timeout;

use crate::support::*;

/// Starts a server that gives every request the same answer, and returns its address.
pub(crate) fn server(status: &str, length: usize, body: &str) -> String {
    let answer = format!("HTTP/1.1 {status}\r\ncontent-length: {length}\r\n\r\n{body}");
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let at = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            BufReader::new(&stream).lines().map_while(Result::ok).find(String::is_empty);
            stream.write_all(answer.as_bytes()).unwrap();
        }
    });
    at
}

#[test]
fn commands_fail_clearly_against_other_servers() {
    for (at, expected) in [
        (server("200 OK", 2, "{}"), "is no gms member (missing field"),
        (server("200 OK", 6, "<html>"), "is no gms member (its answer is not JSON)"),
        (server("502 Bad Gateway", 6, "<html>"), "it answered 502 Bad Gateway"),
        (server("200 OK", 99, "{\"me\":"), "broke off"),
        (server("200 OK", 6, "{\"me\":"), "broke off"),
    ] {
        for (command, code) in [("status", 3), ("drain", 1), ("leave", 1), ("roles", 1), ("events", 1)] {
            let (ended, told, said) = streams(&mut gms(&[command, "--at", &at]));
            let expected = if command == "events" { "is no gms member" } else { expected };
            assert!(ended == code && told.is_empty() && said.contains(expected), "{command}: {told}{said}");
        }
    }
}

#[gms_lab::test]
async fn a_reader_learns_that_the_member_restarted() {
    let start = || {
        let mut member = Member::start("a", &[]);
        member.wait_lease();
        (Client::new(&member.http), member)
    };
    let (client, first_run) = start();
    // This reader is cut off before its first event.
    let mut before = client.events(None).await.unwrap();
    let position = async {
        while before.last_id().is_none() {
            drop(timeout(Duration::from_millis(10), before.next()).await);
        }
    };
    timeout(DEADLINE, position).await.unwrap();
    drop(first_run);
    let (client, _second_run) = start();
    let mut after = client.events(before.last_id()).await.unwrap();
    let mut next = async || timeout(DEADLINE, after.next()).await.unwrap().unwrap().unwrap();
    let gap = next().await;
    assert!(matches!(gap.kind, EventKind::Lagged { restarted: true, .. }), "{gap:?}");
    assert_eq!(next().await, client.history(0, 100).await.unwrap().events[0]);
}

#[gms_lab::test]
async fn probes_fail_against_other_servers() {
    let body = r#"{"healthy":false,"ready":false,"state":"member"}"#;
    let client = Client::new(&server("200 OK", body.len(), body));
    assert!(client.healthy().await.unwrap_err().to_string().contains("not healthy"));
    assert!(client.ready().await.unwrap_err().to_string().contains("not ready"));
    assert!(client.metrics().await.unwrap_err().to_string().contains("no metrics"));
}

#[test]
fn a_silent_address_is_tried_once() {
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let mut member = Member::start("a", &[]);
    member.wait_lease();
    let at = format!("{},{}", silent.local_addr().unwrap(), member.http);
    assert_eq!(outcome(&["status", "--timeout", "3s", "--at", &at]).0, 0);
    silent.set_nonblocking(true).unwrap();
    assert_eq!(silent.incoming().map_while(Result::ok).count(), 1);
}

#[gms_lab::test]
async fn a_fallback_never_gets_another_members_leave() {
    let member = Member::start("a", &[]);
    let first = server("200 OK", 99, "");
    let client = Client::new(&format!("{first},{}", member.http));
    client.view().await.unwrap();
    assert_eq!(client.leave().await.unwrap_err().address, first);
}

#[test]
fn a_wrong_secret_is_not_called_missing() {
    let folder = tempfile::tempdir().unwrap();
    let [right, wrong] = ["right", "wrong"].map(|secret| folder.write_with_mode(secret, 0o600, secret));
    let member = Member::start_at("a", "127.0.0.1:0", &[], &["--http-secret", &right]);
    for (flags, expected) in [(&["--http-secret", &wrong][..], "the secret is wrong"), (&[], "writes need")] {
        complains(gms(&["leave", "--at", &member.http]).args(flags), 1, &[expected]);
    }
}

#[test]
fn advice_about_a_socket_names_no_port() {
    for (answer, expected) in [("", "still runs"), ("HTTP/1.1 404 Not Found\r\n\r\n", "--socket")] {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("other.sock");
        let listener = UnixListener::bind(&path).unwrap();
        std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            BufReader::new(&stream).lines().map_while(Result::ok).find(String::is_empty);
            stream.write_all(answer.as_bytes()).unwrap();
        });
        let (code, said) = outcome(&["members", "--at", &format!("unix:{}", path.display())]);
        assert!(code == 1 && said.contains(expected) && !said.contains("--http"), "{said}");
    }
}
