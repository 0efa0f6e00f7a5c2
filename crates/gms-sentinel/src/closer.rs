//! The closer: a process that closes the descriptors of a crashed program while the kernel writes its core dump.
//!
//! Others take a closed connection as proof that the program's work has stopped. A signal handler can't give that
//! proof, because the other threads run beside it. So the handler only starts the closer, which shares the table of
//! descriptors and waits until the kernel has stopped every thread. When in doubt, the closer closes nothing.
//!
//! All but [`prepare`] runs in a program that has crashed: it allocates nothing and takes no lock.

use std::ffi::{CStr, c_int, c_uint, c_void};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::sync::atomic::{AtomicPtr, Ordering};
use std::{iter, ptr};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{Mode, OFlags, RawDir, fstat, openat};

use crate::BEATS;
use crate::process::{block_signals, close_range, new_stack};

const LOOK_AGAIN: Timespec = Timespec { tv_sec: 0, tv_nsec: 500_000 };
/// After so many looks the closer slows down: a debugger holds the program, or a thread waits for a disk.
const QUICK_LOOKS: usize = 2000;
const LOOK_LATER: Timespec = Timespec { tv_sec: 0, tv_nsec: 100_000_000 };
/// `PF_EXITING` and `PF_SIGNALED` of `linux/sched.h`. A thread with either flag never returns to the program.
const ENDING: u64 = 0x4 | 0x400;

/// Memory for the closer. The first thread that crashes takes it.
static RESERVE: AtomicPtr<Reserve> = AtomicPtr::new(ptr::null_mut());

struct Reserve {
    stack: *mut c_void,
    /// The descriptors of a [`Program`].
    descriptors: [c_int; 2],
}

/// The program that has crashed.
struct Program {
    pidfd: BorrowedFd<'static>,
    /// Its folder `task` in `/proc`.
    threads: BorrowedFd<'static>,
}

/// Enough to tell whether two lists name the same threads.
#[derive(Default, PartialEq, Eq)]
struct Census {
    count: u64,
    sum_of_ids: u64,
}

/// Sets aside the memory that [`start`] needs.
pub(crate) fn prepare() {
    RESERVE
        .store(Box::leak(Box::new(Reserve { stack: new_stack(), descriptors: [-1; 2] })), Ordering::Release);
}

/// Starts the closer from a signal handler. If that fails, the kernel closes the descriptors after the core dump.
///
/// It calls `libc` directly, because after a stack overflow only a few hundred bytes of the signal stack may be left.
#[inline(never)]
pub(crate) fn start() {
    // SAFETY: the reserve is never freed, and the swap gives it to one thread only.
    let Some(reserve) = (unsafe { RESERVE.swap(ptr::null_mut(), Ordering::Acquire).as_mut() }) else {
        return;
    };
    // SAFETY: it touches no memory.
    let pidfd = unsafe { libc::syscall(libc::SYS_pidfd_open, std::process::id(), 0) } as c_int;
    // SAFETY: the path ends with a zero.
    let threads = unsafe { libc::open(c"/proc/self/task".as_ptr(), libc::O_RDONLY | libc::O_CLOEXEC) };
    reserve.descriptors = [pidfd, threads];
    // The signals stay blocked for this thread until the handler returns.
    if pidfd == -1 || threads == -1 || block_signals().is_err() {
        return;
    }
    let flags = libc::CLONE_VM | libc::CLONE_FILES;
    // SAFETY: the stack and the argument are never freed, and belong to the closer from here on. Of this thread's
    // local storage, it touches at most `errno`.
    if unsafe { libc::clone(run, reserve.stack, flags, (&raw mut reserve.descriptors).cast()) } == -1 {
        return;
    }
    // The kernel gives the thread that dumps a copy of its table, which would keep everything open. So this thread
    // leaves the table to the others and the closer, and takes only the standard streams along.
    let _ = close_range(3, c_uint::MAX, libc::CLOSE_RANGE_UNSHARE);
    // If it runs on after all, it must not open a file under the number of a socket.
    // SAFETY: it only reads the limit.
    unsafe { libc::setrlimit(libc::RLIMIT_NOFILE, &libc::rlimit { rlim_cur: 0, rlim_max: 0 }) };
}

extern "C" fn run(descriptors: *mut c_void) -> c_int {
    // SAFETY: `start` passes a pointer of this type.
    let descriptors = unsafe { *descriptors.cast::<[c_int; 2]>() };
    // SAFETY: `start` has opened both, and they stay open until the end of this function.
    let [pidfd, threads] = descriptors.map(|descriptor| unsafe { BorrowedFd::borrow_raw(descriptor) });
    let program = Program { pidfd, threads };
    // It never gives up: it may be the last holder of the table, and then its end closes everything.
    for pause in iter::repeat_n(LOOK_AGAIN, QUICK_LOOKS).chain(iter::repeat(LOOK_LATER)) {
        if program.dies_within(&pause) || program.has_stopped() == Some(true) {
            break;
        }
    }
    // Zero turns hang detection off, because a core dump may outlast the hang timeout. The crash handler
    // did so already, but a beat from another thread may have turned it on again.
    BEATS.store(0, Ordering::Relaxed);
    let _ = close_range(3, c_uint::MAX, 0);
    0
}

impl Program {
    fn dies_within(&self, time: &Timespec) -> bool {
        let mut pidfd = [PollFd::new(&self.pidfd, PollFlags::IN)];
        poll(&mut pidfd, Some(time)).is_ok() && pidfd[0].revents().contains(PollFlags::IN)
    }

    /// Whether none of its threads can run again.
    fn has_stopped(&self) -> Option<bool> {
        // A list can miss a thread while others start or end. But if the same threads are there before and after
        // the kernel counts them, and the count fits, there is no other.
        let before = self.all_ending()?;
        // The folder has two links, and one more for each thread.
        let links = u128::from(fstat(self.threads).ok()?.st_nlink);
        Some(links == u128::from(before.count + 2) && self.all_ending()? == before)
    }

    /// Lists its threads, unless one of them can still run.
    fn all_ending(&self) -> Option<Census> {
        let mut buffer = [MaybeUninit::uninit(); 2048];
        let mut entries = RawDir::new(open(self.threads, c".")?, &mut buffer);
        let mut census = Census::default();
        while let Some(entry) = entries.next() {
            let entry = entry.ok()?;
            let Some(id) = number(entry.file_name().to_bytes()) else { continue };
            if flags(&open(self.threads, entry.file_name())?)? & ENDING == 0 {
                return None;
            }
            census.count += 1;
            census.sum_of_ids += id;
        }
        Some(census)
    }
}

/// The kernel's flags of a thread: the seventh field after its name, see `proc_pid_stat(5)`.
fn flags(thread: &OwnedFd) -> Option<u64> {
    let mut stat = [0; 256];
    let length = rustix::io::read(open(thread, c"stat")?, &mut stat).ok()?;
    let after_name = stat.get(..length)?.rsplit(|byte| *byte == b')').next()?;
    number(after_name.split(|byte| *byte == b' ').nth(7)?)
}

fn number(digits: &[u8]) -> Option<u64> {
    str::from_utf8(digits).ok()?.parse().ok()
}

fn open(folder: impl AsFd, name: &CStr) -> Option<OwnedFd> {
    openat(folder, name, OFlags::RDONLY | OFlags::CLOEXEC, Mode::empty()).ok()
}
