//! Explains handshakes that failed because of a configuration mismatch ([`Misfit`]).
//!
//! It translates QUIC errors and TLS alerts into advice for the operator: the peer uses another
//! transport or cluster name, or a certificate was rejected. A refused peer keeps trying, so the log tells
//! each host's mismatch only once while it lasts.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use gms_core::transport::Misfit;
use gms_core::{Timestamp, clock};
use gms_net::counters::Counters;
use quinn::ConnectionError;

use crate::close_code::CloseCode;

/// Minimum time between warnings, so that a hostile peer can't flood the log.
const LOG_INTERVAL: Duration = Duration::from_secs(1);

/// A mismatch is over when it has not occurred for this long. That is longer than any pause between trials.
const LASTS: Duration = Duration::from_mins(5);
/// The most mismatches that are remembered, which is enough for the largest cluster.
const LOGGED_MAX: usize = 1024;

/// When any transport of this process last logged a warning.
static LOGGED_AT: Mutex<Option<Timestamp>> = Mutex::new(None);

/// QUIC reports a TLS alert (RFC 8446, section 6) as this base plus the alert's number.
const ALERTS: u64 = 0x100;
const BAD_CERTIFICATE: u64 = ALERTS + 42;
const UNSUPPORTED_CERTIFICATE: u64 = ALERTS + 43;
const CERTIFICATE_EXPIRED: u64 = ALERTS + 45;
const UNKNOWN_CA: u64 = ALERTS + 48;
/// A bad signature, for example from a CA with the same name but another key.
const DECRYPT_ERROR: u64 = ALERTS + 51;
const CERTIFICATE_REQUIRED: u64 = ALERTS + 116;
const NO_COMMON_PROTOCOL: u64 = ALERTS + 120;

/// Why two members can't connect.
pub(crate) struct Mismatch {
    pub(crate) misfit: Misfit,
    advice: String,
    /// The words of the TLS library or the peer. They may change with each attempt.
    detail: Option<String>,
}

/// Returns the mismatch and advice on fixing it, or `None` if the connection failed for another
/// reason.
pub(crate) fn mismatch(error: &ConnectionError) -> Option<Mismatch> {
    let (code, theirs, reason) = match error {
        _ if CloseCode::of(error) == Some(CloseCode::OtherUser) => {
            let advice =
                format!("it {}: run both as one user, or give all members certificates", Misfit::User);
            return Some(Mismatch { misfit: Misfit::User, advice, detail: None });
        }
        ConnectionError::VersionMismatch => {
            let why = "it does not speak QUIC: does that member run with another --transport?";
            return Some(Mismatch { misfit: Misfit::Transport, advice: why.into(), detail: None });
        }
        ConnectionError::TransportError(error) => (u64::from(error.code), false, error.reason.clone()),
        ConnectionError::ConnectionClosed(close) => {
            let reason = String::from_utf8_lossy(&close.reason).into_owned();
            (u64::from(close.error_code), true, reason)
        }
        _ => return None,
    };
    let whose = if theirs { "it refuses this member's certificate" } else { "its certificate is refused" };
    let why = match code {
        NO_COMMON_PROTOCOL => {
            let why = "it belongs to a cluster of another name: compare --cluster";
            return Some(Mismatch { misfit: Misfit::Cluster, advice: why.into(), detail: None });
        }
        CERTIFICATE_REQUIRED => {
            let why = "certificates are demanded and one side shows none: give every member --tls-cert";
            return Some(Mismatch { misfit: Misfit::Certificate, advice: why.into(), detail: None });
        }
        CERTIFICATE_EXPIRED => "expired or not valid yet: look at its dates, and at the clocks",
        UNKNOWN_CA | DECRYPT_ERROR if !theirs => {
            "another CA has signed it, or that member was started without --tls-cert: give all members certificates of one CA"
        }
        UNKNOWN_CA | DECRYPT_ERROR => "another CA has signed it: give all members certificates of one CA",
        UNSUPPORTED_CERTIFICATE => {
            "it is not for this use: members need certificates for servers and for clients"
        }
        BAD_CERTIFICATE => "it can't be used, or is for another cluster",
        _ if (ALERTS..ALERTS + 256).contains(&code) => "the handshake failed",
        _ => return None,
    };
    Some(Mismatch { misfit: Misfit::Certificate, advice: format!("{whose}: {why}"), detail: Some(reason) })
}

/// Returns why TLS refused a handshake with a member, or `None` if it failed for another reason.
///
/// Status shows this, so it leaves out the library's text, which changes every second and may be the peer's.
pub(crate) fn refusal(error: &ConnectionError) -> Option<&'static str> {
    let (code, theirs) = match error {
        ConnectionError::TransportError(error) => (u64::from(error.code), false),
        ConnectionError::ConnectionClosed(close) => (u64::from(close.error_code), true),
        _ => return None,
    };
    Some(match code {
        CERTIFICATE_EXPIRED if theirs => "by its clock, this member's new certificate is not valid",
        CERTIFICATE_EXPIRED => "its certificate has expired, or is not valid yet by this member's clock",
        UNKNOWN_CA | DECRYPT_ERROR if theirs => "it does not trust the CA of this member's new certificate",
        UNKNOWN_CA | DECRYPT_ERROR => "its certificate's CA has expired, or this member does not trust it",
        _ if !(ALERTS..ALERTS + 256).contains(&code) => return None,
        _ if theirs => "it refuses this member's new certificate",
        _ => "this member refuses its certificate",
    })
}

/// The mismatches that a transport has logged, and when each last occurred.
///
/// They are kept by host, because each check comes from another port.
#[derive(Debug, Default)]
pub(crate) struct Mismatches(Mutex<BTreeMap<(IpAddr, String), Timestamp>>);

impl Mismatches {
    /// Counts and logs a failed handshake, if a mismatch caused it.
    pub(crate) fn note_failure(&self, counters: &Counters, peer: SocketAddr, error: &ConnectionError) {
        let Some(Mismatch { advice, detail, .. }) = mismatch(error) else { return };
        counters.frames_dropped.add(1);
        self.warn(peer, &advice, detail.as_deref());
    }

    /// Logs why there is no connection to `peer`, unless that is known or a warning was just logged.
    pub(crate) fn warn(&self, peer: SocketAddr, advice: &str, detail: Option<&str>) {
        let now = clock::now();
        if self.is_repeat(now, peer, advice) || !take_turn(now) {
            return;
        }
        self.remember(now, peer, advice);
        let why = detail.map_or_else(|| advice.to_owned(), |detail| format!("{advice} ({detail})"));
        tracing::warn!(target: "gms::quic", %peer, "no connection: {}", gms_text::escape(&why));
    }

    /// Notes that a handshake with `peer` has worked, so that its next mismatch is news.
    pub(crate) fn forget(&self, peer: SocketAddr) {
        self.logged().retain(|(host, _), _| *host != peer.ip());
    }

    /// Returns whether a logged mismatch still lasts, and notes that it has occurred again.
    fn is_repeat(&self, now: Timestamp, peer: SocketAddr, advice: &str) -> bool {
        match self.logged().get_mut(&(peer.ip(), advice.to_owned())) {
            Some(last) if now.since(*last) < LASTS => {
                *last = now;
                true
            }
            _ => false,
        }
    }

    fn remember(&self, now: Timestamp, peer: SocketAddr, advice: &str) {
        let mut logged = self.logged();
        logged.retain(|_, last| now.since(*last) < LASTS);
        if logged.len() < LOGGED_MAX {
            logged.insert((peer.ip(), advice.to_owned()), now);
        }
    }

    fn logged(&self) -> MutexGuard<'_, BTreeMap<(IpAddr, String), Timestamp>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns whether this process may log another warning now.
fn take_turn(now: Timestamp) -> bool {
    let mut logged_at = LOGGED_AT.lock().unwrap_or_else(PoisonError::into_inner);
    let is_due = logged_at.is_none_or(|at| now.since(at) >= LOG_INTERVAL);
    if is_due {
        *logged_at = Some(now);
    }
    is_due
}

#[cfg(test)]
mod tests {
    use quinn::ConnectionClose;

    use super::*;

    //= docs/protocol.md#wr-6
    #[test]
    fn each_alert_says_what_is_wrong_with_a_certificate() {
        let why = |alert: u8| {
            let close = ConnectionClose {
                error_code: quinn::TransportErrorCode::crypto(alert),
                frame_type: None,
                reason: "x".into(),
            };
            mismatch(&ConnectionError::ConnectionClosed(close)).map(|it| it.advice).unwrap_or_default()
        };
        // Two CAs of one name differ in their keys: the signature does not fit.
        for alert in [48, 51] {
            assert!(why(alert).contains("another CA has signed it"), "{}", why(alert));
        }
        let unsigned = ConnectionError::TransportError(quinn::TransportErrorCode::crypto(48).into());
        let said = mismatch(&unsigned).unwrap().advice;
        assert!(said.contains("or that member was started without --tls-cert"), "{said}");
        assert!(why(43).contains("for servers and for clients"));
        assert!(why(45).contains("look at its dates"));
    }

    #[test]
    fn a_mismatch_is_news_only_once_while_it_lasts() {
        let mismatches = Mismatches::default();
        let peer = |port| SocketAddr::from(([10, 0, 0, 1], port));
        let at = |seconds: u64| Timestamp::from_millis(seconds * 1000);
        mismatches.remember(at(0), peer(1), "expired");
        for second in (2..1000).step_by(2) {
            assert!(mismatches.is_repeat(at(second), peer(2), "expired"));
        }
        assert!(!mismatches.is_repeat(at(1000), peer(1), "another CA"));
        assert!(!mismatches.is_repeat(at(1000), ([10, 0, 0, 2], 1).into(), "expired"));
        assert!(!mismatches.is_repeat(at(1000) + LASTS, peer(1), "expired"));
        mismatches.forget(peer(1));
        assert!(!mismatches.is_repeat(at(1000), peer(1), "expired"));
    }
}
