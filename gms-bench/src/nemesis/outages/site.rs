//! Three hosts with a member, the supervisors of their jobs, a disk and a wall clock each.

use std::fs::File;
use std::io::{self, Write as _};
use std::time::Duration;

use rustix::process::Signal;

use super::calendar;
use super::disk::Disk;
use crate::cluster::nanos;
use crate::failure::Failure;
use crate::interrupt::Interrupt;
use crate::job::{Cluster, Process, SELDOM, Service, Setup, name};
use crate::line::now;
use crate::nemesis::report::{Check, Report, Verdict};
use crate::nemesis::secrets::Secrets;
use crate::nemesis::{Options, wall_clock};
use crate::tell;

/// The places of all hosts.
pub(super) const ALL: [usize; 3] = [0, 1, 2];
/// A process that has ended by itself is started again after this time.
const RESTART_AFTER: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Site {
    // Dropped in this order: processes before their network.
    hosts: Vec<Host>,
    pub(super) cluster: Cluster,
    secrets: Secrets,
    jobs: usize,
    options: Options,
    journal: File,
}

#[derive(Debug)]
struct Host {
    /// The member comes first.
    units: Vec<Unit>,
    disk: Disk,
    is_up: bool,
    /// The `--member-timeout` of its member's next start.
    timeout: Option<Duration>,
}

/// The member, or `gms lead` for one job.
#[derive(Debug)]
struct Unit {
    job: Option<usize>,
    service: Service,
    pid: u32,
    start_at: u64,
    /// Whether it was started with a timeout that the cluster need not have.
    may_be_refused: bool,
}

impl Site {
    pub(super) fn new(options: &Options, jobs: usize, interrupt: Interrupt) -> Result<Self, Failure> {
        let Options { bench, gms, out, transport, member_timeout: timeout, .. } = options.clone();
        let setup =
            Setup { bench, gms, out, hosts: ALL.len(), in_lab: true, has_clients: false, transport, timeout };
        let cluster = Cluster::new(setup, interrupt)?;
        cluster.write("job.sh", calendar::PROGRAM)?;
        let host = |place| {
            // Any two hosts can run all jobs.
            let own = (0..jobs).filter(|job| job % ALL.len() != place).map(Some);
            let units = [None].into_iter().chain(own).map(Unit::new).collect();
            let disk = Disk::format(&cluster.folder.path().join(format!("disk-{}", name(place))))?;
            Ok(Host { units, disk, is_up: true, timeout: Some(timeout) })
        };
        let hosts = ALL.into_iter().map(host).collect::<io::Result<_>>().map_err(failed)?;
        let (secrets, journal) = (Secrets::create(&cluster, transport)?, cluster.folder.log("journal"));
        let site = Self {
            hosts,
            cluster,
            secrets,
            jobs,
            options: options.clone(),
            journal: journal.map_err(failed)?,
        };
        ALL.into_iter().try_for_each(|place| site.set_clock(place, 0))?;
        Ok(site)
    }

    /// Writes a line to the journal, and shows it.
    pub(super) fn note(&self, text: &str) {
        let line = format!("{:.3}  {text}", now() as f64 / 1e9);
        // The report does not depend on the journal.
        drop(writeln!(&self.journal, "{line}"));
        if self.options.shows_progress {
            tell(&line);
        }
    }

    /// What all `gms lead` have logged.
    pub(super) fn logs(&self) -> String {
        ALL.map(|place| self.cluster.text_of(&format!("jobs-{}.log", name(place)))).join("\n")
    }

    /// Whether a member sees both candidates and an owner for each job, and all members.
    pub(super) fn is_whole_at(&self, place: usize) -> bool {
        let count = |list: &serde_json::Value| list.as_array().map_or(0, Vec::len);
        let is_whole =
            |role: &&serde_json::Value| role["owner"].is_string() && count(&role["candidates"]) == 2;
        let roles = self.cluster.json(place, "roles");
        roles["roles"].as_array().is_some_and(|roles| roles.iter().filter(is_whole).count() == self.jobs)
            && count(&self.cluster.json(place, "view")["members"]) == ALL.len()
    }

    /// Sets a host's clock wrong by so many hours. Its processes notice within a second.
    pub(super) fn set_clock(&self, place: usize, hours: i32) -> Result<(), Failure> {
        // Nobody may read half a file.
        self.cluster.write("clock.new", &format!("{:+}\n", hours * 3600))?;
        let folder = self.cluster.folder.path();
        std::fs::rename(folder.join("clock.new"), folder.join(clock(place))).map_err(failed)
    }

    /// Sets the `--member-timeout` of each member's next start, in T.
    pub(super) fn set_timing(&mut self, timing: [Option<f64>; 3]) {
        for (host, factor) in self.hosts.iter_mut().zip(timing) {
            host.timeout = factor.map(|factor| self.options.member_timeout.mul_f64(factor));
        }
    }

    pub(super) fn fill_disk(&self, place: usize) -> Result<(), Failure> {
        self.hosts[place].disk.fill().map_err(failed)
    }

    /// Gives a host that is down an empty disk.
    pub(super) fn lose_directory(&mut self, place: usize) -> Result<(), Failure> {
        let disk = &mut self.hosts[place].disk;
        *disk = Disk::format(&disk.point).map_err(failed)?;
        Ok(())
    }

    /// Cuts this host off, and no other.
    pub(super) fn cut_off(&mut self, place: Option<usize>) -> Result<(), Failure> {
        let lab = self.cluster.net.lab()?;
        lab.heal()?;
        Ok(place.map_or(Ok(()), |place| lab.lose_hosts(&[place + 1]))?)
    }

    /// Kills all processes of a host. It stays down until [`Self::boot`].
    pub(super) fn kill(&mut self, place: usize) {
        self.freeze(place);
        let host = &mut self.hosts[place];
        host.is_up = false;
        host.units.iter_mut().for_each(|unit| *unit = Unit::new(unit.job));
    }

    /// Nothing may react to the end of another process, as nothing would when a host dies.
    fn freeze(&self, place: usize) {
        self.hosts[place]
            .units
            .iter()
            .filter_map(|unit| unit.service.main())
            .for_each(|main| drop(main.freeze_tree()));
    }

    pub(super) fn cut_power(&mut self, places: &[usize]) -> Result<(), Failure> {
        // The members come first, so that no survivor has the time to sync what the others lose.
        let members = places.iter().filter_map(|place| self.hosts[*place].units[0].service.main());
        members.for_each(|member| drop(member.freeze_tree()));
        places.iter().for_each(|place| self.freeze(*place));
        for &place in places {
            self.kill(place);
            let disk = &mut self.hosts[place].disk;
            *disk = disk.after_power_cut().map_err(failed)?;
        }
        Ok(())
    }

    /// Stops all hosts as a service manager would: the jobs, and then the members.
    pub(super) fn stop_all(&mut self) -> Result<(), Failure> {
        for are_jobs in [true, false] {
            let units = self.hosts.iter_mut().flat_map(|host| &mut host.units);
            let mut units: Vec<_> = units.filter(|unit| unit.job.is_some() == are_jobs).collect();
            let mains = units.iter().filter_map(|unit| unit.service.main());
            mains.for_each(|main: Process| _ = main.signal(Signal::TERM));
            self.cluster.wait_for("processes did not end after SIGTERM", SELDOM, |_| {
                units.iter_mut().for_each(|unit| _ = unit.service.reap());
                Ok(units.iter().all(|unit| unit.service.running.is_none()).then_some(()))
            })?;
        }
        ALL.into_iter().for_each(|place| self.kill(place));
        Ok(())
    }

    /// Lets [`Self::revive`] start a host's processes.
    pub(super) fn boot(&mut self, place: usize) {
        self.hosts[place].is_up = true;
    }

    /// Ends all hardships, and boots all hosts.
    pub(super) fn heal(&mut self) -> Result<(), Failure> {
        for place in ALL {
            self.set_clock(place, 0)?;
            self.hosts[place].disk.free().map_err(failed)?;
            self.boot(place);
        }
        Ok(())
    }

    /// Notices processes that have ended, and starts those of the hosts that are up.
    pub(super) fn revive(&mut self, report: &mut Report) -> Result<(), Failure> {
        let units = self.hosts.iter().enumerate().filter(|(_, host)| host.is_up);
        let mut units: Vec<_> =
            units.flat_map(|(place, host)| (0..host.units.len()).map(move |index| (index, place))).collect();
        // All members start before any job.
        units.sort_unstable();
        for (index, place) in units {
            let unit = &mut self.hosts[place].units[index];
            if let Some(status) = unit.service.reap() {
                unit.start_at = now() + nanos(RESTART_AFTER);
                let what = unit.job.map_or_else(|| "the member".into(), calendar::role);
                let ended = format!("{what} on {} ended by itself ({status})", name(place));
                let is_refused = unit.may_be_refused && status.code() == Some(REFUSED);
                self.note(&format!("  {ended}"));
                let exempt = Verdict::Exempt("a member with another timeout was refused, and started again");
                report.add(Check::Whole, if is_refused { exempt } else { Verdict::Broken(ended) });
            }
            let unit = &self.hosts[place].units[index];
            if unit.service.running.is_none() && unit.start_at <= now() {
                self.hosts[place].units[index] = self.launch(place, unit.job)?;
            }
        }
        Ok(())
    }

    fn launch(&self, place: usize, job: Option<usize>) -> Result<Unit, Failure> {
        let (host, folder) = (&self.hosts[place], self.cluster.folder.path());
        let mut words = if job.is_none() { host.disk.enter(folder).to_vec() } else { Vec::new() };
        words.push("env".into());
        words.extend(wall_clock::set_by(&folder.join(clock(place))));
        words.push(format!("./{}", crate::GMS));
        words.extend(job.map_or_else(|| self.member_words(place), |job| self.job_words(place, job)));
        let log = format!("{}{}", if job.is_some() { "jobs-" } else { "" }, name(place));
        let running = self.cluster.spawn(place, &words, &log)?;
        let (pid, may_be_refused) = (running.0.id(), job.is_none() && host.timeout.is_some());
        Ok(Unit { job, service: Service::new(running), pid, start_at: 0, may_be_refused })
    }

    fn member_words(&self, place: usize) -> Vec<String> {
        let host = &self.hosts[place];
        let mut words = vec![
            "run".into(),
            format!("--transport={}", self.options.transport.name()),
            format!("--http={}", self.cluster.http(place)),
            format!("--socket={}.sock", name(place)),
            format!("--state-dir={}/state", host.disk.point.display()),
            "--durable-schedules".into(),
        ];
        words.extend(host.timeout.map(|timeout| format!("--member-timeout={}ms", timeout.as_millis())));
        words.extend(self.cluster.member_flags(place, ALL.len()));
        words.extend(self.secrets.flags(place));
        words
    }

    fn job_words(&self, place: usize, job: usize) -> Vec<String> {
        let schedule = format!("--schedule=@every {}s", calendar::period(job, self.jobs));
        let (role, at, seconds) = (calendar::role(job), name(place), calendar::seconds_of_a_run(job));
        let rest = format!("{role} --at=unix:{at}.sock --log-format=json -- sh job.sh {seconds}");
        ["lead".into(), schedule].into_iter().chain(rest.split(' ').map(Into::into)).collect()
    }
}

/// The exit code of a member that a cluster has refused.
const REFUSED: i32 = 3;

impl Unit {
    fn new(job: Option<usize>) -> Self {
        Self { job, service: Service::default(), pid: 0, start_at: 0, may_be_refused: false }
    }
}

impl Drop for Unit {
    fn drop(&mut self) {
        self.service = Service::default();
        wall_clock::clean_up_after(self.pid);
    }
}

fn clock(place: usize) -> String {
    format!("clock-{}", name(place))
}

fn failed(error: io::Error) -> Failure {
    Failure::fault(format!("a host's files can't be set up: {error}"))
}
