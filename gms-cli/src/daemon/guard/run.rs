//! The supervisor's side of one run: starts a job's program, and lets it run while this host owns the job.
//!
//! That ownership, the *turn*, runs out unless the cluster renews it. The program must end first, even
//! if this process freezes. So two other processes, the *guardians*, send the signals. This module keeps
//! sending them a *permission*: the times for SIGTERM and SIGKILL, just before the turn's current end.
//! To stop the program sooner, it sends earlier times. It kills the program itself only if the
//! guardians fail to.
//!
//! The parent module has a drawing of the processes. T, or `t`, is the member timeout.

use std::io;
use std::os::unix::process::ExitStatusExt as _;
use std::pin::pin;
use std::process::ExitStatus;
use std::sync::Once;
use std::time::Duration;

use gms_core::{Timestamp, clock};
use gms_worker::{Ended, JobInput};
use signal_hook::consts::SIGKILL;
use tokio::time::sleep;

use super::backstop::STRAYS_MAX;
use super::gate::Waiting;
use super::link::{Notice, Permission, ToGuardian};
use super::program::{Program, Terms};
use super::standby::{Guardians, Standby};
use super::watches::CloseProves;
use super::{guardian, reach};

/// Shortest pause between two permissions.
const PAUSE_MIN: Duration = Duration::from_millis(1);
/// The shortest wait for guardians to confirm a run's first permission, before new ones replace them.
/// On a busy host, new ones would be no faster.
const READY_MIN: Duration = Duration::from_millis(100);

/// These two warnings would repeat in every run, so this process logs each only once.
static NO_BACKSTOP: Once = Once::new();
static OUT_OF_REACH: Once = Once::new();

/// Runs the program until it exits, the turn runs out, `--run-timeout` passes, or `stop_requested` completes to
/// request a stop. Returns when the program and all its descendants have ended.
pub(crate) async fn once(
    job: &Program,
    standby: &mut Standby,
    turn: &Terms,
    stop_requested: impl Future<Output = ()>,
) -> io::Result<Ended> {
    let (t, mut stop_requested) = (turn.member_timeout, pin!(stop_requested));
    let (mut run, permission) = loop {
        let waiting = tokio::select! {
            biased;
            () = &mut stop_requested => return Ok(Ended::NotStarted),
            prepared = standby.prepare(job) => prepared?,
        };
        // SIGTERM is due when T/5 is left. Wait for a renewal, or the program would get it as it starts.
        while (turn.remaining)() <= t / 4 {
            tokio::select! {
                () = &mut stop_requested => return Ok(Ended::NotStarted),
                () = sleep(t / 100) => {}
            }
        }
        let mut run = Run::new(job, turn, waiting);
        let (_, permission) = run.permission();
        // Idle guardians have no deadline, so both must confirm this one before the program starts.
        // If they are too slow, `permit` ends them, and the next round starts new ones.
        if let Some(notices) = standby.permit(permission, (t / 10).max(READY_MIN)).await? {
            notices.into_iter().for_each(|notice| run.note(notice));
            break (run, permission);
        }
    };
    let (guardians, mut gate) = standby.take(job, &turn.output)?;
    if job.caller.group.is_some() {
        // To use the terminal, the program joins our own process group, which must not be killed whole.
        // A child that no guardian has seen could thus outlive us all. So the cluster must not take the
        // close of our connections as proof that the program has ended.
        job.watches.mark(CloseProves::Nothing);
    }
    job.watches.begin_run();
    gate.launch = turn.launch.clone();
    job.caller.set_program(Some(run.started));
    let own = [("GMS_TOKEN", turn.token.to_string()), ("GMS_MEMBER_TIMEOUT_MS", t.as_millis().to_string())];
    // Opening the gate tells the waiting process to `exec` the program. After an error the program may
    // or may not run. The guardians report its end in both cases.
    let gate = gate
        .open(permission, run.has_tripwire, &[&own[..], &turn.variables].concat())
        .await
        .ok()
        .map(|()| gate);
    let ended = run.follow(guardians, permission, stop_requested).await;
    job.caller.set_program(None);
    job.watches.end_run();
    if run.had_daemons && !std::mem::replace(&mut standby.has_warned_of_daemons, true) {
        tracing::warn!(
            role = job.role,
            "the program left a daemon, which gms stopped: if that has work to do, keep it in the foreground, \
             or set wait-for-background=true"
        );
    }
    let ended = run.conclude(ended);
    // The waiting process refuses to start the program if SIGTERM is already due when it wakes.
    if gate.is_some_and(|gate| gate.was_missed()) { Ok(Ended::NotStarted) } else { ended }
}

/// What the supervisor tracks during a run, to compute permissions and to say why the run ended.
struct Run<'a> {
    job: &'a Program,
    turn: &'a Terms,
    t: Duration,
    /// The pids of the program and the inner guardian.
    started: Waiting,
    /// Whether the kernel will kill the program's process group once both guardians are dead.
    has_tripwire: bool,
    /// When the guardians' kernel timers will kill them, according to the last permission.
    deadline: Timestamp,
    /// Whether we ever made a permission after the previous one's deadline had passed.
    has_missed_deadline: bool,
    /// When we began to stop the program. A later renewal of the turn does not undo that.
    stop_began: Option<Timestamp>,
    /// Why the program was stopped, if its turn ran out of time.
    lapse: Option<&'static str>,
    /// When `wake_up` last ran.
    woke_at: Timestamp,
    /// When this thread last woke up far too late.
    stalled_at: Option<Timestamp>,
    /// Whether `--run-timeout` caused the stop.
    timed_out: bool,
    /// Whether a guardian had to end processes that outlived the program's main process.
    had_leftovers: bool,
    /// Whether it had to end daemons, which don't count as such.
    had_daemons: bool,
}

impl<'a> Run<'a> {
    fn new(job: &'a Program, turn: &'a Terms, started: Waiting) -> Self {
        let t = turn.member_timeout;
        Self {
            job,
            turn,
            t,
            started,
            has_tripwire: true,
            deadline: Timestamp::FAR_FUTURE,
            has_missed_deadline: false,
            stop_began: None,
            lapse: None,
            woke_at: clock::now(),
            stalled_at: None,
            timed_out: false,
            had_leftovers: false,
            had_daemons: false,
        }
    }

    /// Sends the guardians new permissions until the program has ended, and returns why it ended.
    /// They already have the `first`.
    async fn follow(
        &mut self,
        guardians: &mut Guardians,
        first: Permission,
        mut stop_requested: impl Future<Output = ()> + Unpin,
    ) -> io::Result<Ended> {
        let (job, t, inner) = (self.job, self.t, self.started.guardian);
        let mut check = pin!(reach::check(guardians.tree.roots(), t, self.turn));
        let mut time_is_up = pin!(sleep(job.run_timeout.unwrap_or(Duration::MAX)));
        let (mut now, mut permission) = (clock::now(), first);
        let mut overdue_at = None;
        let (mut outer_status, mut outer_was_frozen) = (None, false);
        let (code, is_program_code) = loop {
            if now >= permission.kill_at {
                overdue_at.get_or_insert(now + t / 20);
            }
            if overdue_at.is_some_and(|at| now >= at) {
                // SIGKILL was due T/20 ago, and no guardian has reported the end. Both may be frozen.
                guardians.tree.kill();
            }
            tokio::select! {
                biased;
                code = guardians.exit_notice.take() => break (code, true),
                status = guardians.outer.wait(), if outer_status.is_none() => {
                    (outer_status, outer_was_frozen) = (Some(status), guardians.missed_renewals()[1]);
                }
                () = &mut stop_requested, if self.stop_began.is_none() => {
                    // If the turn is running out, record that as the cause: a guardian's report may come later.
                    if (self.turn.remaining)() <= t / 5 {
                        self.stop_for_lapse();
                    }
                    self.stop_began.get_or_insert_with(clock::now);
                }
                () = &mut time_is_up, if self.stop_began.is_none() => {
                    // After a stall, the runtime may not know yet that the program has ended.
                    if let Some(code) = guardians.exit_notice.try_take() {
                        break (code, true);
                    }
                    tracing::warn!(role = job.role, "the run has reached --run-timeout: gms stops the program");
                    (self.stop_began, self.timed_out) = (Some(clock::now()), true);
                }
                never = &mut check => match never {},
                () = guardians.links[0].news() => {}
                () = guardians.links[1].news() => {}
                // A guardian that has left a permission unread for a whole pause may need SIGCONT.
                () = sleep(pause(permission, now, t)) => guardians.resume(inner),
            }
            // The run ends with the outer guardian, unless that was frozen and its timer killed it.
            // In that case a living inner guardian goes on alone.
            if let Some(status) = outer_status.take_if(|_| !(outer_was_frozen && Guardians::is_left(inner))) {
                break self.end_without_guardians(guardians, status).await?;
            }
            self.take_notices(&guardians.links);
            (now, permission) = self.permission();
            // A failed send is safe: the guardian stops the program at the times that it already has.
            guardians.links.iter().for_each(|link| drop(link.permit(permission)));
        };
        self.take_notices(&guardians.links);
        Ok(match self.stop_began {
            Some(_) if self.timed_out => Ended::TimedOut,
            Some(_) => Ended::Told(code),
            None if is_program_code => Ended::ByItself(code),
            None => Ended::WithGuardian(code),
        })
    }

    /// Reports a lapse and killed work. Returns how the run has `ended`, in view of the latter.
    fn conclude(&self, ended: io::Result<Ended>) -> io::Result<Ended> {
        if let Some(why) = self.lapse {
            (self.turn.tell)(JobInput::Lapsed(why));
        }
        if !self.had_leftovers {
            return ended;
        }
        (self.turn.tell)(JobInput::Daemonized);
        if matches!(ended, Ok(Ended::ByItself(_))) {
            tracing::warn!(
                role = self.job.role,
                "the program left processes in the background, which gms killed: keep it in the foreground"
            );
        }
        Ok(match ended? {
            Ended::ByItself(0) => Ended::ByItself(self.job.killed_work_code),
            Ended::Told(0) => Ended::Told(self.job.killed_work_code),
            other => other,
        })
    }

    /// Kills any process that remains after the outer guardian has exited with `status`. Returns an exit
    /// code, and whether that is the program's rather than the guardian's.
    async fn end_without_guardians(
        &mut self,
        guardians: &mut Guardians,
        status: io::Result<ExitStatus>,
    ) -> io::Result<(i32, bool)> {
        let (now, program_code) = (clock::now(), guardians.exit_notice.try_take());
        guardians.clean_up(&status).await;
        let status = status?;
        let were_frozen =
            self.has_missed_deadline || now >= self.deadline || guardians.missed_renewals() == [true; 2];
        if program_code.is_none() && were_frozen && status.signal() == Some(SIGKILL) {
            tracing::warn!(
                role = self.job.role,
                "gms was frozen or starved until the program's time ran out, so the kernel killed the program"
            );
            // Report a stop by gms, so that the program is not blamed for a crash.
            self.stop_for_lapse();
        }
        Ok((program_code.unwrap_or_else(|| guardian::code_of(status)), program_code.is_some()))
    }

    /// Makes a permission: SIGTERM T/5 before the turn ends, SIGKILL T/10 before, and the kernel's deadline T/20 before.
    /// Returns the current time and the permission.
    fn permission(&mut self) -> (Timestamp, Permission) {
        // Read the clock first. In the other order, a freeze between these lines would postpone the signals.
        let now = self.wake_up();
        let remaining = (self.turn.remaining)();
        let [term_at, kill_at] = [5, 10].map(|part| now + remaining.saturating_sub(self.t / part));
        // A turn can end without warning. Even then the guardians get their time before the kernel kills them.
        let deadline = kill_at + self.t / 20;
        let old_deadline = std::mem::replace(&mut self.deadline, deadline);
        self.has_missed_deadline |= now >= old_deadline;
        let whole =
            Permission { program: Some(self.started.program), term_at, kill_at, deadline, old_deadline };
        let permission = self.stop_began.map_or(whole, |began| Permission {
            term_at: began,
            kill_at: kill_at.min(began + self.job.stop_timeout),
            ..whole
        });
        if now >= kill_at {
            // A guardian normally reports that it stops the program, but a frozen one can't.
            self.stop_for_lapse();
        }
        (now, permission)
    }

    /// Notes that the turn ran out of time, unless the program was being stopped anyway.
    fn stop_for_lapse(&mut self) {
        if self.stop_began.is_none() {
            let now = self.wake_up();
            let was_starved = self.stalled_at.is_some_and(|at| now.since(at) <= self.t);
            let why = if was_starved { "gms got no CPU time" } else { "the cluster did not renew it" };
            (self.stop_began, self.lapse) = (Some(now), Some(why));
        }
    }

    /// Returns the time. `follow` sleeps for at most T/20, so a gap of over T/5 since the last call is
    /// recorded as a stall.
    fn wake_up(&mut self) -> Timestamp {
        let now = clock::now();
        if now.since(std::mem::replace(&mut self.woke_at, now)) > self.t / 5 {
            self.stalled_at = Some(now);
        }
        now
    }

    fn take_notices(&mut self, links: &[ToGuardian]) {
        for link in links {
            std::iter::from_fn(|| link.take_notice()).for_each(|notice| self.note(notice));
        }
    }

    /// Acts on one report from a guardian.
    fn note(&mut self, notice: Notice) {
        if matches!(notice, Notice::NoTripwire | Notice::Stray | Notice::OutOfReach) {
            // A process might now outlive both guardians, so our death no longer proves the program's end.
            self.job.watches.mark(CloseProves::Nothing);
        }
        self.has_tripwire &= notice != Notice::NoTripwire;
        self.had_leftovers |= notice == Notice::Leftovers;
        self.had_daemons |= notice == Notice::Daemons;
        match notice {
            Notice::NoTimer | Notice::NoTripwire => NO_BACKSTOP.call_once(|| {
                tracing::warn!("this system sets no deadline for the program, so a frozen gms can't stop it: see gms doctor");
            }),
            Notice::OutOfReach => OUT_OF_REACH.call_once(|| {
                tracing::warn!(
                    "the kernel's deadline misses a process of the program, so a frozen gms can't stop it: \
                     run gms as that process's user, and start at most {STRAYS_MAX} process groups"
                );
            }),
            // A guardian is already stopping the program. Finish that, even if the turn is renewed now.
            Notice::Stop if self.stop_began.is_none() => {
                tracing::warn!(role = self.job.role, "the lease was not renewed in time: gms stops the program");
                self.stop_for_lapse();
            }
            Notice::Ready | Notice::Stray | Notice::Stop | Notice::Leftovers | Notice::Daemons => {}
        }
    }
}

/// How long to wait before sending the next permission. The pause shrinks as a signal comes closer, so that
/// a late renewal of the turn still reaches the guardians before they send it.
fn pause(permission: Permission, now: Timestamp, t: Duration) -> Duration {
    let next_signal = [permission.term_at, permission.kill_at].into_iter().find(|at| *at > now);
    next_signal.map_or(Duration::MAX, |at| at.since(now) / 4).min(t / 20).max(PAUSE_MIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_renewal_comes_before_the_signal() {
        let (t, at) = (Duration::from_secs(5), Timestamp::from_millis);
        let permission = Permission { term_at: at(4000), kill_at: at(4500), ..Permission::NONE };
        for (times, signal) in [(0..3999, permission.term_at), (4000..4499, permission.kill_at)] {
            for now in times.map(at) {
                assert!(now + pause(permission, now, t) < signal, "{now:?}");
            }
        }
        assert_eq!(pause(permission, at(2500), t), t / 20, "a healthy member is in no hurry");
    }
}
