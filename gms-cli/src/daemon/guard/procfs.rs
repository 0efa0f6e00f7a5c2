//! Reads the state and the children of processes from `/proc`, so that `gms` can find all that a job started.

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

use procfs_core::FromRead as _;
use procfs_core::process::StatFlags;
use rustix::io::Errno;
use rustix::process::{Pid, Signal, getpid, test_kill_process};

/// Some fields of `proc_pid_stat(5)`.
pub(super) struct Stat {
    pub(super) is_zombie: bool,
    /// Whether it was started as `/proc/self/exe`, as the helpers of `gms` are. Unlike the arguments, this
    /// outlives the process.
    pub(super) is_self_exe: bool,
    pub(super) is_suspended: bool,
    parent: i32,
    /// It reads 0 if the group began outside this container, where `getpgid` of `rustix` would panic.
    pub(super) group: i32,
    pub(super) session: i32,
    pub(super) has_terminal: bool,
    pub(super) is_in_foreground: bool,
    /// False if its signals show that no script has started it with `&`.
    pub(super) may_be_asynchronous: bool,
    threads: i64,
    /// Hundredths of a second from the boot to its start.
    pub(super) started: u64,
}

impl Stat {
    pub(super) fn of(pid: Pid) -> Option<Self> {
        Self::read(&format!("/proc/{pid}/stat"))
    }

    fn read(file: &str) -> Option<Self> {
        let stat = procfs_core::process::Stat::from_file(file).ok()?;
        // A process that is being reaped shows -1 as its group and session.
        (stat.pgrp >= 0).then(|| Self {
            is_zombie: stat.state == 'Z',
            is_self_exe: stat.comm == "exe",
            is_suspended: stat.state == 'T',
            has_terminal: stat.tty_nr != 0,
            is_in_foreground: stat.tpgid == stat.pgrp,
            may_be_asynchronous: may_be_asynchronous(&stat),
            parent: stat.ppid,
            group: stat.pgrp,
            session: stat.session,
            threads: stat.num_threads,
            started: stat.starttime,
        })
    }

    pub(super) fn is_in(&self, group: Pid) -> bool {
        self.group == group.as_raw_pid()
    }
}

/// A script's `&` has its command ignore SIGINT and SIGQUIT: see "Signals and Error Handling" in POSIX's `sh`.
fn may_be_asynchronous(stat: &procfs_core::process::Stat) -> bool {
    let [interrupt, quit] = [Signal::INT, Signal::QUIT].map(|signal| 1_u64 << (signal.as_raw() - 1));
    let is_subshell = stat.flags & StatFlags::PF_FORKNOEXEC.bits() != 0;
    if is_subshell {
        // bash always ignores the other one.
        stat.sigignore & interrupt != 0
    } else {
        // A program may have set its own handlers since, as `timeout` does.
        (stat.sigignore | stat.sigcatch) & (interrupt | quit) != 0
    }
}

/// The numbers in one line of `proc_pid_status(5)`.
pub(super) fn numbers(status: &str, field: &str) -> Vec<u32> {
    let line = status.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':'));
    line.into_iter().flat_map(str::split_ascii_whitespace).filter_map(|word| word.parse().ok()).collect()
}

/// The text of `proc_pid_status(5)`, or nothing.
pub(super) fn status(pid: Pid) -> String {
    // The name may have any bytes, which the `Status` of procfs-core refuses.
    String::from_utf8_lossy_owned(fs::read(format!("/proc/{pid}/status")).unwrap_or_default())
}

/// Whether it has ended for certain, even if nobody has waited for it.
pub(super) fn has_ended(pid: Pid) -> bool {
    match Stat::of(pid) {
        // The state is that of its first thread.
        Some(stat) => stat.is_zombie && stat.threads <= 1,
        // `/proc` may hide the processes of other users.
        None => test_kill_process(pid) == Err(Errno::SRCH),
    }
}

/// Whether this process is known to be outside the foreground of a terminal.
pub(crate) fn is_in_background() -> bool {
    Stat::read("/proc/self/stat").is_some_and(|me| !me.is_in_foreground)
}

/// Those of `signals` that this process does not ignore. Catching the others would undo `nohup` for the program.
pub(crate) fn not_ignored(signals: &[i32]) -> Vec<i32> {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask =
        status.lines().find_map(|line| u128::from_str_radix(line.strip_prefix("SigIgn:")?.trim(), 16).ok());
    signals.iter().copied().filter(|signal| mask.unwrap_or(0) & (1 << (signal - 1)) == 0).collect()
}

/// Where the children of a process are listed.
pub(super) enum Children {
    /// The kernel has a list for each thread.
    ByThread,
    /// The kernel was built without `CONFIG_PROC_CHILDREN`, so all processes were asked for their parent.
    ByParent(BTreeMap<i32, Vec<Pid>>),
}

impl Children {
    pub(super) fn look() -> io::Result<Self> {
        let me = getpid().to_string();
        if fs::read_link("/proc/self")? != Path::new(&me) {
            return Err(io::Error::other("/proc belongs to another PID namespace"));
        }
        if fs::File::open(format!("/proc/{me}/task/{me}/children")).is_ok() {
            return Ok(Self::ByThread);
        }
        let mut by_parent = BTreeMap::<_, Vec<_>>::new();
        for entry in fs::read_dir("/proc")? {
            if let Some(pid) = entry?.file_name().to_str().and_then(parse_pid)
                && let Some(stat) = Stat::of(pid)
            {
                by_parent.entry(stat.parent).or_default().push(pid);
            }
        }
        Ok(Self::ByParent(by_parent))
    }

    /// The processes that `pid` has started or adopted. Ask once for each.
    pub(super) fn take(&mut self, pid: Pid) -> Vec<Pid> {
        match self {
            Self::ByParent(all) => all.remove(&pid.as_raw_pid()).unwrap_or_default(),
            Self::ByThread => {
                let threads = fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
                let lists =
                    threads.filter_map(|thread| fs::read_to_string(thread.path().join("children")).ok());
                lists.collect::<Vec<_>>().join(" ").split_ascii_whitespace().filter_map(parse_pid).collect()
            }
        }
    }
}

fn parse_pid(text: &str) -> Option<Pid> {
    Pid::from_raw(text.parse().ok()?)
}
