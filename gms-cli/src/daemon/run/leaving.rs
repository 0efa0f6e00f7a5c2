//! What signals mean: the first one leaves, and a later one quits at once.

use std::time::Duration;

use gms_core::Timestamp;

/// Service managers and shells may send two signals in a row that mean one.
const ONE_WISH: Duration = Duration::from_secs(1);

/// What a signal asks for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Wish {
    /// Leave the cluster.
    Leave,
    /// Nothing new.
    Nothing,
    /// End at once.
    Quit,
}

/// Since when the member is leaving, if it is.
#[derive(Debug, Default)]
pub(super) struct Leaving(Option<Timestamp>);

impl Leaving {
    /// A signal came.
    pub(super) fn signalled(&mut self, now: Timestamp) -> Wish {
        match self.0 {
            None => {
                self.0 = Some(now);
                Wish::Leave
            }
            Some(since) if now.since(since) < ONE_WISH => Wish::Nothing,
            Some(_) => Wish::Quit,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_signal_counts_after_a_second() {
        let mut leaving = Leaving::default();
        let wishes = [5, 6, 1004, 1005].map(|ms| leaving.signalled(Timestamp::from_millis(ms)));
        assert_eq!(wishes, [Wish::Leave, Wish::Nothing, Wish::Nothing, Wish::Quit]);
    }
}
