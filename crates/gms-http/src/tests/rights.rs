//! Which caller may use which route.

use gms_api::routes::{ALL, Method, Spec};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::*;
use crate::connection::ConnectionState;
use crate::server::listen::{converse, http};

/// The routes that every local user may read. A new route fails the tests until it is listed, or is refused.
const READS: &str = "/readyz /healthz /metrics /v1/sd / /v1/openapi.json /v1/status /v1/status/without/{name} /v1/inbound \
    /v1/view /v1/members /v1/serving /v1/members/{name} /v1/explain/{name} /v1/history /v1/events /v1/seeds \
    /v1/roles /v1/roles/{name} /v1/roles/{name}/explain /v1/roles/{name}/runs /v1/timeline \
    /v1/roles/{name}/active /v1/keys /v1/certificates /v1/config /v1/claims/{name}";
/// The writes that act only on the caller's own claims.
const CLAIMS: &str = "/v1/claims /v1/renewals /v1/renewals/{name}/wake /v1/releases /v1/proofs \
    /v1/claims/{name}/renew /v1/claims/{name}/report /v1/claims/{name}/entries /v1/claims/{name}/publish \
    /v1/claims/{name}/define /v1/claims/{name}/release /v1/claims/{name}/close";
/// No test runs as this user.
const OTHER: u32 = 70_002;

fn is_open(spec: &Spec) -> bool {
    let listed = if spec.method == Method::Get { READS } else { CLAIMS };
    listed.split_whitespace().any(|path| path == spec.path)
}

/// Sends a request to a member with default settings, on a connection for which the kernel has named `uid`.
/// Returns the answer, and whether the member did anything.
async fn ask_as(uid: Option<u32>, spec: &Spec, headers: &str) -> (String, bool) {
    let (app, asked) = app(State::Member);
    app.backlog.close();
    let limits = Limits::default();
    let access = Access::new(Some(([127, 0, 0, 1], 1).into()), None);
    let router = routes::standalone(Arc::new(app), access, &limits);
    let run = json!({ "slot_ms": 1, "attempt": 1, "token": 1, "started_ms": 1, "ended_ms": 1, "outcome": "stopped" });
    let body = match spec.path {
        "/v1/roles/{name}/output" => json!({ "member": "m1", "id": "1" }).to_string(),
        _ => json!({ "run": run, "output": "" }).to_string(),
    };
    let request = format!(
        "{} {} HTTP/1.1\r\nhost: localhost\r\n{JSON}{headers}connection: close\r\ncontent-length: {}\r\n\r\n{body}",
        format!("{:?}", spec.method).to_uppercase(),
        spec.path.replace("{name}", "m1"),
        body.len()
    );
    let (mut client, server) = tokio::io::duplex(1 << 20);
    client.write_all(request.as_bytes()).await.unwrap();
    let mut state = ConnectionState::new();
    state.uid = uid;
    let (_running, stopped) = tokio::sync::watch::channel(false);
    converse(http(&limits), server, router, state, None, stopped).await;
    let mut answer = String::new();
    client.read_to_string(&mut answer).await.unwrap();
    let has_acted = !asked.lock().unwrap().is_empty();
    (answer, has_acted)
}

#[tokio::test]
async fn every_route_but_reads_and_claims_is_for_operators() {
    let relayed = "x-forwarded-for: 192.0.2.1\r\n";
    let mut wrong = Vec::new();
    for (uid, headers) in [(Some(OTHER), ""), (None, ""), (Some(0), relayed)] {
        for spec in ALL {
            let (answer, has_acted) = ask_as(uid, spec, headers).await;
            if answer.starts_with("HTTP/1.1 403") == is_open(spec) || has_acted {
                wrong.push(format!("{uid:?} {:?} {}", spec.method, spec.path));
            }
        }
    }
    assert_eq!(wrong, Vec::<String>::new());
}

#[tokio::test]
async fn root_and_the_own_user_may_use_every_route() {
    for uid in [0, rustix::process::geteuid().as_raw()] {
        for spec in ALL {
            let (answer, _) = ask_as(Some(uid), spec, "").await;
            assert!(!answer.starts_with("HTTP/1.1 403"), "{}: {answer}", spec.path);
        }
    }
}

#[tokio::test]
async fn a_refusal_names_the_user_and_the_step() {
    let leave = &gms_api::routes::LEAVE.spec;
    let (answer, _) = ask_as(Some(OTHER), leave, "").await;
    assert!(answer.contains("uid 70002 is none: use sudo"), "{answer}");
    let (answer, _) = ask_as(None, leave, "").await;
    assert!(answer.contains("can't tell which user asks: start it with --socket"), "{answer}");
}

#[tokio::test]
async fn the_role_of_an_embedding_program_is_an_operators() {
    let (gms, server) = real_member().await;
    let _role = gms.role("job").unwrap();
    gms.watch_view().wait_for(|view| view.as_ref().is_some_and(|it| it.is_job("job"))).await.unwrap();
    let post = |path: &str, body: &str| {
        let mut stream = TcpStream::connect(server.local_addr()).unwrap();
        let headers = format!("{JSON}via: 1.1 proxy\r\nconnection: close\r\ncontent-length: {}", body.len());
        write!(stream, "POST {path} HTTP/1.1\r\n{headers}\r\n\r\n{body}").unwrap();
        std::io::read_to_string(stream).unwrap()
    };
    let answer = post("/v1/claims", r#"{"role": "job"}"#);
    assert!(answer.contains("job is the job of an operator"), "{answer}");
    let answer = post("/v1/drain", "");
    assert!(answer.contains("give it Options::secret"), "{answer}");
}
