//! Code written against 0.1.0. `cargo-semver-checks` can't guard these names, because 0.1.1 lacked them.

#![allow(deprecated, reason = "the old names are under test")]

use std::time::Duration;

use gms_core::config::{Profile, TimingOverrides};
use gms_core::runtime::{Gms, clock};
use gms_core::time::Timestamp;
#[expect(unused_imports, reason = "these paths only have to resolve")]
use gms_core::{
    Command, Config, Input, Node, Output,
    codec::decode_frame,
    comeback::Comeback,
    hubs::recipients,
    input::DropCause,
    message::Frame,
    node::Node as _,
    output::Destination,
    quorum::needed,
    ring,
    runtime::{SeedError, StepKind, TraceSink, TraceStep},
    timer::WakeReason,
};
use gms_quic::QuicTransport;

use super::until;

#[gms_lab::test(flavor = "multi_thread")]
async fn deprecated_methods_work_as_before() {
    for (timeout, expected_ms) in [(None, 1000), (Some(Duration::from_millis(500)), 500)] {
        let timing = TimingOverrides { member_timeout: timeout, ..TimingOverrides::default() };
        let transport = QuicTransport::builder("old").tcp_watch(true).bind("127.0.0.1:0").await.unwrap();
        let builder = Gms::builder("old").name("a").profile(Profile::Local).timing(timing);
        let (gms, _events) = builder.start(transport).await.unwrap();
        let view = gms.joined().await.unwrap();
        assert_eq!(view.timing().member_timeout.as_millis(), expected_ms);
        assert_eq!(view.lead_member().name, "a");
        until("a lease", || gms.connected_for(), |left| !left.is_zero());
        assert!(gms.connected_until() > clock::now());
        gms.leave().await;
        assert_eq!((gms.connected_until(), gms.connected_for()), (Timestamp::ZERO, Duration::ZERO));
    }
}
