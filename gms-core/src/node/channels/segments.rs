//! Sends a long message in datagrams, as acknowledged segments, when streams to a member are
//! blocked.
//!
//! Shorter messages go as up to 16 unacknowledged *pieces*, and one lost piece loses the message.
//! That would happen too often with longer messages. Both kinds travel as a `NoteBody`.
//!
//! Each acknowledgement lets one more segment go, so a slow receiver is not flooded (Jacobson,
//! "Congestion Avoidance and Control", 1988). The sender goes round the unacknowledged ones, which
//! repeats those that were lost.

use std::collections::{BTreeMap, VecDeque};

use crate::message::{FRAME_BYTES_MAX, NoteBody};
use crate::time::Timestamp;

/// The payload that fits a datagram after the longest header and the segment's own fields.
const SEGMENT_BYTES: usize = 1136;
/// Maximum number of segments sent in one burst, the same as for pieces.
const WINDOW: usize = 16;
/// Maximum number of messages that wait behind the one under way: a request, a proposal and a
/// decision.
const WAITING_MAX: usize = 3;

/// The long messages for one member.
#[derive(Debug)]
pub(super) struct Sender {
    /// When it started, or last got an acknowledgement.
    pub(super) advanced_at: Timestamp,
    /// The queued messages with their ids. The first is in flight.
    messages: VecDeque<(u64, Vec<u8>)>,
    /// The first message's unacknowledged segments, in sending order.
    unacknowledged: VecDeque<u16>,
}

impl Sender {
    pub(super) const fn new(now: Timestamp) -> Self {
        Self { advanced_at: now, messages: VecDeque::new(), unacknowledged: VecDeque::new() }
    }

    pub(super) fn is_done(&self) -> bool {
        self.messages.is_empty()
    }

    /// Takes a message, and returns what to send now.
    //= docs/protocol.md#wr-22
    pub(super) fn push(&mut self, id: u64, message: Vec<u8>) -> Vec<NoteBody> {
        if self.messages.len() > WAITING_MAX {
            // Keep the message in flight. On a slow link, its own retries would keep replacing it.
            self.messages.remove(1);
        }
        self.messages.push_back((id, message));
        if self.messages.len() == 1 { self.start() } else { Vec::new() }
    }

    /// Handles an acknowledgement, and returns what to send now.
    pub(super) fn handle_ack(&mut self, now: Timestamp, id: u64, index: u16) -> Vec<NoteBody> {
        let is_current = self.messages.front().is_some_and(|(current, _)| *current == id);
        if !is_current {
            return Vec::new();
        }
        let Some(position) = self.unacknowledged.iter().rposition(|it| *it == index) else {
            return Vec::new();
        };
        self.unacknowledged.remove(position);
        self.advanced_at = now;
        if !self.unacknowledged.is_empty() {
            return self.next_segments(1);
        }
        self.messages.pop_front();
        self.start()
    }

    /// Returns a full window of segments, to start a transfer or to resume a stalled one.
    ///
    /// A lost segment brings no ack, so each loss leaves one segment fewer in flight.
    pub(super) fn window(&mut self) -> Vec<NoteBody> {
        self.next_segments(WINDOW)
    }

    fn start(&mut self) -> Vec<NoteBody> {
        self.unacknowledged =
            (0..self.messages.front().map_or_default(|(_, it)| count_for(it.len()))).collect();
        self.window()
    }

    fn next_segments(&mut self, most: usize) -> Vec<NoteBody> {
        let Some((id, message)) = self.messages.front() else { return Vec::new() };
        let segment = |index: &u16| {
            let bytes = message.chunks(SEGMENT_BYTES).nth(usize::from(*index))?.to_vec();
            Some(NoteBody::Segment { id: *id, index: *index, count: count_for(message.len()), bytes })
        };
        let segments: Vec<_> = self.unacknowledged.iter().take(most).filter_map(segment).collect();
        self.unacknowledged.rotate_left(segments.len());
        segments
    }
}

fn count_for(bytes: usize) -> u16 {
    u16::try_from(bytes.div_ceil(SEGMENT_BYTES)).expect("a message fits a frame")
}

/// The segments received so far of one member's newest long message.
#[derive(Debug)]
pub(super) struct Reassembler {
    /// When its last segment came.
    pub(super) advanced_at: Timestamp,
    id: u64,
    count: u16,
    /// `None` once the message is whole, so that late copies don't start it again.
    segments: Option<BTreeMap<u16, Vec<u8>>>,
}

/// Returns the message that `segment` completes. A segment of a newer message discards older ones.
pub(super) fn add(slot: &mut Option<Reassembler>, now: Timestamp, segment: NoteBody) -> Option<Vec<u8>> {
    let NoteBody::Segment { id, index, count, bytes } = segment else { return None };
    if index >= count || count > count_for(FRAME_BYTES_MAX) || bytes.len() > SEGMENT_BYTES {
        return None;
    }
    slot.take_if(|older| older.id < id);
    let receiver = slot.get_or_insert_with(|| Reassembler {
        advanced_at: now,
        id,
        count,
        segments: Some(BTreeMap::new()),
    });
    if (receiver.id, receiver.count) != (id, count) {
        return None;
    }
    receiver.advanced_at = now;
    receiver.segments.as_mut()?.insert(index, bytes);
    let whole = receiver.segments.take_if(|segments| segments.len() == usize::from(count))?;
    Some(whole.into_values().collect::<Vec<_>>().concat())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::*;

    const NOW: Timestamp = Timestamp::ZERO;

    #[test]
    //= docs/protocol.md#wr-22
    fn the_first_and_the_newest_messages_come_once_over_a_bad_link() {
        for seed in 0..40 {
            let (mut rng, mut sender, mut slot) = (fastrand::Rng::with_seed(seed), Sender::new(NOW), None);
            let mut messages: Vec<_> = (0..6).map(|_| vec![0; rng.usize(1..100_000)]).collect();
            messages.iter_mut().for_each(|message| rng.fill(message));
            let mut link: Vec<_> =
                (0..).zip(&messages).flat_map(|(id, it)| sender.push(id, it.clone())).collect();
            assert!(link.len() <= WINDOW);
            let mut arrived = Vec::new();
            while !sender.is_done() {
                if link.is_empty() {
                    link = sender.window();
                }
                let note = link.swap_remove(rng.usize(..link.len()));
                match (rng.u8(..8), &note) {
                    (0 | 1, _) => {}
                    (2, _) => link.extend([note.clone(), note]),
                    (_, &NoteBody::SegmentAck { id, index }) => {
                        link.extend(sender.handle_ack(NOW, id, index))
                    }
                    (_, &NoteBody::Segment { id, index, .. }) => {
                        link.push(NoteBody::SegmentAck { id, index });
                        arrived.extend(add(&mut slot, NOW, note));
                    }
                    _ => unreachable!("nothing else is sent"),
                }
            }
            messages.drain(1..3);
            assert!(arrived == messages, "seed {seed}");
        }
    }

    #[test]
    fn segments_fit_datagrams_and_make_at_most_a_frame() {
        let segment =
            |index, count, size| NoteBody::Segment { id: u64::MAX, index, count, bytes: vec![0; size] };
        let header =
            Header { view: ViewId(u64::MAX), accepted: Some(DigestTag([1; 8])), ..Header::default() };
        let bytes = encoded_note(&Note { header, body: segment(3_000, 3_001, SEGMENT_BYTES) });
        assert!(bytes.len() <= DATAGRAM_BYTES_MAX);
        let mut slot = None;
        for bad in
            [segment(1, 1, 1), segment(0, 0, 1), segment(0, 3_694, 1), segment(0, 1, SEGMENT_BYTES + 1)]
        {
            assert!(add(&mut slot, NOW, bad).is_none() && slot.is_none());
        }
        let made = [segment(0, 2, 1), segment(2, 3, 5), segment(1, 2, 1)].map(|it| add(&mut slot, NOW, it));
        assert_eq!(made, [None, None, Some(vec![0; 2])]);
    }
}
