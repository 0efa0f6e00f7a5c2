//! What the status of a *replica* adds: a member whose cluster chooses its own voters.
//!
//! A vote is a *seat* with a random name, so people are shown the member that holds it. A spare may
//! name a seat that it was offered, but votes only once the view lists that seat.
//!
//! The hard case is a conversion. A member with `--join any:` follows the rules for fixed seeds until
//! the first seat is *personal*: it belongs to a replica instead of an address. So the list of seats
//! decides which words and advice apply, and not the flag.

use gms_core::diagnosis::Mismatch;
use gms_core::event::{Reunion, Status};
use gms_core::member::Member;
use gms_core::replicas::{ReplicaReport, ReplicaSetup};
use gms_core::seeds::SeedName;
use gms_core::view::View;

use crate::values::some;
use crate::values::whole_millis;
use crate::warning::Code;
use crate::{Voters, Warning};

/// Returns who votes, unless all seeds are fixed.
pub(super) fn voters(status: &Status) -> Option<Voters> {
    let Some(view) = status.view.as_deref() else {
        let wanted = ReplicaSetup::voters_of(&status.me)?.into();
        // Outside a view, a replica's `seeds` are the addresses that it asks. Only the quorum has its list.
        let is_personal = status.quorum.unreachable.iter().any(SeedName::is_personal);
        return is_personal.then_some(Voters { wanted, members: Vec::new(), vacant: 0, spares: 0 });
    };
    let electorate = view.electorate()?;
    let mut members: Vec<_> = view.voters_by_seat().flatten().map(|it| it.name.clone()).collect();
    members.sort_unstable();
    let vacant = view.seats() - members.len();
    Some(Voters { wanted: electorate.wanted, members, vacant, spares: electorate.spares.len() })
}

/// Whether a member could be part of a majority, now or later.
pub(super) fn may_vote(view: &View, member: &Member) -> bool {
    ReplicaSetup::voters_of(member).is_some_and(|voters| voters > 0) || view.is_voter(&member.id)
}

/// Finds replicas that could restart an old cluster beside one that trusted DNS has started.
pub(super) fn trust_differs(view: &View) -> Option<Warning> {
    let having = |trusts| {
        let all = view.records().filter(|it| it.trusts_dns() == Some(trusts) && may_vote(view, it));
        Some(some(all.map(|it| it.name.clone()))).filter(|names| !names.is_empty())
    };
    let (with, without) = (having(true)?, having(false)?);
    let what =
        format!("--trust-dns is set on {with}, but not on {without}, so an outage can lead to two clusters.");
    Some(Warning::new(Code::TrustDiffers, what, "give --trust-dns to all replicas, or to none"))
}

/// Returns the problems that only this replica can see.
pub(super) fn local_problems(status: &Status, report: &ReplicaReport, members_only: bool) -> Vec<Warning> {
    let (me, mut problems) = (&status.me, Vec::new());
    if let Some((what, next)) = report.explain_second_cluster(members_only) {
        problems.push(Warning::new(Code::SecondCluster, what, next));
    }
    if report.is_unlisted && status.view.as_deref().is_some_and(|view| may_vote(view, me)) {
        let at = me.endpoint.addr;
        let what = format!(
            "--join does not lead to this replica ({at}), so --trust-dns can start a second cluster."
        );
        let next = "make DNS list every running replica, ready or not; or remove --trust-dns from all";
        problems.push(Warning::new(Code::NotInDns, what, next));
    }
    problems
}

/// Names a listed process whose settings keep it out of this replica's cluster. `joiner_kept_out` is only a note.
pub(super) fn misfit(view: &crate::View, report: &ReplicaReport) -> Option<Warning> {
    let own = view.own_settings();
    let all = report.misfits.iter().filter_map(|(at, answer)| Some((at, Mismatch::of(&own, answer)?)));
    // Of several differences, the mode has a code of its own.
    let (at, mismatch) = all.min_by_key(|(_, it)| !matches!(it, Mismatch::Mode { .. }))?;
    let code = match mismatch {
        Mismatch::Mode { .. } => Code::ModesDiffer,
        // Any other replica with a wrong key waits, and says so. This one would seem healthy all alone.
        _ if view.members_only => Code::SeedMisfit,
        _ => Code::JoinerKeptOut,
    };
    Some(Warning::new(
        code,
        format!("The list lacks {at}, which is in --join, but {mismatch}."),
        mismatch.step(&own),
    ))
}

/// Returns a note if nobody could join. It is no problem, because newcomers may get another `--join`.
pub(super) fn dead_end(report: &ReplicaReport) -> Option<Warning> {
    let (what, next) = gms_core::replicas::DEAD_END;
    report.is_dead_end.then(|| Warning::new(Code::JoinLeadsNowhere, format!("{what}."), next))
}

/// Returns the note on a reunion of the last day.
pub(super) fn reunited(reunion: &Reunion, members_only: bool) -> Warning {
    let (former, overlap) = (reunion.former, gms_text::millis(whole_millis(reunion.overlap)));
    let what = format!(
        "Cluster {former} joined this one within the last day. Both had worked for at most {overlap}."
    );
    let check = if members_only { "the network" } else { "what the jobs did twice" };
    Warning::new(Code::Reunited, what, format!("gms history says when; check {check}"))
}

/// Returns a note on voters that are not spread as they should be, unless that is a problem.
pub(super) fn note(view: &View, voters: &Voters) -> Option<Warning> {
    let ips = || view.voters_by_seat().flatten().map(|voter| voter.endpoint.addr.ip());
    let zones = || view.voters_by_seat().flatten().filter_map(|voter| voter.tag("zone"));
    let (code, what, next) = match &voters.members[..] {
        all if all.len() < voters.wanted && voters.spares > 0 => (
            Code::VotersChanging,
            "A spare is about to get a vote.".into(),
            "wait for that before you kill a voter",
        ),
        all if all.len() != voters.wanted => return None,
        [_] if view.len() == 1 => return None,
        [only] => (
            Code::OneSeed,
            format!("{only} is the only voter, so the cluster stops when it fails."),
            "run three replicas or more with --voters 3",
        ),
        // Losing half of the voters or more leaves no majority.
        all if let Some(zone) =
            zones().find(|zone| zones().filter(|it| it == zone).count() * 2 >= all.len()) =>
        {
            let what = format!("Most voters run in zone {zone}, so the cluster stops when that zone fails.");
            (Code::SeedsShareHost, what, "run replicas in three zones or more")
        }
        all => {
            // A cluster on loopback is only a trial.
            let ip =
                ips().find(|ip| !ip.is_loopback() && ips().filter(|it| it == ip).count() * 2 >= all.len())?;
            let what = format!("Most voters run at {ip}, so the cluster stops when that host fails.");
            (Code::SeedsShareHost, what, "run replicas on three hosts or more; a vote then moves by itself")
        }
    };
    Some(Warning::new(code, what, next))
}

/// Returns a note on replicas among fixed seeds. It is no problem, so that rolling restarts can wait for health.
pub(super) fn unconverted(view: &View) -> Option<Warning> {
    let replicas = view.records().filter(|it| ReplicaSetup::voters_of(it).is_some());
    let names = some(replicas.map(|it| it.name.clone()));
    (!names.is_empty()).then(|| {
        let what = format!("The seeds are fixed and never replaced, despite --join any: on {names}.");
        // The view looks the same in both directions of a conversion, so each step names its goal.
        let seeds = Vec::from_iter(view.seeds().names().iter().map(ToString::to_string)).join(",");
        let next = format!(
            "to keep fixed seeds, restart these with --join {seeds} and without --voters or --trust-dns; to \
             have voters replaced, run gms seeds set auto once all members have --join any:HOST"
        );
        Warning::new(Code::FixedSeeds, what, next)
    })
}
