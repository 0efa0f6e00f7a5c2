//! Flags that take lists.
//!
//! clap splits at one character only, and makes one value of each argument. So a parser in `values`
//! checks the items and joins them with commas, and [`split`] takes them apart after parsing.

use std::collections::BTreeSet;
use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use gms_core::member::{SERVICE_TAG, tags};
use gms_text::{excerpt, list};

use super::{CertsArgs, CertsCommand, Command, RunArgs, SeedsArgs, SeedsCommand, TagArgs, TagCommand};
use crate::exit::Failure;

/// Gives each item of each list a value of its own. Returns warnings about lists that stay whole.
pub(super) fn split(command: &mut Command) -> Vec<String> {
    if let Some(run) = command.member_mut() {
        return split_member(run);
    }
    match command {
        Command::Members(args) => {
            args.tag = args.tag_lists.iter().flat_map(|text| tags::parse_filter(text)).flatten().collect();
            let doubts = doubtful_filter(&args.tag);
            // Last, because a pool's last tag of this key names its service.
            args.tag.extend(args.service.clone().flatten().map(|name| (SERVICE_TAG.into(), name)));
            args.serving = args.service.is_some();
            return doubts;
        }
        Command::Bootstrap(args) => flatten(&mut args.lost),
        Command::Recover(args) => flatten(&mut args.lost),
        Command::Seeds(SeedsArgs {
            command: Some(SeedsCommand::Add(args) | SeedsCommand::Remove(args)),
            ..
        }) => flatten(&mut args.confirm),
        Command::Seeds(SeedsArgs { command: Some(SeedsCommand::Set(args)), .. }) => {
            flatten(&mut args.seeds);
            flatten(&mut args.confirm);
        }
        Command::Certs(CertsArgs { what: CertsCommand::Member { hosts, .. } }) => flatten(hosts),
        Command::Tag(TagArgs { command: TagCommand::Set { tags, .. } }) => {
            return doubtful_tags(tags, "give each its own argument");
        }
        Command::Tag(TagArgs { command: TagCommand::Remove { keys, .. } }) => {
            let joined = keys.iter().filter(|key| list(key).ne([key.as_str()]));
            return joined
                .map(|key| format!("{key:?} is one key: for several, give each its own argument"))
                .chain(
                    keys.iter()
                        .filter(|key| key.contains('='))
                        .map(|key| format!("{key:?} is read as a key: leave the value out")),
                )
                .collect();
        }
        _ => {}
    }
    Vec::new()
}

/// The same for the flags of a member.
pub(crate) fn split_member(args: &mut RunArgs) -> Vec<String> {
    flatten(&mut args.join);
    let member = &mut args.member;
    member.tag = member.tag_lists.iter().flat_map(|text| tags::parse_setting(text)).flatten().collect();
    let mut warnings = doubtful_tags(&member.tag, "separate them by commas");
    let mut seen = BTreeSet::new();
    // A typing mistake here leaves a cluster with fewer seeds than its operator counts on.
    let repeated = args.join.extract_if(.., |seed| !seen.insert(seed.clone()));
    warnings.extend(repeated.map(|seed| format!("--join names {seed} twice, and it counts once")));
    warnings
}

fn flatten(lists: &mut Vec<String>) {
    *lists = lists.iter().flat_map(|text| list(text)).map(String::from).collect();
}

/// Refuses tags that contradict each other.
pub(crate) fn check_tags(given: &[(String, String)]) -> Result<(), Failure> {
    tags::check(given).map_err(|why| Failure::usage(excerpt(&why)))
}

/// A tag may contain almost any character, so GMS can only point out what looks like a mistake.
fn doubtful_tags(tags: &[(String, String)], for_several: &str) -> Vec<String> {
    let doubts = tags.iter().filter_map(|(key, value)| {
        let is_quoted = |text: &str| text.starts_with(['"', '\'']) || text.ends_with(['"', '\'']);
        Some(if list(value).skip(1).any(|item| item.contains('=')) {
            format!("the tag {key} has the value {value:?}: for several tags, {for_several}")
        } else if [key, value].iter().any(|text| text.trim() != *text || is_quoted(text)) {
            format!("the tag {key:?} with the value {value:?} keeps its spaces and quotes: write KEY=VALUE without them")
        } else {
            return None;
        })
    });
    doubts.map(|doubt| excerpt(&doubt)).collect()
}

/// The same for a filter, where users of other tools expect operators and patterns.
fn doubtful_filter(tags: &[(String, String)]) -> Vec<String> {
    let patterns = tags.iter().filter(|(key, value)| {
        key.starts_with('!')
            || key.ends_with(['!', '~', '<', '>'])
            || value.starts_with(['=', '~', '!', '^'])
            || value.contains(['*', '|'])
    });
    patterns
        .map(|(key, value)| {
            excerpt(&format!(
                "--tag has no operators or patterns, so it looks for the key {key:?} with the value {value:?}"
            ))
        })
        .chain(doubtful_tags(tags, "separate them by commas"))
        .collect()
}

/// Adds a tip if the shell has split a list, as in `--join a, b`.
pub(super) fn suggest_quotes(mut error: clap::Error, args: &[OsString]) -> clap::Error {
    const FLAGS: [&str; 7] = ["--at", "--confirm", "--host", "--join", "--log", "--lost", "--tag"];
    // Look for three arguments in a row: a list flag, its value, and the word that clap rejected.
    if error.kind() == ErrorKind::UnknownArgument
        && let Some(ContextValue::String(stray)) = error.get(ContextKind::InvalidArg)
        && !stray.starts_with('-')
        && let Some(flag) = FLAGS
            .into_iter()
            .find(|flag| args.array_windows().any(|[a, _, c]| *a == *flag && *c == stray.as_str()))
    {
        let tip = format!("write the list of {flag} with commas and no spaces, or put it in quotes");
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
    error
}
