//! Why a member was suspected, checked or removed.
//!
//! Each removal carries its evidence, so that any member can explain it. First a member *accuses* a
//! suspect. The *checker*, normally the coordinator, then runs a *final check*: it contacts the
//! suspect, and asks two *verifiers* to do the same. An *incarnation* is one run of a member, with
//! its own id.
//!
//! Removing a member for silence also needs *removal votes* from a majority of the voters. Each
//! promises to stop renewing the suspect's lease. A crash shows sooner: it ends the *watch
//! connection*, an idle connection that the suspect's neighbour keeps open to it.
//!
//! All times are durations, because the clocks of different members can't be compared.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::member::MemberId;

/// Maximum number of accusations kept in one record; later ones are counted in
/// [`Evidence::more_accusations`].
pub const ACCUSATIONS_MAX: usize = 8;
/// Maximum number of removal votes listed in [`Evidence::removal_votes`].
pub const REMOVAL_VOTES_MAX: usize = 32;

/// Why a member was suspected or checked.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum Reason {
    /// It was silent for the member timeout, and did not respond to heartbeat requests.
    Silent,
    /// Another incarnation responded at its address.
    Replaced,
    /// A user asked for the check.
    Requested,
    /// The suspect was silent while another member was being checked.
    SilentBesideAnother,
    /// The suspect is silent, and is the coordinator (the leader) or ahead of the checker in the
    /// line to succeed it.
    #[serde(rename = "InOffice")]
    #[strum(serialize = "in_office")]
    InSuccession,
    /// A fresh connection to its address was refused, and the accuser has no proof of death.
    Refused,
    /// The accuser's watch connection proved that the process has died, and the next connection
    /// found it gone.
    Disconnected,
}

impl Reason {
    /// Whether the accuser saw for itself that the member no longer listens at its address.
    pub const fn is_refusal(self) -> bool {
        matches!(self, Self::Refused | Self::Disconnected)
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Silent => "silent",
            Self::Replaced => "another process answered at its address",
            Self::Requested => "requested",
            Self::SilentBesideAnother => "silent while another was checked",
            Self::InSuccession => "silent while coordinator or next in line",
            Self::Refused => "its address refused a connection",
            Self::Disconnected => "its connection broke, and its address refused the next",
        })
    }
}

/// The outcome of a probe: a liveness request on a new connection to a member.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum ProbeOutcome {
    /// The target responded, so it is alive.
    Ok,
    /// Another incarnation responded.
    Other(MemberId),
    /// The target responded that its application is hung.
    Sick,
    /// The connection was refused (ECONNREFUSED and nothing else): no process listens there.
    Refused,
    /// The connection was accepted and then closed or reset without a response.
    Reset,
    /// Time ran out: no connection, or no response on it.
    TimedOut,
    /// The network has no route to that address.
    Unreachable,
    /// The attempt failed on this side (no file descriptor, no local address, forbidden): it says
    /// nothing.
    LocalFault,
    /// The response was malformed.
    Garbage,
    /// The target responded that it is in another cluster. It can never return to this one.
    Elsewhere,
    /// The target responded that it has not received a view yet.
    Joining,
}

impl fmt::Display for ProbeOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Ok => "answered",
            Self::Other(_) => "another incarnation answered",
            Self::Sick => "answered that it is sick",
            Self::Refused => "refused",
            Self::Reset => "reset",
            Self::TimedOut => "timed out",
            Self::Unreachable => "unreachable",
            Self::LocalFault => "failed locally",
            Self::Garbage => "answered garbage",
            Self::Elsewhere => "answered from another cluster",
            Self::Joining => "answered that it is still joining",
        })
    }
}

/// How a final check ends.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize, strum::Display)]
#[strum(serialize_all = "snake_case")]
pub enum Verdict {
    /// The checker or another member heard the suspect directly.
    Alive,
    /// Proof that its process is gone.
    Gone,
    /// The suspect did not answer before the deadline.
    Silent,
}

/// One member's statement that it suspects another.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Accusation {
    /// The accuser.
    pub by: MemberId,
    /// Why the accuser suspects the member.
    pub reason: Reason,
    /// How long the accuser had not heard the member.
    pub silent_for: Duration,
    /// How long before the verdict the accusation arrived.
    pub age: Duration,
}

/// What a verifier found when it tested the suspect.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Finding {
    /// The verifier has heard the suspect since the checker's request.
    Alive,
    /// The suspect's address refused the connection.
    Refused,
    /// Another incarnation responded.
    Other(MemberId),
    /// The verifier got no response from the suspect.
    Silent,
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Alive => "alive",
            Self::Refused => "refused",
            Self::Other(_) => "another incarnation",
            Self::Silent => "silent",
        })
    }
}

/// What one verifier reported.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct VerifierReport {
    /// The verifier.
    pub by: MemberId,
    /// Its finding, or `None` if it had not responded before the verdict.
    ///
    /// With [`Verdict::Silent`], `None` means that it timed out. Other verdicts don't wait for it.
    pub finding: Option<Finding>,
}

/// The observations that led to a verdict, and the votes that allowed the removal.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Evidence {
    /// The member that ran the final check.
    pub checker: MemberId,
    /// Why the final check was started.
    pub reason: Reason,
    /// Accusations, in the order of arrival.
    pub accusations: Vec<Accusation>,
    /// The number of accusations omitted beyond [`ACCUSATIONS_MAX`].
    pub more_accusations: u32,
    /// How long the checker had not heard the member at the verdict.
    pub silent_for: Duration,
    /// How long the final check took.
    pub check_took: Duration,
    /// The number of heartbeat requests sent during the check.
    pub requests_sent: u8,
    /// The outcome of the checker's probe, or `None` if it was still pending.
    pub probe: Option<ProbeOutcome>,
    /// What the verifiers found.
    pub verifiers: Vec<VerifierReport>,
    /// The check's conclusion about the suspect.
    pub verdict: Verdict,
    /// The members that gave a removal vote. Only a removal for silence needs these.
    #[serde(rename = "fenced_by")]
    pub removal_votes: Vec<MemberId>,
}

impl Evidence {
    /// One line for people, with members named by `name_of`.
    pub fn sentence(&self, name_of: &dyn Fn(&MemberId) -> String) -> String {
        let mut parts = Vec::new();
        for a in &self.accusations {
            parts.push(format!(
                "reported by {} ({}, last heard {} before)",
                name_of(&a.by),
                a.reason,
                rounded(a.silent_for)
            ));
        }
        // The HTTP API exposes the words of `Display`, so those can't change to fit this sentence.
        let probe = match self.probe {
            None => "pending".into(),
            Some(ProbeOutcome::Sick) => "reported a hang".into(),
            Some(ProbeOutcome::Other(_)) => "reached another process".into(),
            Some(ProbeOutcome::Elsewhere) => "reached it in another cluster".into(),
            Some(ProbeOutcome::Joining) => "found it still joining".into(),
            Some(ProbeOutcome::Garbage) => "got a malformed answer".into(),
            Some(ProbeOutcome::Unreachable) => "had no route".into(),
            Some(outcome) => outcome.to_string(),
        };
        parts.push(format!(
            "checked by {} for {}: {} request{}, connection {probe}",
            name_of(&self.checker),
            rounded(self.check_took),
            self.requests_sent,
            if self.requests_sent == 1 { "" } else { "s" }
        ));
        for report in &self.verifiers {
            let by = name_of(&report.by);
            match report.finding {
                Some(Finding::Other(_)) => parts.push(format!("{by} probed it: another process answered")),
                Some(finding) => parts.push(format!("{by} probed it: {finding}")),
                // A verifier starts after the checker, so its report of silence is usually too late.
                None => {}
            }
        }
        parts.push(format!("found {} after {} of silence", self.verdict, rounded(self.silent_for)));
        if !self.removal_votes.is_empty() {
            let names: Vec<_> = self.removal_votes.iter().map(name_of).collect();
            parts.push(format!("{} voted to remove it", names.join(", ")));
        }
        parts.join("; ")
    }
}

pub(crate) fn rounded(span: Duration) -> String {
    if span.as_secs() == 0 {
        format!("{} ms", span.as_millis())
    } else {
        // `gms why` has only whole milliseconds, and must show the same figure.
        format!("{:.1} s", span.as_millis() as f64 / 1e3)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::id;

    fn evidence(finding: Option<Finding>, verdict: Verdict) -> Evidence {
        Evidence {
            checker: id(1),
            reason: Reason::Refused,
            silent_for: Duration::from_millis(20),
            check_took: Duration::from_millis(10),
            requests_sent: 1,
            probe: Some(ProbeOutcome::Refused),
            verifiers: vec![VerifierReport { by: id(2), finding }],
            ..Evidence::clone(&crate::testing::evidence(verdict, &[]))
        }
    }

    #[test]
    fn a_verifier_without_a_finding_is_left_out() {
        let said = |finding, verdict| {
            let sentence = evidence(finding, verdict).sentence(&|_| "m2".into());
            sentence.split("; ").find(|part| part.starts_with("m2")).map(str::to_owned)
        };
        let looked = said(Some(Finding::Refused), Verdict::Gone);
        assert_eq!(looked.as_deref(), Some("m2 probed it: refused"));
        assert_eq!([said(None, Verdict::Gone), said(None, Verdict::Silent)], [None, None]);
    }

    #[test]
    fn one_request_is_no_plural() {
        for (requests_sent, requests) in [(1, "1 request"), (2, "2 requests")] {
            let said = Evidence { requests_sent, ..evidence(None, Verdict::Gone) }.sentence(&|_| "m2".into());
            assert!(said.contains(&format!("for 10 ms: {requests}, connection refused;")), "{said}");
        }
    }

    #[test]
    fn a_restart_reads_as_another_process() {
        let mut found = evidence(Some(Finding::Other(id(9))), Verdict::Gone);
        found.probe = Some(ProbeOutcome::Other(id(9)));
        let said = found.sentence(&|_| "m".into());
        assert!(
            said.contains("connection reached another process; m probed it: another process answered"),
            "{said}"
        );
    }

    #[test]
    fn times_are_rounded_as_in_gms_why() {
        assert_eq!(rounded(Duration::from_micros(1_250_400)), "1.2 s");
    }
}
