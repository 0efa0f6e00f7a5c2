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

    /// That of the newest memo that these members have brought.
    pub(crate) fn newest<'a>(members: impl Iterator<Item = &'a Member>) -> Option<Self> {
        members.filter_map(Self::of).max_by_key(|summary| summary.token)
    }
}
