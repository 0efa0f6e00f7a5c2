//! Supervises all jobs of a crontab in one process. Each has its own role, and its own guardians while it runs.
//!
//! The process also asks for one role that runs nothing. Its reports show which version of the file each host has.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use gms_core::Gms;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{interval, sleep, timeout};

use super::Job;
use super::candidate::Candidate;
use super::claimant::Claimant;
use super::mail::Mailer;
use super::orphans::Sweeper;
use super::standby::Standby;
use super::supervisor::supervise;
use super::task::Roster;

/// Pause before a job asks again for a role that it was refused.
const ASK_AGAIN: Duration = Duration::from_secs(1);
/// Hosts that drop a job together must each find the others gone.
const FORGET_TRIES: u32 = 10;
const SWEEP_EVERY: Duration = Duration::from_secs(5);
/// How long the last mails may hold up the end.
const MAILS_END: Duration = Duration::from_secs(10);

/// Where the jobs get their turns.
enum Source {
    Member(Gms),
    Client(Box<Claimant>),
}

struct Fleet<'a> {
    parent: &'a Job,
    source: Arc<Source>,
    mailer: Mailer,
    jobs: BTreeMap<String, Arc<Job>>,
    supervisors: JoinSet<String>,
    farewells: JoinSet<()>,
}

/// Runs the jobs of each roster in turn, until the caller stops it or the member refuses.
pub(super) async fn run(parent: &Job, mut rosters: watch::Receiver<Roster>, mut candidate: Candidate<'_>) {
    let source = Arc::new(match &candidate {
        Candidate::Member(gms, _) => Source::Member(Gms::clone(gms)),
        Candidate::Client(claimant) => Source::Client(Box::new(claimant.sibling(parent))),
    });
    let (mailer, mails) = Mailer::new();
    let mails = tokio::spawn(mails);
    let mut fleet = Fleet {
        parent,
        source,
        mailer,
        jobs: BTreeMap::new(),
        supervisors: JoinSet::new(),
        farewells: JoinSet::new(),
    };
    let mut holds_role = pin!(async {
        while let Some(turn) = candidate.next(&parent.role).await {
            turn.should_stop().await;
        }
    });
    let (mut sweeper, mut sweeps) = (Sweeper::default(), interval(SWEEP_EVERY));
    let mut roster = rosters.borrow_and_update().clone();
    fleet.follow(&roster);
    loop {
        tokio::select! {
            () = parent.caller.stopped() => break,
            () = &mut holds_role => break,
            Ok(()) = rosters.changed() => {
                roster = rosters.borrow_and_update().clone();
                fleet.follow(&roster);
            }
            Some(ended) = fleet.supervisors.join_next() => match ended {
                Ok(name) => fleet.replace(name, &roster),
                // A job that is lost silently is worse than a process that its service manager restarts.
                Err(error) => std::panic::resume_unwind(error.into_panic()),
            },
            Some(_) = fleet.farewells.join_next() => {}
            _ = sweeps.tick() => sweeper.sweep(),
        }
    }
    fleet.stop().await;
    let _ = timeout(MAILS_END, mails).await;
}

impl Fleet<'_> {
    /// Passes each request to stop on to the jobs, until all have ended.
    async fn stop(self) {
        let mut have_ended = pin!(self.supervisors.join_all());
        loop {
            let again = self.parent.caller.next_stop();
            self.jobs.values().for_each(|job| job.caller.stop());
            tokio::select! {
                _ = &mut have_ended => return,
                () = again => {}
            }
        }
    }

    fn follow(&mut self, roster: &Roster) {
        let Roster { tasks, version, mistake, warnings } = roster;
        warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
        match mistake {
            Some(_) => tracing::error!("the crontab is refused, and version {version:08x} stays in force"),
            None => tracing::info!(jobs = tasks.len(), "version {version:08x} of the crontab is in force"),
        }
        self.parent.condition.update(|facts| {
            facts.failing = mistake.is_some();
            facts.note = Some(mistake.clone().unwrap_or_else(|| format!("version {version:08x}")));
        });
        for (name, job) in &self.jobs {
            if !tasks.get(name).is_some_and(|task| job.adopt(task)) {
                job.caller.retire();
            }
        }
        tasks.keys().for_each(|name| self.start(name, roster));
    }

    fn start(&mut self, name: &str, roster: &Roster) {
        let Some(task) = roster.tasks.get(name).filter(|_| !self.jobs.contains_key(name)) else { return };
        let (job, source) =
            (Arc::new(self.parent.of_task(task, self.mailer.clone())), Arc::clone(&self.source));
        self.jobs.insert(name.into(), Arc::clone(&job));
        self.supervisors.spawn(async move {
            source.serve(&job).await;
            job.role.clone()
        });
    }

    /// A job has retired, and its last run is over.
    fn replace(&mut self, name: String, roster: &Roster) {
        self.jobs.remove(&name);
        self.start(&name, roster);
        if !roster.tasks.contains_key(&name) {
            tracing::info!(role = name, "the job is no longer in the crontab");
            let source = Arc::clone(&self.source);
            self.farewells.spawn(async move { source.forget(&name).await });
        }
    }
}

impl Source {
    /// Supervises the job until it is stopped or has retired.
    async fn serve(&self, job: &Job) {
        let _own = super::candidate::own_role(&job.role);
        let (mut standby, mut known) = (Standby::default(), None);
        loop {
            let refusal = self.supervise(job, &mut standby).await;
            standby.dismiss().await;
            if job.caller.is_leaving() {
                return;
            }
            if let Some(why) = refusal.as_ref().filter(|_| refusal != known) {
                tracing::error!(role = job.role, "this host can't take the job, and tries again: {why}");
            }
            known = refusal;
            tokio::select! {
                () = job.caller.leaving() => return,
                () = sleep(ASK_AGAIN) => {}
            }
        }
    }

    /// Returns why it has ended, if that is known.
    async fn supervise(&self, job: &Job, standby: &mut Standby) -> Option<String> {
        let mut claimant = None;
        let candidate = match self {
            Self::Member(gms) => match gms.role_with(job.role.clone(), job.role_options()) {
                Ok(role) => {
                    job.condition.report_to(role.reporter());
                    Candidate::Member(gms, role)
                }
                Err(error) => return Some(error.to_string()),
            },
            Self::Client(first) => Candidate::Client(claimant.insert(first.sibling(job))),
        };
        supervise(job, standby, candidate).await;
        let mut claimant = claimant?;
        claimant.close().await;
        Some(claimant.wait_reason.sentence)
    }

    /// Keeps `gms status` from missing a job that was removed. The cluster refuses while another host still has it.
    async fn forget(&self, name: &str) {
        for _ in 0..FORGET_TRIES {
            let is_forgotten = match self {
                Self::Member(gms) => gms.forget_role(name).await.is_ok(),
                Self::Client(claimant) => claimant.forget(name).await,
            };
            if is_forgotten {
                return;
            }
            sleep(ASK_AGAIN).await;
        }
    }
}
