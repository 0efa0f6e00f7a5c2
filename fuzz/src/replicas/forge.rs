//! A peer with the key that changes messages on their way.
//!
//! A replica ignores a response without the nonce of its request. So the forger starts from a real
//! message, and changes one field of a discovery response, or one byte of anything but a heartbeat.

use std::collections::BTreeMap;
use std::time::Duration;

use gms_core::Token;
use gms_core::member::{ClusterId, Endpoint, MemberId};
use gms_core::protocol::codec;
use gms_core::protocol::message::{ClusterInfo, DatagramBody, FrameBody, Membership, Message};
use gms_core::seeds::SeedList;
use gms_core::view::ViewId;

use super::super::draw::Draw;

#[derive(Default)]
pub struct Forger {
    /// For each host: how many more of its messages to forge, and the choices to make.
    plans: BTreeMap<usize, (u8, [u8; 4])>,
    /// Every list that a replica has answered with. Only the core can stamp one.
    lists: Vec<SeedList>,
    /// Whether any message was changed.
    pub has_forged: bool,
}

impl Forger {
    pub fn plan(&mut self, host: usize, count: u8, recipe: [u8; 4]) {
        self.plans.insert(host, (count, recipe));
    }

    /// Returns what `host` reads in place of `message`.
    pub fn pass(&mut self, host: usize, mut message: Message) -> Option<Message> {
        let mut bytes = encoded(&message);
        let is_heartbeat =
            matches!(&message, Message::Datagram(it) if matches!(it.body, DatagramBody::Heartbeat { .. }));
        let info = response_in(&mut message);
        self.lists.extend(info.as_ref().map(|it| it.seeds.clone()).filter(|it| !self.lists.contains(it)));
        let Some((left @ 1.., recipe)) = self.plans.get_mut(&host) else { return Some(message) };
        let mut draw = Draw::new(recipe);
        let forged = match (draw.one_in(2), info) {
            (false, Some(info)) => {
                change(info, &self.lists, &mut draw);
                Some(message)
            }
            (true, _) if !is_heartbeat => {
                let place = (draw.below(256) + draw.below(4) * 256) % bytes.len();
                bytes[place] = draw.byte();
                codec::decode_message(&bytes).ok()
            }
            _ => return Some(message),
        };
        (*left, self.has_forged) = (*left - 1, true);
        forged
    }
}

/// Returns the discovery response that a message is, on either channel.
pub fn response_in(message: &mut Message) -> Option<&mut ClusterInfo> {
    match message {
        Message::Datagram(datagram) => match &mut datagram.body {
            DatagramBody::Coordinator(info) => Some(info),
            _ => None,
        },
        Message::Frame(frame) => match &mut frame.body {
            FrameBody::Coordinator(info) => Some(info),
            _ => None,
        },
        Message::Note(_) => None,
    }
}

fn change(info: &mut ClusterInfo, lists: &[SeedList], draw: &mut Draw<'_>) {
    match draw.below(9) {
        0 => info.cluster_name = "other".into(),
        1 => info.sender = MemberId::from_bytes([draw.byte(); 16]),
        2 => info.seat = draw.byte().checked_sub(1),
        3 => info.seeds = draw.of(lists),
        4 => info.token = Token(draw.number(u64::MAX / 4)),
        5 => info.lease_left = Duration::from_secs(draw.number(1)),
        6 => info.asked.0 = draw.number(info.asked.0),
        7 => info.membership = None,
        _ => {
            let choice = draw.byte();
            info.membership = Some(Membership {
                cluster: ClusterId::from_bytes([choice; 16]),
                coordinator: info.sender,
                endpoint: Endpoint::single(([10, 0, 0, choice % 8], 7790).into()),
                view: ViewId(draw.number(1)),
                isolated: choice > 127,
            });
        }
    }
}

fn encoded(message: &Message) -> Vec<u8> {
    let mut bytes = Vec::new();
    let fits = match message {
        Message::Datagram(datagram) => codec::encode_datagram(datagram, &mut bytes).is_ok(),
        Message::Frame(frame) => codec::encode_frame(frame, &mut bytes).is_ok(),
        Message::Note(note) => codec::encode_note(note, &mut bytes).is_ok(),
    };
    assert!(fits, "{message:?} does not fit its channel");
    bytes
}
