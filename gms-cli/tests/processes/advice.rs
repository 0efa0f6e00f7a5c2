//! Tests that the advice of `gms status` works. Each problem code needs a test that causes the problem, follows
//! the advice and sees it clear. This file checks that by scanning the sources.

mod endings;
mod flapping;
mod hosts;
pub(crate) mod replicas;
mod simulated;
mod surveys;

use std::collections::BTreeSet;

use gms_api::client::{Blocking, Client};
use gms_api::{Grade, Health, NOTE_CODES, PROBLEM_CODES};
use regex::Regex;

use crate::support::*;

#[test]
fn every_problem_is_listed_documented_and_mended() {
    let listed: BTreeSet<String> = PROBLEM_CODES.iter().map(|code| (*code).into()).collect();
    let notes: BTreeSet<String> = NOTE_CODES.iter().map(|code| (*code).into()).collect();
    // The compiler knows the codes of gms-api's own problems, but not those of the core's.
    let warnings = read("gms-core/src/event/warning.rs");
    // A variant may have a code of its own in place of its name.
    let own_code = Regex::new(r#"#\[strum\(serialize = "(\w+)"\)\]\n +\w+"#).unwrap();
    let mut made: BTreeSet<_> = own_code.captures_iter(&warnings).map(|it| it[1].to_owned()).collect();
    let warnings = own_code.replace_all(&warnings, "");
    let word = Regex::new(r"\B[A-Z]").unwrap();
    let variants = found(r"(?m)^    ([A-Z]\w+)[ (,]", &warnings);
    made.extend(variants.iter().map(|name| word.replace_all(name, "_$0").to_lowercase()));
    let documented = found(r"(?m)(?:^\||,) `([a-z_]+)`", &read("docs/reference/problems.md"));
    let mended = found(r#"\bfollow\([^";]*"([a-z_]+)""#, &read("gms-cli/tests/processes"));
    assert!(made.len() > 20, "the sources have moved: {made:?}");
    for (lack, codes) in [
        ("are not listed", &made - &listed),
        ("are not documented", &(&listed | &notes) - &documented),
        ("have no test", &listed - &mended),
    ] {
        assert!(codes.is_empty(), "these codes {lack}: {codes:?}");
    }
}

/// A file of the repository, or all in a folder.
fn read(path: impl AsRef<Path>) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(path);
    match path.read_dir() {
        Ok(entries) => entries.map(|entry| read(entry.unwrap().path())).collect(),
        Err(_) => String::from_utf8_lossy_owned(fs::read(path).unwrap()),
    }
}

fn found(pattern: &str, text: &str) -> BTreeSet<String> {
    Regex::new(pattern).unwrap().captures_iter(text).map(|it| it[1].to_owned()).collect()
}

/// Waits until the member at `at` shows the problem with this advice, has `mend` follow it, and waits until it is gone.
#[track_caller]
pub(crate) fn follow<T>(at: &str, code: &str, advice: &str, mend: impl FnOnce() -> T) -> T {
    let count = format!("gms_problems{{code=\"{code}\"}} ");
    let is_counted =
        |metrics: &str| metrics.lines().any(|line| line.strip_prefix(&count).is_some_and(|n| n != "0"));
    wait(at, &format!("{code} advises {advice:?}"), |health, metrics| {
        is_counted(metrics) && health.problems.iter().any(|it| it.kind == code && it.next.contains(advice))
    });
    let mended = mend();
    wait(at, &format!("{code} is gone"), |health, metrics| !is_counted(metrics) && is_clear(health, code));
    mended
}

/// A member that can't act sees no problems of jobs, which proves nothing.
fn is_clear(health: &Health, code: &str) -> bool {
    health.health != Grade::NoMajority
        && health.problems.iter().all(|it| it.kind != code && it.kind != "cluster_starting")
}

#[track_caller]
fn wait(at: &str, what: &str, is: impl Fn(&Health, &str) -> bool) {
    let ask = || {
        let client = Client::new(at);
        // The caller may be in a runtime itself.
        let asking = std::thread::spawn(move || {
            Blocking::new(client).unwrap().ask(async |client| (client.status().await, client.metrics().await))
        });
        let (health, metrics) = asking.join().unwrap();
        (health.as_ref().is_ok_and(|health| metrics.is_ok_and(|metrics| is(health, &metrics))), health)
    };
    drop(until(what, ask, |(holds, _)| *holds));
}
