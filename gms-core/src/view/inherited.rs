//! A summary of a member's previous cluster, carried in its record.
//!
//! After losing its majority, a cluster is bootstrapped again. Each process keeps a snapshot of its
//! last view, and advertises this summary of it. The new cluster uses the summaries to inherit the
//! timing, keep fencing tokens growing, and learn of job schedules to restore.

use serde::{Deserialize, Serialize};

use crate::config::TimingOverrides;
use crate::member::Member;
use crate::model::token::Token;
use crate::wire::extension::Extension;
use crate::wire::{WireVersion, extension};

/// The summary of the snapshot with which a member started.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Summary {
    pub(crate) token: Token,
    pub(crate) timing: TimingOverrides,
    pub(crate) wire: WireVersion,
    pub(crate) has_schedules: bool,
}

impl Extension for Summary {
    const NUMBER: u8 = extension::SNAPSHOT_SUMMARY;
}

/// A summary, followed by the token of the view that its schedules are from.
#[derive(Serialize, Deserialize)]
struct Dated(Summary, Token);

impl Extension for Dated {
    const NUMBER: u8 = Summary::NUMBER;
}

impl Summary {
    pub(crate) fn of(member: &Member) -> Option<Self> {
        member.extension::<Self>().filter(|summary| summary.token <= Token::MAX)
    }

    /// Writes this summary into `record`, with the token of its schedules if that differs.
    //= docs/protocol.md#wr-20
    pub(crate) fn write(self, schedules_token: Token, record: &mut Member) {
        if self.has_schedules && schedules_token != self.token {
            record.set_extension(Some(&Dated(self, schedules_token)));
        } else {
            record.set_extension(Some(&self));
        }
    }

    /// Returns the token by which the schedules in the snapshot of `member` rank, if it has any.
    ///
    /// A cluster that ends before it has restored any gives its members new tokens, but leaves each
    /// with the schedules that it came with.
    pub(crate) fn schedules_token(member: &Member) -> Option<Token> {
        let token = Self::of(member).filter(|summary| summary.has_schedules)?.token;
        Some(member.extension::<Dated>().map_or(token, |Dated(_, schedules_token)| schedules_token))
    }

    /// Returns the lowest wire version at which these seeds (voting members) may bootstrap. If the
    /// previous cluster had schedules, that is normally the version it used. An older version could
    /// lose a part of their state.
    //= docs/protocol.md#wr-7
    pub(crate) fn bootstrap_floor<'a>(seeds: impl Iterator<Item = &'a Member> + Clone) -> WireVersion {
        let Some(last) = Self::newest(seeds.clone()).filter(|last| last.has_schedules) else {
            return WireVersion::COMMON;
        };
        // A seed that offers an older version than it once used was downgraded on purpose.
        let lowered = seeds.filter(|seed| Self::of(seed).is_some_and(|own| own.wire > seed.wire.newest));
        lowered.map(|seed| seed.wire.newest).fold(last.wire, Ord::min)
    }

    /// Returns the summary of the newest snapshot among `members`.
    pub(crate) fn newest<'a>(members: impl Iterator<Item = &'a Member>) -> Option<Self> {
        members.filter_map(Self::of).max_by_key(|summary| summary.token)
    }
}
