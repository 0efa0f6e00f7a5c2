//! Files that a release wrote open whole.

use serde_json::Value;

use super::{alone, command, recorded, stdout};
use crate::support::{Member, free_addr};

/// Fails unless `new` has all that `old` has.
fn assert_kept(old: &Value, new: &Value) {
    match old {
        Value::Object(fields) => fields.iter().for_each(|(key, old)| assert_kept(old, &new[key])),
        Value::Array(items) => items.iter().enumerate().for_each(|(at, old)| assert_kept(old, &new[at])),
        _ => assert_eq!(old, new),
    }
}

#[test]
fn key_token_and_history_carry_over() {
    let dir = tempfile::tempdir().unwrap();
    for file in ["gms.key", "token", "history.jsonl"] {
        std::fs::write(dir.path().join(file), recorded(file)).unwrap();
    }
    let flags = "--key gms.key --token-file token --history-file history.jsonl";
    let mut member = Member::spawn("a", alone(flags).current_dir(&dir));
    // The stored token is a century ahead, so the clock alone can't beat it.
    let stored: u64 = recorded("token").trim().parse().unwrap();
    assert!(member.wait_event("joined")["token"].as_u64().unwrap() > stored);
    let answers: Value = serde_json::from_str(&recorded("answers.json")).unwrap();
    for route in ["/v1/keys", "/v1/history", "/v1/explain/c"] {
        assert_kept(&answers[route], &member.http(&format!("GET {route}"), "").1);
    }
}

#[test]
fn old_certificates_work_beside_new_ones() {
    let dir = tempfile::tempdir().unwrap();
    stdout(command("certs member b --out").arg(dir.path()));
    let seed = free_addr();
    let start = |name, bind: &str, files: &std::path::Path| {
        let mut run = command("run --transport quic --tls-ca ca.pem --http 127.0.0.1:0 --json --log error");
        run.args(["--name", name, "--bind", bind, "--join", &seed]);
        run.arg("--tls-cert")
            .arg(files.with_extension("pem"))
            .arg("--tls-key")
            .arg(files.with_extension("key"));
        Member::spawn(name, run)
    };
    let _old = start("a", &seed, "a".as_ref());
    start("b", "127.0.0.1:0", &dir.path().join("b")).wait_view(&["a", "b"]);
}

#[test]
fn old_traces_give_the_same_diagram() {
    let dir = tempfile::tempdir().unwrap();
    let out = dir.path().join("diagram.mmd");
    for release in ["../5488347", "../bd52e3c"] {
        stdout(command(&format!("diagram {release}/a.jsonl {release}/b.jsonl --from 00:00 --out")).arg(&out));
        assert_eq!(std::fs::read_to_string(&out).unwrap(), recorded(&format!("{release}/diagram.mmd")));
    }
}

#[test]
fn an_old_scenario_keeps_every_value() {
    let printed = stdout(&mut command("simulate --scenario scenario.toml --print-scenario"));
    assert_kept(&toml::from_str(&recorded("scenario.toml")).unwrap(), &toml::from_str(&printed).unwrap());
}
