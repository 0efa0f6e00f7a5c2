//! Keeps a busy host from delaying the member: real-time priority and locked memory, an idea from Corosync.
//!
//! Only the threads that keep the lease or stop the program get the priority. The kernel passes neither the priority
//! nor the lock on to a child process.

mod governor;

use std::time::Duration;
use std::{fs, io};

use gms_core::platform::IS_LINUX;

use crate::platform::{self, set_realtime_priority};
use governor::Thread;
pub(crate) use governor::report_to;

/// Above all normal processes, and below the kernel's interrupt threads (50), which deliver the packets.
///
/// A thread waits up to 100 ms behind a busy one of equal priority. So those that a flood can keep busy come last.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Priority {
    Transport = 7,
    Protocol = 8,
    Supervisor = 9,
    Guardian = 10,
}

/// The member's threads, by name. A member over UDP has no `gms-quic`. `gms-alarm` shares a lock with the
/// supervisor, the thread that runs jobs, so both have the same priority.
const MEMBER_THREADS: [(&str, Priority); 3] = [
    ("gms-alarm", Priority::Supervisor),
    ("gms-driver", Priority::Protocol),
    ("gms-quic", Priority::Transport),
];
/// The thread id by which the kernel means the calling thread.
const THIS_THREAD: i32 = 0;
/// How many milliseconds a new thread may take to name itself.
const NAMING_MS_MAX: u32 = 1000;

/// What the system does not allow.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Denied {
    #[error("no real-time priority ({0}), so a busy host can cause needless takeovers")]
    Priority(io::Error),
    #[error("memory is not locked ({0}), so paging can cause needless takeovers")]
    Memory(io::Error),
}

impl Denied {
    pub(crate) fn remedy(&self) -> String {
        match self {
            _ if !IS_LINUX => "this needs Linux, so set --realtime=false".to_owned(),
            Self::Priority(_) => {
                format!(
                    "set LimitRTPRIO={} in the systemd unit, or grant CAP_SYS_NICE",
                    Priority::Guardian as u8
                )
            }
            Self::Memory(_) => {
                "set LimitMEMLOCK=infinity in the systemd unit, or grant CAP_IPC_LOCK".to_owned()
            }
        }
    }

    pub(crate) fn warn(self) {
        tracing::warn!("{self}: {}", self.remedy());
    }
}

pub(crate) fn raise_this_thread(priority: Priority) -> Result<(), Denied> {
    // The governor lowers threads that stay busy. A guardian, the helper process that stops a job's program, is
    // exempt: it mostly waits, and must act in time whatever the load.
    if matches!(priority, Priority::Guardian) {
        return set_realtime_priority(THIS_THREAD, priority as u8).map_err(Denied::Priority);
    }
    let id = platform::thread_id().map_err(Denied::Priority)?;
    let folder = fs::canonicalize("/proc/thread-self").map_err(Denied::Priority)?;
    governor::raise(Thread { id, priority, folder }).map_err(Denied::Priority)
}

/// Raises the threads of a member that has started.
pub(crate) async fn raise_member(has_quic: bool) -> Result<(), Denied> {
    for _ in 0..NAMING_MS_MAX {
        let threads = member_threads().map_err(Denied::Priority)?;
        if threads.len() >= MEMBER_THREADS.len() - usize::from(!has_quic) {
            return threads.into_iter().try_for_each(governor::raise).map_err(Denied::Priority);
        }
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    Err(Denied::Priority(io::Error::other("/proc does not show the member's threads")))
}

fn member_threads() -> io::Result<Vec<Thread>> {
    let id_if_wanted = |thread: fs::DirEntry| {
        let status = fs::read_to_string(thread.path().join("status")).ok()?;
        let field = |name| status.lines().find(|line| line.starts_with(name))?.rsplit('\t').next();
        let (_, priority) = MEMBER_THREADS.into_iter().find(|(name, _)| field("Name:") == Some(*name))?;
        // `/proc` may belong to an outer PID namespace. The last id is the one in ours.
        let id = field("NSpid:").or_else(|| field("Pid:"))?.parse().ok()?;
        Some(Thread { id, priority, folder: thread.path() })
    };
    Ok(fs::read_dir("/proc/self/task")?.flatten().filter_map(id_if_wanted).collect())
}

/// Locks each page from its first use. Locking them ahead would fill every thread's whole stack.
pub(crate) fn lock_used_memory() -> Result<(), Denied> {
    platform::lock_used_memory().map_err(|error| Denied::Memory(error.into()))
}

/// Locks memory and loads all code, so that the first takeover does not wait for the disk.
/// Call it before threads start.
pub(crate) fn lock_all_memory() -> Result<(), Denied> {
    platform::lock_all_memory().map_err(|error| Denied::Memory(error.into()))
}
