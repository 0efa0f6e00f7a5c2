//! Gives the driver a job for each line of a crontab, and follows the file's versions.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use gms_core::worker::{Finish, JobId, JobInput};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::driver::{Driver, MAIN};
use super::job::{Job, Kind};
use super::mail::Mailer;
use super::task::Roster;
use crate::daemon::guard::Sweeper;

const SWEEP_EVERY: Duration = Duration::from_secs(5);
/// How long the last mails may hold up the end.
const MAILS_END: Duration = Duration::from_secs(10);

struct Crontab {
    parent: Arc<Job>,
    mailer: Mailer,
    lines: BTreeMap<String, (JobId, Arc<Job>)>,
}

/// Runs the driver, with the jobs of the crontab if its main job stands for one.
pub(super) async fn run_with_lines(mut driver: Driver) -> Finish {
    let parent = driver.start();
    let Kind::Crontab(rosters) = &parent.kind else { return driver.run().await };
    let (mut rosters, (mailer, mails)) = (watch::Receiver::clone(rosters), Mailer::new());
    let mails = tokio::spawn(mails);
    tokio::spawn(async {
        let mut sweeper = Sweeper::default();
        loop {
            sleep(SWEEP_EVERY).await;
            sweeper.sweep();
        }
    });
    let mut crontab = Crontab { parent, mailer, lines: BTreeMap::new() };
    let finish = loop {
        let roster = rosters.borrow_and_update().clone();
        crontab.follow(&mut driver, &roster);
        tokio::select! {
            finish = driver.run() => break finish,
            Ok(()) = rosters.changed() => {}
        }
    };
    drop(crontab);
    let _ = timeout(MAILS_END, mails).await;
    finish
}

impl Crontab {
    fn follow(&mut self, driver: &mut Driver, roster: &Roster) {
        let Roster { tasks, version, mistake, warnings, .. } = roster;
        warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
        match mistake {
            Some(_) if roster.is_stale => {
                tracing::error!("the crontab is refused, and version {version:08x} stays in force")
            }
            _ => tracing::info!(jobs = tasks.len(), "version {version:08x} of the crontab is in force"),
        }
        driver.tell(
            MAIN,
            JobInput::Detail(mistake.clone().map_or_else(|| Ok(format!("version {version:08x}")), Err)),
        );
        self.lines.retain(|name, (id, _)| {
            if !tasks.contains_key(name) {
                driver.tell(*id, JobInput::Remove);
            }
            tasks.contains_key(name)
        });
        for (name, task) in tasks.iter() {
            if !self.lines.get(name).is_some_and(|(_, job)| job.adopt(task)) {
                let job = Arc::new(self.parent.of_line(task, self.mailer.clone()));
                self.lines.insert(name.clone(), (driver.add(Arc::clone(&job)), job));
            }
        }
    }
}
