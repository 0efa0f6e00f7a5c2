//! Drops warnings about a certificate that its member has already renewed.
//!
//! A member learns a peer's certificate only in a handshake. Once its own has expired, it completes no
//! handshake, and so goes on to report its peers' old ones. Therefore a member's own report wins.

use gms_core::event::{self, Status};

use super::{REPORTED_MAX, Reply, Report, Survey};
use crate::Warning;
use crate::warning::Code;

impl Survey {
    /// Whether a problem concerns another member's certificate, and that member's report denies it.
    pub(in crate::convert) fn denies(&self, status: &Status, problem: &Warning) -> bool {
        holder(problem).is_some_and(|name| self.is_denied_by(status, name, problem.code))
    }

    /// Returns `warnings` without the expired certificates that their members deny.
    pub(in crate::convert) fn undenied(
        &self,
        status: &Status,
        warnings: &[event::Warning],
    ) -> Vec<event::Warning> {
        let mut warnings = warnings.to_vec();
        warnings.retain(|it| match it {
            event::Warning::CertificateExpired { member, .. } => {
                !self.is_denied_by(status, member, Code::CertificateExpired)
            }
            _ => true,
        });
        warnings
    }

    /// Whether the verdict should leave out a problem in the report of the member `by`.
    pub(super) fn is_hearsay(&self, status: &Status, by: &str, report: &Report, problem: &Warning) -> bool {
        holder(problem).is_some_and(|name| {
            // A large cluster does not ask all members, so the holder may have no report to deny it.
            let is_outdated = name != by && report.admits(by, Code::CertificateExpired);
            name == status.me.name || is_outdated || self.denies(status, problem)
        })
    }

    fn is_denied_by(&self, status: &Status, name: &str, code: Code) -> bool {
        // A shared survey has our own report too, but an older one.
        let row = status.members.iter().find(|row| row.member.name == name && row.member.id != status.me.id);
        let Some(Reply::Report(report)) = row.and_then(|row| self.reply_of(&row.member)) else {
            return false;
        };
        // A full report may have lost that problem. But a member lists its own certificate before its peers'.
        let is_complete =
            report.problems.len() < REPORTED_MAX || report.problems.iter().any(|it| holder(it).is_some());
        is_complete && !report.admits(name, code)
    }
}

impl Report {
    fn admits(&self, name: &str, code: Code) -> bool {
        self.problems.iter().any(|it| it.code == code && holder(it) == Some(name))
    }
}

/// Returns the member whose QUIC certificate a problem concerns. Problems of HTTPS name none this way.
pub(super) fn holder(problem: &Warning) -> Option<&str> {
    let is_about_certificate = problem.is(&[Code::CertificateExpiring, Code::CertificateExpired]);
    problem.member().filter(|_| is_about_certificate).map(String::as_str)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::warning::Subject;

    #[test]
    fn only_a_quic_certificate_has_a_holder() {
        let expired = |what: &str| Warning::new(Code::CertificateExpired, what, "renew it");
        assert_eq!(
            holder(&expired("the certificate of m3 has expired.").about(Subject::member("m3"))),
            Some("m3")
        );
        assert_eq!(holder(&expired("The HTTPS certificate of m2 has expired.")), None);
    }
}
