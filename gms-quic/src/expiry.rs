//! Words the errors and the log's warnings about the dates of this member's certificates.
//!
//! [`gms_x509`] judges the dates, and says when a warning is due.

use std::ops::Deref;
use std::path::Path;
use std::time::Duration;

use gms_x509::{Reminder, Stage, Summary};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

use crate::dates;
use crate::files;
use crate::tls_error::{TlsError, TlsFault, TlsPart};

/// Maximum time between checks, because the machine may be suspended or its clock may be set.
const POLL_INTERVAL: u64 = 60 * 60;

/// A certificate, and the file that holds it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct CertificateInfo {
    part: TlsPart,
    file: String,
    summary: Summary,
}

impl Deref for CertificateInfo {
    type Target = Summary;

    fn deref(&self) -> &Summary {
        &self.summary
    }
}

impl CertificateInfo {
    pub(crate) fn read(
        part: TlsPart,
        file: &Path,
        certificate: &CertificateDer<'_>,
    ) -> Result<Self, TlsError> {
        let summary = Summary::read(certificate).map_err(|why| TlsFault::Damaged(why).of(part, file))?;
        Ok(Self { part, file: file.display().to_string(), summary })
    }

    /// Returns why the certificate is invalid at `now`, or `None` if it is valid.
    pub(crate) fn fault(&self, now: u64) -> Option<TlsFault> {
        match self.stage(now) {
            Stage::Expired => Some(TlsFault::Expired { at: dates::stamp(self.not_after) }),
            Stage::NotYetValid => Some(TlsFault::NotYetValid { at: dates::stamp(self.not_before) }),
            Stage::Fresh | Stage::Expiring => None,
        }
    }

    fn warning(&self, stage: Stage) -> Option<String> {
        let (file, subject) = (&self.file, &self.subject);
        let (whose, effect) = match self.part {
            TlsPart::Ca => (
                "the CA certificate",
                "members that run go on to trust it, but none starts with it, or takes a new certificate from it",
            ),
            _ if self.is_ca => ("the intermediate certificate", "new connections fail"),
            TlsPart::Cert | TlsPart::Key => ("this member's certificate", "new connections fail"),
        };
        let (verb, then) = match stage {
            Stage::NotYetValid | Stage::Fresh => return None,
            Stage::Expiring => ("expires", "after that "),
            Stage::Expired => ("expired", ""),
        };
        let at = dates::stamp(self.not_after);
        Some(format!(
            "{whose} {subject:?} in {file} {verb} at {at}; {then}{effect}: replace the files, and the member reads them again"
        ))
    }
}

impl TlsError {
    /// If the date in this error is an intermediate certificate's, returns a remark that names it, to
    /// append to the message. Reads the certificate file again.
    pub fn remark(&self) -> Option<String> {
        // The released variants can't gain a field for the subject.
        let Self::File { part: TlsPart::Cert, file, fault } = self else { return None };
        let (pem, now) = (files::read(file).ok()?, dates::now());
        let chain = CertificateDer::pem_slice_iter(&pem).map_while(Result::ok);
        let mut issuers = chain.skip(1).filter_map(|it| CertificateInfo::read(TlsPart::Cert, file, &it).ok());
        let culprit = issuers.find(|it| it.fault(now).as_ref() == Some(fault))?;
        Some(format!("; that date belongs to the intermediate certificate {:?}", culprit.subject))
    }

    /// Returns the message with its remark.
    pub(crate) fn explain(&self) -> String {
        format!("{self}{}", self.remark().unwrap_or_default())
    }
}

/// The warnings about certificates in use, and when each was given.
#[derive(Debug)]
pub(crate) struct Reminders {
    watched: Vec<CertificateInfo>,
    logged: Vec<Reminder>,
}

impl Reminders {
    pub(crate) fn new(watched: Vec<CertificateInfo>) -> Self {
        Self { logged: vec![Reminder::default(); watched.len()], watched }
    }

    /// Returns the warnings that are due, and records them as logged.
    pub(crate) fn due(&mut self, now: u64) -> Vec<String> {
        let mut due = Vec::new();
        for (certificate, logged) in self.watched.iter().zip(&mut self.logged) {
            let stage = certificate.stage(now);
            if logged.take_due(stage, now) {
                due.extend(certificate.warning(stage));
            }
        }
        due
    }

    /// Returns how long to sleep before the next check.
    pub(crate) fn pause(&self, now: u64) -> Duration {
        let changes = self.watched.iter().filter_map(|certificate| certificate.changes_in(now));
        Duration::from_secs(changes.min().unwrap_or(POLL_INTERVAL).min(POLL_INTERVAL))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: u64 = 24 * 60 * 60;

    fn certificate(part: TlsPart, not_before: u64, not_after: u64) -> CertificateInfo {
        let (file, subject) = ("m.pem".into(), "CN=m".into());
        let summary = Summary { fingerprint: 0, subject, not_before, not_after, is_ca: part == TlsPart::Ca };
        CertificateInfo { part, file, summary }
    }

    #[test]
    fn a_certificate_is_warned_of_a_tenth_of_its_time_ahead_then_daily_and_when_it_expired() {
        let mut reminders = Reminders::new(vec![certificate(TlsPart::Cert, 0, 30 * DAY)]);
        let mut logged = Vec::new();
        let mut now = 0;
        while now < 32 * DAY {
            logged.extend(reminders.due(now).iter().map(|warning| (now, warning.contains("expired at"))));
            now += reminders.pause(now).as_secs();
        }
        let (begins, over) = (27 * DAY, 30 * DAY + 1);
        let ahead = [begins, begins + DAY, begins + 2 * DAY, begins + 3 * DAY].map(|at| (at, false));
        assert_eq!(logged, [&ahead[..], &[(over, true), (over + DAY, true)]].concat());
    }

    #[test]
    fn a_long_life_is_warned_of_seven_days_ahead() {
        let mut reminders = Reminders::new(vec![certificate(TlsPart::Ca, 0, 3650 * DAY)]);
        assert_eq!(reminders.due(3643 * DAY - 1), [""; 0]);
        let logged = reminders.due(3643 * DAY);
        let expected = "the CA certificate \"CN=m\" in m.pem expires at";
        assert!(logged.len() == 1 && logged[0].contains(expected), "{logged:?}");
    }

    #[test]
    fn the_moment_of_a_change_is_not_slept_through() {
        let reminders =
            Reminders::new(vec![certificate(TlsPart::Cert, 0, 1000), certificate(TlsPart::Ca, 0, 5000)]);
        assert_eq!(reminders.pause(0).as_secs(), 900);
        assert_eq!(reminders.pause(900).as_secs(), 101);
        assert_eq!(reminders.pause(5001).as_secs(), POLL_INTERVAL);
    }
}
