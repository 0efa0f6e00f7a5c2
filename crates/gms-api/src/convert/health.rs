//! Builds the *verdict* of `gms status` on a cluster's health, and predicts what the loss of a host would stop.
//!
//! Both start from what one member knows, its [`LocalState`]. That includes the view. A *survey* adds the
//! other members' *reports* on their own links, disks and keys.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, UNIX_EPOCH};

use gms_core::diagnosis::{PeerReport, UNRESOLVED_ADVICE};
use gms_core::event::{self, JoinRefusal, Status};
use gms_core::replicas::ReplicaReport;
use gms_core::roles::{Failover, Majority};
use gms_core::transport::CertificateStatus;

use super::authorities::Authorities;
use super::jobs::{add_lone_candidates, owners_by};
use super::status::{is_members_only, member, seeds, view};
use super::survey::{Findings, REPORTED_MAX, Report, SMALL_CLUSTER, Survey};
use super::{damping, default_dir, outsiders, replicas, variant_name};
use crate::health::cluster::{self, BROKEN_LINK_LOSS};
use crate::health::diagnosis::Facts;
use crate::health::flapping;
use crate::health::replicas::explain_wait;
use crate::health::services::stopped_without;
use crate::health::vacancies::Vacancies;
use crate::warning::Code;
use crate::{
    CRONTAB_PREFIX, Grade, Health, History, Member, MemberStatus, Outage, State, TimeoutAdvice, View, Warning,
};

/// The note of a member that has given up real-time priority. Every member's status shows it.
pub const PRIORITY_LOWERED: &str = "priority_lowered";

/// All that one member knows without asking another.
#[derive(Debug)]
pub struct LocalState {
    /// The status that the member's core reports.
    pub status: Status,
    warnings: Vec<event::Warning>,
    /// The same as the API shows it. Each warning added here reaches every member's verdict.
    pub view: View,
    /// Who came and went.
    pub history: History,
    /// The members of the previous cluster that have not joined this one.
    pub lost: Vec<String>,
    /// The member that last voted at each seed, unless it left as planned.
    pub last_voters: BTreeMap<String, String>,
    /// The voters that have left as planned, by seed, each with the Unix time in milliseconds.
    pub left_voters: BTreeMap<String, (String, u64)>,
    /// The services that have lost their last instance.
    pub vacancies: Vacancies,
    /// What fails its check on this host now. Without a majority, the view has older results.
    pub failing_here: Vec<String>,
    /// Why it was last refused, while it waits to join.
    pub refusal: Option<JoinRefusal>,
    /// The fingerprints of its cluster keys. It sends with the first.
    pub keys: Vec<String>,
    /// Its worst delays of the last day.
    pub delays: Option<event::Delays>,
    /// What it knows of its peers beyond the status.
    pub peers: PeerReport,
    /// Empty unless it is a *replica*: a member whose cluster chooses its own voters.
    replica: ReplicaReport,
    authorities: Option<Authorities>,
    now_ms: u64,
}

impl LocalState {
    /// The state at this Unix time, without history and keys.
    pub fn new(cluster: &str, status: Status, warnings: Vec<event::Warning>, now_ms: u64) -> Self {
        let view = view(cluster, &status, &warnings);
        Self {
            status,
            warnings,
            view,
            history: History::default(),
            lost: Vec::new(),
            last_voters: BTreeMap::new(),
            left_voters: BTreeMap::new(),
            vacancies: Vacancies::new(),
            failing_here: Vec::new(),
            refusal: None,
            keys: Vec::new(),
            delays: None,
            peers: PeerReport::default(),
            replica: ReplicaReport::default(),
            authorities: None,
            now_ms,
        }
    }

    /// The time of the oldest view that can cause a problem or a note.
    #[doc(hidden)]
    pub fn history_matters_since(&self) -> String {
        let span = cluster::looks_back(self.status.timing.member_timeout);
        super::stamp(UNIX_EPOCH + Duration::from_millis(self.now_ms).saturating_sub(span))
    }

    /// Adds what a replica knows beyond its view.
    pub fn add_replica(&mut self, report: ReplicaReport) {
        let view = &mut self.view;
        let mut problems = replicas::local_problems(&self.status, &report, view.members_only);
        match replicas::misfit(view, &report) {
            // A replica that waits has a problem for that.
            Some(note) if note.code == Code::JoinerKeptOut && self.status.is_stale() => {}
            Some(note) if note.code == Code::JoinerKeptOut => view.notes.push(note),
            problem => problems.extend(problem),
        }
        outsiders::add(view, &self.status, &report);
        // In front, because a report keeps only the first `REPORTED_MAX` problems.
        view.warnings.get_or_insert_default().splice(..0, problems);
        view.notes.extend(replicas::dead_end(&report));
        view.notes
            .extend(report.explain_timing().map(|(what, next)| Warning::new(Code::OtherTiming, what, next)));
        view.notes.extend(report.reunion.as_ref().map(|it| replicas::reunited(it, view.members_only)));
        // A members-only replica starts a cluster by itself, so a misspelt name would go unnoticed.
        if view.members_only
            && view.members.len() == 1
            && let Some(name) = report.unresolved.first()
        {
            let what = format!("{name} in --join does not resolve.");
            view.notes.push(Warning::new(Code::JoinUnresolved, what, UNRESOLVED_ADVICE));
        }
        // Followers of every release keep their last list while the view is stale.
        if report.awaits_former_members && view.state == State::Resting {
            view.stale = Some(true);
        }
        self.replica = report;
    }

    /// Adds which CAs the member trusts, and which have signed its peers' certificates.
    pub fn add_authorities(&mut self, seen: &CertificateStatus) {
        self.authorities = Some(Authorities::of(&self.status, seen, self.now_ms));
    }

    /// Adds a joiner that has given up, because this member refused it.
    pub fn add_refused(&mut self, at: SocketAddr, why: &JoinRefusal) {
        self.view.notes.push(outsiders::refused(at, why));
    }

    /// The reply to another member's survey.
    pub fn reply(&self) -> Vec<u8> {
        serde_json::to_vec(&self.report()).expect("all keys are text")
    }

    /// The cluster's verdict.
    pub fn health(&self, survey: &Survey) -> Health {
        let warnings = survey.undenied(&self.status, &self.warnings);
        let (failover, found) = self.analyse(survey, &warnings);
        let mut view = self.view.clone();
        view.warnings.get_or_insert_default().retain(|it| !survey.denies(&self.status, it));
        view.quorum.may_lose = failover.spare_hosts();
        for member in view.members.iter_mut().filter(|it| self.is_wrongly_suspected(it, survey)) {
            member.status = MemberStatus::Alive;
        }
        // The members of a new cluster may still be on their way.
        let links = if view.state == State::Member { found.links } else { Vec::new() };
        let own = self.peer_problems().chain(self.lost_members()).chain(self.unsupported_members());
        view.warnings.get_or_insert_default().extend(own.chain(links).chain(found.problems));
        view.notes.extend(damping::note(&self.status));
        view.notes.extend(found.notes);
        view.notes.extend(found.unchecked);
        let mut roles = owners_by(&self.status, &failover, self.now_ms);
        add_lone_candidates(&self.status, &mut roles);
        // Without contact, the member knows only its own delays, and not yet the longest one.
        let timeout_advice = if self.status.is_stale() { None } else { TimeoutAdvice::of(&found.delays) };
        view.notes.extend(timeout_advice.as_ref().and_then(|it| it.note(self.status.timing.member_timeout)));
        let (view, seeds, roles, now_ms) = (&view, &seeds(&self.status), &roles, self.now_ms);
        let Self { history, replica, .. } = self;
        let last_voters = &found.last_voters.into_iter().chain(self.last_voters.clone()).collect();
        let mut health = Health::undiagnosed(view, seeds, roles, history, &self.vacancies, now_ms);
        if health.health == Grade::NoMajority && view.voters.is_some() {
            explain_wait(&self.status.me, view, seeds, replica, &mut health.problems);
        }
        if replica.has_clashed
            && let Some(problem) =
                health.problems.iter_mut().find(|it| it.is(&[Code::NotJoined, Code::Excluded]))
        {
            problem.what =
                format!("{} can't rejoin, because a running member has its name or address.", view.me);
            problem.next = "stop one of the two, or restart this one with another --name".into();
        }
        health.notes.extend(default_dir::resumed_schedules(&self.peers.default_dir, &health.problems));
        // A second cluster goes first: a job that runs twice is worse than one that stops.
        // An old `--join` goes last: it can wait, and would bury what has just happened.
        let is_old_join = |it: &Warning| it.is(&[Code::UnusedSeeds, Code::OutdatedSeeds]);
        health.problems.sort_by_key(|it| (it.code != Code::SecondCluster, is_old_join(it)));
        Health { timeout_advice, ..health }.diagnosed(&Facts {
            view,
            seeds,
            roles,
            history,
            replica,
            last_voters,
            left_voters: &self.left_voters,
            peers: &self.peers,
            failing_here: &self.failing_here,
            status: &self.status,
            refusal: self.refusal.as_ref(),
            now_ms,
        })
    }

    /// What would stop without `host`, if the cluster knows it.
    pub fn outage(&self, survey: &Survey, host: &str) -> Option<Outage> {
        let warnings = survey.undenied(&self.status, &self.warnings);
        let (failover, Findings { links, unchecked, .. }) = self.analyse(survey, &warnings);
        let mut outage = outage_by(&self.status, &self.view.members, &failover, host)?;
        outage.notes.extend(links.into_iter().chain(unchecked));
        Some(outage)
    }

    /// Works out which members could take over, and what the others' reports (the survey) add.
    fn analyse<'a>(&'a self, survey: &Survey, warnings: &'a [event::Warning]) -> (Failover<'a>, Findings) {
        let mut failover = Failover::of(&self.status, warnings);
        // A member that keeps failing is in the view most of the time, but does no work there.
        for name in flapping::members(&self.view, &self.history, self.now_ms).into_keys() {
            let rows = self.status.members.iter().filter(|row| row.member.name == name);
            rows.for_each(|row| failover.add_absent(row.member.id));
        }
        let found = survey.read(&self.status, &self.report(), &mut failover);
        (failover, found)
    }

    /// Whether we hear a suspected non-voter well. The ends of a dead link accuse each other again and again.
    fn is_wrongly_suspected(&self, member: &Member, survey: &Survey) -> bool {
        if member.status == MemberStatus::Alive || member.seed.is_some() || self.status.is_stale() {
            return false;
        }
        // A member that sends us no heartbeats shows no silence. Voters get everybody's.
        let is_voter = self.status.view.as_ref().is_some_and(|it| it.is_voter(&self.status.me.id));
        (is_voter || member.silent_for_ms > 0)
            && u128::from(member.silent_for_ms) < self.status.timing.heartbeat_interval.as_millis() * 2
            && !survey.speaks_against(&member.id)
    }

    fn peer_problems(&self) -> impl Iterator<Item = Warning> {
        let lossy = self.view.members.iter().filter(|it| self.peers.lossy.contains(&it.name));
        let losses = lossy.filter_map(|it| cluster::lasting_loss(&self.view, it));
        cluster::held_members(&self.view, &self.peers).into_iter().chain(losses)
    }

    fn lost_members(&self) -> impl Iterator<Item = Warning> {
        // The survivors rejoin during the new cluster's startup grace period.
        let lost = (self.view.state == State::Member).then(|| self.lost.iter());
        lost.into_iter().flatten().map(|name| cluster::missing_member(name, "during an outage"))
    }

    /// This release refuses such joiners, but a coordinator of 0.2.0 admits them. Each member sees them in its
    /// view, so no report needs them.
    fn unsupported_members(&self) -> impl Iterator<Item = Warning> {
        let members = self.status.members.iter().map(|row| &row.member);
        let others = members.filter(|it| it.id != self.status.me.id);
        others.filter(|it| it.is_unsupported()).map(|it| cluster::unsupported_member(&it.name))
    }

    fn silent_non_voters(&self) -> Vec<String> {
        // The voters' reports tell a dead link from a dead host. A large cluster's are too old for that,
        // so wait until a dead host would be removed.
        let timeouts = if self.view.members.len() > SMALL_CLUSTER { 2 } else { 1 };
        let limit_ms = self.status.timing.member_timeout.as_millis() * timeouts;
        let is_silent = |it: &&Member| it.seed.is_none() && u128::from(it.silent_for_ms) > limit_ms;
        self.view.members.iter().filter(is_silent).take(REPORTED_MAX).map(|it| it.name.clone()).collect()
    }

    /// What only this member knows, for the verdicts of the others.
    fn report(&self) -> Report {
        let view = &self.view;
        let is_reported = |it: &&Warning| it.code.is_reported();
        let mut problems: Vec<_> = view.warnings.iter().flatten().filter(is_reported).cloned().collect();
        cluster::missing_members(view, &self.history, self.now_ms, &mut problems);
        problems.extend(flapping::problems(view, &self.history, self.now_ms));
        problems.extend(self.peer_problems().chain(self.lost_members()));
        problems.extend(view.members.iter().filter_map(|member| cluster::packet_loss(view, member)));
        problems.truncate(REPORTED_MAX);
        // Leases need only the links that end at a seed. A seed is a member that votes.
        let is_seed = view.members.iter().any(|it| it.name == view.me && it.seed.is_some());
        // Three missed heartbeats in a row, plus a quarter interval for delay.
        let silence_max_ms = (self.status.timing.heartbeat_interval * 13 / 4).as_millis();
        let is_unheard = |it: &&Member| {
            let carries_leases = is_seed || it.seed.is_some();
            let is_broken = u128::from(it.silent_for_ms) > silence_max_ms || it.loss_in >= BROKEN_LINK_LOSS;
            carries_leases && is_broken
        };
        let mut unheard: Vec<_> = view.members.iter().filter(is_unheard).collect();
        unheard.sort_by_key(|it| it.seed.is_none());
        let unheard = unheard.iter().take(REPORTED_MAX).map(|it| it.name.clone()).collect();
        let notes = view.notes.iter().filter(is_reported).cloned().collect();
        let mut last_voters = self.last_voters.clone();
        last_voters.retain(|seed, _| view.seeds.iter().any(|it| it.name == *seed && it.member.is_none()));
        Report {
            state: view.state.clone(),
            notes,
            last_voters,
            unheard,
            separated: if is_seed { Vec::new() } else { self.silent_non_voters() },
            problems,
            vacancies: self.vacancies.clone(),
            keys: self.keys.clone(),
            authorities: self.authorities.clone(),
            delays: self.delays,
            keeps_no_state: default_dir::fault_of_voter(&self.status, &self.peers.default_dir),
        }
    }
}

/// The problems that a member finds without its history, and without asking another.
pub fn health(status: &Status, warnings: &[event::Warning], now_ms: u64) -> Health {
    let view = view(status.view.as_deref().map_or_default(|view| view.cluster_name()), status, warnings);
    let roles = owners_by(status, &Failover::of(status, warnings), now_ms);
    Health::undiagnosed(&view, &seeds(status), &roles, &History::default(), &Vacancies::new(), now_ms)
}

/// What would stop without `host`, if the cluster knows it. Unlike [`LocalState::outage`], it needs no survey.
pub fn outage(status: &Status, warnings: &[event::Warning], host: &str) -> Option<Outage> {
    let members = Vec::from_iter(status.members.iter().map(|row| member(status.view.as_deref(), row)));
    outage_by(status, &members, &Failover::of(status, warnings), host)
}

fn outage_by(status: &Status, members: &[Member], failover: &Failover<'_>, host: &str) -> Option<Outage> {
    let mut found = failover.without(host)?;
    // If the cluster would restart by itself, the lost majority becomes a mere note.
    let heals =
        found.lost.take_if(|lost| *lost == Majority::Contact && heals_without(status, host)).map(|_| {
            let what = "The member list would be stale until the other replicas have started a new cluster.";
            Warning::new(
                Code::ListWouldPause,
                what,
                "stop that replica with SIGTERM, so that it hands over its vote",
            )
        });
    // Hide the pseudo-jobs of crontabs, and name a group once for all its shards.
    let jobs = |names: &[String]| {
        let jobs = names.iter().filter(|name| !name.starts_with(CRONTAB_PREFIX));
        let view = status.view.as_deref();
        let mut jobs: Vec<String> =
            jobs.map(|name| view.and_then(|it| it.group_of(name)).unwrap_or(name).into()).collect();
        jobs.dedup();
        jobs
    };
    let stops = jobs(&found.stops);
    let lost = Vec::from_iter(found.members.iter().map(ToString::to_string));
    let stops_services = stopped_without(members, &lost);
    Some(Outage {
        host: host.into(),
        // 2 if the cluster would stop, 1 if only jobs or services would, and otherwise 0.
        exit_code: match found.lost {
            Some(Majority::Contact | Majority::Certificates) => 2,
            _ => u8::from(!stops.is_empty() || !stops_services.is_empty()),
        },
        has_member: found.has_member,
        lost_majority: found.lost.map(|majority| variant_name(majority).into()),
        stops,
        moves: jobs(&found.moves),
        stops_services,
        stale: status.is_stale(),
        voters: replicas::voters(status),
        notes: heals.into_iter().collect(),
    })
}

/// Whether the cluster is members-only, and a replica on another host could start it again.
fn heals_without(status: &Status, host: &str) -> bool {
    let view = status.view.as_deref().filter(|view| is_members_only(view) && !status.is_stale());
    let Some((view, lost)) = view.and_then(|view| Some((view, view.by_name(host)?))) else { return false };
    let ip = lost.endpoint.addr.ip();
    // On loopback, each member counts as a host.
    let stays = |it: &gms_core::Member| it.id != lost.id && (ip.is_loopback() || it.endpoint.addr.ip() != ip);
    view.records().any(|it| stays(it) && replicas::may_vote(view, it))
}

#[cfg(test)]
mod tests {
    #[test]
    fn an_outage_needs_no_survey() {
        let without = |host| crate::convert::outage(&crate::testing::alone(), &[], host);
        assert!(without("m1").is_some_and(|outage| outage.has_member) && without("m9").is_none());
    }
}
