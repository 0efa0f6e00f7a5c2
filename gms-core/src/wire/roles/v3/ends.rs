//! Encodes how a job's runs ended: an operator's stop request, the outcomes `Killed` and
//! `Cancelled`, and durations.
//!
//! These are optional tag-length-value fields of a job's replicated state ([`Progress`]) and of
//! updates to it ([`Entry`]). A build that lacks them may have stored a snapshot, after it copied them
//! unchanged and recorded new runs. So each value in the state names its run, and the reader ignores values
//! whose run is gone. These fields must come after those that hold the runs.

use serde::{Deserialize, Serialize};

use crate::model::roles::job::{Entry, EntryAction, Outcome, Progress, Run};
use crate::wire::fields::{value_of, write_field};

pub(super) const STOP: u8 = 40;
const OUTCOMES: u8 = 41;
pub(super) const TOOK: u8 = 42;

const UPDATE_OUTCOME: u8 = 40;
const UPDATE_TOOK: u8 = 41;

/// Identifies a run by its scheduled time in milliseconds and its attempt number.
type RunKey = (u64, u32);

/// An outcome for which the base encoding has `Interrupted`.
#[derive(Clone, Copy, Serialize, Deserialize)]
enum NewerOutcome {
    Killed(i32),
    Cancelled,
}

impl NewerOutcome {
    const fn of(outcome: Outcome) -> Option<Self> {
        match outcome {
            Outcome::Killed(code) => Some(Self::Killed(code)),
            Outcome::Cancelled => Some(Self::Cancelled),
            _ => None,
        }
    }
}

/// Replaces the stand-in `Interrupted` with the real outcome, if there is one.
const fn restore(outcome: &mut Outcome, newer: Option<NewerOutcome>) {
    match (*outcome, newer) {
        (Outcome::Interrupted, Some(NewerOutcome::Killed(code))) => *outcome = Outcome::Killed(code),
        (Outcome::Interrupted, Some(NewerOutcome::Cancelled)) => *outcome = Outcome::Cancelled,
        _ => {}
    }
}

//= docs/protocol.md#sc-24
pub(super) fn write_progress(bytes: &mut Vec<u8>, mut it: Progress) {
    let newer: Vec<_> =
        outcomes(&mut it).filter_map(|(key, it)| Some((key, NewerOutcome::of(*it)?))).collect();
    let took: Vec<_> = runs(&mut it).filter_map(|run| Some((key(run), run.took_ms?))).collect();
    write_field(bytes, STOP, it.stop_ms);
    write_field(bytes, OUTCOMES, (!newer.is_empty()).then_some(newer));
    write_field(bytes, TOOK, (!took.is_empty()).then_some(took));
}

pub(super) fn read_progress(it: &mut Progress, tag: u8, field: &[u8]) -> Option<()> {
    match tag {
        STOP => it.stop_ms = value_of(field),
        OUTCOMES => {
            let all: Vec<_> = value_of(field)?;
            outcomes(it).for_each(|(key, outcome)| restore(outcome, find(&all, key)));
        }
        _ => {
            let all: Vec<_> = value_of(field)?;
            runs(it).for_each(|run| run.took_ms = find(&all, key(run)));
        }
    }
    Some(())
}

pub(super) fn write_entry(bytes: &mut Vec<u8>, entry: Entry) {
    if let EntryAction::End(outcome) = entry.action {
        write_field(bytes, UPDATE_OUTCOME, NewerOutcome::of(outcome));
    }
    write_field(bytes, UPDATE_TOOK, entry.took_ms);
}

pub(super) fn read_entry(entry: &mut Entry, tag: u8, field: &[u8]) {
    match (tag, &mut entry.action) {
        (UPDATE_OUTCOME, EntryAction::End(outcome)) => restore(outcome, value_of(field)),
        (UPDATE_TOOK, _) => entry.took_ms = value_of(field),
        _ => {}
    }
}

const fn key(run: &Run) -> RunKey {
    (run.slot_ms, run.attempt)
}

fn find<T: Copy>(all: &[(RunKey, T)], key: RunKey) -> Option<T> {
    all.iter().find(|(its, _)| *its == key).map(|(_, value)| *value)
}

fn runs(it: &mut Progress) -> impl Iterator<Item = &mut Run> {
    it.last.iter_mut().chain(&mut it.earlier).map(|(run, _)| run).chain(&mut it.running)
}

/// Iterates over the outcomes of finished runs and of queued notifications.
fn outcomes(it: &mut Progress) -> impl Iterator<Item = (RunKey, &mut Outcome)> {
    let notices = it.notices.iter_mut().flatten().map(|it| ((it.slot_ms, it.attempt), &mut it.outcome));
    it.last.iter_mut().chain(&mut it.earlier).map(|(run, outcome)| (key(run), outcome)).chain(notices)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::decode::value_bytes;

    #[test]
    fn older_builds_see_an_interruption() {
        let ended = |slot_ms, outcome, took_ms| Progress {
            last: Some((Run { slot_ms, attempt: 1, took_ms, ..Run::default() }, outcome)),
            ..Progress::default()
        };
        for (outcome, recorded) in [
            (Outcome::Killed(0), &[41, 5, 1, 9, 1, 0, 0, 42, 4, 1, 9, 1, 7][..]),
            (Outcome::Cancelled, &[41, 4, 1, 9, 1, 1, 42, 4, 1, 9, 1, 7]),
        ] {
            assert_eq!(value_bytes(&outcome), value_bytes(&Outcome::Interrupted));
            let mut bytes = Vec::new();
            write_progress(&mut bytes, ended(9, outcome, Some(7)));
            assert_eq!(bytes, recorded);
            // An older proposer has closed slot 10, and kept the fields.
            for (slot_ms, expected) in [(9, (Some(7), outcome)), (10, (None, Outcome::Interrupted))] {
                let mut read = ended(slot_ms, Outcome::Interrupted, None);
                super::super::fields(&bytes)
                    .for_each(|(tag, field)| read_progress(&mut read, tag, field).unwrap());
                assert_eq!(read.last.map(|(run, outcome)| (run.took_ms, outcome)), Some(expected));
            }
        }
    }
}
