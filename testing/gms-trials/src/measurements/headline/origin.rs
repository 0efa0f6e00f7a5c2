//! Writes the one paragraph of a page that says where its figures come from.
//!
//! Sections are renewed one at a time, perhaps at different commits or on different machines. So
//! each section records its own origin in an HTML comment, which readers don't see. After each
//! renewal, the paragraph is made anew from all those comments.

use serde::{Deserialize, Serialize};

/// What the comment in a section starts and ends with.
const COMMENT: (&str, &str) = ("<!--run ", "-->");
/// From this CPU use before a part, in percent, the machine was not idle.
const BUSY_PERCENT: u64 = 10;

/// Where and how one section was measured.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Origin {
    pub(super) commit: String,
    pub(super) machine: String,
    pub(super) seconds: u64,
    /// The CPU use just before the part.
    pub(super) busy_percent: u64,
    /// The CPU time that a hypervisor took during the part.
    pub(super) stolen_percent: u64,
    pub(super) is_optimised: bool,
}

impl Origin {
    /// The comment that records it.
    pub(super) fn comment(&self) -> String {
        let json = serde_json::to_string(self).expect("it has only text and numbers");
        format!("{}{json}{}", COMMENT.0, COMMENT.1)
    }

    fn of(section: &str) -> Option<Self> {
        serde_json::from_str(section.split_once(COMMENT.0)?.1.split_once(COMMENT.1)?.0).ok()
    }

    fn place(&self) -> String {
        format!("at {} on {}", self.commit, self.machine)
    }
}

/// Describes the origins of `sections`, which are pairs of a part's name and its text.
pub(super) fn paragraph(sections: &[(&str, &str)]) -> String {
    let filled = sections.iter().filter(|(_, text)| !text.trim().is_empty());
    let all = Vec::from_iter(filled.map(|(name, text)| (*name, Origin::of(text))));
    let names = |is_meant: &dyn Fn(Option<&Origin>) -> bool| {
        let meant = all.iter().filter(|(_, origin)| is_meant(origin.as_ref()));
        Vec::from_iter(meant.map(|(name, _)| format!("`{name}`"))).join(", ")
    };
    let origins = Vec::from_iter(all.iter().filter_map(|(_, origin)| origin.as_ref()));
    let place = |origin: Option<&Origin>| origin.map_or_else(|| "in an earlier run".into(), Origin::place);
    let mut places = Vec::from_iter(all.iter().map(|(_, origin)| place(origin.as_ref())));
    places.sort();
    places.dedup();
    let mut text = if let [only] = &places[..] {
        format!("Measured {only}.")
    } else {
        let each = places.iter().map(|one| format!("{} {one}", names(&|origin| place(origin) == *one)));
        format!("**These sections were not measured alike:** {}.", Vec::from_iter(each).join("; "))
    };
    let worst = |of: fn(&Origin) -> u64| origins.iter().copied().map(of).max().unwrap_or(0);
    text += &format!(" Stolen CPU time was {} % at worst.", worst(|origin| origin.stolen_percent));
    if let busy @ BUSY_PERCENT.. = worst(|origin| origin.busy_percent) {
        text += &format!(" **The machine was not idle:** other work took up to {busy} % of its CPU time.");
    }
    let unoptimised = names(&|origin| origin.is_some_and(|it| !it.is_optimised));
    if !unoptimised.is_empty() {
        text += &format!(" **`gms-bench` was unoptimised** for {unoptimised}.");
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn origin(stolen_percent: u64) -> Origin {
        let (commit, machine) = ("commit abc".into(), "2 × Xeon".into());
        Origin { commit, machine, seconds: 1, busy_percent: 9, stolen_percent, is_optimised: true }
    }

    #[test]
    fn one_run_is_named_once() {
        let [a, b] = [3, 1].map(|stolen| origin(stolen).comment());
        assert_eq!(
            paragraph(&[("a", &a), ("b", &b), ("not yet run", "\n\n")]),
            "Measured at commit abc on 2 × Xeon. Stolen CPU time was 3 % at worst."
        );
    }

    #[test]
    fn mixed_and_doubtful_runs_are_admitted() {
        let other =
            Origin { commit: "commit def".into(), busy_percent: 40, is_optimised: false, ..origin(0) };
        assert_eq!(
            paragraph(&[("a", &origin(0).comment()), ("b", &other.comment()), ("c", "an old table")]),
            "**These sections were not measured alike:** `a` at commit abc on 2 × Xeon; `b` at commit def on \
             2 × Xeon; `c` in an earlier run. Stolen CPU time was 0 % at worst. **The machine was not idle:** \
             other work took up to 40 % of its CPU time. **`gms-bench` was unoptimised** for `b`."
        );
    }
}
