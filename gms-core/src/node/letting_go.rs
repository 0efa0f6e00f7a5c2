//! Ends an incarnation for a reason that only the runtime sees.

use super::{Node, Phase};
use crate::event::{Event, ExclusionCause, State, StopReason};
use crate::output::Output;
use crate::time::Timestamp;

impl Node {
    /// Gives up view, votes and lease without a word to the others. That is safe at any time.
    //= docs/protocol.md#st-6
    pub(crate) fn let_go(&mut self, now: Timestamp) {
        if matches!(self.phase, Phase::Stopped(..)) {
            return;
        }
        self.begin(now);
        self.drain_actions();
        let view = self.view().map(|view| view.id());
        self.end_lease();
        // The causes are a released enum, which can't grow. The event before this one says why.
        self.outputs
            .extend(view.map(|view| Output::Event(Event::Excluded { view, cause: ExclusionCause::Unknown })));
        self.end(if view.is_some() { State::Excluded } else { State::Joining });
        self.outputs.push_back(Output::Event(Event::Stopped { reason: StopReason::LetGo }));
        self.settle();
    }
}
