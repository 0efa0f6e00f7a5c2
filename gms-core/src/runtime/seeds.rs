//! Changes the seeds of a running cluster, one safe step at a time.
//!
//! This part resolves the new seeds' names off the event loop. The engine chooses the step.
//! Replicas change their voters by themselves, and need an operator only to start a cluster.

use std::net::SocketAddr;
use std::time::Duration;

use tokio::sync::oneshot;

use crate::io::SeedsError;
use crate::member::canonical;
use crate::membership::replicas::order::OrderRequest;
use crate::membership::replicas::report::{BootstrapProgress, ReplicaReport};
use crate::membership::seed_plan::Target;
use crate::runtime::address::resolve;
use crate::runtime::alarm;
use crate::runtime::handle::Gms;
use crate::runtime::request::Request;
use crate::seeds::{BootstrapError, Bootstrapped, SeedList, SeedName, SeedProgress};

/// How often a bootstrap asks for its result, which also keeps it from lapsing.
const BOOTSTRAP_POLL: Duration = Duration::from_millis(100);

impl Gms {
    /// Starts a cluster of [replicas](crate::Builder::join), unless one works. Call it at one
    /// replica: for the first start, or after most voters are permanently lost.
    ///
    /// **You vouch that all replicas which this one can't reach are permanently off.** If they run
    /// behind a partition, there will be two clusters. So leave the decision to an operator, and
    /// don't call this at every start. It takes a few member timeouts. [`Gms::bootstrap_without`]
    /// is safer, because it vouches only for the replicas that you name.
    ///
    /// # Examples
    ///
    /// ```
    /// # use gms_core::{Gms, Transport};
    /// # async fn run(transport: impl Transport) -> Result<(), Box<dyn std::error::Error>> {
    /// let (gms, _events) = Gms::builder("shop").join(["any:web"]).start(transport).await?;
    /// # let (_, mut operator) = tokio::sync::mpsc::channel::<String>(1);
    /// while let Some(command) = operator.recv().await {
    ///     if command == "bootstrap" {
    ///         gms.bootstrap().await?;
    ///     }
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// Fails for the reasons in [`BootstrapError`], at the latest after 12 member timeouts and 3 s.
    ///
    /// # Cancel safety
    ///
    /// If you drop the future, the member may still start a cluster within 3 s. If it has already put
    /// the last voters' list out of use, it finishes the bootstrap, because those could never resume.
    //= docs/protocol.md#rp-10
    pub async fn bootstrap(&self) -> Result<Bootstrapped, BootstrapError> {
        self.follow_order(OrderRequest::default()).await
    }

    /// Like [`Gms::bootstrap`], but you vouch only that the replicas at `lost` are permanently off.
    /// Pass none at the first start. Port 0 stands for any port.
    ///
    /// # Errors
    ///
    /// Also fails with [`BootstrapError::Silent`] if no replica answers at any other known address.
    /// It can take 45 s longer, while DNS does not list this replica.
    pub async fn bootstrap_without(&self, lost: &[SocketAddr]) -> Result<Bootstrapped, BootstrapError> {
        self.follow_order(OrderRequest { lost: Some(lost.to_vec()), is_renewal: false, is_patient: true })
            .await
    }

    /// Gives or renews an operator's order to found a cluster, and says how far it has come.
    pub async fn order_bootstrap(
        &self,
        mut request: OrderRequest,
    ) -> Result<BootstrapProgress, BootstrapError> {
        request.lost.iter_mut().flatten().for_each(|addr| *addr = canonical(*addr));
        self.parts()
            .1
            .request(|reply| Request::Bootstrap(request, reply))
            .await
            .map_err(|_| BootstrapError::Stopped)?
    }

    async fn follow_order(&self, mut request: OrderRequest) -> Result<Bootstrapped, BootstrapError> {
        loop {
            let progress = self.order_bootstrap(request.clone()).await?;
            request.is_renewal = true;
            match progress {
                BootstrapProgress::Waiting(_) => alarm::sleep(BOOTSTRAP_POLL).await,
                BootstrapProgress::Works => return Ok(Bootstrapped { is_new: false, silent: Vec::new() }),
                BootstrapProgress::Founded { silent } => return Ok(Bootstrapped { is_new: true, silent }),
            }
        }
    }

    /// Returns what a replica waits for or has noticed, or `None` for any other member.
    pub fn replica_report(&self) -> Option<ReplicaReport> {
        self.parts().0.replica_report.load().as_deref().cloned()
    }

    /// Takes the next safe step towards this seed list. Repeat it until it returns
    /// [`SeedProgress::Done`].
    ///
    /// Every member needs a [state directory](crate::Builder::state_dir), and the new seeds must
    /// be members already. You can stop at any time, and go on at any member. `confirmed` vouches
    /// for seeds that are down, as in [`Gms::change_seeds`].
    ///
    /// # Examples
    ///
    /// ```
    /// # use gms_core::seeds::{SeedList, SeedProgress};
    /// # async fn set(gms: gms_core::Gms, seeds: SeedList) -> Result<(), gms_core::SeedsError> {
    /// while gms.step_seeds(&seeds, &[]).await? != SeedProgress::Done {
    ///     tokio::time::sleep(std::time::Duration::from_millis(100)).await;
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// Fails if an operator has to act first, or if this member can't make requests now.
    pub async fn step_seeds(
        &self,
        seeds: &SeedList,
        confirmed: &[SeedName],
    ) -> Result<SeedProgress, SeedsError> {
        let view = self.view();
        let is_new = |name: &&SeedName| {
            !name.is_personal() && view.as_ref().is_some_and(|view| view.seeds().seat(name).is_none())
        };
        let lookups: Vec<_> =
            seeds.names().iter().filter(is_new).map(|name| (name, look_up(name.clone()))).collect();
        let mut addresses = Vec::new();
        for (name, found) in lookups {
            let found = found.await.unwrap_or_default();
            addresses.extend(found.into_iter().map(|addr| (name.clone(), addr)));
        }
        let target = Target { seeds: seeds.clone(), addresses, confirmed: confirmed.to_vec() };
        self.parts().1.request(|reply| Request::StepSeeds { target, reply }).await?
    }
}

fn look_up(name: SeedName) -> oneshot::Receiver<Vec<SocketAddr>> {
    let (done, found) = oneshot::channel();
    let task = move || done.send(resolve::resolve_once(&[name], &resolve::system_lookup(), |_| None));
    // Without a thread, the name counts as one that does not resolve.
    drop(std::thread::Builder::new().name("gms-new-seed".into()).spawn(task));
    found
}
