//! A cache that spreads its keys over all members. Each names its port in a tag, and reports a peer that does not answer.
//!
//! Start it in three terminals, each with an address of its own from the list, and all with `udp` or all with `quic`:
//!
//! ```sh
//! cargo run -p gms-quic --example sharded_cache -- quic 127.0.0.1:7790 127.0.0.1:7790 127.0.0.1:7791 127.0.0.1:7792
//! echo "get apple" | nc 127.0.0.1 PORT   # the port that any of them prints
//! ```
//!
//! While the member list changes, two members may cache the same key. For work that needs one owner, use `Gms::shards`.

#![allow(clippy::print_stdout, reason = "an example that prints")]

use std::collections::BTreeMap;
use std::error::Error;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use gms_core::{Gms, MemberChange, MemberId, Transport};
use gms_quic::QuicTransport;
use gms_udp::UdpTransport;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Mutex;
use tokio::time::timeout;

const CLUSTER: &str = "cache";
const PATIENCE: Duration = Duration::from_secs(2);
const VALUES_MAX: usize = 10_000;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let mut args = std::env::args().skip(1);
    let (Some(kind), Some(bind)) = (args.next(), args.next()) else {
        return Err("usage: sharded_cache udp|quic IP:PORT SEED…".into());
    };
    let bind: SocketAddr = bind.parse()?;
    // Beyond loopback, give these builders a key or certificates.
    let transport: Box<dyn Transport> = match kind.as_str() {
        "udp" => Box::new(UdpTransport::builder().bind_addr(bind).await?),
        "quic" => Box::new(QuicTransport::builder(CLUSTER).bind_addr(bind).await?),
        other => return Err(format!("{other} is no transport: choose udp or quic").into()),
    };
    let listener = TcpListener::bind((bind.ip(), 0)).await?;
    let port = listener.local_addr()?.port();
    let builder = Gms::builder(CLUSTER).join(args).tag("cache-port", port.to_string());
    let (gms, mut events) = builder.start(transport).await?;
    println!("{} serves on port {port}", gms.me().endpoint.addr);

    let mut changes = gms.watch_members().keep_last();
    let cache = Arc::new(Cache { gms, peers: Mutex::default(), values: Mutex::default() });
    loop {
        tokio::select! {
            Some(change) = changes.next() => cache.follow(change).await,
            client = listener.accept() => drop(tokio::spawn(Arc::clone(&cache).serve(client?.0))),
            event = events.next() => println!("{}", event.ok_or("the member has stopped")?),
        }
    }
}

struct Cache {
    gms: Gms,
    /// Where each member serves its keys, this one included.
    peers: Mutex<BTreeMap<MemberId, SocketAddr>>,
    values: Mutex<BTreeMap<String, String>>,
}

impl Cache {
    async fn follow(&self, change: MemberChange) {
        let mut peers = self.peers.lock().await;
        match change {
            MemberChange::Added(member) | MemberChange::Updated(member) => {
                match member.tag("cache-port").and_then(|port| port.parse().ok()) {
                    Some(port) => peers.insert(member.id, SocketAddr::new(member.endpoint.addr.ip(), port)),
                    None => peers.remove(&member.id),
                }
            }
            MemberChange::Removed(member) => peers.remove(&member.id),
            _ => return,
        };
        println!("caches: {}", peers.len());
    }

    async fn serve(self: Arc<Self>, mut client: TcpStream) -> io::Result<()> {
        let answer = match read_line(&mut client).await?.split_once(' ') {
            Some(("get", key)) => self.get(key).await,
            // A peer's request is never passed on, so two different member lists cause no loop.
            Some(("own", key)) => self.get_here(key).await,
            _ => "send: get KEY".into(),
        };
        client.write_all(format!("{answer}\n").as_bytes()).await
    }

    async fn get(&self, key: &str) -> String {
        // Rendezvous hashing: only the keys of a member that comes or goes move.
        let weight = |id: &MemberId| *blake3::hash(format!("{id}{key}").as_bytes()).as_bytes();
        let owner = self.peers.lock().await.iter().map(|(id, addr)| (weight(id), *id, *addr)).max();
        if let Some((_, id, addr)) = owner.filter(|(_, id, _)| *id != self.gms.me().id) {
            match ask(addr, key).await {
                Ok(value) => return value,
                // The cluster checks the peer at once, and removes it only if it fails that check too.
                Err(error) => drop(self.gms.suspect(id, error.to_string()).await),
            }
        }
        self.get_here(key).await
    }

    async fn get_here(&self, key: &str) -> String {
        let mut values = self.values.lock().await;
        if values.len() >= VALUES_MAX {
            values.clear();
        }
        // A real cache would ask its database here.
        let load = || format!("{} from {}", key.to_uppercase(), self.gms.me().endpoint.addr);
        values.entry(key.to_owned()).or_insert_with(load).clone()
    }
}

async fn ask(peer: SocketAddr, key: &str) -> io::Result<String> {
    let mut stream = timeout(PATIENCE, TcpStream::connect(peer)).await??;
    stream.write_all(format!("own {key}\n").as_bytes()).await?;
    read_line(&mut stream).await
}

async fn read_line(stream: &mut TcpStream) -> io::Result<String> {
    let mut lines = BufReader::new(stream.take(1024)).lines();
    timeout(PATIENCE, lines.next_line()).await??.ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
}
