//! Steps that the suite shares with the own tests of `gms-udp` and `gms-quic`. This is no stable API.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use gms_core::Gms;
use gms_core::transport::{Destination, Incoming, ProbeReply, SendFailure, Transport, WatchEnd};
use tokio::task::JoinHandle;

use crate::tools::*;

/// A frame that is being sent in the background.
pub type Sending = JoinHandle<Result<(), SendFailure>>;

/// Polls until `holds`, and fails the case if that takes too long.
pub async fn eventually(mut holds: impl FnMut() -> bool) {
    in_time(async {
        while !holds() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    })
    .await;
}

/// Sends each of `frames` in a task of its own.
pub fn spawn_frames(
    from: &Arc<impl Transport>,
    to: Destination,
    frames: impl IntoIterator<Item = impl Into<Bytes>>,
    deadline: Duration,
) -> Vec<Sending> {
    let spawn = |frame| {
        let from = Arc::clone(from);
        tokio::spawn(async move { from.send_frame(to, frame, deadline).await })
    };
    frames.into_iter().map(Into::into).map(spawn).collect()
}

/// Waits for the result of each frame.
pub async fn fates(tasks: Vec<Sending>) -> Vec<Result<(), SendFailure>> {
    let mut fates = Vec::new();
    for task in tasks {
        fates.push(in_time(task).await.unwrap());
    }
    fates
}

/// Sends `count` frames of `size` bytes at once, while `two` yields `pauses` times after each read.
/// All must arrive in order. Returns the most bytes that waited for the reader.
pub async fn read_slowly(
    one: &Arc<impl Transport>,
    two: &impl Transport,
    count: u8,
    size: usize,
    pauses: u8,
) -> usize {
    let tasks = spawn_frames(one, to(two), (0..count).map(|i| vec![i; size]), LONG);
    let (mut numbers, mut most) = (Vec::new(), 0);
    while numbers.len() < count.into() {
        let mut arrived = Vec::new();
        in_time(two.receive(&mut arrived)).await.unwrap();
        most = most.max(arrived.iter().map(|i| bytes(i).len()).sum());
        numbers.extend(arrived.iter().map(|i| bytes(i)[0]));
        for _ in 0..pauses {
            tokio::task::yield_now().await;
        }
    }
    assert_eq!(numbers, (0..count).collect::<Vec<_>>());
    assert_eq!(fates(tasks).await, vec![Ok(()); count.into()]);
    most
}

/// Shows that `one` reaches `two` with a frame, a datagram from its own address, and a check.
pub async fn works_with(one: &impl Transport, two: &impl Transport) {
    in_time(one.send_frame(to(two), "f".into(), LONG)).await.unwrap();
    until(two, |i| matches!(i, Incoming::Frame { bytes, .. } if *bytes == "f")).await;
    one.send(&mut vec![datagram(addr(two), "d")]).await.unwrap();
    until(two, |i| matches!(i, Incoming::Datagram { from, .. } if *from == addr(one))).await;
    assert_eq!(ask(one, two, "a").await, ProbeReply::Answer("a".into()));
}

/// Polls a watch until `watched` has accepted its first connection. Before that, an end means nothing.
pub async fn held(watch: &mut (impl Future<Output = WatchEnd> + Unpin), watched: &impl Transport) {
    tokio::select! {
        end = watch => panic!("{end:?} before anything happened"),
        () = eventually(|| watched.stats().connections_accepted > 0) => {}
    }
}

/// An address where nobody listens, or ever did: a process that another test is just starting would keep a listener open.
pub fn unused_addr() -> SocketAddr {
    let socket = tokio::net::TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    socket.local_addr().unwrap()
}

/// Raises the limit of descriptors, for a test in which one process is many members.
pub fn raise_descriptors() {
    #[cfg(target_os = "linux")]
    {
        use nix::sys::resource::{Resource, getrlimit, setrlimit};
        let (_, hard) = getrlimit(Resource::RLIMIT_NOFILE).unwrap();
        setrlimit(Resource::RLIMIT_NOFILE, hard, hard).unwrap();
    }
}

/// One replica starts a cluster and another joins it. The second keeps its turn when the first goes.
pub async fn replaces_the_founder(one: impl Transport, two: impl Transport) {
    let join = format!("any:localhost:{}", addr(&one).port());
    let replica = || Gms::builder("orders").join([&join]).member_timeout(Duration::from_secs(2));
    let (founder, heir) = (replica().start(one).await.unwrap().0, replica().start(two).await.unwrap().0);
    assert!(in_time(founder.bootstrap()).await.unwrap().is_new);
    let mut role = heir.role("job").unwrap();
    let turn = in_time(role.next()).await.unwrap();
    in_time(founder.shut_down(LONG)).await;
    eventually(|| heir.view().is_some_and(|view| view.len() == 1 && view.seats() == 1)).await;
    assert!(turn.is_valid());
}
