//! Checks that each *follower*, a program that subscribes to a member's list of members (its
//! *view*), ends up with that list.
//!
//! The fault injector (`Nemesis`) asks twice in a round: while the last faults still stand, and
//! once the cluster is *whole*, with all members agreeing again. T is the member timeout, and a
//! *place* is a host's index.

use serde_json::Value;

use super::{Nemesis, STUCK, TICK};
use crate::harness::{Failure, nanos, now};
use crate::nemesis::report::Verdict;
use crate::nemesis::{HOSTS, followers};

const UNDER_FAULTS: &str = "A follower has its member's list within T, under faults";
const AFTER_HEALING: &str = "A follower has the true list within T, once the cluster is whole";

impl Nemesis {
    /// Starts the followers, and waits for their first lists: `gms members --watch` exits if its
    /// member is down at the start.
    pub(in crate::nemesis) fn start_followers(&mut self, serves: bool) -> Result<(), Failure> {
        self.followers.extend(followers::start(&self.hosts.cluster, serves, &mut self.report)?);
        let deadline = self.after(STUCK);
        while now() < deadline && self.followers.iter().any(|follower| !follower.has_list()) {
            self.wait_until(now() + nanos(TICK))?;
        }
        self.judge_followers(true)
    }

    pub(super) fn judge_followers(&mut self, is_whole: bool) -> Result<(), Failure> {
        if self.followers.is_empty() {
            return Ok(());
        }
        (0..HOSTS).try_for_each(|place| self.judge_followers_at(place, is_whole))?;
        self.judge_serving(is_whole)
    }

    fn judge_followers_at(&mut self, place: usize, is_whole: bool) -> Result<(), Failure> {
        let title = if is_whole { AFTER_HEALING } else { UNDER_FAULTS };
        let view = self.current_view(place);
        let mut behind = Vec::new();
        let local = self.followers.iter().enumerate().filter(|(_, it)| it.place == place);
        for (index, follower) in local.filter(|(_, it)| it.serving.is_none()) {
            if view.is_none() {
                self.report.add_follower(title, Verdict::Exempt("its member had no current list"));
            } else if follower.has_fallback && !is_whole {
                self.report.add_follower(title, Verdict::Exempt("it may follow either of two members"));
            } else {
                behind.push(index);
            }
        }
        let Some(view) = view else { return Ok(()) };
        let (asked, deadline) = (now(), self.after(1.0));
        loop {
            let caught_up = behind.extract_if(.., |index| self.followers[*index].history.matches(&view));
            for index in Vec::from_iter(caught_up) {
                self.report.add_follower(title, Verdict::Held(0.0));
                if is_whole {
                    self.followers[index].history.confirm();
                }
            }
            if behind.is_empty() {
                return Ok(());
            }
            if now() > deadline + self.stalls.since(asked) {
                break;
            }
            self.wait_until(now() + nanos(TICK))?;
        }
        // A follower may skip a list that a newer one has replaced. The token is the list's
        // version.
        let has_stood = self.current_view(place).is_some_and(|newest| newest["token"] == view["token"]);
        for index in behind {
            let name = &self.followers[index].name;
            let late = format!("the follower {name} lacks the list of view {}", view["view"]);
            let verdict = if has_stood { Verdict::Broken(late) } else { Verdict::Exempt("the view changed") };
            self.report.add_follower(title, verdict);
        }
        Ok(())
    }

    /// The view of the member at this place, if it answers and is in contact with a majority.
    fn current_view(&self, place: usize) -> Option<Value> {
        let view: Value =
            self.hosts.cluster.gms(place, &["view", "--json", "--timeout=500ms"]).ok()?.parse().ok()?;
        (view["state"] == "member").then_some(view)
    }
}
