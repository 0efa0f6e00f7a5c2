//! A worker that operators can see and drain. Start it in three terminals, each with its own name
//! and ports:
//!
//! ```sh
//! SEEDS=127.0.0.1:7790,127.0.0.1:7791,127.0.0.1:7792
//! cargo run -p gms-http --example worker -- a 127.0.0.1:7790 127.0.0.1:7780 $SEEDS
//! ```
//!
//! Then try `gms status`, `gms why a`, `gms drain` and `gms top`, or open <http://127.0.0.1:7780/>.

#![allow(clippy::print_stdout, reason = "an example that prints")]

use gms_core::Gms;
use gms_http::Options;
use gms_udp::UdpTransport;

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [name, bind, http, seeds] = args.as_slice() else {
        return Err("usage: worker NAME BIND HTTP SEED,SEED,…".into());
    };
    let transport = UdpTransport::bind(bind.as_str()).await?;
    let (gms, events) = Gms::builder("workers").name(name).join(seeds.split(',')).start(transport).await?;
    let server = gms_http::serve(&gms, events, http, Options::new())?;
    println!("serves http://{}/", server.local_addr());

    let mut role = gms.role("work")?;
    let work = async {
        while let Some(turn) = role.next().await {
            println!("works with token {}", turn.token());
            tokio::select! {
                () = turn.handover_asked() => println!("hands the work over"), // after `gms drain`
                () = turn.ended() => println!("has lost the work"),
            }
        }
    };
    tokio::select! {
        () = work => {} // after `gms leave`
        _ = tokio::signal::ctrl_c() => {}
    }
    gms.leave().await;
    server.stop();
    Ok(())
}
