//! Tags as text, for flags, files and filters.
//!
//! A value may be any text. In a list such as `service=web,port=8080`, a comma ends a tag and the first `=` ends
//! its key. There are no escapes, so a value with a comma needs an entrance that takes one tag at a time.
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

/// Parses the tags that a member is to have.
///
/// # Errors
///
/// An item is no tag, or the list may be meant as one tag, like `owner=cn=ops,ou=it`.
pub fn parse_setting(text: &str) -> Result<Vec<Tag>, String> {
    let items = text.split(',').map(str::trim_start).filter(|item| !item.is_empty());
    let tags = items.map(parse_one).collect::<Result<Vec<_>, _>>()?;
    // A value that is a tag itself may begin a list of its own, and a key with a quote may be the rest of JSON.
    match tags.array_windows().find(|[(_, value), (next_key, _)]| is_tag(value) || next_key.contains('"')) {
        Some([(key, value), _]) => Err(format!(
            "the value of {key} would end after {value:?}, because a comma ends a tag: if that is meant, put this tag \
             last or give it by itself; otherwise set it with gms tag set, or choose another sign than the comma"
        )),
        None => Ok(tags),
    }
}

/// Whether the text is a word, an `=` and a value. The padding of base64 is no value.
fn is_tag(text: &str) -> bool {
    let Some((key, value)) = text.split_once('=') else { return false };
    let is_word = key.starts_with(char::is_alphabetic) && key.chars().all(char::is_alphanumeric);
    is_word && value.chars().any(|c| c != '=')
}

/// Writes the list that [`parse_filter`] reads as these tags.
///
/// # Errors
///
/// No list means these tags, or a key has two values.
pub fn write_filter(tags: &[Tag]) -> Result<String, String> {
    check(tags)?;
    let list = tags.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(",");
    if parse_filter(&list).is_ok_and(|read| read == tags) {
        return Ok(list);
    }
    Err(format!(
        "the filter {list:?} would find other tags, because a comma ends a tag and the first = ends its key"
    ))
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

/// Refuses a key with two values.
///
/// # Errors
///
/// Names the first such key.
pub fn check(tags: &[Tag]) -> Result<(), String> {
    let mut values = BTreeMap::new();
    for (key, value) in tags {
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
            ("wgkey=AAAA=,token=BB==,zone=a", Some(3)),
            ("url=/x?y=1,needs=>=1.2,flag=--level=2,zone=a", Some(4)),
            ("owner=cn=ops,", Some(1)),
            (r#"json={"a":1,"url":"/x?y=1"}"#, None),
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
        fn a_written_filter_is_read_as_its_tags(key in "[a,= ]{1,4}", value in "[a,= ]{0,5}") {
            let tags = vec![(key, value)];
            prop_assert!(check(&tags).is_ok());
            if let Ok(list) = write_filter(&tags) {
                prop_assert_eq!(parse_filter(&list), Ok(tags));
            }
        }
    }
}
