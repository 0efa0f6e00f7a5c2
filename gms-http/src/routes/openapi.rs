//! `GET /v1/openapi.json`.

use axum::Json;
use axum::http::header;
use axum::response::{IntoResponse as _, Response};
use serde_json::{Value, json};

use super::call::Call;

pub(super) async fn document(call: Call) -> Response {
    let Some(prefix) = call.prefix() else {
        return ([(header::CONTENT_TYPE, "application/json")], gms_api::openapi()).into_response();
    };
    let mut document: Value = gms_api::openapi().parse().expect("it is JSON");
    document["servers"] = json!([{ "url": prefix }]);
    Json(document).into_response()
}
