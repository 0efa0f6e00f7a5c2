//! The operator, who runs and pauses jobs and edits the crontab just before an outage.

use std::ops::Range;

use super::Outages;
use super::calendar::role;
use super::plan::Order;
use super::site::ALL;
use crate::cluster::nanos;
use crate::failure::Failure;
use crate::line::now;
use crate::nemesis::report::{Check, Verdict};

impl Outages {
    /// Spreads the orders over so many T. The outage follows the last one at once.
    pub(super) fn operate(&mut self, orders: &[Order], timeouts: f64) -> Result<(), Failure> {
        let edition = self.report.round;
        for order in orders {
            self.wait(timeouts / orders.len() as f64)?;
            match *order {
                Order::Run { job, host } => {
                    let job = job % self.site.jobs;
                    let asked = self.order("run", job, host)?;
                    self.calendar.orders(job).requested_at = Some(asked.start);
                }
                Order::Pause { job, host } => {
                    let job = job % self.site.jobs;
                    let asked = self.order("pause", job, host)?;
                    self.calendar.orders(job).pause(asked);
                }
                Order::Spoil(host) => self.site.write_crontab(host, edition, "61 * * * * true\n")?,
                Order::Edit(host) => self.site.write_crontab(host, edition, "")?,
            }
        }
        if orders.iter().any(|order| matches!(order, Order::Edit(_))) {
            self.calendar.add_edition(edition, now());
        }
        Ok(())
    }

    pub(super) fn resume_all(&mut self) -> Result<(), Failure> {
        for job in 0..self.site.jobs {
            if self.calendar.orders(job).is_paused() {
                let asked = self.order("resume", job, job % ALL.len())?;
                self.calendar.orders(job).resume(asked);
            }
        }
        Ok(())
    }

    /// Repeats an order until the cluster confirms it. Returns the time that this took.
    fn order(&mut self, verb: &str, job: usize, host: usize) -> Result<Range<u64>, Failure> {
        let start = now();
        loop {
            self.calendar.orders(job).requests += usize::from(verb == "run");
            let Err(refusal) = self.site.cluster.gms(host, &["roles", verb, &role(job)]) else {
                self.report.add(Check::Orders, Verdict::Held((now() - start) as f64 / nanos(self.t) as f64));
                return Ok(start..now());
            };
            self.site.note(&format!("  {refusal}"));
            if now() > start + nanos(self.limit) {
                self.report.add(Check::Orders, Verdict::Broken(refusal.to_string()));
                return Err(self.site.cluster.give_up(&refusal.to_string()));
            }
            self.wait(0.5)?;
        }
    }
}
