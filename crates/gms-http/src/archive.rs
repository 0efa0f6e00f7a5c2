//! A member's history of the cluster, for `gms why` and `gms history`.
//!
//! It keeps views, suspicions, absences from service, changes to jobs, and operators' commands.
//!
//! Nothing here grows without bound: each member has its own short list of events, its *story*, which other
//! members' events can't push out. With `--history-file`, the same events are on disk and survive a restart.

mod absences;
mod evidence;
mod explain;
mod file;
mod isolations;
mod jobs;
mod line;
mod present;
mod refusals;
mod roster;
mod story;
mod turnover;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, PoisonError};

use gms_api::convert::{Catalog, MISSED_FOR, Removals};
use gms_api::{Event, EventKind as Kind, History, JobChange, PastCommand, PastView};
use gms_core::event::ViewChange;
use serde::{Deserialize, Serialize};

pub(crate) use absences::Tracker;
pub(crate) use explain::explain;
pub(crate) use file::open;
pub(crate) use present::Now;

use crate::sink::{LineSink, Lines as _};

/// Members that have a story at once; the one that was longest without news is forgotten first.
const MEMBERS_MAX: usize = 1024;
/// For each member: how often it came or went.
const CHANGES_MAX: usize = 8;
/// For each member: suspicions, checks and bad links.
const DOUBTS_MAX: usize = 16;
/// Views.
const VIEWS_MAX: usize = 1024;
/// For each view: changes to jobs. Each job also has a past of its own.
const VIEW_JOBS_MAX: usize = 8;
/// What happened to the member itself.
const OWN_MAX: usize = 256;
/// Commands that it took.
const COMMANDS_MAX: usize = 1024;
/// Commands of one kind in a story. With one limit for all kinds, a script's changes of tags would hide a drain.
const TOLD_COMMANDS_MAX: usize = 16;

/// What is kept of an event: one line of the history file.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Record {
    View(Box<PastView>),
    /// Stored lines have the field `event`, which 0.2.0 expects too.
    Command {
        event: String,
        #[serde(flatten)]
        command: Box<PastCommand>,
    },
    Other(Arc<Event>),
}

/// The memory of a member, shared by those who write and read it.
#[derive(Clone, Debug, Default)]
pub(crate) struct Archive {
    memory: Arc<Mutex<Memory>>,
    file: Option<LineSink>,
}

#[derive(Debug, Default)]
struct Memory {
    /// When the oldest event happened that was remembered.
    since: String,
    views: VecDeque<Arc<KeptView>>,
    /// Whether the times of the views are out of order, because the clock was set back.
    was_set_back: bool,
    /// The events about this member itself.
    own: VecDeque<Arc<Event>>,
    commands: VecDeque<PastCommand>,
    /// A bootstrap that a later step may still refuse.
    bootstrap: Option<PastCommand>,
    /// Numbers the requests of bootstraps, so that only the newest decides about `bootstrap`.
    bootstrap_steps: u64,
    members: BTreeMap<String, Story>,
    absences: absences::Absences,
    jobs: jobs::Jobs,
    roster: roster::Roster,
    refusals: refusals::Refusals,
    /// The number of the view in which this member last joined.
    entered: Option<u64>,
    /// Counts events, to tell which story is the oldest.
    events: u64,
}

/// A view, with the evidence for its removals kept apart. Merging them is slow, so `whole` does it on demand.
#[derive(Debug)]
struct KeptView {
    brief: PastView,
    removals: Removals,
}

impl KeptView {
    fn whole(&self) -> PastView {
        let mut view = self.brief.clone();
        self.removals.fill(&mut view.changes);
        view
    }
}

/// What is remembered of one member.
#[derive(Debug, Default)]
struct Story {
    /// The value of `Memory::events` at its last update.
    last: u64,
    /// The views in which it came or went.
    changes: VecDeque<Arc<KeptView>>,
    /// Suspicions, checks and bad links.
    doubts: VecDeque<Arc<Event>>,
    /// What happened to its named services.
    services: VecDeque<present::services::PastChange>,
}

impl Archive {
    /// Remembers an event, if it says something about a member or a view.
    pub(crate) fn remember(&self, event: &Event) {
        self.remember_with(event, &Removals::default());
    }

    /// The same for an event that lacks its `removals`.
    pub(crate) fn remember_with(&self, event: &Event, removals: &Removals) {
        let mut memory = self.memory.lock().unwrap_or_else(PoisonError::into_inner);
        if let Kind::Joined(view) | Kind::Rejoined(view) = &event.kind {
            memory.entered = Some(view.view);
        }
        if matches!(event.kind, Kind::Stopped { .. }) {
            memory.roster.close();
        }
        let record = match PastView::of(event) {
            Some(mut view) => {
                if Some(view.view) == memory.entered {
                    // Stories go by name. That a former incarnation is gone must not hide why it was excluded.
                    view.changes.gone.retain(|name| !view.changes.joined.contains(name));
                }
                if view.view != 1 && Some(view.view) == memory.entered {
                    // Its first view is new to this member as a whole, but the others were there before it joined.
                    view.changes.joined = vec![view.me.clone()];
                }
                let view = KeptView { brief: view, removals: removals.clone() };
                if self.file.is_some() {
                    self.write(&Record::View(Box::new(view.whole())));
                }
                return memory.take_view(view);
            }
            None if subject(&event.kind).is_some() || is_own(&event.kind) => {
                Record::Other(Arc::new(event.clone()))
            }
            None => return,
        };
        self.keep(&mut memory, record);
    }

    pub(crate) fn remember_command(&self, command: PastCommand) {
        let mut memory = self.memory.lock().unwrap_or_else(PoisonError::into_inner);
        if let ("remove", Some(member)) = (command.command.as_str(), &command.member) {
            memory.roster.give_up(member);
        }
        // `gms seeds set` repeats its step until all is done.
        let is_repeated = command.command == "seeds/step"
            && memory.commands.back().is_some_and(|last| {
                let words = |it: &PastCommand| it.text.strip_prefix(&it.by).map(String::from);
                last.uid == command.uid && words(last) == words(&command)
            });
        if !is_repeated {
            self.keep(
                &mut memory,
                Record::Command { event: "command_given".into(), command: command.into() },
            );
        }
    }

    /// A bootstrap takes several requests, and a later one may refuse it. So this holds the command back
    /// until [`Self::end_bootstrap`], or until another takes its place.
    pub(crate) fn begin_bootstrap(&self, command: PastCommand) {
        let earlier = self.memory.lock().unwrap_or_else(PoisonError::into_inner).bootstrap.replace(command);
        if let Some(command) = earlier {
            self.remember_command(command);
        }
    }

    pub(crate) fn count_bootstrap_step(&self) -> u64 {
        let mut memory = self.memory.lock().unwrap_or_else(PoisonError::into_inner);
        memory.bootstrap_steps += 1;
        memory.bootstrap_steps
    }

    /// Records or drops the command that was held back, unless another step has followed this one.
    pub(crate) fn end_bootstrap(&self, step: u64, is_accepted: bool) {
        let mut memory = self.memory.lock().unwrap_or_else(PoisonError::into_inner);
        if memory.bootstrap_steps == step
            && let Some(command) = memory.bootstrap.take()
            && is_accepted
        {
            drop(memory);
            self.remember_command(command);
        }
    }

    /// The last few commands of each kind that match `about`, newest first. The next older one of a kind
    /// stands for all that are left out, and says so in its text.
    pub(crate) fn commands(&self, about: impl Fn(&PastCommand) -> bool) -> Vec<PastCommand> {
        let memory = self.memory.lock().unwrap_or_else(PoisonError::into_inner);
        let mut counts = BTreeMap::<&str, usize>::new();
        let mut told = Vec::new();
        for command in memory.commands.iter().rev().filter(|it| about(it)) {
            let count = counts.entry(command.command.as_str()).or_default();
            *count += 1;
            if *count <= TOLD_COMMANDS_MAX {
                told.push(command.clone());
            } else if *count == TOLD_COMMANDS_MAX + 1 {
                let mut rest = command.clone();
                rest.text = format!("earlier {} commands came too: gms history lists them", command.command);
                told.push(rest);
            }
        }
        told
    }

    fn keep(&self, memory: &mut Memory, record: Record) {
        self.write(&record);
        memory.take(record);
    }

    fn write(&self, record: &Record) {
        if let Some(file) = &self.file
            && let Ok(line) = serde_json::to_vec(record)
        {
            file.push(line);
        }
    }

    /// The last `last` views, oldest first.
    pub(crate) fn views(&self, last: usize) -> History {
        let memory = self.memory.lock().unwrap_or_else(PoisonError::into_inner);
        let skipped = memory.views.len().saturating_sub(last);
        let mut history = History::default();
        history.since.clone_from(&memory.since);
        history.views.extend(memory.views.iter().skip(skipped).map(|view| view.whole()));
        let place = |at: &String| memory.view_at(at).checked_sub(skipped);
        for command in &memory.commands {
            if let Some(view) = place(&command.at).and_then(|place| history.views.get_mut(place)) {
                view.commands.push(command.clone());
            }
        }
        for event in memory.own.iter().filter(|event| matches!(event.kind, Kind::Reunited { .. })) {
            if let Some(view) = place(&event.at).and_then(|place| history.views.get_mut(place)) {
                view.reunions.push(Event::clone(event));
            }
        }
        let isolations = memory.isolations();
        for event in
            isolations.iter().flat_map(isolations::Isolation::events).chain(memory.starts_after_crashes())
        {
            if let Some(view) = place(&event.at).and_then(|place| history.views.get_mut(place)) {
                view.isolations.push(event.clone());
            }
        }
        history
    }

    /// Notes that an operator at the member `at` has run `gms remove` for a failed member, so that status
    /// stops reporting it.
    pub(crate) fn remember_removal(&self, member: &str, at: &str) {
        self.give_up(member, at, "an operator", format!("an operator gave the command: remove {member}"));
    }

    /// Keeps the roster, the names of the expected members, in a file.
    pub(crate) fn open_roster(&self, path: &std::path::Path) {
        self.memory.lock().unwrap_or_else(PoisonError::into_inner).roster = roster::Roster::open(path);
    }

    /// Compares a view of the member `me` with the roster.
    pub(crate) fn follow_members(&self, change: &ViewChange, me: &str) {
        let replaced = self.memory.lock().unwrap_or_else(PoisonError::into_inner).roster.follow(
            change,
            me,
            unix_seconds(),
        );
        self.with_services(|catalog, now_ms| catalog.follow(change, now_ms));
        for (old, new) in replaced {
            self.give_up(&old, me, "gms", format!("gms gave up {old}, because {new} has its seat"));
        }
    }

    /// Lets `act` read or change the catalog of services. It also gets the Unix time in milliseconds.
    pub(crate) fn with_services<T>(&self, act: impl FnOnce(&mut Catalog, u64) -> T) -> T {
        let mut memory = self.memory.lock().unwrap_or_else(PoisonError::into_inner);
        memory.roster.with_services(|catalog| act(catalog, gms_core::clock::unix_us() / 1000))
    }

    /// The members that have not come back after a recent outage.
    pub(crate) fn lost(&self) -> Vec<String> {
        let (memory, now) = (self.memory.lock().unwrap_or_else(PoisonError::into_inner), unix_seconds());
        let recent = memory.roster.lost.iter().filter(|(_, since)| now.saturating_sub(**since) < MISSED_FOR);
        recent.map(|(name, _)| name.clone()).collect()
    }

    /// The member that last voted at each seed.
    pub(crate) fn last_voters(&self) -> BTreeMap<String, String> {
        self.memory.lock().unwrap_or_else(PoisonError::into_inner).roster.seats.clone()
    }

    /// The voters that have left as planned, by seed, each with the Unix time in milliseconds.
    pub(crate) fn left_voters(&self) -> BTreeMap<String, (String, u64)> {
        self.memory.lock().unwrap_or_else(PoisonError::into_inner).roster.left.clone()
    }

    fn give_up(&self, member: &str, at: &str, by: &str, text: String) {
        let mut it = PastCommand::default();
        // This clock decides whether the removal came after the failure.
        it.at = gms_api::convert::stamp(gms_core::clock::wall());
        (it.me, it.by, it.command) = (at.into(), by.into(), "remove".into());
        (it.member, it.text) = (Some(member.into()), text);
        self.remember_command(it);
    }

    /// What happened to a job, oldest first.
    pub(crate) fn job(&self, role: &str) -> Vec<JobChange> {
        self.memory.lock().unwrap_or_else(PoisonError::into_inner).jobs.of(role)
    }

    /// The last moves of all jobs.
    pub(crate) fn moves(&self) -> Vec<JobChange> {
        self.memory.lock().unwrap_or_else(PoisonError::into_inner).jobs.moves()
    }

    /// Waits until the file has everything, at most for `timeout`.
    pub(crate) fn flush(&self, timeout: std::time::Duration) {
        let roster = self.memory.lock().unwrap_or_else(PoisonError::into_inner).roster.file.clone();
        let absences = self.memory.lock().unwrap_or_else(PoisonError::into_inner).absences.file.clone();
        for file in self.file.iter().chain(&roster).chain(&absences) {
            file.flush(timeout);
        }
    }
}

impl Memory {
    fn take(&mut self, record: Record) {
        match record {
            Record::View(view) => self.take_view(KeptView { brief: *view, removals: Removals::default() }),
            Record::Command { command, .. } => push(&mut self.commands, &command, COMMANDS_MAX),
            Record::Other(event) => {
                // A file can also hold a view as `gms run --json` prints it.
                if let Some(view) = PastView::of(&event) {
                    return self.take(Record::View(view.into()));
                }
                self.count(&event.at);
                match subject(&event.kind) {
                    Some(name) => push(&mut self.story(name).doubts, &event, DOUBTS_MAX),
                    None => push(&mut self.own, &event, OWN_MAX),
                }
            }
        }
    }

    fn take_view(&mut self, mut view: KeptView) {
        let changes = &mut view.brief.changes;
        changes.jobs.iter().for_each(|change| self.jobs.take(change));
        if changes.jobs.len() > VIEW_JOBS_MAX {
            // Routine changes sort last, so they are the first to be cut.
            changes.jobs.sort_by_key(JobChange::is_routine);
            changes.more_jobs = Some(changes.jobs.drain(VIEW_JOBS_MAX..).len());
            changes.jobs.shrink_to_fit();
        }
        self.count(&view.brief.at);
        self.take_service_changes(&view.brief);
        let view = Arc::new(view);
        let changes = &view.brief.changes;
        // A restarted member can depart and join in one view.
        for name in BTreeSet::from_iter(changes.joined.iter().chain(changes.departed())) {
            push(&mut self.story(name).changes, &view, CHANGES_MAX);
        }
        self.keep_view(view);
    }

    /// Returns the index of the view that held `at` that time. What came before all views goes with the first.
    fn view_at(&self, at: &str) -> usize {
        let has_begun = |view: &Arc<KeptView>| view.brief.at.as_str() <= at;
        if self.was_set_back {
            return self.views.iter().rposition(has_begun).unwrap_or(0);
        }
        self.views.partition_point(has_begun).saturating_sub(1)
    }

    /// Notes one more event, which happened `at` that time.
    fn count(&mut self, at: &str) {
        if self.since.is_empty() {
            self.since = at.into();
        }
        self.events += 1;
    }

    fn keep_view(&mut self, view: Arc<KeptView>) {
        if self.views.len() == VIEWS_MAX {
            // Locks and schedules make many views. They must not push out a failure or a move.
            let worth = |place: &usize| {
                let changes = &self.views[*place].brief.changes;
                (!changes.has_same_members(), !changes.jobs.iter().all(JobChange::is_routine))
            };
            // Drop the least important view of the older half.
            let dispensable = (0..VIEWS_MAX / 2).min_by_key(worth);
            self.views.remove(dispensable.unwrap_or(0));
        }
        let may_be_unsorted =
            self.was_set_back || self.views.back().is_some_and(|it| it.brief.at > view.brief.at);
        self.views.push_back(view);
        self.was_set_back = may_be_unsorted && !self.views.iter().is_sorted_by_key(|it| &it.brief.at);
    }

    fn story(&mut self, name: &str) -> &mut Story {
        if self.members.len() >= MEMBERS_MAX && !self.members.contains_key(name) {
            let oldest = self.members.iter().min_by_key(|(_, story)| story.last);
            if let Some(oldest) = oldest.map(|(name, _)| name.clone()) {
                self.members.remove(&oldest);
            }
        }
        let story = self.members.entry(name.to_owned()).or_default();
        story.last = self.events;
        story
    }
}

fn unix_seconds() -> u64 {
    gms_core::clock::unix_us() / 1_000_000
}

fn push<T: Clone>(queue: &mut VecDeque<T>, item: &T, most: usize) {
    if queue.len() == most {
        queue.pop_front();
    }
    queue.push_back(item.clone());
}

/// The other member to whose story an event belongs.
fn subject(event: &Kind) -> Option<&str> {
    match event {
        Kind::TakeoverWaits { member, .. }
        | Kind::MemberSuspected { member, .. }
        | Kind::MemberCleared { member, .. }
        | Kind::FinalCheckStarted { member, .. }
        | Kind::JoinerRefused { member, .. } => Some(member),
        Kind::FinalCheckPassed(result) | Kind::FinalCheckFailed(result) => Some(&result.member),
        Kind::LinkDegraded(link) | Kind::LinkRecovered(link) => Some(&link.member),
        _ => None,
    }
}

/// Whether an event belongs to this member's own story.
const fn is_own(event: &Kind) -> bool {
    matches!(
        event,
        Kind::Started { .. }
            | Kind::Excluded { .. }
            | Kind::Isolated { .. }
            | Kind::Connected(_)
            | Kind::QuorumLost(_)
            | Kind::QuorumRegained(_)
            | Kind::Reunited { .. }
            | Kind::Paused { .. }
            | Kind::Lagged { .. }
            | Kind::Stopped { .. }
    )
}

#[cfg(test)]
mod tests;
