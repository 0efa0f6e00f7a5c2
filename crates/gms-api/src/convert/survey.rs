//! Chooses which members to ask about their health, and turns their replies into warnings.
//!
//! `gms status` gives a *verdict* on the whole cluster's health. All members share the view, but each knows
//! only its own links, disk and keys. So the member that gives the verdict first takes a *survey*: it asks
//! the others for their *reports*. This module does no I/O, so that `gms-http` and the simulator share it.
//!
//! The hard case is a missing report. A voter or a job's host that should reply and does not may be hung or
//! cut off, so the verdict does not count on it for a failover. A member that can't reply, because it is too
//! old or serves no HTTP API, is *unchecked*: the verdict assumes that it works, and names it in a note.

mod hearsay;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use gms_core::event::{Delays, MemberRow, MemberStatus, Status};
use gms_core::member::{Member, MemberId};
use gms_core::roles::Failover;
use serde::{Deserialize, Serialize};

use super::authorities::{self, Authorities};
use super::{catalog, default_dir};
use crate::health::cluster::check_ports;
use crate::health::vacancies::Vacancies;
use crate::values::some;
use crate::warning::{Code, Subject};
use crate::{State, Warning};

/// In a larger cluster, a survey covers only the voters and the hosts of jobs.
pub const SMALL_CLUSTER: usize = 16;
/// Most members in one survey. Each may need a new connection.
const ASKED_MAX: usize = 64;
/// Most problems, and most unheard members, in a report.
pub(super) const REPORTED_MAX: usize = 16;
/// How long a reply may take on a fast network. Status answers within a second.
const REPLY_MAX: Duration = Duration::from_millis(600);

/// What only one member knows.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Report {
    pub(super) state: State,
    /// The members whose heartbeats it needs, and misses.
    pub(super) unheard: Vec<String>,
    /// The non-voters that this non-voter does not hear. No lease needs those links.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) separated: Vec<String>,
    pub(super) problems: Vec<Warning>,
    /// Its notes that concern the whole cluster.
    #[serde(default)]
    pub(super) notes: Vec<Warning>,
    /// Who last voted at each vacant seed. A member that has restarted since may not know.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) last_voters: BTreeMap<String, String>,
    /// The services that it knows to have lost their last instance.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) vacancies: Vacancies,
    /// The fingerprints of its cluster keys. It sends with the first.
    pub(super) keys: Vec<String>,
    /// Missing without certificates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) authorities: Option<Authorities>,
    pub(super) delays: Option<Delays>,
    /// Why it keeps no state, if it is a voter.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) keeps_no_state: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Reply {
    Report(Box<Report>),
    /// No reply came in time.
    Silent,
    /// The reply was not a readable report.
    Unchecked,
}

/// The replies that one member has collected.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Survey {
    /// That member's name.
    by: String,
    /// By member id, so that a restarted member does not inherit a reply.
    replies: BTreeMap<String, Reply>,
    /// The best of all reports' vacancies, which mostly repeat each other.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    vacancies: Vacancies,
}

impl Survey {
    /// Starts a survey. Returns it with the members to ask, and how long to wait for each.
    pub fn start(status: &Status) -> (Self, Vec<(MemberId, Duration)>) {
        // A large cluster shares its surveys, and the other members need this one's report too.
        let is_shared = status.members.len() > SMALL_CLUSTER;
        let asked = members_to_check(status)
            .into_iter()
            .map(|(row, _need)| row)
            .filter(|row| is_shared || row.member.id != status.me.id);
        // In a sparse view, we have no round trip for most members.
        let longest = status.members.iter().filter_map(|row| row.rtt).max().unwrap_or_default();
        // A new connection in each direction takes up to five round trips in all.
        let time = |row: &MemberRow| REPLY_MAX + (row.rtt.unwrap_or(longest) * 5).min(REPLY_MAX * 3);
        let asked = asked.take(ASKED_MAX).map(|row| (row.member.id, time(row))).collect();
        (Self { by: status.me.name.clone(), ..Self::default() }, asked)
    }

    /// Records a member's reply, or with `None` its silence.
    pub fn add(&mut self, member: MemberId, reply: Option<&[u8]>) {
        let read = |bytes| serde_json::from_slice(bytes).map_or(Reply::Unchecked, Reply::Report);
        let mut reply = reply.map_or(Reply::Silent, read);
        if let Reply::Report(report) = &mut reply {
            for (name, vacancy) in std::mem::take(&mut report.vacancies) {
                catalog::offer(&mut self.vacancies, &name, vacancy);
            }
            catalog::trim(&mut self.vacancies);
        }
        self.replies.insert(member.to_string(), reply);
    }

    /// Returns the services that the others know to have lost their last instance.
    pub const fn vacancies(&self) -> &Vacancies {
        &self.vacancies
    }

    /// Whether no member was asked.
    pub fn is_empty(&self) -> bool {
        self.replies.is_empty()
    }

    /// Returns the member that takes a large cluster's surveys for all, so that the voters get fewer requests.
    pub fn collector(status: &Status) -> Option<MemberId> {
        let mut members = status.members.iter().map(|row| &row.member);
        let oldest = members.find(|member| member.seat.is_none())?;
        (status.members.len() > SMALL_CLUSTER).then_some(oldest.id)
    }

    /// Interprets the replies, and tells `failover` which members and links not to rely on. `own`
    /// is the report of the member that gives the verdict.
    pub(super) fn read(&self, status: &Status, own: &Report, failover: &mut Failover<'_>) -> Findings {
        let (mut found, mut without_report) = (Findings::default(), Vec::new());
        let (mut reports, mut absent) = (vec![(&status.me, own)], BTreeSet::new());
        // Members that have left since the survey began are skipped.
        for (row, need) in
            members_to_check(status).into_iter().filter(|(row, _)| row.member.id != status.me.id)
        {
            let (member, name) = (&row.member, &row.member.name);
            if let Some(Reply::Report(report)) = self.reply_of(member) {
                reports.push((member, report.as_ref()));
            }
            let problem = match self.availability(member, need) {
                Availability::Available => continue,
                Availability::Unknown => {
                    without_report.push(row);
                    continue;
                }
                Availability::Absent { problem } => problem,
            };
            failover.add_absent(member.id);
            absent.insert(name);
            // The local failure detector or seed check may report this member already, in more detail.
            let is_reported = row.status != MemberStatus::Alive
                || status.seeds.iter().any(|seed| !seed.is_reachable && seed.member.as_ref() == Some(name));
            if let Some(what) = problem
                && !is_reported
            {
                let next = format!("run gms status on {name}; repair its network, or give it more CPU");
                found.links.push(unreachable(name, what, next));
            }
        }
        // This needs all reports, so it can't be part of the first loop.
        let mut unchecked = Vec::new();
        for row in without_report {
            if self.is_silent_to_all(row, &reports) {
                let name = &row.member.name;
                absent.insert(name);
                if row.status == MemberStatus::Alive {
                    let what = format!("{name} does not answer {}.", self.by);
                    let next = "check that its host is up and on the network";
                    found.links.push(unreachable(name, what, next));
                }
            } else {
                unchecked.push(row);
            }
        }
        found.links.extend(broken_links(status, &reports, &absent, failover));
        // The first report is this member's own.
        let others = &reports[1..];
        found.problems =
            keys_differ(&reports).into_iter().chain(remote_problems(self, status, own, others)).collect();
        found.notes = remote_notes(others);
        let cas = reports.iter().filter_map(|(member, it)| Some((*member, it.authorities.as_ref()?)));
        found.notes.extend(authorities::notes(cas));
        let faults =
            reports.iter().filter_map(|(by, it)| Some((by.name.as_str(), it.keeps_no_state.as_deref()?)));
        found.notes.extend(default_dir::stateless_voters(&Vec::from_iter(faults)));
        add_separations(status, &reports, &mut found);
        found.last_voters = others.iter().flat_map(|(_, it)| it.last_voters.clone()).collect();
        found.delays = reports.iter().filter_map(|(by, it)| Some((by.name.clone(), it.delays?))).collect();
        found.unchecked = (!unchecked.is_empty()).then(|| self.note(&unchecked));
        found
    }

    /// Whether the member with this id did not reply, or says that it can't act.
    pub(super) fn speaks_against(&self, id: &str) -> bool {
        match self.replies.get(id) {
            Some(Reply::Report(report)) => report.state != State::Member,
            Some(Reply::Silent) => true,
            Some(Reply::Unchecked) | None => false,
        }
    }

    fn reply_of(&self, member: &Member) -> Option<&Reply> {
        self.replies.get(&member.id.to_string())
    }

    /// Judges a member by its own reply.
    fn availability(&self, member: &Member, need: Need) -> Availability {
        let name = &member.name;
        let absent_because = |what: String| Availability::Absent { problem: Some(what) };
        match self.reply_of(member) {
            Some(Reply::Report(report)) => match report.state {
                State::Member | State::Resting => Availability::Available,
                State::Isolated => {
                    absent_because(format!("{name} has no contact with a majority of the voters."))
                }
                State::Joining if need == Need::Voter => {
                    absent_because(format!("Voter {name} can't vote yet."))
                }
                _ => Availability::Absent { problem: None },
            },
            Some(Reply::Silent) if need != Need::Other => {
                absent_because(format!("{name} does not answer {}.", self.by))
            }
            // This voter has joined since the survey began.
            None if need == Need::Voter => Availability::Absent { problem: None },
            _ => Availability::Unknown,
        }
    }

    /// Whether a member did not reply, and others miss its heartbeats too.
    /// That is one problem, and not one for each link.
    fn is_silent_to_all(&self, row: &MemberRow, reports: &[(&Member, &Report)]) -> bool {
        let voters = reports.iter().filter(|(member, _)| member.seat.is_some()).count();
        let missed_by = reports.iter().filter(|(_, it)| it.unheard.contains(&row.member.name)).count();
        // The reports are from slightly different times, so they need not all agree: two are enough.
        let witnesses_needed = voters.clamp(1, 2);
        matches!(self.reply_of(&row.member), Some(Reply::Silent)) && missed_by >= witnesses_needed
    }

    /// The note on the members that gave no report.
    fn note(&self, unchecked: &[&MemberRow]) -> Warning {
        let is_unable = |row: &&MemberRow| matches!(self.reply_of(&row.member), Some(Reply::Unchecked));
        let next = if unchecked.iter().any(is_unable) {
            "to include a member, let it serve the HTTP API"
        } else {
            "no report came in time: ask again, or run gms status there"
        };
        let names = some(unchecked.iter().map(|row| row.member.name.clone()));
        Warning::new(
            Code::NotChecked,
            format!("Status could not check the links, disks and keys of {names}."),
            next,
        )
    }
}

fn unreachable(name: &str, what: String, next: impl Into<String>) -> Warning {
    Warning::new(Code::MemberUnreachable, what, next).about(Subject::member(name))
}

/// Whether a failover can count on a member.
enum Availability {
    Available,
    /// It can't vote or take over a job. `problem` is the text of the warning, if that deserves one.
    Absent {
        problem: Option<String>,
    },
    /// It gave no report, and that alone proves nothing.
    Unknown,
}

/// What a survey means for the verdict.
#[derive(Default)]
pub(super) struct Findings {
    /// The members and links that can't be relied on.
    pub(super) links: Vec<Warning>,
    /// The other members' own problems.
    pub(super) problems: Vec<Warning>,
    /// The other members' notes.
    pub(super) notes: Vec<Warning>,
    /// Who last voted at each vacant seed, as the other members remember it.
    pub(super) last_voters: BTreeMap<String, String>,
    /// The delays of each member that has measured some.
    pub(super) delays: Vec<(String, Delays)>,
    /// A note that names the unchecked members.
    pub(super) unchecked: Option<Warning>,
}

/// Why the verdict needs a member's report, the best reason first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Need {
    Voter,
    /// It owns a job.
    Owner,
    /// It could take over a job.
    Standby,
    Other,
}

/// Returns the members whose reports belong in the verdict, the most important first.
fn members_to_check(status: &Status) -> Vec<(&MemberRow, Need)> {
    // Without contact with a majority, this member's view may be outdated.
    if status.is_stale() {
        return Vec::new();
    }
    let Some(view) = status.view.as_deref() else { return Vec::new() };
    let hosts: BTreeSet<_> = view.job_hosts().map(|host| host.id).collect();
    let owners: BTreeSet<_> = view.roles().iter().filter_map(|role| role.member()).collect();
    let need = |id: &MemberId| {
        if view.is_voter(id) {
            Need::Voter
        } else if !hosts.contains(id) {
            Need::Other
        } else if owners.contains(id) {
            Need::Owner
        } else {
            Need::Standby
        }
    };
    let mut all: Vec<_> = status.members.iter().map(|row| (row, need(&row.member.id))).collect();
    all.retain(|(_, need)| *need != Need::Other || status.members.len() <= SMALL_CLUSTER);
    all.sort_by_key(|(_, need)| *need);
    all
}

/// Tells `failover` of each broken link. Returns them as problems, except those of `absent` members,
/// which have a problem already.
fn broken_links(
    status: &Status,
    reports: &[(&Member, &Report)],
    absent: &BTreeSet<&String>,
    failover: &mut Failover<'_>,
) -> Vec<Warning> {
    let mut problems = BTreeMap::new();
    for (member, report) in reports {
        for other in
            status.members.iter().map(|row| &row.member).filter(|it| report.unheard.contains(&it.name))
        {
            failover.add_cut(member.id, other.id);
            let (one, other) = (&member.name, &other.name);
            if !absent.contains(one) && !absent.contains(other) {
                let what = format!("{one} hears little or nothing from {other}.");
                let next = format!("check that UDP and TCP pass both ways between {one} and {other}");
                problems.insert(
                    // Both directions of a link share one key.
                    (one.min(other), one.max(other)),
                    Warning::new(Code::LinkBroken, what, next).about(Subject::link(one, other, None)),
                );
            }
        }
    }
    problems.into_values().collect()
}

/// Adds the dead links between non-voters. Each is a problem at its ends, whose followers lack a backend.
/// Elsewhere they share one note, because some sites separate their non-voters on purpose.
fn add_separations(status: &Status, reports: &[(&Member, &Report)], found: &mut Findings) {
    let Some(view) = status.view.as_deref() else { return };
    let voters: Vec<_> = reports.iter().filter(|(by, _)| view.is_voter(&by.id)).map(|(_, it)| *it).collect();
    // If a voter misses it too, the fault lies with the host.
    let is_well = |name: &String| {
        !voters.is_empty()
            && view.by_name(name).is_some()
            && voters.iter().all(|it| !it.unheard.contains(name))
    };
    let mut links = BTreeSet::new();
    for (by, report) in reports.iter().filter(|(by, _)| is_well(&by.name)) {
        let one = &by.name;
        links.extend(report.separated.iter().filter(|it| is_well(it)).map(|it| (one.min(it), one.max(it))));
    }
    let mut elsewhere = Vec::new();
    for (one, other) in links {
        if [one, other].contains(&&status.me.name) {
            let what = format!("The link between {one} and {other} is down.");
            found.problems.push(
                Warning::new(Code::LinkBroken, what, check_ports(one, other))
                    .about(Subject::link(one, other, None)),
            );
        } else {
            elsewhere.push(format!("between {one} and {other}"));
        }
    }
    if !elsewhere.is_empty() {
        let what =
            format!("The link is down {}. No vote or job depends on that.", some(elsewhere.into_iter()));
        let next = "unless you separate them on purpose, let UDP and TCP pass both ways";
        found.notes.push(Warning::new(Code::LinkBroken, what, next));
    }
}

/// Finds a host that has missed a step of a key change, before the next step shuts it out.
fn keys_differ(reports: &[(&Member, &Report)]) -> Option<Warning> {
    let mut hosts = BTreeMap::<_, BTreeSet<_>>::new();
    for (member, report) in reports.iter().filter(|(_, report)| !report.keys.is_empty()) {
        let mut keys = report.keys.clone();
        // A member sends with its first key. The order of the others does not matter.
        keys[1..].sort();
        hosts.entry(keys.join(" then ")).or_default().insert(member.name.clone());
    }
    let groups: Vec<_> =
        hosts.into_iter().map(|(keys, hosts)| format!("{keys} on {}", some(hosts.into_iter()))).collect();
    let next = "before the next step of a key change, give all hosts the same key file and send SIGHUP; \
                with the package, run systemctl reload gms";
    (groups.len() > 1).then(|| {
        Warning::new(Code::KeysDiffer, format!("The cluster keys differ: {}.", groups.join("; ")), next)
    })
}

/// Returns the other members' notes, each once, with the names of its hosts.
fn remote_notes(others: &[(&Member, &Report)]) -> Vec<Warning> {
    let mut hosts = BTreeMap::<_, Vec<_>>::new();
    for (member, report) in others {
        for note in &report.notes {
            hosts.entry((&note.kind, &note.what, &note.next)).or_default().push(member.name.clone());
        }
    }
    hosts
        .into_iter()
        .map(|((kind, what, next), hosts)| {
            Warning::spelled(kind, format!("On {}: {what}", some(hosts.into_iter())), next)
        })
        .collect()
}

/// Returns the other members' problems, each with its host's name. A problem that several members
/// can see appears once.
fn remote_problems(
    survey: &Survey,
    status: &Status,
    own: &Report,
    others: &[(&Member, &Report)],
) -> Vec<Warning> {
    let mut seen: BTreeSet<_> = own.problems.iter().filter_map(dedup_key).collect();
    let all = others.iter().flat_map(|(member, report)| {
        let problems = report.problems.iter().map(|it| (&member.name, it));
        problems.filter(move |(by, it)| !survey.is_hearsay(status, by, report, it))
    });
    all.filter(|(_, it)| dedup_key(it).is_none_or(|key| seen.insert(key)))
        .map(|(host, it)| {
            // Only a member that has seen the failure accepts `gms remove`.
            let place = if it.code == Code::MemberMissing { format!("on {host}, ") } else { String::new() };
            Warning { what: format!("On {host}: {}", it.what), next: place + &it.next, ..it.clone() }
        })
        .collect()
}

/// What tells the problems of one code apart, whichever member reports them.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Identity<'a> {
    /// The cluster has one such problem at most.
    Only,
    Subject(&'a Subject),
    /// The ends of a link, in either order.
    Ends(BTreeSet<&'a String>),
    /// A report has no subject for it. Its text contains no measurements, which would differ between members.
    Text(&'a str),
}

/// Identifies a problem that several members may report. Returns `None` for one that is local to one host.
fn dedup_key(problem: &Warning) -> Option<(Code, Identity<'_>)> {
    let identity = match (problem.code, &problem.subject) {
        (Code::PacketLoss, Subject::Link(link)) => Identity::Ends(link.ends.iter().collect()),
        // All members on one side of a cut hold nearly the same ones.
        (Code::MemberHeld, _) => Identity::Only,
        (
            Code::MemberMissing
            | Code::MemberFlapping
            | Code::CertificateExpiring
            | Code::CertificateExpired
            | Code::AuthorityExpiring,
            subject,
        ) => match subject {
            Subject::Unnamed => Identity::Text(&problem.what),
            named => Identity::Subject(named),
        },
        (Code::RenewalRefused | Code::OtherSeeds, _) => Identity::Text(&problem.what),
        _ => return None,
    };
    Some((problem.code, identity))
}
