//! Keeps a delayed command of an operator (an *order*) from undoing a later one.
//!
//! A member can't take back a request that it has sent. So an order that has failed at one member may
//! reach a view after the operator has given another elsewhere. Each order therefore names the view
//! that its member had, and the job's state names the view that last had an order for it. As in a
//! compare-and-swap, the proposer drops an order whose member did not know that view.
//!
//! A dropped order also counts as the job's last. Its member confirms it if the job is in the wanted
//! state anyway, and then it must hold like any other.

use crate::model::roles::crontab::Hold;
use crate::model::token::Token;

use super::{JobRecord, Order, Progress};

/// The tokens of the views in which orders last reached one job.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct OrderStamps {
    /// The last view with an order, or else the one that made the schedule. An order for a forgotten job
    /// must not reach its successor.
    pub(crate) newest: Token,
    /// The last view that dropped an order.
    pub(crate) dropped: Token,
}

impl OrderStamps {
    /// Whether an order that was given in the view `given_in` comes too late for the view `token`.
    //= docs/protocol.md#sc-18
    pub(crate) fn have_overtaken(self, given_in: Option<Token>, token: Token) -> bool {
        planted!(LateOrdersLand => return false);
        // A stamp above `token` is from an earlier cluster with a fast clock, and would stop all orders.
        given_in.is_some_and(|given_in| given_in < self.newest && self.newest <= token)
    }
}

impl JobRecord {
    /// Whether an order that was given in the view `given_in`, and has reached a view since, may have been
    /// dropped, and the job is not as it asks.
    //= docs/protocol.md#sc-18
    pub(crate) fn has_refused(&self, order: Order, given_in: Token) -> bool {
        let is_as_asked = |progress: Progress| match order {
            Order::Run => progress.requested_ms.is_some(),
            Order::Pause => progress.paused_ms.is_some() && self.hold() != Hold::Held,
            Order::Resume => progress.paused_ms.is_none(),
            Order::Acknowledge => progress.is_all_acknowledged(),
            Order::Stop { slot_ms } => {
                progress.is_stopping() || progress.running.is_none_or(|run| run.slot_ms != slot_ms)
            }
        };
        self.orders.dropped > given_in && !self.progress.is_some_and(is_as_asked)
    }
}
