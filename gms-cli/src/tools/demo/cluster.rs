//! Starts the member processes of `gms demo`, and tracks their state from the events that they print.
//!
//! The demo waits for conditions on that state, such as all members having the same view.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender};
use std::time::Duration;

use gms_api::{Event, EventKind, ViewSummary};
use gms_core::{Timestamp, clock};

use super::children::{Member, Message, free_ports};
use super::plan::Plan;
use super::story::Story;
use super::transcript::Transcript;
use crate::args::Fault;
use crate::exit::Failure;

/// How often traces are read while waiting.
const TICK: Duration = Duration::from_millis(20);
/// How long processes may take to start.
const START_TIMEOUT: Duration = Duration::from_mins(1);
/// How often a start is tried, since a free port may be taken by somebody else before its member binds it.
const START_TRIES: usize = 3;

/// How much is printed while it happens.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Debug)]
pub(super) enum Verbosity {
    /// Nothing.
    Quiet,
    /// A few sentences.
    Story,
    /// Also every message.
    Messages,
}

/// What a member reported.
#[derive(Clone, Debug, Default)]
pub(super) struct Seen {
    /// Whether its process runs.
    pub(super) started: bool,
    /// Whether its stdout is closed.
    pub(super) ended: bool,
    /// The newest view.
    pub(super) view: Option<ViewSummary>,
    /// Who left a view since the round began, for whatever reason.
    pub(super) removed: BTreeSet<String>,
    /// The view in which each member's service went out.
    pub(super) services_out: BTreeMap<String, u64>,
    /// How many views it installed.
    pub(super) views: usize,
    /// Whether it learned that the cluster had removed it.
    pub(super) excluded: bool,
    /// Whether it joined again after that.
    pub(super) rejoined: bool,
}

impl Seen {
    /// Forgets who came and went while the cluster formed, as members do on a busy machine.
    pub(super) fn start_round(&mut self) {
        self.removed.clear();
        (self.excluded, self.rejoined) = (false, false);
    }
}

/// The cluster, its processes, and what the demo prints about them.
pub(super) struct Cluster {
    /// By name.
    pub(super) seen: BTreeMap<String, Seen>,
    /// The short narration that the demo prints by default.
    pub(super) story: Story,
    /// Every message, with `--verbose`.
    pub(super) transcript: Transcript,
    members: Vec<Member>,
    /// Each member's reader thread gets a clone, and sends to `inbox`.
    messages: Sender<Message>,
    inbox: Receiver<Message>,
    /// Holds the members' logs and traces.
    dir: Option<tempfile::TempDir>,
}

impl Cluster {
    pub(super) fn new(messages: Sender<Message>, inbox: Receiver<Message>, verbosity: Verbosity) -> Self {
        Self {
            seen: BTreeMap::new(),
            story: Story::new(verbosity >= Verbosity::Story),
            transcript: Transcript::new(verbosity == Verbosity::Messages, clock::now()),
            members: Vec::new(),
            messages,
            inbox,
            dir: None,
        }
    }

    /// Starts all members and waits until each says where it listens.
    pub(super) fn start(&mut self, plan: &Plan) -> Result<(), Failure> {
        for tries_left in (0..START_TRIES).rev() {
            let dir = tempfile::Builder::new().prefix("gms-demo-").tempdir().map_err(|error| {
                Failure::fault(format!(
                    "no temporary directory can be made ({error}): set TMPDIR to a writable place"
                ))
            })?;
            let seeds = free_ports(plan.seeds())?;
            self.seen.clear();
            for n in 0..plan.members {
                self.members.push(Member::start(plan, n, &seeds, dir.path(), self.messages.clone())?);
                self.seen.insert(self.members[n].name.clone(), Seen::default());
            }
            self.dir = Some(dir);
            // On a busy machine, a member may take so long for its first view that its sentinel, the process
            // that watches for hangs, kills it. That counts as a failed start.
            let is_up = |s: &Seen| s.started && (plan.fault != Fault::Hang || s.view.is_some());
            self.wait("all members to start", START_TIMEOUT, |seen| {
                seen.values().all(is_up) || seen.values().any(|s| s.ended)
            })?;
            let failed = self.members.iter().find(|m| self.seen[&m.name].ended);
            let Some(failed) = failed else { break };
            let why = format!("{} ended at its start: {}", failed.name, failed.last_words());
            if tries_left == 0 {
                return Err(Failure::fault(why));
            }
            self.kill_members();
        }
        let traces = self.members.iter().map(|m| (m.name.clone(), m.trace.clone())).collect();
        self.transcript.follow(traces);
        Ok(())
    }

    /// Ends all processes, and throws away what they still say.
    fn kill_members(&mut self) {
        // Each reader thread sends `Ended` last. Wait for all, so that the next cluster gets no old events.
        let readers = self.members.len() - self.seen.values().filter(|s| s.ended).count();
        self.members.clear();
        let (mut ended, mut interrupted) = (0, false);
        while ended < readers {
            match self.inbox.recv() {
                Ok(Message::Ended { .. }) => ended += 1,
                Ok(Message::Interrupted) => interrupted = true,
                Ok(Message::Event { .. }) => {}
                Err(_) => break,
            }
        }
        if interrupted {
            // Meant for the whole demo, not for the cluster that just ended.
            drop(self.messages.send(Message::Interrupted));
        }
        self.dir = None;
    }

    /// Ends the cluster; the inbox serves the next one.
    pub(super) fn end(mut self) -> Receiver<Message> {
        self.kill_members();
        self.inbox
    }

    pub(super) fn member(&self, name: &str) -> Result<&Member, Failure> {
        let member = self.members.iter().find(|m| m.name == name);
        member.ok_or_else(|| Failure::fault(format!("{name} is no member of the demo: please report this")))
    }

    /// Waits until `done`, and prints messages meanwhile.
    pub(super) fn wait(
        &mut self,
        what: &str,
        longest: Duration,
        done: impl Fn(&BTreeMap<String, Seen>) -> bool,
    ) -> Result<(), Failure> {
        let deadline = clock::now() + longest;
        while !done(&self.seen) {
            if clock::now() >= deadline {
                let longest = humantime::format_duration(longest);
                return Err(Failure::fault(format!(
                    "waited {longest} in vain for {what}{}",
                    self.describe_members()
                )));
            }
            self.turn(deadline)?;
        }
        Ok(())
    }

    /// Keeps handling events and traces for `time`.
    pub(super) fn watch(&mut self, time: Duration) -> Result<(), Failure> {
        let deadline = clock::now() + time;
        while clock::now() < deadline {
            self.turn(deadline)?;
        }
        Ok(())
    }

    /// Waits up to a tick for one message, then prints what is new in the traces.
    fn turn(&mut self, deadline: Timestamp) -> Result<(), Failure> {
        match self.inbox.recv_timeout(deadline.since(clock::now()).min(TICK)) {
            Ok(Message::Event { member, object }) => self.apply_event(member, &object),
            Ok(Message::Ended { member }) => {
                if let Some(seen) = self.members.get(member).and_then(|m| self.seen.get_mut(&m.name)) {
                    seen.ended = true;
                }
            }
            Ok(Message::Interrupted) => return Err(Failure::fault("interrupted: all members are ended")),
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => {
                return Err(Failure::fault("all members are gone: look at their limits"));
            }
        }
        self.transcript.tell()
    }

    fn apply_event(&mut self, member: usize, event: &Event) {
        let Some(seen) = self.members.get(member).and_then(|m| self.seen.get_mut(&m.name)) else { return };
        match &event.kind {
            EventKind::Started { .. } => seen.started = true,
            EventKind::Excluded { .. } => seen.excluded = true,
            EventKind::Rejoined(_) => seen.rejoined = true,
            EventKind::ViewInstalled { view, changes, .. } => {
                let failed =
                    changes.retagged.iter().filter(|it| it.services.iter().any(|it| it.cause.is_some()));
                seen.services_out.extend(failed.map(|it| (it.member.clone(), view.view)));
                seen.views += 1;
                seen.removed.extend(changes.departed().cloned());
            }
            _ => {}
        }
        if let EventKind::Joined(view) | EventKind::Rejoined(view) | EventKind::ViewInstalled { view, .. } =
            &event.kind
        {
            seen.view = Some(view.clone());
        }
    }

    /// Each member's state, for the error of a wait that timed out.
    fn describe_members(&self) -> String {
        let mut text = String::new();
        for (name, seen) in &self.seen {
            match &seen.view {
                _ if seen.ended => {
                    let words = self.member(name).map(Member::last_words).unwrap_or_default();
                    text.push_str(&format!("; {name} has ended ({words})"));
                }
                Some(view) => {
                    text.push_str(&format!("; {name} has view {} of {}", view.view, view.members.join(", ")))
                }
                None => text.push_str(&format!("; {name} has no view")),
            }
        }
        text
    }
}
