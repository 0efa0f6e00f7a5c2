//! What a problem concerns. Rules compare subjects to find the problems that share a cause.
//!
//! JSON has a subject as the list of words in `about`, whose meaning depends on the code. Members of other
//! releases read that list, so its order stays.

use std::fmt;

use gms_core::roles::CRONTAB_PREFIX;

use super::codes::Code;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Subject {
    /// Nothing that a rule needs to know.
    Unnamed,
    Member(String),
    /// Two members or more.
    Members(Vec<String>),
    /// A voter's fixed address. Replicas have none, so there it is the voter's name.
    Seed(String),
    Service(String),
    Link(Link),
    /// A CA, by the subject of its certificate.
    Authority(String),
    /// A wrong line in some crontab.
    Crontab,
}

/// The way between two members.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Link {
    pub(crate) ends: [String; 2],
    /// The protocol that fails, if the other one works.
    pub(crate) protocol: Option<Protocol>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Protocol {
    Tcp,
    Udp,
}

impl Subject {
    pub(crate) fn member(name: &str) -> Self {
        Self::Member(name.into())
    }

    pub(crate) fn members(names: &[String]) -> Self {
        match names {
            [] => Self::Unnamed,
            [name] => Self::member(name),
            _ => Self::Members(names.to_vec()),
        }
    }

    pub(crate) fn link(one: &str, other: &str, protocol: Option<Protocol>) -> Self {
        Self::Link(Link { ends: [one.into(), other.into()], protocol })
    }

    pub(super) fn read(code: Code, about: &[String]) -> Self {
        match (code, about) {
            (Code::LinkBroken | Code::PacketLoss | Code::OneChannel, [one, other, rest @ ..]) => {
                Self::link(one, other, rest.first().and_then(|word| Protocol::read(word)))
            }
            (Code::SeedMissing | Code::SeedMisfit, [seed]) => Self::Seed(seed.clone()),
            (Code::ServiceDrained | Code::ServiceFailing | Code::ServiceMissing, [service]) => {
                Self::Service(service.clone())
            }
            (Code::AuthorityExpiring, [authority]) => Self::Authority(authority.clone()),
            (Code::JobOwnerless, [word]) if word == CRONTAB_PREFIX => Self::Crontab,
            (_, names) => Self::members(names),
        }
    }

    pub(super) fn words(&self) -> Vec<String> {
        match self {
            Self::Unnamed => Vec::new(),
            Self::Member(name) | Self::Seed(name) | Self::Service(name) | Self::Authority(name) => {
                vec![name.clone()]
            }
            Self::Members(names) => names.clone(),
            Self::Link(Link { ends, protocol }) => {
                ends.iter().cloned().chain(protocol.map(|it| it.to_string())).collect()
            }
            Self::Crontab => vec![CRONTAB_PREFIX.into()],
        }
    }
}

impl Protocol {
    pub(crate) const ALL: [Self; 2] = [Self::Tcp, Self::Udp];

    fn read(word: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|it| it.to_string() == word)
    }
}

impl fmt::Display for Protocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Tcp => "TCP",
            Self::Udp => "UDP",
        })
    }
}
