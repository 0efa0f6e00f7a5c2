//! A store that refuses owners whose time is over, even if they don't know it yet.
//!
//! ```sh
//! SEEDS=127.0.0.1:7790,127.0.0.1:7791,127.0.0.1:7792
//! cargo run --release -p gms-udp --example fenced_store -- store 127.0.0.1:7700
//! cargo run --release -p gms-udp --example fenced_store -- worker 127.0.0.1:7700 127.0.0.1:7790 $SEEDS
//! ```
//!
//! Start three workers, stop the one that works (`kill -STOP`), wait for another one to take over, and let the first continue
//! (`kill -CONT`). It finishes what it was doing, and the store refuses it.

#![allow(clippy::print_stdout, reason = "an example that prints")]

use std::error::Error;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use gms_core::Gms;
use gms_udp::UdpTransport;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    match args.iter().map(String::as_str).collect::<Vec<_>>().as_slice() {
        ["store", addr] => store(addr).await,
        ["worker", store, bind, seeds] => worker(store, bind, seeds).await,
        _ => Err("usage: fenced_store store ADDRESS, or fenced_store worker STORE BIND SEED,SEED,…".into()),
    }
}

/// Accepts one line per connection: a token, and what to store.
async fn store(addr: &str) -> Result<(), Box<dyn Error>> {
    let listener = TcpListener::bind(addr).await?;
    let largest = Arc::new(AtomicU64::new(0));
    loop {
        let (stream, _) = listener.accept().await?;
        let largest = Arc::clone(&largest);
        tokio::spawn(async move {
            let mut stream = BufReader::new(stream);
            let mut line = String::new();
            stream.read_line(&mut line).await?;
            let token = line.split(' ').next().and_then(|token| token.parse().ok()).unwrap_or(0);
            // One step: a database would do both in one transaction.
            let is_outdated = largest.fetch_max(token, Ordering::SeqCst) > token;
            println!("{} {}", if is_outdated { "refused" } else { "stored" }, line.trim());
            stream.write_all(if is_outdated { b"refused\n" } else { b"stored\n" }).await
        });
    }
}

async fn worker(store: &str, bind: &str, seeds: &str) -> Result<(), Box<dyn Error>> {
    let transport = UdpTransport::bind(bind).await?;
    let (gms, _events) = Gms::builder("fenced").name(bind).join(seeds.split(',')).start(transport).await?;
    // `Role::serve` would cancel the late write that this example is meant to show.
    let mut role = gms.role("writer")?;
    while let Some(turn) = role.next().await {
        while !turn.should_stop() {
            println!("works with token {}", turn.token());
            tokio::time::sleep(Duration::from_secs(1)).await; // the work
            // The turn may have ended since the last look at it, and may end before the store reads this. The token helps in
            // both cases.
            let answer = commit(store, &format!("{} result of {bind}\n", turn.token())).await?;
            println!("{}, and the turn is {}", answer.trim(), if turn.is_valid() { "valid" } else { "over" });
        }
    }
    Ok(())
}

async fn commit(store: &str, line: &str) -> std::io::Result<String> {
    let mut stream = BufReader::new(TcpStream::connect(store).await?);
    stream.write_all(line.as_bytes()).await?;
    let mut answer = String::new();
    stream.read_line(&mut answer).await?;
    Ok(answer)
}
