//! The last events, from which HTTP readers and the `--on-event` hook read at their own pace.
//!
//! A reader is only the id of its last event, so it can resume after a broken connection. If it has missed
//! events, it gets the event `lagged` as the notice of that gap.
//!
//! A *run* is one lifetime of the member's process. The high bits of an id are a hash of the member's name,
//! which tells two kinds of unknown id apart. A reader from an earlier run of this member needs all kept
//! events. A reader from another member has seen them there, and needs only new ones. A reader may send any
//! number, so an id counts as another member's only if it matches a name that this member has seen.
//!
//! *Early warnings*, `member_quiet` and `member_heard`, are kept apart, and have no ids of their own.

mod warnings;

use std::borrow::Cow;
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use gms_api::Event;
use gms_api::convert::{self, Removals};
use tokio::sync::watch;

use warnings::{Cursor, Warnings};

/// The low bits of an id, which count a run's events. With the name, ids stay below 2^53, for JavaScript.
const COUNTER_BITS: u32 = 37;

/// Returns the id before a run's first event. `random` keeps the runs of one member apart.
pub(crate) fn origin(me: &str, random: u64) -> u64 {
    // The upper half of the counter's range is room to count in.
    (name_bits(me) << COUNTER_BITS) | (random % (1 << (COUNTER_BITS - 1)))
}

/// Hashes a name into 16 bits, never to 0. The modulus is the largest prime that fits.
fn name_bits(name: &str) -> u64 {
    name.bytes().fold(0, |hash, byte| (hash * 257 + u64::from(byte)) % 65_521) + 1
}

/// A bounded queue of events that any number of readers follow.
#[derive(Clone, Debug)]
pub(crate) struct Backlog(watch::Sender<Ring>);

#[derive(Debug)]
struct Ring {
    /// The member's name, for the notice of a gap.
    me: String,
    /// The [`name_bits`] of all other members so far. Their range bounds the set.
    others: BTreeSet<u64>,
    entries: VecDeque<Entry>,
    warnings: Warnings,
    capacity: usize,
    /// The id before this run's first.
    origin: u64,
    /// The id of the last event.
    newest: u64,
    is_closed: bool,
}

/// An event that is ready to be sent.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub(crate) id: u64,
    pub(crate) name: String,
    /// Without the evidence.
    json: Arc<str>,
    /// Where the field `text` begins in `json`.
    text_at: usize,
    /// The evidence of why members were removed. It is added to the JSON on demand.
    removals: Removals,
}

impl Backlog {
    /// Keeps `capacity` events, whose ids count on from `origin`.
    pub(crate) fn new(me: &str, capacity: usize, origin: u64) -> Self {
        Self(watch::Sender::new(Ring {
            me: me.into(),
            others: BTreeSet::new(),
            entries: VecDeque::new(),
            warnings: Warnings::default(),
            capacity,
            origin,
            newest: origin,
            is_closed: false,
        }))
    }

    #[cfg(any(test, feature = "fuzzing"))]
    pub(crate) fn push(&self, event: &Event) {
        self.push_json(event, &json(event), Removals::default());
    }

    /// Appends an event. `json` is its serialized form, without the evidence in `removals`.
    pub(crate) fn push_json(&self, event: &Event, json: &str, removals: Removals) {
        let entry = Entry::new(self.newest(), event, json);
        self.0.send_modify(|ring| {
            if ring.warnings.observe(event, &entry) {
                return;
            }
            if ring.entries.len() == ring.capacity {
                ring.entries.pop_front();
            }
            ring.newest += 1;
            ring.entries.push_back(Entry { id: ring.newest, removals, ..entry });
        });
    }

    /// Notes members from which readers may come.
    pub(crate) fn learn_names<'a>(&self, names: impl IntoIterator<Item = &'a str>) {
        self.0.send_if_modified(|ring| {
            let own = name_bits(&ring.me);
            ring.others.extend(names.into_iter().map(name_bits).filter(|bits| *bits != own));
            // No reader needs to wake up.
            false
        });
    }

    /// Ends all readers once they have read everything.
    pub(crate) fn close(&self) {
        self.0.send_modify(|ring| ring.is_closed = true);
    }

    pub(crate) fn newest(&self) -> u64 {
        self.0.borrow().newest
    }

    /// Waits for what follows the id `last`: an event, or the notice of a gap. `None` is the end.
    pub(crate) async fn after(&self, last: u64) -> Option<Entry> {
        let mut ring = self.0.subscribe();
        let ring = ring.wait_for(|ring| ring.is_closed || ring.position(last) != ring.newest).await.ok()?;
        ring.after(ring.position(last))
    }

    /// Like [`Self::after`], but a reader with a cursor also gets early warnings. They repeat its id.
    pub(crate) async fn next(&self, last: u64, cursor: Option<&mut Cursor>) -> Option<Entry> {
        let Some(cursor) = cursor else { return self.after(last).await };
        let (mut ring, mut next) = (self.0.subscribe(), None);
        let has_next = |ring: &Ring| {
            let last = ring.position(last);
            // A reader with an id of another run first gets the notice of the gap.
            let warning = if last <= ring.newest { ring.warnings.next(cursor, last) } else { None };
            next = warning.or_else(|| ring.after(last));
            next.is_some() || ring.is_closed
        };
        ring.wait_for(has_next).await.ok()?;
        next
    }

    /// Starts a reader of early warnings, from now on or after the id `resume`.
    pub(crate) fn cursor(&self, resume: Option<u64>) -> Cursor {
        let ring = self.0.borrow();
        ring.warnings.cursor(resume.filter(|id| *id >= ring.origin))
    }

    /// Follows the events from now on.
    pub(crate) fn reader(&self) -> EventReader {
        EventReader { backlog: self.clone(), last: self.newest(), after_gap: None, cursor: None }
    }

    /// The newest events, oldest first.
    pub(crate) fn last(&self, count: usize) -> Vec<Entry> {
        let entries = &self.0.borrow().entries;
        entries.iter().skip(entries.len().saturating_sub(count)).cloned().collect()
    }
}

/// A reader of a member's events within its process.
#[derive(Debug)]
pub struct EventReader {
    backlog: Backlog,
    /// The id of the last event that it returned.
    last: u64,
    /// The event to return after the notice of a gap.
    after_gap: Option<Entry>,
    /// Its position among the early warnings, if it wants them.
    cursor: Option<Cursor>,
}

impl EventReader {
    /// Also reports `member_quiet` and `member_heard`.
    #[must_use]
    pub fn with_quiet(self) -> Self {
        Self { cursor: Some(self.backlog.cursor(None)), ..self }
    }

    /// Returns the next event as `gms run --json` prints it, or `None` at the end. It is cancel safe.
    pub async fn next(&mut self, with_evidence: bool) -> Option<String> {
        let entry = match self.after_gap.take() {
            Some(entry) => entry,
            None => self.backlog.next(self.last, self.cursor.as_mut()).await?,
        };
        self.last = entry.id;
        if entry.name == "lagged" {
            // The oldest event is the next to be dropped. A reader that stays slow would get nothing but gaps.
            self.after_gap = self.backlog.0.borrow().after(entry.id);
        }
        // Cut off the last field, `text`.
        let json = [&entry.json[..entry.text_at], "}"].concat();
        Some(if with_evidence { entry.removals.fill_json(&json).into_owned() } else { json })
    }
}

impl Ring {
    /// The id 0 means the start of whichever run this is.
    const fn position(&self, last: u64) -> u64 {
        if last == 0 { self.origin } else { last }
    }

    fn after(&self, last: u64) -> Option<Entry> {
        // The id just before the oldest event that is still kept.
        let forgotten = self.newest - self.entries.len() as u64;
        let is_of_this_run = (self.origin..=self.newest).contains(&last);
        let is_of_other_member = !is_of_this_run && self.others.contains(&(last >> COUNTER_BITS));
        let (resume, gap) = if is_of_other_member {
            // The reader comes from another member, and would mistake our past events for new ones.
            (self.newest, convert::lagged(1, true))
        } else if !is_of_this_run {
            // Nobody knows how the other run ended. The reader has missed at least this run's `started`.
            (forgotten, convert::lagged(forgotten - self.origin + 1, true))
        } else if last < forgotten {
            (forgotten, convert::lagged(forgotten - last, false))
        } else {
            return self.entries.get(usize::try_from(last - forgotten).ok()?).cloned();
        };
        let gap = convert::event(gms_core::clock::wall(), &self.me, gap);
        Some(Entry::new(resume, &gap, &json(&gap)))
    }
}

impl Entry {
    fn new(id: u64, event: &Event, fields: &str) -> Self {
        // Pages and chat bots show the sentence, and need not know every event.
        let fields = fields.strip_suffix('}').expect("an event is an object");
        let json = [fields, r#","text":"#, &json(&event.sentence()), "}"].concat();
        Self {
            id,
            name: event.name().into(),
            json: json.into(),
            text_at: fields.len(),
            removals: Removals::default(),
        }
    }

    /// The whole event.
    pub(crate) fn json(&self) -> Cow<'_, str> {
        self.removals.fill_json(&self.json)
    }
}

pub(crate) fn json(value: &impl serde::Serialize) -> String {
    serde_json::to_string(value).expect("all keys are text")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::paused;

    /// What a reader gets from a backlog of two, which began after id 100.
    async fn read(pushed: u64, mut last: u64) -> Vec<(u64, gms_api::EventKind)> {
        let backlog = Backlog::new("m1", 2, 100);
        backlog.learn_names(["m1", "m2"]);
        (1..=pushed).for_each(|n| backlog.push(&paused(n)));
        backlog.close();
        let mut seen = Vec::new();
        while let Some(entry) = backlog.after(last).await {
            last = entry.id;
            seen.push((last, serde_json::from_str::<Event>(&entry.json()).unwrap().kind));
        }
        seen
    }

    #[tokio::test]
    async fn a_reader_resumes_after_its_last_event() {
        assert_eq!(read(2, 0).await, [(101, paused(1).kind), (102, paused(2).kind)]);
        assert_eq!(read(2, 101).await, [(102, paused(2).kind)]);
        assert_eq!(read(2, 102).await, []);
    }

    #[tokio::test]
    async fn events_beyond_the_bound_count_as_missed() {
        assert_eq!(read(10, 101).await[..2], [(108, convert::lagged(7, false)), (109, paused(9).kind)]);
    }

    #[tokio::test]
    async fn another_members_id_replays_nothing() {
        assert_eq!(read(2, origin("m2", 100)).await, [(102, convert::lagged(1, true))]);
    }

    #[test]
    fn ids_tell_members_and_runs_apart() {
        let [first, second, other] = [origin("m1", 7), origin("m1", u64::MAX), origin("m2", 7)];
        assert!(first != second && second < 1 << 53);
        assert_eq!(first >> COUNTER_BITS, second >> COUNTER_BITS);
        assert_ne!(first >> COUNTER_BITS, other >> COUNTER_BITS);
    }

    #[tokio::test]
    async fn a_slow_hook_gets_gaps_and_newest_events() {
        let backlog = Backlog::new("m1", 2, 100);
        let (mut reader, mut seen) = (backlog.reader(), Vec::new());
        for pushed in [1..6, 6..9, 0..0, 0..0, 0..0] {
            pushed.for_each(|n| backlog.push(&paused(n)));
            let event: Event = serde_json::from_str(&reader.next(true).await.unwrap()).unwrap();
            assert_eq!(event.text, None);
            seen.push(event.kind);
        }
        let gap = |missed| convert::lagged(missed, false);
        assert_eq!(seen, [gap(3), paused(4).kind, gap(2), paused(7).kind, paused(8).kind]);
    }

    #[tokio::test]
    async fn an_id_of_another_run_is_a_gap() {
        // The clock may have gone back between the runs.
        for last in [1, 99, 102, origin("m1", 7), origin("former name", 7), u64::MAX] {
            assert_eq!(read(1, last).await, [(100, convert::lagged(1, true)), (101, paused(1).kind)]);
        }
        assert_eq!(read(0, 1).await, [(100, convert::lagged(1, true))]);
    }
}
