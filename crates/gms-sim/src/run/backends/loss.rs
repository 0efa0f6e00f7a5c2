//! The rows with packet loss, steady or in bursts.
//!
//! Loss is chance, so most of these promises are about a share of the time. A row looks at the list
//! fifty times in each T.

use std::collections::BTreeSet;

use crate::network::Host;
use crate::scenario::Fault;

use super::Site;

const LOOKS_PER_T: u32 = 50;
/// For how many T a row measures a share.
const MEASURED: u32 = 16;
/// For how many looks a burst lasts. That is too short for an early warning.
const BURST: u32 = 3;

/// Loss at some hosts, as shares of what they receive and send.
#[derive(Debug)]
struct Loss {
    hosts: Vec<Host>,
    inward: f64,
    outward: f64,
    /// Whether that share of the time loses everything, and the rest nothing.
    is_bursty: bool,
}

impl Site<'_, '_> {
    /// A backend loses half of its packets or more.
    pub(super) fn lossy_backend(&mut self) -> Option<()> {
        let host = self.backends[0];
        let (inward, outward) = [(0.8, 0.8), (0.8, 0.0), (0.0, 0.8), (0.5, 0.5)][self.rng.usize(0..4)];
        let is_heavy = inward > 0.5 || outward > 0.5;
        let loss =
            Loss { hosts: vec![host], inward, outward, is_bursty: is_heavy && self.rng.u32(0..4) == 0 };
        self.fault = format!("{loss:?}");
        self.share_of_time(&loss, if is_heavy { 4 } else { 8 }, |_| false)?;
        let served = self.share_of_time(&loss, MEASURED, |list| list.contains(&host))?;
        let limit = if is_heavy { 0.1 } else { 0.25 };
        self.demand(served < limit, &format!("a lossy host serves {:.0} % of the time", served * 100.0))
    }

    /// A backend or the balancer loses a tenth of its packets, or every link does.
    pub(super) fn mild_loss(&mut self) -> Option<()> {
        let all = self.backends.clone();
        let (inward, outward) = [(0.1, 0.1), (0.1, 0.0), (0.0, 0.1)][self.rng.usize(0..3)];
        let mut loss = Loss { hosts: Vec::new(), inward, outward, is_bursty: self.rng.bool() };
        match self.rng.u32(0..3) {
            0 => loss.hosts.push(all[0]),
            1 => loss.hosts.push(self.balancer),
            _ => self.run.world.inflict(Fault::Loss { share: 0.1 }),
        }
        self.fault =
            if loss.hosts.is_empty() { "10 % loss on all links".into() } else { format!("{loss:?}") };
        let lacked = self.share_of_time(&loss, MEASURED, |list| all.iter().any(|it| !list.contains(it)))?;
        self.demand(lacked == 0.0, &format!("mild loss takes a host out {:.1} % of the time", lacked * 100.0))
    }

    /// The balancer's own link is lossy, or the links of its whole pool, or all links.
    pub(super) fn shared_loss(&mut self) -> Option<()> {
        let pool = self.form_pool()?;
        let share = 0.3 + 0.15 * self.rng.f64();
        let mut loss = Loss { hosts: Vec::new(), inward: share, outward: share, is_bursty: false };
        match self.rng.u32(0..3) {
            0 => loss.hosts.clone_from(&pool),
            1 => loss.hosts.push(self.balancer),
            _ => self.run.world.inflict(Fault::Loss { share }),
        }
        self.fault = format!("{loss:?}");
        // The early warning alone may take several out for a moment.
        let piled = self.share_of_time(&loss, MEASURED, |list| list.len() * 2 < pool.len())?;
        self.demand(
            piled < 0.1,
            &format!("a few hosts get all requests {:.0} % of the time", piled * 100.0),
        )?;
        self.run.world.inflict(Fault::Heal);
        self.run.pass(self.t.mul_f64(super::SERVES_AGAIN - 0.5))?;
        self.expect(&pool)?;
        self.dissolve_pool(&pool);
        Some(())
    }

    /// Inflicts `loss` for `timeouts` T. Returns the share of that time in which the list `counts`.
    fn share_of_time(
        &mut self,
        loss: &Loss,
        timeouts: u32,
        counts: impl Fn(&BTreeSet<Host>) -> bool,
    ) -> Option<f64> {
        let looks = timeouts * LOOKS_PER_T;
        let mut counted = 0;
        let mut is_in_burst = false;
        for look in 0..looks {
            if !loss.is_bursty && look == 0 {
                self.set_loss(loss, loss.inward, loss.outward);
            } else if loss.is_bursty && look % BURST == 0 {
                is_in_burst = self.draw_burst(loss, is_in_burst);
                let level = |share: f64| if is_in_burst { share.ceil() } else { 0.0 };
                self.set_loss(loss, level(loss.inward), level(loss.outward));
            }
            self.run.pass(self.t / LOOKS_PER_T)?;
            counted += u32::from(counts(self.run.world.serving_on(self.balancer)));
        }
        Some(f64::from(counted) / f64::from(looks))
    }

    /// Draws whether a burst comes next. Those of mild loss never follow each other, which would be an outage.
    fn draw_burst(&mut self, loss: &Loss, follows_burst: bool) -> bool {
        let share = loss.inward.max(loss.outward);
        if share < 0.5 {
            !follows_burst && self.rng.f64() < share / (1.0 - share)
        } else {
            self.rng.f64() < share
        }
    }

    fn set_loss(&mut self, loss: &Loss, inward: f64, outward: f64) {
        for &host in &loss.hosts {
            self.run.world.inflict(Fault::HostLoss { host, inward, outward });
        }
    }
}
