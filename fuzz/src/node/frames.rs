//! Frames of every kind, whole in form and of any content.

use gms_core::Token;
use gms_core::config::TimingOverrides;
use gms_core::engine::Input;
use gms_core::event::JoinRefusal;
use gms_core::protocol::codec;
use gms_core::protocol::message::{
    Asked, Ballot, ChangeRequest, Frame, FrameBody, Header, Message, Note, NoteBody, Refusal, RemovalTarget,
    UnfinishedReason,
};
use gms_core::roles::Move;
use gms_core::transport::ReplyHandle;
use gms_core::view::{Digest, Expelled, ViewId};
use gms_core::wire::WireVersion;

use super::stage::Stage;
use super::{cast, changes, datagrams, headers};

/// Gives the node a frame of anybody's, on a stream or in a datagram.
pub fn deliver(stage: &mut Stage<'_>, in_datagram: bool) {
    let n = stage.draw.below(cast::ALL);
    let from = datagrams::source(stage, n);
    let header = headers::any(stage, n, headers::Channel::Stream);
    let body = any_body(stage, n);
    let received_at = datagrams::moment(stage);
    let reply = ReplyHandle(stage.fresh());
    let frame = Frame { header, body };
    let mut bytes = Vec::new();
    if codec::encode_frame(&frame, &mut bytes).is_err() {
        return;
    }
    assert_eq!(codec::decode_frame(&bytes).as_ref(), Ok(&frame), "a frame survives the wire");
    datagrams::damage(stage, &mut bytes);
    if let Ok(frame) = codec::decode_frame(&bytes) {
        stage.kinds.insert(format!("frame {}", frame.body.name()));
        if in_datagram && bytes.len() % 2 == 1 {
            return deliver_in_pieces(stage, &frame.header, &bytes);
        }
        stage.feed(match in_datagram {
            true => Input::FrameInDatagram(frame),
            false => Input::Frame { from, reply, received_at, frame },
        });
    }
}

/// The length names the message, so later ones are older, newer and the same.
fn deliver_in_pieces(stage: &mut Stage<'_>, header: &Header, message: &[u8]) {
    let (front, back) = message.split_at(message.len() / 2);
    for (index, bytes) in [(1, back), (0, front)] {
        let (id, bytes) = (message.len() as u64, bytes.to_vec());
        let body = match id % 4 {
            1 => NoteBody::Piece { id, index, count: 2, bytes },
            _ => NoteBody::Segment { id, index: index.into(), count: 2, bytes },
        };
        stage.feed(Input::Note(Note { header: header.clone(), body }));
    }
}

/// Gives the node the same list of quiet members from several peers, since one alone changes little.
pub fn deliver_quiet_lists(stage: &mut Stage<'_>) {
    let Some(members) = stage.node().view().map(|view| view.members()) else { return };
    let (size, last_join) = (members.len() as u8, members[members.len() - 1].joined_in.0 as u8);
    // The fields of a list are private, so it is written as bytes: round, roster and bits.
    let body =
        NoteBody::Unknown { tag: 21, bytes: vec![stage.draw.byte(), size, last_join, stage.draw.byte()] };
    for n in 0..stage.draw.below(cast::ALL) {
        let header = Header { wire: WireVersion(4), ..headers::any(stage, n, headers::Channel::Stream) };
        let mut bytes = Vec::new();
        codec::encode_note(&Note { header, body: body.clone() }, &mut bytes).expect("a short note");
        datagrams::damage(stage, &mut bytes);
        if let Ok(Message::Note(note)) = codec::decode_message(&bytes) {
            stage.kinds.extend(matches!(note.body, NoteBody::Quiet(_)).then(|| "note Quiet".into()));
            stage.feed(Input::Note(note));
        }
    }
}

fn any_body(stage: &mut Stage<'_>, n: usize) -> FrameBody {
    match stage.draw.below(26) {
        kind @ 0..=4 => about_removal_votes(stage, kind),
        kind @ 5..=11 => about_seeds(stage, kind),
        kind @ 12..=15 => about_membership(stage, kind, n),
        kind @ 16..=20 => about_agreement(stage, kind, n),
        21 => FrameBody::Installed { view: base(stage).0 },
        22 => {
            let why = [UnfinishedReason::Accepted, UnfinishedReason::RemovalVote, UnfinishedReason::Isolated];
            let (base, why) = (base(stage).0, stage.draw.of(&why));
            FrameBody::Request(ChangeRequest::Unfinished { base, why })
        }
        23 => FrameBody::Install(changes::installation(stage)),
        24 => FrameBody::ViewRequest { held: base(stage).0 },
        _ => {
            let (view, giver) = (base(stage).0, stage.id());
            FrameBody::Admitted { view, giver, endpoint: cast::member(n).endpoint }
        }
    }
}

fn about_removal_votes(stage: &mut Stage<'_>, kind: usize) -> FrameBody {
    if kind == 0 {
        let accusation = datagrams::accusation(stage);
        return FrameBody::SuspectMembers { accusation, requests: datagrams::accused(stage) };
    }
    let ((base, base_digest), member, check) = (base(stage), stage.id(), datagrams::check(stage));
    match kind {
        1 => {
            let count = stage.draw.of(&[1, 1, 2, 3, 0, 20]);
            let mut members = vec![RemovalTarget { member, check, age: changes::any_span(stage) }];
            for _ in 1..count {
                members.push(RemovalTarget { member: stage.id(), check, age: changes::any_span(stage) });
            }
            FrameBody::RequestRemovalVote { base, base_digest, members }
        }
        2 => FrameBody::RemovalVote { base, member, check },
        3 => FrameBody::NotYet { base, member, check, left: changes::any_span(stage) },
        _ => FrameBody::Heard { base, member, check },
    }
}

fn about_seeds(stage: &mut Stage<'_>, kind: usize) -> FrameBody {
    match kind {
        5 => {
            let (cluster_name, asker) = (cast::text(&mut stage.draw), stage.id());
            let (asked, seeds) = (Asked(stage.draw.wide()), datagrams::seeds(stage));
            FrameBody::FindCoordinator { cluster_name, asker, asked, seeds }
        }
        6 | 7 => FrameBody::Coordinator(datagrams::cluster_info(stage)),
        8 | 9 => FrameBody::Request(ChangeRequest::Update(changes::record(stage).into())),
        _ => {
            let confirmed = if stage.draw.one_in(2) { vec![super::any_seed(stage)] } else { Vec::new() };
            let change = super::seed_change(stage);
            FrameBody::Request(ChangeRequest::ChangeSeeds { change, confirmed })
        }
    }
}

fn round(stage: &mut Stage<'_>) -> u32 {
    stage.draw.of(&[1, 0, 2, 3, 4, 10, u32::MAX - 1, u32::MAX])
}

fn about_membership(stage: &mut Stage<'_>, kind: usize, n: usize) -> FrameBody {
    match kind {
        12 => {
            let member = Box::new(changes::record(stage));
            let mut timing = TimingOverrides::default();
            if stage.draw.one_in(8) {
                timing.member_timeout = Some(changes::any_span(stage));
            }
            let seeds = datagrams::seeds(stage);
            FrameBody::Join { cluster_name: cast::text(&mut stage.draw), member, timing, seeds }
        }
        13 => FrameBody::JoinRefused { reason: join_refusal(stage) },
        14 => {
            let member = if stage.draw.one_in(4) { stage.id() } else { cast::id_of(n) };
            FrameBody::Request(ChangeRequest::Leave(member))
        }
        _ if stage.draw.one_in(3) => {
            let turn = Token(stage.draw.wide());
            let wanted = Move { role: super::role(stage), turn, to: stage.id() };
            FrameBody::Request(ChangeRequest::MoveRole(wanted))
        }
        _ => {
            let (member, reason) = (stage.id(), cast::long_text(&mut stage.draw));
            let expelled = Expelled { member, reason, by: cast::long_text(&mut stage.draw) };
            FrameBody::Request(ChangeRequest::Remove(expelled))
        }
    }
}

fn join_refusal(stage: &mut Stage<'_>) -> JoinRefusal {
    let text = cast::text(&mut stage.draw);
    match stage.draw.below(10) {
        0 => JoinRefusal::Busy,
        1 => JoinRefusal::Isolated,
        2 => JoinRefusal::NameHeldBySilent(text),
        3 => JoinRefusal::Unreachable(text),
        4 => JoinRefusal::ClusterName(text),
        5 => JoinRefusal::NameInUse(text),
        6 => JoinRefusal::AddressInUse(text),
        7 => JoinRefusal::Record(text),
        8 if stage.draw.one_in(2) => JoinRefusal::SeatTaken(text),
        8 => JoinRefusal::Seeds { joiner: text.clone(), cluster: text },
        _ => JoinRefusal::IdInUse,
    }
}

fn about_agreement(stage: &mut Stage<'_>, kind: usize, n: usize) -> FrameBody {
    let (base, base_digest) = base(stage);
    let ballot = ballot(stage, n);
    match kind {
        16 => FrameBody::RequestPromise { ballot, base, base_digest },
        17 => {
            let mut accepted = None;
            if stage.draw.one_in(2) {
                accepted = Some((self::ballot(stage, n), changes::any_change(stage)));
            }
            FrameBody::Promised { ballot, base, accepted }
        }
        18 => FrameBody::RequestAccept { ballot, change: changes::any_change(stage) },
        19 => FrameBody::Accepted { ballot, base },
        _ => {
            let is_promised = stage.draw.one_in(2);
            let why = if is_promised {
                Refusal::Promised(self::ballot(stage, n))
            } else {
                Refusal::OtherView(base)
            };
            FrameBody::Refused { ballot, base, why }
        }
    }
}

/// A ballot: one of the node's, one that `n` may use, or any.
fn ballot(stage: &mut Stage<'_>, n: usize) -> Ballot {
    let place = stage.node().view().and_then(|view| view.succession_rank(&cast::id_of(n))).unwrap_or(9);
    let place = u32::try_from(place).expect("a small view");
    match stage.draw.below(4) {
        0 => stage.said.ballots.pick(&mut stage.draw).unwrap_or(Ballot { round: 0, place }),
        1 if place == 0 => Ballot { round: 0, place },
        1 | 2 => Ballot { round: round(stage), place },
        _ => Ballot { round: round(stage), place: u32::from(stage.draw.byte()) },
    }
}

/// The number and digest of the node's view, or of another.
fn base(stage: &mut Stage<'_>) -> (ViewId, Digest) {
    let held =
        stage.node().view().map_or_else(|| (ViewId(0), Digest::default()), |view| (view.id(), view.digest()));
    match stage.draw.below(6) {
        4 => (ViewId(stage.draw.number(held.0.0)), held.1),
        5 => (held.0, cast::any_digest(&mut stage.draw)),
        _ => held,
    }
}
