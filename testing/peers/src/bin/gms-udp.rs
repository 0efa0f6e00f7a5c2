//! Runs one GMS member over UDP, and prints each change of its member list for `gms-bench`.

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    gms_bench_peers::gms::run(async |me| Ok(gms_udp::UdpTransport::bind(me).await?)).await
}
