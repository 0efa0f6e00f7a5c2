//! Days on which the operator takes `gms status` at its word.
//!
//! A site of unequal hosts has to become healthy, and is then damaged. If status still says that a host may fail, that
//! host dies, and the jobs have to go on. After the repairs, the site has to become healthy again.

mod site;

use std::collections::BTreeMap;
use std::time::Duration;

use fastrand::Rng;
use gms_api::{Grade, Health};
use gms_core::protocol::planted::{Planted, plant};
use gms_sim::network::Host;
use gms_sim::{Fault, World};

use self::site::{Damage, PERIOD, Site, T};
use crate::sweep::{Sweep, in_parallel, short_or_full};

/// The planted faults that only these days find.
pub(crate) const PLANTED: [Planted; 2] = [Planted::WitnessBlocksRuns, Planted::StandbysUncounted];

/// How long status may need to see damage, in T. A hung disk shows only 3 T after the next run has begun.
const NOTICES_IN: u32 = PERIOD + 4;
/// How long each job may need for its next success after a death.
const GOES_ON_IN: u32 = PERIOD + 4;
/// How long a sound site may need to become healthy. That allows for a founding, and for the run that clears its gap.
const HEALS_IN: u32 = 2 * PERIOD + 12;

const BROKEN_WORD: &str = "stood still, though status said it would go on";
const KILLED: &str = "a host was killed";

#[test]
fn jobs_go_on_where_status_says_so() {
    let days = Sweep { fixed: 0..short_or_full(8, 1_000), percent: 6 }
        .run(|seed| (seed, play(seed).unwrap_or_else(|failure| panic!("{failure}"))));
    let mut counts = BTreeMap::from([(KILLED, 0)]);
    days.iter().flat_map(|(_, seen)| seen).for_each(|what| *counts.entry(what).or_default() += 1);
    eprintln!("{} days: {counts:#?}", days.len());
    // A small sample of new seeds could have too few kills by chance.
    let has_fixed_seeds = days.iter().any(|(seed, _)| *seed == 0);
    if days.len() >= if has_fixed_seeds { 8 } else { 300 } {
        assert!(2 * counts[KILLED] >= days.len(), "status has promised too little");
    }
}

#[test]
fn a_false_promise_is_caught() {
    let found = in_parallel(&PLANTED, |fault| {
        let _planted = plant(&[*fault]);
        (0..100).find(|seed| play(*seed).is_err_and(|failure| failure.contains(BROKEN_WORD)))
    });
    eprintln!("first seeds for {PLANTED:?}: {found:?}");
    for seed in found {
        assert_eq!(play(seed.expect("a day finds each fault")).err(), None, "nothing is planted");
    }
}

/// Returns what the day has tried, or else what went wrong.
fn play(seed: u64) -> Result<Vec<&'static str>, String> {
    let mut rng = Rng::with_seed(seed).fork();
    let site = Site::draw(&mut rng);
    let damage: Vec<_> = (0..rng.u8(..=2)).map(|_| site.draw_damage(&mut rng)).collect();
    // The other sweeps run the invariants, which would make these days several times as slow.
    let world = World::new(site.scenario(seed), Vec::new()).expect("a valid scenario");
    let mut day = Day { seen: site.kinds(), site, damage, world, rng };
    match day.pass() {
        Ok(()) => Ok(day.seen),
        Err(text) => Err(format!(
            "seed {seed}, after {:?}: {text}\n  {:?}\n  {:?}",
            day.world.elapsed(),
            day.damage,
            day.site
        )),
    }
}

struct Day {
    site: Site,
    damage: Vec<(Host, Damage)>,
    world: World,
    rng: Rng,
    seen: Vec<&'static str>,
}

impl Day {
    fn pass(&mut self) -> Result<(), String> {
        self.become_healthy().map_err(|text| format!("new: {text}"))?;
        for (host, damage) in self.damage.clone() {
            self.inflict(self.site.cause(host, damage));
            self.world.run_for(T.mul_f64(self.rng.f64()));
        }
        let wait = if self.damage.is_empty() { (T * PERIOD).mul_f64(self.rng.f64()) } else { T * NOTICES_IN };
        self.world.run_for(wait);
        self.kill_if_allowed()?;
        for (host, damage) in self.damage.clone() {
            self.inflict(self.site.repair(host, damage));
        }
        self.become_healthy().map_err(|text| format!("repaired: {text}"))?;
        // Naming every job would keep the promise too.
        let (said, real) = (self.verdicts().remove(0).one_host, self.site.jobs_on_one_host());
        if said == real { Ok(()) } else { Err(format!("status has {said:?} on one host, and not {real:?}")) }
    }

    fn inflict(&mut self, faults: Vec<Fault>) {
        faults.into_iter().for_each(|fault| self.world.inflict(fault));
    }

    fn verdicts(&self) -> Vec<Health> {
        self.world.up().map(|process| process.health(self.world.now())).collect()
    }

    /// Looks twice in each T, and returns the last complaint if the time runs out.
    fn wait_for(
        &mut self,
        limit: Duration,
        check: impl Fn(&Self) -> Result<(), String>,
    ) -> Result<(), String> {
        let deadline = self.world.now() + limit;
        loop {
            self.world.run_for(T / 2);
            let result = check(self);
            if result.is_ok() || self.world.now() >= deadline {
                return result;
            }
        }
    }

    /// Every member has to say so, and to allow as many failures as the seeds do.
    fn become_healthy(&mut self) -> Result<(), String> {
        let since = self.world.now();
        self.wait_for(T * HEALS_IN, |day| {
            if let Some(job) = day.site.jobs().find(|job| !day.world.has_worked_since(*job, since)) {
                return Err(format!("job-{job} does not run"));
            }
            let is_right = |it: &Health| {
                (&it.health, it.members, it.quorum.may_lose)
                    == (&Grade::Healthy, day.site.hosts(), (day.site.seeds - 1) / 2)
            };
            day.verdicts().iter().find(|it| !is_right(it)).map_or(Ok(()), |it| Err(describe(it)))
        })
    }

    /// Asks any member. Both its summary and `--without` are promises.
    fn kill_if_allowed(&mut self) -> Result<(), String> {
        let (now, mut up) = (self.world.now(), self.world.up().collect::<Vec<_>>());
        let Some(asked) = self.rng.choice(up.iter().copied()) else { return Ok(()) };
        let health = asked.health(now);
        let (jobs, dead): (Vec<u8>, _) =
            self.site.jobs().partition(|job| self.site.has_host(*job, &self.damage));
        // A service that was stopped on purpose is forgotten.
        if health.health == Grade::Healthy && dead.iter().any(|job| self.site.is_scheduled(*job)) {
            return Err(format!("no host can run one of the jobs {dead:?}, but {}", describe(&health)));
        }
        if health.health == Grade::Healthy && self.site.has_lost_a_last_standby(&self.damage) {
            return Err(format!("a job has lost its last standby, but {}", describe(&health)));
        }
        self.rng.shuffle(&mut up);
        if self.rng.u8(..4) > 0 {
            // The loss of a sound host with jobs hurts most.
            up.sort_by_key(|it| {
                self.site.is_witness(it.host()) || self.damage.iter().any(|(host, _)| *host == it.host())
            });
        }
        let outages = up.iter().map(|it| (it.host(), asked.outage(now, &it.member().name)));
        let mut promises = outages.map(|(host, outage)| {
            let goes_on = |job: &u8| {
                let role = format!("job-{job}");
                health.quorum.may_lose > 0 && health.one_host.get(&role) != Some(&format!("m{host}"))
                    || outage.as_ref().is_some_and(|it| it.exit_code < 2 && !it.stops.contains(&role))
            };
            (host, jobs.iter().copied().filter(goes_on).collect::<Vec<_>>())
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
    format!(
        "{asked} says {health:?}, {} of {members} may fail, one host {one_host:?}, {problems:?}",
        quorum.may_lose
    )
}
