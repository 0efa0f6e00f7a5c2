//! Parses `--join`, which names either fixed seeds or the hosts at which to look for replicas.
//!
//! The prefix `any:` on the first entry chooses replicas. The hard case is `any:7790`, which has
//! always meant a seed on the host `any`, and still does.

use std::fmt;
use std::net::SocketAddr;

use super::{SeedError, SeedFlaw, SeedList, SeedName};

const PREFIX: &str = "any:";
/// One for each member of the largest cluster.
const HOSTS_MAX: usize = 1024;

/// What `--join` names.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Join {
    /// The voters. The list is empty for a member that starts a cluster of its own.
    Seeds(SeedList),
    /// Hosts that lead to replicas, sorted. There is at least one.
    Any(Vec<SeedName>),
}

/// The hosts of `--join any:`, for a message. It prints only the first, because there may be hundreds.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AnyOf {
    first: SeedName,
    has_more: bool,
}

impl AnyOf {
    /// Takes the hosts of a [`Join::Any`], of which there is at least one.
    pub(crate) fn new(hosts: &[SeedName]) -> Self {
        Self { first: hosts[0].clone(), has_more: hosts.len() > 1 }
    }
}

impl fmt::Display for AnyOf {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{PREFIX}{}{}", self.first, if self.has_more { ",…" } else { "" })
    }
}

/// Parses the entries of `--join`.
pub fn parse_join(entries: &[impl AsRef<str>]) -> Result<Join, SeedError> {
    // A list may end with a comma. An empty entry elsewhere is a mistake, such as an unset variable.
    let lists = || entries.iter().map(|list| list.as_ref().trim_end());
    let entries = || lists().flat_map(|list| list.strip_suffix(',').unwrap_or(list).split(','));
    match entries().enumerate().find(|(_, entry)| after_prefix(entry).is_some()) {
        None => {
            let names = entries().map(SeedName::parse_given).collect::<Result<Vec<_>, _>>()?;
            SeedList::new(names).map(Join::Seeds)
        }
        Some((0, _)) => {
            let parse = |entry| match after_prefix(entry) {
                Some("") => Err(SeedError::NoHost),
                host => SeedName::parse_given(host.unwrap_or(entry)),
            };
            let mut hosts = entries().map(parse).collect::<Result<Vec<_>, _>>()?;
            hosts.sort_unstable();
            hosts.dedup();
            if hosts.len() > HOSTS_MAX {
                Err(SeedError::TooManyHosts(hosts.len()))
            } else {
                Ok(Join::Any(hosts))
            }
        }
        Some((_, late)) => Err(SeedError::LatePrefix(late.into())),
    }
}

fn after_prefix(entry: &str) -> Option<&str> {
    let (prefix, rest) = entry.trim().split_at_checked(PREFIX.len())?;
    let is_port = rest.parse::<u64>().is_ok();
    (prefix.eq_ignore_ascii_case(PREFIX) && !is_port).then_some(rest)
}

impl SeedName {
    /// Parses a name from the settings, which must lead to a host.
    ///
    /// [`SeedName::parse`] is more lenient, because it also reads the lists that earlier releases have stored or sent.
    pub(crate) fn parse_given(text: &str) -> Result<Self, SeedError> {
        let name = Self::parse(text)?;
        let why = match name.address() {
            Some(SocketAddr::V6(addr)) if addr.ip().is_unicast_link_local() => SeedFlaw::LinkLocal,
            _ if name.is_personal() => SeedFlaw::Personal,
            _ => return Ok(name),
        };
        Err(SeedError::Malformed { seed: text.into(), why })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::name;

    #[test]
    fn one_entry_may_be_a_list() {
        for list in ["a,b:1", "a, b:1,\n"] {
            assert_eq!(parse_join(&[list]), parse_join(&["a", "b:1"]));
        }
        assert!(parse_join(&["a,,b"]).is_err() && parse_join(&[""]).is_err() && parse_join(&[","]).is_err());
    }

    #[test]
    fn a_link_local_address_is_refused_only_in_the_settings() {
        for seed in ["fe80::1", "[FE80::1]:7791", "[fe80::1%2]:7790", "fe80::1%eth0", "febf::1"] {
            let refusal = Err(SeedError::Malformed { seed: seed.into(), why: SeedFlaw::LinkLocal });
            assert_eq!(parse_join(&["a", seed]), refusal);
            assert_eq!(parse_join(&[format!("any:{seed}")]), refusal);
        }
        assert!(parse_join(&["fd00::1", "169.254.0.1"]).is_ok());
        assert!(name("fe80::1").is_plausible(), "a stored list may have one");
    }

    #[test]
    fn a_message_names_the_first_host() {
        assert_eq!(AnyOf::new(&[name("a")]).to_string(), "any:a:7790");
        assert_eq!(AnyOf::new(&[name("a"), name("b")]).to_string(), "any:a:7790,…");
    }

    #[test]
    fn the_first_prefix_covers_all_hosts() {
        for entries in [&["any:a", "b:1"][..], &["any:b:1", "any:a", "a"], &[" ANY:a, b:1"]] {
            assert_eq!(parse_join(entries), Ok(Join::Any(vec![name("a"), name("b:1")])));
        }
        assert_eq!(parse_join(&["any:7790"]), SeedList::new([name("any")]).map(Join::Seeds));
        let many: Vec<_> = (0..=HOSTS_MAX).map(|n| format!("any:h{n}")).collect();
        assert!(parse_join(&many[1..]).is_ok());
        assert_eq!(parse_join(&many), Err(SeedError::TooManyHosts(1025)));
    }
}
