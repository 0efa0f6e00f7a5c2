//! `gms doctor`: resolves the *seeds*, the fixed addresses in `--join`, and diagnoses their answers to its
//! probes.
//!
//! Each seed has one vote, its *seat*, and a cluster needs a majority of them. The hard case is a silent
//! seed, which may be down or behind a firewall. If the running cluster still lists it, the network is to
//! blame.

use std::net::SocketAddr;
use std::time::Duration;

use futures_util::future::join_all;
use gms_core::Token;
use gms_core::diagnosis::{Advice, Clues, JoinCause, JoinEvidence, Mismatch, OwnSettings, first_start_step};
use gms_core::event::{Search, SeedAnswer};
use gms_core::protocol::message::ClusterInfo;
use gms_core::seeds::{SeedList, SeedName};
use gms_core::transport::SendFailure;

use super::ask::{Heard, Question, is_automatic};
use super::here::Here;
use super::{Finding, Grade, mismatch, settings};
use crate::args::{RunArgs, TransportName};
use crate::network;

/// How long a name may take to resolve. The resolver asks the second name server after 5 s.
const LOOKUP: Duration = Duration::from_secs(6);
/// The largest clock difference that gets no warning.
const CLOCKS_DIFFER_US: u64 = 1_000_000;

/// A seed, and where it is.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Seed {
    pub(super) name: String,
    /// Its addresses, in the IP family that the member would use.
    pub(super) found: Vec<SocketAddr>,
    /// Whether it is this host, with the port of this member.
    pub(super) is_here: bool,
    /// Why nothing can be sent there.
    pub(super) obstacle: Option<Finding>,
    /// Whether it also has an IPv4 address, to which this host has no route.
    pub(super) has_unrouted_ipv4: bool,
    /// What the cluster knows of it, if one runs.
    pub(super) seat: Option<Seat>,
    /// Whether it is only an address of `--join any:`.
    pub(super) is_replica: bool,
}

/// Whether a member of the running cluster has a seed's vote.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Seat {
    Vacant,
    Held,
    /// Held by a member whose packets reach the member on this host.
    HeldAndReachesUs,
}

impl Seed {
    /// Its name in a finding.
    pub(super) fn about(&self) -> String {
        format!("{} {}", if self.is_replica { "replica" } else { "seed" }, self.name)
    }

    /// Whether it is a member of the running cluster.
    pub(super) const fn is_held(&self) -> bool {
        matches!(self.seat, Some(Seat::Held | Seat::HeldAndReachesUs))
    }

    /// The address to probe. `None` if the seed is this member, did not resolve, or has an `obstacle`.
    pub(super) fn address(&self) -> Option<SocketAddr> {
        if self.is_here || self.obstacle.is_some() { None } else { self.found.first().copied() }
    }
}

/// Looks all names up. An entry is `None` if DNS does not answer.
pub(super) async fn look_up(names: &[String]) -> Vec<Option<Vec<SocketAddr>>> {
    join_all(names.iter().map(|name| network::try_look_up(name, LOOKUP))).await
}

/// Makes seeds of what [`look_up`] has found.
pub(super) fn locate_all(here: Here<'_>, names: &[String], found: Vec<Option<Vec<SocketAddr>>>) -> Vec<Seed> {
    let seed = |(name, found): (&String, Option<_>)| match found {
        Some(found) => locate(here, name, found),
        None => {
            let what = "its name does not resolve, because DNS does not answer";
            let next = "repair DNS (see /etc/resolv.conf), or add the name to /etc/hosts";
            let obstacle = Some(Finding::new(Grade::Problem, format!("seed {name}"), what, next));
            Seed { obstacle, ..locate(here, name, Vec::new()) }
        }
    };
    let mut seeds: Vec<Seed> = names.iter().zip(found).map(seed).collect();
    // If even this host's name has such an address, the whole network may lack IPv4.
    if seeds.iter().any(|seed| seed.is_here && seed.has_unrouted_ipv4) {
        seeds.iter_mut().for_each(|seed| seed.has_unrouted_ipv4 = false);
    }
    seeds
}

/// Makes a seed of a name and its addresses. It keeps those of one IP family.
pub(super) fn locate(here: Here<'_>, name: &str, mut found: Vec<SocketAddr>) -> Seed {
    if here.args.bind.is_none() {
        // The member prefers IPv4 then.
        found.sort_by_key(SocketAddr::is_ipv6);
    }
    let has_unrouted_ipv4 = found.iter().any(|addr| addr.is_ipv4() && !network::has_route(addr.ip()));
    // Prefer a family that the socket speaks, and then an address with a route. `false` sorts first.
    let best = found.iter().copied().min_by_key(|addr| (!here.speaks(*addr), !network::has_route(addr.ip())));
    found.retain(|addr| best.is_some_and(|best| best.is_ipv4() == addr.is_ipv4()));
    found.sort_unstable();
    found.dedup();
    let is_here =
        here.args.member.seat.as_deref() == Some(name) || found.iter().any(|addr| here.is_at(*addr));
    let obstacle = if is_here { None } else { best.and_then(|addr| obstacle(here, name, addr)) };
    Seed { name: name.to_owned(), found, is_here, obstacle, has_unrouted_ipv4, seat: None, is_replica: false }
}

fn obstacle(here: Here<'_>, name: &str, addr: SocketAddr) -> Option<Finding> {
    let problem =
        |what: String, next: String| Finding::new(Grade::Problem, format!("seed {name}"), what, next);
    let family = if addr.is_ipv4() { "IPv4" } else { "IPv6" };
    if !network::has_route(addr.ip()) {
        let next = format!("give this host an {family} address and a route, or correct --join");
        return Some(problem(format!("this host has no route to {}", addr.ip()), next));
    }
    if here.bind.ip().is_loopback() && !addr.ip().is_loopback() && !network::is_own(addr.ip()) {
        let what = format!("is on another host, and this member listens only on {}", here.bind);
        return Some(problem(what, "leave --bind out, or name an address that others reach".into()));
    }
    let what = format!("has only {family}, and this member listens on {}", here.bind);
    (!here.speaks(addr)).then(|| problem(what, format!("use --bind [::]:{}", here.bind.port())))
}

/// What to say without `--join`. `running` is the answer of the member on this host.
pub(super) fn none(running: Option<&ClusterInfo>) -> Finding {
    if let Some(info) = running.filter(|info| info.seeds.len() > 1 || info.seat.is_none()) {
        let seeds = if is_automatic(&info.seeds) { "other replicas".into() } else { info.seeds.to_string() };
        let what = format!("the running member has {seeds}, which were not checked");
        return Finding::new(Grade::Note, "seeds", what, "give gms doctor the member's --join");
    }
    let next =
        "to join a cluster, put a running member into --join; in a new one, each voter lists all voters";
    Finding::new(Grade::Note, "seeds", "without --join, this member is a cluster of its own", next)
}

/// Warns if `--join` could found a second cluster once the state directory is lost.
pub(super) fn outdated_join(args: &RunArgs) -> Option<Finding> {
    let stored = settings::stored_seeds(args).ok()??;
    let configured = Question::new(&args.cluster, &args.join).ok()?.seeds;
    (!is_automatic(&configured) && !stored.is_near(&configured)).then(|| {
        let what = format!("--state-dir has {stored}, and --join is out of date");
        let next = "put the cluster's seeds into --join, or a lost directory can lead to a second cluster";
        Finding::new(Grade::Warning, "seeds", what, next)
    })
}

/// Whether a member with an empty state directory would follow the cluster of `info`, despite its other list (st-16).
fn takes_list_over(args: &RunArgs, own: &SeedList, info: &ClusterInfo) -> bool {
    let has_loopback = |list: &SeedList| list.names().iter().any(SeedName::is_loopback);
    let is_alone_there = has_loopback(&info.seeds) && !has_loopback(own);
    let works = !is_alone_there && info.membership.as_ref().is_some_and(|membership| !membership.isolated);
    works && args.member.state_dir.is_some() && matches!(settings::stored_seeds(args), Ok(None))
}

/// Diagnoses each seed, and whether a majority is up. `heard` has an entry for each that was asked.
pub(super) fn judge(here: Here<'_>, question: &Question, seeds: &[Seed], heard: Vec<Heard>) -> Vec<Finding> {
    let silent = heard.iter().filter(|heard| heard.is_silent()).count();
    // A member without a vote may list any members. Only an answer shows that they are the voters.
    let has_other_list =
        |heard: &Heard| heard.info.as_ref().is_some_and(|it| !it.seeds.has_names_of(&question.seeds));
    let lists_others = !seeds.iter().any(|seed| seed.is_here) && heard.iter().any(has_other_list);
    let shows_member = |it: &Heard| it.info.is_some() || matches!(it.failure, Some(SendFailure::Misfit(_)));
    let finds_nobody = heard.len() == seeds.len() && !heard.iter().any(shows_member);
    let has_stamp = |it: &Heard| it.info.as_ref().is_some_and(|info| info.seeds.stamp() != Token::NONE);
    let has_worked = heard.iter().any(has_stamp) || settings::has_worked(here.args, here.bind);
    let mut heard = heard.into_iter();
    let mut findings = Vec::new();
    let mut up = 0;
    for seed in seeds {
        let heard = seed.address().and_then(|_| heard.next());
        let answer = heard.map(|heard| (heard.info.is_some(), answer(here.args, question, seed, &heard)));
        let is_one_of_us = |(is_up, finding): &(bool, Finding)| *is_up && finding.grade != Grade::Problem;
        up += usize::from(seed.is_here || answer.as_ref().is_some_and(is_one_of_us));
        findings.extend(name(seed));
        findings.extend(seed.obstacle.clone());
        findings.extend(answer.map(|(_, finding)| finding));
    }
    if lists_others {
        return findings;
    }
    let needed = if has_worked { seeds.len() / 2 + 1 } else { seeds.len() };
    let counted = if seeds.iter().any(|seed| seed.is_here) { ", counting this host" } else { "" };
    let what = format!("{up} of {} voters are up{counted}", seeds.len());
    if up >= needed {
        findings.push(Finding::ok("majority", what));
    } else if seeds.len() - silent < seeds.len() / 2 + 1 {
        // In a cluster that is only starting, the hosts without a member refuse connections.
        let what = format!("{silent} of {} voters are down or cut off from this host", seeds.len());
        let next = "start their machines, or repair the network or the firewall between them";
        findings.push(Finding::new(Grade::Problem, "majority", what, next));
    } else if findings.iter().all(|finding| finding.grade != Grade::Problem) {
        // A voter counts itself. Any other member may list any members, so their number means nothing.
        let next = if up == 0 {
            String::from("this member does not vote, and joins once one of them is in a working cluster")
        } else if !has_worked {
            first_start_step("a first start needs all voters, so start the others")
        } else {
            format!("the cluster works as soon as {needed} are up")
        };
        findings.push(Finding::new(Grade::Note, "majority", what, next));
    }
    if finds_nobody && let Some(Advice { next, .. }) = wrong_port(here, question) {
        findings.iter_mut().for_each(|finding| finding.next = Some(next.clone()));
    }
    if seeds.len() == 2 && up > 0 {
        let what = "with two voters, the cluster stops when either fails";
        findings.push(Finding::new(Grade::Note, "seeds", what, "add a third seed on any small host"));
    }
    findings
}

/// Returns the member's own advice, if a wrong port in `--join` explains why no member answers.
fn wrong_port(here: Here<'_>, question: &Question) -> Option<Advice> {
    let own = OwnSettings { address: Some(here.advertised), ..OwnSettings::default() };
    let answers = question.seeds.names().iter().map(|it| (it.clone(), SeedAnswer::NoAnswer));
    let search = Search::Seeds(answers.collect());
    let evidence =
        JoinEvidence { own: &own, search: &search, refusal: None, clues: &Clues::default(), stage: None };
    let cause = JoinCause::of(&evidence);
    matches!(cause, JoinCause::WrongPort(_)).then(|| cause.advice(&own))
}

/// Where a name leads, if there is something to say about it.
fn name(seed: &Seed) -> Option<Finding> {
    let about = format!("seed {}", seed.name);
    match seed.found.as_slice() {
        [] if seed.obstacle.is_some() => None,
        [] => Some(Finding::new(
            Grade::Problem,
            about,
            "its name does not resolve",
            "correct --join, or add the name to DNS or /etc/hosts",
        )),
        [_] if seed.is_here => Some(Finding::ok(about, "is this host")),
        [_] => None,
        [_, ..] => Some(Finding::new(
            Grade::Warning,
            about,
            format!("its name leads to {} addresses, and a seed is one process", seed.found.len()),
            format!(
                "give each voter its own name or address in --join; for identical replicas, use --join any:{}",
                seed.name
            ),
        )),
    }
}

/// What a seed answered.
pub(super) fn answer(args: &RunArgs, question: &Question, seed: &Seed, heard: &Heard) -> Finding {
    let name = &seed.name;
    let about = seed.about();
    let problem = |what: String, next: String| Finding::new(Grade::Problem, about.clone(), what, next);
    let port = name.rsplit_once(':').map_or("7790", |(_, port)| port);
    let protocols = ip_protocols(args.transport);
    match (mismatch::of_seed(args, question, heard), &heard.info) {
        (Some(list @ Mismatch::List(_)), Some(info)) if takes_list_over(args, &question.seeds, info) => {
            let next = "this member takes those over; put them into --join";
            return Finding::new(Grade::Warning, about, list.to_string(), next);
        }
        (Some(mismatch), _) => return mismatch::finding(args, question.is_alone, about, &mismatch),
        (None, _) => {}
    }
    let Some(info) = &heard.info else { return no_answer(seed, heard, port, args.transport) };
    let closed = |works: &str, fails: &str| {
        let what = format!("answers over {works}, but not over {fails}");
        problem(what, format!("open port {port} for {fails} in each firewall between the two, both ways"))
    };
    // Which probes were answered: a small datagram, a large one, and one on a connection.
    match (heard.small, heard.large, heard.stream) {
        (false, false, true) if args.transport == TransportName::Udp => return closed("TCP", "UDP"),
        (true, _, false) if args.transport == TransportName::Udp => return closed("UDP", "TCP"),
        (true, large, _) if !large || heard.stream && !heard.burst => {
            return problem(
                String::from("small packets arrive, but large ones get lost"),
                String::from("raise the MTU on the way to 1280 or more; tunnels and VPNs often lower it"),
            );
        }
        _ => {}
    }
    if heard.clock_ahead_us.unsigned_abs() > CLOCKS_DIFFER_US {
        let seconds = heard.clock_ahead_us.unsigned_abs() / 1_000_000;
        let what = format!("answers, but its clock differs from this one by {seconds} s");
        return Finding::new(Grade::Warning, about, what, "synchronise the clocks, with chrony for example");
    }
    if info.stays_out() {
        let what = format!("answers over {protocols}, but stays out for a cluster with other voters");
        return problem(
            what,
            String::from("follow gms status there; if that names another --join, use it here too"),
        );
    }
    if seed.seat == Some(Seat::Vacant) && info.membership.is_none() {
        let what = format!("answers over {protocols}, but has not joined the running cluster");
        return Finding::new(Grade::Warning, about, what, "run gms doctor on that host");
    }
    Finding::ok(
        about,
        match &info.membership {
            Some(membership) if membership.isolated => {
                format!("answers over {protocols}; its cluster has no majority at the moment")
            }
            Some(membership) => {
                format!("answers over {protocols}; its cluster is in view {}", membership.view.0)
            }
            None => format!("answers over {protocols}; it is in no cluster yet"),
        },
    )
}

/// What a firewall must pass for this transport.
const fn ip_protocols(transport: TransportName) -> &'static str {
    match transport {
        TransportName::Udp => "UDP and TCP",
        TransportName::Quic => "UDP",
    }
}

/// Why a seed has not answered at `port`.
fn no_answer(seed: &Seed, heard: &Heard, port: &str, transport: TransportName) -> Finding {
    let protocols = ip_protocols(transport);
    let name = &seed.name;
    let about = seed.about();
    let problem = |what: String, next: String| Finding::new(Grade::Problem, about.clone(), what, next);
    // QUIC's first packets are large, so to QUIC a narrow path can look like a closed port.
    let mtu = if transport == TransportName::Quic { ", or raise the path's MTU to 1280" } else { "" };
    let open = |way: &str| format!("open port {port} for {protocols} in each firewall {way}{mtu}");
    let is_refused = heard.failure == Some(SendFailure::Refused);
    if seed.seat == Some(Seat::HeldAndReachesUs) {
        let what = "its packets arrive here, but this host's packets don't arrive there";
        problem(what.into(), open("from this host to that one"))
    } else if seed.seat == Some(Seat::Held) {
        let what = "runs in the cluster, but packets between it and this host are blocked";
        problem(what.into(), open("between the two, both ways"))
    } else if is_refused && seed.has_unrouted_ipv4 && seed.found[0].is_ipv6() {
        problem(
            "refuses IPv6, and this host has only IPv6; seeds whose names have both use IPv4".into(),
            "give this host an IPv4 address, or list only IPv6 addresses in --join on all hosts".into(),
        )
    } else if is_refused {
        Finding::new(Grade::Note, about, "no member runs there yet", format!("start the member at {name}"))
    } else {
        let next = format!("start its machine, or {}", open("between the two"));
        Finding::new(Grade::Warning, about, "does not answer", next)
    }
}
