//! Plain membership: tags, and the streams that add up to the view.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use futures_core::Stream;
use proptest::prelude::*;
use tokio::sync::watch;
use tokio::time::timeout;

use super::cluster::{LONG, three};
use crate::event::{Event, ExclusionCause, ViewChange};
use crate::member::{ClusterId, Member, MemberId, RecordFault};
use crate::runtime::events::EventSink;
use crate::runtime::{CommandError, EventStream, Gms, MemberChange, MemberStream};
use crate::testing::{addr, first_view, id, leave, member, timing, view_with};
use crate::token::Token;
use crate::transport::Transport;
use crate::transport::memory::MemoryNetwork;
use crate::view::{Change, View};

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
            }
        }
    }
}

/// Publishes a cluster's views as the driver does.
struct Publisher {
    cluster: Arc<View>,
    installed: Option<Arc<View>>,
    views: watch::Sender<Option<Arc<View>>>,
    sink: EventSink,
    readers: Vec<Reader>,
}

impl Publisher {
    fn take(&mut self, step: Step, fresh: u8) {
        let (old, is_in) = (Arc::clone(&self.cluster), self.views.borrow().is_some());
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
            Step::Exclude => drop(self.views.send_replace(None)),
            Step::Found => {
                self.views.send_replace(None);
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
        self.views.send_replace(self.installed.clone());
        self.sink.publish(Event::ViewInstalled(Arc::new(change)));
    }
}

proptest! {
    #[test]
    fn both_streams_add_up_to_the_view(size in 1..100_u8, steps in prop::collection::vec(step(), 0..60)) {
        let (cluster, views) = (Arc::new(view_with(size, 1, timing())), watch::Sender::new(None));
        let sink = EventSink::new("m0", 4);
        let mut publisher = Publisher { cluster, installed: None, views, sink, readers: Vec::new() };
        for (step, fresh) in [Step::Subscribe, Step::Rejoin].into_iter().chain(steps).zip(100..) {
            publisher.take(step, fresh);
        }
        let view = publisher.views.borrow().clone();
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
    let network = MemoryNetwork::new();
    let [m0, mut m1, _m2] = three(&network).await;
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
async fn the_member_stream_ends_with_an_empty_list() {
    let transport: Box<dyn Transport> = Box::new(MemoryNetwork::new().bind(addr(0)));
    let builder = Gms::builder("test").join_addrs([addr(0)]).advertise(addr(0).into());
    let (gms, _events) = builder.start(transport).await.unwrap();
    timeout(LONG, gms.joined()).await.unwrap().unwrap();
    let (me, mut changes) = (gms.me(), gms.watch_members());
    assert_eq!(timeout(LONG, changes.next()).await, Ok(Some(MemberChange::Added(Arc::clone(&me)))));
    gms.abort();
    assert_eq!(timeout(LONG, changes.next()).await, Ok(Some(MemberChange::Removed(me))));
    assert_eq!(timeout(LONG, changes.next()).await, Ok(None));
}

#[test]
fn an_event_prints_as_one_line() {
    let old = view_with(3, 1, timing());
    let (new, decided) = leave(&old, &[2]);
    let event = Event::ViewInstalled(Arc::new(ViewChange::between(&old, &new, Some(&decided.change))));
    assert_eq!(event.to_string(), "view 3: m0, m1 (coordinator m0); left: m2");
    let cause = ExclusionCause::Expelled { reason: "it's\n\u{1b}".into(), by: "é".into() };
    let event = Event::Excluded { view: new.id(), cause };
    assert_eq!(event.to_string(), r"excluded from view 3: removed at é (it's\n\u{1b})");
}
