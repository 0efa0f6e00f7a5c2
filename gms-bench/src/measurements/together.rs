//! A benchmark fixture: a whole GMS cluster in one process, over real sockets on loopback.
//!
//! It times how long the members take to agree on a new view after a join or a leave. With separate
//! processes, the result would include the kernel's time to start and end them.

use std::net::SocketAddr;
use std::time::Duration;

use gms_core::{EventStream, Gms};
use tokio::runtime::Runtime;

use crate::harness::{CLUSTER, Factory, Failure, now};

/// How long to wait for a view.
const PATIENCE: Duration = Duration::from_mins(1);
/// How often to poll the members' views.
const TICK: Duration = Duration::from_micros(200);

/// The members of one cluster. The first is its only voter (*seed*), which the others join.
#[derive(Debug)]
pub struct Together {
    runtime: Runtime,
    members: Vec<(Gms, EventStream)>,
    seed: String,
    transport: Factory,
}

fn failed(error: impl std::fmt::Display) -> Failure {
    Failure::fault(format!("a member on loopback failed: {error}"))
}

impl Together {
    /// Starts `size` members over `transport`, and waits until each sees all.
    ///
    /// # Errors
    ///
    /// A member fails to start or to join.
    pub fn start(size: usize, transport: Factory) -> Result<Self, Failure> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(failed)?;
        let founder = runtime.block_on(start(None, transport))?;
        let seed = founder.0.me().endpoint.addr.to_string();
        let mut together = Self { runtime, members: vec![founder], seed, transport };
        together.join(size.saturating_sub(1))?;
        Ok(together)
    }

    /// Starts `joiners` more members at once. Returns the time until every member sees all.
    ///
    /// # Errors
    ///
    /// A member fails to start or to join.
    pub fn join(&mut self, joiners: usize) -> Result<Duration, Failure> {
        let begun = now();
        let Self { runtime, members, seed, transport } = self;
        runtime.block_on(async {
            for _ in 0..joiners {
                members.push(start(Some(seed), *transport).await?);
            }
            Ok::<_, Failure>(())
        })?;
        self.until_size(self.members.len(), begun)
    }

    /// Makes the newest member leave. Returns the time until all others have a view without it.
    ///
    /// That includes the delay for batching changes, the consensus, and installing the view
    /// everywhere.
    ///
    /// # Errors
    ///
    /// The others don't get such a view.
    pub fn leave(&mut self) -> Result<Duration, Failure> {
        let (leaver, _events) = self.members.pop().ok_or_else(|| failed("nobody is left"))?;
        let begun = now();
        // A member leaves when its last handle is dropped.
        drop(leaver);
        self.until_size(self.members.len(), begun)
    }

    fn until_size(&self, size: usize, begun: u64) -> Result<Duration, Failure> {
        let is_there = |gms: &Gms| gms.view().is_some_and(|view| view.len() == size);
        while !self.members.iter().all(|(gms, _)| is_there(gms)) {
            if Duration::from_nanos(now() - begun) > PATIENCE {
                return Err(failed(format!("no view of {size} members within {PATIENCE:?}")));
            }
            std::thread::sleep(TICK);
        }
        Ok(Duration::from_nanos(now() - begun))
    }
}

impl Drop for Together {
    fn drop(&mut self) {
        for (member, _) in &self.members {
            member.abort();
        }
    }
}

async fn start(seed: Option<&String>, transport: Factory) -> Result<(Gms, EventStream), Failure> {
    let builder = Gms::builder(CLUSTER).join(seed);
    transport.start(SocketAddr::from(([127, 0, 0, 1], 0)), builder).await.map_err(failed)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::harness::Carrier;

    #[test]
    fn members_in_one_process_join_and_leave() {
        for carrier in Carrier::ALL {
            let mut together = Together::start(2, carrier.factory()).unwrap();
            assert!(together.join(1).unwrap() < PATIENCE);
            assert!(together.leave().unwrap() < PATIENCE);
        }
    }
}
