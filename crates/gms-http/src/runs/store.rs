//! Keeps the results and output of each scheduled job's last runs on this host, in memory and optionally on
//! disk.
//!
//! The runs per job and the total size are bounded. When space runs out, the largest job loses its oldest
//! run.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use gms_api::{PastRun, RunOutput};

use super::folder::{Folder, Kept};

pub(super) const RUNS_PER_JOB: usize = 20;
/// Jobs that keep their runs although the cluster has forgotten them. Somebody may ask about one that was just renamed.
const DEAD_JOBS_MAX: usize = 64;
/// For all jobs together.
const BYTES_MAX: usize = 16 << 20;
/// What a run counts for without its output.
const RUN_BYTES: usize = 1 << 10;
/// New output of a run that is going reaches the disk at most this often.
const SAVE_EVERY_MS: u64 = 10_000;

#[derive(Clone, Debug, Default)]
pub(crate) struct Store(Arc<Mutex<Jobs>>);

#[derive(Debug, Default)]
struct Jobs {
    /// By job name (`role`), oldest first. No list is empty.
    runs: BTreeMap<String, Vec<Arc<Kept>>>,
    /// The sum of all runs' `weight`.
    bytes: usize,
    /// Each saved version of a run gets the next number, which names its file.
    last_number: u64,
    folder: Option<Folder>,
}

impl Store {
    /// Continues with the runs in this folder. Trouble with it only causes warnings.
    pub(crate) fn open(path: &Path) -> Self {
        let folder = Folder::new(path);
        let (last_number, earlier) = folder.read();
        let mut jobs = Jobs { folder: Some(folder), last_number, ..Jobs::default() };
        earlier.for_each(|kept| jobs.add(Arc::new(kept)));
        Self(Arc::new(Mutex::new(jobs)))
    }

    /// Keeps a run, or adds output to one that is going. Nothing changes a run that has ended.
    pub(super) fn keep(&self, role: &str, mut what: RunOutput) {
        let mut jobs = self.lock();
        let known = jobs.find(role, &what.run.id).cloned();
        if let Some(RunOutput { run, .. }) = known.as_ref().map(|known| &known.what)
            // The name may have passed to another user, which must not inherit the output.
            && (!run.is_running() || run.claimant != what.run.claimant)
        {
            return;
        }
        if what.run.is_running() {
            let mut all = known.as_ref().map(|known| known.what.clone()).unwrap_or_default();
            all.write_at(what.offset, &what.output);
            all.run = what.run;
            what = all;
        }
        // The version on disk, if it is recent enough to stay. A run without `saved` is itself that version.
        let saved = known
            .map(|known| known.saved.clone().unwrap_or(known))
            .filter(|it| !is_outdated(&it.what, &what));
        let number = saved.as_ref().map_or_else(|| jobs.last_number.wrapping_add(1), |saved| saved.number);
        let kept = Arc::new(Kept { number, role: role.into(), what, saved });
        if kept.saved.is_none() {
            jobs.folder.iter_mut().for_each(|folder| folder.write(&kept));
        }
        jobs.add(kept);
    }

    /// Drops the runs of forgotten jobs, except for the `DEAD_JOBS_MAX` jobs that ran last.
    pub(super) fn drop_dead(&self, is_job: impl Fn(&str) -> bool) {
        let mut jobs = self.lock();
        // Only a job's first run adds a job, so skip the search after any other run.
        let newest_is_first_run = jobs.runs.values().any(|runs| runs[0].number == jobs.last_number);
        if !newest_is_first_run {
            return;
        }
        let dead = jobs.runs.iter().filter(|(role, _)| !is_job(role));
        let dead: BTreeMap<_, _> =
            dead.map(|(role, runs)| (runs.last().map(|it| it.number), role.clone())).collect();
        for role in dead.values().rev().skip(DEAD_JOBS_MAX) {
            while jobs.runs.contains_key(role) {
                jobs.drop_one(role);
            }
        }
    }

    pub(super) fn list(&self, role: &str) -> Vec<PastRun> {
        self.lock().of(role).map(|kept| kept.run.clone()).collect()
    }

    pub(super) fn output(&self, role: &str, id: &str, from: u64) -> Option<RunOutput> {
        self.lock().find(role, id).map(|kept| kept.what.since(from))
    }

    /// Waits until the files are written.
    pub(crate) fn flush(&self, timeout: Duration) {
        let wait = self.lock().folder.as_ref().map(|folder| folder.flush(timeout));
        wait.into_iter().for_each(|wait| wait());
    }

    fn lock(&self) -> MutexGuard<'_, Jobs> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Jobs {
    fn of(&self, role: &str) -> impl Iterator<Item = &RunOutput> {
        self.runs.get(role).into_iter().flatten().map(|kept| &kept.what)
    }

    fn find(&self, role: &str, id: &str) -> Option<&Arc<Kept>> {
        self.runs.get(role)?.iter().find(|kept| kept.what.run.id == id)
    }

    /// Adds a run in the place of its earlier version.
    fn add(&mut self, kept: Arc<Kept>) {
        (self.last_number, self.bytes) = (kept.number.max(self.last_number), self.bytes + weight(&kept));
        let role = kept.role.clone();
        let runs = self.runs.entry(role.clone()).or_default();
        for old in runs.extract_if(.., |old| old.what.run.id == kept.what.run.id) {
            self.bytes -= weight(&old);
            if old.number != kept.number
                && let Some(folder) = &mut self.folder
            {
                folder.delete(old.number);
            }
        }
        runs.push(kept);
        if runs.len() > RUNS_PER_JOB {
            self.drop_one(&role);
        }
        while self.bytes > BYTES_MAX {
            // A job that prints much must not push out the nightly one.
            // Nor must an anonymous client with many jobs. So its jobs lose their runs first.
            let anyone = Some(super::Party::Anyone.code());
            let largest = self.runs.iter().max_by_key(|(_, runs)| {
                let is_anonymous = runs.last().is_some_and(|it| it.what.run.claimant == anyone);
                (is_anonymous, runs.iter().map(weight).sum::<usize>())
            });
            let Some(role) = largest.map(|(role, _)| role.clone()) else { return };
            self.drop_one(&role);
        }
    }

    /// Drops the oldest run. The newest failure outlasts the successes, because somebody will ask for it.
    fn drop_one(&mut self, role: &str) {
        let Some(runs) = self.runs.get_mut(role) else { return };
        if let [only] = &mut runs[..]
            && only.what.run.is_running()
            && weight(only) > RUN_BYTES
        {
            // Only a run that is listed can be stopped, so keep the run and drop its output.
            // Reading from past the end gives a copy without output.
            let mut what = only.what.since(u64::MAX);
            what.truncated = true;
            self.bytes -= weight(only) - RUN_BYTES;
            *only = Arc::new(Kept { number: only.number, role: role.into(), what, saved: None });
            return;
        }
        let has_failed = |it: &Arc<Kept>| !it.what.run.has_succeeded() && !it.what.run.is_running();
        // If the oldest run is the newest failure, drop the run at index 1 instead.
        let is_spared = runs.len() > 2 && runs.iter().rposition(has_failed) == Some(0);
        let dropped = runs.remove(is_spared.into());
        if runs.is_empty() {
            self.runs.remove(role);
        }
        self.bytes -= weight(&dropped);
        self.folder.iter_mut().for_each(|folder| folder.delete(dropped.number));
    }
}

/// The bytes that a run counts for towards `BYTES_MAX`.
fn weight(kept: &Arc<Kept>) -> usize {
    RUN_BYTES + kept.what.output.len() + kept.saved.as_ref().map_or_default(|saved| saved.what.output.len())
}

/// Whether the run must be written to disk again.
fn is_outdated(saved: &RunOutput, newest: &RunOutput) -> bool {
    let has_new_output = saved.next_offset() != newest.next_offset();
    // Without new output, the file only says how long the run has lasted.
    let period_ms = if has_new_output { SAVE_EVERY_MS } else { 6 * SAVE_EVERY_MS };
    !newest.run.is_running() || newest.run.ended_ms.abs_diff(saved.run.ended_ms) >= period_ms
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    fn run(id: usize, code: i32, output: &str) -> RunOutput {
        let mut kept = RunOutput::default();
        (kept.run.id, kept.run.exit_code, kept.output) = (id.to_string(), Some(code), output.into());
        kept
    }

    #[test]
    fn only_the_newest_dead_jobs_keep_their_runs() {
        let store = Store::default();
        for n in 0..200 {
            store.keep(&n.to_string(), run(n, 0, ""));
            store.drop_dead(|job| job == "0");
        }
        let kept = (0..200).filter(|n| !store.list(&n.to_string()).is_empty());
        assert!(kept.eq([0].into_iter().chain(200 - DEAD_JOBS_MAX..200)));
    }

    #[test]
    fn a_chatty_job_displaces_only_its_like() {
        let (store, flood) = (Store::default(), "x".repeat(RunOutput::BYTES_MAX));
        store.keep("nightly", run(0, 0, "done"));
        (0..400).for_each(|n| store.keep(&format!("chatty{}", n % 20), run(n, 0, &flood)));
        assert!((BYTES_MAX - 2 * flood.len()..=BYTES_MAX).contains(&store.lock().bytes));
        assert_eq!(store.output("nightly", "0", 0).unwrap().output, "done");
        assert!(store.output("chatty19", "399", 0).is_some() && store.output("chatty19", "19", 0).is_none());
    }

    fn piece(offset: u64, ended_ms: u64, output: &str) -> RunOutput {
        let mut piece = run(0, 0, output);
        (piece.run.outcome, piece.run.ended_ms, piece.offset) = (PastRun::RUNNING.into(), ended_ms, offset);
        piece
    }

    #[test]
    fn a_run_grows_until_its_end() {
        let dir = tempfile::tempdir().unwrap();
        let (store, mut foreign) = (Store::open(dir.path()), piece(3, 0, "x"));
        foreign.run.claimant = Some("anyone".into());
        for (told, in_memory, on_disk) in [
            (piece(0, 0, "a"), "a", "a"),
            (piece(1, 1, "b"), "ab", "a"),
            (piece(2, SAVE_EVERY_MS, "c"), "abc", "abc"),
            (foreign, "abc", "abc"),
            (run(0, 0, "abcd"), "abcd", "abcd"),
            (piece(3, 0, "late"), "abcd", "abcd"),
        ] {
            store.keep("job", told);
            store.flush(Duration::from_secs(30));
            assert_eq!(fs::read_dir(&dir).unwrap().count(), 1);
            let kept = [&store, &Store::open(dir.path())].map(|it| it.output("job", "0", 0).unwrap().output);
            assert_eq!(kept, [in_memory, on_disk]);
        }
        assert_eq!(store.lock().bytes, RUN_BYTES + 4);
    }

    #[test]
    fn a_full_store_still_lists_what_runs() {
        let (store, flood) = (Store::default(), "x".repeat(RunOutput::BYTES_MAX));
        (0..300).for_each(|n| store.keep(&n.to_string(), piece(0, 0, &flood)));
        assert!(store.lock().bytes <= BYTES_MAX);
        assert_eq!(store.lock().runs.len(), 300);
    }

    #[test]
    fn runs_outlast_a_restart_in_private_files() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("runs");
        let store = Store::open(&path);
        (0..30).for_each(|n| store.keep("job", run(n, (n < 2).into(), "secret")));
        store.flush(Duration::from_secs(30));
        let modes = fs::read_dir(&path).unwrap().map(|file| file.unwrap().metadata().unwrap().permissions());
        assert_eq!(modes.map(|it| it.mode() & 0o777).collect::<Vec<_>>(), [0o600; RUNS_PER_JOB]);
        fs::write(path.join("30.json"), "{\"role\":").unwrap();
        let ids: Vec<usize> =
            Store::open(&path).list("job").iter().map(|run| run.id.parse().unwrap()).collect();
        assert_eq!(ids, [1].into_iter().chain(11..29).collect::<Vec<_>>());
    }
}
