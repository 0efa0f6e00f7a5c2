//! `gms-bench nemesis --status`: checks that an operator can trust `gms status`.
//!
//! `gms status --without HOST` says whether all jobs would survive losing that host. Each round
//! injects up to two lasting faults into a cluster of three, and asks every member that question.
//! It then stops the host whatever they answered, and watches whether the jobs keep running.
//!
//! Status must not say healthy while a job is stopped, but must do so after the repairs. The
//! expected answers come only from the injected faults and the jobs' output.
//!
//! A *place* is a host's index, and T is the member timeout.

use std::time::Duration;

use gms_api::Outage;
use gms_lab::Packets;
use strum::IntoEnumIterator as _;

use super::Outages;
use super::plan::ALL;
use super::site::{CLIENT, SERVICE, UNITS, WEB};
use crate::harness::cgroup::Cgroup;
use crate::harness::{Failure, Running, name, now};
use crate::nemesis::dice;
use crate::nemesis::inflict::filter;
use crate::nemesis::report::{CLIENTS, INTACT, RECOVERING, Report, Verdict};

// The titles of the checks in the report.
const YES: &str = "After a yes of --without, every job goes on";
const NO: &str = "A no of --without has a reason";
const STOPPED: &str = "No member says healthy while a job does not run";
const HEALED: &str = "A healed cluster becomes healthy";
// The reasons why an answer can't be judged.
const CAUTIOUS: &str = "the jobs went on, but the other hosts had faults";
const SILENT: &str = "the member gave no answer";

/// One long-running service, and two scheduled jobs.
const JOBS: [&str; 3] = [WEB, "backup", "sweep"];
/// How long status may take to notice a fault, in T.
const NOTICING: f64 = 6.0;
/// The time limit after the repairs, in T: once for the jobs to run, and again for status to say
/// healthy.
const HEALING: u32 = 30;
/// Extra time for status, which keeps reporting a repeatedly failed program for this long.
const FAILURE_MEMORY: Duration = Duration::from_mins(1);

/// A fault that lasts for the round.
#[derive(Clone, Copy, PartialEq, Eq, Debug, strum::EnumIter, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
enum Fault {
    /// Drops all packets between two hosts. The other cuts also affect just one pair.
    Cut,
    /// The host misses two steps of a key or CA rotation.
    MissedKey,
    /// No host runs the service any more.
    LastCopyLost,
    /// The host's processes share a tenth of a processor with busy loops.
    CpuLimit,
    OneWayCut,
    ProgramMissingOnce,
    #[strum(serialize = "no-fault")]
    Nothing,
    UdpCut,
    ProgramMissingTwice,
    TcpCut,
}

/// A fault and its places. It hits `target`, and also `peer` if it needs two hosts.
#[derive(Clone, Copy)]
struct Injection {
    fault: Fault,
    target: usize,
    peer: usize,
    bystander: usize,
}

/// The random choices of one round.
struct Round {
    faults: Vec<Injection>,
    /// The place that goes down.
    lost: usize,
    is_killed: bool,
    busy_loops: u8,
}

/// A host under a CPU limit. Dropping it kills what is in the cgroup.
struct Starved {
    place: usize,
    cgroup: Cgroup,
    _busy_loops: Running,
}

fn draw(seed: u64, number: u64) -> Round {
    let (mut rng, kinds) = (dice(seed, number), Vec::from_iter(Fault::iter()));
    // The first fault cycles through all kinds, so that a short run has them all.
    let position = seed.wrapping_add(number) as usize;
    let (cycle, index) = (position / kinds.len(), position % kinds.len());
    let first = kinds[index];
    let second = rng.choice(kinds).filter(|second| *second != first && rng.u8(..3) == 0);
    let mut faults = Vec::new();
    for fault in [first].into_iter().chain(second) {
        let mut places = ALL;
        rng.shuffle(&mut places);
        let [target, peer, bystander] = places;
        faults.push(Injection { fault, target, peer, bystander });
    }
    // Losing the faulty host is often safe, and losing a sound one seldom is. Each kind alternates.
    let lost = if (cycle + index).is_multiple_of(2) { faults[0].target } else { faults[0].bystander };
    Round { faults, lost, is_killed: rng.bool(), busy_loops: [4, 16, 64][rng.usize(..3)] }
}

/// Registers the checks in the report, and returns the kinds of event that this mode can generate.
pub(super) fn announce(report: &mut Report) -> Vec<&'static str> {
    report.set_probes(&[YES, NO, STOPPED, HEALED]);
    Fault::iter().map(Into::into).chain(["yes under a fault", "stop of a host", "kill of a host"]).collect()
}

impl Outages {
    pub(super) fn start_jobs(&mut self) -> Result<(), Failure> {
        let [_service, scheduled @ ..] = JOBS;
        let lines: String = scheduled.iter().map(|job| self.line_of(job)).collect();
        ALL.into_iter().try_for_each(|place| self.site.write_crontab(place, &lines))?;
        self.repair()
    }

    pub(super) fn play_status(&mut self, seed: u64, number: u64) -> Result<(), Failure> {
        let round = draw(seed, number);
        let describe = |it: &Injection| (it.fault, [it.target, it.peer, it.bystander].map(name));
        let faults = Vec::from_iter(round.faults.iter().map(describe));
        self.site.journal.note(&format!("round {number}: {faults:?}, without {}", name(round.lost)));

        let starved = self.inject(&round)?;
        self.wait(NOTICING)?;
        let idle = self.idle(&JOBS, 1.0)?;
        if !idle.is_empty() {
            self.judge_health(&idle)?;
        }
        self.lose_host(&round, &idle)?;

        if let Some(Starved { place, cgroup, .. }) = &starved {
            self.move_to_cgroup(*place, &cgroup.root.join(".."));
        }
        drop(starved);
        if round.faults.iter().any(|it| it.fault == Fault::MissedKey) {
            self.site.rotate_keys(None)?;
        }
        self.repair()
    }

    fn inject(&mut self, round: &Round) -> Result<Option<Starved>, Failure> {
        let (mut filters, mut starved) = (Vec::new(), None);
        for &Injection { fault, target, peer, bystander } in &round.faults {
            let link = |from, to, packets| filter(from, to, packets, 100);
            let cut = |packets| [link(target, peer, packets), link(peer, target, packets)];
            match fault {
                Fault::Nothing => {}
                Fault::Cut => filters.extend(cut(Packets::All)),
                Fault::UdpCut => filters.extend(cut(Packets::Udp)),
                Fault::TcpCut => filters.extend(cut(Packets::Tcp)),
                Fault::OneWayCut => filters.push(link(target, peer, Packets::All)),
                Fault::ProgramMissingOnce => self.site.set_program(target, false)?,
                Fault::ProgramMissingTwice => {
                    [target, peer].iter().try_for_each(|it| self.site.set_program(*it, false))?
                }
                Fault::MissedKey => {
                    for _ in 0..2 {
                        self.site.rotate_keys(Some(target))?;
                        self.wait(0.5)?;
                    }
                }
                Fault::LastCopyLost => {
                    [target, peer, bystander].into_iter().try_for_each(|place| self.stop_service(place))?
                }
                Fault::CpuLimit => {
                    // Skip the fault if there are no cgroups. The report lists it as never drawn.
                    let Ok(cgroup) = Cgroup::with_cpu_limit() else { continue };
                    let command = cgroup.busy_loops(round.busy_loops);
                    let loops = self.site.cluster.spawn(target, &command, "busy")?;
                    self.move_to_cgroup(target, &cgroup.root);
                    starved = Some(Starved { place: target, cgroup, _busy_loops: loops });
                }
            }
            self.report.count(fault.into());
        }
        self.site.cluster.net.lab()?.set_filters(&filters)?;
        Ok(starved)
    }

    fn stop_service(&mut self, place: usize) -> Result<(), Failure> {
        self.site.hosts[place].has_service = false;
        self.site.stop(&[place], SERVICE..CLIENT)?;
        self.site.boot(place);
        self.wait(0.5)
    }

    fn move_to_cgroup(&self, place: usize, cgroup: &std::path::Path) {
        // The second pass gets the children that were born during the first.
        for process in (0..2).flat_map(|_| self.site.hosts[place].processes()) {
            // This fails if the process has ended.
            drop(std::fs::write(cgroup.join("cgroup.procs"), process.pid.to_string()));
        }
    }

    /// Checks that no member says healthy while the `idle` jobs don't run. Losing a job completely
    /// must not look better than losing part of it.
    fn judge_health(&mut self, idle: &[&str]) -> Result<(), Failure> {
        let (start, is_healthy) = (now(), |place| self.health(place).is_some_and(|it| it.exit_code == 0));
        // A job may have started just before the question.
        let holds = !ALL.into_iter().any(is_healthy) || self.idle(idle, 3.0)?.is_empty();
        self.judge(STOPPED, start, holds, format!("a member says healthy, but {idle:?} did not run"));
        Ok(())
    }

    /// Asks each member whether the round's host may go down, takes it down, and checks the answers. The
    /// `idle` jobs had already stopped.
    fn lose_host(&mut self, round: &Round, idle: &[&str]) -> Result<(), Failure> {
        let Round { ref faults, lost: host, is_killed, .. } = *round;
        let ask = |place, host| self.ask::<Outage>(place, &format!("status --without {host}"));
        // Once a voter has been removed, the cluster knows it only by its address.
        let (start, address) = (now(), self.site.cluster.net.address(host).to_string());
        let answers = ALL.map(|place| ask(place, name(host)).or_else(|| ask(place, address.clone())));
        let answers = answers.map(|outage| Some(outage?.exit_code == 0));
        if is_killed {
            self.site.kill(host)
        } else {
            self.site.stop(&[host], UNITS)?
        }
        self.report.count(if is_killed { "kill of a host" } else { "stop of a host" });
        // Wait for old leases to expire. Until then, jobs may run even without a majority.
        self.wait(1.5)?;
        let running = Vec::from_iter(JOBS.into_iter().filter(|job| !idle.contains(job)));
        // After a yes, allow for the slowest failover. Both limits are in T.
        let limit = if answers.contains(&Some(true)) { RECOVERING + CLIENTS } else { INTACT };
        let stopped = self.idle(&running, limit as f64)?;
        self.site.journal.note(&format!("  idle: {idle:?}; answers: {answers:?}; stopped: {stopped:?}"));

        let is_sound = faults.iter().all(|it| it.fault == Fault::Nothing);
        let ends_with_host = |it: &Injection| match it.fault {
            Fault::MissedKey | Fault::CpuLimit | Fault::ProgramMissingOnce => it.target == host,
            _ => it.fault == Fault::Nothing,
        };
        for (place, answer) in answers.into_iter().enumerate() {
            let said = format!("gms status --without {} on {} said", name(host), name(place));
            // A member with a fault of its own may not know enough to say yes.
            let must_say_yes = is_sound || (place != host && faults.iter().all(ends_with_host));
            if answer == Some(true) {
                self.report.count(if is_sound { "yes without a fault" } else { "yes under a fault" });
                self.judge(YES, start, stopped.is_empty(), format!("{said} yes, but {stopped:?} stopped"));
            } else if must_say_yes || (answer.is_some() && stopped.len() + idle.len() > 0) {
                self.judge(NO, start, !must_say_yes, format!("{said} no, but the other hosts are sound"));
            } else {
                self.report.add_probe(NO, Verdict::Exempt(if answer.is_some() { CAUTIOUS } else { SILENT }));
            }
        }
        Ok(())
    }

    /// Ends all faults that last, and waits until each job runs and each member says healthy.
    fn repair(&mut self) -> Result<(), Failure> {
        let start = now();
        self.site.cluster.net.lab()?.set_filters(&[])?;
        for place in ALL {
            self.site.set_program(place, true)?;
            self.site.hosts[place].has_service = true;
            self.site.boot(place);
        }
        let (idle, mut complaint) = (self.idle(&JOBS, HEALING.into())?, None);
        self.until(self.t * HEALING + FAILURE_MEMORY, |this| {
            let mut verdicts =
                ALL.into_iter().map(|place| this.health(place).map(|it| (it.exit_code, it.problems)));
            complaint = verdicts.find(|verdict| !matches!(verdict, Some((0, _))));
            complaint.is_none()
        })?;
        let fault = format!("after the repairs, {idle:?} did not run, or status said {complaint:?}");
        self.judge(HEALED, start, idle.is_empty() && complaint.is_none(), fault);
        Ok(())
    }
}
