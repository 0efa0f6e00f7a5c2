//! Durable schedules: a job's owner acts on a new state only once a majority has it on disk.
//!
//! Otherwise a power cut could erase a run's record, and the run would repeat. Votes never wait for
//! a disk. Instead, each voting member publishes the token (the sequence number) of the newest view
//! that it has synced. A job's *revision* is the token of the view that last changed it, so
//! comparing the two shows whether its state is safe.
//!
//! A majority turns durability on or off; [`Terms`] holds the setting. After it is turned off, runs
//! still wait until a majority has synced that change. Otherwise a later cluster would trust stale
//! disks. So the setting has three states:
//!
//! | state | `is_durable` | `since` | an owner waits until a majority has synced |
//! | --- | --- | --- | --- |
//! | on | true | the view that turned it on | that view, and the job's revision |
//! | turning off | false | the view that turned it off | that view |
//! | off | false | `Token::NONE` | nothing |

use serde::{Deserialize, Serialize};

use crate::member::Member;
use crate::model::roles::job::Terms;
use crate::model::token::Token;
use crate::seeds::quorum;
use crate::view::{Change, View};
use crate::wire::extension::{self, Extension};

/// What a member publishes in the view about its state directory.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Storage {
    /// Whether the member asks for durable schedules. This is its vote on the setting.
    pub(crate) wants_durable: bool,
    /// The newest view whose schedules this incarnation has synced.
    pub(crate) synced: Token,
}

impl Extension for Storage {
    const NUMBER: u8 = extension::STORAGE;
}

impl Storage {
    pub(crate) fn of(member: &Member) -> Self {
        member.extension().unwrap_or_default()
    }
}

/// Returns the newest view that a voter counts as having synced.
fn synced(voter: &Member, terms: Terms) -> Token {
    // While durability is being turned off, a voter without a state directory (`stores_seeds` is
    // false) counts as fully synced. So if disks hang, voters can restart without them.
    if terms.is_durable || voter.stores_seeds() { Storage::of(voter).synced } else { Token::MAX }
}

impl View {
    /// Returns whether the cluster's schedules survive a restart of every member. `false` until the
    /// cluster has had a schedule.
    pub fn has_durable_schedules(&self) -> bool {
        self.terms().is_some_and(|terms| terms.is_durable)
    }

    /// Returns the newest revision of a schedule's state that an owner may act on.
    ///
    /// If three voters have synced views 7, 9 and 12, that is 9. `Token::MAX` allows every revision,
    /// and `Token::NONE` allows none.
    //= docs/protocol.md#sc-9
    pub(crate) fn safe_revision(&self) -> Token {
        planted!(RunsDontWaitForDisks => return Token::MAX);
        let Some(terms) = self.terms().filter(|terms| terms.since != Token::NONE) else { return Token::MAX };
        // A voter that is down counts as having synced nothing.
        let mut tokens: Vec<Token> =
            self.voters_by_seat().map(|it| it.map_or(Token::NONE, |it| synced(it, terms))).collect();
        tokens.sort_unstable();
        // Take the newest view that a majority has synced. Nothing is safe until that includes the
        // last change of the setting (`since`). After that, all is safe if durability is off.
        match tokens[tokens.len() - quorum::needed(tokens.len())] {
            by_majority if by_majority < terms.since => Token::NONE,
            by_majority if terms.is_durable => by_majority,
            _ => Token::MAX,
        }
    }

    /// Returns the view that the voters must sync, if runs depend on their disks.
    pub(crate) fn token_to_sync(&self) -> Option<Token> {
        let terms = self.terms().filter(|terms| terms.since != Token::NONE)?;
        if terms.is_durable { self.newest_revision().max(Some(terms.since)) } else { Some(terms.since) }
    }

    /// Whether a voter has yet to sync the view with this token.
    pub(crate) fn awaits_sync(&self, voter: &Member, token: Token) -> bool {
        planted!(WitnessBlocksRuns => if !voter.stores_seeds() { return false });
        self.terms().is_some_and(|terms| synced(voter, terms) < token)
    }

    /// Returns the durability setting after `change`, whose view has this token.
    //= docs/protocol.md#sc-9
    pub(crate) fn terms_after(&self, change: &Change, old: Terms, token: Token) -> Terms {
        let is_majority = |counts: &dyn Fn(&Member) -> bool| {
            self.is_majority(|id| self.member_after(change, id).is_some_and(counts))
        };
        // Only a majority for the opposite value changes the setting, so a voter that is down
        // changes nothing.
        if is_majority(&|voter| Storage::of(voter).wants_durable != old.is_durable) {
            return Terms { is_durable: !old.is_durable, since: token };
        }
        // Turning off is complete once a majority has synced the view that began it.
        let is_off = !old.is_durable && is_majority(&|voter| synced(voter, old) >= old.since);
        if is_off { Terms::default() } else { old }
    }
}
