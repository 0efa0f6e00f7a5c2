//! The fixed documents: one page that shows the cluster live, without a request to anywhere else, and the OpenAPI document.

use axum::Json;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use serde_json::{Value, json};

use super::call::Call;

/// Parts of the page, in files of their own so that editors know their languages.
const PAGE: &str = concat!(
    "<!doctype html><html lang=\"en\"><head><meta charset=\"utf-8\">",
    "<meta name=\"viewport\" content=\"width=device-width\"><title>GMS</title><style>",
    include_str!("dashboard/style.css"),
    "</style></head><body>",
    include_str!("dashboard/page.html"),
    "<script>",
    include_str!("dashboard/common.js"),
    include_str!("dashboard/jobs.js"),
    include_str!("dashboard/job.js"),
    include_str!("dashboard/app.js"),
    "</script></body></html>"
);

/// The page may talk to this member only, whatever a member's name contains, and no other page may frame it.
const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; \
                      connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

pub(super) async fn page() -> impl IntoResponse {
    let headers = [
        (header::CONTENT_TYPE, "text/html; charset=utf-8"),
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::CACHE_CONTROL, "no-cache"),
    ];
    (headers, PAGE)
}

/// `GET /v1/openapi.json`.
pub(super) async fn openapi(call: Call) -> Response {
    let Some(prefix) = call.prefix() else {
        return ([(header::CONTENT_TYPE, "application/json")], gms_api::openapi()).into_response();
    };
    let mut document: Value = gms_api::openapi().parse().expect("it is JSON");
    document["servers"] = json!([{ "url": prefix }]);
    Json(document).into_response()
}

#[cfg(test)]
mod tests {
    use super::PAGE;

    #[test]
    fn the_page_stays_small() {
        assert!(PAGE.len() < 150 << 10, "{} bytes: people open it while the network is bad", PAGE.len());
    }
}
