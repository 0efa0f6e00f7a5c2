//! Keeps each member's last *early warning*: that it is late with a heartbeat (*quiet*), or was heard again.
//!
//! Warnings stay out of the event queue, so that they take no ids and displace no events. A reader gets only
//! the newest word on a member, however slow it is, so it ends up with the true state.
//!
//! There are two numberings. A warning's *number* orders it among the warnings. An *id* belongs to a queued event.
//! Each warning notes the id of the event before it, so that no reader gets it ahead of that event.

use gms_api::{Event, EventKind};

use super::Entry;

#[derive(Debug, Default)]
pub(super) struct Warnings {
    /// At most one for each member, oldest first.
    latest: Vec<Warning>,
    /// The number of the newest warning.
    count: u64,
}

#[derive(Debug)]
struct Warning {
    number: u64,
    member: String,
    is_quiet: bool,
    /// Has the id of the event before it.
    entry: Entry,
}

/// How far a reader has read the warnings.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Cursor {
    /// The number of the last warning that it got.
    read: u64,
    /// Warnings up to this number precede the reader's start. Of those, it gets only the members that are still
    /// quiet.
    past: u64,
}

impl Warnings {
    /// Stores a warning, or drops those that another event makes obsolete. Returns whether it was a warning.
    pub(super) fn observe(&mut self, event: &Event, entry: &Entry) -> bool {
        match &event.kind {
            EventKind::MemberQuiet { member, .. } | EventKind::MemberHeard { member, .. } => {
                let is_quiet = matches!(event.kind, EventKind::MemberQuiet { .. });
                self.count += 1;
                self.latest.retain(|it| it.member != *member);
                self.latest.push(Warning {
                    number: self.count,
                    member: member.clone(),
                    is_quiet,
                    entry: entry.clone(),
                });
                return true;
            }
            EventKind::ViewInstalled { changes, .. } => {
                let departed = [&changes.left, &changes.crashed, &changes.expelled, &changes.gone];
                self.latest.retain(|it| !departed.iter().any(|names| names.contains(&it.member)));
            }
            // This member is out of the cluster, and no longer watches the others.
            EventKind::Excluded { .. } | EventKind::Stopped { .. } => self.latest.clear(),
            _ => {}
        }
        false
    }

    /// Starts a reader. One that resumes after an id also learns who was heard since that event.
    pub(super) fn cursor(&self, resume: Option<u64>) -> Cursor {
        let past = self.latest.iter().rfind(|it| resume.is_none_or(|id| it.entry.id < id));
        Cursor { read: 0, past: past.map_or_default(|it| it.number) }
    }

    /// Returns the next warning for a reader that has the events up to the id `last`.
    pub(super) fn next(&self, cursor: &mut Cursor, last: u64) -> Option<Entry> {
        let is_news = |it: &&Warning| it.number > cursor.read && (it.is_quiet || it.number > cursor.past);
        let next = self.latest.iter().find(is_news).filter(|it| it.entry.id <= last)?;
        cursor.read = next.number;
        // Repeat the reader's own id. An older one would move its position in the event queue back.
        Some(Entry { id: last, ..next.entry.clone() })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::backlog::Backlog;
    use crate::testing::paused;

    #[tokio::test]
    async fn readers_that_ask_get_the_newest_warnings() {
        let backlog = Backlog::new("m1", 2, 100);
        let push = |event: &str, member: &str| {
            let event = json!({ "at": "", "me": "m1", "event": event, "member": member });
            backlog.push(&serde_json::from_value(event).unwrap());
        };
        push("member_quiet", "a");
        push("member_quiet", "b");
        backlog.push(&paused(1));
        push("member_heard", "b");
        backlog.push(&paused(2));
        backlog.close();
        backlog.learn_names(["m2"]);
        let (of_m2, unknown) = (crate::backlog::origin("m2", 0), 1 << 50);
        for (mut last, mut cursor, expected) in [
            (100, None, "101 paused, 102 paused"),
            (
                100,
                Some(backlog.cursor(Some(100))),
                "100 member_quiet, 101 paused, 101 member_heard, 102 paused",
            ),
            (102, Some(backlog.cursor(Some(102))), "102 member_quiet"),
            (102, Some(backlog.cursor(None)), "102 member_quiet"),
            (of_m2, Some(backlog.cursor(Some(of_m2))), "102 lagged, 102 member_quiet"),
            (
                unknown,
                Some(backlog.cursor(Some(unknown))),
                "100 lagged, 100 member_quiet, 101 paused, 102 paused",
            ),
        ] {
            let mut seen = Vec::new();
            while let Some(entry) = backlog.next(last, cursor.as_mut()).await {
                last = entry.id;
                seen.push(format!("{last} {}", entry.name));
            }
            assert_eq!(seen.join(", "), expected);
        }
    }
}
