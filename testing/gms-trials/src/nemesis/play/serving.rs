//! Checks the followers of the serving list, without using the product's rule.
//!
//! Under faults, the expected list comes from the drains and early warnings in a member's view. Once
//! the cluster is whole, the nemesis knows the truth: it marks services as failing, one by one, until
//! all fail. T is the member timeout, and a *place* is a host's index.

use serde_json::Value;

use super::{Nemesis, TICK};
use crate::harness::{Failure, name, nanos, now};
use crate::nemesis::HOSTS;
use crate::nemesis::report::Verdict;

const UNDER_FAULTS: &str = "A serving list drops drained and quiet members within T";
const WITHOUT_MAJORITY: &str = "A serving list does so without a majority too";
const FOLLOWS_CHECKS: &str = "A serving list follows the health checks within T";
const KEEPS_ALL: &str = "A serving list keeps all members if all checks fail";

impl Nemesis {
    pub(super) fn judge_serving(&mut self, is_whole: bool) -> Result<(), Failure> {
        let all = self.serving_followers();
        if all.is_empty() {
            return Ok(());
        }
        if is_whole {
            return self.fail_all_checks();
        }
        for place in 0..HOSTS {
            let mut own = all.clone();
            own.retain(|it| self.followers[*it].place == place && !self.followers[*it].has_fallback);
            if !own.is_empty() {
                self.judge_serving_at(place, own)?;
            }
        }
        Ok(())
    }

    fn serving_followers(&self) -> Vec<usize> {
        (0..self.followers.len()).filter(|it| self.followers[*it].serving.is_some()).collect()
    }

    /// Fails the checks in an order that changes with the round, and then lets all pass.
    fn fail_all_checks(&mut self) -> Result<(), Failure> {
        let mut order = Vec::from_iter(0..HOSTS);
        order.rotate_left(self.report.round as usize % HOSTS);
        self.expect_serving(FOLLOWS_CHECKS, &order)?;
        for lists in self.followers.iter_mut().filter_map(|it| it.serving.as_mut()) {
            lists.drain(..lists.len().saturating_sub(1));
        }
        for (step, place) in order.iter().enumerate() {
            self.set_health(*place, "failing")?;
            match &order[step + 1..] {
                [] => self.expect_serving(KEEPS_ALL, &order)?,
                passing => self.expect_serving(FOLLOWS_CHECKS, passing)?,
            }
        }
        for (step, place) in order.iter().enumerate() {
            self.set_health(*place, "passing")?;
            self.expect_serving(FOLLOWS_CHECKS, &order[..=step])?;
        }
        for follower in self.followers.iter().filter(|it| it.serving.iter().flatten().any(Vec::is_empty)) {
            let finding = format!("health checks emptied the list of the follower {}", follower.name);
            self.report.add_follower(KEEPS_ALL, Verdict::Broken(finding));
        }
        Ok(())
    }

    /// Sets the tag of a check. A real one would add processes, which the faults would take for the job.
    fn set_health(&mut self, place: usize, verdict: &str) -> Result<(), Failure> {
        let (deadline, tag) = (self.after(super::STUCK), format!("gms.health={verdict}"));
        // After a stall of the machine, a member may refuse for a moment.
        while let Err(failure) = self.hosts.cluster.gms(place, &["tag", "set", &tag]) {
            if now() > deadline {
                return Err(failure);
            }
            self.wait_until(now() + nanos(TICK))?;
        }
        Ok(())
    }

    fn expect_serving(&mut self, title: &'static str, places: &[usize]) -> Result<(), Failure> {
        let mut names = Vec::from_iter(places.iter().copied().map(name));
        names.sort();
        self.await_serving(title, self.serving_followers(), &names, |_| true)
    }

    fn judge_serving_at(&mut self, place: usize, followers: Vec<usize>) -> Result<(), Failure> {
        let seen = self.fit_members(place);
        let Some((title, names)) = &seen else {
            self.report.add_follower(UNDER_FAULTS, Verdict::Exempt("its member knew no fit member"));
            return Ok(());
        };
        self.await_serving(title, followers, names, |this| this.fit_members(place) == seen)
    }

    /// Gives the followers T to have exactly these names, as long as that list `stands`.
    fn await_serving(
        &mut self,
        title: &'static str,
        mut behind: Vec<usize>,
        names: &[String],
        stands: impl Fn(&Self) -> bool,
    ) -> Result<(), Failure> {
        let newest =
            |this: &Self, index: usize| this.followers[index].serving.iter().flatten().next_back().cloned();
        let (asked, deadline, count) = (now(), self.after(1.0), behind.len());
        let mut has_stood = true;
        while !behind.is_empty() && has_stood && now() <= deadline + self.stalls.since(asked) {
            self.wait_until(now() + nanos(TICK) / 4)?;
            behind.retain(|index| newest(self, *index).as_deref() != Some(names));
            has_stood = behind.is_empty() || stands(self);
        }
        (behind.len()..count).for_each(|_| self.report.add_follower(title, Verdict::Held(0.0)));
        for index in behind {
            let (follower, has) = (&self.followers[index].name, newest(self, index).unwrap_or_default());
            let wrong = Verdict::Broken(format!("the follower {follower} has {has:?} instead of {names:?}"));
            self.report
                .add_follower(title, if has_stood { wrong } else { Verdict::Exempt("the list changed") });
        }
        Ok(())
    }

    /// Returns the check that applies at a place, and the members that are neither drained nor quiet there.
    fn fit_members(&self, place: usize) -> Option<(&'static str, Vec<String>)> {
        let cluster = &self.hosts.cluster;
        // Without a majority, the command prints the view and fails.
        let line = format!("sh -c './gms view --json --timeout=500ms --at {} || :'", cluster.http(place));
        let view: Value = cluster.run(place, &line).ok()?.parse().ok()?;
        // Followers take a stale list only from a cluster of which they had a current one.
        let lists = cluster.text_of(&format!("{}-rust-serving.lists", name(place)));
        let title = match view["state"].as_str()? {
            "member" => UNDER_FAULTS,
            "isolated" if lists.contains(view["cluster_id"].as_str()?) => WITHOUT_MAJORITY,
            _ => return None,
        };
        let fit =
            view["members"].as_array()?.iter().filter(|it| it["drains"] == false && it["quiet"] == false);
        let mut names = Vec::from_iter(fit.filter_map(|it| it["name"].as_str().map(String::from)));
        names.sort();
        (!names.is_empty()).then_some((title, names))
    }
}
