//! Runs the jobs of `gms lead` and `gms cron` when the process is itself a cluster member (no `--at`).

use std::sync::Arc;

use gms_core::{Gms, RoleError};
use gms_http::daemon::RunKeeper;
use gms_worker::Finish;
use tokio::sync::oneshot;

use super::crontab;
use super::driver::Driver;
use super::job::Job;
use super::local::Local;
use super::member::Source;
use super::no_thread;
use super::thread::on_own_thread;
use crate::daemon::guard::{self, Caller, Standby};
use crate::daemon::realtime;
use crate::exit::Failure;

/// The thread that runs the program whenever this member owns the job.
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
    /// The role's name is invalid, or no thread can start.
    pub(crate) fn start(gms: &Gms, keeper: RunKeeper, job: Job) -> Result<Option<Self>, Failure> {
        let role = match gms.role_with(&job.spec.name, job.role_options(job.spec.first_report())) {
            // The cluster may have rejected the member already. That rejection must set the exit code.
            Err(RoleError::Stopped) => return Ok(None),
            role => role.map_err(|error| Failure::usage(error.to_string()))?,
        };
        let (gms, program) = (gms.clone(), job.program.clone());
        let caller = Arc::clone(&program.caller);
        let source = Source::Own(Box::new(Local::new(gms.clone(), keeper, role)));
        guard::adopt_orphans();
        let driver = Driver::new(job, Standby::default(), source)?;
        let task = on_own_thread("gms-lead", async move {
            if program.realtime {
                // The member has warned already if the system refuses.
                let _ = realtime::raise_this_thread(realtime::Priority::Supervisor);
            }
            let Finish::Exited(code) = crontab::run_with_lines(driver).await else { return None };
            if !program.caller.is_stopped() {
                gms.leave().await;
            }
            Some(code)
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

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test]
    async fn a_member_that_stopped_early_is_no_mistake_of_the_user() {
        let transport = gms_udp::UdpTransport::bind("127.0.0.1:0").await.unwrap();
        let (gms, _events) = Gms::builder("test").start(transport).await.unwrap();
        let keeper = gms_http::daemon::Recorder::new(&gms, &gms_http::Options::default()).runs();
        gms.abort();
        gms.stopped().await;
        let job = Job::new("job", &["true".into()], Duration::ZERO, Arc::default()).unwrap();
        assert!(Lead::start(&gms, keeper, job).unwrap().is_none());
    }
}
