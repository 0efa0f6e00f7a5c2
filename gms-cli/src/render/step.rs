//! Steps of a trace as sentences.

use super::label::label;
use crate::trace::Line;

/// A sentence for the step, and the recipients if it sends a message. `None` for steps that only
/// repeat another, such as a received message.
pub(crate) fn step_sentence(line: &Line) -> Option<(Vec<String>, String)> {
    match line.step.as_str() {
        "event" => Some((Vec::new(), line.sentence.clone()?)),
        "sent" => Some((vec![line.peer.clone()?], label(line))),
        "probe_done" => {
            let outcome = line.outcome.replace('_', " ");
            Some((Vec::new(), format!("fresh connection to {}: {outcome}", line.peer.as_deref()?)))
        }
        _ => None,
    }
}
