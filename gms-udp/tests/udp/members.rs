//! Embedded members on real sockets: what their log says, and how they stop.

use std::io::{self, Write};
use std::sync::{LazyLock, Once};
use std::time::Duration;

use futures_util::future::join_all;
use gms_core::event::StopReason;
use gms_core::{Builder, Gms};
use gms_lab::free_addr;
use gms_udp::{Key, KeyRing, UdpTransport};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

const LONG: Duration = Duration::from_secs(30);
const T: Duration = Duration::from_secs(2);

/// The log of all members in this process. Tests tell their lines apart by names and addresses.
static LOG: LazyLock<watch::Sender<String>> = LazyLock::new(watch::Sender::default);

struct LogWriter;

impl Write for LogWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        LOG.send_modify(|log| log.push_str(&String::from_utf8_lossy(bytes)));
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Waits for a line that has all these parts.
async fn logged(parts: &[&str]) {
    let mut log = LOG.subscribe();
    let found = log.wait_for(|log| log.lines().any(|line| parts.iter().all(|part| line.contains(part))));
    let is_found = timeout(LONG, found).await.is_ok();
    assert!(is_found, "no line has {parts:?}:\n{}", LOG.borrow().as_str());
}

fn member(name: &str) -> Builder {
    static LOGGING: Once = Once::new();
    LOGGING.call_once(|| tracing_subscriber::fmt().with_ansi(false).with_writer(|| LogWriter).init());
    Gms::builder("test").name(name).member_timeout(T)
}

async fn start(builder: Builder, bind: &str) -> Gms {
    builder.start(UdpTransport::bind(bind).await.unwrap()).await.unwrap().0
}

#[gms_lab::test]
async fn the_log_explains_each_failed_start() {
    let [voter, dead, lonely, silent] = [(); 4].map(|()| free_addr());
    let keys = KeyRing::from(Key::generate().unwrap().parse::<Key>().unwrap());
    let transport = UdpTransport::builder().keys(keys).bind(voter.as_str()).await.unwrap();
    let _voter = member("voter").start(transport).await.unwrap();
    let _others = [
        start(member("keyless").join([&voter]), "127.0.0.1:0").await,
        start(member("patient").join([&dead]), "127.0.0.1:0").await,
        start(member("hasty").join([&dead]).join_timeout(T), "127.0.0.1:0").await,
        start(member("lonely").join([format!("any:{lonely},{silent}")]).members_only(true), &lonely).await,
    ];
    logged(&["WARN", "keyless", "does not have the same cluster key"]).await;
    logged(&["WARN", "patient", &format!("{dead} refused the connection")]).await;
    logged(&["WARN", "hasty", "stopped: could not join"]).await;
    logged(&["INFO", "alone in its cluster", &silent, "open port"]).await;
}

#[gms_lab::test]
async fn the_log_tells_what_happens_to_peers() {
    let addr = free_addr();
    let _voter = start(member("watcher").join([&addr]), &addr).await;
    let peer = start(member("peer").join([&addr]), "127.0.0.1:0").await;
    logged(&["INFO", "watcher", "joined: peer"]).await;
    timeout(LONG, peer.joined()).await.unwrap().unwrap();
    peer.set_health(false).await.unwrap();
    logged(&["INFO", "watcher", "peer fails its health check"]).await;
    peer.abort();
    logged(&["WARN", "watcher", "crashed: peer"]).await;
}

#[gms_lab::test]
async fn a_drop_that_leaves_readers_behind_warns() {
    let mut serving = start(member("careless"), "127.0.0.1:0").await.watch_serving(&[]);
    logged(&["WARN", "careless", "dropped its last `Gms`"]).await;
    while timeout(LONG, serving.next()).await.unwrap().is_some() {}
    assert!(serving.current().warning.unwrap().contains("has stopped"));

    drop(start(member("finished"), "127.0.0.1:0").await);
    logged(&["INFO", "finished", "dropped its last `Gms`"]).await;
}

#[gms_lab::test]
async fn members_that_stop_after_the_voters_wait_for_nobody() {
    let addresses = [(); 5].map(|()| free_addr());
    let mut all = Vec::new();
    for (n, bind) in addresses.iter().enumerate() {
        all.push(start(member(&format!("m{n}")).join(&addresses[..3]), bind).await);
    }
    let ready = async {
        while !all.iter().all(|gms| gms.current_view().is_some_and(|view| view.len() == 5)) {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(LONG, ready).await.unwrap();
    let stops = all.iter().zip(0..).map(|(gms, n)| async move {
        sleep(Duration::from_millis(300 * n)).await;
        // A member that awaited the majority would need a whole timeout for its leave alone.
        timeout(T, gms.shut_down(LONG)).await.ok()
    });
    assert_eq!(join_all(stops).await, vec![Some(StopReason::Left); 5]);
}
