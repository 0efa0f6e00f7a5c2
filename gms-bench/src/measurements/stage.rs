//! A benchmark fixture: one real protocol node among fake peers.
//!
//! Measuring one member of a large cluster should not require running all the others. A `Node` is
//! GMS's state machine, and does no I/O. So a `Stage` gives it a made-up view, builds the messages
//! that its peers would send, and controls its clock.
//!
//! The node stays connected only while its messages are acknowledged. So each fake heartbeat acks
//! the sequence number of the node's latest datagram to that peer.
//!
//! A *place* is an index in the view. The peer at place 0 is the only *seed* (voter), and therefore
//! the *coordinator* (leader).

use std::net::SocketAddr;
use std::time::Duration;

use gms_core::Timestamp;
use gms_core::config::{Config, HeartbeatRecipients, TimingOverrides};
use gms_core::engine::{Input, Node, Output, Past};
use gms_core::member::{ClusterId, Endpoint, Member, MemberId};
use gms_core::protocol::message::{
    Ack, Answers, Datagram, DatagramBody, Decided, Frame, FrameBody, Header, Installation,
};
use gms_core::seeds::{SeedList, SeedName};
use gms_core::transport::ReplyHandle;
use gms_core::view::{Change, Founding, View};

/// The real node's index in the member list.
pub const ME: usize = 1;

/// The first sequence number of fake heartbeats, as if the sender had run for a day.
///
/// Every number from here up to 2³² encodes to five bytes, so all heartbeats have the same length.
pub const FIRST_NUMBER: u64 = 86_400;

/// One real node, and the state of its fake peers.
#[derive(Debug)]
pub struct Stage {
    /// The real node. Give it input through the methods of `Stage`, or directly.
    pub node: Node,
    /// Its view.
    pub view: View,
    /// The node's clock: the latest time that it was given.
    pub now: Timestamp,
    /// The sequence number of the node's latest datagram to each peer, by place.
    sent: Vec<u64>,
    addresses: Vec<SocketAddr>,
}

impl Stage {
    /// Creates a node that has joined a cluster with these `addresses`. Its own is at place [`ME`].
    ///
    /// Heartbeats go from all members to all, whatever the cluster's size.
    ///
    /// # Panics
    ///
    /// With fewer than three members, or with an address twice.
    pub fn new(addresses: Vec<SocketAddr>, now: Timestamp) -> Self {
        assert!(addresses.len() > 2, "a member watches and is watched");
        let overrides = TimingOverrides {
            heartbeat_recipients: Some(HeartbeatRecipients::All),
            ..TimingOverrides::default()
        };
        let timing = overrides.resolve().expect("the defaults are valid");
        let view = view_of(&addresses, &timing);
        let mut config = Config::new("bench");
        config.seeds = SeedList::new([seed(&addresses)]).expect("one seed");
        let node = Node::new(config, member(ME, addresses[ME]), Past::default(), 1, now)
            .expect("a valid configuration");
        let mut stage = Self { node, view, now, sent: vec![0; addresses.len()], addresses };
        let seed = stage.addresses[0];
        let body = FrameBody::Install(Installation::Whole {
            view: Box::new(stage.view.clone()),
            startup_grace: Duration::ZERO,
        });
        let frame = Frame { header: stage.heartbeat(0, 1).header, body };
        let input = Input::Frame { from: seed, reply: ReplyHandle(1), received_at: now, frame };
        stage.node.step(now, input);
        let mut greeted = Vec::new();
        stage.drain(|to, datagram| greeted.push((to, datagram.header.number)));
        for (to, number) in greeted {
            if let Some(place) = stage.addresses.iter().position(|address| *address == to) {
                stage.note_sent(place, number);
            }
        }
        // The join completes when the seed acknowledges one of the node's datagrams.
        let ack = stage.heartbeat(0, 2);
        stage.receive(0, ack);
        stage.drain(|_, _| {});
        assert_eq!(
            stage.node.view().map(|view| view.len()),
            Some(stage.addresses.len()),
            "the node has the view"
        );
        stage
    }

    /// Creates a stage of `members` members with made-up addresses.
    pub fn of(members: usize) -> Self {
        Self::new((0..members).map(address).collect(), Timestamp::from_millis(1000))
    }

    /// Applies `change` to the view, as if the cluster had agreed on it.
    ///
    /// Returns the coordinator's announcement, with sequence number `number`. Pass it to the node.
    ///
    /// # Panics
    ///
    /// If the change does not fit the view.
    pub fn decide(&mut self, change: Change, number: u64) -> Input {
        self.view = self.view.apply(&change).expect("the change fits");
        let body =
            FrameBody::Install(Installation::Changes(vec![Decided { change, digest: self.view.digest() }]));
        let frame = Frame { header: self.heartbeat(0, number).header, body };
        Input::Frame { from: self.addresses[0], reply: ReplyHandle(number), received_at: self.now, frame }
    }

    /// The members' addresses, by place.
    pub fn addresses(&self) -> &[SocketAddr] {
        &self.addresses
    }

    /// Places of all members but the node.
    pub fn others(&self) -> impl Iterator<Item = usize> + use<> {
        (0..self.addresses.len()).filter(|place| *place != ME)
    }

    /// Builds heartbeat `number` of the peer at `from`. It acks the node's latest datagram.
    pub fn heartbeat(&self, from: usize, number: u64) -> Datagram {
        heartbeat(&self.view, from, number, self.heard_by(from))
    }

    /// Drains the node's outputs, passes the datagrams to `send`, and returns their number.
    pub fn drain(&mut self, mut send: impl FnMut(SocketAddr, &Datagram)) -> usize {
        let mut count = 0;
        while let Some(output) = self.node.next_output() {
            if let Output::Send { to, datagram } = output {
                send(to, &datagram);
                count += 1;
            }
        }
        count
    }

    /// Advances the clock until the node sends its next round of heartbeats. Returns their number.
    pub fn round(&mut self, mut send: impl FnMut(SocketAddr, &Datagram)) -> usize {
        let mut count = 0;
        while count == 0
            && let Some((at, _)) = self.node.poll_timeout()
        {
            self.now = self.now.max(at);
            self.node.step(self.now, Input::Timeout);
            count += self.drain(&mut send);
        }
        count
    }

    /// Records that the node sent datagram `number` to `place`, so that this peer will ack it.
    pub fn note_sent(&mut self, place: usize, number: u64) {
        if let Some(sent) = self.sent.get_mut(place) {
            *sent = number;
        }
    }

    /// The number of the newest datagram that the member at this place heard from the node; 0
    /// before the first.
    pub fn heard_by(&self, place: usize) -> u64 {
        self.sent.get(place).copied().unwrap_or(0)
    }

    /// Advances the clock by a microsecond, and delivers a datagram to the node.
    pub fn receive(&mut self, from: usize, datagram: Datagram) {
        self.now = self.now + Duration::from_micros(1);
        let input = Input::Datagram { from: self.addresses[from], received_at: self.now, datagram };
        self.node.step(self.now, input);
    }

    /// Whether the node has two-way contact with a majority, which shows that it processed
    /// heartbeats.
    pub fn is_connected(&self) -> bool {
        self.node.lease().is_some()
    }
}

/// An address for the member at this place, to which nothing is sent.
pub fn address(place: usize) -> SocketAddr {
    let [.., high, low] = place.to_be_bytes();
    SocketAddr::from(([10, 0, high, low], 7790))
}

/// Creates a member whose id and name are derived from `place`.
pub fn member(place: usize, address: SocketAddr) -> Member {
    let mut bytes = [0; 16];
    // Messages identify a member by its first eight bytes. Scramble those to resemble a random id.
    bytes[..8].copy_from_slice(&(place as u64 + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes());
    Member::new(MemberId::from_bytes(bytes), format!("m{place}"), Endpoint::single(address))
}

/// A view of members at these addresses.
pub fn view_of(addresses: &[SocketAddr], timing: &gms_core::config::Timing) -> View {
    let seed = seed(addresses);
    let mut members: Vec<Member> = addresses.iter().enumerate().map(|(n, at)| member(n, *at)).collect();
    members[0].seat = Some(seed.clone());
    let founding = Founding {
        cluster: ClusterId::from_bytes([9; 16]),
        cluster_name: "bench".into(),
        timing: timing.clone(),
        epoch: 1_000,
        seeds: SeedList::new([seed]).expect("one seed"),
        founder: members[0].id,
    };
    View::founding(founding, members).expect("distinct members")
}

/// The first member, as the only seed.
fn seed(addresses: &[SocketAddr]) -> SeedName {
    SeedName::of_address(addresses[0]).expect("members have usable addresses")
}

/// Builds a heartbeat from the peer at `from` to the node. It acks datagram `acked`, unless that is 0.
pub fn heartbeat(view: &View, from: usize, number: u64, acked: u64) -> Datagram {
    let short = |place: usize| view.members()[place].member.id.short();
    let header = Header {
        cluster: view.cluster().tag(),
        sender: short(from),
        recipient: short(ME),
        view: view.id(),
        number,
        ack: (acked > 0).then_some(Ack { number: acked, age_us: 100_000 }),
        ..Header::default()
    };
    Datagram { header, body: DatagramBody::Heartbeat { answers: Answers::Nothing } }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_staged_node_sends_to_all_and_records_what_it_hears() {
        // In the first rounds the node sends extra datagrams, because its peers are new.
        const WARM_UP: u64 = 3;
        let mut stage = Stage::of(200);
        for number in 0..8 {
            let mut sent = Vec::new();
            let count = stage.round(|to, datagram| sent.push((to, datagram.header.number)));
            assert_eq!(count, 199, "in round {number}");
            for place in stage.others().collect::<Vec<_>>() {
                let number_sent = sent.iter().find(|(to, _)| *to == stage.addresses()[place]).unwrap().1;
                stage.note_sent(place, number_sent);
                let heartbeat = stage.heartbeat(place, FIRST_NUMBER + number);
                stage.receive(place, heartbeat);
            }
            let answers = stage.drain(|_, _| {});
            assert!(number < WARM_UP || answers == 0, "{answers} answers in round {number}");
        }
        assert!(stage.is_connected());
    }
}
