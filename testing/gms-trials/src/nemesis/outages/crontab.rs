//! Generates the crontab for the outage tests (`gms-bench nemesis --durable-schedules`).
//!
//! Every job runs `job.sh`, which logs its progress and can be told to fail or hang. Jobs differ in
//! their period, their duration and their `gms cron` options, such as retries and timeouts. The
//! same script serves as the `on-failure` *hook*, which GMS calls to report a failed or missed run.

use std::path::Path;
use std::time::Duration;

use fastrand::Rng;

pub(super) const PROGRAM: &str = include_str!("job.sh");
/// What the program exits with when it fails.
pub(super) const FAILURE_CODE: &str = "3";
/// The duration of the longest run that does not hang.
pub(super) const LONGEST_RUN: Duration = Duration::from_secs(3);
/// How long a hung run lasts.
///
/// With eight jobs, this exceeds twice the shortest period plus three member timeouts. So the hook
/// must hear of a missed run while the hang still lasts.
const HANG: Duration = Duration::from_secs(32);
pub(super) const RUN_TIMEOUT: Duration = Duration::from_secs(8);
/// Both the `stop-timeout` and the `finish-timeout`. Any run that doesn't hang can finish within
/// it.
pub(super) const STOP_TIMEOUT: Duration = Duration::from_secs(5);
pub(super) const RETRY_DELAY: Duration = Duration::from_secs(1);
pub(super) const START_WITHIN: Duration = Duration::from_secs(5);
/// The options that only some jobs have.
pub(super) const OPTIONS: [&str; 7] =
    ["retries", "start-within", "run-timeout", "no-retry", "finish-timeout", "trust-exit-code", "on-failure"];

/// The options of a job. They stay the same for the whole test.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Policy {
    pub(super) retries: u32,
    pub(super) has_start_within: bool,
    pub(super) has_run_timeout: bool,
    pub(super) has_no_retry: bool,
    pub(super) has_finish_timeout: bool,
    /// Whether the job has `trust-exit-code`. Its program then ignores SIGTERM.
    pub(super) trusts_exit_code: bool,
    pub(super) has_hook: bool,
}

impl Policy {
    /// Chooses a job's options at random, so that any eight consecutive jobs cover every option.
    ///
    /// The first eight all have a hook, so a log line alone never suffices to report their
    /// failures.
    pub(super) fn draw(seed: u64, job: usize) -> Self {
        let mut rng = Rng::with_seed(!seed.rotate_left(32) ^ job as u64).fork();
        // The index of the option that this job certainly gets. At 6 and 7 it gets none of these
        // six.
        let sure = (seed.wrapping_add(job as u64) % 8) as usize;
        let [retries, has_start_within, has_run_timeout, has_no_retry, has_finish_timeout, trusts_exit_code] =
            std::array::from_fn(|option| option == sure || (sure < 6 && rng.u8(..4) == 0));
        Self {
            retries: if retries { rng.u32(1..=2) } else { 0 },
            has_start_within,
            has_run_timeout,
            has_no_retry,
            has_finish_timeout,
            trusts_exit_code,
            has_hook: sure < 7 || job < 8,
        }
    }

    /// Its options, each with the text that follows the name.
    pub(super) fn options(self) -> impl Iterator<Item = (&'static str, String)> {
        let values = [
            (self.retries > 0).then(|| format!("={} retry-delay={RETRY_DELAY:?}", self.retries)),
            self.has_start_within.then(|| format!("={START_WITHIN:?}")),
            self.has_run_timeout.then(|| format!("={RUN_TIMEOUT:?}")),
            self.has_no_retry.then(String::new),
            self.has_finish_timeout.then(|| format!("={STOP_TIMEOUT:?}")),
            self.trusts_exit_code.then(String::new),
            self.has_hook.then(|| "=\"sh job.sh notice\"".into()),
        ];
        OPTIONS.into_iter().zip(values).filter_map(|(name, value)| Some((name, value?)))
    }

    /// The number of interrupted attempts after which GMS gives up on a scheduled run.
    pub(super) const fn attempts(self) -> u32 {
        if self.has_no_retry { 1 } else { 3 }
    }
}

pub(super) fn role(job: usize) -> String {
    format!("job{job}")
}

/// Returns a job's period in seconds. Jobs are due in pairs, and however many there are, they total
/// less than one run a second.
pub(super) const fn period(job: usize, jobs: usize) -> u64 {
    (jobs / 2 + 6 + job / 2 * 6) as u64
}

/// The latest version (*edition*) of the crontab.
#[derive(Debug)]
pub(super) struct Crontab {
    pub(super) edition: u64,
    pub(super) policies: Vec<Policy>,
    /// Each job's current period in seconds. An edit doubles its [`period`], or restores it.
    pub(super) periods: Vec<u64>,
    pub(super) removed: Option<usize>,
}

impl Crontab {
    pub(super) fn draw(seed: u64, jobs: usize) -> Self {
        let policies = (0..jobs).map(|job| Policy::draw(seed, job)).collect();
        let periods = (0..jobs).map(|job| period(job, jobs)).collect();
        Self { edition: 0, policies, periods, removed: None }
    }

    pub(super) const fn jobs(&self) -> usize {
        self.policies.len()
    }

    pub(super) fn reschedule(&mut self, job: usize) {
        let first = period(job, self.jobs());
        self.periods[job] = if self.periods[job] == first { 2 * first } else { first };
    }

    /// Renders the file. Each edition changes a variable, the order of the lines, and the
    /// `stop-timeout` of a quarter of the jobs.
    pub(super) fn text(&self, home: &Path) -> String {
        let edition = self.edition;
        let mut text = format!("HOME={}\nMAILTO=\"\"\nEDITION={edition}\n", home.display());
        let order = (0..self.jobs()).map(|n| (n + edition as usize) % self.jobs());
        for job in order.filter(|job| Some(*job) != self.removed) {
            let (policy, period) = (self.policies[job], self.periods[job]);
            let stop_ms = STOP_TIMEOUT.as_secs() * 1000 + (job as u64 + edition) / 4 % 100;
            let options: String = policy.options().map(|(name, value)| format!(" {name}{value}")).collect();
            let seconds = job as u64 % (LONGEST_RUN.as_secs() + 1);
            let deaf = if policy.trusts_exit_code { " deaf" } else { "" };
            text += &format!("# gms: name={} stop-timeout={stop_ms}ms{options}\n", role(job));
            text += &format!("@every {period}s exec sh job.sh {seconds} {}{deaf}\n", HANG.as_secs());
        }
        text
    }
}
