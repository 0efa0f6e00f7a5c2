//! Which certificates are in use.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::values::Unknown;

/// The certificates in use.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Certificates {
    /// The member that answers.
    pub me: String,
    /// The CAs that it trusts.
    pub authorities: Vec<Certificate>,
    /// The certificate that each member shows.
    pub members: Vec<MemberCertificate>,
    /// Why the member that answers refuses its changed files. It still uses the previous ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refusal: Option<String>,
    #[serde(flatten)]
    #[schema(ignore)]
    pub(crate) unknown: Unknown,
}

/// The certificate that a member shows.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct MemberCertificate {
    /// The member's name.
    pub name: String,
    /// Its address.
    pub addr: String,
    /// Missing if the member that answers has no connection to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate: Option<Certificate>,
}

/// The certificate of a member or a CA.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Certificate {
    /// The first eight hexadecimal digits of its SHA-256 fingerprint.
    pub fingerprint: String,
    /// Whom it names.
    pub subject: String,
    /// When it or an intermediate certificate expires, in RFC 3339.
    pub expires_at: String,
    /// The fingerprint of its CA. Missing for a CA.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authority: Option<String>,
}
