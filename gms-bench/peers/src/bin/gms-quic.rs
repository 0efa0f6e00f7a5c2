//! A plain member of GMS over QUIC.

use gms_bench_peers::gms::{CLUSTER, run};

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    run(async |me| Ok(gms_quic::QuicTransport::bind(CLUSTER, me).await?)).await
}
