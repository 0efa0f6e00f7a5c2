//! Finds the members that *fell* silent together with half of the list.
//!
//! So many hosts seldom die at once, and it is as likely that this member is cut off. The roster
//! therefore holds the fallen members for longer than others.

use crate::facts::Facts;
use crate::member::MemberId;

use super::{Doubt, Doubts, Sign};

/// Members that fall silent within this many member timeouts do so together.
const TOGETHER: u32 = 2;

impl Doubts {
    pub(in crate::followers) fn fell_with_many(&self, id: &MemberId) -> bool {
        self.of(id).fell_among.is_some()
    }

    /// Marks the silent members if they are half of a list of `size`. Returns how many have that mark.
    pub(in crate::followers) fn count_fallen(&mut self, facts: &Facts, size: usize) -> usize {
        self.mark_recent_half(facts, size);
        self.mark_untimed_half();
        self.all.values().filter(|it| it.fell_among.is_some() && it.sign != Sign::Refuses).count()
    }

    /// Compares the newly silent members with those that were left before they fell.
    fn mark_recent_half(&mut self, facts: &Facts, size: usize) {
        let span = facts.timing().member_timeout * TOGETHER;
        let is_recent = |it: &Doubt| {
            it.sign == Sign::Silent && (it.fell_among.is_none() || facts.now.since(it.since) < span)
        };
        let recent = self.all.values().filter(|it| is_recent(it)).count();
        let out = self.all.values().filter(|it| matches!(it.sign, Sign::Silent | Sign::Refuses)).count();
        let left_before = size.saturating_sub(out - recent);
        if recent * 2 >= left_before {
            for doubt in self.all.values_mut().filter(|it| is_recent(it)) {
                doubt.fell_among.get_or_insert(left_before);
            }
        }
    }

    /// A member that owed us no heartbeats is found silent much later than those that fell with it. So
    /// this compares all silent members with the list from which that one went missing.
    fn mark_untimed_half(&mut self) {
        let silent = self.all.values().filter(|it| it.sign == Sign::Silent);
        let mut unmarked = silent.clone().filter(|it| it.fell_among.is_none());
        let Some(size) = unmarked.find_map(|it| it.untimed_among) else { return };
        if silent.count() * 2 >= size {
            for doubt in self.all.values_mut().filter(|it| it.sign == Sign::Silent) {
                doubt.fell_among.get_or_insert(size);
            }
        }
    }
}
