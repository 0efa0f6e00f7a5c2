//! What a member remembers of the past, so that it can explain members that left long ago.
//!
//! Nothing here grows without bound: each member has a short story of its own, which the troubles of others can't push
//! out. With `--history-file`, the same events are on disk and survive a restart.

mod evidence;
mod explain;
mod file;
mod story;

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, PoisonError};

use serde_json::{Value, json};

pub(crate) use explain::{Now, explain};
pub(crate) use file::open;

use crate::event_json::Object;
use crate::sink::{LineSink, Lines as _};

/// Members that have a story at once; the one that was longest without news is forgotten first.
const MEMBERS_MAX: usize = 1024;
/// For each member: how often it came or went.
const CHANGES_MAX: usize = 8;
/// For each member: suspicions, checks and bad links.
const DOUBTS_MAX: usize = 16;
/// Views.
const VIEWS_MAX: usize = 1024;
/// What happened to the member itself.
const OWN_MAX: usize = 256;

/// The kinds of change that a view brings, as events name them.
const CHANGES: [&str; 5] = ["joined", "left", "crashed", "expelled", "gone"];

/// The memory of a member, shared by those who write and read it.
#[derive(Clone, Debug)]
pub(crate) struct Archive {
    memory: Arc<Mutex<Memory>>,
    file: Option<LineSink>,
}

#[derive(Debug, Default)]
struct Memory {
    /// When the oldest event happened that was remembered.
    since: String,
    views: VecDeque<Arc<Object>>,
    own: VecDeque<Arc<Object>>,
    members: BTreeMap<String, Story>,
    /// The first view of this incarnation.
    entered: Option<Value>,
    /// Counts events, to tell which story is the oldest.
    events: u64,
}

/// What is remembered of one member.
#[derive(Debug, Default)]
struct Story {
    last: u64,
    changes: VecDeque<Arc<Object>>,
    doubts: VecDeque<Arc<Object>>,
}

impl Archive {
    /// A memory that begins with `past`, and is also written to `file`.
    pub(crate) fn new(past: Vec<Object>, file: Option<LineSink>) -> Self {
        let mut memory = Memory::default();
        past.into_iter().for_each(|event| memory.take(Arc::new(event)));
        Self { memory: Arc::new(Mutex::new(memory)), file }
    }

    /// Remembers an event, if it says something about a member or a view.
    pub(crate) fn remember(&self, event: &Object) {
        let mut memory = self.memory.lock().unwrap_or_else(PoisonError::into_inner);
        if matches!(text(event, "event"), "joined" | "rejoined") {
            memory.entered = event.get("view").cloned();
            return;
        }
        let Some(mut event) = worth_keeping(event) else { return };
        let is_founded = event.get("view") == Some(&json!(1));
        if event.contains_key("joined") && !is_founded && event.get("view") == memory.entered.as_ref() {
            // Its first view is new to this member as a whole, but the others were there before it joined.
            let me = event.get("me").cloned();
            event.insert("joined".into(), me.into_iter().collect());
        }
        if let (Some(file), Ok(line)) = (&self.file, serde_json::to_vec(&event)) {
            file.push(line);
        }
        memory.take(Arc::new(event));
    }

    /// The last `last` views, oldest first.
    pub(crate) fn views(&self, last: usize) -> Value {
        let memory = self.memory.lock().unwrap_or_else(PoisonError::into_inner);
        let skipped = memory.views.len().saturating_sub(last);
        json!({ "since": memory.since, "views": memory.views.iter().skip(skipped).collect::<Vec<_>>() })
    }

    /// Waits until the file has everything, at most for `timeout`.
    pub(crate) fn flush(&self, timeout: std::time::Duration) {
        if let Some(file) = &self.file {
            file.flush(timeout);
        }
    }
}

impl Memory {
    fn take(&mut self, event: Arc<Object>) {
        if self.since.is_empty() {
            text(&event, "at").clone_into(&mut self.since);
        }
        self.events += 1;
        match text(&event, "event") {
            "view_installed" => {
                for name in CHANGES.iter().flat_map(|kind| names(&event, kind)) {
                    push(&mut self.story(name).changes, &event, CHANGES_MAX);
                }
                push(&mut self.views, &event, VIEWS_MAX);
            }
            _ if event.contains_key("member") => {
                push(&mut self.story(text(&event, "member")).doubts, &event, DOUBTS_MAX);
            }
            _ => push(&mut self.own, &event, OWN_MAX),
        }
    }

    fn story(&mut self, name: &str) -> &mut Story {
        if !self.members.contains_key(name) && self.members.len() >= MEMBERS_MAX {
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

fn push(queue: &mut VecDeque<Arc<Object>>, event: &Arc<Object>, most: usize) {
    if queue.len() == most {
        queue.pop_front();
    }
    queue.push_back(Arc::clone(event));
}

/// The event without the lists of all members, or `None` if it explains nothing later.
fn worth_keeping(event: &Object) -> Option<Object> {
    let is_kept = matches!(
        text(event, "event"),
        "started"
            | "excluded"
            | "isolated"
            | "connected"
            | "quorum_lost"
            | "quorum_regained"
            | "paused"
            | "stopped"
            | "view_installed"
            | "takeover_waits"
            | "member_suspected"
            | "member_cleared"
            | "final_check_started"
            | "final_check_passed"
            | "final_check_failed"
            | "link_degraded"
            | "link_recovered"
            | "joiner_refused"
    );
    if !is_kept {
        return None;
    }
    let mut kept = event.clone();
    kept.remove("digest");
    if let Some(members) = kept.remove("members") {
        kept.insert("size".into(), members.as_array().map_or(0, Vec::len).into());
    }
    Some(kept)
}

fn text<'a>(event: &'a Object, key: &str) -> &'a str {
    event.get(key).and_then(Value::as_str).unwrap_or_default()
}

fn names<'a>(event: &'a Object, key: &str) -> impl Iterator<Item = &'a str> {
    event.get(key).and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_str)
}

#[cfg(test)]
mod tests;
