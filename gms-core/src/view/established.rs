//! Decides when a new cluster of replicas may leave anything behind.
//!
//! A cluster's tokens begin at its *epoch*, which comes from its founder's clock. Tokens also order
//! the lists of voters and the snapshots. Suppose that a founder with a fast clock stores its list,
//! and the power fails. The other voters could then resume with a smaller epoch, and that one
//! directory would outrank all their lists.
//!
//! So the voters first sync only the token, as Raft's do with a term. Once a majority has, the
//! cluster is *established*: each later majority has a voter that makes it start higher.

use crate::member::Member;
use crate::model::token::Token;

use super::View;

impl View {
    /// Whether the voters' list is still that of the cluster's first view, or of its last [lift](super::lift).
    pub(crate) const fn has_first_list(&self) -> bool {
        self.seeds().stamp().0 == self.epoch.saturating_add(1)
    }

    /// Whether this view shows that its cluster is established. A later view may not, because
    /// voters die.
    //= docs/protocol.md#rp-15
    pub(crate) fn is_established(&self) -> bool {
        planted!(StampBeforeToken => return true);
        if !self.seeds().has_personal_seat() || !self.has_first_list() {
            return true;
        }
        let has_stored = |voter: &Member, token| voter.replica().is_some_and(|it| it.stored >= token);
        // A voter that has stored the list has seen the majority in an earlier view.
        self.voters().any(|voter| has_stored(voter, self.seeds().stamp()))
            || self.is_majority(|id| self.member(id).is_some_and(|it| has_stored(it, Token(self.epoch))))
    }
}
