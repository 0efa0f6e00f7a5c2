//! Runs one GMS member over QUIC with certificates from a CA, and prints each change of its member
//! list for `gms-bench`.

use gms_bench_peers::gms::{CLUSTER, run};
use gms_quic::{Identity, QuicTransport, TlsFiles};

#[tokio::main(flavor = "current_thread")]
async fn main() -> anyhow::Result<()> {
    run(async |me| {
        // `gms-bench` writes these files to the working directory.
        let files = TlsFiles { cert: "member.pem".into(), key: "member.key".into(), ca: "ca.pem".into() };
        Ok(QuicTransport::builder(CLUSTER).identity(Identity::Files(files)).bind(me).await?)
    })
    .await
}
