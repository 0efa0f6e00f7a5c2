//! Which readers count as followers, and what wakes them.

use std::pin::pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Wake, Waker};

use super::cluster::{builder, start};
use super::*;
use crate::followers::list::MemberList;
use crate::runtime::streams::events::EventSink;

#[tokio::test]
async fn only_readers_of_quietness_are_followers() {
    let reads: [fn(&Gms); 4] = [
        |gms| drop(gms.events().with_quiet()),
        |gms| drop(gms.quiet_members()),
        |gms| drop(gms.watch_serving(&[])),
        |gms| drop(gms.watch_members().keep_last().with_quiet()),
    ];
    for read in reads {
        let network = MemoryNetwork::default();
        let gms = start(&network, 0, builder(0)).await.gms;
        let _others =
            (gms.watch_members(), gms.events().peek_quiet(), gms.quiet_metrics(), gms.status().await);
        assert!(!gms.is_followed());
        read(&gms);
        assert!(gms.is_followed());
    }
}

#[derive(Default)]
struct WakeUps(AtomicUsize);

impl Wake for WakeUps {
    fn wake(self: Arc<Self>) {
        self.0.fetch_add(1, Ordering::SeqCst);
    }
}

#[tokio::test]
async fn a_new_list_wakes_readers_of_events_only_for_a_warning() {
    let network = MemoryNetwork::default();
    let gms = start(&network, 0, builder(0)).await.gms;
    let (sink, mut list, woken) = (EventSink::new("m0", 8), MemberList::default(), Arc::<WakeUps>::default());
    let (mut events, waker) =
        (sink.subscriptions().subscribe().with_quiet(), Waker::from(Arc::clone(&woken)));
    assert!(pin!(events.next()).poll(&mut Context::from_waker(&waker)).is_pending());
    assert!(list.follow(gms.view().as_ref(), State::Member));
    sink.publish_quiet(&list);
    assert_eq!(woken.0.load(Ordering::SeqCst), 0);
    list.set_quiet(gms.me().id, true);
    sink.publish_quiet(&list);
    assert_eq!(woken.0.load(Ordering::SeqCst), 1);
}
