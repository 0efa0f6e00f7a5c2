//! Serde helpers for values that a scenario file may write in several ways.
//!
//! These include numbers, lists and ranges of hosts, and random seeds too large for a TOML integer.

use std::fmt;
use std::ops::RangeInclusive;

use serde::de::{Deserialize, Deserializer, Error, SeqAccess, Visitor};

use crate::network::{HOSTS_MAX, Host};

/// A number, with or without a fraction.
pub(super) fn number<'de, D: Deserializer<'de>>(from: D) -> Result<f64, D::Error> {
    struct Number;

    impl Visitor<'_> for Number {
        type Value = f64;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a number")
        }

        fn visit_f64<E: Error>(self, value: f64) -> Result<f64, E> {
            Ok(value)
        }

        fn visit_i64<E: Error>(self, value: i64) -> Result<f64, E> {
            Ok(value as f64)
        }
    }

    from.deserialize_any(Number)
}

/// Hosts: `3`, `[3, 4, 8]`, `"3-5"`, `["3-5", 8]`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Hosts(pub(super) Vec<Host>);

impl<'de> Deserialize<'de> for Hosts {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_any(HostsVisitor)
    }
}

struct HostsVisitor;

impl<'de> Visitor<'de> for HostsVisitor {
    type Value = Hosts;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("hosts such as [3, 4] or \"3-5\"")
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<Hosts, E> {
        let host = usize::try_from(value).ok().filter(|host| *host < HOSTS_MAX);
        host.map(|host| Hosts(vec![host])).ok_or_else(|| out_of_range(&value))
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Hosts, E> {
        Ok(Hosts(ranges::<E>(text)?.into_iter().flatten().collect()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<Hosts, A::Error> {
        let mut hosts = Vec::new();
        while let Some(Hosts(more)) = list.next_element()? {
            hosts.extend(more);
        }
        Ok(Hosts(hosts))
    }
}

/// Parses `3-5, 8`.
pub(super) fn ranges<E: Error>(text: &str) -> Result<Vec<RangeInclusive<Host>>, E> {
    let wrong = || E::custom(format!("{text:?} names no hosts: write them like \"3-5, 8\""));
    // Spaces around a dash don't separate.
    let tight = text.split('-').map(str::trim).collect::<Vec<_>>().join("-");
    let mut ranges = Vec::new();
    for part in gms_text::list(&tight) {
        let (first, last) = part.split_once('-').unwrap_or((part, part));
        let (Ok(first), Ok(last)) = (first.parse::<Host>(), last.parse::<Host>()) else {
            return Err(wrong());
        };
        if last >= HOSTS_MAX {
            return Err(out_of_range(&last));
        }
        if first > last {
            return Err(E::custom(format!("{part:?} begins after its end: write the lower host first")));
        }
        ranges.push(first..=last);
    }
    if ranges.is_empty() { Err(wrong()) } else { Ok(ranges) }
}

fn out_of_range<E: Error>(value: &dyn fmt::Display) -> E {
    E::custom(format!("host {value} is out of range: hosts are 0 to {}", HOSTS_MAX - 1))
}

/// A list of hosts, written as [`Hosts`].
pub(super) fn hosts<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<Host>, D::Error> {
    Hosts::deserialize(from).map(|Hosts(hosts)| hosts)
}

/// Groups of hosts, each as [`Hosts`].
pub(super) fn groups<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<Vec<Host>>, D::Error> {
    let groups = Vec::<Hosts>::deserialize(from)?;
    Ok(groups.into_iter().map(|Hosts(hosts)| hosts).collect())
}

/// A list of hosts for each host, such as `4 = [0, 1]`. TOML keys are strings, so they need
/// parsing.
pub(super) mod lists {
    use std::collections::BTreeMap;

    use serde::{Deserialize, Deserializer, Serialize, Serializer, de::Error as _};

    use super::{Host, Hosts};

    pub(in super::super) fn serialize<S: Serializer>(
        lists: &BTreeMap<Host, Vec<Host>>,
        to: S,
    ) -> Result<S::Ok, S::Error> {
        let named: BTreeMap<String, &Vec<Host>> =
            lists.iter().map(|(host, list)| (host.to_string(), list)).collect();
        named.serialize(to)
    }

    pub(in super::super) fn deserialize<'de, D: Deserializer<'de>>(
        from: D,
    ) -> Result<BTreeMap<Host, Vec<Host>>, D::Error> {
        let named = BTreeMap::<String, Hosts>::deserialize(from)?;
        let list = |(host, Hosts(list)): (String, Hosts)| {
            let parsed =
                host.parse().map_err(|_| D::Error::custom(format!("{host:?} is no host: write a number")));
            parsed.map(|host: Host| (host, list))
        };
        named.into_iter().map(list).collect()
    }
}

/// A random seed has 64 bits, but TOML's integers are signed. Larger seeds are written as strings.
pub(super) mod seed {
    use serde::{Deserialize, Deserializer, Serializer, de::Error as _};

    pub(in super::super) fn serialize<S: Serializer>(seed: &u64, to: S) -> Result<S::Ok, S::Error> {
        match i64::try_from(*seed) {
            Ok(seed) => to.serialize_i64(seed),
            Err(_) => to.serialize_str(&seed.to_string()),
        }
    }

    pub(in super::super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<u64, D::Error> {
        #[derive(Deserialize)]
        #[serde(untagged, expecting = "a seed is a number from 0 up")]
        enum Seed {
            Number(u64),
            Text(String),
        }
        match Seed::deserialize(from)? {
            Seed::Number(seed) => Ok(seed),
            Seed::Text(text) => {
                text.parse().map_err(|_| D::Error::custom(format!("{text:?} is no seed: write a number")))
            }
        }
    }
}

/// The heartbeat recipients, spelled as for `gms run`.
pub(super) mod recipients {
    use gms_core::config::HeartbeatRecipients;
    use serde::{Deserialize, Deserializer, Serializer};

    /// A number of predecessors, or a name.
    #[derive(Deserialize)]
    #[serde(untagged, expecting = "heartbeat_recipients is auto, all, or a number of predecessors")]
    enum Recipients {
        Number(u16),
        Named(Name),
    }

    #[derive(Deserialize)]
    #[serde(rename_all = "kebab-case")]
    enum Name {
        Auto,
        All,
    }

    #[expect(clippy::ref_option, reason = "the signature that serde wants")]
    pub(in super::super) fn serialize<S: Serializer>(
        recipients: &Option<HeartbeatRecipients>,
        to: S,
    ) -> Result<S::Ok, S::Error> {
        match recipients {
            None => to.serialize_none(),
            Some(HeartbeatRecipients::Predecessors(n)) => to.serialize_u16(*n),
            Some(named) => to.collect_str(named),
        }
    }

    pub(in super::super) fn deserialize<'de, D: Deserializer<'de>>(
        from: D,
    ) -> Result<Option<HeartbeatRecipients>, D::Error> {
        Ok(Some(match Recipients::deserialize(from)? {
            Recipients::Named(Name::Auto) => HeartbeatRecipients::Auto,
            Recipients::Named(Name::All) => HeartbeatRecipients::All,
            Recipients::Number(n) => HeartbeatRecipients::Predecessors(n),
        }))
    }
}
