//! Why a request failed.

use std::io;
use std::time::Duration;

use tokio_rustls::rustls::{self, CertificateError};

use crate::problem::Problem;

/// A request that failed.
#[derive(Debug, thiserror::Error)]
#[error("{address}: {kind}")]
#[non_exhaustive]
pub struct Error {
    /// The address that was asked.
    pub address: String,
    /// What went wrong.
    pub kind: ErrorKind,
}

/// What went wrong. After `TimedOut`, `Broken` and `Truncated`, a write may still have taken effect.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ErrorKind {
    /// The client's address, secret, CA or filter can't be used.
    #[error("the client's settings are invalid ({0})")]
    Invalid(String),
    /// No connection could be made.
    #[error("no member answers ({0})")]
    Unreachable(io::Error),
    /// The TLS handshake failed.
    #[error("the server can't be trusted ({})", distrust(.0))]
    Untrusted(io::Error),
    /// The request took longer than this.
    #[error("no answer within {}", gms_text::millis(crate::values::whole_millis(*.0)))]
    TimedOut(Duration),
    /// The connection ended before an answer began.
    #[error("the connection broke ({0})")]
    Broken(io::Error),
    /// The answer ended too early.
    #[error("the answer broke off")]
    Truncated,
    /// The answer is not what a member sends.
    #[error("the server is not a GMS member ({0})")]
    Unexpected(String),
    /// The member refused the request.
    #[error("{}", gms_text::escape(&.0.detail))]
    Refused(Box<Problem>),
    /// The member answers, but has no current member list.
    #[error("{}", gms_text::escape(.0))]
    NotCurrent(String),
}

impl ErrorKind {
    pub(super) fn of_json(error: &serde_json::Error) -> Self {
        match error.classify() {
            serde_json::error::Category::Eof => Self::Truncated,
            serde_json::error::Category::Data => Self::Unexpected(gms_text::excerpt(&error.to_string())),
            _ => Self::Unexpected("its answer is not JSON".into()),
        }
    }
}

fn distrust(error: &io::Error) -> String {
    wrong_dates(error).unwrap_or_else(|| error.to_string())
}

/// Explains a handshake that failed because of a certificate's dates.
///
/// The text of rustls has the current time, so callers that log each new error would log it every second.
pub fn wrong_dates(error: &io::Error) -> Option<String> {
    let rustls::Error::InvalidCertificate(fault) = error.get_ref()?.downcast_ref::<rustls::Error>()? else {
        return None;
    };
    let (what, date) = match fault {
        CertificateError::ExpiredContext { not_after, .. } => ("expired at", not_after),
        CertificateError::NotValidYetContext { not_before, .. } => ("is not valid before", not_before),
        _ => return None,
    };
    let date =
        jiff::Timestamp::from_second(i64::try_from(date.as_secs()).ok()?).unwrap_or(jiff::Timestamp::MAX);
    Some(format!("a certificate in its chain {what} {date}"))
}
