//! Lets signals end `gms` as process 1 of a container, where the kernel drops each signal that has no handler.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use signal_hook::consts::{SIGABRT, SIGHUP, SIGINT, SIGQUIT, SIGTERM};
use signal_hook::flag::register_conditional_shutdown;

use crate::args::Command;

/// Exits with 128 plus the signal's number, as a shell reports it, at the signals that `command` does not handle.
pub(crate) fn exit_at_signals(command: &Command) {
    if std::process::id() != 1 {
        return;
    }
    let unhandled: &[i32] = match command {
        Command::Lead(_) | Command::Lock(_) | Command::Guard(_) => &[SIGABRT],
        Command::Run(_) | Command::Demo(_) | Command::Simulate(_) | Command::Top(_) => &[SIGABRT, SIGQUIT],
        _ => &[SIGABRT, SIGQUIT, SIGTERM, SIGINT, SIGHUP],
    };
    for &signal in unhandled {
        // If a sandbox forbids it, the command still works.
        let _ = register_conditional_shutdown(signal, 128 + signal, Arc::new(AtomicBool::new(true)));
    }
}
