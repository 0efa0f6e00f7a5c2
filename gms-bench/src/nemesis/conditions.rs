//! What a set of faults leaves intact: who runs, and who can talk to a majority of the seeds.

use std::ops::RangeInclusive;

use super::Fault;
use crate::job::Hit;

/// A link that loses at most so many percent of its packets still counts as working.
pub(super) const MILD_LOSS: u8 = 2;

/// The cluster under some faults.
#[derive(Debug)]
pub(super) struct Conditions<'a> {
    pub(super) faults: Vec<&'a Fault>,
    /// How many seeds there may be. During a change, either list may be in force.
    pub(super) seeds: RangeInclusive<usize>,
}

impl Conditions<'_> {
    pub(super) fn has(&self, is_it: impl Fn(&Fault) -> bool) -> bool {
        self.faults.iter().any(|fault| is_it(fault))
    }

    /// Whether this member wants the job, and it and a majority of the seeds can all talk to each other.
    pub(super) fn can_own(&self, place: usize) -> bool {
        !self.has(|fault| *fault == Fault::Drain(place))
            && self.seeds.clone().all(|seeds| self.is_with_majority(place, seeds))
    }

    /// Whether somebody has signalled this host's processes, or told its member to give the job up.
    pub(super) fn is_hit(&self, place: usize) -> bool {
        self.has(|fault| match fault {
            Fault::Signal(_, hits) if *hits == [Hit::Nothing; 4] => false,
            _ => fault.target() == Some(place) || fault.ends(place),
        })
    }

    fn is_with_majority(&self, place: usize, seeds: usize) -> bool {
        let mut majorities = (0_usize..1 << seeds).filter(|bits| bits.count_ones() as usize > seeds / 2);
        majorities.any(|bits| {
            let group = || (0..seeds).filter(move |seed| bits >> seed & 1 == 1).chain([place]);
            group().all(|from| self.runs(from) && group().all(|to| from == to || self.reaches(from, to)))
        })
    }

    fn runs(&self, place: usize) -> bool {
        !self.has(|fault| match fault {
            Fault::Signal(at, [Hit::Stop, ..]) | Fault::Remove(at) => *at == place,
            _ => fault.ends(place),
        })
    }

    fn reaches(&self, from: usize, to: usize) -> bool {
        !self.has(|fault| match fault {
            Fault::Cut(links, _) => links.contains(from, to),
            Fault::Loss(links, percent) => *percent > MILD_LOSS && links.contains(from, to),
            Fault::Firewall(at, _) | Fault::KillProxy(at) => *at == to,
            _ => false,
        })
    }
}
