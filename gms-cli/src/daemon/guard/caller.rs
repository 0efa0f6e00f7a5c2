//! Gives a job's program the stdin, terminal and signals of the shell that started `gms`.
//!
//! `gms lock NAME -- PROGRAM` should behave like the program alone, although helper processes, the
//! *guardians*, stand between them. So a thread catches signals, and either forwards each or stops `gms`.

use std::io::{self, IsTerminal as _};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI32, Ordering::SeqCst};
use std::time::Duration;

use rustix::process::{Pid, Signal, getpid, kill_process, kill_process_group};
use signal_hook::consts::{SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2};
use signal_hook::iterator::SignalsInfo;
use signal_hook::iterator::exfiltrator::WithRawSiginfo;
use tokio::sync::watch;

use super::gate::Waiting;
use super::procfs::{self, Children, Stat};

pub(crate) const SIGNALS: [i32; 6] = [SIGTERM, SIGINT, SIGQUIT, SIGHUP, SIGUSR1, SIGUSR2];
/// How much later than the program `gms` may notice a signal that both got.
pub(super) const SIGNAL_LAG: Duration = Duration::from_millis(200);
/// `--realtime` locks the whole stack of a thread that starts this early.
const STACK_BYTES: usize = 64 * 1024;
/// The `si_code` of a signal that a terminal sent: see `sigaction(2)`.
const SI_KERNEL: i32 = 0x80;

/// The signals that stop `gms` while it waits for the job, and while the program runs. It forwards the
/// others.
pub(crate) struct Stops {
    pub(crate) waiting: &'static [i32],
    pub(crate) running: &'static [i32],
}

#[derive(Debug, Default)]
pub(crate) struct Caller {
    /// The process group that the program joins, because only that group may use the terminal.
    pub(super) group: Option<i32>,
    pub(super) passes_input: bool,
    pub(super) is_client: bool,
    /// The program's pid, or 0 while no program runs.
    program: AtomicI32,
    /// The group in which it starts, unless it joins the caller's.
    program_group: AtomicI32,
    /// The last signal that asked `gms` to stop, or 0 if none has.
    stopped_by: AtomicI32,
    /// Whether SIGINT has ever arrived.
    was_interrupted: AtomicBool,
    stop: watch::Sender<bool>,
}

impl Caller {
    /// For a process that is not a cluster member itself, and so has no other signal handler.
    pub(crate) fn of_client(stops: Stops) -> io::Result<Arc<Self>> {
        // Without a terminal the program keeps its own group, which guardians can kill in one call.
        let group = own_group(|me| me.has_terminal);
        Self { group, passes_input: true, is_client: true, ..Self::default() }.listen(&SIGNALS, stops)
    }

    /// For a process that is a member. That handles all signals but those that are `passed_on`.
    pub(crate) fn of_member(passed_on: &[i32]) -> io::Result<Arc<Self>> {
        // A program that read the terminal from the background would suspend its whole group, the member included.
        let stdin_is_terminal = io::stdin().is_terminal();
        let group = own_group(|me| stdin_is_terminal && me.is_in_foreground);
        let caller = Self { group, passes_input: !stdin_is_terminal || group.is_some(), ..Self::default() };
        caller.listen(passed_on, Stops { waiting: &[], running: &[] })
    }

    fn listen(self, caught: &[i32], stops: Stops) -> io::Result<Arc<Self>> {
        let caller = Arc::new(self);
        let mut signals = SignalsInfo::<WithRawSiginfo>::new(procfs::not_ignored(caught))?;
        let shared = Arc::clone(&caller);
        std::thread::Builder::new().name("gms-signals".into()).stack_size(STACK_BYTES).spawn(move || {
            signals.forever().for_each(|info| shared.handle(info.si_signo, info.si_code, &stops));
        })?;
        Ok(caller)
    }

    pub(super) fn set_program(&self, started: Option<Waiting>) {
        self.program_group.store(Pid::as_raw(started.map(|it| it.guardian)), SeqCst);
        self.program.store(Pid::as_raw(started.map(|it| it.program)), SeqCst);
    }

    fn handle(&self, number: i32, origin: i32, stops: &Stops) {
        self.was_interrupted.fetch_or(number == SIGINT, SeqCst);
        let program = Pid::from_raw(self.program.load(SeqCst));
        let stops = if program.is_some() { stops.running } else { stops.waiting };
        if stops.contains(&number) {
            self.stopped_by.store(number, SeqCst);
            self.stop();
        } else if let Some((program, signal)) = program.zip(Signal::from_named_raw(number)) {
            // An error says that the program has just ended.
            let _ = match (number, self.group) {
                // The terminal has sent it to the program too, and a second Ctrl-C often means "abort".
                (SIGINT | SIGQUIT, Some(_)) if origin == SI_KERNEL => Ok(()),
                // Signal the whole group, because a shell ignores SIGINT until its command has ended.
                (SIGINT, None) => kill_process_group(program, signal).or_else(|error| {
                    // The program has made no group of its own.
                    kill_process_group(Pid::from_raw(self.program_group.load(SeqCst)).ok_or(error)?, signal)
                }),
                _ => kill_process(program, signal),
            };
        }
    }

    /// Asks the worker to stop its programs and end.
    pub(crate) fn stop(&self) {
        self.stop.send_replace(true);
    }

    pub(crate) fn is_stopped(&self) -> bool {
        *self.stop.borrow()
    }

    /// Changes with each request to stop, also with one that has come already.
    pub(crate) fn stops(&self) -> watch::Receiver<bool> {
        let mut stops = self.stop.subscribe();
        if self.is_stopped() {
            stops.mark_changed();
        }
        stops
    }

    /// The exit code for the signal that has stopped the command, if one has.
    pub(crate) fn stop_code(&self) -> Option<i32> {
        self.is_stopped().then(|| 128 + self.stopped_by.load(SeqCst))
    }

    pub(crate) fn exit(&self, code: i32) -> ! {
        if code == 128 + SIGINT && self.was_interrupted.load(SeqCst) {
            // After Ctrl-C, a shell continues its script unless the command died of the signal.
            let _ = signal_hook::low_level::emulate_default_handler(SIGINT);
        }
        std::process::exit(code)
    }
}

/// This process's group, if the program should and can join it.
fn own_group(is_wanted: impl FnOnce(&Stat) -> bool) -> Option<i32> {
    // In a shared group, guardians can find the program only through `/proc`.
    let me = Stat::of(getpid()).filter(|me| is_wanted(me) && me.group != 0 && Children::look().is_ok())?;
    Some(me.group)
}
