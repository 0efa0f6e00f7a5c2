//! Tags as text, for flags, files and filters, so that a tag means the same wherever it enters.
//!
//! In a list such as `service=web,port=8080`, a comma ends a tag and the first `=` ends its key. There are no
//! escapes. Other entrances take a key and a value, so they [`check`] that a list would not read those as something
//! else. A peer's record is not checked, so it may have any tags.
//!
//! Errors are sentences that name the tag.

use std::collections::{BTreeMap, BTreeSet};

use super::Tag;
use super::services::{SERVICE_TAG, named_services, service_in};

/// How many keys or values a sentence names.
const NAMED_MAX: usize = 12;
/// Begins the keys that GMS sets itself.
const OWN_PREFIX: &str = "gms.";

/// Parses one `KEY=VALUE`, in which a comma separates nothing.
///
/// # Errors
///
/// The key is missing.
pub fn parse_one(text: &str) -> Result<Tag, String> {
    match text.split_once('=') {
        Some((key, value)) if !key.is_empty() => Ok((key.to_owned(), value.to_owned())),
        _ => Err(format!("{text:?} is not a tag: write it as KEY=VALUE, such as zone=eu-1")),
    }
}

fn parse_list(text: &str) -> Result<Vec<Tag>, String> {
    text.split(',').map(str::trim_start).filter(|item| !item.is_empty()).map(parse_one).collect()
}

/// Parses the tags that a member is to have.
///
/// # Errors
///
/// An item is no tag, or the list may be meant as one tag, like `owner=cn=ops,ou=it`.
pub fn parse_setting(text: &str) -> Result<Vec<Tag>, String> {
    let tags = parse_list(text)?;
    match tags.iter().rev().skip(1).find(|(_, value)| value.contains('=')) {
        Some((key, value)) => Err(format!(
            "the value of {key} would end after {value:?}, because a comma ends a tag: if that is meant, put this tag \
             last or give it by itself; otherwise choose another sign than the comma"
        )),
        None => Ok(tags),
    }
}

/// Parses the tags that a member must have to be selected. An empty text selects all.
///
/// # Errors
///
/// An item is empty or no tag, or a key has two values.
pub fn parse_filter(text: &str) -> Result<Vec<Tag>, String> {
    // An empty item often comes from an unset variable, and skipping it would select more members.
    let tags = text.split_terminator(',').map(|item| parse_one(item.trim_start()));
    let tags = tags.collect::<Result<Vec<_>, _>>()?;
    check(&tags).map(|()| tags)
}

/// Refuses tags that a list would read as others, and a key with two values.
///
/// # Errors
///
/// Names the first such tag.
pub fn check(tags: &[Tag]) -> Result<(), String> {
    let mut values = BTreeMap::new();
    for tag @ (key, value) in tags {
        // A list refuses some values, such as `1,2`. That misleads nobody, so they may stay.
        if parse_list(&format!("{key}={value}")).is_ok_and(|read| read != std::slice::from_ref(tag)) {
            return Err(format!(
                "the tag {key:?} with the value {value:?} would be something else in --tag and in filters, where a \
                 comma ends a tag and the first = ends its key: give each tag by itself, or choose other signs"
            ));
        }
        if let Some(earlier) = values.insert(key, value).filter(|earlier| *earlier != value) {
            return Err(format!(
                "the tag {key} has the values {earlier:?} and {value:?}, but a member has one for each key: leave one out"
            ));
        }
    }
    Ok(())
}

/// Says what there is instead, for a `filter` that selects no member. `members` has the tags of each.
///
/// Returns `None` for an empty filter.
pub fn explain_no_match(filter: &[Tag], members: impl Iterator<Item = impl AsRef<[Tag]>>) -> Option<String> {
    let mut values_of: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for (key, value) in members.flat_map(|tags| seen_by(filter, tags.as_ref())) {
        values_of.entry(key).or_default().insert(value);
    }
    let is_absent = |(key, value): &&Tag| !values_of.get(key).is_some_and(|all| all.contains(value));
    let Some((key, value)) = filter.iter().find(is_absent) else {
        let all: Vec<_> = filter.iter().map(|(key, value)| format!("{key}={value}")).collect();
        return (!all.is_empty()).then(|| format!("no member has all of the tags {}", all.join(",")));
    };
    let keys: Vec<&str> =
        values_of.keys().map(String::as_str).filter(|key| !key.starts_with(OWN_PREFIX)).collect();
    let instead = match values_of.get(key) {
        Some(values) => {
            format!("the values of {key} are {}", few(&Vec::from_iter(values.iter().map(String::as_str))))
        }
        None if keys.is_empty() => "give members tags with --tag".into(),
        None => format!("the keys are {}", few(&keys)),
    };
    Some(format!("no member has the tag {key}={value}: {instead}"))
}

/// Returns the tags that a filter could find in a member with these `tags`.
fn seen_by(filter: &[Tag], tags: &[Tag]) -> Vec<Tag> {
    let mut all = tags.to_vec();
    for service in named_services(tags) {
        if service_in(filter) == Some(service.name()) {
            all.extend(service.entry_tags(tags));
        } else {
            all.push((SERVICE_TAG.into(), service.name().into()));
        }
    }
    all
}

fn few(all: &[&str]) -> String {
    match all.split_at_checked(NAMED_MAX) {
        Some((first, rest)) if !rest.is_empty() => format!("{} and {} more", first.join(", "), rest.len()),
        _ => all.join(", "),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_list_that_may_be_one_tag_sets_nothing() {
        for (text, count) in [
            ("service=web,port=8080", Some(2)),
            ("a=1,, b=x y,", Some(2)),
            ("zone=a,token=abc==", Some(2)),
            ("owner=cn=ops,", Some(1)),
            ("owner=cn=ops,ou=it", None),
            ("shards=1,2", None),
        ] {
            assert_eq!(parse_setting(text).ok().map(|tags| tags.len()), count, "{text}");
        }
    }

    #[test]
    fn a_filter_has_no_gaps_and_no_contradictions() {
        for (text, count) in
            [("", Some(0)), ("a=b=c, d=1,", Some(2)), (",", None), ("a=1,,b=2", None), ("a=1,a=2", None)]
        {
            assert_eq!(parse_filter(text).ok().map(|tags| tags.len()), count, "{text}");
        }
    }

    #[test]
    fn a_filter_without_a_match_is_told_what_there_is() {
        let members = ["service=web,zone=a", "gms.services=db:5432:p-"].map(|it| parse_setting(it).unwrap());
        for (filter, said) in [
            ("zone=a,service=wbe", "no member has the tag service=wbe: the values of service are db, web"),
            ("service=db,port=1", "no member has the tag port=1: the values of port are 5432"),
            ("role=web", "no member has the tag role=web: the keys are service, zone"),
            ("zone=a,service=db", "no member has all of the tags zone=a,service=db"),
        ] {
            assert_eq!(explain_no_match(&parse_filter(filter).unwrap(), members.iter()).unwrap(), said);
        }
    }

    proptest! {
        #[test]
        fn a_tag_that_passes_is_itself_or_refused_in_every_list(key in "[a,= ]{1,4}", value in "[a,= ]{0,5}") {
            let text = format!("{key}={value}");
            let tags = vec![(key, value)];
            if check(&tags).is_ok() {
                for read in [parse_setting(&text), parse_filter(&text)].into_iter().flatten() {
                    prop_assert_eq!(&read, &tags);
                }
            }
        }
    }
}
