//! Runs the rounds of `gms-bench late-writes` in one cluster.
//!
//! Three hosts compete for a job. On the owner's host, a client such as `gms lead` runs a program
//! whose children write nonstop to a shared file. The client and its helper processes are the
//! program's *supervisors*: they must end it before another host takes over.
//!
//! A round waits until all children write. Then it freezes the owner or kills some supervisors, and
//! waits for the next owner. The `Judge` counts the old program's lines that follow the new one's
//! first. A *place* is a host's index.

use std::fs::File;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread::sleep;
use std::time::Duration;

use fastrand::Rng;
use rustix::fs::{CWD, Mode, mkfifoat};
use rustix::process::{Pid, Signal, getpriority_process, setpriority_process};

use super::judge::{CHILDREN, Judge, Run};
use super::{Entry, LateWritesArgs, Way};
use crate::harness::cgroup::{Cgroup, Version};
use crate::harness::rivals::{HOSTS, Recipe, hosts};
use crate::harness::{Cluster, Failure, Interrupt, Process, Running, Service, nanos, now, tell};

/// The timeout of each step.
const PATIENCE: Duration = Duration::from_mins(2);
/// How long the children may take to write their first lines. After that, the round is retried.
const WARM_UP: Duration = Duration::from_secs(5);
const TICK: Duration = Duration::from_millis(10);
/// The least time that a program runs before a fault. Its supervisors need a moment to notice
/// children that leave the process group.
const SETTLE: Duration = Duration::from_millis(300);
/// The longest time between two kills, in microseconds. Less than a supervisor needs to react.
const GAP_MAX_US: u64 = 2000;

/// Lets only one cluster's children write at a time. More load would make healthy owners lose their
/// leases.
static WRITING: Mutex<()> = Mutex::new(());

/// One running system.
pub(super) struct Rounds<'a> {
    // Dropped in this order: processes before their cgroups, and those before the network.
    clients: [Service; HOSTS],
    servers: Vec<Running>,
    freezers: Vec<Cgroup>,
    cluster: Cluster,
    recipe: Box<dyn Recipe>,
    judge: Judge,
    entry: &'a Entry,
    args: &'a LateWritesArgs,
}

/// An owner whose children all write.
struct Victim {
    run: Run,
    /// The client, followed by its descendants that run the same executable.
    supervisors: Vec<Process>,
    program: Vec<Process>,
    writing: Option<MutexGuard<'static, ()>>,
}

impl Victim {
    /// Undoes the program's `nice`, so that it races its supervisors on equal terms after the
    /// fault.
    fn restore_priority(&self) {
        let usual = getpriority_process(None).unwrap_or(0);
        for pid in self.program.iter().filter_map(|process| Pid::from_raw(process.pid.try_into().ok()?)) {
            // As root, this fails only if the process has ended.
            let _ = setpriority_process(Some(pid), usual);
        }
    }

    fn is_at_work(&self) -> bool {
        self.program.iter().any(Process::is_running)
    }
}

impl Drop for Victim {
    fn drop(&mut self) {
        self.program.iter().for_each(|process| _ = process.signal(Signal::KILL));
    }
}

impl<'a> Rounds<'a> {
    pub(super) fn start(
        entry: &'a Entry,
        versions: &[Version],
        args: &'a LateWritesArgs,
        interrupt: &Interrupt,
    ) -> Result<Self, Failure> {
        let failed = |error: std::io::Error| Failure::fault(format!("a cluster can't be set up: {error}"));
        let (mut cluster, recipe) = (hosts(entry.build(), interrupt)?, entry.recipe(args));
        let freezers: Result<Vec<_>, _> = versions.iter().copied().map(Cgroup::freezer).collect();
        let freezers = freezers.map_err(failed)?;
        cluster.cgroups = freezers.iter().map(|freezer| freezer.root.clone()).collect();
        cluster.write("writers.sh", include_str!("writers.sh"))?;
        for place in 0..HOSTS {
            let pipe = cluster.folder.path().join(format!("go-{place}"));
            mkfifoat(CWD, pipe, Mode::RUSR | Mode::WUSR).map_err(|error| failed(error.into()))?;
        }
        let servers = recipe.start_servers(&cluster)?;
        let (clients, judge) = Default::default();
        Ok(Self { clients, servers, freezers, cluster, recipe, judge, entry, args })
    }

    /// Plays one round, and returns how many writes were late.
    pub(super) fn play(&mut self, way: Way, number: usize) -> Result<u64, Failure> {
        let before = self.judge.late;
        let mut victim = self.next_victim()?;
        victim.restore_priority();
        let fault = match way {
            Way::Kill => self.kill(&mut victim, number)?,
            _ => self.freeze(&mut victim, way, number)?,
        };
        let known = self.judge.late;
        self.expect("the old program ends or writes", |judge| judge.late > known || !victim.is_at_work())?;
        let late = self.judge.late - before;
        if late > 0 || way == Way::Kill {
            // Replace the client. `etcdctl` would run its program for ever, and `gms lead` would
            // back off longer after each kill.
            self.clients[victim.run.place] = Service::default();
        }
        if late > 0 && self.entry.is_judged(way) {
            self.cluster.folder.keep();
            let (name, logs) = (&self.entry.name, self.cluster.folder.path().display());
            tell(&format!("{name}: late writes after {fault}; the logs stay in {logs}"));
        }
        // What is left of this program must not count in the next round.
        victim.program.iter().for_each(|process| _ = process.signal(Signal::KILL));
        self.expect("the old program ends", |_| !victim.is_at_work())?;
        self.cluster.folder.discard_read_lines();
        Ok(self.judge.late - before)
    }

    /// Waits until the system is ready and all children of the owner write.
    fn next_victim(&mut self) -> Result<Victim, Failure> {
        let deadline = now() + nanos(PATIENCE);
        while now() < deadline {
            self.start_clients()?;
            let owner = self.judge.owner();
            self.until(SETTLE, |_| false)?;
            if let Some(run) = owner
                && self.recipe.ready(&self.cluster).is_some()
                && let Some(victim) = self.let_write(run)?
            {
                return Ok(victim);
            }
        }
        Err(self.stuck("all hosts want the job and one runs the program"))
    }

    fn let_write(&mut self, run: Run) -> Result<Option<Victim>, Failure> {
        let writing = Some(WRITING.lock().unwrap_or_else(PoisonError::into_inner));
        self.read()?;
        if self.judge.owner() != Some(run) {
            return Ok(None);
        }
        let pipe = self.cluster.folder.path().join(format!("go-{}", run.place));
        let failed = |error| Failure::fault(format!("{} can't be opened: {error}", pipe.display()));
        let _go = File::options().read(true).write(true).open(&pipe).map_err(failed)?;
        self.until(WARM_UP, |judge| judge.have_all_written() || judge.owner() != Some(run))?;
        let tree = self.clients[run.place].main().map_or_default(Process::tree);
        let client = tree.first().and_then(Process::executable);
        let (supervisors, program) = tree.into_iter().partition(|process| process.executable() == client);
        let victim = Victim { run, supervisors, program, writing };
        self.read()?;
        // If the program were already gone, the round would pass without testing anything.
        let is_whole = victim.program.iter().filter(|process| process.is_running()).count() > CHILDREN.into();
        if is_whole && self.judge.have_all_written() && self.judge.owner() == Some(run) {
            return Ok(Some(victim));
        }
        // Kill the client too. Otherwise `gms lead` would back off, and finally report a failing
        // job.
        self.clients[run.place] = Service::default();
        tell(&format!("{}: a round begins anew, because the machine is too busy", self.entry.name));
        Ok(None)
    }

    /// Freezes the owner until it is replaced. Returns what it did, in words.
    fn freeze(&mut self, victim: &mut Victim, way: Way, number: usize) -> Result<String, Failure> {
        let place = victim.run.place;
        // Freeze the client's member too in every other round. That tests both paths: the member
        // expires its client's lease, or the cluster removes the member.
        let member =
            self.servers.get(place).filter(|_| self.entry.build().is_some() && number.is_multiple_of(2));
        let cgroup = if member.is_some() { place.to_string() } else { format!("{place}/client") };
        let fault = format!("{way} of the client{}", member.map_or_default(|_| " and its member"));
        let freezer = self.freezers.iter().position(|freezer| Some(freezer.version) == way.freezer());
        let mut stopped = Vec::new();
        if let Some(freezer) = freezer {
            self.freezers[freezer].set(&cgroup, true)?;
        } else {
            let member = member.and_then(|member| Process::open(member.0.id()));
            let roots = self.clients[place].main().into_iter().chain(member);
            stopped.extend(roots.flat_map(Process::freeze_tree));
        }
        victim.writing = None;
        let replaced =
            self.expect("another host runs the program", |judge| judge.owner() != Some(victim.run));
        // The program wakes first, which is the worst case.
        victim.program.iter().chain(&stopped).for_each(|process| {
            _ = freezer.is_none() && process.signal(Signal::CONT);
        });
        freezer.map_or(Ok(()), |freezer| self.freezers[freezer].set(&cgroup, false))?;
        replaced.map(|()| fault)
    }

    /// Kills the next subset of the supervisors, and waits for another run. Returns what it did, in
    /// words.
    fn kill(&mut self, victim: &mut Victim, number: usize) -> Result<String, Failure> {
        let (mut rng, count) = (Rng::with_seed(number as u64), victim.supervisors.len());
        let mut order = subset(count, number);
        rng.shuffle(&mut order);
        let gap_max = if rng.bool() { GAP_MAX_US } else { 0 };
        for index in &order {
            victim.supervisors[*index].signal(Signal::KILL);
            sleep(Duration::from_micros(rng.u64(..=gap_max)));
        }
        let run = victim.run;
        let is_replaced = |judge: &Judge| judge.owner() != Some(run);
        // The client survives some helpers' deaths. Kill it then, because the round needs a new
        // owner.
        if !order.contains(&0) && !self.until(self.args.member_timeout, is_replaced)? {
            victim.supervisors[0].signal(Signal::KILL);
            order.push(0);
        }
        self.expect("the program ends or is replaced", |judge| is_replaced(judge) || !victim.is_at_work())?;
        victim.writing = None;
        self.expect("another host runs the program", is_replaced)?;
        Ok(format!("kill of {order:?} among {count} processes, parents first"))
    }

    /// Starts the clients that have ended, as a service manager does.
    fn start_clients(&mut self) -> Result<(), Failure> {
        for (place, client) in self.clients.iter_mut().enumerate() {
            client.reap();
            if client.running.is_none() {
                // Use `nice`, so that 20 busy children can't keep their supervisor from renewing
                // its lease.
                let program =
                    format!("nice -n 10 sh writers.sh {place} {} {}", std::process::id(), self.args.setsid);
                client.running = Some(self.recipe.start_client(&self.cluster, place, &program)?);
            }
        }
        Ok(())
    }

    fn read(&mut self) -> Result<(), Failure> {
        self.cluster.interrupt.check()?;
        self.cluster.folder.read_lines(|line| self.judge.add(line))?;
        let unreadable = self.judge.unreadable.as_ref();
        unreadable.map_or(Ok(()), |line| Err(Failure::fault(format!("a line can't be judged: {line:?}"))))
    }

    /// Reads lines until `done` holds or `time` has passed. Returns whether it holds.
    fn until(&mut self, time: Duration, done: impl Fn(&Judge) -> bool) -> Result<bool, Failure> {
        let deadline = now() + nanos(time);
        loop {
            // `done` comes first, so that the last lines of a process that it finds dead are read.
            let is_done = done(&self.judge);
            self.read()?;
            if is_done || now() > deadline {
                return Ok(is_done);
            }
            if !done(&self.judge) {
                sleep(TICK);
            }
        }
    }

    fn expect(&mut self, what: &str, done: impl Fn(&Judge) -> bool) -> Result<(), Failure> {
        if self.until(PATIENCE, done)? { Ok(()) } else { Err(self.stuck(what)) }
    }

    fn stuck(&mut self, what: &str) -> Failure {
        self.cluster.give_up(&format!("{}: waited {PATIENCE:?} in vain for this: {what}", self.entry.name))
    }
}

/// Returns a non-empty subset of `0..count`. Successive numbers cycle through all, from the full
/// set.
fn subset(count: usize, number: usize) -> Vec<usize> {
    let all = (1_usize << count) - 1;
    (0..count).filter(|index| (all - number % all) >> index & 1 == 1).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_subset_has_its_round() {
        let subsets: BTreeSet<_> = (0..15).map(|number| subset(4, number)).collect();
        assert!(subsets.len() == 15 && !subsets.contains(&Vec::new()), "{subsets:?}");
        assert_eq!([subset(4, 0), subset(4, 15)], [[0, 1, 2, 3]; 2]);
    }
}
