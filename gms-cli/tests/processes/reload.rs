//! A member reloads its files at SIGHUP. `gms status` must report what it refused or did not apply.
//!
//! The modules `keys` and `certificates` test the reload of cluster keys and member certificates.

use crate::advice::follow;
use crate::named_services::wait_states;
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

#[test]
fn a_file_that_has_lost_everything_is_no_edit() {
    let dir = tempfile::tempdir().unwrap();
    let start = |text: &str| {
        let member = Member::start_at("a", &free_addr(), &[], &["--config", &dir.write("gms.toml", text)]);
        wait_states(&member, "a", "web=serving");
        dir.write("gms.toml", "# Made by a tool.\n");
        member.signal(Signal::HUP);
        member
    };
    let refusing = start("cluster = 'shop'\n[service.web]");
    refusing.wait_warning("has lost all its settings");
    wait_states(&refusing, "a", "web=serving");
    assert!(!refusing.get("/v1/view").to_string().contains("restart_needed"));

    wait_states(&start("[service.web]"), "a", "");
}

/// Starts a member with `flags` that name the file `pipe`. Runs `meanwhile` while it waits for `text` there.
fn start_slowly(dir: &TempDir, flags: &str, text: &str, meanwhile: impl FnOnce() + Send) -> Member {
    stdout(Command::new("mkfifo").args(["-m", "600", &dir.file("pipe")]));
    let mut command = build("sh", &["-c", r#"echo $$ > pid; exec "$0" run "$@""#]);
    command.arg(gms(&[]).get_program()).current_dir(dir);
    command.args(words(&format!("--name a --bind 127.0.0.1:0 --http 127.0.0.1:0 --json {flags}")));
    let (pipe, text) = (dir.file("pipe"), text.to_owned());
    let (opened, writer) = std::sync::mpsc::channel();
    // If the member never opens the pipe, this thread must not hold the test.
    std::thread::spawn(move || opened.send(fs::File::create(pipe).unwrap()));
    std::thread::scope(|scope| {
        scope.spawn(move || {
            let mut writer = writer.recv_timeout(DEADLINE).unwrap();
            meanwhile();
            writer.write_all(text.as_bytes()).unwrap();
        });
        Member::spawn("a", command)
    })
}

fn hang_up(dir: &TempDir) {
    send_signal(pid(dir.read("pid").trim()), Signal::HUP).unwrap();
}

#[test]
fn a_reload_during_the_start_counts() {
    let dir = tempfile::tempdir().unwrap();
    dir.write("gms.toml", "[service.web]");
    let member = start_slowly(&dir, "--config gms.toml --http-secret pipe", &"s3cret".repeat(8), || {
        dir.write("gms.toml", "[service.web]\n[service.api]");
        hang_up(&dir);
    });
    wait_states(&member, "a", "api=serving web=serving");
}

#[test]
fn the_earliest_reload_kills_no_member() {
    let dir = tempfile::tempdir().unwrap();
    let member = start_slowly(&dir, "--config pipe --log info", "[service.web]", || hang_up(&dir));
    member.wait_log("SIGHUP");
    wait_states(&member, "a", "web=serving");
}

#[test]
fn a_flag_wins_over_the_services_of_a_reload() {
    let dir = tempfile::tempdir().unwrap();
    let flags = ["--config", &dir.write("gms.toml", ""), "--service", "web = {}"];
    let member = Member::start_at("a", &free_addr(), &[], &flags);
    dir.write("gms.toml", "[service.api]");
    member.signal(Signal::HUP);
    member.wait_log("does not apply the changes to service");
    wait_states(&member, "a", "web=serving");
}
