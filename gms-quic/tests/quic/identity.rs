//! Tests which peers the QUIC transport admits, by cluster name and certificate, also as certificates change.

use std::time::Duration;

use gms_core::transport::{CertificateStatus, Incoming, Misfit, ProbeReply, SendFailure, Transport};
use gms_quic::{Identity, Limits, QuicTransport, TlsError, TlsFault, TlsPart, certs};

use crate::support::*;

/// Shows that neither side gets anything to the other.
async fn are_strangers(one: &QuicTransport, two: &QuicTransport) {
    for (from, at) in [(one, two), (two, one)] {
        let failure = in_time(from.send_frame(to(at), "let me in".into(), LONG)).await;
        assert!(matches!(failure, Err(SendFailure::Misfit(_))), "{failure:?}");
        let reply = in_time(from.probe(addr(at), "who?".into(), LONG)).await;
        assert!(matches!(reply, ProbeReply::Garbage | ProbeReply::Reset), "{reply:?}");
        let mut arrived = Vec::new();
        let early = tokio::time::timeout(Duration::ZERO, at.receive(&mut arrived)).await;
        assert!(early.is_err() && arrived.is_empty(), "{arrived:?}");
    }
}

//= docs/protocol.md#wr-6
#[gms_lab::test]
async fn members_of_one_ca_and_one_cluster_talk() {
    let (dir, ca) = (tempfile::tempdir().unwrap(), authority());
    let one = open_certified(dir.path(), &ca, CLUSTER, CLUSTER).await;
    let two = open_certified(dir.path(), &ca, CLUSTER, CLUSTER).await;
    works_with(&one, &two).await;
    works_with(&two, &one).await;
}

//= docs/protocol.md#wr-6
#[gms_lab::test]
async fn certificates_may_use_a_curve_that_the_key_exchange_lacks() {
    let new_key = || rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P384_SHA384).unwrap();
    let mut params = rcgen::CertificateParams::default();
    params.distinguished_name.push(rcgen::DnType::CommonName, "CA of a test");
    params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    let issuer = rcgen::CertifiedIssuer::self_signed(params, new_key()).unwrap();
    let ca = certs::Pem { cert: issuer.pem(), key: issuer.key().serialize_pem() };
    let params = rcgen::CertificateParams::new([gms_quic::certificate_name(CLUSTER)]).unwrap();
    let key = new_key();
    let cert = params.signed_by(&key, &issuer).unwrap();
    let member = certs::Pem { cert: cert.pem(), key: key.serialize_pem() };

    let dir = tempfile::tempdir().unwrap();
    let one = bind(write(dir.path(), &member, &ca)).await.unwrap();
    let two = open_certified(dir.path(), &ca, CLUSTER, CLUSTER).await;
    works_with(&one, &two).await;
    works_with(&two, &one).await;
}

//= docs/protocol.md#wr-6
#[gms_lab::test]
async fn members_over_udp_and_over_quic_tell_each_other_so() {
    let quic = open().await;
    let udp = gms_udp::UdpTransport::bind("127.0.0.1:0").await.unwrap();
    let misfit = Err(SendFailure::Misfit(Misfit::Transport));
    let told = in_time(quic.send_frame(to(&udp), "let me in".into(), LONG)).await;
    assert_eq!(told, misfit);
    let reply = in_time(quic.probe(addr(&udp), "who?".into(), LONG)).await;
    assert_eq!(reply, ProbeReply::Garbage, "somebody is there");
    let mut told = Ok(());
    in_time(async {
        // The reply comes after a frame has left, and the next one fails.
        while told.is_ok() {
            udp.send(&mut vec![datagram(addr(&quic), vec![1; 264])]).await.unwrap();
            told = udp.send_frame(to(&quic), "let me in".into(), LONG).await;
        }
    })
    .await;
    assert_eq!(told, misfit);
    works(&quic).await;
    let hint = Incoming::Misfit { at: addr(&quic), misfit: Misfit::Transport };
    // Replies that come 200 ms after the first repeat the hint.
    let mut arrived = Vec::new();
    in_time(udp.receive(&mut arrived)).await.unwrap();
    arrived.dedup();
    assert_eq!(arrived, [hint], "and nothing else");
}

//= docs/protocol.md#wr-6
#[gms_lab::test]
async fn clusters_of_other_names_do_not_meet() {
    let one = open().await;
    let two = QuicTransport::bind("billing", "127.0.0.1:0").await.unwrap();
    are_strangers(&one, &two).await;
    works(&one).await;
}

//= docs/protocol.md#wr-6
#[gms_lab::test]
async fn a_shared_ca_lets_no_certificate_of_another_cluster_in() {
    let (dir, ca) = (tempfile::tempdir().unwrap(), authority());
    let one = open_certified(dir.path(), &ca, CLUSTER, CLUSTER).await;
    // It claims to be of this cluster, with a certificate for another; its own look at it would refuse to start.
    let billing = certs::member(&ca, "billing", "m", valid()).unwrap();
    let files = write(dir.path(), &billing, &ca);
    let name = gms_quic::certificate_name(CLUSTER);
    let error = bind(files.clone()).await.unwrap_err();
    let (part, file) = (TlsPart::Cert, files.cert.clone());
    assert_eq!(error, TlsError::File { part, file, fault: TlsFault::OtherName { name } });
    let two = open_certified(dir.path(), &ca, "billing", "billing").await;
    are_strangers(&one, &two).await;
    let forged = raw_client(Some(&files), &ca.cert);
    let endpoint = quinn::Endpoint::client("127.0.0.1:0".parse().unwrap()).unwrap();
    let server = gms_quic::certificate_name(CLUSTER);
    let connected = endpoint.connect_with(forged, addr(&one), &server).unwrap().await;
    // TLS 1.3 lets the client finish first; the server's refusal follows.
    let refused = match connected {
        Ok(connection) => in_time(connection.closed()).await,
        Err(error) => error,
    };
    assert!(matches!(refused, quinn::ConnectionError::ConnectionClosed(_)), "{refused}");
}

//= docs/protocol.md#wr-6
#[gms_lab::test]
async fn without_a_certificate_nobody_joins_those_who_have_them() {
    let (dir, ca) = (tempfile::tempdir().unwrap(), authority());
    let one = open_certified(dir.path(), &ca, CLUSTER, CLUSTER).await;
    are_strangers(&one, &open().await).await;
    let other = authority();
    let two = open_certified(dir.path(), &other, CLUSTER, CLUSTER).await;
    are_strangers(&one, &two).await;
    works_with(&open_certified(dir.path(), &ca, CLUSTER, CLUSTER).await, &one).await;
}

//= docs/protocol.md#wr-6
#[gms_lab::test]
async fn a_connection_lasts_as_long_as_its_ca_is_trusted() {
    for dials in [true, false] {
        let dir = tempfile::tempdir().unwrap();
        let (ca, next_ca) = (authority(), authority());
        let both = certs::Pem { cert: format!("{}{}", ca.cert, next_ca.cert), key: String::new() };
        let own = certs::member(&next_ca, CLUSTER, "m", valid()).unwrap();
        let one = bind(write(dir.path(), &own, &both)).await.unwrap();
        let (other_dir, old) =
            (tempfile::tempdir().unwrap(), certs::member(&ca, CLUSTER, "m", valid()).unwrap());
        let two = bind(write(other_dir.path(), &old, &both)).await.unwrap();
        let (from, at) = if dials { (&one, &two) } else { (&two, &one) };
        works_with(from, at).await;
        let connections = at.stats().connections_accepted;
        assert_eq!(one.certificates().reload(), Ok(()));
        let files = write(dir.path(), &own, &ca);
        let (part, fault) = (TlsPart::Cert, TlsFault::OtherAuthority { ca: files.ca });
        assert_eq!(one.certificates().reload(), Err(TlsError::File { part, file: files.cert, fault }));
        in_time(from.send_frame(to(at), "still here".into(), LONG)).await.unwrap();
        until(at, |i| bytes(i) == "still here").await;
        assert_eq!(at.stats().connections_accepted, connections, "over the connection that was there");

        write(dir.path(), &own, &next_ca);
        assert_eq!(one.certificates().reload(), Ok(()));
        until_status(&two, |status| status.peers.is_empty()).await;
        are_strangers(&one, &two).await;
        // A member that was shut out sends only datagrams, and must learn the cause from them too.
        let told = until(&two, |i| matches!(i, Incoming::Misfit { misfit: Misfit::Certificate, .. }));
        let heartbeats = async {
            loop {
                two.send(&mut vec![datagram(addr(&one), "heartbeat")]).await.unwrap();
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        tokio::select! {
            _ = told => {}
            never = heartbeats => never,
        }
        works_with(&open_certified(dir.path(), &next_ca, CLUSTER, CLUSTER).await, &one).await;
    }
}

async fn until_status(transport: &QuicTransport, is: impl Fn(&CertificateStatus) -> bool) {
    eventually(|| is(&transport.certificate_status().unwrap())).await;
}

#[gms_lab::test]
async fn renewed_files_reach_the_peers_unasked() {
    let (dir, ca) = (tempfile::tempdir().unwrap(), authority());
    let issue = |name| write(dir.path(), &certs::member(&ca, CLUSTER, name, valid()).unwrap(), &ca);
    let files = issue("old");
    let one = bind(files.clone()).await.unwrap();
    let two = open_certified(dir.path(), &ca, CLUSTER, CLUSTER).await;
    std::fs::write(&files.key, "").unwrap();
    until_status(&one, |status| status.refusal.as_ref().is_some_and(|why| why.contains("m.key"))).await;
    works_with(&one, &two).await;
    issue("new");
    until_status(&one, |status| status.own.subject == "CN=new" && status.refusal.is_none()).await;
    until_status(&two, |status| status.peers.values().any(|it| it.subject == "CN=new")).await;
    works_with(&one, &two).await;
    assert_eq!(two.certificate_status().unwrap().peers[&addr(&one)], one.certificate_status().unwrap().own);
}

//= docs/protocol.md#wr-6
#[gms_lab::test]
async fn a_ca_is_trusted_once_it_is_valid() {
    let (dir, ca) = (tempfile::tempdir().unwrap(), authority());
    let soon = certs::Validity::begins_in(Duration::from_secs(3), Duration::from_hours(24));
    let next = certs::authority("next CA", soon).unwrap();
    let both = certs::Pem { cert: format!("{}{}", ca.cert, next.cert), key: String::new() };
    let issue = |dir, by| write(dir, &certs::member(by, CLUSTER, "m", valid()).unwrap(), &both);
    let one = bind(issue(dir.path(), &ca)).await.unwrap();
    until_status(&one, |status| status.authorities.len() == 2).await;
    let other_dir = tempfile::tempdir().unwrap();
    works_with(&bind(issue(other_dir.path(), &next)).await.unwrap(), &one).await;
}

//= docs/protocol.md#wr-4
#[gms_lab::test]
async fn certified_members_pass_the_limits_for_strangers() {
    let (dir, ca) = (tempfile::tempdir().unwrap(), authority());
    let mut limits = Limits::default();
    (limits.incoming, limits.incoming_per_source) = (1, 1);
    let files = write(dir.path(), &certs::member(&ca, CLUSTER, "seed", valid()).unwrap(), &ca);
    let seed = QuicTransport::builder(CLUSTER).identity(Identity::Files(files)).limits(limits);
    let seed = seed.bind("127.0.0.1:0").await.unwrap();
    let mut members = Vec::new();
    for _ in 0..3 {
        let member = open_certified(dir.path(), &ca, CLUSTER, CLUSTER).await;
        works_with(&member, &seed).await;
        members.push(member);
    }
}

//= docs/protocol.md#wr-4
#[gms_lab::test]
async fn without_certificates_everybody_stays_a_stranger() {
    let (seed, first, second) = (open_with(|limits| limits.incoming = 1).await, open().await, open().await);
    in_time(first.send_frame(to(&seed), "first".into(), LONG)).await.unwrap();
    until(&seed, |arrived| matches!(arrived, Incoming::Frame { .. })).await;
    assert!(in_time(second.send_frame(to(&seed), "second".into(), LONG)).await.is_err());
}
