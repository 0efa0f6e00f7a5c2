//! The client protocol, request by request.

use std::io::Write as _;

use rustix::process::Signal;
use serde_json::{Value, json};

use super::host::{Host, signal};
use super::scene::{Files as _, works};
use super::wait_until;

fn open(host: &Host, request: &Value) -> (u16, Value) {
    host.member.http("POST /v1/claims", &request.to_string())
}

/// Sends a claim's turns back.
fn post(host: &Host, claim: &Value, verb: &str) -> (u16, Value) {
    let request = format!("POST /v1/claims/{}/{verb}", claim["id"].as_str().unwrap());
    host.member.http(&request, &json!({ "turns": claim["turns"] }).to_string())
}

#[test]
fn only_a_renewal_gives_time() {
    let host = Host::start();
    let lock = json!({ "lock": "x", "try": true });
    let active = || host.member.http("GET /v1/roles/x/active", "").0;
    let (_, claim) = open(&host, &lock);
    assert_eq!((&claim["turns"][0]["valid_for_ms"], active()), (&Value::Null, 503));
    assert_eq!(post(&host, &claim, "renew").1["turns"][0]["valid_for_ms"], 2000);
    // Each request has closed its connection, which proves nothing.
    assert_eq!((&open(&host, &lock).1["code"], active()), (&json!("held"), 200));
    assert_eq!(["release", "renew", "close"].map(|verb| post(&host, &claim, verb).0), [200, 410, 200]);
    assert!(open(&host, &lock).1["turns"][0]["token"].as_u64() > claim["turns"][0]["token"].as_u64());
}

#[test]
fn one_request_renews_hundreds_of_shards() {
    let host = Host::start();
    let (_, mut claim) = open(&host, &json!({ "shards": "mail", "count": 300 }));
    while claim["turns"][299]["valid_for_ms"].is_null() {
        std::thread::sleep(std::time::Duration::from_millis(5));
        let (status, answer) = post(&host, &claim, "renew");
        assert_eq!(status, 200, "{answer}");
        claim = answer;
    }
    assert_eq!(open(&host, &json!({ "shards": "mail", "count": 3 })).1["code"], "shard_count");
    let (status, problem) = open(&host, &json!({ "shards": "more", "count": 4096 }));
    assert_eq!((status, &problem["code"]), (429, &json!("table_full")));
}

#[test]
fn wrong_claims_are_refused_with_the_reason() {
    let host = Host::start();
    for (request, expected, why) in [
        (json!({}), 422, "one role, lock or group"),
        (json!({ "role": "x", "lock": "x" }), 422, "one role, lock or group"),
        (json!({ "shards": "x", "count": 2, "try": true }), 422, "can't be tried"),
        (json!({ "shards": "x", "count": 0 }), 422, "1 to 4096"),
        (json!({ "role": "x".repeat(65) }), 422, "1 to 64 bytes"),
        (json!({ "lock": "x", "priority": 1 }), 422, "use a role"),
        (json!({ "role": "x", "report": { "unfit": "tired" } }), 422, "pausing"),
        (json!({ "role": "x", "address": "" }), 422, "1 to 128 bytes"),
        (json!({ "role": "x", "wait": false }), 422, "unknown field"),
        (json!({ "role": "x", "proof": "0" }), 410, "unknown_proof"),
    ] {
        let (status, problem) = open(&host, &request);
        assert!(status == expected && problem.to_string().contains(why), "{request}: {problem}");
    }
    assert_eq!(host.member.http("POST /v1/proofs", "").1["code"], "no_pidfd");
}

/// Sends a proof and does what its argument says. Each of its processes then waits for a line.
const PROVER: &str = r#"
import os, socket, sys
def prove(fd):
    s = socket.socket(socket.AF_UNIX)
    s.connect("a.sock")
    socket.send_fds(s, [b"POST /v1/proofs HTTP/1.1\r\ncontent-type: application/json\r\n\r\n"], [fd])
    return s, s.recv(4096).decode().split("\r\n\r\n")[1]
assert all("no_pidfd" in prove(fd)[1] for fd in (0, os.pidfd_open(os.getppid())))
s, answer = prove(os.pidfd_open(os.getpid()))
if eval(sys.argv[1]) != 0:
    print(answer, flush=True)
input()
"#;

#[test]
fn proof_needs_the_process_and_its_connection_gone() {
    if !works(&["python3", "-c", "from socket import send_fds"], "the test of proofs") {
        return;
    }
    let host = Host::start();
    for (deed, is_killed) in [("s.close()", false), ("os.fork()", true)] {
        std::fs::write(host.dir().join("log"), "").unwrap();
        let mut client = host.spawn(&format!("python3 -c '{PROVER}' '{deed}'"));
        host.wait_for("log", "}\n");
        let proof: Value = serde_json::from_str(&host.read("log")).unwrap();
        let (_, claim) = open(&host, &json!({ "lock": deed, "try": true, "proof": proof["id"] }));
        post(&host, &claim, "renew");
        if is_killed {
            signal(&client, Signal::KILL);
            client.ended();
        }
        let wait = format!("GET /v1/claims/{}?after=1000&wait_ms=200", claim["id"].as_str().unwrap());
        assert_eq!(host.member.http(&wait, "").0, 200, "{deed}");
        client.0.stdin.take().unwrap().write_all(b"\n").unwrap();
        // While the test renews the claim, only the proof can end it.
        wait_until("the claim ends", || post(&host, &claim, "renew").0 == 410);
    }
}
