//! Forwards the releases of client programs that have lost their member.
//!
//! A client can outlive the member that lent it a turn (one term of ownership of a role). The
//! cluster then blocks the role until the client's time has run out. To end that wait, the client
//! can send a release to any member. It names the turn by its token, which is that of the view that
//! started the turn. As proof it adds a secret, which the lender derived from its own key.
//!
//! That member may be unable to check the secret: after a restart, it has never seen the lender's
//! key. So it repeats the release to the voting members, until its view shows that the release is
//! wrong or no longer needed.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::member::is_name;
use crate::model::roles::secret::{StoppedTurn, TurnKey};
use crate::model::small_map::SmallMap;
use crate::model::token::Token;
use crate::node::Node;
use crate::roles::Owner;
use crate::time::Timestamp;
use crate::view::View;

use super::{CLAIMS_MAX, Clients};
use crate::model::roles::claim::ClaimId;

/// Most releases that are repeated at the fast rate.
const FEW_RELEASES: usize = 128;

#[derive(Debug, Default)]
pub(super) struct StoppedTurns {
    /// Each release, and the time by which its role will have passed on anyway.
    kept: SmallMap<StoppedTurn, Timestamp>,
    /// Those to send as soon as the member has a view.
    due: BTreeSet<StoppedTurn>,
    /// When to send all releases again, because messages can get lost.
    pub(super) repeat_at: Option<Timestamp>,
}

impl StoppedTurns {
    /// Returns the pause between repeats. It is longer for many releases, or checking them would
    /// keep the voters from deciding.
    fn repeat_interval(&self, node: &Node) -> Duration {
        if self.kept.len() > FEW_RELEASES { node.member_timeout() / 4 } else { node.member_timeout() / 20 }
    }

    /// Sends the releases that are due, and drops obsolete ones.
    //= docs/protocol.md#cl-10
    pub(super) fn pass_on(&mut self, now: Timestamp, node: &mut Node) {
        let Some(repeat_at) = self.repeat_at else { return };
        if repeat_at <= now {
            self.kept.retain(|_, until| now < *until);
            self.due = self.kept.keys().cloned().collect();
            self.repeat_at = (!self.kept.is_empty()).then(|| now + self.repeat_interval(node));
        }
        let Some(view) = node.view() else { return };
        let mut turns = Vec::new();
        for turn in std::mem::take(&mut self.due) {
            // Check for a pending job result before `may_count` verifies the secret. A release that
            // waits for a result passes here on every call, and would be verified each time.
            if node.turns().has_late_result(view, &turn.role, turn.token) {
                // Wait until a view has the result, or the next owner would repeat a finished run.
                self.due.insert(turn);
            } else if !may_count(view, &turn) {
                self.kept.remove(&turn);
            } else if turn.token <= view.token() {
                turns.push(turn);
            }
        }
        if !turns.is_empty() {
            node.report_stopped(now, &turns);
        }
    }
}

/// Whether the release may free a role, as far as this view shows.
fn may_count(view: &View, turn: &StoppedTurn) -> bool {
    // This member may lag behind the one that lent the turn.
    turn.token > view.token()
        || view.role(&turn.role).is_some_and(|role| match role.owner {
            Owner::Member(owner) => {
                let key = view.member(&owner).and_then(|owner| owner.extension::<TurnKey>());
                view.turn_token(role) == turn.token && key.is_some_and(|key| key.verifies(turn))
            }
            Owner::Blocked => true,
            Owner::Free => false,
        })
}

impl Clients {
    /// Accepts releases from any member's clients. Returns `false`, and does nothing, if too many
    /// are pending.
    pub(crate) fn release_by_secret(
        &mut self,
        now: Timestamp,
        node: &mut Node,
        turns: Vec<StoppedTurn>,
    ) -> bool {
        if self.stopped.kept.len() + turns.len() > CLAIMS_MAX {
            return false;
        }
        self.release_lent(node, &turns);
        for turn in turns.into_iter().filter(|turn| is_name(&turn.role)) {
            self.stopped.kept.insert(turn.clone(), now + node.member_timeout() * 5 / 2);
            self.stopped.due.insert(turn);
            self.stopped.repeat_at.get_or_insert_with(|| now + node.member_timeout() / 20);
        }
        true
    }

    /// Releases those of the turns that this member has lent.
    pub(crate) fn release_lent(&mut self, node: &mut Node, turns: &[StoppedTurn]) {
        // Each call to `release` visits all turns of its claim, so make one call per claim.
        let mut by_claim: SmallMap<ClaimId, Vec<(String, Token)>> = SmallMap::new();
        for turn in turns {
            // `request_name` is the name under which the role was requested: for a shard, its group.
            let queue = self.queues.get(node.turns().request_name(&turn.role));
            if let Some(&id) = queue.and_then(|queue| queue.holders.get(&turn.role))
                && node.turns().key.is_some_and(|key| key.verifies(turn))
            {
                by_claim.entry(id).or_default().push((turn.role.clone(), turn.token));
            }
        }
        for (id, named) in by_claim {
            self.release(node, id, &named);
        }
    }
}
