//! Health checks as people write them. Each must follow its service, or be refused.

use super::*;

/// Adds a line to the file `ran` each time.
const COUNT: &str = "echo >> ran";

fn wait_for_verdict(member: &Member, verdict: &str) {
    member.wait_answer("GET /v1/view", |view| {
        let tags = &view["members"][0]["tags"];
        tags["gms.health"] == verdict && tags["gms.unchecked"].is_null()
    });
}

#[test]
fn the_short_name_sets_a_members_check() {
    for (command, file, variable) in [
        (RUN, "health_cmd = 'false'", ""),
        (RUN, "", "false"),
        (RUN, "health_cmd = 'true'", "false"),
        (RUN, "member_health_cmd = 'false'\nhealth_cmd = 'true'", "true"),
        (&RUN.replace("run", "cron crontab --alone"), "health_cmd = 'false'", ""),
    ] {
        let folder = Folder::new();
        folder.write("gms.toml", file);
        folder.write_with_mode("crontab", 0o644, "@yearly true\n");
        let member = Member::spawn("a", folder.command(command).env("GMS_HEALTH_CMD", variable));
        wait_for_verdict(&member, "failing");
    }
}

#[test]
fn config_show_has_the_members_check_under_either_name() {
    let folder = Folder::new();
    for (file, variable, row) in [
        ("health_cmd = 'short'", "", "member_health_cmd short gms.toml"),
        ("health_cmd = 'short'\nhealth_fall = 3", "", "member_health_fall 3 gms.toml"),
        ("", "short", "member_health_cmd short GMS_HEALTH_CMD"),
        ("member_health_cmd = 'long'", "short", "member_health_cmd long gms.toml"),
        ("member_health_cmd = 'long'\nhealth_fall = 3", "short", "member_health_fall 1 default"),
    ] {
        folder.write("gms.toml", file);
        let shown = stdout(folder.command("config show").env("GMS_HEALTH_CMD", variable));
        assert!(shown.lines().any(|line| words(line) == words(row)), "{row} is not in\n{shown}");
    }
}

#[test]
fn gms_lead_keeps_the_short_name_for_its_job() {
    let folder = Folder::new();
    folder.write("gms.toml", format!("health_cmd = '{COUNT}; false'"));
    let lead = format!("{} -- true", RUN.replace("run", "lead x --alone"));
    let mut member = Member::spawn("a", folder.command(&lead));
    member.wait_event("joined");
    wait_until("the job's check runs", || !folder.read("ran").is_empty());
    assert!(member.get("/v1/config")["has_health_check"].is_null());
}

#[test]
fn a_members_check_in_a_jobs_file_is_refused() {
    let folder = Folder::new();
    folder.write("job.conf", "COMMAND=true\nGMS_MEMBER_HEALTH_CMD=false");
    folder.says("config check job.conf", 2, "rename it to GMS_HEALTH_CMD");
    folder.write("member.conf", "GMS_MEMBER_HEALTH_CMD=false");
    folder.says("config check member.conf", 0, "is correct");
}

#[test]
fn a_check_that_needs_bash_gets_it() {
    let folder = Folder::new();
    let mut run = folder.command(&format!("{RUN} --health-interval 20ms"));
    let member = Member::spawn("a", run.args(["--health-cmd", "test -e up &>/dev/null"]));
    wait_for_verdict(&member, "failing");
    folder.write("up", "");
    wait_for_verdict(&member, "passing");
}

#[test]
#[ignore = "needs user namespaces"]
fn without_bash_sh_runs_the_text() {
    let folder = Folder::new();
    folder.write("gms.toml", "health_cmd = 'test -e up &>/dev/null; echo \"[$BASH_VERSION]\" > ran'");
    let hide = "for file in /bin/bash /usr/bin/bash /usr/local/bin/bash; do \
                test ! -f $file || mount --bind /dev/null $file; done";
    gms_lab::require(&["unshare", "-rm", "sh", "-ec", &format!("realpath /bin/sh | grep dash; {hide}")]);
    let script = format!("{hide}; exec \"$0\" {RUN}");
    let mut command = build("unshare", &["-rm", "sh", "-ec", &script, env!("CARGO_BIN_EXE_gms")]);
    let _member = Member::spawn("a", command.current_dir(folder.dir()));
    folder.wait_for("ran", "[]");
}

#[test]
fn what_cannot_be_meant_is_refused_wherever_it_is_set() {
    let folder = Folder::new();
    let lead = "lead x --at unix:absent";
    for (command, flag, value, cure) in [
        (RUN, "health-cmd", "false &", "remove the &"),
        (RUN, "member-health-cmd", "ps aux | grep shop", "'[s]hop'"),
        (RUN, "health-timeout", "5M", "means months"),
        (lead, "health-cmd", "false &", "remove the &"),
        (lead, "run-timeout", "5M", "means months"),
        (lead, "schedule", "@every 5M", "means months"),
    ] {
        let key = flag.replace('-', "_");
        let variable = format!("GMS_{}", key.to_uppercase());
        let program: &[&str] = if command == lead { &["--", "true"] } else { &[] };
        folder.write("gms.toml", "");
        says(folder.command(command).arg(format!("--{flag}={value}")).args(program), 2, cure);
        says(folder.command(command).env(&variable, value).args(program), 2, cure);
        folder.write("job.conf", format!("COMMAND=true\n{variable}='{value}'"));
        folder.says("config check job.conf", 2, cure);
        folder.write("gms.toml", format!("{key} = '{value}'"));
        says(folder.command(command).args(program), 2, cure);
        folder.says("config check", 2, cure);
    }
    folder.write("gms.toml", "health_cmd = true");
    folder.says(RUN, 2, "write one text in quotes");
}

#[test]
fn a_refused_check_changes_nothing_at_a_reload() {
    let folder = Folder::new();
    folder.write("gms.toml", "health_cmd = 'false'");
    let member = folder.member("--member-timeout 1s");
    wait_for_verdict(&member, "failing");
    folder.write("gms.toml", "health_cmd = 'ping --password horse &'");
    member.signal(Signal::HUP);
    let status = eventually(&mut ask(&member, "status"), 1, "remove the &");
    assert!(!status.contains("horse"), "{status}");
    wait_for_verdict(&member, "failing");
}
