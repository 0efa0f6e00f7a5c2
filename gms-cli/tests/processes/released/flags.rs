//! Checks that the commands, flags, environment variables and settings of earlier releases still work.

use regex::Regex;

use super::record::Record;
use super::*;

#[test]
fn commands_flags_and_defaults_remain() {
    let pattern = |text| Regex::new(text).unwrap();
    let subcommand = pattern(r"(?m)^  ([a-z][a-z-]*)  +[A-Z]");
    let argument = pattern(r"(?m)^ {2,6}(?:(-\w), )?(--[a-z-]+|[<\[][A-Z]\S+)( <)?.*(?:\n+ {7,}.*)*");
    let detail = pattern(r"\[(env|default):\s+(\S+)\]|\n +- ([a-z-]+):");
    let mut record = Record::default();
    let mut names = vec![String::new()];
    while let Some(name) = names.pop() {
        let help = stdout(&mut command(&format!("{name} --help")));
        let help = help.split("\nExample").next().unwrap();
        let subcommands = subcommand.captures_iter(help).filter(|found| &found[1] != "help");
        names.extend(subcommands.map(|found| format!("{name} {}", &found[1])));
        let mut add = |fact| record.add(&format!("gms{name}"), fact);
        for found in argument.captures_iter(help) {
            // No program passes a placeholder's name, so the record keeps the released one.
            let flag = found[2].replace("<JOB|HOST>", "<MEMBER>");
            add(format!("{flag}{}", found.get(3).map_or("", |_| "=")));
            if let Some(short) = found.get(1) {
                add(format!("{flag}(short={})", short.as_str()));
            }
            for detail in detail.captures_iter(&found[0]) {
                add(match detail.get(3) {
                    Some(value) => format!("{flag}={}", value.as_str()),
                    None => format!("{flag}({}={})", &detail[1], &detail[2]),
                });
            }
        }
    }
    record.check("flags.txt", "0.1.1");
}

#[test]
fn settings_work_in_files_and_variables() {
    since("0.1.1").for_each(settings_work);
}

fn settings_work(release: Release) {
    let settings: toml::Table = recorded(release, "settings.toml").parse().unwrap();
    assert!(settings.len() > 30);
    let text = |value: &toml::Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let variable = |key: &str| format!("GMS_{}", key.to_uppercase());
    let from_file = stdout(command("config show settings.toml").current_dir(release.folder()));
    // `insecure` excludes the key and the certificates, so it gets a run of its own.
    let from_variables = [false, true].map(|is_insecure| {
        let chosen = settings.iter().filter(|(key, _)| (*key == "insecure") == is_insecure);
        stdout(command("config show").envs(chosen.map(|(key, value)| (variable(key), text(value)))))
    });
    let shown = from_file + &from_variables.concat();
    for (key, value) in &settings {
        for origin in ["settings.toml", &variable(key)] {
            let row = [key.as_str(), &text(value), origin];
            assert!(shown.lines().any(|line| line.split_whitespace().eq(row)), "{row:?} is not in\n{shown}");
        }
    }
}

const RETIRED: &str = "--batch-window=5ms --check-timeout=1s --final-check-timeout=1s --verifiers=2 \
    --suspect-recipients=10 --quic-watch=tcp --expect=3 --weight=10 --not-coordinator --quorum-loss=wait \
    --quorum-loss-timeout=20s";

#[test]
fn retired_flags_and_variables_warn_once_each() {
    let flags: Vec<_> = RETIRED.split(' ').map(|flag| flag.split_once('=').unwrap_or((flag, "1"))).collect();
    let variable = |flag: &str| format!("GMS{}", flag[1..].to_uppercase().replace('-', "_"));
    let variables = || flags.iter().map(|(flag, value)| (variable(flag), value));
    let mut with_both = Member::spawn("a", alone(RETIRED).envs(variables()));
    let mut with_variables = Member::spawn("a", alone("--log-format json").envs(variables()));
    let offered = ["run --help", "completions bash"].map(|line| stdout(&mut command(line))).concat();
    for (flag, _) in &flags {
        let warning = with_both.wait_log("no effect");
        assert!(warning.starts_with(&format!("gms: warning: {flag} has no effect any more: ")), "{warning}");
        let logged: Value = serde_json::from_str(&with_variables.wait_log("no effect")).unwrap();
        assert!(logged["fields"]["message"].as_str().unwrap().starts_with(&variable(flag)), "{logged}");
        assert!(!offered.contains(flag), "{flag}");
    }
    with_both.wait_event("joined");
    with_variables.wait_event("joined");
    stdout(&mut command("demo --quic-watch tcp --help"));
}

#[test]
fn leaving_at_quorum_loss_names_its_replacement() {
    complains(&mut alone("--quorum-loss leave"), 2, &["--quorum-loss", "`gms lead`"]);
    complains(alone("").env("GMS_QUORUM_LOSS", "leave"), 2, &["GMS_QUORUM_LOSS", "`gms lead`"]);
}

#[test]
fn http_token_still_guards_writes() {
    // Any file of one line serves as a secret.
    let by_flag = Member::spawn("a", alone("--http-token token"));
    let by_variable = Member::spawn("a", alone("").env("GMS_HTTP_TOKEN", "token"));
    for mut member in [by_flag, by_variable] {
        member.wait_event("joined");
        assert_eq!(member.http("POST /v1/leave", "").0, 401);
        assert_eq!(member.get("/v1/config")["http_token"], "token");
        let tag = || command(&format!("tag set zone=a --at {}", member.http));
        stdout(tag().args(["--http-token", "token"]));
        stdout(tag().env("GMS_HTTP_TOKEN", "token"));
        stdout(tag().env("GMS_HTTP_TOKEN", "missing").env("GMS_HTTP_SECRET", "token"));
    }
}
