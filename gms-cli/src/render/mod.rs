//! Text for people: events as lines, members and views as tables. It is made from the types that
//! programs read, so that both say the same.

mod event;
mod health;
mod jobs;
pub(crate) mod label;
mod past;
mod table;
pub(crate) mod words;

use std::borrow::Borrow;

use anstyle::{AnsiColor, Style};
use serde::Serialize;
use serde::de::DeserializeOwned;

pub(crate) use event::{drop_own_join, event_line, event_tone, keep_news};
pub(crate) use health::{grade_word, health_details, health_text, outage_text};
pub(crate) use jobs::{job_text, jobs_table, roles_table, top_rows};
pub(crate) use label::step_sentence;
pub(crate) use past::{absences_text, history_text, job_story_text, story_text};
pub(crate) use table::{
    Layout, aligned, as_heard, certificates_table, drop_unused, fitted, keys_table, member_status,
    member_tone, members_table, seeds_table, services_cell, silence_cell, stale_note, status_cell, tags_cell,
    tags_text, versions_table, view_text,
};

/// The value as JSON for programs, or as `text` makes it for people from its escaped strings.
pub(crate) fn show<T: Serialize + ToOwned<Owned: DeserializeOwned> + ?Sized>(
    value: &T,
    as_json: bool,
    text: impl FnOnce(&T, Paint) -> String,
) -> String {
    if as_json {
        return json(value);
    }
    let escaped = crate::printable::copy(value);
    text(escaped.as_ref().map_or(value, Borrow::borrow), Paint(crate::output::colour()))
}

pub(crate) fn json<T: Serialize + ?Sized>(value: &T) -> String {
    gms_text::escape(&serde_json::to_string(value).expect("all keys are text")).into_owned()
}

/// Colours of text, or none.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Paint(pub(crate) bool);

/// How news sounds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Tone {
    Good,
    Warn,
    Bad,
    Plain,
}

impl Paint {
    /// News of this kind.
    pub(crate) fn tone(self, tone: Tone, text: &str) -> String {
        match tone {
            Tone::Good => self.good(text),
            Tone::Warn => self.warn(text),
            Tone::Bad => self.bad(text),
            Tone::Plain => text.to_owned(),
        }
    }

    fn wrap(self, style: Style, text: &str) -> String {
        if self.0 { format!("{style}{text}{style:#}") } else { text.to_owned() }
    }

    /// Errors.
    pub(crate) fn bad(self, text: &str) -> String {
        self.wrap(AnsiColor::Red.on_default(), text)
    }

    /// Warnings.
    pub(crate) fn warn(self, text: &str) -> String {
        self.wrap(AnsiColor::Yellow.on_default(), text)
    }

    /// Good news.
    pub(crate) fn good(self, text: &str) -> String {
        self.wrap(AnsiColor::Green.on_default(), text)
    }

    /// Less important text.
    pub(crate) fn dim(self, text: &str) -> String {
        self.wrap(Style::new().dimmed(), text)
    }
}

#[cfg(test)]
mod tests;
