//! What a member refuses at SIGHUP shows in `gms status`. `keys` and `certificates` try the cluster's own secrets.

use std::fs;

use rustix::process::Signal;

use crate::advice::follow;
use crate::support::{Member, free_addr, gms, run};

#[test]
fn a_reload_tells_of_settings_that_it_ignores() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("gms.toml");
    fs::write(&file, "tag = ['zone=a']").unwrap();
    let mut member = Member::start_at("a", &free_addr(), &[], &["--config", file.to_str().unwrap()]);
    member.wait_lease();

    fs::write(&file, "tag = ['zone=a']\nmember_timeout = 'soon'").unwrap();
    member.signal(Signal::HUP);
    member.wait_warning("gms.toml, line 2");

    follow(&member.http, "reload_refused", "send SIGHUP again", || {
        fs::write(&file, "tag = ['zone=b']").unwrap();
        member.signal(Signal::HUP);
    });
    member.wait_answer("GET /v1/view", |view| view["notes"].to_string().contains("restart_needed"));
    let status = run(&["status", "--at", &member.http]);
    let said = String::from_utf8_lossy(&status.stdout);
    assert!(status.status.success() && said.contains("does not apply the changes to tag in"), "{said}");
}

#[test]
fn a_broken_https_certificate_shows_on_the_socket() {
    let dir = tempfile::tempdir().unwrap();
    let command = |line: &str| {
        let mut command = gms(&line.split(' ').collect::<Vec<_>>());
        command.current_dir(&dir);
        command
    };
    for line in ["certs ca --out .", "certs member a --host 127.0.0.1 --ca . --out ."] {
        assert!(command(line).output().unwrap().status.success());
    }
    let https = "--http 127.0.0.1:0 --http-cert a.pem --http-key a.key";
    let member = Member::spawn("a", command(&format!("run --json --bind 127.0.0.1:0 --socket s {https}")));
    fs::write(dir.path().join("a.pem"), "rubbish").unwrap();
    member.signal(Signal::HUP);
    crate::lead::wait_until("status names the certificate", || {
        let said = command("status --at unix:s").output().unwrap().stdout;
        String::from_utf8_lossy(&said).contains("The last reload was refused: --http-cert")
    });
}
