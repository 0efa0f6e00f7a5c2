//! A shard map: each of 12 shards is served by exactly one member. Start it three times, stop one, and start it again:
//!
//! ```sh
//! SEEDS=127.0.0.1:7790,127.0.0.1:7791,127.0.0.1:7792
//! cargo run --release -p gms-udp --example shard_map -- 127.0.0.1:7790 $SEEDS /tmp/shards
//! ```
//!
//! Each shard has a file in that folder, which its owner locks. If a shard ever had two owners, one would not get the lock, and say so.

#![allow(clippy::print_stdout, reason = "an example that prints")]

use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use gms_core::{Event, Gms, JobResult, Turn, View};
use gms_udp::UdpTransport;

/// All members must agree on this number.
const SHARDS: u16 = 12;
/// How long a shard may take to finish before it moves.
const GRACE: Duration = Duration::from_secs(10);

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [bind, seeds, folder] = args.as_slice() else {
        return Err("usage: shard_map BIND SEED,SEED,… FOLDER".into());
    };
    std::fs::create_dir_all(folder)?;
    let transport = UdpTransport::bind(bind.as_str()).await?;
    let (gms, mut events) =
        Gms::builder("shards").name(bind.as_str()).join(seeds.split(',')).start(transport).await?;
    tokio::spawn(async move {
        while let Some(event) = events.next().await {
            if let Event::ViewInstalled(change) = event {
                print_map(&change.view);
            }
        }
    });
    let job = |shard, turn| serve(shard, turn, Path::new(folder).join(shard.to_string()));
    gms.shards("shards", SHARDS)?.serve(GRACE, job).await?;
    Ok(())
}

/// Works on a shard until another member should have it. A real program would answer requests here.
async fn serve(shard: u16, turn: Arc<Turn>, path: PathBuf) -> JobResult {
    let file = File::create(&path)?;
    if let Err(error) = file.try_lock() {
        println!("shard {shard} has two owners: {error}");
        std::process::exit(1);
    }
    println!("begins with shard {shard}, token {}", turn.token());
    turn.handover_asked().await;
    file.sync_all()?; // the next owner waits for this
    println!("has finished with shard {shard}");
    Ok(())
}

/// Everybody knows who serves which shard, and can send requests there.
fn print_map(view: &View) {
    for member in view.members().iter().map(|m| &m.member) {
        let own = view.roles().iter().filter(|role| role.member() == Some(member.id));
        let shards: Vec<&str> = own.filter_map(|role| role.name.strip_prefix("shards/")).collect();
        println!("{} serves {}", member.name, shards.join(" "));
    }
    if let Some(owner) = view.owner_of("shards", "acme") {
        println!("requests for the key acme go to {}", owner.name);
    }
}
