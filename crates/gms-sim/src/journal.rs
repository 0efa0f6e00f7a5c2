//! Records a run's steps, such as messages and events, as readable lines.
//!
//! The last lines show what led up to a violation. An optional digest of all steps shows whether
//! two runs were identical, which tests determinism and checks that a refactoring changed nothing.

use std::collections::VecDeque;
use std::fmt::Write;
use std::ops::ControlFlow;
use std::sync::{Arc, Mutex, PoisonError};

use gms_core::Event;
use gms_core::protocol::message::{DatagramBody, FrameBody, Header, Installation};
use gms_core::trace::{StepKind, TraceSink, TraceStep};

use crate::run::Spectator;
use crate::world::World;

/// The state that a journal's clones share.
#[derive(Debug, Default)]
struct Kept {
    lines: VecDeque<String>,
    most: usize,
    hasher: Option<blake3::Hasher>,
    text: String,
}

/// Records the steps of a run. Clones share one record.
#[derive(Clone, Debug, Default)]
pub struct Journal(Arc<Mutex<Kept>>);

impl Journal {
    /// A journal of the last `most` steps.
    pub fn of_last(most: usize) -> Self {
        Self(Arc::new(Mutex::new(Kept { most, ..Kept::default() })))
    }

    /// A journal of the last `most` steps, which also hashes every step.
    pub fn with_digest(most: usize) -> Self {
        let hasher = Some(blake3::Hasher::new());
        Self(Arc::new(Mutex::new(Kept { most, hasher, ..Kept::default() })))
    }

    /// The last lines, oldest first.
    pub fn lines(&self) -> Vec<String> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).lines.iter().cloned().collect()
    }

    /// The digest of all steps so far, in hexadecimal. Empty if the journal keeps no digest.
    pub fn digest(&self) -> String {
        let kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        kept.hasher.as_ref().map(|hasher| hasher.finalize().to_hex().to_string()).unwrap_or_default()
    }
}

impl Spectator for Journal {
    fn begins(&mut self, world: &mut World) {
        world.set_trace(Box::new(self.clone()));
    }

    fn passes(&mut self, _: &World) -> ControlFlow<()> {
        ControlFlow::Continue(())
    }
}

impl TraceSink for Journal {
    fn record(&mut self, step: TraceStep<'_>) {
        let mut kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let Kept { lines, most, hasher, text } = &mut *kept;
        if let Some(hasher) = hasher {
            text.clear();
            let _ = write!(text, "{step:?}");
            hasher.update(text.as_bytes());
        }
        if *most > 0 {
            if lines.len() == *most {
                lines.pop_front();
            }
            lines.push_back(line(&step));
        }
    }
}

/// One step as a line: the member's own clock, its name and id, and what happened.
pub fn line(step: &TraceStep<'_>) -> String {
    let TraceStep { at, me, kind, .. } = step;
    let id = &me.id.to_string()[..4];
    let what = match kind {
        StepKind::SentDatagram { to, datagram } => {
            format!("→ {to} {}{}", datagram_text(&datagram.body), header_text(&datagram.header))
        }
        StepKind::ReceivedDatagram { from, datagram } => {
            format!("← {from} {}{}", datagram_text(&datagram.body), header_text(&datagram.header))
        }
        StepKind::SentFrame { to, frame } => {
            format!("⇒ {to:?} {}{}", frame_text(&frame.body), header_text(&frame.header))
        }
        StepKind::ReceivedFrame { from, frame } => {
            format!("⇐ {from} {}{}", frame_text(&frame.body), header_text(&frame.header))
        }
        StepKind::Event(event) => event_text(event),
        other => format!("{other:?}"),
    };
    format!("{at:?} {}#{id} {what}", me.name)
}

fn datagram_text(body: &DatagramBody) -> String {
    match body {
        DatagramBody::FindCoordinator { .. } | DatagramBody::Coordinator(_) => String::from(body.name()),
        body => format!("{body:?}"),
    }
}

fn frame_text(body: &FrameBody) -> String {
    match body {
        FrameBody::RequestAccept { ballot, change } => {
            let (round, place, makes) = (ballot.round, ballot.place, change.makes());
            format!("RequestAccept round {round} place {place} makes {makes}: {}", change_text(change))
        }
        FrameBody::Install(Installation::Changes(changes)) => {
            let each = changes.iter().map(|d| format!("{}: {}", d.change.makes(), change_text(&d.change)));
            format!("Install {}", each.collect::<Vec<_>>().join(" | "))
        }
        FrameBody::Install(Installation::Whole { view, startup_grace }) => {
            format!(
                "Install whole view {} of {}, with a grace period of {startup_grace:?}",
                view.id(),
                view.len()
            )
        }
        FrameBody::FindCoordinator { .. } | FrameBody::Coordinator(_) | FrameBody::Join { .. } => {
            String::from(body.name())
        }
        body => format!("{body:?}"),
    }
}

fn change_text(change: &gms_core::view::Change) -> String {
    let joined: Vec<&str> = change.joined.iter().map(|m| m.name.as_str()).collect();
    let crashed: Vec<_> = change.crashed.iter().map(|c| (c.member, c.evidence.verdict)).collect();
    let updated: Vec<&str> = change.updated.iter().map(|m| m.name.as_str()).collect();
    let (left, expelled) = (&change.left, &change.expelled);
    format!("joined {joined:?} updated {updated:?} left {left:?} crashed {crashed:?} expelled {expelled:?}")
}

fn event_text(event: &Event) -> String {
    match event {
        Event::ViewInstalled(change) => {
            let view = &change.view;
            let names: Vec<&str> = view.members().iter().map(|m| m.member.name.as_str()).collect();
            format!("* view {} digest {:?}: {}", view.id(), view.digest(), names.join(" "))
        }
        Event::Joined { view } | Event::Rejoined { view } => format!("* is in, by view {}", view.id()),
        event => format!("* {event:?}"),
    }
}

/// Formats the header fields that explain behaviour: view, sequence number, ack, accepted
/// change and flags.
fn header_text(header: &Header) -> String {
    let mut text = format!(" [v{} n{}", header.view, header.number);
    if let Some(ack) = header.ack {
        let _ = write!(text, " e{}-{}us", ack.number, ack.age_us);
    }
    if let Some(accepted) = header.accepted {
        let _ = write!(text, " accepted {:02x}{:02x}", accepted.0[0], accepted.0[1]);
    }
    for flag in header.flags.names() {
        let _ = write!(text, " {flag}");
    }
    text.push(']');
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::run_watched;
    use crate::scenario::{Fault, Scenario, Step};
    use std::time::Duration;

    fn scenario(seed: u64) -> Scenario {
        let crash = Step { at: Duration::from_secs(1), fault: Fault::Crash { host: 2 } };
        let (member_timeout, run_for) = (Duration::from_secs(1), Duration::from_secs(4));
        Scenario { members: 3, seed, member_timeout, run_for, faults: vec![crash], ..Scenario::default() }
    }

    #[test]
    fn the_last_lines_are_kept_and_the_digest_tells_runs_apart() {
        let digest = |seed| {
            let mut journal = Journal::with_digest(10);
            run_watched(scenario(seed), &mut journal).unwrap();
            assert_eq!(journal.lines().len(), 10);
            journal.digest()
        };
        assert_eq!(digest(1), digest(1));
        assert_ne!(digest(1), digest(2));
    }

    #[test]
    fn lines_say_who_did_what() {
        let mut journal = Journal::of_last(usize::MAX);
        run_watched(scenario(1), &mut journal).unwrap();
        let lines = journal.lines();
        let has = |text: &str| lines.iter().any(|line| line.contains(text));
        assert!(has("RequestAccept round 0 place 0"), "{lines:?}");
        assert!(has("* view 2 "), "{lines:?}");
        assert!(has("verdict: Gone"), "{lines:?}");
    }
}
