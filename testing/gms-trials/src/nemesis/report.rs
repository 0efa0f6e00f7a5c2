//! The report of a fault injection run: how often each guarantee held, broke or could not be
//! judged.
//!
//! A violation is a *finding*. The report also lists every exemption, and the faults that never
//! occurred, so that a run that tested little does not look like a success.
//!
//! Most checks concern one job, which needs an owner among its *candidates*. The cluster is
//! *intact* while a candidate and a majority of the *seeds* (voters) can all reach each other. T is
//! the member timeout.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

use strum::IntoEnumIterator as _;

use crate::harness::{Folder, Writes};

/// The time limit for a new owner, in T, if the cluster has been intact since the round began.
pub(super) const INTACT: u64 = 3;

/// The time limit otherwise, in T.
///
/// Seeds may have to come back (2 T), abandon the old cluster (T), form a new one (2 T) and wait
/// out its startup grace period (1.25 T). The job may then wait for the old owner's lease (1.25 T).
pub(super) const RECOVERING: u64 = 8;

/// The extra time, in T, if client processes run the job. A client's lease may have to expire
/// (1.25 T), and so may an offer of the job to a lost client (T/2).
pub(super) const CLIENTS: u64 = 2;

/// The check that counts the deaths of replicas.
pub(super) const DEATHS: &str = "The job has an owner in time after a death";
/// With fewer deaths, chance alone may leave most of them unjudged.
const DEATHS_MIN: u64 = 20;

/// The guarantees that are checked, besides the check of every write for a second owner.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, strum::EnumIter)]
pub enum Check {
    /// While a majority and a candidate are intact, the job gets an owner and keeps it.
    OwnerUnderFault,
    /// The same once all faults have ended.
    OwnerAfterHealing,
    /// After a broken majority, packet loss or a seed change, the job gets an owner although other
    /// faults last.
    RecoveryUnderFault,
    /// The same once all faults have ended.
    RecoveryAfterHealing,
    /// An owner with an intact majority goes on working.
    Undisturbed,
    /// No member ends by itself, all come back after the faults, and the job can be moved.
    Whole,
    /// No client exits by itself, and each gets the job once after the faults.
    Clients,
    /// Each scheduled time has one result, and runs again only as a higher attempt.
    Schedule,
    /// After an outage, each job runs its newest due time.
    CatchUp,
    /// The cluster confirms each command of the operator.
    Orders,
    /// A member's memory levels off.
    Memory,
    /// A member's number of descriptors levels off.
    Descriptors,
}

/// The result of one check.
#[derive(Clone, PartialEq, Debug)]
pub(super) enum Verdict {
    /// The guarantee held. The value is what was measured, such as a wait.
    Held(f64),
    /// It can't be judged, for this reason.
    Exempt(&'static str),
    Broken(String),
}

#[derive(Clone, Debug, Default)]
struct Tally {
    held: u64,
    worst: f64,
    broken: u64,
    exempt: BTreeMap<&'static str, u64>,
}

impl Tally {
    /// Counts a verdict. Returns the finding if the guarantee broke.
    fn add(&mut self, verdict: Verdict, round: u64) -> Option<String> {
        match verdict {
            Verdict::Held(value) => (self.held, self.worst) = (self.held + 1, self.worst.max(value)),
            Verdict::Exempt(why) => *self.exempt.entry(why).or_default() += 1,
            Verdict::Broken(finding) => {
                self.broken += 1;
                return Some(format!("round {round}: {finding}"));
            }
        }
        None
    }

    fn write(&self, f: &mut fmt::Formatter<'_>, title: &str, worst: &str) -> fmt::Result {
        let Self { held, broken, exempt, .. } = self;
        writeln!(f, "{title}\n  {held} held, {broken} broken{}", if *held > 0 { worst } else { "" })?;
        exempt.iter().try_for_each(|(why, count)| writeln!(f, "  {count} not judged: {why}"))
    }
}

/// The result of a run.
#[derive(Debug, Default)]
pub struct Report {
    pub(super) title: String,
    pub(super) has_clients: bool,
    pub(super) has_schedule: bool,
    /// Whether this is a run of `--durable-schedules`, which has its own checks.
    pub(super) has_calendar: bool,
    /// The round that is being played.
    pub(super) round: u64,
    /// How often each kind of thing was done.
    done: BTreeMap<String, u64>,
    /// The kinds of fault and event that this mode can generate.
    pub(super) drawable: Vec<&'static str>,
    /// How many turns the clients in each language had.
    pub(super) turns: BTreeMap<&'static str, u64>,
    /// A line for each language that is not installed.
    pub(super) left_out: String,
    pub(super) writes: Writes,
    /// How long the machine stalled in all, in nanoseconds.
    pub(super) stalled: u64,
    kept: Option<PathBuf>,
    tallies: BTreeMap<Check, Tally>,
    /// The check of `on-failure` hooks. It is separate because a new [`Check`] variant would break
    /// the API.
    notices: Tally,
    /// The checks of `--status` or `--crontabs`, by title.
    probes: BTreeMap<&'static str, Tally>,
    /// The checks of the member list's followers, by title.
    followers: BTreeMap<&'static str, Tally>,
    /// The checks of `--replicas`, by title.
    replicas: BTreeMap<&'static str, Tally>,
    findings: Vec<String>,
}

impl Report {
    /// One sentence for each broken promise.
    pub fn findings(&self) -> &[String] {
        &self.findings
    }

    /// The folder with logs and traces, which is kept after a finding.
    pub fn kept(&self) -> Option<&Path> {
        self.kept.as_deref()
    }

    /// How often a check passed.
    pub fn held(&self, check: Check) -> u64 {
        self.tallies.get(&check).map_or_default(|tally| tally.held)
    }

    /// How often a check could not be judged.
    pub fn exempt(&self, check: Check) -> u64 {
        self.tallies.get(&check).map_or_default(|tally| tally.exempt.values().sum())
    }

    fn applies(&self, check: Check) -> bool {
        match check {
            _ if !self.probes.is_empty() => check == Check::Whole,
            Check::CatchUp | Check::Orders => self.has_calendar,
            _ if self.has_calendar => matches!(check, Check::Whole | Check::Schedule),
            Check::Clients => self.has_clients,
            Check::Schedule => self.has_schedule,
            Check::Whole | Check::Memory | Check::Descriptors => true,
            _ => !self.has_schedule,
        }
    }

    pub(super) fn count(&mut self, what: &str) {
        *self.done.entry(what.into()).or_default() += 1;
    }

    pub(super) fn add(&mut self, check: Check, verdict: Verdict) {
        self.findings.extend(self.tallies.entry(check).or_default().add(verdict, self.round));
    }

    pub(super) fn add_notice(&mut self, verdict: Verdict) {
        self.findings.extend(self.notices.add(verdict, self.round));
    }

    /// Registers the checks of `--status` or `--crontabs`, so that they are listed even if they
    /// never run.
    pub(super) fn set_probes(&mut self, titles: &[&'static str]) {
        self.probes = titles.iter().map(|title| (*title, Tally::default())).collect();
    }

    pub(super) fn add_probe(&mut self, title: &'static str, verdict: Verdict) {
        self.findings.extend(self.probes.entry(title).or_default().add(verdict, self.round));
    }

    pub(super) fn add_follower(&mut self, title: &'static str, verdict: Verdict) {
        self.findings.extend(self.followers.entry(title).or_default().add(verdict, self.round));
    }

    pub(super) fn add_replica(&mut self, title: &'static str, verdict: Verdict) {
        let finding = self.replicas.entry(title).or_default().add(verdict, self.round);
        // A death only repeats the verdict of another check.
        if title != DEATHS {
            self.findings.extend(finding);
        }
    }

    /// Returns how many deaths of replicas were judged, and how many there were.
    fn deaths(&self) -> Option<(u64, u64)> {
        let Tally { held, broken, exempt, .. } = self.replicas.get(DEATHS)?;
        Some((held + broken, held + broken + exempt.values().sum::<u64>()))
    }

    /// Fails a run that has excused most deaths, because it proves little.
    pub(super) fn require_judged_deaths(&mut self) {
        let Some((judged, all)) = self.deaths() else { return };
        if all >= DEATHS_MIN && judged * 2 <= all {
            self.add_finding(&format!("only {judged} of {all} deaths were judged"));
        }
    }

    fn write_writes(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Writes { in_turn, excused, wrong, refused } = self.writes;
        writeln!(f, "One program at a time, and tokens only grow\n  {in_turn} writes held, {wrong} broken")?;
        writeln!(
            f,
            "  nothing is excused under gms lead, gms lock or a schedule, whatever was frozen or killed"
        )?;
        if self.has_clients && !self.has_schedule {
            let why =
                "one write after each freeze of a program that holds its turn itself, if it had asked before";
            writeln!(f, "  {excused} excused: {why}")?;
        }
        if self.done.contains_key("false bootstrap") {
            writeln!(f, "  {excused} excused: from a false bootstrap until 6 T after the healing")?;
        }
        if !self.has_calendar {
            writeln!(f, "  a store that checks tokens refused {refused} of {} late writes", excused + wrong)?;
        }
        Ok(())
    }

    /// Lets the logs and traces outlast the run.
    pub(super) fn keep(&mut self, folder: &mut Folder) {
        folder.keep();
        self.kept = Some(folder.path().into());
    }

    fn never_drawn(&self) -> String {
        let is_done = |kind: &str| {
            self.done.contains_key(kind) || self.done.contains_key(&format!("{kind} (unconfirmed)"))
        };
        let kinds: Vec<&str> = self.drawable.iter().copied().filter(|kind| !is_done(kind)).collect();
        if kinds.is_empty() { "nothing".into() } else { kinds.join(", ") }
    }

    pub(super) fn add_finding(&mut self, finding: &str) {
        self.findings.push(format!("round {}: {finding}", self.round));
    }
}

impl Check {
    /// `extra` is how many T longer an owner may take.
    fn describe(self, worst: f64, extra: u64) -> (String, String) {
        let owner = |limit: u64, when: &str| {
            (format!("An owner within {} T {when}", limit + extra), format!("; longest wait {worst:.2} T"))
        };
        match self {
            Self::OwnerUnderFault => owner(INTACT, "under faults, with an intact majority"),
            Self::OwnerAfterHealing => owner(INTACT, "of healing or a move, with an intact majority"),
            Self::RecoveryUnderFault => {
                owner(RECOVERING, "under faults, after a broken majority, loss or a seed change")
            }
            Self::RecoveryAfterHealing => {
                owner(RECOVERING, "of healing, after a broken majority, loss or a seed change")
            }
            Self::Undisturbed => ("A healthy owner is not disturbed".into(), String::new()),
            Self::Whole => ("The cluster becomes whole again".into(), String::new()),
            Self::Clients => ("Every client lives on, and gets a turn after healing".into(), String::new()),
            Self::Schedule => ("Every scheduled time is accounted for".into(), String::new()),
            Self::CatchUp => {
                ("The newest due time runs after each outage".into(), format!("; longest wait {worst:.2} T"))
            }
            Self::Orders => ("Every order is confirmed".into(), format!("; longest wait {worst:.2} T")),
            Self::Memory => ("Memory levels off".into(), format!("; largest growth {worst:.0} KiB")),
            Self::Descriptors => ("Descriptors level off".into(), format!("; largest growth {worst:.0}")),
        }
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let done: Vec<String> = self.done.iter().map(|(what, count)| format!("{what} {count}")).collect();
        writeln!(f, "{}\nDone: {}", self.title, done.join(", "))?;
        writeln!(f, "Never drawn: {}", self.never_drawn())?;
        writeln!(f, "The machine stalled for {} ms in all.\n", self.stalled / 1_000_000)?;
        if self.probes.is_empty() {
            self.write_writes(f)?;
        }
        self.probes.iter().chain(&self.followers).try_for_each(|(title, tally)| tally.write(f, title, ""))?;
        for check in Check::iter().filter(|check| self.applies(*check)) {
            let tally = self.tallies.get(&check).cloned().unwrap_or_default();
            let (title, worst) = check.describe(tally.worst, if self.has_clients { CLIENTS } else { 0 });
            tally.write(f, &title, &worst)?;
        }
        self.replicas.iter().try_for_each(|(title, tally)| tally.write(f, title, ""))?;
        if let Some((judged, all)) = self.deaths() {
            writeln!(f, "Deaths judged: {judged} of {all}")?;
        }
        if self.has_calendar {
            let worst = format!("; longest wait {:.1} s", self.notices.worst);
            self.notices.write(f, "A hook hears of each failure, and of nothing else", &worst)?;
            writeln!(f, "Not judged: gms status, the effect of ack, move and priority")?;
            writeln!(f, "Not tried: mail, users, time zones, and an outage while a host has no directory")?;
        } else if self.has_schedule {
            writeln!(f, "Not judged with a schedule: how soon an owner comes, and whether it is disturbed")?;
        } else if self.has_clients {
            writeln!(f, "Not tried: shards, locks that don't wait, HTTPS, and clients that fork")?;
            let turns: Vec<_> =
                self.turns.iter().map(|(client, count)| format!("{client} {count}")).collect();
            write!(f, "\nTurns by client: {}\n{}", turns.join(", "), self.left_out)?;
        }
        writeln!(f, "\nFindings: {}", self.findings.len())?;
        self.findings.iter().try_for_each(|finding| writeln!(f, "  {finding}"))?;
        self.kept
            .iter()
            .try_for_each(|dir| writeln!(f, "The journal, logs and traces are in {}", dir.display()))
    }
}
