//! Applies the filters of `gms members`, and decides which changes are worth passing on to a script.
//!
//! The hard case is `--skip-quiet`, which drops members that are late with a heartbeat. If all are, it keeps
//! the recently listed ones, so that a load balancer is not left with none. It also keeps those with a bad link,
//! if they are the majority.

use std::collections::BTreeMap;

use gms_api::Member;
use gms_api::convert::HEALTH_TAG;
use gms_api::internal::{selected_by, without_measurements};
use gms_core::Timestamp;
use gms_core::followers::{RECENT, keeps_gray};

use crate::args::MembersArgs;
use crate::commands::view::is_selected;

/// The ids that a follower has, and those that it lately had, with the time at which they dropped out.
///
/// Members become quiet one by one, so the last list alone would keep only the last of them.
#[derive(Default)]
pub(super) struct Recent(BTreeMap<String, Option<Timestamp>>);

impl Recent {
    /// Applies the filters, and remembers the result.
    pub(super) fn select(&mut self, now: Timestamp, args: &MembersArgs, members: &[Member]) -> Vec<Member> {
        // `None` marks an id of the last list. It gets a time here, and loses it again if it stays selected.
        self.0.retain(|_, until| now.since(*until.get_or_insert(now)) <= RECENT);
        let selected = select(args, members, self);
        self.0.extend(selected.iter().map(|it| (it.id.clone(), None)));
        selected
    }
}

/// Applies the filters.
pub(super) fn select(args: &MembersArgs, members: &[Member], recent: &Recent) -> Vec<Member> {
    let is_wanted = |member: &Member| {
        let fails = member.tags.get(HEALTH_TAG).is_some_and(|it| it == "failing");
        is_selected(&args.list, member) && !(args.skip_failing && fails)
    };
    let mut wanted: Vec<_> =
        members.iter().filter_map(|it| selected_by(it, &args.tag)).filter(is_wanted).collect();
    if args.skip_quiet {
        let has_bad_link = |member: &Member| member.bad_link == Some(true);
        let gray = wanted.iter().filter(|it| has_bad_link(it)).count();
        let keeps_gray = keeps_gray(gray, wanted.iter().filter(|it| it.quiet != Some(true)).count());
        let is_heard = |member: &Member| member.quiet != Some(true) || (keeps_gray && has_bad_link(member));
        let was_listed = |member: &Member| recent.0.contains_key(&member.id);
        if wanted.iter().any(is_heard) {
            wanted.retain(is_heard);
        } else if wanted.iter().any(was_listed) {
            // If all are quiet, the fault is probably near this host, and an empty list helps no request.
            wanted.retain(was_listed);
        }
    }
    wanted
}

/// Whether a follower that has `old` can do without `new`.
pub(super) fn is_same(args: &MembersArgs, old: &[Member], new: &[Member], is_stale: bool) -> bool {
    let is_same_member = |(old, new): (&Member, &Member)| {
        // In a stale list, only the early warnings are news.
        if args.program.is_empty() && !args.serving && !is_stale {
            return without_measurements(old) == without_measurements(new);
        }
        // Another watcher or coordinator is no reason to reload a balancer. The id covers name and address.
        (&old.id, &old.tags, old.drains) == (&new.id, &new.tags, new.drains)
            && (args.skip_quiet || args.serving || old.quiet == new.quiet)
    };
    old.len() == new.len() && old.iter().zip(new).all(is_same_member)
}

#[cfg(test)]
mod tests {
    use gms_api::testing::sample;
    use serde_json::json;

    use super::*;
    use crate::args::{Cli, Command};

    fn args(flags: &str) -> MembersArgs {
        let cli = Cli::from_words(["gms", "members"].into_iter().chain(flags.split(' '))).unwrap();
        let Command::Members(args) = cli.command else { panic!("members was asked for") };
        args
    }

    /// Capitals are quiet. Of the web servers a, b and c, the last fails its check.
    fn members(letters: &str) -> Vec<Member> {
        let member = |letter: char| {
            let id = letter.to_ascii_lowercase();
            let tags = match id {
                'a' | 'b' => json!({ "role": "web", "zone": id }),
                'c' => json!({ "role": "web", "gms.health": "failing" }),
                _ => json!({}),
            };
            sample(json!({ "id": id, "status": "alive", "tags": tags, "quiet": id != letter }))
        };
        letters.chars().map(member).collect()
    }

    fn selected(flags: &str, all: &str, last: &str) -> String {
        let recent = Recent(last.chars().map(|id| (id.into(), None)).collect());
        select(&args(flags), &members(all), &recent).into_iter().map(|it| it.id).collect()
    }

    #[test]
    fn a_member_must_pass_every_filter() {
        assert_eq!(selected("--tag role=web", "Abcd", ""), "abc");
        assert_eq!(selected("--tag role=web --tag zone=b", "abcd", ""), "b");
        assert_eq!(selected("--skip-failing --skip-quiet", "Abcd", ""), "bd");
        assert_eq!(selected("--tag role=web --skip-failing --skip-quiet", "cd", "c"), "");
    }

    #[test]
    fn quiet_is_a_status_within_alive() {
        assert_eq!(selected("--status quiet", "aBd", ""), "b");
        assert_eq!(selected("--status alive", "aBd", ""), "abd");
    }

    #[test]
    fn each_word_of_the_table_selects() {
        let members: Vec<Member> = [
            json!({ "id": "bad-link", "status": "alive", "quiet": true, "bad_link": true }),
            json!({ "id": "leaving", "status": "alive", "service": "leaving" }),
            json!({ "id": "unknown", "status": "unknown" }),
        ]
        .map(sample)
        .into();
        for member in &members {
            let word = crate::render::status_cell(member);
            assert_eq!(word, member.id);
            let selected = select(&args(&format!("--status {word}")), &members, &Recent::default());
            assert_eq!(selected, std::slice::from_ref(member));
        }
    }

    #[test]
    fn a_stale_list_is_filtered_as_printed() {
        let peer = json!({ "name": "peer", "status": "alive", "quiet": false, "silent_for_ms": 9000 });
        let view = sample(json!({ "state": "isolated", "stale": true, "members": [peer] }));
        let lists_peer = |flags| super::super::text(&args(flags), &view).unwrap().contains("peer");
        assert!(lists_peer("--status quiet"));
        // A script that evicts quiet members must not get all of them from a cut-off host.
        assert!(!lists_peer("--status quiet --json"));
    }

    #[test]
    fn quietness_alone_never_empties_a_list() {
        let flags = "--tag role=web --skip-quiet";
        assert_eq!(selected(flags, "ABCd", "ab"), "ab");
        assert_eq!(selected(flags, "BCd", "ab"), "b");
        assert_eq!(selected(flags, "Cd", "b"), "c");
    }

    #[test]
    fn bad_links_never_leave_a_minority() {
        for (bad, expected) in [(1, 3), (2, 2), (3, 4), (4, 4)] {
            let member =
                |n: usize| sample(json!({ "id": n.to_string(), "quiet": n < bad, "bad_link": n < bad }));
            let members: Vec<Member> = (0..4).map(member).collect();
            assert_eq!(select(&args("--skip-quiet"), &members, &Recent::default()).len(), expected, "{bad}");
        }
    }

    #[test]
    fn members_that_fall_quiet_in_turn_all_stay() {
        let (args, mut recent) = (args("--skip-quiet"), Recent::default());
        let sizes = [(0, "abcd"), (1, "abcD"), (99, "AbcD"), (100, "ABcD"), (101, "ABCD"), (999, "ABCD")]
            .map(|(second, all)| {
                recent.select(Timestamp::from_millis(second * 1000), &args, &members(all)).len()
            });
        assert_eq!(sizes, [4, 3, 2, 1, 3, 3]);
    }

    #[test]
    fn another_watcher_does_not_run_the_program() {
        let (old, mut new) = (members("a"), members("a"));
        new[0].watched_by = Some("b".into());
        assert!(is_same(&args("--watch -- true"), &old, &new, false));
        assert!(!is_same(&args("--watch"), &old, &new, false));
        new[0].tags.clear();
        assert!(!is_same(&args("--watch -- true"), &old, &new, false));
    }
}
