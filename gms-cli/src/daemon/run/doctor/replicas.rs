//! The checks for `--join any:`, whose names lead to identical *replicas*.
//!
//! Each address gets the tests of a seed, but the addresses have no votes to count. What matters is
//! that exactly one cluster works among them.
//!
//! The hard case is an address without a replica. DNS lags behind every replacement, so that is
//! normal, unless it keeps `--trust-dns` from starting a cluster.

use std::collections::{BTreeMap, BTreeSet};

use gms_core::diagnosis::UNRESOLVED_ADVICE;
use gms_core::protocol::message::ClusterInfo;
use gms_core::replicas::{LoopbackName, ReplicaSetup, bootstrap_advice};
use gms_core::seeds::{Join, ListOrigin};
use gms_core::view::View;

use super::ask::{Heard, Question, is_automatic};
use super::here::Here;
use super::seeds::{self, Seed};
use super::{Finding, Grade};
use crate::args::RunArgs;

const ABOUT: &str = "replicas";
/// Most addresses that are asked. Each gets a line, and a burst of questions.
const ASKED_MAX: usize = 16;

/// Returns the names of `--join any:`, or `None` for fixed seeds.
pub(super) fn hosts(args: &RunArgs) -> Option<Vec<String>> {
    let Ok(Join::Any(hosts)) = gms_core::seeds::parse_join(&args.join) else { return None };
    Some(hosts.iter().map(ToString::to_string).collect())
}

/// Splits the resolved names into their addresses. A name without any stays as it is.
pub(super) fn one_per_address(here: Here<'_>, mut names: Vec<Seed>) -> Vec<Seed> {
    let addresses: BTreeSet<_> = names.iter().flat_map(|name| name.found.clone()).collect();
    let located = addresses.into_iter().map(|addr| seeds::locate(here, &addr.to_string(), vec![addr]));
    let (own, others): (Vec<_>, Vec<_>) = located.partition(|seed| seed.is_here);
    names.retain(|name| name.found.is_empty());
    let all = names.into_iter().chain(own).chain(others.into_iter().take(ASKED_MAX));
    all.map(|seed| Seed { is_replica: true, ..seed }).collect()
}

/// What to think of each address, and of all together. `heard` has an entry for each that was asked,
/// and `running` is the answer of the member on this host.
pub(super) fn judge(
    here: Here<'_>,
    question: &Question,
    listed: &[Seed],
    heard: &[Heard],
    running: Option<&ClusterInfo>,
    view: Option<&View>,
) -> Vec<Finding> {
    let (args, mut answers) = (here.args, heard.iter());
    let trusts_dns = args.member.trust_dns.is_some();
    let needs_all_names = trusts_dns || listed.iter().all(|it| it.found.is_empty());
    let each = listed.iter().map(|it| match (&it.obstacle, it.address().and_then(|_| answers.next())) {
        (Some(obstacle), _) => Finding { about: it.about(), ..obstacle.clone() },
        (_, Some(heard)) => seeds::answer(args, question, it, heard),
        _ if it.is_here => Finding::ok(it.about(), "is this host"),
        _ => Finding::new(
            if needs_all_names { Grade::Problem } else { Grade::Warning },
            it.about(),
            "its name does not resolve",
            UNRESOLVED_ADVICE,
        ),
    });
    let mut findings: Vec<_> = each.collect();
    // A known fault may hide a working cluster, and then a bootstrap is bad advice.
    // A members-only replica that reaches nobody works alone, which says nothing about the others.
    let is_alone = view.is_none_or(|view| view.len() == 1);
    let is_shut_in = args.member.members_only && is_alone && are_all_silent(heard);
    let verdict = clusters(args, heard, if is_shut_in { None } else { running });
    let has_answers = heard.iter().any(|it| it.info.is_some());
    if is_alone && !has_answers && args.member.voters != Some(1) {
        findings.extend(loopback_name(args, listed));
    }
    let is_proven_problem = has_answers && verdict.grade == Grade::Problem;
    let has_no_fault = findings.iter().all(|it| it.grade != Grade::Problem);
    if is_proven_problem || has_no_fault {
        findings.push(verdict);
    }
    if heard.len() == ASKED_MAX {
        let what = format!("only the first {ASKED_MAX} addresses were asked");
        findings.push(Finding::new(Grade::Note, ABOUT, what, "to check another, name it in --join any:"));
    }
    if trusts_dns && !listed.iter().any(|it| it.found.contains(&here.advertised)) {
        let what = format!("--join does not lead to this replica ({})", here.advertised);
        let next = "make DNS list every running replica, or remove --trust-dns from all";
        findings.push(Finding::new(Grade::Warning, ABOUT, what, next));
    }
    // All replicas that may vote must agree on --trust-dns. One with `--voters 0` never votes.
    let mut others =
        view.iter().flat_map(|view| view.records()).filter(|it| ReplicaSetup::voters_of(it) > Some(0));
    if let Some(other) = others.find(|it| it.trusts_dns() != Some(trusts_dns))
        && args.member.voters != Some(0)
    {
        let what = format!("--trust-dns differs between {} and this replica", other.name);
        findings.push(Finding::new(Grade::Warning, ABOUT, what, "give it to all replicas, or to none"));
    }
    findings
}

fn are_all_silent(heard: &[Heard]) -> bool {
    !heard.is_empty() && heard.iter().all(Heard::is_silent)
}

/// Finds a name that hides the other hosts. The first replica of a cluster can do without them.
fn loopback_name(args: &RunArgs, listed: &[Seed]) -> Option<Finding> {
    let Ok(Join::Any(hosts)) = gms_core::seeds::parse_join(&args.join) else { return None };
    let name = LoopbackName::find(&hosts, &Vec::from_iter(listed.iter().flat_map(|it| it.found.clone())))?;
    Some(Finding::new(Grade::Warning, ABOUT, name.to_string(), name.advice()))
}

/// Says whether exactly one cluster works, and if none does, how it starts.
fn clusters(args: &RunArgs, heard: &[Heard], running: Option<&ClusterInfo>) -> Finding {
    let name = args.cluster_in_messages();
    let infos = || heard.iter().flat_map(|it| &it.info).chain(running).filter(|it| it.cluster_name == name);
    let working = infos().flat_map(|info| &info.membership).filter(|it| !it.isolated);
    let clusters: BTreeMap<_, _> =
        working.map(|it| (it.cluster.to_string(), it.endpoint.addr.to_string())).collect();
    let none = "no replica that answers is in a working cluster";
    if clusters.len() > 1 {
        let at = clusters.into_values().collect::<Vec<_>>().join(" and ");
        let harm = if args.member.members_only { "their lists differ" } else { "jobs may run twice" };
        let what = format!("separate clusters work at {at}, so {harm}");
        let next = "wait for their reunion; gms status at both says what prevents it";
        Finding::new(Grade::Problem, ABOUT, what, next)
    } else if infos().any(|info| !is_automatic(&info.seeds)) {
        let next = "once all members have --join any: and --state-dir, run gms seeds set auto";
        Finding::new(Grade::Warning, ABOUT, "--join leads to members with fixed seeds", next)
    } else if !clusters.is_empty() {
        Finding::ok(ABOUT, "a cluster works")
    } else if are_all_silent(heard) {
        let next = "start their machines, or repair the network or the firewall between them";
        Finding::new(Grade::Problem, ABOUT, "all others are down or cut off from this host", next)
    } else if args.member.members_only {
        Finding::new(Grade::Note, ABOUT, none, "start a replica that may vote, which then starts a cluster")
    } else if args.member.trust_dns.is_some() {
        let next = "start a replica at every listed address; they must be more than half of --voters";
        Finding::new(Grade::Note, ABOUT, none, next)
    } else {
        let bootstrap =
            bootstrap_advice(args.member.voters != Some(0), heard.iter().any(|it| it.info.is_none()));
        let first = if infos().any(|info| info.seeds.origin() == ListOrigin::Cluster) {
            "bring back the missing voters (see gms status); or"
        } else {
            "when the replicas are up,"
        };
        Finding::new(Grade::Note, ABOUT, none, format!("{first} {bootstrap}"))
    }
}
