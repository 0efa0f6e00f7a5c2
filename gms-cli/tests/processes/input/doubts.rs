//! Input that is valid here or in another tool, but does not do what its author meant.

use super::*;

#[test]
fn a_doubtful_setting_gets_only_a_warning() {
    let folder = Folder::new();
    folder.write("gms.toml", "tag = 'service = web'");
    folder.says("config check", 0, "keeps its spaces");
    folder.member("").wait_log("keeps its spaces");
}

#[test]
fn deliberate_settings_get_no_warning() {
    let folder = Folder::new();
    for text in [
        "health_cmd = 'true'\nhealth_fall = 3\nmember_health_cmd = 'true'",
        "health_cmd = 'true'\nmember_health_fall = 3",
        "member_health_cmd = 'true'\nhealth_fall = 3",
        "tag = ['a=x y', 'a=x y']\nhistory_file = './off'",
        "trust_dns = 'off'\njoin_timeout = 'never'\nhang_timeout = 'OFF'",
        "trust_dns = false",
        "member_timeout = '2s'\nmember-timeout = '2s'",
        "timeout = '2s'\nname = ['a']",
    ] {
        folder.write("gms.toml", text);
        assert_eq!(
            streams(&mut folder.command("config check")),
            (0, "gms.toml is correct\n".into(), String::new())
        );
    }
}

#[test]
fn off_wins_over_the_file() {
    let folder = Folder::new();
    folder.write("gms.toml", format!("join = 'any:{}'\ntrust_dns = '1s'", free_addr()));
    for (value, lag) in [("off", json!(null)), ("0s", json!(0))] {
        let member = Member::spawn("a", folder.command(RUN).env("GMS_TRUST_DNS", value));
        assert_eq!(member.get("/v1/config")["trust_dns_ms"], lag);
    }
}

#[test]
fn a_filter_that_cannot_match_is_explained() {
    let folder = Folder::new();
    for (filter, doubt) in [("a!=b", "no operators"), ("a==b", "no operators"), ("a=b*", "no operators")] {
        folder.says(&format!("members --at unix:absent --tag {filter}"), 1, doubt);
    }
}

#[test]
fn habits_from_other_tools_get_our_form() {
    let folder = Folder::new();
    for (line, tip) in [
        ("members --format json", "write --json"),
        ("voters --format=json", "write --json"),
        ("jobs logs x -o json", "write --json"),
        ("run --event-handler ./hook", "write --on-event PROGRAM"),
        ("run --health-check true", "health-cmd COMMAND"),
        ("lead x --healthcheck true", "write --health-cmd COMMAND"),
        ("run --timeout 5s", "write --member-timeout"),
        ("run -join=a", "write --join, with two dashes"),
        ("run -retry-join a", "write --join HOST"),
        ("run --http-token file", "write --http-secret FILE"),
        ("drain --http-token=file", "write --http-secret FILE"),
        ("stop", "write gms leave"),
        ("start", "write gms run"),
        ("watch", "write gms members --watch"),
        ("maint", "write gms drain"),
        ("restart", "unrecognized subcommand"),
        ("run --join dns:web", "write any:web"),
    ] {
        let said = complains(&mut folder.command(line), 2, &[tip]);
        assert!(!said.contains("similar"), "{said}");
    }
}

#[test]
fn a_guess_is_likely_or_absent() {
    let dir = TempDir::new().unwrap();
    for (key, hint) in [
        ("seeds", "did you mean join?"),
        ("data_dir", "did you mean state_dir?"),
        ("key_file", "did you mean key?"),
        ("datacenter", "\"datacenter\": `gms config init`"),
    ] {
        dir.write("gms.toml", format!("{key} = 'a'"));
        says(&mut dir.command("config check"), 2, hint);
    }
    says(&mut dir.command("membres"), 2, "'members'");
    says(&mut dir.command("members --jsno"), 2, "'--json'");
}
