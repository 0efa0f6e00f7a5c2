//! Tests *sessions*, which renew many claims in one HTTP request, and releasing a turn by its secret. A *claim*
//! is a client's request for a job, and a *turn* is a period in which it owns that job.

use std::io::copy;
use std::net::Shutdown;
use std::os::unix::net::{UnixListener, UnixStream};

use gms_api::RenewalRequest;
use gms_api::client::{Blocking, Client};

use super::*;

#[track_caller]
fn post(member: &Member, path: &str, body: &Value) -> Value {
    let (status, answer) = member.http(&format!("POST /v1/{path}"), &body.to_string());
    assert_eq!(status, 200, "{answer}");
    answer
}

fn after(last: &Value) -> Value {
    json!({ "session": last["session"], "after": last["version"] })
}

/// Opens a claim, and takes its first offers.
fn take(member: &Member, request: &Value) -> Value {
    let mut claim = post(member, "claims", request);
    let path = format!("claims/{}/renew", claim["id"].as_str().unwrap());
    while claim["turns"][0]["valid_for_ms"].is_null() {
        std::thread::sleep(Duration::from_millis(5));
        claim = post(member, &path, &json!({ "turns": claim["turns"] }));
    }
    claim
}

#[test]
//= docs/protocol.md#cl-9
fn a_session_tells_each_change_once() {
    let host = Host::start();
    let renew = |body: &Value| post(&host.member, "renewals", body);
    let [x, y] = ["x", "y"].map(|role| take(&host.member, &json!({ "role": role })));
    let first = renew(&json!({ "claims": [x, y, { "id": "none" }] }));
    assert_eq!(first["claims"][1]["turns"][0]["valid_for_ms"], 2000);
    assert_eq!((&first["ended"][0]["id"], &first["ended"][0]["status"]), (&json!("none"), &json!(410)));
    post(&host.member, &format!("claims/{}/close", x["id"].as_str().unwrap()), &json!({}));
    let mut last = renew(&after(&first));
    assert_eq!((&last["ended"][0]["id"], &last["ended"][0]["code"]), (&x["id"], &json!("closed")));
    let (_, repeated) = host.member.http("POST /v1/renewals", &after(&first).to_string());
    assert_eq!(repeated["code"], "unknown_session");
    // Together, these wait for longer than one renewal lasts.
    for _ in 0..5 {
        last = renew(&after(&last));
        assert_eq!(json!([last["valid_for_ms"], last["claims"], last["ended"]]), json!([2000, [], []]));
    }
    assert_eq!(host.member.get("/v1/roles/y/active")["token"], y["turns"][0]["token"]);
}

#[test]
fn a_wake_ends_the_wait_of_a_renewal() {
    // A whole wait would outlast the test's deadline.
    let member = crate::jobs::seed("a", &["--member-timeout", "600s"]);
    let first = post(&member, "renewals", &json!({}));
    post(&member, &format!("renewals/{}/wake", first["session"].as_str().unwrap()), &json!({}));
    assert_eq!(post(&member, "renewals", &after(&first))["version"], 2);
}

#[test]
fn the_rust_client_keeps_its_connection_until_that_breaks() {
    let host = Host::start();
    let [proxy, socket] = ["proxy.sock", "a.sock"].map(|name| host.dir.path().join(name));
    let (listener, (sender, accepted)) = (UnixListener::bind(&proxy).unwrap(), std::sync::mpsc::channel());
    std::thread::spawn(move || {
        for near in listener.incoming().take(2) {
            let (near, far) = (near.unwrap(), UnixStream::connect(&socket).unwrap());
            sender.send(near.try_clone().unwrap()).unwrap();
            for (mut from, mut to) in [(near.try_clone().unwrap(), far.try_clone().unwrap()), (far, near)] {
                std::thread::spawn(move || copy(&mut from, &mut to));
            }
        }
    });
    let client = Blocking::new(Client::new(&format!("unix:{}", proxy.display()))).unwrap();
    for _ in 0..2 {
        for _ in 0..3 {
            client.ask(async |client| client.renew_all(RenewalRequest::default()).await).unwrap();
        }
        let connections: Vec<_> = accepted.try_iter().collect();
        assert_eq!(connections.len(), 1);
        connections[0].shutdown(Shutdown::Both).unwrap();
    }
}

#[test]
//= docs/protocol.md#cl-10
fn a_living_member_takes_only_the_right_secret_as_a_release() {
    let host = Host::start();
    let b = host.join("b", &[]);
    let [x, y] = ["x", "y"].map(|lock| take(&b, &json!({ "lock": lock })));
    let mut forged = y["turns"][0].clone();
    forged["secret"] = json!("short");
    assert_eq!(b.http("POST /v1/releases", &json!({ "turns": [forged] }).to_string()).0, 422);
    forged["secret"] = x["turns"][0]["secret"].clone();
    post(&b, "releases", &json!({ "turns": [forged] }));
    post(&host.member, "releases", &json!({ "turns": [forged, x["turns"][0]] }));
    let renew = || post(&b, "renewals", &json!({ "claims": [x, y] }));
    wait_until("the first lock is released", || renew()["ended"][0]["id"] == x["id"]);
    assert_eq!(renew()["claims"][0]["turns"][0]["token"], y["turns"][0]["token"]);
    let close = format!("claims/{}/close", y["id"].as_str().unwrap());
    assert_eq!(post(&host.member, &close, &json!({}))["unknown_claim"], true);
}

#[test]
//= docs/protocol.md#ro-16
#[ignore = "slow, so .ci/run runs it"]
fn a_restarted_member_frees_only_the_turns_that_have_stopped() {
    let host = Host::with_timeout(Duration::from_secs(10));
    let mut b = host.join("b", &[]);
    let claim = take(&b, &json!({ "shards": "mail", "count": 1000 }));
    b.end_by(Signal::KILL);
    let b = host.join("b", &[]);
    post(&b, "releases", &json!({ "turns": claim["turns"].as_array().unwrap()[1..] }));
    // Without the word, one view would free all of them.
    let next = take(&b, &json!({ "shards": "mail", "count": 1000 }));
    assert_ne!(next["turns"][0]["role"], claim["turns"][0]["role"]);
}
