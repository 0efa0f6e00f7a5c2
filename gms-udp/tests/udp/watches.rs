//! Tests the two signs that a peer has died: an unreachable datagram, and a broken *watch*, an idle TCP
//! connection to that peer.

use std::net::{SocketAddr, TcpListener};

use gms_conformance::victim::{self, Victim};
use gms_core::transport::{Incoming, ProbeReply, Transport, WatchEnd};
use tokio::io::AsyncWriteExt;

use crate::support::*;

/// What the process to be killed runs: a transport that says where it is, and waits.
#[gms_lab::test]
async fn the_victim_of_another_test() {
    if victim::word().is_some() {
        victim::serve(&open().await).await;
    }
}

//= docs/protocol.md#fd-29
#[gms_lab::test]
async fn a_killed_process_breaks_the_watch() {
    let victim = Victim::start("watches::the_victim_of_another_test", "serve");
    let watcher = open().await;
    let mut watch = Box::pin(watcher.watch(victim.addr));
    // An answer to a later connection shows that the watch was taken.
    tokio::select! {
        biased;
        end = &mut watch => panic!("{end:?} while the process lives"),
        reply = watcher.probe(victim.addr, "?".into(), LONG) => assert_eq!(reply, ProbeReply::Answer(victim::ANSWER.into())),
    }
    let early = tokio::time::timeout(SHORT, &mut watch).await;
    assert!(early.is_err(), "{early:?} while the process lives");
    let addr = victim.kill();
    assert_eq!(in_time(watch).await, WatchEnd::Broken);
    assert_eq!(in_time(watcher.watch(addr)).await, WatchEnd::Refused);
}

//= docs/protocol.md#fd-30
#[cfg(all(target_os = "linux", not(gms_portable)))]
#[gms_lab::test]
async fn a_datagram_to_a_killed_process_is_reported_as_unreachable() {
    let victim = Victim::start("watches::the_victim_of_another_test", "serve");
    // First, or it might draw the victim's port.
    let transport = open().await;
    let dead = victim.kill();
    transport.send(&mut vec![datagram(dead, "heartbeat")]).await.unwrap();
    assert_eq!(receive_one(&transport).await, Incoming::Unreachable { to: dead });
    works(&transport).await;
}

#[gms_lab::test]
async fn a_watch_that_is_not_taken_in_time_fails_and_breaks_nothing() {
    let watcher = open_with(|limits| limits.connect = SHORT).await;
    // This listener never accepts. Once its queue is full, the kernel takes no more connections.
    let listener = socket2::Socket::new(socket2::Domain::IPV4, socket2::Type::STREAM, None).unwrap();
    listener.bind(&"127.0.0.1:0".parse::<SocketAddr>().unwrap().into()).unwrap();
    listener.listen(0).unwrap();
    let full = listener.local_addr().unwrap().as_socket().unwrap();
    let mut queued = Vec::new();
    while let Ok(Ok(stream)) = tokio::time::timeout(SHORT, tokio::net::TcpStream::connect(full)).await {
        queued.push(stream);
    }
    let end = in_time(watcher.watch(full)).await;
    assert_eq!(end, WatchEnd::Failed);
}

#[gms_lab::test]
async fn closing_resetting_and_babble_break_a_watch_and_only_the_goodbye_is_one() {
    for (said, expected) in [
        (&b""[..], WatchEnd::Broken),
        (&b"x"[..], WatchEnd::Broken),
        (&b"G"[..], WatchEnd::Goodbye),
        (&b"Gx"[..], WatchEnd::Goodbye),
    ] {
        let watcher = open().await;
        let (listener, raw_addr) = raw_listener().await;
        let serve = async {
            let mut stream = accept(&listener).await;
            assert_eq!(read_exact(&mut stream, 1).await, b"W");
            stream.write_all(said).await.unwrap();
        };
        let (end, ()) = in_time(async { tokio::join!(watcher.watch(raw_addr), serve) }).await;
        assert_eq!(end, expected, "{said:?}");
    }
}

#[gms_lab::test]
async fn a_dropped_watch_is_closed() {
    let watcher = open().await;
    let (listener, raw_addr) = raw_listener().await;
    let mut watch = Box::pin(watcher.watch(raw_addr));
    let mut stream = tokio::select! {
        stream = accept(&listener) => stream,
        end = &mut watch => panic!("{end:?}"),
    };
    drop(watch);
    assert!(b"W".starts_with(&read_to_end(&mut stream).await));
}

#[gms_lab::test]
async fn a_held_watch_outlives_every_limit_of_idle_connections() {
    // On a busy machine, the watch must still get through within it.
    let limit = SHORT * 10;
    let quick = |limits: &mut gms_udp::Limits| {
        (limits.first_words, limits.idle, limits.half_frame, limits.connect) = (limit, limit, limit, limit);
    };
    let (watcher, watched) = (open_with(quick).await, open_with(quick).await);
    let mut watch = Box::pin(watcher.watch(addr(&watched)));
    held(&mut watch, &watched).await;
    let end = tokio::time::timeout(limit * 3, &mut watch).await;
    assert!(end.is_err(), "{end:?}");
    in_time(watched.close()).await;
    assert_eq!(in_time(watch).await, WatchEnd::Goodbye);
}

#[gms_lab::test]
async fn watches_make_room_for_those_who_have_something_to_say() {
    let watched = open_with(|limits| limits.incoming_per_source = 2).await;
    let watcher = open().await;
    let mut watch = Box::pin(watcher.watch(addr(&watched)));
    held(&mut watch, &watched).await;
    let others = [open().await, open().await];
    for other in &others {
        in_time(other.send_frame(to(&watched), "frame".into(), LONG)).await.unwrap();
        until(&watched, |i| matches!(i, Incoming::Frame { .. })).await;
    }
    assert_eq!(in_time(watch).await, WatchEnd::Broken);
}

#[gms_lab::test]
async fn whoever_watches_and_talks_is_cut_off() {
    let watched = open().await;
    is_cut_after(&watched, b"Wx").await;
    works(&watched).await;
}

#[gms_lab::test]
async fn a_listener_of_another_kind_breaks_the_watch_or_holds_it() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let watcher = open().await;
    let mut watch = Box::pin(watcher.watch(listener.local_addr().unwrap()));
    let end = tokio::time::timeout(SHORT, &mut watch).await;
    assert!(end.is_err(), "the kernel accepts for whoever listens: {end:?}");
    drop(listener);
    assert_eq!(in_time(watch).await, WatchEnd::Broken);
}
