//! Tests what views and ICMP errors do to links. These tests look inside the transport.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use gms_conformance::tools::{LONG, addr, datagram, in_time, receive_one, until};
use gms_core::clock;
use gms_core::config::Timing;
use gms_core::member::{ClusterId, Endpoint, Member, MemberId};
use gms_core::seeds::{SeedList, SeedName};
use gms_core::transport::{Destination, Incoming, ProbeReply, Transport};
use gms_core::view::{Founding, View};
use tokio::net::UdpSocket;
use tokio::time::sleep;

use crate::close_code::CloseCode;
use crate::limits::HUSH_MAX;
use crate::link::Link;
use crate::members::Members;
use crate::{QuicTransport, connections, error_queue};

/// The voter of each view. Nothing is sent to it.
const VOTER: &str = "127.0.0.1:1";

//= docs/protocol.md#wr-34
#[gms_lab::test]
async fn a_new_incarnation_ends_a_dead_link() {
    for is_one_view in [true, false] {
        let (one, two) = (open().await, open().await);
        let (at, link) = dead_link(&one, &two).await;
        one.note_view(&view(Some((2, at))));
        if !is_one_view {
            one.note_view(&view(None));
        }
        one.note_view(&view(Some((3, at))));
        // The idle timeout would be another error.
        assert_eq!(in_time(link.connection.closed()).await, quinn::ConnectionError::LocallyClosed);
    }
}

//= docs/protocol.md#wr-34
#[gms_lab::test]
async fn a_live_link_survives_a_new_incarnation() {
    let (one, two) = (open().await, open().await);
    let link = connections::link_to(&one.shared, addr(&two)).await.unwrap();
    one.note_view(&view(Some((2, addr(&two)))));
    one.note_view(&view(None));
    eventually(|| link.unanswered_ping().is_none()).await;
    one.note_view(&view(Some((3, addr(&two)))));
    eventually(|| !link.is_in_doubt()).await;
    assert_eq!(link.connection.close_reason(), None);
    assert_eq!((two.stats().frames_dropped, two.stats().connections_cut), (0, 0));
}

//= docs/protocol.md#wr-6
#[gms_lab::test]
async fn open_tcp_outlives_a_link_but_not_an_incarnation() {
    let (one, two) = (open().await, open().await);
    let at = addr(&two);
    one.note_view(&view(Some((2, at))));
    let link = connections::link_to(&one.shared, at).await.unwrap();
    eventually(|| link.tcp.is_open()).await;
    link.connection.close(CloseCode::Replaced.code(), b"");
    link.ended().await;
    two.close().await;
    // With this socket in the port, no ICMP error can stand in for TCP.
    let _silent = UdpSocket::bind(at).await.unwrap();
    assert_eq!(one.probe(at, "?".into(), LONG).await, ProbeReply::Refused);
    one.note_view(&view(Some((3, at))));
    assert!(!one.shared.has_open_tcp(at));
}

//= docs/protocol.md#wr-6
#[gms_lab::test]
async fn a_live_peer_without_tcp_outdates_what_was_known() {
    let (one, two) = (open().await, open().await);
    let relay = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let at = relay.local_addr().unwrap();
    one.note_view(&view(Some((2, at))));
    one.shared.members.set_open_tcp(at, true);
    let heartbeats = async {
        while one.shared.has_open_tcp(at) {
            one.send(&mut vec![datagram(at, "beat")]).await.unwrap();
            sleep(Duration::from_millis(50)).await;
        }
    };
    in_time(relayed(&relay, &one, &two, heartbeats)).await;
}

//= docs/protocol.md#wr-33
#[test]
fn a_hush_is_short_and_rare_and_only_for_members() {
    let (members, now) = (Members::default(), clock::now());
    let [at, stranger] = [2, 3].map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
    members.install(&view(Some((2, at))));
    members.hush(now, at);
    members.hush(now, stranger);
    members.hush(now + HUSH_MAX / 2, at);
    assert!(members.is_hushed(now + HUSH_MAX / 2, at));
    assert!(!members.is_hushed(now + HUSH_MAX, at));
    assert!(!members.is_hushed(now, stranger));
    members.note_heard(at);
    members.hush(now, at);
    assert!(!members.is_hushed(now, at));
    let later = now + Timing::default().member_timeout;
    members.hush(later, at);
    assert!(members.is_hushed(later, at));
    members.install(&view(Some((3, at))));
    assert!(!members.is_hushed(later, at));
}

//= docs/protocol.md#wr-33
#[gms_lab::test]
async fn false_errors_silence_no_live_link() {
    let (one, two) = (open().await, open().await);
    let relay = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let at = relay.local_addr().unwrap();
    one.note_view(&view(Some((2, at))));
    let talk = async {
        one.send_frame(Destination::Address(at), "hello".into(), LONG).await.unwrap();
        error_queue::report(&one.shared, at);
        // The frame is repeated until the hush is over. Further errors then cost no datagram.
        one.send_frame(Destination::Address(at), "again".into(), LONG).await.unwrap();
        until(&two, |it| matches!(it, Incoming::Frame { bytes, .. } if bytes == "again")).await;
        for _ in 0..20 {
            error_queue::report(&one.shared, at);
            one.send(&mut vec![datagram(at, "beat")]).await.unwrap();
            until(&two, |it| matches!(it, Incoming::Datagram { .. })).await;
        }
    };
    in_time(relayed(&relay, &one, &two, talk)).await;
}

//= docs/protocol.md#wr-33
#[gms_lab::test]
async fn a_hushed_address_gets_only_checks() {
    let (one, peer) = (open().await, UdpSocket::bind("127.0.0.1:0").await.unwrap());
    let (at, mut packet) = (peer.local_addr().unwrap(), [0; 2048]);
    one.note_view(&view(Some((2, at))));
    let began = clock::now();
    error_queue::report(&one.shared, at);
    let senders = async {
        let (_, first) = peer.recv_from(&mut packet).await.unwrap();
        while peer.recv_from(&mut packet).await.unwrap().1 != addr(&one) {}
        first
    };
    tokio::select! {
        first = in_time(senders) => assert_ne!(first, addr(&one)),
        sent = one.send_frame(Destination::Address(at), "hello".into(), LONG) => panic!("{sent:?}"),
        reply = one.probe(at, "?".into(), LONG) => panic!("{reply:?}"),
    }
    assert!(clock::now().since(began) >= HUSH_MAX);
}

//= docs/protocol.md#wr-33
#[gms_lab::test]
async fn a_check_that_saves_errors_is_answered() {
    let (one, two) = (open().await, open().await);
    one.note_view(&view(Some((2, addr(&two)))));
    let answer = async {
        let Incoming::Check { handle, .. } = receive_one(&two).await else { panic!() };
        two.answer_check(handle, "alive".into()).await;
    };
    let (reply, ()) = tokio::join!(one.probe(addr(&two), "?".into(), LONG), answer);
    assert_eq!(reply, ProbeReply::Answer("alive".into()));
}

/// A listener with a full queue drops the first SYN, and Linux sends its second after a second.
//= docs/protocol.md#wr-32
#[cfg(target_os = "linux")]
#[gms_lab::test]
async fn a_check_survives_a_lost_syn() {
    let one = open().await;
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let listener = socket.listen(0).unwrap();
    let at = listener.local_addr().unwrap();
    let _filler = tokio::net::TcpStream::connect(at).await.unwrap();
    one.note_view(&view(Some((2, at))));
    one.shared.members.set_open_tcp(at, true);
    let close_soon = async {
        sleep(Duration::from_millis(100)).await;
        drop(listener);
    };
    let (reply, ()) = tokio::join!(one.probe(at, "?".into(), Duration::from_millis(900)), close_soon);
    assert_eq!(reply, ProbeReply::Refused);
}

async fn open() -> QuicTransport {
    QuicTransport::bind("test", "127.0.0.1:0").await.unwrap()
}

async fn eventually(condition: impl Fn() -> bool) {
    in_time(async {
        while !condition() {
            sleep(Duration::from_millis(5)).await;
        }
    })
    .await;
}

/// Returns a view of the voter, and perhaps of another member with this id and address.
fn view(other: Option<(u8, SocketAddr)>) -> Arc<View> {
    let member =
        |id: u8, at| Member::new(MemberId::from_bytes([id; 16]), format!("m{id}"), Endpoint::single(at));
    let mut voter = member(1, VOTER.parse().unwrap());
    let seed = SeedName::of_address(voter.endpoint.addr).unwrap();
    voter.seat = Some(seed.clone());
    let founding = Founding {
        cluster: ClusterId::from_bytes([9; 16]),
        cluster_name: "test".into(),
        timing: Timing::default(),
        epoch: 1000,
        seeds: SeedList::new([seed]).unwrap(),
        founder: voter.id,
    };
    let mut members = vec![voter];
    members.extend(other.map(|(id, at)| member(id, at)));
    Arc::new(View::founding(founding, members).unwrap())
}

/// Runs `work` while `relay`, a port without TCP, stands for `two` towards `one`.
async fn relayed<T>(
    relay: &UdpSocket,
    one: &QuicTransport,
    two: &QuicTransport,
    work: impl Future<Output = T>,
) -> T {
    let (mut work, mut packet) = (std::pin::pin!(work), [0; 2048]);
    loop {
        tokio::select! {
            result = &mut work => return result,
            Ok((length, from)) = relay.recv_from(&mut packet) => {
                let to = if from == addr(one) { addr(two) } else { addr(one) };
                relay.send_to(&packet[..length], to).await.unwrap();
            }
        }
    }
}

/// Returns a link of `one` that gets neither an answer nor a reset any more, and its address.
async fn dead_link(one: &QuicTransport, two: &QuicTransport) -> (SocketAddr, Arc<Link>) {
    let relay = UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let at = relay.local_addr().unwrap();
    let connect = async {
        let link = connections::link_to(&one.shared, at).await.unwrap();
        // The last acknowledgements of the handshake must not pass for the answer to a ping.
        sleep(Duration::from_millis(100)).await;
        link
    };
    (at, in_time(relayed(&relay, one, two, connect)).await)
}
