//! The default directories of releases open whole, whatever names this build gives to new ones.
//!
//! Each test starts members with the cluster, names and `--join` that wrote the record, and only asks
//! them what they know.

use super::*;

const FLAGS: &str = "--cluster stored --key gms.key --advertise 127.0.0.1 --member-timeout 3s";
const VOTERS: &str = "127.0.0.1:11001,127.0.0.1:11002,127.0.0.1:11003";

#[test]
fn a_single_host_keeps_its_default_directory() {
    for release in since("0.2.0") {
        let dir = stored_home(release);
        // A member that is bound to loopback had no such directory.
        let bind = free_addr().replace("127.0.0.1", "0.0.0.0");
        let mut member = start(gms(&[]), &dir, "sole", &format!("--bind {bind} --voters 1"));
        assert_remembers(&mut member, &dir, release);
    }
}

/// Two of three voters may start only if their directories say that the list has worked.
#[test]
#[ignore = "needs user namespaces"]
fn most_voters_resume_from_their_default_directories() {
    // The recorded --join names ports, so the members get a network of their own.
    gms_lab::require(&["unshare", "-rn", "ip", "link"]);
    for release in since("0.2.0") {
        let dir = stored_home(release);
        let voter = |mut wrapper: Command, name, port: u16| {
            wrapper.arg(gms(&[]).get_program());
            start(wrapper, &dir, name, &format!("--bind 0.0.0.0:{port} --join {VOTERS}"))
        };
        let new_network = build("unshare", &["-rn", "sh", "-ec", r#"ip link set lo up; exec "$0" "$@""#]);
        let mut first = voter(new_network, "a", 11001);
        let enter = format!("--user --net --preserve-credentials --target {}", first.pid());
        let _second = voter(build("nsenter", &words(&enter)), "b", 11002);
        assert_remembers(&mut first, &dir, release);
    }
}

/// Returns a folder with a key, and with a copy of the release's `XDG_STATE_HOME` as `home`.
fn stored_home(release: Release) -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    dir.write_with_mode("gms.key", 0o600, recorded(release, "gms.key"));
    stdout(Command::new("cp").arg("-r").arg(release.folder() + "/home").arg(dir.path()));
    // Git does not keep the private modes.
    stdout(Command::new("chmod").args(["-R", "go=", &dir.file("home")]));
    dir
}

fn start(mut program: Command, dir: &TempDir, name: &str, flags: &str) -> Member {
    let interface = format!("--http 127.0.0.1:0 --socket {name}.sock --json --log warn");
    program.args(words(&format!("run --name {name} {FLAGS} {interface} {flags}")));
    Member::spawn(name, program.current_dir(dir).env("XDG_STATE_HOME", dir.file("home")))
}

/// Fails unless the member has the recorded token, pause and drain.
fn assert_remembers(member: &mut Member, dir: &TempDir, release: Release) {
    // The stored token is a century ahead, so the clock alone can't beat it.
    let stored: u64 = recorded(release, "token").trim().parse().unwrap();
    assert!(member.wait_event("joined")["token"].as_u64().unwrap() > stored);

    let ask = |line: &str| {
        let answer = finish(&mut dir.command(&format!("{line} --json --at unix:{}.sock", member.name)));
        serde_json::from_slice::<Value>(&answer.stdout).unwrap_or_default()
    };
    let is_paused = |jobs: &Value| jobs["roles"][0]["job"]["progress"]["paused_ms"].is_u64();
    let jobs = until("the pause", || ask("jobs"), is_paused);
    assert_kept(
        "job",
        &json!({ "role": "paused", "job": { "schedule": "0 3 * * * UTC" } }),
        &jobs["roles"][0],
    );

    let view = ask("view");
    let me = view["members"].as_array().unwrap().iter().find(|it| it["name"] == member.name.as_str());
    assert_eq!(me.unwrap()["drains"], true, "{view}");
}
