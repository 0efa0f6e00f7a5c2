//! `Cluster`, the fixture for network faults. It runs one member in each network namespace of a [`Lab`], and
//! collects their JSON events in one history. A `mark` is an index into that history.

use std::collections::BTreeSet;
use std::fmt;
use std::io::{BufRead, BufReader, Read};
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread;
use std::time::{Duration, Instant};

use gms_lab::Lab;
use serde_json::Value;

use crate::Guard;

/// Longest wait for something that must happen. Far more than the protocol takes, since machines are busy.
pub(crate) const PATIENCE: Duration = Duration::from_mins(1);

/// One event of one member.
pub(crate) struct Reported {
    /// The host, from 1.
    pub(crate) host: usize,
    pub(crate) event: String,
    /// The whole event as JSON.
    pub(crate) value: Value,
}

impl Reported {
    /// The strings of the list `field`; empty where there is none.
    pub(crate) fn names(&self, field: &str) -> BTreeSet<String> {
        self.list(field).into_iter().collect()
    }

    /// The same, in order.
    pub(crate) fn list(&self, field: &str) -> Vec<String> {
        let items = self.value[field].as_array().cloned().unwrap_or_default();
        items.iter().filter_map(|item| item.as_str().map(str::to_owned)).collect()
    }

    /// When it happened, by the clock that all members share here. RFC 3339 in UTC sorts as text.
    pub(crate) fn at(&self) -> &str {
        self.value["at"].as_str().unwrap_or_default()
    }

    /// The number of the view that it tells of.
    fn view(&self) -> Option<u64> {
        self.value["view"].as_u64()
    }

    fn is(&self, event: &str) -> bool {
        self.event == event
    }
}

impl fmt::Debug for Reported {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "h{} {}", self.host, self.value)
    }
}

/// Later than every moment of a test.
const FOREVER: &str = "9999";

/// A time during which a member could act for a cluster.
struct Acting {
    host: usize,
    /// Names the cluster: what its tokens begin with.
    epoch: u64,
    from: String,
    until: String,
}

impl fmt::Display for Acting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "h{} in cluster {} from {} until {}", self.host, self.epoch, self.from, self.until)
    }
}

impl Acting {
    fn of(history: &[Reported], host: usize) -> Vec<Self> {
        let mut all: Vec<Self> = Vec::new();
        let mut epoch = 0;
        for reported in history.iter().filter(|r| r.host == host) {
            let at = reported.at().to_owned();
            if let (Some(token), Some(view)) = (reported.value["token"].as_u64(), reported.view()) {
                epoch = token - view;
            }
            if reported.is("lease_started") {
                all.push(Self { host, epoch, from: at, until: FOREVER.into() });
            } else if ["lease_ended", "started"].contains(&reported.event.as_str())
                && let Some(last) = all.last_mut().filter(|last| last.until == FOREVER)
            {
                last.until = at;
            }
        }
        all
    }
}

enum Line {
    Event(Reported),
    Other { host: usize, text: String },
}

/// Makes the command that runs the member of a host. The member must print its events as JSON.
type Launch = dyn Fn(&Lab, usize) -> Command;

/// A cluster with one member on each host, `h1`, `h2`, …; its processes end when it is dropped.
pub(crate) struct Cluster {
    /// Dropped before their network.
    members: Vec<Guard>,
    /// The network below.
    pub(crate) lab: Lab,
    launch: Box<Launch>,
    /// For members that start later.
    send: Sender<Line>,
    lines: Receiver<Line>,
    history: Vec<Reported>,
    /// What was said besides events, for the report of a failure.
    chatter: Vec<String>,
}

impl Cluster {
    /// A cluster of `size` members, all of them seeds, in one view and able to act.
    pub(crate) fn start(size: usize, member_timeout: &'static str) -> Self {
        let lab = Lab::new(size).expect("the network is made");
        let mut cluster = Self::launch(lab, move |lab, host| {
            let mut command = lab.command_on(host, Path::new(env!("CARGO_BIN_EXE_gms")));
            command.args(["run", "--json", "--name", &name(host), "--insecure"]);
            command.args(["--member-timeout", member_timeout]).args(lab.address_flags(host, size));
            command
        });
        cluster.until_all_act();
        cluster.until_whole();
        cluster
    }

    /// Starts a member on each host, and waits for nothing.
    pub(crate) fn launch(lab: Lab, launch: impl Fn(&Lab, usize) -> Command + 'static) -> Self {
        let (send, lines) = channel();
        let members = lab.hosts().map(|host| spawn(launch(&lab, host), host, &send)).collect();
        Self { members, lab, launch: Box::new(launch), send, lines, history: Vec::new(), chatter: Vec::new() }
    }

    pub(crate) fn names(&self, hosts: impl IntoIterator<Item = usize>) -> BTreeSet<String> {
        hosts.into_iter().map(name).collect()
    }

    /// What was reported so far; a mark to look from later.
    pub(crate) fn mark(&self) -> usize {
        self.history.len()
    }

    pub(crate) fn since(&self, mark: usize) -> &[Reported] {
        &self.history[mark..]
    }

    /// The order of the last view whose members the one on `host` reported, as hosts.
    pub(crate) fn order(&self, host: usize) -> Vec<usize> {
        let lists = |r: &&Reported| r.host == host && !r.names("members").is_empty();
        let view = self.history.iter().rfind(lists).expect("the cluster has started");
        let number = |name: &String| name.trim_start_matches('h').parse().expect("names are h1, h2, …");
        view.list("members").iter().map(number).collect()
    }

    /// Waits until `holds` is true of everything reported so far.
    pub(crate) fn until(&mut self, what: &str, holds: impl Fn(&[Reported]) -> bool) {
        let deadline = Instant::now() + PATIENCE;
        while !holds(&self.history) {
            let left = deadline.saturating_duration_since(Instant::now());
            if !self.take(left) {
                self.fail(&format!("did not happen in {PATIENCE:?}: {what}"));
            }
        }
    }

    /// Kills the members on these hosts at once, and starts them again.
    pub(crate) fn restart(&mut self, hosts: &[usize]) {
        hosts.iter().for_each(|host| self.kill(*host));
        for host in hosts {
            self.members[host - 1].0.wait().expect("it was killed");
            self.lab.reboot(*host).expect("the network changes");
            self.members[host - 1] = spawn((self.launch)(&self.lab, *host), *host, &self.send);
        }
    }

    pub(crate) fn kill(&mut self, host: usize) {
        self.members[host - 1].0.kill().expect("it runs");
    }

    /// Fails the test if members of two clusters could act at one moment.
    pub(crate) fn assert_one_side_acts(&self) {
        let leases: Vec<Acting> = self.lab.hosts().flat_map(|host| Acting::of(&self.history, host)).collect();
        for (n, one) in leases.iter().enumerate() {
            let two = leases[n..]
                .iter()
                .find(|other| other.epoch != one.epoch && one.from < other.until && other.from < one.until);
            if let Some(other) = two {
                self.fail(&format!("two clusters could act at once: {one} and {other}"));
            }
        }
    }

    /// Waits until every member may act.
    pub(crate) fn until_all_act(&mut self) {
        let hosts = self.lab.hosts();
        self.until("every member may act", |history| {
            hosts
                .clone()
                .all(|host| Acting::of(history, host).last().is_some_and(|last| last.until == FOREVER))
        });
    }

    /// Lets the cluster run for `time`, taking in what it reports.
    pub(crate) fn observe(&mut self, time: Duration) {
        let deadline = Instant::now() + time;
        while self.take(deadline.saturating_duration_since(Instant::now())) {}
    }

    /// Fails the test if an event since `mark` reports an expulsion, or removes a member outside `allowed`.
    pub(crate) fn assert_removed_at_most(&self, mark: usize, allowed: &BTreeSet<String>) {
        let wrong: Vec<_> = self
            .since(mark)
            .iter()
            .filter(|r| !r.names("crashed").is_subset(allowed) || !r.names("expelled").is_empty())
            .chain(self.since(mark).iter().filter(|r| r.is("excluded") && !allowed.contains(&name(r.host))))
            .collect();
        if !wrong.is_empty() {
            self.fail(&format!("only {allowed:?} may be removed, but: {wrong:?}"));
        }
    }

    /// Waits until each of `hosts` has reported, after `mark`, a view without `gone`, with the rest of `hosts`.
    pub(crate) fn until_removed(&mut self, mark: usize, hosts: &[usize], gone: &BTreeSet<String>) {
        let what = format!("{hosts:?} install a view without {gone:?}");
        let stay = self.names(hosts.iter().copied());
        self.until(&what, |history| {
            hosts.iter().all(|host| {
                let view = last_view(&history[mark..], *host);
                view.is_some_and(|view| {
                    let members = view.names("members");
                    members.is_superset(&stay) && members.is_disjoint(gone)
                })
            })
        });
    }

    /// Waits until the last view of every member is one and the same, and lists every member.
    ///
    /// Not every event that tells of a view lists its members, but two views never share a number.
    pub(crate) fn until_whole(&mut self) {
        let all = self.names(self.lab.hosts());
        self.until("every member is in one view with all others", |history| {
            let views: Option<Vec<_>> = (1..=all.len()).map(|host| last_view(history, host)).collect();
            views.is_some_and(|views| {
                views.iter().all(|view| view.view().is_some() && view.view() == views[0].view())
                    && views.iter().any(|view| view.names("members") == all)
            })
        });
    }

    /// Waits until the member on `host` reports `event` after `mark`, and returns when that was.
    pub(crate) fn until_event(&mut self, mark: usize, host: usize, event: &str) -> String {
        let is_it = |r: &Reported| r.host == host && r.is(event);
        self.until(&format!("h{host} reports {event}"), |history| history[mark..].iter().any(is_it));
        let found = self.since(mark).iter().find(|r| is_it(r)).expect("it was just seen");
        found.at().to_owned()
    }

    /// Takes in one line, if one comes within `wait`.
    fn take(&mut self, wait: Duration) -> bool {
        match self.lines.recv_timeout(wait) {
            Ok(Line::Event(reported)) => self.history.push(reported),
            Ok(Line::Other { host, text }) => self.chatter.push(format!("h{host}: {text}")),
            Err(RecvTimeoutError::Timeout) => return false,
            Err(RecvTimeoutError::Disconnected) => self.fail("all members have ended"),
        }
        true
    }

    /// Fails the test, and shows what the members said last.
    pub(crate) fn fail(&self, what: &str) -> ! {
        let tail = |lines: Vec<String>| lines[lines.len().saturating_sub(80)..].join("\n  ");
        let events = tail(self.history.iter().map(|r| format!("{r:?}")).collect());
        let chatter = tail(self.chatter.clone());
        panic!("{what}\n\nlast events:\n  {events}\n\nlast other lines:\n  {chatter}");
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.history.iter().for_each(|event| gms_lab::stalls::scan(&event.value.to_string()));
    }
}

/// The last view that the member on `host` reported; none if it was excluded after it.
fn last_view(history: &[Reported], host: usize) -> Option<&Reported> {
    let views = ["view_installed", "joined", "rejoined", "excluded"];
    let last = history.iter().rfind(|r| r.host == host && views.contains(&r.event.as_str()))?;
    (!last.is("excluded")).then_some(last)
}

fn name(host: usize) -> String {
    format!("h{host}")
}

fn spawn(mut command: Command, host: usize, lines: &Sender<Line>) -> Guard {
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("gms starts");
    forward(child.stdout.take().expect("a pipe"), host, lines.clone());
    forward(child.stderr.take().expect("a pipe"), host, lines.clone());
    Guard(child)
}

/// Sends each line of `stream` on, until it ends.
fn forward(stream: impl Read + Send + 'static, host: usize, lines: Sender<Line>) {
    thread::spawn(move || {
        for text in BufReader::new(stream).lines().map_while(Result::ok) {
            let value = serde_json::from_str::<Value>(&text).ok();
            let event = value.as_ref().and_then(|value| value["event"].as_str()).map(str::to_owned);
            let line = match (value, event) {
                (Some(value), Some(event)) => Line::Event(Reported { host, event, value }),
                _ => Line::Other { host, text },
            };
            if lines.send(line).is_err() {
                return;
            }
        }
    });
}
