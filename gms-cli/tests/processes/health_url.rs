//! `health_url` checks a service over HTTP, for a named service, a member and a job.

use std::net::TcpListener;
use std::sync::{Arc, Mutex};

use crate::named_services::wait_states;
use crate::support::*;

/// A web server in this process.
struct Server {
    port: u16,
    /// Its next status, or 0 for no answer. Then the heads of all requests.
    state: Arc<Mutex<(u16, String)>>,
}

impl Server {
    fn start(tls: Option<rustls::ServerConfig>) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let server = Self {
            port: listener.local_addr().unwrap().port(),
            state: Arc::new(Mutex::new((200, String::new()))),
        };
        let (state, tls) = (Arc::clone(&server.state), tls.map(Arc::new));
        std::thread::spawn(move || {
            for stream in listener.incoming().map_while(Result::ok) {
                match tls.clone().map(|tls| rustls::ServerConnection::new(tls).unwrap()) {
                    Some(session) => answer(rustls::StreamOwned::new(session, stream), &state),
                    None => answer(stream, &state),
                }
            }
        });
        server
    }

    fn answer_with(&self, status: u16) {
        self.state.lock().unwrap().0 = status;
    }

    fn requests(&self) -> String {
        self.state.lock().unwrap().1.clone()
    }
}

fn answer(mut stream: impl std::io::Read + std::io::Write, state: &Mutex<(u16, String)>) {
    let lines = BufReader::new(&mut stream).lines().map_while(Result::ok);
    let head = Vec::from_iter(lines.take_while(|line| !line.is_empty())).join("\n");
    state.lock().unwrap().1 += &head;
    let status = state.lock().unwrap().0;
    if status != 0 {
        let _ = write!(stream, "HTTP/1.1 {status} X\r\nLocation: /other\r\nContent-Length: 5\r\n\r\nno db");
    }
    let _ = stream.read_to_end(&mut Vec::new());
}

#[test]
fn a_path_is_fetched_at_the_address_of_the_service() {
    let server = Server::start(None);
    let times = "health_interval = '50ms', health_timeout = '2s'";
    let service = format!("web = {{ port = {}, health_url = '/up?key=s3cret', {times} }}", server.port);
    let mut command = gms(&[
        "run",
        "--json",
        "--name=a",
        "--bind=127.0.0.1:0",
        "--http=127.0.0.1:0",
        "--service",
        &service,
    ]);
    command.env("http_proxy", format!("http://{}", free_addr()));
    let a = Member::spawn("a", command);
    for (status, reason) in [(503, "got status 503"), (0, "got no answer within 2s"), (404, "got status 404")]
    {
        wait_states(&a, "a", "web=serving");
        server.answer_with(status);
        wait_states(&a, "a", "web=failing");
        assert!(!a.wait_log(reason).contains("s3cret"));
        server.answer_with(302);
    }
    let requests = server.requests();
    assert_has(&requests, &["GET /up?key=s3cret HTTP/1.1", &format!("Host: 127.0.0.1:{}", server.port)]);
    assert!(!requests.contains("/other"));
}

#[test]
fn https_needs_no_trusted_certificate() {
    for version in [&rustls::version::TLS12, &rustls::version::TLS13] {
        let made = rcgen::generate_simple_self_signed(["other.example".to_owned()]).unwrap();
        let key = rustls::pki_types::PrivatePkcs8KeyDer::from(made.signing_key.serialize_der());
        let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
        let tls =
            rustls::ServerConfig::builder_with_provider(provider).with_protocol_versions(&[version]).unwrap();
        let tls =
            tls.with_no_client_auth().with_single_cert(vec![made.cert.der().clone()], key.into()).unwrap();
        let server = Server::start(Some(tls));
        let url = format!("https://ops:a%40b@localhost:{}", server.port);
        let a = Member::start_at("a", &free_addr(), &[], &["--tag", "service=web", "--health-url", &url]);
        wait_states(&a, "a", "web=serving");
        assert_has(&server.requests(), &["GET / HTTP/1.1", "Authorization: Basic b3BzOmFAYg=="]);
    }
}

#[test]
fn a_job_waits_for_its_url() {
    let (dir, server) = (tempfile::tempdir().unwrap(), Server::start(None));
    server.answer_with(503);
    let a = Member::start("a", &[]);
    let line =
        format!("lead job --at {} --health-url http://127.0.0.1:{}/ -- touch ran", a.http, server.port);
    let _lead = Guard::start(dir.command(&line).stderr(Stdio::null()));
    a.wait_answer("GET /v1/status", |status| status.to_string().contains("got status 503"));
    assert!(!dir.path().join("ran").exists());
    server.answer_with(200);
    wait_until("the job runs", || dir.path().join("ran").exists());
}

#[test]
fn a_check_that_cannot_run_is_refused_at_each_entrance() {
    let dir = tempfile::tempdir().unwrap();
    let said =
        says(dir.command("run").env("GMS_HEALTH_URL", "http://u:s3cret@host:x/"), 2, "from 1 to 65535");
    assert!(!said.contains("s3cret"), "{said}");
    for (settings, why) in [
        ("health_url = '/s3cret'", "write a whole URL"),
        ("health_url = 's3cret'", "write a path"),
        ("health_cmd = 'http://host/s3cret'", "set health_url"),
        ("health_cmd = 's3cret'\nhealth_url = 'http://s3cret'", "both set"),
    ] {
        for table in ["", "[service.web]\n"] {
            dir.write("a.toml", format!("{table}{settings}"));
            let run = "run --bind 127.0.0.1:0 --http off --config a.toml";
            let lead = "lead job --alone --bind 127.0.0.1:0 --http off --config a.toml -- true";
            for line in ["config check a.toml", run, lead] {
                assert!(!says(&mut dir.command(line), 2, why).contains("s3cret"));
            }
        }
    }
}
