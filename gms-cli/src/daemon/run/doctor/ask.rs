//! The network probes of `gms doctor`.
//!
//! It sends each address `FindCoordinator`, the *question* with which a new member looks for its cluster.
//! That changes nothing there. It goes out in a small datagram, in a large one, on a connection and in a
//! burst, so the missing answers reveal a blocked protocol or a small MTU.

use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::try_join_all;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use gms_core::member::MemberId;
use gms_core::protocol::codec::{decode_datagram, decode_frame, encode_datagram, encode_frame};
use gms_core::protocol::message::{
    Asked, ClusterInfo, DATAGRAM_BYTES_MAX, Datagram, DatagramBody, Frame, FrameBody, Header, Installation,
    Zeros,
};
use gms_core::seeds::{Join, Mode, SeedError, SeedList, SeedName};
use gms_core::transport::{Destination, Incoming, Outgoing, SendFailure, Transport};
use gms_core::view::{View, ViewId};
use gms_core::{Timestamp, clock};

/// How long answers may take: twice the longest round trip on earth, and a few lost packets.
pub(super) const PATIENCE: Duration = Duration::from_secs(3);
/// How often a datagram is sent again.
pub(super) const AGAIN: Duration = Duration::from_millis(300);
/// Padding of the small question. A member sends no answer that is longer than the question.
const SMALL_PADDING: usize = 250;
/// Further padding with `--join any:`, whose question lacks the list of voters that the answer has.
const VOTERS_PADDING: usize = 300;
/// What is left out of the largest question for its own fields.
const LENGTHS: usize = 4;
/// Questions in a burst on a connection. They fill whole packets, and so do their answers.
const BURST: usize = 48;
/// The answer echoes the question's timestamp, whose low bits encode the address and the [`Way`].
const TAG_BITS: u32 = 8;
/// The lowest bits of that tag hold the way. The others hold the index of the address.
const WAY_BITS: u32 = 2;

/// What came back from an address.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Heard {
    /// What the process there says about itself.
    pub(super) info: Option<ClusterInfo>,
    /// How far its clock is ahead, in microseconds, give or take half a round trip.
    pub(super) clock_ahead_us: i64,
    /// Whether it answered a small datagram.
    pub(super) small: bool,
    /// Whether it answered one of the largest size.
    pub(super) large: bool,
    /// Whether it answered on a connection.
    pub(super) stream: bool,
    /// Whether it answered a burst on that connection.
    pub(super) burst: bool,
    /// Why there was no connection.
    pub(super) failure: Option<SendFailure>,
}

impl Heard {
    /// Whether nothing came back, not even a refusal.
    pub(super) const fn is_silent(&self) -> bool {
        self.info.is_none() && !self.is_refused()
    }

    pub(super) const fn is_refused(&self) -> bool {
        matches!(self.failure, Some(SendFailure::Refused | SendFailure::Misfit(_)))
    }

    const fn is_complete(&self) -> bool {
        self.is_refused() || self.small && self.large && self.stream && self.burst
    }
}

/// The question, apart from its time.
#[derive(Debug)]
pub(super) struct Question {
    cluster_name: String,
    pub(super) asker: MemberId,
    /// The seeds that this member is given.
    pub(super) seeds: SeedList,
    /// Whether this member shares a cluster with nobody, or does not run.
    pub(super) is_alone: bool,
}

/// The ways in which a process is asked.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Way {
    Small,
    Large,
    Stream,
    /// The last question of a burst.
    Burst,
}

impl Question {
    /// A question about this cluster. Malformed seeds were refused with the flags.
    pub(super) fn new(cluster: &str, join: &[String]) -> Result<Self, SeedError> {
        let seeds = match gms_core::seeds::parse_join(join) {
            Ok(Join::Any(_)) => SeedList::placeholder(),
            _ => SeedList::new(join.iter().filter_map(|seed| SeedName::parse(seed).ok()))?,
        };
        let mut id = [0; 16];
        fastrand::Rng::with_seed(clock::now().as_nanos() ^ u64::from(std::process::id())).fill(&mut id);
        Ok(Self { cluster_name: cluster.to_owned(), asker: MemberId::from_bytes(id), seeds, is_alone: true })
    }

    /// Whether this member has `--join any:`.
    pub(super) fn is_from_replica(&self) -> bool {
        is_automatic(&self.seeds)
    }

    pub(super) fn header(&self) -> Header {
        Header { sender: self.asker.short(), ..Header::default() }
    }

    /// The datagram for the address with this number.
    fn datagram(&self, way: Way, number: usize) -> Bytes {
        let sized = |padding| {
            let body = DatagramBody::FindCoordinator {
                cluster_name: self.cluster_name.clone(),
                asker: self.asker,
                asked: asked(way, number),
                seeds: self.seeds.clone(),
                padding: Zeros(padding),
            };
            let mut bytes = Vec::new();
            // Encoding fails only for an oversized datagram, and the padding stays within the limit.
            drop(encode_datagram(&Datagram { header: self.header(), body }, &mut bytes));
            bytes
        };
        match way {
            Way::Large => sized(DATAGRAM_BYTES_MAX - sized(0).len() - LENGTHS).into(),
            _ if self.is_from_replica() => sized(SMALL_PADDING + VOTERS_PADDING).into(),
            _ => sized(SMALL_PADDING).into(),
        }
    }

    fn frame(&self, way: Way, number: usize) -> Bytes {
        let body = FrameBody::FindCoordinator {
            cluster_name: self.cluster_name.clone(),
            asker: self.asker,
            asked: asked(way, number),
            seeds: self.seeds.clone(),
        };
        let mut bytes = Vec::new();
        drop(encode_frame(&Frame { header: self.header(), body }, &mut bytes));
        bytes.into()
    }
}

/// Whether this is a list of replicas, which choose their own voters.
pub(super) fn is_automatic(list: &SeedList) -> bool {
    list.mode() != Mode::Fixed
}

/// The current time, with its low bits replaced by the tag.
fn asked(way: Way, number: usize) -> Asked {
    let tag = (number as u64) << WAY_BITS | way as u64;
    Asked(clock::now().as_nanos() >> TAG_BITS << TAG_BITS | tag)
}

/// Asks at all addresses, and returns what each answered.
pub(super) async fn ask(transport: &dyn Transport, question: &Question, to: &[SocketAddr]) -> Vec<Heard> {
    let mut heard = vec![Heard::default(); to.len()];
    // Sends `count` questions on the connection to address `n`, and tags the final one as `last`.
    let send_frames = async |n: usize, count: usize, last: Way| {
        let frame = |i| question.frame(if i == count { last } else { Way::Stream }, n);
        let sends =
            (1..=count).map(|i| transport.send_frame(Destination::Address(to[n]), frame(i), PATIENCE));
        (n, try_join_all(sends).await.err())
    };
    let mut awaiting_burst: Vec<usize> = (0..to.len()).collect();
    let mut frames: FuturesUnordered<_> =
        awaiting_burst.iter().map(|n| send_frames(*n, 1, Way::Stream)).collect();
    let mut again = tokio::time::interval(AGAIN);
    let end = tokio::time::sleep(PATIENCE);
    tokio::pin!(end);
    let mut incoming = Vec::new();
    while !heard.iter().all(Heard::is_complete) {
        tokio::select! {
            Some((n, failure)) = frames.next() => heard[n].failure = heard[n].failure.or(failure),
            _ = again.tick() => {
                let datagram = |way| move |n: usize| Outgoing { to: to[n], bytes: question.datagram(way, n) };
                let both = (0..to.len()).map(datagram(Way::Small)).chain((0..to.len()).map(datagram(Way::Large)));
                // A datagram that can't be sent gets no answer, and the report says that.
                drop(transport.send(&mut both.collect()).await);
            }
            received = transport.receive(&mut incoming) => {
                if received.is_err() {
                    break;
                }
                incoming.drain(..).for_each(|it| record_answer(&mut heard, to, it));
                // A burst waits for the first answer, which could get lost in a large packet with it.
                for n in awaiting_burst.extract_if(.., |n| heard[*n].stream) {
                    frames.push(send_frames(n, BURST, Way::Burst));
                    end.as_mut().reset(tokio::time::Instant::now() + PATIENCE);
                }
            }
            () = &mut end => break,
        }
    }
    heard
}

/// Asks the member that has answered `info` for its view.
pub(super) async fn ask_for_view(
    transport: &dyn Transport,
    question: &Question,
    at: SocketAddr,
    info: &ClusterInfo,
) -> Option<View> {
    let cluster = info.membership.as_ref()?.cluster.tag();
    let header = Header { cluster, recipient: info.sender.short(), ..question.header() };
    let mut request = Vec::new();
    encode_frame(&Frame { header, body: FrameBody::ViewRequest { held: ViewId::NONE } }, &mut request)
        .ok()?;
    let view_in = |incoming| {
        let Incoming::Frame { bytes, .. } = incoming else { return None };
        match decode_frame(&bytes).ok()?.body {
            FrameBody::Install(Installation::Whole { view, .. }) if view.is_plausible() => Some(*view),
            _ => None,
        }
    };
    let answer = async {
        transport.send_frame(Destination::Address(at), request.into(), PATIENCE).await.ok()?;
        loop {
            let mut incoming = Vec::new();
            transport.receive(&mut incoming).await.ok()?;
            if let Some(view) = incoming.into_iter().find_map(view_in) {
                return Some(view);
            }
        }
    };
    tokio::time::timeout(PATIENCE, answer).await.ok()?
}

/// Records an answer in the entry of `heard` for the address that was asked.
fn record_answer(heard: &mut [Heard], to: &[SocketAddr], incoming: Incoming) {
    let info = match &incoming {
        Incoming::Misfit { at, misfit } => {
            let asked_there = heard.iter_mut().zip(to).filter(|(_, to)| *to == at);
            return asked_there.for_each(|(heard, _)| heard.failure = Some(SendFailure::Misfit(*misfit)));
        }
        Incoming::Datagram { bytes, .. } => match decode_datagram(bytes) {
            Ok(Datagram { body: DatagramBody::Coordinator(info), .. }) => *info,
            _ => return,
        },
        Incoming::Frame { bytes, .. } => match decode_frame(bytes) {
            Ok(Frame { body: FrameBody::Coordinator(info), .. }) => info,
            _ => return,
        },
        _ => return,
    };
    let tag = info.asked.0 & ((1 << TAG_BITS) - 1);
    let Some(heard) = heard.get_mut((tag >> WAY_BITS) as usize) else { return };
    let took = clock::now().since(Timestamp::from_nanos(info.asked.0));
    let now = jiff::Timestamp::now().as_microsecond();
    let there = i64::try_from(info.unix_us).unwrap_or(now);
    heard.clock_ahead_us = there - now + i64::try_from(took.as_micros() / 2).unwrap_or_default();
    match tag & ((1 << WAY_BITS) - 1) {
        tag if tag == Way::Small as u64 => heard.small = true,
        tag if tag == Way::Large as u64 => heard.large = true,
        tag if tag == Way::Stream as u64 => heard.stream = true,
        _ => heard.burst = true,
    }
    heard.info = Some(info);
}
