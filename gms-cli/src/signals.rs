//! Signals that end a command which would otherwise go on: Ctrl-C and its kin.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use signal_hook::consts::{SIGABRT, SIGHUP, SIGINT, SIGQUIT, SIGTERM};
use signal_hook::flag::register_conditional_shutdown;
use tokio::signal::unix::{SignalKind, signal};

use crate::args::Command;
use crate::blocking::Background;
use crate::exit::{Code, Failure};

/// Calls `on_signal` at each SIGINT, SIGTERM and SIGHUP, until the value that is returned is dropped.
pub(crate) fn watch(on_signal: impl Fn() + Clone + Send + 'static) -> Result<Background, Failure> {
    let failed = |error: io::Error| {
        Failure::fault(format!("signals can't be watched ({error}): raise this process's limits"))
    };
    let runtime = Background::start()?;
    let entered = runtime.handle.enter();
    for kind in [SignalKind::interrupt(), SignalKind::terminate(), SignalKind::hangup()] {
        let mut signal = signal(kind).map_err(failed)?;
        let on_signal = on_signal.clone();
        tokio::spawn(async move {
            while signal.recv().await.is_some() {
                on_signal();
            }
        });
    }
    drop(entered);
    Ok(runtime)
}

/// Ctrl-C: the first ends a simulation with what is done so far, the second at once.
#[derive(Debug)]
pub(crate) struct Interrupt {
    is_set: Arc<AtomicBool>,
    /// Kept to the end: it watches for signals.
    _signals: Background,
}

impl Interrupt {
    pub(crate) fn watch() -> Result<Self, Failure> {
        let is_set = Arc::new(AtomicBool::new(false));
        let told = Arc::clone(&is_set);
        let signals = watch(move || {
            if told.swap(true, Ordering::Relaxed) {
                std::process::exit(Code::Interrupted.number().into());
            }
        })?;
        Ok(Self { is_set, _signals: signals })
    }

    /// Whether a signal has arrived.
    pub(crate) fn is_set(&self) -> bool {
        self.is_set.load(Ordering::Relaxed)
    }
}

/// Lets signals end `gms` as process 1 of a container, where the kernel drops each signal that has no handler.
///
/// Exits with 128 plus the signal's number, as a shell reports it, at the signals that `command` does not handle.
pub(crate) fn exit_at_signals(command: &Command) {
    if std::process::id() != 1 {
        return;
    }
    let unhandled: &[i32] = match command {
        Command::Cron(args) if !args.check => &[SIGABRT, SIGQUIT],
        Command::Lead(_) | Command::Lock(_) | Command::Guard(_) => &[SIGABRT],
        Command::Run(_) | Command::Demo(_) | Command::Simulate(_) | Command::Top(_) => &[SIGABRT, SIGQUIT],
        _ => &[SIGABRT, SIGQUIT, SIGTERM, SIGINT, SIGHUP],
    };
    for &signal in unhandled {
        // If a sandbox forbids it, the command still works.
        let _ = register_conditional_shutdown(signal, 128 + signal, Arc::new(AtomicBool::new(true)));
    }
}
