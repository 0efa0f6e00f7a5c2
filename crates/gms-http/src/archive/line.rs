//! One line of the timeline that `gms why` prints.

use jiff::Timestamp;

/// A sentence and its time.
pub(super) struct Line {
    pub(super) at: Timestamp,
    pub(super) text: String,
    pub(super) is_routine: bool,
}

impl Line {
    pub(super) const fn new(at: Timestamp, text: String) -> Self {
        Self { at, text, is_routine: false }
    }
}

impl From<Line> for gms_api::StoryLine {
    fn from(Line { at, text, is_routine }: Line) -> Self {
        let mut line = Self::default();
        line.at = format!("{at:.3}");
        line.text = text;
        line.routine = is_routine.then_some(true);
        line
    }
}

/// Milliseconds as people say them.
pub(super) use gms_text::millis as spoken;
