//! Runs the simulator from the command line, and checks its reports, exit codes and reproducibility.

use crate::support::*;

/// Flags of a small cluster.
const SMALL: [&str; 7] = ["simulate", "--members", "5", "--member-timeout", "1s", "--for", "15s"];

fn simulated(more: &[&str]) -> (i32, String, String) {
    streams(gms(&SMALL).args(more))
}

/// The output of a run that must succeed.
#[track_caller]
fn report(more: &[&str]) -> String {
    stdout(gms(&SMALL).args(more))
}

#[test]
fn a_death_is_reported_for_people() {
    let (code, told, said) = simulated(&[]);
    assert_eq!((code, said.as_str()), (0, ""), "{told}");
    assert_has(&told, &["5 members, member timeout 1.00 s, seed 0", "lost         1", "removed      1"]);
    assert_has(&told, &["4 members alive, all in view", "times real time"]);
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn reports_count_checked_and_exempt_cases() {
    let strict = ["--crash", "1", "--crash-detection", "strict"];
    for (more, runs) in [(&[][..], 1), (&["--seeds", "2"], 2)] {
        let (_, text, _) = simulated(&[&strict, more].concat());
        assert!(text.contains(&format!("{runs} because nothing could show the crash at once")), "{text}");
        let (_, json, _) = simulated(&[&strict, more, &["--json"]].concat());
        let coverage = &serde_json::from_str::<Value>(&json).unwrap()["coverage"];
        assert_eq!(coverage["who dies is out in time"]["checked"], runs);
        assert_eq!(coverage["a crashed process is out within milliseconds"]["exempt"]["no_sign"], runs);
    }
}

/// After a protocol change, run this with `GMS_UPDATE_SNAPSHOTS=1`, and check the text around the diagrams in
/// `docs/guide`.
#[test]
fn the_guides_diagrams_are_current() {
    let (docs, dir) = (concat!(env!("CARGO_MANIFEST_DIR"), "/../docs"), tempfile::tempdir().unwrap());
    for (name, story) in [
        ("lost-host", ["warns that m3 is quiet", "final check of m3: silent", "crashed m3"]),
        ("false-suspicion", ["warns that m3 is quiet", "suspects m3", "final check of m3: alive"]),
        ("kill", ["m3: refused", "final check of m3: gone", "crashed m3"]),
    ] {
        let (scenario, stored) = (format!("{docs}/examples/{name}.toml"), format!("{docs}/guide/{name}.svg"));
        stdout(gms(&["simulate", "--scenario", &scenario, "--trace", name]).current_dir(&dir));
        stdout(gms(&["diagram", name, "--out", "drawn.svg"]).current_dir(&dir));
        let drawn = fs::read_to_string(dir.path().join("drawn.svg")).unwrap();
        assert_has(&drawn, &story);
        if std::env::var_os("GMS_UPDATE_SNAPSHOTS").is_some() {
            fs::write(&stored, &drawn).unwrap();
        }
        let is_current = fs::read_to_string(&stored).is_ok_and(|text| text == drawn);
        assert!(is_current, "run this test with GMS_UPDATE_SNAPSHOTS=1; {stored} differs");
    }
}

/// Runs a scenario file of the simulator's own tests.
fn stored(name: &str) -> (i32, String, String) {
    let file = format!("{}/../crates/gms-sim/tests/{name}", env!("CARGO_MANIFEST_DIR"));
    streams(&mut gms(&["simulate", "--scenario", &file]))
}

#[test]
fn two_owners_after_a_stopped_clock_fail() {
    let (code, told, said) = stored("assumptions/stopped-clock.toml");
    assert!(code == 1 && !told.contains("all promises held"), "{told}");
    assert!(said.contains("a role has one owner") && said.contains("a clock stood still"), "{said}");
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn retired_scenario_keys_get_one_warning_each() {
    let (code, _, said) = stored("fixtures/bd52e3c/hard-day.toml");
    assert_eq!((code, said.matches("has no effect").count()), (0, 2), "{said}");
}

#[test]
fn the_same_seed_is_the_same_report_and_trace() {
    let dir = tempfile::tempdir().unwrap();
    let twice = ["first.jsonl", "second.jsonl"].map(|name| {
        let file = dir.file(name);
        let told = report(&["--loss", "2%", "--crash", "1", "--seed", "9", "--json", "--trace", &file]);
        (told, fs::read(file).unwrap())
    });
    assert_eq!(twice[0], twice[1]);
    let report: Value = serde_json::from_str(&twice[0].0).unwrap();
    assert_eq!(report["ok"], true);
    let trace = String::from_utf8_lossy(&twice[0].1);
    let first: Value = serde_json::from_str(trace.lines().next().unwrap()).unwrap();
    assert_eq!(first["step"], "incarnation");
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn the_same_seeds_are_the_same_sum_whichever_core_is_first() {
    let [first, second] = [(); 2].map(|()| report(&["--loss", "1%", "--seeds", "5", "--json"]));
    assert_eq!(first, second);
    let report: Value = serde_json::from_str(&first).unwrap();
    assert_eq!((&report["done"], &report["simulated_ms"]), (&5.into(), &75_000.into()));
}

/// The fields that docs/reference/simulator.md names in the tables beneath a sentence.
fn documented(after: &str) -> Vec<String> {
    let text = include_str!("../../../docs/reference/simulator.md");
    let (_, table) = text.split_once(after).unwrap();
    let rows =
        table.lines().skip_while(|line| !line.starts_with("| `")).take_while(|line| line.starts_with("| `"));
    let fields = rows.flat_map(|row| row.split('|').nth(1).unwrap().split(','));
    fields.map(|field| field.trim().trim_matches('`').to_owned()).collect()
}

fn keys(report: &Value) -> Vec<String> {
    let mut keys: Vec<String> = report.as_object().unwrap().keys().cloned().collect();
    keys.sort_unstable();
    keys
}

#[test]
fn the_report_has_the_documented_fields() {
    for (flags, table) in [
        (&["--json"][..], "One run adds these fields:"),
        (&["--seeds", "2", "--json"], "With `--seeds`, the report adds these fields instead"),
    ] {
        let mut expected = [documented("## The report as JSON"), documented(table)].concat();
        expected.sort_unstable();
        assert_eq!(keys(&report(flags).parse().unwrap()), expected);
    }
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn an_invariant_that_breaks_ends_with_one_and_its_scenario_breaks_again() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.file("small.toml");
    // Nothing heals within a millisecond.
    let hasty = ["--crash", "1", "--crash-detection", "strict", "--at", "14s", "--heal", "1ms"];
    let (code, told, said) = simulated(&[&hasty[..], &["--seeds", "3", "--json", "--save", &file]].concat());
    assert_eq!(code, 1, "{told}");
    assert!(said.starts_with("gms: seed 0 breaks \"all that live come together\""), "{said}");
    let report: Value = serde_json::from_str(&told).unwrap();
    assert_eq!((&report["ok"], &report["done"]), (&false.into(), &1.into()));
    let violation = &report["violation"];
    assert_eq!(violation["scenario"], fs::read_to_string(&file).unwrap());
    assert!(!violation["steps"].as_array().unwrap().is_empty());
    let command = violation["command"].as_str().unwrap();
    assert!(command.ends_with("--heal 1ms --seed 0") && !command.contains("--seeds"), "{command}");
    assert_eq!(outcome(&["simulate", "--scenario", &file]), (1, said));
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn flags_become_a_file_that_is_the_same_run() {
    let dir = tempfile::tempdir().unwrap();
    let flags = ["--crash", "1", "--leave", "1", "--loss", "1%", "--seed", "4"];
    let file = dir.write("world.toml", report(&[&flags[..], &["--print-scenario"]].concat()));
    let (_, by_flags, _) = simulated(&[&flags[..], &["--json"]].concat());
    let by_file = shown(&["simulate", "--scenario", &file, "--json"]);
    let by_stdin =
        gms(&["simulate", "--scenario", "-", "--json"]).stdin(fs::File::open(&file).unwrap()).output();
    assert_eq!(String::from_utf8(by_stdin.unwrap().stdout).unwrap(), by_file);
    assert_eq!(by_file, by_flags.replace(r#""workload":"flags""#, r#""workload":"scenario""#));
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_program_is_told_why_nothing_was_run() {
    for more in [&[][..], &["--seeds", "2"]] {
        let (code, told, said) = simulated(&[&["--loss", "100%", "--json"], more].concat());
        assert_eq!(code, 1, "{told}");
        let report: Value = serde_json::from_str(&told).unwrap();
        assert_eq!(report["ok"], false);
        let problem = report["problem"].as_str().unwrap();
        assert!(problem.starts_with("seed 0: ") && said.contains(&problem[8..]), "{problem} {said}");
    }
}

#[test]
fn bad_flags_end_with_two() {
    for (flags, hint) in [
        (&["--loss", "2"][..], "not between 0 and 100%"),
        (&["--crash", "6"], "would hit 6 of 5 members"),
        (&["--heal", "5"], "5s, 250ms"),
        (&["--mixed"], "cannot be used with"),
        (&["--seeds", "0"], "1..=1000000000"),
        (&["--trace", "/nonexistent/trace"], "--trace /nonexistent/trace can't be written"),
    ] {
        complains(gms(&SMALL).args(flags), 2, &[hint]);
    }
}

#[test]
fn bad_files_end_with_two_and_name_the_line() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.file("bad.toml");
    for (text, hint) in [
        (
            "members = 5\nmembrs = 4\n",
            "bad.toml, line 2, \"membrs = 4\": unknown key `membrs`, possible are members,",
        ),
        ("members = \"five\"\n", "line 1"),
        (
            "[[fault]]\nat = \"1s\"\ndo = \"crash\"\nhost = 5\n",
            "line 1, \"[[fault]]\": host 5 has no process",
        ),
        ("members = 70000\n", "members is 70000"),
    ] {
        fs::write(&file, text).unwrap();
        let said = ends_with(2, &["simulate", "--scenario", &file], &[hint]);
        assert_eq!(said.lines().count(), 1, "{said}");
    }
}

#[test]
fn published_scenarios_are_listed() {
    assert_has(&printed(&["simulate", "--published", "list"]), &["r2-crashes-1000 "]);
}

/// What a long run prints that is interrupted once it has begun.
fn interrupted(more: &[&str]) -> String {
    let dir = tempfile::tempdir().unwrap();
    let trace = dir.file("trace.jsonl");
    let args = [&["simulate", "--members", "5", "--for", "900h", "--trace", &trace], more].concat();
    let (mut child, mut lines) = Guard::with_lines(&mut gms(&args));
    // It runs, and watches for signals, once there is something in the trace.
    wait_until("something is traced", || fs::metadata(&trace).is_ok_and(|meta| meta.len() > 0));
    child.signal(Signal::INT);
    let line = lines.next().unwrap();
    assert_eq!(child.ended().code(), Some(130));
    line
}

#[test]
fn an_interrupted_simulation_reports_what_it_has_and_that_it_is_not_all() {
    let report: Value = serde_json::from_str(&interrupted(&["--json"])).unwrap();
    assert_eq!((&report["interrupted"], &report["ok"]), (&true.into(), &Value::Null));
    assert!(report["simulated_ms"].as_f64().unwrap() < 900.0 * 3_600_000.0);
    let first = interrupted(&["--no-progress"]);
    assert!(first.starts_with("interrupted after ") && first.ends_with(" s of 3240000 s"), "{first}");
}
