//! Changes the seeds (the voting members) of a running cluster, one safe step at a time.
//!
//! This part resolves the new seeds' names off the event loop. The engine chooses the step.

use std::net::SocketAddr;

use tokio::sync::oneshot;

use crate::engine::SeedsError;
use crate::membership::seed_plan::Target;
use crate::runtime::handle::Gms;
use crate::runtime::request::Request;
use crate::runtime::resolve;
use crate::seeds::SeedProgress;
use crate::seeds::{SeedList, SeedName};

impl Gms {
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
        let is_new = |name: &&SeedName| view.as_ref().is_some_and(|view| view.seeds().seat(name).is_none());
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
