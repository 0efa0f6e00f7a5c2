//! The fencing token: a number that grows with every view, even across restarts of the whole cluster.
//!
//! Within a cluster, each view adds one. A new cluster may remember nothing of the previous one, so
//! it starts from the wall clock. That clock may be behind, so the cluster also starts above every
//! token that its members do remember.

use std::fmt;

use serde::{Deserialize, Serialize};

/// How far a new cluster's tokens start above the largest one that its members remember.
const EPOCH_STEP: u64 = 1000;

/// A fencing token, which is larger in every later view, even after a restart of the whole cluster.
///
/// Send it to a store with each write. The store should reject a token that is smaller than the
/// largest it has seen.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Debug, Serialize, Deserialize)]
pub struct Token(pub u64);

impl Token {
    /// No token: smaller than that of any view.
    pub const NONE: Self = Self(0);

    /// The largest plausible token. The clock reaches it in 146 000 years.
    pub(crate) const MAX: Self = Self(u64::MAX / 4);

    /// Returns the base of the tokens of a cluster that bootstraps `unix_us` microseconds after
    /// 1970. `largest` is the largest token that its members remember.
    ///
    /// A view takes far longer than a microsecond, so a cluster never overtakes the clock.
    //= docs/protocol.md#st-10
    pub(crate) fn epoch(unix_us: u64, largest: Self) -> u64 {
        planted!(EpochWithoutClock => return EPOCH_STEP);
        planted!(KnownTokensForgotten => return unix_us);
        unix_us.max(largest.0.saturating_add(EPOCH_STEP))
    }
}

impl fmt::Display for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    //= docs/protocol.md#st-10
    #[test]
    fn an_epoch_is_above_clock_and_tokens() {
        assert_eq!(Token::epoch(5_000, Token(3)), 5_000);
        assert_eq!(Token::epoch(5_000, Token(9_000)), 10_000, "a clock that was set back");
    }
}
