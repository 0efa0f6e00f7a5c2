//! Three hosts that run `gms cron` as their member, with a disk and a wall clock each.

use std::fs::File;
use std::io::{self, Write as _};
use std::time::Duration;

use rustix::process::Signal;

use super::calendar;
use super::disk::Disk;
use crate::cluster::nanos;
use crate::failure::Failure;
use crate::interrupt::Interrupt;
use crate::job::{Cluster, SELDOM, Service, Setup, name};
use crate::line::now;
use crate::nemesis::report::{Check, Report, Verdict};
use crate::nemesis::secrets::Secrets;
use crate::nemesis::{Options, wall_clock};
use crate::tell;

/// The places of all hosts.
pub(super) const ALL: [usize; 3] = [0, 1, 2];
/// The exit code of a member that a cluster has refused.
const REFUSED: i32 = 3;
/// A member that has ended by itself is started again after this time.
const RESTART_AFTER: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Site {
    // Dropped in this order: processes before their network.
    hosts: Vec<Host>,
    pub(super) cluster: Cluster,
    secrets: Secrets,
    pub(super) jobs: usize,
    options: Options,
    journal: File,
}

#[derive(Debug)]
struct Host {
    member: Option<Member>,
    disk: Disk,
    /// From when on its member is to run. `None` while the host is down.
    start_at: Option<u64>,
    /// The `--member-timeout` of its member's next start.
    timeout: Option<Duration>,
}

/// Dropping it kills all its processes.
#[derive(Debug)]
struct Member {
    service: Service,
    pid: u32,
    /// Whether it was started with a timeout, which the cluster need not have.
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
            let disk = Disk::format(&cluster.folder.path().join(format!("disk-{}", name(place))))?;
            Ok(Host { member: None, disk, start_at: Some(0), timeout: Some(timeout) })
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
        for place in ALL {
            site.set_clock(place, 0)?;
            site.write_crontab(place, 0, "")?;
        }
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

    /// What the hosts have logged.
    pub(super) fn logs(&self) -> String {
        ALL.map(|place| self.cluster.text_of(&format!("{}.log", name(place)))).join("\n")
    }

    /// Whether a member sees all members, and each job with an owner and all candidates.
    pub(super) fn is_whole_at(&self, place: usize) -> bool {
        let count = |list: &serde_json::Value| list.as_array().map_or(0, Vec::len);
        let is_whole = |role: &&serde_json::Value| {
            role["job"]["schedule"].is_string()
                && role["owner"].is_string()
                && count(&role["candidates"]) == ALL.len()
        };
        let roles = self.cluster.json(place, "roles");
        roles["roles"].as_array().is_some_and(|roles| roles.iter().filter(is_whole).count() == self.jobs)
            && count(&self.cluster.json(place, "view")["members"]) == ALL.len()
    }

    /// Sets a host's clock wrong by so many hours. Its processes notice within a second.
    pub(super) fn set_clock(&self, place: usize, hours: i32) -> Result<(), Failure> {
        self.replace(&clock(place), &format!("{:+}\n", hours * 3600))
    }

    /// Each edition has another variable and another order, and other options for a quarter of the jobs.
    pub(super) fn write_crontab(&self, place: usize, edition: u64, last_line: &str) -> Result<(), Failure> {
        let line = |job| {
            let (role, period) = (calendar::role(job), calendar::period(job, self.jobs));
            let (hours, seconds) = (1 + (job as u64 + edition) / 4, calendar::seconds_of_a_run(job));
            format!("# gms: name={role} run-timeout={hours}h\n@every {period}s exec sh job.sh {seconds}\n")
        };
        let lines: String = (0..self.jobs).map(|n| line((n + edition as usize) % self.jobs)).collect();
        let home = self.cluster.folder.path().display();
        self.replace(
            &crontab(place),
            &format!("HOME={home}\nMAILTO=\"\"\nEDITION={edition}\n{lines}{last_line}"),
        )
    }

    /// Nobody may read half a file.
    fn replace(&self, file: &str, text: &str) -> Result<(), Failure> {
        self.cluster.write("new", text)?;
        let folder = self.cluster.folder.path();
        std::fs::rename(folder.join("new"), folder.join(file)).map_err(failed)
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
        (self.hosts[place].member, self.hosts[place].start_at) = (None, None);
    }

    pub(super) fn cut_power(&mut self, places: &[usize]) -> Result<(), Failure> {
        // No host may have the time to react to the end of another.
        self.signal(places, Signal::STOP);
        places.iter().for_each(|place| self.kill(*place));
        for &place in places {
            let disk = &mut self.hosts[place].disk;
            *disk = disk.after_power_cut().map_err(failed)?;
        }
        Ok(())
    }

    /// Stops all hosts as a service manager would.
    pub(super) fn stop_all(&mut self) -> Result<(), Failure> {
        self.signal(&ALL, Signal::TERM);
        self.cluster.wait_for("members did not end after SIGTERM", SELDOM, |_| {
            for host in &mut self.hosts {
                host.member.take_if(|member| member.service.reap().is_some());
            }
            Ok(self.hosts.iter().all(|host| host.member.is_none()).then_some(()))
        })?;
        ALL.into_iter().for_each(|place| self.kill(place));
        Ok(())
    }

    fn signal(&self, places: &[usize], signal: Signal) {
        let members = places.iter().filter_map(|place| self.hosts[*place].member.as_ref()?.service.main());
        members.for_each(|member| _ = member.signal(signal));
    }

    /// Lets [`Self::revive`] start a host's member.
    pub(super) fn boot(&mut self, place: usize) {
        self.hosts[place].start_at.get_or_insert(0);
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

    /// Notices members that have ended, and starts those of the hosts that are up.
    pub(super) fn revive(&mut self, report: &mut Report) -> Result<(), Failure> {
        for place in ALL {
            let host = &mut self.hosts[place];
            if let Some(member) = &mut host.member
                && let Some(status) = member.service.reap()
            {
                let is_refused = member.may_be_refused && status.code() == Some(REFUSED);
                (host.member, host.start_at) = (None, Some(now() + nanos(RESTART_AFTER)));
                let ended = format!("{} ended by itself ({status})", name(place));
                self.note(&format!("  {ended}"));
                let exempt = Verdict::Exempt("a member with another timeout was refused, and started again");
                report.add(Check::Whole, if is_refused { exempt } else { Verdict::Broken(ended) });
            }
            let host = &self.hosts[place];
            if host.member.is_none() && host.start_at.is_some_and(|at| at <= now()) {
                self.hosts[place].member = Some(self.launch(place)?);
            }
        }
        Ok(())
    }

    fn launch(&self, place: usize) -> Result<Member, Failure> {
        let (host, folder) = (&self.hosts[place], self.cluster.folder.path());
        let mut words = host.disk.enter(folder).to_vec();
        words.push("env".into());
        words.extend(wall_clock::set_by(&folder.join(clock(place))));
        words.push(format!("./{}", crate::GMS));
        words.extend(["cron".into(), crontab(place)]);
        words.extend(["--crontab-name=jobs", "--durable-schedules", "--log-format=json"].map(Into::into));
        words.extend([
            format!("--transport={}", self.options.transport.name()),
            format!("--http={}", self.cluster.http(place)),
            format!("--state-dir={}/state", host.disk.point.display()),
        ]);
        words.extend(host.timeout.map(|timeout| format!("--member-timeout={}ms", timeout.as_millis())));
        words.extend(self.cluster.member_flags(place, ALL.len()));
        words.extend(self.secrets.flags(place));
        let running = self.cluster.spawn(place, &words, &name(place))?;
        Ok(Member {
            pid: running.0.id(),
            service: Service::new(running),
            may_be_refused: host.timeout.is_some(),
        })
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        self.service = Service::default();
        wall_clock::clean_up_after(self.pid);
    }
}

fn crontab(place: usize) -> String {
    format!("crontab-{}", name(place))
}

fn clock(place: usize) -> String {
    format!("clock-{}", name(place))
}

fn failed(error: io::Error) -> Failure {
    Failure::fault(format!("a host's files can't be set up: {error}"))
}
