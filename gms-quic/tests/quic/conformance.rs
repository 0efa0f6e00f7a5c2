//! Runs `gms-conformance`, the test suite of the `Transport` contract, against `QuicTransport`.
//!
//! `suite!` generates the tests. The adapter `Quic` gives them transports, a *victim* (a child process
//! to kill) and *babblers* (servers whose answers break the protocol).

use std::net::SocketAddr;

use async_trait::async_trait;
use gms_conformance::proof_of_death::Share;
use gms_conformance::shared::raise_descriptors;
use gms_conformance::victim::{self, Victim};
use gms_conformance::{Babbler, Kind};
use gms_quic::QuicTransport;
use tokio::net::UdpSocket;

use crate::support::{CLUSTER, server};

struct Quic;

#[async_trait]
impl Kind for Quic {
    type Transport = QuicTransport;

    async fn open_at(&self, at: Option<SocketAddr>) -> QuicTransport {
        raise_descriptors();
        let insecure = at.is_some_and(|at| at.ip().is_unspecified());
        let at = at.map_or_else(|| "127.0.0.1:0".into(), |at| at.to_string());
        QuicTransport::builder(CLUSTER).insecure(insecure).bind(&at).await.expect("a free port")
    }

    fn proves_deaths(&self) -> bool {
        cfg!(all(target_os = "linux", not(gms_portable)))
    }

    async fn open_sharing(&self, share: Share) -> Option<QuicTransport> {
        let builder = QuicTransport::builder(CLUSTER).share_watches(share);
        Some(builder.bind("127.0.0.1:0").await.expect("a free port"))
    }

    fn victim(&self) -> Option<Victim> {
        Some(Victim::start("conformance::the_victim_of_the_suite", "quic"))
    }

    async fn babblers(&self) -> Vec<Babbler> {
        vec![speaker_of_no_version().await, teller_of_stories()]
    }
}

/// The victim's entry point: `Victim::start` re-executes this binary to run only this test.
/// `word()` returns the second argument of that call, or `None` in an ordinary test run.
#[tokio::test]
async fn the_victim_of_the_suite() {
    if victim::word().is_some() {
        victim::serve(&Quic.open().await).await;
    }
}

/// Starts a UDP server that answers every packet with Version Negotiation.
async fn speaker_of_no_version() -> Babbler {
    let socket = UdpSocket::bind("127.0.0.1:0").await.expect("a free port");
    let addr = socket.local_addr().expect("it is bound");
    let mut tasks = tokio::task::JoinSet::new();
    tasks.spawn(async move {
        let mut packet = [0; 2000];
        while let Ok((length, from)) = socket.recv_from(&mut packet).await {
            if let Some(answer) = gms_net::strangers::answer_to_quic(&packet[..length]) {
                let _ = socket.send_to(&answer, from).await;
            }
        }
    });
    Babbler { addr, what: "speaks no known version of QUIC", keeps: Box::new(tasks) }
}

/// A server of the cluster's protocol whose answers have no end.
fn teller_of_stories() -> Babbler {
    let (endpoint, addr) = server(format!("gms1?/{CLUSTER}").as_bytes());
    let mut tasks = tokio::task::JoinSet::new();
    tasks.spawn(async move {
        while let Some(incoming) = endpoint.accept().await {
            tokio::spawn(async move {
                let connection = incoming.await?;
                let (mut answer, _question) = connection.accept_bi().await?;
                while answer.write_all(&[7; 1000]).await.is_ok() {}
                Ok::<_, quinn::ConnectionError>(())
            });
        }
    });
    Babbler { addr, what: "answers without end", keeps: Box::new(tasks) }
}

//= docs/protocol.md#fd-22
//= docs/protocol.md#fd-29
//= docs/protocol.md#wr-1
//= docs/protocol.md#wr-6
gms_conformance::suite! { #[gms_lab::test] Quic, ipv6: #[ignore = "needs IPv6"] }
gms_conformance::suite! { #[gms_lab::test] Quic; strict: bounds, refusals, one_answer, one_connection }
