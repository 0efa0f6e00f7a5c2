//! Tests that an operator can trust the *verdict* of `gms status`, such as "healthy, one host may
//! fail".
//!
//! Each random run, called a *day*, builds a *site*: a deployment of unequal hosts with two jobs.
//! The site must become healthy, and is then damaged. If status still says that a host may fail,
//! that host is killed, and the jobs must go on. After the repairs, the site must become healthy
//! again.
//!
//! On other days the damage only grows, and the verdict must not improve with it. That includes a
//! power cut of the whole site, after which only the members return. T is the member timeout, and
//! `PERIOD` is the time between two runs of a job.

mod site;

use std::collections::BTreeMap;

use gms_api::{Grade, Health};
use gms_core::planted::{Planted, plant};
use gms_sim::Process;

use self::site::{Damage, PERIOD, Site, T};
use crate::sweep::in_parallel;
use crate::*;

/// The deliberate bugs in the core that only these tests find.
/// A *witness* is a voter without jobs, and a *standby* is a host that could take a job over.
pub(crate) const PLANTED: [Planted; 5] = [
    Planted::WitnessBlocksRuns,
    Planted::StandbysUncounted,
    Planted::CutsUncounted,
    Planted::StoppedServicesVanish,
    Planted::StandbysAreNotedLate,
];

/// How long status may need to see damage, in T. A hung disk shows only 3 T after the next run has
/// begun.
const NOTICES_IN: u32 = PERIOD + 4;
/// How long each job may need for its next success after a host dies, in T.
const GOES_ON_IN: u32 = PERIOD + 4;
/// How long an undamaged site may need to become healthy, in T. That allows for a new bootstrap,
/// and for the run that clears the warning about the job's lost history.
const HEALS_IN: u32 = 2 * PERIOD + 12;

// Parts of the messages that a run can produce.
const BROKEN_WORD: &str = "stood still, though status said it would go on";
const IMPROVED: &str = "is worse off, and the verdict has improved";
const KILLED: &str = "a host was killed";

#[test]
fn jobs_go_on_where_status_says_so() {
    let days = Sweep { fixed: 0..short_or_full(8, 1_000), percent: 3 }
        .run(|seed| (seed, play(seed, Day::take_at_word).unwrap_or_else(|failure| panic!("{failure}"))));
    let mut counts = BTreeMap::from([(KILLED, 0)]);
    days.iter().flat_map(|(_, seen)| seen).for_each(|what| *counts.entry(what).or_default() += 1);
    eprintln!("{} days: {counts:#?}", days.len());
    // A small sample of new seeds could have too few kills by chance.
    let has_fixed_seeds = days.iter().any(|(seed, _)| *seed == 0);
    if days.len() >= if has_fixed_seeds { 8 } else { 300 } {
        assert!(2 * counts[KILLED] >= days.len(), "status has promised too little");
    }
}

/// On this day, one of three voters loses 60 % of its packets, and status is asked there.
#[test]
fn a_very_lossy_voter_is_not_counted_on() {
    let seen = play(3_056_548_510, Day::take_at_word).unwrap_or_else(|failure| panic!("{failure}"));
    assert!(seen.contains(&"status checked a damaged network"), "{seen:?}");
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn losing_more_never_improves_the_verdict() {
    Sweep { fixed: 0..short_or_full(8, 1_000), percent: 2 }
        .run(|seed| play(seed, Day::lose_more).unwrap_or_else(|failure| panic!("{failure}")));
}

#[test]
//= docs/protocol.md#ro-17
fn a_power_cut_hides_no_job() {
    Sweep { fixed: 0..short_or_full(8, 1_000), percent: 1 }
        .run(|seed| play(seed, Day::lose_power).unwrap_or_else(|failure| panic!("{failure}")));
}

#[test]
fn a_false_promise_is_caught() {
    in_parallel(&Vec::from_iter(sample(PLANTED)), |fault| {
        let (plot, complaint): (Plot, _) = match fault {
            Planted::StoppedServicesVanish => (Day::lose_more, IMPROVED),
            Planted::StandbysAreNotedLate => (Day::lose_power, IMPROVED),
            _ => (Day::take_at_word, BROKEN_WORD),
        };
        // Start at a seed that has found the fault. If the days have changed, the search goes on.
        let first = match fault {
            Planted::WitnessBlocksRuns => 13,
            Planted::StandbysUncounted => 40,
            Planted::CutsUncounted => 83,
            Planted::StoppedServicesVanish => 35,
            Planted::StandbysAreNotedLate => 9,
            _ => 0,
        };
        let planted = plant(&[*fault]);
        let found = (first..200)
            .chain(0..first)
            .find(|seed| play(*seed, plot).is_err_and(|failure| failure.contains(complaint)));
        drop(planted);
        eprintln!("first seed for {fault:?}: {found:?}");
        assert_eq!(play(found.expect("a day finds each fault"), plot).err(), None, "nothing is planted");
    });
}

/// An error says what went wrong.
type Judged = Result<(), String>;
/// What happens once the site is healthy.
type Plot = fn(&mut Day) -> Judged;

/// Returns what the day has tried, or else what went wrong.
fn play(seed: u64, plot: Plot) -> Result<Vec<&'static str>, String> {
    let mut rng = Rng::with_seed(seed).fork();
    let site = Site::draw(&mut rng);
    // The other sweeps run the invariants, which would make these days several times as slow.
    let world = World::new(site.scenario(seed), Vec::new()).expect("a valid scenario");
    let mut day = Day { seen: site.kinds(), site, damage: Vec::new(), world, rng };
    let judged = day.become_healthy().map_err(|text| format!("new: {text}")).and_then(|()| plot(&mut day));
    let (after, Day { seen, damage, site, .. }) = (day.world.elapsed(), day);
    judged
        .map(|()| seen)
        .map_err(|text| format!("seed {seed}, after {after:?}: {text}\n  {damage:?}\n  {site:?}"))
}

struct Day {
    site: Site,
    damage: Vec<(Host, Damage)>,
    world: World,
    rng: Rng,
    seen: Vec<&'static str>,
}

impl Day {
    /// Damages the site, kills a host if status allows that, and repairs everything.
    fn take_at_word(&mut self) -> Judged {
        for _ in 0..self.rng.u8(..=2) {
            self.add_damage();
            self.world.run_for(T.mul_f64(self.rng.f64()));
        }
        let wait = if self.damage.is_empty() { (T * PERIOD).mul_f64(self.rng.f64()) } else { T * NOTICES_IN };
        self.world.run_for(wait);
        self.kill_if_allowed()?;
        for (host, damage) in self.damage.clone() {
            self.inflict(self.site.repair(host, damage));
        }
        self.become_healthy().map_err(|text| format!("repaired: {text}"))
    }

    /// Adds damage step by step. Status may need time to notice a loss, but must not turn healthy
    /// meanwhile either.
    fn lose_more(&mut self) -> Judged {
        let left =
            |day: &Self| day.site.jobs().map(|job| day.site.hosts_left(job, &day.damage)).collect::<Vec<_>>();
        let is_healthy = |it: &Health| it.health == Grade::Healthy;
        for _ in 0..6 {
            let (was_degraded, before) = (!self.verdicts().iter().any(is_healthy), left(self));
            self.add_damage();
            let after = self.site.jobs().zip(left(self)).zip(before);
            let mut worse = after.filter(|((job, left), before)| {
                left < before && self.site.is_missed(*job, *left, &self.damage)
            });
            let worse = worse.next().map(|((job, _), _)| job);
            for _ in 0..NOTICES_IN {
                self.world.run_for(T);
                if was_degraded
                    && let Some(job) = worse
                    && let Some(health) = self.verdicts().into_iter().find(is_healthy)
                {
                    return Err(format!("job-{job} {IMPROVED}: {}", describe(&health)));
                }
            }
            self.expect_dead_jobs_named()?;
        }
        Ok(())
    }

    /// All hosts fail in the same instant, so no view can record a loss.
    fn lose_power(&mut self) -> Judged {
        if !self.site.outlasts_power_cuts() {
            return Ok(());
        }
        // A loss rewrites a job's state, and could repair it by chance. So half of the days have none.
        if self.rng.bool() {
            let host = self.rng.usize(..self.site.hosts());
            self.damage.push((host, Damage::DeadWorker));
            self.inflict(self.site.cause(host, Damage::DeadWorker));
        }
        self.world.run_for(T * 3);
        let kept: Vec<u8> = self.site.jobs().filter(|job| self.site.is_stored(*job, &self.damage)).collect();
        // The second cut shows that the new cluster has stored what it restored.
        for _ in 0..2 {
            // Remote workers die too. The stop keeps a dead worker from starting with its host.
            let ends = [Damage::PowerCut, Damage::DeadWorker, Damage::StoppedWorker];
            for (damage, host) in pairs(ends, 0..self.site.hosts()) {
                self.inflict(self.site.cause(host, damage));
            }
            self.world.run_for(T);
            for host in 0..self.site.hosts() {
                self.inflict(vec![Fault::Up { host }, Fault::Start { host }]);
            }
            self.wait_for(T * HEALS_IN, |day| {
                for (health, job) in pairs(&day.verdicts(), &kept) {
                    let text = format!("job-{job} has no owner");
                    if !health.problems.iter().any(|it| it.what.starts_with(&text)) {
                        return Err(format!("job-{job} {IMPROVED}: {}", describe(health)));
                    }
                }
                Ok(())
            })?;
            self.world.run_for(T.mul_f64(self.rng.f64()));
        }
        Ok(())
    }

    /// Checks that status names each job that has lost all its hosts. One job's problem keeps the
    /// verdict degraded, and would hide that another job has vanished.
    fn expect_dead_jobs_named(&mut self) -> Judged {
        for health in self.verdicts().iter().filter(|it| it.health == Grade::Degraded) {
            let is_dead = |job: &u8| {
                self.site.hosts_left(*job, &self.damage) == 0 && self.site.is_missed(*job, 0, &self.damage)
            };
            // A damaged network may keep the news of a job's end from the view.
            let names = |job: &u8| {
                self.damage.iter().any(|(_, it)| it.is_in_network())
                    || health.problems.iter().any(|it| it.what.contains(&format!("job-{job}")))
            };
            if let Some(job) = self.site.jobs().filter(is_dead).find(|job| !names(job)) {
                return Err(format!("job-{job} {IMPROVED}: {}", describe(health)));
            }
        }
        Ok(())
    }

    fn add_damage(&mut self) {
        let (host, damage) = self.site.draw_damage(&mut self.rng);
        self.damage.push((host, damage));
        self.inflict(self.site.cause(host, damage));
    }

    fn inflict(&mut self, faults: Vec<Fault>) {
        faults.into_iter().for_each(|fault| self.world.inflict(fault));
    }

    fn hosts_up(&self) -> Vec<Host> {
        self.world.up().map(Process::host).collect()
    }

    fn verdicts(&mut self) -> Vec<Health> {
        let surveys = self.hosts_up().into_iter().filter_map(|host| self.world.survey(host));
        surveys.map(|(local, survey)| local.health(&survey)).collect()
    }

    /// Looks twice in each T, and returns the last complaint if the time runs out.
    fn wait_for(&mut self, limit: Duration, check: impl Fn(&mut Self) -> Judged) -> Judged {
        let deadline = self.world.now() + limit;
        loop {
            self.world.run_for(T / 2);
            let result = check(self);
            if result.is_ok() || self.world.now() >= deadline {
                return result;
            }
        }
    }

    /// Waits until all jobs work and every member reports a healthy site. Each must allow as many
    /// failures as the number of voters does.
    fn become_healthy(&mut self) -> Judged {
        let since = self.world.now();
        self.wait_for(T * HEALS_IN, |day| {
            if let Some(job) = day.site.jobs().find(|job| !day.world.has_worked_since(*job, since)) {
                return Err(format!("job-{job} does not run"));
            }
            // Naming every job as having one host would keep the promise too.
            let right =
                (&Grade::Healthy, day.site.hosts(), (day.site.seeds - 1) / 2, &day.site.jobs_on_one_host());
            let is_right = |it: &Health| (&it.health, it.members, it.quorum.may_lose, &it.one_host) == right;
            day.verdicts().iter().find(|it| !is_right(it)).map_or(Ok(()), |it| Err(describe(it)))
        })
    }

    /// Asks a random member which host may fail, kills that host, and checks that the jobs go on.
    /// Both the summary and `--without` count as promises.
    fn kill_if_allowed(&mut self) -> Judged {
        let mut up = self.hosts_up();
        let asked = self.rng.choice(up.iter().copied()).and_then(|host| self.world.survey(host));
        let Some((asked, survey)) = asked else { return Ok(()) };
        let (now, health) = (self.world.now(), asked.health(&survey));
        let mut ownerless = Vec::new();
        if self.damage.iter().any(|(_, it)| it.is_in_network()) {
            // A job's hosts may be cut off. Status promises nothing for a job that it names as
            // having none.
            ownerless.extend(health.problems.iter().filter(|it| it.what.contains("no candidate is left")));
            if health.notes.iter().any(|it| it.kind == "not_checked") {
                self.seen.push("status could not check a damaged network");
                return Ok(());
            }
            self.seen.push("status checked a damaged network");
        }
        let (jobs, dead): (Vec<u8>, _) =
            self.site.jobs().partition(|job| self.site.hosts_left(*job, &self.damage) > 0);
        if health.health == Grade::Healthy
            && dead.iter().any(|job| self.site.is_missed(*job, 0, &self.damage))
        {
            return Err(format!("no host can run one of the jobs {dead:?}, but {}", describe(&health)));
        }
        if health.health == Grade::Healthy && self.site.has_lost_a_last_standby(&self.damage) {
            return Err(format!("a job has lost its last standby, but {}", describe(&health)));
        }
        self.rng.shuffle(&mut up);
        if self.rng.u8(..4) > 0 {
            // The loss of a sound host with jobs hurts most.
            up.sort_by_key(|it| self.site.is_witness(*it) || self.damage.iter().any(|(host, _)| host == it));
        }
        let outages = up.iter().map(|host| (*host, asked.outage(&survey, &format!("m{host}"))));
        let mut promises = outages.map(|(host, outage)| {
            let goes_on = |job: &u8| {
                let role = format!("job-{job}");
                health.quorum.may_lose > 0 && health.one_host.get(&role) != Some(&format!("m{host}"))
                    || outage.as_ref().is_some_and(|it| it.exit_code < 2 && !it.stops.contains(&role))
            };
            let has_host = |job: &u8| !ownerless.iter().any(|it| it.what.starts_with(&format!("job-{job} ")));
            (host, jobs.iter().copied().filter(has_host).filter(goes_on).collect::<Vec<_>>())
        });
        let Some((victim, promised)) = promises.find(|(_, promised)| !promised.is_empty()) else {
            self.seen.push("status allowed no death");
            return Ok(());
        };
        self.seen.push(KILLED);
        self.seen.extend((health.health != Grade::Healthy).then_some("a host was killed in a degraded site"));
        let death = if self.rng.bool() { Damage::PowerCut } else { Damage::Crash };
        self.inflict(self.site.cause(victim, death));
        self.damage.push((victim, death));
        self.wait_for(T * GOES_ON_IN, |day| {
            // Work that begins sooner may still rest on the victim's vote or lease.
            let idle = promised.iter().find(|job| !day.world.has_worked_since(**job, now + T * 3 / 2));
            idle.map_or(Ok(()), |job| {
                Err(format!("job-{job} {BROKEN_WORD} without m{victim}: {}", describe(&health)))
            })
        })
    }
}

fn describe(health: &Health) -> String {
    let Health { asked, health, members, quorum, one_host, problems, .. } = health;
    let problems: Vec<_> = problems.iter().map(|it| (&it.kind, &it.what)).collect();
    let may_lose = quorum.may_lose;
    format!("{asked} says {health:?}, {may_lose} of {members} may fail, one host {one_host:?}, {problems:?}")
}
