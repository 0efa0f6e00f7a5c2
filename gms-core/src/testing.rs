//! Small builders that tests of several modules share, and the types that most tests need.
//!
//! Test members are numbered from 0. A *seed* is a voting member, and a *seat* is its vote.
//! [`Facts`] is the member state that the protocol's rules read.

use std::cell::Cell;

use crate::config::Config;
use crate::facts::contacts::Contact;
use crate::facts::seat_clocks::SeatClocks;
use crate::membership::seed_table;
use crate::message::codec::{encode_datagram, encode_frame, encode_note};
use crate::view::reach;

pub(crate) use std::net::SocketAddr;
pub(crate) use std::sync::Arc;
pub(crate) use std::time::Duration;

pub(crate) use crate::config::{HeartbeatRecipients, Timing};
pub(crate) use crate::event::Event;
pub(crate) use crate::evidence::{Evidence, Finding, ProbeOutcome, Reason, Verdict};
pub(crate) use crate::facts::Facts;
pub(crate) use crate::facts::contacts::Contacts;
pub(crate) use crate::io::outbox::{Action, Outbox};
pub(crate) use crate::io::{Destination, Output};
pub(crate) use crate::member::{ClusterId, Endpoint, Member, MemberId};
pub(crate) use crate::message::*;
pub(crate) use crate::model::token::Token;
pub(crate) use crate::roles::{Owner, RoleChange, RoleRequest};
pub(crate) use crate::seeds::{SEEDS_MAX, SeedList, SeedName};
pub(crate) use crate::time::{Timestamp, WallClock};
pub(crate) use crate::view::{Change, Crashed, DigestTag, Expelled, Founding, View, ViewId};
pub(crate) use crate::wire::{WireVersion, WireVersions};

thread_local! {
    /// How often a member was looked up in a view: a measure of work that needs no clock.
    pub(crate) static LOOK_UPS: Cell<usize> = const { Cell::new(0) };
}

/// Makes a closure for `find_map` or `filter_map`, which returns `value` if `pattern` matches.
macro_rules! pick {
    ($pattern:pat $(if $guard:expr)? => $value:expr) => {
        |item| match item {
            $pattern $(if $guard)? => Some($value),
            _ => None,
        }
    };
}
pub(crate) use pick;

/// The time `millis` after the start of a test.
pub(crate) fn at(millis: u64) -> Timestamp {
    Timestamp::from_millis(millis)
}

/// The id of test member `n`: ids of different members differ in their first byte.
pub(crate) fn id(n: u8) -> MemberId {
    let mut bytes = [n; 16];
    bytes[15] = 0xff;
    MemberId::from_bytes(bytes)
}

/// The address of test member `n`.
pub(crate) fn addr(n: u8) -> SocketAddr {
    SocketAddr::from(([10, 0, 0, n + 1], 7790))
}

/// Test member `n`, named `m{n}`.
pub(crate) fn member(n: u8) -> Member {
    Member::new(id(n), format!("m{n}"), Endpoint::single(addr(n)))
}

/// Moves a test member to the host of member `host`. Its own number sets its port there.
pub(crate) fn on_host(member: Member, host: u8) -> Member {
    let n = (0..u8::MAX).find(|n| id(*n) == member.id).expect("it is a test member");
    let addr = SocketAddr::new(addr(host).ip(), 7790 + u16::from(n));
    Member { endpoint: Endpoint::single(addr), ..member }
}

/// The cluster of all tests.
pub(crate) const CLUSTER: ClusterId = ClusterId::from_bytes([0xcc; 16]);
/// A second cluster.
pub(crate) const OTHER: ClusterId = ClusterId::from_bytes([0xdd; 16]);

/// The tests' timing: a member timeout of 1 s, and a refusal grace period long enough to act in.
pub(crate) fn timing() -> Timing {
    let refused_grace = Duration::from_millis(10);
    Timing { refused_grace, ..Timing::from_member_timeout(Duration::from_secs(1)) }
}

/// The name of test member `n` as a seed.
pub(crate) fn seed(n: u8) -> SeedName {
    SeedName::of_address(addr(n)).expect("an address of tests is usable")
}

/// The name of a seed that is written as `text`.
pub(crate) fn name(text: &str) -> SeedName {
    SeedName::parse(text).expect("a valid name")
}

/// Test member `n`, which holds the seat of its address.
pub(crate) fn seated(n: u8) -> Member {
    Member { seat: Some(seed(n)), ..member(n) }
}

/// The settings of a member that may found a cluster alone.
pub(crate) fn lone_config() -> Config {
    Config { allows_few_voters: true, ..Config::new("test") }
}

/// The seed list of test members 0 to `n`.
pub(crate) fn seeds_of(n: u8) -> SeedList {
    SeedList::new((0..n).map(seed)).expect("few seeds")
}

/// The terms on which member 0 bootstraps `cluster`, with `seats` voters.
pub(crate) fn terms(cluster: ClusterId, seats: u8, timing: Timing) -> Founding {
    let (cluster_name, seeds) = ("test".into(), seeds_of(seats));
    Founding { cluster, cluster_name, timing, epoch: 1_000, seeds, founder: id(0) }
}

/// The first view on those terms.
pub(crate) fn first_view(cluster: ClusterId, seats: u8, timing: Timing) -> View {
    View::founding(terms(cluster, seats, timing), (0..seats).map(seated).collect()).expect("distinct members")
}

/// View number 2, with `n` members. The first `seats` of them vote, and member 0 is the
/// coordinator.
pub(crate) fn view_with(n: u8, seats: u8, timing: Timing) -> View {
    let first = first_view(CLUSTER, seats, timing);
    let joined = (seats..n).map(|n| member(n).into()).collect();
    first.apply(&Change { joined, ..Change::empty(&first, id(0)) }).expect("distinct joiners")
}

/// A view of `n` members that all hold seats.
pub(crate) fn view_of(n: u8) -> View {
    view_with(n, n, timing())
}

/// A view of `n` members, whose heartbeats go to the `seats` voters and to `reach` ring
/// predecessors.
pub(crate) fn large_view(n: u8, seats: u8, reach: u16) -> View {
    view_with(n, seats, Timing { heartbeat_recipients: HeartbeatRecipients::Predecessors(reach), ..timing() })
}

/// The view after a change by member 0, which `fill` describes.
pub(crate) fn changed(view: &View, fill: impl FnOnce(&mut Change)) -> View {
    let mut change = Change::empty(view, id(0));
    fill(&mut change);
    view.apply(&change).expect("a change of that view")
}

/// The change of `view` by which these members leave.
pub(crate) fn leaving(view: &View, ids: &[u8]) -> Change {
    Change { left: ids.iter().map(|n| id(*n)).collect(), ..Change::empty(view, id(0)) }
}

/// The view after `change`, and the decision that leads to it.
pub(crate) fn decided(view: &View, change: Change) -> (Arc<View>, Decided) {
    let next = Arc::new(view.apply(&change).expect("a change of that view"));
    (Arc::clone(&next), Decided { change, digest: next.digest() })
}

/// The same, if these members leave.
pub(crate) fn leave(view: &View, ids: &[u8]) -> (Arc<View>, Decided) {
    decided(view, leaving(view, ids))
}

/// The discovery response of member `n` while it is in no cluster. Its seeds are members 0 to 2.
pub(crate) fn stranger(n: u8) -> ClusterInfo {
    let seeds = seeds_of(3);
    ClusterInfo {
        cluster_name: "test".into(),
        sender: id(n),
        asked: Asked::default(),
        seat: seeds.seat(&seed(n)).and_then(|seat| u8::try_from(seat).ok()),
        seeds,
        token: Token::NONE,
        unix_us: 0,
        lease_left: Duration::ZERO,
        membership: None,
    }
}

/// The discovery response of member `n` while it is in a cluster with `coordinator`.
pub(crate) fn in_cluster(n: u8, cluster: ClusterId, coordinator: u8, view: u64) -> ClusterInfo {
    let (endpoint, coordinator) = (member(coordinator).endpoint, id(coordinator));
    let membership = Membership { cluster, coordinator, endpoint, view: ViewId(view), isolated: false };
    ClusterInfo { membership: Some(membership), ..stranger(n) }
}

/// Marks the sender of `info` as cut off from the majority.
pub(crate) fn isolated(mut info: ClusterInfo) -> ClusterInfo {
    info.membership.iter_mut().for_each(|membership| membership.isolated = true);
    info
}

/// Makes `info` the response to a request that was sent to seed `seat` at time `millis`.
pub(crate) fn answer(info: ClusterInfo, seat: usize, millis: u64) -> ClusterInfo {
    ClusterInfo { asked: seed_table::asked(Timestamp::from_millis(millis), seat), ..info }
}

/// The response to a discovery request, with the longest numbers and addresses.
pub(crate) fn largest_answer(cluster_name: &str, seeds: &SeedList, asked: Asked) -> Datagram {
    let endpoint = Endpoint::single(SocketAddr::from(([u16::MAX; 8], u16::MAX)));
    let view = ViewId(u64::MAX);
    let info = ClusterInfo {
        cluster_name: cluster_name.into(),
        sender: id(2),
        asked,
        seat: Some(8),
        seeds: seeds.decided_by(Token(u64::MAX)),
        token: Token(u64::MAX),
        unix_us: u64::MAX,
        lease_left: Duration::MAX,
        membership: Some(Membership { cluster: CLUSTER, coordinator: id(1), endpoint, view, isolated: true }),
    };
    Datagram { header: Header { view, ..Header::default() }, body: DatagramBody::Coordinator(Box::new(info)) }
}

/// The header of a datagram from member `from`, which has `view`, to member `to`.
pub(crate) fn header(from: u8, to: u8, view: &View, number: u64) -> Header {
    Header {
        cluster: CLUSTER.tag(),
        sender: id(from).short(),
        recipient: id(to).short(),
        view: view.id(),
        number,
        ..Header::default()
    }
}

pub(crate) fn encoded_datagram(datagram: &Datagram) -> Vec<u8> {
    let mut out = Vec::new();
    encode_datagram(datagram, &mut out).expect("it fits");
    out
}

pub(crate) fn encoded_frame(frame: &Frame) -> Vec<u8> {
    let mut out = Vec::new();
    encode_frame(frame, &mut out).expect("it fits");
    out
}

pub(crate) fn encoded_note(note: &Note) -> Vec<u8> {
    let mut out = Vec::new();
    encode_note(note, &mut out).expect("it fits");
    out
}

/// The ack of datagram `number`, which was sent without delay.
pub(crate) const fn ack(number: u64) -> Option<Ack> {
    Some(Ack { number, age_us: 0 })
}

impl Contacts {
    /// The contacts of a member that installed `view` at `now`.
    pub(crate) fn since(now: Timestamp, view: &View) -> Self {
        let mut contacts = Self::default();
        contacts.install(view, now);
        contacts
    }

    /// Records a member's heartbeat with this header, received at `now`.
    pub(crate) fn hear(&mut self, header: &Header, now: Timestamp) -> Contact {
        let place = self.index_of(header.sender).expect("a member");
        self.handle_datagram(place, header, Answers::Nothing, now)
    }

    /// Records a datagram to member `n` as sent at `now`. Returns its number, for a later ack.
    pub(crate) fn send(&mut self, n: u8, now: Timestamp) -> u64 {
        self.get_mut(&id(n)).expect("a member").next_number(now)
    }
}

impl Facts {
    /// The state of member `me`, which installed `view` at time 0.
    pub(crate) fn of(view: View, me: u8) -> Self {
        Self::since(Timestamp::ZERO, view, me)
    }

    /// The state of member `me`, which has just installed `view` and is not isolated.
    pub(crate) fn since(now: Timestamp, view: View, me: u8) -> Self {
        let place = view.place(&id(me)).expect("a member");
        let member = Member::clone(&view.members()[place].member);
        let mut facts = Self { isolated: false, ..Self::new(now, member, Arc::new(view)) };
        facts.seat_clocks = SeatClocks::in_sync(&facts.view);
        facts.contacts.expect(reach::senders(&facts.view, place), now);
        facts
    }

    /// The state of a member that has these contacts and is not isolated.
    pub(crate) fn with_contacts(now: Timestamp, me: &Member, view: &Arc<View>, contacts: Contacts) -> Self {
        let mut facts = Self::new(now, me.clone(), Arc::clone(view));
        (facts.contacts, facts.isolated) = (contacts, false);
        facts.seat_clocks = SeatClocks::in_sync(view);
        facts
    }

    /// Sets the current time to `millis`.
    pub(crate) const fn at(&mut self, millis: u64) -> &Self {
        self.now = Timestamp::from_millis(millis);
        self
    }

    /// Records a heartbeat with this sequence number from member `n`, received at `millis`.
    pub(crate) fn hears(&mut self, millis: u64, n: u8, number: u64) {
        self.contacts.hear(&header(n, 0, &self.view, number), at(millis));
    }
}

/// Drains the frames (stream messages) in `out`. Panics on any other action.
pub(crate) fn frames(out: &mut Outbox) -> Vec<(MemberId, FrameBody)> {
    let frame = |action| match action {
        Action::Frame { to, body, .. } => (to, body),
        other => panic!("not a frame to a member: {other:?}"),
    };
    out.drain().into_iter().map(frame).collect()
}

/// `body` to each of `members`.
pub(crate) fn to_each(members: &[u8], body: &FrameBody) -> Vec<(MemberId, FrameBody)> {
    members.iter().map(|n| (id(*n), body.clone())).collect()
}

/// The evidence of a final check, for which the members in `removal_votes` have voted.
pub(crate) fn evidence(verdict: Verdict, removal_votes: &[u8]) -> Arc<Evidence> {
    Arc::new(Evidence {
        checker: id(0),
        reason: Reason::Silent,
        accusations: Vec::new(),
        more_accusations: 0,
        silent_for: Duration::from_millis(1_250),
        check_took: Duration::from_millis(250),
        requests_sent: 4,
        probe: None,
        verifiers: Vec::new(),
        verdict,
        removal_votes: removal_votes.iter().map(|n| id(*n)).collect(),
    })
}

/// The removal of a member after such a check.
pub(crate) fn crash(n: u8, verdict: Verdict, removal_votes: &[u8]) -> Crashed {
    Crashed { member: id(n), evidence: evidence(verdict, removal_votes) }
}

/// The removal of member `n` by an operator.
pub(crate) fn expelled(n: u8) -> Expelled {
    Expelled { member: id(n), reason: "test".into(), by: "m1".into() }
}

/// Member `n` of up to 65 536, none of which clashes with a test member.
pub(crate) fn one_of_many(n: u32) -> Member {
    let mut bytes = [9; 16];
    bytes[..4].copy_from_slice(&n.to_be_bytes());
    let [a, b] = u16::try_from(n).expect("few enough").to_be_bytes();
    let endpoint = Endpoint::single(SocketAddr::from(([10, 9, a, b], 7790)));
    Member::new(MemberId::from_bytes(bytes), format!("member-{n}"), endpoint)
}
