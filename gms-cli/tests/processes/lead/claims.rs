//! Tests the HTTP protocol through which a client owns a job, request by request.
//!
//! The client opens a *claim* at a member, and is offered a *turn*, a period of exclusive ownership. It may
//! work only for the time that a renewal grants. A *proof* lets the member see that the client has died.

use std::os::unix::net::UnixStream;

use super::*;

fn open(host: &Host, request: &Value) -> (u16, Value) {
    host.member.http("POST /v1/claims", &request.to_string())
}

/// Posts `verb` for a claim, with the turns that the claim lists.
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

//= docs/protocol.md#cl-6
#[test]
fn an_opening_may_renew_its_own_offers() {
    let host = Host::start();
    let take = |request: Value| host.member.http("POST /v1/claims?renew=true", &request.to_string()).1;
    let claim = take(json!({ "lock": "x", "try": true }));
    assert!(claim["turns"][0]["valid_for_ms"].as_u64() > Some(0), "{claim}");
    assert_eq!(take(json!({ "lock": "x", "wait_ms": 0 }))["turns"], json!([]));
    assert_eq!(host.member.get("/v1/roles/x/active")["token"], claim["turns"][0]["token"]);
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn one_request_renews_hundreds_of_shards() {
    // An offer lasts T/2, and a debug build is slow with this many.
    let host = Host::with_timeout(Duration::from_secs(6));
    let (_, mut claim) = open(&host, &json!({ "shards": "mail", "count": 300 }));
    while claim["turns"][299]["valid_for_ms"].is_null() {
        std::thread::sleep(Duration::from_millis(5));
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

/// Defines `prove`, which sends a proof and returns its connection and the answer, and the name `me`.
const PROVE: &str = r#"
import json, os, socket, sys
me = {"pid": os.getpid(), "pid_namespace": os.readlink("/proc/self/ns/pid")}
def prove(body, *fds, at="a.sock"):
    s, body = socket.socket(socket.AF_UNIX), json.dumps(body)
    s.connect(at)
    head = f"POST /v1/proofs HTTP/1.1\r\ncontent-type: application/json\r\ncontent-length: {len(body)}"
    socket.send_fds(s, [f"{head}\r\n\r\n{body}".encode()], fds)
    return s, s.recv(4096).decode().split("\r\n\r\n")[1]
def check(why, *request, **at):
    answer = json.loads(prove(*request, **at)[1])
    assert answer.get("code") == "no_pidfd" and why in answer["detail"] if why else answer.get("id"), answer
"#;

fn python(script: &str) -> String {
    format!("python3 -c '{PROVE}{script}'")
}

fn can_prove() -> bool {
    let script = "import socket; socket.send_fds; SO_PEERPIDFD = 77; \
                  socket.socketpair()[0].getsockopt(socket.SOL_SOCKET, SO_PEERPIDFD)";
    scene::works(&["python3", "-c", script], "a test of proofs")
}

#[test]
#[ignore = "needs Python"]
fn proof_needs_the_process_and_its_connection_gone() {
    gms_lab::require(&["python3", "-c", "from socket import send_fds"]);
    let host = Host::start();
    let ways = ["{}, os.pidfd_open(os.getpid())"].into_iter().chain(can_prove().then_some("me"));
    let cases = ways.flat_map(|way| [(way, "s.close()", false), (way, "os.fork()", true)]);
    for (case, (way, deed, is_killed)) in cases.enumerate() {
        host.write("log", "");
        let script = format!("s, answer = prove({way})\nif {deed} != 0: print(answer, flush=True)\ninput()");
        let mut client = host.spawn(&python(&script));
        host.wait_for("log", "}\n");
        let proof: Value = serde_json::from_str(&host.read("log")).unwrap();
        let (_, claim) = open(&host, &json!({ "lock": case.to_string(), "try": true, "proof": proof["id"] }));
        post(&host, &claim, "renew");
        if is_killed {
            client.end_by(Signal::KILL);
        }
        let wait = format!("GET /v1/claims/{}?after=1000&wait_ms=200", claim["id"].as_str().unwrap());
        assert_eq!(host.member.http(&wait, "").0, 200, "{way}: {deed}");
        client.0.stdin.take().unwrap().write_all(b"\n").unwrap();
        // While the test renews the claim, only the proof can end it.
        wait_until("the claim ends", || post(&host, &claim, "renew").0 == 410);
    }
}

//= docs/protocol.md#cl-4
#[test]
#[ignore = "needs Python"]
fn a_proof_must_be_of_the_process_that_connected() {
    gms_lab::require(&["python3", "-c", "from socket import send_fds"]);
    let attached = r#"
check("attached", me, 0)
check("attached", me, os.pidfd_open(os.getppid()))
check(None, "any body", os.pidfd_open(os.getpid()))
for body in {}, None, {"pid": me["pid"]}, {**me, "pid": -1}, {**me, "colour": "red"}:
    check("pid and pid_namespace", body)
check("boot_id", {**me, "boot_id": "of another host"})
"#;
    let named = r#"
check(None, {**me, "boot_id": open("/proc/sys/kernel/random/boot_id").read()})
check("proxy", {**me, "pid": os.getppid()})
check("proxy", {**me, "pid_namespace": "pid:[1]"})
"#;
    let script = format!("{attached}{}", if can_prove() { named } else { r#"check("6.5", me)"# });
    Host::start().expect(&python(&script), 0, "");
}

#[test]
#[ignore = "needs root"]
fn a_name_counts_only_where_the_member_can_check_it() {
    const CONTAINER: &str = "unshare --pid --kill-child --mount-proc";
    const USER: &str = "setpriv --reuid=65533 --inh-caps=+dac_override --ambient-caps=+dac_override";
    assert!(can_prove(), "needs Linux 6.5");
    gms_lab::require(&["sh", "-c", &format!("{CONTAINER} {USER} true")]);
    let host = Host::start();
    let _members = [("user", USER), ("container", CONTAINER)].map(|(name, start)| {
        let member = host.spawn(&format!("{start} gms run --bind 127.0.0.1:0 --http off --socket {name}"));
        wait_until("it listens", || UnixStream::connect(host.dir().join(name)).is_ok());
        member
    });
    let on_the_host = r#"
check(None, me, at="user")
check("outside", me, at="container")
check("outside", {**me, "pid": 0}, at="container")
check(None, me, os.pidfd_open(os.getpid()), at="container")
"#;
    host.expect(&python(on_the_host), 0, "");
    // As a proxy, it passes on the name of a client that is process 1 of another namespace.
    let in_a_container = r#"
assert me["pid"] == 1
check(None, me)
check("another PID namespace", me, at="user")
for at, why in ("a.sock", "proxy"), ("user", "another PID namespace"), ("container", "outside"):
    check(why, {**me, "pid_namespace": sys.argv[1]}, at=at)
"#;
    host.expect(&format!("{CONTAINER} {} \"$(readlink /proc/self/ns/pid)\"", python(in_a_container)), 0, "");
}
