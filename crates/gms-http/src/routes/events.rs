//! `GET /v1/events`: events as they happen, as server-sent events.

use std::convert::Infallible;
use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use axum::http::{HeaderValue, StatusCode};
use axum::response::IntoResponse;
use axum::response::sse::{Event, KeepAlive, Sse};
use futures_util::stream::{self, StreamExt as _};
use gms_core::MemberChange;
use tokio::sync::Semaphore;

use super::call::Call;
use crate::app::Limits;
use crate::connection::ConnectionState;
use crate::problem::Problem;

/// Silence after which a comment is sent, so that both ends notice a dead connection.
const KEEP_ALIVE: Duration = Duration::from_secs(5);

#[derive(serde::Deserialize)]
struct Query {
    /// Whether to add the early warnings about missed heartbeats: `member_quiet` and `member_heard`.
    #[serde(default)]
    quiet: bool,
    /// Whether the client is a *watcher*: it uses events only as a cue to read again, and can poll instead.
    #[serde(default)]
    watcher: bool,
    /// Whether the stream counts as a follower of the list. By default, one with early warnings does.
    follows: Option<bool>,
}

/// One permit for each open stream. Watchers have their own, so they can't crowd out ordinary readers.
pub(super) struct Places {
    readers: Arc<Semaphore>,
    watchers: Arc<Semaphore>,
}

impl Places {
    pub(super) fn new(limits: &Limits) -> Self {
        // A full server closes streams last, so both kinds together must leave connections for requests.
        let watchers = limits.event_readers.min(limits.connections / 4);
        Self {
            readers: Semaphore::new(limits.event_readers).into(),
            watchers: Semaphore::new(watchers).into(),
        }
    }
}

/// Streams the events after `Last-Event-ID`, or else from now on.
pub(super) async fn follow(call: Call, places: Arc<Places>) -> Result<impl IntoResponse, Problem> {
    let call = call.taking::<Query>();
    let query =
        call.query("send quiet=true for early warnings and watcher=true for wake-ups, or leave them out")?;
    let places = if query.watcher { &places.watchers } else { &places.readers };
    let permit = Arc::clone(places).try_acquire_owned().map_err(|_| {
        Problem::unavailable(
            "too many follow this member's events already: end some of them, or ask another member",
        )
    })?;
    let follower = query.follows.unwrap_or(query.quiet).then(|| call.app.control.watch_members());
    // The stream owns these guards until it ends. An application's own server provides no `ConnectionState`.
    let guards =
        (permit, follower, call.head.extensions.get::<ConnectionState>().map(ConnectionState::follow));
    let requested_id =
        call.head.headers.get("last-event-id").filter(|id| !id.is_empty()).map(event_id).transpose()?;
    let last_id = requested_id.unwrap_or_else(|| call.app.backlog.newest());
    // A new reader first gets an id without data, so that it can resume even before its first event.
    let greeting = requested_id.is_none().then(|| position(last_id));
    // Early warnings are optional, so a separate cursor tracks which of them this reader has had.
    let warnings = query.quiet.then(|| call.app.backlog.cursor(requested_id));
    // A leave that no view shows has no event. So a watcher gets its position again, as a cue.
    let changes = stream::iter(query.watcher.then(|| call.app.control.watch_leavers()).flatten()).flatten();
    let cues = changes.filter(|change| ready(matches!(change, MemberChange::Updated(_)))).boxed();
    let start = (call.app, last_id, warnings, cues, guards);
    let events = stream::unfold(start, |(app, last_id, mut warnings, mut cues, guards)| async move {
        let (event, id) = tokio::select! {
            biased;
            entry = app.backlog.next(last_id, warnings.as_mut()) => {
                let entry = entry?;
                (position(entry.id).event(&entry.name).data(entry.json()), entry.id)
            }
            Some(_) = cues.next() => (position(last_id), last_id),
        };
        Some((event, (app, id, warnings, cues, guards)))
    });
    let stream = stream::iter(greeting).chain(events).map(Ok::<_, Infallible>);
    // Without this header, nginx holds the events back until its buffer is full.
    let unbuffered = [("x-accel-buffering", "no")];
    Ok((unbuffered, Sse::new(stream).keep_alive(KeepAlive::new().interval(KEEP_ALIVE))))
}

/// Returns a message that has only an id.
fn position(id: u64) -> Event {
    Event::default().id(id.to_string())
}

/// Parses `Last-Event-ID`. A bad id is an error, because ignoring it would silently skip events.
fn event_id(header: &HeaderValue) -> Result<u64, Problem> {
    header.to_str().ok().and_then(|id| id.trim().parse().ok()).ok_or_else(|| {
        let detail = "Last-Event-ID is not a whole number: send the id of the last event, or 0 for all";
        Problem::new(StatusCode::BAD_REQUEST, detail)
    })
}
