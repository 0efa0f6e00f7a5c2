//! Validates a scenario before it runs.
//!
//! `validate` checks that each value is within its bounds. `check_hosts` finds *strays*: faults
//! that name a host on which no process ever starts, which is usually a typing mistake.

use std::collections::BTreeSet;
use std::time::Duration;

use gms_core::config::TimingOverrides;
use gms_core::replicas::VOTERS_MAX;
use gms_core::roles::{ROLE_REQUESTS_MAX, ROLES_MAX};
use gms_core::seeds::SEEDS_MAX;
use gms_core::wire::WireVersions;

use crate::network::{HOSTS_MAX, Host};

use super::{Fault, JobLine, Scenario, ScenarioError, Step, Via};

/// The longest allowed duration, such as that of the fault phase or the healing phase.
const SPAN_MAX: Duration = Duration::from_hours(1_000);

/// The advice for a fault after the end of the run.
const EARLIER: &str = "let it happen earlier or lengthen it (`for`, --for)";

/// Longest jump of a wall clock, in seconds: thirty years.
pub(super) const JUMP_MAX: f64 = 1e9;

impl Scenario {
    /// Checks all values.
    ///
    /// # Errors
    ///
    /// The first that is out of bounds, with what to do.
    pub fn validate(&self) -> Result<(), ScenarioError> {
        let wrong = |text: String| Err(ScenarioError::Value(text));
        if self.members == 0 || self.members > HOSTS_MAX {
            return wrong(format!("members is {}: a cluster has 1 to {HOSTS_MAX}", self.members));
        }
        // Seeds are the voting members.
        if self.seeds == 0 || self.seeds > SEEDS_MAX {
            return wrong(format!(
                "seeds is {}: a cluster has 1, 3 or 5, and {SEEDS_MAX} at most",
                self.seeds
            ));
        }
        // A member can request at most `ROLE_REQUESTS_MAX` distributed locks (roles). Shards are a
        // group of locks, and together count as one more request.
        if usize::from(self.roles) >= ROLE_REQUESTS_MAX {
            return wrong(format!(
                "roles is {}: a member wants {} at most",
                self.roles,
                ROLE_REQUESTS_MAX - 1
            ));
        }
        if usize::from(self.roles) + usize::from(self.shards) > ROLES_MAX {
            return wrong(format!("shards is {}: a view has {ROLES_MAX} roles at most", self.shards));
        }
        if let Some(fault) = self.network.fault() {
            return wrong(format!("network: {fault}"));
        }
        for (host, list) in &self.lists {
            if list.is_empty() || list.len() > SEEDS_MAX {
                return wrong(format!("list of host {host} names {} seeds: 1 to {SEEDS_MAX}", list.len()));
            }
        }
        for (name, span) in [("for", self.run_for), ("heal", self.heal_for)] {
            if span > SPAN_MAX {
                return wrong(format!("{name} is {span:?}: at most 1000h"));
            }
        }
        self.timing().resolve().map_err(|error| ScenarioError::Value(error.to_string()))?;
        for Step { at, fault } in &self.faults {
            let problem = fault_of(fault).or_else(|| match *fault {
                Fault::KillProxy { host } if !self.has_proxy(host, *at) => {
                    Some(format!("host {host} has no proxy, start one with do = \"proxy\""))
                }
                Fault::Stopwatch { .. } | Fault::Replicas { .. } | Fault::MembersOnly
                    if self.has_own_joins() =>
                {
                    Some(String::from("a scenario with `join` has fixed voters, and no stopwatch"))
                }
                Fault::Neighbour { .. } if !self.has_own_joins() => {
                    Some(String::from("a neighbour needs its own list: add do = \"join\" for its host"))
                }
                Fault::Stopwatch { .. } => self.fault_of_day(),
                Fault::CrashOn { after, .. } if after > SPAN_MAX => {
                    Some(format!("after is {after:?}: at most 1000h"))
                }
                _ => (*at > self.run_for).then(|| format!("the run ends at {:?}, {EARLIER}", self.run_for)),
            });
            problem.map_or(Ok(()), |problem| wrong(format!("fault at {at:?}: {problem}")))?;
        }
        Ok(())
    }

    /// Checks that a process starts on every host that the scenario names.
    ///
    /// This is separate from [`Scenario::validate`], so that a caller can lower the number of
    /// members and keep the faults. Those on the missing hosts then have no effect.
    ///
    /// # Errors
    ///
    /// Names the first host without a process, and the hosts that have one.
    pub fn check_hosts(&self) -> Result<(), ScenarioError> {
        let wrong = |text: String| Err(ScenarioError::Value(text));
        if let Some((step, host)) = self.stray() {
            return wrong(format!("fault at {:?}: {}", self.faults[step].at, self.no_process(host)));
        }
        let started = self.started();
        let stray = self.lists.keys().find(|host| !started.contains(host));
        stray.map_or(Ok(()), |host| wrong(format!("lists: {}", self.no_process(*host))))
    }

    fn fault_of_day(&self) -> Option<String> {
        // The recovery adds a role, and so does each row.
        let (roles, least) = (usize::from(self.roles) + self.rows().len() + 1, self.member_timeout * 10);
        if self.heal_for < least || !self.rejoin {
            return Some(format!(
                "a stopwatch needs the keys `heal`, of at least {least:?}, and `rejoin = true`"
            ));
        }
        (roles >= ROLE_REQUESTS_MAX || roles + usize::from(self.shards) > ROLES_MAX).then(|| {
            String::from("each stopwatch adds a role, and there is no room: use fewer rows, roles or shards")
        })
    }

    fn has_proxy(&self, on: Host, at: Duration) -> bool {
        let is_proxy = |step: &Step| matches!(step.fault, Fault::Proxy { host, .. } if host == on);
        self.faults.iter().any(|step| step.at <= at && is_proxy(step))
    }

    /// The number of voters, limited to the number of members.
    pub fn seed_count(&self) -> usize {
        self.seeds.min(self.members)
    }

    /// One more than the highest host on which a process ever starts. This is the next free host.
    pub fn hosts(&self) -> usize {
        self.started().last().map_or_default(|host| host + 1)
    }

    /// The scenario without what it says about hosts on which no process ever starts.
    pub(crate) fn without_strays(&self) -> Self {
        let mut scenario = self.clone();
        let started = self.started();
        for step in &mut scenario.faults {
            if let Fault::Partition { groups } = &mut step.fault {
                groups.iter_mut().for_each(|group| group.retain(|host| started.contains(host)));
            }
        }
        scenario.faults.retain(|step| hosts_of(&step.fault).iter().all(|host| started.contains(host)));
        scenario.lists.retain(|host, _| started.contains(host));
        scenario
    }

    /// The hosts on which processes start. At most `HOSTS_MAX` initial members count.
    fn started(&self) -> BTreeSet<Host> {
        let later = self.faults.iter().filter_map(|step| match step.fault {
            Fault::Start { host } | Fault::Restart { host, .. } | Fault::AddSeed { host, .. } => Some(host),
            _ => None,
        });
        later.chain(0..self.members.min(HOSTS_MAX)).collect()
    }

    /// The first step that is about a host on which no process ever starts, and that host.
    pub(super) fn stray(&self) -> Option<(usize, Host)> {
        let started = self.started();
        let named = self.faults.iter().enumerate();
        let mut hosts = named.flat_map(|(n, step)| hosts_of(&step.fault).into_iter().map(move |h| (n, h)));
        hosts.find(|(_, host)| !started.contains(host))
    }

    /// The error message for a host on which no process starts.
    pub(super) fn no_process(&self, host: Host) -> String {
        let last = self.members - 1;
        format!("host {host} has no process: members start on hosts 0 to {last}, others with do = \"start\"")
    }
}

/// What is wrong with a fault's values, if anything.
pub(super) fn fault_of(fault: &Fault) -> Option<String> {
    if let Some(host) = hosts_of(fault).into_iter().find(|host| *host >= HOSTS_MAX) {
        return Some(format!("host is {host}: below {HOSTS_MAX}"));
    }
    let spoken = WireVersions::of_this_build();
    match fault {
        Fault::Loss { share: value } | Fault::LoseEntries { share: value, .. } => share("share", *value),
        Fault::HostLoss { inward, outward, .. } => {
            share("inward", *inward).or_else(|| share("outward", *outward))
        }
        Fault::Starve { share: value, period, .. } => {
            let none = (*value <= 0.0).then(|| format!("share is {value}: stop the process instead"));
            let short =
                (*period < Duration::from_millis(1)).then(|| format!("period is {period:?}: at least 1ms"));
            none.or(short).or_else(|| share("share", *value))
        }
        Fault::FlipFlop { period, .. } if *period < Duration::from_millis(1) => {
            Some(format!("period is {period:?}: at least 1ms"))
        }
        Fault::Drift { ppm, .. } if ppm.unsigned_abs() > 500_000 => {
            Some(format!("ppm is {ppm}: at most 500000 either way"))
        }
        Fault::JumpWallClock { seconds, .. } if seconds.is_nan() || seconds.abs() > JUMP_MAX => {
            Some(format!("seconds is {seconds}: at most {JUMP_MAX} either way"))
        }
        Fault::Cut { from, to } if from == to => {
            Some(format!("from and to are {from}: name the two ends of a link"))
        }
        Fault::Recover { host, lost } if lost.is_empty() || lost.contains(host) => {
            Some(format!("lost is {lost:?}: name the lost seeds, without the survivor on host {host}"))
        }
        Fault::DelayClients { by, .. } if *by > SPAN_MAX => Some(format!("by is {by:?}: at most 1000h")),
        Fault::StateDir { sync, .. } if *sync > SPAN_MAX => Some(format!("sync is {sync:?}: at most 1000h")),
        Fault::SetSeeds { seeds, .. } if !(1..=SEEDS_MAX).contains(&seeds.len()) => {
            Some(format!("seeds is {seeds:?}: name 1 to {SEEDS_MAX} hosts"))
        }
        Fault::Join { list, .. } if !(1..=SEEDS_MAX).contains(&list.len()) => {
            Some(format!("list is {list:?}: name 1 to {SEEDS_MAX} hosts"))
        }
        Fault::LimitWire { version, .. } if !(spoken.oldest.0..=spoken.newest.0).contains(version) => {
            Some(format!("version is {version}: this build speaks {spoken}"))
        }
        Fault::MemberTimeout { timeout, .. } => {
            let timing = TimingOverrides { member_timeout: *timeout, ..TimingOverrides::default() };
            timing.resolve().err().map(|error| error.to_string())
        }
        Fault::Reschedule { every, .. } | Fault::Job(JobLine { every: Some(every), .. })
            if !(Duration::from_millis(1)..=SPAN_MAX).contains(every) =>
        {
            Some(format!("every is {every:?}: 1ms to 1000h"))
        }
        Fault::Job(JobLine { lasts, .. }) if *lasts > SPAN_MAX => {
            Some(format!("lasts is {lasts:?}: at most 1000h"))
        }
        Fault::Job(it) => [("fails", it.fails), ("hangs", it.hangs), ("strays", it.strays)]
            .into_iter()
            .find_map(|it| share(it.0, it.1)),
        Fault::StartWorker { host, via, fallback: Some(other) }
            if other == host || *via == Via::OwnMember =>
        {
            Some(format!("fallback is {other}: name another host, and only for a worker that is a client"))
        }
        Fault::Replicas { .. } | Fault::Dns { .. } | Fault::SlowLookups { .. } => fault_of_replicas(fault),
        Fault::Partition { groups } => fault_of_groups(groups),
        Fault::Link { link, .. } | Fault::Links { link } => link.fault(),
        _ => None,
    }
}

fn share(name: &str, value: f64) -> Option<String> {
    (!(0.0..=1.0).contains(&value)).then(|| format!("{name} is {value}: a share lies between 0 and 1"))
}

fn fault_of_replicas(fault: &Fault) -> Option<String> {
    match *fault {
        Fault::Replicas { voters, .. } if voters > VOTERS_MAX || voters > 0 && voters % 2 == 0 => {
            Some(format!("voters is {voters}: 0, or an odd number up to {VOTERS_MAX}"))
        }
        Fault::Replicas { trust_dns: Some(lag), .. } | Fault::Dns { lag, .. } if lag > SPAN_MAX => {
            Some(format!("the lag of DNS is {lag:?}: at most 1000h"))
        }
        Fault::SlowLookups { take } if take > SPAN_MAX => Some(format!("take is {take:?}: at most 1000h")),
        Fault::Dns { fails, lacks, .. } => share("fails", fails).or_else(|| share("lacks", lacks)),
        _ => None,
    }
}

/// What is wrong with the groups of a partition. One of them may be empty.
fn fault_of_groups(groups: &[Vec<Host>]) -> Option<String> {
    if groups.is_empty() {
        return Some(String::from("groups has none: name those that are parted, such as [\"0-3\", [4, 5]]"));
    }
    let mut seen = BTreeSet::new();
    let twice = groups.iter().flatten().find(|host| !seen.insert(**host))?;
    Some(format!("host {twice} is named twice in groups: it is in one of them"))
}

/// The hosts that a fault names.
fn hosts_of(fault: &Fault) -> Vec<Host> {
    match fault {
        Fault::Start { host }
        | Fault::Crash { host }
        | Fault::Restart { host, .. }
        | Fault::Stop { host }
        | Fault::Continue { host }
        | Fault::Suspend { host, .. }
        | Fault::JumpWallClock { host, .. }
        | Fault::Leave { host }
        | Fault::Sick { host, .. }
        | Fault::Down { host }
        | Fault::Up { host }
        | Fault::Streams { host, .. }
        | Fault::Reject { host, .. }
        | Fault::Forget { host }
        | Fault::Proxy { host, .. }
        | Fault::KillProxy { host }
        | Fault::DropWatches { host, .. }
        | Fault::Client { host, .. }
        | Fault::KillClients { host, .. }
        | Fault::FreezeClients { host, .. }
        | Fault::CutClients { host, .. }
        | Fault::RefuseClients { host, .. }
        | Fault::DelayClients { host, .. }
        | Fault::Squat { host, .. }
        | Fault::StateDir { host, .. }
        | Fault::FullDisk { host, .. }
        | Fault::BrokenDisk { host, .. }
        | Fault::DefaultDir { host }
        | Fault::LoseStateDir { host }
        | Fault::DurableSchedules { host, .. }
        | Fault::ChangeAddress { host }
        | Fault::LimitWire { host, .. }
        | Fault::MemberTimeout { host, .. }
        | Fault::Reschedule { host, .. }
        | Fault::HangOutgoing { host, .. }
        | Fault::Job(JobLine { host, .. })
        | Fault::RemoveJob { host, .. }
        | Fault::FailHealth { host, .. }
        | Fault::LoseEntries { host, .. }
        | Fault::Roles { host, .. }
        | Fault::Drain { host, .. }
        | Fault::Starve { host, .. }
        | Fault::StopWorker { host }
        | Fault::NameHost { host }
        | Fault::Join { host, .. }
        | Fault::Neighbour { host, .. }
        | Fault::ShutDown { host }
        | Fault::Bootstrap { host }
        | Fault::FalseBootstrap { host }
        | Fault::AutoSeeds { by: host }
        | Fault::Drift { host, .. }
        | Fault::HostLoss { host, .. }
        | Fault::FlipFlop { host, .. } => vec![*host],
        Fault::Recover { host, lost: others } | Fault::SetSeeds { by: host, seeds: others } => {
            [&[*host], &others[..]].concat()
        }
        Fault::Expel { host, by } | Fault::AddSeed { host, by } | Fault::RemoveSeed { host, by } => {
            vec![*host, *by]
        }
        Fault::StartWorker { host, fallback, .. } => [*host].into_iter().chain(*fallback).collect(),
        Fault::Cut { from, to } | Fault::Link { from, to, .. } => vec![*from, *to],
        Fault::Partition { groups } => groups.concat(),
        Fault::Dns { omits: hosts, .. } | Fault::CrashOn { restarts: hosts, .. } => hosts.clone(),
        Fault::MembersOnly | Fault::Stopwatch { .. } | Fault::SlowLookups { .. } => Vec::new(),
        Fault::Loss { .. } | Fault::Links { .. } | Fault::Replicas { .. } | Fault::Heal => Vec::new(),
    }
}
