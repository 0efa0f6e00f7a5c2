//! A command without `--at` reaches the member that its settings describe.
//!
//! Each test names its member by a port of its own or a socket. None lets a command fall back on the default port.

use crate::support::*;

const RUN: &str = "run --name a --bind 127.0.0.1:0 --member-timeout 1s --json";

#[test]
fn commands_reach_the_member_of_the_file() {
    let dir = TempDir::new().unwrap();
    dir.write_with_mode("secret", 0o600, "word");
    // The last three keys are also flags of commands, which must not take them.
    let others = "http_secret = 'secret'\ntag = 'a=b'\njson = true\ntimeout = '1ns'";
    for place in [format!("http = '{}'", free_addr()), "http = '127.0.0.1:0'\nsocket = 'a.sock'".into()] {
        dir.write("gms.toml", format!("{place}\n{others}"));
        let mut member = Member::spawn("a", dir.command(RUN));
        let id = member.get("/v1/view")["id"].clone();
        eventually(&mut dir.command("view --json"), 0, id.as_str().unwrap());
        says(&mut dir.command("wait --ready"), 0, "");
        says(&mut dir.command("members"), 0, "NAME");
        says(&mut dir.command("tag set c=d"), 0, "tags of a: ");
        says(&mut dir.command("lock --timeout 10s -w 30 x true"), 0, "");
        says(&mut dir.command("leave"), 0, "left");
        assert_eq!(member.ended(), Some(0));
    }
}

#[test]
fn variables_win_over_the_file_and_at_over_both() {
    let (dir, nobody) = (TempDir::new().unwrap(), free_addr());
    let member = cluster(1).remove(0);
    let file = dir.write("other.toml", format!("http = '{nobody}'"));
    let view = || {
        let mut command = gms(&["view"]);
        command.env("GMS_CONFIG", &file);
        command
    };
    says(&mut view(), 1, &format!("no member answers at {nobody}"));
    says(view().env("GMS_HTTP", &member.http), 0, "m1");
    says(view().env("GMS_HTTP", &nobody).env("GMS_AT", &member.http), 0, "m1");
}

#[test]
fn a_file_that_names_no_address_or_is_not_private_is_refused() {
    let (dir, member) = (TempDir::new().unwrap(), cluster(1).remove(0));
    let foreign = format!("http = '{}'", free_addr());
    for (text, mode, why) in [
        ("http = 'off'", 0o644, "http in gms.toml is off"),
        ("http = '127.0.0.1:0'", 0o644, "can't find that member"),
        ("htp = 'off'", 0o644, "line 1"),
        (&foreign, 0o666, "every user may write it"),
    ] {
        dir.write_with_mode("gms.toml", mode, text);
        assert_has(&says(&mut dir.command("view"), 2, why), &["--at"]);
        says(&mut dir.command(&format!("view --at {}", member.http)), 0, "m1");
    }
}

#[test]
fn the_secret_of_the_file_goes_to_no_other_address() {
    let dir = TempDir::new().unwrap();
    dir.write_with_mode("secret", 0o600, "word");
    dir.write("gms.toml", format!("http = '{}'\nhttp_secret = 'secret'", free_addr()));
    let mut member = Member::spawn("a", dir.command(RUN));
    member.wait_lease();
    says(&mut dir.command(&format!("drain --at {}", member.http)), 1, "secret");
}

#[test]
fn checks_and_hooks_reach_their_own_member() {
    for flags in ["--log warn", "--http-secret secret --socket a.sock"] {
        let dir = TempDir::new().unwrap();
        dir.write_with_mode("secret", 0o600, "word");
        let hook = "#!/bin/sh\ncd /; grep -q lease_started && \"$PROGRAM\" tag set hook=ran\nexit 0";
        dir.write_script("hook", hook);
        let mut command = dir.command(&format!("{RUN} --http 127.0.0.1:0 --on-event ./hook {flags}"));
        command.args(["--health-cmd", r#"cd /; "$PROGRAM" tag set check=ran"#]);
        command.env("PROGRAM", gms(&[]).get_program());
        // As if the shell were set up for another member.
        let member = Member::spawn("a", command.env("GMS_AT", free_addr()));
        member.wait_answer("GET /v1/members/a", |it| {
            it["tags"]["hook"] == "ran" && it["tags"]["check"] == "ran"
        });
    }
}

#[test]
fn a_check_gets_no_secret() {
    let dir = TempDir::new().unwrap();
    dir.write_with_mode("secret", 0o600, "word");
    let mut command = dir.command(&format!("{RUN} --http 127.0.0.1:0 --http-secret secret"));
    let member =
        Member::spawn("a", command.args(["--health-cmd", r#"echo "[$GMS_HTTP_SECRET] $GMS_AT" >>seen"#]));
    dir.wait_for("seen", &member.http);
    assert!(dir.read("seen").starts_with("[] "), "{}", dir.read("seen"));
}
