//! The sentinel's process.

use std::ffi::{c_int, c_uint, c_void};
use std::mem::MaybeUninit;
use std::os::fd::{AsRawFd as _, OwnedFd, RawFd};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc;
use std::time::Duration;
use std::{io, ptr, thread};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use rustix::pipe::pipe;
use rustix::process::{
    PidfdFlags, Signal, getpid, pidfd_open, pidfd_send_signal, set_parent_process_death_signal, setsid,
};

use crate::BEATS;
use crate::sandbox::{self, Sandbox};

/// Number of looks at the pulse in one hang timeout. A look that comes late counts as one, so no
/// process is killed because the whole machine was busy or suspended.
const LOOKS: u32 = 5;

/// The stack of the sentinel, and that of the closer. Each makes a handful of system calls and needs a few KiB.
const STACK: usize = 64 << 10;

/// How long a dying process may take until all its threads have ended.
const DEATH_MAX: Timespec = Timespec { tv_sec: 1, tv_nsec: 0 };

static IS_STARTED: AtomicBool = AtomicBool::new(false);

/// Starts the sentinel with the help of a thread that lives as long as the program.
///
/// A process made by `clone` has no thread-local storage of its own, so the sentinel uses that of this thread. The thread also
/// gives up its signals and descriptors, so that the sentinel never has any.
pub(crate) fn start(hang_timeout: Option<Duration>) -> io::Result<()> {
    let pause = hang_timeout.map(|time| Timespec::try_from(time / LOOKS)).transpose();
    let pause = pause.map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))?;
    if IS_STARTED.swap(true, Ordering::Relaxed) {
        return Err(io::Error::new(io::ErrorKind::AlreadyExists, "this process has a sentinel already"));
    }
    let (report, reported) = mpsc::channel();
    thread::Builder::new().name("gms-sentinel".into()).spawn(move || {
        let _ = report.send(launch(pause));
        // Its end is what tells the sentinel that the process dies.
        loop {
            thread::park();
        }
    })?;
    reported.recv().map_err(io::Error::other)?
}

/// What the sentinel looks at.
struct Sentinel {
    /// The process that it belongs to.
    process: OwnedFd,
    /// A pipe. Only the thread that started the sentinel has its other end, so it closes with that thread.
    thread: OwnedFd,
    other_end: OwnedFd,
    pause: Option<Timespec>,
    /// What ends the process if it hangs.
    signals: &'static [Signal],
    sandbox: Option<Sandbox>,
    needs_sandbox: bool,
    /// The end of a pipe. The sentinel closes it once `is_running` is settled.
    starting: RawFd,
    is_running: AtomicBool,
}

fn launch(pause: Option<Timespec>) -> io::Result<()> {
    block_signals()?;
    // From here on, this thread has a table of descriptors of its own, with nothing in it.
    close_range(0, c_uint::MAX, libc::CLOSE_RANGE_UNSHARE)?;
    let process = pidfd_open(getpid(), PidfdFlags::empty())?;
    let (thread, other_end) = pipe()?;
    let (started, starting) = pipe()?;
    let sentinel: &Sentinel = Box::leak(Box::new(Sentinel {
        process,
        thread,
        other_end,
        pause,
        // Process 1 ignores SIGKILL from its own namespace, but our handler of SIGABRT ends it.
        signals: if getpid().is_init() { &[Signal::ABORT, Signal::CONT] } else { &[Signal::KILL] },
        sandbox: Sandbox::new(),
        needs_sandbox: sandbox::is_needed(),
        starting: starting.as_raw_fd(),
        is_running: AtomicBool::new(false),
    }));
    // Without a signal for its end, the program's own `wait` does not see it.
    let flags = libc::CLONE_VM;
    // SAFETY: the stack and the argument are never freed. `run` is a thread of this program in all
    // but name, with the local storage of a thread that does nothing else any more.
    let child = unsafe { libc::clone(run, new_stack(), flags, ptr::from_ref(sentinel).cast_mut().cast()) };
    if child == -1 {
        return Err(io::Error::last_os_error());
    }
    drop(starting);
    // The program may drop its privileges as soon as this returns.
    has_event(&started, PollFlags::empty(), None);
    if sentinel.is_running.load(Ordering::Acquire) {
        return Ok(());
    }
    // SAFETY: it writes nothing, as the pointer is null.
    unsafe { libc::waitpid(child, ptr::null_mut(), libc::__WALL) };
    Err(io::Error::new(io::ErrorKind::Unsupported, "the sentinel of a privileged process needs seccomp"))
}

/// The top of a stack that is never freed.
pub(crate) fn new_stack() -> *mut c_void {
    vec![0_u128; STACK / size_of::<u128>()].leak().as_mut_ptr_range().end.cast()
}

/// Blocks all signals for this thread and the processes that it starts: a handler would run in the shared memory, and
/// the program would take the signal for its own.
pub(crate) fn block_signals() -> io::Result<()> {
    let mut all = MaybeUninit::uninit();
    // SAFETY: it writes a set of signals to where it may.
    unsafe { libc::sigfillset(all.as_mut_ptr()) };
    // SAFETY: the set was just written, and nobody asks for the old one.
    match unsafe { libc::pthread_sigmask(libc::SIG_BLOCK, all.as_ptr(), ptr::null_mut()) } {
        0 => Ok(()),
        error => Err(io::Error::from_raw_os_error(error)),
    }
}

/// Closes all descriptors from `first` to `last`.
pub(crate) fn close_range(first: c_uint, last: c_uint, flags: c_uint) -> io::Result<()> {
    // SAFETY: it touches no memory. Callers see to it that nobody uses these descriptors any more.
    match unsafe { libc::syscall(libc::SYS_close_range, first, last, flags) } {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}

/// What the sentinel does. It allocates nothing and takes no lock, since it may be killed at any time.
extern "C" fn run(sentinel: *mut c_void) -> c_int {
    // SAFETY: `launch` passes a pointer to a `Sentinel` that is never freed, and keeps only a shared reference.
    let sentinel = unsafe { &*sentinel.cast::<Sentinel>() };
    // If somebody has stopped the sentinel, it goes on when the program dies, and frees the memory.
    let _ = set_parent_process_death_signal(Some(Signal::CONT));
    // In a group of its own, it is not killed or stopped together with the process.
    let _ = setsid();
    if !sentinel.sandbox.as_ref().is_some_and(Sandbox::enter) && sentinel.needs_sandbox {
        return 1;
    }
    sentinel.is_running.store(true, Ordering::Release);
    // The table was empty, so the numbers follow the order in which `launch` opened them.
    let _ = close_range(sentinel.other_end.as_raw_fd().cast_unsigned(), sentinel.starting.cast_unsigned(), 0);
    sentinel.watch();
    0
}

impl Sentinel {
    /// Returns when the process has died or become another program. Kills it if it hangs.
    fn watch(&self) {
        let (mut seen, mut looks) = (0, 0);
        // The pipe reports unasked that its other end has closed.
        while !has_event(&self.thread, PollFlags::empty(), self.pause.as_ref()) {
            let beats = BEATS.load(Ordering::Relaxed);
            looks = if beats == 0 || beats != seen { 0 } else { looks + 1 };
            seen = beats;
            if looks >= LOOKS {
                for &signal in self.signals {
                    let _ = pidfd_send_signal(&self.process, signal);
                }
            }
        }
        // The thread has ended. If the process dies, the others end now, and the sentinel must wait for them:
        // the last one has to free the memory.
        has_event(&self.process, PollFlags::IN, Some(&DEATH_MAX));
    }
}

/// Waits for an event, at most for some time. Says whether there was one.
fn has_event(descriptor: &OwnedFd, event: PollFlags, time_max: Option<&Timespec>) -> bool {
    loop {
        match poll(&mut [PollFd::new(descriptor, event)], time_max) {
            Err(Errno::INTR) => {}
            result => return result != Ok(0),
        }
    }
}
