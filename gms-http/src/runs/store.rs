//! The last runs of each job on this host, within fixed bounds.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use gms_api::{PastRun, RunOutput};

use super::folder::{Folder, Kept};

const RUNS_PER_JOB: usize = 20;
/// For all jobs together.
const BYTES_MAX: usize = 16 << 20;
/// What a run counts for without its output.
const RUN_BYTES: usize = 1 << 10;

#[derive(Clone, Debug, Default)]
pub(crate) struct Store(Arc<Mutex<Jobs>>);

#[derive(Debug, Default)]
struct Jobs {
    /// Oldest first.
    runs: BTreeMap<String, Vec<Arc<Kept>>>,
    bytes: usize,
    last_number: u64,
    folder: Option<Folder>,
}

impl Store {
    /// Continues with the runs in this folder. Trouble with it only causes warnings.
    pub(crate) fn open(path: &Path) -> Self {
        let folder = Folder::new(path);
        let earlier = folder.read();
        let mut jobs = Jobs { folder: Some(folder), ..Jobs::default() };
        earlier.for_each(|kept| jobs.add(Arc::new(kept)));
        Self(Arc::new(Mutex::new(jobs)))
    }

    /// Keeps a run. A repeated one changes nothing.
    pub(super) fn keep(&self, role: &str, what: RunOutput) {
        let mut jobs = self.lock();
        if jobs.of(role).any(|kept| kept.run.id == what.run.id) {
            return;
        }
        let kept = Arc::new(Kept { number: jobs.last_number.wrapping_add(1), role: role.into(), what });
        jobs.folder.iter_mut().for_each(|folder| folder.write(&kept));
        jobs.add(kept);
    }

    pub(super) fn list(&self, role: &str) -> Vec<PastRun> {
        self.lock().of(role).map(|kept| kept.run.clone()).collect()
    }

    pub(super) fn output(&self, role: &str, id: &str) -> Option<RunOutput> {
        self.lock().of(role).find(|kept| kept.run.id == id).cloned()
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

    fn add(&mut self, kept: Arc<Kept>) {
        (self.last_number, self.bytes) = (kept.number, self.bytes + weight(&kept));
        let role = kept.role.clone();
        let runs = self.runs.entry(role.clone()).or_default();
        runs.push(kept);
        if runs.len() > RUNS_PER_JOB {
            self.drop_one(&role);
        }
        while self.bytes > BYTES_MAX {
            // A job that prints much must not push out the nightly one.
            // Nor must a stranger with many jobs.
            let anyone = Some(super::Party::Anyone.code());
            let largest = self.runs.iter().max_by_key(|(_, runs)| {
                let is_strangers = runs.last().is_some_and(|it| it.what.run.claimant == anyone);
                (is_strangers, runs.iter().map(weight).sum::<usize>())
            });
            let Some(role) = largest.map(|(role, _)| role.clone()) else { return };
            self.drop_one(&role);
        }
    }

    /// Drops the oldest run. The newest failure outlasts the successes, because somebody will ask for it.
    fn drop_one(&mut self, role: &str) {
        let Some(runs) = self.runs.get_mut(role) else { return };
        let is_spared = runs.len() > 2 && runs.iter().rposition(|it| !it.what.run.has_succeeded()) == Some(0);
        let dropped = runs.remove(is_spared.into());
        if runs.is_empty() {
            self.runs.remove(role);
        }
        self.bytes -= weight(&dropped);
        self.folder.iter_mut().for_each(|folder| folder.delete(dropped.number));
    }
}

fn weight(kept: &Arc<Kept>) -> usize {
    RUN_BYTES + kept.what.output.len()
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
    fn a_chatty_job_displaces_only_its_like() {
        let (store, flood) = (Store::default(), "x".repeat(RunOutput::BYTES_MAX));
        store.keep("nightly", run(0, 0, "done"));
        (0..400).for_each(|n| store.keep(&format!("chatty{}", n % 20), run(n, 0, &flood)));
        assert!((BYTES_MAX - 2 * flood.len()..=BYTES_MAX).contains(&store.lock().bytes));
        assert_eq!(store.output("nightly", "0").unwrap().output, "done");
        assert!(store.output("chatty19", "399").is_some() && store.output("chatty19", "19").is_none());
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
