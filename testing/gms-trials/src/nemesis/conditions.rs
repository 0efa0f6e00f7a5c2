//! Works out which hosts can get or keep a job under a given set of injected faults.
//!
//! The checker must know this without asking the cluster under test. A member can own the job if it
//! and a majority of the *seeds* (voters) are running and can all reach each other. If a separate
//! *client* process does the work, that must also reach such a member. A *place* is a host's index.

use super::replicas::VoterPlaces;
use super::{Fault, Workload};
use crate::harness::Hit;

/// A link still counts as working if it loses at most this percentage of its packets.
pub(super) const MILD_LOSS: u8 = 2;

/// The cluster under some faults.
#[derive(Debug, Default)]
pub(super) struct Conditions<'a> {
    pub(super) faults: Vec<&'a Fault>,
    /// Each list of voters that may have applied.
    pub(super) lists: Vec<VoterList>,
    /// The round's clients. `None` if the members run the job themselves.
    pub(super) workload: Option<Workload>,
}

#[derive(Debug)]
pub(super) struct VoterList {
    pub(super) places: VoterPlaces,
    /// How many of the faults had begun by its end.
    pub(super) faults: usize,
}

impl Conditions<'_> {
    pub(super) fn has(&self, is_it: impl Fn(&Fault) -> bool) -> bool {
        self.faults.iter().any(|fault| is_it(fault))
    }

    /// Whether the program at this place can get the job. A client needs one of its members for
    /// that.
    pub(super) fn can_work(&self, place: usize) -> bool {
        !self.is_client_hit(place) && self.members(place).into_iter().any(|member| self.serves(member, place))
    }

    /// Whether the program at this place can keep the job. We can't tell which member a client
    /// uses, so all of its members must be healthy.
    pub(super) fn can_keep(&self, place: usize) -> bool {
        // Even mild loss can cost a remote client its lease, because TCP may retransmit too late.
        let is_lossy = self.has(|fault| matches!(fault, Fault::Loss(..)));
        self.members(place)
            .into_iter()
            .all(|member| self.serves(member, place) && (member == place || !is_lossy))
    }

    /// The members through which the program at this place may get the job.
    pub(super) fn members(&self, place: usize) -> Vec<usize> {
        self.workload.map_or_else(|| vec![place], |workload| workload.members(place))
    }

    /// Whether a fault hits the client at this place, or its connection to the members.
    pub(super) fn is_client_hit(&self, place: usize) -> bool {
        // The first `Hit` is the signal for the client's main process.
        self.has(|fault| matches!(fault, Fault::Client(at, [Hit::Kill | Hit::Stop, ..]) | Fault::Path(at, _) if *at == place))
    }

    fn serves(&self, member: usize, place: usize) -> bool {
        self.can_own(member)
            && (member == place || (self.reaches(place, member) && self.reaches(member, place)))
    }

    /// Whether this member wants the job, and it and a majority of the seeds can all talk to each
    /// other.
    fn can_own(&self, place: usize) -> bool {
        !self.has(|fault| *fault == Fault::Drain(place))
            && self.lists.iter().all(|list| {
                let then = Self { faults: self.faults[..list.faults].into(), ..Self::default() };
                then.is_with_majority(place, &list.places)
            })
    }

    /// Whether a fault has signalled this host's processes, or told its member to give up the job.
    pub(super) fn is_hit(&self, place: usize) -> bool {
        self.has(|fault| match fault {
            // The signal reached none of the four: the member, its two watchdogs and the job's
            // program.
            Fault::Signal(_, hits) if *hits == [Hit::Nothing; 4] => false,
            _ => fault.target() == Some(place) || fault.ends(place),
        })
    }

    fn is_with_majority(&self, place: usize, list: &VoterPlaces) -> bool {
        let seeds = Vec::from_iter(list.iter().flatten().copied());
        // Try each majority of the voters, as a bit mask.
        let mut majorities =
            (0_usize..1 << seeds.len()).filter(|bits| bits.count_ones() as usize > list.len() / 2);
        majorities.any(|bits| {
            let chosen = (0..seeds.len()).filter(|index| bits & (1_usize << index) != 0);
            let group: Vec<usize> = chosen.map(|index| seeds[index]).chain([place]).collect();
            let reaches_all = |from: usize| group.iter().all(|to| from == *to || self.reaches(from, *to));
            group.iter().all(|from| self.runs(*from) && reaches_all(*from))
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
