//! The rounds in one cluster: the owner's children write, a fault hits, and another owner takes over.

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

/// How long anything may take.
const PATIENCE: Duration = Duration::from_secs(120);
/// How long all children may take for their first line, before the round begins anew.
const WARM_UP: Duration = Duration::from_secs(5);
const TICK: Duration = Duration::from_millis(10);
/// How long a program runs before a fault at least. A guardian needs a moment to notice children that leave its group.
const SETTLE: Duration = Duration::from_millis(300);
/// The longest time between two kills, in microseconds. Less than a supervisor needs to react.
const GAP_MAX_US: u64 = 2000;

/// Held by the cluster whose children write. More at once would only make the others lose their leases.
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
    /// The client first, and then the other processes of its executable.
    supervisors: Vec<Process>,
    program: Vec<Process>,
    writing: Option<MutexGuard<'static, ()>>,
}

impl Victim {
    /// From the fault on, the program must not be at a disadvantage in a race with its supervisor.
    fn restore_priority(&self) {
        let usual = getpriority_process(None).unwrap_or(0);
        for pid in self.program.iter().filter_map(|process| Pid::from_raw(process.pid.try_into().ok()?)) {
            // Root is refused only for a process that has ended.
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
            // `etcdctl` would run its program for ever. `gms lead` would pause longer after each kill.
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
        let tree = self.clients[run.place].main().map_or_else(Vec::new, Process::tree);
        let client = tree.first().and_then(Process::executable);
        let (supervisors, program) = tree.into_iter().partition(|process| process.executable() == client);
        let victim = Victim { run, supervisors, program, writing };
        self.read()?;
        // A fault that finds the program gone would pass for nothing.
        let is_whole = victim.program.iter().filter(|process| process.is_running()).count() > CHILDREN.into();
        if is_whole && self.judge.have_all_written() && self.judge.owner() == Some(run) {
            return Ok(Some(victim));
        }
        // Killing only the program would make `gms lead` pause, and at last call it failing.
        self.clients[run.place] = Service::default();
        tell(&format!("{}: a round begins anew, because the machine is too busy", self.entry.name));
        Ok(None)
    }

    /// Freezes the owner until it is replaced. Returns what it did, in words.
    fn freeze(&mut self, victim: &mut Victim, way: Way, number: usize) -> Result<String, Failure> {
        let place = victim.run.place;
        // Either the member lets its client's turn run out, or the others remove the member.
        let member =
            self.servers.get(place).filter(|_| self.entry.build().is_some() && number.is_multiple_of(2));
        let cgroup = if member.is_some() { place.to_string() } else { format!("{place}/client") };
        let fault = format!("{way} of the client{}", member.map_or("", |_| " and its member"));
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

    /// Kills the next subset of the supervisors, and waits for another run. Returns what it did, in words.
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
        // Some deaths don't end the turn, and the round needs a next owner.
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
                // Until the fault, 20 busy children must not keep their supervisor from renewing its turn.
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

    /// Reads until `done`, or for at most so long. Returns whether it is done.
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

/// The non-empty subsets of `0..count` in turn, beginning with the whole.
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
