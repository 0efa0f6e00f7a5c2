//! The working state of one event loop iteration, which the loop passes to each socket that it
//! serves.

use gms_core::Timestamp;
use gms_core::transport::Incoming;

use crate::inbox::Room;

/// The remaining budgets of an iteration, and the messages that it has received.
#[derive(Debug)]
pub(crate) struct Iteration {
    pub(crate) now: Timestamp,
    pub(crate) arrived: Vec<Incoming>,
    /// The inbox's free capacity, less what `arrived` will take.
    pub(crate) room: Room,
    /// Bytes that may still be moved over connections.
    pub(crate) budget: usize,
    /// The read buffer that all connections share.
    pub(crate) scratch: Box<[u8]>,
}

impl Iteration {
    /// Adds a message to the batch that goes to the inbox at the end of the iteration.
    pub(crate) fn deliver(&mut self, incoming: Incoming) {
        self.room.take(&incoming);
        self.arrived.push(incoming);
    }
}
