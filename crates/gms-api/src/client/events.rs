//! Follows a member's events.

use std::collections::VecDeque;
use std::time::Duration;

use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::header;

use super::failover::Round;
use super::sse::{Message, Parser};
use super::{Client, Error, ErrorKind, parse};
use crate::routes::{EVENTS, STREAM};
use crate::{Event, EventKind};

/// Silence after which a connection counts as broken: three of the member's keep-alive intervals.
const SILENCE_MAX: Duration = Duration::from_secs(15);

/// A member's events, from [`Client::events`].
#[derive(Debug)]
pub struct Events {
    client: Client,
    body: Incoming,
    parser: Parser,
    /// Messages that are parsed, but not yet returned.
    ready: VecDeque<Message>,
    last_id: Option<String>,
    has_stopped: bool,
}

/// Like [`Client::events_with_quiet`], for a caller that routes nothing by the warnings.
pub async fn peek_events(client: &Client, after: Option<&str>) -> Result<Events, Error> {
    client.events_at_any(after, "?quiet=true&follows=false").await
}

impl Client {
    /// Follows the events after the one with the id `after`, or from now on. The id `0` asks for all
    /// events that the member still has.
    pub async fn events(&self, after: Option<&str>) -> Result<Events, Error> {
        self.events_at_any(after, "").await
    }

    /// The same, with the events `member_quiet` and `member_heard`.
    pub async fn events_with_quiet(&self, after: Option<&str>) -> Result<Events, Error> {
        self.events_at_any(after, "?quiet=true").await
    }

    /// Follows the events for a watcher, which can poll instead, and so must not take a reader's place.
    pub(super) async fn wake_ups(&self) -> Result<Events, Error> {
        self.events_at_any(None, "?quiet=true&watcher=true&follows=false").await
    }

    async fn events_at_any(&self, after: Option<&str>, query: &str) -> Result<Events, Error> {
        let mut round = Round::new(self, EVENTS.spec);
        loop {
            match round.client().events_once(after, query).await {
                Ok(events) => return Ok(events),
                Err(error) => round.go_on(error)?,
            }
        }
    }

    async fn events_once(&self, after: Option<&str>, query: &str) -> Result<Events, Error> {
        let mut request = self.request(&[EVENTS.spec.path, query].concat()).header(header::ACCEPT, STREAM);
        if let Some(id) = after {
            request = request.header("last-event-id", id);
        }
        let request = super::with_body(request, String::new()).map_err(|kind| self.error(kind))?;
        let (response, _) = self.in_time(self.send(&request, None, None)).await?;
        let media_type = response.headers().get(header::CONTENT_TYPE);
        if !media_type.is_some_and(|it| it.as_bytes().starts_with(STREAM.as_bytes())) {
            return Err(self.error(ErrorKind::Unexpected("its answer is not an event stream".into())));
        }
        Ok(Events {
            client: self.clone(),
            body: response.into_body(),
            parser: Parser::default(),
            ready: VecDeque::new(),
            last_id: after.map(String::from),
            has_stopped: false,
        })
    }
}

impl Events {
    /// Returns the next event, or `None` after the member has stopped. Cancelling it loses nothing.
    ///
    /// # Errors
    ///
    /// Fails if the connection breaks. To resume, pass [`last_id`](Self::last_id) to
    /// [`Client::events`]. The member reports any gap as [`EventKind::Lagged`].
    pub async fn next(&mut self) -> Result<Option<Event>, Error> {
        self.read().await.map_err(|kind| self.client.error(kind))
    }

    /// Returns the position in the stream.
    pub fn last_id(&self) -> Option<&str> {
        self.last_id.as_deref()
    }

    async fn read(&mut self) -> Result<Option<Event>, ErrorKind> {
        while !self.has_stopped {
            if let Some(event) = self.read_message().await? {
                return Ok(Some(event));
            }
        }
        Ok(None)
    }

    /// Waits for one message, and returns its event. One without data only moves the position, or wakes a watcher.
    pub(super) async fn read_message(&mut self) -> Result<Option<Event>, ErrorKind> {
        let Message { id, data } = loop {
            match self.ready.pop_front() {
                Some(message) => break message,
                None => self.receive().await?,
            }
        };
        self.last_id = id.or_else(|| self.last_id.take());
        if data.is_empty() {
            return Ok(None);
        }
        let event: Event = parse(data.as_bytes())?;
        self.has_stopped = matches!(event.kind, EventKind::Stopped { .. });
        Ok(Some(event))
    }

    async fn receive(&mut self) -> Result<(), ErrorKind> {
        let frame = tokio::time::timeout(SILENCE_MAX, self.body.frame()).await;
        let frame = frame.map_err(|_| ErrorKind::TimedOut(SILENCE_MAX))?;
        let bytes = frame.and_then(Result::ok).ok_or(ErrorKind::Truncated)?.into_data().unwrap_or_default();
        let endless = || ErrorKind::Unexpected("an event is longer than 16 MiB".into());
        self.ready.extend(self.parser.take(&bytes).ok_or_else(endless)?);
        Ok(())
    }
}
