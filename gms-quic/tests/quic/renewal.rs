//! Tests that new certificate files break no working connection, and let no stranger in.

use std::time::Duration;

use gms_core::transport::{CertificateStatus, Misfit, SendFailure, Transport};
use gms_quic::certs::{self, Pem, Validity};
use gms_quic::{QuicTransport, TlsError, TlsFault};
use tempfile::TempDir;

use crate::support::*;

/// Long enough to connect a few transports on a busy machine.
const SHORT_LIFE: Duration = Duration::from_secs(4);

//= docs/protocol.md#wr-6
#[gms_lab::test]
async fn a_refused_renewal_keeps_the_connection_and_retries() {
    let (old, new) = (authority(), authority());
    let own = issue(&old);
    let (one, two) = (Host::start(&issue(&old), &[&old]).await, Host::start(&own, &[&old]).await);
    two.talk_to(&one).await;
    one.reload(&issue(&new), &[&old, &new]).unwrap();
    one.await_refusal(&two, "it does not trust the CA").await;
    one.talk_to(&two).await;
    // The kept connection opens no other.
    assert!(!one.connects_to(&two).await && !two.connects_to(&one).await);

    // The peer's certificate stays the same, so it has no reason to dial.
    two.reload(&own, &[&old, &new]).unwrap();
    eventually(|| two.sees(&one) && one.status().refused_trials.is_empty()).await;
    one.talk_to(&two).await;
}

//= docs/protocol.md#wr-6
#[gms_lab::test]
async fn removing_a_ca_closes_a_kept_connection() {
    // A peer must not be able to keep its connection by refusing the successor.
    for in_one_step in [false, true] {
        let (old, new) = (authority(), authority());
        let (one, two) = (Host::start(&issue(&old), &[&old]).await, Host::start(&issue(&old), &[&old]).await);
        one.talk_to(&two).await;
        let renewed = issue(&new);
        if !in_one_step {
            one.reload(&renewed, &[&old, &new]).unwrap();
            one.await_refusal(&two, "it does not trust the CA").await;
        }
        one.reload(&renewed, &[&new]).unwrap();
        one.demand_closed(&two).await;
    }
}

//= docs/protocol.md#wr-6
#[gms_lab::test]
async fn an_expired_peer_keeps_only_its_open_connection() {
    let ca = authority();
    let one = Host::start(&issue(&ca), &[&ca]).await;
    let short = certs::member(&ca, CLUSTER, "m", Validity::for_next(SHORT_LIFE)).unwrap();
    let two = Host::start(&short, &[&ca]).await;
    one.talk_to(&two).await;
    eventually(|| two.status().own.expires_at.elapsed().is_ok_and(|ago| ago.as_secs() >= 1)).await;
    one.reload(&issue(&ca), &[&ca]).unwrap();
    one.await_refusal(&two, "its certificate has expired").await;
    one.talk_to(&two).await;
    assert!(!one.connects_to(&two).await && !two.connects_to(&one).await);
    two.reload(&issue(&ca), &[&ca]).unwrap();
    eventually(|| one.sees(&two) && two.sees(&one) && one.status().refused_trials.is_empty()).await;
}

//= docs/protocol.md#wr-6
#[gms_lab::test]
async fn an_expired_ca_lets_nobody_new_in() {
    let (old, new) = (certs::authority("old", Validity::for_next(SHORT_LIFE)).unwrap(), authority());
    let (own, both) = (issue(&old), [&old, &new]);
    let (one, two) = (Host::start(&own, &[&old]).await, Host::start(&issue(&old), &both).await);
    one.talk_to(&two).await;
    let end = one.status().authorities[0].expires_at;
    eventually(|| end.elapsed().is_ok_and(|ago| ago.as_secs() >= 1)).await;
    let is_refused = |result: Result<(), TlsError>| {
        matches!(result, Err(TlsError::File { fault: TlsFault::AuthorityExpired { .. }, .. }))
    };
    assert!(is_refused(one.reload(&issue(&old), &both)));

    // Step 1 keeps the CA that the member depends on, and revives no other.
    let ancient = certs::authority("ancient", Validity::ended(SHORT_LIFE, SHORT_LIFE)).unwrap();
    one.reload(&own, &[&ancient, &old, &new]).unwrap();
    let trusted: Vec<_> = one.status().authorities.into_iter().map(|it| it.subject).collect();
    assert_eq!(trusted, ["CN=old", "CN=CA of a test"]);
    assert!(two.connects_to(&one).await);

    // After step 2, the expired CA keeps only its open connections. There is no way back.
    let renewed = issue(&new);
    one.reload(&renewed, &both).unwrap();
    one.await_refusal(&two, "its certificate's CA has expired").await;
    one.talk_to(&two).await;
    assert!(!one.connects_to(&two).await && !two.connects_to(&one).await);
    assert!(is_refused(one.reload(&own, &both)));

    one.reload(&renewed, &[&new]).unwrap();
    one.demand_closed(&two).await;
}

//= docs/protocol.md#fd-29
#[gms_lab::test]
async fn a_renewal_ends_no_watch_of_the_peer() {
    let ca = authority();
    let (one, two) = (Host::start(&issue(&ca), &[&ca]).await, Host::start(&issue(&ca), &[&ca]).await);
    // The same side dials both connections, so they don't count as simultaneous.
    one.talk_to(&two).await;
    let renewals = async {
        for _ in 0..2 {
            one.reload(&issue(&ca), &[&ca]).unwrap();
            eventually(|| two.sees(&one)).await;
            one.talk_to(&two).await;
        }
    };
    tokio::select! {
        biased;
        end = two.transport.watch(addr(&one.transport)) => panic!("the watch has ended: {end:?}"),
        () = renewals => {}
    }
}

//= docs/protocol.md#wr-6
#[gms_lab::test]
async fn a_successor_beats_a_young_connection() {
    let ca = authority();
    let (one, two) = (Host::start(&issue(&ca), &[&ca]).await, Host::start(&issue(&ca), &[&ca]).await);
    two.talk_to(&one).await;
    // If these counted as simultaneous dials, chance would decide each time, and a loser would dial again.
    for (renewing, peer) in [(&one, &two), (&two, &one)].repeat(3) {
        let before = peer.transport.stats().connections_accepted;
        renewing.reload(&issue(&ca), &[&ca]).unwrap();
        eventually(|| peer.sees(renewing)).await;
        renewing.talk_to(peer).await;
        assert_eq!(peer.transport.stats().connections_accepted, before + 1);
    }
}

fn issue(ca: &Pem) -> Pem {
    certs::member(ca, CLUSTER, "m", valid()).unwrap()
}

fn bundle(cas: &[&Pem]) -> Pem {
    Pem { cert: cas.iter().map(|ca| ca.cert.as_str()).collect(), key: String::new() }
}

/// A transport with its own files.
struct Host {
    transport: QuicTransport,
    dir: TempDir,
}

impl Host {
    async fn start(own: &Pem, cas: &[&Pem]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        Self { transport: bind(write(dir.path(), own, &bundle(cas))).await.unwrap(), dir }
    }

    fn reload(&self, own: &Pem, cas: &[&Pem]) -> Result<(), TlsError> {
        write(self.dir.path(), own, &bundle(cas));
        self.transport.certificates().reload()
    }

    fn status(&self) -> CertificateStatus {
        self.transport.certificate_status().unwrap()
    }

    /// Whether the connection in use shows the other's current certificate.
    fn sees(&self, other: &Self) -> bool {
        self.status().peers.get(&addr(&other.transport)) == Some(&other.status().own)
    }

    async fn talk_to(&self, other: &Self) {
        for (from, at) in [(&self.transport, &other.transport), (&other.transport, &self.transport)] {
            in_time(from.send_frame(to(at), "hello".into(), LONG)).await.unwrap();
            until(at, |i| bytes(i) == "hello").await;
        }
    }

    /// Whether the certificates allow a further connection.
    async fn connects_to(&self, other: &Self) -> bool {
        let sent = in_time(self.transport.send_frame_fresh(addr(&other.transport), "new".into(), LONG)).await;
        assert!(matches!(sent, Ok(()) | Err(SendFailure::Misfit(Misfit::Certificate))), "{sent:?}");
        sent.is_ok()
    }

    async fn await_refusal(&self, other: &Self, why: &str) {
        let at = addr(&other.transport);
        eventually(|| self.status().refused_trials.get(&at).is_some_and(|it| it.contains(why))).await;
    }

    /// Demands that the very next frame fails, and that the other can't come back.
    async fn demand_closed(&self, other: &Self) {
        assert!(
            in_time(self.transport.send_frame(to(&other.transport), "secret".into(), LONG)).await.is_err()
        );
        eventually(|| other.status().peers.is_empty() && self.status().refused_trials.is_empty()).await;
        assert!(!other.connects_to(self).await);
    }
}
