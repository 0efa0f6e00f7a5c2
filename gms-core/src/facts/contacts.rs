//! Keeps one record per member of the view: when we last heard it, and when it last heard us.
//!
//! Datagrams carry a sequence number, and headers ack the newest datagram from their recipient.
//! From these, a [`Record`] tracks:
//!
//! - when we last heard the member, moved forward by pauses of our own process, so that failure
//!   detection does not mistake those for silence;
//! - the same time without that shift, to tell whether a quorum is reachable;
//! - the newest datagram received, to reject replays and to ack it;
//! - the newest datagram that we acked, which delays our vote to remove the member;
//! - when we sent the datagram that the member acked, which limits our lease.
//!
//! A *lease* is a member's right to act for the cluster, and lasts only while a majority of the
//! voters keeps acking that member.

mod exchange;
mod links;
mod record;

#[cfg(test)]
pub(crate) use exchange::Proof;
pub(crate) use exchange::ShownView;
pub(crate) use record::{Contact, Record};

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::member::{MemberId, ShortId};
use crate::message::{Ack, Answers, Header};
use crate::time::Timestamp;
use crate::view::{Change, Index, View, ViewId};

/// The records of all members, in view order. This member's own record is unused.
#[derive(Clone, Debug, Default)]
pub(crate) struct Contacts {
    records: Vec<Record>,
    /// The view's lookup table from ids to indices, which every message needs.
    index: Arc<Index>,
    installed: ViewId,
    heartbeat_interval: Duration,
    /// The highest sequence number sent to any former member.
    numbered: u64,
    /// Records of removed members whose headers named a view newer than ours. Such a member was
    /// readmitted, and we need its old sequence numbers once we install that view.
    ahead: Vec<Record>,
    /// Indices of the members that send us heartbeats, or `None` for all.
    expected: Option<Vec<usize>>,
}

impl Contacts {
    /// Takes over the records of members that stay and starts new ones for those that joined.
    //= docs/protocol.md#fd-5
    pub(crate) fn install(&mut self, view: &View, now: Timestamp) {
        // Members keep their order from view to view, so one pass without look-ups finds nearly
        // all.
        let mut ids = view.records().map(|m| m.id).peekable();
        let others = self.records.extract_if(.., |record| ids.next_if_eq(&record.id()).is_none());
        let mut others: BTreeMap<MemberId, Record> = others.map(|record| (record.id(), record)).collect();
        let rest: Vec<_> = ids.map(|id| (id, others.remove(&id))).collect();
        self.expected = None;
        self.append(view, rest, others, now);
    }

    /// Like [`Self::install`], but touches only the members that `change` adds or removes.
    pub(crate) fn install_next(&mut self, view: &View, change: &Change, now: Timestamp) {
        let mut gone: Vec<usize> = change.removed().filter_map(|id| self.index_of(id.short())).collect();
        gone.sort_unstable();
        // Remove all in one pass, since each single removal would shift the later records.
        let span = gone.first().zip(gone.last()).map_or(0..0, |(first, last)| *first..last + 1);
        let mut is_gone = span.clone().map(|index| gone.binary_search(&index).is_ok());
        let out = self.records.extract_if(span, |_| is_gone.next() == Some(true));
        let out = out.map(|record| (record.id(), record)).collect();
        if let Some(indices) = &mut self.expected {
            // Each index that stays moves down by the number of removed members before it.
            let kept = indices.iter().filter_map(|index| Some(index - gone.binary_search(index).err()?));
            // Joiners count as senders of heartbeats until `expect` says otherwise.
            *indices = kept.chain(self.records.len()..view.len()).collect();
        }
        self.append(view, change.joined.iter().map(|joiner| (joiner.id, None)).collect(), out, now);
    }

    /// Completes an installation. `rest` lists the members still to append, each with its existing
    /// record, if any. `others` are the records of removed members.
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
        self.heartbeat_interval = view.timing().heartbeat_interval;
    }

    /// Shares the lookup table of an equal copy of the view, to save memory.
    pub(crate) fn share_index(&mut self, view: &View) {
        self.index = Arc::clone(view.index());
    }

    /// Sets which members send us heartbeats (`None` for all). Returns the new senders.
    //= docs/protocol.md#lv-4
    pub(crate) fn expect(&mut self, indices: Option<Vec<usize>>, now: Timestamp) -> Vec<MemberId> {
        let mut start = Vec::new();
        let mut touched: Vec<usize> = match (&self.expected, &indices) {
            (Some(old), Some(new)) => old.iter().chain(new).copied().collect(),
            _ => (0..self.records.len()).collect(),
        };
        touched.sort_unstable();
        for index in touched {
            let record = &mut self.records[index];
            let is_expected = indices.as_ref().is_none_or(|indices| indices.binary_search(&index).is_ok());
            if record.expect(is_expected, now) {
                start.push(record.id());
            }
        }
        self.expected = indices;
        start
    }

    /// Returns the index and record of each member that sends us heartbeats, in view order.
    pub(crate) fn expected(&self) -> impl Iterator<Item = (usize, &Record)> {
        let few = self.expected.as_deref();
        let all = if few.is_none() { 0..self.records.len() } else { 0..0 };
        few.unwrap_or_default().iter().copied().chain(all).map(|index| (index, &self.records[index]))
    }

    /// The index of the member with this short id.
    pub(crate) fn index_of(&self, short: ShortId) -> Option<usize> {
        self.index.place(short)
    }

    /// The record of `id`.
    pub(crate) fn get(&self, id: &MemberId) -> Option<&Record> {
        self.index_of(id.short()).map(|index| &self.records[index]).filter(|r| r.id() == *id)
    }

    pub(crate) fn get_mut(&mut self, id: &MemberId) -> Option<&mut Record> {
        let index = self.index_of(id.short())?;
        Some(&mut self.records[index]).filter(|r| r.id() == *id)
    }

    /// The record at `index`.
    pub(crate) fn at(&self, index: usize) -> &Record {
        &self.records[index]
    }

    pub(crate) fn at_mut(&mut self, index: usize) -> &mut Record {
        &mut self.records[index]
    }

    /// Records the header of a datagram from the member at `index`.
    pub(crate) fn handle_datagram(
        &mut self,
        index: usize,
        header: &Header,
        answers: Answers,
        received_at: Timestamp,
    ) -> Contact {
        self.records[index].handle_datagram(
            header,
            self.installed,
            answers,
            received_at,
            self.heartbeat_interval,
        )
    }

    /// Records the header of a frame (a message on a stream) from the member at `index`.
    pub(crate) fn handle_frame(&mut self, index: usize, header: &Header, received_at: Timestamp) -> Contact {
        self.records[index].handle_frame(header, self.installed, received_at)
    }

    /// Moves every last contact by a pause of this process, at most to `now`.
    //= docs/protocol.md#fd-26
    pub(crate) fn handle_pause(&mut self, now: Timestamp, pause: Duration) {
        for record in &mut self.records {
            record.move_by(now, pause);
        }
    }

    /// Returns the ack for the member at `index`, and records it as sent.
    pub(crate) fn take_ack(&mut self, index: usize, now: Timestamp) -> Option<Ack> {
        self.records[index].take_ack(now)
    }
}

#[cfg(test)]
mod tests;
