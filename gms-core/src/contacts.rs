//! One record a member: when it was last heard, what it last showed, and what it has heard of us.
//!
//! The rules compare these times, so one record holds them all:
//!
//! - the last contact, less this member's own pauses, for watching;
//! - the last contact as it was, for promises and the quorum;
//! - the newest datagram received, against replays and for echoes;
//! - the newest datagram that this member has echoed, for fences;
//! - when this member sent what the other echoes, for isolation.

mod exchange;
mod links;
mod record;

#[cfg(test)]
pub(crate) use exchange::Proof;
pub(crate) use exchange::Shown;
pub(crate) use record::{Contact, Record};

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::member::{MemberId, ShortId};
use crate::message::{Answers, Echo, Head};
use crate::time::Timestamp;
use crate::view::{Change, Index, View, ViewId};

/// The records of the installed view's members, in view order; the own record stands at its place, unused.
#[derive(Clone, Debug, Default)]
pub(crate) struct Contacts {
    records: Vec<Record>,
    /// That of the view: looked at for every message.
    index: Arc<Index>,
    installed: ViewId,
    /// The highest number that anything had which was sent to a former member.
    numbered: u64,
    /// Those of former members that hold a newer view than this member: they are in that one.
    ahead: Vec<Record>,
    /// Places of those who send their heartbeats here; `None` for everybody.
    expected: Option<Vec<usize>>,
}

impl Contacts {
    /// Takes over the records of members that stay and begins new ones for those that joined.
    //= docs/protocol.md#fd-5
    pub(crate) fn install(&mut self, view: &View, now: Timestamp) {
        // Members keep their order from view to view, so one pass without look-ups finds nearly all.
        let mut ids = view.records().map(|m| m.id).peekable();
        let others = self.records.extract_if(.., |record| ids.next_if_eq(&record.id()).is_none());
        let mut others: BTreeMap<MemberId, Record> = others.map(|record| (record.id(), record)).collect();
        let rest: Vec<_> = ids.map(|id| (id, others.remove(&id))).collect();
        self.expected = None;
        self.append(view, rest, others, now);
    }

    /// The same for the view that `change` makes of the installed one, without a look at those that it leaves alone.
    pub(crate) fn install_next(&mut self, view: &View, change: &Change, now: Timestamp) {
        let mut gone: Vec<usize> = change.removed().filter_map(|id| self.place_of(id.short())).collect();
        gone.sort_unstable();
        // In one pass: each removal of its own would move all later records.
        let span = gone.first().zip(gone.last()).map_or(0..0, |(first, last)| *first..last + 1);
        let mut is_gone = span.clone().map(|place| gone.binary_search(&place).is_ok());
        let out = self.records.extract_if(span, |_| is_gone.next() == Some(true));
        let out = out.map(|record| (record.id(), record)).collect();
        if let Some(places) = &mut self.expected {
            let kept = places.iter().filter_map(|place| Some(place - gone.binary_search(place).err()?));
            // A new record begins as expected.
            *places = kept.chain(self.records.len()..view.len()).collect();
        }
        self.append(view, change.joined.iter().map(|joiner| (joiner.id, None)).collect(), out, now);
    }

    /// Adds the `rest` of the members. `others` are the records of those that are out, and perhaps come in again.
    fn append(
        &mut self,
        view: &View,
        rest: Vec<(MemberId, Option<Record>)>,
        others: BTreeMap<MemberId, Record>,
        now: Timestamp,
    ) {
        self.numbered = others.values().map(Record::last_used_number).fold(self.numbered, u64::max);
        let begin = |id| match self.ahead.iter().find(|before| before.id() == id) {
            Some(before) => Record::again(before, now, self.numbered),
            None => Record::new(id, now, self.numbered),
        };
        self.records.reserve_exact(rest.len());
        self.records.extend(rest.into_iter().map(|(id, kept)| kept.unwrap_or_else(|| begin(id))));
        let is_ahead = |r: &Record| r.newest_view() > view.id() && !view.contains(&r.id());
        self.ahead = others.into_values().chain(self.ahead.drain(..)).filter(is_ahead).collect();
        self.index = Arc::clone(view.index());
        self.installed = view.id();
    }

    /// Takes the index of an equal copy of the view in place of its own.
    pub(crate) fn share_index(&mut self, view: &View) {
        self.index = Arc::clone(view.index());
    }

    /// Notes whose heartbeats come here: of those at `places`, or everybody's. Returns who begins to send them.
    //= docs/protocol.md#lv-4
    pub(crate) fn expect(&mut self, places: Option<Vec<usize>>, now: Timestamp) -> Vec<MemberId> {
        let mut begin = Vec::new();
        let mut touched: Vec<usize> = match (&self.expected, &places) {
            (Some(old), Some(new)) => old.iter().chain(new).copied().collect(),
            _ => (0..self.records.len()).collect(),
        };
        touched.sort_unstable();
        for place in touched {
            let record = &mut self.records[place];
            let is_expected = places.as_ref().is_none_or(|places| places.binary_search(&place).is_ok());
            if record.expect(is_expected, now) {
                begin.push(record.id());
            }
        }
        self.expected = places;
        begin
    }

    /// Place and record of everybody who sends heartbeats here, in view order.
    pub(crate) fn expected(&self) -> impl Iterator<Item = (usize, &Record)> {
        let few = self.expected.as_deref();
        let all = if few.is_none() { 0..self.records.len() } else { 0..0 };
        few.unwrap_or_default().iter().copied().chain(all).map(|place| (place, &self.records[place]))
    }

    /// The place of the member with this short id.
    pub(crate) fn place_of(&self, short: ShortId) -> Option<usize> {
        self.index.place(short)
    }

    /// The record of `id`.
    pub(crate) fn get(&self, id: &MemberId) -> Option<&Record> {
        self.place_of(id.short()).map(|place| &self.records[place]).filter(|r| r.id() == *id)
    }

    /// The record of `id`, to be changed.
    pub(crate) fn get_mut(&mut self, id: &MemberId) -> Option<&mut Record> {
        let place = self.place_of(id.short())?;
        Some(&mut self.records[place]).filter(|r| r.id() == *id)
    }

    /// The record at `place`.
    pub(crate) fn at(&self, place: usize) -> &Record {
        &self.records[place]
    }

    /// The record at `place`, to be changed.
    pub(crate) fn at_mut(&mut self, place: usize) -> &mut Record {
        &mut self.records[place]
    }

    /// Takes a datagram's head from the member at `place` into account.
    pub(crate) fn handle_datagram(
        &mut self,
        place: usize,
        head: &Head,
        answers: Answers,
        received_at: Timestamp,
    ) -> Contact {
        self.records[place].handle_datagram(head, self.installed, answers, received_at)
    }

    /// Takes a frame's head from the member at `place` into account.
    pub(crate) fn handle_frame(&mut self, place: usize, head: &Head, received_at: Timestamp) -> Contact {
        self.records[place].handle_frame(head, self.installed, received_at)
    }

    /// Moves every last contact by a pause of this process, at most to `now`.
    //= docs/protocol.md#fd-26
    pub(crate) fn handle_pause(&mut self, now: Timestamp, pause: Duration) {
        for record in &mut self.records {
            record.move_by(now, pause);
        }
    }

    /// The echo for the member at `place`, and the note that it was given.
    pub(crate) fn take_echo(&mut self, place: usize, now: Timestamp) -> Option<Echo> {
        self.records[place].take_echo(now)
    }
}

#[cfg(test)]
mod tests;
