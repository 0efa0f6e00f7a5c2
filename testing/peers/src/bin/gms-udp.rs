//! Runs one GMS member over UDP with a key, and prints each change of its member list for
//! `gms-bench`.

use gms_udp::{KeyRing, UdpTransport};

/// The cluster key, which `gms-bench` writes to the working directory.
const KEY_FILE: &str = "cluster.key";

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    gms_bench_peers::gms::run(async |me| {
        let keys = KeyRing::read(KEY_FILE)?;
        Ok(UdpTransport::builder().keys(keys).bind(me).await?)
    })
    .await
}
