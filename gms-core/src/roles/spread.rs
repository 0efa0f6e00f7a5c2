//! Spreads scheduled jobs over hosts of equal priority.
//!
//! After a rolling restart, one host may own every job. If a host has at least two more jobs than
//! another, the proposer of a view asks it to hand some over.
//!
//! Balancing must not disturb a job. So a job moves only between two runs, with enough time before
//! the next, and only to a host that has been stable for a while.
//!
//! A *candidate* is a program that offers to run a job: a member's own application, or a client of
//! that member. Each member lists its candidates in its *record*, its entry in the view.

use crate::facts::Facts;
use crate::member::{Member, MemberId};
use crate::model::roles::candidacy::Candidacy;
use crate::model::roles::job::Cause;
use crate::model::small_map::SmallMap;
use crate::time::Timestamp;
use crate::view::Having;
use crate::view::roles::requests::RequestTable;

use super::keys::key_hash;
use super::loads::{HeldRole, count_by_owner, moves_max};

/// For this many member timeouts, a job stays with a new owner, and a new host gets no job by
/// balancing.
const STEADY: u32 = 6;
/// The least time for a handover before the next run. It takes three views.
const HANDOVER_MS: u64 = 750;

/// A member, and a hash of the host of one of its candidates. Client programs on several hosts may
/// take jobs through one member.
type HostKey = (MemberId, u32);

/// For how long each member has been stable. A host that keeps restarting would cut runs short.
#[derive(Debug, Default)]
pub(super) struct Steadiness(SmallMap<MemberId, Steady>);

#[derive(Clone, Copy, Debug)]
struct Steady {
    /// How many scheduled candidates the member has.
    count: usize,
    /// Since when it has had that many.
    since: Timestamp,
    /// Since when it has also been undamped.
    undamped_since: Option<Timestamp>,
}

impl Steadiness {
    pub(super) fn follow(&mut self, facts: &Facts) {
        let (view, known) = (&facts.view, std::mem::take(&mut self.0));
        // Only voters propose views, and a single job needs no balancing.
        if !view.is_voter(&facts.me.id) || view.schedule_count() < 2 {
            return;
        }
        for record in view.records_having(Having::Roles) {
            let all = view
                .requests()
                .of(&record.id)
                .details()
                .values()
                .flat_map(|it| it.candidates.iter().flatten());
            let count = all.filter(|candidacy| candidacy.schedule.is_some() && !record.drains).count();
            let same = known.get(&record.id).copied().filter(|old| old.count == count);
            let mut steady = same.unwrap_or(Steady { count, since: facts.now, undamped_since: None });
            if record.is_damped() {
                steady.undamped_since = None;
            } else {
                steady.undamped_since.get_or_insert(facts.now);
            }
            self.0.insert(record.id, steady);
        }
    }

    /// Whether `taker` has been stable for long enough to get a job of `owner`.
    //= docs/protocol.md#ro-18
    pub(super) fn is_steady(&self, facts: &Facts, taker: &MemberId, owner: &Member) -> bool {
        let Some(steady) = self.0.get(taker) else { return false };
        let since = if owner.yields_to_damped() { Some(steady.since) } else { steady.undamped_since };
        since.is_some_and(|since| facts.now.since(since) >= facts.timing().member_timeout * STEADY)
    }
}

/// The members and role requests of the next view.
pub(super) struct Spread<'a> {
    pub(super) facts: &'a Facts,
    pub(super) records: &'a [&'a Member],
    pub(super) requests: &'a RequestTable,
}

/// The result of [`Spread::moves`].
#[derive(Default)]
pub(super) struct Spreading<'j> {
    /// The jobs that should move now, each with its new member.
    pub(super) moves: Vec<(&'j str, MemberId)>,
    /// Whether any job has a better host, even if it can't move now.
    pub(super) is_uneven: bool,
}

impl Spread<'_> {
    /// Which of the `jobs` should move to which member. Each move narrows a difference, so the
    /// moves come to an end.
    //= docs/protocol.md#sc-22
    pub(super) fn moves<'j>(
        &self,
        jobs: &[HeldRole<'j>],
        may_take: impl Fn(&Member, &str) -> bool,
    ) -> Spreading<'j> {
        let mut spreading = Spreading::default();
        if jobs.len() < 2 {
            return spreading;
        }
        let Some(now_ms) = self.facts.cluster_time_ms() else { return spreading };
        let (mut loads, mut leaving) =
            (SmallMap::<HostKey, usize>::new(), SmallMap::<MemberId, usize>::new());
        for job in jobs {
            let next =
                job.to.and_then(|to| self.successor(job, self.record(to)?)).or_else(|| self.holder(job));
            next.into_iter().for_each(|(host, _)| *loads.entry(host).or_default() += 1);
            *leaving.entry(job.owner).or_default() += usize::from(job.to.is_some());
        }
        let owned = count_by_owner(jobs);
        for job in jobs.iter().filter(|job| job.to.is_none()) {
            let may_move = leaving[&job.owner] < moves_max(owned[&job.owner]) && self.may_move(job, now_ms);
            if spreading.is_uneven && !may_move {
                continue;
            }
            let Some((from, own)) = self.holder(job) else { continue };
            let load = |host: &HostKey| loads.get(host).copied().unwrap_or(0);
            let takers = self.records.iter().filter_map(|record| {
                let (host, candidacy) = self.successor(job, record)?;
                (load(&host) + 1 < load(&from) && is_as_good(candidacy, own) && may_take(record, job.role))
                    .then_some(host)
            });
            let Some(to) = takers.min_by_key(load) else { continue };
            spreading.is_uneven = true;
            if !may_move {
                continue;
            }
            *loads.entry(from).or_default() -= 1;
            *loads.entry(to).or_default() += 1;
            *leaving.entry(job.owner).or_default() += 1;
            spreading.moves.push((job.role, to.0));
        }
        spreading
    }

    /// Whether the job can move now without disturbing a run or a hook.
    fn may_move(&self, job: &HeldRole<'_>, now_ms: u64) -> bool {
        let Some(job_record) = self.facts.view.job_record(job.role) else { return false };
        let Some(progress) = &job_record.progress else { return false };
        let t_ms =
            u64::try_from(self.facts.timing().member_timeout.as_millis()).expect("the timeout has a limit");
        // A frequent job never has much time, so it moves right after a run.
        let has_time = |next_ms: u64| {
            let half = next_ms.saturating_sub(progress.through_ms()) / 2;
            next_ms.saturating_sub(now_ms) >= half.min(t_ms * 3).max(HANDOVER_MS)
        };
        // Don't undo an operator's move, or a move away from a host on which the job failed.
        let is_placed = matches!(job_record.cause, Some(Cause::Moved | Cause::Failed | Cause::Unhealthy));
        let is_notifying = progress.notices[0].is_some()
            && self.holder(job).is_some_and(|(_, owner)| owner.report.findings.has_hook);
        let is_idle = progress.running.is_none() && progress.requested_ms.is_none() && !is_notifying;
        is_idle
            && !is_placed
            && now_ms.saturating_sub(job_record.since_ms) >= t_ms * u64::from(STEADY)
            && progress.next_ms.is_some_and(has_time)
    }

    fn record(&self, id: MemberId) -> Option<&Member> {
        self.records.iter().copied().find(|record| record.id == id)
    }

    /// Returns the candidate that has the job now. The owning member lists it first.
    fn holder(&self, job: &HeldRole<'_>) -> Option<(HostKey, &Candidacy)> {
        self.candidate(job, self.record(job.owner)?, 0)
    }

    /// Returns the candidate that gets the job if it moves to this member. At the owner that is the
    /// second client, because the first goes to the end of the queue.
    fn successor(&self, job: &HeldRole<'_>, record: &Member) -> Option<(HostKey, &Candidacy)> {
        self.candidate(job, record, usize::from(record.id == job.owner))
    }

    fn candidate(&self, job: &HeldRole<'_>, record: &Member, nth: usize) -> Option<(HostKey, &Candidacy)> {
        let candidacy = self.requests.of(&record.id).candidates(record.job_index(job.role)?).get(nth)?;
        let host = candidacy
            .report
            .crontab
            .as_ref()
            .map(|it| it.host)
            .or_else(|| candidacy.label.as_ref().map(key_hash));
        Some(((record.id, host.unwrap_or(0)), candidacy))
    }
}

/// Whether a candidate can replace `owner`. Balancing must not change what a job does, so both need
/// the same crontab line.
fn is_as_good(candidacy: &Candidacy, owner: &Candidacy) -> bool {
    let content = |it: &Candidacy| it.report.crontab.as_ref().and_then(|line| line.content());
    candidacy.is_eligible(owner.schedule.as_deref())
        && !candidacy.report.failing
        && (candidacy.priority, content(candidacy)) == (owner.priority, content(owner))
}
