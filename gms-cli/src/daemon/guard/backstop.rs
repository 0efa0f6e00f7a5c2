//! Makes the kernel kill a job's program if every process of `gms` is dead or frozen.
//!
//! The program must end before this host's ownership of the job, its *turn*. Two helper processes, the
//! *guardians*, normally see to that. Peers take the close of their connections to this member, the
//! *watches*, as proof that it has ended. A [`Shelf`] keeps descriptors open while any holder lives.
//!
//! ```text
//!   timers ──kill──► guardians ──hold──► shelf ──holds──► tripwires ──hold──► port, watches
//!                                                             └──kill──► the program's process groups
//! ```
//!
//! Each guardian has a timer that kills it shortly before the turn ends, even if it is frozen. When both are dead,
//! for whatever reason, the kernel closes their shelf and with it the tripwires.
//!
//! A tripwire is a Unix socket whose peer has the kernel send SIGKILL when the socket closes. That peer waits in the
//! socket's own queue, out of the program's reach. So do the watches. The kernel signals the peer first and empties
//! the queue afterwards (`unix_release_sock` in `net/unix/af_unix.c`), so no proof of death leaves before the SIGKILL.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use gms_core::{Timestamp, clock};
use rustix::io::Errno;
use rustix::process::{Pid, geteuid, getpid, getuid, test_kill_process, test_kill_process_group};
use rustix::time::{ClockId, clock_gettime};
use signal_hook::consts::{SIGKILL, SIGURG};

use super::descriptors::{self, Shelf};
use super::gate::Waiting;
use super::link::{Notice, ToMember};
use super::procfs::{self, Stat};
use super::tree::Roots;
use super::watches::CloseProves;
use crate::platform::{KillTimer, signal_on_hangup};

/// The most tripwires for *strays*, processes that have left the program's group. All must fit on one shelf.
pub(super) const STRAYS_MAX: usize = descriptors::MAX - 3;
/// The pause before the first *look*, a search of `/proc` for strays. Programs make most groups as they start.
const FIRST_PAUSE: Duration = Duration::from_millis(4);
/// The longest pause between two looks, and so the longest time for which a stray has no tripwire.
const PAUSE_MAX: Duration = Duration::from_millis(100);
/// A pause lasts at least this many times the CPU time of the last look, even beyond `PAUSE_MAX`.
const PAUSE_FACTOR: u32 = 50;

/// What a tripwire kills.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Target {
    Process(i32),
    Group(i32),
}

impl Target {
    /// Returns a socket that kills the target when its last holder closes it, and closes `then` afterwards.
    fn tripwire(self, then: &[OwnedFd]) -> io::Result<OwnedFd> {
        let (wire, peer) = UnixStream::pair()?;
        let queued: Vec<_> = then.iter().map(AsFd::as_fd).chain([peer.as_fd()]).collect();
        descriptors::send(&peer, &queued)?;
        // Last, because closing the wire after an error must kill nobody.
        signal_on_hangup(peer.as_fd(), self.owner(), SIGKILL)?;
        Ok(wire.into())
    }

    /// The target as `F_SETOWN` takes it: a negative number means a group.
    const fn owner(self) -> i32 {
        match self {
            Self::Process(pid) => pid,
            Self::Group(group) => -group,
        }
    }

    /// Closing a tripwire fires it, so this must be certain. A look at `/proc` can miss a process.
    fn is_gone(self) -> bool {
        Pid::from_raw(self.owner().abs()).is_none_or(|pid| {
            let is_group_gone =
                matches!(self, Self::Process(_)) || test_kill_process_group(pid) == Err(Errno::SRCH);
            is_group_gone && test_kill_process(pid) == Err(Errno::SRCH)
        })
    }
}

/// One guardian's share of the backstop.
pub(super) struct Backstop {
    /// Both guardians have it. Until the turn begins, the member's port and watches lie directly on it.
    shelf: Shelf,
    timer: Option<KillTimer>,
    /// Whether tripwires work on this system.
    can_trip: bool,
    /// The pids of the program and the inner guardian, once the turn has begun.
    started: Option<Waiting>,
    /// The member's `Watches`, the first tripwires, and the tripwires that an earlier guardian has added. Only the
    /// guardian next to the program has these copies, so that it can close the watches alone.
    first: Vec<OwnedFd>,
    strays: BTreeMap<Target, OwnedFd>,
    /// What the member has been told about the program's processes.
    told: Vec<Notice>,
    /// The time between two looks. It doubles up to `PAUSE_MAX`.
    pause: Duration,
    /// `FAR_FUTURE` before the turn begins, and if no tripwire can be added.
    next_look: Timestamp,
}

impl Backstop {
    pub(super) fn new(shelf: Shelf) -> Self {
        Self {
            shelf,
            timer: KillTimer::new().ok(),
            can_trip: try_tripwire().is_ok(),
            started: None,
            first: Vec::new(),
            strays: BTreeMap::new(),
            told: Vec::new(),
            pause: FIRST_PAUSE,
            next_look: Timestamp::FAR_FUTURE,
        }
    }

    pub(super) const fn is_armed(&self) -> bool {
        self.started.is_some()
    }

    /// Call it when the turn begins. A waiting job has no tripwires, because the kernel limits how many descriptors
    /// one user may keep in queues.
    pub(super) fn arm(&mut self, started: Waiting, deadline: Timestamp, member: &ToMember) {
        (self.started, self.next_look) = (Some(started), clock::now() + FIRST_PAUSE);
        // Only the inner guardian lays them.
        if started.guardian == getpid() && self.lay_first_tripwires(started).is_err() {
            // Without them, the timer could only end a healthy turn.
            (self.timer, self.next_look) = (None, Timestamp::FAR_FUTURE);
            self.withdraw_proof(Notice::NoTripwire, member);
        }
        self.set(deadline);
        if self.timer.is_none() {
            member.notify(Notice::NoTimer);
        }
    }

    //= docs/protocol.md#fd-35
    fn lay_first_tripwires(&mut self, Waiting { program, guardian }: Waiting) -> io::Result<()> {
        let held = descriptors::peek(&self.shelf.queue)?;
        self.first.push(held.last().ok_or(io::ErrorKind::UnexpectedEof)?.try_clone()?);
        if !self.can_trip {
            return Err(io::ErrorKind::Unsupported.into());
        }
        // The program may make a group of its own, as `timeout` does, or join its caller's, which must never be killed.
        let [program, guardian] = [program, guardian].map(Pid::as_raw_pid);
        // From here on an error must close no tripwire, because that would kill the program.
        self.first.push(Target::Process(program).tripwire(&held)?);
        // Each new tripwire holds the previous one. So `first[0]` is the watches, and `first[1]` fires all three.
        for group in [program, guardian] {
            self.first[1] = Target::Group(group).tripwire(&self.first[1..])?;
        }
        self.shelf.put(&[self.first[0].as_fd(), self.first[1].as_fd()])
    }

    /// Takes over from the inner guardian, whose tripwires stay.
    pub(super) fn stand_in(&mut self) {
        self.first = descriptors::peek(&self.shelf.queue).unwrap_or_default();
        if self.first.is_empty() {
            // Adding a tripwire would close all others.
            self.next_look = Timestamp::FAR_FUTURE;
        }
    }

    fn mark_watches(&self, meaning: CloseProves) {
        self.first.first().into_iter().for_each(|watches| meaning.apply_to_all(watches));
    }

    /// Moves the timer, or drops it if that fails.
    pub(super) fn set(&mut self, deadline: Timestamp) {
        self.timer.take_if(|timer| timer.set(Duration::from_nanos(deadline.as_nanos())).is_err());
    }

    /// Call it once every process of the program has its SIGKILL.
    pub(super) fn stop_timer(&mut self) {
        self.timer = None;
    }

    /// Lays a tripwire for each process that has left the program's group, if a look is due. Returns when the next is.
    pub(super) fn look_for_strays(&mut self, now: Timestamp, member: &ToMember) -> Timestamp {
        if now < self.next_look {
            return self.next_look;
        }
        let Some(started) = self.started else { return self.next_look };
        let began = processor_time();
        let found = Found::below(started);
        // Withdraw the proof first: a stray's tripwire does not hold the watches, so they may close before it fires.
        if found.may_stray {
            self.withdraw_proof(Notice::Stray, member);
        }
        if self.lay_tripwires_for(&found.strays).is_err() || found.is_out_of_reach {
            self.withdraw_proof(Notice::OutOfReach, member);
        }
        self.pause = (self.pause * 2).min(PAUSE_MAX);
        self.next_look = now + self.pause.max(processor_time().saturating_sub(began) * PAUSE_FACTOR);
        self.next_look
    }

    fn lay_tripwires_for(&mut self, strays: &BTreeSet<Target>) -> io::Result<()> {
        // At each look, because a later process with the same number needs a tripwire of its own.
        self.strays.retain(|target, _| strays.contains(target) || !target.is_gone());
        let new: Vec<_> = strays.iter().filter(|target| !self.strays.contains_key(target)).collect();
        if new.is_empty() {
            return Ok(());
        }
        let mut laid = Ok(());
        for target in new {
            // The watches and the first tripwires take two places.
            if self.first.len() + self.strays.len() >= STRAYS_MAX + 2 {
                laid = Err(io::ErrorKind::QuotaExceeded.into());
                break;
            }
            match target.tripwire(&[]) {
                Ok(wire) => drop(self.strays.insert(*target, wire)),
                Err(error) if !target.is_gone() => laid = Err(error),
                Err(_) => {}
            }
        }
        let all: Vec<BorrowedFd<'_>> =
            self.first.iter().chain(self.strays.values()).map(AsFd::as_fd).collect();
        self.shelf.put(&all).and(laid)
    }

    /// Tells the member, once per `notice`, that a process may outlive both guardians. Marks the watches so
    /// that their close proves nothing.
    //= docs/protocol.md#fd-35
    fn withdraw_proof(&mut self, notice: Notice, member: &ToMember) {
        if !self.told.contains(&notice) {
            self.told.push(notice);
            // The member sees to later connections, but it may be frozen.
            self.mark_watches(CloseProves::Nothing);
            member.notify(notice);
        }
    }

    /// Closes the port and the watches, for both guardians. Call it when the program and all its descendants have ended.
    /// If the watches are shared with other programs, only the member knows when they count as proof again.
    pub(super) fn release(mut self, are_shared: bool) {
        self.stop_timer();
        if !self.told.is_empty() && !are_shared {
            self.mark_watches(CloseProves::ProgramEnded);
        }
        self.shelf.clear();
    }
}

/// What one look at the program's processes shows.
#[derive(Default)]
struct Found {
    /// What the first tripwires miss.
    strays: BTreeSet<Target>,
    /// Whether the first tripwires miss a process, or can't kill it at once.
    may_stray: bool,
    /// Whether a process belongs to a user that no tripwire may signal.
    is_out_of_reach: bool,
}

impl Found {
    fn below(Waiting { program, guardian }: Waiting) -> Self {
        let (Ok(processes), Some(own)) = (Roots::All.processes(), Stat::of(getpid())) else {
            return Self { may_stray: true, ..Self::default() };
        };
        let namespaces = procfs::numbers(&procfs::status(getpid()), "NSpid").len();
        let mut found = Self::default();
        for &pid in &processes {
            let (its, status) = (Stat::of(pid), procfs::status(pid));
            if procfs::has_ended(pid) {
                continue;
            }
            found.is_out_of_reach |= !can_reach(&status);
            // Process 1 of another PID namespace ignores a tripwire, and dies only with its parent.
            found.may_stray |= procfs::numbers(&status, "NSpid").len() > namespaces;
            let target = match its {
                Some(its) if its.is_in(guardian) || its.is_in(program) => continue,
                // Only descendants can be in a session that a descendant has made. Another group may be the caller's.
                Some(its)
                    if its.session != own.session || processes.iter().any(|leader| its.is_in(*leader)) =>
                {
                    (its.group != 0).then_some(Target::Group(its.group))
                }
                _ => None,
            };
            found.strays.insert(target.unwrap_or_else(|| Target::Process(pid.as_raw_pid())));
        }
        found.may_stray |= !found.strays.is_empty();
        found
    }
}

/// Whether a tripwire may kill the process with this `status`. Capabilities don't count: see `sigio_perm` in `fs/fcntl.c`.
fn can_reach(status: &str) -> bool {
    let ours = [getuid().as_raw(), geteuid().as_raw()];
    let is_ours =
        |users: &[u32]| matches!(users, [real, _, saved, ..] if ours.contains(real) || ours.contains(saved));
    is_ours(&procfs::numbers(status, "Uid")) || is_global_root()
}

/// Whether this process is root on the host, and not only in a user namespace.
pub(crate) fn is_global_root() -> bool {
    let is_identity = |map: String| map.split_ascii_whitespace().take(2).eq(["0", "0"]);
    geteuid().is_root() && std::fs::read_to_string("/proc/self/uid_map").map_or(true, is_identity)
}

fn processor_time() -> Duration {
    clock_gettime(ClockId::ThreadCPUTime).try_into().unwrap_or_default()
}

/// Tries a tripwire with a harmless signal. A sandbox may accept the calls and then send nothing.
///
/// Call it on the main thread, which gets the signal before `close` returns.
fn try_tripwire() -> io::Result<()> {
    let ((wire, peer), has_fired) = (UnixStream::pair()?, Arc::new(AtomicBool::new(false)));
    signal_hook::flag::register(SIGURG, Arc::clone(&has_fired))?;
    signal_on_hangup(peer.as_fd(), getpid().as_raw_pid(), SIGURG)?;
    drop(wire);
    if has_fired.load(Ordering::SeqCst) { Ok(()) } else { Err(io::Error::other("none arrives")) }
}

/// Tries a timer and a tripwire. Call it on the main thread.
///
/// # Errors
///
/// What does not work here.
pub(crate) fn try_out() -> Result<(), String> {
    let timer = KillTimer::new().and_then(|timer| timer.set(Duration::MAX));
    timer.map_err(|error| format!("no timer can be set ({error})"))?;
    try_tripwire().map_err(|error| format!("a socket can't send signals ({error})"))
}
