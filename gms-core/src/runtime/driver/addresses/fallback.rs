//! Falls back to the source of the host's route when the network blocks the member's own address.
//!
//! Until its first join, a member with [`TwoSources`] compares them every few seconds. If the seeds
//! admit only the route's, it lets the kernel pick the source. That is enough behind NAT.
//!
//! A seed may also advertise the wrong address, because its `/etc/hosts` disagrees with its peers'.
//! So it tries the route's source as its address too. It switches between the two whenever the
//! cluster can't reach it, because a stall may cause such a rejection at the right address.

use std::thread::{self, JoinHandle};
use std::time::Duration;

use crate::runtime::address::sources::{Admitted, TwoSources};
use crate::runtime::driver::Driver;
use crate::time::Timestamp;

/// The least time between the starts of two comparisons.
const TEST_INTERVAL: Duration = Duration::from_secs(3);

/// Which address a seed advertises.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum AddressChoice {
    Listed,
    Routed,
    /// The listed one, after the other has failed.
    ListedAgain,
}

/// What the member has learned about its current address.
#[derive(Debug, Default)]
pub(super) struct Fallback {
    /// Whether the seeds admit only the route's source.
    pub(super) is_blocked: bool,
    /// Whether the cluster has rejected the member because it can't reach that address.
    is_unreachable: bool,
    test: Option<JoinHandle<Option<(TwoSources, Admitted)>>>,
    tested_at: Option<Timestamp>,
    is_logged: bool,
}

impl Driver {
    /// Records that the cluster gets no answer from the member's address.
    pub(in crate::runtime::driver) const fn note_unreachable(&mut self) {
        self.addresses.fallback.is_unreachable = true;
    }

    /// Updates the choice of address and source. The caller applies both.
    //= docs/protocol.md#wr-23
    pub(super) fn follow_fallback(&mut self, now: Timestamp) {
        if self.engine.has_joined() {
            // The only seed joins at once, even if none of its packets leaves the host.
            let is_alone = self.engine.node().view().is_some_and(|view| view.len() == 1);
            if is_alone && self.addresses.fallback.tested_at.replace(now).is_none() {
                self.find_and_log_sources();
            }
            return;
        }
        let fallback = &mut self.addresses.fallback;
        if fallback.is_unreachable && self.addresses.choice == AddressChoice::Routed {
            self.addresses.choice = AddressChoice::ListedAgain;
        }
        if let Some(test) = fallback.test.take_if(|test| test.is_finished()) {
            if let Ok(Some((sources, admitted))) = test.join() {
                self.handle_comparison(&sources, admitted);
            }
        } else if fallback.test.is_none()
            && fallback.tested_at.is_none_or(|at| now.since(at) >= TEST_INTERVAL)
        {
            fallback.tested_at = Some(now);
            self.addresses.fallback.test = self.find_and_log_sources().and_then(start_test);
        }
    }

    fn find_and_log_sources(&mut self) -> Option<TwoSources> {
        let (bound, own) = (self.transport.endpoint().addr, self.engine.setup().endpoint.addr);
        let sources = TwoSources::find(bound, own, &self.seed_addresses()?)?;
        if !std::mem::replace(&mut self.addresses.fallback.is_logged, true) {
            let advice = sources.advice();
            tracing::info!(target: "gms::address", "{sources}: if the network blocks the first, {advice}");
        }
        Some(sources)
    }

    fn handle_comparison(&mut self, sources: &TwoSources, admitted: Admitted) {
        // Seeds that are down say nothing about either address.
        if admitted == Admitted::Neither {
            return;
        }
        let is_blocked = admitted == Admitted::OnlyRouted;
        self.addresses.fallback.is_blocked = is_blocked;
        if is_blocked {
            self.addresses.warn(format!(
                "{sources}: the cluster admits only the second, so the member now sends from there; to start faster, {}",
                sources.advice()
            ));
        }
        // An IP address in the seed list means the same to all hosts, but a name may not.
        let own = self.engine.setup().endpoint.addr;
        let hosts = self.engine.setup().replica_hosts();
        let is_literal =
            self.engine.node().seeds().names().iter().chain(hosts).any(|name| name.address() == Some(own));
        let is_first = self.addresses.choice == AddressChoice::Listed;
        let is_wrong = is_blocked && !is_literal && is_first || self.addresses.fallback.is_unreachable;
        if is_wrong && admitted != Admitted::OnlyOwn {
            self.addresses.choice = AddressChoice::Routed;
        }
    }
}

/// Compares the sources on a thread, because the driver's runtime may not poll sockets. If the
/// system gives no thread, the next check tries again.
fn start_test(sources: TwoSources) -> Option<JoinHandle<Option<(TwoSources, Admitted)>>> {
    let test = move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().ok()?;
        let admitted = runtime.block_on(sources.compare());
        Some((sources, admitted))
    };
    thread::Builder::new().name("gms-sources".into()).spawn(test).ok()
}
