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

const YES: &str = "After a yes of --without, every job goes on";
const NO: &str = "A no of --without has a reason";
const STOPPED: &str = "No member says healthy while a job does not run";
const HEALED: &str = "A healed cluster becomes healthy";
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
const MEMORY: Duration = Duration::from_secs(60);

/// A fault that lasts for the round. It hits the first one or two of three shuffled places.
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

type Placed = (Fault, [usize; 3]);
/// A host under a CPU limit. Dropping it kills what is in the cgroup.
type Limit = (usize, Cgroup, Running);

/// Registers the checks in the report, and returns the kinds of event that this mode can generate.
pub(super) fn announce(report: &mut Report) -> Vec<&'static str> {
    report.set_probes(&[YES, NO, STOPPED, HEALED]);
    Fault::iter().map(Into::into).chain(["yes under a fault", "stop of a host", "kill of a host"]).collect()
}

impl Outages {
    pub(super) fn start_jobs(&mut self) -> Result<(), Failure> {
        let lines: String = JOBS[1..].iter().map(|job| self.line_of(job)).collect();
        ALL.into_iter().try_for_each(|place| self.site.write_crontab(place, &lines))?;
        self.repair()
    }

    pub(super) fn play_status(&mut self, seed: u64, number: u64) -> Result<(), Failure> {
        let (mut rng, kinds) = (dice(seed, number), Vec::from_iter(Fault::iter()));
        // The first fault goes through all kinds in turn, so that a short run has them all.
        let (turn, lap) = (seed.wrapping_add(number) as usize, kinds.len());
        let first = kinds[turn % lap];
        let second = rng.choice(kinds).filter(|second| *second != first && rng.u8(..3) == 0);
        let mut faults = Vec::from_iter([first].into_iter().chain(second).map(|fault| (fault, ALL)));
        faults.iter_mut().for_each(|(_, places)| rng.shuffle(places));
        // Losing the faulty host is often safe, and losing an unaffected one seldom is. Alternate
        // between them on each pass through the faults.
        let (host, is_killed) = (faults[0].1[(turn % lap + turn / lap) % 2 * 2], rng.bool());
        let named = Vec::from_iter(faults.iter().map(|(fault, places)| (fault, places.map(name))));
        self.site.journal.note(&format!("round {number}: {named:?}, without {}", name(host)));

        let limit = self.break_things(&faults, [4, 16, 64][rng.usize(..3)])?;
        self.wait(NOTICING)?;
        let idle = self.idle(&JOBS, 1.0)?;
        if !idle.is_empty() {
            self.judge_grades(&idle)?;
        }
        self.lose_host(host, is_killed, &faults, &idle)?;

        if let Some((place, cgroup, _)) = &limit {
            self.move_host(*place, &cgroup.root.join(".."));
        }
        drop(limit);
        if faults.iter().any(|(fault, _)| *fault == Fault::MissedKey) {
            self.site.rotate_keys(None)?;
        }
        self.repair()
    }

    fn break_things(&mut self, faults: &[Placed], loops: u8) -> Result<Option<Limit>, Failure> {
        let (mut filters, mut limit) = (Vec::new(), None);
        for &(fault, places @ [one, other, _]) in faults {
            let link = |from, to, packets| filter(from, to, packets, 100);
            let cut = |packets| [link(one, other, packets), link(other, one, packets)];
            match fault {
                Fault::Nothing => {}
                Fault::Cut => filters.extend(cut(Packets::All)),
                Fault::UdpCut => filters.extend(cut(Packets::Udp)),
                Fault::TcpCut => filters.extend(cut(Packets::Tcp)),
                Fault::OneWayCut => filters.push(link(one, other, Packets::All)),
                Fault::ProgramMissingOnce => self.site.set_program(one, false)?,
                Fault::ProgramMissingTwice => {
                    places[..2].iter().try_for_each(|it| self.site.set_program(*it, false))?
                }
                Fault::MissedKey => {
                    (0..2).try_for_each(|_| self.site.rotate_keys(Some(one)).and_then(|()| self.wait(0.5)))?
                }
                Fault::LastCopyLost => places.into_iter().try_for_each(|place| self.stop_service(place))?,
                Fault::CpuLimit => match Cgroup::with_cpu_limit() {
                    Ok(cgroup) => limit = Some(self.starve(one, cgroup, loops)?),
                    // Skip the fault if there are no cgroups. The report lists it as never drawn.
                    Err(_) => continue,
                },
            }
            self.report.count(fault.into());
        }
        self.site.cluster.net.lab()?.set_filters(&filters)?;
        Ok(limit)
    }

    fn stop_service(&mut self, place: usize) -> Result<(), Failure> {
        self.site.hosts[place].has_service = false;
        self.site.stop(&[place], SERVICE..CLIENT)?;
        self.site.boot(place);
        self.wait(0.5)
    }

    fn starve(&self, place: usize, cgroup: Cgroup, loops: u8) -> Result<Limit, Failure> {
        let loops = self.site.cluster.spawn(place, &cgroup.busy_loops(loops), "busy")?;
        self.move_host(place, &cgroup.root);
        Ok((place, cgroup, loops))
    }

    fn move_host(&self, place: usize, cgroup: &std::path::Path) {
        // The second pass gets the children that were born during the first.
        for process in (0..2).flat_map(|_| self.site.hosts[place].processes()) {
            // This fails if the process has ended.
            drop(std::fs::write(cgroup.join("cgroup.procs"), process.pid.to_string()));
        }
    }

    /// Checks that no member says healthy while the `idle` jobs don't run. Losing a job completely
    /// must not look better than losing part of it.
    fn judge_grades(&mut self, idle: &[&str]) -> Result<(), Failure> {
        let (start, is_healthy) = (now(), |place| self.health(place).is_some_and(|it| it.exit_code == 0));
        // A job may have started just before the question.
        let holds = !ALL.into_iter().any(is_healthy) || self.idle(idle, 3.0)?.is_empty();
        self.judge(STOPPED, start, holds, format!("a member says healthy, but {idle:?} did not run"));
        Ok(())
    }

    /// Asks each member whether `host` may go down, takes it down, and checks the answers. The
    /// `idle` jobs had already stopped.
    fn lose_host(
        &mut self,
        host: usize,
        is_killed: bool,
        faults: &[Placed],
        idle: &[&str],
    ) -> Result<(), Failure> {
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
        let limit = if answers.contains(&Some(true)) { RECOVERING + CLIENTS } else { INTACT };
        let stopped = self.idle(&running, limit as f64)?;
        self.site.journal.note(&format!("  idle: {idle:?}; answers: {answers:?}; stopped: {stopped:?}"));

        let is_sound = faults.iter().all(|(fault, _)| *fault == Fault::Nothing);
        let ends_with_host = |(fault, places): &Placed| match fault {
            Fault::MissedKey | Fault::CpuLimit | Fault::ProgramMissingOnce => places[0] == host,
            _ => *fault == Fault::Nothing,
        };
        for (place, answer) in answers.into_iter().enumerate() {
            let said = format!("gms status --without {} on {} said", name(host), name(place));
            // A member with a fault of its own may not know enough to say yes.
            let owes_yes = is_sound || (place != host && faults.iter().all(ends_with_host));
            if answer == Some(true) {
                self.report.count(if is_sound { "yes without a fault" } else { "yes under a fault" });
                self.judge(YES, start, stopped.is_empty(), format!("{said} yes, but {stopped:?} stopped"));
            } else if owes_yes || (answer.is_some() && stopped.len() + idle.len() > 0) {
                self.judge(NO, start, !owes_yes, format!("{said} no, but the other hosts are sound"));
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
        self.until(self.t * HEALING + MEMORY, |this| {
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
