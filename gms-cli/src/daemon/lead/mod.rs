//! `gms lead`: runs a program on exactly one of the members that say so.
//!
//! ```text
//!   gms lead ──► outer guardian ──► inner guardian ──► program
//!       └────────────────┴──(until when the program may run)
//! ```
//!
//! Each of the first three may be killed or frozen at any moment, and others then take the role over. Each ends the program and all
//! that this has started when the time is over, so two of the three may fail. The guardians also keep the member's port and its
//! watch connections open until the program has ended: only their end proves to the others that the role is free.
//!
//! If all three fail, the kernel kills the program: see [`backstop`].
//!
//! All of these processes start before the turn does. The last one waits at a gate, and then becomes the program.
//!
//! In `gms lead --at` and `gms lock`, a [`client`] takes the member's place, and the guardians keep its proof open.
//!
//! `gms cron` supervises a [`fleet`] of jobs in the same way. Their guardians start shortly before each run.

mod attempt;
mod backoff;
mod backstop;
mod caller;
mod candidate;
mod capture;
mod cgroup;
mod claimant;
pub(crate) mod client;
mod condition;
mod descriptors;
mod exit_notice;
mod fleet;
mod gate;
mod guardian;
mod handling;
mod health;
mod holder;
mod job;
mod journal;
mod link;
mod mail;
mod notices;
mod orphans;
mod procfs;
mod reach;
mod run;
mod scheduler;
mod standby;
mod supervisor;
mod task;
mod thrift;
mod tree;
mod watches;

use std::io;
use std::sync::{Arc, mpsc};

use gms_core::{Gms, RoleError};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::oneshot;

use super::realtime;
use crate::exit::Failure;

pub(crate) use backstop::{is_global_root, try_out as try_backstop};
use caller::Caller;
use candidate::Candidate;
pub(crate) use candidate::keep_runs_in;
pub(crate) use guardian::{command as guard, own_args as guard_args};
use health::Checker;
pub(crate) use job::Job;
pub(crate) use orphans::reap_after_hooks;
use standby::Standby;
use supervisor::supervise;
pub(crate) use task::{Account, Identity, Roster, Task};
pub(crate) use watches::Watches;

/// The thread that runs the program whenever this member owns the role.
#[derive(Debug)]
pub(crate) struct Lead {
    caller: Arc<Caller>,
    task: Option<oneshot::Receiver<Option<i32>>>,
    code: Option<i32>,
}

impl Lead {
    /// Makes the member a candidate for the role. Returns `None` if the member has stopped already.
    ///
    /// # Errors
    ///
    /// The role's name is none, or no thread can start.
    pub(crate) fn start(gms: &Gms, job: Job) -> Result<Option<Self>, Failure> {
        let role = match gms.role_with(job.role.clone(), job.role_options()) {
            // A cluster can refuse a member that soon. Its reason must decide the exit code.
            Err(RoleError::Stopped) => return Ok(None),
            role => role.map_err(|error| Failure::usage(error.to_string()))?,
        };
        job.condition.report_to(role.reporter());
        tree::adopt_orphans();
        let checker = Checker::start(&job).map_err(no_thread)?;
        let (gms, caller) = (gms.clone(), Arc::clone(&job.caller));
        let task = on_own_thread("gms-lead", async move {
            let _own = candidate::own_role(&job.role);
            if job.realtime {
                // The member has warned already if the system refuses.
                let _ = realtime::raise_this_thread(realtime::Priority::Supervisor);
            }
            let mut standby = Standby::default();
            let code = supervise_all(&job, &mut standby, Candidate::Member(&gms, role)).await;
            tokio::join!(standby.dismiss(), checker.stop());
            if code.is_some() && !job.caller.is_stopped() {
                gms.leave().await;
            }
            code
        });
        Ok(Some(Self { caller, task: Some(task.map_err(no_thread)?), code: None }))
    }

    /// Ends the program, and waits until it has ended. Returns its exit code if the member is to end with it.
    pub(crate) async fn stop(&mut self) -> Option<i32> {
        self.caller.stop();
        if let Some(task) = self.task.take() {
            self.code = task.await.ok().flatten();
        }
        self.code
    }
}

impl Job {
    /// Whether it stands for all lines of a crontab.
    pub(crate) const fn is_crontab(&self) -> bool {
        self.rosters.is_some()
    }
}

/// Runs the job, or the jobs of its crontab.
async fn supervise_all(job: &Job, standby: &mut Standby, candidate: Candidate<'_>) -> Option<i32> {
    let Some(rosters) = job.rosters.clone() else { return supervise(job, standby, candidate).await };
    fleet::run(job, rosters, candidate).await;
    None
}

pub(crate) fn no_thread(error: io::Error) -> Failure {
    Failure::fault(format!("no thread can be started ({error}): raise this process's limits"))
}

/// On a shared thread, the start of a hook or a health check could hold up a permission until the guardians stop the job.
fn on_own_thread<T: Send + 'static>(
    name: &str,
    task: impl Future<Output = T> + Send + 'static,
) -> io::Result<oneshot::Receiver<T>> {
    let (done, result) = oneshot::channel();
    let (hand_over, handed) = mpsc::channel::<Runtime>();
    let run = move || handed.recv().map(|runtime| drop(done.send(runtime.block_on(task))));
    std::thread::Builder::new().name(name.into()).spawn(run)?;
    // The thread comes first: dropping a runtime here, inside another one, would panic.
    let _ = hand_over.send(Builder::new_current_thread().enable_all().build()?);
    Ok(result)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test]
    async fn a_member_that_stopped_early_is_no_mistake_of_the_user() {
        let transport = gms_udp::UdpTransport::bind("127.0.0.1:0").await.unwrap();
        let (gms, _events) = Gms::builder("test").start(transport).await.unwrap();
        gms.abort();
        gms.stopped().await;
        let job = Job::new("job", &["true".into()], Duration::ZERO, Arc::default()).unwrap();
        assert!(Lead::start(&gms, job).unwrap().is_none());
    }
}
