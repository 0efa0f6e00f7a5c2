//! Reads and formats Unix timestamps, for the validity periods of certificates.

use rustls::pki_types::UnixTime;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

/// This machine's clock, in seconds since 1970.
pub fn now() -> u64 {
    UnixTime::now().as_secs()
}

/// Formats a Unix timestamp as RFC 3339, in UTC.
pub fn stamp(seconds: u64) -> String {
    let at =
        i64::try_from(seconds).ok().and_then(|seconds| OffsetDateTime::from_unix_timestamp(seconds).ok());
    // Certificates name no year above 9999.
    at.and_then(|at| at.format(&Rfc3339).ok()).unwrap_or_else(|| "the end of time".into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_written_as_rfc_3339() {
        assert_eq!(stamp(0), "1970-01-01T00:00:00Z");
        assert_eq!(stamp(1_767_323_045), "2026-01-02T03:04:05Z");
        assert_eq!(stamp(253_402_300_799), "9999-12-31T23:59:59Z", "a certificate that never expires");
        assert_eq!(stamp(u64::MAX), "the end of time");
    }
}
