//! Clients' words that their turns have stopped, kept until a view has passed those turns on.
//!
//! A restarted member can't check such a word: it has never seen the record of the member that lent the turn.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::member::is_name;
use crate::model::secret::{StoppedTurn, TurnKey};
use crate::node::Node;
use crate::roles::Owner;
use crate::time::Timestamp;
use crate::token::Token;
use crate::view::View;
use crate::wire::Feature;

use super::{CLAIMS_MAX, ClaimId, Clients};

/// Most words that are repeated every T/20.
const FEW_WORDS: usize = 128;

#[derive(Debug, Default)]
pub(super) struct StoppedTurns {
    /// Each word, and when its role has passed on without it.
    kept: BTreeMap<StoppedTurn, Timestamp>,
    /// Those to send as soon as the member has a view.
    due: BTreeSet<StoppedTurn>,
    /// When all are due again, because notes can get lost.
    pub(super) repeat_at: Option<Timestamp>,
}

impl StoppedTurns {
    /// Many words are repeated less often, or checking them would keep the holders from deciding.
    fn repeat_interval(&self, node: &Node) -> Duration {
        if self.kept.len() > FEW_WORDS { node.member_timeout() / 4 } else { node.member_timeout() / 20 }
    }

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
            // A word that is held back comes here with every step, so its secret is checked only afterwards.
            if node.turns().has_late_result(view, &turn.role, turn.token) {
                // The next owner would repeat a run that has finished.
                self.due.insert(turn);
            } else if !may_count(view, &turn) {
                self.kept.remove(&turn);
            } else if turn.token <= view.token() {
                turns.push(turn);
            }
        }
        if !turns.is_empty() {
            node.tell_stopped(now, &turns);
        }
    }
}

/// Whether the word may free a role, as far as this view tells.
fn may_count(view: &View, turn: &StoppedTurn) -> bool {
    if !view.has(Feature::HoldersWord) {
        return false;
    }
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
    /// Takes the words of any member's clients. Returns `false`, and does nothing, if too many are kept.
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
        // Each release passes over all turns of its claim, so a claim gets only one.
        let mut by_claim: BTreeMap<ClaimId, Vec<(String, Token)>> = BTreeMap::new();
        for turn in turns {
            let queue = self.queues.get(node.turns().wish_name(&turn.role));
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
