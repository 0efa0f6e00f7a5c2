//! Checks the series of member lists that one subscriber (a *follower*) gets: none may be empty, or
//! older than the one before.
//!
//! Some lists come with a version number, the *token*, which only grows. The others give their age
//! away by their ids: a member takes a new id whenever it joins, so an id that went must not
//! return.

use std::collections::BTreeSet;

use serde_json::Value;

/// The members' ids, or their names in an event.
type List = BTreeSet<String>;

#[derive(Debug, Default)]
pub(in crate::nemesis) struct History {
    newest: List,
    token: Option<u64>,
    earlier: BTreeSet<List>,
    /// The ids of members that certainly knew that they had joined.
    joined: List,
    /// The token from before the member's last join, until it gets a lease.
    token_before_join: Option<u64>,
    /// Whether two clusters are becoming one.
    is_reuniting: bool,
}

/// Collects one field of each member in a JSON array. A plain string stands for itself.
fn column(members: &Value, field: &str) -> Option<List> {
    members.as_array()?.iter().map(|it| it.get(field).unwrap_or(it).as_str().map(String::from)).collect()
}

/// Returns the sorted names in a follower's line.
pub(super) fn names(line: &str) -> Option<Vec<String>> {
    let value: Value = line.parse().ok()?;
    column(value.get("members").unwrap_or(&value), "name").map(Vec::from_iter)
}

impl History {
    /// Judges the follower's next line. Returns `None` for an event without a list.
    pub(super) fn add(&mut self, line: &str) -> Option<Result<(), &'static str>> {
        let value: Value = line.parse().unwrap_or_default();
        let event = value["event"].as_str();
        match event {
            Some("lease_started") => self.token_before_join = None,
            Some("joined" | "rejoined") => {
                // A cluster in its grace period gives way without a lift, so its tokens don't count (rp-21).
                if self.is_reuniting {
                    self.token = self.token_before_join.or(self.token);
                }
                self.token_before_join = self.token;
            }
            _ => {}
        }
        if event.is_some_and(|kind| !["joined", "rejoined", "view_installed"].contains(&kind)) {
            return None;
        }
        let Some(list) = column(value.get("members").unwrap_or(&value), "id") else {
            return Some(Err("a line that is no list"));
        };
        if list.is_empty() {
            return Some(Err("an empty list"));
        }
        // A joiner that never heard of its admission may bring its id into the next cluster.
        let has_returned = |id| self.joined.contains(id) || self.earlier.contains(&list);
        let token = value["token"].as_u64();
        let is_older =
            token < self.token || (event.is_none() && list.difference(&self.newest).any(has_returned));
        self.earlier.insert(list.clone());
        (self.newest, self.token) = (list, token);
        Some(if is_older { Err("an older list") } else { Ok(()) })
    }

    pub(in crate::nemesis) fn is_empty(&self) -> bool {
        self.newest.is_empty()
    }

    /// Whether the newest list has exactly the members of this answer of `gms view`.
    pub(in crate::nemesis) fn matches(&self, view: &Value) -> bool {
        let has = |field| column(&view["members"], field).as_ref() == Some(&self.newest);
        // Events list only names, which repeat. So the list must also be this version or a later
        // one.
        has("id") || (has("name") && self.token >= view["token"].as_u64())
    }

    /// Lets removed members return, as those of the older cluster do when two clusters become one.
    pub(in crate::nemesis) fn expect_reunion(&mut self) {
        self.is_reuniting = true;
        self.earlier.clear();
        self.joined.clear();
    }

    /// Notes that all members of the newest list know that they have joined.
    pub(in crate::nemesis) fn confirm(&mut self) {
        self.is_reuniting = false;
        self.joined.extend(self.newest.iter().cloned());
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn ids(ids: &str) -> String {
        Value::from_iter(ids.chars().map(|id| json!({ "id": id }))).to_string()
    }

    #[test]
    fn empty_and_older_lists_are_found() {
        let last_verdict = |lists: &[&str]| {
            let mut history = History::default();
            history.add(&ids("abc"));
            history.confirm();
            lists.iter().try_for_each(|list| history.add(&ids(list)).unwrap())
        };
        assert_eq!(last_verdict(&["abc", "ab", "abd", "ab", "xy", "xyd"]), Ok(()));
        assert_eq!(last_verdict(&[""]), Err("an empty list"));
        assert_eq!(last_verdict(&["a", "ac"]), Err("an older list"));
        assert_eq!(last_verdict(&["abcd", "abc", "abcd"]), Err("an older list"));
        assert_eq!(History::default().add("{"), Some(Err("a line that is no list")));
    }

    #[test]
    fn only_a_second_cluster_that_never_acted_leaves_no_token() {
        let event =
            |kind, token: u64| json!({ "event": kind, "token": token, "members": ["m1"] }).to_string();
        let accepts = |last_event, is_reunion: bool, token| {
            let mut history = History::default();
            for (kind, token) in [("joined", 5), ("lease_started", 5), ("rejoined", 90), (last_event, 91)] {
                history.add(&event(kind, token));
            }
            history.expect_reunion();
            if !is_reunion {
                history.confirm();
            }
            history.add(&event("rejoined", token)) == Some(Ok(()))
        };
        assert!(accepts("view_installed", true, 6));
        assert!(!accepts("view_installed", true, 4), "older than the first cluster's list");
        assert!(!accepts("lease_started", true, 6), "the lift is missing");
        assert!(!accepts("view_installed", false, 6), "the reunion is over");
    }

    #[test]
    fn hooks_are_judged_by_their_tokens() {
        let event = |token: u64| json!({ "event": "joined", "token": token, "members": ["m1"] }).to_string();
        let view = |token: u64| json!({ "token": token, "members": [{ "name": "m1", "id": "a" }] });
        let mut history = History::default();
        assert_eq!([history.add(&event(5)), history.add(r#"{"event":"isolated"}"#)], [Some(Ok(())), None]);
        assert!(history.matches(&view(5)) && !history.matches(&view(6)));
        assert_eq!(history.add(&event(4)), Some(Err("an older list")));
    }
}
