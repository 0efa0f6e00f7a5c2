//! Stores the results and output of jobs' runs on disk, one file each. A thread writes them, as a disk may
//! hang.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, OpenOptions};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, Sender};
use std::time::Duration;

use gms_api::RunOutput;
use gms_text::permissions::explain;
use serde::{Deserialize, Serialize};

/// JSON makes the longest output at most twice as long.
const FILE_BYTES_MAX: u64 = 256 << 10;
/// How each run's file begins.
const FILE_START: &[u8] = br#"{"role":"#;

/// One run, and what its file holds.
#[derive(PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct Kept {
    /// Grows with each run. It is the file's name.
    #[serde(skip)]
    pub(super) number: u64,
    pub(super) role: String,
    #[serde(flatten)]
    pub(super) what: RunOutput,
    /// What its file holds instead, while the run is going.
    #[serde(skip)]
    pub(super) saved: Option<Arc<Self>>,
}

enum Task {
    /// Weak, so that a disk that hangs keeps no output in memory.
    Write(std::sync::Weak<Kept>),
    Delete(u64),
    Flush(Sender<()>),
}

#[derive(Debug)]
pub(super) struct Folder {
    path: PathBuf,
    /// Which folder was at `path` at the start.
    identity: Option<(u64, u64)>,
    /// The thread starts with the first task: most members never keep a run.
    tasks: Option<mpsc::SyncSender<Task>>,
}

/// More than all runs that a member keeps.
const TASKS_MAX: usize = 32 << 10;

impl Folder {
    pub(super) fn new(path: &Path) -> Self {
        Self { path: path.into(), identity: identity_of(path), tasks: None }
    }

    /// Returns the highest number that a file has, and the runs, oldest first. A damaged file is
    /// deleted, and costs only its own run.
    pub(super) fn read(&self) -> (u64, impl Iterator<Item = Kept> + use<>) {
        let entries = fs::read_dir(&self.path).map_err(|error| explain(&self.path, error));
        let entries = entries.inspect_err(|error| {
            if error.kind() != io::ErrorKind::NotFound {
                tracing::warn!(target: "gms::http", %error, "earlier runs can't be read from {}", self.path.display());
            }
        });
        let number = |entry: fs::DirEntry| entry.file_name().to_str()?.strip_suffix(".json")?.parse().ok();
        let mut numbers: Vec<u64> = entries.into_iter().flatten().flatten().filter_map(number).collect();
        numbers.sort_unstable();
        let folder = self.path.clone();
        // Ignore huge numbers, as in another program's files. Counting on from them could overflow.
        let highest = numbers.iter().copied().rfind(|number| *number < u64::MAX / 2).unwrap_or(0);
        let runs = numbers.into_iter().filter_map(move |number| {
            let path = file(&folder, number);
            let text = gms_text::read_plain(&path, FILE_BYTES_MAX);
            let kept = text.and_then(|text| Ok(serde_json::from_str::<Kept>(&text)?)).inspect_err(|error| {
                let fate = if delete(&path) { "dropped" } else { "left alone" };
                tracing::warn!(target: "gms::http", %error, "the run in {} can't be read, and is {fate}", path.display());
            });
            Some(Kept { number, ..kept.ok()? })
        });
        (highest, runs)
    }

    pub(super) fn write(&mut self, kept: &Arc<Kept>) {
        self.send(Task::Write(Arc::downgrade(kept)));
    }

    pub(super) fn delete(&mut self, number: u64) {
        self.send(Task::Delete(number));
    }

    /// Returns a closure that waits until the files are written, but at most for `timeout`.
    pub(super) fn flush(&self, timeout: Duration) -> impl FnOnce() + use<> {
        let (done, is_done) = mpsc::channel();
        let _ = self.tasks.as_ref().map(move |tasks| tasks.try_send(Task::Flush(done)));
        move || _ = is_done.recv_timeout(timeout)
    }

    fn send(&mut self, task: Task) {
        if self.tasks.is_none() {
            let ((tasks, queue), path) = (mpsc::sync_channel(TASKS_MAX), self.path.clone());
            let identity = self.identity;
            let thread = std::thread::Builder::new()
                .name("gms-runs".into())
                .spawn(move || work(&path, identity, queue));
            self.tasks = thread.ok().map(|_| tasks);
        }
        if self.tasks.as_ref().is_none_or(|tasks| tasks.try_send(task).is_err()) {
            tracing::warn!(target: "gms::http", "{} is not written in time, so it may lack runs", self.path.display());
        }
    }
}

fn identity_of(folder: &Path) -> Option<(u64, u64)> {
    folder.metadata().ok().map(|about| (about.dev(), about.ino()))
}

fn work(folder: &Path, mut identity: Option<(u64, u64)>, queue: Receiver<Task>) {
    let mut has_failed = false;
    // The file of each run that this thread has written. A disk that is mounted late has other runs under
    // the same numbers, so a run takes the next free one.
    let mut files = BTreeMap::new();
    let mut first_new = u64::MAX;
    for task in queue {
        if identity_of(folder) != identity {
            // No file in the new folder is one of the runs that this member knows.
            files.clear();
            first_new = 0;
        }
        match task {
            Task::Write(kept) => {
                let Some(kept) = kept.upgrade() else { continue };
                first_new = first_new.min(kept.number);
                let is_free = |number: &u64| file(folder, *number).symlink_metadata().is_err();
                let after_last = files.last_key_value().map_or_default(|(_, last)| last + 1);
                let number = (kept.number.max(after_last)..u64::MAX).find(is_free).unwrap_or(kept.number);
                files.insert(kept.number, number);
                let written = write(folder, number, &kept);
                if let Err(error) = &written {
                    delete(&file(folder, number));
                    if !has_failed {
                        tracing::warn!(target: "gms::http", %error, "{} can't be written: runs stay in memory", folder.display());
                    }
                }
                has_failed = written.is_err();
                identity = identity_of(folder);
            }
            Task::Delete(number) => {
                let was_read = number < first_new;
                if let Some(number) = files.remove(&number).or_else(|| was_read.then_some(number)) {
                    delete(&file(folder, number));
                }
            }
            Task::Flush(done) => drop(done),
        }
    }
}

fn write(folder: &Path, number: u64, kept: &Kept) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(folder).map_err(|error| explain(folder, error))?;
    // Output may hold secrets. An existing file would keep its own mode.
    let created = OpenOptions::new().write(true).create_new(true).mode(0o600).open(file(folder, number));
    let mut file = created.map_err(|error| explain(folder, error))?;
    file.write_all(&serde_json::to_vec(kept)?)
}

/// Deletes a file unless another program wrote it. Returns whether it is gone.
fn delete(path: &Path) -> bool {
    let mut start = Vec::new();
    let read =
        gms_text::open_plain(path).and_then(|it| it.take(FILE_START.len() as u64).read_to_end(&mut start));
    // A power cut can leave a file short, or full of zeros.
    let is_own = FILE_START.starts_with(&start) || start.iter().all(|byte| *byte == 0);
    read.is_ok() && is_own && fs::remove_file(path).is_ok()
}

fn file(folder: &Path, number: u64) -> PathBuf {
    folder.join(format!("{number}.json"))
}
