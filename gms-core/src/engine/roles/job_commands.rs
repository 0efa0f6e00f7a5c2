//! Tracks operators' *orders* for scheduled jobs, such as run or pause, until they
//! finish.
//!
//! A command succeeds once a view includes it. With durable schedules, a majority of the voters
//! must also have synced it. Otherwise a power cut could undo a pause that was already confirmed.
//! If the deadline passes or the member loses its view, the result is `Unconfirmed`: the command
//! may still take effect, but only until another one has reached the job.

use std::collections::VecDeque;

use crate::io::OrderError;
use crate::model::token::Token;
use crate::node::Node;
use crate::roles::{JobRecord, Order, Progress};
use crate::time::Timestamp;

/// Identifies a job command within one process.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct OrderId(u64);

#[derive(Debug, Default)]
pub(in crate::engine) struct JobCommands {
    count: u64,
    pending: Vec<PendingCommand>,
    pub(in crate::engine) responses: VecDeque<(OrderId, Result<Progress, OrderError>)>,
}

#[derive(Debug)]
pub(super) struct JobCommand {
    /// The job's name.
    pub(in crate::engine) role: String,
    pub(in crate::engine) order: Order,
    /// The token of this member's view when the operator gave it.
    pub(in crate::engine) given_in: Token,
    /// Whether the command should rewind a schedule that a wrong clock has moved into the future.
    pub(in crate::engine) rewinds: bool,
}

#[derive(Debug)]
struct PendingCommand {
    id: OrderId,
    command: JobCommand,
    deadline: Timestamp,
    /// The job's progress in the first view that included the command.
    committed: Option<Progress>,
}

impl JobCommands {
    pub(super) fn add(&mut self, command: JobCommand, deadline: Timestamp) -> OrderId {
        self.count += 1;
        let id = OrderId(self.count);
        self.pending.push(PendingCommand { id, command, deadline, committed: None });
        id
    }

    /// Queues the result of each command that has succeeded, failed or timed out.
    //= docs/protocol.md#sc-10
    pub(in crate::engine) fn advance(&mut self, now: Timestamp, node: &Node) {
        self.pending.retain_mut(|command| {
            let result = match command.result(node) {
                Some(result) => result,
                None if now >= command.deadline => Err(OrderError::Unconfirmed),
                None => return true,
            };
            self.responses.push_back((command.id, result));
            false
        });
    }

    pub(in crate::engine) fn poll_timeout(&self) -> Option<Timestamp> {
        self.pending.iter().map(|command| command.deadline).min()
    }
}

impl PendingCommand {
    /// Returns the command's result, or `None` while it is not yet committed and safe.
    fn result(&mut self, node: &Node) -> Option<Result<Progress, OrderError>> {
        let Some(view) = node.view() else { return Some(Err(OrderError::Unconfirmed)) };
        let JobCommand { ref role, order, given_in, rewinds } = self.command;
        // `has_order` holds while this member's command still waits for a view.
        if self.committed.is_none() && node.turns().has_order(role) {
            return None;
        }
        let Some(record @ &JobRecord { progress: Some(progress), .. }) = view.job_record(role) else {
            return Some(Err(OrderError::Unconfirmed));
        };
        if self.committed.is_none() && record.has_refused(order, given_in) {
            return Some(Err(OrderError::Overtaken));
        }
        let committed = *self.committed.get_or_insert(progress);
        // The rewind has failed if the schedule still lies in the future.
        if rewinds && node.is_ahead(&committed) {
            return Some(Err(OrderError::Ahead));
        }
        planted!(OrdersDontWaitForDisks => return Some(Ok(committed)));
        // The revision identifies the view that last changed the job. With durable schedules, it is
        // safe once a majority has synced it.
        (committed.revision <= view.safe_revision()).then_some(Ok(committed))
    }
}
