//! Every way to name a command warns if that command hands its work to another process tree.

use std::fs;

use crate::support::{Member, finish, gms};

/// It starts nothing, wherever the test runs.
const SCRIPT: &str = "false && systemctl start --wait nginx; true";
const RECIPE: &str = "docs/guide/services.md";

#[test]
fn files_with_such_a_command_get_a_warning() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("crontab"), format!("@yearly true\n@yearly {SCRIPT}\n")).unwrap();
    fs::write(dir.path().join("job.conf"), format!("A=b\nCOMMAND='{SCRIPT}'\n")).unwrap();
    for args in [["cron", "crontab", "--check"], ["config", "check", "job.conf"]] {
        let output = finish(gms(&args).current_dir(&dir));
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success() && said.contains("line 2: gms can't stop a service"), "{said}");
        assert!(said.contains(RECIPE), "{said}");
    }
    let mut cron =
        gms(&["cron", "crontab", "--alone", "--json", "--bind", "127.0.0.1:0", "--http", "127.0.0.1:0"]);
    Member::spawn("a", cron.current_dir(&dir)).wait_log(RECIPE);
}

#[test]
fn a_shell_hides_no_such_command() {
    let member = Member::start("a", &[]);
    for verb in [&["lock", "x"][..], &["lead", "y", "--exit"]] {
        let output = finish(gms(verb).args(["--at", &member.http, "--", "sh", "-c", SCRIPT]));
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success() && said.contains(RECIPE), "{said}");
    }
}
