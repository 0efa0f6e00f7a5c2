//! A member reloads its files at SIGHUP. `gms status` must report what it refused or did not apply.
//!
//! The modules `keys` and `certificates` test the reload of cluster keys and member certificates.

use crate::advice::follow;
use crate::support::*;

#[test]
fn a_reload_tells_of_settings_that_it_ignores() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.write("gms.toml", "tag = ['zone=a']");
    let mut member = Member::start_at("a", &free_addr(), &[], &["--config", &file]);
    member.wait_lease();

    fs::write(&file, "tag = ['zone=a']\nmember_timeout = 'soon'").unwrap();
    member.signal(Signal::HUP);
    member.wait_warning("gms.toml, line 2");

    follow(&member.http, "reload_refused", "send SIGHUP again", || {
        fs::write(&file, "tag = ['zone=b']").unwrap();
        member.signal(Signal::HUP);
    });
    member.wait_answer("GET /v1/view", |view| view["notes"].to_string().contains("restart_needed"));
    crate::jobs::expect(&member.http, "status", 0, "does not apply the changes to tag in");
}

#[test]
fn a_broken_https_certificate_shows_on_the_socket() {
    let dir = tempfile::tempdir().unwrap();
    for line in ["certs ca --out .", "certs member a --host 127.0.0.1 --ca . --out ."] {
        stdout(&mut dir.command(line));
    }
    let https = "--http 127.0.0.1:0 --http-cert a.pem --http-key a.key";
    let member =
        Member::spawn("a", dir.command(&format!("run --json --bind 127.0.0.1:0 --socket s {https}")));
    dir.write("a.pem", "rubbish");
    member.signal(Signal::HUP);
    let status = || streams(&mut dir.command("status --at unix:s")).1;
    until("status names the certificate", status, |it| {
        it.contains("The last reload was refused: --http-cert")
    });
}
