//! `GET /v1/events`: events as they happen, as server-sent events.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::http::{HeaderValue, StatusCode};
use axum::response::IntoResponse;
use axum::response::sse::{Event, KeepAlive, Sse};
use futures_util::stream::{self, StreamExt as _};
use tokio::sync::Semaphore;

use super::call::Call;
use crate::app::Limits;
use crate::connection::ConnectionState;
use crate::problem::Problem;

/// Silence after which a comment is sent, so that both ends notice a dead connection.
const KEEP_ALIVE: Duration = Duration::from_secs(5);

/// Unknown parameters are ignored, as in all releases.
#[derive(serde::Deserialize)]
struct Query {
    #[serde(default)]
    quiet: bool,
    /// Whether events only wake the caller, which polls if it is refused.
    #[serde(default)]
    watcher: bool,
}

/// The free places for streams. Watchers have their own, so that neither use keeps the other out.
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
    let room = Arc::clone(places).try_acquire_owned().map_err(|_| {
        Problem::unavailable(
            "too many follow this member's events already: end some of them, or ask another member",
        )
    })?;
    // The server of an application that has mounted the routes does not track its connections for us.
    let held = (room, call.head.extensions.get::<ConnectionState>().map(ConnectionState::follow));
    let resume =
        call.head.headers.get("last-event-id").filter(|id| !id.is_empty()).map(event_id).transpose()?;
    let last = resume.unwrap_or_else(|| call.app.backlog.newest());
    // An id without data is no event. It lets a reader resume even if it is cut off before its first.
    let position = resume.is_none().then(|| Event::default().id(last.to_string()));
    let cursor = query.quiet.then(|| call.app.backlog.cursor(resume));
    let events = stream::unfold((call.app, last, cursor, held), |(app, last, mut cursor, held)| async move {
        let entry = app.backlog.next(last, cursor.as_mut()).await?;
        let event = Event::default().id(entry.id.to_string()).event(&entry.name).data(entry.json());
        Some((event, (app, entry.id, cursor, held)))
    });
    let stream = stream::iter(position).chain(events).map(Ok::<_, Infallible>);
    Ok(Sse::new(stream).keep_alive(KeepAlive::new().interval(KEEP_ALIVE)))
}

/// Starting from the present instead would lose events without a word.
fn event_id(header: &HeaderValue) -> Result<u64, Problem> {
    header.to_str().ok().and_then(|id| id.trim().parse().ok()).ok_or_else(|| {
        let detail = "Last-Event-ID is not a whole number: send the id of the last event, or 0 for all";
        Problem::new(StatusCode::BAD_REQUEST, detail)
    })
}
