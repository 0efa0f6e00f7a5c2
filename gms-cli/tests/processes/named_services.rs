//! One member with several services: their lists, checks, drains and reloads.

use crate::followers::{follower, lists_until};
use crate::support::*;

/// A table for a service whose check passes while the file `HOST.NAME` exists.
fn table(dir: &TempDir, host: &str, name: &str, port: u16) -> String {
    let file = dir.file(&format!("{host}.{name}"));
    format!(
        "[service.{name}]\nport = {port}\nwatch_port = false\nhealth_cmd = 'test -e {file}'\nhealth_interval = '50ms'\n"
    )
}

/// Starts a host whose services `web` and `redis` work.
fn host(dir: &TempDir, name: &str, bind: &str, join: &[&str], more: &[&str]) -> Member {
    for service in ["web", "redis"] {
        dir.write(&format!("{name}.{service}"), "");
    }
    let tables = table(dir, name, "web", 8080) + &table(dir, name, "redis", 6379);
    let file = dir.write(&format!("{name}.toml"), tables);
    Member::start_at(name, bind, join, &[&["--config", &file], more].concat())
}

pub(crate) fn follow(dir: &TempDir, member: &Member, service: &str) -> Guard {
    let line = format!("members --watch --json --serving {service} --at {}", member.http);
    follower(dir, service, &line)
}

/// Waits until the services of the member `name` have these states, as `member` sees them.
#[track_caller]
pub(crate) fn wait_states(member: &Member, name: &str, wanted: &str) {
    let states = || {
        let (_, answer) = member.http(&format!("GET /v1/members/{name}"), "");
        let services = answer["services"].as_array().cloned().unwrap_or_default();
        let word = |it: &Value| format!("{}={}", it["name"].as_str().unwrap(), it["state"].as_str().unwrap());
        let mut words = Vec::from_iter(services.iter().map(word));
        words.sort();
        words.join(" ")
    };
    until(wanted, states, |it| it == wanted);
}

#[test]
fn each_service_has_its_own_list() {
    let dir = tempfile::tempdir().unwrap();
    let a = host(&dir, "a", &free_addr(), &[], &[]);
    let b = host(&dir, "b", &free_addr(), &[&a.addr], &["--tag", "zone=b"]);
    for name in ["a", "b"] {
        wait_states(&a, name, "redis=serving web=serving");
    }
    let _followers = ["web", "redis"].map(|service| follow(&dir, &a, service));
    lists_until(&dir, "web", "ab");
    lists_until(&dir, "redis", "ab");
    let entry = &a.get("/v1/serving?tag=service=redis,zone=b")["members"][0];
    let tags = json!({ "zone": "b", "service": "redis", "port": "6379", "gms.health": "passing" });
    let ip = b.addr.rsplit_once(':').unwrap().0;
    assert_eq!((&entry["tags"], &entry["service_addr"]), (&tags, &json!(format!("{ip}:6379"))));
    let versions =
        || ["?tag=service=web", ""].map(|pool| a.get(&format!("/v1/serving{pool}"))["version"].clone());
    let before = versions();

    fs::remove_file(dir.file("b.redis")).unwrap();
    lists_until(&dir, "redis", "a");
    says(&mut ask(&a, "members --tag service=redis --status failing --json"), 0, "\"b\"");
    says(&mut ask(&a, "drain redis --wait"), 0, "redis on a drains");
    assert_eq!(versions(), before);
    says(&mut ask(&b, "wait --serving web"), 0, "");
    eventually(&mut ask(&b, "wait --serving --timeout 1s"), 1, "redis on b is failing");

    says(&mut ask(&b, "drain web"), 0, "web on b drains");
    lists_until(&dir, "web", "a");
    says(&mut ask(&b, "undrain web"), 0, "web on b no longer drains");
    lists_until(&dir, "web", "ab");
    says(&mut ask(&b, "drain"), 0, "b drains");
    assert_eq!(lists_until(&dir, "web", "a"), ["ab", "a", "ab", "a"]);
    eventually(&mut ask(&b, "undrain web"), 0, "but b drains until gms undrain");
    says(&mut ask(&a, "undrain"), 0, "a no longer drains; redis drains until gms undrain redis");
    says(&mut ask(&b, "drain wbe"), 1, "b has no service \"wbe\": it has ");
}

#[test]
fn a_reload_changes_the_services_or_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let mut a = host(&dir, "a", &free_addr(), &[], &[]);
    a.wait_lease();
    wait_states(&a, "a", "redis=serving web=serving");
    eventually(&mut ask(&a, "drain web"), 0, "drains");
    let reload = |text: String| {
        dir.write("a.toml", text);
        a.signal(Signal::HUP);
    };

    // This check hangs, and must delay no other.
    let slow = "[service.slow]\nhealth_cmd = 'sleep 600'\nhealth_timeout = '10m'\n";
    reload(table(&dir, "a", "web", 8081) + &table(&dir, "a", "api", 9000) + slow);
    wait_states(&a, "a", "api=failing slow=unchecked web=draining");
    dir.write("a.api", "");
    says(&mut ask(&a, "undrain web"), 0, "");
    wait_states(&a, "a", "api=serving slow=unchecked web=serving");
    assert_eq!(a.get("/v1/serving?tag=service=web")["members"][0]["tags"]["port"], "8081");
    assert!(!a.get("/v1/view")["notes"].to_string().contains("restart_needed"));

    let too_many = String::from_iter((0..25).map(|n| format!("[service.s{n}]\n")));
    for (text, why) in [("[service.web]\nport = 70000".into(), "from 1 to 65535"), (too_many, "at most 24")] {
        reload(text);
        a.wait_warning(why);
    }
    fs::remove_file(dir.file("a.api")).unwrap();
    wait_states(&a, "a", "api=failing slow=unchecked web=serving");
}

#[test]
//= docs/protocol.md#fd-46
fn a_crash_ends_no_drain_and_a_stop_only_the_hosts() {
    for is_members_only in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let (addr, state) = (free_addr(), dir.file("state"));
        let any = format!("any:{addr}");
        let mut flags = vec!["--state-dir", &state];
        if is_members_only {
            flags.extend(["--members-only", "--cluster", "shop", "--join", &any]);
        }
        let start = || host(&dir, "a", &addr, &[], &flags);
        let mut a = start();
        for (drain, signal, states) in [
            ("drain web", Signal::KILL, "redis=serving web=draining"),
            ("drain", Signal::KILL, "redis=draining web=draining"),
            ("drain", Signal::TERM, "redis=serving web=draining"),
        ] {
            eventually(&mut ask(&a, drain), 0, "drains");
            a.end_by(signal);
            a = start();
            wait_states(&a, "a", states);
        }
    }
}

#[test]
fn a_drain_waits_for_a_service_that_is_declared_later() {
    let dir = tempfile::tempdir().unwrap();
    let (addr, state) = (free_addr(), dir.file("state"));
    let mut a = host(&dir, "a", &addr, &[], &["--state-dir", &state]);
    eventually(&mut ask(&a, "drain web"), 0, "drains");
    a.end_by(Signal::KILL);
    let file = dir.write("a.toml", "");
    let mut a = Member::start_at("a", &addr, &[], &["--state-dir", &state, "--config", &file]);
    a.wait_lease();
    dir.write("a.toml", table(&dir, "a", "web", 8080));
    a.signal(Signal::HUP);
    wait_states(&a, "a", "web=draining");
    let stored = dir.path().join("state/drains.gms");
    says(&mut ask(&a, "drain"), 0, "");
    fs::remove_file(&stored).unwrap();
    wait_until("the member writes its drains again", || stored.exists());
}

#[test]
fn a_container_names_its_services_in_a_variable() {
    let mut command =
        gms(&words("run --json --name a --bind 127.0.0.1:0 --http 127.0.0.1:0 --tag service=db"));
    command.env(
        "GMS_SERVICE",
        "web = { port = 80, watch_port = false, health_cmd = 'true' }\nworker.health_cmd = 'false'",
    );
    let a = Member::spawn("a", command);
    wait_states(&a, "a", "db=serving web=serving worker=failing");
    says(&mut ask(&a, "drain db"), 1, "has no drain of its own");
    eventually(&mut ask(&a, "tag set gms.services=web:80:p-"), 1, "are reserved");
    says(&mut ask(&a, "tag set service=web"), 1, "the same name");
    let twice = ["run", "--bind", "127.0.0.1:0", "--service", "web.port=1", "--service", "web.port=2"];
    ends_with(2, &twice, &["the same name"]);
}

#[test]
fn the_short_form_drains_by_its_name() {
    let a = Member::start_at("a", &free_addr(), &[], &["--tag", "service=web,port=80", "--watch-port=false"]);
    eventually(&mut ask(&a, "drain web --wait"), 0, "a has no work left");
    wait_states(&a, "a", "web=draining");
    says(&mut ask(&a, "undrain web"), 0, "");
    says(&mut ask(&a, "wait --serving web"), 0, "");
}
