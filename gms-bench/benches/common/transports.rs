//! The transports that the benchmarks can measure. To measure your own, add it to [`known`].

#[path = "../../../crates/gms-conformance/examples/tcp/transport.rs"]
mod tcp;

use gms_bench::harness::{Carrier, Factory, Failure};

/// The environment variable that names the transports to measure, with commas between them.
const CHOICE: &str = "GMS_BENCH_TRANSPORTS";

pub(crate) fn known() -> Vec<Factory> {
    vec![
        Carrier::Udp.factory(),
        Carrier::Quic.factory(),
        Factory {
            name: "tcp",
            heading: "TCP, unencrypted",
            bind: |addr| Box::pin(async move { Ok(Box::new(tcp::TcpTransport::bind(addr)?) as _) }),
        },
    ]
}

/// Returns the transports that the user chose, or else UDP and QUIC.
pub(crate) fn chosen() -> Result<Vec<Factory>, Failure> {
    let names = std::env::var(CHOICE).unwrap_or_else(|_| "udp,quic".into());
    let mut chosen: Vec<Factory> = Vec::new();
    for name in names.split(',').map(str::trim) {
        let factory =
            Factory::find(&known(), name).map_err(|why| Failure::Usage(format!("{CHOICE}: {why}")))?;
        // Criterion panics if two cases have the same name.
        if chosen.iter().all(|it| it.name != name) {
            chosen.push(factory);
        }
    }
    Ok(chosen)
}
