//! Groups the problems of a verdict by their causes, for `gms status`, `gms top` and the dashboard.
//!
//! One incident has many symptoms. A host that is cut off lacks a majority, misses each voter and
//! suspects each peer, and every one of these problems lists all its possible cures. An operator
//! needs the cause, its effect and one step.
//!
//! Each *rule* looks for one cause in the facts, and takes the problems that it explains. It knows
//! a problem by its code and by its subject, and never reads a sentence. A
//! problem that no rule takes is its own cause, so grouping hides nothing.

mod advertised;
mod hosts;
mod jobs;
mod joining;
mod lists;
mod majority;

use std::collections::{BTreeMap, BTreeSet};

use gms_core::diagnosis::PeerReport;
use gms_core::event::{JoinRefusal, Status};
use gms_core::replicas::ReplicaReport;
use gms_core::roles::label;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::service_rows::{self, ServiceRow};
use super::{Grade, Health, NAMED_MAX, services};
use crate::values::some;
use crate::warning::Code;
use crate::{Candidate, History, Member, Roles, Seed, Seeds, Service, View, Warning};

/// A verdict as people read it. Its wording may change in any release.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Diagnosis {
    /// The summary of the first cause, or else of the healthy cluster.
    pub headline: String,
    /// The causes, the worst first. Each problem belongs to exactly one.
    pub causes: Vec<Cause>,
    /// The notes that no cause covers.
    pub notes: Vec<Warning>,
    /// The members that vote.
    pub voters: Vec<String>,
    /// The voters in contact. Unlike the quorum, this counts those that wait for a cluster or a majority.
    pub voters_up: usize,
    /// A phrase for each host that jobs depend on.
    pub one_host: Vec<String>,
    /// On how many of their members the services serve, such as `redis 0 of 5, web 5 of 5`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub services: Option<String>,
    /// The first 200 services, the worst first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub service_rows: Vec<ServiceRow>,
}

/// What is behind one or more problems.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct Cause {
    /// What has happened.
    pub summary: String,
    /// Lines with its evidence and effect.
    pub details: Vec<String>,
    /// The step that fits the evidence.
    pub next: String,
    /// The problems that it explains, as indexes into the verdict's `problems`.
    pub problems: Vec<usize>,
}

/// What the member knows besides its problems.
pub(crate) struct Facts<'a> {
    pub(crate) view: &'a View,
    pub(crate) seeds: &'a Seeds,
    pub(crate) roles: &'a Roles,
    pub(crate) history: &'a History,
    pub(crate) replica: &'a ReplicaReport,
    pub(crate) peers: &'a PeerReport,
    /// The member that last voted at each seed.
    pub(crate) last_voters: &'a BTreeMap<String, String>,
    /// The voters that have left as planned, by seed, each with the Unix time in milliseconds.
    pub(crate) left_voters: &'a BTreeMap<String, (String, u64)>,
    /// What fails its check on this host now.
    pub(crate) failing_here: &'a [String],
    pub(crate) status: &'a Status,
    /// Why the member was last refused, while it waits to join.
    pub(crate) refusal: Option<&'a JoinRefusal>,
    pub(crate) now_ms: u64,
}

impl Health {
    /// Returns the diagnosis, which each member's verdict has.
    #[doc(hidden)]
    pub fn to_diagnosis(&self) -> Diagnosis {
        self.diagnosis.clone().unwrap_or_default()
    }

    pub(crate) fn diagnosed(self, facts: &Facts<'_>) -> Self {
        let mut grouping = Grouping::new(&self);
        // The widest causes come first, so that they get their symptoms.
        majority::lost(facts, &mut grouping);
        joining::not_joined(facts, &mut grouping);
        joining::founded_on_loopback(facts, &mut grouping);
        advertised::wrong_address(facts, &mut grouping);
        lists::distant_joins(facts, &mut grouping);
        lists::old_joins(facts, &mut grouping);
        hosts::held(facts, &mut grouping);
        hosts::removed(facts, &mut grouping);
        hosts::vacant(facts, &mut grouping);
        hosts::kept_out(&mut grouping);
        hosts::unreplaced(facts, &mut grouping);
        hosts::separated(facts, &mut grouping);
        hosts::suspected(facts, &mut grouping);
        hosts::gray(facts, &mut grouping);
        hosts::bad_links(facts, &mut grouping);
        hosts::closed_protocol(facts, &mut grouping);
        hosts::bad_disks(&mut grouping);
        jobs::ownerless(facts, &mut grouping);
        jobs::alike(&mut grouping);
        let mut diagnosis = grouping.finish(&self, facts);
        if let Some(cause) = diagnosis.causes.first_mut().filter(|_| self.health == Grade::NoMajority) {
            cause.details.extend(majority::effect_on_services(facts));
        }
        Self { diagnosis: Some(diagnosis), ..self }
    }
}

/// A [`Cause`] before it has its problems.
struct Words {
    summary: String,
    details: Vec<String>,
    next: String,
}

impl Words {
    fn new(summary: impl Into<String>, next: impl Into<String>) -> Self {
        Self { summary: summary.into(), details: Vec::new(), next: next.into() }
    }

    /// The problem as its own cause.
    fn of(problem: &Warning) -> Self {
        Self::new(&problem.what, &problem.next)
    }

    fn detail(mut self, line: impl Into<String>) -> Self {
        self.details.push(line.into());
        self
    }
}

/// A diagnosis in progress.
struct Grouping<'a> {
    /// The problems that no cause explains yet, with their indexes.
    open: Vec<(usize, &'a Warning)>,
    causes: Vec<Cause>,
    notes: Vec<Warning>,
    /// How many voters are up, if a rule has found too few. Its summary and the diagnosis must agree.
    voters_up: Option<usize>,
}

impl<'a> Grouping<'a> {
    fn new(health: &'a Health) -> Self {
        Self {
            open: health.problems.iter().enumerate().collect(),
            causes: Vec::new(),
            notes: health.notes.clone(),
            voters_up: None,
        }
    }

    /// Returns the open problems with these codes.
    fn find(&self, codes: &[Code]) -> Vec<&'a Warning> {
        self.open.iter().map(|(_, it)| *it).filter(|it| it.is(codes)).collect()
    }

    /// Adds a cause for the open problems that it `explains`, if there are any.
    fn add(&mut self, Words { summary, details, next }: Words, explains: impl Fn(&Warning) -> bool) {
        let problems: Vec<_> = self.open.extract_if(.., |(_, it)| explains(it)).map(|(n, _)| n).collect();
        if !problems.is_empty() {
            self.causes.push(Cause { summary, details, next, problems });
        }
    }

    /// Makes each remaining problem its own cause.
    fn finish(mut self, health: &Health, facts: &Facts<'_>) -> Diagnosis {
        while let Some(&(_, first)) = self.open.first() {
            // Only the string tells the codes of a newer release apart.
            let is_alike = |it: &Warning| it.kind == first.kind;
            let alike = Vec::from_iter(self.open.iter().map(|(_, it)| *it).filter(|it| is_alike(it)));
            for problem in alike.into_iter().take(NAMED_MAX) {
                self.add(Words::of(problem), |it| it == problem);
            }
            // A long run of one kind would push the others off the screen.
            let left = self.open.iter().filter(|(_, it)| is_alike(it)).count();
            let more = format!("And {left} more of this kind ({}).", first.kind);
            self.add(Words::new(more, "gms status --verbose lists all"), is_alike);
        }
        let Self { mut causes, mut notes, voters_up, .. } = self;
        // Problems are ordered worst first, and every cause has at least one.
        causes.sort_by_key(|cause| cause.problems[0]);
        // Drained jobs have a cause that says so.
        if !health.draining.is_empty() && !health.jobs.contains_key("drained") {
            let what = format!("A drain keeps new work away from {}.", some(health.draining.iter().cloned()));
            notes.push(Warning::new(
                Code::Draining,
                what,
                "when the maintenance is over, run gms undrain there",
            ));
        }
        let members = &facts.view.members;
        let mut voters: Vec<_> =
            members.iter().filter(|it| it.seed.is_some()).map(|it| it.name.clone()).collect();
        voters.sort_unstable();
        let found = health.problems.iter().chain(&health.notes);
        Diagnosis {
            headline: causes.first().map_or_else(|| healthy(health, members), |it| it.summary.clone()),
            causes,
            notes,
            voters,
            voters_up: voters_up.unwrap_or_else(|| health.quorum.reachable + facts.waiting_voters()),
            one_host: one_host(health, facts),
            services: services::summary(&health.services),
            service_rows: service_rows::rows(
                facts.view,
                facts.history,
                &health.services,
                found,
                facts.now_ms,
            ),
        }
    }
}

/// The headline of a cluster without problems.
fn healthy(health: &Health, members: &[Member]) -> String {
    let all = format!("{} member{}", health.members, if health.members == 1 { "" } else { "s" });
    // A members-only cluster heals itself after any loss.
    let is_fragile = health.quorum.may_lose == 0 && !health.members_only && health.members != 1;
    let risk = if is_fragile { ", but no voter may fail" } else { "" };
    let mut quiet: Vec<_> =
        members.iter().filter(|it| it.quiet == Some(true)).map(|it| it.name.clone()).collect();
    let bad_links = members.iter().filter(|it| it.bad_link == Some(true)).count();
    let state = if bad_links == quiet.len() { "quiet, because of packet loss or overload" } else { "quiet" };
    quiet.sort_unstable();
    let works = match out_of_service(health, members) {
        Some(idle) if is_fragile => Some(format!("GMS works, but {idle}, and no voter may fail")),
        Some(idle) => Some(format!("GMS works, but {idle}")),
        None => None,
    };
    if !quiet.is_empty() {
        let verb = if quiet.len() == 1 { "is" } else { "are" };
        let works = works.unwrap_or_else(|| format!("the cluster works, with {all}{risk}"));
        return format!("{} {verb} {state}; {works}", some(quiet.into_iter()));
    }
    if let Some(works) = works {
        return works;
    }
    match (health.quorum.may_lose, services::on_one_member(&health.services)) {
        (0, _) => all + risk,
        _ if !health.one_host.is_empty() => format!("{all}, but some jobs depend on one host"),
        (_, Some(services)) => format!("{all}, but only one of them serves {services}"),
        (1, None) => format!("{all}, and any one host may fail"),
        (hosts, None) => format!("{all}, and any {hosts} hosts may fail"),
    }
}

/// Counts the members and services that fail their checks or drain. They don't harm the cluster, but "healthy" alone
/// would hide them.
fn out_of_service(health: &Health, members: &[Member]) -> Option<String> {
    let count = |state: Service| members.iter().filter(|it| it.service.as_ref() == Some(&state)).count();
    let all = members.len();
    let failing = match count(Service::Failing) {
        0 => None,
        1 if all == 1 => Some("the health check fails".into()),
        count if count == all => Some(format!("all {all} health checks fail")),
        count => Some(format!("the health check fails on {count} of {all} members")),
    };
    let draining = match count(Service::Draining) {
        0 => None,
        1 if all == 1 => Some("its only member is draining".into()),
        1 => Some(format!("1 of {all} members is draining")),
        count => Some(format!("{count} of {all} members are draining")),
    };
    let services = services::partly_out(members, &health.services);
    let vacant = services::without_members(&health.services);
    let phrases: Vec<String> = vacant.into_iter().chain(failing).chain(draining).chain(services).collect();
    (!phrases.is_empty()).then(|| phrases.join(", and "))
}

/// One phrase for each host that some jobs depend on alone.
fn one_host(health: &Health, facts: &Facts<'_>) -> Vec<String> {
    // With one member, it goes without saying.
    if health.members <= 1 {
        return Vec::new();
    }
    let mut jobs = BTreeMap::<_, Vec<_>>::new();
    for (job, host) in &health.one_host {
        let is_relayed = facts.only_relays(host, job);
        let namesakes = facts.namesakes(host, job);
        jobs.entry((host, is_relayed, namesakes)).or_default().push(label(job).into_owned());
    }
    let phrase = |((host, is_relayed, namesakes), jobs): ((_, _, Option<String>), Vec<String>)| match (
        some(jobs.into_iter()),
        namesakes,
    ) {
        (jobs, _) if is_relayed => {
            format!("{jobs} would stop with {host}, unless the clients run elsewhere and know another member")
        }
        (jobs, Some(members)) => {
            format!(
                "the clients for {jobs} at {members} count as one host, because all have the host name {host}"
            )
        }
        (jobs, None) => format!("only {host} can run {jobs}"),
    };
    jobs.into_iter().map(phrase).collect()
}

impl Facts<'_> {
    fn member(&self, name: &str) -> Option<&Member> {
        self.view.members.iter().find(|it| it.name == name)
    }

    /// Returns the member that votes at `seed`, or last did.
    fn voter_at<'s>(&'s self, seed: &'s Seed) -> Option<&'s String> {
        seed.member.as_ref().or_else(|| self.last_voters.get(&seed.name))
    }

    /// Returns the seed at which this member votes, or last did.
    fn seed_of(&self, name: &str) -> Option<&Seed> {
        self.seeds.seeds.iter().find(|seed| self.voter_at(seed).is_some_and(|it| it == name))
    }

    /// Counts the seeds that run and wait for a cluster, including this member.
    fn waiting_voters(&self) -> usize {
        self.seeds.seeds.iter().filter(|it| it.waits == Some(true) && self.view.voters.is_none()).count()
    }

    /// Whether the member `host` serves the job only to clients on other hosts, which may change members.
    fn only_relays(&self, host: &str, job: &str) -> bool {
        let addr = self.member(host).and_then(|it| it.addr.parse::<std::net::SocketAddr>().ok());
        addr.is_some_and(|it| !it.ip().is_loopback())
            && self.candidates(job).iter().all(|it| it.member == host && it.name != host)
    }

    /// Names the job's members, if there are several whose clients all call their host `host`. Cloned
    /// machines look like that.
    fn namesakes(&self, host: &str, job: &str) -> Option<String> {
        let (candidates, via) = (self.candidates(job), format!("{host} via "));
        let clients = candidates.iter().filter(|it| it.name.starts_with(&via));
        let members: BTreeSet<_> = clients.map(|it| it.member.clone()).collect();
        (members.len() > 1).then(|| some(members.into_iter()))
    }

    fn candidates(&self, job: &str) -> &[Candidate] {
        let role = self.roles.roles.iter().find(|it| it.shard_of.as_ref().unwrap_or(&it.role) == job);
        role.and_then(|it| it.job.as_ref()).map_or(&[], |it| &it.candidates)
    }
}

/// The port in `HOST:PORT`.
fn port(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(_, port)| port)
}
