//! Bodies arrive in time and in size before anything looks at them.

use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::http::StatusCode;
use gms_api::routes::{RELEASE, RENEW, Spec};

use crate::app::{BODY_BYTES_MAX, TURNS_BYTES_MAX};
use crate::problem::Problem;

/// Waits for the whole body.
pub(super) async fn read(spec: Spec, body: Body, takes: Duration) -> Result<Bytes, Problem> {
    let lists_turns = [RENEW.spec.path, RELEASE.spec.path].contains(&spec.path);
    let max = if lists_turns { TURNS_BYTES_MAX } else { BODY_BYTES_MAX };
    let problem = match tokio::time::timeout(takes, axum::body::to_bytes(body, max)).await {
        Ok(Ok(bytes)) => return Ok(bytes),
        Ok(Err(_)) => Problem::new(
            StatusCode::PAYLOAD_TOO_LARGE,
            format!("the body broke off or is longer than {max} bytes: send a shorter one"),
        ),
        Err(_) => Problem::new(
            StatusCode::REQUEST_TIMEOUT,
            format!("the body did not arrive within {takes:?}: send it with its head"),
        ),
    };
    Err(problem)
}
