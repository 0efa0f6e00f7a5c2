//! Delivers a member's events to any number of readers, through a bounded ring buffer.
//!
//! The event loop never waits for a reader, so a slow one loses events. If it lost a view, its own
//! list would be wrong from then on. So each buffered event also points to the last view before it,
//! and a lagging reader gets one event that sums up the views it missed.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::panic::AssertUnwindSafe;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, ready};
use std::time::SystemTime;

use futures_core::Stream;
use tokio::sync::broadcast::{self, error::RecvError};
use tokio::sync::watch;

use crate::clock;
use crate::event::{Event, ViewChange};
use crate::evidence::Reason;
use crate::followers::list::MemberList;
use crate::member::MemberId;
use crate::runtime::quiet_log::QuietLog;
use crate::runtime::streams::followers::{Followers, Following};
use crate::runtime::streams::members::{MemberChange, MemberStream};
use crate::view::View;

/// How many events a reader may be behind, unless the builder sets it.
pub(in crate::runtime) const CAPACITY_DEFAULT: usize = 1024;
/// The largest allowed capacity of the buffer.
const CAPACITY_MAX: usize = 1 << 20;

/// An event, and when the member reported it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StampedEvent {
    /// Wall clock of the member.
    pub at: SystemTime,
    /// The member's name.
    pub me: String,
    /// The member's events are counted from 1. [`Event::Lagged`] has the number of the first
    /// missing one. [Early warnings](EventStream::with_quiet) are not counted, and have 0.
    pub sequence: u64,
    /// What happened.
    pub event: Event,
    /// For a suspicion that this member's user asked for: the reason given to
    /// [`Gms::suspect`](crate::Gms::suspect).
    pub note: Option<String>,
}

impl StampedEvent {
    fn installed_view(&self) -> Option<&Arc<View>> {
        let Event::ViewInstalled(change) = &self.event else { return None };
        Some(&change.view)
    }
}

/// The last [`Event::ViewInstalled`] up to some point.
type Installed = Option<Arc<StampedEvent>>;

/// An event in the ring buffer.
#[derive(Clone, Debug)]
struct BufferedEvent {
    stamped: Arc<StampedEvent>,
    /// The last view before this event, from which a lagging reader catches up.
    installed_before: Installed,
}

/// A member's events. Call [`next`](Self::next), or use it as a [`Stream`].
///
/// It ends after [`Event::Stopped`]. A reader that is slower than the events come gets
/// [`Event::Lagged`] with the number of those that it missed, and goes on with the oldest one that
/// is left. If it has missed views, it first gets one [`Event::ViewInstalled`] that sums them up.
pub struct EventStream {
    name: Arc<str>,
    next_sequence: u64,
    receiving: Option<Receiving>,
    installed: Installed,
    unread: VecDeque<StampedEvent>,
    subscriptions: AssertUnwindSafe<Arc<Subscriptions>>,
    /// The source of early warnings, if the reader wants them. They bypass the ring buffer, so that
    /// they neither renumber nor displace the events of other readers.
    members: Option<AssertUnwindSafe<Box<MemberStream>>>,
    following: Option<Following>,
}

impl EventStream {
    /// Also reports [`Event::Quiet`] and [`Event::HeardAgain`], starting with the members that are
    /// quiet now. They are stamped when you read them, and a slow reader skips outdated ones.
    /// While this stream lives, the member [tests its own links](crate::Gms::quiet_members).
    #[must_use]
    pub fn with_quiet(mut self) -> Self {
        self.following.get_or_insert_with(|| self.subscriptions.followers.follow());
        self.peek_quiet()
    }

    /// Like [`Self::with_quiet`], for a reader that only records the warnings.
    pub fn peek_quiet(mut self) -> Self {
        if self.members.is_none() {
            let lists = self.subscriptions.quiet.clone();
            self.members = Some(AssertUnwindSafe(Box::new(MemberStream::new(lists).with_quiet())));
        }
        self
    }

    /// The next event, or `None` after the last. This method is cancel safe.
    pub async fn next(&mut self) -> Option<Event> {
        self.next_stamped().await.map(|stamped| stamped.event)
    }

    /// The next event with its stamp, or `None` after the last. This method is cancel safe.
    pub async fn next_stamped(&mut self) -> Option<StampedEvent> {
        poll_fn(|context| self.poll_stamped(context)).await
    }

    fn poll_stamped(&mut self, context: &mut Context<'_>) -> Poll<Option<StampedEvent>> {
        // The buffer comes first, so that no warning precedes the view that adds its member.
        match self.poll_buffer(context) {
            Poll::Pending => self.poll_quiet(context).map(|event| Some(self.stamp(0, event))),
            ready @ Poll::Ready(_) => ready,
        }
    }

    fn poll_quiet(&mut self, context: &mut Context<'_>) -> Poll<Event> {
        let Some(members) = &mut self.members else { return Poll::Pending };
        let view = self.installed.as_deref().and_then(StampedEvent::installed_view);
        // The reader may have seen the member's removal since the change was queued.
        let is_listed = |id: &MemberId| view.is_some_and(|view| view.contains(id));
        while let Some(change) = ready!(Pin::new(&mut *members.0).poll_next(context)) {
            match change {
                MemberChange::Quiet(member) if is_listed(&member.id) => {
                    return Poll::Ready(Event::Quiet { member });
                }
                MemberChange::HeardAgain(member) if is_listed(&member.id) => {
                    return Poll::Ready(Event::HeardAgain { member });
                }
                _ => {}
            }
        }
        // The member has stopped, so the buffer is about to end the stream.
        Poll::Pending
    }

    fn stamp(&self, sequence: u64, event: Event) -> StampedEvent {
        StampedEvent { at: clock::wall(), me: self.name.to_string(), sequence, event, note: None }
    }

    fn poll_buffer(&mut self, context: &mut Context<'_>) -> Poll<Option<StampedEvent>> {
        if let Some(stamped) = self.unread.pop_front() {
            return Poll::Ready(Some(stamped));
        }
        let Some(receiving) = &mut self.receiving else { return Poll::Ready(None) };
        let (received, receiver) = ready!(Pin::new(receiving).poll(context));
        self.receiving = (!matches!(received, Err(RecvError::Closed))).then(|| receive(receiver));
        Poll::Ready(match received {
            Ok(BufferedEvent { stamped, installed_before }) => {
                self.catch_up(installed_before);
                if stamped.installed_view().is_some() {
                    self.installed = Some(Arc::clone(&stamped));
                }
                self.next_sequence = stamped.sequence + 1;
                self.unread.push_back(Arc::unwrap_or_clone(stamped));
                self.unread.pop_front()
            }
            Err(RecvError::Lagged(missed)) => {
                let sequence = self.next_sequence;
                self.next_sequence += missed;
                Some(self.stamp(sequence, Event::Lagged(missed)))
            }
            Err(RecvError::Closed) => None,
        })
    }

    /// Queues the newest view that the reader missed, as a difference from the last one it saw.
    fn catch_up(&mut self, installed: Installed) {
        let known = self.installed.as_deref();
        let Some(missed) = installed.filter(|it| known.is_none_or(|known| known.sequence < it.sequence))
        else {
            return;
        };
        let view = missed.installed_view().expect("only views are kept");
        let change = match known.and_then(StampedEvent::installed_view) {
            Some(known) => ViewChange::between(known, view, None),
            None => ViewChange::first(view),
        };
        let event = Event::ViewInstalled(Arc::new(change));
        self.unread.push_back(StampedEvent { event, ..StampedEvent::clone(&missed) });
        self.installed = Some(missed);
    }
}

impl Stream for EventStream {
    // `next` may resolve to the inherent method or to that of `StreamExt`, so both must yield the
    // same type.
    type Item = Event;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Event>> {
        self.poll_stamped(context).map(|next| next.map(|stamped| stamped.event))
    }
}

impl std::fmt::Debug for EventStream {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("EventStream")
            .field("name", &self.name)
            .field("next_sequence", &self.next_sequence)
            .finish_non_exhaustive()
    }
}

type EventReceiver = broadcast::Receiver<BufferedEvent>;
type ReceivedEvent = (Result<BufferedEvent, RecvError>, EventReceiver);
/// The wrapper and the bounds keep the auto traits that released programs may rely on.
type Receiving = AssertUnwindSafe<Pin<Box<dyn Future<Output = ReceivedEvent> + Send + Sync>>>;

/// Waits for one event. A broadcast receiver can't be polled, so this future owns it and hands it
/// back.
fn receive(mut receiver: EventReceiver) -> Receiving {
    AssertUnwindSafe(Box::pin(async move { (receiver.recv().await, receiver) }))
}

/// Creates new event streams, until the event loop ends.
#[derive(Debug)]
pub(in crate::runtime) struct Subscriptions {
    name: Arc<str>,
    /// `None` once the loop has ended. Subscribers lock it briefly, and the loop only at its end.
    sender: Mutex<Option<broadcast::Sender<BufferedEvent>>>,
    /// Held while an event is sent or a stream starts, so that each stream knows the view before
    /// its first event.
    installed: Mutex<Installed>,
    /// The last suspicion that the user asked for. The protocol does not carry the reason.
    requested: Mutex<Option<(MemberId, String)>>,
    /// A copy of the member list that signals only changes of who is quiet.
    quiet: watch::Receiver<MemberList>,
    pub(in crate::runtime) followers: Arc<Followers>,
}

impl Subscriptions {
    /// Remembers why the user suspects `member`, until the event comes.
    pub(in crate::runtime) fn note_request(&self, member: MemberId, reason: String) {
        *self.requested.lock().unwrap_or_else(PoisonError::into_inner) = Some((member, reason));
    }

    fn note_on(&self, event: &Event) -> Option<String> {
        let Event::MemberSuspected { member, by, reason: Reason::Requested, .. } = event else { return None };
        let mut requested = self.requested.lock().unwrap_or_else(PoisonError::into_inner);
        let is_it = by.name == *self.name && requested.as_ref().is_some_and(|(id, _)| *id == member.id);
        if is_it { requested.take().map(|(_, reason)| reason) } else { None }
    }

    pub(in crate::runtime) fn subscribe(self: &Arc<Self>) -> EventStream {
        let sender = self.sender.lock().unwrap_or_else(PoisonError::into_inner);
        let installed = self.installed.lock().unwrap_or_else(PoisonError::into_inner);
        let receiver = sender.as_ref().map(broadcast::Sender::subscribe);
        EventStream {
            name: Arc::clone(&self.name),
            next_sequence: 1,
            receiving: receiver.map(receive),
            installed: installed.clone(),
            unread: VecDeque::new(),
            subscriptions: AssertUnwindSafe(Arc::clone(self)),
            members: None,
            following: None,
        }
    }
}

/// The sending side of the event streams, owned by the event loop.
#[derive(Debug)]
pub(in crate::runtime) struct EventSink {
    sender: broadcast::Sender<BufferedEvent>,
    quiet: watch::Sender<MemberList>,
    pub(in crate::runtime) quiet_log: QuietLog,
    subscriptions: Arc<Subscriptions>,
    sequence: u64,
    /// Whether the next view is the first after a rejoin. The new node knows no earlier view, so
    /// the sink must add the departed members.
    has_rejoined: bool,
}

impl EventSink {
    /// A sink of the member `name`; readers may be `capacity` events behind.
    pub(in crate::runtime) fn new(name: &str, capacity: usize) -> Self {
        let (sender, _) = broadcast::channel(capacity.clamp(1, CAPACITY_MAX));
        let quiet = watch::Sender::default();
        let subscriptions = Subscriptions {
            name: name.into(),
            sender: Mutex::new(Some(sender.clone())),
            installed: Mutex::default(),
            requested: Mutex::default(),
            quiet: quiet.subscribe(),
            followers: Arc::default(),
        };
        Self {
            sender,
            quiet,
            quiet_log: QuietLog::default(),
            subscriptions: Arc::new(subscriptions),
            sequence: 0,
            has_rejoined: false,
        }
    }

    pub(in crate::runtime) fn subscriptions(&self) -> Arc<Subscriptions> {
        Arc::clone(&self.subscriptions)
    }

    /// Passes on who is quiet. A view alone must not wake the readers again, after its event has.
    pub(in crate::runtime) fn publish_quiet(&self, list: &MemberList) {
        self.quiet.send_if_modified(|known| {
            let has_changed = known.quiet != list.quiet;
            // A new reader starts with the present records of the quiet members.
            if has_changed || !list.quiet.is_empty() {
                known.clone_from(list);
            }
            has_changed
        });
    }

    pub(in crate::runtime) fn publish(&mut self, mut event: Event) {
        self.sequence += 1;
        let me = self.subscriptions.name.to_string();
        let note = self.subscriptions.note_on(&event);
        let mut installed = self.subscriptions.installed.lock().unwrap_or_else(PoisonError::into_inner);
        let installed_before = installed.clone();
        self.has_rejoined |= matches!(event, Event::Rejoined { .. });
        if let Event::ViewInstalled(change) = &mut event
            && std::mem::take(&mut self.has_rejoined)
            && let Some(old) = installed.as_deref().and_then(StampedEvent::installed_view)
        {
            // `joined` still lists all members, for readers that clear their list at an exclusion.
            let gone = ViewChange::between(old, &change.view, None).gone;
            Arc::make_mut(change).gone = gone;
        }
        let stamped = Arc::new(StampedEvent { at: clock::wall(), me, sequence: self.sequence, event, note });
        if stamped.installed_view().is_some() {
            *installed = Some(Arc::clone(&stamped));
        }
        // Sending fails only if there is no reader.
        let _ = self.sender.send(BufferedEvent { stamped, installed_before });
    }
}

impl Drop for EventSink {
    fn drop(&mut self) {
        self.subscriptions.sender.lock().unwrap_or_else(PoisonError::into_inner).take();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::event::Subject;
    use crate::testing::*;

    fn paused(n: u64) -> Event {
        Event::Paused { lasted: Duration::from_millis(n) }
    }

    #[tokio::test]
    async fn a_reader_gets_every_event_in_order() {
        let mut sink = EventSink::new("m0", 8);
        let mut stream = sink.subscriptions().subscribe();
        sink.publish(paused(1));
        sink.publish(paused(2));
        let first = stream.next_stamped().await.unwrap();
        assert_eq!((first.me.as_str(), first.sequence, first.event), ("m0", 1, paused(1)));
        drop(sink);
        assert_eq!(stream.next().await, Some(paused(2)));
        assert_eq!(stream.next().await, None);
        assert_eq!(stream.next().await, None);
    }

    #[tokio::test]
    async fn a_slow_reader_learns_what_it_missed() {
        let mut sink = EventSink::new("m0", 4);
        let mut stream = sink.subscriptions().subscribe();
        (1..=10).for_each(|n| sink.publish(paused(n)));
        let lagged = stream.next_stamped().await.unwrap();
        assert_eq!((lagged.sequence, lagged.event), (1, Event::Lagged(6)));
        let next = stream.next_stamped().await.unwrap();
        assert_eq!((next.sequence, next.event), (7, paused(7)));
    }

    #[tokio::test]
    async fn a_users_reason_is_on_the_event() {
        let subject = |n| Subject::from(&member(n));
        let suspected = |by| Event::MemberSuspected {
            member: subject(1),
            by: subject(by),
            reason: Reason::Requested,
            silent_for: Duration::ZERO,
        };
        let mut sink = EventSink::new("m0", 8);
        let mut stream = sink.subscriptions().subscribe();
        sink.subscriptions().note_request(id(1), "answers no queries".into());
        [suspected(2), suspected(0), suspected(0)].into_iter().for_each(|event| sink.publish(event));
        let mut notes = Vec::new();
        for _ in 0..3 {
            notes.push(stream.next_stamped().await.unwrap().note);
        }
        assert_eq!(notes, [None, Some("answers no queries".into()), None]);
    }

    #[tokio::test]
    async fn a_stream_begun_after_the_end_has_ended() {
        let sink = EventSink::new("m0", 4);
        let subscriptions = sink.subscriptions();
        drop(sink);
        assert_eq!(subscriptions.subscribe().next().await, None);
    }
}
