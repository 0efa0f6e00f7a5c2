//! Runs one GMS member over QUIC, and prints each change of its member list for `gms-bench`.

use gms_bench_peers::gms::{CLUSTER, run};

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    run(async |me| Ok(gms_quic::QuicTransport::bind(CLUSTER, me).await?)).await
}
