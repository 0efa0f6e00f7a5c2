//! Groups the joins, suspicions and removals in members' traces into *incidents*, so that a diagram can show
//! one.

use std::collections::{BTreeMap, BTreeSet};

use super::Window;
use crate::render::words::list;
use crate::trace::Line;

/// A longer gap starts a new incident. While something is wrong, members send twice a second or more.
const QUIET_NS: u64 = 2_000_000_000;

/// What happened to a member. Later variants are more important.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, strum::Display)]
#[strum(serialize_all = "snake_case")]
enum Fact {
    Joined,
    Left,
    Suspected,
    Isolated,
    Removed,
}

/// Things that happened shortly after each other.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Incident {
    pub(super) first_ns: u64,
    pub(super) last_ns: u64,
    facts: BTreeMap<Fact, BTreeSet<String>>,
}

impl Incident {
    /// Whether it is in this part of the traces.
    pub(super) const fn is_within(&self, window: Window) -> bool {
        window.from_ns <= self.first_ns && self.last_ns <= window.to_ns
    }

    /// Whether something happened to this member.
    pub(super) fn is_about(&self, member: &str) -> bool {
        self.facts.values().any(|names| names.contains(member))
    }

    /// The members with the most important fact.
    pub(super) fn members(&self) -> Vec<String> {
        self.facts.values().next_back().into_iter().flatten().cloned().collect()
    }

    /// A sort key that ranks the incident by its most important fact.
    pub(super) fn weight(&self) -> Option<impl Ord + use<>> {
        self.facts.keys().next_back().copied()
    }

    /// What happened, the most important first: `removed: c; joined: d`.
    pub(super) fn text(&self) -> String {
        let of = |(fact, names): (&Fact, &BTreeSet<String>)| {
            format!("{fact}: {}", list(&names.iter().cloned().collect::<Vec<_>>()))
        };
        self.facts.iter().rev().map(of).collect::<Vec<_>>().join("; ")
    }
}

/// All incidents, oldest first.
pub(super) fn incidents<'a>(lines: impl Iterator<Item = &'a Line>) -> Vec<Incident> {
    let mut facts: Vec<(u64, Fact, &str)> =
        lines.flat_map(|line| facts(line).into_iter().map(|(fact, name)| (line.at_ns, fact, name))).collect();
    facts.sort_unstable();
    let mut incidents: Vec<Incident> = Vec::new();
    for (at, fact, name) in facts {
        let name = name.to_owned();
        match incidents.last_mut().filter(|last| at - last.last_ns <= QUIET_NS) {
            Some(last) => {
                last.last_ns = at;
                last.facts.entry(fact).or_default().insert(name);
            }
            None => incidents.push(Incident {
                first_ns: at,
                last_ns: at,
                facts: BTreeMap::from([(fact, BTreeSet::from([name]))]),
            }),
        }
    }
    incidents
}

/// Whether [`incidents`] needs this line.
pub(super) fn is_part_of_incident(line: &Line) -> bool {
    !facts(line).is_empty()
}

fn facts(line: &Line) -> Vec<(Fact, &str)> {
    let me = line.me.as_str();
    match line.event.as_str() {
        "joined" | "rejoined" => vec![(Fact::Joined, me)],
        "member_suspected" | "final_check_started" => vec![(Fact::Suspected, line.member.as_str())],
        "isolated" => vec![(Fact::Isolated, me)],
        "excluded" => vec![(Fact::Removed, me)],
        "view_installed" => {
            // In its own first view everybody is new to a member.
            let joined = if line.joined.contains(&line.me) { &[] } else { &line.joined[..] };
            let kinds = [
                (Fact::Joined, joined),
                (Fact::Left, &line.left),
                (Fact::Removed, &line.crashed),
                (Fact::Removed, &line.expelled),
            ];
            kinds
                .into_iter()
                .flat_map(|(fact, names)| names.iter().map(move |name| (fact, name.as_str())))
                .collect()
        }
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::trace::parse;

    fn event(at_s: u64, me: &str, fields: &str) -> Line {
        let at = at_s * 1_000_000_000;
        parse(&format!(r#"{{"at_ns":{at},"me":"{me}","step":"event",{fields}}}"#)).unwrap()
    }

    #[test]
    fn what_happens_together_is_one_incident() {
        let lines = [
            event(1, "a", r#""event":"joined""#),
            event(1, "b", r#""event":"view_installed","joined":["a","b"]"#),
            event(60, "a", r#""event":"member_suspected","member":"b""#),
            event(62, "a", r#""event":"view_installed","crashed":["b"]"#),
            event(70, "a", r#""event":"view_installed","joined":["b"]"#),
        ];
        let told: Vec<_> = incidents(lines.iter()).iter().map(Incident::text).collect();
        assert_eq!(told, ["joined: a", "removed: b; suspected: b", "joined: b"]);
    }
}
