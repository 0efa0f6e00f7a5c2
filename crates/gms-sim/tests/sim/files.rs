//! Runs the scenario files below `tests/`.
//!
//! - `regressions` has scenarios that once failed and must now pass. Those in `days` were generated
//!   at random.
//! - `assumptions` has scenarios that break an assumption of GMS. Each must fail, and its report
//!   must name the assumption.
//! - `fixtures` has files of the first release, which must still load and run.

use std::path::{Path, PathBuf};

use gms_core::config::CrashDetection;
use gms_sim::{Fault, Report, Scenario, Transport, run};
use strum::VariantNames as _;

use crate::sweep::{in_parallel, sample, short_or_full};

fn in_tests(path: impl AsRef<Path>) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests").join(path)
}

/// The scenario in a file below `tests/`, and its warnings.
pub(crate) fn load(path: impl AsRef<Path>) -> (Scenario, Vec<String>) {
    let path = in_tests(path);
    let text = std::fs::read_to_string(&path).expect("a readable file");
    Scenario::from_toml_with_warnings(&text).unwrap_or_else(|error| panic!("{path:?}: {error}"))
}

/// The scenario as stored, then over the other transport, with heartbeats to all, and without reset
/// connections.
fn variants(stored: Scenario) -> Vec<Scenario> {
    let transport = if stored.transport == Transport::Udp { Transport::Quic } else { Transport::Udp };
    let mut variants = vec![stored.clone(); 3];
    variants[0].transport = transport;
    // Watches are idle TCP connections that reveal crashes. `DropWatches` blocks them, and `Forget`
    // resets them.
    variants[0].faults.retain(|step| !matches!(step.fault, Fault::DropWatches { .. }));
    variants[1].heartbeat_recipients = None;
    variants[2].faults.retain(|step| !matches!(step.fault, Fault::Forget { .. }));
    variants.retain(|variant| *variant != stored);
    variants.insert(0, stored);
    variants
}

/// Loads every `each`-th file of a folder. Returns up to `variants_max` variants of each, with
/// their names.
fn stored(folder: &str, variants_max: usize, each: usize) -> Vec<(String, Scenario)> {
    let entries = std::fs::read_dir(in_tests(folder)).expect("a readable folder");
    let mut files: Vec<PathBuf> =
        entries.map(|entry| entry.expect("a readable entry").path()).filter(|path| path.is_file()).collect();
    assert!(!files.is_empty());
    files.sort();
    let mut all = Vec::new();
    for file in files.into_iter().step_by(each) {
        for (number, scenario) in variants(load(&file).0).into_iter().take(variants_max).enumerate() {
            all.push((format!("{}, variant {number}", file.display()), scenario));
        }
    }
    all
}

fn assert_holds((name, scenario): &(String, Scenario)) {
    assert_eq!(run::run(scenario.clone()).expect("a valid scenario").violation, None, "{name}");
}

#[test]
fn regressions_stay_fixed() {
    sample(&stored("regressions", usize::MAX, 1)).for_each(assert_holds);
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn random_days_that_once_failed_stay_fixed() {
    // A *day* is one randomly generated scenario.
    let days = stored("regressions/days", short_or_full(1, usize::MAX), short_or_full(8, 1));
    in_parallel(&days, assert_holds);
}

/// Only one day in hundreds meets each of these moments, so the sample above must not miss them.
#[test]
#[ignore = "slow, so .ci/run runs it"]
//= docs/protocol.md#fd-40
//= docs/protocol.md#fd-41
fn rare_moments_of_outages_stay_fixed() {
    let names = [
        "replicas-204000060",
        "replicas-305000155",
        "members-only-305000477",
        "mixed-305000027",
        "replicas-507000012",
        "mixed-609000078",
        "mixed-138500968",
    ];
    let days = names.map(|name| (name.to_owned(), load(format!("regressions/days/{name}.toml")).0));
    in_parallel(&days, assert_holds);
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
//= docs/protocol.md#sc-19
fn a_request_that_waited_for_a_removed_line_is_planned_again() {
    let name = "crontabs-139500034";
    let day = (name.to_owned(), load(format!("regressions/days/{name}.toml")).0);
    in_parallel(&[day], assert_holds);
}

/// Each of these days meets a timer that runs for long: a guest's, a joiner's and a handshake's.
#[test]
#[ignore = "slow, so .ci/run runs it"]
//= docs/protocol.md#st-21
//= docs/protocol.md#vw-9
fn rare_moments_of_long_timers_stay_fixed() {
    let names = ["mixed-270104034", "mixed-270104249", "mixed-270104270"];
    let days = names.map(|name| (name.to_owned(), load(format!("regressions/days/{name}.toml")).0));
    in_parallel(&days, assert_holds);
}

/// In these days, a lucky run of responses cleared a gray host, or a deaf host stayed in by its own polls.
#[test]
#[ignore = "slow, so .ci/run runs it"]
//= docs/protocol.md#fd-42
fn rare_moments_of_gray_hosts_stay_fixed() {
    let names = ["followers-917000413", "followers-917000843", "followers-917000157"];
    let days = names.map(|name| (name.to_owned(), load(format!("regressions/days/{name}.toml")).0));
    in_parallel(&days, assert_holds);
}

#[test]
//= docs/protocol.md#fd-36
fn a_slow_spell_delays_no_later_warning() {
    assert_holds(&("mixed-507000062".to_owned(), load("regressions/days/mixed-507000062.toml").0));
}

#[test]
fn a_broken_assumption_never_excuses_two_owners() {
    for (name, assumption) in [
        ("stopped-clock", "a clock stood still"),
        ("transparent-proxy", "a proxy keeps source addresses"),
        ("wrong-recovery", "recover named a seed that still runs"),
        ("distant-lists", "seed lists differ"),
        ("forgotten-timing", "no seed of the new cluster knew the member timeout"),
    ] {
        let outcome = run::run(load(format!("assumptions/{name}.toml")).0).unwrap();
        let report = Report::new(&outcome).to_string();
        assert!(outcome.violation.is_some() && report.contains(assumption), "{name}: {report}");
        assert!(!report.contains("no violation"), "{name}: {report}");
    }
}

#[test]
fn strict_detection_survives_a_transparent_proxy() {
    let (scenario, _) = load("assumptions/transparent-proxy.toml");
    let outcome = crate::run(Scenario { crash_detection: Some(CrashDetection::Strict), ..scenario });
    assert_eq!(outcome.metrics.removals, 1);
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn examples_of_the_first_release_still_run() {
    stored("fixtures/bd52e3c", 1, 1).iter().for_each(assert_holds);
    let (scenario, warnings) = load("fixtures/bd52e3c/hard-day.toml");
    assert_eq!((scenario.members, scenario.faults.len()), (9, 7));
    let said: Vec<&str> = warnings.iter().filter_map(|warning| warning.split(':').next()).collect();
    assert_eq!(said, ["`weights` has no effect", "`not_eligible` has no effect"]);
    assert_eq!(load("fixtures/bd52e3c/crash.toml").1, [""; 0]);
}

#[test]
fn values_of_the_first_release_are_capped() {
    let text = r#"
        members = 20
        seeds = 20
        fault = [{ at = "1s", do = "jump-wall-clock", host = 1, seconds = -2000000000 }]
    "#;
    let (scenario, warnings) = Scenario::from_toml_with_warnings(text).unwrap();
    assert_eq!((scenario.seeds, warnings.len()), (9, 2));
    assert_eq!(scenario.faults[0].fault, Fault::JumpWallClock { host: 1, seconds: -1e9 });
}

#[test]
fn a_retired_wire_limit_is_raised() {
    let read = |version: u8| {
        let fault = format!("{{ at = '1s', do = 'limit-wire', hosts = [1, 2], version = {version} }}");
        Scenario::from_toml_with_warnings(&format!("fault = [{fault}]"))
    };
    let (expected, warnings) = read(4).unwrap();
    assert_eq!(warnings, [""; 0]);
    for version in 1..=3 {
        let warning = format!("`version` is {version}, but `limit-wire` goes no lower than 4");
        assert_eq!(read(version).unwrap(), (expected.clone(), vec![warning]));
    }
    // No release had these versions.
    assert!(read(0).is_err() && read(5).is_err());
}

#[test]
fn the_reference_names_every_fault() {
    let page = include_str!("../../../../docs/reference/simulator.md");
    let (_, faults) = page.split_once("\n### Faults\n").unwrap();
    for name in Fault::VARIANTS {
        assert!(faults.contains(&format!("`{name}`")), "{name}");
    }
}
