//! Checks the validity period of certificates, and schedules expiry warnings.
//!
//! Warnings start when a tenth of a certificate's lifetime is left, but at most a week ahead. They
//! repeat daily, and at once when it expires.

use std::path::Path;
use std::time::Duration;

use rustls::pki_types::CertificateDer;
use x509_parser::prelude::{FromDer as _, X509Certificate};

use crate::dates;
use crate::tls_error::{TlsError, TlsFault, TlsPart};

const DAY: u64 = 24 * 60 * 60;
/// How long before expiry the warnings start at the earliest, in seconds.
const AHEAD_MAX: u64 = 7 * DAY;
/// For short-lived certificates, warnings start when a tenth of the lifetime is left.
const AHEAD_PART: u64 = 10;
/// How often a warning is repeated.
const LOG_INTERVAL: u64 = DAY;
/// Maximum time between checks, because the machine may be suspended or its clock may be set.
const POLL_INTERVAL: u64 = 60 * 60;

/// Returns when warnings start for a certificate with this validity period.
pub(crate) const fn warn_from(not_before: u64, not_after: u64) -> u64 {
    let ahead = not_after.saturating_sub(not_before) / AHEAD_PART;
    not_after.saturating_sub(if ahead < AHEAD_MAX { ahead } else { AHEAD_MAX })
}

/// A certificate's file, subject and dates. Dates are seconds since 1970.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct CertificateInfo {
    part: TlsPart,
    file: String,
    pub(crate) subject: String,
    not_before: u64,
    /// The last second at which it is valid.
    pub(crate) not_after: u64,
    pub(crate) is_ca: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Stage {
    Fresh,
    Expiring,
    Expired,
}

impl CertificateInfo {
    pub(crate) fn read(
        part: TlsPart,
        file: &Path,
        certificate: &CertificateDer<'_>,
    ) -> Result<Self, TlsError> {
        let (_, read) = X509Certificate::from_der(certificate)
            .map_err(|error| TlsFault::Damaged(error.to_string()).of(part, file))?;
        // Clamp dates before 1970 to zero.
        let seconds = |time: i64| u64::try_from(time).unwrap_or(0);
        Ok(Self {
            part,
            file: file.display().to_string(),
            subject: read.subject().to_string(),
            not_before: seconds(read.validity().not_before.timestamp()),
            not_after: seconds(read.validity().not_after.timestamp()),
            is_ca: read.is_ca(),
        })
    }

    /// Returns why the certificate is invalid at `now`, or `None` if it is valid.
    pub(crate) fn fault(&self, now: u64) -> Option<TlsFault> {
        if now > self.not_after {
            Some(TlsFault::Expired { at: dates::stamp(self.not_after) })
        } else {
            (now < self.not_before).then(|| TlsFault::NotYetValid { at: dates::stamp(self.not_before) })
        }
    }

    /// Returns when warnings start.
    const fn warn_from(&self) -> u64 {
        warn_from(self.not_before, self.not_after)
    }

    const fn stage(&self, now: u64) -> Stage {
        if now > self.not_after {
            Stage::Expired
        } else if now >= self.warn_from() {
            Stage::Expiring
        } else {
            Stage::Fresh
        }
    }

    /// Returns the seconds until the next stage, or `None` after expiry.
    fn changes_in(&self, now: u64) -> Option<u64> {
        let at = [self.warn_from(), self.not_after.saturating_add(1)];
        at.into_iter().filter(|at| *at > now).map(|at| at - now).min()
    }

    fn warning(&self, stage: Stage) -> Option<String> {
        let Self { part, file, subject, .. } = self;
        let (whose, effect) = match part {
            TlsPart::Ca => (
                "the CA certificate",
                "members that run go on to trust it, but none starts with it, or takes it when its files are read again",
            ),
            TlsPart::Cert | TlsPart::Key => ("this member's certificate", "new connections fail"),
        };
        let (verb, then) = match stage {
            Stage::Fresh => return None,
            Stage::Expiring => ("expires", "after that "),
            Stage::Expired => ("expired", ""),
        };
        let at = dates::stamp(self.not_after);
        Some(format!(
            "{whose} {subject:?} in {file} {verb} at {at}; {then}{effect}: replace the files, and the member reads them again"
        ))
    }
}

/// The warnings about certificates in use, and when each was given.
#[derive(Debug)]
pub(crate) struct Reminders {
    watched: Vec<CertificateInfo>,
    logged: Vec<Option<(Stage, u64)>>,
}

impl Reminders {
    pub(crate) fn new(watched: Vec<CertificateInfo>) -> Self {
        Self { logged: vec![None; watched.len()], watched }
    }

    /// Returns the warnings that are due, and records them as logged.
    pub(crate) fn due(&mut self, now: u64) -> Vec<String> {
        let mut due = Vec::new();
        for (certificate, logged) in self.watched.iter().zip(&mut self.logged) {
            let stage = certificate.stage(now);
            let is_logged =
                logged.is_some_and(|(before, at)| before == stage && now.saturating_sub(at) < LOG_INTERVAL);
            if !is_logged && let Some(warning) = certificate.warning(stage) {
                due.push(warning);
                *logged = Some((stage, now));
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

    fn certificate(part: TlsPart, not_before: u64, not_after: u64) -> CertificateInfo {
        let (file, subject) = ("m.pem".into(), "CN=m".into());
        CertificateInfo { part, file, subject, not_before, not_after, is_ca: part == TlsPart::Ca }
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
