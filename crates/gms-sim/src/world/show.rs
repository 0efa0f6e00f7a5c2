//! Passes each step of a run to the ground truth, the metrics, the trace and the observers.
//!
//! A *step* is one message or event at one process. The observers include the invariants. The first
//! error from any of them becomes the run's violation, which ends the run.

use gms_core::Event;
use gms_core::engine::Output;
use gms_core::trace::{StepKind, TraceStep};
use gms_core::transport::Destination;

use crate::coverage::Coverage;
use crate::process::by_address;
use crate::scenario::Moment;
use crate::truth::Phase;

use super::{Look, Observer, World};

impl World {
    /// What each observer has checked and exempted so far, including the time in which the members
    /// formed.
    pub fn coverage(&self) -> Coverage {
        let mut all = Coverage(self.observers.iter().map(|it| (it.name(), it.tally())).collect());
        all.add(&self.judged);
        all
    }

    pub(crate) fn count(&mut self, invariant: &'static str) {
        self.judged.0.entry(invariant).or_default().check();
    }

    /// Shows an engine's output, if it is a kind of step that observers know.
    pub(super) fn show_output(&mut self, index: usize, output: &Output) {
        let event;
        let kind = match output {
            Output::Send { to, datagram } => StepKind::SentDatagram { to: *to, datagram },
            Output::SendStream { to, frame, .. } => StepKind::SentFrame { to: *to, frame },
            Output::SendFrameInDatagram { to, frame } => {
                StepKind::SentFrame { to: Destination::Address(to.check_addr), frame }
            }
            Output::StartProbe { target, .. } => StepKind::ProbeStarted { target },
            Output::AnswerCheck { answer, .. } => StepKind::CheckAnswered { answer: *answer },
            // A removed member rejoins under a new id. To observers, each such incarnation is a
            // process of its own, which joins once and stops once.
            Output::Event(Event::Rejoined { view }) => {
                event = Event::Joined { view: view.clone() };
                StepKind::Event(&event)
            }
            Output::Ended(reason) => {
                event = Event::Stopped { reason: reason.clone() };
                StepKind::Event(&event)
            }
            Output::Event(event) => StepKind::Event(event),
            // A watch is an idle connection to a peer, which closes when that peer dies.
            Output::StartWatch { address, .. } => StepKind::WatchStarted { address: *address },
            _ => return,
        };
        self.show(index, &kind);
    }

    /// Shows a step of process `index`. The ground truth comes first, because the others read it.
    pub(super) fn show(&mut self, index: usize, kind: &StepKind<'_>) {
        self.truth.note(self.now, &self.processes, index, kind);
        let (lineages, process) = (&mut self.truth.lineages, &self.processes[index]);
        match kind {
            StepKind::Event(Event::ViewInstalled(change)) if self.scenario.has_own_joins() => lineages
                .note_fixed_voters(process.is_neighbour, &by_address(change.view.seeds()), &change.view),
            StepKind::Event(Event::ViewInstalled(change)) => {
                lineages.note_view(process.replica().map(|it| &it.seat), &change.view)
            }
            StepKind::Event(Event::LeaseStarted { token } | Event::RoleAcquired { token, .. }) => {
                if let Some(view) = process.view() {
                    lineages.note_grant(index, process.host, view, *token);
                }
            }
            _ => {}
        }
        match kind {
            StepKind::Event(event) if self.truth.phase == Phase::Healed => {
                self.log.push((self.processes[index].host, (*event).clone()))
            }
            StepKind::Event(Event::ViewInstalled(it)) if it.view.number() == 1 => {
                self.reach(index, Moment::Founding)
            }
            StepKind::SentFrame { .. } if !self.truth.proposed_lists.is_empty() => {
                self.reach(index, Moment::Step)
            }
            _ => {}
        }
        let queued = self.queue.len();
        let Self { now, began, processes, net, truth, scenario, metrics, sink, .. } = self;
        let look = Look { now: *now, began: *began, processes, network: net, truth, scenario, queued };
        metrics.note(look, index, kind);
        if let Some(sink) = sink {
            let process = &processes[index];
            let (at, wall) = (process.clock.local(*now), process.clock.wall(*now));
            sink.0.record(TraceStep { at, wall, me: &process.member, kind: kind.clone() });
        }
        self.observe(|observer, look| observer.step(look, index, kind));
    }

    /// Calls each observer, and keeps the first violation.
    pub(super) fn observe(&mut self, mut ask: impl FnMut(&mut dyn Observer, Look<'_>) -> Result<(), String>) {
        let queued = self.queue.len();
        let Self { now, began, processes, net, truth, scenario, observers, violation, .. } = self;
        let look = Look { now: *now, began: *began, processes, network: net, truth, scenario, queued };
        for observer in observers {
            if let Err(text) = ask(observer.as_mut(), look) {
                violation.get_or_insert_with(|| look.violation(observer.name(), text));
            }
        }
    }

    pub(crate) fn break_with(&mut self, invariant: &'static str, text: String) {
        let violation = self.look().violation(invariant, text);
        self.violation.get_or_insert(violation);
    }
}
