//! Tests the example in `docs/guide/test-your-app.md` and the event stream, through the API of `gms-core`.

mod partition;

use std::panic::{RefUnwindSafe, UnwindSafe};

use futures_util::{FutureExt as _, StreamExt as _};
use gms_core::event::StopReason;
use gms_core::transport::memory::MemoryNetwork;
use gms_core::{Event, Gms};

#[gms_lab::test]
fn the_guide_shows_the_test_that_runs() {
    let test = include_str!("guides/partition.rs").replace("gms_lab::test", "tokio::test");
    assert!(include_str!("../../../docs/guide/test-your-app.md").contains(&test));
}

#[gms_lab::test]
async fn the_stream_and_next_yield_the_same_events() {
    fn has_released_traits(_: &(impl Send + Sync + Unpin + UnwindSafe + RefUnwindSafe)) {}
    let transport = MemoryNetwork::new().bind("10.0.0.1:7790".parse().unwrap());
    let (gms, mut events) = Gms::builder("test").start(transport).await.unwrap();
    has_released_traits(&events);
    gms.joined().await.unwrap();
    let stream = gms.events();
    let mut by_next = Vec::new();
    // The last of these calls is cancelled while it waits, which must lose nothing.
    while let Some(event) = events.next().now_or_never() {
        by_next.push(event.unwrap());
    }
    let (streamed, _) = tokio::join!(stream.collect::<Vec<Event>>(), gms.leave());
    // On a box, `next` resolves to the method of `StreamExt`.
    let mut boxed = Box::new(events);
    while let Some(event) = boxed.next().await {
        by_next.push(event);
    }
    assert_eq!(streamed.last(), Some(&Event::Stopped { reason: StopReason::Left }));
    assert!(by_next.ends_with(&streamed), "{by_next:?} and {streamed:?}");
}
