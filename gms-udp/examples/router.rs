//! Identical replicas, each of which knows where to send requests. Start it in several terminals,
//! each with its own port:
//!
//! ```sh
//! gms keygen --out gms.key
//! cargo run -p gms-udp --example router -- gms.key 127.0.0.1:7790 any:127.0.0.1:7790
//! ```

#![allow(clippy::print_stdout, reason = "an example that prints")]

use std::time::Duration;

use gms_core::Gms;
use gms_udp::{KeyRing, UdpTransport};
use tokio::signal::unix::{SignalKind, signal};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [key, bind, join] = args.as_slice() else { return Err("usage: router KEY BIND any:HOST".into()) };
    // GMS logs why it can't join, or is alone. If stderr can block, use a writer that does not.
    tracing_subscriber::fmt().with_writer(std::io::stderr).init();
    let mut terminate = signal(SignalKind::terminate())?;
    let transport = UdpTransport::builder().keys(KeyRing::read(key)?).bind(bind.as_str()).await?;
    let builder = Gms::builder("shop").join([join.as_str()]).members_only(true).tag("service", "web");
    let (gms, _events) = builder.start(transport).await?;

    let mut serving = gms.watch_serving(&[("service", "web")]);
    loop {
        let list = tokio::select! { list = serving.next() => list, _ = terminate.recv() => None };
        let Some(list) = list else { break };
        let hosts: Vec<_> = list.members.iter().map(|member| member.endpoint.addr.ip()).collect();
        println!("routes to {} hosts: {hosts:?}", hosts.len());
    }
    gms.shut_down(Duration::from_secs(5)).await; // the others stop routing here
    Ok(())
}
