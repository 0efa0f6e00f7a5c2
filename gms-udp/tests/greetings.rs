//! A connection whose greeting gets no answer holds no later frame up.

mod support;

use gms_core::transport::{Destination, Transport as _};
use gms_udp::{Key, KeyRing, Limits, UdpTransport};
use support::{SHORT, accept, raw_listener};

/// A host that vanishes after its kernel has taken the greeting looks the same: it sends no answer and no reset.
#[tokio::test]
async fn an_unanswered_greeting_brings_a_new_connection() {
    let key: Key = Key::generate().unwrap().parse().unwrap();
    let mut limits = Limits::default();
    limits.connect = SHORT * 5;
    let builder = UdpTransport::builder().keys(KeyRing::from(key)).limits(limits);
    let transport = builder.bind("127.0.0.1:0").await.unwrap();
    let (listener, peer) = raw_listener().await;
    let ask = async {
        while transport.send_frame(Destination::Address(peer), "f".into(), SHORT * 10).await.is_err() {}
    };
    tokio::select! {
        () = ask => panic!("a frame left before the answer"),
        _both = async { (accept(&listener).await, accept(&listener).await) } => {}
    }
}
