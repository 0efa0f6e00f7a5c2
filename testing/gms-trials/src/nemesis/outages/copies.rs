//! `gms-bench nemesis --crontabs`: checks which jobs run when the hosts' copies of a crontab
//! differ.
//!
//! Each of three hosts reads its own file. One stale copy must neither bring a removed job back nor
//! stop a job that most hosts have. A job that is in some file but is kept from running is *held
//! back*, and `gms status` must say so.
//!
//! Each round uses a new crontab with new jobs. In each step, some hosts edit their file, restart,
//! or return with an older file or a new host name. [`Copies`] computes from the files alone which
//! jobs must run, and which must not.
//!
//! GMS sees a renamed host as two: a new one, and an old one that is away. The old one still counts
//! for 120 member timeouts, which is longer than a round.

use fastrand::Rng;
use gms_api::Roles;

use super::Outages;
use super::plan::ALL;
use super::probe::PERIOD;
use super::site::{CLIENT, MEMBER, UNITS};
use crate::harness::{Failure, name, now};
use crate::nemesis::dice;
use crate::nemesis::report::{CLIENTS, RECOVERING, Report, Verdict};

const RUNS: &str = "A job runs if most hosts have it, or none has removed it";
const RESTS: &str = "Otherwise it does not run once half of its hosts have removed it";
const KEEPS: &str = "No job loses its pause, its counts or a due time";
const NAMED: &str = "Status names each job that is held back, and one command lets it run";
const UNDECIDED: &str = "too few hosts have the job, and too few have removed it";

/// A set of jobs, such as those of a crontab, with one bit for each.
type JobSet = u8;
const JOBS: usize = 8;
/// This job is on all hosts at first, and gets paused.
const PAUSED: usize = 0;

/// What happens to some hosts.
#[derive(Clone, Copy, PartialEq, Eq, Debug, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
enum Step {
    Edit,
    OlderFile,
    OlderFileAndNewName,
    NewName,
    Restart,
}

const STEPS: [Step; 5] =
    [Step::Edit, Step::OlderFile, Step::OlderFileAndNewName, Step::NewName, Step::Restart];

/// The jobs that a host has, and those that it has removed.
#[derive(Clone, Copy, Default, Debug)]
struct Host {
    has: JobSet,
    removed: JobSet,
}

/// A model of the hosts' files and their history.
#[derive(Default, Debug)]
struct Copies {
    hosts: [Host; 3],
    /// The last state of each renamed host, under its old name.
    away: Vec<Host>,
    ever_removed: JobSet,
    /// Each file that a host has had.
    files: Vec<JobSet>,
}

/// What the judge remembers of a job from one step to the next.
#[derive(Default)]
struct Job {
    name: String,
    /// How many times it had run at the last step, if it must not run again.
    stopped_at: Option<usize>,
    /// The first scheduled time that GMS's run counters cover, while the job must run. It shifts if
    /// GMS loses a count or a scheduled time.
    counted_from: Option<i128>,
    is_paused: bool,
    is_held_back: bool,
}

const fn contains(set: JobSet, job: usize) -> bool {
    set & (1 << job) != 0
}

impl Copies {
    fn set(&mut self, place: usize, file: JobSet, has_new_name: bool) {
        let host = &mut self.hosts[place];
        if has_new_name {
            self.away.push(std::mem::take(host));
        }
        *host = Host { has: file, removed: (host.removed | host.has) & !file };
        self.ever_removed |= host.removed;
        self.files.push(file);
    }

    fn has(&self, job: usize) -> bool {
        self.hosts.iter().any(|host| contains(host.has, job))
    }

    /// Returns `false` if the job must not run, and `None` if GMS promises neither.
    fn must_run(&self, job: usize) -> Option<bool> {
        let all = || self.hosts.iter().chain(&self.away);
        let count = |set: fn(&Host) -> JobSet| all().filter(|host| contains(set(host), job)).count();
        let (having, removers) = (count(|host| host.has), count(|host| host.removed));
        if !contains(self.ever_removed, job) || 2 * having > all().count() {
            return self.has(job).then_some(true);
        }
        (removers >= having).then_some(false)
    }
}

/// Registers the checks in the report, and returns the kinds of event that this mode can generate.
pub(super) fn announce(report: &mut Report) -> Vec<&'static str> {
    report.set_probes(&[RUNS, RESTS, KEEPS, NAMED]);
    STEPS.map(Into::into).into_iter().chain(["restart of members", "release of a job"]).collect()
}

impl Outages {
    pub(super) fn play_copies(&mut self, seed: u64, number: u64) -> Result<(), Failure> {
        let (mut rng, mut copies, mut places) = (dice(seed, number), Copies::default(), ALL);
        let mut jobs = std::array::from_fn(|job| Job { name: format!("r{number}j{job}"), ..Job::default() });
        self.site.crontab_name = format!("round{number}");
        self.site.journal.note(&format!("round {number}"));
        // Some hosts have lines of their own. In a quarter of the rounds, the files have little in
        // common.
        let (common, own) = (rng.u8(..), if rng.u8(..4) == 0 { u8::MAX } else { rng.u8(..) & rng.u8(..) });
        for place in ALL {
            let differences = own & rng.u8(..);
            copies.set(place, (common ^ differences) | (1 << PAUSED), false);
        }
        self.deploy(Step::Restart, &ALL, &copies, &mut jobs, &mut rng)?;
        self.order(0, &["jobs", "pause", &jobs[PAUSED].name])?;
        self.wait(1.0)?;
        (jobs[PAUSED].is_paused, jobs[PAUSED].stopped_at) = (true, Some(self.work_of(&jobs[PAUSED].name)));

        // The hardest sequence is an edit, a host that returns without it, and a restart of the
        // others.
        let story = [(Step::Edit, 0..3), (STEPS[rng.usize(1..=2)], 0..1), (Step::Restart, 1..3)];
        for index in 0..2 * story.len() {
            // Later steps are more and more likely to be random.
            let random = (STEPS[rng.usize(..7) % STEPS.len()], 0..rng.usize(1..=3));
            let (step, hosts) = if rng.usize(..6) > index { story[index % 3].clone() } else { random };
            if hosts.start == 0 {
                rng.shuffle(&mut places);
            }
            let changed = (rng.u8(..) & rng.u8(..)) | (1 << rng.usize(..JOBS));
            let file = match step {
                Step::Edit => Some(copies.hosts[places[0]].has ^ changed),
                Step::OlderFile | Step::OlderFileAndNewName => rng.choice(&copies.files).copied(),
                Step::NewName | Step::Restart => None,
            };
            let has_new_name = matches!(step, Step::NewName | Step::OlderFileAndNewName);
            for &place in &places[hosts.clone()] {
                copies.set(place, file.unwrap_or(copies.hosts[place].has), has_new_name);
                if has_new_name {
                    self.site.hosts[place].name = format!("{}-{number}-{index}", name(place));
                }
            }
            self.deploy(step, &places[hosts], &copies, &mut jobs, &mut rng)?;
        }
        self.release(&jobs)
    }

    /// Gives these hosts their files, and judges the jobs. Hosts that restart return one by one.
    fn deploy(
        &mut self,
        step: Step,
        places: &[usize],
        copies: &Copies,
        jobs: &mut [Job; JOBS],
        rng: &mut Rng,
    ) -> Result<(), Failure> {
        self.report.count(step.into());
        if step != Step::Edit && rng.u8(..3) == 0 {
            self.report.count("restart of members");
            self.site.stop(places, UNITS)?;
        } else if step != Step::Edit {
            self.site.stop(places, CLIENT..MEMBER)?;
        }
        for &place in places {
            let file = Vec::from_iter((0..JOBS).filter(|job| contains(copies.hosts[place].has, *job)));
            let lines: String = file.iter().map(|job| self.line_of(&jobs[*job].name)).collect();
            self.site.write_crontab(place, &lines)?;
            self.site.journal.note(&format!("  {step:?}: {} has {file:?}", self.site.hosts[place].name));
            self.wait(rng.f64() * if step == Step::Edit { 0.5 } else { 2.0 })?;
            self.site.boot(place);
        }
        // `gms cron` sees an edit within a second or two.
        self.until(PERIOD, |_| false)?;
        self.until_whole()?;
        self.judge_jobs(copies, jobs)
    }

    fn judge_jobs(&mut self, copies: &Copies, jobs: &mut [Job; JOBS]) -> Result<(), Failure> {
        let (start, names) = (now(), jobs.each_ref().map(|job| job.name.clone()));
        let listed = (0..JOBS).filter(|job| *job != PAUSED && copies.has(*job));
        let (owed, others): (Vec<_>, _) = listed.partition(|job| copies.must_run(*job) == Some(true));
        let [owed, others] = [owed, others].map(|jobs| Vec::from_iter(jobs.iter().map(|job| &*names[*job])));
        let late = self.idle(&owed, (RECOVERING + CLIENTS) as f64)?;
        let before = names.each_ref().map(|name| self.work_of(name));
        let (resting, roles) = (self.idle(&others, 1.0)?, self.ask::<Roles>(0, "roles"));
        for (index, job) in jobs.iter_mut().enumerate() {
            let (name, must_run, work) =
                (&*names[index], copies.must_run(index), self.work_of(&names[index]));
            // A job that hosts have removed may start anew.
            job.is_paused &= must_run == Some(true);
            let rests = work == job.stopped_at.unwrap_or(before[index]);
            job.stopped_at = (job.is_paused || must_run == Some(false)).then_some(work);
            match must_run {
                _ if job.is_paused => self.judge(KEEPS, now(), rests, format!("{name} lost its pause")),
                Some(true) if index == PAUSED => {}
                Some(true) => self.judge(RUNS, start, !late.contains(&name), format!("{name} does not run")),
                Some(false) => self.judge(RESTS, start, rests, format!("{name} runs, but was removed")),
                None if copies.has(index) => self.report.add_probe(RUNS, Verdict::Exempt(UNDECIDED)),
                None => {}
            }
            let new = if owed.contains(&name) { first_counted(roles.as_ref(), name) } else { None };
            if let Some((old, new)) = std::mem::replace(&mut job.counted_from, new).zip(new) {
                let fault = format!("the counts of {name} lack {} times", new - old);
                self.judge(KEEPS, now(), old == new, fault);
            }
            job.is_held_back = resting.contains(&name) && self.is_named(name)?;
        }
        Ok(())
    }

    /// Checks that status reports an idle job as held back, unless it was only slow to start.
    /// Returns whether status reports it.
    fn is_named(&mut self, job: &str) -> Result<bool, Failure> {
        let (start, before, mut is_named) = (now(), self.work_of(job), false);
        self.until(self.t * RECOVERING as u32, |this| {
            let problems = this.health(0).map(|health| health.problems).unwrap_or_default();
            is_named = problems.iter().any(|it| it.kind == "job_dropped" && it.what.contains(job));
            is_named || this.work_of(job) > before
        })?;
        if self.work_of(job) == before {
            self.judge(NAMED, start, is_named, format!("{job} is held back, and status does not name it"));
        }
        Ok(is_named)
    }

    /// Ends a round. Each job that is held back has to run after one command.
    fn release(&mut self, jobs: &[Job]) -> Result<(), Failure> {
        for Job { name, .. } in jobs.iter().filter(|job| job.is_held_back) {
            self.report.count("release of a job");
            let (start, answer) = (now(), self.command(0, &["jobs", "resume", name]));
            let runs = answer.is_ok() && self.idle(&[name], RECOVERING as f64)?.is_empty();
            self.judge(NAMED, start, runs, format!("{name} does not run after the command: {answer:?}"));
        }
        // Forget these jobs, so that they don't appear in the next round's status. Ignore errors,
        // because the cluster may not know all of them.
        self.site.stop(&ALL, CLIENT..MEMBER)?;
        jobs.iter().for_each(|job| drop(self.site.cluster.gms(0, &["jobs", "forget", &job.name])));
        Ok(())
    }
}

/// The number of the first scheduled time that a job's counts cover, if they cover each time since.
fn first_counted(roles: Option<&Roles>, job: &str) -> Option<i128> {
    let progress = roles?.roles.iter().find(|role| role.role == job)?.job.as_ref()?.progress.as_ref()?;
    let newest = progress.running.as_ref().or(progress.last.as_ref())?.slot_ms / PERIOD.as_millis() as u64;
    let counted = progress.finished + progress.missed + progress.interrupted;
    Some(i128::from(newest - counted) - i128::from(progress.running.is_some()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_names_count_among_the_hosts() {
        // Each step gives a host a file with the job or without it, and perhaps a new name.
        for (steps, must_run) in [
            (&[(0, 1, false)][..], Some(true)),
            (&[(0, 1, false), (1, 1, false), (2, 1, false), (0, 0, false)], Some(true)),
            (&[(0, 1, false), (1, 1, false), (0, 0, false)], Some(false)),
            (&[(0, 1, false), (1, 1, false), (0, 0, false), (1, 0, false), (0, 1, true)], Some(false)),
            (&[(0, 1, false), (0, 0, false), (1, 1, false), (2, 1, true)], None),
        ] {
            let mut copies = Copies::default();
            steps.iter().for_each(|(place, file, is_new)| copies.set(*place, *file, *is_new));
            assert_eq!(copies.must_run(0), must_run, "{steps:?}");
        }
    }
}
