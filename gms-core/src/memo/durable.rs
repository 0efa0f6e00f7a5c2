//! Durable schedules: an owner sees a progress only once a majority of the seats has synced it.
//!
//! Votes never wait for a disk. Each holder says in its record how far it has synced, so the view shows what is safe.

use serde::{Deserialize, Serialize};

use crate::member::Member;
use crate::model::job::Terms;
use crate::quorum;
use crate::token::Token;
use crate::view::{Change, View};
use crate::wire::v3::{self, Extension};

/// What a record says of its member's state directory.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Storage {
    pub(crate) wants_durable: bool,
    /// The newest view whose schedules this incarnation has synced.
    pub(crate) synced: Token,
}

impl Extension for Storage {
    const NUMBER: u8 = v3::STORAGE;
}

impl Storage {
    pub(crate) fn of(member: &Member) -> Self {
        member.extension().unwrap_or_default()
    }
}

/// How far `holder` counts as synced.
fn synced(holder: &Member, terms: Terms) -> Token {
    // This is the way out of hung disks: seeds without a directory can turn durability off.
    if terms.is_durable || holder.stores_seeds() { Storage::of(holder).synced } else { Token::MAX }
}

impl View {
    /// Returns whether the cluster's schedules survive a restart of every member. `false` until the cluster
    /// has had a schedule.
    pub fn has_durable_schedules(&self) -> bool {
        self.terms().is_some_and(|terms| terms.is_durable)
    }

    /// The newest revision of a progress on which an owner may act.
    //= docs/protocol.md#sc-9
    pub(crate) fn safe_revision(&self) -> Token {
        planted!(RunsDontWaitForDisks => return Token::MAX);
        let Some(terms) = self.terms().filter(|terms| terms.since != Token::NONE) else { return Token::MAX };
        let mut all: Vec<Token> =
            self.holders().map(|it| it.map_or(Token::NONE, |it| synced(it, terms))).collect();
        all.sort_unstable();
        match all[all.len() - quorum::needed(all.len())] {
            by_majority if by_majority < terms.since => Token::NONE,
            by_majority if terms.is_durable => by_majority,
            _ => Token::MAX,
        }
    }

    /// The view that the holders have to sync, if runs depend on their disks.
    pub(crate) fn token_to_sync(&self) -> Option<Token> {
        let terms = self.terms().filter(|terms| terms.since != Token::NONE)?;
        self.newest_revision().filter(|_| terms.is_durable).max(Some(terms.since))
    }

    /// Whether runs can't count on `holder` for the view with this token.
    pub(crate) fn awaits_sync(&self, holder: &Member, token: Token) -> bool {
        planted!(WitnessBlocksRuns => if !holder.stores_seeds() { return false });
        self.terms().is_some_and(|terms| synced(holder, terms) < token)
    }

    /// The terms after `change`, whose view has this token.
    //= docs/protocol.md#sc-9
    pub(crate) fn terms_after(&self, change: &Change, old: Terms, token: Token) -> Terms {
        let is_majority = |counts: &dyn Fn(&Member) -> bool| {
            self.is_majority(|id| self.member_after(change, id).is_some_and(counts))
        };
        // Between two majorities the setting stays, so a seed that is down changes nothing.
        if is_majority(&|holder| Storage::of(holder).wants_durable != old.is_durable) {
            return Terms { is_durable: !old.is_durable, since: token };
        }
        let is_off = !old.is_durable && is_majority(&|holder| synced(holder, old) >= old.since);
        if is_off { Terms::default() } else { old }
    }
}
