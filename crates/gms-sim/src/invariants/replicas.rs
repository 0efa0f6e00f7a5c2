//! What the other invariants demand of *replicas*, whose cluster chooses its own voters.
//!
//! Replicas keep all promises of fixed seeds, and two more: a cluster that has recovered has its
//! wanted number of voters, and shutdowns alone end no survivor's lease. In return, they need DNS
//! and their disks to find each other.

use std::time::Duration;

use gms_core::event::State;
use gms_core::seeds::SeedName;
use gms_core::{Member, View};

use crate::coverage::Exemption;
use crate::observe::Look;
use crate::process::Process;
use crate::truth::Phase;

/// How many writes in a row a start can take: the stored list, a newer one, and each with a snapshot.
const WRITES: u32 = 4;

/// Returns how much longer than fixed seeds the replicas may take to come together, or why they
/// need not.
pub(super) fn time_to_meet(look: Look<'_>) -> Result<Duration, Exemption> {
    let Some(replicas) = &look.truth.replicas else { return Ok(Duration::ZERO) };
    Exemption::BadNetwork.when(!replicas.dns.works())?;
    let existing = || look.processes.iter().filter(|it| it.exists());
    if !existing().any(|it| it.may_act(look.now)) {
        // A bootstrap needs a stored list (rp-3). With trusted DNS, it needs each replica (rp-11).
        Exemption::AwaitsSnapshots.when(!look.truth.disks.full.is_empty())?;
        if replicas.trust_dns.is_some() {
            look.truth.conditions.were_fair_since(look.now)?;
            Exemption::BadNetwork.when(existing().any(|it| !look.is_reachable(it)))?;
            Exemption::Rejoining.when(existing().any(|it| !it.is_up()))?;
        }
    }
    Ok(replicas.dns_delay() + look.truth.disks.slowest * WRITES)
}

/// Describes a view that has more or fewer voters than it wants and could have (rp-5).
pub(super) fn wrong_voters(look: Look<'_>, view: &View, is_due: impl Fn(&Process) -> bool) -> Option<String> {
    // The list stays during a conversion (rp-13), while schedules wait (rp-12), and without disks.
    let is_automatic = view.seeds().names().iter().all(SeedName::is_personal);
    if !is_automatic
        || view.is_restoring_schedules()
        || look.truth.phase == Phase::Script && !look.truth.disks.broken.is_empty()
    {
        return None;
    }
    let process = |member: &Member| look.process_of(&member.id).map(|index| &look.processes[index]);
    let setting = |process: &Process| process.replica().map_or_default(|it| usize::from(it.voters));
    let wanted = view.records().filter_map(process).map(setting).max()?;
    let is_eligible = |it: &&Process| {
        setting(it) > 0
            && is_due(it)
            && (look.truth.phase == Phase::Healed || !look.truth.disks.full.contains(&it.host))
            && (it.engine.setup().durable_schedules || !view.has_durable_schedules())
    };
    let least = view.records().filter_map(process).filter(is_eligible).count().min(wanted);
    let (voters, seats) = (view.voters().count(), view.seeds().len());
    (voters < least || seats > wanted).then(|| {
        format!("view {} has {voters} voters in {seats} seats, and could have {least} of {wanted}", view.id())
    })
}

/// Whether a replica must keep its lease, because others have only started and shut down (rp-8).
pub(super) fn must_keep_lease(look: Look<'_>, process: &Process) -> bool {
    look.truth.replicas.as_ref().is_some_and(|it| !it.has_had_trouble)
        && look.network.is_calm()
        && !process.is_leaving
        && !process.engine.setup().drains
}

/// Describes why the running replicas don't all show one current list of just themselves.
pub(crate) fn untrue_list(look: Look<'_>) -> Option<String> {
    let running = || look.processes.iter().filter(|it| it.exists());
    if let Some(outside) = running().find(|it| it.engine.state() != State::Member) {
        return Some(format!("{} is {:?}", outside.member.name, outside.engine.state()));
    }
    let is_true =
        |view: &View| view.len() == running().count() && running().all(|it| view.contains(&it.member.id));
    let wrong = running().filter_map(|it| Some((it, it.view()?))).find(|(_, view)| !is_true(view));
    let text = wrong.map(|(it, view)| format!("{} shows {view}", it.member.name));
    text.or_else(|| wrong_voters(look, running().next()?.view()?, |_| true))
}
