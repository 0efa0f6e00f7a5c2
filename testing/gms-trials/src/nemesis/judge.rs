//! Checks liveness after a round of faults: the job got an owner in time, and no healthy owner was
//! stopped.
//!
//! The judge does no I/O, and does not rely on the members' own status. Its inputs are the injected
//! faults, the periods in which each program worked (*stints*), and the periods in which the test
//! machine was too busy (*stalls*).
//!
//! A round is split into *phases*, in which the faults stay the same. Each phase has a deadline for
//! an owner. It is short if some candidate and a majority of the *seeds* (voters) have stayed
//! connected all round, and longer if the cluster must recover first. If GMS promises nothing, or a
//! stall explains a delay, the check counts as exempt rather than passed.
//!
//! Times are nanoseconds of the boot clock. T is the member timeout, and a *place* is a host's
//! index.

use std::ops::Range;

use super::conditions::{Conditions, VoterList};
use super::replicas::{LAG, VoterPlaces, is_lost};
use super::report::{CLIENTS, Check, DEATHS, INTACT, RECOVERING, Report, Verdict};
use super::stalls::STALLED;
use super::{Claim, Fault, HOSTS, PathFault, SEEDS, Workload};
use crate::harness::{Hit, Stint, name, nanos};

/// The longest network cut that must not disturb the owner, in percent of T.
const BRIEF: u64 = 55;
/// The time allowed from getting the job to the program's first line. Three processes have to
/// start.
const PROGRAM_START: u64 = 100_000_000;
/// The longest wait before replicas that trust DNS found a cluster, in T.
const FOUNDING: u64 = 4;
/// How often a replica without a cluster resolves its names.
const LOOKUP_INTERVAL: u64 = 1_000_000_000;

const TOO_SHORT: &str = "the faults changed before an owner was due";

/// A period in which the active faults don't change.
#[derive(Clone, Debug)]
pub(super) struct Phase {
    /// The interval in which the faults were switched to this set.
    pub(super) change: Range<u64>,
    pub(super) faults: Vec<Fault>,
}

/// The faults and commands since the cluster was last fully healthy.
#[derive(Debug, Default)]
pub(super) struct Record {
    pub(super) t: u64,
    /// How many seeds there were at the start.
    pub(super) seeds: usize,
    /// Each list of voters that replicas have had, and when it was first seen. Empty with fixed seeds.
    pub(super) voters: Vec<(u64, VoterPlaces)>,
    pub(super) trusts_dns: bool,
    pub(super) workload: Option<Workload>,
    pub(super) phases: Vec<Phase>,
    /// The fencing tokens of the owners that an operator asked to hand the job over.
    pub(super) moved: Vec<u64>,
    /// How long a member may pause before it starts a killed program again.
    pub(super) pause: u64,
}

impl Record {
    pub(super) fn new(t: u64, seeds: usize, start: u64) -> Self {
        let phases = vec![Phase { change: start..start, faults: Vec::new() }];
        Self { t, seeds, phases, ..Self::default() }
    }

    /// Returns the check that applies in a phase, with its time limit or the reason why there is
    /// none.
    pub(super) fn promise(&self, phase: usize) -> (Check, Result<u64, &'static str>) {
        let (now, so_far) = (self.conditions(phase..phase + 1), self.conditions(0..phase + 1));
        let first_voters = || so_far.lists[0].places.iter().flatten();
        let has_new_voters = so_far.lists.iter().any(|list| !list.places.iter().flatten().eq(first_voters()));
        // Lost packets cost retransmissions, and a new seed list delays removals for 1.25 T. Replicas
        // change their list after a fault, so that can delay only a second fault's removal.
        let is_slowed = so_far.has(|fault| matches!(fault, Fault::Loss(..) | Fault::ChangeSeeds))
            || (has_new_voters && so_far.has(|fault| fault != so_far.faults[0]));
        let is_intact = (0..HOSTS).any(|place| so_far.can_work(place));
        let (check, limit) = match (now.has(|fault| !fault.is_instant()), is_intact && !is_slowed) {
            (true, true) => (Check::OwnerUnderFault, INTACT),
            (true, false) => (Check::RecoveryUnderFault, RECOVERING),
            (false, true) => (Check::OwnerAfterHealing, INTACT),
            (false, false) => (Check::RecoveryAfterHealing, RECOVERING),
        };
        // The member runs, but its program or a guardian (watchdog process) is frozen.
        let hangs = |fault: &Fault| matches!(fault, Fault::Signal(_, [Hit::Nothing, below @ ..]) if below.contains(&Hit::Stop));
        let needs_founding = now.lists.iter().any(|list| is_lost(&list.places));
        let mut voters =
            now.lists[0].places.iter().flatten().filter(|place| !self.voters.is_empty() || **place < SEEDS);
        let time = (limit + self.workload.map_or_default(|_| CLIENTS)) * self.t + PROGRAM_START + self.pause;
        let limit = if now.has(hangs) {
            Err("a running member's program or guardian was frozen")
        } else if is_intact {
            Ok(time)
        } else if self.trusts_dns && check == Check::RecoveryUnderFault {
            Err("after a broken majority, --trust-dns may wait for every listed host")
        } else if self.trusts_dns {
            Ok(time + nanos(LAG) + LOOKUP_INTERVAL + if needs_founding { FOUNDING * self.t } else { 0 })
        } else if needs_founding {
            Err("the majority was gone for good, and the operator had yet to act")
        } else if voters.any(|place| now.can_work(*place)) {
            Ok(time)
        } else if (0..HOSTS).any(|place| now.can_work(place)) {
            Err("the only candidates may have been out of the view")
        } else {
            Err("no majority of the seeds could talk to a candidate")
        };
        // GMS may replace a voter even where it need not. An owner is then due all the same.
        let delay = if now.has(hangs) { None } else { self.time_to_working_list(phase) };
        (check, limit.or_else(|why| delay.map(|delay| delay + time).ok_or(why)))
    }

    /// Returns how far into a phase replicas agreed on their last list, if it can work there.
    fn time_to_working_list(&self, phase: usize) -> Option<u64> {
        let end = self.phases.get(phase + 1).map_or(u64::MAX, |next| next.change.start);
        let (since, list) = self.voters.iter().rfind(|(since, _)| *since <= end)?;
        let delay = since.checked_sub(self.phases[phase].change.end)?;
        let mut then = self.conditions(phase..phase + 1);
        then.lists = vec![VoterList { places: list.clone(), faults: then.faults.len() }];
        // A list that appears at once may be older than the fault, and a lost seat is no agreement.
        let is_agreed = delay > self.t / 10 && !list.contains(&None);
        (is_agreed && list.iter().flatten().any(|place| then.can_work(*place))).then_some(delay)
    }

    /// The conditions if all faults of these phases came together.
    fn conditions(&self, phases: Range<usize>) -> Conditions<'_> {
        let is_changing =
            self.phases[..phases.end].iter().any(|phase| phase.faults.contains(&Fault::ChangeSeeds));
        let seeds = if is_changing { SEEDS..=SEEDS + 1 } else { self.seeds..=self.seeds };
        let (mut faults, mut lists) = (Vec::new(), Vec::new());
        for phase in phases {
            faults.extend(&self.phases[phase].faults);
            let faults = faults.len();
            lists.extend(self.voters_in(phase).cloned().map(|places| VoterList { places, faults }));
        }
        if self.voters.is_empty() {
            let fixed = seeds.map(|count| (0..count).map(Some).collect::<VoterPlaces>());
            lists.extend(fixed.map(|places| VoterList { places, faults: faults.len() }));
        }
        Conditions { faults, lists, workload: self.workload }
    }

    /// The lists that replicas had during a phase.
    fn voters_in(&self, phase: usize) -> impl Iterator<Item = &VoterPlaces> {
        let start = self.phases[phase].change.start;
        let end = self.phases.get(phase + 1).map_or(u64::MAX, |next| next.change.start);
        // The first replica stores a list a moment before the others can vote with it.
        let first = self.voters.iter().rposition(|(since, _)| since + self.t / 10 <= start).unwrap_or(0);
        self.voters[first..].iter().take_while(move |(since, _)| *since <= end).map(|(_, list)| list)
    }

    /// Whether a phase begins with the death of one replica, or of several at once.
    fn begins_with_death(&self, phase: usize) -> bool {
        let is_down = |phase: usize, place| self.phases[phase].faults.iter().any(|fault| fault.ends(place));
        !self.voters.is_empty() && (0..HOSTS).any(|place| is_down(phase, place) && !is_down(phase - 1, place))
    }

    fn claim(&self) -> Option<Claim> {
        self.workload.map(|workload| workload.claim)
    }
}

/// The evidence of a finished round.
#[derive(Debug)]
pub(super) struct Judge<'a> {
    pub(super) record: &'a Record,
    pub(super) end: u64,
    /// The periods of work. If a program was working when a change began or the round ended, its
    /// stint reaches at least to that moment.
    pub(super) stints: &'a [Stint],
    pub(super) stalls: &'a [Range<u64>],
}

impl Judge<'_> {
    pub(super) fn judge(&self, report: &mut Report) {
        let mut deaths = 0;
        for (index, phase) in self.record.phases.iter().enumerate() {
            let end = self.record.phases.get(index + 1).map_or(self.end, |next| next.change.start);
            // Before the first fault, the job already has an owner.
            if index > 0 {
                let (check, limit) = self.record.promise(index);
                let verdict = |limit| self.owner_in_time(index, phase.change.end..end, limit);
                let verdict = limit.map_or_else(Verdict::Exempt, verdict);
                deaths += usize::from(self.record.begins_with_death(index));
                // After a phase that was too short, the next one shows whether the job survived.
                let is_short = end < phase.change.end + INTACT * self.record.t;
                if !(is_short && matches!(verdict, Verdict::Exempt(_))) || end == self.end {
                    (0..std::mem::take(&mut deaths))
                        .for_each(|_| report.add_replica(DEATHS, verdict.clone()));
                }
                report.add(check, verdict);
            }
            let is_in_phase = |it: &&Stint| it.first < end && stopped_at(it) >= phase.change.start;
            for stint in self.stints.iter().filter(is_in_phase) {
                report.add(Check::Undisturbed, self.undisturbed(index, stint, end));
            }
        }
    }

    /// From `limit` after the start of the phase to its end, one program must work without a break.
    fn owner_in_time(&self, phase: usize, time: Range<u64>, limit: u64) -> Verdict {
        let (mut longest, mut doubt) = (None, None);
        for (index, before) in self.stints.iter().enumerate() {
            let (next, held_up) =
                self.stints.get(index + 1).map_or((u64::MAX, 0), |next| (next.first, next.held_up));
            let gap = before.last.max(time.start)..next.min(time.end);
            if gap.is_empty() {
                continue;
            }
            let since = if self.may_stop_late(phase, before) { gap.start } else { time.start };
            let waited = gap.end - since;
            // A slow start explains only the end of the gap.
            let starting = next.saturating_sub(held_up).clamp(gap.start, gap.end);
            if starting > since + limit + self.stalled(since..starting) {
                let had_owner = gap.start > since + limit;
                let what = if had_owner { "the job did not keep its owner" } else { "no owner in time" };
                let [from, to, due] = [gap.start, gap.end, since + limit].map(|at| at as f64 / 1e9);
                return Verdict::Broken(format!(
                    "{what}: nobody worked from {from:.3} to {to:.3}; due at {due:.3}"
                ));
            } else if waited > limit {
                doubt = Some(STALLED);
            } else if next > time.end {
                doubt = doubt.or(Some(TOO_SHORT));
            } else {
                longest = longest.max(Some(waited));
            }
        }
        // A short phase without a gap proves nothing: the old owner may only have been using up its
        // lease.
        let is_short = time.end < time.start + limit.min(INTACT * self.record.t);
        if longest.is_none() && is_short && time.end < self.end {
            doubt = doubt.or(Some(TOO_SHORT));
        }
        let waited = longest.unwrap_or(0) as f64 / self.record.t as f64;
        doubt.map_or(Verdict::Held(waited), Verdict::Exempt)
    }

    /// Whether this stint may rightly stop at any time in the phase. If so, the deadline for the
    /// next owner counts from the stop.
    fn may_stop_late(&self, phase: usize, stint: &Stint) -> bool {
        let (so_far, claim) = (self.record.conditions(0..phase + 1), self.record.claim());
        let members = so_far.members(stint.place);
        self.record.moved.contains(&stint.token)
            || claim == Some(Claim::BusyLock)
            || so_far.has(|fault| match fault {
                Fault::Remove(at) => members.contains(at),
                // The holder of a lock may go on until its member has left.
                Fault::Leave(at) => members.contains(at) && claim == Some(Claim::Lock),
                _ => false,
            })
            || self.record.conditions(phase..phase + 1).has(|fault| match fault {
                Fault::Path(at, PathFault::Slow { .. }) => *at == stint.place,
                _ => matches!(fault, Fault::Loss(..)),
            })
            || self.has_stalled_before(stopped_at(stint))
    }

    fn undisturbed(&self, phase: usize, stint: &Stint, end: u64) -> Verdict {
        let (so_far, at) = (self.record.conditions(0..phase + 1), stopped_at(stint));
        let (cut, brief) = (self.brief_cut(phase), self.record.t * BRIEF / 100);
        let has_move = so_far.has(|fault| matches!(fault, Fault::Move(_)));
        if self.record.claim() == Some(Claim::BusyLock) {
            Verdict::Exempt("the holders of a busy lock stop by themselves")
        } else if so_far.is_client_hit(stint.place) {
            Verdict::Exempt("the client or its path was hit")
        } else if so_far.members(stint.place).into_iter().any(|member| so_far.is_hit(member)) {
            Verdict::Exempt("the owner's member or program was killed, frozen, drained or removed")
        } else if has_move && self.record.moved.contains(&stint.token) {
            Verdict::Exempt("an operator moved the job")
        } else if !so_far.can_keep(stint.place) && self.record.workload.is_some() {
            Verdict::Exempt("one of the client's members was out of reach, or had lost its majority")
        } else if !so_far.can_keep(stint.place) && cut.is_none() {
            Verdict::Exempt("the owner had lost its majority in this round")
        } else if at >= end {
            Verdict::Held(0.0)
        } else if self.has_stalled_before(at) || cut.is_some_and(|cut| self.silence(cut) > brief) {
            Verdict::Exempt(STALLED)
        } else {
            let (owner, at) = (name(stint.place), at as f64 / 1e9);
            Verdict::Broken(format!(
                "a healthy owner was disturbed: the program of {owner} was stopped at {at:.3}"
            ))
        }
    }

    /// Returns the latest cut up to this phase, if all faults so far were harmless cuts: brief, and
    /// at least T apart.
    fn brief_cut(&self, phase: usize) -> Option<Range<u64>> {
        let (t, mut newest) = (self.record.t, None::<Range<u64>>);
        for pair in self.record.phases[1..].chunks(2).take(phase.div_ceil(2)) {
            let [cut, healed] = pair else { return None };
            let time = cut.change.start..healed.change.end;
            let is_alone = matches!(cut.faults[..], [Fault::Cut(..)]) && healed.faults.is_empty();
            let is_apart = newest.is_none_or(|before| before.end + t <= time.start);
            if !is_alone || !is_apart || time.end - time.start > t * BRIEF / 100 {
                return None;
            }
            newest = Some(time);
        }
        newest
    }

    /// The length of a cut, together with the stalls next to it.
    fn silence(&self, Range { start, end }: Range<u64>) -> u64 {
        let near = self.record.t / 4;
        end - start + self.stalled(start.saturating_sub(near)..start) + self.stalled(end..end + near)
    }

    /// Whether stalls took so much of the last T that they may have cost a lease.
    fn has_stalled_before(&self, at: u64) -> bool {
        let t = self.record.t;
        // A program that is stopped right after a stall has its last write right before it.
        self.stalled(at.saturating_sub(t)..at + t / 2) > t / 4
    }

    fn stalled(&self, time: Range<u64>) -> u64 {
        let within = |stall: &Range<u64>| stall.end.min(time.end).saturating_sub(stall.start.max(time.start));
        self.stalls.iter().map(within).sum()
    }
}

fn stopped_at(stint: &Stint) -> u64 {
    stint.told_at.unwrap_or(stint.last)
}

#[cfg(test)]
mod tests;
