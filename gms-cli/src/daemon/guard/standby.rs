//! Starts a job's processes before this host owns the job, so that a takeover costs only one `exec`.
//!
//! They are two nested *guardians*, which will stop the program when its time is over, and a process that
//! blocks on a socket, the *gate*, until it may become the program. A run calls `prepare`, then `permit` to
//! give the guardians their deadlines, and then `take`.

use std::convert::Infallible;
use std::io;
use std::os::fd::AsFd;
use std::process::ExitStatus;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};
use tokio::process::{Child, Command};
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

use super::capture::{Capture, Outlet, Pipes, Tail};
use super::descriptors::Shelf;
use super::exit_notice::ExitNotice;
use super::gate::{Gate, Waiting};
use super::link::{self, Notice, Permission, ToGuardian};
use super::program::Program;
use super::tree::{self, Tree};
use super::{guardian, linger, split};
use crate::daemon::logging::{Labels, Quota};
use crate::exit::PANICKED;

/// The pause between a run and the next guardians' start. The handover needs the processor first.
const START_AFTER: Duration = Duration::from_millis(20);
/// Pause before guardians are replaced that ended without a run.
const RESTART_AFTER: Duration = Duration::from_secs(1);
/// Guardians that take longer to end are frozen, and would keep the member's port.
const EXIT_MAX: Duration = Duration::from_secs(1);

/// How long guardians that are slow to start keep others waiting.
const START_MAX: Duration = Duration::from_secs(1);
/// How long the first and the second guardians may take to start. The first may be frozen. If the second are slow
/// too, the host is more likely busy.
const START_LIMITS: [Duration; 2] = [Duration::from_secs(2), Duration::from_secs(30)];

/// Limits how many runs of a crontab start their guardians at once. Each start blocks the thread that renews
/// all permissions.
static STARTS: Semaphore = Semaphore::const_new(4);

/// Both guardians of one run, and below them the process that becomes the program.
pub(super) struct Guardians {
    pub(super) outer: Child,
    /// Finds and kills the run's processes if the guardians fail to.
    pub(super) tree: Tree,
    /// The sockets to the inner guardian and to the outer one. They carry *permissions*, the program's deadlines.
    pub(super) links: [ToGuardian; 2],
    /// Delivers the program's exit code.
    pub(super) exit_notice: ExitNotice,
    /// The output pipes of a scheduled run, until it takes them.
    pub(super) pipes: Option<Pipes>,
}

impl Guardians {
    fn start(job: &Program) -> io::Result<(Self, Gate)> {
        let (links, exit_notice) = ([ToGuardian::new()?, ToGuardian::new()?], ExitNotice::new()?);
        links.iter().try_for_each(|link| link.permit(Permission::STANDBY))?;
        let (pipes, outputs) = job.captures_output.then(Pipes::new).transpose()?.unzip();
        let (gate, far_gate) =
            Gate::new(job.caller.passes_input, &outputs.unwrap_or_default(), job.caller.group)?;
        let [inner, outer] = links.each_ref().map(ToGuardian::far_end);
        // The guardians keep the member's port and its peers' connections (`watches`) open through a shelf, a
        // socket queue of descriptors. The connections close last: a peer that sees one end must find the port
        // closed.
        let held = pipes.iter().flat_map(Pipes::ends).chain(job.sockets.iter().map(AsFd::as_fd));
        let held: Vec<_> = held.chain([job.watches.as_fd()]).collect();
        let held = Shelf::new(&held)?;
        let mut tree = if job.caller.is_client || job.caller.group.is_some() {
            Tree::of_any_group()
        } else {
            Tree::of_member()
        };
        let mut command = split::command(&job.words, [far_gate.as_fd(), inner, outer], &exit_notice, &held)?;
        for variable in &job.withheld {
            command.env_remove(variable);
        }
        let realtime = job.realtime.then_some((guardian::REALTIME, "1"));
        let linger = (!job.linger.is_zero()).then(|| (linger::LIMIT, job.linger.as_millis().to_string()));
        let only_work = (!job.counts_daemons).then_some((linger::ONLY_WORK, "1"));
        let shared = job.is_one_of_many.then_some((guardian::SHARED, "1"));
        let outer = Command::from(command)
            .env("GMS_ROLE", &job.role)
            .envs(realtime)
            .envs(linger)
            .envs(only_work)
            .envs(shared)
            .spawn()?;
        // A crontab's jobs share this process, and the cleanup of one must not kill another's guardian.
        if job.is_one_of_many
            && let Some(pid) = outer.id().and_then(|id| Pid::from_raw(id.cast_signed()))
        {
            tree.set_apart(pid);
        }
        Ok((Self { outer, tree, links, exit_notice, pipes }, gate))
    }

    /// Waits until both have said that they are ready. Returns what they said before that.
    async fn ready(&self) -> Vec<Notice> {
        let mut notices = Vec::new();
        for link in &self.links {
            loop {
                match link.take_notice() {
                    Some(Notice::Ready) => break,
                    Some(notice) => notices.push(notice),
                    None => link.news().await,
                }
            }
        }
        notices
    }

    /// For the inner one and the outer one: whether it was frozen until its timer ran out.
    pub(super) fn missed_renewals(&self) -> [bool; 2] {
        self.links.each_ref().map(|link| link::has_missed_renewal(link.far_end()))
    }

    /// Resumes a guardian that a signal has stopped, before its timer kills it.
    pub(super) fn resume(&self, inner: Pid) {
        let outer = self.outer.id().and_then(|id| Pid::from_raw(id.cast_signed()));
        for (pid, link) in [Some(inner), outer].into_iter().zip(&self.links) {
            // The number of a dead guardian may be another process's by now.
            if let Some(pid) = pid.filter(|pid| link.has_unread() && tree::is_guardian(*pid)) {
                let _ = kill_process(pid, Signal::CONT);
            }
        }
    }

    /// Whether the inner guardian has outlived the outer one, which makes it a child of this process.
    pub(super) fn is_left(inner: Pid) -> bool {
        let look = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
        matches!(waitid(WaitId::Pid(inner), look), Ok(None))
    }

    /// Kills the run's remaining processes, unless the outer guardian's `status` shows that it saw them end.
    pub(super) async fn clean_up(&mut self, status: &io::Result<ExitStatus>) {
        let has_exited_normally =
            status.as_ref().is_ok_and(|status| status.code().is_some_and(|code| code != PANICKED));
        if !has_exited_normally {
            self.tree.end().await;
        }
    }
}

/// The guardians of the next run, or those of the last one until they have ended.
#[derive(Default)]
pub(crate) struct Standby {
    guardians: Option<Guardians>,
    /// `None` once a run has taken it.
    gate: Option<Gate>,
    /// The output of the last run, if that was a scheduled one.
    pub(crate) capture: Option<Capture>,
    /// How much output the job may still send to journald. All its runs share it.
    journal_quota: Arc<Mutex<Quota>>,
    /// Whether the log has said that a run of the job has left a daemon.
    pub(super) has_warned_of_daemons: bool,
}

impl Standby {
    /// Keeps guardians ready for as long as it is polled.
    pub(crate) async fn keep_ready(&mut self, job: &Program) -> Infallible {
        sleep(START_AFTER).await;
        loop {
            // The run tries again, and reports the error.
            if self.prepare(job).await.is_ok()
                && let Some(guardians) = &mut self.guardians
            {
                let _ = guardians.outer.wait().await;
            }
            self.dismiss().await;
            sleep(RESTART_AFTER).await;
        }
    }

    /// Ends the guardians, and then waits forever. It is the counterpart of [`Self::keep_ready`].
    pub(crate) async fn rest(&mut self) -> Infallible {
        self.dismiss().await;
        std::future::pending().await
    }

    /// Starts guardians without waiting for them, so that they get ready while the cluster decides on a lock.
    pub(crate) fn start(job: &Program) -> io::Result<Self> {
        let (guardians, gate) = Guardians::start(job)?;
        Ok(Self { guardians: Some(guardians), gate: Some(gate), ..Self::default() })
    }

    /// Waits until only the gate holds the program back. Starts guardians unless unused ones are alive.
    pub(super) async fn prepare(&mut self, job: &Program) -> io::Result<Waiting> {
        // A guardian that freezes as it starts has no timer yet, and would hold the turn for ever.
        for limit in START_LIMITS {
            let gate = self.ensure_started(job).await?;
            if let Ok(reached) = timeout(limit, gate.reached()).await {
                let waiting = reached?;
                self.guardians.iter().for_each(|guardians| guardians.tree.add_guardian(waiting.guardian));
                return Ok(waiting);
            }
            self.kill().await;
        }
        Err(io::Error::other("its guardians did not start in time"))
    }

    async fn ensure_started(&mut self, job: &Program) -> io::Result<&mut Gate> {
        let is_alive = self.guardians.as_mut().is_some_and(|all| matches!(all.outer.try_wait(), Ok(None)));
        if !is_alive || self.gate.is_none() {
            self.dismiss().await;
            let _permit = STARTS.acquire().await;
            let (guardians, gate) = Guardians::start(job)?;
            self.guardians = Some(guardians);
            // This wait only holds the permit. The caller gets the result.
            let _ = timeout(START_MAX, self.gate.insert(gate).reached()).await;
        }
        Ok(self.gate.as_mut().expect("it has been started"))
    }

    /// Ends guardians that may be frozen.
    async fn kill(&mut self) {
        if let Some(guardians) = &mut self.guardians {
            let _ = guardians.outer.start_kill();
        }
        self.dismiss().await;
    }

    /// Gives the prepared guardians their first permission, and returns their notices once they have set their timers.
    /// A guardian that froze without a timer would keep the kernel from stepping in, so it is replaced.
    /// Returns `None` in that case, and the caller prepares new guardians.
    pub(super) async fn permit(
        &mut self,
        permission: Permission,
        patience: Duration,
    ) -> io::Result<Option<Vec<Notice>>> {
        let guardians = self.guardians.as_mut().expect("they are prepared");
        guardians.links.iter().try_for_each(|link| link.permit(permission))?;
        if let Ok(notices) = timeout(patience, guardians.ready()).await {
            return Ok(Some(notices));
        }
        self.kill().await;
        Ok(None)
    }

    /// Hands what [`Self::prepare`] has started to one run.
    pub(super) fn take(&mut self, job: &Program, output: &Tail) -> io::Result<(&mut Guardians, Gate)> {
        let (guardians, gate) = self.guardians.as_mut().zip(self.gate.take()).expect("they are prepared");
        let labels = job.labels_output.then(|| Labels::new(&job.role));
        let capture = |pipes| Capture::start(pipes, labels, Outlet::new(&job.role, &self.journal_quota));
        self.capture = guardians.pipes.take().map(capture).transpose()?;
        self.capture.iter().for_each(|capture| output.attach(capture));
        Ok((guardians, gate))
    }

    /// Ends guardians whose program has ended or never started.
    pub(crate) async fn dismiss(&mut self) {
        let is_unused = self.gate.take().is_some();
        if let Some(guardians) = &mut self.guardians {
            if is_unused {
                guardians.tree.limit_to_standby();
            }
            let status = timeout(EXIT_MAX, guardians.outer.wait()).await;
            guardians.clean_up(&status.unwrap_or_else(|elapsed| Err(elapsed.into()))).await;
        }
        self.guardians = None;
    }
}
