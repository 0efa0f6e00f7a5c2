//! The state of the `gms top` dashboard, and how the member's answers and key presses update it.

use std::collections::VecDeque;
use std::ops::ControlFlow;

use gms_api::{Event, ServiceRow};
use ratatui::crossterm::event::KeyCode;

use super::feed::{News, State};
use crate::render::{drop_own_join, keep_news};

/// Events that are kept.
const EVENTS_MAX: usize = 300;
/// Rows that a page key moves.
const PAGE: usize = 10;

/// The lists on the screen, from top to bottom.
pub(super) const LISTS: [&str; 4] = ["services", "jobs", "members", "events"];
const SERVICES: usize = 0;
const JOBS: usize = 1;

/// Everything that is drawn.
#[derive(Debug)]
pub(super) struct Screen {
    /// The address of the member asked.
    pub(super) at: String,
    /// What it said last.
    pub(super) state: State,
    /// Why it does not answer, if it does not.
    pub(super) silent: Option<String>,
    /// The newest first.
    pub(super) events: VecDeque<Event>,
    /// Whether colours are allowed.
    pub(super) has_colour: bool,
    /// Whether the help covers everything.
    pub(super) shows_help: bool,
    /// The index in [`LISTS`] of the list that has the focus. It scrolls, and gets the most room.
    pub(super) chosen: usize,
    /// The first row shown of each list.
    pub(super) first: [usize; LISTS.len()],
}

impl Screen {
    /// What is known at the beginning.
    pub(super) fn new(at: String, state: State, has_colour: bool) -> Self {
        let mut screen = Self {
            at,
            chosen: SERVICES,
            state,
            silent: None,
            events: VecDeque::new(),
            has_colour,
            shows_help: false,
            first: [0; LISTS.len()],
        };
        screen.skip_hidden(1);
        screen
    }

    /// Whether the list of jobs is shown.
    pub(super) fn has_jobs(&self) -> bool {
        !self.state.roles.roles.iter().all(gms_api::Role::is_crontab)
    }

    /// Returns the rows of the services.
    pub(super) fn services(&self) -> &[ServiceRow] {
        self.state.health.diagnosis.as_ref().map_or(&[], |it| &it.service_rows)
    }

    /// Moves the focus on by `step` lists, while it is on one that is empty and so hidden.
    fn skip_hidden(&mut self, step: usize) {
        while (self.chosen == SERVICES && self.services().is_empty())
            || (self.chosen == JOBS && !self.has_jobs())
        {
            self.chosen = (self.chosen + step) % LISTS.len();
        }
    }

    /// Takes news, and breaks if the user wants to quit.
    pub(super) fn take(&mut self, news: News) -> ControlFlow<()> {
        match news {
            News::State(state) => {
                self.state = *state;
                self.silent = None;
                self.skip_hidden(1);
            }
            News::Silent(why) => self.silent = Some(why),
            News::Event(mut event) => {
                drop_own_join(&mut event.kind, &event.me);
                if keep_news(&mut event.kind) {
                    self.events.push_front(*event);
                    self.events.truncate(EVENTS_MAX);
                }
            }
            News::Key(key) => return self.press(key),
            News::Resized => {}
            News::Quit => return ControlFlow::Break(()),
        }
        ControlFlow::Continue(())
    }

    fn press(&mut self, key: KeyCode) -> ControlFlow<()> {
        if key == KeyCode::Char('q') {
            return ControlFlow::Break(());
        }
        if std::mem::take(&mut self.shows_help) {
            return ControlFlow::Continue(());
        }
        // Drawing clamps this to the list's length. `End` overshoots, but leaves room to add without overflow.
        let first = &mut self.first[self.chosen];
        match key {
            KeyCode::Char('?') => self.shows_help = true,
            KeyCode::Up => *first = first.saturating_sub(1),
            KeyCode::Down => *first += 1,
            KeyCode::PageUp => *first = first.saturating_sub(PAGE),
            KeyCode::PageDown => *first += PAGE,
            KeyCode::Home => *first = 0,
            KeyCode::End => *first = usize::MAX / 2,
            KeyCode::Left => {
                self.chosen = (self.chosen + LISTS.len() - 1) % LISTS.len();
                self.skip_hidden(LISTS.len() - 1);
            }
            KeyCode::Right | KeyCode::Tab => {
                self.chosen = (self.chosen + 1) % LISTS.len();
                self.skip_hidden(1);
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }
}
