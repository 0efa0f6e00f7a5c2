//! Cluster keys over real sockets.

use std::net::SocketAddr;

use gms_core::transport::{
    Destination, DropReason, Incoming, Misfit, ProbeReply, SendFailure, Transport as _, WatchEnd,
};
use gms_udp::{Key, KeyRing, Limits, UdpTransport};
use tokio::io::AsyncWriteExt as _;
use tokio::net::{TcpStream, UdpSocket};

use crate::support::*;

/// Passes datagrams on between two transports, each three times and once with a bit turned. Returns where.
async fn meddler(one: SocketAddr, two: SocketAddr) -> (SocketAddr, tokio::task::JoinSet<()>) {
    let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let here = socket.local_addr().unwrap();
    let mut tasks = tokio::task::JoinSet::new();
    tasks.spawn(async move {
        let mut buffer = [0; 2000];
        while let Ok((length, from)) = socket.recv_from(&mut buffer).await {
            let to = if from == one { two } else { one };
            for _ in 0..3 {
                socket.send_to(&buffer[..length], to).await.unwrap();
            }
            buffer[length / 2] ^= 1;
            socket.send_to(&buffer[..length], to).await.unwrap();
        }
    });
    (here, tasks)
}

//= docs/protocol.md#wr-3
#[gms_lab::test]
async fn copies_and_forgeries_change_counters_only() {
    let keys = new_key();
    let (one, two) = (open_keyed(&keys).await, open_keyed(&keys).await);
    let (between, _tasks) = meddler(addr(&one), addr(&two)).await;
    for n in 0..20_u8 {
        one.send(&mut vec![datagram(between, vec![n])]).await.unwrap();
        assert_eq!(bytes(&receive_one(&two).await)[..], [n]);
    }
    let dropped = two.stats().dropped;
    assert!(dropped[DropReason::Replayed] >= 38 && dropped[DropReason::Forged] >= 19, "{dropped:?}");
}

//= docs/protocol.md#wr-3
#[gms_lab::test]
async fn transports_with_different_keys_hear_nothing_of_each_other() {
    let (keys, other) = (new_key(), new_key());
    let member = open_keyed(&keys).await;
    for stranger in [open_keyed(&other).await, open_keyed(&KeyRing::default()).await] {
        stranger.send(&mut vec![datagram(addr(&member), "hello")]).await.unwrap();
        assert_eq!(in_time(stranger.probe(addr(&member), "c".into(), LONG)).await, ProbeReply::Garbage);
        assert_eq!(in_time(stranger.watch(addr(&member))).await, WatchEnd::Failed);
        // Without a key, a refusal comes after the frame has left, and is told of with the next one.
        let misfit = Err(SendFailure::Misfit(Misfit::Key));
        while in_time(stranger.send_frame(to(&member), "f".into(), LONG)).await != misfit {}
    }
    let friend = open_keyed(&keys).await;
    friend.send(&mut vec![datagram(addr(&member), "at last")]).await.unwrap();
    let is_hint = |it: &Incoming| matches!(it, Incoming::Misfit { misfit: Misfit::Key, .. });
    let mut arrived = Vec::new();
    while arrived.is_empty() {
        in_time(member.receive(&mut arrived)).await.unwrap();
        arrived.retain(|it| !is_hint(it));
    }
    assert!(arrived.len() == 1 && bytes(&arrived[0]) == "at last", "{arrived:?}");
    assert!(member.stats().dropped[DropReason::OtherKey] >= 2);
}

#[gms_lab::test]
async fn connections_under_a_removed_key_are_closed_and_frames_go_on() {
    let (keys, new) = (new_key(), new_key());
    let (one, two) = (open_keyed(&keys).await, open_keyed(&keys).await);
    let frame = |text: &'static str| one.send_frame(Destination::Address(addr(&two)), text.into(), LONG);
    in_time(frame("before")).await.unwrap();
    until(&two, |i| matches!(i, Incoming::Frame { bytes, .. } if *bytes == "before")).await;
    let watch = async { in_time(one.watch(addr(&two))).await };
    let replace = async {
        // Something that is answered over a connection made after the watch.
        let asked = async {
            let check = until(&two, |i| matches!(i, Incoming::Check { .. })).await;
            let Incoming::Check { handle, .. } = check else { unreachable!() };
            two.answer_check(handle, "a".into()).await;
        };
        tokio::join!(in_time(one.probe(addr(&two), "c".into(), LONG)), asked);
        two.keys().replace(new.clone());
    };
    assert_eq!(tokio::join!(watch, replace).0, WatchEnd::Goodbye);
    one.keys().replace(new);
    in_time(frame("after")).await.unwrap();
    until(&two, |i| matches!(i, Incoming::Frame { bytes, .. } if *bytes == "after")).await;
}

#[gms_lab::test]
async fn a_first_datagram_is_no_forgery() {
    let keys = new_key();
    let (one, two) = (open_keyed(&keys).await, open_keyed(&keys).await);
    one.send(&mut vec![datagram(addr(&two), "hello")]).await.unwrap();
    assert_eq!(bytes(&receive_one(&two).await), "hello");
    assert_eq!(two.stats().datagrams_dropped, 0);
}

//= docs/protocol.md#wr-4
#[gms_lab::test]
async fn limits_for_strangers_lock_no_member_out() {
    let key: Key = Key::generate().unwrap().parse().unwrap();
    let fingerprint = u16::from_str_radix(&key.fingerprint().to_string(), 16).unwrap();
    let (keys, mut limits) = (KeyRing::from(key), Limits::default());
    (limits.incoming, limits.incoming_per_source) = (1, 1);
    let seed = UdpTransport::builder().keys(keys.clone()).limits(limits).bind("127.0.0.1:0").await.unwrap();
    // It knows the fingerprint, but not the key.
    let mut stranger = TcpStream::connect(addr(&seed)).await.unwrap();
    stranger.write_all(&[&b"SF"[..], &fingerprint.to_be_bytes(), &[0; 16]].concat()).await.unwrap();
    assert_eq!(read_exact(&mut stranger, 17).await[0], b'S');
    let members = [open_keyed(&keys).await, open_keyed(&keys).await, open_keyed(&keys).await];
    for member in &members {
        in_time(member.send_frame(to(&seed), "join".into(), LONG)).await.unwrap();
        assert_eq!(bytes(&receive_one(&seed).await), "join");
    }
    assert_eq!(seed.stats().dropped[DropReason::TooManyConnections], 1);
    assert_eq!(read_to_end(&mut stranger).await, b"");
}

/// A connection whose greeting gets no answer holds no later frame up.
///
/// A host that vanishes after its kernel has taken the greeting looks the same: it sends no answer and no reset.
#[gms_lab::test]
async fn an_unanswered_greeting_brings_a_new_connection() {
    let mut limits = Limits::default();
    limits.connect = SHORT * 5;
    let builder = UdpTransport::builder().keys(new_key()).limits(limits);
    let transport = builder.bind("127.0.0.1:0").await.unwrap();
    let (listener, peer) = raw_listener().await;
    let ask = async {
        while transport.send_frame(Destination::Address(peer), "f".into(), SHORT * 10).await.is_err() {}
    };
    tokio::select! {
        () = ask => panic!("a frame left before the answer"),
        _both = async { (accept(&listener).await, accept(&listener).await) } => {}
    }
}
