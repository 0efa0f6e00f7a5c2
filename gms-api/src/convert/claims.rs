//! The answers to clients.

use gms_core::clients::{self, ClaimState};

use super::whole_millis;
use crate::{Claim, ClientTurn};

/// A claim. Its times are rounded down, so a client never gets more than the member gave.
pub fn claim(id: String, state: ClaimState) -> Claim {
    let turn = |turn: clients::ClientTurn| ClientTurn {
        role: turn.role,
        token: turn.token.0,
        shard: turn.shard,
        valid_for_ms: turn.valid_for.map(whole_millis),
        handover_asked: turn.handover_asked,
        progress: turn.progress.map(Into::into),
    };
    Claim {
        id,
        version: state.version,
        renew_within_ms: whole_millis(state.renew_within),
        obstacle_detail: state.obstacle.as_ref().map(ToString::to_string),
        obstacle: state.obstacle.map(|obstacle| obstacle.code().into()),
        turns: state.turns.into_iter().map(turn).collect(),
    }
}
