//! Real-time priority for one thread. It is in this crate because the call needs `unsafe`.

use std::io;

/// Schedules the thread with this id by `SCHED_RR`, at a `priority` from 1 to 99. The id 0 names the calling thread.
///
/// The priority 0 restores normal scheduling. Threads and processes that it starts get normal priority.
///
/// # Errors
///
/// There is no such thread, or the system refuses. See `sched(7)` for the privileges and limits.
pub fn set_realtime_priority(thread: i32, priority: u8) -> io::Result<()> {
    let policy = if priority == 0 { libc::SCHED_OTHER } else { libc::SCHED_RR };
    let (policy, priority) = (policy | libc::SCHED_RESET_ON_FORK, libc::c_int::from(priority));
    // musl's function of this name always fails.
    // SAFETY: the kernel reads its `sched_param`, which is one `int`, and keeps no pointer.
    match unsafe { libc::syscall(libc::SYS_sched_setscheduler, thread, policy, &raw const priority) } {
        0 => Ok(()),
        _ => Err(io::Error::last_os_error()),
    }
}
