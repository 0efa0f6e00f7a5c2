//! Reads the frames that travel as datagrams.

use std::net::SocketAddr;

use super::Driver;
use crate::codec::{self, DecodeError};
use crate::runtime::trace::StepKind;
use crate::time::Timestamp;

impl Driver {
    pub(super) fn take_detour(
        &mut self,
        now: Timestamp,
        from: SocketAddr,
        bytes: &[u8],
    ) -> Result<(), DecodeError> {
        let frame = codec::decode_frame(bytes)?;
        self.shared.counters.frames_received.add_one(frame.body.name());
        self.trace.record(now, &self.me, StepKind::ReceivedFrame { from, frame: &frame });
        if self.life.is_running() {
            self.node.handle_detour(now, frame);
            self.collect();
        }
        Ok(())
    }
}
