//! Runs a *crowd* for `gms-bench scale` and `transports`: up to a thousand member processes.
//!
//! At each membership change, a member reports a *tally*: how many members it sees, and which it
//! has just removed. Members append their reports to files, which this module polls. A pipe would
//! wake a reader at each death, and that would take CPU time from the members.
//!
//! A crowd can overload the machine, and then this process gets a thousandth of it. It can't take a
//! higher priority without root, nor lower the members' without changing what is measured. So it
//! checks its deadline and Ctrl-C after each small step: one start, or one line of a report. And
//! the members share a process group, so that a single system call ends them all.
//!
//! A *place* is a member's index, from 0. The *coordinator* is the cluster's leader.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::net::SocketAddr;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::time::{Duration, UNIX_EPOCH};

use rustix::process::{
    Pid, Signal, getpriority_process, kill_process, kill_process_group, setpriority_process,
};

use super::Contender;
use super::events::Follower;
use super::tally::{TALLIES, Tally};
use crate::harness::phase::{self, List};
use crate::harness::{
    Burden, Failure, GMS, Hosts, Net, Peer, Running, System, Tail, Tools, Used, nanos, now, secure_flags,
    tell, write_credentials,
};

/// The number of seeds (voters), which are the first members. Each has its own host, so that the
/// host's interface counts only its traffic.
pub(crate) const SEEDS: usize = 3;
/// The place of the only non-voter with its own host. Its traffic can be counted, and cut off
/// alone.
pub(super) const LONER: usize = SEEDS;
/// The first member's port. All members' ports stay below the kernel's ephemeral range.
const FIRST_PORT: u16 = 10_000;
/// The same for the bare fan-out, which may share its addresses with a cluster.
const FIRST_BARE_PORT: u16 = 12_000;
/// The file to which all members but `gms run` append their tallies.
const TALLY_FILE: &str = "tallies";
/// How often to read the tallies. Rarely is enough: they have timestamps, and reading costs CPU
/// time.
const TICK: Duration = Duration::from_millis(250);
/// The time for starting each process, on top of the patience. Two cores take 20 ms among 1000.
const START_PER_MEMBER: Duration = Duration::from_millis(30);
/// How long past a deadline reports are still read, because they may tell of the time before it.
const READ_GRACE: Duration = Duration::from_secs(2);

/// What a crowd runs. Its [`Hosts`] have the program, the transport and the member timeout.
#[derive(Debug)]
pub(crate) struct Plan {
    pub(super) contender: Contender,
    /// How many members start, and make the cluster *whole*.
    pub(super) size: usize,
    /// How many hosts the members after [`LONER`] share. `None` gives each its own.
    pub(super) shared_hosts: Option<usize>,
    /// How long a wait may take.
    pub(super) patience: Duration,
    /// Whether `gms run` prints the evidence of each removal.
    pub(super) has_evidence: bool,
    /// The folder of the other systems' drivers.
    pub(super) drivers: Option<PathBuf>,
}

impl Plan {
    /// One `gms run` on each host.
    pub(crate) const fn one_per_host(size: usize, patience: Duration) -> Self {
        Self {
            contender: Contender::Program,
            size,
            shared_hosts: None,
            patience,
            has_evidence: false,
            drivers: None,
        }
    }
}

/// What one member has reported.
#[derive(Clone, Debug, Default)]
pub(crate) struct Seen {
    /// How many members it sees.
    pub(crate) size: usize,
    /// Each change of that number.
    pub(crate) lists: Vec<List>,
    /// When it first saw all members.
    pub(crate) whole_at: Option<u64>,
    /// Since when it has continuously seen all members.
    pub(crate) whole_since: Option<u64>,
    /// Since when it has continuously seen all members and been in contact with a majority of
    /// voters.
    pub(crate) sound_since: Option<u64>,
    /// When it last removed each member, by place.
    pub(crate) removed_at: BTreeMap<usize, u64>,
    /// When it first removed each member. A later kill must not hide an earlier false removal.
    pub(crate) first_removed_at: BTreeMap<usize, u64>,
    pub(crate) coordinator: Option<usize>,
    /// When it first lost contact with the majority.
    pub(crate) isolated_at: Option<u64>,
    /// Each early warning that it got: the quiet member's place, and the time.
    pub(crate) warnings: Vec<(usize, u64)>,
}

impl Seen {
    /// When it removed `victim`, if that was at `since` or later.
    pub(crate) fn removed(&self, victim: usize, since: u64) -> Option<u64> {
        self.removed_at.get(&victim).copied().filter(|at| *at >= since)
    }

    /// When it was first warned of `victim`, from `since` on.
    pub(crate) fn warned(&self, victim: usize, since: u64) -> Option<u64> {
        Some(self.warnings.iter().find(|(of, at)| *of == victim && *at >= since)?.1)
    }
}

/// The processes, and what they have reported. Dropping it kills them.
#[derive(Debug)]
pub(crate) struct Crowd {
    plan: Plan,
    // Dropped in this order: processes before their network.
    members: Vec<Running>,
    cluster: Hosts,
    /// The shared file of tallies, and each `gms run`'s file of events with its converter to
    /// tallies.
    outputs: Vec<(Tail, Option<Follower>)>,
    /// The wall clock when the boot clock was 0.
    booted: u64,
    first_port: u16,
    pub(crate) seen: Vec<Seen>,
    /// When each victim was ended or cut off, by place.
    pub(crate) lost_at: BTreeMap<usize, u64>,
}

impl Crowd {
    /// Starts all members as fast as it can, and waits for none.
    pub(crate) fn start(cluster: Hosts, plan: Plan) -> Result<Self, Failure> {
        write_credentials(cluster.folder.path())?;
        let Plan { contender, size, patience, .. } = plan;
        let mut crowd = Self {
            plan,
            members: Vec::new(),
            cluster,
            outputs: Vec::new(),
            booted: (gms_core::clock::unix_us() * 1000).saturating_sub(now()),
            first_port: if contender == Contender::Bare { FIRST_BARE_PORT } else { FIRST_PORT },
            seen: Vec::new(),
            lost_at: BTreeMap::new(),
        };
        crowd.output(TALLY_FILE, None).map_err(failed)?;
        let deadline = now() + nanos(patience + START_PER_MEMBER.mul_f64(size as f64));
        for place in 0..size {
            crowd.cluster.interrupt.check()?;
            if now() > deadline {
                return Err(overloaded(&format!("only {place} of {size} members started in time")));
            }
            crowd.add()?;
        }
        Ok(crowd)
    }

    /// Starts a member at the next place.
    pub(crate) fn add(&mut self) -> Result<(), Failure> {
        let place = self.members.len();
        let name = self.name(place);
        let out = if self.plan.contender.is_program() {
            // `gms run` needs its own file, because it may write a long line in several parts.
            self.output(&format!("{name}.events"), Some(Follower::default()))
        } else {
            self.cluster.folder.log(TALLY_FILE)
        };
        let (out, words) = (out.map_err(failed)?, self.words(place)?);
        let member = self.cluster.spawn_reporter(self.host(place), words, &name, |command| {
            // Use variables, because only `gms run` has the flags.
            command
                .env(TALLIES, "1")
                .env("GMS_WITH_QUIET", "1")
                .envs((!self.plan.has_evidence).then_some(("GMS_NO_EVIDENCE", "1")))
                .process_group(Pid::as_raw(self.group()))
                .stdout(out)
        })?;
        self.members.push(member);
        self.seen.push(Seen::default());
        Ok(())
    }

    /// The members' process group, which the first one founds.
    fn group(&self) -> Option<Pid> {
        self.members.first().map(|first| Pid::from_child(&first.0))
    }

    pub(crate) const fn net(&mut self) -> &mut Net {
        &mut self.cluster.net
    }

    /// Makes a file for members to print to, and follows it.
    fn output(&mut self, name: &str, follower: Option<Follower>) -> io::Result<File> {
        let file = self.cluster.folder.log(name)?;
        self.outputs.push((Tail::new(File::open(self.cluster.folder.path().join(name))?), follower));
        Ok(file)
    }

    fn words(&self, place: usize) -> Result<Vec<OsString>, Failure> {
        let (Plan { contender, size, .. }, setup) = (&self.plan, &self.cluster.setup);
        let (contender, size, me) = (*contender, *size, self.address(place));
        let seeds: Vec<SocketAddr> = (0..SEEDS).map(|seed| self.address(seed)).collect();
        if contender == Contender::Foca {
            let tools = Tools { bench: setup.bench.clone(), drivers: self.plan.drivers.clone() };
            return tools.member(&System::Peer(Peer::Foca), Burden::default(), me, "", size, &seeds);
        }
        let seeds: Vec<String> = seeds.iter().map(ToString::to_string).collect();
        let mut words: Vec<OsString> = Vec::new();
        if contender.is_program() {
            let name = me.port();
            let join = seeds.join(",");
            let security = secure_flags(setup.transport);
            let is_asked = place == 0 && self.can_be_asked();
            let http = if is_asked { self.cluster.http(0) } else { "127.0.0.1:0".into() };
            let line = format!(
                "./{GMS} run --json --log=warn --http={http} {security} --name={name} --bind={me} --join={join}"
            );
            words.extend(line.split(' ').map(Into::into));
        } else {
            words.extend([setup.bench.clone().into(), "crowd-member".into(), me.to_string().into()]);
            words.extend(seeds.into_iter().map(Into::into));
            words.push(format!("--transport={}", setup.transport.name()).into());
        }
        words.push(format!("--member-timeout={}ms", setup.timeout.as_millis()).into());
        words.extend((contender == Contender::Bare).then(|| format!("--bare={size}").into()));
        Ok(words)
    }

    fn host(&self, place: usize) -> usize {
        self.plan.shared_hosts.filter(|_| place > LONER).map_or(place, |shared| LONER + 1 + place % shared)
    }

    fn address(&self, place: usize) -> SocketAddr {
        let port = self.first_port + u16::try_from(place).expect("--members has a bound");
        SocketAddr::new(self.cluster.ip(self.host(place)), port)
    }

    /// A member and its files are named after its port.
    fn name(&self, place: usize) -> String {
        self.address(place).port().to_string()
    }

    fn log(&self, place: usize) -> String {
        self.cluster.text_of(&format!("{}.log", self.name(place)))
    }

    /// Fails if a member has logged an error.
    pub(crate) fn check_logs(&mut self) -> Result<(), Failure> {
        for place in 0..self.seen.len() {
            self.cluster.interrupt.check()?;
            if let Some(line) = self.log(place).lines().find(|line| line.contains(" ERROR ")) {
                return Err(self.cluster.give_up(line));
            }
        }
        Ok(())
    }

    /// Keeps the members' logs and events, and says where. The file `timeline` gets the faults and
    /// the `harm`, each with its time and place.
    pub(crate) fn keep_evidence(&mut self, mut harm: Vec<(u64, usize, &str)>) -> Result<(), Failure> {
        harm.extend(self.lost_at.iter().map(|(place, at)| (*at, *place, "was hit by a fault")));
        harm.sort_unstable();
        let line = |(at, place, what): (u64, usize, &str)| {
            let wall = humantime::format_rfc3339_millis(UNIX_EPOCH + Duration::from_nanos(self.booted + at));
            format!("{wall} {at} {} {what}\n", self.name(place))
        };
        let timeline: String = harm.into_iter().map(line).collect();
        self.cluster.folder.keep();
        let folder = self.cluster.folder.path().display();
        tell(&format!("the members' logs and events are kept in {folder}: begin with the file timeline"));
        self.cluster.write("timeline", &timeline)
    }

    /// The places of the members that no fault has hit.
    pub(crate) fn survivors(&self) -> impl Iterator<Item = usize> {
        (0..self.seen.len()).filter(|place| !self.lost_at.contains_key(place))
    }

    /// Whether the first voter serves HTTP at a known address.
    const fn can_be_asked(&self) -> bool {
        self.plan.contender.is_program() && !matches!(self.cluster.net, Net::Routed(_))
    }

    /// Asks the first voter when it last heard a member. After a calm interval, that was a heartbeat.
    pub(super) fn last_heard(&self, place: usize) -> Option<u64> {
        let voter_runs = !self.lost_at.contains_key(&0);
        if place == 0 || !voter_runs || !self.can_be_asked() {
            return None;
        }
        let asked_at = now();
        let members = self.cluster.json(0, "members");
        let answered_at = asked_at.midpoint(now());
        let name = self.name(place);
        let member = members.as_array()?.iter().find(|member| member["name"] == name)?;
        let silence = Duration::from_millis(member["silent_for_ms"].as_u64()?);
        answered_at.checked_sub(nanos(silence))
    }

    /// The time of one of a member's heartbeats, as far as its lists show it.
    pub(crate) fn estimate_heartbeat(&self, place: usize) -> u64 {
        let founded_at = self.seen[0].lists.first().map_or_default(|list| list.at);
        if !self.plan.contender.is_gms() {
            return founded_at;
        }
        phase::estimate_heartbeat(&self.seen[place].lists, founded_at, nanos(self.cluster.setup.timeout / 5))
    }

    /// What a member has used so far.
    pub(crate) fn used(&self, place: usize) -> Result<Used, Failure> {
        Used::of(self.members[place].0.id())
    }

    /// Sends these members a signal that ends or freezes them.
    pub(crate) fn end(&mut self, victims: &[usize], signal: Signal) -> Result<(), Failure> {
        // The first death wakes all members, which would delay the other signals. So raise this
        // thread's priority, which works only as root.
        let priority = getpriority_process(None).unwrap_or(0);
        let _ = setpriority_process(None, -20);
        let begun = now();
        self.lost_at.extend(victims.iter().map(|place| (*place, begun)));
        let sent = victims.iter().try_for_each(|place| {
            let member = &mut self.members[*place].0;
            // The id of a reaped process may have been reused.
            if member.try_wait()?.is_none() {
                kill_process(Pid::from_child(member), signal)?;
            }
            Ok(())
        });
        let _ = setpriority_process(None, priority);
        sent.map_err(failed)
    }

    /// Kills all members at one moment. Otherwise the survivors would load the machine with each death.
    fn kill_all(&mut self) {
        // The id of an empty group may have been reused.
        let is_in_use = self.members.iter_mut().any(|member| matches!(member.0.try_wait(), Ok(None)));
        if let Some(group) = self.group().filter(|_| is_in_use) {
            let _ = kill_process_group(group, Signal::KILL);
        }
    }

    /// Kills all members, and reads what they have reported until then.
    pub(crate) fn finish(&mut self) -> Result<(), Failure> {
        self.kill_all();
        self.read(now() + nanos(self.plan.patience)).map(drop)
    }

    /// Cuts the host of [`LONER`] off.
    pub(super) fn lose_host(&mut self) -> Result<(), Failure> {
        // Starting a program for the fault would count as detection time.
        let mut switch = self.cluster.net.lab()?.switch()?;
        self.lost_at.insert(LONER, now());
        Ok(switch.disconnect(LONER + 1)?)
    }

    /// Waits until `moment` gives a time for every survivor, and returns the latest. `None` on
    /// timeout.
    pub(crate) fn last(&mut self, moment: impl Fn(&Seen) -> Option<u64>) -> Result<Option<u64>, Failure> {
        let deadline = now() + nanos(self.plan.patience);
        while now() < deadline {
            self.sleep_until(now() + nanos(TICK))?;
            if !self.read(deadline)? {
                break;
            }
            self.check_members()?;
            let last = self.survivors().try_fold(0, |last, place| Some(moment(&self.seen[place])?.max(last)));
            if last.is_some() {
                return Ok(last);
            }
        }
        Ok(None)
    }

    /// Waits for `time`, and then reads the members' reports. Fails if one has ended with an error.
    pub(crate) fn watch(&mut self, time: Duration) -> Result<(), Failure> {
        self.sleep_until(now() + nanos(time))?;
        if !self.read(now() + nanos(self.plan.patience))? {
            return Err(overloaded("the members' reports can't be read in time"));
        }
        self.check_members()
    }

    /// Waits for a time of [`now`], or for Ctrl-C.
    pub(crate) fn sleep_until(&self, deadline: u64) -> Result<(), Failure> {
        while let Some(left) = deadline.checked_sub(now()) {
            self.cluster.interrupt.check()?;
            std::thread::sleep(TICK.min(Duration::from_nanos(left)));
        }
        Ok(())
    }

    fn check_members(&mut self) -> Result<(), Failure> {
        for place in Vec::from_iter(self.survivors()) {
            if matches!(self.members[place].0.try_wait(), Ok(Some(_)))
                && let Some(last_words) = self.log(place).lines().last()
            {
                let complaint = format!("{} has ended: {last_words}", self.name(place));
                return Err(self.cluster.give_up(&complaint));
            }
        }
        if self.members.iter_mut().all(|member| matches!(member.0.try_wait(), Ok(Some(_)))) {
            return Err(Failure::fault("all members have ended: check that the program is a build of gms"));
        }
        Ok(())
    }

    /// Reads the members' new reports. Returns false if it gave up, shortly after `deadline`.
    fn read(&mut self, deadline: u64) -> Result<bool, Failure> {
        let unreadable = |error: &dyn std::error::Error| {
            Failure::fault(format!("what a member printed can't be read: {error}"))
        };
        let goes_on = || self.cluster.interrupt.check().is_ok() && now() < deadline + nanos(READ_GRACE);
        let (mut tallies, mut is_complete) = (Vec::new(), true);
        for (tail, follower) in &mut self.outputs {
            let take = |line: &str| match follower {
                Some(follower) => {
                    tallies.extend(follower.read(line, self.booted).map(Option::<&Tally>::cloned).transpose())
                }
                None => tallies.push(serde_json::from_str(line).map_err(Into::into)),
            };
            if !tail.read_while(goes_on, take).map_err(|error| unreadable(&error))? {
                is_complete = false;
                break;
            }
        }
        self.cluster.interrupt.check()?;
        for tally in tallies {
            self.note(&tally.map_err(|error| unreadable(&*error))?);
        }
        Ok(is_complete)
    }

    fn note(&mut self, tally: &Tally) {
        let place = |port: u16| usize::from(port - self.first_port);
        let whole_at = (tally.size == self.plan.size).then_some(tally.at);
        let isolated_at = tally.isolated.then_some(tally.at);
        let seen = &mut self.seen[place(tally.me)];
        if seen.size != tally.size {
            seen.lists.push(List { at: tally.at, size: tally.size });
        }
        seen.size = tally.size;
        seen.whole_at = seen.whole_at.or(whole_at);
        seen.whole_since = whole_at.map(|at| seen.whole_since.unwrap_or(at));
        seen.sound_since = whole_at.filter(|_| !tally.isolated).map(|at| seen.sound_since.unwrap_or(at));
        seen.isolated_at = seen.isolated_at.or(isolated_at);
        for gone in tally.gone.iter().map(|port| place(*port)) {
            seen.removed_at.insert(gone, tally.at);
            seen.first_removed_at.entry(gone).or_insert(tally.at);
        }
        seen.warnings.extend(tally.quiet.map(|port| (place(port), tally.at)));
        seen.coordinator = tally.coordinator.map(place);
    }
}

impl Drop for Crowd {
    fn drop(&mut self) {
        self.kill_all();
    }
}

/// The span between two times of [`now`].
pub(crate) fn seconds(from: u64, to: u64) -> f64 {
    to.saturating_sub(from) as f64 / 1e9
}

fn overloaded(sign: &str) -> Failure {
    Failure::fault(format!("this machine is overloaded, and {sign}: use fewer --members, or more --patience"))
}

fn failed(error: io::Error) -> Failure {
    Failure::fault(format!("the members can't be run ({error}): check TMPDIR and the limits of this process"))
}
