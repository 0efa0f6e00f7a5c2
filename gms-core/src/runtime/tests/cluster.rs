//! Members that join, leave, die, are cut off and come back.

use std::assert_matches;
use std::sync::Mutex;

use super::*;
use crate::event::ViewChange;
use crate::runtime::{Builder, EventStream, JoinError};
use crate::trace::{TraceSink, TraceStep};

/// Generous: what is waited for takes milliseconds on an idle machine, or a few T.
pub(super) const LONG: Duration = Duration::from_mins(1);
const T: Duration = Duration::from_secs(1);

pub(super) struct Running {
    pub(super) gms: Gms,
    events: EventStream,
}

impl Running {
    pub(super) async fn until<R>(&mut self, mut wanted: impl FnMut(&Event) -> Option<R>) -> R {
        let found = async {
            while let Some(event) = self.events.next().await {
                if let Some(found) = wanted(&event) {
                    return found;
                }
            }
            panic!("the events ended")
        };
        timeout(LONG, found).await.expect("the event comes")
    }

    pub(super) async fn until_view(
        &mut self,
        mut wanted: impl FnMut(&ViewChange) -> bool,
    ) -> Arc<ViewChange> {
        self.until(pick!(Event::ViewInstalled(change) if wanted(change) => Arc::clone(change))).await
    }

    async fn until_size(&mut self, size: usize) {
        self.until_view(|change| change.view.len() == size).await;
    }

    async fn until_rejoined(&mut self) -> Arc<View> {
        self.until(|event| match event {
            Event::Rejoined { view } => Some(Arc::clone(view)),
            Event::Joined { .. } | Event::Stopped { .. } => panic!("{event:?}"),
            _ => None,
        })
        .await
    }

    /// Waits until it may act: R after the cluster was founded.
    pub(super) async fn until_lease(&mut self) {
        self.until(|event| matches!(event, Event::LeaseStarted { .. }).then_some(())).await;
    }

    pub(super) fn id(&self) -> MemberId {
        self.gms.me().id
    }
}

/// Member `n` of a cluster whose only seed is member 0.
pub(super) fn builder(n: u8) -> Builder {
    Gms::builder("test").name(format!("m{n}")).member_timeout(T).join([addr(0).to_string()])
}

pub(super) async fn start(network: &MemoryNetwork, n: u8, builder: Builder) -> Running {
    let (gms, events) = builder.start(network.bind(addr(n))).await.expect("it starts");
    timeout(LONG, gms.joined()).await.expect("it joins in time").expect("it joins");
    Running { gms, events }
}

/// Three seeds.
pub(super) async fn three(network: &MemoryNetwork) -> [Running; 3] {
    three_with(network, T).await
}

async fn three_with(network: &MemoryNetwork, member_timeout: Duration) -> [Running; 3] {
    let seed = |n| {
        let builder = Gms::builder("test").name(format!("m{n}")).member_timeout(member_timeout);
        start(network, n, builder.join_addrs([0, 1, 2].map(addr)))
    };
    let (m0, m1, m2) = tokio::join!(seed(0), seed(1), seed(2));
    let mut members = [m0, m1, m2];
    // Two seeds may bootstrap at once. The loser rejoins, so an earlier view of three has its old id.
    let ids = members.each_ref().map(Running::id);
    for member in &mut members {
        member.until_view(|change| ids.iter().all(|id| change.view.contains(id))).await;
    }
    members
}

/// Reads `events` to their end, and returns the last one.
pub(super) async fn last_event(mut events: EventStream) -> Option<Event> {
    let mut last = None;
    while let Some(event) = events.next().await {
        last = Some(event);
    }
    last
}

#[gms_lab::test]
//= docs/protocol.md#st-7
async fn a_lease_ends_with_leaving() {
    let [mut m0, _m1, _m2] = three(&MemoryNetwork::new()).await;
    assert!(!m0.gms.lease().is_valid() && m0.gms.lease().token() == Token::NONE);
    m0.until_lease().await;
    let lease = m0.gms.lease();
    assert!(lease.is_valid() && lease.remaining() <= T);
    assert_eq!(Some(lease.token()), m0.gms.view().map(|view| view.token()));
    assert_eq!(timeout(LONG, m0.gms.leave()).await, Ok(StopReason::Left));
    timeout(LONG, lease.ended()).await.expect("it ends");
    assert!(!lease.is_valid() && !m0.gms.lease().is_valid());
}

#[gms_lab::test]
async fn a_watch_follows_the_view_until_the_end() {
    let [m0, _m1, m2] = three(&MemoryNetwork::new()).await;
    let mut views = m0.gms.watch_view();
    assert_eq!(*views.borrow_and_update(), m0.gms.view());
    m2.gms.abort();
    timeout(LONG, views.changed()).await.expect("a view follows").expect("the member runs");
    assert_eq!(views.borrow().as_ref().map(|view| view.len()), Some(2));
    timeout(LONG, m0.gms.leave()).await.expect("it leaves");
    let end = async { while views.changed().await.is_ok() {} };
    timeout(LONG, end).await.expect("the watch ends");
    assert_eq!(*views.borrow(), None);
}

#[gms_lab::test]
async fn a_member_that_aborts_is_removed() {
    let [mut m0, mut m1, m2] = three(&MemoryNetwork::new()).await;
    for member in [&mut m0, &mut m1] {
        member.until_lease().await;
    }
    m2.gms.abort();
    assert_eq!(m2.gms.stopped().await, StopReason::Aborted);
    for member in [&mut m0, &mut m1] {
        let change = member.until_view(|change| !change.crashed.is_empty()).await;
        assert_eq!(change.crashed[0].member.name, "m2");
        assert_eq!(change.view.len(), 2);
        assert_eq!(member.gms.state(), State::Member);
    }
    assert_eq!(m0.gms.view().map(|view| view.digest()), m1.gms.view().map(|view| view.digest()));
}

#[gms_lab::test]
async fn one_that_leaves_returns_when_it_is_out() {
    let [mut m0, _m1, m2] = three(&MemoryNetwork::new()).await;
    assert_eq!(timeout(LONG, m2.gms.leave()).await, Ok(StopReason::Left));
    assert_eq!(m2.gms.leave().await, StopReason::Left, "once more is the same");
    assert_eq!(m2.gms.view(), None);
    assert_eq!(m2.gms.status().await, Err(CommandError::Stopped));
    let change = m0.until_view(|change| !change.left.is_empty()).await;
    assert_eq!(change.left[0].name, "m2");
}

#[gms_lab::test]
async fn dropping_the_last_handle_leaves_in_the_background() {
    let network = MemoryNetwork::new();
    let [mut m0, _m1, Running { gms, events }] = three(&network).await;
    let clone = gms.clone();
    drop(gms);
    assert!(clone.status().await.is_ok(), "a clone is left");
    drop(clone);
    let change = m0.until_view(|change| !change.left.is_empty()).await;
    assert_eq!(change.left[0].name, "m2");
    assert_eq!(soon(last_event(events)).await, Some(Event::Stopped { reason: StopReason::Left }));
    assert!(!network.is_bound(addr(2)));
}

#[gms_lab::test]
async fn the_last_member_leaves_too() {
    let m0 = start(&MemoryNetwork::new(), 0, builder(0)).await;
    assert_eq!(timeout(LONG, m0.gms.leave()).await, Ok(StopReason::Left));
}

//= docs/protocol.md#fd-6
#[gms_lab::test]
async fn a_reader_that_never_reads_holds_nobody() {
    let network = MemoryNetwork::new();
    let mut m0 = start(&network, 0, builder(0).event_capacity(2)).await;
    for n in 1..4 {
        let member = start(&network, n, builder(n)).await;
        assert_eq!(timeout(LONG, member.gms.leave()).await, Ok(StopReason::Left));
    }
    let status = m0.gms.status().await.expect("its loop runs");
    // On a slow machine, the startup grace period is over by now.
    assert!(matches!(status.state, State::Resting | State::Member), "{:?}", status.state);
    assert_matches!(m0.events.next().await, Some(Event::Lagged(missed)) if missed >= 5);
}

//= docs/protocol.md#vw-18
#[gms_lab::test]
async fn an_excluded_member_comes_back() {
    let [m0, mut m1, mut m2] = three(&MemoryNetwork::new()).await;
    let before = m2.id();
    m0.gms.remove(before, "test").await.expect("it is a member");
    m2.until(|event| matches!(event, Event::Excluded { .. }).then_some(())).await;
    let view = m2.until_rejoined().await;
    assert_ne!(m2.id(), before);
    assert!(view.contains(&m2.id()) && !view.contains(&before));
    assert_eq!(m2.gms.stats().incarnations, 2);
    let expelled = m1.until_view(|change| !change.expelled.is_empty()).await;
    assert_eq!(expelled.expelled[0].member.name, "m2");
}

#[gms_lab::test]
async fn a_founder_that_is_removed_comes_back() {
    let [mut m0, m1, _m2] = three(&MemoryNetwork::new()).await;
    let cluster = m1.gms.view().expect("it is in a view").cluster();
    m1.gms.remove(m0.id(), "test").await.expect("it is a member");
    assert_eq!(m0.until_rejoined().await.cluster(), cluster);
}

#[gms_lab::test]
async fn without_rejoin_an_excluded_member_stops() {
    let network = MemoryNetwork::new();
    let m0 = start(&network, 0, builder(0)).await;
    let _m1 = start(&network, 1, builder(1)).await;
    let mut m2 = start(&network, 2, builder(2).rejoin(false)).await;
    m0.gms.remove(m2.id(), "test").await.expect("it is a member");
    assert_eq!(timeout(LONG, m2.gms.stopped()).await, Ok(StopReason::Excluded));
    m2.until(|event| matches!(event, Event::Stopped { reason: StopReason::Excluded }).then_some(())).await;
    assert_eq!(m2.gms.state(), State::Excluded);
    assert!(!m2.gms.lease().is_valid());
}

#[gms_lab::test]
async fn a_member_that_was_cut_off_comes_back() {
    let network = MemoryNetwork::new();
    let [mut m0, _m1, mut m2] = three(&network).await;
    m2.until_lease().await;
    let lease = m2.gms.lease();
    for n in [0, 1] {
        network.cut(addr(n), addr(2));
        network.cut(addr(2), addr(n));
    }
    m2.until(|event| matches!(event, Event::Isolated(_)).then_some(())).await;
    assert!(!lease.is_valid() && !m2.gms.lease().is_valid());
    let change = m0.until_view(|change| !change.crashed.is_empty()).await;
    assert_eq!(change.crashed[0].member.name, "m2");
    network.heal();
    m2.until(|event| matches!(event, Event::Rejoined { .. }).then_some(())).await;
    m0.until_size(3).await;
    m2.until_lease().await;
    assert!(m2.gms.lease().token() > lease.token() && !lease.is_valid(), "the old one stays invalid");
}

#[gms_lab::test]
async fn one_whose_seeds_do_not_answer_says_so() {
    let network = MemoryNetwork::new();
    let builder = builder(1).join_timeout(Duration::from_millis(300));
    let (gms, _events) = builder.start(network.bind(addr(1))).await.expect("it starts");
    match timeout(LONG, gms.joined()).await.expect("it gives up") {
        Err(JoinError::Failed(failure)) => assert_eq!(failure.search.answers()[0].0, seed(0)),
        other => panic!("{other:?}"),
    }
    assert_matches!(gms.stopped().await, StopReason::JoinFailed(_));
}

#[gms_lab::test]
async fn commands_name_members_of_the_view() {
    let [m0, _m1, m2] = three(&MemoryNetwork::new()).await;
    assert_eq!(timeout(LONG, m0.gms.check(m2.id())).await, Ok(Ok(Verdict::Alive)));
    assert_eq!(m0.gms.suspect(id(99), "test").await, Err(CommandError::NoSuchMember));
    assert_eq!(m0.gms.remove(id(99), "test").await, Err(CommandError::NoSuchMember));
    assert_eq!(m0.gms.check(id(99)).await, Err(CommandError::NoSuchMember));
    assert_eq!(m0.gms.suspect(m2.id(), "test").await, Ok(()));
}

#[gms_lab::test]
//= docs/protocol.md#st-2
async fn nobody_is_asked_to_remove_a_seed_that_the_majority_needs() {
    let network = MemoryNetwork::new();
    let seed = start(&network, 0, builder(0)).await;
    let m1 = start(&network, 1, builder(1)).await;
    assert_eq!(m1.gms.remove(seed.id(), "test").await, Err(CommandError::Needed));
    assert_eq!(seed.gms.remove(m1.id(), "test").await, Ok(()));
}

//= docs/protocol.md#fd-28
#[gms_lab::test]
async fn one_whose_watchdog_starves_is_removed() {
    // On a busy machine, a healthy member's thread can stand still for T, and would be removed first.
    let [mut m0, _m1, m2] = three_with(&MemoryNetwork::new(), T * 4).await;
    let watchdog = m2.gms.watchdog(Duration::from_millis(50));
    let change = m0.until_view(|change| !change.crashed.is_empty()).await;
    assert_eq!(change.crashed[0].member.name, "m2", "{:?}", change.crashed);
    drop(watchdog);
}

/// The kind of each step, as `Debug` names it.
#[derive(Clone, Default)]
struct Steps(Arc<Mutex<Vec<String>>>);

impl TraceSink for Steps {
    fn record(&mut self, step: TraceStep<'_>) {
        assert!(step.me.name.starts_with('m'));
        let kind = format!("{:?}", step.kind);
        self.0.lock().unwrap().extend(kind.split([' ', '(']).next().map(String::from));
    }
}

#[gms_lab::test]
async fn every_kind_of_step_is_traced_and_counted() {
    let network = MemoryNetwork::new();
    let steps = Steps::default();
    let m0 = start(&network, 0, builder(0).trace(Box::new(steps.clone()))).await;
    let mut m1 = start(&network, 1, builder(1).trace(Box::new(steps.clone()))).await;
    m1.until_size(2).await;
    assert_eq!(timeout(LONG, m0.gms.check(m1.id())).await, Ok(Ok(Verdict::Alive)));
    m1.gms.leave().await;
    m0.gms.leave().await;
    let steps = steps.0.lock().unwrap();
    let messages = ["SentDatagram", "ReceivedDatagram", "SentFrame", "ReceivedFrame"];
    for kind in messages.into_iter().chain(["CheckAsked", "CheckAnswered", "ProbeStarted", "Event"]) {
        assert!(steps.iter().any(|step| step == kind), "{kind}");
    }
    let stats = m0.gms.stats();
    assert!(stats.frames_received.iter().any(|(name, count)| *name == "Join" && *count > 0), "{stats:?}");
    assert!(stats.turns > 0 && stats.events > 0);
    assert_eq!(stats.dropped, []);
}

#[gms_lab::test]
async fn dropped_messages_are_counted_by_cause() {
    use crate::transport::{Outgoing, Transport};
    let network = MemoryNetwork::new();
    let m0 = start(&network, 0, builder(0)).await;
    let stranger = network.bind(addr(9));
    let datagram = |bytes: &'static [u8]| Outgoing { to: addr(0), bytes: bytes.into() };
    // A header whose view begins with a byte that begins no number.
    const ILL_NUMBERED: &[u8] =
        &[1, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 254];
    // A heartbeat, in order, of a cluster of which nothing is known.
    const FOREIGN: &[u8] =
        &[1, 0, 7, 7, 7, 7, 7, 7, 7, 7, 5, 5, 5, 5, 5, 5, 5, 5, 6, 6, 6, 6, 6, 6, 6, 6, 1, 1, 0, 0];
    let mut batch = vec![datagram(&[]), datagram(&[9, 9, 9]), datagram(ILL_NUMBERED), datagram(FOREIGN)];
    stranger.send(&mut batch).await.unwrap();
    // Each answer proves a turn after the arrival.
    while m0.gms.stats().dropped.len() < 4 {
        m0.gms.status().await.expect("its loop runs");
    }
    let mut dropped = m0.gms.stats().dropped;
    dropped.sort_unstable();
    let expected = [("malformed", 1), ("other_cluster", 1), ("truncated", 1), ("unknown_version", 1)];
    assert_eq!(dropped, expected);
    assert_eq!(m0.gms.state(), State::Resting);
}

#[gms_lab::test]
async fn heartbeats_and_requests_are_counted_at_both_ends() {
    let network = MemoryNetwork::new();
    let (m0, m1) = (start(&network, 0, builder(0)).await.gms, start(&network, 1, builder(1)).await.gms);
    let count = |counts: &[(&str, u64)], kind| {
        counts.iter().find(|(name, _)| *name == kind).map_or_default(|it| it.1)
    };
    for kind in ["Heartbeat", "HeartbeatRequest"] {
        let received = || count(&m1.stats().datagrams_received, kind);
        let before = received();
        let arrives = async {
            while received() == before {
                // Each check asks for a heartbeat.
                m0.check(m1.me().id).await.ok();
            }
        };
        timeout(LONG, arrives).await.expect("the count grows");
        assert!(received() <= count(&m0.stats().datagrams_sent, kind), "{kind}");
    }
}
