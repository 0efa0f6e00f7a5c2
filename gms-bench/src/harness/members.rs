//! Starts a cluster of one membership system, and records how each member's list of peers changes.
//!
//! Each member is a process that prints a timestamped `Line` at every change, and a thread reads
//! its output. A [`Reader`] translates other formats, such as serf's log.
//!
//! A *place* is a member's index, from 0. The *seeds* are the members that the others join.

use std::ffi::OsString;
use std::io::{BufRead as _, BufReader};
use std::net::SocketAddr;
use std::process::Stdio;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use super::member::News;
use super::{Failure, Hosts, Line, Running, name, nanos, now};

/// How often a wait checks for Ctrl-C.
const TICK: Duration = Duration::from_millis(50);
/// How long the first member may take to start.
const START_MAX: Duration = Duration::from_secs(30);
/// How long all members may take to see each other.
const WHOLE_MAX: Duration = Duration::from_mins(2);

/// A member's place and its news. `None` means that it has closed its output.
type Report = (usize, Option<News>);

/// Translates each line of one member's output.
pub type Reader = Box<dyn FnMut(&str) -> Vec<News> + Send>;

/// The member processes of one cluster, and their reports. Dropping this kills them.
#[derive(Debug)]
pub struct Members {
    // Dropped in this order: processes before their network.
    processes: Vec<Running>,
    /// Where they run.
    pub hosts: Hosts,
    histories: Vec<Vec<Line>>,
    /// Each early warning: the place that gave it, its subject and its time.
    warnings: Vec<(usize, SocketAddr, u64)>,
    /// The answer to the latest call of [`Self::last_heard`], once it has come.
    heard: Option<Vec<(SocketAddr, u64)>>,
    /// The places of the members that have ended.
    ended: Vec<usize>,
    /// The places that earlier faults have hit.
    pub victims: Vec<usize>,
    reports: Sender<Report>,
    inbox: Receiver<Report>,
}

impl Members {
    /// Runs the command line `words` on each host, the seeds first, and waits until each sees all.
    pub fn launch(
        hosts: Hosts,
        size: usize,
        seeds: usize,
        reader: impl Fn(&Hosts, usize) -> Reader,
        words: impl Fn(&Hosts, usize) -> Result<Vec<OsString>, Failure>,
    ) -> Result<Self, Failure> {
        let (reports, inbox) = channel();
        let mut members = Self {
            processes: Vec::new(),
            hosts,
            histories: Vec::new(),
            warnings: Vec::new(),
            heard: None,
            ended: Vec::new(),
            victims: Vec::new(),
            reports,
            inbox,
        };
        for place in 0..size {
            if place == seeds {
                members.until("the first members start", START_MAX, |it| !it.histories[0].is_empty())?;
            }
            members.start_next(words(&members.hosts, place)?, reader(&members.hosts, place))?;
        }
        let sees_all = |history: &Vec<Line>| history.last().is_some_and(|line| line.members.len() == size);
        members.until("all members see each other", WHOLE_MAX, |it| it.histories.iter().all(sees_all))?;
        Ok(members)
    }

    /// Starts a member on the next host, and the thread that reads its output.
    pub fn start_next(&mut self, words: Vec<OsString>, mut reader: Reader) -> Result<(), Failure> {
        let (place, reports) = (self.processes.len(), self.reports.clone());
        let mut process =
            self.hosts.spawn_reporter(place, words, &name(place), |it| it.stdout(Stdio::piped()))?;
        let stdout = process.0.stdout.take().expect("it is piped");
        self.histories.push(Vec::new());
        self.processes.push(process);
        let lines = BufReader::new(stdout).lines().map_while(Result::ok).flat_map(move |text| reader(&text));
        let read = move || lines.map(Some).chain([None]).for_each(|line| drop(reports.send((place, line))));
        std::thread::Builder::new().spawn(read).map(drop).map_err(|error| {
            Failure::fault(format!("a member can't be read ({error}): raise the limits of this process"))
        })
    }

    /// How many members it has, dead ones included.
    pub fn size(&self) -> usize {
        self.histories.len()
    }

    /// The places that no fault has hit.
    pub fn survivors(&self) -> Vec<usize> {
        (0..self.size()).filter(|place| !self.victims.contains(place)).collect()
    }

    /// The address of the member at this place, which identifies it in the others' reports.
    pub fn address(&self, place: usize) -> SocketAddr {
        self.hosts.net.address(place)
    }

    /// The place of the member with this address.
    pub fn place(&self, address: SocketAddr) -> Option<usize> {
        (0..self.size()).find(|place| self.address(*place) == address)
    }

    /// What the member at this place has reported so far.
    pub fn history(&self, place: usize) -> &[Line] {
        &self.histories[place]
    }

    /// Whether the newest list of `observer` has `subject`.
    pub fn lists(&self, observer: usize, subject: usize) -> bool {
        self.history(observer).last().is_some_and(|line| line.members.contains(&self.address(subject)))
    }

    /// The moments from `since` on at which `observer` warned of `subject`.
    pub fn warnings(&self, observer: usize, subject: usize, since: u64) -> impl Iterator<Item = u64> {
        let pair = (observer, self.address(subject));
        self.warnings.iter().filter(move |(by, of, at)| (*by, *of) == pair && *at >= since).map(|it| it.2)
    }

    /// The moments from `since` on at which `observer` dropped `subject` from its list.
    fn drops(&self, observer: usize, subject: usize, since: u64) -> impl Iterator<Item = u64> {
        let subject = self.address(subject);
        let is_drop =
            move |[old, new]: &&[Line; 2]| old.members.contains(&subject) && !new.members.contains(&subject);
        let changes = self.history(observer).array_windows().filter(move |[_, new]| new.at >= since);
        changes.filter(is_drop).map(|[_, new]| new.at)
    }

    /// Counts the removals of `subject`. Many observers report the same one, so the most counts.
    pub fn removals(&self, observers: &[usize], subject: usize, since: u64) -> usize {
        observers.iter().map(|observer| self.drops(*observer, subject, since).count()).max().unwrap_or(0)
    }

    /// Returns the times until all `observers` were warned of `victim`, and until all had dropped
    /// it. A removal also counts as a warning.
    pub fn detection(&self, observers: &[usize], victim: usize, since: u64) -> Option<[Duration; 2]> {
        let last = observers.iter().try_fold([since; 2], |[all_warned, all_dropped], observer| {
            let dropped = self.drops(*observer, victim, since).next()?;
            let warned = self.warnings(*observer, victim, since).fold(dropped, u64::min);
            Some([all_warned.max(warned), all_dropped.max(dropped)])
        });
        Some(last?.map(|at| Duration::from_nanos(at - since)))
    }

    /// Asks `observer` when it last heard each member, by place. It must run with `--contacts`.
    pub fn last_heard(&mut self, observer: usize) -> Result<Vec<Option<u64>>, Failure> {
        self.heard = None;
        self.signal(&[observer], Signal::USR1)?;
        self.until("a member lists its contacts", START_MAX, |it| it.heard.is_some())?;
        let heard = self.heard.take().unwrap_or_default();
        let of = |place| heard.iter().find(|(peer, _)| *peer == self.address(place)).map(|(_, at)| *at);
        Ok((0..self.size()).map(of).collect())
    }

    /// Fails if a member has ended.
    pub fn check_running(&mut self) -> Result<(), Failure> {
        self.ended.first().map_or(Ok(()), |place| Err(self.hosts.give_up(&format!("{} ended", name(*place)))))
    }

    /// The process id of the member at this place.
    pub fn process_id(&self, place: usize) -> u32 {
        self.processes[place].0.id()
    }

    /// Sends a signal to the members at these places, one right after the other.
    pub fn signal(&self, places: &[usize], signal: Signal) -> Result<(), Failure> {
        let send = |place: &usize| kill_process(Pid::from_child(&self.processes[*place].0), signal);
        places.iter().try_for_each(send).map_err(|error| {
            Failure::fault(format!("a member can't be signalled ({error}): did something else end it?"))
        })
    }

    /// Waits until `done`. Fails if that takes longer than `longest`, or if a member ends first.
    pub fn until(
        &mut self,
        what: &str,
        longest: Duration,
        done: impl Fn(&Self) -> bool,
    ) -> Result<(), Failure> {
        if self.reaches(longest, |members| done(members) || !members.ended.is_empty())? && done(self) {
            return Ok(());
        }
        if let Some(place) = self.ended.first() {
            let log = self.hosts.text_of(&format!("{}.log", name(*place)));
            let lines: Vec<&str> = log.lines().collect();
            let words = lines[lines.len().saturating_sub(3)..].join("; ");
            return Err(Failure::fault(format!("waited for this: {what}; but a member ended: {words}")));
        }
        let seen = Vec::from_iter(
            self.histories.iter().map(|it| it.last().map_or_default(|line| line.members.len())),
        );
        Err(self.hosts.give_up(&format!(
            "waited {longest:?} in vain for this: {what}; members see this many: {seen:?}"
        )))
    }

    /// Waits until `done`, at most for `longest`. Returns whether it is done.
    pub fn reaches(&mut self, longest: Duration, done: impl Fn(&Self) -> bool) -> Result<bool, Failure> {
        let deadline = now() + nanos(longest);
        loop {
            if done(self) {
                return Ok(true);
            }
            let left = deadline.saturating_sub(now());
            if left == 0 {
                return Ok(false);
            }
            self.hosts.interrupt.check()?;
            match self.inbox.recv_timeout(TICK.min(Duration::from_nanos(left))) {
                Ok((place, Some(News::List(line)))) => self.histories[place].push(line),
                Ok((place, Some(News::Warning { at, quiet }))) => self.warnings.push((place, quiet, at)),
                Ok((_, Some(News::Contacts { heard }))) => self.heard = Some(heard),
                Ok((place, None)) => self.ended.push(place),
                Err(_) if self.ended.len() < self.size() => {}
                Err(_) => {
                    return Err(Failure::fault("all members have ended: look at their limits"));
                }
            }
        }
    }

    /// Collects reports for `time`.
    pub fn watch(&mut self, time: Duration) -> Result<(), Failure> {
        self.reaches(time, |_| false).map(drop)
    }
}

/// Returns the recommended number of seeds for a GMS cluster of `size` members.
pub const fn seeds_among(size: usize) -> usize {
    match size {
        0..3 => 1,
        3..5 => 3,
        _ => 5,
    }
}

/// Reads members that print [`News`] as JSON.
pub fn read_news() -> Reader {
    Box::new(|text| Vec::from_iter(serde_json::from_str(text)))
}
