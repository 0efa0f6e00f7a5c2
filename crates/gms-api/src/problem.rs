//! The body of every error.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// An error, sent as `application/problem+json` (RFC 9457).
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Problem {
    /// Always `about:blank`.
    pub r#type: String,
    /// The name of the HTTP status.
    pub title: String,
    /// The HTTP status.
    pub status: u16,
    /// What is wrong, and what to do.
    pub detail: String,
    /// In the client protocol, a word for programs to read, such as `held`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub code: Option<String>,
    /// With the code `list_unknown`: what is wrong, without the advice to programs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}
