//! Invariant: an owner that can't work gives its turn up (cl-11 in `docs/protocol.md`).
//!
//! A worker may keep renewing over an old connection while its other calls fail. It can then neither start a
//! run nor report one. The other invariants excuse every delay of such a worker, so this one limits how long
//! it keeps a job that has something to do.

use std::collections::BTreeMap;

use gms_core::{Timestamp, Token, View};

use crate::coverage::Tally;
use crate::jobs::Task;
use crate::network::Host;
use crate::observe::{Look, Observer};

use super::history::{can_schedule, limit, millis};

/// In member timeouts: one of failed calls, 1.25 for the turn to run out, and time for the views.
const GIVES_UP_WITHIN: u32 = 3;

#[derive(Debug, Default)]
pub(in crate::invariants) struct StuckOwnersGiveWay {
    /// Since when each turn has held up its job.
    stuck_since: BTreeMap<(String, Token), Timestamp>,
    next_look: Timestamp,
    tally: Tally,
}

impl Observer for StuckOwnersGiveWay {
    reported_as!("an owner that can't work gives way");

    fn handled(&mut self, look: Look<'_>, _: usize, _: usize) -> Result<(), String> {
        if look.now < self.next_look {
            return Ok(());
        }
        self.next_look = look.now + look.scenario.member_timeout / 4;
        let known = std::mem::take(&mut self.stuck_since);
        for (number, daemon) in &look.truth.jobs.daemons {
            let client = &look.truth.clients[*number];
            let is_refused = look.now < client.refused_until && client.can_renew(look.now);
            if !is_refused || self.tally.admit(can_schedule(look, |_| false)).is_none() {
                continue;
            }
            let Some(view) = look.acting_view() else { continue };
            for task in daemon.tasks.values() {
                let Some(turn) = idle_turn(look, view, task, client.host) else { continue };
                let key = (task.role.clone(), turn);
                let since = known.get(&key).copied().unwrap_or(look.now);
                if look.now > since + limit(look, since, GIVES_UP_WITHIN) {
                    let (role, host, time) = (&task.role, client.host, look.now.since(since));
                    return Err(format!("the worker on host {host} has held {role} up for {time:?}"));
                }
                self.stuck_since.insert(key, since);
            }
        }
        Ok(())
    }
}

/// Returns the task's turn at the member on `host`, if no program runs although the job has work.
fn idle_turn(look: Look<'_>, view: &View, task: &Task, host: Host) -> Option<Token> {
    let (turn, _) = task.turn.filter(|_| task.program.is_none())?;
    let status = view.job(&task.role);
    let owner = look.process_of(&status.owner?.id)?;
    let progress = status.progress()?;
    let is_due = progress.paused_ms.is_none() && progress.next_ms.is_some_and(|ms| ms <= millis(look.now));
    let lacks_result = progress.running.is_some_and(|run| run.turn == turn);
    let is_its_turn = status.token == Some(turn) && look.processes[owner].host == host;
    (is_its_turn && (is_due || lacks_result || progress.requested_ms.is_some())).then_some(turn)
}
