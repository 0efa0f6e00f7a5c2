//! Status, the member list, the history and the metrics name the services of each host.

use crate::advice::follow;
use crate::jobs::expect;
use crate::support::*;

/// A service that passes its check unless the file `NAME.down` exists.
fn checked(dir: &TempDir, name: &str) -> String {
    let check = format!("test ! -e {}", dir.file(&format!("{name}.down")));
    format!(
        "[service.{name}]\nport = 80\nwatch_port = false\nhealth_cmd = '{check}'\nhealth_interval = '100ms'\n"
    )
}

fn start(dir: &TempDir, name: &str, join: &[&str], services: &str) -> Member {
    let file = format!("{name}.toml");
    dir.write(&file, services);
    let history = dir.file(&format!("{name}.history"));
    let flags = ["--config", &dir.file(&file), "--history-file", &history, "--log", "info"];
    Member::start_at(name, &free_addr(), join, &flags)
}

#[test]
fn status_knows_the_services() {
    let dir = tempfile::tempdir().unwrap();
    let both = checked(&dir, "web") + &checked(&dir, "redis");
    let a = start(&dir, "a", &[], &both);
    let b = start(&dir, "b", &[&a.addr], &both);
    let check = format!("test ! -e {}", dir.file("worker.down"));
    let short_form = ["--tag", "service=worker", "--health-cmd", &check, "--health-interval", "100ms"];
    let c = Member::start_at("c", &free_addr(), &[&a.addr], &short_form);
    expect(&a.http, "status", 0, "services     redis 2 of 2, web 2 of 2, worker 1 of 1\n");
    expect(&a.http, "status --without b", 0, "nothing would stop");
    let said = expect(&a.http, "status --without c", 1, "without c, services would stop");
    assert_has(&said, &["No other host serves worker now."]);

    dir.write("redis.down", "");
    let said = expect(&a.http, "status", 1, "degraded: redis serves nowhere: it is failing on a, b.");
    assert_has(&said, &["services     redis 0 of 2, web 2 of 2, worker 1 of 1"]);
    assert_eq!(a.get("/v1/status")["services"]["redis"], json!({ "members": 2, "serving": 0, "failing": 2 }));
    let gauges = [
        r#"gms_service_serving{service="web"} 2"#,
        r#"gms_service_serving{service="redis"} 0"#,
        r#"gms_service_failing{service="redis"} 2"#,
        r#"gms_out_of_service{peer="b"} 1"#,
    ];
    assert_has(&a.http_text("GET /metrics"), &gauges);
    let table = expect(&a.http, "members", 0, "redis(failing),web");
    assert!(!table.contains("gms.services"), "{table}");

    // What an operator has taken out is no fault.
    follow(&a.http, "service_down", "drain it", || [&a, &b].map(|it| stdout(&mut ask(it, "drain redis"))));
    let said = expect(&a.http, "status", 0, "healthy: GMS works, but redis serves on 0 of 2 members");
    expect(&a.http, "status", 0, "The service redis is down during a drain of a, b.");
    assert!(!said.contains("degraded"), "{said}");

    dir.write("worker.down", "");
    expect(&c.http, "status", 1, "degraded: worker serves nowhere: it is failing on c.");
    follow(&a.http, "service_down", "repair it", || fs::remove_file(dir.file("worker.down")).unwrap());
}

#[test]
fn the_past_names_the_service() {
    let dir = tempfile::tempdir().unwrap();
    let mut a = start(&dir, "a", &[], "");
    let b = start(&dir, "b", &[&a.addr], &(checked(&dir, "web") + &checked(&dir, "redis")));
    expect(&a.http, "why b", 0, "b serves redis, web.");

    dir.write("redis.down", "");
    let changes = |event: &Value| event["retagged"][0]["services"].clone();
    a.wait(|event| changes(event) == json!([{ "service": "redis", "change": "failing" }]));
    expect(&a.http, "why b", 0, "b serves web. It does not serve redis: its health check has failed for ");
    stdout(&mut ask(&b, "drain web"));
    a.wait_log("web on b drains, so it gets no requests");
    expect(&a.http, "why b", 0, "run gms undrain web on b");
    expect(&a.http, "why web", 0, "web serves nowhere: it is draining on b.");
    expect(&a.http, "why redis", 0, "redis on b fails its health check.");
    dir.write("b.toml", &(checked(&dir, "web") + "[service.mail]\n"));
    b.signal(Signal::HUP);

    let sentences = [
        "redis on b fails its health check",
        "web on b drains, so it gets no requests",
        "b has added the service mail",
        "b has removed the service redis",
    ];
    let assert_told = |at: &str| {
        for command in ["history", "why b"] {
            let said = expect(at, command, 0, sentences[3]);
            assert_has(&said, &sentences);
            assert!(!said.contains("gms.services") && !said.contains("now has"), "{said}");
        }
    };
    assert_told(&a.http);
    drop(b);
    a.end_by(Signal::TERM);
    assert_told(&start(&dir, "a", &[], "").http);
}
