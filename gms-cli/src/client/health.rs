//! Judges a cluster by what one of its members says.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use crate::exit::Code;

/// Loss at which a link is a problem: the same as for the event `link_degraded`.
const BAD_LOSS: f64 = 0.2;
/// How long a removed member that has not come back is a problem. Later, it counts as given up.
const MISSED_FOR: SignedDuration = SignedDuration::from_hours(1);

/// What is wrong, and what to do about it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Problem {
    pub(super) what: String,
    /// A command, or the place to look.
    pub(super) next: String,
}

/// The verdict on a cluster.
#[derive(Clone, PartialEq, Debug)]
pub(super) struct Health {
    pub(super) code: Code,
    pub(super) headline: &'static str,
    pub(super) problems: Vec<Problem>,
    /// As `GET /v1/view` gives it.
    pub(super) view: Value,
}

impl Health {
    /// Judges by the answers to `/v1/view`, `/v1/seeds` and `/v1/history`.
    pub(super) fn of(view: &Value, seeds: &Value, history: &Value, now: Timestamp) -> Self {
        let mut problems = Vec::new();
        let stuck = standing(view, &mut problems);
        missing_seeds(view, seeds, stuck, &mut problems);
        missing_members(view, history, now, &mut problems);
        members(view, seeds, &mut problems);
        for name in strings(&seeds["outdated"]) {
            problems.push(Problem {
                what: format!("{name} was started with another --join list than the cluster has."),
                next: String::from("gms seeds shows the right list: restart the member with it"),
            });
        }
        for warning in view["warnings"].as_array().into_iter().flatten() {
            problems
                .push(Problem { what: text(&warning["what"]).into(), next: text(&warning["next"]).into() });
        }
        let (code, headline) = match (stuck, problems.is_empty()) {
            (true, _) => (Code::NoMajority, "no majority"),
            (false, false) => (Code::Degraded, "degraded"),
            (false, true) => (Code::Success, "healthy"),
        };
        let draining: Vec<&Value> = members_of(view)
            .filter(|member| member["drains"] == true)
            .map(|member| &member["name"])
            .collect();
        let view = json!({
            "cluster": view["cluster"],
            "view": view["view"],
            "members": view["members"].as_array().map_or(0, Vec::len),
            "coordinator": view["coordinator"],
            "draining": draining,
            "quorum": view["quorum"],
            "asked": view["me"],
            "state": view["state"],
            "version": view["version"],
            "builds": builds(view),
        });
        Self { code, headline, problems, view }
    }

    /// The same for programs.
    pub(super) fn json(&self) -> Value {
        let problems = self.problems.iter().map(|it| json!({ "what": it.what, "next": it.next }));
        let mut json = json!({
            "health": self.headline.replace(' ', "_"),
            "exit_code": self.code.number(),
            "problems": problems.collect::<Vec<_>>(),
        });
        if let (Some(json), Value::Object(view)) = (json.as_object_mut(), &self.view) {
            json.extend(view.clone());
        }
        json
    }
}

/// Where the member asked stands. Returns whether it can't act for the cluster.
fn standing(view: &Value, problems: &mut Vec<Problem>) -> bool {
    let me = text(&view["me"]);
    let mut problem = |what, next: &str| problems.push(Problem { what, next: next.into() });
    match text(&view["state"]) {
        "isolated" => problem(
            format!("{me} has no contact with a majority of the seeds, so it must not act for the cluster."),
            "start the seeds below, or repair the network between them and this member",
        ),
        "joining" => problem(
            format!("{me} is in no cluster yet: it waits for a majority of the seeds."),
            "gms seeds shows what each seed answers",
        ),
        "excluded" => problem(
            format!(
                "{me} was removed from the cluster. It joins again by itself, unless it runs with --no-rejoin."
            ),
            &format!("gms why {me}"),
        ),
        "resting" => {
            let left = view["rest_left_ms"].as_u64().unwrap_or_default().div_ceil(1000);
            problem(format!("The cluster is new. Its members may act in {left} s."), "gms wait");
            return false;
        }
        "leaving" => {
            problem(format!("{me} is leaving."), "ask another member with --at");
            return false;
        }
        _ if view["quorum"]["reachable"].as_u64() < view["quorum"]["needed"].as_u64() => problem(
            format!("{me} has just lost the majority of the seeds, and may act only for a moment more."),
            "start the seeds below, or repair the network between them and this member",
        ),
        _ => return false,
    }
    true
}

fn missing_seeds(view: &Value, seeds: &Value, is_stuck: bool, problems: &mut Vec<Problem>) {
    let may_lose = view["quorum"]["may_lose"].as_u64().unwrap_or_default();
    let rows = seeds["seeds"].as_array().into_iter().flatten();
    for seed in rows.filter(|seed| seed["reachable"] == false && seed["waits"] != true) {
        let name = text(&seed["name"]);
        let holder = seed["member"].as_str().map_or_else(String::new, |member| format!(" ({member})"));
        let answer = seed["answer"].as_str().unwrap_or("is not in contact");
        let left = match may_lose {
            _ if is_stuck => "",
            0 => " No further seed may fail.",
            1 => " One more seed may fail.",
            _ => " More seeds may fail.",
        };
        let next = if answer.contains("cluster key") {
            String::from(
                "compare `gms key status` at both; give both the same key file, and send them SIGHUP",
            )
        } else if seed["misfit"] == true {
            format!("give {name} and this member the same --join, --cluster and --key")
        } else if answer == "does not answer" {
            // A member with another key drops the question.
            format!("start the member at {name}, repair its network, or correct its --key")
        } else {
            format!("start the member at {name}, or repair its network")
        };
        problems.push(Problem { what: format!("Seed {name}{holder} {answer}.{left}"), next });
    }
}

/// Members that were removed as failed a short time ago, and are not back.
fn missing_members(view: &Value, history: &Value, now: Timestamp, problems: &mut Vec<Problem>) {
    let mut missing: Vec<(&str, SignedDuration)> = Vec::new();
    for change in history["views"].as_array().into_iter().flatten() {
        let Ok(at) = text(&change["at"]).parse::<Timestamp>() else { continue };
        let named = |kind: &str| strings(&change[kind]);
        // Who crashed is missed from the last time on.
        missing.retain(|(name, _)| {
            !["joined", "left", "expelled", "crashed"].iter().any(|kind| named(kind).any(|it| it == *name))
        });
        missing.extend(named("crashed").map(|name| (name, now.duration_since(at))));
    }
    let is_member = |name: &str| members_of(view).any(|member| member["name"] == name);
    missing.retain(|(name, ago)| *ago < MISSED_FOR && !is_member(name));
    for (name, ago) in missing {
        let ago = match ago.as_secs() {
            secs if secs < 60 => format!("{} s", secs.max(0)),
            secs => format!("{} min", secs / 60),
        };
        problems.push(Problem {
            what: format!("{name} failed {ago} ago and has not come back."),
            next: format!("gms why {name}"),
        });
    }
}

fn members(view: &Value, seeds: &Value, problems: &mut Vec<Problem>) {
    let seeds = seeds["seeds"].as_array();
    let is_misfit =
        |name: &str| seeds.into_iter().flatten().any(|seed| seed["misfit"] == true && seed["member"] == name);
    let timeout = view["timing"]["member_timeout_ms"].as_u64().unwrap_or(u64::MAX);
    for member in members_of(view) {
        let name = text(&member["name"]);
        let silent = member["silent_for_ms"].as_u64().unwrap_or_default();
        if member["status"] == "alive" && silent / 2 > timeout {
            problems.push(Problem {
                what: format!(
                    "{name} answers when it is asked, but has sent nothing for {} s.",
                    silent / 1000
                ),
                next: format!("see the log of {name}: its packets get lost, or its key is outdated"),
            });
        }
        if member["status"] != "alive" {
            problems.push(Problem {
                what: format!("{name} may have failed: it is being checked, after {silent} ms of silence."),
                next: format!("gms why {name}"),
            });
        }
        let loss = |key: &str| member[key].as_f64().unwrap_or_default();
        let (from, to) = (loss("loss_in"), loss("loss_out"));
        // What another key makes unreadable counts as lost.
        if from.max(to) >= BAD_LOSS && !is_misfit(name) {
            let (from, to) = (from * 100.0, to * 100.0);
            problems.push(Problem {
                what: format!("Packets get lost: {from:.0} % from {name}, {to:.0} % to {name}."),
                next: format!("look at the network between {} and {name}", text(&view["me"])),
            });
        }
    }
}

/// How many members run each build.
fn builds(view: &Value) -> BTreeMap<&str, usize> {
    let mut builds = BTreeMap::new();
    for member in members_of(view) {
        *builds.entry(text(&member["build"])).or_default() += 1;
    }
    builds
}

fn members_of(view: &Value) -> impl Iterator<Item = &Value> {
    view["members"].as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn strings(list: &Value) -> impl Iterator<Item = &str> {
    list.as_array().into_iter().flatten().filter_map(Value::as_str)
}

#[cfg(test)]
mod tests;
