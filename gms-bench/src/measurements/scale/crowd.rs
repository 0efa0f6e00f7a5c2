//! Runs a *crowd* for `gms-bench scale`: up to a thousand member processes on a few hosts.
//!
//! At each membership change, a member reports a *tally*: how many members it sees, and which it
//! has just removed. Members append their reports to files, which this module polls. A pipe would
//! wake a reader at each death, and that would take CPU time from the members.
//!
//! A *place* is a member's index, from 0. The *coordinator* is the cluster's leader.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::time::{Duration, UNIX_EPOCH};

use rustix::process::{Pid, Signal, getpriority_process, kill_process, setpriority_process};

use super::events::Follower;
use super::member::{credential_flags, credentials};
use super::tally::{TALLIES, Tally};
use super::{Contender, Setup};
use crate::harness::{
    self, Burden, CLUSTER, Failure, GMS, Hosts, Peer, Running, System, Tail, Used, nanos, now, tell,
};

/// The number of seeds (voters), which are the first members. Each has its own host, so that the
/// host's interface counts only its traffic.
pub(super) const SEEDS: usize = 3;
/// The place of the only non-voter with its own host. Its traffic can be counted, and cut off
/// alone.
pub(super) const LONER: usize = SEEDS;
/// The first member's port. All members' ports stay below the kernel's ephemeral range.
const FIRST_PORT: u16 = 10_000;
/// The same for the bare fan-out, which may share its addresses with a cluster.
const FIRST_BARE_PORT: u16 = 12_000;
/// How often to read the tallies. Rarely is enough: they have timestamps, and reading costs CPU
/// time.
const TICK: Duration = Duration::from_millis(250);

/// What one member has reported.
#[derive(Clone, Debug, Default)]
pub(super) struct Seen {
    /// How many members it sees.
    pub(super) size: usize,
    /// When it first saw all members.
    pub(super) whole_at: Option<u64>,
    /// Since when it has continuously seen all members and been in contact with a majority of
    /// voters.
    pub(super) sound_since: Option<u64>,
    /// When it last removed each member, by place.
    pub(super) removed_at: BTreeMap<usize, u64>,
    /// When it first removed each member. A later kill must not hide an earlier false removal.
    pub(super) first_removed_at: BTreeMap<usize, u64>,
    pub(super) coordinator: Option<usize>,
    /// When it first lost contact with the majority.
    pub(super) isolated_at: Option<u64>,
    /// Each early warning that it got: the quiet member's place, and the time.
    pub(super) warnings: Vec<(usize, u64)>,
}

/// The processes, and what they have reported. Dropping it kills them.
#[derive(Debug)]
pub(super) struct Crowd<'a> {
    setup: &'a Setup,
    // Dropped in this order: processes before their network.
    members: Vec<Running>,
    cluster: Hosts,
    /// The shared file of tallies, and each `gms run`'s file of events with its converter to
    /// tallies.
    outputs: Vec<(Tail, Option<Follower>)>,
    /// The wall clock when the boot clock was 0.
    booted: u64,
    first_port: u16,
    pub(super) seen: Vec<Seen>,
    /// When each victim was ended or cut off, by place.
    pub(super) lost_at: BTreeMap<usize, u64>,
}

impl<'a> Crowd<'a> {
    /// Starts all members as fast as it can, and waits for none.
    pub(super) fn start(setup: &'a Setup, contender: Contender, size: usize) -> Result<Self, Failure> {
        let args = &setup.args;
        let gms = if contender == Contender::Baseline { &args.baseline } else { &args.gms };
        let hosts = LONER + 1 + usize::from(args.hosts);
        let hosts = harness::Setup::without_gms(hosts, args.member_timeout)?;
        let cluster = Hosts::new(
            harness::Setup { gms: gms.clone(), in_lab: setup.in_lab, ..hosts },
            setup.interrupt.clone(),
        )?;
        for (name, text) in credentials().map_err(|error| Failure::fault(error.to_string()))? {
            cluster.write(name, &text)?;
            fs::set_permissions(cluster.folder.path().join(name), PermissionsExt::from_mode(0o600))
                .map_err(failed)?;
        }
        let mut crowd = Self {
            setup,
            members: Vec::new(),
            cluster,
            outputs: Vec::new(),
            booted: (gms_core::clock::unix_us() * 1000).saturating_sub(now()),
            first_port: if contender == Contender::Bare { FIRST_BARE_PORT } else { FIRST_PORT },
            seen: vec![Seen::default(); size],
            lost_at: BTreeMap::new(),
        };
        let tallies = crowd.output("tallies", None).map_err(failed)?;
        for place in 0..size {
            setup.interrupt.check()?;
            let name = crowd.name(place);
            let out = if contender.is_program() {
                // `gms run` needs its own file, because it may write a long line in several parts.
                crowd.output(&format!("{name}.events"), Some(Follower::default()))
            } else {
                tallies.try_clone()
            };
            let (out, words) = (out.map_err(failed)?, crowd.words(contender, place)?);
            let member = crowd.cluster.spawn_reporter(crowd.host(place), words, &name, |command| {
                // Use variables, because older builds would reject the flags.
                command
                    .env(TALLIES, "1")
                    .env("GMS_WITH_QUIET", "1")
                    .envs((!args.evidence).then_some(("GMS_NO_EVIDENCE", "1")))
                    .stdout(out)
            })?;
            crowd.members.push(member);
        }
        Ok(crowd)
    }

    /// Makes a file for members to print to, and follows it.
    fn output(&mut self, name: &str, follower: Option<Follower>) -> io::Result<File> {
        let file = self.cluster.folder.log(name)?;
        self.outputs.push((Tail::new(File::open(self.cluster.folder.path().join(name))?), follower));
        Ok(file)
    }

    fn words(&self, contender: Contender, place: usize) -> Result<Vec<OsString>, Failure> {
        let Setup { args, tools, .. } = self.setup;
        let (me, size) = (self.address(place), self.seen.len());
        let seeds: Vec<SocketAddr> = (0..SEEDS).map(|seed| self.address(seed)).collect();
        if contender == Contender::Foca {
            return tools.member(&System::Peer(Peer::Foca), Burden::default(), me, "", size, &seeds);
        }
        let seeds: Vec<String> = seeds.iter().map(ToString::to_string).collect();
        let mut words: Vec<OsString> = Vec::new();
        if contender.is_program() {
            let (name, join) = (me.port(), seeds.join(","));
            let line = format!(
                "./{GMS} run --json --log=warn --http=127.0.0.1:0 --cluster={CLUSTER} --name={name} --bind={me} --join={join}"
            );
            words.extend(line.split(' ').map(Into::into));
            words.extend(credential_flags(args.transport).into_iter().map(Into::into));
        } else {
            words.extend([tools.bench.clone().into(), "crowd-member".into(), me.to_string().into()]);
            words.extend(seeds.into_iter().map(Into::into));
        }
        words.push(format!("--transport={}", args.transport.name()).into());
        words.push(format!("--member-timeout={}ms", args.member_timeout.as_millis()).into());
        words.extend((contender == Contender::Bare).then(|| format!("--bare={size}").into()));
        Ok(words)
    }

    fn host(&self, place: usize) -> usize {
        if place <= LONER { place } else { LONER + 1 + place % usize::from(self.setup.args.hosts) }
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
    pub(super) fn check_logs(&mut self) -> Result<(), Failure> {
        let error = |place| self.log(place).lines().find(|line| line.contains(" ERROR ")).map(String::from);
        let first = (0..self.seen.len()).find_map(error);
        first.map_or(Ok(()), |line| Err(self.cluster.give_up(&line)))
    }

    /// Keeps the members' logs and events, and says where. The file `timeline` gets the faults and
    /// the `harm`, each with its time and place.
    pub(super) fn keep_evidence(&mut self, mut harm: Vec<(u64, usize, &str)>) -> Result<(), Failure> {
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
    pub(super) fn survivors(&self) -> impl Iterator<Item = usize> {
        (0..self.seen.len()).filter(|place| !self.lost_at.contains_key(place))
    }

    /// What a member has used so far.
    pub(super) fn used(&self, place: usize) -> Result<Used, Failure> {
        Used::of(self.members[place].0.id())
    }

    /// Sends these members a signal that ends or freezes them.
    pub(super) fn end(&mut self, victims: &[usize], signal: Signal) -> Result<(), Failure> {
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

    /// Cuts the host of [`LONER`] off.
    pub(super) fn lose_host(&mut self) -> Result<(), Failure> {
        // Starting a program for the fault would count as detection time.
        let mut switch = self.cluster.net.lab()?.switch()?;
        self.lost_at.insert(LONER, now());
        Ok(switch.disconnect(LONER + 1)?)
    }

    /// Waits until `moment` gives a time for every survivor, and returns the latest. `None` on
    /// timeout.
    pub(super) fn last(&mut self, moment: impl Fn(&Seen) -> Option<u64>) -> Result<Option<u64>, Failure> {
        let deadline = now() + nanos(self.setup.args.patience);
        while now() < deadline {
            self.watch(TICK)?;
            let last = self.survivors().try_fold(0, |last, place| Some(moment(&self.seen[place])?.max(last)));
            if last.is_some() {
                return Ok(last);
            }
        }
        Ok(None)
    }

    /// Waits for `time`, and then reads the members' reports. Fails if one has ended with an error.
    pub(super) fn watch(&mut self, time: Duration) -> Result<(), Failure> {
        let deadline = now() + nanos(time);
        while let Some(left) = deadline.checked_sub(now()) {
            self.setup.interrupt.check()?;
            std::thread::sleep(TICK.min(Duration::from_nanos(left)));
        }
        let read = self.read();
        read.map_err(|error| Failure::fault(format!("what a member printed can't be read: {error}")))?;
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

    fn read(&mut self) -> Result<(), Box<dyn std::error::Error>> {
        let mut tallies = Vec::new();
        for (tail, follower) in &mut self.outputs {
            tail.read(|line| match follower {
                Some(follower) => {
                    tallies.extend(follower.read(line, self.booted).map(Option::<&Tally>::cloned).transpose())
                }
                None => tallies.push(serde_json::from_str(line).map_err(Into::into)),
            })?;
        }
        tallies.into_iter().try_for_each(|tally| tally.map(|tally| self.note(&tally)))
    }

    fn note(&mut self, tally: &Tally) {
        let place = |port: u16| usize::from(port - self.first_port);
        let whole_at = (tally.size == self.seen.len()).then_some(tally.at);
        let isolated_at = tally.isolated.then_some(tally.at);
        let seen = &mut self.seen[place(tally.me)];
        seen.size = tally.size;
        seen.whole_at = seen.whole_at.or(whole_at);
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

impl Drop for Crowd<'_> {
    fn drop(&mut self) {
        // Kill all before waiting for any. Otherwise the survivors would load the machine with each
        // death.
        for member in &mut self.members {
            drop(member.0.kill());
        }
    }
}

fn failed(error: io::Error) -> Failure {
    Failure::fault(format!("the members can't be run ({error}): check TMPDIR and the limits of this process"))
}
