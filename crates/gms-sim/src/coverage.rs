//! Counts how many cases each invariant checked, and how many it skipped.
//!
//! Some promises hold only under conditions: no deadline applies without a majority, for example.
//! An invariant then *exempts* the case, which means that it skips the check and names the reason.
//! A run could pass because everything was exempt, and these counts make that visible.

mod exemption;

use std::collections::BTreeMap;
use std::fmt;

use serde::Serialize;

pub use exemption::Exemption;

// The names, as reports print them, under which a day's last two phases count their checks.
pub(crate) const RECOVERY: &str = "a healed majority makes progress";
pub(crate) const DEADLINES: &str = "a single fault takes its promised time";
pub(crate) const CRASH_DEADLINE: &str = "a crashed process is out within milliseconds";
pub(crate) const REMOVAL_DEADLINE: &str = "who dies is out in time";
pub(crate) const WARNINGS: &str = "early warnings are timely and true";
pub(crate) const OWNERS: &str = "each role has an owner where all is well";
pub(crate) const EVEN_SHARES: &str = "shards are spread evenly where all is well";
pub(crate) const SCHEDULES: &str = "each scheduled time is accounted for";
pub(crate) const STAYS_WELL: &str = "what is well stays well";

/// A sweep with fewer deaths could judge under half of them by chance.
const DEATHS_MIN: u64 = 3_000;

/// The counts of one invariant. A *case* is whatever it checks: a membership change, a failed
/// member, a protocol step or a periodic sample.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize)]
#[non_exhaustive]
pub struct Tally {
    /// Cases in which a wrong result would have failed the run.
    pub checked: u64,
    /// Cases that were skipped, by reason.
    pub exempt: BTreeMap<Exemption, u64>,
}

impl Tally {
    pub(crate) const fn check(&mut self) {
        self.checked += 1;
    }

    pub(crate) fn exempt(&mut self, reason: Exemption) {
        *self.exempt.entry(reason).or_default() += 1;
    }

    /// Counts a case, and returns it unless it is exempt.
    pub(crate) fn admit<T>(&mut self, case: Result<T, Exemption>) -> Option<T> {
        case.inspect(|_| self.check()).inspect_err(|reason| self.exempt(*reason)).ok()
    }

    pub(crate) fn add(&mut self, other: &Self) {
        self.checked += other.checked;
        for (reason, count) in &other.exempt {
            *self.exempt.entry(*reason).or_default() += count;
        }
    }
}

/// The tallies of all invariants, by name. [`World::coverage`](crate::World::coverage) returns them
/// for one run.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize)]
pub struct Coverage(pub(crate) BTreeMap<&'static str, Tally>);

impl Coverage {
    /// The tally of the invariant with this name.
    pub fn of(&self, invariant: &str) -> Option<&Tally> {
        self.0.get(invariant)
    }

    /// All invariants, sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = (&'static str, &Tally)> {
        self.0.iter().map(|(name, tally)| (*name, tally))
    }

    /// Adds the counts of another run.
    pub fn add(&mut self, other: &Self) {
        for (name, tally) in other.iter() {
            self.0.entry(name).or_default().add(tally);
        }
    }

    /// Returns how many recoveries and how many exact deadlines the days have judged.
    pub fn recoveries_and_deadlines(&self) -> (u64, u64) {
        [RECOVERY, DEADLINES].map(|name| self.of(name).map_or_default(|tally| tally.checked)).into()
    }

    /// Returns the number of deaths whose removal deadline was checked, and the number of all
    /// deaths.
    ///
    /// Members that fail at one instant count once. Those of a day's chaos don't count.
    pub fn judged_deaths(&self) -> (u64, u64) {
        let Some(tally) = self.of(REMOVAL_DEADLINE) else { return (0, 0) };
        (tally.checked, tally.checked + tally.exempt.values().sum::<u64>())
    }

    /// Whether a sweep has judged under half of its deaths, and is too large for that to be chance.
    pub fn judges_too_few_deaths(&self) -> bool {
        let (judged, deaths) = self.judged_deaths();
        deaths >= DEATHS_MIN && 2 * judged < deaths
    }

    /// The closing line for a run without a violation.
    pub fn summary(&self) -> String {
        let mut total = Tally::default();
        self.0.values().for_each(|tally| total.add(tally));
        let exempt: u64 = total.exempt.values().sum();
        // The other exemptions skip a check. These pardon a promise that did not hold.
        let pardons = [
            Exemption::StoppedClock,
            Exemption::FalseRefusal,
            Exemption::DistantLists,
            Exemption::ForgottenTiming,
            Exemption::WholeNewList,
            Exemption::StoredList,
            Exemption::ListsNeighbour,
        ];
        match pardons.iter().find(|reason| total.exempt.contains_key(reason)) {
            Some(reason) => format!("a promise did not hold because its assumption did not: {reason}"),
            None => format!("all promises held where they were checked ({exempt} exempt)"),
        }
    }
}

/// A table with a row for each invariant, and below it a row for each of its exemptions.
impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{:>10} {:>8}  invariant", "checked", "exempt")?;
        for (name, tally) in self.iter() {
            writeln!(f, "{:>10} {:>8}  {name}", tally.checked, tally.exempt.values().sum::<u64>())?;
            for (reason, count) in &tally.exempt {
                writeln!(f, "{:23}{count} because {reason}", "")?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_large_sweeps_must_judge_half() {
        for (checked, skipped, fails) in [(1_499, 1_501, true), (1_500, 1_500, false), (0, 2_999, false)] {
            let exempt = [(Exemption::NoMajority, skipped)].into();
            let coverage = Coverage([(REMOVAL_DEADLINE, Tally { checked, exempt })].into());
            assert_eq!(coverage.judged_deaths(), (checked, checked + skipped));
            assert_eq!(coverage.judges_too_few_deaths(), fails);
        }
    }
}
