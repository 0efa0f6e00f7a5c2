//! Control characters in tags, reasons, server answers, arguments and files must not reach the terminal.

use gms_api::View;
use gms_api::testing::sample;

use super::*;
use crate::wrong_answers::server;

const HOSTILE: &str = "x\x1b[2J\u{9b}\u{202e}\r\nforged";

#[track_caller]
fn assert_harmless(said: &str) {
    assert_has(said, &["\\nforged"]);
    assert!(!said.contains(['\x1b', '\u{9b}', '\u{202e}', '\r']) && !said.contains("\nforged"), "{said:?}");
}

#[test]
fn reasons_and_tags_stay_text() {
    let flags = ["--log", "info", "--log-format", "json", "--tag", &format!("t={HOSTILE}")];
    let mut a = Member::start_at("a", "127.0.0.1:0", &[], &flags);
    let mut b = Member::start_at("b", "127.0.0.1:0", &[&a.addr], &["--no-rejoin"]);
    a.wait_view(&["a", "b"]);
    b.wait_view(&["a", "b"]);
    for command in ["suspect", "remove"] {
        says(&mut gms(&[command, "b", "--reason", HOSTILE, "--at", &a.http]), 0, "");
    }
    a.wait_gone("expelled", "b");
    assert_harmless(&a.wait_log("forged"));
    let ask = |line: &str| crate::jobs::expect(&a.http, line, 0, "forged");
    for line in ["why b", "history", "events --last 50", "members"] {
        assert_harmless(&ask(line));
        assert_harmless(&ask(&format!("{line} --json")));
    }
    let members: Value = serde_json::from_str(&ask("members --json")).unwrap();
    assert_eq!(members[0]["tags"]["t"], HOSTILE);
}

#[test]
fn answers_of_a_server_stay_text() {
    let view: View =
        sample(json!({ "state": "member", "cluster": HOSTILE, "members": [{ "name": HOSTILE }] }));
    let problem: gms_api::Problem = sample(json!({ "detail": HOSTILE }));
    for (status, body, code) in [("200 OK", json!(view), 0), ("409 Conflict", json!(problem), 1)] {
        let body = body.to_string();
        let at = server(status, body.len(), &body);
        for command in ["view", "members", "versions"] {
            assert_harmless(&says(&mut gms(&[command, "--at", &at]), code, ""));
        }
    }
}

#[test]
fn arguments_and_files_stay_text() {
    let folder = Folder::new();
    let quoted = json!(HOSTILE).to_string();
    for (command, content, code) in [
        ("config check", format!("{quoted} = 1"), 2),
        ("config check", format!("profile = {quoted}"), 2),
        ("config show", format!("name = {quoted}"), 0),
        ("simulate --scenario", format!("{quoted} = 1"), 2),
        ("diagram", folder.read("a.jsonl").replace("\"a\"", &quoted), 0),
    ] {
        folder.write("file", content);
        assert_harmless(&folder.says(&format!("{command} file"), code, ""));
    }
    for flag in ["--key", "--profile"] {
        assert_harmless(&folder.says(&format!("{RUN} {flag} {HOSTILE}"), 2, ""));
    }
    folder.write(HOSTILE, folder.read("gms.key"));
    assert_harmless(&folder.member(&format!("--key {HOSTILE}")).wait_log("uses key"));
}

#[test]
fn every_script_stays_as_it_is() {
    let folder = Folder::new();
    folder.write_with_mode("crontab", 0o644, "# gms: name=रिपोर्ट\n@daily true\n");
    folder.says("cron crontab --check", 0, "रिपोर्ट");
    let mut run = folder.command(RUN);
    Member::spawn("a", run.args(["--health-cmd", "echo ชื่อ; false"])).wait_log("stdout=\"ชื่อ\"");
}
