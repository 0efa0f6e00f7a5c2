//! Flags that take lists.
//!
//! clap splits at one character only, and makes one value of each argument. So a parser in `values`
//! checks the items and joins them with commas, and [`split`] takes them apart after parsing.

use std::collections::BTreeSet;
use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use gms_text::{excerpt, list};

use super::{CertsArgs, CertsCommand, Command, RunArgs, SeedsArgs, SeedsCommand, TagArgs, TagCommand};

/// Gives each item of each list a value of its own. Returns warnings about lists that stay whole.
pub(super) fn split(command: &mut Command) -> Vec<String> {
    if let Some(run) = command.member_mut() {
        return split_member(run);
    }
    match command {
        Command::Members(args) => return joined_tags(&args.tag, "separate them by commas"),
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
            return joined_tags(tags, "give each its own argument");
        }
        Command::Tag(TagArgs { command: TagCommand::Remove { keys, .. } }) => {
            let joined = keys.iter().filter(|key| list(key).ne([key.as_str()]));
            return joined
                .map(|key| format!("{key:?} is one key: for several, give each its own argument"))
                .collect();
        }
        _ => {}
    }
    Vec::new()
}

/// The same for the flags of a member.
pub(crate) fn split_member(args: &mut RunArgs) -> Vec<String> {
    flatten(&mut args.join);
    args.member.tag.retain(|(key, _)| !key.is_empty());
    let mut warnings = joined_tags(&args.member.tag, "separate them by commas");
    let mut seen = BTreeSet::new();
    // A typing mistake here leaves a cluster with fewer seeds than its operator counts on.
    let repeated = args.join.extract_if(.., |seed| !seen.insert(seed.clone()));
    warnings.extend(repeated.map(|seed| format!("--join names {seed} twice, and it counts once")));
    warnings
}

fn flatten(lists: &mut Vec<String>) {
    *lists = lists.iter().flat_map(|text| list(text)).map(String::from).collect();
}

/// A tag's value may contain any separator, so GMS can only point out what looks like a second tag.
fn joined_tags(tags: &[(String, String)], advice: &str) -> Vec<String> {
    let joined = tags.iter().filter(|(_, value)| list(value).skip(1).any(|item| item.contains('=')));
    joined
        .map(|(key, value)| {
            excerpt(&format!("the tag {key} has the value {value:?}: for several tags, {advice}"))
        })
        .collect()
}

/// Adds a tip if the shell has split a list, as in `--join a, b`.
pub(super) fn suggest_quotes(mut error: clap::Error, args: &[OsString]) -> clap::Error {
    const FLAGS: [&str; 7] = ["--at", "--confirm", "--host", "--join", "--log", "--lost", "--tag"];
    if error.kind() == ErrorKind::UnknownArgument
        && let Some(ContextValue::String(stray)) = error.get(ContextKind::InvalidArg)
        && !stray.starts_with('-')
        && let Some(flag) =
            FLAGS.into_iter().find(|flag| args.windows(3).any(|it| it[0] == *flag && it[2] == stray.as_str()))
    {
        let tip = format!("write the list of {flag} with commas and no spaces, or put it in quotes");
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
    error
}
