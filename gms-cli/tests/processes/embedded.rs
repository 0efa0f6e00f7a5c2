//! The commands against a member that is embedded in this test.

use std::net::TcpStream;

use gms_api::client::Client;
use gms_core::{EventStream, Gms};
use gms_http::Options;
use gms_quic::certs::{self, Validity};
use gms_udp::UdpTransport;
use rustls::crypto::CryptoProvider;
use tokio::time::timeout;

use crate::support::*;

async fn member() -> (Gms, EventStream) {
    let transport = UdpTransport::bind("127.0.0.1:0").await.unwrap();
    Gms::builder("shop").name("app").start(transport).await.unwrap()
}

/// A member whose API is mounted below `/ops/gms`, and the value for `--at`.
pub(crate) async fn mounted(options: Options) -> (Gms, String) {
    let (gms, events) = member().await;
    let app = axum::Router::new().nest("/ops/gms", gms_http::router(&gms, events, options).unwrap());
    let app: axum::Router = app.with_state("the state of the application");
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let at = format!("{}/ops/gms", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, app).into_future());
    (gms, at)
}

async fn operate(gms: &Gms, at: &str, secret: &[&str]) {
    let ask = |args: &[&str]| printed(&[args, &["--at", at]].concat());
    let mut role = gms.role("job").unwrap();
    let turn = timeout(DEADLINE, role.next()).await.unwrap().unwrap();
    let mut events = Client::new(at).events(Some("0")).await.unwrap();
    while timeout(DEADLINE, events.next()).await.unwrap().unwrap().unwrap().name() != "role_acquired" {}
    assert!(ask(&["status"]).starts_with("healthy: 1 member\n\ncluster      shop,"));
    let story = ask(&["why", "app"]);
    assert!(story.find("app started.").unwrap() < story.find("app joined (view 1).").unwrap(), "{story}");
    assert!(Client::new(at).metrics().await.unwrap().contains("gms_roles_owned 1"));
    assert!(at.starts_with(&Client::new(at).targets().await.unwrap()[0].targets[0]));
    ask(&[&["drain"], secret].concat());
    timeout(DEADLINE, turn.handover_asked()).await.unwrap();
}

#[gms_lab::test(flavor = "multi_thread")]
async fn commands_work_against_a_served_member() {
    let (gms, events) = member().await;
    let server = gms_http::serve(&gms, events, "127.0.0.1:0", Options::new()).unwrap();
    operate(&gms, &server.local_addr().to_string(), &[]).await;
    // The member leaves with its last handle, so the server must not keep one.
    let mut events = gms.events();
    drop((gms, server));
    while timeout(DEADLINE, events.next()).await.unwrap().is_some() {}
}

#[gms_lab::test(flavor = "multi_thread")]
#[ignore = "slow, so .ci/run runs it"]
async fn commands_work_against_a_mounted_router() {
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&file, "sesame\n").unwrap();
    let (gms, at) = mounted(Options::new().secret("sesame").unwrap()).await;
    operate(&gms, &at, &["--http-secret", file.path().to_str().unwrap()]).await;
}

#[gms_lab::test(flavor = "multi_thread")]
async fn a_mounted_router_needs_a_secret_for_writes() {
    let (_gms, at) = mounted(Options::new()).await;
    ends_with(1, &["leave", "--at", &at], &["Options::secret"]);
    assert!(Options::new().secret(" \n").is_err());
}

#[gms_lab::test(flavor = "multi_thread")]
async fn https_ignores_the_programs_rustls_provider() {
    // Without cipher suites, any use of this provider fails.
    CryptoProvider { cipher_suites: Vec::new(), ..gms_x509::provider() }.install_default().unwrap();
    let valid = || Validity::for_next(10 * DEADLINE);
    let ca = certs::authority("CA of a test", valid()).unwrap();
    let own = certs::member_with_hosts(&ca, "shop", "app", &["127.0.0.1".into()], valid()).unwrap();
    let pem = tempfile::NamedTempFile::new().unwrap();
    fs::write(&pem, format!("{}{}", own.cert, own.key)).unwrap();
    let (gms, events) = member().await;
    let server =
        gms_http::serve(&gms, events, "127.0.0.1:0", Options::new().tls(&pem, &pem).unwrap()).unwrap();
    let client = Client::new(&format!("https://{}", server.local_addr())).with_ca(ca.cert.as_bytes());
    assert_eq!(client.unwrap().view().await.unwrap().me, "app");
}

#[gms_lab::test(flavor = "multi_thread")]
async fn a_mounted_router_names_its_path() {
    let (gms, at) = mounted(Options::new()).await;
    gms.joined().await.unwrap();
    let client = Client::new(&at);
    // A new cluster gives no targets while members may still join.
    let began = Instant::now();
    let targets = loop {
        match client.targets().await {
            Ok(targets) => break targets,
            Err(error) => assert!(began.elapsed() < DEADLINE, "{error}"),
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    };
    assert_eq!(targets[0].labels["__metrics_path__"], "/ops/gms/metrics");
    let mut stream = TcpStream::connect(at.trim_end_matches("/ops/gms")).unwrap();
    stream.set_read_timeout(Some(DEADLINE)).unwrap();
    stream.write_all(b"GET /ops/gms/v1/openapi.json HTTP/1.0\r\n\r\n").unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    assert!(answer.contains(r#""servers":[{"url":"/ops/gms"}]"#));
}

#[gms_lab::test(flavor = "multi_thread")]
async fn a_stopped_server_has_written_its_history() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let (gms, events) = member().await;
    gms.leave().await;
    // Started this late, the recorder has all its work still to do.
    gms_http::serve(&gms, events, "127.0.0.1:0", Options::new().history_file(&file).unwrap()).unwrap().stop();
    assert!(fs::read_to_string(&file).unwrap().contains(r#""event":"stopped""#));
}

#[gms_lab::test(flavor = "multi_thread")]
#[ignore = "needs the program script"]
async fn top_shows_an_embedded_member() {
    gms_lab::require(&["script", "-qec", "true", "/dev/null"]);
    let (_gms, at) = mounted(Options::new()).await;
    let line = format!(r#"stty rows 30 cols 120; exec "$PROGRAM" top --at {at}"#);
    let mut command = build("script", &["-qec", &line, "/dev/null"]);
    command.env("PROGRAM", gms(&[]).get_program()).env("TERM", "xterm");
    let mut terminal = Guard(command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap());
    let (mut keys, screen) = (terminal.0.stdin.take().unwrap(), terminal.0.stdout.take().unwrap());
    let user = std::thread::spawn(move || {
        let mut texts = BufReader::new(screen).split(b'\x1b').map_while(Result::ok);
        assert!(texts.any(|text| String::from_utf8_lossy(&text).contains("shop")));
        keys.write_all(b"q").unwrap();
        texts.for_each(drop);
    });
    assert!(terminal.ended().success());
    user.join().unwrap();
}
