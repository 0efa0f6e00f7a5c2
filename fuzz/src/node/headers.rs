//! Headers: as the sender would write them, or bent in one field or more.

use gms_core::member::{ClusterTag, ShortId};
use gms_core::protocol::message::{Ack, Flags, Header};
use gms_core::view::{DigestTag, ViewId};

use super::cast;
use super::stage::{Stage, beat_of, numbered};

pub use super::stage::{Channel, proper, proper_datagram};

/// A header of `n`, proper in two of three cases.
pub fn any(stage: &mut Stage<'_>, n: usize, channel: Channel) -> Header {
    let mut header = numbered(stage, n, channel);
    let mut bends = 0;
    while bends < 4 && stage.draw.below(3) == 2 {
        bend(stage, n, channel, &mut header);
        bends += 1;
    }
    header
}

fn bend(stage: &mut Stage<'_>, n: usize, channel: Channel, header: &mut Header) {
    match stage.draw.below(16) {
        0 => {
            let any = cast::any_cluster(&mut stage.draw).tag();
            header.cluster = stage.draw.of(&[ClusterTag::NONE, cast::CLUSTER.tag(), any]);
        }
        1 => header.recipient = if stage.draw.one_in(2) { ShortId::default() } else { stage.id().short() },
        2 => header.sender = stage.id().short(),
        3..=5 => header.view = ViewId(stage.draw.number(header.view.0)),
        6..=8 => header.accepted = Some(accepted(stage)),
        9..=10 => {
            let bits = stage.draw.byte();
            header.flags = Flags {
                isolated: bits & 1 != 0,
                sick: bits & 2 != 0,
                paused: bits & 4 != 0,
                leaving: bits & 8 != 0,
            };
        }
        11..=12 => {
            header.number = stage.draw.number(header.number);
            // Half of the time the peer goes on from there.
            if stage.draw.one_in(2) {
                match channel {
                    Channel::Datagram => stage.peers[n].number = header.number,
                    Channel::Stream => stage.peers[n].frame_number = header.number,
                }
            }
        }
        13 => header.ack = None,
        _ => {
            let near = stage.peers[n].heard.unwrap_or(1);
            let number = stage.draw.number(near);
            let age_us = stage.draw.of(&[0, 1_000, 1_000_000, 60_000_000, u32::MAX]);
            header.ack = Some(Ack { number, age_us });
        }
    }
}

/// The tag of a change: one that the node proposed or that would be one of its view, or any.
fn accepted(stage: &mut Stage<'_>) -> DigestTag {
    match stage.draw.below(3) {
        0 => match stage.said.changes.pick(&mut stage.draw) {
            Some(change) => change.digest().tag(),
            None => DigestTag([0; 8]),
        },
        1 => super::changes::any_change(stage).digest().tag(),
        _ => DigestTag([stage.draw.byte(); 8]),
    }
}

/// Members of the node's view send the heartbeats that are due.
pub fn beat(stage: &mut Stage<'_>) {
    let who = stage.draw.byte();
    for n in (1..cast::MEMBERS).filter(|n| who & (1 << n) == 0) {
        let is_member = stage.node().view().is_some_and(|view| view.contains(&cast::id_of(n)));
        if is_member {
            beat_of(stage, n);
        }
    }
}
