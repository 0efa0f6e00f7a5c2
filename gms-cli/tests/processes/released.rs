//! The promises of `docs/upgrades.md`: what worked with a released build still works.
//!
//! `tests/released` holds what those builds wrote. Its README says how to record a release.

mod clients;
mod crontabs;
mod durable;
mod files;
mod flags;
mod interface;
mod library;
mod openapi;
mod quiet;
mod record;
mod replicas;
mod rolling;
mod schedules;

use crate::support::*;

/// The folders of what the releases wrote. Each has the name of its commit.
const V0_1_0: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released/bd52e3c");
const V0_1_1: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released/5488347");
const V0_1_2: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released/88f92a1");
const V0_1_3: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released/b40744b");
const V0_1_4: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released/b3ec37b");
const V0_1_5: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released/7a35d0b");
const V0_1_6: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released/1b17bb2");
const V0_1_7: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released/d849242");
const V0_1_8: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released/e0dcc77");
const V0_1_9: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released/c151a37");
/// The releases that have records, oldest first.
const RELEASES: [&str; 9] = [V0_1_1, V0_1_2, V0_1_3, V0_1_4, V0_1_5, V0_1_6, V0_1_7, V0_1_8, V0_1_9];
/// The version of the last one. Only a program that has it may write records.
const NEWEST: &str = "0.1.9";

/// The releases from `first` on.
fn since(first: &str) -> impl Iterator<Item = &'static str> {
    RELEASES.into_iter().skip_while(move |release| *release != first)
}

/// Checks those releases side by side, because each check waits out a grace period.
fn each_since(first: &str, check: fn(&str)) {
    std::thread::scope(|scope| since(first).for_each(|release| drop(scope.spawn(move || check(release)))));
}

fn recorded(release: &str, file: &str) -> String {
    fs::read_to_string(format!("{release}/{file}")).unwrap()
}

fn recorded_json(release: &str, file: &str) -> Value {
    recorded(release, file).parse().unwrap()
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
    command.current_dir(V0_1_1);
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
