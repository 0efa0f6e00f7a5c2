//! The promises of `docs/upgrades.md`: the newest release's interface remains, its
//! clusters can be upgraded, and the files of every release open.
//!
//! `testing/released` holds what those builds wrote. Its README says how to record a release.

mod clients;
mod crontabs;
mod default_dir;
mod durable;
mod files;
mod flags;
mod interface;
mod library;
mod list;
mod openapi;
mod quiet;
mod record;
mod replicas;
mod rolling;
mod schedules;

use gms_lab::Release;

use crate::support::*;

/// The releases from `first` on, to check one after the other. The output of a failed test ends with the culprit.
#[expect(clippy::print_stdout, reason = "the test runner shows it only after a failure")]
fn since(first: &str) -> impl Iterator<Item = Release> + use<> {
    Release::since(first).inspect(|release| println!("checking {release}"))
}

/// Checks those releases side by side, because each check waits out a grace period.
fn each_since(first: &str, check: fn(Release)) {
    std::thread::scope(|scope| {
        for release in Release::since(first) {
            // A panic prints the name of its thread.
            let thread = std::thread::Builder::new().name(release.to_string());
            thread.spawn_scoped(scope, move || check(release)).unwrap();
        }
    });
}

fn recorded(release: Release, file: &str) -> String {
    let path = format!("{}/{file}", release.folder());
    fs::read_to_string(&path).expect(&path)
}

fn recorded_json(release: Release, file: &str) -> Value {
    recorded(release, file).parse().unwrap()
}

/// The path of the newest release's program.
fn released_program() -> String {
    std::env::var("GMS_RELEASED").expect("GMS_RELEASED is the path of the newest release")
}

/// Fails unless `new` has all that `old` has. `path` says where both are.
fn assert_kept(path: &str, old: &Value, new: &Value) {
    match old {
        Value::Object(fields) => {
            fields.iter().for_each(|(key, old)| assert_kept(&format!("{path}.{key}"), old, &new[key]));
        }
        Value::Array(items) => {
            for (at, old) in items.iter().enumerate() {
                assert_kept(&format!("{path}[{at}]"), old, &new[at]);
            }
        }
        _ => assert_eq!(old, new, "{path}: the release (left), this build (right)"),
    }
}

/// The program with the arguments in `line`. It runs beside the files of 0.1.1.
fn command(line: &str) -> Command {
    let mut command = gms(&line.split_whitespace().collect::<Vec<_>>());
    command.current_dir(Release::of("0.1.1").folder());
    command
}

/// A member without seeds, on free ports.
fn alone(flags: &str) -> Command {
    command(&format!("run --name a --bind 127.0.0.1:0 --http 127.0.0.1:0 --json --log warn {flags}"))
}

/// Waits until `member` may act in a view of `size` members.
fn wait_ready(member: &Member, size: usize) {
    stdout(&mut command(&format!("wait --ready --members {size} --timeout 50s --at {}", member.http)));
}

fn wait_wire_version(cluster: &Cluster, version: u64) {
    for member in cluster.members() {
        member.wait_answer("GET /v1/view", |view| view["wire_version"] == version);
    }
}

fn wait_three_voters(member: &Member) {
    member.wait_answer("GET /v1/view", |view| view["quorum"]["reachable"] == 3);
}
