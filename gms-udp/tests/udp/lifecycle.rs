//! Tests how the UDP transport binds its port, explains a failure to bind, and frees the port again.

use std::assert_matches;
use std::sync::Arc;

use gms_core::member::Endpoint;
use gms_core::transport::{Destination, ProbeReply, SendFailure, Transport, TransportError};
use gms_udp::{BindError, Protocol, UdpTransport};

use crate::support::*;

#[gms_lab::test]
async fn one_port_number_serves_both_protocols() {
    let transport = open().await;
    let endpoint = transport.endpoint();
    assert_eq!(endpoint.addr, endpoint.check_addr);
    assert_ne!(endpoint.addr.port(), 0);
    assert_eq!(transport.name(), "udp");
    works(&transport).await;
}

#[gms_lab::test]
async fn dropping_the_work_that_was_handed_over_closes_the_transport() {
    let transport = open().await;
    drop(transport.hand_over_io().unwrap());
    assert_eq!(transport.receive(&mut Vec::new()).await, Err(TransportError::Closed));
    transport.close().await;
}

#[gms_lab::test]
async fn the_advertised_endpoint_is_shown_instead_of_the_bound_one() {
    let advertised = Endpoint::single("192.0.2.1:7790".parse().unwrap());
    let transport = UdpTransport::builder().advertise(advertised).bind("127.0.0.1:0").await.unwrap();
    assert_eq!(transport.endpoint(), advertised);
}

#[gms_lab::test]
async fn a_port_in_use_is_named_with_its_protocol_and_what_to_do() {
    let first = open().await;
    let taken = addr(&first);
    let error = UdpTransport::bind(&taken.to_string()).await.unwrap_err();
    assert_eq!(error, BindError::InUse { addr: taken, protocol: Protocol::Udp });
    let expected = format!("address {taken} is in use over UDP: choose another port, or 0 for any");
    assert_eq!(error.to_string(), expected);

    let (_listener, taken) = raw_listener().await;
    let error = UdpTransport::bind(&taken.to_string()).await.unwrap_err();
    assert_eq!(error, BindError::InUse { addr: taken, protocol: Protocol::Tcp });
}

#[gms_lab::test]
async fn other_addresses_that_can_not_be_bound_are_explained() {
    for text in ["localhost:7790", "127.0.0.1", "7790", ""] {
        let error = UdpTransport::bind(text).await.unwrap_err();
        assert_eq!(error, BindError::Syntax(text.into()));
        assert!(error.to_string().contains("write IP:PORT"), "{error}");
    }
    assert_matches!(UdpTransport::bind("192.0.2.0/32:0").await, Err(BindError::Network(_)));
    assert!(UdpTransport::bind("127.0.0.0/8:0").await.is_ok());
    let error = UdpTransport::bind("192.0.2.1:0").await.unwrap_err();
    assert_eq!(error, BindError::NotHere { addr: "192.0.2.1:0".parse().unwrap() });
}

#[gms_lab::test]
async fn closing_ends_every_pending_call_and_frees_the_port() {
    let transport = Arc::new(open().await);
    let endpoint = addr(&*transport);
    let (listener, raw_addr) = raw_listener().await;
    let (r, p) = (Arc::clone(&transport), Arc::clone(&transport));
    let receiving = tokio::spawn(async move { r.receive(&mut Vec::new()).await });
    let probing = tokio::spawn(async move { p.probe(raw_addr, "who?".into(), LONG * 10).await });
    let to = Destination::Address(raw_addr);
    let sending = spawn_frames(&transport, to, vec![vec![1; 4 << 20]; 4], LONG * 10);
    let _silent = [accept(&listener).await, accept(&listener).await];
    in_time(transport.close()).await;

    assert_eq!(in_time(receiving).await.unwrap(), Err(TransportError::Closed));
    assert_eq!(in_time(probing).await.unwrap(), ProbeReply::LocalFault);
    let fates = fates(sending).await;
    assert_eq!(fates.last(), Some(&Err(SendFailure::NotQueued)), "{fates:?}");
    assert!(fates.iter().all(|f| *f != Err(SendFailure::TimedOut)), "{fates:?}");

    assert_eq!(transport.send(&mut vec![datagram(raw_addr, "x")]).await, Err(TransportError::Closed));
    assert_eq!(transport.send_frame(to, "x".into(), LONG).await, Err(SendFailure::NotQueued));
    assert_eq!(transport.probe(raw_addr, "x".into(), LONG).await, ProbeReply::LocalFault);
    assert_eq!(transport.receive(&mut Vec::new()).await, Err(TransportError::Closed));
    in_time(transport.close()).await;
    works(&UdpTransport::bind(&endpoint.to_string()).await.unwrap()).await;
}

#[gms_lab::test]
async fn dropping_frees_the_port_and_closes_connections() {
    let one = open().await;
    for _ in 0..20 {
        let transport = open().await;
        let endpoint = addr(&transport);
        in_time(one.send_frame(to(&transport), "x".into(), LONG)).await.unwrap();
        receive_one(&transport).await;
        drop(transport);
        let again = UdpTransport::bind(&endpoint.to_string()).await.unwrap();
        drop(again);
    }
}

#[gms_lab::test]
async fn an_address_that_becomes_free_within_a_moment_is_taken() {
    let first = UdpTransport::bind("127.0.0.1:0").await.unwrap();
    let addr = first.endpoint().addr.to_string();
    let (second, ()) = tokio::join!(UdpTransport::bind(&addr), first.close());
    assert_eq!(second.unwrap().endpoint().addr.to_string(), addr);
}

#[gms_lab::test]
async fn a_replica_replaces_the_founder() {
    replaces_the_founder(open().await, open().await).await;
}

//= docs/protocol.md#wr-36
#[tokio::test]
async fn beyond_loopback_it_needs_a_key_or_the_word_insecure() {
    let error = UdpTransport::bind("0.0.0.0:0").await.unwrap_err();
    assert_matches!(error, BindError::Exposed { .. });
    assert!(error.to_string().contains("give the builder keys, or call insecure(true)"), "{error}");
    UdpTransport::builder().insecure(true).bind("0.0.0.0:0").await.unwrap();
    let key: gms_udp::Key = gms_udp::Key::generate().unwrap().parse().unwrap();
    UdpTransport::builder().keys(key.into()).bind("0.0.0.0:0").await.unwrap();
}
