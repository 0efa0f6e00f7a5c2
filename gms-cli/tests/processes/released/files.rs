//! Checks that this build reads the files of earlier releases, kept in `testing/released`, without loss.

use super::*;

#[test]
fn key_token_and_history_carry_over() {
    since("0.1.1").for_each(carry_over);
}

fn carry_over(release: Release) {
    let dir = tempfile::tempdir().unwrap();
    for file in ["gms.key", "token", "history.jsonl"] {
        dir.write_with_mode(file, 0o600, recorded(release, file));
    }
    if Release::since("0.1.9").any(|it| it == release) {
        let absences = "history.jsonl.absences.gms";
        dir.write(absences, recorded(release, absences));
    }
    let flags = "--key gms.key --token-file token --history-file history.jsonl";
    let mut member = Member::spawn("a", alone(flags).current_dir(&dir));
    // The stored token is a century ahead, so the clock alone can't beat it.
    let stored: u64 = recorded(release, "token").trim().parse().unwrap();
    assert!(member.wait_event("joined")["token"].as_u64().unwrap() > stored);
    let answers = recorded_json(release, "answers.json");
    for (route, answer) in answers.as_object().unwrap() {
        assert_kept(route, answer, &member.get(route));
    }
}

#[test]
fn the_stored_seeds_still_win() {
    stored_seeds_win(&recorded(Release::of("0.1.2"), "state/seeds"));
    since("0.1.3").for_each(|release| stored_seeds_win(&recorded(release, "seeds")));
}

fn stored_seeds_win(file: &str) {
    let dir = tempfile::tempdir().unwrap();
    dir.write("seeds", file);
    let member = Member::spawn("a", alone("--cluster stored --state-dir").arg(dir.path()));
    let seeds = member.get("/v1/seeds");
    let names: Vec<_> = seeds["seeds"].as_array().unwrap().iter().map(|seed| &seed["name"]).collect();
    assert_eq!(names, ["127.0.0.1:11001", "127.0.0.1:11002", "127.0.0.1:11003"]);
    // A member that waits for the others has decided nothing, so the stamp stays too.
    assert_eq!(fs::read_to_string(dir.path().join("seeds")).unwrap(), file);
}

#[test]
fn the_stored_join_still_refuses_a_foreign_one() {
    for release in since("0.2.0") {
        let dir = tempfile::tempdir().unwrap();
        for file in ["seeds", "join.gms"] {
            dir.write(file, recorded(release, file));
        }
        // A directory without a stored --join would accept this one.
        let mut run = alone(&format!("--cluster stored --join {} --state-dir", free_addr()));
        says(run.arg(dir.path()), 2, "restore 127.0.0.1:11001, 127.0.0.1:11002, 127.0.0.1:11003;");
    }
}

#[test]
fn stored_drains_go_on() {
    for release in since("0.2.0") {
        let dir = tempfile::tempdir().unwrap();
        for file in ["drains.gms", "services.toml"] {
            dir.write_with_mode(file, 0o600, recorded(release, file));
        }
        let member = Member::spawn("a", alone("--config services.toml --state-dir .").current_dir(&dir));
        member.wait_answer("GET /v1/members/a", |me| me["drains"] == true);
        // Without the host's drain, the service's own shows.
        stdout(command("undrain --at").arg(&member.http));
        member.wait_answer("GET /v1/members/a", |me| {
            let state = |name: &str| {
                let service = me["services"].as_array()?.iter().find(|it| it["name"] == name)?;
                service["state"].as_str()
            };
            // Nothing listens on the recorded ports, so the service without a drain fails.
            state("api") == Some("failing") && state("web") == Some("draining")
        });
    }
}

#[test]
fn a_state_directory_opens_with_its_snapshot_and_its_runs() {
    each_since("0.1.3", state_opens);
}

/// Starts a member on a copy of the release's state directory.
fn open_state(release: Release) -> (TempDir, Member) {
    let dir = tempfile::tempdir().unwrap();
    stdout(Command::new("cp").arg("-r").arg(release.folder() + "/state").arg(dir.path()));
    let member = Member::spawn("a", alone("--durable-schedules --state-dir state").current_dir(&dir));
    (dir, member)
}

fn state_opens(release: Release) {
    let (_dir, mut member) = open_state(release);
    // There is no token file and no member timeout here, so both come from the snapshot.
    let stored: u64 = recorded(release, "token").trim().parse().unwrap();
    assert!(member.wait_event("joined")["token"].as_u64().unwrap() > stored);
    let job = |name: &str| member.get(&format!("/v1/roles/{name}"))["job"].take();
    until("the schedules", || job("tick"), |job| job["progress"].is_object());
    let answers = recorded_json(release, "state.json");
    for (route, answer) in answers["GET"].as_object().unwrap() {
        assert_kept(route, answer, &member.get(route));
    }
    for (name, outputs) in answers["outputs"].as_object().unwrap() {
        for output in outputs.as_array().unwrap() {
            let run = json!({ "member": output["run"]["member"], "id": output["run"]["id"] }).to_string();
            assert_kept(name, output, &member.http(&format!("POST /v1/roles/{name}/output"), &run).1);
        }
    }

    // Only an intact snapshot lets the cluster count the times since then as missed. Otherwise they are
    // unknown.
    let before = job("tick")["progress"].take();
    let mut lead = command(&format!("lead tick --log error --at {} --schedule", member.http));
    let _lead = Guard(lead.args(["@every 1s", "--", "true"]).spawn().unwrap());
    let has_run = |now: &Value| now["finished"].as_u64() > before["finished"].as_u64();
    let after = until("a run", || job("tick")["progress"].take(), has_run);
    assert!(after["missed"].as_u64() > before["missed"].as_u64(), "{after}");
    assert_eq!(after["from_ms"], before["from_ms"]);
}

#[test]
fn a_state_directory_keeps_its_history() {
    for release in since("0.2.0") {
        let text = recorded(release, "state/history");
        let events = serde_json::Deserializer::from_str(&text).into_iter::<Value>().map(Result::unwrap);
        let views = events.filter(|event| event["event"] == "view_installed");
        let tokens: Vec<_> = views.map(|view| json!({ "token": view["token"] })).collect();
        let (_dir, member) = open_state(release);
        assert_kept("history", &json!({ "views": tokens }), &member.get("/v1/history"));
    }
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_stored_roster_still_misses_its_worker() {
    for release in since("0.1.6") {
        let file = if release.version == "0.1.6" { "members" } else { "members.gms" };
        let dir = tempfile::tempdir().unwrap();
        dir.write(file, recorded(release, file));
        let member = Member::spawn("a", alone("--state-dir .").current_dir(&dir));
        eventually(command("status --at").arg(&member.http), 1, "worker1");
    }
}

#[test]
fn a_kept_result_closes_its_run() {
    each_since("0.1.4", |release| {
        // The snapshot has this run as open. Its result is only among those appended to the snapshot.
        let (_dir, member) = open_state(release);
        let progress = || member.get("/v1/roles/kept")["job"]["progress"].take();
        let closed = until("the result", progress, |progress| progress["last"].is_object());
        let last = json!({ "attempt": 1, "outcome": "exited", "exit_code": 0 });
        assert_kept("kept", &json!({ "running": null, "last": last }), &closed);
    });
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn an_older_crontab_revives_no_removed_job() {
    each_since("0.1.4", |release| {
        let (dir, member) = open_state(release);
        let start = |name: &str| {
            let file = tempfile::NamedTempFile::new_in(&dir).unwrap().keep().unwrap().1;
            fs::write(&file, recorded(release, name)).unwrap();
            let mut cron = command("cron --crontab-name site --time-zone UTC --log error --at");
            Guard(cron.arg(&member.http).arg(file).spawn().unwrap())
        };
        let _newer = start("after.crontab");
        member.wait_answer("GET /v1/roles/stays", |role| role["owner"].is_string());
        // Only the snapshot says that this version is older. Otherwise no host would have removed the job.
        let _older = start("before.crontab");
        member.wait_answer("GET /v1/roles/removed", |role| role["job"]["state"] == "dropped");
    });
}

#[test]
fn old_certificates_work_beside_new_ones() {
    since("0.1.1").for_each(certificates_work);
}

fn certificates_work(release: Release) {
    let dir = tempfile::tempdir().unwrap();
    for file in ["ca.pem", "ca.key", "a.pem", "a.key"] {
        dir.write_with_mode(file, 0o600, recorded(release, file));
    }
    stdout(command("certs member b --out").arg(dir.path()).current_dir(&dir));
    let seed = free_addr();
    let start = |name, bind: &str, files: &str| {
        let mut run = command("run --transport quic --tls-ca ca.pem --http 127.0.0.1:0 --json --log error");
        run.args(["--name", name, "--bind", bind, "--join", &seed]).current_dir(&dir);
        Member::spawn(name, run.args([format!("--tls-cert={files}.pem"), format!("--tls-key={files}.key")]))
    };
    let _old = start("a", &seed, "a");
    start("b", "127.0.0.1:0", &dir.file("b")).wait_view(&["a", "b"]);
}

#[test]
fn old_traces_give_the_same_diagram() {
    let dir = tempfile::tempdir().unwrap();
    let out = dir.path().join("diagram.mmd");
    for release in since("0.1.0") {
        let mut diagram = command("diagram a.jsonl b.jsonl --from 2000-01-01T00:00:00Z --out");
        stdout(diagram.arg(&out).current_dir(release.folder()));
        assert_eq!(fs::read_to_string(&out).unwrap(), recorded(release, "diagram.mmd"));
    }
}

#[test]
fn an_old_scenario_keeps_every_value() {
    let of_replicas = since("0.1.6").map(|release| (release, "replicas.toml"));
    for (release, file) in since("0.1.1").map(|release| (release, "scenario.toml")).chain(of_replicas) {
        let printed =
            stdout(command("simulate --print-scenario --scenario").arg(file).current_dir(release.folder()));
        // The one value that changes: a limit below the oldest wire version is raised to it.
        let stored = recorded(release, file).replace("\nversion = 2\n", "\nversion = 4\n");
        assert_kept(file, &toml::from_str(&stored).unwrap(), &toml::from_str(&printed).unwrap());
    }
}
