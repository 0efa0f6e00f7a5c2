//! Predicts which jobs would stop if a host went down. Only reports for operators use this.
//!
//! A *job* is named work that one member owns at a time; `role` is its name. Its *candidates* are
//! the programs that offer to run it. Each is a member's own application, or a *client*: a separate
//! program, perhaps on another host, that works through a member.
//!
//! A job stops if all its candidates depend on the lost host, or if the remaining voters are no
//! majority. Each configured *seed* address has one vote, its *seat*.
//!
//! A majority is of no use unless its seeds reach each other, and a job's host needs them too. One
//! member sees only its own links, so the caller adds what the others report.
//!
//! Members that share an IP address count as one host. A client names its host in its label. On
//! loopback, where people try a cluster out, each member counts as a host.

use std::collections::BTreeSet;

use crate::event::{MemberStatus, Status, Warning};
use crate::member::{Member, MemberId};
use crate::model::identity::is_one_host;
use crate::model::roles::candidacy::Candidacy;
use crate::seeds::SeedName;
use crate::view::roles::requests::RequestTable;
use crate::view::{Having, View};

/// A condition that a majority of the voters must meet for jobs to run.
#[derive(Clone, Copy, PartialEq, Eq, Debug, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
#[non_exhaustive]
pub enum Majority {
    /// They are in contact.
    Contact,
    /// Their certificates have not expired, so they can make new connections.
    Certificates,
    /// They can write the state of scheduled jobs to disk, if runs wait for that.
    Disks,
    /// Their wall clocks are right.
    Clocks,
}

/// What would happen if a host went down.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct Outage {
    /// Whether the given name identifies a current member, directly or by its seed address.
    pub has_member: bool,
    /// The first condition that too few of the remaining seeds would meet.
    pub lost: Option<Majority>,
    /// The jobs that would stop.
    pub stops: Vec<String>,
    /// The jobs that another host would take over.
    pub moves: Vec<String>,
    /// The members that run on that host.
    pub members: Vec<MemberId>,
}

/// One member's knowledge of what depends on which host.
#[derive(Debug)]
pub struct Failover<'a> {
    status: &'a Status,
    warnings: &'a [Warning],
    /// The members whose status is not `Alive`. Their candidates don't count as replacements.
    doubted: BTreeSet<MemberId>,
    /// The members that can't vote or work now, or did not say that they can.
    absent: BTreeSet<MemberId>,
    /// The links that fail in either direction. Each is listed both ways.
    cuts: BTreeSet<(MemberId, MemberId)>,
}

/// Where a candidate runs. It depends on its member, and a client also depends on the host in its
/// label.
#[derive(Clone, Copy)]
struct CandidateSite<'a> {
    member: &'a Member,
    host: &'a str,
}

/// A host's name, and a member that runs there.
#[derive(Clone, Copy)]
struct NamedHost<'a> {
    name: &'a str,
    member: Option<&'a Member>,
}

impl<'a> Failover<'a> {
    /// Builds the analysis from a member's status. `warnings` affect only the majorities.
    pub fn of(status: &'a Status, warnings: &'a [Warning]) -> Self {
        let doubted = status.members.iter().filter(|row| row.status != MemberStatus::Alive);
        let doubted = doubted.map(|row| row.member.id).collect();
        Self { status, warnings, doubted, absent: BTreeSet::new(), cuts: BTreeSet::new() }
    }

    /// Counts a member neither as a voter nor as a standby.
    pub fn add_absent(&mut self, member: MemberId) {
        self.doubted.insert(member);
        self.absent.insert(member);
    }

    /// Records that the link between two members fails.
    pub fn add_cut(&mut self, one: MemberId, other: MemberId) {
        self.cuts.extend([(one, other), (other, one)]);
    }

    /// How many hosts may fail before any majority is lost.
    pub fn spare_hosts(&self) -> usize {
        let Some(view) = self.view() else { return 0 };
        let voters: Vec<_> = self.voters(view).map(|(_, voter)| voter).collect();
        // A job's host that lacks one seed may need all the others. An absent standby needs none.
        let matters =
            |host: &Member| !self.absent.contains(&host.id) || view.roles_of(host.id).next().is_some();
        if view.job_hosts().any(|host| self.is_cut_off(host, &voters) && matters(host)) {
            return 0;
        }
        // For each condition, keep removing the host with the most votes while a majority remains.
        let spare = |(_, seeds): (_, Vec<&'a Member>)| {
            let mut seeds = self.connected(&seeds);
            let lose_worst_host = || {
                let seats = |one: &&Member| seeds.iter().filter(|other| share_host(one, other)).count();
                let worst = seeds.iter().copied().max_by_key(seats)?;
                seeds.retain(|seed| !share_host(seed, worst));
                (seeds.len() >= self.status.quorum.seeds_needed).then_some(())
            };
            std::iter::from_fn(lose_worst_host).count()
        };
        self.majorities(view).map(spare).min().unwrap_or(0)
    }

    /// Returns the host on which all usable candidates for the job depend, if there is one.
    pub fn only_host(&self, role: &str) -> Option<&'a str> {
        planted!(StandbysUncounted => return None);
        let view = self.view()?;
        let first = self.fit(view, role).next().or_else(|| owner(view, role))?;
        let is_needed = |name: &&str| {
            let host = NamedHost::named(view, name);
            self.fit(view, role).all(|site| host.carries(site))
        };
        [first.member.name.as_str(), first.host].into_iter().find(is_needed)
    }

    /// Predicts the loss of one host. `name` is a member's name, a seed address or a client's
    /// label. Returns `None` if the cluster knows no such host.
    pub fn without(&self, name: &str) -> Option<Outage> {
        let Some(view) = self.view() else {
            return Some(Outage { lost: Some(Majority::Contact), ..Outage::default() });
        };
        let seat = SeedName::parse(name).ok().and_then(|seed| view.seeds().seat(&seed));
        let voter = seat.and_then(|seat| view.voters_by_seat().nth(seat)?);
        let host = NamedHost::named(view, voter.map_or(name, |it| &it.name));
        let jobs = view.job_names();
        // If no member has this name, it may be the host of some clients. The members that serve
        // those clients may run there too, under other names. Assume that their votes are lost.
        let mut serving = BTreeSet::new();
        if host.member.is_none() {
            let all = jobs.iter().flat_map(|job| sites(view, job));
            serving.extend(all.filter(|(site, _)| host.carries(*site)).map(|(site, _)| site.member.id));
        }
        if seat.is_none() && host.member.is_none() && serving.is_empty() {
            return None;
        }
        let stays = |seed: &&Member| !host.runs(seed) && !serving.contains(&seed.id);
        let is_lost = |seeds: &[&'a Member]| {
            let left: Vec<_> = seeds.iter().copied().filter(stays).collect();
            self.connected(&left).len() < self.status.quorum.seeds_needed
        };
        let (left, gone): (Vec<_>, Vec<_>) = self.voters(view).map(|(_, voter)| voter).partition(stays);
        // A candidate that lacks one of the remaining seeds may depend on the vote that is lost.
        let falls = |site: CandidateSite<'_>| {
            host.carries(site) || !gone.is_empty() && self.is_cut_off(site.member, &left)
        };
        let lost = self.majorities(view).find(|(_, seeds)| is_lost(seeds)).map(|(majority, _)| majority);
        let mut outage = Outage { lost, has_member: host.member.is_some(), ..Outage::default() };
        outage.members.extend(view.records().filter(|it| host.runs(it)).map(|it| it.id));
        for job in jobs {
            // Every job needs contact and certificates. Only scheduled jobs need disks and clocks.
            let lacks_majority = lost.is_some_and(|majority| {
                matches!(majority, Majority::Contact | Majority::Certificates)
                    || view.job_record(&job).is_some_and(|record| record.schedule.is_some())
            });
            // The job loses a candidate, and has no other usable one. The lost candidate need not be
            // usable: if its host is drained for maintenance, the job waits for it.
            let is_useless =
                |site: CandidateSite<'_>| host.carries(site) || self.is_cut_off(site.member, &left);
            let lacks_host =
                self.fit(view, &job).all(is_useless) && sites(view, &job).any(|(site, _)| falls(site));
            if lacks_majority || lacks_host {
                outage.stops.push(job);
            } else if owner(view, &job).is_some_and(falls) {
                outage.moves.push(job);
            }
        }
        Some(outage)
    }

    fn view(&self) -> Option<&'a View> {
        if self.status.is_stale() { None } else { self.status.view.as_deref() }
    }

    /// Returns each condition that applies, with the reachable voters that meet it.
    fn majorities(&self, view: &'a View) -> impl Iterator<Item = (Majority, Vec<&'a Member>)> {
        let for_schedules = (view.schedule_count() > 0).then_some([Majority::Disks, Majority::Clocks]);
        let all = [Majority::Contact, Majority::Certificates]
            .into_iter()
            .chain(for_schedules.into_iter().flatten());
        all.map(move |majority| {
            let good = self.voters(view).filter(|(seed, voter)| !self.fails(majority, seed, voter));
            (majority, good.map(|(_, voter)| voter).collect())
        })
    }

    /// The seats whose voters can vote now.
    fn voters(&self, view: &'a View) -> impl Iterator<Item = (&'a SeedName, &'a Member)> {
        let seats = self.status.seeds.iter().zip(view.voters_by_seat()).filter(|(seed, _)| seed.is_reachable);
        let held = seats.filter_map(|(seed, voter)| Some((&seed.name, voter?)));
        held.filter(|(_, voter)| !self.absent.contains(&voter.id))
    }

    /// Drops one end of each broken link, so that all remaining seeds reach each other.
    fn connected(&self, seeds: &[&'a Member]) -> Vec<&'a Member> {
        let kept = (0..seeds.len()).filter(|at| !self.is_cut_off(seeds[*at], &seeds[at + 1..]));
        kept.map(|at| seeds[at]).collect()
    }

    /// Whether `member` lacks any of these seeds. A majority is not enough: the missing seed may
    /// become the coordinator, which each run needs.
    fn is_cut_off(&self, member: &Member, seeds: &[&Member]) -> bool {
        planted!(CutsUncounted => return false);
        self.absent.contains(&member.id) || seeds.iter().any(|seed| self.cuts.contains(&(member.id, seed.id)))
    }

    /// Whether this voter is known to fail the condition.
    fn fails(&self, majority: Majority, seed: &SeedName, voter: &Member) -> bool {
        let is_named = |warning: &Warning| match (majority, warning) {
            (Majority::Disks, Warning::SeedsLag(seeds) | Warning::SchedulesNotStored(seeds)) => {
                // The runtime names a replica's seat by its voter.
                seeds.contains(seed) || seeds.contains(&seed.shown(Some(&voter.name)))
            }
            (Majority::Certificates, Warning::CertificateExpired { member, .. }) => *member == voter.name,
            _ => false,
        };
        majority == Majority::Clocks && voter.clock_error_ms().is_some() || self.warnings.iter().any(is_named)
    }

    /// The candidates that could run a job now.
    fn fit(&self, view: &'a View, role: &str) -> impl Iterator<Item = CandidateSite<'a>> {
        let count = view.group_of(role).and_then(|group| view.shard_count(group));
        // A shard is one of `count` numbered roles in a group. It never has a schedule, so skip the
        // lookup, which would scan all members for each of thousands of shards.
        let schedule = if count.is_some() { None } else { view.schedule_in_force(role) };
        let is_fit = move |(site, candidacy): &(CandidateSite<'_>, &Candidacy)| {
            // `suits`: the member requests the role, is not drained, and agrees on the shard count.
            site.member.suits(role, count)
                && !self.doubted.contains(&site.member.id)
                && candidacy.is_eligible(schedule.as_deref())
                && !candidacy.report.failing
        };
        sites(view, role).filter(is_fit).map(|(site, _)| site)
    }
}

impl<'a> NamedHost<'a> {
    fn named(view: &'a View, name: &'a str) -> Self {
        Self { name, member: view.records().find(|member| member.name == name) }
    }

    /// Whether `member` runs on this host.
    fn runs(self, member: &Member) -> bool {
        self.member.is_some_and(|own| share_host(own, member))
    }

    /// Whether the candidate depends on this host, because it or its member runs there.
    fn carries(self, site: CandidateSite<'_>) -> bool {
        site.host == self.name || self.runs(site.member)
    }
}

impl View {
    /// Returns the members that have a candidate for any job.
    pub fn job_hosts(&self) -> impl Iterator<Item = &Member> {
        let has_job =
            |member: &&Member| (0..member.roles.len()).any(|request| !member.kind_at(request).is_lock);
        self.records_having(Having::Roles).filter(has_job)
    }

    /// Whether the job has a standby, that is, candidates on at least two hosts.
    //= docs/protocol.md#ro-17
    pub(crate) fn has_standby(&self, role: &str) -> bool {
        has_two_hosts(self.records_having(Having::Roles), self.requests(), role)
    }

    /// Whether a job that had two hosts is left with one.
    pub fn has_lost_standbys(&self, role: &str) -> bool {
        planted!(StandbysUncounted => return false);
        // Clients without labels appear to share their member's host, but may run on several. So
        // with several candidates, report a loss only if each names its host.
        let are_named =
            || sites(self, role).all(|(site, candidacy)| candidacy.label.as_deref() == Some(site.host));
        self.job_record(role).is_some_and(|record| record.had_standby)
            && match sites(self, role).take(2).count() {
                0 => false,
                1 => true,
                _ => !self.has_standby(role) && are_named(),
            }
    }
}

impl CandidateSite<'_> {
    /// Whether both candidates run on one host. Equal host names suffice even if the members
    /// differ, because a client that reconnects to another member is briefly listed at both.
    fn is_on_same_host(self, other: CandidateSite<'_>) -> bool {
        let is_local = |site: CandidateSite<'_>| site.host == site.member.name;
        self.host == other.host || is_local(self) && is_local(other) && share_host(self.member, other.member)
    }
}

/// Returns all candidates for a job, and where they run.
fn sites<'a>(view: &'a View, role: &str) -> impl Iterator<Item = (CandidateSite<'a>, &'a Candidacy)> {
    sites_among(view.records_having(Having::Roles), view.requests(), role)
}

/// Whether these members have candidates for a job on at least two hosts.
pub(super) fn has_two_hosts<'a>(
    members: impl Iterator<Item = &'a Member>,
    requests: &'a RequestTable,
    role: &str,
) -> bool {
    let mut all = sites_among(members, requests, role).map(|(site, _)| site);
    all.next().is_some_and(|first| all.any(|other| !first.is_on_same_host(other)))
}

fn sites_among<'a>(
    members: impl Iterator<Item = &'a Member>,
    requests: &'a RequestTable,
    role: &str,
) -> impl Iterator<Item = (CandidateSite<'a>, &'a Candidacy)> {
    // `cover` finds the index of the one for `role`.
    let role_requests = members.filter_map(move |member| Some((member, member.cover(role)?.0)));
    role_requests.filter(|(member, request)| !member.kind_at(*request).is_lock).flat_map(
        move |(member, request)| {
            requests.of(&member.id).candidates(request).iter().map(move |candidacy| {
                let label = if is_on_loopback(member) { None } else { candidacy.label.as_deref() };
                (CandidateSite { member, host: label.unwrap_or(&member.name) }, candidacy)
            })
        },
    )
}

fn owner<'a>(view: &'a View, role: &str) -> Option<CandidateSite<'a>> {
    let id = view.owner_record(role)?.id;
    sites(view, role).map(|(site, _)| site).find(|site| site.member.id == id)
}

fn share_host(one: &Member, other: &Member) -> bool {
    one.id == other.id || is_one_host(one.endpoint.addr, other.endpoint.addr)
}

const fn is_on_loopback(member: &Member) -> bool {
    member.endpoint.addr.ip().to_canonical().is_loopback()
}
