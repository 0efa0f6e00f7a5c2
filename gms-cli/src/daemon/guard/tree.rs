//! Finds and kills all processes of a job's program, including those that have left its process group.
//!
//! None may survive, because another host starts the job next. The supervising `gms` ("the member") and its
//! two helper processes (the *guardians*) are subreapers, so every such process stays below them in `/proc`.
//! The hard case is the member, whose other children must be spared: [`Roots`] tells them apart.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use std::{fs, io};

use gms_core::{Timestamp, clock};
use rustix::io::Errno;
use rustix::process::{
    Pid, Signal, WaitId, WaitIdOptions, WaitOptions, getpid, kill_process, waitid, waitpid,
};
use tokio::time::sleep;

use super::awaited;
use super::cgroup::Cgroup;
use super::procfs::{Children, Stat, has_ended};
use crate::platform::set_child_subreaper;

/// How the command line of a guardian begins.
const GUARDIAN: &[u8] = b"gms\0guard\0--\0";
/// How often the tree is looked at until nothing is left: a process may start another one while it is being killed.
const LOOK_AGAIN: Duration = Duration::from_millis(1);
/// A process that is still there after so long can't be killed, or waits for something in the kernel.
const STUCK_AFTER: Duration = Duration::from_secs(1);
const LOOK_AGAIN_IF_STUCK: Duration = Duration::from_millis(100);

/// From now on, descendants whose parents end become children of this process, so that they can be found.
/// Call it before this process starts a guardian.
pub(crate) fn adopt_orphans() {
    awaited::list_mut().is_complete = false;
    // Without it, those that left their process group are not found.
    let _ = set_child_subreaper(Some(getpid()));
}

/// The guardians of all runs of a crontab, each with the outer guardian of its run.
static KNOWN: Mutex<BTreeMap<i32, Pid>> = Mutex::new(BTreeMap::new());

fn known() -> MutexGuard<'static, BTreeMap<i32, Pid>> {
    KNOWN.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Whether it is a guardian whose run will wait for it.
pub(super) fn is_known(pid: Pid) -> bool {
    known().contains_key(&pid.as_raw_pid())
}

/// Which children of this process belong to the program.
#[derive(Clone, Copy, Debug)]
pub(super) enum Roots {
    /// A guardian has no others.
    All,
    /// Those of a run that began at this time. The member's other children are hooks, health checks
    /// and the *sentinel*, a process that closes its sockets when it dies.
    OfRun(Timestamp),
    /// The same in any process group. Older children were inherited through `exec`.
    Since(Timestamp),
    /// Those of the run with this outer guardian, among other runs. While a run has a guardian, its processes stay
    /// below that. So an orphan belongs to a run that is being killed, and it doesn't matter which run does that.
    OneOfMany { outer: Pid, began: Timestamp },
}

impl Roots {
    /// These children, and all below them.
    pub(super) fn processes(self) -> io::Result<Vec<Pid>> {
        let mut children = Children::look()?;
        let mut found = children.take(getpid());
        found.retain(|child| match self {
            Self::All => true,
            Self::OfRun(began) => is_of_run(*child, began),
            Self::OneOfMany { outer, began } => {
                let its_outer = known().get(&child.as_raw_pid()).copied();
                its_outer.map_or_else(|| is_of_run(*child, began), |its| its == outer)
            }
            Self::Since(began) => {
                is_of_program(*child) != Some(false)
                    && !Stat::of(*child).is_some_and(|its| started_before(&its, began))
            }
        });
        Ok(with_descendants(found, children))
    }
}

/// All processes below `pid`, parents first.
pub(super) fn descendants(pid: Pid) -> io::Result<Vec<Pid>> {
    let mut children = Children::look()?;
    Ok(with_descendants(children.take(pid), children))
}

/// The *work* of the `command` that this process has started: each descendant that keeps the command's session.
///
/// One that leaves it, as the agents of gpg and ssh do, is a *daemon*. This process must adopt orphans.
pub(super) fn work(command: Pid) -> io::Result<impl Iterator<Item = Pid>> {
    let mut children = Children::look()?;
    let own = children.take(getpid());
    let mut queue = VecDeque::from(own.clone());
    Ok(std::iter::from_fn(move || {
        loop {
            let pid = queue.pop_front()?;
            // Our own zombie counts until we have reaped it, because it may have left us new orphans since we looked.
            let is_over = |its: &Stat| its.is_zombie && !own.contains(&pid);
            // In doubt it is work, because `/proc` may hide the processes of other users.
            let is_work = Stat::of(pid).is_none_or(|its| keeps_session(&its, command) && !is_over(&its));
            queue.extend(children.take(pid));
            if is_work {
                return Some(pid);
            }
        }
    }))
}

/// Whether the process is in the session of the `command`, which has ours unless it has made its own.
pub(super) fn keeps_session(process: &Stat, command: Pid) -> bool {
    process.session == command.as_raw_pid()
        || Stat::of(getpid()).is_none_or(|ours| ours.session == process.session)
}

fn with_descendants(mut found: Vec<Pid>, mut children: Children) -> Vec<Pid> {
    let mut looked_at = 0;
    while let Some(pid) = found.get(looked_at) {
        found.extend(children.take(*pid));
        looked_at += 1;
    }
    found
}

/// The processes of one run, for the one who may have to kill them.
#[derive(Debug)]
pub(super) struct Tree {
    roots: Roots,
    /// Reports processes that don't end.
    complain: fn(&str),
    /// Kills the processes that `gms` may not signal. It is made on first need.
    cgroup: Option<Cgroup>,
    first_kill: Option<Timestamp>,
    /// Whether killing has taken longer than `STUCK_AFTER`.
    is_stuck: bool,
}

impl Tree {
    pub(super) fn of_guardian() -> Self {
        Self::new(Roots::All, crate::output::complain)
    }

    /// Call it before the run begins.
    pub(super) fn of_member() -> Self {
        Self::new(Roots::OfRun(clock::now()), |sentence| tracing::error!("{sentence}"))
    }

    /// The same for a program that may share this process's group.
    pub(super) fn of_any_group() -> Self {
        let mut tree = Self::of_member();
        tree.roots = Roots::Since(clock::now());
        tree
    }

    /// Keeps this run apart from the others of this process. Call it before any of them can look for its processes.
    pub(super) fn set_apart(&mut self, outer: Pid) {
        if let Roots::OfRun(began) = self.roots {
            self.roots = Roots::OneOfMany { outer, began };
            self.add_guardian(outer);
        }
    }

    /// Keeps other runs from killing it, should it become a child of this process.
    pub(super) fn add_guardian(&self, pid: Pid) {
        if let Roots::OneOfMany { outer, .. } = self.roots {
            known().insert(pid.as_raw_pid(), outer);
        }
    }

    /// Narrows the search for a run whose program never started, so that it spares the orphans of hooks.
    pub(super) fn limit_to_standby(&mut self) {
        // Every process is older than `FAR_FUTURE`, so none matches by its start time. The guardians still
        // match, by `GMS_ROLE` in their environment.
        self.roots = match self.roots {
            Roots::OneOfMany { outer, .. } => Roots::OneOfMany { outer, began: Timestamp::FAR_FUTURE },
            _ => Roots::OfRun(Timestamp::FAR_FUTURE),
        };
    }

    fn new(roots: Roots, complain: fn(&str)) -> Self {
        Self { roots, complain, cgroup: None, first_kill: None, is_stuck: false }
    }

    pub(super) const fn roots(&self) -> Roots {
        self.roots
    }

    /// Kills them, and waits until they are gone, however long that takes: another host starts the job next.
    pub(super) async fn end(&mut self) {
        // An earlier kill may be long over.
        self.first_kill = None;
        loop {
            let pause = self.kill();
            let left = self.roots.processes();
            if left.as_ref().is_ok_and(Vec::is_empty) {
                return;
            }
            for pid in left.into_iter().flatten() {
                // While the list is busy, a hook may pass for the program. Its exit code is not ours.
                if awaited::try_list().is_some_and(|list| !list.children.contains(&pid)) {
                    // The child of another one becomes a child of this process when that ends.
                    let _ = waitpid(Some(pid), WaitOptions::NOHANG);
                }
            }
            sleep(pause).await;
        }
    }

    /// Kills them without waiting. One look may not find all, so it returns the pause until the next call.
    pub(super) fn kill(&mut self) -> Duration {
        let (now, killed) = (clock::now(), self.try_to_kill());
        if !self.is_stuck && now.since(*self.first_kill.get_or_insert(now)) >= STUCK_AFTER {
            self.is_stuck = true;
            (self.complain)(&match killed {
                Ok(()) => "a process of the program does not end after SIGKILL: gms waits for it".to_owned(),
                Err(error) => {
                    format!("the program can't be killed ({error}) and may run on two hosts: kill it now")
                }
            });
        }
        if self.is_stuck { LOOK_AGAIN_IF_STUCK } else { LOOK_AGAIN }
    }

    fn try_to_kill(&mut self) -> io::Result<()> {
        let mut living = self.roots.processes()?;
        // Those that have ended may still be listed because a frozen guardian does not reap them.
        living.retain(|pid| !has_ended(*pid));
        let (guardians, others): (Vec<_>, Vec<_>) = living.into_iter().partition(|pid| is_guardian(*pid));
        // Guardians come last: if this process is killed meanwhile, they go on.
        let mut left = if others.is_empty() { guardians } else { others };
        // Signal each, and keep those for which the kernel refuses.
        left.retain(|pid| !matches!(kill_process(*pid, Signal::KILL), Ok(()) | Err(Errno::SRCH)));
        let Some(refused) = left.first() else { return Ok(()) };
        let cgroup = self.cgroup.take().map_or_else(Cgroup::for_killing, Ok);
        let killed = cgroup.and_then(|cgroup| self.cgroup.insert(cgroup).kill(&left));
        killed.map_err(|error| io::Error::other(format!("gms may not signal process {refused}; {error}")))
    }
}

impl Drop for Tree {
    fn drop(&mut self) {
        if let Roots::OneOfMany { outer, .. } = self.roots {
            known().retain(|_, its| *its != outer);
        }
        if !matches!(self.roots, Roots::All) {
            // The guardian that made the cgroup may have been killed before it could remove it.
            drop(Cgroup::for_killing());
        }
    }
}

/// Whether it is a guardian, and has not become the program yet.
pub(super) fn is_guardian(pid: Pid) -> bool {
    let words = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    words.starts_with(GUARDIAN)
}

/// Whether this child of the member belongs to the run that `began` then. When in doubt, it does.
fn is_of_run(pid: Pid, began: Timestamp) -> bool {
    // A program may clear or overwrite its environment. On a terminal, `--on-event` has the member's group.
    let is_stranger = |(its, ours): (Stat, Stat)| its.group == ours.group || started_before(&its, began);
    is_of_program(pid).unwrap_or_else(|| !Stat::of(pid).zip(Stat::of(getpid())).is_some_and(is_stranger))
}

/// Whether this child belongs to the program. `None` if its environment does not tell.
fn is_of_program(pid: Pid) -> Option<bool> {
    let look = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
    if waitid(WaitId::Pid(pid), look).is_err() {
        // The sentinel, which closes a dead member's sockets. It is the only child for which it can't wait.
        return Some(false);
    }
    let group = Stat::of(pid).and_then(|stat| Pid::from_raw(stat.group));
    let is_hook = |hook: &Pid| *hook == pid || Some(*hook) == group;
    if awaited::started().iter().any(is_hook) {
        // A hook, or its orphan. Its environment is gone once it has ended, and hidden under `sudo`.
        return Some(false);
    }
    let environment = fs::read(format!("/proc/{pid}/environ")).unwrap_or_default();
    let has = |name: &[u8]| environment.split(|byte| *byte == 0).any(|variable| variable.starts_with(name));
    // A job's program has the first variable. Event hooks and health checks have the other two.
    if has(b"GMS_ROLE=") { Some(true) } else { (has(b"GMS_EVENT=") || has(b"GMS_CHECK=")).then_some(false) }
}

fn started_before(process: &Stat, time: Timestamp) -> bool {
    // `/proc` counts in ticks of 10 ms. Round up, so that a doubtful process does not count as older.
    Timestamp::from_millis((process.started + 1) * 10) < time
}
