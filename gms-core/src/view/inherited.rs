//! What a member's record says of the cluster before this one.

use serde::{Deserialize, Serialize};

use crate::config::TimingOverrides;
use crate::member::Member;
use crate::token::Token;
use crate::wire::WireVersion;
use crate::wire::v3::{self, Extension};

/// What a record says of the memo with which its incarnation began.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Summary {
    pub(crate) token: Token,
    pub(crate) timing: TimingOverrides,
    pub(crate) wire: WireVersion,
    pub(crate) has_schedules: bool,
}

impl Extension for Summary {
    const NUMBER: u8 = v3::MEMO_SUMMARY;
}

impl Summary {
    pub(crate) fn of(member: &Member) -> Option<Self> {
        member.extension::<Self>().filter(|summary| summary.token <= Token::MAX)
    }

    /// The lowest wire version at which these seeds may found a cluster. A lower one would drop pauses and durability.
    //= docs/protocol.md#wr-7
    pub(crate) fn founding_floor<'a>(seeds: impl Iterator<Item = &'a Member> + Clone) -> WireVersion {
        let Some(last) = Self::newest(seeds.clone()).filter(|last| last.has_schedules) else {
            return WireVersion::COMMON;
        };
        // A seed that has used a newer version than it offers has missed no upgrade: an operator took it back.
        let lowered = seeds.filter(|seed| Self::of(seed).is_some_and(|own| own.wire > seed.wire.newest));
        lowered.map(|seed| seed.wire.newest).fold(last.wire, Ord::min)
    }

    /// That of the newest memo that these members have brought.
    pub(crate) fn newest<'a>(members: impl Iterator<Item = &'a Member>) -> Option<Self> {
        members.filter_map(Self::of).max_by_key(|summary| summary.token)
    }
}
