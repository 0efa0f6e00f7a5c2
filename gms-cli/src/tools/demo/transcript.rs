//! Prints a live transcript of the protocol during `gms demo`.
//!
//! Each member writes its steps to a trace file. This module follows those files, turns steps into sentences,
//! sorts them by time and merges repeats. The *fault* is the signal with which the demo makes members fail.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read as _;
use std::path::PathBuf;
use std::time::Duration;

use gms_core::{Timestamp, clock};

use crate::exit::Failure;
use crate::output;
use crate::render::{Paint, step_sentence};
use crate::trace::{Line, parse};

/// How long lines wait, so that the lines of all members can be sorted by time.
const HOLD: Duration = Duration::from_millis(80);
/// Equal sentences this close together become one.
const MERGE_WITHIN_NS: u64 = 5_000_000;
/// How many recent sentences a new one may merge with.
const LOOK_BACK: usize = 8;

/// What the line of a periodic heartbeat contains, and no other does.
const PERIODIC: &str = r#""answers":"nothing""#;

/// Reads the traces, and prints them.
pub(super) struct Transcript {
    is_printed: bool,
    began: Timestamp,
    /// When the fault happens. Messages are printed from then on, with the time since then.
    fault_at: Timestamp,
    tails: Vec<Tail>,
    traces: BTreeMap<String, Vec<Line>>,
    /// Sentences that are held back for sorting.
    waiting: Vec<Sentence>,
    paint: Paint,
}

/// Follows one member's growing trace file.
struct Tail {
    name: String,
    path: PathBuf,
    file: Option<File>,
    /// The start of a line whose end is not written yet.
    rest: Vec<u8>,
}

/// One line of the transcript.
struct Sentence {
    at_ns: u64,
    who: Vec<String>,
    /// The recipients of a message; empty for an event.
    to: Vec<String>,
    what: String,
    /// Whether it tells of a signal that the demo sent.
    is_fault: bool,
}

impl Transcript {
    /// A transcript that begins at `began`. It always collects the traces, and prints them if `is_printed`.
    pub(super) fn new(is_printed: bool, began: Timestamp) -> Self {
        Self {
            is_printed,
            began,
            fault_at: Timestamp::FAR_FUTURE,
            tails: Vec::new(),
            traces: BTreeMap::new(),
            waiting: Vec::new(),
            paint: Paint(output::colour()),
        }
    }

    pub(super) fn follow(&mut self, traces: Vec<(String, PathBuf)>) {
        self.tails = traces
            .into_iter()
            .map(|(name, path)| Tail { name, path, file: None, rest: Vec::new() })
            .collect();
    }

    /// Sets the time of the fault, from which messages are shown as well as events.
    pub(super) fn listen(&mut self, at: Timestamp) {
        self.fault_at = at;
    }

    /// Queues a sentence about a signal that the demo sent to `who`.
    pub(super) fn mark(&mut self, at: Timestamp, who: &str, what: &str) {
        self.waiting.push(Sentence {
            at_ns: at.as_nanos(),
            who: vec![who.to_owned()],
            to: Vec::new(),
            what: what.to_owned(),
            is_fault: true,
        });
    }

    /// Reads new trace lines, and prints the sentences that are older than [`HOLD`].
    pub(super) fn tell(&mut self) -> Result<(), Failure> {
        self.read();
        self.print(clock::now() - HOLD)
    }

    /// Reads new trace lines, and prints all remaining sentences.
    pub(super) fn finish(&mut self) -> Result<(), Failure> {
        self.read();
        self.print(Timestamp::FAR_FUTURE)
    }

    /// Each member's trace so far.
    pub(super) fn traces(&self) -> &BTreeMap<String, Vec<Line>> {
        &self.traces
    }

    fn read(&mut self) {
        for tail in &mut self.tails {
            let lines = tail.read();
            for line in &lines {
                if let Some(said) = sentence(line, self.fault_at.as_nanos()) {
                    self.waiting.push(said);
                }
            }
            self.traces.entry(tail.name.clone()).or_default().extend(lines);
        }
    }

    fn print(&mut self, until: Timestamp) -> Result<(), Failure> {
        self.waiting.sort_by_key(|said| said.at_ns);
        let count = self.waiting.partition_point(|said| said.at_ns <= until.as_nanos());
        let ready = merge_repeats(self.waiting.drain(..count));
        if !self.is_printed {
            return Ok(());
        }
        for said in ready {
            output::line(&self.line(&said))?;
        }
        Ok(())
    }

    fn line(&self, said: &Sentence) -> String {
        let since = |zero: Timestamp| Duration::from_nanos(said.at_ns.saturating_sub(zero.as_nanos()));
        let at = if said.at_ns < self.fault_at.as_nanos() {
            format!("{:>8.3} s ", since(self.began).as_secs_f64())
        } else {
            format!("{:>+8.1} ms", since(self.fault_at).as_secs_f64() * 1000.0)
        };
        let at = self.paint.dim(&at);
        let who = said.who.join(", ");
        let text = if said.to.is_empty() {
            format!("{who}: {}", said.what)
        } else {
            format!("{who} → {}: {}", said.to.join(", "), said.what)
        };
        let text = if said.is_fault { self.paint.bad(&text) } else { text };
        format!("{at}  {text}")
    }
}

impl Tail {
    /// The whole lines that are new.
    fn read(&mut self) -> Vec<Line> {
        if self.file.is_none() {
            self.file = File::open(&self.path).ok();
        }
        let Some(file) = &mut self.file else { return Vec::new() };
        // What can't be read at this turn is read at the next.
        drop(file.read_to_end(&mut self.rest));
        let Some(end) = self.rest.iter().rposition(|b| *b == b'\n') else { return Vec::new() };
        let whole: Vec<u8> = self.rest.drain(..=end).collect();
        // Most lines are periodic heartbeats, which nothing here shows.
        String::from_utf8_lossy(&whole)
            .lines()
            .filter(|line| !line.contains(PERIODIC))
            .filter_map(parse)
            .collect()
    }
}

fn sentence(line: &Line, fault_ns: u64) -> Option<Sentence> {
    // Events are always shown, messages only after the fault.
    let is_shown = line.step == "event" || (line.at_ns >= fault_ns && !is_chatter(line));
    if !is_shown {
        return None;
    }
    let (to, what) = step_sentence(line)?;
    Some(Sentence { at_ns: line.at_ns, who: vec![line.me.clone()], to, what, is_fault: false })
}

/// Whether this is routine traffic, unrelated to the fault.
fn is_chatter(line: &Line) -> bool {
    line.is_periodic() || matches!(line.message.as_str(), "Coordinator" | "FindCoordinator")
}

/// Merges nearby sentences with equal text: `a → b` and `a → c` become `a → b, c`.
fn merge_repeats(all: impl Iterator<Item = Sentence>) -> Vec<Sentence> {
    let mut out: Vec<Sentence> = Vec::new();
    for said in all {
        let first = out.len().saturating_sub(LOOK_BACK);
        let mut near = out[first..].iter_mut().rev();
        let close =
            |other: &Sentence| said.at_ns - other.at_ns <= MERGE_WITHIN_NS && other.is_fault == said.is_fault;
        match near.find(|other| other.what == said.what && close(other) && can_merge(other, &said)) {
            None => out.push(said),
            Some(other) if said.to.is_empty() || other.to == said.to => other.who.extend(said.who),
            Some(other) => other.to.extend(said.to),
        }
    }
    out
}

/// Whether two sentences with equal text can merge without naming a member twice.
fn can_merge(other: &Sentence, said: &Sentence) -> bool {
    let new_speaker = said.who.iter().all(|who| !other.who.contains(who));
    let new_listener = said.to.iter().all(|to| !other.to.contains(to));
    if said.to.is_empty() || other.to.is_empty() {
        return said.to.is_empty() && other.to.is_empty() && new_speaker;
    }
    let many_to_one = other.to == said.to && new_speaker;
    let one_to_many = other.who == said.who && new_listener;
    many_to_one || one_to_many
}
