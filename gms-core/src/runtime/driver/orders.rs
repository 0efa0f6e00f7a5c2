//! The operators' orders that wait for their answers.

use crate::engine::{Engine, OrderError};
use crate::roles::{Order, Progress};
use crate::runtime::request::Reply;

#[derive(Default)]
pub(super) struct Orders(Vec<Waiting>);

struct Waiting {
    role: String,
    /// The job's progress in the first view that had the order.
    taken: Option<Progress>,
    reply: Reply<Result<Progress, OrderError>>,
}

impl Orders {
    pub(super) fn give(
        &mut self,
        engine: &mut Engine,
        (role, order): (String, Order),
        reply: Reply<Result<Progress, OrderError>>,
    ) {
        // The last order may have been taken in this iteration, and must not wait for this one.
        self.answer(engine);
        match engine.order(&role, order) {
            Ok(()) => self.0.push(Waiting { role, taken: None, reply }),
            Err(refusal) => reply.send(Err(refusal)),
        }
    }

    /// Answers those that no power cut can undo any more, or that ended with the incarnation.
    //= docs/protocol.md#sc-10
    pub(super) fn answer(&mut self, engine: &Engine) {
        for mut order in std::mem::take(&mut self.0) {
            if let Some(answer) = order.answer(engine) {
                order.reply.send(answer);
            } else if order.reply.is_awaited() {
                self.0.push(order);
            }
        }
    }
}

impl Waiting {
    fn answer(&mut self, engine: &Engine) -> Option<Result<Progress, OrderError>> {
        if self.taken.is_none() && engine.has_order(&self.role) {
            return None;
        }
        let known = engine.node().view().and_then(|view| Some((view, view.job_state(&self.role)?.progress?)));
        let Some((view, progress)) = known else { return Some(Err(OrderError::Unconfirmed)) };
        let taken = *self.taken.get_or_insert(progress);
        (taken.revision <= view.safe_revision()).then_some(Ok(taken))
    }
}
