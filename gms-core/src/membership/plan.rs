//! Builds the next view change from all pending joins, leaves, failures and record updates.
//!
//! The failure detector's final check of a suspect ends in a verdict. A member that is proved
//! `Gone` can be removed at once. One that is only silent first needs removal votes from a
//! majority. The change also reassigns roles, the jobs and locks that have one owner.
//!
//! Every view costs all members work, so the plan may wait briefly to remove members that failed
//! together. It must also keep a quorum. Each seed has a seat, worth one vote, and running voters
//! must fill a majority of the seats afterwards. Otherwise some removals are postponed.
//!
//! A "record" is one member's entry in the view, which includes the roles that the member wants.

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use crate::evidence::{Evidence, REMOVAL_VOTES_MAX, Verdict};
use crate::facts::Facts;
use crate::health::VerdictInForce;
use crate::member::{Member, MemberId};
use crate::roles::{self, Move, Planned, RoleTracker};
use crate::seeds::{SeedChange, quorum};
use crate::time::Timestamp;
use crate::view::{Change, Crashed, Expelled, Having, ViewId};

use super::admission::{self, Admissible, JoinRoster};
use super::proposer::Plan;
use super::removal_vote_requests::{RemovalVoteRequests, RemovalVoteState};
use super::replicas::ReplicaStep;
use super::replicas::voters::Voters;
use super::requests::OpenRequests;
use super::seed_change;

/// The pending work from which the next change is built.
#[derive(Clone, Copy)]
pub(crate) struct Agenda<'a> {
    pub(crate) requests: &'a OpenRequests,
    pub(crate) verdicts: &'a [(&'a MemberId, &'a VerdictInForce)],
    /// Returns the joiners to admit. Lazy, so that it does not run for each input during a ballot.
    pub(crate) admissible: &'a dyn Fn() -> Admissible,
    pub(crate) roles: &'a RoleTracker,
    /// Gets the result for `roles`, if the roles are planned.
    pub(crate) planned: &'a Cell<Option<Planned>>,
    /// The plan for voters that replace themselves.
    pub(crate) voters: &'a Voters,
    /// It goes first, and alone.
    pub(crate) replica_step: Option<&'a ReplicaStep>,
    /// When this member last saw a new voter.
    pub(crate) last_seated: Timestamp,
    /// Until when other running final checks are likely to prove that their members are gone.
    pub(crate) proof_expected_until: Option<Timestamp>,
    /// The end of the last running final check that can still end before a given moment.
    pub(crate) check_ends_before: &'a dyn Fn(Timestamp) -> Option<Timestamp>,
}

impl ReplicaStep {
    fn change(&self, facts: &Facts, tracker: &RoleTracker) -> Change {
        let mut change = match self {
            Self::Cluster(what) => Change::of_cluster(&facts.view, facts.me.id, what),
            Self::CopySchedules(rows) => {
                Change { roles: rows.clone(), ..Change::empty(&facts.view, facts.me.id) }
            }
        };
        if change.is_lift() {
            change.roles.extend(roles::job_rows(facts, &change, &tracker.restorer, &[]));
        }
        change
    }
}

/// The change to propose now, or what to wait for.
//= docs/protocol.md#vw-1
pub(super) fn build(facts: &Facts, agenda: Agenda<'_>, votes: &RemovalVoteRequests) -> Plan {
    if let Some(step) = agenda.replica_step {
        return Plan::Ready(step.change(facts, agenda.roles));
    }
    let mut change = Change::empty(&facts.view, facts.me.id);
    let voters_stay_until = voters_stay_until(facts, agenda);
    let may_go = |id: &MemberId| {
        !facts.view.is_voter(id) || voters_stay_until.is_none() && !agenda.voters.holds_leavers(facts)
    };
    change.left = agenda.requests.leavers().filter(may_go).collect();
    let is_not_leaving = |expelled: &&Expelled| !change.left.contains(&expelled.member);
    change.expelled = agenda.requests.removals().filter(is_not_leaving).cloned().collect();
    let mut silent = Vec::new();
    let Admissible { joiners, replaced } = (agenda.admissible)();
    for failed in failed(agenda, &replaced) {
        if !facts.view.contains(&failed.member) || change.removes(&failed.member) {
            continue;
        }
        if failed.evidence.verdict == Verdict::Gone {
            change.crashed.push(failed);
        } else {
            silent.push(failed);
        }
    }
    let only_gone = !change.crashed.is_empty() && change.left.is_empty() && change.expelled.is_empty();
    let another = agenda.proof_expected_until.filter(|until| only_gone && *until > facts.now);
    if let Some(until) = another {
        // Processes killed together are proved gone within moments of each other, and leave in one
        // view.
        return Plan::Wait(Some(until));
    }
    add_records(facts, agenda, &joiners, &mut change);
    if let Some(until) = records_wait_until(facts, &change, &silent, votes) {
        return Plan::Wait(Some(until));
    }
    // Votes left over from an abandoned ballot or removal are cleared only by a new view. Then even
    // an empty change is worth proposing.
    let is_view_due = agenda.requests.is_finish_due() || votes.is_lift_due();
    // If there is other work to propose, don't wait to batch the removals of silent members.
    let prompt = !change.is_empty() || is_view_due;
    let silences = add_silent(facts, (agenda, votes), &silent, &mut change, prompt);
    // A change that both updates and removes a member would be invalid.
    let mut updated = std::mem::take(&mut change.updated);
    updated.retain(|record| !change.removes(&record.id));
    change.updated = updated;
    if !keep_majority(facts, &mut change) {
        return Plan::Wait(None);
    }
    name_coordinator(facts, &mut change);
    let moves: Vec<Move> = agenda.requests.moves().cloned().collect();
    agenda.planned.set(Some(roles::plan(facts, &mut change, agenda.roles, &moves)));
    // If `keep_majority` postponed everything, propose nothing. A postponed leaver repeats its
    // request after each view, so we would otherwise decide empty views forever.
    let is_idle = change.is_empty() && !is_view_due;
    // A role that needs an owner does not wait for batching, unless this change removes an owner.
    let mut owners = facts.view.role_owners();
    let is_role_due = agenda.roles.waiting_since().is_some() && !owners.any(|id| change.removes_crashed(&id));
    match silences {
        Silences::Wait(until) if is_idle || !(prompt || is_role_due) => {
            Plan::Wait(until.into_iter().chain(voters_stay_until).min())
        }
        _ if is_idle => voters_stay_until.map_or(Plan::Nothing, |until| Plan::Wait(Some(until))),
        _ => Plan::Ready(change),
    }
}

/// Returns until when leaving voters must stay after a new voter has arrived. A role owner's lease
/// needs acks from a majority of the voters. If the old voters left before the new one had sent its
/// first ack, the owner could lose its lease.
//= docs/protocol.md#vw-14
fn voters_stay_until(facts: &Facts, agenda: Agenda<'_>) -> Option<Timestamp> {
    let until = agenda.last_seated + facts.timing().short_silence();
    let mut owners = facts.view.role_owners();
    let is_needed = facts.now < until
        && agenda.requests.leavers().any(|id| facts.view.is_voter(&id))
        && owners.any(|owner| agenda.requests.leavers().all(|id| id != owner));
    is_needed.then_some(until)
}

/// Returns until when a change with only record updates waits for removal votes. Each new view
/// cancels those votes. A busy lock updates records constantly, so its views could otherwise keep a
/// removal from ever collecting a majority.
fn records_wait_until(
    facts: &Facts,
    change: &Change,
    silent: &[Crashed],
    votes: &RemovalVoteRequests,
) -> Option<Timestamp> {
    let until = silent.iter().find_map(|failed| match votes.state(facts, &failed.member) {
        RemovalVoteState::Pending(until) => Some(until),
        RemovalVoteState::Ready | RemovalVoteState::Open => None,
    })?;
    (!change.is_empty() && Change { updated: Vec::new(), ..change.clone() }.is_empty()).then_some(until)
}

/// Returns the members to remove as crashed: those with a verdict, and those that have restarted.
fn failed(agenda: Agenda<'_>, replaced: &[Crashed]) -> Vec<Crashed> {
    let by_verdict = |(member, verdict): &(&MemberId, &VerdictInForce)| Crashed {
        member: **member,
        evidence: Arc::clone(&verdict.evidence),
    };
    let mut failed: Vec<Crashed> = agenda.verdicts.iter().map(by_verdict).collect();
    for proof in replaced {
        // A joiner at a member's address proves that the member has restarted. Prefer that proof to
        // a "silent" verdict, which would keep the old member listed until removal votes arrive.
        failed.retain(|c| c.evidence.verdict == Verdict::Gone || c.member != proof.member);
        if !failed.iter().any(|c| c.member == proof.member) {
            failed.push(proof.clone());
        }
    }
    failed
}

/// Adds the joiners, record updates and seed change that are valid with the remaining members.
/// An invalid change would block all progress, because a ballot's value is never replaced.
fn add_records(facts: &Facts, agenda: Agenda<'_>, joiners: &[Arc<Member>], change: &mut Change) {
    if !joiners.is_empty() {
        let mut roster = JoinRoster::of(staying(facts, change));
        change.joined = joiners.iter().filter(|joiner| roster.add(joiner)).cloned().collect();
    }
    for record in agenda.requests.updates() {
        let new = change.joined.iter().chain(&change.updated).map(|m| &**m);
        let others = staying(facts, change).filter(|m| m.id != record.id).chain(new);
        let known = facts.view.member(&record.id).filter(|m| !change.removes(&m.id));
        let is_new = |m: &Member| {
            m.name == record.name && m.endpoint == record.endpoint && record.is_newer_than(m.version)
        };
        if known.is_some_and(is_new) && !admission::clashes(others, record) {
            change.updated.push(Arc::clone(record));
        }
    }
    change.updated.sort_by_key(|record| facts.view.place(&record.id));
    let automatic = agenda.voters.step.as_ref().map(|step| (step, &[][..]));
    // Validate again: the cluster may have changed since the step was asked for.
    let mut steps = agenda.requests.seeds().into_iter().chain(automatic);
    change.seeds = steps.find_map(|(step, confirmed)| {
        let next = seed_change::next_list(facts, step, confirmed).ok()?;
        let fits = change.joined.iter().all(|joiner| admission::fits_list(&next, joiner));
        (fits && !adds_vacancy(facts, change, step)).then_some(next)
    });
}

/// Whether `step` adds a personal seat whose replica leaves, or withdraws, with `change`.
fn adds_vacancy(facts: &Facts, change: &Change, step: &SeedChange) -> bool {
    let SeedChange::Add(seat) = step else { return false };
    let mut after =
        facts.view.records_having(Having::Seat).filter_map(|m| facts.view.member_after(change, &m.id));
    seat.is_personal() && !after.any(|m| m.seat.as_ref() == Some(seat))
}

fn staying<'a>(facts: &'a Facts, change: &'a Change) -> impl Iterator<Item = &'a Member> + Clone {
    facts.view.records().filter(|m| !change.removes(&m.id))
}

/// Postpones parts of `change` until the new view has a quorum. Returns whether it does.
///
/// It drops leaves first, then an operator's removals, removals for silence, and the seed change.
//= docs/protocol.md#st-2
fn keep_majority(facts: &Facts, change: &mut Change) -> bool {
    // Postponing a removal helps the quorum only if the member is a voter. It is impossible if a
    // new record in this change takes that voter's name, address or seat.
    let new: Vec<Arc<Member>> = change.joined.iter().chain(&change.updated).cloned().collect();
    let can_stay = |id: &MemberId| {
        facts.view.is_voter(id)
            && facts.view.member(id).is_some_and(|old| !admission::clashes(new.iter().map(|m| &**m), old))
    };
    while !can_decide_after(facts, change) {
        if let Some(index) = change.left.iter().rposition(can_stay) {
            change.left.remove(index);
        } else if let Some(index) = change.expelled.iter().rposition(|e| can_stay(&e.member)) {
            change.expelled.remove(index);
        } else if let Some(index) =
            change.crashed.iter().rposition(|c| c.evidence.verdict != Verdict::Gone && can_stay(&c.member))
        {
            change.crashed.remove(index);
        } else if change.seeds.take().is_none() {
            return false;
        }
    }
    true
}

/// Whether voters still fill a majority of the seats after `change`. A recently admitted voter
/// counts only once it has shown that it installed a view, since it can't vote before that.
fn can_decide_after(facts: &Facts, change: &Change) -> bool {
    let seeds = change.seeds.as_ref().unwrap_or_else(|| facts.view.seeds());
    let has_installed = |id: &MemberId| {
        facts.is_me(id) || facts.contacts.get(id).is_some_and(|record| record.newest_view() > ViewId::NONE)
    };
    let is_updated = |id: &MemberId| change.updated.iter().any(|m| m.id == *id);
    let seated = facts.view.records_having(Having::Seat).filter(|m| !is_updated(&m.id));
    let holds = |m: &&Member| m.seat.as_ref().is_some_and(|name| seeds.seat(name).is_some());
    let held = seated.chain(change.updated.iter().map(|m| &**m)).filter(holds);
    quorum::is_majority(held.filter(|m| !change.removes(&m.id) && has_installed(&m.id)).count(), seeds.len())
}

/// If the proposer is leaving, hands over to the oldest other voter, preferably one heard lately.
//= docs/protocol.md#st-8
fn name_coordinator(facts: &Facts, change: &mut Change) {
    let loses_seat = |m: &Member| {
        let personal = m.seat.as_ref().filter(|seat| seat.is_personal());
        personal.zip(change.seeds.as_ref()).is_some_and(|(seat, list)| list.seat(seat).is_none())
    };
    if !change.removes(&facts.me.id) && !loses_seat(&facts.me) {
        return;
    }
    let staying =
        || facts.view.records().filter(|m| !loses_seat(m)).map(|m| m.id).filter(|id| !change.removes(id));
    let voters = || staying().filter(|id| facts.view.is_voter(id));
    if let Some(next) = voters().find(|id| facts.is_heard_lately(id)).or_else(|| voters().next()) {
        change.coordinator = next;
    }
}

/// Whether the removals of silent members are ready to be proposed.
enum Silences {
    None,
    Ready,
    Wait(Option<Timestamp>),
}

/// Adds the silent members whose removal a majority has granted.
///
/// Unless the change is `prompt`, it should wait to batch further removals: for outstanding votes,
/// and for checks that can end before the longest silence reaches 1.5 member timeouts.
fn add_silent(
    facts: &Facts,
    (agenda, votes): (Agenda<'_>, &RemovalVoteRequests),
    silent: &[Crashed],
    change: &mut Change,
    prompt: bool,
) -> Silences {
    if silent.is_empty() {
        return Silences::None;
    }
    let mut limit = Timestamp::FAR_FUTURE;
    let mut pending = None;
    for failed in silent {
        match votes.state(facts, &failed.member) {
            RemovalVoteState::Ready => {
                let since = facts.contacts.get(&failed.member).map_or(Timestamp::ZERO, |r| r.last_contact());
                limit = limit.min(since + batching_limit(facts));
                change.crashed.push(with_votes(failed, votes.granted_by(&failed.member)));
            }
            RemovalVoteState::Pending(until) => pending = Some(until),
            RemovalVoteState::Open => {}
        }
    }
    if limit == Timestamp::FAR_FUTURE {
        return Silences::Wait(pending);
    }
    if prompt {
        return Silences::Ready;
    }
    if let Some(until) = pending {
        return Silences::Wait(Some(until));
    }
    match (agenda.check_ends_before)(limit) {
        Some(ends) if ends > facts.now => Silences::Wait(Some(ends)),
        Some(_) | None => Silences::Ready,
    }
}

fn batching_limit(facts: &Facts) -> Duration {
    facts.timing().member_timeout * 3 / 2
}

fn with_votes(failed: &Crashed, granted: &[MemberId]) -> Crashed {
    let mut evidence = Evidence::clone(&failed.evidence);
    evidence.removal_votes = granted.iter().take(REMOVAL_VOTES_MAX).copied().collect();
    Crashed { member: failed.member, evidence: Arc::new(evidence) }
}

#[cfg(test)]
mod tests;
