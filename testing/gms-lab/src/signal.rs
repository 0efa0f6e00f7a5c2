//! Signals that have taken effect when the call returns.

use std::time::Duration;
use std::{fs, io};

use rustix::process::{Pid, Signal, kill_process};

const LOOK_AGAIN: Duration = Duration::from_micros(200);
/// That makes a minute at least.
const LOOKS_MAX: u32 = 300_000;

/// Sends a signal. After SIGSTOP, it waits until every thread of the process has stopped or ended.
///
/// `kill` only wakes one thread, which stops the others once it gets a processor. Until then they go on answering.
/// The sentinel of a member is another process, and runs on.
///
/// # Errors
///
/// There is no such process, or it does not stop.
pub fn send_signal(process: Pid, signal: Signal) -> io::Result<()> {
    if signal == Signal::STOP {
        crate::stalls::expect_pauses();
    }
    kill_process(process, signal)?;
    for _ in 0..LOOKS_MAX {
        if signal != Signal::STOP || has_taken_stop(process) {
            return Ok(());
        }
        std::thread::sleep(LOOK_AGAIN);
    }
    Err(io::Error::new(io::ErrorKind::TimedOut, format!("process {process} does not stop")))
}

fn has_taken_stop(process: Pid) -> bool {
    let field = |path: String, name: &str| {
        let status = fs::read_to_string(path + "/status").ok()?;
        status.lines().find_map(|line| Some(line.strip_prefix(name)?.trim().to_owned()))
    };
    let pending =
        field(format!("/proc/{process}"), "ShdPnd:").and_then(|it| u128::from_str_radix(&it, 16).ok());
    let is_pending = pending.is_some_and(|mask| mask & (1 << (Signal::STOP.as_raw() - 1)) != 0);
    let threads = fs::read_dir(format!("/proc/{process}/task")).into_iter().flatten().flatten();
    let mut states = threads.filter_map(|thread| field(thread.path().display().to_string(), "State:"));
    // One that sleeps after the signal was taken has been continued already, as `gms lead` does with its guardians.
    states.all(|state| state.starts_with(['T', 't', 'Z', 'X']) || (state.starts_with('S') && !is_pending))
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn a_stop_has_taken_effect_and_a_zombie_holds_nobody_up() {
        let mut child = Command::new("sleep").arg("1000").spawn().unwrap();
        let process = Pid::from_child(&child);
        let is = |state| fs::read_to_string(format!("/proc/{process}/stat")).unwrap().contains(state);
        let is_always_stopped = (0..100).all(|_| {
            send_signal(process, Signal::CONT).unwrap();
            send_signal(process, Signal::STOP).unwrap();
            is(") T ")
        });
        send_signal(process, Signal::KILL).unwrap();
        while !is(") Z ") {
            std::thread::sleep(LOOK_AGAIN);
        }
        send_signal(process, Signal::STOP).unwrap();
        child.wait().unwrap();
        assert!(is_always_stopped);
    }
}
