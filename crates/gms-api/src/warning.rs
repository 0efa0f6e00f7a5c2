//! A problem or a note: a code, a subject, and two sentences for people.
//!
//! JSON spells the code and the subject as strings, so that those of a newer release pass through. This crate
//! decides nothing by those strings. It has each as a value too, set where the warning is made or where its JSON
//! arrives.

pub(crate) mod codes;
mod subject;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

pub(crate) use codes::Code;
pub(crate) use subject::{Link, Protocol, Subject};

/// Something that needs an operator.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[serde(from = "Spelled")]
#[non_exhaustive]
pub struct Warning {
    /// A code that never changes, such as `seed_missing` or `job_failing`.
    pub kind: String,
    /// What is wrong.
    pub what: String,
    /// What to do.
    pub next: String,
    /// The members, addresses, protocol or service that it concerns, where status needs them to find a common cause.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub about: Vec<String>,
    #[serde(skip)]
    pub(crate) code: Code,
    #[serde(skip)]
    pub(crate) subject: Subject,
    /// The step after `gms why`, if a job's advice begins with that command. It never leaves the member.
    #[serde(skip)]
    pub(crate) after_why: Option<String>,
}

/// A warning as JSON has it.
#[derive(Deserialize)]
struct Spelled {
    kind: String,
    what: String,
    next: String,
    #[serde(default)]
    about: Vec<String>,
}

impl From<Spelled> for Warning {
    fn from(Spelled { kind, what, next, about }: Spelled) -> Self {
        let code = Code::read(&kind);
        Self { subject: Subject::read(code, &about), code, kind, what, next, about, after_why: None }
    }
}

impl Warning {
    pub(crate) fn new(code: Code, what: impl Into<String>, next: impl Into<String>) -> Self {
        Self::spelled(code.as_str(), what, next)
    }

    /// For a code that another crate has named.
    pub(crate) fn spelled(kind: &str, what: impl Into<String>, next: impl Into<String>) -> Self {
        Spelled { kind: kind.into(), what: what.into(), next: next.into(), about: Vec::new() }.into()
    }

    pub(crate) fn about(self, subject: Subject) -> Self {
        Self { about: subject.words(), subject, ..self }
    }

    pub(crate) fn is(&self, codes: &[Code]) -> bool {
        codes.contains(&self.code)
    }

    /// Returns the member that it concerns, if that is exactly one.
    pub(crate) const fn member(&self) -> Option<&String> {
        match &self.subject {
            Subject::Member(name) => Some(name),
            _ => None,
        }
    }

    pub(crate) const fn link(&self) -> Option<&Link> {
        match &self.subject {
            Subject::Link(link) => Some(link),
            _ => None,
        }
    }

    /// Whether it concerns this member, or one of its links.
    pub(crate) fn concerns(&self, member: &str) -> bool {
        match &self.subject {
            Subject::Member(name) => name == member,
            Subject::Members(names) => names.iter().any(|it| it == member),
            Subject::Link(link) => link.ends.iter().any(|it| it == member),
            _ => false,
        }
    }

    pub(crate) fn concerns_seed(&self, seed: &str) -> bool {
        matches!(&self.subject, Subject::Seed(name) if name == seed)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_peer_reads_the_same_subject() {
        for (code, subject) in [
            (Code::MemberHeld, Subject::Unnamed),
            (Code::MemberMissing, Subject::member("TCP")),
            (Code::SeedsLag, Subject::members(&["a".into(), "b".into()])),
            (Code::SeedMissing, Subject::Seed("a:7790".into())),
            (Code::ServiceFailing, Subject::Service("web".into())),
            (Code::LinkBroken, Subject::link("a", "UDP", None)),
            (Code::OneChannel, Subject::link("b", "a", Some(Protocol::Udp))),
            (Code::AuthorityExpiring, Subject::Authority("CN=old".into())),
            (Code::JobOwnerless, Subject::Crontab),
        ] {
            let sent = Warning::new(code, "what", "next").about(subject);
            assert_eq!(serde_json::from_value::<Warning>(json!(sent)).unwrap(), sent);
        }
    }

    #[test]
    fn an_unknown_code_passes_through() {
        let sent = json!({ "kind": "from_the_future", "what": "a", "next": "b", "about": ["z", "y", "x"] });
        let read: Warning = serde_json::from_value(sent.clone()).unwrap();
        assert_eq!((read.code, json!(read)), (Code::Unknown, sent));
    }
}
