//! Builds the router. A handler compiles only with its route's types, and no route can skip the access
//! checks.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, Bytes};
use axum::extract::Request;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::{MethodFilter, on};
use axum::{Json, Router};
use gms_api::routes::{KEEP_RUN, Method, RELEASE, RELEASE_BY_SECRET, RENEW, RENEW_ALL, Route, Spec};
use serde::Serialize;

use super::auth;
use super::call::Call;
use super::commands::Pending;
use super::queries;
use super::rights::Right;
use crate::app::{Access, App, BODY_BYTES_MAX, Limits, TURNS_BYTES_MAX};
use crate::caller::Caller;
use crate::connection::ConnectionState;
use crate::problem::Problem;

/// Handlers are boxed, so that axum is compiled for one type instead of one for each route.
type Handler = Arc<dyn Fn(Call) -> Pin<Box<dyn Future<Output = Response> + Send>> + Send + Sync>;

pub(super) struct Table {
    router: Router,
    gate: Arc<Gate>,
}

/// What every request passes before its handler.
struct Gate {
    app: Arc<App>,
    access: Access,
    body_takes: Duration,
}

impl Table {
    pub(super) fn new(app: Arc<App>, access: Access, limits: &Limits) -> Self {
        Self { router: Router::new(), gate: Arc::new(Gate { app, access, body_takes: limits.request_takes }) }
    }

    /// Adds a route that answers with JSON.
    pub(super) fn json<In: 'static, Out: Serialize + 'static, F>(
        self,
        route: Route<In, Out>,
        handler: fn(Call<In>) -> F,
    ) -> Self
    where
        F: Future<Output = Result<Out, Problem>> + Send + 'static,
    {
        let status = StatusCode::from_u16(route.spec.status).expect("routes have valid statuses");
        self.raw(route.spec, move |call| async move {
            handler(call.taking()).await.map(|out| (status, Json(out)))
        })
    }

    /// Adds a route whose handler makes the whole response.
    pub(super) fn raw<F>(self, spec: Spec, handler: impl Fn(Call) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output: IntoResponse> + Send + 'static,
    {
        self.add(
            spec,
            Arc::new(move |call| {
                let answer = handler(call);
                Box::pin(async { answer.await.into_response() })
            }),
        )
    }

    fn add(self, spec: Spec, handler: Handler) -> Self {
        let (gate, right) = (Arc::clone(&self.gate), Right::of(spec));
        let answer = move |request: Request| async move {
            match gate.admit(spec, right, request).await {
                Ok(call) if right == Right::Operator && spec.method != Method::Get => {
                    let command = Pending::of(spec, &call).await;
                    let response = handler(call).await;
                    command.answered(response.status());
                    response
                }
                Ok(call) => handler(call).await,
                Err(problem) => problem.into_response(),
            }
        };
        let method = if spec.method == Method::Get { MethodFilter::GET } else { MethodFilter::POST };
        Self { router: self.router.route(spec.path, on(method, answer)), ..self }
    }

    pub(super) fn finish(self) -> Router {
        self.router
    }
}

impl Gate {
    async fn admit(&self, spec: Spec, right: Right, request: Request) -> Result<Call, Problem> {
        let (head, body) = request.into_parts();
        auth::check_host(&self.access, &head.headers)?;
        let body = if spec.method == Method::Get {
            Bytes::new()
        } else {
            auth::check_write(&self.access.writes, &head.headers)?;
            // The client may write, so the limit on unknown connections no longer applies.
            if let Some(connection) = head.extensions.get::<ConnectionState>() {
                connection.recognise();
            }
            read_body(spec, body, self.body_takes).await?
        };
        let caller = if right == Right::Open {
            Caller::default()
        } else {
            let has_secret = auth::has_secret(&self.access, &head.headers);
            Caller::of(&self.app.extras.accounts, &head, has_secret).await
        };
        if right == Right::Operator && !caller.is_operator {
            return Err(caller.refuse(&self.app).await);
        }
        queries::check(spec, &head.uri)?;
        // The list of all roles stays, because the dashboard and `gms drain` read it.
        if (spec.path.starts_with("/v1/roles/") || spec.path.starts_with("/v1/claims"))
            && self.app.control.is_members_only()
        {
            return Err(gms_core::ClaimError::MembersOnly.into());
        }
        Call::new(Arc::clone(&self.app), self.access.port, caller, head, body).await
    }
}

/// Waits for the whole body.
async fn read_body(spec: Spec, body: Body, takes: Duration) -> Result<Bytes, Problem> {
    let is_large = [
        RENEW.spec.path,
        RENEW_ALL.spec.path,
        RELEASE.spec.path,
        RELEASE_BY_SECRET.spec.path,
        KEEP_RUN.spec.path,
    ]
    .contains(&spec.path);
    let max = if is_large { TURNS_BYTES_MAX } else { BODY_BYTES_MAX };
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
