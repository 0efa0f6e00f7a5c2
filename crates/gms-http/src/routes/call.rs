//! What a handler receives: an HTTP request that has passed the access checks, with the shared state.

use std::marker::PhantomData;
use std::sync::Arc;

use axum::Json;
use axum::body::Bytes;
use axum::extract::{FromRequestParts as _, NestedPath, Query, RawPathParams};
use axum::http::request::Parts;
use serde::de::DeserializeOwned;

use crate::app::App;
use crate::caller::Caller;
use crate::problem::Problem;

/// A request to a route that takes `In`.
pub(super) struct Call<In = ()> {
    pub(super) app: Arc<App>,
    /// The member or role in the path, if the route has one.
    pub(super) name: String,
    /// The listener's port, if it is ours.
    pub(super) port: Option<u16>,
    /// The sender. It is left empty on routes that are open to all.
    pub(super) caller: Caller,
    pub(super) head: Parts,
    pub(super) body: Bytes,
    input: PhantomData<fn() -> In>,
}

impl Call {
    pub(super) async fn new(
        app: Arc<App>,
        port: Option<u16>,
        caller: Caller,
        mut head: Parts,
        body: Bytes,
    ) -> Result<Self, Problem> {
        let params = RawPathParams::from_request_parts(&mut head, &()).await.map_err(|error| {
            Problem::new(error.status(), format!("{error}: write the name percent-encoded in UTF-8"))
        })?;
        // The path at which the routes are mounted may have parameters of its own.
        let name = params.iter().last().map(|(_, name)| name.to_owned()).unwrap_or_default();
        Ok(Self { app, name, port, caller, head, body, input: PhantomData })
    }

    /// The path at which an application has mounted the routes, unless it has parameters.
    pub(super) fn prefix(&self) -> Option<&str> {
        let path = self.head.extensions.get::<NestedPath>()?.as_str();
        (!path.contains('{')).then(|| path.trim_end_matches('/'))
    }
}

impl<In> Call<In> {
    /// Sets the type that `body` and `query` parse.
    pub(super) fn taking<Other>(self) -> Call<Other> {
        let Self { app, name, port, caller, head, body, .. } = self;
        Call { app, name, port, caller, head, body, input: PhantomData }
    }

    /// Drops the request. Call this before a long wait: the head and body keep a read buffer of 8 KiB
    /// alive, while hyper reads into a new one to notice a hang-up.
    pub(super) fn into_app(self) -> Arc<App> {
        self.app
    }
}

impl<In: DeserializeOwned> Call<In> {
    /// Parses the body. `advice` tells a client what to send instead.
    pub(super) fn body(&self, advice: &str) -> Result<In, Problem> {
        let parsed = Json::from_bytes(&self.body).map(|Json(input)| input);
        parsed.map_err(|error| Problem::new(error.status(), format!("{}: {advice}", error.body_text())))
    }

    /// Parses the query in the same way.
    pub(super) fn query(&self, advice: &str) -> Result<In, Problem> {
        let parsed = Query::try_from_uri(&self.head.uri).map(|Query(input)| input);
        parsed.map_err(|error| Problem::new(error.status(), format!("{}: {advice}", error.body_text())))
    }
}
