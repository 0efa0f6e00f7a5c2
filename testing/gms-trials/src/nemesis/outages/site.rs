//! The *site* of the outage tests: three hosts that run `gms cron`, and the ways to break them.
//!
//! Each host has its own host name, disk, wall clock and crontab. This module acts as their service
//! manager. It starts, stops and kills their processes, cuts their power, and reports any process
//! that exits by itself.
//!
//! A host has up to three *units*, as in systemd: the cluster member, `gms cron --at` as a client
//! of that member, and a long-running service. On a host without a client, `gms cron` is the member
//! itself. A *place* is a host's index.

use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::time::Duration;

use rustix::process::Signal;

use super::crontab::{Crontab, PROGRAM, role};
use super::plan::{ALL, PACKAGED, Round, Versions};
use crate::harness::{Cluster, Failure, Interrupt, Process, SELDOM, Service, name, nanos, now};
use crate::nemesis::disk::Disk;
use crate::nemesis::journal::Journal;
use crate::nemesis::report::{Check, Report, Verdict};
use crate::nemesis::secrets::Secrets;
use crate::nemesis::{Options, wall_clock};

/// What the report counts at the start of a process.
pub(super) const KINDS: [&str; 3] = ["start of gms cron --at", "start of gms cron as a member", "priority"];
/// The indexes of a host's units, in the order in which it stops them.
pub(super) const SERVICE: usize = 0;
pub(super) const CLIENT: usize = 1;
pub(super) const MEMBER: usize = 2;
pub(super) const UNITS: Range<usize> = SERVICE..MEMBER + 1;
/// The job that [`SERVICE`] runs under `gms lead --at`.
pub(super) const WEB: &str = "web";
/// A script that sets the host name, mounts the host's own programs at `bin`, and runs a command.
const ENTER_HOST: &str = r#"echo "$0" >/proc/sys/kernel/hostname; mount --bind "$1" bin; shift; exec "$@""#;
/// The exit code of a member that a cluster has refused.
const REFUSED: i32 = 3;
/// A member that has ended by itself is started again after this time.
const RESTART_AFTER: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Site {
    // Dropped in this order: processes before their network.
    pub(super) hosts: Vec<Host>,
    pub(super) cluster: Cluster,
    secrets: Secrets,
    pub(super) crontab_name: String,
    pub(super) crontab: Crontab,
    /// An older build of `gms`, for testing mixed versions.
    pub(super) older: Option<PathBuf>,
    pub(super) versions: Versions,
    /// The host that starts with a higher `--priority` for jobs.
    favourite: Option<usize>,
    options: Options,
    pub(super) journal: Journal,
}

#[derive(Debug)]
pub(super) struct Host {
    daemons: [Option<Daemon>; UNITS.end],
    /// The host name for processes that start from now on. The member's name does not change.
    pub(super) name: String,
    pub(super) has_service: bool,
    has_client: bool,
    has_state_dir: bool,
    disk: Disk,
    /// The earliest time to start its processes. `None` while the host is down.
    start_at: Option<u64>,
    /// The `--member-timeout` of its member's next start.
    timeout: Option<Duration>,
}

/// A running unit. Dropping it kills all its processes.
#[derive(Debug)]
struct Daemon {
    service: Service,
    pid: u32,
    /// A reason why the cluster may rightly refuse to let it join.
    excuse: Option<&'static str>,
}

impl Site {
    pub(super) fn new(
        options: &Options,
        jobs: usize,
        older: Option<PathBuf>,
        interrupt: Interrupt,
    ) -> Result<Self, Failure> {
        let (cluster, secrets, journal) = options.set_up(ALL.len(), interrupt)?;
        cluster.write("job.sh", PROGRAM)?;
        let make = |folder: &str| std::fs::create_dir(cluster.folder.path().join(folder));
        make("troubles").and_then(|()| make("bin")).map_err(failed)?;
        let host = |place| {
            make(&programs(place))?;
            let disk = Disk::format(&cluster.folder.path().join(format!("disk-{}", name(place))))?;
            Ok(Host {
                daemons: Default::default(),
                name: name(place),
                has_service: false,
                // `--status` and `--crontabs` start without jobs, and must stop `gms cron`
                // separately from its member.
                has_client: place < 2 || jobs == 0,
                has_state_dir: true,
                disk,
                start_at: Some(0),
                timeout: Some(options.member_timeout),
            })
        };
        let hosts = ALL.into_iter().map(host).collect::<io::Result<_>>().map_err(failed)?;
        let older = older.map(std::path::absolute).transpose().map_err(failed)?;
        let site = Self {
            hosts,
            cluster,
            secrets,
            crontab_name: "jobs".into(),
            crontab: Crontab::draw(options.seed, jobs),
            older,
            versions: Versions::default(),
            favourite: None,
            options: options.clone(),
            journal,
        };
        for place in ALL {
            site.set_clock(place, 0.0)?;
            site.write_crontab(place, "")?;
            site.set_program(place, true)?;
        }
        Ok(site)
    }

    /// What the hosts have logged.
    pub(super) fn logs(&self) -> String {
        let logs = ALL.into_iter().flat_map(|place| [MEMBER, CLIENT].map(|unit| log(place, unit)));
        logs.map(|log| self.cluster.text_of(&format!("{log}.log")) + "\n").collect()
    }

    /// Whether a member sees all members, and each job with its newest schedule, an owner and all
    /// candidates.
    pub(super) fn is_whole_at(&self, place: usize) -> bool {
        let count = |list: &serde_json::Value| list.as_array().map_or_default(Vec::len);
        let roles = self.cluster.json(place, "roles");
        let is_whole = |job: usize| {
            let role = find(&roles, job)?;
            let period =
                humantime::parse_duration(role["job"]["schedule"].as_str()?.strip_prefix("@every ")?).ok()?;
            let is_served = role["owner"].is_string() && count(&role["candidates"]) == ALL.len();
            Some(is_served && period.as_secs() == self.crontab.periods[job])
        };
        (0..self.crontab.jobs()).all(|job| Some(job) == self.crontab.removed || is_whole(job) == Some(true))
            && count(&self.cluster.json(place, "view")["members"]) == ALL.len()
    }

    pub(super) fn owner_of(&self, job: usize) -> Option<usize> {
        let roles = self.cluster.json(PACKAGED, "roles");
        let owner = find(&roles, job)?["owner"].as_str()?;
        ALL.into_iter().find(|place| name(*place) == owner)
    }

    pub(super) fn has_forgotten(&self, job: usize) -> bool {
        let roles = self.cluster.json(PACKAGED, "roles");
        roles["roles"].is_array() && find(&roles, job).is_none()
    }

    /// Offsets a host's clock by `seconds`. Its processes notice within a second.
    pub(super) fn set_clock(&self, place: usize, seconds: f64) -> Result<(), Failure> {
        self.replace(&clock(place), &format!("{seconds:+.3}\n"))
    }

    pub(super) fn write_crontab(&self, place: usize, last_line: &str) -> Result<(), Failure> {
        self.replace(&crontab(place), &(self.crontab.text(self.cluster.folder.path()) + last_line))
    }

    /// The path of a shell that can be removed from each host separately.
    pub(super) fn program(&self) -> String {
        format!("{}/bin/sh", self.cluster.folder.path().display())
    }

    /// Installs that program on a host, or removes it.
    pub(super) fn set_program(&self, place: usize, is_there: bool) -> Result<(), Failure> {
        let link = self.cluster.folder.path().join(programs(place)).join("sh");
        match (link.exists(), is_there) {
            (false, true) => std::os::unix::fs::symlink("/bin/sh", link).map_err(failed),
            (true, false) => std::fs::remove_file(link).map_err(failed),
            _ => Ok(()),
        }
    }

    /// Takes the next step of a key rotation on all hosts except `missed`.
    pub(super) fn rotate_keys(&mut self, missed: Option<usize>) -> Result<(), Failure> {
        self.secrets.rotate(&self.cluster, missed)?;
        let members = self.hosts.iter().filter_map(|host| host.daemons[MEMBER].as_ref()?.service.main());
        members.for_each(|member| member.reload());
        Ok(())
    }

    /// Replaces a file atomically, so that no process reads half of it.
    pub(super) fn replace(&self, file: &str, text: &str) -> Result<(), Failure> {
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

    /// Sets how the hosts that are down come back.
    pub(super) fn set_up(&mut self, round: &Round) {
        self.set_timing(round.timing);
        self.favourite = round.favourite;
        for (place, host) in self.hosts.iter_mut().enumerate() {
            if host.daemons().next().is_none() {
                host.has_client = round.has_client[place];
                host.has_state_dir = !round.is_diskless || round.lost_directory != Some(place);
            }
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
        // Freeze first, so that no process can react to another's death.
        self.freeze(&[place]);
        let host = &mut self.hosts[place];
        (host.daemons, host.start_at) = Default::default();
    }

    /// Kills a host's member, and no other process. It stays down until [`Self::boot`].
    pub(super) fn kill_member(&mut self, place: usize) {
        let host = &mut self.hosts[place];
        host.daemons[MEMBER].take().into_iter().for_each(Daemon::kill_alone);
        host.start_at = None;
    }

    /// Kills a host's `gms cron`, and no other process.
    pub(super) fn kill_client(&mut self, place: usize) {
        let host = &mut self.hosts[place];
        host.daemons[CLIENT..].iter_mut().find_map(Option::take).into_iter().for_each(Daemon::kill_alone);
        host.start_at = None;
    }

    pub(super) fn cut_power(&mut self, places: &[usize]) -> Result<(), Failure> {
        // Freeze first, so that no host can react to another's death.
        self.freeze(places);
        places.iter().for_each(|place| self.kill(*place));
        for &place in places {
            let disk = &mut self.hosts[place].disk;
            *disk = disk.after_power_cut().map_err(failed)?;
        }
        Ok(())
    }

    /// Stops these units as a service manager would, each after the one before. They stay down
    /// until [`Self::boot`].
    pub(super) fn stop(&mut self, places: &[usize], units: Range<usize>) -> Result<(), Failure> {
        let next = |host: &Host| units.clone().find(|unit| host.daemons[*unit].is_some());
        let stop_next = |host: &Host| {
            host.daemons[units.clone()].iter().flatten().take(1).for_each(|it| it.signal(Signal::TERM));
        };
        places.iter().for_each(|place| stop_next(&self.hosts[*place]));
        self.cluster.wait_for("gms did not end after SIGTERM", SELDOM, |_| {
            for &place in places {
                let host = &mut self.hosts[place];
                host.start_at = None;
                let Some(unit) = next(host) else { continue };
                if host.daemons[unit].take_if(|it| it.service.reap().is_some()).is_some() {
                    stop_next(host);
                }
            }
            Ok(places.iter().all(|place| next(&self.hosts[*place]).is_none()).then_some(()))
        })
    }

    fn freeze(&self, places: &[usize]) {
        let daemons = places.iter().flat_map(|place| self.hosts[*place].daemons());
        daemons.for_each(|daemon| daemon.signal(Signal::STOP));
    }

    /// Restarts a host, with a state directory.
    pub(super) fn restart(&mut self, place: usize) -> Result<(), Failure> {
        self.stop(&[place], UNITS)?;
        self.hosts[place].has_state_dir = true;
        self.boot(place);
        Ok(())
    }

    /// Lets [`Self::revive`] start a host's processes.
    pub(super) fn boot(&mut self, place: usize) {
        self.hosts[place].start_at.get_or_insert(0);
    }

    /// Corrects all clocks, frees all disks, and boots all hosts.
    pub(super) fn heal(&mut self) -> Result<(), Failure> {
        for place in ALL {
            self.set_clock(place, 0.0)?;
            self.hosts[place].disk.free().map_err(failed)?;
            self.boot(place);
        }
        Ok(())
    }

    /// Notices processes that have ended, and starts those of the hosts that are up.
    pub(super) fn revive(&mut self, report: &mut Report) -> Result<(), Failure> {
        let [as_client, as_member, _] = KINDS;
        for place in ALL {
            self.reap(place, report);
            let Host { start_at, has_client, has_service, .. } = self.hosts[place];
            if start_at.is_none_or(|at| now() < at) {
                continue;
            }
            if self.hosts[place].daemons[MEMBER].is_none() {
                let command = if has_client {
                    vec!["run".into(), format!("--socket={}.sock", name(place))]
                } else {
                    report.count(as_member);
                    self.cron(place, report)
                };
                self.hosts[place].daemons[MEMBER] = Some(self.launch_member(place, command)?);
            }
            let at = format!("--at=unix:{}.sock", name(place));
            if has_client && self.hosts[place].daemons[CLIENT].is_none() {
                report.count(as_client);
                let mut command = self.cron(place, report);
                command.push(at.clone());
                self.hosts[place].daemons[CLIENT] = Some(self.launch(place, CLIENT, command)?);
            }
            if has_service && self.hosts[place].daemons[SERVICE].is_none() {
                let work = format!("while echo >>ran-{WEB}; do sleep 0.5; done");
                let command = ["lead", WEB, &at, "--", &self.program(), "-c", &work].map(Into::into).into();
                self.hosts[place].daemons[SERVICE] = Some(self.launch(place, SERVICE, command)?);
            }
        }
        Ok(())
    }

    fn reap(&mut self, place: usize, report: &mut Report) {
        let host = &mut self.hosts[place];
        for (unit, daemon) in host.daemons.iter_mut().enumerate() {
            let Some(status) = daemon.as_mut().and_then(|daemon| daemon.service.reap()) else { continue };
            let excuse = daemon.take().and_then(|it| it.excuse).filter(|_| status.code() == Some(REFUSED));
            host.start_at = host.start_at.map(|_| now() + nanos(RESTART_AFTER));
            let ended = format!("{} ended by itself ({status})", log(place, unit));
            self.journal.note(&format!("  {ended}"));
            report.add(Check::Whole, excuse.map_or(Verdict::Broken(ended), Verdict::Exempt));
        }
    }

    fn cron(&self, place: usize, report: &mut Report) -> Vec<String> {
        let mut words = vec!["cron".into(), crontab(place), format!("--crontab-name={}", self.crontab_name)];
        if self.favourite == Some(place) {
            report.count("priority");
            words.push("--priority=1".into());
        }
        words
    }

    fn launch_member(&self, place: usize, mut words: Vec<String>) -> Result<Daemon, Failure> {
        let host = &self.hosts[place];
        words.push(format!("--transport={}", self.options.transport.name()));
        words.push(format!("--http={}", self.cluster.http(place)));
        if host.has_state_dir {
            words.push(format!("--state-dir={}/state", host.disk.point.display()));
            words.push("--durable-schedules".into());
        }
        words.extend(host.timeout.map(|timeout| format!("--member-timeout={}ms", timeout.as_millis())));
        words.extend(self.cluster.member_flags(place, ALL.len()));
        words.extend(self.secrets.flags(place));
        let mut member = self.launch(place, MEMBER, words)?;
        if host.timeout.is_some() {
            member.excuse = Some("a member with another timeout was refused, and started again");
        }
        Ok(member)
    }

    const fn is_older(&self, place: usize, unit: usize) -> bool {
        let Versions { has_older_member, has_older_client } = self.versions;
        place == PACKAGED && (unit == MEMBER && has_older_member || unit == CLIENT && has_older_client)
    }

    fn launch(&self, place: usize, unit: usize, command: Vec<String>) -> Result<Daemon, Failure> {
        let folder = self.cluster.folder.path();
        let host = &self.hosts[place];
        let mut words = host.disk.enter(folder).to_vec();
        words.extend(["unshare", "--uts", "--mount", "sh", "-ec", ENTER_HOST, &host.name].map(String::from));
        words.extend([programs(place), "env".into(), "GMS_LOG_FORMAT=json".into()]);
        words.extend(wall_clock::set_by(&folder.join(clock(place))));
        words.push(match &self.older {
            Some(older) if self.is_older(place, unit) => older.display().to_string(),
            _ => format!("./{}", crate::harness::GMS),
        });
        words.extend(command);
        let running = self.cluster.spawn(place, &words, &log(place, unit))?;
        Ok(Daemon { pid: running.0.id(), service: Service::new(running), excuse: None })
    }
}

impl Host {
    fn daemons(&self) -> impl Iterator<Item = &Daemon> {
        self.daemons.iter().flatten()
    }

    pub(super) fn processes(&self) -> impl Iterator<Item = Process> {
        self.daemons().filter_map(|daemon| daemon.service.main()).flat_map(Process::tree)
    }
}

impl Daemon {
    fn signal(&self, signal: Signal) {
        if let Some(process) = self.service.main() {
            process.signal(signal);
        }
    }

    /// Kills only the main process. GMS itself must end the descendants.
    fn kill_alone(mut self) {
        drop(self.service.running.take());
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        self.service = Service::default();
        wall_clock::clean_up_after(self.pid);
    }
}

/// A job in the answer of `gms roles`.
fn find(roles: &serde_json::Value, job: usize) -> Option<&serde_json::Value> {
    let name = role(job);
    roles["roles"].as_array()?.iter().find(|role| role["role"] == name)
}

fn log(place: usize, unit: usize) -> String {
    name(place) + ["-service", "-cron", ""][unit]
}

fn programs(place: usize) -> String {
    format!("bin-{}", name(place))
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
