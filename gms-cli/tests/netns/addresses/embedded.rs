//! A program that embeds GMS. The tests run their own executable again to put it on a host.

use std::fs::{self, File};
use std::sync::Arc;
use std::time::Duration;

use gms_core::{Gms, Turn};
use gms_quic::{Identity, QuicTransport, TlsFiles};
use gms_udp::{KeyRing, UdpTransport};

/// The arguments that make the test executable this program.
pub(super) const ARGS: [&str; 4] = ["--exact", "addresses::embedded::program", "--ignored", "--nocapture"];

#[tokio::test]
#[ignore = "other tests run it as a process"]
async fn program() {
    let variables = ["GMS_NAME", "GMS_JOIN", "GMS_TRANSPORT"].map(std::env::var);
    let [Ok(name), Ok(seeds), Ok(transport)] = variables else { return };
    tracing_subscriber::fmt().init();
    let builder =
        Gms::builder("default").name(&name).join(seeds.split(',')).member_timeout(Duration::from_secs(1));
    let started = if transport == "udp" {
        let keys = KeyRing::read("gms.key").unwrap();
        builder.start(UdpTransport::builder().keys(keys).bind("[::]:7790").await.unwrap()).await
    } else {
        let files = TlsFiles { cert: "m.pem".into(), key: "m.key".into(), ca: "ca.pem".into() };
        let transport = QuicTransport::builder("default").identity(Identity::Files(files));
        builder.start(transport.bind("[::]:7790").await.unwrap()).await
    };
    let (gms, events) = started.unwrap();
    let _server = gms_http::serve(&gms, events, "[::]:7780", gms_http::Options::new()).unwrap();
    let work = |turn: Arc<Turn>| {
        let name = name.clone();
        async move {
            let lock = File::create("lock")?;
            fs::write(if lock.try_lock().is_ok() { "owner" } else { "overlap" }, name)?;
            turn.handover_asked().await;
            Ok(())
        }
    };
    gms.role("job").unwrap().run(Duration::from_secs(1), work).await.unwrap();
}
