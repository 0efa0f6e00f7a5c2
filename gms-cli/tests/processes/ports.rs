//! A service serves while its port is not closed, its checks pass, and nobody has drained it.

use std::net::{TcpListener, UdpSocket};

use crate::followers::lists_until;
use crate::jobs::expect;
use crate::named_services::{follow, wait_states};
use crate::support::*;

pub(crate) fn free_port() -> u16 {
    free_addr().rsplit_once(':').unwrap().1.parse().unwrap()
}

fn listen(port: u16) -> TcpListener {
    // A child of another test may hold a closed socket until its `exec`.
    until("a free port", || TcpListener::bind(("127.0.0.1", port)), Result::is_ok).unwrap()
}

/// Starts the member `a` with these settings.
fn start(dir: &TempDir, settings: &str) -> Member {
    Member::start_at("a", &free_addr(), &[], &["--config", &dir.write("a.toml", settings), "--log", "info"])
}

fn reload(dir: &TempDir, member: &Member, settings: &str) {
    dir.write("a.toml", settings);
    member.signal(Signal::HUP);
    member.wait_log("were read again");
}

#[test]
//= docs/protocol.md#fd-47
fn a_dead_service_leaves_the_lists_in_either_form() {
    for transport in ["udp", "quic"] {
        let dir = tempfile::tempdir().unwrap();
        let ports = [free_port(), free_port()];
        let [named, short] = ports.map(listen);
        let service = format!("web.port={}", ports[0]);
        let mut a =
            Member::start_at("a", &free_addr(), &[], &["--service", &service, "--transport", transport]);
        let tags = format!("service=web,port={}", ports[1]);
        let b = Member::start_at("b", &free_addr(), &[&a.addr], &["--tag", &tags, "--transport", transport]);
        let _follower = follow(&dir, &b, "web");
        lists_until(&dir, "web", "ab");
        named.set_nonblocking(true).unwrap();
        assert!(named.accept().is_err(), "a service that listens gets no connection");

        drop(named);
        lists_until(&dir, "web", "b");
        let cause = format!("nothing listens on 127.0.0.1:{}", ports[0]);
        a.wait(|event| event["retagged"][0]["services"][0]["cause"] == cause);
        for line in ["why a", "why web", "status", "history"] {
            expect(&b.http, line, 0, &cause);
        }
        let _named = listen(ports[0]);
        lists_until(&dir, "web", "ab");

        drop(short);
        lists_until(&dir, "web", "a");
        for line in ["why b", "why web", "status", "history"] {
            expect(&a.http, line, 0, &format!("nothing listens on 127.0.0.1:{}", ports[1]));
        }
        let _short = UdpSocket::bind(("127.0.0.1", ports[1])).unwrap();
        lists_until(&dir, "web", "ab");
    }
}

#[test]
#[cfg(target_os = "linux")]
fn a_service_on_loopback_alone_is_never_listed() {
    let dir = tempfile::tempdir().unwrap();
    let port = free_port();
    let _service = listen(port);
    let bind = format!("127.0.0.2:{}", free_port());
    let file =
        dir.write("a.toml", format!("bind = '{bind}'\n[service.web]\nport = {port}\nhealth_cmd = 'true'"));
    complains(
        &mut gms(&["config", "check", &file]),
        0,
        &["web would be out now: it listens only on 127.0.0.1"],
    );
    let a = Member::start_at("a", &bind, &[], &["--config", &file]);
    let said = expect(&a.http, "status", 1, "it listens only on 127.0.0.1");
    assert_has(&said, &["watch_port = false"]);
    a.wait_answer("GET /v1/serving?tag=service=web", |list| list["members"] == json!([]));
}

#[test]
fn a_closed_port_waits_for_no_check() {
    let dir = tempfile::tempdir().unwrap();
    let port = free_port();
    let service = listen(port);
    let (hang, hangs) = (dir.file("hang"), dir.file("hangs"));
    let check = format!("if test -e {hang}; then touch {hangs}; sleep 600; fi");
    let times = "health_interval = '50ms'\nhealth_timeout = '10m'\nhealth_fall = 9999";
    let a = start(&dir, &format!("[service.web]\nport = {port}\nhealth_cmd = '{check}'\n{times}"));
    wait_states(&a, "a", "web=serving");
    dir.write("hang", "");
    wait_until("the check hangs", || Path::new(&hangs).exists());
    drop(service);
    wait_states(&a, "a", "web=failing");
    // The last instance stays in.
    a.wait_answer("GET /v1/serving?tag=service=web", |list| list["members"][0]["name"] == "a");
}

#[test]
fn a_new_port_is_not_listed_before_it_passes() {
    let dir = tempfile::tempdir().unwrap();
    let [old, new] = [free_port(), free_port()];
    let _service = listen(old);
    let a = start(&dir, &format!("[service.web]\nport = {old}"));
    wait_states(&a, "a", "web=serving");
    reload(&dir, &a, &format!("[service.web]\nport = {new}"));
    wait_states(&a, "a", "web=failing");
    a.wait_answer("GET /v1/serving?tag=service=web", |list| list["members"] == json!([]));
    let _service = listen(new);
    a.wait_answer("GET /v1/serving?tag=service=web", |list| {
        list["members"][0]["tags"]["port"] == json!(new.to_string())
    });
}

#[test]
fn an_edit_keeps_the_verdict() {
    let dir = tempfile::tempdir().unwrap();
    let table = |check: &str| {
        format!("[service.web]\nhealth_cmd = '{check}'\nhealth_interval = '20ms'\nhealth_rise = 9999")
    };
    let a = start(&dir, &table("false"));
    wait_states(&a, "a", "web=failing");
    reload(&dir, &a, &table(&format!("echo >>{}", dir.file("passes"))));
    wait_until("many checks have passed", || dir.read("passes").len() > 20);
    assert_eq!(a.get("/v1/members/a")["services"][0]["state"], "failing");
}

#[test]
fn the_check_of_a_host_counts_for_its_services() {
    let dir = tempfile::tempdir().unwrap();
    let check = format!("health_cmd = 'test ! -e {}'\nhealth_interval = '50ms'", dir.file("down"));
    let a = start(&dir, &format!("{check}\n[service.web]"));
    complains(&mut gms(&["config", "check", &dir.file("a.toml")]), 0, &["none of its named services serves"]);
    wait_states(&a, "a", "web=serving");
    dir.write("down", "");
    wait_states(&a, "a", "web=failing");
    eventually(&mut ask(&a, "tag set service=db"), 0, "");
    wait_states(&a, "a", "db=failing web=serving");
}

#[test]
fn the_watch_follows_the_tags() {
    let [old, new] = [free_port(), free_port()];
    let _service = listen(old);
    let a = Member::start_at("a", &free_addr(), &[], &["--service", "api={}"]);
    eventually(&mut ask(&a, &format!("tag set service=web port={old}")), 0, "");
    wait_states(&a, "a", "api=serving web=serving");
    says(&mut ask(&a, &format!("tag set port={new}")), 0, "");
    wait_states(&a, "a", "api=serving web=failing");
    a.wait_answer("GET /v1/serving?tag=service=web", |list| list["members"] == json!([]));
    for line in ["tag remove gms.health", "tag set gms.health=passing"] {
        says(&mut ask(&a, line), 1, "watch_port = false");
    }
    says(&mut ask(&a, "tag remove service port"), 0, "");
    wait_states(&a, "a", "api=serving");
    assert!(!stdout(&mut ask(&a, "history")).contains("api on a is out"));
}

#[test]
fn a_long_rise_does_not_blame_the_port() {
    let port = free_port();
    let service = format!(
        "web = {{ port = {port}, health_cmd = 'true', health_interval = '50ms', health_rise = 9999 }}"
    );
    let a = Member::start_at("a", &free_addr(), &[], &["--service", &service]);
    a.wait_answer("GET /v1/members/a", |it| it["services"][0]["closed_port"].is_string());
    let _service = listen(port);
    a.wait_answer("GET /v1/members/a", |it| it["services"][0]["closed_port"].is_null());
    wait_states(&a, "a", "web=failing");
}

#[test]
fn a_member_with_sixteen_tags_starts_and_says_what_it_lacks() {
    let tags = |count| String::from_iter((0..count).map(|n| format!(",t{n}=x")));
    let full = format!("service=web,port={}{}", free_port(), tags(14));
    let a = Member::start_at("a", &free_addr(), &[], &["--tag", &full]);
    for line in ["status", "why a", "why web"] {
        expect(&a.http, line, 0, "The port of web can't be watched");
    }
    eventually(&mut ask(&a, "tag remove t0"), 0, "");
    wait_states(&a, "a", "web=failing");
    // The check and the services take one each.
    let flags = ["--tag", &tags(14)[1..], "--health-cmd", "true", "--service", "web={}"];
    wait_states(&Member::start_at("b", &free_addr(), &[], &flags), "b", "web=serving");
}

#[test]
fn only_an_operator_on_its_host_sees_the_output_of_a_check() {
    let check = r#"web.health_cmd = 'printf "no\033[2J s3cret"; exit 3'"#;
    let a = Member::start_at("a", &free_addr(), &[], &["--service", check]);
    let b = Member::start("b", &[&a.addr]);
    wait_states(&b, "a", "web=failing");
    for line in ["why a", "why web"] {
        let said =
            expect(&a.http, line, 0, "For web on a, the health check exited with code 3, and said: no");
        assert!(said.contains("s3cret") && !said.contains('\x1b'), "{said}");
        assert!(!expect(&b.http, line, 0, "web").contains("s3cret"));
    }
    // A proxy lends its clients no rights.
    let mut stream = std::net::TcpStream::connect(&a.http).unwrap();
    let head = "Host: localhost\r\nX-Forwarded-For: 10.0.0.9\r\nConnection: close";
    write!(stream, "GET /v1/explain/a HTTP/1.1\r\n{head}\r\n\r\n").unwrap();
    let answer = std::io::read_to_string(stream).unwrap();
    assert!(answer.contains("does not serve web") && !answer.contains("s3cret"), "{answer}");
}
