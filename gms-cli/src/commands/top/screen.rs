//! The state of the `gms top` dashboard, and how the member's answers and key presses update it.

use std::collections::VecDeque;
use std::ops::ControlFlow;

use gms_api::Event;
use ratatui::crossterm::event::KeyCode;

use super::feed::{News, State};
use crate::render::{drop_own_join, keep_news};

/// Events that are kept.
const EVENTS_MAX: usize = 300;
/// Rows that a page key moves.
const PAGE: usize = 10;

/// The lists on the screen, from top to bottom.
pub(super) const LISTS: [&str; 3] = ["jobs", "members", "events"];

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
        Self {
            at,
            // Start at the jobs (0), or at the members (1) if there are no jobs to scroll.
            chosen: usize::from(state.roles.roles.is_empty()),
            state,
            silent: None,
            events: VecDeque::new(),
            has_colour,
            shows_help: false,
            first: [0; LISTS.len()],
        }
    }

    /// Takes news, and breaks if the user wants to quit.
    pub(super) fn take(&mut self, news: News) -> ControlFlow<()> {
        match news {
            News::State(state) => (self.state, self.silent) = (*state, None),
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
            KeyCode::Left => self.chosen = (self.chosen + LISTS.len() - 1) % LISTS.len(),
            KeyCode::Right | KeyCode::Tab => self.chosen = (self.chosen + 1) % LISTS.len(),
            _ => {}
        }
        ControlFlow::Continue(())
    }
}
