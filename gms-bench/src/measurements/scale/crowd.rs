//! A large cluster of processes on a few hosts.
//!
//! Unlike a [`Cluster`](crate::measurements::compare::cluster::Cluster), it has no reader thread for each member. Members append to files,
//! so reporting a death wakes nobody.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::SocketAddr;
use std::os::unix::fs::OpenOptionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, getpriority_process, kill_process, setpriority_process};
use tempfile::TempDir;

use super::events::Follower;
use super::member::{credential_flags, credentials};
use super::tally::{TALLIES, Tally};
use super::{Contender, Setup};
use crate::harness::{Burden, CLUSTER, Failure, Net, Peer, Running, System, Used, nanos, now};

/// The first members are the seeds. Each has a host to itself, whose interface counts its traffic.
pub(super) const SEEDS: usize = 3;
/// The one member without a vote that also has a host to itself.
pub(super) const LONER: usize = SEEDS;
/// The first member's port. All members stay below the ports that the kernel draws.
const FIRST_PORT: u16 = 10_000;
/// How often the tallies are read. They carry their own times, and reading takes CPU from the members.
const TICK: Duration = Duration::from_millis(250);

/// What one member has reported.
#[derive(Clone, Debug, Default)]
pub(super) struct Seen {
    /// How many members it sees.
    pub(super) size: usize,
    /// When it first saw all.
    pub(super) whole_at: Option<u64>,
    /// Since when it has seen all and been in contact with the majority.
    pub(super) sound_since: Option<u64>,
    /// When it last removed each member, by place.
    pub(super) removed_at: BTreeMap<usize, u64>,
    /// When it first did so. A later kill must not hide the removal of a healthy member.
    pub(super) first_removed_at: BTreeMap<usize, u64>,
    pub(super) coordinator: Option<usize>,
    /// When it first lost contact with the majority.
    pub(super) isolated_at: Option<u64>,
}

/// The processes, and what they have reported. Dropping it kills them.
#[derive(Debug)]
pub(super) struct Crowd<'a> {
    setup: &'a Setup,
    // Dropped in this order: processes before their network.
    members: Vec<Running>,
    net: Net,
    dir: TempDir,
    outputs: Vec<Output>,
    /// The wall clock when the boot clock was 0.
    booted: u64,
    pub(super) seen: Vec<Seen>,
    /// When each victim was ended or cut off, by place.
    pub(super) lost_at: BTreeMap<usize, u64>,
}

/// The file that all members print their tallies to, or the events of one `gms run`.
#[derive(Debug)]
struct Output {
    lines: BufReader<File>,
    /// The start of a line that is still being written.
    partial: String,
    follower: Option<Follower>,
}

impl Output {
    fn open(path: &Path, follower: Option<Follower>) -> Result<Self, Failure> {
        Ok(Self {
            lines: BufReader::new(File::open(path).map_err(failed)?),
            partial: String::new(),
            follower,
        })
    }

    /// Adds the tallies that are new.
    fn read(&mut self, booted: u64, tallies: &mut Vec<Tally>) -> Result<(), Box<dyn std::error::Error>> {
        while self.lines.read_line(&mut self.partial)? > 0 && self.partial.ends_with('\n') {
            match &mut self.follower {
                Some(follower) => tallies.extend(follower.read(&self.partial, booted)?.cloned()),
                None => tallies.push(serde_json::from_str(&self.partial)?),
            }
            self.partial.clear();
        }
        Ok(())
    }
}

impl<'a> Crowd<'a> {
    /// Starts all members as fast as it can, and waits for none.
    pub(super) fn start(setup: &'a Setup, contender: Contender, size: usize) -> Result<Self, Failure> {
        let dir = tempfile::Builder::new().prefix("gms-bench-").tempdir().map_err(failed)?;
        let folder = dir.path().to_owned();
        let create =
            |name: &str| File::options().append(true).create(true).mode(0o600).open(folder.join(name));
        let gms = if contender == Contender::Baseline { &setup.args.baseline } else { &setup.args.gms };
        let gms = gms.as_ref().unwrap_or(&setup.tools.bench).canonicalize().map_err(failed)?;
        std::os::unix::fs::symlink(gms, folder.join(crate::harness::GMS)).map_err(failed)?;
        for (name, text) in credentials().map_err(|error| Failure::fault(error.to_string()))? {
            create(name).and_then(|mut file| file.write_all(text.as_bytes())).map_err(failed)?;
        }
        let (out, log) = (create("tallies").map_err(failed)?, create("log").map_err(failed)?);
        let mut crowd = Self {
            setup,
            members: Vec::new(),
            net: Net::new(LONER + 1 + usize::from(setup.args.hosts), setup.in_lab)?,
            outputs: vec![Output::open(&folder.join("tallies"), None)?],
            dir,
            booted: (gms_core::clock::unix_us() * 1000).saturating_sub(now()),
            seen: vec![Seen::default(); size],
            lost_at: BTreeMap::new(),
        };
        for place in 0..size {
            setup.interrupt.check()?;
            let out = if contender.is_program() {
                // Its lines are long, and it may write one in parts.
                let name = format!("{place}.events");
                let own = create(&name);
                crowd.outputs.push(Output::open(&folder.join(name), Some(Follower::default()))?);
                own
            } else {
                out.try_clone()
            };
            let child = Command::new(&setup.tools.bench)
                .arg("tethered")
                .args(crowd.net.words_at(crowd.host(place), crowd.words(contender, place)?))
                .env(TALLIES, "1")
                // Older builds would refuse the flag.
                .envs((!setup.args.evidence).then_some(("GMS_NO_EVIDENCE", "1")))
                .current_dir(crowd.dir.path())
                .stdin(Stdio::null())
                .stdout(out.map_err(failed)?)
                .stderr(log.try_clone().map_err(failed)?)
                .process_group(0)
                .spawn();
            crowd.members.push(Running(child.map_err(failed)?));
        }
        Ok(crowd)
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
            let (gms, name, join) = (crate::harness::GMS, me.port(), seeds.join(","));
            let line = format!(
                "./{gms} run --json --log=error --http=127.0.0.1:0 --cluster={CLUSTER} --name={name} --bind={me} --join={join}"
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
        let port = FIRST_PORT + u16::try_from(place).expect("--members has a bound");
        SocketAddr::new(self.net.address(self.host(place)).ip(), port)
    }

    /// The places of the members to which nothing was done.
    pub(super) fn survivors(&self) -> impl Iterator<Item = usize> {
        (0..self.seen.len()).filter(|place| !self.lost_at.contains_key(place))
    }

    /// What a member has used so far.
    pub(super) fn used(&self, place: usize) -> Result<Used, Failure> {
        Used::of(self.members[place].0.id())
    }

    /// Sends these members a signal that ends them.
    pub(super) fn end(&mut self, victims: &[usize], signal: Signal) -> Result<(), Failure> {
        // The first death wakes all members, which would delay the other signals. Only root can prevent that.
        let priority = getpriority_process(None).unwrap_or(0);
        let _ = setpriority_process(None, -20);
        let begun = now();
        self.lost_at.extend(victims.iter().map(|place| (*place, begun)));
        let sent = victims.iter().try_for_each(|place| {
            let member = &mut self.members[*place].0;
            // The id of a reaped process may be a stranger's.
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
        self.lost_at.insert(LONER, now());
        Ok(self.net.lab()?.lose_hosts(&[LONER + 1])?)
    }

    /// Waits until `moment` gives a time for every survivor, and returns the latest. `None` if patience runs out first.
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

    /// Lets time pass, and then reads what members have reported. Fails if one has complained.
    pub(super) fn watch(&mut self, time: Duration) -> Result<(), Failure> {
        let deadline = now() + nanos(time);
        while let Some(left) = deadline.checked_sub(now()) {
            self.setup.interrupt.check()?;
            std::thread::sleep(TICK.min(Duration::from_nanos(left)));
        }
        let mut tallies = Vec::new();
        for output in &mut self.outputs {
            let read = output.read(self.booted, &mut tallies);
            read.map_err(|error| Failure::fault(format!("what a member printed can't be read: {error}")))?;
        }
        tallies.iter().for_each(|tally| self.note(tally));
        let log = std::fs::read_to_string(self.dir.path().join("log")).map_err(failed)?;
        let complaint: Vec<&str> = log.lines().take(3).collect();
        if !complaint.is_empty() {
            return Err(Failure::fault(complaint.join("; ")));
        }
        if self.members.iter_mut().all(|member| matches!(member.0.try_wait(), Ok(Some(_)))) {
            return Err(Failure::fault("all members have ended: check that the program is a build of gms"));
        }
        Ok(())
    }

    fn note(&mut self, tally: &Tally) {
        let place = |port: u16| usize::from(port - FIRST_PORT);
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
        seen.coordinator = tally.coordinator.map(place);
    }
}

impl Drop for Crowd<'_> {
    fn drop(&mut self) {
        // All at once: while it waited for one, the others would keep the machine busy with that death.
        for member in &mut self.members {
            drop(member.0.kill());
        }
    }
}

fn failed(error: io::Error) -> Failure {
    Failure::fault(format!("the members can't be run ({error}): check TMPDIR and the limits of this process"))
}
