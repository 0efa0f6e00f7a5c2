//! Applies operators' *orders* to the state of a job in the next view.
//!
//! An order stays in its member's record for some views, but must count once. It may also arrive after
//! one that the operator gave later, which it must not undo: `model/roles/job/orders.rs` has that rule.

use std::cmp::Reverse;

use crate::model::roles::crontab::Hold;
use crate::model::roles::job::{JobRecord, JobUpdate, Order};

use super::{JobInputs, NextJobs, clock_ms};

impl NextJobs<'_> {
    /// Applies the commands that are new in this change, so each counts once.
    //= docs/protocol.md#sc-10
    //= docs/protocol.md#sc-18
    pub(super) fn apply_commands(&self, record: &mut JobRecord, role: &str, inputs: &JobInputs<'_>) {
        if record.progress.is_none() {
            return;
        }
        let requests = self.facts.view.requests();
        let new = inputs.updates.iter().filter_map(|(member, update)| {
            let known = requests.of(member).updates().get(role).and_then(|known| known.order);
            let (_, order) = update.order.filter(|order| Some(*order) != known)?;
            Some((order, update.order_given_in))
        });
        let mut new: Vec<_> = new.collect();
        // The first overtakes the others, so take the one that was probably given last.
        new.sort_by_key(|(_, given_in)| Reverse(*given_in));
        for (order, given_in) in new {
            if record.orders.have_overtaken(given_in, self.token()) {
                record.orders.dropped = self.token();
            } else {
                self.apply_command(record, role, order);
            }
            record.orders.newest = self.token();
        }
    }

    fn apply_command(&self, record: &mut JobRecord, role: &str, order: Order) {
        let (view, Some(progress)) = (&self.facts.view, &mut record.progress) else { return };
        let turn = view.role(role).filter(|role| role.member().is_some()).map(|role| view.turn_token(role));
        let mut now_ms = clock_ms(self.facts);
        if order == Order::Resume && self.facts.schedules_start_ms().is_none() {
            // The clock may be what is wrong, and going back would repeat runs.
            now_ms = now_ms.max(progress.through_ms()).max(progress.from_ms);
        }
        if let Some(listing) =
            record.listing.as_mut().filter(|it| it.hold == Hold::Held && order == Order::Pause)
        {
            // The job is paused already, but an operator's pause must outlast the hold.
            //= docs/protocol.md#sc-21
            listing.hold = Hold::HeldAndPaused;
            progress.revision = self.token();
        }
        progress.apply_command(order, (self.token(), now_ms), turn, view.timing().member_timeout);
    }

    /// Whether an operator asks to forget the job, and no command has reached it since.
    //= docs/protocol.md#sc-18
    pub(super) fn forgets(&self, record: &JobRecord, inputs: &JobInputs<'_>) -> bool {
        let is_late = |update: &JobUpdate| record.orders.have_overtaken(update.forget_given_in, self.token());
        inputs.updates.values().any(|update| update.forget && !is_late(update))
    }
}
