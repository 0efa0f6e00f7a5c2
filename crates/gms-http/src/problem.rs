//! Errors of the HTTP interface: `application/problem+json`, with a sentence that says what to do.

use axum::http::{HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use gms_api::convert;
use gms_core::roles::MoveRefusal;
use gms_core::seeds::{BootstrapError, RecoveryRefusal, SeedChangeRefusal};
use gms_core::{ClaimError, CommandError, ForgetError, MoveError, OrderError, SeedsError};

/// An error as the client sees it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Problem {
    pub(crate) status: StatusCode,
    pub(crate) detail: String,
    pub(crate) code: Option<&'static str>,
    pub(crate) reason: Option<String>,
}

impl Problem {
    pub(crate) fn new(status: StatusCode, detail: impl Into<String>) -> Self {
        Self { status, detail: detail.into(), code: None, reason: None }
    }

    pub(crate) fn invalid(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::UNPROCESSABLE_ENTITY, detail)
    }

    pub(crate) fn conflict(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::CONFLICT, detail)
    }

    pub(crate) fn not_found(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::NOT_FOUND, detail)
    }

    pub(crate) fn unavailable(detail: impl Into<String>) -> Self {
        Self::new(StatusCode::SERVICE_UNAVAILABLE, detail)
    }

    pub(crate) fn with_code(self, code: &'static str) -> Self {
        Self { code: Some(code), ..self }
    }

    pub(crate) fn stuck() -> Self {
        Self::unavailable(
            "the protocol's loop did not answer in time: look at the member's log and load, then try again",
        )
    }
}

impl From<CommandError> for Problem {
    fn from(error: CommandError) -> Self {
        match error {
            CommandError::NoSuchMember => {
                Self::not_found("the member left the view in this moment: ask GET /v1/view who is in it")
            }
            CommandError::NotNow => Self::conflict(
                "this member can't do that now, since it is not in a view, isolated or leaving, or hears too few \
                 members: ask another member, or try again when GET /readyz answers 200",
            ),
            CommandError::Needed => Self::conflict(
                "the cluster needs this member for a majority of its voters: first start a voter that is down (gms voters \
                 shows them), or add one with gms seeds add",
            ),
            CommandError::Record(fault) => Self::invalid(fault.to_string()),
            CommandError::WireVersion(all) => {
                Self::conflict(format!("not every member speaks that wire version: all of them speak {all}"))
            }
            CommandError::Stopped => Self::unavailable("this member has stopped: ask another member"),
        }
    }
}

impl From<SeedsError> for Problem {
    fn from(error: SeedsError) -> Self {
        let code = match error {
            SeedsError::Command(error) => return error.into(),
            SeedsError::Change(SeedChangeRefusal::Automatic)
            | SeedsError::Recovery(RecoveryRefusal::Automatic) => Some("automatic_voters"),
            SeedsError::Change(SeedChangeRefusal::NotReplicas(_)) => Some("not_replicas"),
            SeedsError::Change(SeedChangeRefusal::MembersOnly) => Some("members_only"),
            _ => None,
        };
        Self { code, ..Self::conflict(error.to_string()) }
    }
}

impl From<BootstrapError> for Problem {
    fn from(error: BootstrapError) -> Self {
        match error {
            BootstrapError::Stopped => Self::unavailable(format!("{error}: ask another replica")),
            BootstrapError::FixedSeeds => Self::conflict(error.to_string()).with_code("not_replicas"),
            BootstrapError::Silent(_) => Self::conflict(error.to_string()).with_code("silent_replicas"),
            _ => Self::conflict(error.to_string()),
        }
    }
}

impl From<MoveError> for Problem {
    fn from(error: MoveError) -> Self {
        match error {
            MoveError::Command(error) => error.into(),
            MoveError::Refused(refusal @ MoveRefusal::NoSuchRole { .. }) => {
                Self::not_found(refusal.to_string())
            }
            MoveError::Refused(refusal) => Self::conflict(refusal.to_string()),
        }
    }
}

impl From<ForgetError> for Problem {
    fn from(error: ForgetError) -> Self {
        match error {
            ForgetError::Command(error) => error.into(),
            ForgetError::Unknown(_) => Self::not_found(error.to_string()).with_code("unknown_role"),
            _ => Self::conflict(error.to_string()),
        }
    }
}

impl From<OrderError> for Problem {
    fn from(error: OrderError) -> Self {
        match error {
            OrderError::Command(error) => error.into(),
            OrderError::NoSchedule(_) => Self::not_found(error.to_string()).with_code("unknown_role"),
            OrderError::Unconfirmed => Self::new(StatusCode::GATEWAY_TIMEOUT, error.to_string()),
            _ => Self::conflict(error.to_string()),
        }
    }
}

impl From<ClaimError> for Problem {
    fn from(error: ClaimError) -> Self {
        use ClaimError as E;
        let status = match error {
            E::Name(_) | E::Address(_) | E::Options(_) | E::NoShardCount(_) => {
                StatusCode::UNPROCESSABLE_ENTITY
            }
            E::TooManyClaims | E::TooManyRoles { .. } | E::TableFull => StatusCode::TOO_MANY_REQUESTS,
            E::Starting | E::NoMajority | E::Undecided | E::Draining | E::Stopped => {
                StatusCode::SERVICE_UNAVAILABLE
            }
            E::Expired | E::Closed => StatusCode::GONE,
            _ => StatusCode::CONFLICT,
        };
        Self::new(status, error.to_string()).with_code(error.code())
    }
}

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let title = self.status.canonical_reason().unwrap_or("Error");
        let mut body = axum::Json(convert::problem(self.status.as_u16(), title, self.detail, self.code));
        body.reason = self.reason;
        let kind = HeaderValue::from_static("application/problem+json");
        // RFC 9110 asks for these in 15.5.2 and 15.5.9.
        let extra = match self.status {
            StatusCode::UNAUTHORIZED => Some([(header::WWW_AUTHENTICATE, r#"Bearer realm="gms""#)]),
            StatusCode::REQUEST_TIMEOUT => Some([(header::CONNECTION, "close")]),
            _ => None,
        };
        (self.status, [(header::CONTENT_TYPE, kind)], extra, body).into_response()
    }
}
