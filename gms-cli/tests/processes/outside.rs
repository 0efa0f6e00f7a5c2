//! Every way to name a command warns if that command hands its work to another process tree.

use crate::support::*;

/// It starts nothing, wherever the test runs.
const SCRIPT: &str = "false && systemctl start --wait nginx; true";
const RECIPE: &str = "docs/guide/services.md";

#[test]
fn files_with_such_a_command_get_a_warning() {
    let dir = tempfile::tempdir().unwrap();
    dir.write("crontab", format!("@yearly true\n@yearly {SCRIPT}\n"));
    dir.write("job.conf", format!("A=b\nCOMMAND='{SCRIPT}'\n"));
    for line in ["cron crontab --check", "config check job.conf"] {
        complains(&mut dir.command(line), 0, &["line 2: gms can't stop a service", RECIPE]);
    }
    let cron = dir.command("cron crontab --alone --json --bind 127.0.0.1:0 --http 127.0.0.1:0");
    Member::spawn("a", cron).wait_log(RECIPE);
}

#[test]
fn a_shell_hides_no_such_command() {
    let member = Member::start("a", &[]);
    for verb in [&["lock", "x"][..], &["lead", "y", "--exit"]] {
        complains(gms(verb).args(["--at", &member.http, "--", "sh", "-c", SCRIPT]), 0, &[RECIPE]);
    }
}
