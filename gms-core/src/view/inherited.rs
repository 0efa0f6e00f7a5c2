//! A summary of a member's previous cluster, carried in its record.
//!
//! After losing its majority, a cluster is bootstrapped again. Each process keeps a snapshot of its
//! last view, and advertises this summary of it. The new cluster uses the summaries to inherit the
//! timing, keep fencing tokens growing, and learn of job schedules to restore.

use serde::{Deserialize, Serialize};

use crate::config::TimingOverrides;
use crate::member::Member;
use crate::model::token::Token;
use crate::wire::WireVersion;
use crate::wire::v3::{self, Extension};

/// The summary of the snapshot with which a member started.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Summary {
    pub(crate) token: Token,
    pub(crate) timing: TimingOverrides,
    pub(crate) wire: WireVersion,
    pub(crate) has_schedules: bool,
}

impl Extension for Summary {
    const NUMBER: u8 = v3::SNAPSHOT_SUMMARY;
}

impl Summary {
    pub(crate) fn of(member: &Member) -> Option<Self> {
        member.extension::<Self>().filter(|summary| summary.token <= Token::MAX)
    }

    /// Returns the lowest wire version at which these seeds (voting members) may bootstrap. If the
    /// previous cluster had schedules, that is normally the version it used. An older format could
    /// lose which jobs are paused, and whether runs must wait for disk writes.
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
