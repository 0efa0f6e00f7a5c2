//! `gms events`: follows a member's events, and resumes after a broken connection.

use std::io::IsTerminal;
use std::time::Duration;

use gms_api::client::{Blocking, Client, Error, ErrorKind, Events};
use gms_api::internal::is_passing_refusal;
use gms_api::{Event, EventKind};

use crate::args::EventsArgs;
use crate::exit::{Code, Failure};
use crate::render::{event_line, keep_news, show};
use crate::{output, remote};

/// The first wait before reconnecting. It doubles after each failure, up to [`RETRY_MAX`].
const RETRY_FIRST: Duration = Duration::from_millis(100);
const RETRY_MAX: Duration = Duration::from_secs(2);
/// How many past events `--last` searches for ones that are not routine.
const PAST_EVENTS: usize = 1024;
/// How many times more events each step of that search asks for.
const SEARCH_GROWTH: usize = 8;

pub(crate) fn command(args: &EventsArgs) -> Result<Code, Failure> {
    let member = remote::reader(&args.at)?;
    let print = |event: &Event| output::line(&show(event, args.json, event_line));
    // A script gets each refusal.
    let is_piped = !std::io::stdout().is_terminal();
    let shown = |mut event: Event| {
        let is_for_script = args.json || (is_piped && is_passing_refusal(&event.kind));
        (is_for_script || keep_news(&mut event.kind)).then_some(event)
    };
    if let Some(last) = args.last {
        let fetch =
            |count: usize| member.ask(async |client| client.history(0, count).await).map(|it| it.events);
        last_shown(last, fetch, shown)?.iter().try_for_each(print)?;
        return Ok(Code::Success);
    }
    let warnings = if args.with_quiet { Warnings::Followed } else { Warnings::Omitted };
    follow(&member, None, warnings, &|news| match news {
        News::Told(event) => match shown(event.clone()) {
            Some(event) => print(&event),
            None => Ok(()),
        },
        News::Broke => {
            output::complain(&format!("the connection to {} broke; trying again", args.at.at));
            Ok(())
        }
    })?;
    Ok(Code::Success)
}

/// Returns the `last` events that are `shown`. Most may be routine, so it asks for more until it has enough.
fn last_shown<T>(
    last: usize,
    mut fetch: impl FnMut(usize) -> Result<Vec<T>, Error>,
    shown: impl Fn(T) -> Option<T>,
) -> Result<Vec<T>, Error> {
    let mut count = last;
    loop {
        let past = fetch(count)?;
        let is_exhausted = past.len() < count || count >= PAST_EVENTS;
        let mut news = Vec::from_iter(past.into_iter().filter_map(&shown));
        if is_exhausted || news.len() >= last {
            return Ok(news.split_off(news.len().saturating_sub(last)));
        }
        count = PAST_EVENTS.min(count * SEARCH_GROWTH);
    }
}

/// Whether a reader gets the early warnings that a peer has gone quiet.
#[derive(Clone, Copy)]
pub(super) enum Warnings {
    Omitted,
    /// A person reads them.
    Shown,
    /// A program may route by them, so the member tests its own links.
    Followed,
}

/// What [`follow`] passes to its callback.
pub(super) enum News<'a> {
    Told(&'a Event),
    /// The connection broke, and is tried again.
    Broke,
}

/// Hands on the events after the id `last`, or from now on, until the member stops.
///
/// Only the first connection has to succeed: a member that goes away later may come back.
pub(super) fn follow(
    member: &Blocking,
    last: Option<&str>,
    warnings: Warnings,
    hear: &dyn Fn(News<'_>) -> Result<(), Failure>,
) -> Result<(), Failure> {
    member.ask(async |client| {
        let mut events = connect(client, last, warnings).await?;
        let mut reporter = None;
        loop {
            match events.next().await {
                Ok(Some(event)) => {
                    let is_other_member = match reporter.replace(event.me.clone()) {
                        Some(previous) => previous != event.me,
                        // The first event may come from any of several addresses.
                        None => client.split().len() > 1,
                    };
                    if is_other_member && matches!(event.kind, EventKind::Lagged { restarted: true, .. }) {
                        // A member that has never seen the previous one would now replay its whole past.
                        events = reconnect(client, None, warnings).await;
                    }
                    hear(News::Told(&event))?;
                }
                Ok(None) => return Ok(()),
                Err(error) if matches!(error.kind, ErrorKind::Unexpected(_)) => return Err(error.into()),
                Err(_) => {
                    hear(News::Broke)?;
                    tokio::time::sleep(RETRY_FIRST).await;
                    events = reconnect(client, events.last_id(), warnings).await;
                }
            }
        }
    })
}

async fn connect(client: &Client, last: Option<&str>, warnings: Warnings) -> Result<Events, Error> {
    match warnings {
        Warnings::Omitted => client.events(last).await,
        Warnings::Shown => gms_api::internal::peek_events(client, last).await,
        Warnings::Followed => client.events_with_quiet(last).await,
    }
}

async fn reconnect(client: &Client, last: Option<&str>, warnings: Warnings) -> Events {
    let mut wait = RETRY_FIRST;
    let mut has_complained = false;
    loop {
        match connect(client, last, warnings).await {
            Ok(events) => return events,
            Err(error) if remote::names_its_step(&error) && !has_complained => {
                output::complain(&error.to_string());
                has_complained = true;
            }
            Err(_) => {}
        }
        wait = (wait * 2).min(RETRY_MAX);
        tokio::time::sleep(wait).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Searches the events `0..kept`, of which every `nth` is shown. Also returns how many each request wanted.
    fn search(last: usize, kept: usize, nth: usize) -> (Vec<usize>, Vec<usize>) {
        let mut counts = Vec::new();
        let fetch = |count: usize| {
            counts.push(count);
            Ok(Vec::from_iter(kept.saturating_sub(count)..kept))
        };
        let found =
            last_shown(last, fetch, |event: usize| event.is_multiple_of(nth).then_some(event)).unwrap();
        (found, counts)
    }

    #[test]
    fn older_events_are_fetched_only_if_news_is_lacking() {
        assert_eq!(search(2, 2000, 1), (vec![1998, 1999], vec![2]));
        assert_eq!(search(2, 2000, 5), (vec![1990, 1995], vec![2, 16]));
        assert_eq!(search(2, 2000, 1500), (vec![1500], vec![2, 16, 128, 1024]));
        assert_eq!(search(2, 10, 100), (vec![0], vec![2, 16]));
    }
}
