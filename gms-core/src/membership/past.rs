//! The state that a process carries over when it drops out of a cluster and takes a new id.
//!
//! Each id is one incarnation. This state keeps fencing tokens growing across incarnations, and
//! makes a new cluster wait until the old one's leases have expired.

use crate::model::token::Token;
use crate::roles::Turns;
use crate::seeds::SeedList;
use crate::time::Timestamp;
use crate::view::View;

/// What a process knows from its earlier incarnations. A process that was just started knows
/// nothing.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Past {
    /// The largest fencing token that the process has seen.
    pub token: Token,
    /// The seed list of the process's last cluster.
    pub seeds: Option<SeedList>,
    /// The time until which other members may still act on a lease of the last cluster.
    pub leases_end: Timestamp,
    /// The roles (jobs and locks) that the application wants, and its "turns": the periods for
    /// which this process owns a role.
    pub turns: Turns,
}

impl Past {
    /// Returns the state to keep when an incarnation ends at `now`. `view` is its last view, and
    /// `startup_grace_ends` is the end of that cluster's startup grace period.
    //= docs/protocol.md#st-6
    pub(crate) fn after(&self, now: Timestamp, view: &View, startup_grace_ends: Timestamp) -> Self {
        // After losing a majority, an operator may have forced a new seed list. Keep that list.
        let recovered = self.seeds.as_ref().filter(|list| list.supersedes(view.seeds()));
        let leases_end = now + view.timing().removal_silence();
        Self {
            token: self.token.max(view.token()),
            seeds: Some(recovered.unwrap_or_else(|| view.seeds()).clone()),
            // The cluster may have been too short-lived to outlast the leases of the one before.
            leases_end: leases_end.max(startup_grace_ends).max(self.leases_end),
            turns: Turns::default(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::view_of;

    /// A cluster with T = 60 s ended, and the one after it lived for a moment only.
    #[test]
    //= docs/protocol.md#st-7
    fn old_leases_outlast_a_short_lived_cluster() {
        let (at, view) = (Timestamp::from_millis, view_of(3));
        let end = |before, startup_grace_ends| {
            let past = Past { leases_end: at(before), ..Past::default() };
            past.after(at(5_000), &view, at(startup_grace_ends)).leases_end
        };
        assert_eq!(end(0, 0), at(6_250), "R is 1.25 s");
        assert_eq!(end(0, 75_000), at(75_000), "others in its first view knew of the old leases");
        assert_eq!(end(75_000, 0), at(75_000));
    }

    #[test]
    //= docs/protocol.md#st-6
    fn the_newest_token_and_list_are_kept() {
        let view = view_of(3);
        let lost = view.seeds().names()[1..].to_vec();
        let recovered = view.seeds().recovered(&lost, view.token());
        let past = Past { token: Token(7), seeds: Some(recovered.clone()), ..Past::default() };
        let after = past.after(Timestamp::ZERO, &view, Timestamp::ZERO);
        assert_eq!((after.token, after.seeds), (view.token(), Some(recovered)));
        let past = Past { token: Token(9_999), seeds: Some(crate::testing::seeds_of(2)), ..Past::default() };
        let after = past.after(Timestamp::ZERO, &view, Timestamp::ZERO);
        assert_eq!((after.token, after.seeds.as_ref()), (Token(9_999), Some(view.seeds())));
    }
}
