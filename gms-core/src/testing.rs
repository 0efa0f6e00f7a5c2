//! Small builders that tests of several modules share.

use std::cell::Cell;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use crate::config::{HeartbeatRecipients, Timing};
use crate::contacts::Contacts;
use crate::evidence::{Evidence, Reason, Verdict};
use crate::facts::Facts;
use crate::member::{ClusterId, Endpoint, Member, MemberId};
use crate::membership::seed_table;
use crate::message::{Answers, Asked, ClusterInfo, Decided, FrameBody, Head, Membership};
use crate::outbox::{Action, Outbox};
use crate::reach;
use crate::seat_clocks::SeatClocks;
use crate::seeds::{SeedList, SeedName};
use crate::time::{Timestamp, WallClock};
use crate::token::Token;
use crate::view::{Change, Crashed, Founding, View, ViewId};

thread_local! {
    /// How often a member was looked up in a view: a measure of work that needs no clock.
    pub(crate) static LOOK_UPS: Cell<usize> = const { Cell::new(0) };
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

/// The cluster of all tests.
pub(crate) const CLUSTER: ClusterId = ClusterId::from_bytes([0xcc; 16]);

/// Timing of tests: T = 1 s, and a grace long enough for something to happen in it.
pub(crate) fn timing() -> Timing {
    let refused_grace = Duration::from_millis(10);
    Timing { refused_grace, ..Timing::from_member_timeout(Duration::from_secs(1)) }
}

/// The name of test member `n` as a seed.
pub(crate) fn seed(n: u8) -> SeedName {
    SeedName::of_address(addr(n)).expect("an address of tests is usable")
}

/// Test member `n`, which holds the seat of its address.
pub(crate) fn seated(n: u8) -> Member {
    Member { seat: Some(seed(n)), ..member(n) }
}

/// The seed list of test members 0 to `n`.
pub(crate) fn seeds_of(n: u8) -> SeedList {
    SeedList::new((0..n).map(seed)).expect("few seeds")
}

/// The first view of `cluster`, in which all `seats` members hold seats. Member 0 founded it.
pub(crate) fn first_view(cluster: ClusterId, seats: u8, timing: Timing) -> View {
    let (cluster_name, seeds) = ("test".into(), seeds_of(seats));
    let founding = Founding { cluster, cluster_name, timing, epoch: 1_000, seeds, founder: id(0) };
    View::founding(founding, (0..seats).map(seated).collect()).expect("distinct members")
}

/// A view, number 2, of `n` members with this timing. The first `seats` of them hold the seats, the first of all coordinates.
pub(crate) fn view_with(n: u8, seats: u8, timing: Timing) -> View {
    let first = first_view(CLUSTER, seats, timing);
    let joined = (seats..n).map(|n| member(n).into()).collect();
    first.apply(&Change { joined, ..Change::empty(&first, id(0)) }).expect("distinct joiners")
}

/// A view of `n` members that all hold seats.
pub(crate) fn view_of(n: u8) -> View {
    view_with(n, n, timing())
}

/// A view of `n` members of which `seats` hold seats, and whose heartbeats go to `reach` members before them in the ring besides.
pub(crate) fn large_view(n: u8, seats: u8, reach: u16) -> View {
    view_with(n, seats, Timing { heartbeat_recipients: HeartbeatRecipients::Predecessors(reach), ..timing() })
}

/// The view that lets these members go, and the change that makes it.
pub(crate) fn leave(view: &View, ids: &[u8]) -> (Arc<View>, Decided) {
    let change = Change { left: ids.iter().map(|n| id(*n)).collect(), ..Change::empty(view, id(0)) };
    let next = Arc::new(view.apply(&change).expect("they are members"));
    let digest = next.digest();
    (next, Decided { change, digest })
}

/// What test member `n` says about itself: it is in no cluster, and its seeds are members 0 to 2.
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

/// What test member `n` says about itself in a view that it shares with `coordinator`.
pub(crate) fn in_cluster(n: u8, cluster: ClusterId, coordinator: u8, view: u64) -> ClusterInfo {
    let (endpoint, coordinator) = (member(coordinator).endpoint, id(coordinator));
    let membership = Membership { cluster, coordinator, endpoint, view: ViewId(view), isolated: false };
    ClusterInfo { membership: Some(membership), ..stranger(n) }
}

/// The same, without contact to a majority.
pub(crate) fn isolated(mut info: ClusterInfo) -> ClusterInfo {
    info.membership.iter_mut().for_each(|membership| membership.isolated = true);
    info
}

/// `info` as the answer to a question that was asked at this seat `millis` after the origin.
pub(crate) fn answer(info: ClusterInfo, seat: usize, millis: u64) -> ClusterInfo {
    ClusterInfo { asked: seed_table::asked(Timestamp::from_millis(millis), seat), ..info }
}

/// The head of a datagram from member `from` to member `to` that shows `view`.
pub(crate) fn head(from: u8, to: u8, view: &View, number: u64) -> Head {
    Head {
        cluster: CLUSTER.tag(),
        sender: id(from).short(),
        recipient: id(to).short(),
        view: view.id(),
        number,
        ..Head::default()
    }
}

impl Facts {
    /// Those of member `me` in `view`, which it installed at 0.
    pub(crate) fn of(view: View, me: u8) -> Self {
        Self::since(Timestamp::ZERO, view, me)
    }

    /// Those of member `me` in `view`, which it has just installed; it is in contact.
    pub(crate) fn since(now: Timestamp, view: View, me: u8) -> Self {
        let place = view.place(&id(me)).expect("a member");
        let member = Member::clone(&view.members()[place].member);
        let mut facts = Self { isolated: false, ..Self::new(now, member, Arc::new(view)) };
        facts.seat_clocks = SeatClocks::in_sync(&facts.view);
        facts.contacts.expect(reach::senders(&facts.view, place), now);
        facts
    }

    /// Those of a member in contact that is known to have heard `contacts`.
    pub(crate) fn with_contacts(now: Timestamp, me: &Member, view: &Arc<View>, contacts: Contacts) -> Self {
        Self {
            now,
            clock: WallClock::default(),
            seat_clocks: SeatClocks::in_sync(view),
            me: me.clone(),
            view: Arc::clone(view),
            contacts,
            isolated: false,
            regained_at: None,
            hears_majority: false,
            sick: false,
            leaving: false,
            rest_ends: now,
            passed_over: 0,
            doubts_coordinator: false,
        }
    }

    /// They as they are `millis` from the origin.
    pub(crate) const fn at(&mut self, millis: u64) -> &Self {
        self.now = Timestamp::from_millis(millis);
        self
    }

    /// A heartbeat with this number from member `n` is read at `millis`.
    pub(crate) fn hears(&mut self, millis: u64, n: u8, number: u64) {
        let place = self.view.place(&id(n)).expect("a member");
        let head = head(n, 0, &self.view, number);
        self.contacts.handle_datagram(place, &head, Answers::Nothing, Timestamp::from_millis(millis));
    }
}

/// The frames to members that wait in `out`, and nothing else.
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

/// What a final check found, with these members' fences.
pub(crate) fn evidence(verdict: Verdict, fenced_by: &[u8]) -> Arc<Evidence> {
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
        fenced_by: fenced_by.iter().map(|n| id(*n)).collect(),
    })
}

/// The removal of a member after such a check.
pub(crate) fn crash(n: u8, verdict: Verdict, fenced_by: &[u8]) -> Crashed {
    Crashed { member: id(n), evidence: evidence(verdict, fenced_by) }
}
