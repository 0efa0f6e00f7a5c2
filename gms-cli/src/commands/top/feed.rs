//! Collects the input of `gms top`, the live dashboard, into one channel.
//!
//! Each source blocks, so each has a thread: one polls the member's state, one follows its events, and one
//! reads the keyboard.

use std::sync::mpsc::{self, Receiver, Sender};
use std::thread;
use std::time::Duration;

use gms_api::client::Blocking;
use gms_api::{Health, Roles, View};
use ratatui::crossterm::event::{self, Event, KeyCode, KeyEventKind, KeyModifiers};

use super::super::events::{self, follow};
use super::super::status;
use crate::args::At;
use crate::exit::{Failure, no_thread};
use crate::remote;

/// How often the member is asked when nothing happens: silences and loss change without an event.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Something new to show.
#[derive(Debug)]
pub(super) enum News {
    /// What the member answered.
    State(Box<State>),
    /// It does not answer, with a sentence that says why.
    Silent(String),
    /// The member reported an event.
    Event(Box<gms_api::Event>),
    /// A key was pressed.
    Key(KeyCode),
    /// The terminal has another size.
    Resized,
    /// The user wants to quit.
    Quit,
}

/// What a member says of its cluster.
#[derive(Clone, PartialEq, Debug)]
pub(super) struct State {
    /// As `GET /v1/view` answers.
    pub(super) view: View,
    /// As `gms status --json` prints it.
    pub(super) health: Health,
    /// As `GET /v1/roles` answers.
    pub(super) roles: Roles,
}

/// Asks the member for everything.
pub(super) fn ask(client: &Blocking) -> Result<State, Failure> {
    let health = status::ask(client)?;
    let answers =
        client.ask(async |client| Ok((gms_api::internal::peek_list(client).await?, client.owners().await?)));
    let (view, roles) = answers.map_err(status::no_answer)?;
    Ok(State { view, health, roles })
}

/// Starts the threads. They run until the process ends.
pub(super) fn start(at: &At, news: &Sender<News>) -> Result<(), Failure> {
    let (asker, follower) = (remote::reader(at)?, remote::reader(at)?);
    let (happened, changes) = mpsc::channel();
    let [to_ask, to_follow, to_read] = [(); 3].map(|()| news.clone());
    thread::Builder::new().spawn(move || poll_state(&asker, &changes, &to_ask)).map_err(no_thread)?;
    thread::Builder::new()
        .spawn(move || follow_events(&follower, &happened, &to_follow))
        .map_err(no_thread)?;
    thread::Builder::new().spawn(move || read_keys(&to_read)).map_err(no_thread)?;
    Ok(())
}

fn poll_state(client: &Blocking, changes: &Receiver<()>, news: &Sender<News>) {
    loop {
        let answer = ask(client)
            .map_or_else(|failure| News::Silent(failure.sentence), |state| News::State(state.into()));
        if news.send(answer).is_err() {
            return;
        }
        // An event is a reason to ask at once.
        let _ = changes.recv_timeout(POLL_INTERVAL);
        changes.try_iter().for_each(drop);
    }
}

fn follow_events(client: &Blocking, happened: &Sender<()>, news: &Sender<News>) {
    let closed = |_| Failure::closed_output();
    loop {
        // Event id 0 asks for all events from the start: a member that has restarted has new ones.
        let ended = follow(client, Some("0"), events::Warnings::Shown, &|heard| {
            if let events::News::Told(event) = heard {
                news.send(News::Event(event.clone().into())).map_err(closed)?;
                let _ = happened.send(());
            }
            Ok(())
        });
        if ended == Err(Failure::closed_output()) {
            return;
        }
        thread::sleep(POLL_INTERVAL);
    }
}

fn read_keys(news: &Sender<News>) {
    loop {
        let read = match event::read() {
            Ok(Event::Key(key)) if key.kind == KeyEventKind::Release => continue,
            // In raw mode, Ctrl-C arrives as a key, not as a signal.
            Ok(Event::Key(key))
                if key.code == KeyCode::Char('c') && key.modifiers.contains(KeyModifiers::CONTROL) =>
            {
                News::Quit
            }
            Ok(Event::Key(key)) => News::Key(key.code),
            Ok(Event::Resize(..)) => News::Resized,
            Ok(_) => continue,
            // The terminal is gone.
            Err(_) => {
                drop(news.send(News::Quit));
                thread::sleep(POLL_INTERVAL);
                continue;
            }
        };
        if news.send(read).is_err() {
            return;
        }
    }
}
