//! Formats the results of one round of `gms demo`, a [`Death`], as text and as JSON.
//!
//! A round makes some members fail (the *victims*). It measures how long each survivor takes to get a view
//! without them.

use std::time::Duration;

use gms_api::Millis;
use serde_json::{Value, json};

use super::death::Death;
use super::notice::said;
use super::story::Story;
use crate::args::Fault;
use crate::exit::Failure;
use crate::render::words::{list, names, time};

impl Death {
    /// From the fault to the last survivor's view.
    pub(super) fn last(&self) -> Option<Duration> {
        self.took.iter().map(|(_, took)| *took).max()
    }

    /// Whether the times of all members are known.
    pub(super) fn is_measured(&self, members: usize) -> bool {
        self.took.len() + self.victims.len() == members
            && self.back.iter().all(|(_, _, rejoined)| rejoined.is_some())
    }

    /// From waking the victims until the last of them was a member again.
    pub(super) fn last_back(&self) -> Option<Duration> {
        self.back.iter().filter_map(|(_, _, rejoined)| *rejoined).max()
    }

    /// Says when each other host knew of the killed services.
    pub(super) fn followers(&self) -> Vec<String> {
        let mut took = self.took.clone();
        took.sort_by_key(|(_, took)| *took);
        let lost = self.lost();
        took.iter()
            .map(|(name, took)| said(*took, &format!("{name} tells its followers that {lost} is out")))
            .collect()
    }

    /// Names what has failed.
    fn lost(&self) -> String {
        let service = if self.fault == Fault::Service { "web on " } else { "" };
        format!("{service}{}", names(&self.victims))
    }

    /// How the survivors noticed, and what came of it.
    pub(super) fn tell(&self, story: &Story) -> Result<(), Failure> {
        for sentence in &self.noticed {
            story.say(sentence)?;
        }
        let (Some(view), Some(last)) = (&self.view, self.last()) else { return Ok(()) };
        let others = if self.fault == Fault::Leave { "everyone else" } else { "every survivor" };
        let listed = view.members.iter().filter(|it| !self.victims.contains(it));
        let listed = list(&Vec::from_iter(listed.cloned()));
        story.say(&said(last, &format!("{others} has the new list: {listed}\n")))?;
        if self.problem.is_some() {
            return Ok(());
        }
        if let Some(back) = self.last_back() {
            let victims = names(&self.victims);
            story.say(&format!(
                "After waking up, {victims} joined the cluster again within {}.",
                time(back)
            ))?;
        }
        story.say(&story.paint.good(&result(self.fault, &self.lost(), last)))
    }

    /// One line, for one round of many.
    pub(super) fn line(&self) -> String {
        let fault = match self.fault {
            Fault::Kill | Fault::Service => "killed",
            Fault::Abort => "aborted",
            Fault::Hang | Fault::Stop => "frozen",
            Fault::Leave => "left",
        };
        let last = self.last().map_or_else(|| String::from("?"), time);
        let back = self.last_back().map_or_default(|back| format!(", back {} after waking", time(back)));
        format!("{} {fault}, dropped by every survivor within {last}{back}", self.lost())
    }

    /// The time of each survivor, and the view that all have.
    pub(super) fn figures(&self) -> String {
        let mut out = format!("Time until each survivor dropped {}:\n", self.lost());
        for (name, took) in &self.took {
            out.push_str(&format!("  {name:<8} {:>8}\n", time(*took)));
        }
        if let Some(view) = &self.view {
            let changes = if self.views == 1 { "change" } else { "changes" };
            out.push_str(&format!(
                "All of them have view {} (digest {}), after {} {changes} of the list.\n",
                view.view, view.digest, self.views
            ));
        }
        out
    }

    /// Formats the round for `--json`.
    pub(super) fn json(&self) -> Value {
        let survivors: Vec<Value> = self
            .took
            .iter()
            .map(|(name, took)| json!({ "name": name, "took_ms": Millis::from(*took) }))
            .collect();
        let back: Vec<Value> = self
            .back
            .iter()
            .map(|(name, out, again)| json!({ "name": name, "excluded_ms": out.map(Millis::from), "rejoined_ms": again.map(Millis::from) }))
            .collect();
        json!({
            "victims": self.victims,
            "coordinator": self.coordinator,
            "view": self.view.as_ref().map(|v| v.view),
            "digest": self.view.as_ref().map(|v| v.digest.clone()),
            "views": self.views,
            "survivors": survivors,
            "last_ms": self.last().map(Millis::from),
            "continued": back,
        })
    }
}

/// The demo's result in one sentence.
fn result(fault: Fault, lost: &str, last: Duration) -> String {
    let (others, fault) = match fault {
        Fault::Kill | Fault::Service => ("Every survivor", "kill"),
        Fault::Abort => ("Every survivor", "abort"),
        Fault::Hang | Fault::Stop => ("Every survivor", "freeze"),
        Fault::Leave => ("Everyone else", "request"),
    };
    format!("{others} dropped {lost} within {} of the {fault}.", time(last))
}
