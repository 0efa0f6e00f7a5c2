//! What a service's checks say, and how a member publishes that.
//!
//! A named service has one letter for it. The short form has tags, and so has the entry of a named service. Followers of
//! every release read any letter that they don't know as a failure. So each cause of a failure has a letter of its own.

use super::{Member, Tag};

/// The tag in which a member publishes the result of its health check: `passing` or `failing`.
pub const HEALTH_TAG: &str = "gms.health";
/// Marks a `failing` that only stands for a missing first result. It is a tag of its own, because
/// 0.2.0 reads it so.
pub(crate) const UNCHECKED_TAG: &str = "gms.unchecked";
/// Gives a `failing` its [`FailureCause`].
pub(crate) const CAUSE_TAG: &str = "gms.cause";
/// All tags in which a result travels. Those after the first only explain it.
pub const RESULT_TAGS: [&str; 3] = [HEALTH_TAG, UNCHECKED_TAG, CAUSE_TAG];

/// What a service's checks say. A service without any passes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CheckResult {
    /// All pass.
    Passing,
    /// One has no result yet.
    Unchecked,
    /// One fails. Without a cause, it is the service's own.
    Failing(Option<FailureCause>),
}

/// Why a service fails, whatever its own check would say.
#[derive(Clone, Copy, PartialEq, Eq, Debug, strum::IntoStaticStr, strum::EnumString)]
#[strum(serialize_all = "snake_case")]
pub enum FailureCause {
    /// Nothing listens on its port.
    Closed,
    /// Its port is open only on 127.0.0.1.
    Loopback,
    /// Its port is open only on ::1.
    Ipv6Loopback,
    /// Its port is open only for the other version of IP.
    OtherFamily,
    /// The check of its host fails.
    Host,
}

/// The letter of each result of a service's own checks.
const LETTERS: [(u8, CheckResult); 7] = [
    (b'p', CheckResult::Passing),
    (b'u', CheckResult::Unchecked),
    (b'f', CheckResult::Failing(None)),
    (b'c', CheckResult::Failing(Some(FailureCause::Closed))),
    (b'l', CheckResult::Failing(Some(FailureCause::Loopback))),
    (b'm', CheckResult::Failing(Some(FailureCause::Ipv6Loopback))),
    (b'o', CheckResult::Failing(Some(FailureCause::OtherFamily))),
];
/// These replace a `p` while the host's check stands against the service. So the service's own result is not lost.
const HOST_UNCHECKED: u8 = b'w';
const HOST_FAILS: u8 = b'h';

impl CheckResult {
    #[cfg(feature = "runtime")]
    pub(crate) const fn of(passes: bool) -> Self {
        if passes { Self::Passing } else { Self::Failing(None) }
    }

    /// Reads the tags of a member, or of an entry.
    pub(crate) fn in_tags(tags: &[Tag]) -> Self {
        let tag = |wanted| tags.iter().rfind(|(key, _)| key == wanted).map(|(_, value)| value.as_str());
        match tag(HEALTH_TAG) {
            Some("failing") if tag(UNCHECKED_TAG).is_some() => Self::Unchecked,
            Some("failing") => Self::Failing(tag(CAUSE_TAG).and_then(|word| word.parse().ok())),
            _ => Self::Passing,
        }
    }

    /// Returns the tags that say this. The first is enough for followers, and the second explains it.
    pub fn tags(self) -> Vec<Tag> {
        let health = if self == Self::Passing { "passing" } else { "failing" };
        let detail = match self {
            Self::Passing | Self::Failing(None) => None,
            Self::Unchecked => Some((UNCHECKED_TAG, "true")),
            Self::Failing(Some(cause)) => Some((CAUSE_TAG, cause.into())),
        };
        let tags = std::iter::once((HEALTH_TAG, health)).chain(detail);
        tags.map(|(key, value)| (key.into(), value.into())).collect()
    }

    /// Returns the letter of a service with this result of its own, on a host with the result `host`.
    pub(super) fn letter(self, host: Self) -> u8 {
        match (self, host) {
            (Self::Passing, Self::Unchecked) => HOST_UNCHECKED,
            (Self::Passing, Self::Failing(_)) => HOST_FAILS,
            _ => LETTERS.iter().find(|(_, result)| *result == self).map_or(b'f', |(letter, _)| *letter),
        }
    }

    /// Returns the service's own result, and the one that counts.
    pub(super) fn of_letter(letter: u8) -> (Self, Self) {
        let known = LETTERS.iter().find(|(it, _)| *it == letter);
        let own = known.map_or(Self::Failing(None), |(_, result)| *result);
        match letter {
            HOST_UNCHECKED => (Self::Passing, Self::Unchecked),
            HOST_FAILS => (Self::Passing, Self::Failing(Some(FailureCause::Host))),
            _ => (own, own),
        }
    }
}

impl FailureCause {
    /// Says this of the service at `address`, in a user's words.
    pub fn words(self, address: Option<std::net::SocketAddr>) -> String {
        let place = address.map_or_else(|| "its port".into(), |address| address.to_string());
        let other_family = if address.is_some_and(|it| it.is_ipv6()) { "IPv4" } else { "IPv6" };
        match self {
            Self::Closed => format!("nothing listens on {place}"),
            Self::Loopback => format!("it listens only on 127.0.0.1, and not on {place}"),
            Self::Ipv6Loopback => format!("it listens only on ::1, and not on {place}"),
            Self::OtherFamily => format!("it listens only over {other_family}, and not on {place}"),
            Self::Host => "the health check of its host fails".into(),
        }
    }
}

/// Says why the service of a member or an entry fails, unless that is just its own check.
pub fn failure_cause(entry: &Member) -> Option<String> {
    let CheckResult::Failing(cause) = CheckResult::in_tags(&entry.tags) else { return None };
    Some(cause?.words(entry.service_addr()))
}

/// The same, but only if its port is closed.
pub fn closed_port(entry: &Member) -> Option<String> {
    failure_cause(entry).filter(|_| entry.tag(CAUSE_TAG) != Some(FailureCause::Host.into()))
}
