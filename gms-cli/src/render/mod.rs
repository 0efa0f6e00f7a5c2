//! Text for people: events as lines, members and views as tables. It is made from the JSON that
//! programs read, so that both say the same.

mod event;
mod past;
mod step;
mod table;
pub(crate) mod words;

pub(crate) use event::{event_line, event_sentence, event_tone};
pub(crate) use past::{health_text, history_text, story_text};
pub(crate) use step::step_sentence;
pub(crate) use table::{
    aligned, keys_table, member_status, members_table, role_name, role_owner, roles_table, seeds_table,
    stale_note, versions_table, view_text,
};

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

    fn wrap(self, code: &str, text: &str) -> String {
        if self.0 { format!("\x1b[{code}m{text}\x1b[0m") } else { text.to_owned() }
    }

    /// Errors.
    pub(crate) fn bad(self, text: &str) -> String {
        self.wrap("31", text)
    }

    /// Warnings.
    pub(crate) fn warn(self, text: &str) -> String {
        self.wrap("33", text)
    }

    /// Good news.
    pub(crate) fn good(self, text: &str) -> String {
        self.wrap("32", text)
    }

    /// Less important text.
    pub(crate) fn dim(self, text: &str) -> String {
        self.wrap("2", text)
    }
}

#[cfg(test)]
mod tests;
