use clap::FromArgMatches as _;

use super::*;
use crate::args::environment::without_variables;
use crate::args::{Cli, Command as Asked, command, short_names};

fn run(text: &str, args: &[&str]) -> Box<RunArgs> {
    let settings = Settings::parse(text).unwrap();
    let command = command().mut_subcommand("run", |run| {
        short_names::fall_back(settings.apply(run), &settings, args.contains(&"--health-cmd"), |_| false)
    });
    let matches = without_variables(command).try_get_matches_from([&["gms", "run"], args].concat()).unwrap();
    let Asked::Run(args) = Cli::from_arg_matches(&matches).unwrap().command else {
        panic!("run was asked for")
    };
    args
}

#[test]
fn a_file_sets_what_no_flag_sets() {
    let text =
        "join = [\"a:1\", \"b\"]\nmember_timeout = \"2s\"\nno_rejoin = true\ntag = \"zone=eu,rack=7\"\n";
    let mut args = run(text, &["--member-timeout", "3s"]);
    crate::args::lists::split_member(&mut args);
    assert_eq!(args.join, ["a:1", "b:7790"]);
    assert_eq!(args.timing.member_timeout, Some(std::time::Duration::from_secs(3)));
    assert!(args.member.no_rejoin);
    assert_eq!(args.member.tag.len(), 2);
}

#[test]
fn a_file_may_set_flags_that_exclude_others() {
    assert_eq!(run("key = \"gms.key\"", &[]).key, Some("gms.key".into()));
}

#[test]
fn a_flag_replaces_the_list_of_a_file() {
    assert_eq!(run("join = [\"a:1\", \"b:1\"]", &["--join", "c:1"]).join, ["c:1"]);
}

#[test]
fn a_wrong_file_is_explained_with_its_line() {
    for (text, line, hint) in [
        ("name = \"a\"\nmember_timeot = \"5s\"", 2, "did you mean member_timeout?"),
        ("\nmember_timeout = 5", 2, "write it like 5s"),
        ("transport = \"tcp\"", 1, "possible values: udp, quic"),
        ("join = { a = 1 }", 1, r#"join can't be a table: write join = "VALUE""#),
        ("[tag]\nservice = 'web'", 1, r#"write tag = ["service=web"]"#),
        ("name = 1.5", 1, "write its value in quotes"),
        ("name = \"a\"\nname = \"b\"", 2, "duplicate key"),
        ("name =\u{a0}'a'", 1, "non-ASCII space"),
        ("name = “a”", 1, "curly quotes"),
        ("config = \"other.toml\"", 1, "there is no setting"),
    ] {
        let (at, wrong) = Settings::parse(text).unwrap_err();
        assert_eq!(at, line, "{text}: {wrong}");
        assert!(wrong.contains(hint), "{text}: {wrong}");
    }
}

#[test]
fn a_member_falls_back_on_the_short_names() {
    let check = |text: &str, flags: &[&str]| {
        let health = run(text, flags).service.health();
        health.health_cmd.map(|command| (command, health.health_fall))
    };
    let short = "health_cmd = 'short'\nhealth_fall = 9\n";
    assert_eq!(check(short, &[]), Some(("short".into(), 9)));
    assert_eq!(check(&format!("{short}member_health_fall = 2"), &[]), Some(("short".into(), 2)));
    assert_eq!(check(&format!("{short}member_health_cmd = 'own'"), &[]), Some(("own".into(), 1)));
    assert_eq!(check(short, &["--health-cmd", "own"]), Some(("own".into(), 1)));
    assert_eq!(check("member_health_cmd = 'own'\nhealth_fall = 9", &[]), Some(("own".into(), 9)));
    assert_eq!(check("member_health_cmd = 'own'", &["--health-fall", "3"]), Some(("own".into(), 3)));
}
