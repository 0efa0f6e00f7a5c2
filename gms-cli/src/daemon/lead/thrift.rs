//! What a scheduler does only once in a while. It wakes each second, and a crontab may have a thousand of them.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use gms_core::Timestamp;
use gms_core::roles::Entry;

/// The rules of a time zone may change meanwhile.
const ANSWER_LASTS: Duration = Duration::from_secs(60);
/// The pause between equal entries doubles so many times.
const DOUBLINGS_MAX: u32 = 4;

/// The last answer to a question about the schedule.
#[derive(Default)]
pub(super) struct LastAnswer<Q>(Mutex<Option<Answer<Q>>>);

/// The question, until when the answer lasts, and the answer.
type Answer<Q> = (Q, Timestamp, Option<u64>);

impl<Q: PartialEq> LastAnswer<Q> {
    pub(super) fn to(&self, now: Timestamp, question: Q, find: impl FnOnce() -> Option<u64>) -> Option<u64> {
        let mut last = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        last.take_if(|(asked, until, _)| *asked != question || now >= *until);
        last.get_or_insert_with(|| (question, now + ANSWER_LASTS, find())).2
    }
}

/// Spaces the repeats of an entry. Each costs the member time, so a slow member would get slower.
#[derive(Default)]
pub(super) struct Repeats(Option<(Entry, u32, Timestamp)>);

impl Repeats {
    /// Whether to send it now. If so, it counts as sent.
    pub(super) fn admit(&mut self, now: Timestamp, entry: Entry, first_pause: Duration) -> bool {
        let sent = match self.0.filter(|(last, ..)| *last == entry) {
            Some((_, _, again_at)) if now < again_at => return false,
            Some((_, sent, _)) => DOUBLINGS_MAX.min(sent + 1),
            None => 0,
        };
        self.0 = Some((entry, sent, now + first_pause * (1 << sent)));
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_lasts_for_one_question_and_one_minute() {
        let last = LastAnswer::default();
        let answers = [(0, 'a'), (59_999, 'a'), (60_000, 'a'), (60_001, 'b')]
            .map(|(ms, question)| last.to(Timestamp::from_millis(ms), question, || Some(ms)));
        assert_eq!(answers, [0, 0, 60_000, 60_001].map(Some));
    }
}
