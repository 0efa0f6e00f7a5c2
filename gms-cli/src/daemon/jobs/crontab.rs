//! Keeps the running jobs of `gms cron` in step with its crontab.
//!
//! Every host has its own copy of the crontab, and the cluster picks one host to run each line. Each
//! load of this host's files yields a [`Roster`], the list of their jobs. This module compares it with
//! the current jobs, and adds, updates or removes them in the [`Driver`], the event loop of all jobs.
//!
//! The copies may differ, as during a deployment. So each job gives the cluster a [`CrontabReport`],
//! with checksums to compare. An extra *parent* job, with the id [`MAIN`], runs no program and reports
//! on the crontab as a whole.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::ffi::OsStrExt as _;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use gms_core::roles::{CrontabCopy, CrontabEdit, CrontabReport};
use gms_worker::{Finish, JobId, JobInput, Reload};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::driver::{Driver, MAIN};
use super::job::{Job, Kind};
use super::mail::Mailer;
use super::task::{CronFile, FileState, Roster};
use crate::daemon::guard::Sweeper;

/// How often to reap orphans that have become zombies.
const SWEEP_EVERY: Duration = Duration::from_secs(5);
/// How long shutdown waits for queued mails with job output.
const MAIL_FLUSH_TIMEOUT: Duration = Duration::from_secs(10);

/// The jobs and files of the roster that was applied last.
struct Crontab {
    parent: Arc<Job>,
    path: PathBuf,
    mailer: Mailer,
    /// By job name.
    lines: BTreeMap<String, Line>,
    /// Each file's name and checksum.
    files: BTreeSet<(String, u32)>,
    /// The last change to `files`, or `None` before the first load.
    edit: Option<CrontabEdit>,
}

/// The job of one crontab line, and its id in the driver.
struct Line {
    id: JobId,
    job: Arc<Job>,
}

/// Runs the driver until its main job ends. If that is a crontab's parent job, applies each reload too.
pub(super) async fn run_with_lines(mut driver: Driver) -> Finish {
    let parent = driver.start();
    let Kind::Crontab(rosters, path) = &parent.kind else { return driver.run().await };
    let mut rosters = watch::Receiver::clone(rosters);
    let (mailer, send_mails) = Mailer::new();
    let mails = tokio::spawn(send_mails);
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
        crontab.apply(&mut driver, &roster);
        tokio::select! {
            finish = driver.run() => break finish,
            Ok(()) = rosters.changed() => {}
        }
    };
    // The mail task ends only after every `Mailer` is dropped, and `crontab` holds one.
    drop(crontab);
    let _ = timeout(MAIL_FLUSH_TIMEOUT, mails).await;
    finish
}

impl Crontab {
    /// Makes the driver's jobs match `roster`, and reports the new checksums.
    fn apply(&mut self, driver: &mut Driver, roster: &Roster) {
        let Roster { tasks, version, mistake, warnings, .. } = roster;
        warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
        // After a bad edit, the roster may still hold the last good version.
        if mistake.is_some() && roster.is_stale {
            tracing::error!("the crontab is refused, and version {version:08x} stays in force");
        } else {
            tracing::info!(jobs = tasks.len(), "version {version:08x} of the crontab is in force");
        }
        let (mut parent_report, line_reports) = self.reports(roster);
        parent_report.edit = self.note_edit(roster);
        driver.tell(MAIN, JobInput::Crontab(parent_report.clone()));
        let version_or_mistake = mistake.clone().map_or(Ok(*version), Err);
        driver.reload(MAIN, Reload::Version(version_or_mistake));
        self.lines.retain(|name, line| {
            let is_still_listed = tasks.contains_key(name);
            if !is_still_listed {
                driver.reload(line.id, Reload::LineGone(parent_report.clone()));
            }
            is_still_listed
        });
        for (name, report) in line_reports {
            let task = &tasks[&name];
            // `adopt` updates the job in place. It refuses a new schedule or new options, which need a new job.
            if let Some(line) = self.lines.get(&name)
                && line.job.adopt(task)
            {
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

    /// Reports the user of each line that has no user column.
    ///
    /// Such a line runs as the user of `gms cron`. Its name and checksum don't include that user, so
    /// they would not show that two hosts run it as different users.
    fn report_users(&self, driver: &mut Driver, roster: &Roster) {
        // With more jobs than this, the member does not publish the users of healthy jobs.
        if roster.tasks.len() > gms_core::roles::ROLE_REQUESTS_MAX {
            return;
        }
        for (name, task) in roster.tasks.iter().filter(|(_, task)| task.entry.user.is_none()) {
            driver.reload(self.lines[name].id, Reload::RunsAs(task.account.name.clone()));
        }
    }

    /// Records any change to the files, and returns the latest. Status uses it to name the newest copy.
    fn note_edit(&mut self, roster: &Roster) -> Option<CrontabEdit> {
        let files = roster.files().map(|file| (file.name.clone(), file.version)).collect();
        let old = std::mem::replace(&mut self.files, files);
        // Name one file: a new or changed one, or else a removed one. The first load names none.
        let changed = self.files.difference(&old).chain(old.difference(&self.files)).next().cloned();
        let is_first_load = self.edit.is_none();
        if is_first_load || changed.is_some() {
            let at_ms = gms_core::clock::unix_us() / 1_000;
            self.edit = Some(CrontabEdit { at_ms, file: if is_first_load { None } else { changed } });
        }
        self.edit.clone()
    }

    /// Builds the parent job's report, and the report of each line by its job name.
    fn reports(&self, roster: &Roster) -> (CrontabReport, BTreeMap<String, CrontabReport>) {
        let mut copy = CrontabCopy::default();
        for source in &roster.sources {
            let is_read = source.state == FileState::Read;
            // A bad file does not invalidate its folder, because `add_file` reports it separately.
            let is_valid = is_read && (source.is_folder || source.files.iter().all(CronFile::is_valid));
            copy.add_path(is_valid);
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
