//! A test cluster: a set of hosts with a network and one temporary folder.
//!
//! It starts processes of `gms` or another system on the hosts, queries them, and kills or freezes
//! them. A host is a network namespace or a loopback address. Its index, from 0, is its *place*.
//!
//! In many benchmarks the hosts compete for one job, and only its current *owner* may run the test
//! program. That program keeps appending lines to a shared file. The cluster reads them into
//! `Turns`, which records who worked when and detects two owners at once.

use std::ffi::OsString;
use std::net::IpAddr;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Command, ExitStatus};
use std::time::{Duration, SystemTime};

use serde_json::Value;

use super::folder::{BENCH, Folder, LINES};
use super::turns::{Excuse, Turns};
use super::{
    Carrier, Failure, GMS, Hit, Interrupt, Net, Process, ROLE, Running, Service, gms_or_default, myself,
    name, nanos, now, write_file,
};

/// How often to read the programs' lines. They have timestamps, so polling loses no precision.
const TICK: Duration = Duration::from_millis(50);
/// How long a running program may take for its next line.
const LINE_PATIENCE: Duration = Duration::from_secs(30);
/// The polling interval for results that have timestamps, such as the members' events.
pub(crate) const SELDOM: Duration = Duration::from_millis(100);
/// How long [`Cluster::wait_for`] waits.
const PATIENCE: Duration = Duration::from_secs(120);
/// The offset from a member's port to its HTTP port. It avoids other clusters' ports on loopback.
const HTTP_ABOVE: u16 = 2000;
/// The file with the secret that clients need for a member's HTTP interface.
pub(crate) const SECRET: &str = "http-secret";

/// What all hosts have in common.
#[derive(Clone, Debug)]
pub(crate) struct Setup {
    /// The program `gms-bench`.
    pub(crate) bench: PathBuf,
    /// The build under test, if the hosts run `gms`.
    pub(crate) gms: Option<PathBuf>,
    /// Where the cluster makes its folder.
    pub(crate) out: PathBuf,
    pub(crate) hosts: usize,
    /// Whether each host gets its own network namespace.
    pub(crate) in_lab: bool,
    /// Whether separate client processes run the job through the members. If not, the members run
    /// it.
    pub(crate) has_clients: bool,
    pub(crate) transport: Carrier,
    /// The member timeout: how long a member may be silent.
    pub(crate) timeout: Duration,
}

impl Setup {
    /// Returns a setup with `hosts` hosts on loopback, over UDP. `gms` defaults to this checkout's.
    pub(crate) fn on_loopback(
        gms: Option<PathBuf>,
        hosts: usize,
        timeout: Duration,
    ) -> Result<Self, Failure> {
        Ok(Self { gms: Some(gms_or_default(gms)?), ..Self::without_gms(hosts, timeout)? })
    }

    /// The same for hosts that run a library or another system, so that `gms` need not be built.
    pub(crate) fn without_gms(hosts: usize, timeout: Duration) -> Result<Self, Failure> {
        let (bench, out, transport) = (myself()?, std::env::temp_dir(), Carrier::Udp);
        Ok(Self { bench, gms: None, out, hosts, in_lab: false, has_clients: false, transport, timeout })
    }
}

/// How one member starts. Files are relative to the cluster's folder.
#[derive(Debug, Default)]
pub(crate) struct Launch {
    /// The number of seeds (voting members). They are the first hosts.
    pub(crate) seeds: usize,
    /// Its environment, as `NAME=VALUE`.
    pub(crate) variables: Vec<String>,
    pub(crate) flags: Vec<String>,
    pub(crate) program_flags: Vec<String>,
}

/// The cluster, and what its programs have written.
#[derive(Debug)]
pub(crate) struct Cluster {
    // Dropped in this order: processes before their network.
    hosts: Vec<Service>,
    pub(crate) net: Net,
    pub(crate) folder: Folder,
    pub(crate) turns: Turns,
    /// When [`Self::hit`] last began to send signals.
    pub(crate) hit_at: u64,
    /// Below each of these, [`Self::start`] puts its command in the cgroup `PLACE/NAME`.
    pub(crate) cgroups: Vec<PathBuf>,
    /// Whether the members choose their own voters, and use `--join` only to find each other.
    pub(crate) has_replicas: bool,
    pub(crate) interrupt: Interrupt,
    setup: Setup,
}

impl Cluster {
    /// Makes the hosts. No member runs yet.
    pub(crate) fn new(setup: Setup, interrupt: Interrupt) -> Result<Self, Failure> {
        let folder = Folder::new(&setup.out, &setup.bench, setup.gms.as_deref());
        let folder = folder.map_err(|error| {
            Failure::fault(format!("the cluster can't be set up in {}: {error}", setup.out.display()))
        })?;
        let hosts = (0..setup.hosts).map(|_| Service::default()).collect();
        let net = Net::new(setup.hosts, setup.in_lab)?;
        Ok(Self {
            hosts,
            net,
            folder,
            turns: Turns::default(),
            hit_at: 0,
            cgroups: Vec::new(),
            has_replicas: false,
            setup,
            interrupt,
        })
    }

    /// Starts members without a job, and waits until they form a cluster. `flags` may name the key
    /// `gms.key`.
    pub(crate) fn of_members(
        setup: Setup,
        seeds: usize,
        flags: impl Fn(&Self, usize) -> String,
        interrupt: Interrupt,
    ) -> Result<Self, Failure> {
        let mut cluster = Self::new(setup, interrupt)?;
        cluster.gms(0, &["keygen", "--out=gms.key"])?;
        for place in 0..cluster.hosts.len() {
            let (common, flags) = (cluster.common_flags(place, seeds), flags(&cluster, place));
            // The events go to a file, so that no reader takes the processor from the members.
            let script = format!("exec ./{} run --json \"$@\" {flags} >{}.events", GMS, name(place));
            let words = [&["sh".into(), "-c".into(), script, "sh".into()][..], &common].concat();
            cluster.hosts[place].running = Some(cluster.spawn(place, &words, &name(place))?);
        }
        cluster.until_views_without(&[], SystemTime::UNIX_EPOCH, |_| {}).map(|_| cluster)
    }

    /// The events of a member from [`Self::of_members`] since a moment, each with how long after it
    /// they came.
    pub(crate) fn events(&self, place: usize, since: SystemTime) -> Vec<(Duration, Value)> {
        let dated = |line: &str| {
            let event: Value = line.parse().ok()?;
            Some((humantime::parse_rfc3339(event["at"].as_str()?).ok()?.duration_since(since).ok()?, event))
        };
        self.text_of(&format!("{}.events", name(place))).lines().filter_map(dated).collect()
    }

    /// Waits until each survivor has installed a member list with as many members as have survived.
    ///
    /// Returns the time from `since` until the last one did. Calls `look` at each poll.
    pub(crate) fn until_views_without(
        &mut self,
        dead: &[usize],
        since: SystemTime,
        mut look: impl FnMut(&Self),
    ) -> Result<Duration, Failure> {
        let size = self.hosts.len() - dead.len();
        let is_it = |event: &Value| event["members"].as_array().is_some_and(|all| all.len() == size);
        self.wait_for(&format!("no view of {size} members"), SELDOM, |cluster| {
            look(cluster);
            let first_view = |place| cluster.events(place, since).into_iter().find(|(_, event)| is_it(event));
            let mut living = (0..cluster.hosts.len()).filter(|place| !dead.contains(place));
            Ok(living.try_fold(Duration::ZERO, |last, place| Some(last.max(first_view(place)?.0))))
        })
    }

    /// Polls `look` until it returns a result. Sleeps first, to leave the CPU to the measured
    /// processes.
    pub(crate) fn wait_for<T>(
        &mut self,
        complaint: &str,
        pause: Duration,
        mut look: impl FnMut(&mut Self) -> Result<Option<T>, Failure>,
    ) -> Result<T, Failure> {
        let deadline = now() + nanos(PATIENCE);
        while now() < deadline {
            std::thread::sleep(pause);
            self.interrupt.check()?;
            if let Some(result) = look(self)? {
                return Ok(result);
            }
        }
        Err(self.give_up(&format!("{complaint} in {PATIENCE:?}")))
    }

    /// Keeps the logs, and returns an error that says where they are.
    pub(crate) fn give_up(&mut self, complaint: &str) -> Failure {
        self.folder.keep();
        Failure::fault(format!("{complaint}: see the logs in {}", self.folder.path().display()))
    }

    pub(crate) fn ip(&self, place: usize) -> IpAddr {
        self.net.address(place).ip()
    }

    /// Returns the flags for a member's name, address and seeds. If there are more members than
    /// hosts, the extra ones share the last host.
    pub(crate) fn member_flags(&self, member: usize, seeds: usize) -> Vec<String> {
        let join_flag = if self.has_replicas { "--join=any:" } else { "--join=" };
        if let Net::Lab(lab) = &self.net
            && lab.network() != gms_lab::Network::Plain
        {
            let flags =
                lab.address_flags(member + 1, seeds).into_iter().map(|it| it.replace("--join=", join_flag));
            return [format!("--name={}", name(member))].into_iter().chain(flags).collect();
        }
        let place = member.min(self.hosts.len() - 1);
        let port = usize::from(self.net.address(place).port()) + member - place;
        let join: Vec<String> = (0..seeds).map(|seed| self.net.address(seed).to_string()).collect();
        let (name, ip, join) = (name(member), self.ip(place), join.join(","));
        vec![format!("--name={name}"), format!("--bind={ip}:{port}"), format!("{join_flag}{join}")]
    }

    fn common_flags(&self, place: usize, seeds: usize) -> Vec<String> {
        let (transport, t) = (self.setup.transport.name(), humantime::format_duration(self.setup.timeout));
        let own = [format!("--transport={transport}"), format!("--member-timeout={t}")];
        self.member_flags(place, seeds).into_iter().chain(own).collect()
    }

    /// Starts the member of a host.
    pub(crate) fn launch(&mut self, place: usize, launch: &Launch) -> Result<(), Failure> {
        let mut common = self.common_flags(place, launch.seeds);
        common.push(format!("--http={}", self.http(place)));
        let lead = [format!("./{}", GMS), "lead".into(), ROLE.into()];
        let program =
            ["--".into(), format!("./{BENCH}"), "write-lines".into(), LINES.into(), place.to_string()];
        let Launch { variables, flags, program_flags, .. } = launch;
        let words = if self.setup.has_clients {
            let run = [format!("./{}", GMS), "run".into()];
            let serve = [format!("--socket={}.sock", name(place)), format!("--http-secret={SECRET}")];
            [&["env".into()][..], variables, &run, &common, flags, &serve].concat()
        } else {
            [&["env".into()][..], variables, &lead, &common, flags, &program, program_flags].concat()
        };
        self.hosts[place].running = Some(self.spawn(place, &words, &name(place))?);
        Ok(())
    }

    /// Starts a process on a host. The kernel kills it when the calling thread ends.
    pub(crate) fn spawn(&self, place: usize, words: &[String], log: &str) -> Result<Running, Failure> {
        self.folder.spawn(self.net.words_at(place, words.iter().map(Into::into).collect()), log)
    }

    /// Starts a member that prints its membership changes. `prepare` redirects its output.
    ///
    /// These members share one session, so Linux schedules them as a group, like the processes of
    /// one service.
    pub(crate) fn spawn_reporter(
        &self,
        place: usize,
        words: Vec<OsString>,
        log: &str,
        prepare: impl FnOnce(&mut Command) -> &mut Command,
    ) -> Result<Running, Failure> {
        // A separate process group keeps Ctrl-C from the member. The harness ends it instead.
        self.folder
            .spawn_with(self.net.words_at(place, words), log, |command| prepare(command.process_group(0)))
    }

    /// Starts a line of `sh` on a host. Its errors go to the log of this name and place.
    pub(crate) fn start(&self, place: usize, name: &str, line: &str) -> Result<Running, Failure> {
        let mut enter = String::new();
        for cgroup in self.cgroups.iter().map(|root| root.join(format!("{place}/{name}"))) {
            std::fs::create_dir_all(&cgroup)
                .map_err(|error| Failure::fault(format!("{} can't be made: {error}", cgroup.display())))?;
            // The shell moves itself, because a move from outside could miss its first children.
            enter += &format!("echo $$ >'{}/cgroup.procs' && ", cgroup.display());
        }
        self.folder.spawn(self.words(place, &enter, line), &format!("{name}-{place}"))
    }

    /// Runs a line of `sh` on a host, and returns what it prints.
    pub(crate) fn run(&self, place: usize, line: &str) -> Result<String, Failure> {
        let output = self.folder.run(self.words(place, "", &format!("timeout 60 {line}")), &[]);
        output.map_err(|why| Failure::fault(format!("{line} failed: {why}")))
    }

    /// Writes a file, and makes the folders above it.
    pub(crate) fn write(&self, name: &str, text: &str) -> Result<(), Failure> {
        // If this fails, so does the write, and that names the file.
        drop(self.folder.path().join(name).parent().map(std::fs::create_dir_all));
        write_file(self.folder.path(), name, text)
    }

    /// The text of a file, which is empty if the file is missing.
    pub(crate) fn text_of(&self, name: &str) -> String {
        std::fs::read_to_string(self.folder.path().join(name)).unwrap_or_default()
    }

    fn words(&self, place: usize, first: &str, line: &str) -> Vec<OsString> {
        // Variables such as PGHOST, ETCDCTL_ENDPOINTS and HTTP_PROXY must not reach the systems.
        let line = format!("{first}exec env -i PATH=\"$PATH\" {line}");
        self.net.words_at(place, vec!["sh".into(), "-c".into(), line.into()])
    }

    /// The member of a host, from its launch until it is reaped.
    pub(crate) fn member(&self, place: usize) -> Option<Process> {
        self.hosts[place].main()
    }

    /// Reaps a host's member if it has exited, and returns its exit status.
    pub(crate) fn reap(&mut self, place: usize) -> Option<ExitStatus> {
        self.hosts[place].reap()
    }

    /// Signals `gms lead`, its two guardians (watchdog processes) and the program. Returns how many
    /// of the four existed.
    pub(crate) fn hit(&mut self, place: usize, hits: [Hit; 4]) -> usize {
        let count = self.hosts[place].hit(hits);
        self.hit_at = self.hosts[place].hit_at;
        count
    }

    /// Resumes a host's stopped processes. If all were stopped, `excuse` says which late writes to
    /// tolerate.
    pub(crate) fn thaw(&mut self, place: usize, excuse: Excuse) -> Result<(), Failure> {
        // The freeze must not excuse what was written before it.
        self.read()?;
        let began = now();
        for pid in self.hosts[place].thaw() {
            self.turns.thaw(pid, began, excuse);
        }
        Ok(())
    }

    /// Reads the programs' lines until `done` holds or `time` has passed. Returns whether it holds.
    pub(crate) fn until(&mut self, time: Duration, done: impl Fn(&Turns) -> bool) -> Result<bool, Failure> {
        let deadline = now() + nanos(time);
        loop {
            self.read()?;
            self.interrupt.check()?;
            let (is_done, left) = (done(&self.turns), Duration::from_nanos(deadline.saturating_sub(now())));
            if is_done || left.is_zero() {
                return Ok(is_done);
            }
            std::thread::sleep(TICK.min(left));
        }
    }

    /// Whether the newest owner works at this moment: waits until it has begun another write, or
    /// can't.
    pub(crate) fn is_at_work(&mut self) -> Result<bool, Failure> {
        let asked = now();
        let has_written = |turns: &Turns| turns.last().is_some_and(|owner| owner.last >= asked);
        let can_write = |turns: &Turns| {
            let program = turns.unfinished().and_then(|owner| Process::open(owner.pid));
            program.is_some_and(|program| program.is_running() && program.has_role())
        };
        self.read()?;
        while !has_written(&self.turns) && can_write(&self.turns) && now() < asked + nanos(LINE_PATIENCE) {
            self.until(Duration::from_millis(2), has_written)?;
        }
        Ok(has_written(&self.turns))
    }

    /// Whether the member at this place sees the newest owner's turn, and all members as
    /// candidates. Where clients do the work, it only has to see all members.
    pub(crate) fn is_whole_at(&self, place: usize) -> bool {
        if self.setup.has_clients {
            return self.json(place, "view")["members"]
                .as_array()
                .is_some_and(|all| all.len() == self.hosts.len());
        }
        let role = &self.json(place, "roles")["roles"][0];
        self.turns.last().is_some_and(|owner| role["token"] == owner.token)
            && role["moves_to"].is_null()
            && role["candidates"].as_array().is_some_and(|all| all.len() == self.hosts.len())
    }

    /// What a member answers to a command with `--json`, or null.
    pub(crate) fn json(&self, place: usize, command: &str) -> Value {
        serde_json::from_str(&self.gms(place, &[command, "--json"]).unwrap_or_default()).unwrap_or_default()
    }

    /// Runs a command of `gms` on a host, where it asks that host's member. Returns what it prints.
    pub(crate) fn gms(&self, place: usize, words: &[&str]) -> Result<String, Failure> {
        let mut all = vec![self.folder.path().join(GMS).into()];
        all.extend(words.iter().map(Into::into));
        let at = self.http(place);
        let mut variables = vec![("GMS_AT", at.as_str())];
        variables.extend(self.setup.has_clients.then_some(("GMS_HTTP_SECRET", SECRET)));
        let output = self.folder.run(self.net.words_at(place, all), &variables);
        output.map_err(|why| Failure::fault(format!("gms {} failed: {why}", words.join(" "))))
    }

    /// The end of each member's log.
    pub(crate) fn last_words(&self) -> String {
        let tail = |name: String| {
            let log = self.text_of(&format!("{name}.log"));
            let lines: Vec<&str> = log.lines().collect();
            format!("\n{name}:\n  {}", lines[lines.len().saturating_sub(8)..].join("\n  "))
        };
        (0..self.hosts.len()).map(name).map(tail).collect()
    }

    /// Judges the lines that the programs have written since the last call.
    pub(crate) fn read(&mut self) -> Result<(), Failure> {
        let known = self.turns.stints.len();
        let read = self.folder.read_lines(|line| self.turns.add(line));
        for stint in &mut self.turns.stints[known..] {
            stint.held_up = Process::open(stint.pid).map_or(0, Process::held_up);
        }
        read
    }

    /// The address of a member's HTTP interface.
    pub(crate) fn http(&self, place: usize) -> String {
        let member = self.net.address(place);
        let ip =
            if self.setup.in_lab && !self.setup.has_clients { [127, 0, 0, 1].into() } else { member.ip() };
        format!("{ip}:{}", member.port() + HTTP_ABOVE)
    }
}
