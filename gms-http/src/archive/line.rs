//! One line of the timeline that `gms why` prints.

use jiff::Timestamp;

/// A sentence and its time.
pub(super) struct Line {
    pub(super) at: Timestamp,
    pub(super) text: String,
}

impl Line {
    pub(super) const fn new(at: Timestamp, text: String) -> Self {
        Self { at, text }
    }
}

impl From<Line> for gms_api::StoryLine {
    fn from(Line { at, text }: Line) -> Self {
        let mut line = Self::default();
        (line.at, line.text) = (format!("{at:.3}"), text);
        line
    }
}

/// Milliseconds as people say them.
pub(super) use gms_text::millis as spoken;
