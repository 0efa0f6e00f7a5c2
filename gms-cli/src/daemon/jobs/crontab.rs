//! Keeps the running jobs of `gms cron` in step with its crontab.
//!
//! Each line is one job. A parent job, which runs no program, stands for the whole crontab. For each reload
//! (a [`Roster`]), this module adds, updates and removes jobs. It also reports the checksums of this host's
//! copy to the cluster, which compares the hosts' copies.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::ffi::OsStrExt as _;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use gms_core::internal::Reload;
use gms_core::worker::{CrontabCopy, CrontabEdit, CrontabReport, Finish, JobId, JobInput};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::driver::{Driver, MAIN};
use super::job::{Job, Kind};
use super::mail::Mailer;
use super::task::{CronFile, FileState, Roster};
use crate::daemon::guard::Sweeper;

/// How often to reap orphans that have become zombies.
const SWEEP_EVERY: Duration = Duration::from_secs(5);
/// How long the last mails may hold up the end.
const MAILS_END: Duration = Duration::from_secs(10);

struct Crontab {
    parent: Arc<Job>,
    path: PathBuf,
    mailer: Mailer,
    /// By job name.
    lines: BTreeMap<String, Line>,
    /// Each file's name and checksum.
    files: BTreeSet<(String, u32)>,
    /// The last change to `files`.
    edit: Option<CrontabEdit>,
}

struct Line {
    id: JobId,
    job: Arc<Job>,
}

/// Runs the driver, with the jobs of the crontab if its main job stands for one.
pub(super) async fn run_with_lines(mut driver: Driver) -> Finish {
    let parent = driver.start();
    let Kind::Crontab(rosters, path) = &parent.kind else { return driver.run().await };
    let (mut rosters, (mailer, mails)) = (watch::Receiver::clone(rosters), Mailer::new());
    let mails = tokio::spawn(mails);
    tokio::spawn(async {
        let mut sweeper = Sweeper::default();
        loop {
            sleep(SWEEP_EVERY).await;
            sweeper.sweep();
        }
    });
    let mut crontab = Crontab {
        path: path.clone(),
        parent,
        mailer,
        lines: BTreeMap::new(),
        files: BTreeSet::new(),
        edit: None,
    };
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
        let (mut copy, reports) = self.reports(roster);
        copy.edit = self.note_edit(roster);
        driver.tell(MAIN, JobInput::Crontab(copy.clone()));
        driver.reload(MAIN, Reload::Version(mistake.clone().map_or(Ok(*version), Err)));
        self.lines.retain(|name, line| {
            if !tasks.contains_key(name) {
                driver.reload(line.id, Reload::LineGone(copy.clone()));
            }
            tasks.contains_key(name)
        });
        for (name, report) in reports {
            let task = &tasks[&name];
            // Update the job in place if it can adopt the new line. Otherwise add a new job.
            if let Some(line) = self.lines.get(&name).filter(|line| line.job.adopt(task)) {
                driver.tell(line.id, JobInput::Crontab(report));
                driver.refresh(line.id);
            } else {
                let mut job = self.parent.of_line(task, self.mailer.clone());
                job.spec.crontab = Some(report.into());
                let job = Arc::new(job);
                self.lines.insert(name, Line { id: driver.add(Arc::clone(&job)), job });
            }
        }
        self.report_users(driver, roster);
    }

    /// Reports which user runs each job. A line that names no user has the same name and checksum for
    /// everyone, so only this tells two users' jobs apart.
    fn report_users(&self, driver: &mut Driver, roster: &Roster) {
        // A member with more roles publishes no details of them.
        if roster.tasks.len() > gms_core::roles::WISHES_MAX {
            return;
        }
        for (name, task) in roster.tasks.iter().filter(|(_, task)| task.entry.user.is_none()) {
            driver.reload(self.lines[name].id, Reload::RunsAs(task.account.name.clone()));
        }
    }

    /// Returns the last change to the files, so that status can say which host is ahead.
    fn note_edit(&mut self, roster: &Roster) -> Option<CrontabEdit> {
        let files = roster.files().map(|file| (file.name.clone(), file.version)).collect();
        let old = std::mem::replace(&mut self.files, files);
        // Name one file: a new or changed one, or else a removed one. The first load names none.
        let file = self.files.difference(&old).chain(old.difference(&self.files)).next().cloned();
        if self.edit.is_none() || file.is_some() {
            let at_ms = gms_core::clock::unix_us() / 1_000;
            self.edit = Some(CrontabEdit { at_ms, file: self.edit.as_ref().and(file) });
        }
        self.edit.clone()
    }

    /// What the cluster is told of the whole copy, and of each job.
    fn reports(&self, roster: &Roster) -> (CrontabReport, BTreeMap<String, CrontabReport>) {
        let mut copy = CrontabCopy::default();
        for source in &roster.sources {
            let is_read = source.state == FileState::Read;
            copy.add_path(is_read && (source.is_folder || source.files.iter().all(CronFile::is_valid)));
            for file in &source.files {
                if source.is_folder {
                    copy.add_file(file.path.file_name().unwrap_or_default().as_bytes(), file.is_valid());
                }
                file.tasks.iter().for_each(|task| copy.add_job(&task.entry.name, task.entry.version()));
            }
        }
        let system = rustix::system::uname();
        copy.reports(&self.parent.spec.name, system.nodename().to_bytes(), self.path.as_os_str().as_bytes())
    }
}
