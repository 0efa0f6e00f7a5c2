//! Plain membership: tags, and the streams that add up to the view.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};

use futures_core::Stream;
use proptest::prelude::*;
use tokio::sync::watch;

use super::cluster::{builder, start};
use super::*;
use crate::event::{ExclusionCause, ViewChange};
use crate::followers::list::{Departure, MemberList};
use crate::followers::serving::Service;
use crate::member::HEALTH_TAG;
use crate::member::services::NamedService;
use crate::member::{RecordFault, ServiceFault};
use crate::runtime::streams::events::EventSink;
use crate::runtime::{EventStream, MemberChange, MemberStream, ServingStream};
use crate::transport::Transport;

impl MemberList {
    pub(super) fn follow(&mut self, view: Option<&Arc<View>>, state: State) -> bool {
        self.take(clock::now(), view, state, &Arc::clone(&self.shown))
    }

    pub(super) fn set_quiet(&mut self, member: MemberId, is_quiet: bool) {
        let mut shown = Arc::clone(&self.shown);
        let quiet = &mut Arc::make_mut(&mut shown).quiet;
        quiet.retain(|id| *id != member);
        quiet.extend(is_quiet.then_some(member));
        // This state leaves the list as stale or current as it was.
        self.take(clock::now(), self.view.clone().as_ref(), State::Resting, &shown);
    }
}

#[derive(Clone, Debug)]
enum Step {
    /// Joins, or restarts under a new id.
    Start(u8),
    Leave(u8),
    Tag(u8, u8),
    Exclude,
    Rejoin,
    Found,
    OtherEvent,
    Subscribe,
    Read(usize),
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        4 => (1..8_u8).prop_map(Step::Start),
        2 => (1..8_u8).prop_map(Step::Leave),
        2 => (0..8_u8, 0..3_u8).prop_map(|(n, value)| Step::Tag(n, value)),
        1 => Just(Step::Exclude),
        3 => Just(Step::Rejoin),
        1 => Just(Step::Found),
        4 => Just(Step::OtherEvent),
        1 => Just(Step::Subscribe),
        3 => (1..12_usize).prop_map(Step::Read),
    ]
}

/// Keeps one list from each stream. They go by name, which needs removals to come first.
struct Reader {
    events: EventStream,
    changes: MemberStream,
    ids: BTreeMap<String, MemberId>,
    records: BTreeMap<String, Arc<Member>>,
}

fn ready<S: Stream + Unpin>(stream: &mut S) -> impl Iterator<Item = S::Item> {
    std::iter::from_fn(move || {
        match Pin::new(&mut *stream).poll_next(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(item) => item,
            Poll::Pending => None,
        }
    })
}

fn ids(view: Option<&View>) -> BTreeMap<String, MemberId> {
    view.into_iter().flat_map(View::records).map(|it| (it.name.clone(), it.id)).collect()
}

impl Reader {
    fn read(&mut self, most: usize) {
        for event in ready(&mut self.events).take(most) {
            let Event::ViewInstalled(change) = event else { continue };
            change.departed().for_each(|it| assert_eq!(self.ids.remove(&it.name), Some(it.id)));
            self.ids.extend(change.joined.iter().map(|it| (it.name.clone(), it.id)));
            assert_eq!(self.ids, ids(Some(&change.view)));
        }
        for change in ready(&mut self.changes).take(most) {
            match change {
                MemberChange::Added(it) => assert_eq!(self.records.insert(it.name.clone(), it), None),
                MemberChange::Removed(it) => assert_eq!(self.records.remove(&it.name).unwrap().id, it.id),
                MemberChange::Updated(it) => {
                    let old = self.records.insert(it.name.clone(), Arc::clone(&it)).unwrap();
                    assert!(old.id == it.id && old.tags != it.tags);
                }
                other => panic!("{other:?} without an isolation"),
            }
        }
    }
}

/// Publishes a cluster's views as the driver does.
struct Publisher {
    cluster: Arc<View>,
    installed: Option<Arc<View>>,
    views: watch::Sender<MemberList>,
    sink: EventSink,
    readers: Vec<Reader>,
}

impl Publisher {
    fn take(&mut self, step: Step, fresh: u8) {
        let (old, is_in) = (Arc::clone(&self.cluster), self.views.borrow().view.is_some());
        let named = |n: u8| old.by_name(&format!("m{n}"));
        let mut change = Change::empty(&old, id(0));
        match step {
            Step::Start(n) => {
                change.left.extend(named(n).map(|it| it.id));
                change.joined.push(Member { id: id(fresh), ..member(n) }.into());
            }
            Step::Leave(n) => change.left.extend(named(n).map(|it| it.id)),
            Step::Tag(n, value) => change.updated.extend(named(n).map(|it| {
                let tags = vec![("k".into(), value.to_string())];
                Arc::new(Member { tags, version: it.version + 1, ..it.clone() })
            })),
            Step::Exclude => self.views.send_modify(|list| list.view = None),
            Step::Found => {
                self.views.send_modify(|list| list.view = None);
                self.cluster = Arc::new(first_view(ClusterId::from_bytes([fresh; 16]), 1, timing()));
            }
            Step::Rejoin if is_in => {}
            Step::Rejoin => {
                self.sink.publish(Event::Rejoined { view: Arc::clone(&old) });
                self.install(ViewChange::first(&old));
            }
            Step::OtherEvent => self.sink.publish(Event::LeaseStarted { token: Token::NONE }),
            Step::Subscribe => self.readers.push(Reader {
                events: self.sink.subscriptions().subscribe(),
                changes: MemberStream::new(self.views.subscribe()),
                ids: ids(self.installed.as_deref()),
                records: BTreeMap::new(),
            }),
            Step::Read(most) => self.readers.iter_mut().for_each(|reader| reader.read(most)),
        }
        if !change.is_empty() {
            self.cluster = Arc::new(old.apply(&change).unwrap());
            if is_in {
                self.install(ViewChange::between(&old, &self.cluster, Some(&change)));
            }
        }
    }

    fn install(&mut self, change: ViewChange) {
        self.installed = Some(Arc::clone(&change.view));
        self.views.send_modify(|list| list.view = self.installed.clone());
        self.sink.publish(Event::ViewInstalled(Arc::new(change)));
    }
}

proptest! {
    #[test]
    fn both_streams_add_up_to_the_view(size in 1..100_u8, steps in prop::collection::vec(step(), 0..60)) {
        let (cluster, views) = (Arc::new(view_with(size, 1, timing())), watch::Sender::default());
        let sink = EventSink::new("m0", 4);
        let mut publisher = Publisher { cluster, installed: None, views, sink, readers: Vec::new() };
        for (step, fresh) in [Step::Subscribe, Step::Rejoin].into_iter().chain(steps).zip(100..) {
            publisher.take(step, fresh);
        }
        let view = publisher.views.borrow().view.clone();
        let records = view.iter().flat_map(|view| view.records());
        let expected: BTreeMap<_, _> = records.map(|it| (it.id, &it.tags)).collect();
        for reader in &mut publisher.readers {
            reader.read(usize::MAX);
            assert_eq!(reader.ids, ids(publisher.installed.as_deref()));
            assert_eq!(reader.records.values().map(|it| (it.id, &it.tags)).collect::<BTreeMap<_, _>>(), expected);
        }
    }
}

#[gms_lab::test]
async fn changes_of_tags_build_on_each_other() {
    let [m0, mut m1, _m2] = three(&MemoryNetwork::new()).await;
    m1.until_lease().await;
    let gms = m1.gms.clone();
    // All three are queued before a view can show the first.
    let results = tokio::join!(gms.set_tag("a", "1"), gms.set_tag("b", "2"), gms.set_tag("c", "3"));
    assert_eq!(results, (Ok(()), Ok(()), Ok(())));
    gms.remove_tag("b").await.unwrap();
    let too_many = (0..16).map(|n| (n.to_string(), String::new())).collect();
    let refusal = CommandError::Record(RecordFault::Tags);
    assert_eq!(gms.change_tags(too_many, vec!["c".into()]).await.unwrap_err(), refusal);
    assert_eq!(gms.set_tag("", "1").await.unwrap_err(), refusal);
    let ambiguous = CommandError::Record(RecordFault::AmbiguousTags);
    let twice = ["1", "2"].map(|value| ("d".to_owned(), value.to_owned()));
    assert_eq!(gms.set_tags(twice.into()).await.unwrap_err(), ambiguous);
    assert!(builder(3).tag("d", "1").tag("d", "2").check().is_err());
    let json = r#"{"a":1,"url":"/x?y=1"}"#;
    assert!(builder(3).tag("d", json).check().is_ok());
    gms.set_tag("a", json).await.unwrap();
    gms.set_tag("a", "4").await.unwrap();
    m1.until_view(|change| change.view.by_name("m1").unwrap().tag("a") == Some("4")).await;
    let expected = [("a", "4"), ("c", "3")].map(|(key, value)| (key.to_owned(), value.to_owned()));
    assert_eq!(gms.me().tags, expected);

    let before = m1.id();
    m0.gms.remove(before, "test").await.unwrap();
    let change = m1.until_view(|change| !change.view.contains(&before)).await;
    assert_eq!(gms.me().tags, expected);
    assert!(change.departed().any(|it| it.id == before));
}

#[gms_lab::test]
async fn new_tags_keep_the_reported_health() {
    async fn replace(gms: &Gms, key: &str, value: &str) -> Service {
        gms.set_tags(vec![(key.into(), value.into())]).await.unwrap();
        until(gms, |view| view.coordinator().tag(key) == Some(value)).await;
        Service::of_check(&gms.me())
    }
    let networks = [MemoryNetwork::new(), MemoryNetwork::new()];
    let checked = start(&networks[0], 0, builder(0).reports_health()).await.gms;
    assert_eq!(replace(&checked, "a", "1").await, Service::Unchecked);
    checked.set_health(false).await.unwrap();
    assert_eq!(replace(&checked, "b", "2").await, Service::Failing);
    assert_eq!(checked.me().tag("a"), None);
    assert_eq!(replace(&checked, HEALTH_TAG, "passing").await, Service::Serving);
    checked.set_tags((0..16).map(|n| (n.to_string(), String::new())).collect()).await.unwrap();

    let manual = start(&networks[1], 0, builder(0).tag(HEALTH_TAG, "failing")).await.gms;
    assert_eq!(replace(&manual, "a", "1").await, Service::Serving);
}

#[gms_lab::test]
async fn the_member_stream_ends_with_an_empty_list() {
    let transport: Box<dyn Transport> = Box::new(MemoryNetwork::new().bind(addr(0)));
    let builder = Gms::builder("test").join_addrs([addr(0)]).advertise(addr(0).into());
    let (gms, _events) = builder.start(transport).await.unwrap();
    timeout(LONG, gms.joined()).await.unwrap().unwrap();
    let (me, mut changes) = (gms.me(), gms.watch_members());
    assert_eq!(timeout(LONG, changes.next()).await, Ok(Some(MemberChange::Added(Arc::clone(&me)))));
    gms.abort();
    assert_eq!(timeout(LONG, changes.next()).await, Ok(Some(MemberChange::Removed(Arc::clone(&me)))));
    assert_eq!(changes.departure(&me), Departure::NotInCluster);
    assert_eq!(timeout(LONG, changes.next()).await, Ok(None));
}

/// Reads on until `pick` returns a value.
async fn read_until<T>(changes: &mut MemberStream, pick: impl Fn(MemberChange) -> Option<T>) -> T {
    loop {
        if let Some(found) = pick(timeout(LONG, changes.next()).await.unwrap().unwrap()) {
            return found;
        }
    }
}

#[gms_lab::test]
async fn tags_wait_until_the_member_can_publish() {
    let network = MemoryNetwork::new();
    let (gms, _events) = builder(1).start(network.bind(addr(1))).await.unwrap();
    gms.set_tags(vec![("early".into(), "1".into())]).await.unwrap();
    gms.set_tag("joining", "1").await.unwrap();
    let m0 = start(&network, 0, builder(0)).await;
    let has_tags = |view: &View, count| view.by_name("m1").is_some_and(|m1| m1.tags.len() == count);
    until(&m0.gms, |view| has_tags(view, 2)).await;

    network.isolate(&[addr(1)]);
    read_until(&mut gms.watch_members(), |change| (change == MemberChange::Stale).then_some(())).await;
    gms.set_tag("isolated", "1").await.unwrap();
    network.heal();
    until(&m0.gms, |view| has_tags(view, 3)).await;
}

#[gms_lab::test]
async fn the_list_is_stale_without_a_majority() {
    let network = MemoryNetwork::new();
    let [m0, _m1, _m2] = three(&network).await;
    let mut changes = m0.gms.watch_members();
    network.isolate(&[addr(0)]);
    read_until(&mut changes, |change| (change == MemberChange::Stale).then_some(())).await;
    assert_eq!(m0.gms.state(), State::Isolated);
    network.heal();
    read_until(&mut changes, |change| (change == MemberChange::Current).then_some(())).await;
}

#[gms_lab::test]
async fn a_slow_reader_learns_why_members_went() {
    let network = MemoryNetwork::new();
    let mut members = Vec::new();
    for n in 0..4 {
        members.push(start(&network, n, builder(n).rejoin(false)).await.gms);
    }
    let (mut changes, mut views) = (members[0].watch_members(), members[0].watch_view());
    read_until(&mut changes, pick!(MemberChange::Added(it) if it.name == "m3" => ())).await;
    members[1].leave().await;
    members[2].abort();
    members[0].remove(members[3].me().id, "too old").await.unwrap();
    timeout(LONG, views.wait_for(|view| view.as_ref().unwrap().len() == 1)).await.unwrap().unwrap();
    for _ in 1..4 {
        let member = read_until(&mut changes, pick!(MemberChange::Removed(it) => it)).await;
        match (member.name.as_str(), changes.departure(&member)) {
            ("m1", Departure::Left) | ("m2", Departure::Crashed(_)) => {}
            ("m3", Departure::Expelled(reason)) => assert_eq!(reason, "too old"),
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn a_kept_list_outlasts_a_new_cluster() {
    let lists = watch::Sender::<MemberList>::default();
    let mut kept = MemberStream::new(lists.subscribe()).keep_last();
    let mut publish = |size: Option<u8>, state| {
        let view = size.map(|size| Arc::new(view_with(size, 1, timing())));
        lists.send_if_modified(|list| list.follow(view.as_ref(), state));
        ready(&mut kept).collect::<Vec<_>>()
    };
    assert_eq!(publish(Some(4), State::Resting).len(), 4);
    assert_eq!(publish(None, State::Joining), [MemberChange::Stale]);
    assert_eq!(publish(Some(2), State::Resting), []);
    let back = publish(Some(3), State::Member);
    assert!(
        matches!(&back[..], [MemberChange::Removed(it), MemberChange::Current] if it.name == "m3"),
        "{back:?}"
    );
    assert_eq!(publish(None, State::Leaving), [MemberChange::Stale]);
}

#[gms_lab::test]
async fn an_excluded_members_list_turns_stale_first() {
    let [m0, mut m1, _m2] = three(&MemoryNetwork::new()).await;
    m1.until_lease().await;
    let mut changes = m1.gms.watch_members();
    read_until(&mut changes, pick!(MemberChange::Added(_) => ())).await;
    m0.gms.remove(m1.id(), "test").await.unwrap();
    let first = read_until(&mut changes, |it| (!matches!(it, MemberChange::Added(_))).then_some(it)).await;
    assert_eq!(first, MemberChange::Stale);
    read_until(&mut changes, |change| (change == MemberChange::Current).then_some(())).await;
}

#[test]
fn an_event_prints_as_one_line() {
    let old = view_with(3, 1, timing());
    let (new, decided) = leave(&old, &[2]);
    let event = Event::ViewInstalled(Arc::new(ViewChange::between(&old, &new, Some(&decided.change))));
    assert_eq!(event.to_string(), "view 3: m0, m1 (coordinator m0); left: m2");
    let cause = ExclusionCause::Expelled { reason: "it's\n\u{1b}".into(), by: "é".into() };
    let event = Event::Excluded { view: new.id(), cause };
    assert_eq!(event.to_string(), r"an operator at é removed this member (it's\n\u{1b})");
}

#[test]
fn only_streams_that_ask_report_quiet_members() {
    let (lists, view) = (watch::Sender::<MemberList>::default(), Arc::new(view_with(3, 1, timing())));
    let record = |n| Arc::clone(view.record(&id(n)).unwrap());
    lists.send_if_modified(|list| list.follow(Some(&view), State::Member));
    lists.send_modify(|list| list.set_quiet(id(1), true));
    let mut plain = MemberStream::new(lists.subscribe());
    assert_eq!(ready(&mut plain).count(), 3);
    let mut changes = plain.with_quiet();
    lists.send_modify(|list| list.set_quiet(id(2), true));
    assert_eq!(ready(&mut changes).collect::<Vec<_>>(), [1, 2].map(|n| MemberChange::Quiet(record(n))));
    lists.send_modify(|list| list.set_quiet(id(1), false));
    lists.send_if_modified(|list| list.follow(Some(&leave(&view, &[2]).0), State::Member));
    let expected = [MemberChange::Removed(record(2)), MemberChange::HeardAgain(record(1))];
    assert_eq!(ready(&mut changes).collect::<Vec<_>>(), expected);
    assert!(lists.borrow().quiet.is_empty());
}

//= docs/protocol.md#fd-44
#[test]
fn only_readers_of_services_learn_of_a_leaver() {
    let (lists, view) = (watch::Sender::<MemberList>::default(), Arc::new(view_with(3, 1, timing())));
    let mut plain = MemberStream::new(lists.subscribe()).with_quiet();
    let mut asking = MemberStream::new(lists.subscribe()).keep_last().with_leavers();
    let mut serving = ServingStream::new(lists.subscribe(), Vec::new());
    let mut show = |leaving, state| {
        let shown = Arc::new(crate::followers::Shown { leaving, ..Default::default() });
        lists.send_if_modified(|list| list.take(clock::now(), Some(&view), state, &shown));
        let sizes = Vec::from_iter(ready(&mut serving).map(|it| it.members.len()));
        (ready(&mut plain).count(), Vec::from_iter(ready(&mut asking)), sizes)
    };
    show(vec![], State::Member);
    let update = || vec![MemberChange::Updated(Arc::clone(view.record(&id(1)).unwrap()))];
    assert_eq!(show(vec![id(1)], State::Member), (0, update(), vec![2]));
    show(vec![id(1)], State::Isolated);
    assert_eq!(show(vec![], State::Isolated), (0, update(), vec![3]));
}

#[test]
fn a_kept_list_gets_warnings_without_a_majority() {
    let (lists, view) = (watch::Sender::<MemberList>::default(), Arc::new(view_with(3, 1, timing())));
    let mut kept = MemberStream::new(lists.subscribe()).keep_last().with_quiet();
    let mut serving = ServingStream::new(lists.subscribe(), Vec::new());
    let mut sizes = || Vec::from_iter(ready(&mut serving).map(|it| (it.members.len(), it.warning.is_some())));
    assert_eq!(sizes(), []);
    lists.send_if_modified(|list| list.follow(Some(&view), State::Member));
    assert_eq!((ready(&mut kept).count(), sizes()), (3, vec![(3, false)]));
    lists.send_if_modified(|list| list.follow(Some(&view), State::Isolated));
    lists.send_modify(|list| list.set_quiet(id(1), true));
    let warning = MemberChange::Quiet(Arc::clone(view.record(&id(1)).unwrap()));
    assert_eq!(ready(&mut kept).collect::<Vec<_>>(), [MemberChange::Stale, warning]);
    assert_eq!(sizes(), [(2, true)]);
    lists.send_if_modified(|list| list.follow(None, State::Joining));
    assert_eq!((ready(&mut kept).count(), sizes()), (0, vec![]), "a rejoin withdraws no warning");
}

#[gms_lab::test]
async fn an_embedded_service_serves_once_it_passes() {
    let builder = builder(0).tag("service", "web").reports_health();
    let web = start(&MemoryNetwork::new(), 0, builder).await.gms;
    let [mut lists, shared] = [(); 2].map(|()| web.watch_serving(&[("service", "web")]));
    // A stall of the machine can add lists that differ only in their warning.
    let mut reach = async |size: usize, why: &str| loop {
        let list = timeout(LONG, lists.next()).await.unwrap().unwrap();
        if list.members.len() == size && list.warning.unwrap_or_default().contains(why) {
            break shared.current().members.len();
        }
    };
    assert_eq!(reach(0, "starting").await, 0);
    web.set_health(true).await.unwrap();
    assert_eq!(reach(1, "").await, 1);
    web.set_health(false).await.unwrap();
    assert_eq!(reach(1, "failing").await, 1);
    web.drain().await.unwrap();
    assert_eq!(reach(0, "").await, 0);
    web.leave().await;
    while timeout(LONG, lists.next()).await.unwrap().is_some() {}
}

#[gms_lab::test]
async fn an_embedded_member_reports_each_named_service() {
    let web = NamedService::new("web").port(8080).reports_health();
    let builder = builder(0).service(web.clone()).service(NamedService::new("cache").port(6379));
    let gms = start(&MemoryNetwork::new(), 0, builder).await.gms;
    let ports = async |service: &str, wanted: &[u16]| {
        let mut lists = gms.watch_serving(&[("service", service)]);
        let port = |member: &Arc<Member>| member.service_addr().unwrap().port();
        while !timeout(LONG, lists.next())
            .await
            .unwrap()
            .unwrap()
            .members
            .iter()
            .map(port)
            .eq(wanted.to_vec())
        {}
    };
    ports("cache", &[6379]).await;
    assert_eq!(gms.watch_serving(&[("service", "web")]).current().members.len(), 0);
    gms.set_service_health("web", true).await.unwrap();
    // Neither new tags nor the same declaration undo a report.
    gms.set_tags(vec![("zone".into(), "a".into())]).await.unwrap();
    gms.set_services(vec![web, NamedService::new("api").port(9000)]).await.unwrap();
    ports("api", &[9000]).await;
    ports("web", &[8080]).await;
    assert_eq!(gms.watch_serving(&[("service", "cache")]).current().members.len(), 0);
    let unknown = CommandError::Record(RecordFault::Service(ServiceFault::Unknown));
    assert_eq!(gms.set_service_health("cache", true).await, Err(unknown));
}
