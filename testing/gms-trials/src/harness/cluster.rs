//! Runs a `gms` on each of some [`Hosts`], and kills or freezes it.
//!
//! In many benchmarks the hosts compete for one job, and only its current *owner* may run the test
//! program. That program keeps appending lines to a shared file. The cluster reads them into
//! `Turns`, which records who worked when and detects two owners at once.

use std::ops::{Deref, DerefMut};
use std::process::ExitStatus;
use std::time::{Duration, SystemTime};

use serde_json::Value;

use super::turns::{Excuse, Turns};
use super::{
    BENCH, Failure, GMS, Hit, Hosts, Interrupt, LINES, Process, ROLE, SECRET, Service, Setup, name, nanos,
    now,
};

/// How often to read the programs' lines. They have timestamps, so polling loses no precision.
const TICK: Duration = Duration::from_millis(50);
/// How long a running program may take for its next line.
const LINE_PATIENCE: Duration = Duration::from_secs(30);
/// The polling interval for results that have timestamps, such as the members' events.
pub(crate) const SELDOM: Duration = Duration::from_millis(100);
/// How long [`Cluster::wait_for`] waits.
const PATIENCE: Duration = Duration::from_mins(2);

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
    members: Vec<Service>,
    hosts: Hosts,
    pub(crate) turns: Turns,
    /// When [`Self::hit`] last began to send signals.
    pub(crate) hit_at: u64,
}

impl Deref for Cluster {
    type Target = Hosts;

    fn deref(&self) -> &Hosts {
        &self.hosts
    }
}

impl DerefMut for Cluster {
    fn deref_mut(&mut self) -> &mut Hosts {
        &mut self.hosts
    }
}

impl Cluster {
    /// Makes the hosts. No member runs yet.
    pub(crate) fn new(setup: Setup, interrupt: Interrupt) -> Result<Self, Failure> {
        let members = (0..setup.hosts).map(|_| Service::default()).collect();
        Ok(Self { members, hosts: Hosts::new(setup, interrupt)?, turns: Turns::default(), hit_at: 0 })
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
        for place in 0..cluster.members.len() {
            let (common, flags) = (cluster.common_flags(place, seeds), flags(&cluster, place));
            // The events go to a file, so that no reader takes the processor from the members.
            let script = format!("exec ./{} run --json \"$@\" {flags} >{}.events", GMS, name(place));
            let words = [&["sh".into(), "-c".into(), script, "sh".into()][..], &common].concat();
            cluster.members[place].running = Some(cluster.spawn(place, &words, &name(place))?);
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
        let size = self.members.len() - dead.len();
        let is_it = |event: &Value| event["members"].as_array().is_some_and(|all| all.len() == size);
        self.wait_for(&format!("no view of {size} members"), SELDOM, |cluster| {
            look(cluster);
            let first_view = |place| cluster.events(place, since).into_iter().find(|(_, event)| is_it(event));
            let mut living = (0..cluster.members.len()).filter(|place| !dead.contains(place));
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
        self.members[place].running = Some(self.spawn(place, &words, &name(place))?);
        Ok(())
    }

    /// The member of a host, from its launch until it is reaped.
    pub(crate) fn member(&self, place: usize) -> Option<Process> {
        self.members[place].main()
    }

    /// Reaps a host's member if it has exited, and returns its exit status.
    pub(crate) fn reap(&mut self, place: usize) -> Option<ExitStatus> {
        self.members[place].reap()
    }

    /// Signals `gms lead`, its two guardians (watchdog processes) and the program. Returns how many
    /// of the four existed.
    pub(crate) fn hit(&mut self, place: usize, hits: [Hit; 4]) -> usize {
        let count = self.members[place].hit(hits);
        self.hit_at = self.members[place].hit_at;
        count
    }

    /// Resumes a host's stopped processes. If all were stopped, `excuse` says which late writes to
    /// tolerate.
    pub(crate) fn thaw(&mut self, place: usize, excuse: Excuse) -> Result<(), Failure> {
        // The freeze must not excuse what was written before it.
        self.read()?;
        let began = now();
        for pid in self.members[place].thaw() {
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
                .is_some_and(|all| all.len() == self.members.len());
        }
        let role = &self.json(place, "roles")["roles"][0];
        self.turns.last().is_some_and(|owner| role["token"] == owner.token)
            && role["moves_to"].is_null()
            && role["candidates"].as_array().is_some_and(|all| all.len() == self.members.len())
    }

    /// The end of each member's log.
    pub(crate) fn last_words(&self) -> String {
        let tail = |name: String| {
            let log = self.text_of(&format!("{name}.log"));
            let lines: Vec<&str> = log.lines().collect();
            format!("\n{name}:\n  {}", lines[lines.len().saturating_sub(8)..].join("\n  "))
        };
        (0..self.members.len()).map(name).map(tail).collect()
    }

    /// Judges the lines that the programs have written since the last call.
    pub(crate) fn read(&mut self) -> Result<(), Failure> {
        let known = self.turns.stints.len();
        let read = self.hosts.folder.read_lines(|line| self.turns.add(line));
        for stint in &mut self.turns.stints[known..] {
            stint.held_up = Process::open(stint.pid).map_or_default(Process::held_up);
        }
        read
    }
}
