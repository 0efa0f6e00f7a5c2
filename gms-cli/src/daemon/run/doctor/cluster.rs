//! `gms doctor`: checks whether the running cluster would admit this member.
//!
//! It compares the settings with the cluster's view. The name must be free, and the timing must match. If
//! this host is a *seed*, a fixed address in `--join`, its vote (*seat*) must be free too.

use std::net::SocketAddr;

use gms_core::diagnosis::{Advice, JoinCause, OwnSettings};
use gms_core::event::JoinRefusal;
use gms_core::member::Member;
use gms_core::protocol::message::ClusterInfo;
use gms_core::view::View;

use super::ask::Heard;
use super::here::Here;
use super::member::Running;
use super::seeds::{Seat, Seed};
use super::{Finding, Grade, settings};
use crate::args::RunArgs;
use crate::exit::Failure;

/// The member to ask for the view: of those in contact with a majority, the one with the newest.
pub(super) fn witness(
    args: &RunArgs,
    asked: &[SocketAddr],
    heard: &[Heard],
) -> Option<(SocketAddr, ClusterInfo)> {
    let connected = asked.iter().zip(heard).filter(|(_, heard)| heard.stream);
    connected
        .filter_map(|(at, heard)| Some((*at, heard.info.clone()?)))
        .filter(|(_, info)| info.cluster_name == args.cluster_in_messages())
        .filter(|(_, info)| info.membership.as_ref().is_some_and(|membership| !membership.isolated))
        .max_by_key(|(_, info)| info.token)
}

/// What to say if that member shows no view.
pub(super) fn unseen(at: SocketAddr) -> Finding {
    let what = format!("{at} did not show its view, so name, seat and timing were not checked");
    Finding::new(Grade::Note, "cluster", what, "try again")
}

/// Whether a member of `view` holds the seat of `seed`. `None` if the cluster has no such seed.
pub(super) fn seat(seed: &Seed, view: &View, running: Option<&Running<'_>>) -> Option<Seat> {
    if seed.is_replica {
        return view.records().any(|member| seed.found.contains(&member.endpoint.addr)).then_some(Seat::Held);
    }
    let mut seats = view.seeds().names().iter().zip(view.voters_by_seat());
    Some(match seats.find(|(name, _)| name.as_str() == seed.name)?.1 {
        None => Seat::Vacant,
        Some(voter) if running.is_some_and(|member| member.hears(&voter.name)) => Seat::HeldAndReachesUs,
        Some(_) => Seat::Held,
    })
}

/// Compares the settings with `view`. `running` is the answer of the member on this host.
pub(super) fn judge(
    here: Here<'_>,
    running: Option<&ClusterInfo>,
    seeds: &[Seed],
    view: &View,
) -> Result<Vec<Finding>, Failure> {
    // A member at this address is this one, or its last run, which a start replaces.
    let is_another = |member: &&Member| {
        running.is_none_or(|info| info.sender != member.id) && !here.is_at(member.endpoint.addr)
    };
    let mut findings = Vec::new();
    let name = settings::name(here.args)?;
    if let Some(namesake) = view.by_name(&name).filter(is_another) {
        let Advice { what, next } =
            JoinCause::Refused(JoinRefusal::NameInUse(name)).advice(&OwnSettings::default());
        findings.push(Finding::new(
            Grade::Problem,
            "name",
            format!("{what}, at {}", namesake.endpoint.addr),
            next,
        ));
    }
    for seed in seeds.iter().filter(|seed| seed.is_here) {
        let holds = |member: &&Member| member.seat.as_ref().is_some_and(|seat| seat.as_str() == seed.name);
        if let Some(voter) = view.voters_by_seat().flatten().find(holds).filter(is_another) {
            let what = format!("{} is held by {:?} at {}", seed.name, voter.name, voter.endpoint.addr);
            let next = "stop that member, or correct --seat or what the seed's name resolves to";
            findings.push(Finding::new(Grade::Problem, "seat", what, next));
        }
    }
    if let Some(conflict) = settings::timing(here.args).conflict(view.timing()) {
        let what = format!(
            "--{} is {} in the cluster, and {} here",
            conflict.knob, conflict.cluster, conflict.joiner
        );
        let (grade, next) = if here.args.member.members_only {
            (Grade::Note, "give all members this value, and the cluster changes over")
        } else {
            (Grade::Problem, "give all members the same value, or leave it out here")
        };
        findings.push(Finding::new(grade, "timing", what, next));
    }
    if findings.is_empty() {
        findings.push(Finding::ok("cluster", "this member's name, seat and timing fit"));
    }
    Ok(findings)
}
