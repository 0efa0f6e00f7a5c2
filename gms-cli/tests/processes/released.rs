//! The promises of `docs/upgrades.md`: what worked with a released build still works.
//!
//! `tests/released` holds what those builds wrote. Its README says how to record a release.

mod files;
mod flags;
mod interface;
mod library;
mod record;
mod rolling;

use std::fmt::Debug;
use std::process::Command;
use std::time::{Duration, Instant};

use crate::support::{DEADLINE, Member, finish, gms};

/// What the last release wrote.
const RECORDED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released/5488347");

fn recorded(file: &str) -> String {
    std::fs::read_to_string(format!("{RECORDED}/{file}")).unwrap()
}

/// The program with the arguments in `line`. It runs beside the recorded files.
fn command(line: &str) -> Command {
    let mut command = gms(&line.split_whitespace().collect::<Vec<_>>());
    command.current_dir(RECORDED);
    command
}

/// A member without seeds, on free ports.
fn alone(flags: &str) -> Command {
    command(&format!("run --name a --bind 127.0.0.1:0 --http 127.0.0.1:0 --json --log warn {flags}"))
}

/// The output of a command that must succeed.
fn stdout(command: &mut Command) -> String {
    let output = finish(command);
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Repeats `ask` until its answer is the awaited one.
#[track_caller]
fn until<T: Debug>(what: &str, mut ask: impl FnMut() -> T, is_awaited: impl Fn(&T) -> bool) -> T {
    let deadline = Instant::now() + DEADLINE;
    loop {
        let answer = ask();
        if is_awaited(&answer) {
            return answer;
        }
        assert!(Instant::now() < deadline, "{what}: the last answer was {answer:?}");
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// Waits until `member` may act in a view of `size` members.
fn wait_ready(member: &Member, size: usize) {
    stdout(&mut command(&format!("wait --ready --members {size} --timeout 50s --at {}", member.http)));
}
