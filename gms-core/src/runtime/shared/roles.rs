//! The kernel timer behind [`RoleOptions::kill_if_late`](crate::RoleOptions::kill_if_late).
//!
//! When a *turn* (one term of owning a role) ends, the application must stop its work and drop the
//! turn before the next owner starts. A stuck process can't do that. So each member has one kernel
//! timer that sends SIGKILL, for which no thread of the process has to run.
//!
//! The timer is set to the earliest deadline of the guarded turns. For a running turn, that is the
//! end of the member's lease plus a grace period. Once a turn ends, its deadline is fixed.
//!
//! One protocol step can both renew the lease and end a turn, which must not gain time from the
//! renewal. So [`KillTimer::follow`] only records a renewal, and [`KillTimer::renew`] applies it
//! later.

use std::collections::BTreeMap;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError, mpsc};
use std::time::Duration;

use crate::clock;
use crate::member::MemberId;
use crate::model::small_map::SmallMap;
use crate::roles::OptionError;
use crate::time::Timestamp;

/// The lease under which turns run.
#[derive(Clone, Copy, Debug)]
pub(in crate::runtime) struct LeaseWindow {
    /// Identifies the lease by member id and lease number.
    pub(in crate::runtime) id: (MemberId, u64),
    pub(in crate::runtime) until: Timestamp,
    /// How long the application has to drop a turn that has ended.
    pub(in crate::runtime) grace: Duration,
}

/// Says whether a turn has ended for another reason than its lease.
type IsOver = Box<dyn Fn() -> bool + Send>;

#[derive(Default)]
struct TimerState {
    lease: Option<LeaseWindow>,
    /// The lease's new end, after a renewal that is not applied yet.
    renewed_until: Option<Timestamp>,
    /// The running turns, by guard number. They share one deadline, so a renewal takes constant
    /// time.
    running: BTreeMap<u64, IsOver>,
    /// The turns that have ended but are not dropped yet, each with its deadline.
    ended: SmallMap<u64, Timestamp>,
    guards: u64,
    /// What the kernel's timer is set to.
    armed: Option<Timestamp>,
    has_thread: bool,
}

impl TimerState {
    fn deadline(&self) -> Option<Timestamp> {
        let lease = self.lease.filter(|it| !self.running.is_empty() && it.until < Timestamp::FAR_FUTURE);
        self.ended.values().copied().chain(lease.map(|it| it.until + it.grace)).min()
    }

    /// Marks the running turns that `pick` selects as ended, which freezes their deadline.
    fn end(&mut self, pick: impl Fn(&IsOver) -> bool) {
        let Some(lease) = self.lease else { return };
        // The event loop may report an expired lease late. Count the grace period from the expiry
        // then, because the next owner does not wait for our loop.
        let deadline = lease.until.min(clock::now()) + lease.grace;
        let over = self.running.extract_if(.., |_, is_over| pick(is_over));
        self.ended.extend(over.map(|(guard, _)| (guard, deadline)));
    }
}

#[derive(Default)]
struct SharedTimer {
    state: Mutex<TimerState>,
    changed: Condvar,
}

impl std::fmt::Debug for SharedTimer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SharedTimer").field("armed", &self.lock().armed).finish_non_exhaustive()
    }
}

impl SharedTimer {
    fn lock(&self) -> MutexGuard<'_, TimerState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns once the kernel has the deadline that follows from `state`.
    fn arm(&self, state: MutexGuard<'_, TimerState>) {
        let is_behind = |state: &mut TimerState| state.has_thread && state.armed != state.deadline();
        if state.armed != state.deadline() {
            self.changed.notify_all();
            drop(self.changed.wait_while(state, is_behind));
        }
    }

    /// Runs the thread that owns the timer, and applies each new deadline.
    ///
    /// Safe code can't send a timer to another thread. The event loop can't own it either: a turn
    /// can outlive the loop, and dropping a turn must not wait for it.
    fn serve(&self, mut set: impl FnMut(Option<Timestamp>)) {
        let mut state = self.lock();
        while state.has_thread {
            let deadline = state.deadline();
            if state.armed != deadline {
                set(deadline);
                state.armed = deadline;
                self.changed.notify_all();
            }
            state = self.changed.wait(state).unwrap_or_else(PoisonError::into_inner);
        }
    }
}

/// A member's timer. It costs nothing until [`KillTimer::start`].
#[derive(Debug, Default)]
pub(in crate::runtime) struct KillTimer(Arc<SharedTimer>);

impl KillTimer {
    /// Creates the kernel's timer, unless that is done.
    pub(in crate::runtime) fn start(&self) -> Result<(), OptionError> {
        let mut state = self.0.lock();
        if state.has_thread {
            return Ok(());
        }
        let (inner, (sender, created)) = (Arc::clone(&self.0), mpsc::channel());
        let run = move || match crate::platform::kill_timer() {
            Ok(set) => sender.send(Ok(())).map(|()| inner.serve(set)),
            Err(why) => sender.send(Err(why)),
        };
        let thread = std::thread::Builder::new().name("gms-kill-timer".into()).spawn(run);
        thread.map_err(|error| OptionError::CannotKill(format!("the system gives no thread: {error}")))?;
        created.recv().expect("the thread answers first of all").map_err(OptionError::CannotKill)?;
        state.has_thread = true;
        Ok(())
    }

    /// Guards a turn that started under the lease `id`. Returns `None` if it has ended already.
    pub(in crate::runtime) fn guard(&self, id: (MemberId, u64), is_over: IsOver) -> Option<Guard> {
        let mut state = self.0.lock();
        let is_covered = state.lease.is_some_and(|lease| lease.id == id && clock::now() < lease.until);
        if !is_covered || is_over() {
            return None;
        }
        state.guards += 1;
        let number = state.guards;
        state.running.insert(number, is_over);
        self.0.arm(state);
        Some(Guard { timer: Arc::clone(&self.0), number })
    }

    /// Follows the member's lease. A renewal waits for [`Self::renew`], because the same step may
    /// have ended a turn.
    pub(in crate::runtime) fn follow(&self, mut lease: Option<LeaseWindow>) {
        let mut state = self.0.lock();
        state.renewed_until = lease.map(|new| new.until);
        match (state.lease, &mut lease) {
            // The same lease: apply an earlier end at once, but leave a later one to `renew`.
            (Some(old), Some(new)) if old.id == new.id => new.until = new.until.min(old.until),
            // The lease is gone or replaced, which ends every turn that ran under it.
            _ => state.end(|_| true),
        }
        state.lease = lease;
        self.0.arm(state);
    }

    /// Applies the last renewal to the running turns. Call it after the application's turns are
    /// updated.
    pub(in crate::runtime) fn renew(&self, have_turns_changed: bool) {
        let mut state = self.0.lock();
        if have_turns_changed {
            state.end(|is_over| is_over());
        }
        if let (Some(until), Some(lease)) = (state.renewed_until.take(), &mut state.lease) {
            lease.until = until;
        }
        self.0.arm(state);
    }
}

impl Drop for KillTimer {
    fn drop(&mut self) {
        self.0.lock().has_thread = false;
        self.0.changed.notify_all();
    }
}

/// Keeps one turn on the timer. Once it is dropped, that turn can no longer kill the process.
#[derive(Debug)]
pub(in crate::runtime) struct Guard {
    timer: Arc<SharedTimer>,
    number: u64,
}

impl Drop for Guard {
    fn drop(&mut self) {
        let mut state = self.timer.lock();
        state.running.remove(&self.number);
        state.ended.remove(&self.number);
        self.timer.arm(state);
    }
}
