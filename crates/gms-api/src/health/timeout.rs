//! Advice on the member timeout (T), from the delays that the members have measured.

use std::time::Duration;

use gms_core::config::{MEMBER_TIMEOUT_MAX, MEMBER_TIMEOUT_MIN};
use gms_core::event::Delays;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::Warning;
use crate::values::whole_millis;
use crate::warning::Code;

/// The longest stall or cut that a job survives, in percent of T.
const SURVIVED_PERCENT: u64 = 55;
/// Jobs should survive this multiple of the worst measured delay.
const MARGIN: u64 = 2;
/// Members repeat their requests every T/20, so a round trip should be shorter.
const ROUND_TRIPS: u64 = 20;

/// The worst delays of the last day, and the member timeout that they call for. GMS never applies it.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct TimeoutAdvice {
    /// How many members have reported their delays.
    pub members: usize,
    /// How long the oldest of them has measured, up to a day.
    pub observed_ms: u64,
    /// How long all of them have measured. A restart clears a member's record.
    pub observed_by_all_ms: u64,
    /// The longest time by which a member ran late.
    pub stall_ms: u64,
    /// That member.
    pub stall_at: String,
    /// The longest delay between a member and a majority of the voters.
    pub delay_ms: u64,
    /// That member.
    pub delay_at: String,
    /// The shortest member timeout at which jobs survive twice these times. Absent if none is long enough.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shortest_ms: Option<u64>,
}

impl TimeoutAdvice {
    pub(crate) fn of(members: &[(String, Delays)]) -> Option<Self> {
        let worst = |time: fn(&Delays) -> Duration| {
            let (time, name) = members.iter().map(|(name, delays)| (time(delays), name)).max()?;
            Some((whole_millis(time), name.clone()))
        };
        let ((stall_ms, stall_at), (delay_ms, delay_at)) =
            (worst(|it| it.stall)?, worst(|it| it.to_majority)?);
        let for_delays = stall_ms.max(delay_ms).saturating_mul(MARGIN * 100).div_ceil(SURVIVED_PERCENT);
        let needed = for_delays.max(worst(|it| it.round_trip)?.0.saturating_mul(ROUND_TRIPS)).max(1);
        Some(Self {
            members: members.len(),
            observed_ms: worst(|it| it.observed)?.0,
            observed_by_all_ms: whole_millis(members.iter().map(|(_, it)| it.observed).min()?),
            stall_ms,
            stall_at,
            delay_ms,
            delay_at,
            shortest_ms: (needed <= whole_millis(MEMBER_TIMEOUT_MAX))
                .then(|| needed.next_multiple_of(whole_millis(MEMBER_TIMEOUT_MIN))),
        })
    }

    /// Returns a note if `timeout` lacks the margin.
    pub(crate) fn note(&self, timeout: Duration) -> Option<Warning> {
        let shortest = self.shortest_ms.map(Duration::from_millis).filter(|it| *it > timeout)?;
        let (kind, ms, at) = if self.stall_ms >= self.delay_ms {
            ("stall", self.stall_ms, &self.stall_at)
        } else {
            ("network delay", self.delay_ms, &self.delay_at)
        };
        let what = format!(
            "The member timeout of {timeout:?} has too little margin: {at} had a {kind} of {} in the last day.",
            gms_text::millis(ms)
        );
        let next = format!("remove its cause, or set --member-timeout {shortest:?} if that is normal");
        Some(Warning::new(Code::TimeoutTight, what, next))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(name: &str, ms: [u64; 4]) -> (String, Delays) {
        let mut it = Delays::default();
        [it.observed, it.stall, it.to_majority, it.round_trip] = ms.map(Duration::from_millis);
        (name.into(), it)
    }

    #[test]
    fn the_advice_has_a_margin_of_two() {
        for (stall, delay, round_trip, shortest, has_note) in [
            (0, 0, 0, Some(100), false),
            (275, 1, 1, Some(1000), false),
            (1, 276, 1, Some(1100), true),
            (1, 80, 80, Some(1600), true),
            (u64::MAX, 0, u64::MAX, None, false),
        ] {
            let advice = TimeoutAdvice::of(&[member("a", [0, stall, delay, round_trip])]).unwrap();
            assert_eq!(
                (advice.shortest_ms, advice.note(Duration::from_secs(1)).is_some()),
                (shortest, has_note)
            );
        }
    }

    #[test]
    fn each_worst_value_names_its_host() {
        let it = TimeoutAdvice::of(&[member("a", [900, 70, 2, 1]), member("b", [400, 3, 50, 1])]).unwrap();
        assert_eq!((it.stall_ms, &*it.stall_at, it.delay_ms, &*it.delay_at), (70, "a", 50, "b"));
        assert_eq!((it.members, it.observed_by_all_ms, it.observed_ms), (2, 400, 900));
        assert_eq!(TimeoutAdvice::of(&[]), None);
    }
}
