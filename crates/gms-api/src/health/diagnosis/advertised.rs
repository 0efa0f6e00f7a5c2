//! A member that advertises another address than the one at which `--join` reaches it.
//!
//! The symptoms are those of a firewall: the others answer, and nothing happens. Only the running member
//! knows who answered where, so it finds the hint. This rule lets that correct the usual advice.

use super::{Facts, Grouping, Words};
use crate::warning::Code;

/// The problems of a member that can't reach its cluster.
const SYMPTOMS: [Code; 3] = [Code::NotJoined, Code::NeedsBootstrap, Code::SecondCluster];

/// Call it right after the rules for a member outside its cluster, whose cause it rewrites.
pub(super) fn wrong_address(facts: &Facts<'_>, grouping: &mut Grouping<'_>) {
    let Some(hint) = &facts.peers.advertise_hint else { return };
    if grouping.causes.is_empty()
        && let Some(&problem) = grouping.find(&SYMPTOMS).first()
    {
        grouping.add(Words::of(problem), |it| it == problem);
    }
    let Some(cause) = grouping.causes.first_mut() else { return };
    cause.next = hint.next_or(&cause.next);
    if hint.is_proven {
        let me = &facts.view.me;
        cause.summary.clone_from(&hint.what);
        cause.details = vec![if facts.view.members.is_empty() {
            format!("So {me} is in no cluster yet.")
        } else {
            format!("So that cluster and {me}'s can't become one.")
        }];
    } else {
        cause.details.insert(0, hint.what.clone());
    }
}
