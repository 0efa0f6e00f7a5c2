//! Invariant: fencing tokens keep growing from one cluster to the next (st-10 in
//! `docs/protocol.md`).
//!
//! When most voters restart, they bootstrap a new cluster, possibly without any stored state. An
//! external store still remembers the old tokens. So a member with a valid lease must have a larger
//! token than any that was used in another cluster with the same seeds.

use std::collections::BTreeMap;

use gms_core::Token;
use gms_core::member::ClusterId;
use gms_core::seeds::SeedList;

use crate::coverage::Tally;
use crate::observe::{Look, Observer};

use super::one_cluster_acts::are_related;

/// Remembers the largest token with which anybody acted for each cluster.
#[derive(Debug, Default)]
pub(crate) struct TokensGrow {
    largest: BTreeMap<ClusterId, (SeedList, Token)>,
    tally: Tally,
}

impl Observer for TokensGrow {
    reported_as!("tokens grow from one cluster to the next");

    fn handled(&mut self, look: Look<'_>, by: usize, _: usize) -> Result<(), String> {
        let process = &look.processes[by];
        let (Some(lease), Some(view)) = (process.node().lease(), process.view()) else { return Ok(()) };
        if !process.claims_lease(look.now) {
            return Ok(());
        }
        // A list from before this cluster's grace period must not outrank its lists (rp-15).
        // The disks of another lineage are out of its reach.
        let began = look.now - view.timing().removal_silence();
        if !self.largest.contains_key(&view.cluster())
            && let Some((host, _)) = look.truth.disks.stamps.iter().find(|(_, (at, stamp, lineage))| {
                *at < began && *stamp > view.token() && *lineage == look.lineage_of(by)
            })
        {
            return Err(look
                .truth
                .conditions
                .explain(format!("a new cluster acts below the stamp that m{host} has stored")));
        }
        let known = self.largest.entry(view.cluster()).or_insert_with(|| (view.seeds().clone(), Token::NONE));
        // An application may use the token of its lease, or that of its current view (member list).
        known.1 = known.1.max(view.token());
        let others = self.largest.iter().filter(|(cluster, _)| **cluster != view.cluster());
        self.tally.check();
        for (cluster, (seeds, before)) in others.filter(|(_, (_, token))| *token >= lease.token) {
            if let Err(reason) =
                are_related(look, seeds, view.seeds()).and_then(|()| process.knows_the_time())
            {
                self.tally.exempt(reason);
                continue;
            }
            let (me, token) = (&process.member().name, lease.token);
            return Err(look.truth.conditions.explain(format!(
                "{me} acts with token {token}, and somebody of {cluster:?} did with {before}"
            )));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{formed, view};
    use super::*;

    #[test]
    fn a_token_that_goes_back_is_seen() {
        let world = formed(3);
        let acted_with = |token| {
            let mut observer = TokensGrow::default();
            let before = (view(&world).seeds().clone(), token);
            observer.largest.insert(ClusterId::from_bytes([7; 16]), before);
            observer.handled(world.look(), 0, 0)
        };
        assert_eq!(acted_with(Token(1)), Ok(()));
        assert!(acted_with(view(&world).token()).unwrap_err().starts_with("m0 acts with token"));
    }
}
