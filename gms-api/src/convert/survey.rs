//! What the other members add to the verdict: which to ask, and what their replies mean.
//!
//! The view is the same everywhere, but a member knows only its own links, disk and keys. So the
//! member that gives a verdict first takes a *survey*: it asks the others for their *reports*.
//! This module does no I/O, so that `gms-http` and the simulator share it.
//!
//! The hard case is silence. A member that should reply and does not may be hung or cut off, so it
//! is no spare. One that can't reply, because it is too old or serves no HTTP API, is *unchecked*.
//! It counts as the view shows it, and the verdict names it.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use gms_core::event::{MemberRow, MemberStatus, Status};
use gms_core::internal::Delays;
use gms_core::member::{Member, MemberId};
use gms_core::roles::Failover;
use serde::{Deserialize, Serialize};

use crate::values::some;
use crate::{State, Warning};

/// In a larger cluster, a survey covers only the seeds and the hosts of jobs.
pub const SMALL_CLUSTER: usize = 16;
/// Most members in one survey. Each may need a new connection.
const ASKED_MAX: usize = 64;
/// How long a reply may take on a fast network. Status answers within a second.
const REPLY_MAX: Duration = Duration::from_millis(600);

/// What only one member knows.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Report {
    pub(super) state: State,
    /// The members whose heartbeats it needs, and misses.
    pub(super) unheard: Vec<String>,
    pub(super) problems: Vec<Warning>,
    /// Its notes that concern the whole cluster.
    #[serde(default)]
    pub(super) notes: Vec<Warning>,
    /// The fingerprints of its cluster keys. It sends with the first.
    pub(super) keys: Vec<String>,
    pub(super) delays: Option<Delays>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Reply {
    Report(Report),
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
}

impl Survey {
    /// Starts a survey. Returns it with the members to ask, and how long to wait for each.
    pub fn start(status: &Status) -> (Self, Vec<(MemberId, Duration)>) {
        // A large cluster shares its surveys, and the other members need this one's report too.
        let is_shared = status.members.len() > SMALL_CLUSTER;
        let asked = subjects(status)
            .into_iter()
            .map(|(row, _)| row)
            .filter(|row| can_reply(status, &row.member) && (is_shared || row.member.id != status.me.id));
        // A new connection in each direction takes up to five round trips in all.
        let time = |row: &MemberRow| REPLY_MAX + (row.rtt.unwrap_or_default() * 5).min(REPLY_MAX * 3);
        let asked = asked.take(ASKED_MAX).map(|row| (row.member.id, time(row))).collect();
        (Self { by: status.me.name.clone(), replies: BTreeMap::new() }, asked)
    }

    /// Records a member's reply, or with `None` its silence.
    pub fn add(&mut self, member: MemberId, reply: Option<&[u8]>) {
        let read = |bytes| serde_json::from_slice(bytes).map_or(Reply::Unchecked, Reply::Report);
        self.replies.insert(member.to_string(), reply.map_or(Reply::Silent, read));
    }

    /// Whether no member was asked.
    pub fn is_empty(&self) -> bool {
        self.replies.is_empty()
    }

    /// Returns the member that takes the surveys of a large cluster for all, to spare the seeds.
    pub fn collector(status: &Status) -> Option<MemberId> {
        let mut members = status.members.iter().map(|row| &row.member);
        let oldest = members.find(|member| member.seat.is_none() && can_reply(status, member))?;
        (status.members.len() > SMALL_CLUSTER).then_some(oldest.id)
    }

    /// Interprets the replies, and tells `failover` which members and links not to rely on. `own`
    /// is the report of the member that gives the verdict.
    pub(super) fn read(&self, status: &Status, own: &Report, failover: &mut Failover<'_>) -> Findings {
        let (mut found, mut unchecked) = (Findings::default(), Vec::new());
        let (mut reports, mut absent) = (vec![(&status.me, own)], BTreeSet::new());
        // Members that have left since the survey began are not among the subjects.
        for (row, need) in subjects(status).into_iter().filter(|(row, _)| row.member.id != status.me.id) {
            let (member, name) = (&row.member, &row.member.name);
            // Each arm without `continue` makes the member absent. `Some` also reports that as a problem.
            let trouble = match self.replies.get(&member.id.to_string()) {
                Some(Reply::Report(report)) => {
                    reports.push((member, report));
                    match report.state {
                        State::Member | State::Resting => continue,
                        State::Isolated => {
                            Some(format!("{name} has no contact with a majority of the voters."))
                        }
                        State::Joining if need == Need::Seed => Some(format!("Voter {name} can't vote yet.")),
                        _ => None,
                    }
                }
                Some(Reply::Silent) if need != Need::Other => {
                    Some(format!("{name} does not answer {}.", self.by))
                }
                // This seed has joined since the survey began.
                None if need == Need::Seed && can_reply(status, member) => None,
                _ => {
                    unchecked.push(row);
                    continue;
                }
            };
            failover.add_absent(member.id);
            absent.insert(name);
            // The member's own checks may have found it already, and can say more.
            let is_reported = row.status != MemberStatus::Alive
                || status.seeds.iter().any(|seed| !seed.is_reachable && seed.member.as_ref() == Some(name));
            if let Some(what) = trouble
                && !is_reported
            {
                let next = format!("run gms status on {name}; repair its network, or give it more CPU");
                found.links.push(Warning::new("member_unreachable", what, next).about([name]));
            }
        }
        // With all reports in hand, tell the lost members from those that are merely unchecked.
        for row in std::mem::take(&mut unchecked) {
            if self.is_lost(row, &reports) {
                let name = &row.member.name;
                absent.insert(name);
                if row.status == MemberStatus::Alive {
                    let what = format!("{name} has gone silent.");
                    let next = "check that its host is up and on the network";
                    found.links.push(Warning::new("member_unreachable", what, next).about([name]));
                }
            } else {
                unchecked.push(row);
            }
        }
        found.links.extend(broken_links(status, &reports, &absent, failover));
        // The first report is this member's own.
        let others = &reports[1..];
        found.problems = keys_differ(&reports).into_iter().chain(carried(own, others)).collect();
        found.notes = carried_notes(others);
        found.delays = reports.iter().filter_map(|(by, it)| Some((by.name.clone(), it.delays?))).collect();
        found.unchecked = (!unchecked.is_empty()).then(|| self.note(status, &unchecked));
        found
    }

    /// Whether a member is silent towards all. That is one problem, and not one for each link.
    fn is_lost(&self, row: &MemberRow, reports: &[(&Member, &Report)]) -> bool {
        let seeds = reports.iter().filter(|(member, _)| member.seat.is_some()).count();
        let missed_by = reports.iter().filter(|(_, it)| it.unheard.contains(&row.member.name)).count();
        // The reports are from slightly different times, so two are enough.
        matches!(self.replies.get(&row.member.id.to_string()), Some(Reply::Silent))
            && missed_by >= seeds.clamp(1, 2)
    }

    /// The note on the members that gave no report.
    fn note(&self, status: &Status, unchecked: &[&MemberRow]) -> Warning {
        let is_unable = |row: &&MemberRow| {
            !can_reply(status, &row.member)
                || matches!(self.replies.get(&row.member.id.to_string()), Some(Reply::Unchecked))
        };
        let next = if unchecked.iter().any(is_unable) {
            "run gms status there; only members from 0.1.5 on that have the HTTP API answer"
        } else {
            "no report came in time: ask again, or run gms status there"
        };
        let names = some(unchecked.iter().map(|row| row.member.name.clone()));
        Warning::new(
            "not_checked",
            format!("Status could not check the links, disks and keys of {names}."),
            next,
        )
    }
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
    /// The delays of each member that has measured some.
    pub(super) delays: Vec<(String, Delays)>,
    /// A note that names the unchecked members.
    pub(super) unchecked: Option<Warning>,
}

/// Why the verdict needs a member's report, the best reason first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Need {
    /// It votes.
    Seed,
    /// It owns a job.
    Owner,
    /// It could take over a job.
    Standby,
    Other,
}

/// Returns the members whose reports belong in the verdict, the most important first.
fn subjects(status: &Status) -> Vec<(&MemberRow, Need)> {
    let Some(view) = status.view.as_deref().filter(|_| !status.is_stale()) else { return Vec::new() };
    let hosts: BTreeSet<_> = view.job_hosts().map(|host| host.id).collect();
    let owners: BTreeSet<_> = view.roles().iter().filter_map(|role| role.member()).collect();
    let need = |id: &MemberId| match (hosts.contains(id), owners.contains(id)) {
        _ if view.is_holder(id) => Need::Seed,
        (true, true) => Need::Owner,
        (true, false) => Need::Standby,
        (false, _) => Need::Other,
    };
    let mut all: Vec<_> = status.members.iter().map(|row| (row, need(&row.member.id))).collect();
    all.retain(|(_, need)| *need != Need::Other || status.members.len() <= SMALL_CLUSTER);
    all.sort_by_key(|(_, need)| *need);
    all
}

/// Whether a member's release knows the question, and the cluster's wire version can carry it.
fn can_reply(status: &Status, member: &Member) -> bool {
    status.view.as_ref().is_some_and(|view| gms_core::internal::answers_surveys(view, member))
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
                    Warning::new("link_broken", what, next).about([one, other]),
                );
            }
        }
    }
    problems.into_values().collect()
}

/// Finds a host that has missed a step of a key change, before the next step shuts it out.
fn keys_differ(reports: &[(&Member, &Report)]) -> Option<Warning> {
    let mut hosts = BTreeMap::<_, BTreeSet<_>>::new();
    for (member, report) in reports.iter().filter(|(_, report)| !report.keys.is_empty()) {
        let mut keys = report.keys.clone();
        // Only the place of the first key matters.
        keys[1..].sort();
        hosts.entry(keys.join(" then ")).or_default().insert(member.name.clone());
    }
    let groups: Vec<_> =
        hosts.into_iter().map(|(keys, hosts)| format!("{keys} on {}", some(hosts.into_iter()))).collect();
    let next = "before the next step of a key change, give all hosts the same key file and send SIGHUP; \
                with the package, run systemctl reload gms";
    (groups.len() > 1).then(|| {
        Warning::new("keys_differ", format!("The cluster keys differ: {}.", groups.join("; ")), next)
    })
}

/// Returns the other members' notes, each once, with the names of its hosts.
fn carried_notes(others: &[(&Member, &Report)]) -> Vec<Warning> {
    let mut hosts = BTreeMap::<_, Vec<_>>::new();
    for (member, report) in others {
        for note in &report.notes {
            hosts.entry((&note.kind, &note.what, &note.next)).or_default().push(member.name.clone());
        }
    }
    hosts
        .into_iter()
        .map(|((kind, what, next), hosts)| {
            Warning::new(kind, format!("On {}: {what}", some(hosts.into_iter())), next)
        })
        .collect()
}

/// Returns the other members' problems, each with its host's name. A problem that several members
/// can see appears once.
fn carried(own: &Report, others: &[(&Member, &Report)]) -> Vec<Warning> {
    // The key that identifies a shared problem, or `None` for a host's own. The text `what` can serve only
    // if it has no measurements, because those differ between members.
    let subject = |it: &Warning| {
        let names = match it.kind.as_str() {
            "packet_loss" | "certificate_expiring" | "authority_expiring" if !it.about.is_empty() => {
                it.about.iter().cloned().collect()
            }
            // The advice names the member, also in the reports of releases without `about`.
            "member_missing" | "member_flapping" | "packet_loss" => BTreeSet::from([it.next.clone()]),
            "certificate_expiring" | "certificate_expired" | "authority_expiring" | "other_seeds" => {
                BTreeSet::from([it.what.clone()])
            }
            _ => return None,
        };
        Some((it.kind.clone(), names))
    };
    let mut said: BTreeSet<_> = own.problems.iter().filter_map(subject).collect();
    let all = others.iter().flat_map(|(member, report)| report.problems.iter().map(|it| (&member.name, it)));
    all.filter(|(_, it)| subject(it).is_none_or(|subject| said.insert(subject)))
        .map(|(host, it)| {
            // Only a member that has seen the failure accepts `gms remove`.
            let place = if it.kind == "member_missing" { format!("on {host}, ") } else { String::new() };
            Warning::new(&it.kind, format!("On {host}: {}", it.what), place + &it.next).about(&it.about)
        })
        .collect()
}
