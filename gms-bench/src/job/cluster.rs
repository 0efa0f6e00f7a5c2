//! Hosts that run `gms lead`: starts their members, asks them, signals them, and reads what their programs write.

use std::ffi::OsString;
use std::io;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::Signal;
use serde_json::Value;

use super::folder::{BENCH, Folder, LINES};
use super::turns::Turns;
use super::{Hit, Process, ROLE, name};
use crate::cluster::nanos;
use crate::failure::Failure;
use crate::interrupt::Interrupt;
use crate::line::now;
use crate::net::Net;
use crate::tethered::Running;
use crate::transport::Carrier;

/// How often the program's lines are read. They carry their own times.
const TICK: Duration = Duration::from_millis(50);
/// How long a running program may take for its next line.
const LINE_PATIENCE: Duration = Duration::from_secs(30);
/// A member's HTTP port is so much higher than its own, and thus clear of other clusters on loopback.
const HTTP_ABOVE: u16 = 2000;

/// What all hosts have in common.
#[derive(Clone, Debug)]
pub(crate) struct Setup {
    /// The program `gms-bench`.
    pub(crate) bench: PathBuf,
    /// The build under test, unless it is the one inside `bench`.
    pub(crate) gms: Option<PathBuf>,
    /// Where the cluster makes its folder.
    pub(crate) out: PathBuf,
    pub(crate) hosts: usize,
    pub(crate) in_lab: bool,
    pub(crate) transport: Carrier,
    pub(crate) timeout: Duration,
}

/// How one member starts. Files are relative to the cluster's folder.
#[derive(Debug, Default)]
pub(crate) struct Launch {
    /// So many of the first hosts are its seeds.
    pub(crate) seeds: usize,
    /// Its environment, as `NAME=VALUE`.
    pub(crate) variables: Vec<String>,
    pub(crate) flags: Vec<String>,
    pub(crate) program_flags: Vec<String>,
}

#[derive(Debug, Default)]
struct Host {
    member: Option<Running>,
    /// Processes that may be frozen, or may have outlived their member.
    hit: Vec<Process>,
    /// Those that were frozen together with everything else on the host.
    frozen: Vec<u32>,
}

/// The cluster, and what its programs have written.
#[derive(Debug)]
pub(crate) struct Cluster {
    // Dropped in this order: processes before their network.
    hosts: Vec<Host>,
    pub(crate) net: Net,
    pub(crate) folder: Folder,
    pub(crate) turns: Turns,
    setup: Setup,
    interrupt: Interrupt,
}

impl Cluster {
    /// Makes the hosts. No member runs yet.
    pub(crate) fn new(setup: Setup, interrupt: Interrupt) -> Result<Self, Failure> {
        let folder = Folder::new(&setup.out, &setup.bench, setup.gms.as_ref().unwrap_or(&setup.bench));
        let folder = folder.map_err(|error| {
            Failure::fault(format!("the cluster can't be set up in {}: {error}", setup.out.display()))
        })?;
        let hosts = (0..setup.hosts).map(|_| Host::default()).collect();
        let net = Net::new(setup.hosts, setup.in_lab)?;
        Ok(Self { hosts, net, folder, turns: Turns::default(), setup, interrupt })
    }

    /// Starts the member of a host.
    pub(crate) fn launch(&mut self, place: usize, launch: &Launch) -> Result<(), Failure> {
        let join: Vec<String> = (0..launch.seeds).map(|seed| self.net.address(seed).to_string()).collect();
        let common = [
            format!("--name={}", name(place)),
            format!("--bind={}", self.net.address(place)),
            format!("--http={}", self.http(place)),
            format!("--join={}", join.join(",")),
            format!("--transport={}", self.setup.transport.name()),
            format!("--member-timeout={}", humantime::format_duration(self.setup.timeout)),
        ];
        let lead = [format!("./{}", crate::GMS), "lead".into(), ROLE.into()];
        let program =
            ["--".into(), format!("./{BENCH}"), "write-lines".into(), LINES.into(), place.to_string()];
        let Launch { variables, flags, program_flags, .. } = launch;
        let words = [&["env".into()][..], variables, &lead, &common, flags, &program, program_flags].concat();
        self.hosts[place].member = Some(self.spawn(place, &words, &name(place))?);
        Ok(())
    }

    /// Starts a process on a host. It ends with this thread at the latest.
    pub(crate) fn spawn(&self, place: usize, words: &[String], log: &str) -> Result<Running, Failure> {
        let failed = |error: io::Error| Failure::fault(format!("{log} can't be started: {error}"));
        let log = self.folder.log(&format!("{log}.log")).map_err(failed)?;
        let mut command = self.command(self.folder.path().join(BENCH).into());
        // Linux shares the processor between sessions, so a busy host or a compiler can't starve the other hosts.
        command
            .args(["tethered", "setsid"])
            .args(self.net.words_at(place, words.iter().map(Into::into).collect()));
        command.stdout(Stdio::null()).stderr(log).spawn().map(Running).map_err(failed)
    }

    /// The member of a host, from its launch until it is reaped.
    pub(crate) fn member(&self, place: usize) -> Option<Process> {
        self.hosts[place].member()
    }

    /// Forgets a member that has ended, and says how it did.
    pub(crate) fn reap(&mut self, place: usize) -> Option<ExitStatus> {
        let status = self.hosts[place].member.as_mut()?.0.try_wait().ok()??;
        self.hosts[place].member = None;
        Some(status)
    }

    /// Signals `gms lead`, its guardians and the program. Returns how many of the four were there.
    pub(crate) fn hit(&mut self, place: usize, hits: [Hit; 4]) -> usize {
        let host = &mut self.hosts[place];
        let chain = host.member().map_or_else(Vec::new, Process::chain);
        let count = chain.len();
        if hits == [Hit::Stop; 4] {
            let tree = host.member().map_or_else(Vec::new, Process::freeze_tree);
            host.frozen = tree.iter().map(|process| process.pid).collect();
            host.hit.extend(tree);
            return count;
        }
        // From below, so that nothing ends by itself before its turn comes.
        for (process, hit) in chain.iter().zip(hits).rev().filter(|(_, hit)| *hit != Hit::Nothing) {
            process.signal(if hit == Hit::Kill { Signal::KILL } else { Signal::STOP });
        }
        host.hit.extend(chain);
        count
    }

    /// Continues what is frozen on a host. If that was everything, the guardians have `grace` to kill a program whose time is over.
    pub(crate) fn thaw(&mut self, place: usize, grace: Duration) -> Result<(), Failure> {
        // The freeze must not excuse what was written before it.
        self.read()?;
        let (host, began) = (&mut self.hosts[place], now());
        // The program wakes first, which is the worst case.
        host.hit.reverse();
        host.hit.retain(|process| process.signal(Signal::CONT));
        host.hit.sort_by_key(|process| process.pid);
        host.hit.dedup_by_key(|process| process.pid);
        for pid in host.frozen.drain(..) {
            self.turns.thaw(pid, began..now() + nanos(grace));
        }
        Ok(())
    }

    /// Reads what the programs write, until `done` or for at most so long. Returns whether it is done.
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

    /// Whether the newest owner works at this moment: waits until it has begun another write, or can't.
    pub(crate) fn is_at_work(&mut self) -> Result<bool, Failure> {
        let asked = now();
        let has_written = |turns: &Turns| turns.last().is_some_and(|owner| owner.last >= asked);
        let can_write = |turns: &Turns| {
            let program = turns.last().and_then(|owner| Process::open(owner.pid));
            program.is_some_and(|program| program.is_running() && program.has_role())
        };
        self.read()?;
        while !has_written(&self.turns) && can_write(&self.turns) && now() < asked + nanos(LINE_PATIENCE) {
            self.until(Duration::from_millis(2), has_written)?;
        }
        Ok(has_written(&self.turns))
    }

    /// Whether the member at this place sees the newest owner's turn, and all members as candidates.
    pub(crate) fn is_whole_at(&self, place: usize) -> bool {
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
        let failed = |why: &str| Failure::fault(format!("gms {} failed: {}", words.join(" "), why.trim()));
        let mut prefix = self.net.words_at(place, vec![self.folder.path().join(crate::GMS).into()]);
        let mut command = self.command(prefix.remove(0));
        // Ctrl-C is for the harness alone, which then ends everything.
        command.process_group(0);
        let output = command.args(prefix).args(words).env("GMS_AT", self.http(place)).output();
        let output = output.map_err(|error| failed(&error.to_string()))?;
        if !output.status.success() {
            return Err(failed(&String::from_utf8_lossy(&output.stderr)));
        }
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// The end of each member's log.
    pub(crate) fn last_words(&self) -> String {
        let tail = |name: String| {
            let log =
                std::fs::read_to_string(self.folder.path().join(format!("{name}.log"))).unwrap_or_default();
            let lines: Vec<&str> = log.lines().collect();
            format!("\n{name}:\n  {}", lines[lines.len().saturating_sub(8)..].join("\n  "))
        };
        (0..self.hosts.len()).map(name).map(tail).collect()
    }

    fn read(&mut self) -> Result<(), Failure> {
        let known = self.turns.stints.len();
        let read = self.folder.read_lines(|line| self.turns.add(line));
        for stint in &mut self.turns.stints[known..] {
            stint.held_up = Process::open(stint.pid).map_or(0, Process::held_up);
        }
        read.map_err(|error| Failure::fault(format!("what the program wrote can't be read: {error}")))
    }

    fn command(&self, program: OsString) -> Command {
        let mut command = Command::new(program);
        // The user's own settings must not reach the members under test.
        for (name, _) in std::env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"GMS_"))
        {
            command.env_remove(name);
        }
        command.current_dir(self.folder.path()).stdin(Stdio::null());
        command
    }

    fn http(&self, place: usize) -> String {
        let member = self.net.address(place);
        let ip = if self.setup.in_lab { [127, 0, 0, 1].into() } else { member.ip() };
        format!("{ip}:{}", member.port() + HTTP_ABOVE)
    }
}

impl Host {
    fn member(&self) -> Option<Process> {
        Process::open(self.member.as_ref()?.0.id())
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        self.member().into_iter().for_each(Process::kill_tree);
        for process in &self.hit {
            process.signal(Signal::KILL);
        }
    }
}
