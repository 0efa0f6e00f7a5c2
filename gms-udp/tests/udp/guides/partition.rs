//! Billing moves to another member when a partition cuts off its owner.

use std::error::Error;
use std::net::SocketAddr;
use std::time::Duration;

use gms_core::transport::memory::MemoryNetwork;
use gms_core::{Gms, JobError, Token};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::time::{sleep, timeout};

/// The application. A channel stands in for its database.
async fn billing(gms: Gms, database: UnboundedSender<(SocketAddr, Token)>) -> Result<(), JobError> {
    let (me, database) = (gms.me().endpoint.addr, &database);
    gms.role("billing")?
        .serve(Duration::ZERO, |turn| async move {
            loop {
                database.send((me, turn.token()))?;
                sleep(Duration::from_millis(5)).await;
            }
        })
        .await
}

#[gms_lab::test]
async fn billing_survives_a_partition() -> Result<(), Box<dyn Error>> {
    let network = MemoryNetwork::new();
    let (database, mut writes) = unbounded_channel();
    let seeds = ["10.0.0.1:7790", "10.0.0.2:7790", "10.0.0.3:7790"];
    for seed in seeds {
        let builder = Gms::builder("test").join(seeds).member_timeout(Duration::from_millis(100));
        let (gms, _events) = builder.start(network.bind(seed.parse()?)).await?;
        tokio::spawn(billing(gms, database.clone()));
    }

    let scenario = async {
        let (old_owner, mut newest) = writes.recv().await.expect("a member bills");
        network.isolate(&[old_owner]);

        let mut writes_by_others = 0;
        while writes_by_others < 10 {
            let (writer, token) = writes.recv().await.expect("billing goes on");
            assert!(token >= newest, "{writer} wrote after its successor");
            newest = token;
            writes_by_others += u32::from(writer != old_owner);
        }
    };
    Ok(timeout(Duration::from_mins(1), scenario).await?)
}
