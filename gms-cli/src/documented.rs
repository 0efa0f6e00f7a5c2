//! Compares the documentation with the program: commands, flags, events, requests and metrics.

use std::collections::BTreeSet;

use gms_api::testing::alone;
use gms_core::Stats;
use gms_core::metrics::Metric;
use gms_core::transport::DropReason;
use regex::Regex;

const API: &str = "docs/reference/api.md";
/// The hand-written pages that show commands. The upgrade page is left out, because it names retired flags.
const PAGES: &[&str] = &[
    API,
    "README.md",
    "SECURITY.md",
    "docs/conditions.md",
    "docs/geode.md",
    "docs/glossary.md",
    "docs/guarantees.md",
    "docs/guide/languages.md",
    "docs/guide/containers.md",
    "docs/guide/cron.md",
    "docs/guide/deploy-jobs.md",
    "docs/guide/deploy.md",
    "docs/guide/detector.md",
    "docs/guide/embedding-jobs.md",
    "docs/guide/embedding.md",
    "docs/guide/exactly-one.md",
    "docs/guide/kubernetes.md",
    "docs/guide/locks.md",
    "docs/guide/members.md",
    "docs/guide/monitoring.md",
    "docs/guide/replicas.md",
    "docs/guide/runbooks.md",
    "docs/guide/schedules.md",
    "docs/guide/security.md",
    "docs/guide/services.md",
    "docs/guide/several-services.md",
    "docs/guide/tuning.md",
    "docs/job-guarantees.md",
    "docs/other-detectors.md",
    "docs/reference/http.md",
    "docs/reference/input.md",
    "docs/reference/jobs.md",
    "docs/reference/package.md",
    "docs/reference/problems.md",
    "docs/reference/simulator.md",
    "docs/testing.md",
    "testing/gms-trials/NEMESIS.md",
];

fn read(file: &str) -> String {
    let path = format!("{}/../{file}", env!("CARGO_MANIFEST_DIR"));
    std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// All pages, without what they say of another program.
fn pages() -> String {
    let text = PAGES.iter().map(|page| read(page)).collect::<String>().replace("\\\n", "");
    text.lines().filter(|line| !line.contains("gms-bench")).map(|line| format!("{line}\n")).collect()
}

fn found(pattern: &str, text: &str) -> BTreeSet<String> {
    let pattern = Regex::new(pattern).unwrap();
    pattern.captures_iter(text).map(|it| it[1].to_owned()).collect()
}

/// What stands in backticks in the first cells of the tables beneath a heading.
fn table(file: &str, heading: &str) -> BTreeSet<String> {
    let text = read(file);
    let section = text.split(&format!("\n## {heading}\n")).nth(1).unwrap().split("\n## ").next().unwrap();
    let cells = section.lines().filter_map(|line| line.strip_prefix("| ")?.split(" | ").next());
    cells.flat_map(|cell| found("`([^`]+)`", cell)).collect()
}

/// The flags that the help shows for `command` and its subcommands.
fn flags_of(command: &clap::Command) -> BTreeSet<String> {
    let own = command
        .get_arguments()
        .filter(|it| !it.is_hide_set())
        .filter_map(clap::Arg::get_long_and_visible_aliases);
    own.flatten()
        .map(|name| format!("--{name}"))
        .chain(command.get_subcommands().flat_map(flags_of))
        .collect()
}

fn metrics() -> Vec<Metric> {
    gms_http::daemon::metrics(&Stats::default(), &alone(), &gms_api::convert::health(&alone(), &[], 0), None)
        .0
}

#[test]
fn every_metric_is_documented_as_its_help_says() {
    let metrics = metrics();
    let rows: Vec<String> = metrics.iter().map(|it| format!("| `{}` | {} |", it.name, it.help)).collect();
    let page = read(API);
    let documented: Vec<&str> = page.lines().filter(|line| line.starts_with("| `gms_")).collect();
    assert_eq!(documented, rows, "the table of {API} should be:\n{}", rows.join("\n"));
}

#[test]
fn the_documented_limits_are_those_of_the_readers() {
    use gms_text::limits::{KEYS, LINE, SETTINGS, STATE, TEXT, TLS, display};
    let page = read("docs/reference/input.md");
    for (input, limit) in [
        ("--key", KEYS),
        ("--token-file", STATE),
        ("--tls-cert", TLS),
        ("gms.toml", SETTINGS),
        ("--http-secret", TEXT),
        ("--history-file", LINE),
    ] {
        let row = page.lines().find(|line| line.starts_with(&format!("| `{input}`"))).unwrap();
        assert!(row.contains(&format!(" {}", display(limit))), "{row}");
    }
}

#[test]
fn every_cause_of_unwanted_traffic_is_documented() {
    let causes: BTreeSet<String> = DropReason::ALL.iter().map(|reason| reason.name().to_owned()).collect();
    assert_eq!(table(API, "Dropped traffic"), causes, "{API} (left), the program (right)");
}

#[test]
fn alerts_and_the_dashboard_use_metrics_that_exist() {
    let metrics = metrics();
    // Only a running member has these, so a process test reads them.
    let known: BTreeSet<&str> =
        metrics.iter().map(|it| it.name).chain(["gms_services", "gms_out_of_service"]).collect();
    let files = ["deploy/prometheus/alerts.yml", "deploy/grafana/gms.json"];
    let used = files.iter().flat_map(|file| found(r"\b(gms_[a-z_]+)", &read(file)));
    let unknown: Vec<String> = used
        .filter(|name| !known.contains(name.as_str()) && !known.contains(name.trim_end_matches("_bucket")))
        .collect();
    assert!(unknown.is_empty(), "{unknown:?}");
}

#[test]
fn documented_commands_and_flags_exist() {
    let program = crate::args::command();
    let commands = program.get_subcommands().map(|it| it.get_name().to_owned()).collect();
    let named = found(r"(?m)(?:`|^|\$ )gms ([a-z]+)\b", &pages());
    assert!(named.len() > 15, "{named:?}");
    let unknown: Vec<_> = named.difference(&commands).collect();
    assert!(unknown.is_empty(), "commands that do not exist: {unknown:?}");
    let flags = &flags_of(&program) | &BTreeSet::from(["--help".to_owned()]);
    let named = found(r"(?:`|gms [^`\n]*)(--[a-z][a-z-]+)", &pages());
    let unknown: Vec<_> = named.difference(&flags).collect();
    assert!(unknown.is_empty(), "flags that do not exist: {unknown:?}");
}

#[test]
fn the_command_lines_in_examples_parse() {
    let blocks: String = found(r"(?s)```(?:sh|text)\n(.*?)```", &pages()).into_iter().collect();
    let lines = found(r"(?m)^(?:\$ )?(gms [^#>|&\n]+)", &blocks);
    assert!(lines.len() > 25, "{lines:?}");
    let word = Regex::new(r#""[^"]*"|'[^']*'|\S+"#).unwrap();
    let program = crate::args::environment::without_variables(crate::args::command());
    for line in &lines {
        let line = line.replace("$GMS_AT", "unix:/run/gms/gms.sock");
        let words = word.find_iter(&line).map(|it| it.as_str().trim_matches('"'));
        if let Err(error) = program.clone().try_get_matches_from(words) {
            panic!("{line}\n{error}");
        }
    }
}

#[test]
fn every_command_is_documented() {
    let (command, pages) = (crate::args::command(), pages());
    let names = command.get_subcommands().filter(|it| !it.is_hide_set()).map(clap::Command::get_name);
    let missing: Vec<&str> = names.filter(|name| !pages.contains(&format!("gms {name}"))).collect();
    assert!(missing.is_empty(), "not in the documentation for users: {missing:?}");
}

/// Each item under "Speed" links to one generated table, and quotes its times unchanged.
#[test]
fn the_readme_quotes_the_measured_times() {
    const TIME: &str = r"([0-9.]+ m?s)\b";
    let readme = read("README.md");
    let speed = readme.split("\n## ").find(|section| section.starts_with("Speed\n")).unwrap();
    let items: Vec<_> = speed.lines().filter(|line| line.starts_with("| [")).collect();
    assert!(!items.is_empty(), "{speed}");
    for item in items {
        let link = found(r"\((docs/benchmarks/[^)]+)\)", item).pop_first().expect("a link to a table");
        let (page, anchor) = link.split_once('#').expect("a link to a section");
        let (text, heading) = (read(page).to_lowercase(), anchor.replace('-', " ") + "\n");
        let section = text.split("\n## ").find(|section| section.starts_with(&heading)).expect(&link);
        let (quoted, measured) = (found(TIME, item), found(TIME, section));
        assert!(!quoted.is_empty(), "{item}");
        assert!(quoted.is_subset(&measured), "{link} lacks {:?}", &quoted - &measured);
    }
}
