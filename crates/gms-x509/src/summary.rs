//! Decides when a certificate needs renewing, and when the log repeats that.
//!
//! A fixed notice would keep short-lived certificates in alarm for their whole life. So warnings start
//! when a tenth of the lifetime is left, but at most a week ahead.

use aws_lc_rs::digest::{SHA256, digest};
use x509_parser::prelude::{FromDer as _, X509Certificate};

const DAY: u64 = 24 * 60 * 60;
/// How long before expiry the warnings start at the earliest, in seconds.
const AHEAD_MAX: u64 = 7 * DAY;
/// For short-lived certificates, warnings start when a tenth of the lifetime is left.
const AHEAD_PART: u64 = 10;
/// How often a warning is repeated.
const LOG_INTERVAL: u64 = DAY;

/// A certificate's names and dates. Dates are seconds since 1970.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Summary {
    /// The first four bytes of its SHA-256 fingerprint.
    pub fingerprint: u32,
    /// Its subject, such as `CN=orders-1`.
    pub subject: String,
    /// The first second at which it is valid.
    pub not_before: u64,
    /// The last second at which it is valid.
    pub not_after: u64,
    /// Whether it may sign other certificates.
    pub is_ca: bool,
}

/// Where a certificate is in its life.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Stage {
    /// Its first second is still to come.
    NotYetValid,
    /// It is valid, and needs nothing.
    Fresh,
    /// It is valid, and needs renewing.
    Expiring,
    /// Its last second has passed.
    Expired,
}

impl Summary {
    /// Parses a certificate in DER form.
    ///
    /// # Errors
    ///
    /// Returns the parser's message.
    pub fn read(der: &[u8]) -> Result<Self, String> {
        let (_, read) = X509Certificate::from_der(der).map_err(|error| error.to_string())?;
        // Clamp dates before 1970 to zero.
        let seconds = |time: i64| u64::try_from(time).unwrap_or(0);
        let hash = digest(&SHA256, der);
        Ok(Self {
            fingerprint: u32::from_be_bytes(*hash.as_ref().first_chunk().expect("SHA-256 has 32 bytes")),
            subject: read.subject().to_string(),
            not_before: seconds(read.validity().not_before.timestamp()),
            not_after: seconds(read.validity().not_after.timestamp()),
            is_ca: read.is_ca(),
        })
    }

    /// Returns when warnings start.
    pub fn warn_from(&self) -> u64 {
        let ahead = self.not_after.saturating_sub(self.not_before) / AHEAD_PART;
        self.not_after - ahead.min(AHEAD_MAX)
    }

    /// Judges the certificate's dates at `now`.
    pub fn stage(&self, now: u64) -> Stage {
        if now > self.not_after {
            Stage::Expired
        } else if now < self.not_before {
            Stage::NotYetValid
        } else if now >= self.warn_from() {
            Stage::Expiring
        } else {
            Stage::Fresh
        }
    }

    /// Returns the seconds until the next stage, or `None` after expiry.
    pub fn changes_in(&self, now: u64) -> Option<u64> {
        let at = [self.not_before, self.warn_from(), self.not_after.saturating_add(1)];
        at.into_iter().filter(|at| *at > now).map(|at| at - now).min()
    }
}

/// Remembers the log's last warning about one certificate.
#[derive(Clone, Debug, Default)]
pub struct Reminder(Option<(Stage, u64)>);

impl Reminder {
    /// Returns whether a warning is due, and records it. One is due at each new stage, and then daily.
    pub fn take_due(&mut self, stage: Stage, now: u64) -> bool {
        let is_logged =
            self.0.is_some_and(|(before, at)| before == stage && now.saturating_sub(at) < LOG_INTERVAL);
        let is_due = stage != Stage::Fresh && !is_logged;
        if is_due {
            self.0 = Some((stage, now));
        }
        is_due
    }
}
