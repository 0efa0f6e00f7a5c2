//! A plain member of GMS over UDP.

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    gms_bench_peers::gms::run(async |me| Ok(gms_udp::UdpTransport::bind(me).await?)).await
}
