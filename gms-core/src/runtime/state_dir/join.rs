//! Keeps a copy of a state directory out of the cluster that it came from.
//!
//! The stored list of voters wins over `--join`. So a cloned disk would lead a new site's hosts into
//! production, whatever their settings say. The directory therefore remembers the `--join` of its last
//! start, and a member refuses one that has nothing in common with that or with the stored voters.
//!
//! An unchanged `--join` always passes, because `gms seeds set` may have moved all votes since.

use std::io;
use std::net::SocketAddr;
use std::path::Path;

use gms_text::durable;

use crate::seeds::{SeedList, SeedName, names};

use super::strangers;

/// Refuses a `join` that is foreign to the stored `voters` and to `file`, and stores any other there.
///
/// `resolve` returns the addresses of those names that have one.
//= docs/protocol.md#st-26
pub(super) fn check(
    file: &Path,
    voters: Option<&SeedList>,
    join: &SeedList,
    resolve: impl Fn(&[SeedName]) -> Vec<SocketAddr>,
) -> io::Result<()> {
    let text = gms_text::read_plain(file, gms_text::limits::STATE).ok();
    let last = text.and_then(|text| parse(&text));
    if let Some(last) = &last {
        if join.is_empty() || last == join.names() {
            return Ok(());
        }
        if let Some(voters) = voters {
            compare(voters, last, join, resolve).map_err(io::Error::other)?;
        }
    }
    // If this fails, the next start checks less. The other writes report a failing disk.
    let _ = strangers::set_aside(file, |text| parse(text).is_some())
        .and_then(|()| durable::replace(file, format!("join {join}\n")));
    Ok(())
}

fn parse(text: &str) -> Option<Vec<SeedName>> {
    gms_text::list(text.strip_prefix("join ")?).map(|name| SeedName::parse(name).ok()).collect()
}

/// Says why `join` does not belong to a directory with these `voters` and this `last` one.
fn compare(
    voters: &SeedList,
    last: &[SeedName],
    join: &SeedList,
    resolve: impl Fn(&[SeedName]) -> Vec<SocketAddr>,
) -> Result<(), String> {
    let known = [voters.names(), last].concat();
    if join.names().iter().any(|name| known.contains(name)) {
        return Ok(());
    }
    let (known, found) = (resolve(&known), resolve(join.names()));
    if found.iter().any(|addr| known.contains(addr)) {
        return Ok(());
    }
    let what = format!("it is from a cluster with the voters {voters}");
    // That name may well be a voter's, so the operator must not be told to delete anything.
    if found.len() < join.len() {
        return Err(format!(
            "{what}, and a new name in --join does not resolve: correct {join} or DNS, or put one of those voters into --join"
        ));
    }
    let restore = if last.is_empty() { "leave it out".into() } else { format!("restore {}", names(last)) };
    Err(format!(
        "{what}, and --join names none of them: to stay in that cluster, put one of them into --join, or {restore}; \
         to join another cluster, empty this directory"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn list(text: &str) -> SeedList {
        SeedList::new(gms_text::list(text).map(|name| SeedName::parse(name).unwrap())).unwrap()
    }

    /// Starts with each `--join` in turn, in a directory whose voters are 1, 2 and 3. Returns the last result.
    fn start(joins: &[&str]) -> Result<(), String> {
        let (dir, voters) = (tempfile::tempdir().unwrap(), list("10.0.0.1:1,10.0.0.2:1,10.0.0.3:1"));
        let dns = |name: &SeedName| {
            name.address().or_else(|| (name.as_str() == "two:1").then(|| ([10, 0, 0, 2], 1).into()))
        };
        let resolve = |names: &[SeedName]| names.iter().filter_map(dns).collect();
        let start = |join: &&str| check(&dir.path().join("join"), Some(&voters), &list(join), resolve);
        joins.iter().try_for_each(start).map_err(|error| error.to_string())
    }

    #[test]
    //= docs/protocol.md#st-26
    fn only_a_foreign_join_is_refused() {
        let (old, foreign) = ("10.0.0.5:1,10.0.0.6:1", "10.0.0.7:1,10.0.0.8:1");
        for fitting in [old, "", "10.0.0.6:1,10.0.0.7:1", "10.0.0.3:1", "two:1,typo:1"] {
            assert_eq!(start(&[old, fitting]), Ok(()), "{fitting}");
        }
        assert_eq!(start(&[foreign]), Ok(()), "releases before 0.2.0 have stored no --join");
        for joins in [&[old, foreign][..], &[old, "", foreign], &["", foreign]] {
            assert!(start(joins).unwrap_err().contains("empty this directory"), "{joins:?}");
        }
    }

    #[test]
    fn an_unknown_name_never_costs_the_directory() {
        let error = start(&["10.0.0.1:1", "typo:1"]).unwrap_err();
        assert!(error.contains("does not resolve") && !error.contains("empty"), "{error}");
    }
}
