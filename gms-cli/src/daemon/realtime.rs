//! Keeps a busy host from delaying the member: real-time priority and locked memory, an idea from Corosync.
//!
//! Only the threads that keep the lease or stop the program get the priority. The kernel passes neither the priority
//! nor the lock on to a child process.

use std::sync::{Once, OnceLock};
use std::time::Duration;
use std::{fs, io};

use gms_core::config::AUTO_RECIPIENTS_VIEW_MAX;
use gms_core::member::MemberId;
use gms_core::view::View;
use gms_sentinel::set_realtime_priority;
use rustix::mm::{MlockAllFlags, mlockall};
use rustix::process::{
    Pid, Resource, Rlimit, getpriority_process, getrlimit, setpriority_process, setrlimit,
};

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

/// A member over UDP lacks the last. The supervisor shares a lock with the first.
const MEMBER_THREADS: [(&str, Priority); 3] = [
    ("gms-alarm", Priority::Supervisor),
    ("gms-driver", Priority::Protocol),
    ("gms-quic", Priority::Transport),
];
/// Gives a thread 87 times the share of a normal one. A seed needs a tenth of a core while hundreds of members start beside it.
const SEED_NICE: i32 = -20;
/// How many milliseconds a new thread may take to name itself.
const NAMING_MS_MAX: u32 = 1000;

/// What came of it, once the member has asked for a higher priority.
static RAISED: OnceLock<io::Result<()>> = OnceLock::new();

/// The largest view whose seeds keep a normal priority. A seed that waited until its view was large could starve before
/// that, and then it would admit no more members.
const UNFAVOURED_VIEW_MAX: usize = 16;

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
    set_realtime_priority(0, priority as u8).map_err(Denied::Priority)
}

/// Raises the threads of a member that has started.
pub(crate) async fn raise_member(has_quic: bool) -> Result<(), Denied> {
    for _ in 0..NAMING_MS_MAX {
        let threads = member_threads().map_err(Denied::Priority)?;
        if threads.len() >= MEMBER_THREADS.len() - usize::from(!has_quic) {
            return threads
                .into_iter()
                .try_for_each(|(id, priority)| {
                    // The highest comes first: under a lower limit, the member would run ahead of its guardians.
                    set_realtime_priority(id, Priority::Guardian as u8)?;
                    set_realtime_priority(id, priority as u8)
                })
                .map(|()| _ = RAISED.set(Ok(())))
                .map_err(Denied::Priority);
        }
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    Err(Denied::Priority(io::Error::other("/proc does not show the member's threads")))
}

/// Lowers the nice value of the member's threads, the first time that it holds a seat among many members.
///
/// A seed works for every member. With an equal share of a busy host it stalls for seconds, and all lose their leases.
pub(crate) fn favour_seed_of_many(view: &View, me: &MemberId) {
    static WARNED: Once = Once::new();
    if view.len() <= UNFAVOURED_VIEW_MAX || !view.is_holder(me) {
        return;
    }
    // A cluster that stays small does well enough without it.
    if let Err(error) = RAISED.get_or_init(favour_member)
        && view.len() > AUTO_RECIPIENTS_VIEW_MAX
    {
        WARNED.call_once(|| {
            tracing::warn!(
                "this seed of a large cluster lacks the highest priority ({error}), so a busy host can cost all members \
                 their leases: set LimitNICE={SEED_NICE} in the systemd unit, or grant CAP_SYS_NICE"
            );
        });
    }
}

fn favour_member() -> io::Result<()> {
    let mut outcome = Ok(());
    for (id, _) in member_threads()? {
        let thread = Pid::from_raw(id);
        // Any other value is the operator's choice.
        if getpriority_process(thread)? == 0 {
            // Under a tighter limit, each thread fails, and each must still take what it may.
            let set = lowest_allowed(|nice| Ok(setpriority_process(thread, nice)?));
            outcome = outcome.and(set);
        }
    }
    outcome
}

/// Sets the lowest nice value that the system allows. Fails unless that is [`SEED_NICE`].
fn lowest_allowed(mut set: impl FnMut(i32) -> io::Result<()>) -> io::Result<()> {
    set(SEED_NICE).inspect_err(|_| _ = (SEED_NICE + 1..0).any(|nice| set(nice).is_ok()))
}

fn member_threads() -> io::Result<Vec<(i32, Priority)>> {
    let id_if_wanted = |thread: fs::DirEntry| {
        let status = fs::read_to_string(thread.path().join("status")).ok()?;
        let field = |name| status.lines().find(|line| line.starts_with(name))?.rsplit('\t').next();
        let (_, priority) = MEMBER_THREADS.into_iter().find(|(name, _)| field("Name:") == Some(*name))?;
        // `/proc` may belong to an outer PID namespace. The last id is the one in ours.
        Some((field("NSpid:").or_else(|| field("Pid:"))?.parse().ok()?, priority))
    };
    Ok(fs::read_dir("/proc/self/task")?.flatten().filter_map(id_if_wanted).collect())
}

/// Locks each page from its first use. Locking them ahead would fill every thread's whole stack.
pub(crate) fn lock_used_memory() -> Result<(), Denied> {
    lock(MlockAllFlags::CURRENT | MlockAllFlags::FUTURE | MlockAllFlags::ONFAULT)
}

/// Also loads all code, since that for a takeover has never run before it is needed. Call it before threads start.
pub(crate) fn lock_all_memory() -> Result<(), Denied> {
    lock(MlockAllFlags::CURRENT)?;
    lock(MlockAllFlags::FUTURE | MlockAllFlags::ONFAULT)
}

fn lock(flags: MlockAllFlags) -> Result<(), Denied> {
    let limit = getrlimit(Resource::Memlock);
    // Under a finite limit, some later allocation would fail and end the process. With a limit of 0, the call
    // succeeds only if no limit binds this process.
    let all_or_nothing = Rlimit { current: limit.current.map(|_| 0), ..limit };
    let locked = setrlimit(Resource::Memlock, all_or_nothing).and_then(|()| mlockall(flags));
    setrlimit(Resource::Memlock, limit).and(locked).map_err(|error| Denied::Memory(error.into()))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::thread;

    use gms_core::member::{Endpoint, Member};
    use gms_core::view::Change;

    use super::*;

    #[test]
    fn only_a_seed_of_more_than_sixteen_is_favoured() {
        let alone = gms_api::testing::alone().view.unwrap();
        let (seed, worker) = (alone.coordinator().id, MemberId::from_bytes([1; 16]));
        let member = |n| {
            Member::new(
                MemberId::from_bytes([n; 16]),
                format!("n{n}"),
                Endpoint::single(([127, 0, 1, n], 1).into()),
            )
        };
        let [small, large] = [16, 17].map(|size| {
            let joined = (1..size).map(member).map(Arc::new).collect();
            alone.apply(&Change { joined, ..Change::empty(&alone, seed) }).unwrap()
        });
        let own = getpriority_process(None).unwrap();
        let lowest = thread::spawn(|| (-20..0).find(|nice| setpriority_process(None, *nice).is_ok()));
        let favoured = lowest.join().unwrap().filter(|_| own == 0).unwrap_or(own);
        let follow = move || {
            [(&small, seed), (&large, worker), (&large, seed)].map(|(view, me)| {
                favour_seed_of_many(view, &me);
                getpriority_process(None).unwrap()
            })
        };
        let values = thread::Builder::new().name("gms-driver".into()).spawn(follow).unwrap().join().unwrap();
        assert_eq!(values, [own, own, favoured]);
    }

    #[test]
    fn a_seed_takes_what_its_limit_allows_and_says_if_that_is_less() {
        for (limit, is_enough) in [(-20, true), (-10, false), (0, false)] {
            let mut value = 0;
            let outcome = lowest_allowed(|nice| {
                value = Some(nice).filter(|nice| *nice >= limit).ok_or(io::ErrorKind::PermissionDenied)?;
                Ok(())
            });
            assert_eq!((value, outcome.is_ok()), (limit, is_enough));
        }
    }
}
