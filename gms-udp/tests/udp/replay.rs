//! In a cluster with a key, replayed traffic and other clusters must change only a member's counters. A proxy
//! in front of the member, the `Tap`, records the traffic to replay.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use gms_core::member::Endpoint;
use gms_core::transport::DropReason;
use gms_core::{Event, EventStream, Gms};
use gms_udp::{KeyRing, UdpTransport};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream, UdpSocket};
use tokio::task::JoinSet;

use crate::support::*;

/// How long strangers try to join.
const PATIENCE: Duration = Duration::from_secs(1);

/// What was said to a member, byte by byte: each datagram, and each connection.
type Record = Arc<Mutex<Vec<Vec<u8>>>>;

/// The address that a member advertises. All that arrives is recorded and passed on.
struct Tap {
    addr: SocketAddr,
    datagrams: Record,
    connections: Record,
    _tasks: JoinSet<()>,
}

impl Tap {
    /// Listens at a free port. Also returns where it passes everything on: that port of another address.
    async fn open() -> (Self, SocketAddr) {
        let (udp, tcp) = loop {
            let tcp = TcpListener::bind("127.0.0.1:0").await.unwrap();
            if let Ok(udp) = UdpSocket::bind(tcp.local_addr().unwrap()).await {
                break (udp, tcp);
            }
        };
        let addr = tcp.local_addr().unwrap();
        let to = SocketAddr::from(([127, 0, 0, 2], addr.port()));
        let (datagrams, connections) = (Record::default(), Record::default());
        let mut tasks = JoinSet::new();
        tasks.spawn(pass_datagrams(udp, to, Arc::clone(&datagrams)));
        let record = Arc::clone(&connections);
        tasks.spawn(async move {
            let mut passing = JoinSet::new();
            while let Ok((from, _)) = tcp.accept().await {
                passing.spawn(pass_connection(from, to, Arc::clone(&record)));
            }
        });
        (Self { addr, datagrams, connections, _tasks: tasks }, to)
    }
}

/// Gives each sender a socket of its own, so that answers find their way back.
async fn pass_datagrams(udp: UdpSocket, to: SocketAddr, record: Record) {
    let (udp, mut back) = (Arc::new(udp), JoinSet::new());
    let mut senders: Vec<(SocketAddr, Arc<UdpSocket>)> = Vec::new();
    let mut buffer = [0; 2000];
    while let Ok((length, from)) = udp.recv_from(&mut buffer).await {
        record.lock().unwrap().push(buffer[..length].to_vec());
        let known = senders.iter().find(|(sender, _)| *sender == from).map(|(_, socket)| Arc::clone(socket));
        let socket = match known {
            Some(socket) => socket,
            None => {
                let socket = Arc::new(UdpSocket::bind("127.0.0.1:0").await.unwrap());
                let (udp, answers) = (Arc::clone(&udp), Arc::clone(&socket));
                back.spawn(async move {
                    let mut buffer = [0; 2000];
                    while let Ok(length) = answers.recv(&mut buffer).await {
                        let _ = udp.send_to(&buffer[..length], from).await;
                    }
                });
                senders.push((from, Arc::clone(&socket)));
                socket
            }
        };
        let _ = socket.send_to(&buffer[..length], to).await;
    }
}

async fn pass_connection(from: TcpStream, to: SocketAddr, record: Record) {
    let Ok(to) = TcpStream::connect(to).await else { return };
    let ((mut from, mut back), (mut answers, mut to)) = (from.into_split(), to.into_split());
    let place = {
        let mut record = record.lock().unwrap();
        record.push(Vec::new());
        record.len() - 1
    };
    let forth = async {
        let mut buffer = vec![0; 64 << 10];
        while let Ok(length @ 1..) = from.read(&mut buffer).await {
            record.lock().unwrap()[place].extend_from_slice(&buffer[..length]);
            if to.write_all(&buffer[..length]).await.is_err() {
                break;
            }
        }
        let _ = to.shutdown().await;
    };
    let back = async {
        let _ = tokio::io::copy(&mut answers, &mut back).await;
        let _ = back.shutdown().await;
    };
    tokio::join!(forth, back);
}

/// A member of `cluster`; the only seed is at `seed`.
async fn member(cluster: &str, name: &str, seed: SocketAddr, transport: UdpTransport) -> (Gms, EventStream) {
    Gms::builder(cluster).name(name).join([seed.to_string()]).start(transport).await.unwrap()
}

/// Waits until a member tells of a view of `size`. It has the view a moment before it tells of it.
async fn tells_of(events: &mut EventStream, size: usize) {
    let is_awaited =
        |event: &Event| matches!(event, Event::ViewInstalled(change) if change.view.len() == size);
    in_time(async { while !is_awaited(&events.next().await.unwrap()) {} }).await;
}

/// All that `gms` has told since the last call. That its cluster has rested and may act is no news.
async fn news(events: &mut EventStream) -> Vec<Event> {
    let mut news = Vec::new();
    while let Ok(Some(event)) = tokio::time::timeout(Duration::ZERO, events.next()).await {
        news.extend(Some(event).filter(|event| !matches!(event, Event::LeaseStarted { .. })));
    }
    news
}

//= docs/protocol.md#wr-3
#[gms_lab::test(flavor = "multi_thread", worker_threads = 2)]
async fn recorded_traffic_changes_counters_only() {
    let keys = new_key();
    let (tap, own) = Tap::open().await;
    let builder = UdpTransport::builder().keys(keys.clone()).advertise(Endpoint::single(tap.addr));
    let transport = builder.bind(&own.to_string()).await.unwrap();
    let (one, mut events) = member("orders", "m1", tap.addr, transport).await;
    let (two, _two) = member("orders", "m2", tap.addr, open_keyed(&keys).await).await;
    let (three, _three) = member("orders", "m3", tap.addr, open_keyed(&keys).await).await;
    tells_of(&mut events, 3).await;
    in_time(three.leave()).await;
    tells_of(&mut events, 2).await;
    news(&mut events).await;
    let (view, before) = (one.view(), one.stats().transport.dropped);
    let (datagrams, connections) =
        (tap.datagrams.lock().unwrap().clone(), tap.connections.lock().unwrap().clone());
    // Each joiner has opened a connection. Whether it opens a second depends on timing.
    let used = connections.iter().filter(|bytes| !bytes.is_empty()).count();
    assert!(datagrams.len() > 5 && used >= 2, "{} and {used}", datagrams.len());

    let elsewhere = UdpSocket::bind("127.0.0.3:0").await.unwrap();
    for datagram in &datagrams {
        let mut altered = datagram.clone();
        altered[datagram.len() / 2] ^= 1;
        for bytes in [datagram, &altered] {
            elsewhere.send_to(bytes, own).await.unwrap();
        }
    }
    for connection in &connections {
        let mut stream = TcpStream::connect(own).await.unwrap();
        // It may be closed in the middle.
        let _ = stream.write_all(connection).await;
        let _ = stream.shutdown().await;
        read_to_end(&mut stream).await;
    }
    let dropped = || one.stats().transport.dropped.iter().map(|(_, count)| count).sum::<u64>();
    let so_far: u64 = before.iter().map(|(_, count)| count).sum();
    eventually(|| dropped() >= so_far + 2 * datagrams.len() as u64).await;
    let status = in_time(one.status()).await.unwrap();
    assert_eq!((one.view(), status.members.len()), (view, 2));
    assert_eq!(news(&mut events).await, []);
    drop(two);
}

//= docs/protocol.md#wr-3
#[gms_lab::test(flavor = "multi_thread", worker_threads = 2)]
async fn other_clusters_never_change_a_member() {
    let keys = new_key();
    let transport = open_keyed(&keys).await;
    let seed = addr(&transport);
    let (one, mut events) = member("orders", "m1", seed, transport).await;
    let (_two, _more) = member("orders", "m2", seed, open_keyed(&keys).await).await;
    tells_of(&mut events, 2).await;
    news(&mut events).await;
    let view = one.view();
    for (cluster, keys) in [("orders", new_key()), ("orders", KeyRing::default()), ("billing", keys)] {
        let builder = Gms::builder(cluster).name("m2").join([seed.to_string()]).join_timeout(PATIENCE);
        let (other, _) = builder.start(open_keyed(&keys).await).await.unwrap();
        assert!(in_time(other.joined()).await.is_err(), "{cluster} with {keys:?}");
    }
    assert_eq!(one.view(), view);
    let others = news(&mut events).await;
    assert!(others.iter().all(|event| matches!(event, Event::JoinerRefused { .. })), "{others:?}");
    assert!(one.stats().transport.dropped[DropReason::OtherKey] > 0);
}
