//! Runs `gms-conformance`, the test suite of the `Transport` contract, against `UdpTransport`.
//!
//! `suite!` generates the tests. The adapter `Udp` gives them transports, a *victim* (a child process
//! to kill) and *babblers* (servers whose answers break the protocol).

use std::net::SocketAddr;

use async_trait::async_trait;
use gms_conformance::proof_of_death::Share;
use gms_conformance::shared::raise_descriptors;
use gms_conformance::victim::{self, Victim};
use gms_conformance::{Babbler, Kind};
use gms_core::transport::Transport as _;
use gms_udp::{Key, KeyRing, UdpTransport};
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpListener;

/// A configuration of the transport. The suite runs once for each constant below.
struct Udp {
    keyed: bool,
    /// Whether the caller runs the I/O loop as a task, as a member does, instead of the transport's thread.
    is_handed_over: bool,
}

const PLAIN: Udp = Udp { keyed: false, is_handed_over: false };
const KEYED: Udp = Udp { keyed: true, ..PLAIN };
const HANDED_OVER: Udp = Udp { is_handed_over: true, ..KEYED };
const KEY: &str = "gms-key-1:AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE=";

impl Udp {
    fn placed(&self, transport: UdpTransport) -> UdpTransport {
        if self.is_handed_over {
            let io = transport.hand_over_io().expect("it gives its thread up");
            assert!(transport.hand_over_io().is_none(), "but only once");
            let runtime =
                tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
            std::thread::spawn(move || runtime.block_on(io));
        }
        transport
    }

    fn keys(&self) -> KeyRing {
        if self.keyed { KeyRing::from(KEY.parse::<Key>().expect("a key")) } else { KeyRing::default() }
    }
}

#[async_trait]
impl Kind for Udp {
    type Transport = UdpTransport;

    async fn open_at(&self, at: Option<SocketAddr>) -> UdpTransport {
        raise_descriptors();
        let insecure = at.is_some_and(|at| at.ip().is_unspecified());
        let at = at.map_or_else(|| "127.0.0.1:0".into(), |at| at.to_string());
        let builder = UdpTransport::builder().keys(self.keys()).insecure(insecure);
        self.placed(builder.bind(&at).await.expect("a free port"))
    }

    fn proves_deaths(&self) -> bool {
        cfg!(all(target_os = "linux", not(gms_portable)))
    }

    async fn open_sharing(&self, share: Share) -> Option<UdpTransport> {
        let builder = UdpTransport::builder().keys(self.keys()).share_watches(share);
        Some(self.placed(builder.bind("127.0.0.1:0").await.expect("a free port")))
    }

    fn victim(&self) -> Option<Victim> {
        Some(Victim::start(
            "conformance::the_victim_of_the_suite",
            if self.keyed { "keyed" } else { "plain" },
        ))
    }

    async fn babblers(&self) -> Vec<Babbler> {
        let http: &[u8] = b"HTTP/1.1 400 Bad Request\r\n\r\n";
        vec![babbler("speaks HTTP", http).await, babbler("says zeros", &[0; 4000]).await]
    }
}

/// The victim's entry point: `Victim::start` re-executes this binary to run only this test.
/// `word()` returns the second argument of that call, or `None` in an ordinary test run.
#[tokio::test]
async fn the_victim_of_the_suite() {
    if let Some(word) = victim::word() {
        victim::serve(&Udp { keyed: word == "keyed", ..HANDED_OVER }.open().await).await;
    }
}

/// Starts a TCP server that writes `said` to each connection, and keeps it open.
async fn babbler(what: &'static str, said: &'static [u8]) -> Babbler {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let addr = listener.local_addr().expect("it is bound");
    let mut tasks = tokio::task::JoinSet::new();
    tasks.spawn(async move {
        let mut open = Vec::new();
        while let Ok((mut stream, _)) = listener.accept().await {
            // The write may fail, because the transport hangs up at the first invalid bytes.
            let _ = stream.write_all(said).await;
            open.push(stream);
        }
    });
    Babbler { addr, what, keeps: Box::new(tasks) }
}

//= docs/protocol.md#fd-22
//= docs/protocol.md#fd-29
//= docs/protocol.md#wr-1
mod plain {
    use super::*;
    gms_conformance::suite! { #[gms_lab::test] PLAIN, ipv6: #[ignore = "needs IPv6"] }
    gms_conformance::suite! { #[gms_lab::test] PLAIN; strict: bounds, refusals, one_answer, one_connection }
}

mod keyed {
    use super::*;
    gms_conformance::suite! { #[gms_lab::test] KEYED, ipv6: #[ignore = "needs IPv6"] }
    gms_conformance::suite! { #[gms_lab::test] KEYED; strict: bounds, refusals, one_answer, one_connection }
}

mod handed_over {
    use super::*;
    gms_conformance::suite! { #[gms_lab::test] HANDED_OVER, ipv6: #[ignore = "needs IPv6"] }
    gms_conformance::suite! {
        #[gms_lab::test] HANDED_OVER; strict: bounds, refusals, one_answer, one_connection
    }
}

/// `docs/guide/extending.md` lets a transport defer work until `receive`, so the suite must call that.
mod lazy {
    use std::sync::Mutex;
    use std::time::Duration;

    use bytes::Bytes;
    use gms_core::MemberId;
    use gms_core::member::Endpoint;
    use gms_core::transport::*;

    use super::{Kind, PLAIN, Share, SocketAddr, UdpTransport, async_trait};

    struct Lazy;

    /// Answers a watcher's handshake only after the next `receive`.
    struct LazyTransport(UdpTransport, Mutex<Option<MemberId>>);

    #[async_trait]
    impl Kind for Lazy {
        type Transport = LazyTransport;

        async fn open_at(&self, at: Option<SocketAddr>) -> LazyTransport {
            LazyTransport(PLAIN.open_at(at).await, Mutex::default())
        }

        fn proves_deaths(&self) -> bool {
            cfg!(all(target_os = "linux", not(gms_portable)))
        }

        async fn open_sharing(&self, share: Share) -> Option<LazyTransport> {
            Some(LazyTransport(PLAIN.open_sharing(share).await?, Mutex::default()))
        }
    }

    #[async_trait]
    impl Transport for LazyTransport {
        fn identify(&self, member: MemberId) {
            *self.1.lock().expect("nothing panics") = Some(member);
        }

        async fn receive(&self, into: &mut Vec<Incoming>) -> Result<(), TransportError> {
            if let Some(member) = self.1.lock().expect("nothing panics").take() {
                self.0.identify(member);
            }
            self.0.receive(into).await
        }

        fn endpoint(&self) -> Endpoint {
            self.0.endpoint()
        }

        fn name(&self) -> &'static str {
            "lazy"
        }

        async fn send(&self, batch: &mut Vec<Outgoing>) -> Result<(), TransportError> {
            self.0.send(batch).await
        }

        async fn send_frame(&self, to: Destination, frame: Bytes, time: Duration) -> Result<(), SendFailure> {
            self.0.send_frame(to, frame, time).await
        }

        async fn probe(&self, address: SocketAddr, question: Bytes, time: Duration) -> ProbeReply {
            self.0.probe(address, question, time).await
        }

        async fn answer_check(&self, handle: CheckHandle, answer: Bytes) {
            self.0.answer_check(handle, answer).await;
        }

        async fn open_watch<'a>(&'a self, address: SocketAddr, member: MemberId) -> Watch<'a> {
            self.0.open_watch(address, member).await
        }

        fn stats(&self) -> TransportStats {
            self.0.stats()
        }

        async fn close(&self) {
            self.0.close().await;
        }
    }

    gms_conformance::suite! {
        #[gms_lab::test] Lazy; proof_of_death: other_incarnation, closed, proxy_dies, shared
    }
}
